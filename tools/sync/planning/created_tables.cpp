#include "tools/sync/planning/created_tables.hpp"

#include "messages/base/ascii.hpp"
#include "tools/sync/planning/column_fit.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

/// The labels of `subject` in all languages. Characters that would end a comment, or that
/// MySQL's catalog cannot hold, become "?".
std::string label_text(const contracts::table& declared, std::string_view subject) {
  constexpr std::size_t max_comment_bytes = 600;
  const auto found = declared.labels.find(subject);
  if (found == declared.labels.end()) return {};
  auto all = join(
      found->second, [](const auto& label) { return label.second; }, " / ");
  for (auto& c : all)
    if (const auto byte = static_cast<std::uint8_t>(c); byte < 0x20 || byte >= 0xf0 || c == '*')
      c = '?';
  return valid_utf8(all.substr(0, max_comment_bytes));
}

/// An application can write to a table that is no mirror, so it gets defaults and serial keys.
sql_fragment definition_of(const dialect& sql, const table_binding& binding,
                           const field_binding& shared) {
  const auto& [field, rule, column, former] = shared;
  if (binding.settings.is_mirror()) return sql.definition(column);
  if (field->name == binding.declared->sql.serial && column.is_key)
    return sql.definition(column) + " " + sql.fill("serial_attribute");
  if (field->default_value.is_null()) return sql.definition(column);
  return sql.definition(column) + " default ("
         + sql.with_literals(
             sql.parameter(cell_for(shared, {{field->name, field->default_value}})))
         + ")";
}

statements comment_on(const dialect& sql, const local_table& table,
                      const local_column& column) {
  return sql.script("comment_on_column", {{"table", table.sql_name},
                                          {"column", identifier(column.name)},
                                          {"comment", sql.quoted(sql.storable(column.comment))},
                                          {"definition", sql.definition(column)}});
}

/// The indexes of the contract whose fields all have columns: by name, the lists of these
/// columns. The name is a digest of the table and the columns with their types, so an index
/// that changes gets a new one.
std::map<std::string, sql_fragment> indexes_of(const dialect& sql,
                                               const table_binding& binding) {
  std::map<std::string, sql_fragment> all;
  for (const auto& index : binding.declared->indexes) {
    std::vector<local_column> parts;
    for (const auto number : index)
      if (const auto* part = binding.column_of(binding.declared->fields[number].name))
        parts.push_back(part->column);
    if (parts.size() != index.size()) continue;
    parts.resize(std::min(parts.size(), contracts::max_key_fields));
    const auto types =
        join(parts, [](const auto& part) { return part.name + part.type.text(); });
    all[derived_name(binding.settings.local + types)] =
        join(parts, [&](const auto& part) { return sql.index_part(part); });
  }
  return all;
}

} // namespace

result<statements> create_service_tables(const dialect& sql,
                                         const std::map<std::string, local_table>& present) {
  auto all = sql.before_service_tables();
  for (const auto& name : service_tables) {
    const auto& table = present.at(name);
    auto definition = sql.script("create_" + name);
    // A table with this name can be ours, because an interrupted set-up in MySQL leaves some
    // behind. If it has a column that our definition lacks, it is the application's.
    for (const auto& column : table.columns)
      if (definition.front().text().find(column.name + " ") == std::string::npos)
        return advised_error(
            errc::bad_config, advice::service_name_taken,
            "tally sync needs the name " + name
                + ", but the database has another table with this name; rename it");
    for (const auto& index : table.indexes)
      // An interrupted set-up has created this index already, and a second attempt would fail.
      std::erase_if(definition, [&](const sql_fragment& statement) {
        return statement.text().starts_with("create index " + index + " ");
      });
    append(all, definition);
    append(all, sql.script("take_table", {{"table", table.sql_name}}));
  }
  append(all, sql.after_service_tables());
  return all;
}

field_binding with_new_column(const dialect& sql, const contracts::table& declared,
                              const contracts::field& field) {
  auto column = sql.column_for(declared, field);
  column.name = usable_name(field.name, declared.fields);
  column.comment = label_text(declared, field.name);
  column.is_key = std::ranges::count(declared.key, &field - declared.fields.data()) > 0;
  const bool needs_zone = column.kind == column_kind::local_datetime
                          && field.kind == contracts::field_kind::datetime;
  const auto zone = needs_zone ? "Z" : "";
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
    added.column.type = "numeric(15," + sql_number(field.scale) + ")";
  return added;
}

