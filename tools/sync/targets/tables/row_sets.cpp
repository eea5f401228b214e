#include "tools/sync/targets/tables/row_sets.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

/// Whether a query for many keys can find the column's values by those that the chain has. True
/// for a column outside the key. Types of PostgreSQL's extensions, such as citext, have their
/// own operators, and so do not count.
bool is_exact_key(const field_binding& shared) {
  using enum contracts::field_kind;
  if (!shared.column.is_key) return true;
  const auto& equals = shared.column.equals;
  if (equals != "=" && !equals.text().starts_with("operator(pg_catalog.")) return false;
  const auto kind = shared.field->kind;
  if (kind == int64) return shared.column.kind == column_kind::number;
  return (kind == text || kind == uuid) && shared.column.kind == column_kind::text;
}

error ambiguous_key() { return make_error(errc::refused, "a key is ambiguous"); }

sql_fragment column_list(std::span<const field_binding* const> fields,
                         const sql_fragment& prefix) {
  return join(fields,
              [&](const auto* shared) { return prefix + identifier(shared->column.name); });
}

/// Runs a statement whose result has these columns, and returns their values.
result<std::vector<row_image>> read_images(local_database& local, const table_binding& binding,
                                           std::span<const field_binding* const> columns,
                                           std::string_view section,
                                           const sql_arguments& arguments) {
  std::vector<std::size_t> indexes(binding.fields.size(), SIZE_MAX); // in the result, by field
  for (std::size_t i = 0; i < columns.size(); ++i)
    indexes[static_cast<std::size_t>(columns[i] - binding.fields.data())] = i;
  std::vector<row_image> images;
  std::string text;
  TALLYMESH_CHECK(local.each_row(section, arguments, [&](database::session::row found) {
    images.push_back(binding.read_columns([&](std::size_t field) -> table_binding::column_text {
      if (indexes[field] == SIZE_MAX) return std::nullopt;
      const auto& stored = found.values[indexes[field]];
      if (!stored) return stored;
      text = local.sql().restored_text(*stored);
      return std::optional<std::string_view>(text);
    }));
  }));
  return images;
}

result<std::vector<row_image>> read_matching(local_database& local,
                                             const table_binding& binding,
                                             const sql_fragment& condition,
                                             const sql_fragment& lock) {
  if (local.sql().traits.has_exact_texts) { // JSON costs both sides more than the rest
    const auto columns = binding.columns();
    return read_images(local, binding, columns, "read_matching_columns",
                       {{"columns", column_list(columns, "tally_row.")},
                        {"table", binding.table.sql_name},
                        {"condition", condition},
                        {"lock", lock}});
  }
  TALLYMESH_TRY(
      const auto found,
      local.select("read_matching_rows",
                   binding.arguments(local.sql(), {{"condition", condition}, {"lock", lock}})));
  std::vector<row_image> images;
  for (const auto& text : found)
    images.push_back(binding.read(text["row_json"]));
  return images;
}

/// Sets those of `rows` to present that it finds. `keys` has the values of all their keys.
///
/// A collation can ignore case or trailing spaces. If the query returns 'a', it may have done
/// so for 'A' too. So a key is absent only if a query for it has returned nothing at all.
result<void> read_set(local_database& local, const table_binding& binding,
                      std::vector<value_map> keys, const sql_fragment& lock, local_rows& rows) {
  using enum applying::local_row::presence;
  while (!keys.empty()) {
    TALLYMESH_TRY(auto found,
                  read_matching(local, binding, has_any_key(local.sql(), binding, keys), lock));
    for (auto& image : found) {
      const auto row = rows.find(image.key);
      if (row == rows.end() || row->second.state == present) return ambiguous_key();
      row->second = {present, std::move(image.values)};
    }
    if (found.empty() || found.size() == keys.size()) break;
    keys.clear();
    for (const auto& [key, row] : rows)
      if (row.state != present) keys.push_back(key_values(*binding.declared, key).value());
  }
  return {};
}

} // namespace

bool can_select_sets(local_database& local, const table_binding& binding) {
  return local.session().kind() != database::product::sqlite && binding.settings.map.empty()
         && std::ranges::all_of(binding.fields, is_exact_key);
}

