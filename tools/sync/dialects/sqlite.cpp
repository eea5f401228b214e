// SQLite 3.37 and later, and 3.24 in the application. Its triggers need json_quote.
#include "messages/base/ascii.hpp"
#include "messages/text/json_fields.hpp"
#include "tools/sync/dialects/dialect.hpp"

#include <sys/stat.h>

namespace tallymesh::tally::sync {

namespace {

/// Of CREATE INDEX.
struct index_text {
  std::vector<std::string> parts; ///< without ASC and DESC
  std::string predicate = "1";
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
  index_text index;
  for (int depth = 0; !sql.empty();) {
    const auto token = sql.substr(0, token_length(sql));
    sql.remove_prefix(token.size());
    if (token == ")" && --depth == 0) break;
    if ((token == "(" && depth++ == 0) || (token == "," && depth == 1))
      index.parts.emplace_back();
    else if (depth > 0)
      index.parts.back() += token.starts_with("--") || token.starts_with("/*") ? " " : token;
  }
  for (auto& part : index.parts) {
    part = trim(part);
    for (const std::string_view order : {" asc", " desc"})
      if (to_lower(part).ends_with(order)) part.resize(part.size() - order.size());
  }
  if (const auto where = to_lower(sql).find("where"); where != sql.npos)
    index.predicate = std::string(sql.substr(where + 5)) + "\n";
  return index;
}

/// The value of an index's expression for the row "new".
std::string of_new_row(const local_table& table, const std::string& expression) {
  std::string columns = "1";
  for (const auto& column : table.columns)
    if (to_lower(expression).find(to_lower(column.name)) != expression.npos)
      columns += ", new." + identifier(column.name) + " as " + identifier(column.name);
  return "(select " + expression + " from (select " + columns + "))";
}

/// RAISE(ROLLBACK, …) would end our whole transaction, instead of rejecting one row.
std::string without_rollback(std::string trigger) {
  const auto lower = to_lower(trigger);
  for (auto at = lower.find("raise"); at != lower.npos; at = lower.find("raise", at + 1))
    if (const auto argument = lower.find_first_not_of("( \t\r\n", at + 5);
        argument != lower.npos && lower.compare(argument, 8, "rollback") == 0)
      trigger.replace(argument, 8, "abort   ");
  return trigger;
}

class sqlite_sql final : public dialect {
public:
  sqlite_sql() {
    words = {.serial_key = "integer primary key autoincrement",
             .key_text = "text",
             .long_text = "text",
             .created_at = "text not null default (strftime('%Y-%m-%d %H:%M:%f', 'now'))",
             .created_ms =
                 "cast(round((julianday(created_at) - 2440587.5) * 86400000) as integer)",
             .now_ms = "cast(round((julianday('now') - 2440587.5) * 86400000) as integer)",
             .begin = "begin immediate",
             .begin_snapshot = {"begin"},
             .begin_load = {"begin immediate"},
             .captured_here = "true", // nobody else can write
             .keys_version = "pragma schema_version",
             .count_deletes = "select '', deletes from temp.tally_counter",
             // Otherwise each look at the outbox could make a write of the application fail.
             .prepare = {"pragma journal_mode = wal",
                         "create table if not exists tally_replaced (local_table, old_row, k0, "
                         "k1, k2, k3, k4, k5, k6, k7)"},
             .clean_up = {"drop table if exists tally_replaced"},
             .forget_values = {"delete from tally_replaced"},
             .knows_transactions = false};
    static_assert(contracts::max_key_fields == 8);
  }

  std::string quoted(std::string_view content) const override {
    if (content.find('\0') == content.npos) return dialect::quoted(content);
    return "cast(" + bytes(to_hex(as_bytes(content))) + " as text)";
  }

