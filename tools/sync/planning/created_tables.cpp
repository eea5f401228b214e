#include "tools/sync/planning/created_tables.hpp"

#include "messages/base/ascii.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

/// All languages. Without what would end a comment, or what MySQL's catalog cannot hold.
std::string label_text(const contracts::table& declared, std::string_view subject) {
  constexpr std::size_t max_comment_bytes = 600;
  const auto found = declared.labels.find(subject);
  if (found == declared.labels.end()) return {};
  auto all = join(
      found->second, [](const auto& each) { return each.second; }, " / ");
  for (auto& c : all)
    if (const auto byte = static_cast<std::uint8_t>(c); byte < 0x20 || byte >= 0xf0 || c == '*')
      c = '?';
  return valid_utf8(all.substr(0, max_comment_bytes));
}

/// An application can write to a table that is no mirror, so it gets defaults and serial keys.
std::string definition_of(const dialect& sql, const table_binding& binding,
                          const field_binding& shared) {
  const auto& [field, rule, column, former] = shared;
  if (!binding.settings.sends()) return sql.definition(column);
  if (field->name == binding.declared->sql.serial && column.is_key)
    return sql.serial_definition(column);
  if (field->default_value.is_null()) return sql.definition(column);
  return sql.definition(column) + " default ("
         + sql.literal(cell_for(shared, {{field->name, field->default_value}})) + ")";
}

/// By name, the lists of their columns.
std::map<std::string, std::string> indexes_of(const dialect& sql,
                                              const table_binding& binding) {
  std::map<std::string, std::string> all;
  for (const auto& index : binding.declared->indexes) {
    std::vector<local_column> parts;
    for (const auto number : index)
      if (const auto* part = binding.column_of(binding.declared->fields[number].name))
        parts.push_back(part->column);
    if (parts.size() != index.size()) continue;
    parts.resize(std::min(parts.size(), contracts::max_key_fields));
    const auto types = join(parts, [](const auto& part) { return part.name + part.type; });
    all[derived_name(binding.settings.local + types)] =
        join(parts, [&](const auto& part) { return sql.index_part(part); });
  }
  return all;
}

} // namespace

result<statements> create_service_tables(local_database& local) {
  const auto& sql = local.sql();
  const auto &key = sql.words.key_text, &text = sql.words.long_text;
  const auto numbered =
      "number " + sql.words.serial_key + ", created_at " + sql.words.created_at + ",\n  ";

  const struct {
    std::string name, columns;
    std::vector<std::string> indexes{};
    std::string options{};
  } tables[] = {{"tally_state", "name " + key + " primary key, value " + text},
                {"tally_outbox",
                 numbered + "target varchar(200), action varchar(16), arguments " + text
                     + ", expect " + text
                     + ", transaction_id varchar(100),\n  status varchar(16) not null default "
                     + constant(entry_status::pending) + ", reason varchar(64), detail " + text
                     + ", height bigint, chain_row " + text
                     + ",\n  local_table varchar(128), operation_id varchar(32), request "
                     + text + ", row_key " + key + ", old_key " + key
                     + ",\n  decision varchar(16), is_split smallint not null default 0, "
                       "attempts integer not null default 0,\n  links "
                     + text + ", last_dependent bigint",
                 {"status, number", "height"},
                 sql.words.outbox_options},
                {"tally_inbox",
                 numbered + "chain_table varchar(200), row_key " + key
                     + ", action varchar(16), fields " + text
                     + ", was_erased smallint,\n  transaction_id varchar(300), status "
                       "varchar(16), confirmed varchar(16), problem "
                     + text,
                 {"status, number", "row_key"}},
                {"tally_undo",
                 numbered + "local_table varchar(200), action varchar(16), row_id " + text
                     + ", old_row " + text + ", height bigint, row_key " + key,
                 {"row_key"}},
                {"tally_history",
                 "height bigint, number bigint, chain_table varchar(200), row_key " + text
                     + ", row_id " + key
                     + ",\n  changed_ms bigint, author varchar(200), operation_id varchar(32), "
                       "action varchar(16),\n  old_row "
                     + text + ", new_row " + text + ", primary key (height, number)",
                 {"row_id"}}};
  statements all;
  for (const auto& [name, columns, indexes, options] : tables) {
    TALLYMESH_TRY(const auto present, local.describe_ours(name));
    // An interrupted set-up in MySQL leaves some of ours behind.
    for (const auto& column : present.columns)
      if (columns.find(column.name + " ") == columns.npos)
        return make_error(
            errc::bad_config,
            "tally sync needs the name " + name
                + ", but the database has another table with this name; rename it");
    all.push_back(sql.words.create + present.sql_name + " (\n  " + columns + ")"
                  + sql.words.table_options + options);
    for (const auto& parts : indexes)
      if (const auto index = name + "_" + parts.substr(0, parts.find(','));
          std::ranges::count(present.indexes, index) == 0)
        all.push_back("create index " + index + " on " + present.sql_name + " (" + parts + ")");
    append(all, sql.take_table(present.sql_name, true));
  }
  return all;
}

