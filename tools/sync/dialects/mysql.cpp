// MariaDB 10.5 and MySQL 8.0.17, and later versions.
//
// Three things make these harder than the others. Definitions cannot be rolled back, so
// triggers are replaced under a table lock. Foreign keys fire no triggers, so the parent
// captures their effects (see cascades.hpp). And a trigger finds columns by name, so it must
// survive one that has gone. ../sql/mysql/capture.sql has the bodies that this file fills in.
#include "messages/base/ascii.hpp"
#include "messages/text/json_fields.hpp"
#include "tools/sync/dialects/cascades.hpp"

#include <algorithm>
#include <array>
#include <set>

namespace tallymesh::tally::sync {

namespace {

/// `type`: without length and attributes.
column_kind kind_in_mysql(std::string_view type) {
  using enum column_kind;
  if (type == "float") return float4;
  if (type == "double") return float8;
  if (type == "date") return date;
  if (type == "datetime") return local_datetime;
  if (type == "timestamp") return datetime;
  const bool is_geometry = type.starts_with("geom") || type.ends_with("point")
                           || type.ends_with("linestring") || type.ends_with("polygon");
  if (type.ends_with("binary") || type.ends_with("blob") || is_geometry || type == "vector")
    return bytes;
  if (type.ends_with("int") || type == "decimal" || type == "year" || type == "bit")
    return number;
  const bool is_text = type.ends_with("char") || type.ends_with("text") || type == "enum"
                       || type == "set" || type == "time" || type == "uuid" || type == "json";
  return is_text ? text : other;
}

/// An expression for the value as a text that loses nothing, and does not depend on the
/// settings of the application's session.
sql_fragment exact_text(const local_column& column, const sql_fragment& value) {
  const auto as_text = [](const sql_fragment& expression) {
    return "convert(" + expression + " using utf8mb4)";
  };
  if (column.type.text().starts_with("bit")) return as_text(value + " + 0");
  if (column.kind == column_kind::bytes) return as_text("hex(" + value + ")");
  // The text of a FLOAT is rounded to six digits. As a double, it keeps its exact value.
  if (column.kind == column_kind::float4) return as_text(value + " + 0e0");
  if (column.kind == column_kind::text) // json_object would take a JSON column as an object
    return "concat(" + as_text(value) + ", '')";
  if (column.kind != column_kind::datetime) return as_text(value);
  // The text of a TIMESTAMP is in the zone of the session. We compute it in UTC from its
  // seconds.
  const auto seconds = "unix_timestamp(" + value + ")"; // 0 for 0000-00-00
  return "if(" + seconds + " > 0, "
         + as_text("timestamp '1970-01-01 00:00:00.000000' + interval " + seconds
                   + " * 1000000 microsecond")
         + ", " + as_text(value) + ")";
}

/// Whether a trigger's text has "SET NEW.column =", or the same after a comma.
bool assigns(std::string_view body, const std::string& column) {
  auto plain = to_lower(body);
  std::erase_if(plain, [](char c) {
    return std::string_view(" \t\r\n`\":").find(c) != std::string_view::npos;
  });
  const auto target = "new." + to_lower(column) + "=";
  return plain.find("set" + target) != plain.npos || plain.find("," + target) != plain.npos;
}

bool has_word(std::string_view text, std::string_view word) {
  const auto is_letter = [&](std::size_t at) {
    return at < text.size()
           && (std::isalnum(static_cast<unsigned char>(text[at])) != 0 || text[at] == '_');
  };
  // At the start of the text, `at - 1` wraps round, and so is no letter.
  for (auto at = text.find(word); at != text.npos; at = text.find(word, at + 1))
    if (!is_letter(at - 1) && !is_letter(at + word.size())) return true;
  return false;
}

/// `user`: NAME@HOST.
sql_fragment quoted_account(const std::string& user) {
  const auto at = user.rfind('@');
  return identifier(user.substr(0, at)) + "@" + identifier(user.substr(at + 1));
}

class mysql_sql final : public dialect {
public:
  mysql_sql(database::product product, const std::string& user)
      : dialect("mysql", {.product = product,
                          .commits_definitions = true,
                          .captures_cascades = false,
                          .loads_in_one_statement = true,
                          .can_skip_foreign_keys = true,
                          .captures_by_name = true}),
        is_mariadb_(product == database::product::mariadb), user_(quoted_account(user)),
        // Other collations take "a" and "A", or "a" and "a ", for the same key.
        collation_(is_mariadb_ ? sql_fragment("utf8mb4_nopad_bin") : "utf8mb4_0900_bin"),
        exact_("character set utf8mb4 collate " + collation_),
        innodb_(is_mariadb_ ? sql_fragment("information_schema.innodb_sys_")
                            : "information_schema.innodb_") {
    define("user", user_);
    define("exact_collation", exact_);
    define("exact_collation_name", collation_);
    define("innodb", innodb_);
    define("transaction_number",
           is_mariadb_ ? fill("mariadb_transaction_number") : fill("mysql_transaction_number"));
    define("grant_for_transaction_numbers",
           is_mariadb_ ? "" : fill("grant_for_mysql_transactions"));
  }