  /// json_object takes at most 63 columns, no bytes, and only 15 digits of a float.
  std::string row_json(const capture& source, const std::string& row) const override {
    const auto member = [&](const local_column& column) {
      const auto value = row + "." + identifier(column.name);
      return text(tallymesh::text::json_quoted(column.name) + ":") + " || case typeof(" + value
             + ") when 'text' then json_quote(" + value + " || '') when 'integer' then " + value
             + "\n    when 'real' then '{\"float\":\"' || quote(" + value
             + ") || '\"}' when 'blob' then '{\"hex\":\"' || hex(" + value
             + ") || '\"}' else 'null' end";
    };
    return "('{' || " + join(source.columns, member, "\n    || ',' || ") + " || '}')";
  }

  std::string sort_key(const local_column& column, const std::string& row) const override {
    return row + "." + identifier(column.name) + " collate binary";
  }
  std::string tagged_value(const local_column& column) const override {
    const auto value = identifier(column.name);
    return "case typeof(" + value + ") when 'text' then 't' || " + value
           + " when 'blob' then 'x' || hex(" + value
           + ") when 'null' then null else 'n' || replace(quote(" + value
           + "), 'Inf', '9e999') end";
  }

  result<local_table> describe(database::session& session, const std::string& name,
                               lookup) const override {
    local_table found{name, table(name)};
    const auto info = " from pragma_table_xinfo(" + text(name) + ")";
    TALLYMESH_TRY(
        const auto columns,
        rows_of(session, "select c.name, lower(c.type), hidden > 1, exists (select 1 from "
                         "sqlite_master where type = 'view' and instr(lower(sql), "
                         "lower(c.name)) and instr(lower(sql), lower("
                             + text(name) + "))), not \"notnull\", cid, dflt_value" + info
                             + " c"));
    for (const auto& row : columns)
      found.columns.push_back({.name = row[0],
                               .type = row[1],
                               .kind = column_kind::dynamic,
                               .is_generated = row[2] == "1",
                               .is_in_view = row[3] == "1",
                               .is_nullable = row[4] == "1",
                               .position = row[5],
                               .base_type = row[1],
                               .default_sql = row[6]});
    TALLYMESH_TRY(const auto key,
                  rows_of(session, "select name" + info + " where pk > 0 order by pk"));
    for (const auto& row : key)
      found.key.push_back(row[0]);
    TALLYMESH_CHECK(describe_unique_keys(session, found));
    TALLYMESH_TRY(
        const auto indexes,
        rows_of(session,
                "select seqno, i.name, \"unique\", partial, c.name from pragma_index_list("
                    + text(name) + ") i, pragma_index_info(i.name) c order by i.name, seqno"));
    for (const auto& row : indexes) {
      if (row[0] == "0")
        found.all_indexes.push_back({row[1], {}, row[2] == "1", row[3] != "1"});
      found.all_indexes.back().columns.push_back(row[4]);
    }
    TALLYMESH_TRY(
        const auto objects,
        rows_of(session, "select type, name, tbl_name = " + text(name)
                             + " collate nocase as is_here, sql like 'create virtual%', sql, "
                               "exists (select 1 from sqlite_master v where v.sql like 'create "
                               "virtual%' and instr(lower(m.sql), lower(v.name))) from "
                               "sqlite_master m where is_here or name glob '"
                             + derived_name(name) + "*' order by rowid"));
    for (const auto& row : objects) {
      const auto &type = row[0], &object = row[1];
      const bool is_ours = is_derived_name(object);
      if (type == "table") found.sql_name = table(object);
      if (type == "view" || row[3] == "1")
        found.failed_precondition =
            "it is a view or a virtual table; capture the tables themselves";
      // Only where it is needed, because it also overrides the statements in triggers.
      if (type == "table" && to_lower(row[4]).find("conflict") != row[4].npos)
        found.conflict_clause = " or abort";
      if (type == "table") found.has_mark = row[4].find(derived_name(name)) != row[4].npos;
      if (type == "index" && object.starts_with("tally_")) found.indexes.push_back(object);
      if (type != "trigger") continue;
      if (is_ours) found.all_triggers.push_back(object);
      if (is_ours && row[2] == "1") found.triggers.push_back(object);
      if (is_ours) continue;
      // A full-text index that misses a change is corrupt.
      found.application_triggers.push_back({object, row[5] == "1", {}, {}, row[4]});
      // The newest trigger fires first, and ours must see a row before others change it again.
      found.triggers.clear();
    }
    // Nothing else shows that a trigger was missing for a moment.
    TALLYMESH_TRY(const auto version, rows_of(session, "pragma schema_version"));
    found.fingerprint = version[0][0];
    return found;
  }

