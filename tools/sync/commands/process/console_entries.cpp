#include "tools/sync/commands/process/console_entries.hpp"

#include "contracts/rows/digests.hpp"
#include "tools/client/declaration.hpp"
#include "tools/sync/commands/status/held_decisions.hpp"

namespace tallymesh::tally::sync {

namespace {

// A version has the form BARE[_withCOUNT][_atHEIGHT]. The bare version has no underscore, and
// begins with "d" if it is one of paused deletes.

/// The version of a conflict that can be overwritten ends with this, and with the height of the
/// last change of its row.
constexpr std::string_view height_mark = "_at";
/// Before that, it has this and the number of later transactions that a discard would take, if
/// there are any. So a decision takes no more than the console has shown.
constexpr std::string_view dependents_mark = "_with";

std::string bare_version(const std::string& version) {
  return version.substr(0, version.find('_'));
}

std::uint64_t number_after(std::string_view mark, const std::string& version) {
  const auto at = version.find(mark);
  return at == version.npos ? 0 : number_in(bare_version(version.substr(at + mark.size())));
}

bool names_deletes(const api::sync_choice& request) { return request.version.starts_with('d'); }

/// An entry of the outbox and a row of the inbox can have the same number. So a report negates
/// the numbers of the inbox.
void describe_deletes(std::vector<api::sync_entry>& entries, const waiting_deletes& deletes,
                      bool are_local) {
  constexpr std::size_t max_tables = 6;
  for (std::size_t i = 0; i < deletes.tables.size(); ++i) {
    const auto& table = deletes.tables[i];
    if (i >= max_tables) { // the last entry stands for all other tables
      entries.back().table.clear();
      *entries.back().rows += table.rows;
      continue;
    }
    const auto number = static_cast<std::int64_t>(table.newest_number);
    entries.push_back({.number = are_local ? number : -number,
                       .status = are_local ? "paused" : "paused_from_chain",
                       .reason = deletes.has_referenced ? "referenced" : "",
                       .table = table.name,
                       .version = deletes.version,
                       .action = "delete",
                       .rows = table.rows});
  }
}

/// One field of the step that has failed.
struct step_field {
  std::optional<json::value> before{}, ours{};
};
using step_fields = std::map<std::string, step_field>;

step_fields fields_of_step(const contracts::table& declared, const json::value& arguments) {
  step_fields fields;
  const auto *row = member(arguments, "row"), *old = member(arguments, "expect");
  if (row != nullptr && row->is_object())
    for (const auto& [name, content] : row->get_object())
      fields[std::string(name)].ours = content;
  // A long value is expected only by its digest. An empty object stands for it, as for any
  // value that is left out.
  if (old != nullptr && old->is_object())
    for (const auto& [name, content] : old->get_object()) {
      const auto digested = contracts::digested_field(name);
      fields[digested.value_or(std::string(name))].before =
          digested ? json::value(json::object()) : content;
    }
  if (const auto* key = member(arguments, "key")) // of a delete, or the old one of a rekey
    for (std::size_t i = 0; i < std::min(list_of(*key).size(), declared.key.size()); ++i) {
      auto& field = fields[declared.fields[declared.key[i]].name];
      (row != nullptr ? field.before : field.ours) = list_of(*key)[i];
    }
  return fields;
}

/// An empty object stands for a value that is left out: a report has a bounded size, and the
/// node shows it also to accounts that may not decrypt.
json::value reported_value(const json::value& content, bool is_key, bool is_encrypted) {
  constexpr std::size_t max_value_bytes = 100;
  if (content.is_null()) return content;
  if (is_encrypted || (!is_key && json::serialize(content).size() > max_value_bytes))
    return json::value(json::object());
  if (content.is_object() && content.get_object().empty()) return content;
  return json::value(json::string(shown(content)));
}

/// First the key, then the fields in which `theirs` differs. Returns whether all these fit.
bool add_step_values(api::sync_entry& entry, const contracts::table& declared,
                     const step_fields& fields, const json::value& theirs) {
  constexpr std::size_t max_entry_bytes = 2000, punctuation_bytes = 4;
  enum class rank { key, differing, equal };
  const auto rank_of = [&](const std::string& name, const step_field& field) {
    for (const auto number : declared.key)
      if (declared.fields[number].name == name) return rank::key;
    const auto* other = member(theirs, name);
    const auto& local = field.ours ? *field.ours : *field.before;
    const bool is_equal = other ? shown(*other) == shown(local) : local.is_null();
    return is_equal ? rank::equal : rank::differing;
  };
  json::object row, before;
  std::size_t size_bytes = 0;
  bool is_complete = true;
  for (const auto next : {rank::key, rank::differing, rank::equal})
    for (const auto& [name, field] : fields) {
      if (rank_of(name, field) != next) continue;
      const bool is_key = next == rank::key;
      const bool is_encrypted = declared.find_encrypted(name) != nullptr;
      const json::value ours =
          reported_value(field.ours.value_or(nullptr), is_key, is_encrypted);
      const json::value old =
          reported_value(field.before.value_or(nullptr), is_key, is_encrypted);
      const auto needed_bytes = json::serialize(ours).size() + json::serialize(old).size()
                                + 2 * (name.size() + punctuation_bytes);
      if (size_bytes + needed_bytes > max_entry_bytes || declared.find_field(name) == nullptr) {
        if (is_key) return false; // without it, the node would not notice an erasure
        is_complete = is_complete && next == rank::equal;
        continue;
      }
      size_bytes += needed_bytes;
      if (field.ours) row[name] = ours;
      if (field.before) before[name] = old;
    }
  entry.row.json = std::move(row);
  if (!before.empty()) entry.before.emplace().json = std::move(before);
  return is_complete;
}

bool can_be_replaced(const last_change& theirs) {
  return theirs.state == chain_row::presence::present
         || theirs.state == chain_row::presence::deleted;
}

/// After an error, `entry` has what is known without the node.
result<void> add_step(api::sync_entry& entry, const status::stuck_entry& stuck,
                      chain_view& chain) {
  if (list_of(stuck.request).empty()) return {};
  const auto& failed = list_of(stuck.request).back();
  const auto* arguments = member(failed, "arguments");
  TALLYMESH_TRY(const auto* declared, chain.table(stuck.target));
  if (declared == nullptr || arguments == nullptr) return {};
  entry.action = text_at(failed, "action");
  TALLYMESH_TRY(const auto theirs, stuck.state == entry_status::conflict && !stuck.key.empty()
                                       ? last_change_of(chain.node, *declared, stuck.key)
                                       : last_change());
  if (add_step_values(entry, *declared, fields_of_step(*declared, *arguments), theirs.row)
      && can_be_replaced(theirs))
    entry.version += std::string(height_mark) + std::to_string(theirs.height);
  return {};
}

result<bool> decide_deletes(const api::sync_choice& request, decision choice, const status& now,
                            local_database& local, const entry_decoder& decoder) {
  const bool are_local = request.number > 0;
  if (choice == decision::overwrite)
    return make_error(errc::refused, "only a conflict can be overwritten");
  // R4.4: only the command counts the rows that would go with them.
  if (!are_local && choice != decision::discard && now.chain_deletes.has_referenced)
    return make_error(errc::refused, "other rows depend on these rows; use `tally sync retry "
                                     "FILE --deletes --from chain`");
  const auto count = decide(local, &decoder,
                            {.local_deletes = are_local,
                             .chain_deletes = !are_local,
                             .deletes_version = bare_version(request.version),
                             .max_dependents = number_after(dependents_mark, request.version)},
                            choice, std::nullopt);
  if (!count && count.error().code != errc::conflict) return count.error();
  return count && count->changes > 0;
}

result<bool> decide_held_request(const api::sync_choice& request, decision choice,
                                 local_database& local) {
  if (choice == decision::overwrite)
    return make_error(errc::refused, "only a conflict can be overwritten");
  if (!names_deletes(request))
    return decide_held_version(local, static_cast<std::uint64_t>(request.number),
                               request.version, choice);
  const auto count = decide_held(
      local, {.local_deletes = true, .deletes_version = request.version}, choice, std::nullopt);
  if (!count && count.error().code != errc::conflict) return count.error();
  return count && *count > 0;
}

/// See entry::seen. Nothing if the last change of the row is not that at this height.
result<std::optional<value_map>> row_seen_at(std::uint64_t height, const row_key& key,
                                             chain_view& chain) {
  std::optional<value_map> seen;
  TALLYMESH_TRY(const auto* declared, chain.table(key.table));
  if (declared == nullptr) return seen;
  TALLYMESH_TRY(const auto theirs, last_change_of(chain.node, *declared, key));
  if (theirs.height != height || !can_be_replaced(theirs)) return seen;
  seen.emplace();
  if (theirs.state == chain_row::presence::deleted) return seen;
  TALLYMESH_TRY(const auto values, typed_row(*declared, theirs.row));
  const auto opaque = opaque_fields(*declared, client::principal_of(chain.self), values);
  for (const auto& field : declared->fields)
    if (const auto* content = find(values, field.name);
        !opaque.contains(field.name) && (!content || unreadable_cause(*content).empty()))
      put(*seen, field.name, content ? *content : value());
  return seen;
}

} // namespace

/// Fills `dependents_`. That reads all unfinished entries, which can take long. So after a
/// count, it keeps the old numbers for 19 times as long as the count took.
result<void> console_entries::count_dependents(const status& now, local_database& local,
                                               const entry_decoder& decoder) {
  const auto began = std::chrono::steady_clock::now();
  if (!now.holds_local_changes() || decoder.planned.reads_log() || began < next_count_)
    return {};
  // No entry has the number 0. It only keeps the list in SQL from being empty.
  std::vector<std::uint64_t> numbers{0};
  for (const auto& stuck : now.stuck)
    numbers.push_back(stuck.number);
  const auto& sql = local.sql();
  TALLYMESH_TRY(const auto open, unfinished_transactions::read(
                                     local, decoder,
                                     sql.fill("is_paused") + " or "
                                         + sql.fill("is_failed_with_numbers",
                                                    {{"numbers", number_list(numbers)}})));
  dependents_.clear();
  // `with_dependents` also returns the transactions that it is given, so we subtract these.
  // What is left of the selection without the failed ones are the paused deletes.
  auto paused = open.selected();
  for (const auto& [number, id] : open.failed()) {
    dependents_[number] = open.with_dependents({id}).size() - 1;
    paused.erase(id);
  }
  dependents_[0] = open.with_dependents(paused).size() - paused.size();
  next_count_ = began + 20 * (std::chrono::steady_clock::now() - began);
  return {};
}

std::vector<api::sync_entry> console_entries::describe(const status& now, local_database& local,
                                                       const entry_decoder& decoder,
                                                       std::uint64_t head) {
  constexpr std::size_t max_entries = 20;
  auto cached = std::exchange(described_, {});
  if (height_ != head) cached.clear();
  height_ = head;
  std::vector<api::sync_entry> entries;
  describe_deletes(entries, now.local_deletes, /*are_local=*/true);
  describe_deletes(entries, now.chain_deletes, /*are_local=*/false);
  for (const auto& stuck : now.stuck) {
    if (entries.size() >= max_entries) break;
    const std::pair id{stuck.number, stuck.version};
    if (const auto found = cached.find(id); found != cached.end()) {
      described_[id] = found->second;
      entries.push_back(found->second);
      continue;
    }
    entries.push_back({.number = static_cast<std::int64_t>(stuck.number),
                       .status = name_of(stuck.state),
                       .reason = stuck.reason,
                       .table = stuck.target,
                       .version = stuck.version,
                       .time_ms = static_cast<std::int64_t>(stuck.created_ms)});
    if (add_step(entries.back(), stuck, decoder.chain)) described_[id] = entries.back();
  }
  // After an error, the earlier numbers stay. That is safe, because a discard fails if it would
  // take more than its version says.
  std::ignore = count_dependents(now, local, decoder);
  // Only the entries for paused deletes have `rows`, and these share the count under 0.
  // Negative numbers are those of the inbox, for which none is counted.
  for (auto& entry : entries)
    if (const auto count =
            dependents_.find(entry.rows ? 0 : static_cast<std::uint64_t>(entry.number));
        entry.number > 0 && count != dependents_.end() && count->second > 0)
      entry.version.insert(bare_version(entry.version).size(),
                           std::string(dependents_mark) + std::to_string(count->second));
  return entries;
}

result<bool> take_decision(const api::sync_choice& request, const status& now,
                           local_database& local, const entry_decoder& decoder) {
  const auto choice = enum_named<decision>(request.action).value_or(decision::none);
  if (choice != decision::retry && choice != decision::overwrite && choice != decision::discard)
    return make_error(errc::refused, "this release does not know that action");
  // A file with held rows reads a log, and has no entries in its outbox. So there a positive
  // number is one of tally_held.
  TALLYMESH_TRY(const bool is_held, request.number > 0 ? has_held_causes(local) : false);
  if (is_held) return decide_held_request(request, choice, local);
  if (names_deletes(request)) return decide_deletes(request, choice, now, local, decoder);
  const auto number = static_cast<std::uint64_t>(request.number);
  const auto version = bare_version(request.version);
  if (request.number <= 0) return false;
  if (choice != decision::overwrite)
    return decide_version(local, &decoder, number, version, choice,
                          number_after(dependents_mark, request.version));
  const auto stuck = std::ranges::find(now.stuck, number, &status::stuck_entry::number);
  if (stuck == now.stuck.end()) return false;
  if (request.version.find(height_mark) == std::string::npos)
    return make_error(errc::refused, "the console cannot show what this would replace; use "
                                     "`tally sync retry FILE NUMBER --overwrite`");
  const auto height = number_after(height_mark, request.version);
  TALLYMESH_TRY(const auto seen, row_seen_at(height, stuck->key, decoder.chain));
  if (!seen) return false;
  return replace_version(local, number, version, json_text(*seen));
}

std::string subject_of(const api::sync_choice& request) {
  if (!names_deletes(request)) return "entry " + std::to_string(request.number);
  return request.number > 0 ? "the paused deletes of this database"
                            : "the paused deletes of the chain";
}

} // namespace tallymesh::tally::sync