  sql_fragment row_json(const capture& source, const sql_fragment& row) const override {
    const auto member = [&](const local_column& column) {
      const auto value = row + "." + identifier(column.name);
      return json_member(column, value, exact_text(column, value));
    };
    return "json_object(" + join(source.columns, member) + ")";
  }

  sql_fragment tagged_value(const local_column& column) const override {
    using enum column_kind;
    const auto value = identifier(column.name);
    const bool is_number =
        column.kind == number || column.kind == float4 || column.kind == float8;
    const auto as_bytes = "concat('x', hex(" + value + "))";
    auto tagged = column.kind == bytes || column.kind == other
                      ? as_bytes
                      : "concat(" + text_literal(is_number ? "n" : "t") + ", "
                            + exact_text(column, value) + ")";
    if (!column.charset.empty()
        && !column.charset.text().starts_with("utf8")) // some have two codes for one character
      tagged = "if(hex(convert(" + exact_text(column, value) + " using " + column.charset
               + ")) = hex(" + value + "), " + tagged + ", " + as_bytes + ")";
    // A result that is longer than max_allowed_packet becomes NULL.
    return "if(isnull(" + value + "), null, coalesce(" + tagged + ", '!'))";
  }

  sql_fragment on_duplicate(std::span<const std::string> key,
                            std::span<const std::string> others) const override {
    // MySQL has no "do nothing", so without other columns the key is assigned to itself.
    return " on duplicate key update "
           + join(others.empty() ? key : others, [](const auto& name) {
               return identifier(name) + " = values(" + identifier(name) + ")";
             });
  }

  result<local_table> describe(database::session& session, const std::string& name,
                               lookup) const override {
    local_table described{name, table(name)};
    const sql_arguments arguments{{"table_name", quoted(name)},
                                  {"table", described.sql_name},
                                  {"mark", quoted(derived_name(name))},
                                  {"innodb_name", innodb_name(name)}};
    // First, so that a change during the other queries makes it outdated.
    TALLYMESH_TRY(const auto shape,
                  first_column_of(session, fill("shape_of_table", arguments)));
    if (!shape.empty()) described.definition = shape.front();
    TALLYMESH_CHECK(describe_columns(session, arguments, described));
    TALLYMESH_CHECK(describe_indexes(session, arguments, described));
    TALLYMESH_CHECK(describe_triggers(session, arguments, described));
    TALLYMESH_TRY(const auto tables, rows_of(session, fill("describe_table", arguments)));
    if (tables.empty()) return described;
    const auto& row = tables.front();
    described.has_mark = row.is_true("has_mark");
    described.comment = row["comment"];
    described.is_foreign = row.is_true("is_unsupported"); // a view could run its creator's code
    if (described.is_foreign)
      described.failed_precondition =
          advised_text{advice::not_innodb, "it is not an InnoDB table without partitions"};
    if (described.triggers.empty()) return described;
    // A TRUNCATE fires no trigger, but gives the table a new id in InnoDB. Only some users may
    // see that id, so an error is no failure here (R8.3).
    const auto ids = first_column_of(session, fill("innodb_table_id", arguments));
    described.hides_truncate = !ids || ids->empty();
    described.fingerprint += row["created"] + (described.hides_truncate ? "" : ids->front());
    TALLYMESH_TRY(const auto first_row, rows_of(session, fill("has_rows", arguments)));
    described.is_empty = first_row.empty();
    return described;
  }

  result<key_generator> generator_of(database::session& session,
                                     const local_column&) const override {
    TALLYMESH_TRY(const auto rows, rows_of(session, fill("describe_sequence")));
    return key_generator{std::stoll(rows.at(0)["increment"]),
                         std::stoll(rows.at(0)["first_key"])};
  }

  result<std::vector<foreign_key>> foreign_keys(database::session& session) const override {
    TALLYMESH_TRY(const auto rules, rows_of(session, fill("foreign_key_rules")));
    TALLYMESH_TRY(auto rows, rows_of(session, fill("foreign_keys")));
    std::set<sql_fragment> visible_tables;
    for (const auto& row : rows)
      visible_tables.insert(child_in(row));
    // The catalog hides the keys of tables to which we have no right. InnoDB's own catalog has
    // them, if we may read it.
    TALLYMESH_TRY(auto other_rows, keys_from_other_databases(session));
    for (auto& row : other_rows)
      if (!visible_tables.contains(child_in(row))) rows.push_back(std::move(row));
    std::vector<foreign_key> keys;
    for (const auto& row : rows) {
      if (row.number("place") == 1) {
        auto& key = keys.emplace_back(key_in(row, rules));
        if (!visible_tables.contains(key.child))
          key.read_child_grant = grant("select", key.child);
      }
      keys.back().parts.push_back({row["child_column"], row["parent_column"]});
    }
    return keys;
  }