  result<std::vector<std::string>> tables(database::session& session) const override {
    return first_column_of(session,
                           "select name from pragma_table_list where schema = 'main' and type "
                           "= 'table' and name not glob 'sqlite_*' order by 1");
  }

  result<std::vector<foreign_key>> foreign_keys(database::session& session) const override {
    TALLYMESH_TRY(
        const auto rows,
        rows_of(
            session,
            "select seq, c.name, p.name, (select name from pragma_table_xinfo(c.name) where "
            "name = \"from\" collate nocase), (select name from pragma_table_xinfo(p.name) "
            "where name = \"to\" collate nocase or \"to\" is null and pk = seq + 1), "
            "on_delete, (select upper(type) from pragma_table_xinfo(c.name) where name = "
            "\"from\" collate nocase) is (select upper(type) from pragma_table_xinfo(p.name) "
            "where name = \"to\" collate nocase or \"to\" is null and pk = seq + 1) from "
            "sqlite_master c, pragma_foreign_key_list(c.name) k, sqlite_master p where c.type "
            "= 'table' and p.type = 'table' and p.name = k.\"table\" collate nocase order by "
            "c.name, k.id, seq"));
    std::vector<foreign_key> keys;
    for (const auto& row : rows) {
      const auto child = table(row[1]), parent = table(row[2]);
      if (row[0] == "0")
        keys.push_back({row[1] + "." + row[3],
                        child,
                        parent,
                        child,
                        parent,
                        row[1],
                        {},
                        action_named(row[5])});
      // With the plus sign, the value is converted as for the parent's column.
      keys.back().parts.push_back({row[3], row[4], row[6] == "1" ? "=" : "= +"});
    }
    // SQLite takes a reference to a column that does not exist.
    std::erase_if(keys, [](const foreign_key& key) {
      return std::ranges::count(key.parts, "", &foreign_key::part::parent) > 0;
    });
    return keys;
  }

  result<session_rights> rights(database::session&) const override {
    return session_rights{.may_act_as_replica = true};
  }

  result<database_identity> identity(database::session& session) const override {
    TALLYMESH_TRY(
        const auto files,
        rows_of(session, "select file from pragma_database_list where name = 'main'"));
    struct stat file {};
    const bool exists = ::stat(files[0][0].c_str(), &file) == 0;
    return database_identity{files[0][0], exists ? std::to_string(file.st_ino) : "", {}};
  }

  /// A decimal is a text, because SQLite's other numbers are floats.
  local_column column_for(const contracts::table&,
                          const contracts::field& field) const override {
    using enum contracts::field_kind;
    return {{},
            field.kind == int64 || field.kind == boolean ? "integer"
            : field.is_float()                           ? "real"
            : field.kind == bytes                        ? "blob"
                                                         : "text",
            column_kind::dynamic};
  }

  std::string definition(const local_column& column) const override {
    return identifier(column.name) + " " + column.type + (column.is_key ? " not null" : "")
           + (column.comment.empty() ? "" : " /* " + column.comment + " */");
  }
  /// An integer that is the primary key is the rowid.
  std::string serial_definition(const local_column& column) const override {
    return definition(column);
  }

  result<serial_plan> plan_serial(database::session&, const local_column&,
                                  serial_range range) const override {
    if (range.step == 1) return serial_plan();
    return serial_plan{"SQLite cannot generate keys in a range, so two organisations would get "
                       "the same ones. Let only one of them write; or, if the application "
                       "chooses keys that no other has, remove `serial` from the contract"};
  }

  statements comment(const local_table&, const local_column&) const override { return {}; }
  statements comment_table(const local_table&, const std::string&) const override { return {}; }
  std::string drop_index(const local_table&, const std::string& name) const override {
    return "drop index " + identifier(name);
  }

