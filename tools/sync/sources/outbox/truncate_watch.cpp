#include "tools/sync/sources/outbox/truncate_watch.hpp"

#include "tools/sync/outbox/entries.hpp"

namespace tallymesh::tally::sync {

static const std::string truncate_cause = "it may have been truncated";

truncate_watch::truncate_watch(const plan& planned, local_database& local, chain_view& chain,
                               const sync_state& state)
    : plan_(planned), local_(local), chain_(chain) {
  for (const auto& binding : planned.tables)
    if (binding.settings.sends() && binding.table.hides_truncate && !binding.rules.is_keyless)
      tables_[&binding.rules] = {&binding,
                                 state.table(binding.settings.local).verified.witness};
}

result<void> truncate_watch::choose(watched_table& table, witness row) {
  if (row == table.witness) return {};
  TALLYMESH_CHECK(
      local_.change_table(table.binding->settings.local, table_events::witness_chosen{row}));
  table.witness = std::move(row);
  return {};
}

result<void> truncate_watch::see(std::span<const entry> entries) {
  for (const auto& change : entries) {
    const auto found = tables_.find(change.table);
    if (found == tables_.end() || !change.is_new_row() || change.key.empty()
        || change.is_reversal)
      continue;
    auto& table = found->second;
    // The witness was there after `witness.entry`. So a later insert of its key shows that it
    // has gone meanwhile, perhaps by a TRUNCATE.
    const bool is_inserted_again =
        change.key.hex == table.witness.key && change.number > table.witness.entry;
    if (is_inserted_again) {
      TALLYMESH_CHECK(local_.suspect(table.binding->settings.local, truncate_cause));
    }
    if (is_inserted_again || table.witness.key.empty()) {
      TALLYMESH_CHECK(choose(table, {change.key.hex, change.number}));
    }
  }
  return {};
}

result<void> truncate_watch::check() {
  for (auto& [rules, table] : tables_) {
    TALLYMESH_CHECK(check(table));
  }
  return {};
}

result<void> truncate_watch::check(watched_table& table) {
  const auto& binding = *table.binding;
  const auto& sql = local_.sql();
  const auto former =
      key_values(*binding.declared, {binding.settings.chain, table.witness.key});
  if (former) {
    TALLYMESH_TRY(const bool exists,
                  local_.exists("has_matching_rows",
                                {{"table", binding.table.sql_name},
                                 {"condition", binding.key_condition(sql, *former)}}));
    if (exists) return {};
  }
  TALLYMESH_TRY(const auto rows, local_.select("read_first_row", binding.arguments(sql)));
  const auto key = rows.empty() ? "" : binding.read(rows.front()["row_json"]).key.hex;
  if (former) {
    // The witness is gone. A delete explains that, but a TRUNCATE can have followed it. We can
    // rule that out only if the next witness is a row that was not inserted since.
    TALLYMESH_TRY(const bool is_deleted, was_deleted(table));
    TALLYMESH_TRY(const bool is_new,
                  key.empty() ? true : is_captured(table, key, [](const entry& change) {
                    return change.action == entry_action::insert;
                  }));
    if (!is_deleted || is_new)
      TALLYMESH_CHECK(local_.suspect(binding.settings.local, truncate_cause));
  }
  // The new witness exists now, so only entries after the newest one can show that it has gone.
  TALLYMESH_TRY(const auto newest, key.empty() ? 0 : local_.number("newest_entry"));
  return choose(table, {key, newest});
}

/// Whether the outbox has a change of this row for which `matches` holds, since the witness was
/// chosen.
result<bool> truncate_watch::is_captured(const watched_table& table, const std::string& hex,
                                         const std::function<bool(const entry&)>& matches) {
  const auto& binding = *table.binding;
  const row_key key{binding.settings.chain, hex};
  const auto since = local_.sql().fill(
      "is_change_since",
      binding.arguments(local_.sql(), {{"last", table.witness.entry},
                                       {"key", local_.sql().text(key.to_text())}}));
  bool is_found = false;
  TALLYMESH_CHECK(each_captured(local_, plan_, since, [&](const entry& change) {
    is_found = is_found || ((change.key == key || change.old_key == key) && matches(change));
  }));
  return is_found;
}

/// Whether the application or the chain has deleted the witness, or changed its key.
result<bool> truncate_watch::was_deleted(const watched_table& table) {
  const auto& binding = *table.binding;
  const row_key key{binding.settings.chain, table.witness.key};
  TALLYMESH_TRY(const bool is_local, is_captured(table, key.hex, [&](const entry& change) {
                  return change.old_key == key || change.is_delete();
                }));
  if (is_local || !binding.receives) return is_local;
  TALLYMESH_TRY(const auto last, last_change_of(chain_.node, *binding.declared, key));
  return last.state == chain_row::presence::deleted
         || last.state == chain_row::presence::erased;
}

} // namespace tallymesh::tally::sync