  /// The catalog lists only tables to which the user has a right. To learn whether it may see
  /// the whole database, we read a table that does not exist: the server then says either that
  /// it is missing, or that it is forbidden.
  result<session_rights> rights(database::session& session) const override {
    const auto is_forbidden = [&](const sql_fragment& table) {
      const auto probe = session.execute(fill("has_rows", {{"table", table}}));
      return !probe && probe.error().code == errc::forbidden;
    };
    TALLYMESH_TRY(const auto users, rows_of(session, fill("describe_user")));
    const auto& version = users.at(0)["version"];
    session_rights found{
        .untested_server = is_mariadb_ ? note_if_untested("MariaDB", version, {"10.11", "11.8"})
                                       : note_if_untested("MySQL", version, {"9.6"})};
    if (is_forbidden("tally_no_such_table"))
      found.failed_precondition =
          advised_text{advice::invisible_foreign_keys,
                       "foreign keys that refer to it could be invisible; grant "
                       "SELECT and REFERENCES on the whole database"};
    TALLYMESH_TRY(const auto hidden,
                  first_column_of(session, fill("database_with_hidden_constraints")));
    // The grant includes LOCK TABLES, which we need to replace triggers.
    if (!hidden.empty())
      found.hidden_constraints =
          "the server hides what its foreign keys do; an administrator can run: "
          + grant("references, lock tables", identifier(hidden.front()) + ".*").text();
    if (!is_mariadb_ && is_forbidden("performance_schema.events_transactions_current"))
      found.transactions_grant = fill("grant_for_mysql_transactions");
    if (is_forbidden(innodb_ + "foreign"))
      found.limitation = "foreign keys from other databases can be invisible; to check deletes "
                         "against them, run: grant process on *.* to "
                         + user_.text();
    return found;
  }

  result<database_identity> identity(database::session& session) const override {
    TALLYMESH_TRY(const auto servers, rows_of(session, fill("describe_server")));
    const auto& server = servers.at(0);
    return database_identity{server["name"], server["lineage"], server["location"]};
  }

  /// An index key can have 3,072 bytes, and a row about 8,000 without its long values. A
  /// character counts as four bytes. So the texts of a long key become bytes, and a table with
  /// many fields gets types whose values can be stored outside the row.
  local_column column_for(const contracts::table& declared,
                          const contracts::field& field) const override {
    using enum contracts::field_kind;
    constexpr std::int64_t max_short = 255, max_key_characters = 700, max_scale = 30;
    const auto length = [&](const contracts::field& sized) {
      // The `max` of these kinds is no length.
      const bool is_word =
          sized.kind == one_of || sized.kind == uuid || sized.kind == long_decimal;
      return is_word ? 64 : std::clamp<std::int64_t>(sized.max, 1, max_short);
    };
    bool is_key = false;
    std::int64_t key_characters = 0;
    for (const auto number : declared.key) {
      const auto& part = declared.fields[number];
      is_key = is_key || &part == &field;
      const bool has_length = part.kind == text || part.kind == one_of || part.kind == bytes
                              || part.kind == uuid || part.kind == contracts::field_kind::json;
      if (has_length) key_characters += length(part);
    }
    // The chain refuses a key of more than 255 bytes (limits::max_row_key_bytes), so a column
    // of that size holds each part of a key, whatever its field allows.
    const bool is_short = is_key || (declared.fields.size() <= 24 && field.max <= max_short);
    const auto size = "(" + sql_number(length(field)) + ")";
    switch (field.kind) {
    case int64:
      return {{}, "bigint", column_kind::number};
    case decimal:
      return {{}, "decimal(19," + sql_number(field.scale) + ")", column_kind::number};
    case boolean:
      return {{}, "tinyint(1)", column_kind::number};
    case bytes:
      return {{}, is_short ? "varbinary" + size : "mediumblob", column_kind::bytes};
    case date:
      return {{}, "date", column_kind::date};
    case datetime:
    case local_datetime:
      return {{}, "datetime(6)", column_kind::local_datetime};
    case float32:
      return {{}, "float", column_kind::float4};
    case float64:
      return {{}, "double", column_kind::float8};
    case long_decimal:
      if (field.scale <= max_scale)
        return {{},
                "decimal(" + sql_number(field.max) + "," + sql_number(field.scale) + ")",
                column_kind::number};
      [[fallthrough]];
    default:
      if (is_key && key_characters > max_key_characters)
        return {{}, "varbinary(255)", column_kind::text};
      return {{}, is_short ? "varchar" + size : "mediumtext", column_kind::text};
    }
  }