  /// REPLACE fires no trigger for the rows that it removes. So tally_replaced gets all that it
  /// could remove, before each insert and update.
  trigger_set triggers(const capture& source) const override {
    if (std::ranges::none_of(source.columns, &local_column::is_key))
      return keyless_triggers(source);
    const auto &on = source.table.sql_name, name = text(source.table.name);
    std::vector<std::string> key, noted_key;
    for (const auto& column : source.columns)
      if (column.is_key) {
        noted_key.push_back("k" + std::to_string(key.size()));
        key.push_back(identifier(column.name));
      }
    const auto key_in = [&](const std::string& row) {
      return join(key, [&](const auto& column) { return row + "." + column; });
    };
    const auto is_noted = [&](const std::string& row) {
      return "(" + key_in(row) + ") is ("
             + join(noted_key, [](const auto& column) { return "tally_replaced." + column; })
             + ")";
    };
    const auto noted = " from tally_replaced where local_table = " + name,
               forget = "  delete" + noted + ";\n";
    const auto note = forget + "  insert into tally_replaced (local_table, old_row, "
                      + join(noted_key, std::identity()) + ")\n  select " + name + ", "
                      + row_json(source, "tally_row") + ", " + key_in("tally_row") + " from "
                      + on + " tally_row\n  where ("
                      + (source.table.conflicts.empty()
                             ? "(" + key_in("tally_row") + ") = (" + key_in("new") + ")"
                             : join(source.table.conflicts, std::identity(), " or "))
                      + ")";
    const auto insert = std::bind_front(&sqlite_sql::insert_entries, this, source);
    const auto is_gone =
        "not exists (select 1 from " + on + " tally_row where " + is_noted("tally_row") + ")";
    const auto delete_noted = [&](const std::string& condition) {
      return insert("'delete'",
                    "null as new_row, old_row" + noted + " and (" + condition + ")");
    };
    const auto new_row = row_json(source, "new") + " as new_row, ",
               old_row = row_json(source, "old") + " as old_row";

    const auto stem = trigger_name(source.table.name, source.target + note);
    trigger_set all;
    const auto add = [&](const std::string& when, const std::string& action,
                         const std::string& body) {
      all.names.push_back(stem + "_" + when + "_" + action);
      all.create.push_back("create trigger " + all.names.back() + " " + when + " " + action
                           + " on " + on + " begin\n" + body + "end");
    };
    add("before", "insert", note + ";\n");
    add("after", "insert",
        delete_noted(is_gone)
            + insert("case when old_row is null then 'insert' else 'update' end",
                     new_row + "(select old_row" + noted + " and " + is_noted("new")
                         + ") as old_row")
            + forget);
    add("before", "update",
        note + " and (" + key_in("tally_row") + ") is not (" + key_in("old") + ");\n");
    add("after", "update",
        delete_noted(is_gone + " or " + is_noted("new")) + insert("'update'", new_row + old_row)
            + forget);
    add("after", "delete",
        insert("'delete'", "null as new_row, " + old_row) + "  delete" + noted + " and "
            + is_noted("old") + ";\n");
    return all;
  }

  statements replace_triggers(const local_table& present,
                              const trigger_set& required) const override {
    statements all{words.begin};
    for (const auto& name : present.all_triggers)
      all.push_back("drop trigger " + identifier(name));
    append(all, required.create);
    all.push_back("commit");
    return all;
  }