field_binding with_new_column(const dialect& sql, const contracts::table& declared,
                              const contracts::field& field) {
  auto column = sql.column_for(declared, field);
  column.name = usable_name(field.name, declared.fields);
  column.comment = label_text(declared, field.name);
  column.is_key = std::ranges::count(declared.key, &field - declared.fields.data()) > 0;
  const auto zone = column.kind == column_kind::local_datetime
                            && field.kind == contracts::field_kind::datetime
                        ? "Z"
                        : "";
  return {&field, {.field = field.name, .column = column.name, .zone = zone}, column};
}

field_binding with_adopted_column(const dialect& sql, const contracts::table& declared,
                                  const contracts::field& field) {
  auto added = with_new_column(sql, declared, field);
  added.rule.column = added.column.name = column_name_of(declared, field);
  // Applications of SQLite compute with decimals. Its floats keep 15 digits exactly.
  constexpr std::int64_t float_limit = 1'000'000'000'000'000;
  if (added.column.kind == column_kind::dynamic && field.kind == contracts::field_kind::decimal
      && field.min > -float_limit && field.max < float_limit)
    added.column.type = "numeric(15," + std::to_string(field.scale) + ")";
  return added;
}

std::string add_column(const dialect& sql, const local_table& table,
                       const local_column& column) {
  return "alter table " + table.sql_name + " add column " + sql.definition(column);
}

std::vector<std::string> key_columns(const table_binding& binding) {
  std::vector<std::string> names;
  for (const auto number : binding.declared->key)
    if (const auto* part = binding.column_of(binding.declared->fields[number].name))
      names.push_back(part->column.name);
  return names;
}

set_up_step create_table(const dialect& sql, table_binding& binding) {
  auto& table = binding.table = {binding.settings.local,
                                 sql.table(binding.settings.local),
                                 {},
                                 key_columns(binding),
                                 {key_columns(binding)}};
  for (const auto* field : in_declared_order(binding.declared->fields))
    if (const auto* shared = binding.column_of(field->name))
      table.columns.push_back(shared->column);
  std::vector<std::string> parts;
  for (const auto* field : in_declared_order(binding.declared->fields))
    if (const auto* shared = binding.column_of(field->name))
      parts.push_back(definition_of(sql, binding, *shared));
  if (!table.key.empty()) parts.push_back("primary key (" + join(table.key, identifier) + ")");
  if (const auto* serial = binding.column_of(binding.declared->sql.serial);
      binding.settings.sends() && serial && serial->column.is_key && table.key.size() > 1)
    parts.push_back("unique (" + identifier(serial->column.name)
                    + ")"); // the key also has the owner
  if (!binding.settings.sends())
    parts.push_back("constraint " + derived_name(table.name) + " check ("
                    + identifier(table.key.front()) + " is not null)");
  statements all{"create table " + table.sql_name + " (\n  "
                 + join(parts, std::identity(), ",\n  ") + ")" + sql.words.table_options};
  append(all, sql.take_table(table.sql_name, false));
  if (const auto label = label_text(*binding.declared, ""); !label.empty())
    append(all, sql.comment_table(table, label));
  for (const auto& column : table.columns)
    if (!column.comment.empty()) append(all, sql.comment(table, column));
  return {"create " + table.name + " for " + binding.settings.chain, all};
}

void plan_indexes(const dialect& sql, const table_binding& binding, plan& planned) {
  const auto& table = binding.table;
  for (const auto& [name, columns] : indexes_of(sql, binding))
    if (std::ranges::count(table.indexes, name) == 0)
      planned.after_load.push_back(
          {"index " + table.name + " by " + columns,
           {"create index " + name + " on " + table.sql_name + " (" + columns + ")"}});
}

void plan_mirror_columns(const dialect& sql, table_binding& binding, plan& planned) {
  auto& table = binding.table;
  const auto alter = "alter table " + table.sql_name;
  const auto indexes = indexes_of(sql, binding);
  statements all;
  for (const auto& index : table.indexes)
    if (is_derived_name(index) && !indexes.contains(index))
      all.push_back(sql.drop_index(table, index));
  const auto needed = binding.capture().columns;
  for (const auto& column : table.columns) {
    const auto same = std::ranges::find(needed, column.name, &local_column::name);
    if (same == needed.end() && column.is_in_view)
      planned.notes.push_back(table.name + ": the column " + column.name
                              + " stays without values, because a view uses it");
    else if (same == needed.end() || same->type != column.type)
      all.push_back(alter + " drop column " + identifier(column.name));
  }
  for (const auto& column : needed) {
    const auto* present = table.find(column.name);
    const bool is_new = present == nullptr || present->type != column.type;
    if (is_new) all.push_back(add_column(sql, table, column));
    if (auto comment = sql.comment(table, column);
        !comment.empty() && (is_new ? "" : present->comment) != column.comment)
      planned.after_load.push_back({{}, std::move(comment)});
  }
  std::erase_if(table.columns, [&](const local_column& column) {
    return !column.is_in_view
           || std::ranges::count(needed, column.name, &local_column::name) > 0;
  });
  table.columns.insert(table.columns.end(), needed.begin(), needed.end());
  if (!all.empty())
    planned.with_load.push_back({"change " + table.name + " to version "
                                     + std::to_string(binding.contract->version) + " of "
                                     + binding.contract->name,
                                 all});
}

} // namespace tallymesh::tally::sync