  sql_fragment definition(const local_column& column) const override {
    const bool has_collation =
        column.type.text().starts_with("varchar") || column.type == "mediumtext";
    return identifier(column.name) + " " + column.type + (has_collation ? " " + exact_ : "")
           + (column.is_key ? " not null" : sql_fragment())
           + (column.comment.empty() ? "" : " comment " + quoted(column.comment));
  }

  serial_plan plan_serial(const local_column& column, serial_range range) const override {
    if (range.step == 1
        || (column.generator.increment == range.step
            && column.generator.position == range.offset))
      return {};
    return {
        advised_text{advice::auto_increment,
                     "two organisations would get the same keys. Put these settings into the "
                     "server's configuration, and reconnect the application when you have run: "
                     "set global auto_increment_increment = "
                         + std::to_string(range.step)
                         + ", global auto_increment_offset = " + std::to_string(range.offset)}};
  }

  sql_fragment index_part(const local_column& column) const override {
    constexpr int max_part = 64;
    // A key is limited to 3,072 bytes, so the index has only a prefix of a long column.
    const bool is_long =
        column.type.text().starts_with("medium") || column.type.text().starts_with("long")
        || (column.type.text().starts_with("var")
            && std::stoi(column.type.text().substr(column.type.text().find('(') + 1))
                   > max_part);
    return identifier(column.name) + (is_long ? "(64)" : sql_fragment());
  }
  sql_fragment drop_index(const local_table& on_table, const std::string& name) const override {
    return "drop index " + identifier(name) + " on " + on_table.sql_name;
  }

  /// R5.1: a trigger runs as its definer, who must not be the administrator.
  std::string in_script(const sql_fragment& written) const override {
    constexpr std::string_view create = "create";
    const std::string statement = database::with_backticks(written).text();
    if (!statement.starts_with("create trigger")) return statement + ";\n";
    return "delimiter //\ncreate definer = " + user_.text() + statement.substr(create.size())
           + "//\ndelimiter ;\n";
  }
  bool is_safe_in_script(std::string_view name) const override {
    return dialect::is_safe_in_script(name) && name.find('\\') == name.npos;
  }

  trigger_set triggers(const capture& source) const override {
    const auto new_json = row_json(source, "new"), old_json = row_json(source, "old");
    struct definition {
      sql_fragment timing, action, body;
    };
    std::vector<definition> definitions;
    for (const auto& action : std::array<sql_fragment, 3>{"insert", "update", "delete"}) {
      auto arguments = trigger_arguments(source);
      arguments.insert(arguments.end(), {{"action", quoted(action.text())},
                                         {"incomplete_mark", quoted(incomplete_mark)},
                                         {"new_json", action == "delete" ? "null" : new_json},
                                         {"old_json", action == "insert" ? "null" : old_json}});
      arguments.emplace_back("read_each_column",
                             (action == "delete" ? "" : read_each_column(source, "new"))
                                 + (action == "insert" ? "" : read_each_column(source, "old")));
      const auto staging =
          action == "insert" ? "" : staging_body(source, action == "delete", arguments);
      if (!staging.empty()) definitions.push_back({"before", action, staging});
      // An empty argument hides the section of that name.
      if (staging.empty()) arguments.emplace_back("release_staged", "");
      arguments.emplace_back("check_ignored_update",
                             action == "update" ? check_ignored_update(source) : "");
      arguments.emplace_back("omit_long_values",
                             action == "update" ? omit_long_values(source) : "");
      definitions.push_back({"after", action, fill("capture_body", arguments)});
    }
    const auto stem =
        trigger_name(source.table.name, join(definitions, &definition::body).text());
    trigger_set all;
    for (const auto& [timing, action, body] : definitions) {
      all.names.push_back(stem + (timing == "before" ? "_before_" : "_") + action.text());
      all.create.push_back(
          fill("create_capture_trigger", {{"trigger", bare_identifier(all.names.back())},
                                          {"event", timing + " " + action},
                                          {"table", source.table.sql_name},
                                          {"body", body}}));
    }
    return all;
  }

  std::vector<std::string> visible_effects() const override {
    std::vector<std::string> all{
        ("with any trigger, the server reports 0 to the client as the id that an UPDATE has "
         "set by LAST_INSERT_ID(n); SELECT LAST_INSERT_ID() stays right"),
        "with any trigger, a REPLACE that changes nothing counts 2 affected rows instead of 1",
        "with any trigger, the warnings of an UPDATE can name other numbers of rows",
        "writes fail while their session has SET insert_id",
        ("like any ALTER TABLE, creating the triggers can end a transaction with a deadlock. "
         "Writers then wait while the present rows are copied"),
        ("a TRUNCATE is reported as a difference, and not sent. In a table without a key, it "
         "can take until the daily comparison unless this user has the right PROCESS")};
    if (is_mariadb_)
      all.emplace_back(
          "MariaDB 10.11 can refuse writes to tables with triggers under LOCK TABLES "
          "(error 1442); dump data with --skip-add-locks");
    else
      all.emplace_back(
          "while LOCK TABLES … WRITE holds one captured table, writes to all captured "
          "tables wait; dump data with --skip-add-locks");
    return all;
  }

