// SQLite 3.37 and later, and 3.24 in the application. Its triggers need json_quote.
//
// REPLACE removes the rows that conflict with the new one, and fires no trigger for them. So
// BEFORE triggers note each row that a unique index could make it remove, and AFTER triggers
// capture those that have gone. The catalog does not describe the expressions and the predicate
// of an index, so this file reads them from the text of CREATE INDEX.
#include "messages/base/ascii.hpp"
#include "messages/text/json_fields.hpp"
#include "tools/sync/dialects/dialect.hpp"

#include <algorithm>
#include <array>
#include <sys/stat.h>

namespace tallymesh::tally::sync {

namespace {

/// The parts of a CREATE INDEX statement.
struct index_text {
  std::vector<sql_fragment> parts; ///< without ASC and DESC
  sql_fragment predicate = "1";
};

/// The length of the quoted name, text or comment at the start; otherwise 1.
std::size_t token_length(std::string_view sql) {
  static constexpr std::pair<std::string_view, std::string_view> brackets[] = {
      {"'", "'"}, {"\"", "\""}, {"`", "`"}, {"[", "]"}, {"--", "\n"}, {"/*", "*/"}};
  for (const auto& [open, close] : brackets)
    if (sql.starts_with(open))
      return std::min(sql.find(close, open.size()), sql.size() - close.size()) + close.size();
  return 1;
}

index_text parse_index(std::string_view sql) {
  std::vector<std::string> parts;
  for (int depth = 0; !sql.empty();) {
    const auto token = sql.substr(0, token_length(sql));
    sql.remove_prefix(token.size());
    if (token == "(") ++depth;
    if (token == ")") --depth;
    if (token == ")" && depth == 0) break;
    if ((token == "(" || token == ",") && depth == 1)
      parts.emplace_back();
    else if (depth > 0)
      parts.back() += token.starts_with("--") || token.starts_with("/*") ? " " : token;
  }
  index_text index;
  for (auto& part : parts) {
    part = trim(part);
    for (const std::string_view order : {" asc", " desc"})
      if (to_lower(part).ends_with(order)) part.resize(part.size() - order.size());
    index.parts.push_back(trusted_sql(part));
  }
  // The predicate can end with a comment, so a line break follows it.
  constexpr std::string_view keyword = "where";
  if (const auto where = to_lower(sql).find(keyword); where != sql.npos)
    index.predicate = trusted_sql(sql.substr(where + keyword.size())) + "\n";
  return index;
}

/// The value of an index's expression for the row "new". The expression names columns without a
/// row, so a subquery gives it the new values under these names. A column that is there
/// needlessly does no harm, so a search for its name is enough.
sql_fragment of_new_row(const local_table& table, const sql_fragment& expression) {
  sql_fragment columns = "1";
  for (const auto& column : table.columns)
    if (to_lower(expression.text()).find(to_lower(column.name)) != std::string::npos)
      columns += ", new." + identifier(column.name) + " as " + identifier(column.name);
  return "(select " + expression + " from (select " + columns + "))";
}

/// A comment of SQL with this text. Asterisks are replaced, so that the text cannot end it.
sql_fragment block_comment(std::string text) {
  std::ranges::replace(text, '*', '?');
  return "/* " + trusted_sql(text) + " */";
}

/// RAISE(ROLLBACK, …) would end our whole transaction, instead of rejecting one row.
std::string without_rollback(std::string trigger) {
  const auto lower = to_lower(trigger);
  constexpr std::string_view call = "raise", rollback = "rollback";
  for (auto at = lower.find(call); at != lower.npos; at = lower.find(call, at + 1))
    if (const auto argument = lower.find_first_not_of("( \t\r\n", at + call.size());
        argument != lower.npos && lower.compare(argument, rollback.size(), rollback) == 0)
      // The spaces keep the length, so the offsets in `lower` stay valid.
      trigger.replace(argument, rollback.size(), "abort   ");
  return trigger;
}

class sqlite_sql final : public dialect {
public:
  sqlite_sql()
      : dialect("sqlite", {.product = database::product::sqlite, .knows_transactions = false}) {
    static_assert(contracts::max_key_fields == 8); // the columns of tally_replaced
  }