sql_fragment add_column(const dialect& sql, const local_table& table,
                        const local_column& column) {
  return sql.fill("add_column",
                  {{"table", table.sql_name}, {"definition", sql.definition(column)}});
}

bool needs_value(const local_column& column) {
  return !column.is_nullable && column.default_sql.empty() && !column.is_serial
         && !column.is_generated;
}

/// The current time for a column of MariaDB or MySQL, which must have the precision of its
/// type. Empty for a type that cannot take it.
static sql_fragment current_time_for(const sql_fragment& type) {
  const auto& text = type.text();
  if (!text.starts_with("timestamp") && !text.starts_with("datetime")) return {};
  const auto open = text.find('(');
  if (open == text.npos) return "current_timestamp";
  return "current_timestamp" + trusted_sql(text.substr(open, text.find(')') + 1 - open));
}

/// MariaDB's catalog has "current_timestamp(3)", and that of MySQL has it in capitals.
static bool defaults_to_current_time(const local_column& column) {
  const auto& text = column.default_sql.text();
  const auto name = text.substr(0, text.find_last_not_of("()0123456") + 1);
  return column.is_time() && (name == "current_timestamp" || name == "CURRENT_TIMESTAMP");
}

/// The statements with which a person can widen a column, or let it take NULL. `wider`: without
/// a type if that stays. SQLite cannot change a column.
static statements change_column(const dialect& sql, const local_table& table,
                                const local_column& column, const local_column& wider,
                                bool needs_null) {
  const auto& type = wider.type;
  // R5.1: a person pastes these into a client.
  if (column.kind == column_kind::dynamic || sql.traits.product == database::product::sqlite
      || !sql.is_safe_in_script(column.name + table.name + type.text()))
    return {};
  // In MariaDB and MySQL, MODIFY replaces the whole definition of the column, so `attributes`
  // repeats what must stay. Only MariaDB's catalog shows each default as SQL that we can
  // repeat. In MySQL we repeat only a constant, or the current time.
  const auto constant = constant_default(column);
  const bool is_sql = sql.traits.product == database::product::mariadb
                      && sql.is_safe_in_script(column.default_sql.text());
  const auto now = current_time_for(type.empty() ? column.type : type);
  sql_fragment default_value;
  if (constant)
    default_value = sql.quoted(*constant);
  else if (defaults_to_current_time(column))
    default_value = now;
  else if (is_sql)
    default_value = column.default_sql;
  // The application relies on all of the definition. If we cannot repeat a part, the person
  // gets only the failed precondition, and writes the statement.
  if (sql.traits.product != database::product::postgresql
      && (column.is_generated || (column.updates_itself && now.empty())
          || (!column.default_sql.empty() && default_value.empty())))
    return {};
  const bool keeps_kind = type.empty() || wider.kind == column.kind;
  const sql_arguments arguments{
      {"table", table.sql_name},
      {"column", identifier(column.name)},
      {"type", type.empty() ? column.type : type},
      {"conversion",
       (keeps_kind && column.kind != column_kind::text) || type == "text"
           ? ""
           : sql.fill("convert_column",
                      {{"column", identifier(column.name)},
                       {"type", type},
                       {"through", column.kind == column_kind::boolean ? sql_fragment("integer")
                                                                       : "text"}})},
      {"attributes",
       (column.collation.empty() || !keeps_kind ? "" : " collate " + column.collation)
           + (column.is_nullable || needs_null ? sql_fragment() : " not null")
           + (default_value.empty() ? "" : " default " + default_value)
           + (column.updates_itself ? " on update " + now : sql_fragment())
           + (column.is_serial ? " auto_increment" : sql_fragment())
           + (column.comment.empty() || !sql.is_safe_in_script(column.comment)
                  ? ""
                  : " comment " + sql.quoted(column.comment))}};
  if (sql.traits.product != database::product::postgresql)
    return sql.script("change_column", arguments);
  // PostgreSQL changes the type and NOT NULL with separate statements.
  auto all = type.empty() ? statements() : sql.script("change_column", arguments);
  if (needs_null) all.push_back(sql.fill("allow_null", arguments));
  return all;
}