  statements replace_triggers(const local_table& present,
                              const trigger_set& required) const override {
    const sql_arguments arguments{{"table", table(present.name)}};
    statements all;
    const auto drop = [&](const std::string& name) {
      all.push_back(fill("drop_trigger", {{"trigger", identifier(name)}}));
    };
    // Triggers that are not in `triggers` can be on a renamed table, which the lock below does
    // not cover. So they are dropped before it.
    for (const auto& name : present.all_triggers)
      if (std::ranges::count(present.triggers, name) == 0) drop(name);
    if (present.columns.empty()) return all;
    append(all, required.names.empty() ? script("lock_for_removal", arguments)
                                       : script("lock_for_triggers", arguments));
    std::ranges::for_each(present.triggers, drop);
    append(all, required.create);
    append(all, required.names.empty() ? script("unlock_after_removal")
                                       : script("unlock_after_triggers"));
    return all;
  }

private:
  sql_fragment grant(const sql_fragment& rights, const sql_fragment& object) const {
    return database::with_backticks("grant " + rights + " on " + object + " to " + user_);
  }

  /// "database/table" as InnoDB writes it. Only MariaDB can encode special characters in SQL.
  sql_fragment innodb_name(const std::string& table) const {
    const auto encoded = [&](const sql_fragment& name) {
      return is_mariadb_ ? "binary convert(" + name + " using filename)" : name;
    };
    return "concat(" + encoded("database()") + ", '/', " + encoded(quoted(table)) + ")";
  }

  result<std::vector<text_row>> keys_from_other_databases(database::session& session) const {
    const auto part = [&](const sql_fragment& name, const sql_fragment& place) {
      const auto encoded = "substring_index(" + name + ", '/', " + place + ")";
      return is_mariadb_
                 ? "convert(convert(binary " + encoded + " using filename) using utf8mb4)"
                 : encoded;
    };
    auto rows = rows_of(session, fill("foreign_keys_from_other_databases",
                                      {{"child_schema", part("for_name", "1")},
                                       {"child", part("for_name", "-1")},
                                       {"parent_schema", part("ref_name", "1")},
                                       {"parent", part("ref_name", "-1")},
                                       {"innodb_name", innodb_name("")}}));
    if (!rows && rows.error().code == errc::forbidden) return std::vector<text_row>();
    return rows;
  }

  /// `side`: "child" or "parent" of a foreign key.
  static sql_fragment table_in(const text_row& row, const std::string& side) {
    const auto& schema = row[side + "_schema"];
    return (schema == row["own_schema"] ? "" : identifier(schema) + ".")
           + identifier(row[side]);
  }
  static sql_fragment child_in(const text_row& row) { return table_in(row, "child"); }

  /// MariaDB shows no rules of tables that the user may only read. From version 12.1 on, keys
  /// of different tables can have the same name.
  static foreign_key key_in(const text_row& row, const std::vector<text_row>& rules) {
    const auto rule = std::ranges::find_if(rules, [&](const text_row& listed) {
      return listed["child_schema"] == row["child_schema"] && listed["child"] == row["child"]
             && listed["name"] == row["name"];
    });
    const auto action = [&](std::string_view event) {
      return rule == rules.end() ? foreign_key::action::other : action_named((*rule)[event]);
    };
    return {.name = row["name"],
            .child = child_in(row),
            .parent = table_in(row, "parent"),
            .child_table = child_in(row),
            .parent_table = table_in(row, "parent"),
            .child_name = row["child_schema"] == row["own_schema"] ? row["child"] : "",
            .on_delete = action("on_delete"),
            .on_update = action("on_update")};
  }

  result<void> describe_columns(database::session& session, const sql_arguments& arguments,
                                local_table& table) const {
    TALLYMESH_TRY(const auto rows, rows_of(session, fill("describe_columns", arguments)));
    for (const auto& row : rows) {
      const auto& type = row["type"];
      const bool has_plain_choices = row["type_name"] == "enum" && type.find('\\') == type.npos;
      table.columns.push_back({.name = row["name"],
                               // MariaDB adds a display width, which `column_for` does not
                               // write.
                               .type = type == "bigint(20)" ? "bigint" : trusted_sql(type),
                               .kind = kind_in_mysql(row["type_name"]),
                               .comment = row["comment"],
                               .is_generated = row.is_true("is_generated"),
                               .is_nullable = row.is_true("is_nullable"),
                               .updates_itself = row.is_true("updates_itself"),
                               .position = row["version"],
                               .charset = trusted_sql(row["charset"]),
                               .collation = trusted_sql(row["column_collation"]),
                               .base_type = trusted_sql(type),
                               .choices = quoted_texts(has_plain_choices ? type : ""),
                               .default_sql = trusted_sql(row["default_sql"]),
                               .is_serial = row.is_true("is_serial")});
    }
    const auto may_write = [](const text_row& row) { return row.is_true("may_write"); };
    if (!rows.empty() && std::ranges::none_of(rows, may_write))
      table.write_grant = grant("select, insert, update, delete", table.sql_name);
    return {};
  }