  sql_fragment row_json(const capture& source, const sql_fragment& row) const override {
    const auto member = [&](const local_column& column) { return json_member(column, row); };
    return "('{' || " + join(source.columns, member, "\n    || ',' || ") + " || '}')";
  }

  sql_fragment sort_key(const local_column& column, const sql_fragment& row) const override {
    return row + "." + identifier(column.name) + " collate binary";
  }
  sql_fragment tagged_value(const local_column& column) const override {
    return fill("tagged_value", {{"value", identifier(column.name)}});
  }

  result<local_table> describe(database::session& session, const std::string& name,
                               lookup) const override {
    local_table described{name, table(name)};
    const sql_arguments arguments{{"table_name", quoted(name)},
                                  {"mark", quoted(derived_name(name))}};
    TALLYMESH_TRY(const auto columns, rows_of(session, fill("describe_columns", arguments)));
    for (const auto& row : columns)
      described.columns.push_back({.name = row["name"],
                                   .type = trusted_sql(row["type"]),
                                   .kind = column_kind::dynamic,
                                   .is_generated = row.is_true("is_generated"),
                                   .is_in_view = row.is_true("is_in_view"),
                                   .is_nullable = row.is_true("is_nullable"),
                                   .position = row["version"],
                                   .base_type = trusted_sql(row["type"]),
                                   .default_sql = trusted_sql(row["default_sql"])});
    TALLYMESH_TRY(described.key, first_column_of(session, fill("primary_key", arguments)));
    TALLYMESH_CHECK(describe_unique_keys(session, arguments, described));
    TALLYMESH_TRY(const auto indexes, rows_of(session, fill("describe_indexes", arguments)));
    for (const auto& row : indexes) {
      if (row.number("place") == 1)
        described.all_indexes.push_back(
            {row["name"], {}, row.is_true("is_unique"), row.is_true("is_plain")});
      described.all_indexes.back().columns.push_back(row["column_name"]);
    }
    TALLYMESH_TRY(const auto objects, rows_of(session, fill("describe_objects", arguments)));
    for (const auto& row : objects)
      describe_object(row, described);
    // A migration can drop our triggers, change rows, and create them again. Only the version
    // of the schema shows that. But it changes with any table, so one without our triggers
    // keeps the fingerprint of its own definition.
    TALLYMESH_TRY(const auto version, first_column_of(session, fill("keys_version")));
    if (!described.all_triggers.empty()) described.fingerprint = version.at(0);
    TALLYMESH_TRY(const auto shape,
                  first_column_of(session, fill("shape_of_table", arguments)));
    if (!shape.empty()) described.definition = shape.front();
    return described;
  }

  result<key_generator> generator_of(database::session&, const local_column&) const override {
    return key_generator();
  }

  result<std::vector<foreign_key>> foreign_keys(database::session& session) const override {
    TALLYMESH_TRY(const auto rows, rows_of(session, fill("foreign_keys")));
    std::vector<foreign_key> keys;
    for (const auto& row : rows) {
      const auto child = table(row["child"]), parent = table(row["parent"]);
      if (row.number("place") == 1)
        keys.push_back({.name = row["child"] + "." + row["child_column"],
                        .child = child,
                        .parent = parent,
                        .child_table = child,
                        .parent_table = parent,
                        .child_name = row["child"],
                        .on_delete = action_named(row["on_delete"]),
                        .on_update = action_named(row["on_update"])});
      // With the plus sign, the value is converted as for the parent's column.
      keys.back().parts.push_back({row["child_column"], row["parent_column"],
                                   row.is_true("has_same_type") ? sql_fragment("=") : "= +"});
    }
    // SQLite accepts a foreign key to a column that does not exist. We leave such a key out.
    std::erase_if(keys, [](const foreign_key& key) {
      return std::ranges::count(key.parts, "", &foreign_key::part::parent) > 0;
    });
    return keys;
  }

  result<session_rights> rights(database::session&) const override {
    return session_rights{.may_act_as_replica = true};
  }

