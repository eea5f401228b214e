#include "tools/sync/log/changes.hpp"

#include "tools/client/client.hpp"

namespace tallymesh::tally::sync {

namespace {

using streaming::logged_change;

/// About that of their encoding in a set.
std::size_t size_in_set(const table_binding& binding, const value_map& values) {
  constexpr std::size_t row_bytes = 24, value_bytes = 10, ciphertext_bytes = 112;
  auto size = row_bytes + ciphertext_bytes * binding.declared->encrypted.size();
  for (const auto& [name, content] : values) {
    const auto* text = content.as<std::string>();
    const auto* raw = content.as<bytes>();
    size += value_bytes + (text ? text->size() : raw ? raw->size() : 0);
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
  if (change.key.empty()) change.key.table = binding.rules.chain;
  if (!row.problem.empty())
    change.problem = make_error(errc::malformed, std::move(row.problem));
  else if (!may_store(*binding.declared, binding.account.actor(), row.values))
    change.problem = forbidden_row(binding);
  const bool is_whole = row.values.size() == binding.fields.size();
  if (binding.rules.is_keyless)
    put(row.values, row_id_field, row_id_from(client::new_operation_id()));
  change.size_bytes = size_in_set(binding, row.values);
  if (change.size_bytes > 2 * limits::max_operation_bytes) { // the node judges the others
    change.problem =
        error{errc::too_large, "it is larger than an operation can be", "too_large"};
    change.size_bytes = 0;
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
  if (binding.table.is_partitioned)
    change.request.expect = "not_erased"; // the row may only move
  return change;
}

logged_change rekey_of(const table_binding& binding, row_image row, const row_key& old_key,
                       const value_map& old_row) {
  auto change = store_of(binding, std::move(row), true);
  change.is_insert = false;
  change.old_key = old_key;
  change.request.action = entry_action::rekey;
  change.request.old_key = key_list_of(binding, old_row);
  change.size_bytes += 100 + old_key.hex.size();
  for (const auto& shared : binding.fields) // it is no row of a set
    change.size_bytes += 4 + shared.field->name.size();
  return change;
}

void change_reader::learn(const pgoutput::relation& described) {
  relations_.erase(described.oid);
  const auto* binding = binding_of(described.oid);
  if (binding == nullptr) return;
  const auto& names = described.columns;
  relation found{names.size(), {}};
  for (const auto& shared : binding->fields) {
    auto column = std::ranges::find(names, shared.column.name);
    if (column == names.end())
      column = std::ranges::find_first_of(names, shared.former_columns);
    const auto place = column == names.end() ? SIZE_MAX : column - names.begin();
    // Rows without a key cannot be repaired, so they go without a column that the log lacks.
    const bool is_needed = !shared.column.name.empty() && !binding->rules.is_keyless;
    if (is_needed && place == SIZE_MAX) return;
    if (is_needed && shared.column.is_key && !described.is_in_identity[place]) {
      if (&shared != binding->constant_owner() || binding->rules.key.size() == 1) return;
      found.lacks_owner = true;
    }
    found.columns.push_back(place);
  }
  relations_[described.oid] = std::move(found);
}

void change_reader::learn(const pgoutput::logical_message& emitted) {
  const auto& mark = plan_.log.applier_mark;
  is_applied_ = is_applied_ || (!mark.empty() && emitted.content == mark);
}

const table_binding* change_reader::binding_of(std::uint32_t oid) const {
  const auto found = plan_.log.tables.find(oid);
  return found == plan_.log.tables.end() ? nullptr : plan_.of_local(found->second);
}

std::optional<logged_change> change_reader::read(const pgoutput::change& change) const {
  using enum pgoutput::column_value::kind;
  const auto described = relations_.find(change.oid);
  if (described == relations_.end()) return std::nullopt;
  const auto& [width, columns, lacks_owner] = described->second;
  const auto& binding = *binding_of(change.oid);
  const auto* assumed = lacks_owner ? binding.constant_owner() : nullptr;
  const auto &old_row = change.old_row, &new_row = change.new_row;
  if ((!old_row.empty() && old_row.size() != width)
      || (!new_row.empty() && new_row.size() != width))
    return std::nullopt;
  const auto image_of = [&, &places = columns](bool is_old) {
    return binding.read_columns([&](std::size_t field) -> table_binding::column_text {
      const auto place = places[field];
      if (place == SIZE_MAX || (is_old && !binding.fields[field].column.is_key))
        return std::nullopt;
      if (is_old && &binding.fields[field] == assumed)
        return std::optional<std::string_view>(binding.own_values.front());
      auto content = (is_old ? old_row : new_row)[place];
      if (content.type == unchanged && !old_row.empty() && old_row[place].type == text)
        content = old_row[place];
      if (content.type == unchanged) return std::nullopt;
      return content.type == text ? std::optional(content.text)
                                  : std::optional<std::string_view>();
    });
  };
  const auto before = old_row.empty() ? row_image() : image_of(true);
  // A row whose key cannot be read has never reached the chain. Only a repair shows whether
  // there are more.
  if (!old_row.empty() && before.key.empty()) return std::nullopt;
  if (change.action == pgoutput::change::kind::remove) {
    auto removal = delete_of(binding, before.key, before.values);
    if (assumed != nullptr) removal.request.expect = "present"; // it can be another writer's
    return removal;
  }
  auto after = image_of(false);
  if (!old_row.empty() && before.key != after.key)
    return rekey_of(binding, std::move(after), before.key, before.values);
  return store_of(binding, std::move(after), change.action == pgoutput::change::kind::insert);
}

} // namespace tallymesh::tally::sync