  result<void> describe_indexes(database::session& session, const sql_arguments& arguments,
                                local_table& table) const {
    TALLYMESH_TRY(const auto rows, rows_of(session, fill("describe_indexes", arguments)));
    for (const auto& row : rows) {
      const auto &name = row["name"], &part = row["column_name"];
      const bool is_first = row.number("place") == 1, is_unique = row.is_true("is_unique");
      if (is_first && name.starts_with("tally_")) table.indexes.push_back(name);
      if (name == "PRIMARY") table.key.push_back(part);
      if (is_first) table.all_indexes.push_back({name, {}, is_unique, row.is_true("is_plain")});
      table.all_indexes.back().columns.push_back(part);
      if (!is_unique) continue;
      if (is_first) table.unique_keys.emplace_back();
      table.unique_keys.back().push_back(part);
      // An expression or a generated column can depend on any other.
      const auto* indexed = table.find(part);
      for (auto& column : table.columns)
        column.is_unique |= &column == indexed || indexed == nullptr || indexed->is_generated;
    }
    return {};
  }

  result<void> describe_triggers(database::session& session, const sql_arguments& arguments,
                                 local_table& table) const {
    TALLYMESH_TRY(const auto rows, rows_of(session, fill("describe_triggers", arguments)));
    for (const auto& row : rows) {
      if (is_derived_name(row["name"])) {
        table.triggers.push_back(row["name"]);
        table.fingerprint += row["name"] + row["created"];
      } else if (row["name"].starts_with(write_guard_name(table.name))) {
        table.write_guards.push_back(row["name"]);
      } else {
        TALLYMESH_TRY(table.application_triggers.emplace_back(),
                      application_trigger_in(session, row, table));
      }
    }
    table.all_triggers = table.triggers;
    if (table.name.starts_with("tally_")) return {};
    TALLYMESH_TRY(
        const auto guards,
        rows_of(session, fill("describe_triggers", {{"table_name", quoted("tally_outbox")}})));
    // R5.2: the capture relies on the trigger of the outbox. Without it, ours count as missing,
    // so the plan creates all of them again.
    if (guards.empty()) table.triggers.clear();
    // If the table has none of our triggers, they may have gone along with a renamed table. The
    // search opens all tables, so it runs only then.
    if (!table.all_triggers.empty()) return {};
    TALLYMESH_TRY(table.all_triggers,
                  first_column_of(session, fill("stray_triggers", arguments)));
    return {};
  }

  result<application_trigger> application_trigger_in(database::session& session,
                                                     const text_row& row,
                                                     const local_table& table) const {
    const auto& body = row["body"];
    application_trigger trigger{row["name"]};
    TALLYMESH_TRY(const auto others,
                  first_column_of(
                      session, fill("tables_without_transactions", {{"body", quoted(body)}})));
    for (const auto& other : others)
      if (has_word(body, other))
        trigger.failed_precondition = advised_text{
            advice::trigger_without_rollback,
            "names " + other
                + ", whose changes cannot be rolled back; convert that table to InnoDB"};
    for (const auto& column : table.columns)
      // We assume that a trigger which names @tally_applying leaves the applier's rows alone.
      if (row.is_true("is_before_update") && body.find("@tally_applying") == body.npos
          && assigns(body, column.name))
        trigger.overwritten.push_back(column.name);
    return trigger;
  }

  /// Two arguments of json_object. R8.2: a value that cannot be captured gets a mark, and
  /// fails no statement.
  sql_fragment json_member(const local_column& column, const sql_fragment& value,
                           sql_fragment content) const {
    auto label = quoted(column.name);
    const auto mark_if = [&](const sql_fragment& condition, const std::string& mark) {
      label = "if(" + condition + ", " + quoted(mark + column.name) + ", " + label + ")";
    };
    // In UTF-8, and in the server's latin1, each character has a Unicode value.
    if (!column.charset.empty() && !column.charset.text().starts_with("utf8")
        && column.charset != "latin1")
      mark_if(fill("lacks_unicode", {{"value", value}}), no_unicode_mark);
    const bool is_long_type =
        column.type.text().starts_with("long")
        || (column.type.text().starts_with("medium") && column.kind != column_kind::number);
    if (is_long_type) {
      const auto is_too_long = fill("is_too_long", {{"value", value}});
      mark_if(is_too_long, too_long_mark);
      // The checksum stands in for the value. An update of only this column must still make the
      // old and the new row differ, or the trigger would write no entry.
      content = "if(" + is_too_long + ", convert(crc32(" + value + ") using utf8mb4), "
                + content + ")";
    }
    return label + ", " + content;
  }