  result<database_identity> identity(database::session& session) const override {
    TALLYMESH_TRY(const auto paths, first_column_of(session, fill("database_file")));
    struct stat file {};
    const bool exists = ::stat(paths.at(0).c_str(), &file) == 0;
    return database_identity{paths.at(0), exists ? std::to_string(file.st_ino) : "", {}};
  }

  /// A decimal is a text, because SQLite's other numbers are floats.
  local_column column_for(const contracts::table&,
                          const contracts::field& field) const override {
    using enum contracts::field_kind;
    const auto type = [&]() -> sql_fragment {
      if (field.kind == int64 || field.kind == boolean) return "integer";
      if (field.is_float()) return "real";
      if (field.kind == bytes) return "blob";
      return "text";
    };
    return {{}, type(), column_kind::dynamic};
  }

  sql_fragment definition(const local_column& column) const override {
    return identifier(column.name) + " " + column.type
           + (column.is_key ? " not null" : sql_fragment())
           + (column.comment.empty() ? "" : " " + block_comment(column.comment));
  }

  serial_plan plan_serial(const local_column&, serial_range range) const override {
    if (range.step == 1) return {};
    return {
        advised_text{advice::no_key_generator,
                     "SQLite cannot generate keys in a range, so two organisations would get "
                     "the same ones. Let only one of them write; or, if the application "
                     "chooses keys that no other has, adopt with --type TABLE.COLUMN=int64, "
                     "which leaves `serial` out of the contract"}};
  }

  sql_fragment drop_index(const local_table&, const std::string& name) const override {
    return "drop index " + identifier(name);
  }

  trigger_set triggers(const capture& source) const override {
    // R7.10: without a unique index, an insert replaces no row, even if it has the same key.
    const bool has_key =
        std::ranges::any_of(source.columns, &local_column::is_key)
        && !(source.table.unique_keys.empty() && source.table.conflicts.empty());
    const auto definitions = has_key ? triggers_with_key(source) : triggers_without_key(source);
    // R3.1: a trigger follows a column that is renamed. So if a person shares another column
    // under that name, the same text needs a new trigger.
    const auto position_of = [&](const local_column& column) {
      return std::to_string(source.table.find(column.name) - source.table.columns.data());
    };
    const auto stem =
        trigger_name(source.table.name, join(definitions, &trigger_definition::body).text()
                                            + join(source.columns, position_of));
    trigger_set all;
    for (const auto& [timing, action, body] : definitions) {
      all.names.push_back(stem + "_" + timing.text() + "_" + action.text());
      all.create.push_back(
          fill("create_capture_trigger", {{"trigger", bare_identifier(all.names.back())},
                                          {"event", timing + " " + action},
                                          {"table", source.table.sql_name},
                                          {"body", body}}));
    }
    return all;
  }

  std::vector<std::string> visible_effects() const override {
    return {
        "the file is switched to WAL mode, so a copy of it needs the file -wal too",
        "SQLite refuses to drop a column that a trigger names; first remove it from the file",
        "total_changes() also counts the rows that triggers write",
        ("with any trigger, last_insert_rowid() can have another value after an INSERT has "
         "failed"),
        ("with any trigger, an UPDATE can visit its rows in another order, which shows if they "
         "conflict"),
        "SQLite 3.38 to 3.41 can write to shared tables only with trusted_schema"};
  }

  statements replace_triggers(const local_table& present,
                              const trigger_set& required) const override {
    statements all;
    for (const auto& name : present.all_triggers)
      all.push_back(fill("drop_trigger", {{"trigger", identifier(name)}}));
    append(all, required.create);
    return atomically(all);
  }