sql_fragment has_any_key(const dialect& sql, const table_binding& binding,
                         std::span<const value_map> keys) {
  if (binding.rules.key.size() > 1)
    return "("
           + join(
               keys, [&](const value_map& key) { return binding.key_condition(sql, key); },
               " or ")
           + ")";
  const auto& shared = *binding.columns().front();
  cell_row cells;
  for (const auto& key : keys)
    cells.push_back(cell_for(shared, key));
  return sql.is_any_of(shared.column, cells);
}

result<local_rows> read_together(local_database& local, const plan& planned,
                                 const std::vector<row_key>& keys, const sql_fragment& lock) {
  local_rows all;
  for (auto key = keys.begin(); key != keys.end();) {
    const auto& table = key->table;
    const auto* binding = planned.receiver_of(table);
    const bool is_possible = binding != nullptr && can_select_sets(local, *binding);
    local_rows rows;
    std::vector<value_map> values;
    for (; key != keys.end() && key->table == table && rows.size() < keys_at_once; ++key)
      if (auto parts = is_possible ? key_values(*binding->declared, *key) : error()) {
        rows.try_emplace(rows.end(), *key);
        values.push_back(std::move(*parts));
      }
    if (is_possible && !binding->rules.is_keyless)
      TALLYMESH_CHECK(read_set(local, *binding, std::move(values), lock, rows));
    all.merge(rows);
  }
  return all;
}

std::optional<array_writer> array_writer::make(local_database& local,
                                               const table_binding& binding, action kind,
                                               const field_names& fields) {
  if (binding.rules.is_keyless || !can_select_sets(local, binding)) return std::nullopt;
  array_writer writer(local, binding, kind);
  for (const auto* shared : binding.columns()) {
    const auto& column = shared->column;
    if (kind == action::update && !column.is_key && !fields.contains(shared->field->name))
      continue;
    if (!local.sql().fits_in_array(column) || (column.is_key && column.is_generated))
      return std::nullopt;
    writer.returned_.push_back(shared);
    if (!column.is_generated) writer.sent_.push_back(shared);
  }
  // The key comes first in `sent_`. So if the last column is in the key, all are.
  const bool sets_nothing = kind == action::update && writer.sent_.back()->column.is_key;
  return sets_nothing ? std::nullopt : std::optional(std::move(writer));
}

result<void> array_writer::add(const row_key& key, const value_map& values) {
  constexpr std::size_t max_rows = 2000, max_bytes = 1 << 20; // of a statement
  TALLYMESH_TRY(const auto key_parts, key_values(*binding_->declared, key));
  auto& cells = unsent_.emplace_back();
  cells.reserve(sent_.size());
  for (const auto* shared : sent_) {
    cells.push_back(cell_for(*shared, shared->column.is_key ? key_parts : values));
    unsent_bytes_ += cells.back().text.size();
  }
  return unsent_.size() < max_rows && unsent_bytes_ < max_bytes ? result<void>() : send();
}

result<local_rows> array_writer::finish() {
  if (!unsent_.empty()) TALLYMESH_CHECK(send());
  return std::move(stored_);
}

result<void> array_writer::send() {
  std::vector<const local_column*> columns;
  std::vector<sql_fragment> assignments, joining;
  for (const auto* shared : sent_) {
    const auto& column = shared->column;
    columns.push_back(&column);
    const auto name = identifier(column.name);
    if (column.is_key)
      joining.push_back("tally_row." + name + " " + column.equals + " tally_new." + name);
    else
      assignments.push_back(name + " = tally_new." + name);
  }
  const sql_arguments arguments{
      {"table", binding_->table.sql_name},
      {"rows", local_->sql().rows_as_table(binding_->table, columns, unsent_)},
      {"columns", column_list(sent_, "")},
      {"assignments", join(assignments, std::identity())},
      {"joining", join(joining, std::identity(), " and ")},
      {"returned", column_list(returned_, "tally_row.")}};
  unsent_.clear();
  unsent_bytes_ = 0;
  TALLYMESH_CHECK(local_->execute("enter_application"));
  TALLYMESH_TRY(auto images,
                read_images(*local_, *binding_, returned_,
                            action_ == action::insert ? "insert_set" : "update_set",
                            arguments));
  for (auto& image : images) {
    applying::local_row row{applying::local_row::presence::present, std::move(image.values)};
    if (!stored_.try_emplace(std::move(image.key), std::move(row)).second)
      return ambiguous_key();
  }
  return local_->execute("leave_application");
}

} // namespace tallymesh::tally::sync