  /// What all parts of a table's triggers need.
  sql_arguments trigger_arguments(const capture& source) const {
    sql_arguments arguments{
        {"table_name", quoted(source.table.name)},
        {"target", quoted(source.target)},
        {"table", source.table.sql_name},
        {"last_staged", "@" + bare_identifier(derived_name(source.table.name))}};
    // The number of a transaction is slow to get. If it is not needed, each statement counts as
    // one.
    if (!source.is_atomic) arguments.emplace_back("transaction_number", "now(6)");
    return arguments;
  }

  /// "tally_row.a = ROW.a and …"
  static sql_fragment has_key_of(const capture& source, const sql_fragment& row) {
    return join(
        key_of(source),
        [&](const auto& name) { return "tally_row." + name + " = " + row + "." + name; },
        " and ");
  }
  static std::vector<sql_fragment> key_of(const capture& source) {
    std::vector<sql_fragment> names;
    for (const auto& column : source.columns)
      if (column.is_key) names.push_back(identifier(column.name));
    return names;
  }

  /// The fallback of a trigger whose table has lost a column: one statement for each column, so
  /// that only that of the missing one fails.
  sql_fragment read_each_column(capture source, const sql_fragment& row) const {
    sql_fragment all;
    for (const auto& column : std::exchange(source.columns, {})) {
      source.columns = {column};
      all += fill("add_member", {{"row", row}, {"member", row_json(source, row)}}) + "\n      ";
    }
    return all;
  }

  static sql_fragment key_hint(const capture& source) {
    std::vector<std::string> names;
    for (const auto& column : source.columns)
      if (column.is_key) names.push_back(column.name);
    return index_hint(source.table, names);
  }

  sql_fragment omit_long_values(const capture& source) const {
    sql_fragment all;
    for (const auto& column : source.columns)
      if (source.omits_long_values && !column.is_key && column.can_be_long())
        all += fill("omit_long_value",
                    {{"column", identifier(column.name)},
                     {"path", quoted("$." + tallymesh::text::json_quoted(column.name))},
                     {"new_key", row_json(source.key(), "new")},
                     {"old_key", row_json(source.key(), "old")}});
    return all;
  }

  /// MariaDB fires the trigger also for a row that UPDATE IGNORE skips. This returns the part
  /// that notices it; empty where that cannot happen.
  sql_fragment check_ignored_update(const capture& source) const {
    // Only a unique index or a foreign key makes IGNORE skip a row in this way.
    const bool can_skip =
        !source.table.unique_keys.empty()
        || std::ranges::any_of(source.foreign_keys, [&](const foreign_key& key) {
             return key.child_table == source.table.sql_name
                    || key.parent_table == source.table.sql_name;
           });
    if (!is_mariadb_ || key_of(source).empty() || !can_skip) return {};
    auto arguments = trigger_arguments(source);
    arguments.insert(arguments.end(), {{"has_old_key", has_key_of(source, "old")},
                                       {"row", row_json(source, "tally_row")}});
    return fill("check_ignored_update", arguments);
  }

  /// R7.6: the body of the BEFORE trigger that captures cascades. Empty if no foreign key
  /// changes a captured row.
  ///
  /// It locks the rows that the cascade will change, and writes an entry for each. These count
  /// as discarded until the AFTER trigger releases them, because IGNORE can still skip the
  /// parent. If an incomplete way reaches a row, it writes an entry without rows, which the
  /// sender reports.
  sql_fragment staging_body(const capture& root, bool is_delete,
                            sql_arguments arguments) const {
    const auto paths = cascade_paths(root, is_delete);
    if (paths.empty()) return {};
    std::vector<const capture*> tables; // children before their parents
    for (auto path = paths.rbegin(); path != paths.rend(); ++path)
      if (std::ranges::count(tables, path->reached) == 0) tables.push_back(path->reached);
    statements blocks;
    for (const auto& path : paths)
      if (!path.is_incomplete)
        blocks.push_back(fill("lock_cascaded_rows", {{"source", path.indexed_source}}));
    for (const auto* child : tables)
      for (const bool is_incomplete : {false, true}) {
        std::vector<cascade_path> ways;
        std::ranges::copy_if(paths, std::back_inserter(ways), [&](const auto& path) {
          return path.reached == child && path.is_incomplete == is_incomplete;
        });
        if (ways.empty()) continue;
        const auto stage = [&](bool is_indexed) {
          return fill("stage_rows",
                      {{"query", is_incomplete ? unreadable_rows(ways, is_indexed)
                                               : cascaded_rows(root, ways, is_indexed)},
                       {"table_name", quoted(child->table.name)},
                       {"target", quoted(child->target)},
                       {"last_staged", "@" + bare_identifier(derived_name(root.table.name))}});
        };
        // An index that the trigger names can be dropped later. The probes find that out, and
        // the trigger then uses the query without hints.
        statements probes{fill(
            "probe_indexes",
            {{"source", " from " + child->table.sql_name + key_hint(*child) + " where true"}})};
        for (const auto& path : ways)
          probes.push_back(fill("probe_indexes", {{"source", path.indexed_source}}));
        blocks.push_back(
            fill("stage_rows_by_indexes", {{"probes", join(probes, std::identity(), " + ")},
                                           {"with_indexes", stage(/*is_indexed=*/true)},
                                           {"without_indexes", stage(/*is_indexed=*/false)}}));
      }
    arguments.emplace_back("stage_children", join(blocks, std::identity(), "\n    "));
    arguments.emplace_back("cascades", is_delete ? "true" : changes_referenced_column(root));
    return fill("staging_body", arguments);
  }