  /// SQLite can only switch off all triggers of a connection, except for temporary ones. So
  /// those that may fire are copied as temporary triggers. Ours are copied too, so that they
  /// capture what the others change (R2.2).
  result<statements>
  enable_triggers(database::session& session,
                  const std::vector<application_trigger>& triggers) const override {
    statements all;
    if (triggers.empty()) return all;
    const auto add = [&](const std::string& definition) {
      constexpr std::string_view start = "create trigger ";
      all.push_back(fill("create_temporary_trigger",
                         {{"definition", trusted_sql(definition.substr(start.size()))}}));
    };
    for (const auto& trigger : triggers)
      add(without_rollback(trigger.definition));
    TALLYMESH_TRY(const auto present, rows_of(session, fill("all_triggers")));
    for (const auto& row : present)
      if (is_derived_name(row["name"])) add(row["definition"]);
    all.push_back(fill("create_delete_counter"));
    TALLYMESH_TRY(const auto names, tables(session));
    for (const auto& name : names)
      if (name != "tally_replaced")
        all.push_back(
            fill("count_deletes_of_table",
                 {{"trigger", bare_identifier(derived_name(name))}, {"table", table(name)}}));
    return all;
  }

private:
  struct trigger_definition {
    sql_fragment timing, action, body;
  };

  sql_fragment json_member(const local_column& column, const sql_fragment& row) const {
    const auto value = row + "." + identifier(column.name);
    return fill("json_member",
                {{"label", quoted(tallymesh::text::json_quoted(column.name) + ":")},
                 {"value", value},
                 {"text", column.type.empty() ? fill("marked_json_text", {{"value", value}})
                                              : fill("json_text", {{"value", value}})}});
  }

  /// R7.8: the JSON of a row in the trigger of an update. A member that is left out takes the
  /// comma before it along. The first member has none, but it is of the key, and always stays.
  sql_fragment updated_row_json(const capture& source, const sql_fragment& row) const {
    if (!source.omits_long_values) return row_json(source, row);
    const auto is_same = [&](const local_column& column) {
      return fill("is_same_value", {{"column", identifier(column.name)}});
    };
    const auto has_same_key = join(source.key().columns, is_same, " and ");
    const auto member = [&](const local_column& column) {
      const auto json = (&column == source.columns.data() ? sql_fragment() : "',' || ")
                        + json_member(column, row);
      return column.is_key || !column.can_be_long()
                 ? json
                 : fill("unless_long_and_unchanged", {{"column", identifier(column.name)},
                                                      {"has_same_key", has_same_key},
                                                      {"member", json}});
    };
    return "('{' || " + join(source.columns, member, "\n    || ") + " || '}')";
  }

  std::vector<trigger_definition> triggers_with_key(const capture& source) const {
    std::vector<sql_fragment> key, key_columns;
    for (const auto& column : source.columns)
      if (column.is_key) {
        key_columns.push_back("k" + sql_number(key.size()));
        key.push_back(identifier(column.name));
      }
    const auto in_row = [](const sql_fragment& row, const std::vector<sql_fragment>& names) {
      return join(names, [&](const auto& name) { return row + "." + name; });
    };
    const auto& conflicts = source.table.conflicts;
    const sql_arguments arguments{
        {"table_name", quoted(source.table.name)},
        {"target", quoted(source.target)},
        {"table", source.table.sql_name},
        {"row", row_json(source, "tally_row")},
        {"new_json", row_json(source, "new")},
        {"old_json", row_json(source, "old")},
        {"key_columns", join(key_columns, std::identity())},
        {"noted_key", in_row("tally_replaced", key_columns)},
        {"row_key", in_row("tally_row", key)},
        {"new_key", in_row("new", key)},
        {"old_key", in_row("old", key)},
        {"conflicts", conflicts.empty()
                          ? "(" + in_row("tally_row", key) + ") = (" + in_row("new", key) + ")"
                          : join(conflicts, std::identity(), " or ")}};
    // The first argument with a name counts, so these two replace those in `arguments`.
    sql_arguments of_update{{"new_json", updated_row_json(source, "new")},
                            {"old_json", updated_row_json(source, "old")}};
    append(of_update, arguments);
    return {{"before", "insert", fill("before_insert", arguments)},
            {"after", "insert", fill("after_insert", arguments)},
            {"before", "update", fill("before_update", arguments)},
            {"after", "update", fill("after_update", of_update)},
            {"after", "delete", fill("after_delete", arguments)}};
  }

  std::vector<trigger_definition> triggers_without_key(const capture& source) const {
    std::vector<trigger_definition> all;
    for (const auto& action : std::array<sql_fragment, 3>{"insert", "update", "delete"})
      all.push_back(
          {"after", action,
           fill("capture_change",
                {{"table_name", quoted(source.table.name)},
                 {"target", quoted(source.target)},
                 {"new_json", action == "delete" ? "null" : row_json(source, "new")},
                 {"old_json", action == "insert" ? "null" : row_json(source, "old")}})});
    return all;
  }