  /// Temporary triggers fire although the session has switched the others off. Ours must then
  /// fire too, and others count the rows that are deleted.
  result<statements>
  enable_triggers(database::session& session,
                  const std::vector<application_trigger>& triggers) const override {
    statements all;
    if (triggers.empty()) return all;
    const auto add = [&](std::string_view definition) {
      all.push_back(
          "create temp trigger if not exists"
          + std::string(definition.substr(std::string_view("create trigger").size())));
    };
    for (const auto& trigger : triggers)
      add(without_rollback(trigger.definition));
    TALLYMESH_TRY(
        const auto ours,
        rows_of(session, "select sql, name from sqlite_master where type = 'trigger'"));
    for (const auto& row : ours)
      if (is_derived_name(row[1])) add(row[0]);
    all.push_back("create temp table if not exists tally_counter as select 0 as deletes");
    TALLYMESH_TRY(const auto tables,
                  rows_of(session,
                          "select name from pragma_table_list where schema = 'main' and type = "
                          "'table' and name <> 'tally_replaced' and name not glob 'sqlite_*'"));
    for (const auto& row : tables)
      add("create trigger " + derived_name(row[0]) + " after delete on " + table(row[0])
          + " begin update tally_counter set deletes = deletes + 1; end");
    return all;
  }

private:
  trigger_set keyless_triggers(const capture& source) const {
    const auto new_row = row_json(source, "new"), old_row = row_json(source, "old");
    const auto stem = trigger_name(source.table.name, source.target + new_row);
    trigger_set all;
    for (const auto& [action, rows] : {std::pair("insert", new_row + " as new_row, null"),
                                       {"update", new_row + " as new_row, " + old_row},
                                       {"delete", "null as new_row, " + old_row}})
      all.create.push_back("create trigger " + all.names.emplace_back(stem + "_after_" + action)
                           + " after " + action + " on " + source.table.sql_name + " begin\n"
                           + insert_entries(source, quoted(action), rows + " as old_row")
                           + "end");
    return all;
  }

  /// `rows`: the rest of a SELECT for new_row and old_row.
  std::string insert_entries(const capture& source, const std::string& action,
                             const std::string& rows) const {
    return "  insert into tally_outbox (" + captured_columns + ")\n  select "
           + text(source.table.name) + ", " + text(source.target) + ", " + action
           + ", new_row, old_row, '~' || total_changes(), 0\n  from (select " + rows
           + ") where new_row is not old_row;\n";
  }

  result<void> describe_unique_keys(database::session& session, local_table& table) const {
    TALLYMESH_TRY(
        const auto rows,
        rows_of(session, "select seqno, c.name, coll, partial, (select sql from sqlite_master "
                         "where name = i.name), origin from pragma_index_list("
                             + text(table.name)
                             + ") i, pragma_index_xinfo(i.name) c where \"unique\" and key "
                               "order by i.name, seqno"));
    if (table.key.size() == 1 && std::ranges::none_of(rows, [](const text_row& row) {
          return row[5] == "pk";
        })) { // the rowid
      table.unique_keys.push_back(table.key);
      std::ranges::find(table.columns, table.key[0], &local_column::name)->is_serial = true;
      table.conflicts.push_back("tally_row." + identifier(table.key[0]) + " = new."
                                + identifier(table.key[0]));
    }
    index_text index;
    for (const auto& row : rows) {
      const auto &column = row[1], &collation = row[2]; // an expression has no column
      if (row[0] == "0") {
        index = parse_index(row[4]);
        table.unique_keys.emplace_back();
        table.conflicts.push_back("(" + index.predicate + ")");
      }
      table.unique_keys.back().push_back(row[3] == "1" ? "" : column);
      const auto place = table.unique_keys.back().size() - 1;
      const auto part = !column.empty()              ? identifier(column)
                        : place < index.parts.size() ? index.parts[place]
                                                     : "null";
      table.conflicts.back() += " and (" + part + ") collate " + identifier(collation) + " = "
                                + (column.empty() ? of_new_row(table, part) : "new." + part);
      for (auto& other : table.columns)
        other.is_unique |= other.name == column || column.empty();
    }
    std::erase_if(table.unique_keys,
                  [](const auto& columns) { return std::ranges::count(columns, "") > 0; });
    // A trigger with an invalid condition would stop the application.
    std::erase_if(table.conflicts, [&](const std::string& condition) {
      return !session.execute("select 1 from " + table.sql_name
                              + " new where 0 < (select count(*) from " + table.sql_name
                              + " tally_row where " + condition + ") limit 0");
    });
    return {};
  }
};

} // namespace

std::unique_ptr<dialect> sqlite_dialect() { return std::make_unique<sqlite_sql>(); }

} // namespace tallymesh::tally::sync
