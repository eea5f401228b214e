#include "contracts/execution/conversion.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/change_steps.hpp"
#include "contracts/rows/index_change.hpp"

#include <algorithm>

namespace tallymesh::contracts {

refusal changed_key() { return refuse(outcome::conflict, "key"); }

/// The personal fields of `to` for which a row of the version before has no value.
static std::vector<std::string> lacking_personal(const table& to, value_map row) {
  rename_fields(to.renamed, row);
  std::vector<std::string> names;
  for (const auto number : to.personal)
    if (find(row, to.fields[number].name) == nullptr) names.push_back(to.fields[number].name);
  return names;
}

result<shared_bytes, refusal> convert_row(code_runner* runner, const contract_entry& version,
                                          const table& to, bool migrates, bytes_view key,
                                          bytes_view row, std::uint64_t& gas_left) {
  auto fields = stored_row(row);
  // A personal field without a value may have been anonymised. Neither a default nor the
  // migration may fill it again. See erasure::check_upgrade for fields that are new.
  const auto lacking =
      to.personal.empty() ? std::vector<std::string>() : lacking_personal(to, fields);
  if (migrates) {
    TALLYMESH_INVARIANT(runner != nullptr);
    TALLYMESH_TRY(auto migrated, runner->migrate_row(version, to, fields, gas_left));
    // `renamed` promises to keep the value, also if the function has read it by its new name.
    for (const auto& [old_name, new_name] : to.renamed)
      if (const auto* content = find(fields, old_name);
          content && !find(migrated, old_name) && !find(migrated, new_name))
        put(migrated, new_name, *content);
    fields = std::move(migrated);
    // A ciphertext opens only in the field for which it was made.
    for (const auto& each : to.encrypted) {
      const auto& name = to.fields[each.number].name;
      const auto* content = find(fields, name);
      if (content && !content->is_null() && *content != row_view(row).value_of(name))
        return refuse(outcome::wrong_type, name);
    }
  }
  rename_fields(to.renamed, fields);
  // An explicit null keeps `merge` from filling in the default.
  for (const auto& name : lacking)
    put(fields, name, value());
  for (const auto& each : to.fields) // an existing row gets no default in an optional field
    if (each.optional && !each.default_value.is_null() && find(fields, each.name) == nullptr)
      put(fields, each.name, value());
  TALLYMESH_TRY(auto converted, merge(to, fields, std::nullopt));
  const auto new_key = key_of(to, fields);
  if (!new_key || order_of(*new_key, key) != 0) return changed_key();
  if (converted.size() > limits::max_row_bytes) return refuse(outcome::too_large, to.name);
  return converted;
}

result<shared_bytes, refusal> present_row(code_runner& runner, const contract_set& rules,
                                          const table& table, bytes_view key, shared_bytes row,
                                          change_place last, block_height height,
                                          std::uint64_t& gas_used) {
  if (!table.conversion || !table.conversion->applies_to(last, height)) return row;
  auto gas_left = max_converted_row_gas;
  auto converted = convert_row(&runner, rules.owner_of(table), table,
                               table.conversion->migrates, key, row, gas_left);
  gas_used += max_converted_row_gas - gas_left;
  return converted;
}

void append_entries(const table& table, std::span<const std::uint8_t> indexes, bytes_view key,
                    bytes_view row, bool add, std::vector<index_change>& to) {
  for (const auto i : indexes)
    to.push_back({table.full_name, table.slot(i),
                  index_key(table, table.indexes[i], row_view(row)), to_bytes(key), add});
}

// --- blocks that were executed elsewhere

namespace {

/// A row whose index entries a block may have changed.
struct touched_row {
  held_row before, after;
  bool is_visited = false; ///< by a step that builds indexes
};
using touched_rows = std::map<std::pair<std::string, bytes>, touched_row>;

/// Adds the rows of the step that this change of mesh.progress records, if it is one.
void add_visited_rows(const change& progress, const table_source& tables, touched_rows& rows) {
  const auto step = recorded_step(progress);
  if (!step) return;
  tables.rows(step->table, step->keys, [&](bytes_view key, const held_row& stored) {
    const auto entry =
        rows.try_emplace({step->table, to_bytes(key)}, touched_row{stored, stored}).first;
    if (step->is_building) entry->second.is_visited = true;
    return true;
  });
}

/// The entries of the version in force.
void append_own_entries(code_runner& runner, const contract_set& rules, const table& table,
                        const bytes& key, const held_row& stored, bool add,
                        std::vector<index_change>& to) {
  std::uint64_t gas = 0;
  // The highest height asks for the row as an operation under `rules` would read it.
  auto row =
      present_row(runner, rules, table, key, *stored.row, stored.last_change, UINT64_MAX, gas);
  TALLYMESH_INVARIANT(row.has_value());
  change moved{.table = table.full_name, .key = key};
  auto& side = add ? moved.after : moved.before;
  side = std::move(*row);
  append_index_changes(table, moved, to);
}

/// The entries of the other version.
void append_other_entries(code_runner& runner, const table_change& change, const bytes& key,
                          const shared_bytes& row, bool add, std::vector<index_change>& to) {
  const auto& plan = change.plan;
  if (change.phase == change_phase::finishing)
    return append_entries(*plan.before, plan.dropped, key, row, add, to);
  if (plan.added.empty()) return;
  auto gas_left = max_converted_row_gas;
  const auto next = plan.checks_values ? convert_row(&runner, *change.after, *plan.after,
                                                     plan.migrates, key, row, gas_left)
                                       : row;
  // A row that cannot be converted has no entries in the new indexes.
  if (next) append_entries(*plan.after, plan.added, key, *next, add, to);
}

} // namespace

void append_all_entries(code_runner& runner, const table& table, const bytes& key,
                        const shared_bytes& row, std::vector<index_change>& to) {
  append_index_changes(table, {.table = table.full_name, .key = key, .after = row}, to);
  if (table.change) append_other_entries(runner, *table.change, key, row, /*add=*/true, to);
}

/// Removes all entries that the old rows can have, and adds those that the new ones need. Old
/// entries that are still to be removed in steps are not added again, since nobody reads them.
std::vector<index_change> index_changes_of(const execution& block, const table_source& tables,
                                           const contract_set& before,
                                           const contract_set& after, code_runner& runner) {
  // First we collect each row that a step has visited or the block has written, with its state
  // before and after the block. A row can be written several times; the last write counts.
  touched_rows rows;
  for (const auto& each : block.changes)
    if (each.table == progress_table) add_visited_rows(each, tables, rows);
  for (std::uint32_t i = 0; i < block.changes.size(); ++i) {
    const auto& each = block.changes[i];
    const auto [at, is_new] = rows.try_emplace({each.table, each.key});
    if (is_new) at->second.before = tables.row(each.table, each.key);
    at->second.after = {each.after, {block.height, i}, each.created};
  }
  std::vector<index_change> all;
  for (const auto& [table_and_key, row] : rows) {
    const auto& [name, key] = table_and_key;
    if (const auto* table = before.find_table(name); table && row.before.row) {
      append_own_entries(runner, before, *table, key, row.before, /*add=*/false, all);
      const auto* change = table->change.get();
      if (change && change->has_other_entries(key, row.before.last_change))
        append_other_entries(runner, *change, key, *row.before.row, /*add=*/false, all);
    }
    if (const auto* table = after.find_table(name); table && row.after.row) {
      append_own_entries(runner, after, *table, key, row.after, /*add=*/true, all);
      const auto* change = table->change.get();
      if (change == nullptr || change->phase != change_phase::building) continue;
      // While building, a row gets entries in the new indexes when a write or a step reaches
      // it.
      const bool was_written = row.after.last_change >= change->since;
      // A step in the block in which this change began belongs to the change before it.
      const bool was_visited = row.is_visited && change->since.height < block.height;
      if (was_written || was_visited)
        append_other_entries(runner, *change, key, *row.after.row, /*add=*/true, all);
    }
  }
  return all;
}

} // namespace tallymesh::contracts