  void describe_object(const text_row& row, local_table& described) const {
    const auto &type = row["type"], &name = row["name"], &definition = row["definition"];
    if (type == "view" || row.is_true("is_virtual"))
      described.failed_precondition =
          advised_text{advice::view_or_virtual_table,
                       "it is a view or a virtual table; capture the tables themselves"};
    if (type == "table") {
      described.sql_name = table(name);
      described.fingerprint = row["rootpage"] + definition;
      described.has_mark = definition.find(derived_name(described.name)) != definition.npos;
      // A constraint with ON CONFLICT REPLACE would let our writes remove other rows. OR ABORT
      // overrides that, but also the clauses of statements in triggers. So we add it only where
      // the table may have such a constraint.
      if (to_lower(definition).find("conflict") != definition.npos)
        described.conflict_clause = " or abort";
    } else if (type == "index" && name.starts_with("tally_")) {
      described.indexes.push_back(name);
    } else if (type == "trigger" && is_derived_name(name)) {
      described.all_triggers.push_back(name);
      if (row.is_true("is_here")) described.triggers.push_back(name);
    } else if (type == "trigger" && name.starts_with(write_guard_name(described.name))) {
      described.write_guards.push_back(name);
    } else if (type == "trigger") {
      // A trigger that names a virtual table must fire for the applier too, because a full-text
      // index that misses a change is corrupt.
      described.application_triggers.push_back(
          {name, row.is_true("names_virtual_table"), {}, {}, definition});
      // The newest trigger fires first, and ours must see a row before others change it again.
      // So those of ours that are older than this one count as missing, and are created anew.
      described.triggers.clear();
    }
  }

  result<void> describe_unique_keys(database::session& session, const sql_arguments& arguments,
                                    local_table& table) const {
    TALLYMESH_TRY(const auto rows,
                  rows_of(session, fill("describe_unique_indexes", arguments)));
    const auto is_primary = [](const text_row& row) { return row.is_true("is_primary"); };
    if (table.key.size() == 1 && std::ranges::none_of(rows, is_primary)) { // the rowid
      table.unique_keys.push_back(table.key);
      std::ranges::find(table.columns, table.key[0], &local_column::name)->is_serial = true;
      table.conflicts.push_back("tally_row." + identifier(table.key[0]) + " = new."
                                + identifier(table.key[0]));
    }
    index_text index;
    for (const auto& row : rows) {
      const auto& column = row["column_name"]; // empty for an expression
      if (row.number("place") == 1) {
        index = parse_index(row["definition"]);
        table.unique_keys.emplace_back();
        table.conflicts.push_back("(" + index.predicate + ")");
      }
      // An empty name marks a partial index or an expression. Such an index can make REPLACE
      // remove a row, but is no key, and is taken out of `unique_keys` below.
      table.unique_keys.back().push_back(row.is_true("is_partial") ? "" : column);
      const auto part_number = table.unique_keys.back().size() - 1;
      sql_fragment part = "null";
      if (!column.empty())
        part = identifier(column);
      else if (part_number < index.parts.size())
        part = index.parts[part_number];
      table.conflicts.back() += " and (" + part + ") collate " + identifier(row["collation"])
                                + " = "
                                + (column.empty() ? of_new_row(table, part) : "new." + part);
      for (auto& other : table.columns)
        other.is_unique |= other.name == column || column.empty();
    }
    std::erase_if(table.unique_keys,
                  [](const auto& columns) { return std::ranges::count(columns, "") > 0; });
    // A trigger with an invalid condition would stop the application.
    std::erase_if(table.conflicts, [&](const sql_fragment& condition) {
      return !session.execute(fill("try_conflict_condition",
                                   {{"table", table.sql_name}, {"condition", condition}}));
    });
    return {};
  }
};

} // namespace

std::unique_ptr<dialect> sqlite_dialect() { return std::make_unique<sqlite_sql>(); }

} // namespace tallymesh::tally::sync