/// A type that holds the values of the field. It also keeps the decimals and the time zone of
/// the values that the column has already.
static local_column wider_column(const dialect& sql, const table_binding& binding,
                                 const field_binding& shared) {
  const auto& [field, rule, column, former] = shared;
  const auto column_field = field_for(sql.traits.product, column);
  if (column_field.is_exact_number() && field->is_exact_number()
      && column_field.scale > field->scale)
    return sql.column_for(
        *binding.declared,
        contracts::decimal_field(contracts::max_long_digits, column_field.scale));
  auto wider = sql.column_for(*binding.declared, *field);
  if (fit_of(sql, shared) == column_fit::narrow
      || !column.base_type.text().starts_with("timestamp"))
    return wider;
  const bool is_zoned = column.kind == column_kind::datetime
                        && sql.traits.product == database::product::postgresql;
  return {{}, is_zoned ? sql_fragment("timestamptz") : "timestamp(6)", column.kind};
}

static void widen_column(const dialect& sql, const table_binding& binding,
                         const field_binding& shared, bool is_rounded, remedies& found) {
  const auto& [field, rule, column, former] = shared;
  const bool is_narrow = is_rounded || fit_of(sql, shared) == column_fit::narrow,
             needs_null = !field->needs_value() && !column.is_nullable && !column.is_key;
  if (!is_narrow && !needs_null) return;
  auto wider = is_narrow ? wider_column(sql, binding, shared) : local_column();
  found.obstacles.push_back(narrow_column_text(binding, shared)
                            + (is_narrow && column.kind == column_kind::dynamic
                                   ? ", unless it gets the type " + wider.type.text()
                                   : ""));
  if (is_narrow) found.narrow_columns.push_back(found.obstacles.back());
  if (is_narrow && !column.choices.empty() && field->kind == contracts::field_kind::one_of) {
    const auto quoted = [&](const std::string& text) { return sql.quoted(text); };
    const auto choices =
        widened({.kind = field->kind, .choices = column.choices}, *field).choices;
    const bool is_postgresql = sql.traits.product == database::product::postgresql;
    wider.type = is_postgresql ? "" : "enum(" + join(choices, quoted) + ")";
    // In PostgreSQL the column keeps its type, and that type gets the new labels. They follow
    // the present ones in `choices`.
    if (is_postgresql && sql.is_safe_in_script(joined(choices)))
      for (const auto& choice : std::span(choices).subspan(column.choices.size()))
        found.additions.push_back(
            sql.fill("add_choice", {{"type", column.base_type}, {"choice", quoted(choice)}}));
  }
  append(found.changes, change_column(sql, binding.table, column, wider, needs_null));
}

void remedies::add(const dialect& sql, const table_binding& binding,
                   const field_names& finer_times) {
  if (!binding.receives || binding.settings.is_mirror()) return;
  if (binding.settings.map.empty())
    for (const auto* shared : binding.columns())
      widen_column(sql, binding, *shared, finer_times.contains(shared->field->name), *this);
  const auto shared = binding.capture().columns;
  for (const auto& column : binding.table.columns) {
    if (!needs_value(column)
        || std::ranges::count(shared, column.name, &local_column::name) > 0)
      continue;
    obstacles.push_back(binding.settings.local
                        + ": new rows would be rejected, because the column " + column.name
                        + " is not shared and needs a value; give it a default, or allow NULL");
    if (!column.is_key)
      append(changes, change_column(sql, binding.table, column, {}, /*needs_null=*/true));
  }
}

statements remedies::script(const dialect& sql, bool with_additions) const {
  auto all = with_additions ? additions : statements();
  append(all, changes);
  if (all.empty() || !sql.traits.commits_definitions) return all;
  auto start = sql.script("script_start"); // MySQL's quotes need its settings
  append(start, all);
  return start;
}

std::vector<std::string> key_columns(const table_binding& binding) {
  std::vector<std::string> names;
  for (const auto number : binding.declared->key)
    if (const auto* part = binding.column_of(binding.declared->fields[number].name))
      names.push_back(part->column.name);
  return names;
}

