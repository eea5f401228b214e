// A party's inbox, and deliveries by recipient and by row, from the indexes in
// distribution.lua.
#include "actors/gateway/queries/queries.hpp"
#include "contracts/builtin/distribution.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/rows/row.hpp"
#include "messages/base/clock.hpp"
#include "messages/text/json_out.hpp"
#include "storage/ledger/ledger.hpp"

#include <algorithm>
#include <map>

namespace tallymesh::gateway {

namespace {

using contracts::number_in;
using contracts::text_in;
using contracts::distribution::deliveries_table;
using contracts::distribution::max_at_once;

/// The numbers of the indexes of distribution.deliveries, in the order of their declaration.
constexpr std::uint8_t by_row = 0, by_state = 1, by_lateness = 2;
/// One query counts up to this many open deliveries, and as many that were taken late. Each
/// party gets an equal share of this limit.
constexpr std::size_t max_counted = 8000;

result<storage::index_page> scan_deliveries(const query_context& context,
                                            const contracts::table& table, std::uint8_t index,
                                            const value_list& prefix, std::size_t limit) {
  return context.node.ledger.tables.index_scan(
      table.full_name, index, contracts::encode_key(table, table.indexes[index], prefix), {},
      limit);
}

/// A field of the inbox of the party `node`, which can also be a hosted one.
result<std::int64_t> inbox_number(const query_context& context, const std::string& node,
                                  std::string_view field) {
  const auto& inboxes = *context.rules->find_table(contracts::distribution::inboxes_table);
  TALLYMESH_TRY(const auto inbox,
                context.node.ledger.tables.row(inboxes.full_name,
                                               *contracts::key_of(inboxes, value_list{node})));
  return inbox.row ? number_in(contracts::stored_row(*inbox.row), field) : 0;
}

/// Replaces the stored state by the one that users see.
result<void> derive_state(const query_context& context, value_map& delivery) {
  TALLYMESH_TRY(const auto applied,
                inbox_number(context, text_in(delivery, "party"), "applied"));
  put(delivery, "state",
      contracts::distribution::state_of(text_in(delivery, "state"),
                                        number_in(delivery, "number"), applied));
  return {};
}

result<void> append_visible_delivery(const query_context& context,
                                     contracts::visible_rows& visible,
                                     const storage::index_entry& delivery, delivery_list& out) {
  auto& fields = out.deliveries.emplace_back(
      visible.fields({delivery.row_key, delivery.created}, delivery.row));
  return fields ? derive_state(context, *fields) : result<void>();
}

/// The number before the first open delivery, or the last number if none is open.
result<std::int64_t> oldest_open(const query_context& context, const contracts::table& table) {
  // We read `last` first. In the other order, a delivery that is added between the two reads
  // would be missing from the scan but counted in `last`, and the subscriber would skip it.
  TALLYMESH_TRY(const auto last, inbox_number(context, context.reader.party, "last"));
  TALLYMESH_TRY(const auto first,
                scan_deliveries(context, table, by_state, {context.reader.party, "open"}, 1));
  if (first.entries.empty()) return last;
  return number_in(contracts::stored_row(first.entries.front().row), "number") - 1;
}

result<open_delivery> with_row(const query_context& context, value_map delivery) {
  TALLYMESH_CHECK(derive_state(context, delivery));
  TALLYMESH_TRY(const auto* table, context.table(text_in(delivery, "table")));
  const auto key = *find(delivery, "row_key")->as<bytes>();
  TALLYMESH_TRY(const auto stored, context.row_at(*table, key));
  TALLYMESH_TRY(auto values, contracts::decode_key(*table, table->key, key));
  return open_delivery{std::move(delivery), std::move(values),
                       contracts::visible_rows(context.rights, *table)
                           .fields_if_any({key, stored.created}, stored.row)};
}

using by_deadline = std::multimap<std::int64_t, storage::index_entry>;

/// Keeps the deliveries that are most overdue in `overdue`.
result<party_lateness> count_late(const query_context& context, const contracts::table& table,
                                  const std::string& name, std::size_t limit,
                                  by_deadline& overdue) {
  const auto now_ms = wall_clock_ms();
  party_lateness counts{name};
  TALLYMESH_TRY(auto found, scan_deliveries(context, table, by_state, {name, "open"}, limit));
  counts.is_complete = found.next.empty();
  counts.open = found.entries.size();
  for (auto& each : found.entries) {
    const auto deadline_ms = number_in(contracts::stored_row(each.row), "deadline_ms");
    if (deadline_ms == 0 || deadline_ms >= now_ms) continue;
    ++counts.late;
    counts.max_delay_ms = std::max(counts.max_delay_ms, now_ms - deadline_ms);
    overdue.emplace(deadline_ms, std::move(each));
    if (overdue.size() > default_page_rows) overdue.erase(std::prev(overdue.end()));
  }
  TALLYMESH_TRY(const auto taken,
                scan_deliveries(context, table, by_lateness, {true, name}, limit));
  counts.taken_late = taken.entries.size();
  counts.is_taken_late_complete = taken.next.empty();
  return counts;
}

} // namespace

result<inbox_page> read_inbox(const query_context& context, const inbox_query& query) {
  TALLYMESH_TRY(const auto* table, context.table(deliveries_table));
  if (const auto* selected = context.rules->find_table(query.table))
    TALLYMESH_CHECK(
        context.reader.require(contracts::permission::read, selected->contract_name()));
  TALLYMESH_TRY(const auto after, query.after ? result<std::int64_t>(*query.after)
                                              : oldest_open(context, *table));
  const auto start =
      contracts::encode_key(*table, table->key, value_list{context.reader.party, after});
  TALLYMESH_TRY(const auto rows,
                context.node.ledger.tables.rows(deliveries_table, start, max_at_once));
  inbox_page page{{}, after};
  std::size_t page_bytes = 0;
  // One acknowledgement must cover the page, so its numbers span less than `max_at_once`.
  // Counting deliveries is not enough, because the numbers have a gap after a recovery.
  std::optional<std::int64_t> first;
  for (const auto& stored_delivery : rows) {
    auto delivery = contracts::stored_row(stored_delivery.row);
    if (text_in(delivery, "party") != context.reader.party
        || page.deliveries.size() == query.limit || page_bytes > context.page_bytes)
      break;
    const auto number = number_in(delivery, "number");
    if (!first) first = number;
    if (number >= *first + max_at_once) {
      page.is_news = true;
      break;
    }
    // The next page also begins after the deliveries that we skip below.
    page.next = number;
    if (!contracts::distribution::is_open(delivery) || !context.rights.may_take(delivery)
        || (!query.table.empty() && query.table != text_in(delivery, "table")))
      continue;
    TALLYMESH_TRY(auto open, with_row(context, std::move(delivery)));
    page_bytes += stored_delivery.row.size() + (open.row ? text::json_size(*open.row) : 0);
    page.deliveries.push_back(std::move(open));
  }
  // A subscriber that gets no news waits for further deliveries. But if we have skipped
  // `max_at_once` numbers, more can be stored behind them. So such an empty page is news, too,
  // and the subscriber continues after it at once.
  page.is_news |= !page.deliveries.empty() || page.next >= after + max_at_once;
  return page;
}

result<lateness_report> measure_lateness(const query_context& context,
                                         const std::optional<std::string>& only_party) {
  TALLYMESH_TRY(const auto* table, context.readable_table(deliveries_table));
  std::vector<std::string> names;
  for (const auto& each : context.mesh().parties)
    if (each.is_member() && each.name == only_party.value_or(each.name))
      names.push_back(each.name);
  if (names.empty()) return make_error(errc::not_found, "there is no such party");
  lateness_report report;
  by_deadline overdue;
  for (const auto& name : names) {
    TALLYMESH_TRY(report.parties.emplace_back(),
                  count_late(context, *table, name, max_counted / names.size(), overdue));
  }
  contracts::visible_rows visible(context.rights, *table);
  for (const auto& [deadline_ms, delivery] : overdue)
    TALLYMESH_CHECK(append_visible_delivery(context, visible, delivery, report.most_overdue));
  return report;
}

result<delivery_list> list_row_deliveries(const query_context& context, const row_name& name) {
  // Only accounts that see the row may learn which deliveries belong to it.
  TALLYMESH_CHECK(get_row(context.for_checks(), name));
  TALLYMESH_TRY(const auto* table, context.readable_table(deliveries_table));
  TALLYMESH_TRY(const auto key, encoded_key(*context.rules->find_table(name.table), name.key));
  const auto record = hash(digest_kind::record, {as_bytes(name.table), key});
  TALLYMESH_TRY(const auto found,
                scan_deliveries(context, *table, by_row, {name.table, to_bytes(record.raw)},
                                max_page_rows));
  delivery_list list{{}, found.next.empty()};
  contracts::visible_rows visible(context.rights, *table);
  for (const auto& delivery : found.entries)
    TALLYMESH_CHECK(append_visible_delivery(context, visible, delivery, list));
  return list;
}

} // namespace tallymesh::gateway
