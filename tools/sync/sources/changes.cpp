#include "tools/sync/sources/changes.hpp"

#include "tools/client/client.hpp"

namespace tallymesh::tally::sync {

namespace {

using streaming::logged_change;

constexpr std::size_t value_overhead_bytes = 10;

/// About how many bytes the values take as a row of a set, in an operation.
std::size_t size_in_set(const table_binding& binding, const value_map& values) {
  constexpr std::size_t row_bytes = 24, ciphertext_bytes = 112;
  auto size = row_bytes + ciphertext_bytes * binding.declared->encrypted.size();
  for (const auto& [name, content] : values) {
    const auto* text = content.as<std::string>();
    const auto* raw = content.as<bytes>();
    size += value_overhead_bytes;
    if (text) size += text->size();
    if (raw) size += raw->size();
  }
  return size;
}

value_list key_list_of(const table_binding& binding, const value_map& row) {
  value_list key;
  for (const auto& name : binding.rules.key)
    if (const auto* part = find(row, name)) key.push_back(*part);
  return key;
}

error forbidden_row(const table_binding& binding) {
  const auto* owner =
      binding.own_values.empty() ? nullptr : binding.column_of(binding.rules.key.front());
  return {errc::forbidden,
          owner == nullptr ? "the contract does not let this account change this row of "
                                 + binding.settings.chain
                           : "this database writes only rows whose " + owner->column.name
                                 + " is " + join(binding.own_values, std::identity(), " or ")
                                 + ". If you have changed " + owner->column.name
                                 + ", set it back. If you or a cascade have changed the row of "
                                   "another writer, `discard` restores it",
          "forbidden"};
}

} // namespace

logged_change store_of(const table_binding& binding, row_image row, bool is_insert) {
  logged_change change{
      .table = &binding.rules, .key = std::move(row.key), .is_insert = is_insert};
  // The key cannot be read, or the table has none. The change must still name its table.
  if (change.key.empty()) change.key.table = binding.rules.chain;
  if (!row.problem.empty())
    change.problem = make_error(errc::malformed, std::move(row.problem));
  else if (!may_store(*binding.declared, binding.account.actor(), row.values))
    change.problem = forbidden_row(binding);
  // This comes before the `row_id` is added, which is no shared field.
  const bool is_whole = row.values.size() == binding.fields.size();
  if (binding.rules.is_keyless)
    put(row.values, row_id_field, row_id_from(client::new_operation_id()));
  change.size_bytes = size_in_set(binding, row.values);
  const auto overhead = size_in_set(binding, {}) + value_overhead_bytes * row.values.size();
  // The size is an estimate, so we refuse only a row that is certainly too large. The node
  // judges the others.
  if (change.size_bytes > limits::max_operation_bytes + overhead) {
    change.problem =
        error{errc::too_large, "it is larger than an operation can be", "too_large"};
    row.values.clear();
  }
  change.request = {entry_action::store, binding.rules.chain, std::move(row.values)};
  if (!is_insert) change.request.expect = is_whole ? "not_erased" : "present";
  return change;
}

logged_change delete_of(const table_binding& binding, const row_key& key,
                        const value_map& row) {
  logged_change change{
      .table = &binding.rules,
      .key = key,
      .request = {entry_action::remove, binding.rules.chain, key_list_of(binding, row)},
      .size_bytes = 24 + key.hex.size()};
  if (!may_delete(*binding.declared, binding.account.actor(), row))
    change.problem = forbidden_row(binding);
  // L7: the log shows a row that moves to another partition as a delete and an insert. If the
  // chain has erased that row, the delete must fail, so that the insert is held back too.
  if (binding.table.is_partitioned) change.request.expect = "not_erased";
  return change;
}

logged_change as_rekey(const table_binding& binding, logged_change store,
                       const row_key& old_key) {
  const auto old_row = key_values(*binding.declared, old_key);
  if (!old_row) return store; // of an earlier version of the contract
  store.is_insert = false;
  store.old_key = old_key;
  store.request.action = entry_action::rekey;
  store.request.expect = {};
  store.request.old_key = key_list_of(binding, *old_row);
  store.size_bytes += 100 + old_key.hex.size();
  for (const auto& shared : binding.fields) // it is no row of a set
    store.size_bytes += 4 + shared.field->name.size();
  return store;
}

logged_change change_of_all_rows(const table_binding& binding, bool is_truncate) {
  return {.table = &binding.rules,
          .key = streaming::all_rows_of(binding.rules.chain),
          .request = {.action = is_truncate ? entry_action::truncate : entry_action::load},
          .treatment = streaming::treatment::repair};
}

streaming::link_reader links_in(const plan& planned) {
  return [&planned](const logged_change& change) -> streaming::row_links {
    const auto* binding = planned.sender_of(change.key.table);
    for (const auto& blocked : planned.blocked)
      if (&blocked.rules == change.table) binding = &blocked;
    const auto* row = change.request.arguments.as<value_map>();
    if (binding == nullptr || row == nullptr) return {};
    return {ids_of(binding->identities, *row), ids_of(binding->parents, *row)};
  };
}

} // namespace tallymesh::tally::sync