bool has_index_on_key(const table_binding& binding) {
  const auto key = key_columns(binding);
  return std::ranges::any_of(binding.table.all_indexes, [&](const local_index& index) {
    return index.is_plain && !index.columns.empty()
           && std::ranges::count(key, index.columns.front()) > 0;
  });
}

set_up_step create_table(const dialect& sql, table_binding& binding) {
  auto& table = binding.table;
  table = {binding.settings.local,
           sql.table(binding.settings.local),
           {},
           key_columns(binding),
           {key_columns(binding)}};
  for (const auto* field : in_declared_order(binding.declared->fields))
    if (const auto* shared = binding.column_of(field->name))
      table.columns.push_back(shared->column);
  std::vector<sql_fragment> parts;
  for (const auto* field : in_declared_order(binding.declared->fields))
    if (const auto* shared = binding.column_of(field->name))
      parts.push_back(definition_of(sql, binding, *shared));
  if (!table.key.empty()) parts.push_back("primary key (" + join(table.key, identifier) + ")");
  // MariaDB and MySQL number a column only if an index begins with it. In a key of several
  // columns, the owner can come first.
  if (const auto* serial = binding.column_of(binding.declared->sql.serial);
      !binding.settings.is_mirror() && serial && serial->column.is_key && table.key.size() > 1)
    parts.push_back("unique (" + identifier(serial->column.name) + ")");
  // This constraint adds nothing to the primary key. Its name marks the table as our mirror;
  // see local_table::has_mark.
  if (binding.settings.is_mirror())
    parts.push_back("constraint " + bare_identifier(derived_name(table.name)) + " check ("
                    + identifier(table.key.front()) + " is not null)");
  auto all =
      sql.script("create_table", {{"table", table.sql_name},
                                  {"definitions", join(parts, std::identity(), ",\n  ")}});
  append(all, sql.script("take_table", {{"table", table.sql_name}}));
  append(all, sql.limit_readers());
  if (const auto label = label_text(*binding.declared, ""); !label.empty())
    append(all, sql.script("comment_on_table", {{"table", table.sql_name},
                                                {"comment", sql.quoted(sql.storable(label))}}));
  for (const auto& column : table.columns)
    if (!column.comment.empty()) append(all, comment_on(sql, table, column));
  return {set_up_step::kind::create_tables,
          "create " + table.name + " for " + binding.settings.chain, all,
          sql.script("grant_for_new_table", {{"table", table.sql_name}})};
}

void plan_indexes(const dialect& sql, const table_binding& binding, plan& planned) {
  const auto& table = binding.table;
  for (const auto& [name, columns] : indexes_of(sql, binding))
    if (std::ranges::count(table.indexes, name) == 0)
      planned.after_load.push_back({set_up_step::kind::alter_table,
                                    "index " + table.name + " by " + columns.text(),
                                    {sql.fill("create_index", {{"index", bare_identifier(name)},
                                                               {"table", table.sql_name},
                                                               {"columns", columns}})}});
}

void plan_mirror_columns(const dialect& sql, table_binding& binding, plan& planned) {
  auto& table = binding.table;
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
      all.push_back(sql.fill("drop_column",
                             {{"table", table.sql_name}, {"column", identifier(column.name)}}));
  }
  for (const auto& column : needed) {
    const auto* present = table.find(column.name);
    const bool is_new = present == nullptr || present->type != column.type;
    if (is_new) all.push_back(add_column(sql, table, column));
    if (auto comment = comment_on(sql, table, column);
        !comment.empty() && (is_new ? "" : present->comment) != column.comment)
      planned.after_load.push_back({set_up_step::kind::alter_table, {}, std::move(comment)});
  }
  // Make `table` what it will be: the needed columns, and the old ones that a view keeps.
  std::erase_if(table.columns, [&](const local_column& column) {
    return !column.is_in_view
           || std::ranges::count(needed, column.name, &local_column::name) > 0;
  });
  table.columns.insert(table.columns.end(), needed.begin(), needed.end());
  if (!all.empty())
    planned.with_load.push_back({set_up_step::kind::alter_table,
                                 "change " + table.name + " to version "
                                     + std::to_string(binding.contract->version) + " of "
                                     + binding.contract->name,
                                 all});
}

} // namespace tallymesh::tally::sync
