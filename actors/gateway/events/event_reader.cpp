#include "actors/gateway/events/event_reader.hpp"

#include "contracts/builtin/distribution.hpp"
#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/rows/row.hpp"
#include "messages/protocol/row_set.hpp"
#include "messages/results/action_result.hpp"
#include "messages/text/json_out.hpp"

#include <algorithm>
#include <charconv>

namespace tallymesh::gateway {

using contracts::distribution::deliveries_table;
using contracts::erasure::orders_table;

constexpr char contracts_table[] = "mesh.contracts";
constexpr std::size_t max_filter_tables = 64;

static event_place start_of(const recovery_plan& plan) {
  return {plan.block->content.height, 0};
}

static std::string id_suffix(const recovery_plan& plan) {
  return "-" + plan.block->id.hex().substr(0, 8);
}

std::string event_place::to_text(std::span<const recovery_plan> recoveries) const {
  std::string suffix;
  for (const auto& each : recoveries)
    if (*this > start_of(each)) suffix = id_suffix(each);
  return std::to_string(height) + "-" + std::to_string(number) + suffix;
}

/// Moves `place` back to the lowest start of the recoveries that followed `known`. If `known`
/// is the end of the list, all recoveries count. The lowest need not be the first, because a
/// plan can replace an earlier one, and so begin below it (S30.4).
static event_place before_plans_after(std::span<const recovery_plan>::iterator known,
                                      event_place place,
                                      std::span<const recovery_plan> recoveries) {
  for (auto each = known == recoveries.end() ? recoveries.begin() : known + 1;
       each != recoveries.end(); ++each)
    place = std::min(place, start_of(*each));
  return place;
}

event_place event_place::kept_by(std::span<const recovery_plan> recoveries,
                                 const digest& known) const {
  const auto named =
      std::ranges::find(recoveries, known, [](const auto& x) { return x.block->id; });
  return before_plans_after(named, *this, recoveries);
}

/// The error for the id of an event that a recovery has discarded. The suffix of the id names
/// the last recovery that the subscriber knew. What it has seen is still valid up to where the
/// later recoveries begin, so the error tells it to continue there.
static error lost_event(std::string_view suffix, const event_place& place,
                        std::span<const recovery_plan> recoveries) {
  // If we know of no later recovery, we cannot tell which events are still valid, and send the
  // subscriber back to the start.
  const auto named = std::ranges::find(recoveries, suffix, id_suffix);
  const auto next = named == recoveries.end() ? recoveries.begin() : named + 1;
  const auto common =
      next == recoveries.end() ? event_place() : before_plans_after(named, place, recoveries);
  return make_error(errc::conflict, "this event is not on the chain, because a recovery has "
                                    "used its height again. Treat the events after "
                                        + common.to_text(recoveries)
                                        + " as lost, and continue with this id");
}

result<event_place> event_place::from_text(std::string_view text,
                                           std::span<const recovery_plan> recoveries) {
  const auto malformed = [&] {
    return make_error(errc::malformed, "'" + std::string(text.substr(0, 64))
                                           + "' is not the id of an event, such as 57-1; "
                                             "0-0 is before the first");
  };
  event_place out;
  const auto* end = text.data() + text.size();
  const auto height = std::from_chars(text.data(), end, out.height);
  if (height.ec != std::errc() || height.ptr == end || *height.ptr != '-') return malformed();
  const auto number = std::from_chars(height.ptr + 1, end, out.number);
  const std::string_view suffix(number.ptr, end);
  constexpr std::size_t suffix_bytes = 9; // a dash and eight digits, see id_suffix
  const bool is_valid_suffix =
      suffix.empty() || (suffix.size() == suffix_bytes && suffix[0] == '-');
  if (number.ec != std::errc() || !is_valid_suffix) return malformed();
  // The event is on our chain only if we would give its position the same suffix.
  const auto named_id = out.to_text({}) + std::string(suffix);
  if (out.to_text(recoveries) != named_id) return lost_event(suffix, out, recoveries);
  return out;
}

bool event_filter::wants(std::string_view kind) const {
  return this->kinds.empty() || std::ranges::find(this->kinds, kind) != this->kinds.end();
}

bool event_filter::wants_table(std::string_view name) const {
  return (tables.empty() || std::ranges::count(tables, name) > 0)
         && (contract.empty() || name.substr(0, name.find('.')) == contract);
}

bool event_filter::wants_contract(std::string_view name) const {
  const auto belongs = [&](std::string_view table) {
    return table.substr(0, table.find('.')) == name;
  };
  return (contract.empty() || name == contract)
         && (tables.empty() || std::ranges::any_of(tables, belongs));
}

bool event_filter::may_match(const std::set<std::string>& changed_tables) const {
  if (!selects_rows() && (wants("receipt") || wants("block"))) return true;
  return std::ranges::any_of(changed_tables, [&](const auto& name) {
    return name == "mesh.epochs" // it can be a recovery
           || (wants("change") && wants_table(name))
           || (wants("delivery") && name == deliveries_table)
           || (wants("contract") && name == contracts_table)
           || (wants("erase") && name == orders_table);
  });
}

static std::vector<std::string> names_in(const std::optional<std::string>& text) {
  std::vector<std::string> names;
  for (std::size_t start = 0; text && start <= text->size();) {
    const auto end = std::min(text->find(',', start), text->size());
    names.push_back(text->substr(start, end - start));
    start = end + 1;
  }
  return names;
}

result<event_filter> make_event_filter(const query_context& context,
                                       const event_selection& selected) {
  event_filter filter{
      selected.contract.value_or(""), names_in(selected.table), {}, names_in(selected.kinds)};
  // The first kind, "test", cannot be selected.
  for (const auto& kind : filter.kinds)
    if (std::ranges::count(std::span(event_kinds).subspan(1), kind) == 0)
      return make_error(errc::malformed,
                        "kinds are change, erase, delivery, contract, receipt, block and "
                        "recovery, separated by commas");
  if (selected.contract) {
    TALLYMESH_CHECK(context.contract(filter.contract));
    TALLYMESH_CHECK(context.reader.require(contracts::permission::read, filter.contract));
  }
  if (filter.tables.size() > max_filter_tables)
    return make_error(errc::malformed, "more than 64 tables; select their contract instead");
  for (const auto& name : filter.tables) {
    TALLYMESH_CHECK(context.readable_table(name));
  }
  if (!selected.record) return filter;
  if (filter.tables.size() != 1)
    return make_error(errc::malformed,
                      "record is the key of a row; name its table, and no other");
  TALLYMESH_TRY(const auto* table, context.table(filter.tables.front()));
  const auto parts = contracts::key_parts(*selected.record);
  if (parts.size() != table->key.size())
    return make_error(errc::malformed,
                      "a key of " + table->full_name + " has "
                          + std::to_string(table->key.size())
                          + " parts, separated by commas (a comma inside one is \\,)");
  TALLYMESH_TRY(filter.record, encoded_key(*table, parts));
  return filter;
}

static value key_or_null(const contracts::table& table, const bytes& key) {
  auto values = decoded_key(table, key);
  return values ? value(std::move(*values)) : value();
}

template <class Data>
void event_reader::add(Data data, std::size_t value_bytes) {
  out_.bytes += sizeof(chain_event) + value_bytes;
  out_.events.push_back({place_, time_ms_, std::move(data)});
}

bool event_reader::is_about(std::string_view table, const bytes& key) const {
  return filter_.wants_table(table) && (!filter_.record || key == *filter_.record);
}

/// An operation with the argument `order` can hold several transactions. Its result has a bit
/// for each of its changes, which says whether a transaction ends there (see mark_end). Returns
/// these bits; none for other operations, and if an erasure has removed the result.
static bytes_view transaction_ends(const receipt& executed) {
  const auto* returned = executed.ok() && executed.detail == ordered_detail
                             ? result_among(executed.events)
                             : nullptr;
  const auto* members = returned ? returned->as<value_map>() : nullptr;
  return members ? bytes_view(*members->front().second.as<bytes>()) : bytes_view();
}

bool event_reader::read(const execution& block, event_place& at) {
  if (at.height != block.height) at = {block.height, 0};
  const bool is_continued = at.number > 0;
  const auto earlier_events = out_.events.size();
  place_ = {block.height, 0};
  time_ms_ = block.time_ms;
  // Calls `read_event` unless the event was read before. False if there is no room for more.
  const auto advance = [&](auto read_event) {
    ++place_.number;
    if (place_.number <= at.number) return true;
    if (out_.bytes >= context_.page_bytes) return false;
    try {
      read_event();
    } catch (const request_failure& failed) { // the events before it must still arrive
      failure_ = failed.cause;
    }
    if (failure_) return false;
    at = place_;
    return true;
  };
  // A recovery is sent whatever the filter says, because it can void events of any kind.
  for (const auto& plan : context_.node.recoveries)
    if (plan.block->id == block.block && !advance([&] {
          add(recovery_event{plan.fingerprint(), plan.terms.is_lossless});
        }))
      return false;
  auto change = block.changes.begin();
  for (const auto& receipt : block.receipts) {
    const auto end = std::find_if(change, block.changes.end(), [&](const auto& each) {
      return each.position > receipt.position;
    });
    for (const auto& each : std::span(change, end))
      if (installs_version(each) && !advance([&] { read_contract(each); })) return false;
    const auto ends = transaction_ends(receipt);
    // The transactions within an operation count from 1. 0 means that it names none.
    std::uint32_t transaction = ends.empty() ? 0 : 1;
    for (std::size_t index = 0; change != end; ++change, ++index) {
      if (change->table == deliveries_table && !advance([&] { read_delivery(*change); }))
        return false;
      if (change->table == orders_table && !advance([&] { read_erasure(*change); }))
        return false;
      if (!advance([&] { read_change(*change, receipt, transaction); })) return false;
      if (is_end(ends, index)) ++transaction;
    }
    if (!advance([&] { read_receipt(receipt); })) return false;
  }
  return advance([&] {
    // A subscriber of certain tables gets the end of a block only if it got events of that
    // block. If it continues within the block, it may have got them before.
    const bool has_events = is_continued || out_.events.size() > earlier_events;
    if (filter_.wants("block") && (has_events || !filter_.selects_rows()))
      add(block_event{block.receipts.size(), block.changes.size()});
  });
}

contracts::visible_rows* event_reader::visible_in(const std::string& table) {
  if (const auto known = tables_.find(table); known != tables_.end()) return &known->second;
  const auto* declared = context_.rules->find_table(table);
  if (declared == nullptr) return nullptr;
  return &tables_.try_emplace(table, context_.rights, *declared).first->second;
}

/// A retirement is no event, because subscribers keep their copies of the row. An anonymising
/// consists of two changes, of which subscribers see only the second.
void event_reader::read_change(const change& changed, const receipt& cause,
                               std::uint32_t transaction) {
  if (changed.is_retirement() || begins_anonymising(changed)) return;
  if (!filter_.wants("change") || !is_about(changed.table, changed.key)) return;
  auto* visible = visible_in(changed.table);
  if (visible == nullptr || !visible->has(changed)) return;
  const auto& table = visible->table();
  auto& versions = versions_.try_emplace(&table, context_, table).first->second;
  auto part = visible_part(context_, *visible, versions, changed, place_.height);
  if (!part) {
    failure_ = part.error();
    return;
  }
  attributed_change event{std::move(*part), place_.height, time_ms_, cause.id,
                          account_name(context_.mesh(), author_of_values(changed, cause))};
  event.is_independent = cause.detail == independent_rows;
  event.transaction = transaction;
  if (cause.detail.starts_with(part_detail))
    event.part_of = cause.detail.substr(part_detail.size());
  const auto row_bytes = (event.before ? text::json_size(*event.before) : 0)
                         + (event.after ? text::json_size(*event.after) : 0);
  add(std::move(event), row_bytes);
}

/// An erasure is an event only when it is ordered, not when its order changes later, and only
/// for readers who may see the key in the order.
void event_reader::read_erasure(const change& changed) {
  if (!filter_.wants("erase") || changed.before || !changed.after) return;
  const auto order = contracts::erasure::order_of(contracts::stored_row(*changed.after));
  const auto* table = context_.rules->find_table(order.table);
  if (table == nullptr || !is_about(order.table, order.key)) return;
  const auto seen =
      visible_in(changed.table)->fields({changed.key, changed.created}, *changed.after);
  if (!seen || find(*seen, "row_key") == nullptr) return;
  add(erase_event{order.table, key_or_null(*table, order.key), order.reason,
                  order.author + "@" + order.node, order.id, order},
      changed.after->size());
}

/// A delivery is an event only when it is handed out, not when its state changes.
void event_reader::read_delivery(const change& changed) {
  if (!filter_.wants("delivery") || changed.before || !changed.after) return;
  const auto row = contracts::stored_row(*changed.after);
  const auto& table = contracts::text_in(row, "table");
  const auto* key = find(row, "row_key");
  if (key == nullptr || !is_about(table, *key->as<bytes>()) || !context_.rights.may_take(row))
    return;
  context_.note_row(*context_.rules->find_table(changed.table), changed.key);
  add(delivery_event{contracts::number_in(row, "number"), table,
                     key_or_null(*context_.rules->find_table(table), *key->as<bytes>()),
                     contracts::text_in(row, "author")});
}

void event_reader::read_contract(const change& changed) {
  const auto row = contracts::stored_row(*changed.after);
  const auto& name = contracts::text_in(row, "contract");
  if (!filter_.wants("contract") || !filter_.wants_contract(name)) return;
  add(contract_event{name, contracts::number_in(row, "version"),
                     find(row, "digest")->to_text()});
}

void event_reader::read_receipt(const receipt& executed) {
  if (!filter_.wants("receipt") || filter_.selects_rows()
      || executed.author != context_.reader.id())
    return;
  std::size_t event_bytes = 0;
  for (const auto& each : executed.events)
    event_bytes += text::json_size(each.fields);
  if (result_among(executed.events)) context_.reader.trail->add_action_result();
  add(receipt_event{executed, party_name(context_.mesh(), executed.lane)}, event_bytes);
}

} // namespace tallymesh::gateway
