#include "tools/sql/tables/schema.hpp"

#include "messages/base/ascii.hpp"
#include "tools/client/declaration.hpp"

namespace tallymesh::tally::sql {

namespace {

using contracts::field_kind;

void add_change_columns(table_schema& schema) {
  const bool is_history = schema.source.is_history;
  const auto add = [&](const char* name, field_kind type) {
    schema.columns.push_back(
        {name, {name, type}, visibility::all_rows, /*is_in_star=*/is_history});
  };
  if (is_history) {
    schema.identity.push_back(schema.columns.size());
    add(version_column, field_kind::int64);
    add(change_column, field_kind::text);
    add(height_column, field_kind::int64);
    add(operation_column, field_kind::text);
  }
  add(changed_at_column, field_kind::datetime);
  add(changed_by_column, field_kind::text);
}

/// SQL ignores the case of names. Fields that differ only in case get a number: id:1, ID:2.
std::string column_name(const std::vector<const contracts::field*>& fields, std::size_t index) {
  const auto& name = fields[index]->name;
  const auto is_same = [&](const auto* other) {
    return equals_ignoring_case(other->name, name);
  };
  if (std::ranges::count_if(fields, is_same) == 1) return name;
  return name + ":"
         + std::to_string(std::ranges::count_if(std::span(fields).first(index + 1), is_same));
}

void add_fields(table_schema& schema, const contracts::table& table,
                const hidden_parts& hidden) {
  const auto fields = in_declared_order(table.fields);
  // `numbers` are positions in `table.fields`. The columns are in the order of declaration
  // instead, and will follow those that the schema has already.
  const auto columns_of = [&](const contracts::field_numbers& numbers) {
    column_numbers columns;
    for (const auto each : numbers)
      columns.push_back(schema.columns.size()
                        + (std::ranges::find(fields, &table.fields[each]) - fields.begin()));
    return columns;
  };
  schema.key = columns_of(table.key);
  schema.identity.insert(schema.identity.end(), schema.key.begin(), schema.key.end());
  if (!schema.source.is_history)
    for (const auto& each : table.indexes)
      schema.indexes.push_back(columns_of(each));
  const auto first_column = schema.columns.size();
  for (std::size_t i = 0; i < fields.size(); ++i) {
    auto readable_in = visibility::no_rows;
    if (hidden.is_always_visible(fields[i]->name))
      readable_in = visibility::all_rows;
    else if (hidden.is_partly_hidden(fields[i]->name))
      readable_in = visibility::some_rows;
    schema.columns.push_back(
        {column_name(fields, i), *fields[i], readable_in, readable_in == visibility::all_rows});
    const auto currency_field =
        std::ranges::find(fields, fields[i]->currency_in, &contracts::field::name);
    if (currency_field != fields.end())
      schema.columns.back().currency_column = first_column + (currency_field - fields.begin());
  }
}

} // namespace

result<table_schema> read_schema(client::connection& client, const api::table_list& tables,
                                 const table_reference& source,
                                 std::optional<block_height> height) {
  const auto missing =
      make_error(errc::not_found, "there is no table " + source.table
                                      + " that you may read; .tables lists them");
  const auto summary = std::ranges::find(tables, source.table, &api::table_summary::table);
  if (summary == tables.end() || !summary->readable) return missing;
  TALLYMESH_TRY(const auto name, table_name::from_text(source.table));
  TALLYMESH_TRY(const auto contract, contract_in_force(client, name.contract));
  const auto* table = contract.find_table(name.table);
  if (table == nullptr) return missing;
  TALLYMESH_TRY(auto hidden, hidden_parts_of(client, *table));
  TALLYMESH_TRY(const auto past,
                height ? table_at(client, *table, *height) : std::optional<earlier_table>());
  table_schema schema{
      .source = source, .rows = summary->records, .has_all_rows = summary->all_rows};
  // The columns of the change come first. So _version is the first one in the identity of a
  // history, where `table_reader::read_history` expects it.
  add_change_columns(schema);
  if (past) {
    schema.earlier_version = past->description();
    for (const auto& each : past->form.withheld)
      hidden.in_all_rows.push_back(each);
  }
  add_fields(schema, past ? past->declared : *table, hidden);
  return schema;
}

} // namespace tallymesh::tally::sql