  static sql_fragment changes_referenced_column(const capture& root) {
    std::vector<sql_fragment> changes;
    for (const auto& key : root.foreign_keys)
      for (const auto& part : key.parts)
        if (key.parent_table == root.table.sql_name
            && key.on_update != foreign_key::action::none)
          changes.push_back("not (binary old." + identifier(part.parent) + " <=> binary new."
                            + identifier(part.parent) + ")");
    return join(changes, std::identity(), " or ");
  }

  sql_fragment unreadable_rows(const std::vector<cascade_path>& ways, bool is_indexed) const {
    const auto exists = [&](const auto& path) {
      return "exists (select 1" + (is_indexed ? path.indexed_source : path.source) + ")";
    };
    return fill("unreadable_cascade", {{"condition", join(ways, exists, "\n        or ")}});
  }

  /// A query for the old and the new values of the rows that `ways` reach in one table. Several
  /// ways can reach the same row, which must get only one entry. So it groups them by key, with
  /// a flag for each way. The row is deleted if any of its ways deletes; otherwise it gets the
  /// assignments of all.
  sql_fragment cascaded_rows(const capture& root, const std::vector<cascade_path>& ways,
                             bool is_indexed) const {
    const auto& child = *ways.front().reached;
    const auto key = key_of(child);
    std::vector<sql_fragment> selects, effects, deleting{"false"};
    for (const auto& path : ways) {
      const auto number = sql_number(selects.size());
      selects.push_back(
          fill("cascade_way",
               {{"way", number},
                {"key", join(key, [&](const auto& name) { return path.alias + "." + name; })},
                {"source", is_indexed ? path.indexed_source : path.source}}));
      effects.push_back("max(tally_way = " + number + ") as tally_" + number);
      if (path.deletes) deleting.push_back("tally_hit.tally_" + number);
    }
    const auto new_member = [&](const local_column& column) {
      auto value = "tally_row." + identifier(column.name), content = exact_text(column, value);
      for (std::size_t i = 0; i < ways.size(); ++i)
        if (const auto assigned = ways[i].assigned.find(column.name);
            assigned != ways[i].assigned.end())
          content = "if(tally_hit.tally_" + sql_number(i) + ", "
                    + exact_text(column, assigned->second) + ", " + content + ")";
      return json_member(column, value, content);
    };
    // A way can lead back to the row that the statement changes. Its own trigger captures that
    // one, so it is left out here.
    const bool has_root = child.table.sql_name == root.table.sql_name;
    return fill("cascaded_rows",
                {{"is_deleted", join(deleting, std::identity(), " or ")},
                 {"new_json", "json_object(" + join(child.columns, new_member) + ")"},
                 {"old_json", row_json(child, "tally_row")},
                 {"key", join(key, std::identity())},
                 {"effects", join(effects, std::identity())},
                 {"ways", join(selects, std::identity(), "\n          union all ")},
                 {"table", child.table.sql_name},
                 {"index_hint", is_indexed ? key_hint(child) : ""},
                 {"is_hit", has_key_of(child, "tally_hit")},
                 {"is_root", has_root ? has_key_of(child, "old") : "false"}});
  }

  const bool is_mariadb_;
  const sql_fragment user_;
  const sql_fragment collation_, exact_, innodb_;
};

} // namespace

std::unique_ptr<dialect> mysql_dialect(database::product product, const std::string& user) {
  return std::make_unique<mysql_sql>(product, user);
}

result<std::unique_ptr<dialect>> mysql_dialect(database::session& session) {
  TALLYMESH_TRY(const auto users, rows_of(session, sql_library("mysql").fill("describe_user")));
  // Our session has the isolation level READ COMMITTED. At that level, InnoDB refuses each
  // write that the binary log would record as a statement.
  if (users.at(0).is_true("logs_statements"))
    return make_error(errc::bad_config,
                      "the server has binlog_format = STATEMENT; set it to ROW or MIXED");
  return mysql_dialect(session.kind(), users.at(0)["user_name"]);
}

} // namespace tallymesh::tally::sync
