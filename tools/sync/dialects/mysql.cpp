// MariaDB 10.5 and MySQL 8.0.17, and later versions.
#include "messages/base/ascii.hpp"
#include "tools/sync/dialects/cascades.hpp"

#include <algorithm>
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

/// A text that does not depend on the settings of the application's session.
std::string exact_text(const local_column& column, const std::string& value) {
  const auto as_text = [](const std::string& expression) {
    return "convert(" + expression + " using utf8mb4)";
  };
  if (column.type.starts_with("bit")) return as_text(value + " + 0");
  if (column.kind == column_kind::bytes) return as_text("hex(" + value + ")");
  if (column.kind == column_kind::float4) return as_text(value + " + 0e0");
  if (column.kind == column_kind::text) // json_object would take a JSON column as an object
    return "concat(" + as_text(value) + ", '')";
  if (column.kind != column_kind::datetime) return as_text(value);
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
  for (auto at = text.find(word); at != text.npos; at = text.find(word, at + 1))
    if (!is_letter(at - 1) && !is_letter(at + word.size())) return true;
  return false;
}

/// R5.2: a temporary table can take the name of the outbox, but cannot have a trigger. So the
/// capture first inserts a row that the trigger of the real outbox refuses, with an error of
/// its own.
const std::string outbox_guard = "tally_outbox_guard";
const std::string create_outbox_guard =
    "create trigger " + outbox_guard
    + " before insert on tally_outbox for each row\nif new.number = -1 then signal sqlstate "
      "'45T01'; end if";
const std::string outbox_probe = // insert_id would choose the number of the entry
    "  if @@session.insert_id <> 0 then signal sqlstate '45000' set message_text = 'tally sync "
    "cannot capture with insert_id'; end if;\n  begin\n    declare exit handler for sqlstate "
    "'45T01' begin end;\n    declare continue handler for 1054 begin end;\n    insert into "
    "tally_outbox (number, status) values (-1, '');\n    signal sqlstate '45000' set "
    "message_text = 'tally_outbox is not the table of tally sync';\n  end;\n";

class mysql_sql final : public dialect {
public:
  /// `user`: quoted, and with its host.
  mysql_sql(bool is_mariadb, std::string user)
      : is_mariadb_(is_mariadb), user_(std::move(user)),
        // Other collations take "a" and "A", or "a" and "a ", for the same key.
        exact_(is_mariadb ? " character set utf8mb4 collate utf8mb4_nopad_bin"
                          : " character set utf8mb4 collate utf8mb4_0900_bin") {
    const std::string repeatable = "set transaction isolation level repeatable read";
    words = {.serial_key = "bigint auto_increment primary key",
             .key_text = "varchar(640)",
             .long_text = "longtext",
             .created_at = "datetime(3) not null default (utc_timestamp(3))",
             .table_options = " engine = InnoDB row_format = dynamic" + exact_,
             .created_ms = "(timestampdiff(microsecond, '1970-01-01', created_at) div 1000)",
             .now_ms = "(timestampdiff(microsecond, '1970-01-01', utc_timestamp(3)) div 1000)",
             .begin = "begin",
             .lock_for_update = " for update nowait",
             .lock_for_delete = " for update nowait",
             .lock_parent = " lock in share mode",
             .begin_snapshot = {repeatable, "start transaction with consistent snapshot"},
             .begin_load = {repeatable, "begin"},
             .begin_applying = {"set @tally_applying = 1, foreign_key_checks = 1"},
             .skip_foreign_keys = {"set foreign_key_checks = 0"},
             .captured_here = "transaction_id like concat(connection_id(), ' %')",
             .count_deletes = "show session status like 'Handler_delete'",
             .limit_idleness = {"set wait_timeout = 60"},
             .allow_idleness = {"set wait_timeout = default"},
             .commits_definitions = true,
             .captures_cascades = false,
             .script_start = "set names utf8mb4;\nset sql_mode = "
                             "'ANSI_QUOTES,NO_BACKSLASH_ESCAPES,STRICT_ALL_TABLES';\n"};
  }

  std::string row_json(const capture& source, const std::string& row) const override {
    return "json_object("
           + join(source.columns,
                  [&](const local_column& each) {
                    return text(each.name) + ", "
                           + exact_text(each, row + "." + identifier(each.name));
                  })
           + ")";
  }

  std::string tagged_value(const local_column& column) const override {
    using enum column_kind;
    const auto value = identifier(column.name);
    const bool is_number =
        column.kind == number || column.kind == float4 || column.kind == float8;
    const auto as_bytes = "concat('x', hex(" + value + "))";
    auto tagged = column.kind == bytes || column.kind == other
                      ? as_bytes
                      : std::string("concat('") + (is_number ? 'n' : 't') + "', "
                            + exact_text(column, value) + ")";
    if (!column.charset.empty()
        && !column.charset.starts_with("utf8")) // some have two codes for one character
      tagged = "if(hex(convert(" + exact_text(column, value) + " using " + column.charset
               + ")) = hex(" + value + "), " + tagged + ", " + as_bytes + ")";
    // A result that is longer than max_allowed_packet becomes NULL.
    return "if(isnull(" + value + "), null, coalesce(" + tagged + ", '!'))";
  }

  std::string on_duplicate(std::span<const std::string> key,
                           std::span<const std::string> others) const override {
    return " on duplicate key update "
           + join(others.empty() ? key : others, [](const auto& name) {
               return identifier(name) + " = values(" + identifier(name) + ")";
             });
  }

  result<local_table> describe(database::session& session, const std::string& name,
                               lookup) const override {
    local_table found{name, table(name)};
    const auto in_table = " where table_schema = database() and table_name = " + text(name);
    TALLYMESH_TRY(
        const auto columns,
        rows_of(session,
                "select column_name, column_type, data_type, column_comment, "
                "coalesce(generation_expression, '') <> '', is_nullable, extra like '%on "
                "update%', ordinal_position, character_set_name, column_default, extra like "
                "'%auto_increment%' from information_schema.columns"
                    + in_table + " order by ordinal_position"));
    for (const auto& row : columns)
      found.columns.push_back(
          {.name = row[0],
           .type = row[1] == "bigint(20)" ? "bigint" : row[1],
           .kind = kind_in_mysql(row[2]),
           .comment = row[3],
           .is_generated = row[4] == "1",
           .is_nullable = row[5] == "YES",
           .updates_itself = row[6] == "1",
           .position = row[7],
           .charset = row[8],
           .base_type = row[1],
           .choices =
               quoted_texts(row[2] == "enum" && row[1].find('\\') == row[1].npos ? row[1] : ""),
           .default_sql = row[9],
           .is_serial = row[10] == "1"});
    TALLYMESH_CHECK(describe_indexes(session, in_table, found));
    TALLYMESH_CHECK(describe_triggers(session, found));
    TALLYMESH_TRY(
        const auto tables,
        rows_of(
            session,
            "select coalesce(engine, '') <> 'InnoDB' or create_options like '%partitioned%', "
            "create_time, (select count(*) from information_schema.table_constraints"
                + in_table + " and constraint_name = '" + derived_name(name)
                + "'), table_comment from information_schema.tables" + in_table));
    if (tables.empty()) return found;
    found.has_mark = tables[0][2] == "1";
    found.comment = tables[0][3];
    found.is_foreign = tables[0][0] == "1"; // a view could run its creator's code
    if (found.is_foreign)
      found.failed_precondition = "it is not an InnoDB table without partitions";
    if (found.triggers.empty()) return found;
    // TRUNCATE without foreign_key_checks changes the id, which only some users may see.
    const auto ids = rows_of(session, "select table_id from " + innodb_catalog("tables")
                                          + " where name = " + innodb_name(name));
    found.fingerprint += tables[0][1] + (ids && !ids->empty() ? ids->front()[0] : "");
    TALLYMESH_TRY(const auto first_row,
                  rows_of(session, "select 1 from " + found.sql_name + " limit 1"));
    found.is_empty = first_row.empty();
    return found;
  }

  result<std::vector<std::string>> tables(database::session& session) const override {
    return first_column_of(
        session, "select table_name from information_schema.tables where table_schema = "
                 "database() and table_type in ('BASE TABLE', 'SYSTEM VERSIONED') order by 1");
  }

  result<std::vector<foreign_key>> foreign_keys(database::session& session) const override {
    TALLYMESH_TRY(const auto rules,
                  rows_of(session,
                          "select constraint_schema, constraint_name, delete_rule, update_rule "
                          "from information_schema.referential_constraints"));
    TALLYMESH_TRY(
        auto rows,
        rows_of(session,
                "select ordinal_position, constraint_name, table_schema, table_name, "
                "referenced_table_schema, referenced_table_name, column_name, "
                "referenced_column_name, database() from information_schema.key_column_usage "
                "where referenced_table_name is not null and database() in (table_schema, "
                "referenced_table_schema) and table_name not like '%use_delete_not_truncate' "
                "order by table_schema, table_name, constraint_name, ordinal_position"));
    std::set<std::pair<std::string, std::string>> visible_tables;
    for (const auto& row : rows)
      visible_tables.insert({row[2], row[3]});
    TALLYMESH_TRY(auto other_rows, keys_from_other_databases(session));
    for (auto& row : other_rows)
      if (!visible_tables.contains({row[2], row[3]})) rows.push_back(std::move(row));
    std::vector<foreign_key> keys;
    for (const auto& row : rows) {
      const auto sql_name = [&](const std::string& schema, const std::string& name) {
        return (schema == row[8] ? "" : identifier(schema) + ".") + identifier(name);
      };
      if (row[0] == "1") {
        const auto child = sql_name(row[2], row[3]), parent = sql_name(row[4], row[5]);
        const auto rule = std::ranges::find_if(rules, [&](const text_row& known) {
          return known[0] == row[2] && known[1] == row[1];
        });
        // MariaDB shows no rules of tables that the user may only read.
        const bool is_known = rule != rules.end();
        keys.push_back({row[1],
                        child,
                        parent,
                        child,
                        parent,
                        row[2] == row[8] ? row[3] : "",
                        {},
                        is_known ? action_named((*rule)[2]) : foreign_key::action::other,
                        !is_known || action_named((*rule)[3]) != foreign_key::action::none});
        keys.back().on_update =
            is_known ? action_named((*rule)[3]) : foreign_key::action::other;
        if (!visible_tables.contains({row[2], row[3]}))
          keys.back().read_child_grant = "grant select on " + child + " to " + user_;
      }
      keys.back().parts.push_back({row[6], row[7]});
    }
    return keys;
  }

  /// The catalog lists only tables to which the user has a right.
  result<session_rights> rights(database::session& session) const override {
    const auto is_forbidden = [&](const std::string& table) {
      const auto probe = session.execute("select 1 from " + table + " limit 1");
      return !probe && probe.error().code == errc::forbidden;
    };
    session_rights found;
    if (is_forbidden("tally_no_such_table"))
      found.failed_precondition =
          "foreign keys that refer to it could be invisible; grant SELECT on the "
          "whole database";
    if (is_forbidden(innodb_catalog("foreign")))
      found.limitation = "foreign keys from other databases can be invisible; to check deletes "
                         "against them, run: grant process on *.* to "
                         + user_;
    return found;
  }

  /// A replica has the time at which a trigger was created on its source. A dump has not.
  result<database_identity> identity(database::session& session) const override {
    TALLYMESH_TRY(
        const auto rows,
        rows_of(
            session,
            "select database(), coalesce((select min(created) from information_schema.triggers "
            "where trigger_schema = database() and left(trigger_name, 6) = 'tally_'), (select "
            "create_time from information_schema.tables where table_schema = database() and "
            "table_name = 'tally_state')), @@hostname, @@port, @@datadir"));
    return database_identity{rows[0][0], rows[0][1],
                             rows[0][2] + " " + rows[0][3] + " " + rows[0][4]};
  }

  /// An index key can have 3,072 bytes, and a row about 8,000 without its long values.
  local_column column_for(const contracts::table& declared,
                          const contracts::field& field) const override {
    using enum contracts::field_kind;
    constexpr std::int64_t max_short = 255, max_key_characters = 700, max_scale = 30;
    const auto length = [&](const contracts::field& sized) {
      const bool is_word =
          sized.kind == one_of || sized.kind == uuid || sized.kind == long_decimal;
      return is_word ? 64 : std::clamp<std::int64_t>(sized.max, 1, max_short);
    };
    bool is_key = false;
    std::int64_t key_characters = 0;
    for (const auto number : declared.key) {
      const auto& part = declared.fields[number];
      is_key = is_key || &part == &field;
      key_characters +=
          part.kind == text || part.kind == one_of || part.kind == bytes || part.kind >= uuid
              ? length(part)
              : 0;
    }
    const bool is_short = is_key || (declared.fields.size() <= 24 && field.max <= max_short);
    const auto size = "(" + std::to_string(length(field)) + ")";
    switch (field.kind) {
    case int64:
      return {{}, "bigint", column_kind::number};
    case decimal:
      return {{}, "decimal(19," + std::to_string(field.scale) + ")", column_kind::number};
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
                "decimal(" + std::to_string(field.max) + "," + std::to_string(field.scale)
                    + ")",
                column_kind::number};
      [[fallthrough]];
    default:
      if (is_key && key_characters > max_key_characters)
        return {{}, "varbinary(255)", column_kind::text};
      return {{}, is_short ? "varchar" + size : "mediumtext", column_kind::text};
    }
  }

  std::string definition(const local_column& column) const override {
    const bool has_collation =
        column.type.starts_with("varchar") || column.type == "mediumtext";
    return identifier(column.name) + " " + column.type + (has_collation ? exact_ : "")
           + (column.is_key ? " not null" : "")
           + (column.comment.empty() ? "" : " comment " + text(column.comment));
  }
  std::string serial_definition(const local_column& column) const override {
    return definition(column) + " auto_increment";
  }

  /// The server has one range for all tables.
  result<serial_plan> plan_serial(database::session& session, const local_column&,
                                  serial_range range) const override {
    if (range.step == 1) return serial_plan();
    const text_row needed{std::to_string(range.step), std::to_string(range.offset)};
    TALLYMESH_TRY(
        const auto rows,
        rows_of(session,
                "select @@global.auto_increment_increment, @@global.auto_increment_offset"));
    if (rows.at(0) == needed) return serial_plan();
    return serial_plan{"two organisations would get the same keys. Put these settings into the "
                       "server's configuration, and let the application connect again after: "
                       "set global auto_increment_increment = "
                       + needed[0] + ", global auto_increment_offset = " + needed[1]};
  }

  statements comment(const local_table& on_table, const local_column& column) const override {
    return {"alter table " + on_table.sql_name + " modify " + definition(column)};
  }
  statements comment_table(const local_table& on_table,
                           const std::string& label) const override {
    return {"alter table " + on_table.sql_name + " comment " + text(label)};
  }
  std::string index_part(const local_column& column) const override {
    constexpr int max_part = 64;
    const bool is_long =
        column.type.starts_with("medium") || column.type.starts_with("long")
        || (column.type.starts_with("var")
            && std::stoi(column.type.substr(column.type.find('(') + 1)) > max_part);
    return identifier(column.name) + (is_long ? "(64)" : "");
  }
  std::string drop_index(const local_table& on_table, const std::string& name) const override {
    return "drop index " + identifier(name) + " on " + on_table.sql_name;
  }

  /// R5.1: a trigger runs as its definer, who must not be the administrator.
  std::string in_script(const std::string& statement) const override {
    constexpr std::string_view create = "create";
    if (!statement.starts_with("create trigger")) return statement + ";\n";
    return "delimiter //\ncreate definer = " + user_ + statement.substr(create.size())
           + "//\ndelimiter ;\n";
  }
  statements trigger_grants(const local_table& table) const override {
    statements all{"grant select, trigger on " + table.sql_name + " to " + user_,
                   "grant select, insert, update, trigger on tally_outbox to " + user_};
    if (!is_mariadb_)
      all.push_back("grant select on performance_schema.events_transactions_current to "
                    + user_);
    return all;
  }
  bool is_safe_in_script(std::string_view name) const override {
    return dialect::is_safe_in_script(name) && name.find('\\') == name.npos;
  }

  trigger_set triggers(const capture& source) const override {
    const auto new_row = row_json(source, "new"), old_row = row_json(source, "old");
    const auto ignored = ignored_update(source);
    const std::map<std::string, std::string> cascades{{"insert", ""},
                                                      {"update", stage_cascades(source, false)},
                                                      {"delete", stage_cascades(source, true)}};
    const auto stem = trigger_name(
        source.table.name, source.target + new_row + transaction_id(source) + outbox_probe
                               + ignored + cascades.at("update") + cascades.at("delete"));
    trigger_set all;
    const auto add = [&](const std::string& action, const std::string& arguments,
                         const std::string& expect) {
      const auto insert = [&](const std::string& values) {
        return "insert into tally_outbox (" + captured_columns + ") values ("
               + text(source.table.name) + ", " + text(source.target) + ", '" + action + "', "
               + values + ");\n";
      };
      const auto& staging = cascades.at(action);
      if (!staging.empty())
        all.create.push_back(
            "create trigger " + all.names.emplace_back(stem + "_before_" + action) + " before "
            + action + " on " + source.table.sql_name
            + " for each row begin\n  declare exit handler for 1054, 1146\n    "
            + insert("null, null, null, 0") + staging + "end");
      all.names.push_back(stem + "_" + action);
      // If a column is gone (1054), the application goes on, and the outbox shows the loss.
      all.create.push_back(
          "create trigger " + all.names.back() + " after " + action + " on "
          + source.table.sql_name
          + " for each row capture: begin\n  declare new_row, old_row longtext" + exact_
          + ";\n  declare exit handler for 1054\n    " + insert("null, null, null, 0")
          + outbox_probe + "  set new_row = " + arguments + ";\n  set old_row = " + expect
          + ";\n  if not (new_row <=> old_row) then\n" + (action == "update" ? ignored : "")
          + transaction_id(source) + "    "
          + insert("new_row, old_row, concat(connection_id(), ' ', @tally_transaction), "
                   "@tally_split")
          + "  end if;\n" + (staging.empty() ? "" : release_staged(source)) + "end");
    };
    add("insert", new_row, "null");
    add("update", new_row, old_row);
    add("delete", "null", old_row);
    return all;
  }

  /// TRUNCATE fires no trigger. An empty table that refers to this one makes it fail.
  statements replace_triggers(const local_table& present,
                              const trigger_set& required) const override {
    const auto on = table(present.name);
    const auto guard = derived_name(present.name) + "_use_delete_not_truncate";
    statements all{"drop table if exists " + guard};
    if (!required.names.empty() && !present.key.empty()) {
      const auto columns = join(present.key, identifier);
      all.push_back("create table " + guard + " engine = InnoDB select " + columns + " from "
                    + on + " where false");
      all.push_back("alter table " + guard + " add foreign key (" + columns + ") references "
                    + on + " (" + columns + ")");
    }
    for (const auto& name : present.all_triggers)
      if (std::ranges::count(present.triggers, name) == 0)
        all.push_back("drop trigger " + identifier(name));
    if (present.columns.empty()) return all;
    all.push_back("lock tables " + on + " write"
                  + (required.names.empty() ? "" : ", tally_outbox write"));
    if (!required.names.empty())
      append(all, {"drop trigger if exists " + outbox_guard, create_outbox_guard});
    for (const auto& name : present.triggers)
      all.push_back("drop trigger " + identifier(name));
    append(all, required.create);
    all.push_back("unlock tables");
    return all;
  }

  std::string triggers_version(const local_table& table) const override {
    return "select trigger_name, created from information_schema.triggers where "
           "event_object_schema = database() and event_object_table = "
           + text(table.name);
  }

private:
  /// One of InnoDB's own catalogs. They list all databases, and need the right PROCESS.
  std::string innodb_catalog(const std::string& name) const {
    return std::string("information_schema.innodb_") + (is_mariadb_ ? "sys_" : "") + name;
  }
  /// "database/table" as InnoDB writes it. Only MariaDB can encode special characters in SQL.
  std::string innodb_name(const std::string& table) const {
    const auto encoded = [&](const std::string& name) {
      return is_mariadb_ ? "binary convert(" + name + " using filename)" : name;
    };
    return "concat(" + encoded("database()") + ", '/', " + encoded(text(table)) + ")";
  }

  /// Foreign keys into this database from others, in the columns that `foreign_keys` reads.
  result<std::vector<text_row>> keys_from_other_databases(database::session& session) const {
    const auto part = [&](const std::string& name, const std::string& place) {
      const auto encoded = "substring_index(" + name + ", '/', " + place + ")";
      return is_mariadb_
                 ? "convert(convert(binary " + encoded + " using filename) using utf8mb4)"
                 : encoded;
    };
    auto rows =
        rows_of(session, "select row_number() over (partition by id order by pos), "
                         "substring_index(id, '/', -1), "
                             + join(std::array{part("for_name", "1"), part("for_name", "-1"),
                                               part("ref_name", "1"), part("ref_name", "-1")},
                                    std::identity())
                             + ", for_col_name, ref_col_name, database() from "
                             + innodb_catalog("foreign") + " join "
                             + innodb_catalog("foreign_cols") + " using (id) where locate("
                             + innodb_name("") + ", ref_name) = 1 and locate(" + innodb_name("")
                             + ", for_name) <> 1 order by id, pos");
    if (!rows && rows.error().code == errc::forbidden) return std::vector<text_row>();
    return rows;
  }

  static result<void> describe_indexes(database::session& session, const std::string& in_table,
                                       local_table& table) {
    TALLYMESH_TRY(
        const auto rows,
        rows_of(session, "select seq_in_index, index_name, non_unique, column_name, index_type "
                         "from information_schema.statistics"
                             + in_table + " order by index_name, seq_in_index"));
    for (const auto& row : rows) {
      const bool is_first = row[0] == "1";
      if (is_first && row[1].starts_with("tally_")) table.indexes.push_back(row[1]);
      if (row[1] == "PRIMARY") table.key.push_back(row[3]);
      if (is_first) table.all_indexes.push_back({row[1], {}, row[2] == "0", row[4] == "BTREE"});
      table.all_indexes.back().columns.push_back(row[3]);
      if (row[2] != "0") continue;
      (is_first ? table.unique_keys.emplace_back() : table.unique_keys.back())
          .push_back(row[3]);
      // An expression or a generated column can depend on any other.
      const auto* part = table.find(row[3]);
      for (auto& column : table.columns)
        column.is_unique |= &column == part || part == nullptr || part->is_generated;
    }
    return {};
  }

  result<void> describe_triggers(database::session& session, local_table& table) const {
    const auto query = [&](const std::string& condition) {
      return rows_of(session,
                     "select trigger_name, created, action_timing = 'BEFORE' and "
                     "event_manipulation = 'UPDATE', action_statement from "
                     "information_schema.triggers where event_object_schema = database() and "
                         + condition + " order by trigger_name");
    };
    TALLYMESH_TRY(const auto rows, query("event_object_table = " + text(table.name)));
    for (const auto& row : rows) {
      if (is_derived_name(row[0])) {
        table.triggers.push_back(row[0]);
        table.fingerprint += row[0] + row[1];
        continue;
      }
      auto& trigger = table.application_triggers.emplace_back(application_trigger{row[0]});
      TALLYMESH_TRY(const auto others,
                    rows_of(session, "select table_name from information_schema.tables where "
                                     "table_schema = database() and locate(table_name, "
                                         + text(row[3]) + ") > 0 and engine <> 'InnoDB'"));
      for (const auto& other : others)
        if (has_word(row[3], other[0]))
          trigger.failed_precondition =
              "names " + other[0]
              + ", whose changes cannot be rolled back; convert that table to InnoDB";
      for (const auto& column : table.columns)
        if (row[2] == "1" && row[3].find("@tally_applying") == row[3].npos
            && assigns(row[3], column.name))
          trigger.overwritten.push_back(column.name);
    }
    table.all_triggers = table.triggers;
    if (table.name.starts_with("tally_")) return {};
    TALLYMESH_TRY(const auto guards, query("event_object_table = 'tally_outbox'"));
    if (guards.empty()) table.triggers.clear();
    if (!table.all_triggers.empty()) return {};
    // This query opens all tables.
    TALLYMESH_TRY(const auto strays,
                  query("locate('" + derived_name(table.name) + "', trigger_name) = 1"));
    for (const auto& row : strays)
      table.all_triggers.push_back(row[0]);
    return {};
  }

  /// A variable with the number of the last entry that is staged for a row of this table.
  static std::string last_staged(const capture& root) {
    return "@" + derived_name(root.table.name);
  }

  /// R7.6: the body of a trigger that writes entries for the rows that foreign keys are about
  /// to change. IGNORE can still skip the row, so they count as discarded until its own trigger
  /// fires. Meanwhile `height` has the negative number of the one before. Empty if there are
  /// none.
  std::string stage_cascades(const capture& root, bool is_delete) const {
    const auto paths = cascade_paths(root, is_delete);
    if (paths.empty()) return {};
    std::vector<const capture*> tables; // children before their parents
    for (auto path = paths.rbegin(); path != paths.rend(); ++path)
      if (std::ranges::count(tables, path->reached) == 0) tables.push_back(path->reached);
    std::string body;
    for (const auto* child : tables)
      for (const bool is_incomplete : {false, true}) {
        std::vector<cascade_path> ways;
        std::ranges::copy_if(paths, std::back_inserter(ways), [&](const auto& path) {
          return path.reached == child && path.is_incomplete == is_incomplete;
        });
        if (!ways.empty())
          body += stage_rows(root, *child,
                             is_incomplete ? unreadable_rows(ways) : cascaded_rows(root, ways));
      }
    std::vector<std::string> changes;
    for (const auto& key : root.foreign_keys)
      for (const auto& part : key.parts)
        if (key.parent_table == root.table.sql_name && key.acts_on_update)
          changes.push_back("not (binary old." + identifier(part.parent) + " <=> binary new."
                            + identifier(part.parent) + ")");
    return "  set " + last_staged(root) + " = null;\n  if @@foreign_key_checks"
           + (is_delete ? "" : " and (" + join(changes, std::identity(), " or ") + ")")
           + " then\n" + transaction_id(root) + body + "  end if;\n";
  }

  /// `query`: for the new and the old row.
  std::string stage_rows(const capture& root, const capture& child,
                         const std::string& query) const {
    const auto last = last_staged(root);
    return "    staging: begin\n      declare tally_new, tally_old longtext" + exact_
           + ";\n      declare tally_rows cursor for " + query
           + ";\n      declare exit handler for not found begin end;\n      open tally_rows;\n "
             "     loop\n        fetch tally_rows into tally_new, tally_old;\n        insert "
             "into tally_outbox ("
           + captured_columns + ", status, reason, height)\n        values ("
           + text(child.table.name) + ", " + text(child.target)
           + ", if(tally_new is null and tally_old is not null, 'delete', 'update'), "
             "tally_new, tally_old, concat(connection_id(), ' ', @tally_transaction), "
             "@tally_split, 'discarded', 'cascade', -"
           + last + ");\n        set " + last
           + " = last_insert_id();\n      end loop;\n    end;\n";
  }

  /// One entry without rows, which the sender reports.
  static std::string unreadable_rows(const std::vector<cascade_path>& ways) {
    return "select null, null from dual where "
           + join(
               ways, [](const auto& path) { return "exists (select 1" + path.source + ")"; },
               "\n        or ");
  }

  /// Each row once, with the effects of all ways that reach it.
  std::string cascaded_rows(const capture& root, const std::vector<cascade_path>& ways) const {
    const auto& child = *ways.front().reached;
    std::vector<std::string> key, selects, effects, deleting{"false"};
    for (const auto& column : child.columns)
      if (column.is_key) key.push_back(identifier(column.name));
    for (const auto& path : ways) {
      const auto number = std::to_string(selects.size());
      selects.push_back("(select " + number + " as tally_way, "
                        + join(key, [&](const auto& name) { return path.alias + "." + name; })
                        + path.source + " lock in share mode)");
      effects.push_back("max(tally_way = " + number + ") as tally_" + number);
      if (path.deletes) deleting.push_back("tally_hit.tally_" + number);
    }
    const auto new_member = [&](const local_column& column) {
      auto content = exact_text(column, "tally_row." + identifier(column.name));
      for (std::size_t i = 0; i < ways.size(); ++i)
        if (const auto assigned = ways[i].assigned.find(column.name);
            assigned != ways[i].assigned.end())
          content = "if(tally_hit.tally_" + std::to_string(i) + ", "
                    + exact_text(column, assigned->second) + ", " + content + ")";
      return text(column.name) + ", " + content;
    };
    const auto has_key_of = [&](const std::string& row) {
      return join(
          key, [&](const auto& name) { return "tally_row." + name + " = " + row + "." + name; },
          " and ");
    };
    return "select if(" + join(deleting, std::identity(), " or ") + ", null, json_object("
           + join(child.columns, new_member) + ")),\n        " + row_json(child, "tally_row")
           + "\n        from (select " + join(key, std::identity()) + ", "
           + join(effects, std::identity()) + " from ("
           + join(selects, std::identity(), "\n          union all ") + ") tally_ways group by "
           + join(key, std::identity()) + ") tally_hit\n        straight_join "
           + child.table.sql_name + " tally_row on " + has_key_of("tally_hit")
           + (child.table.sql_name == root.table.sql_name
                  ? " where not (" + has_key_of("old") + ")"
                  : "")
           + " lock in share mode";
  }

  static std::string release_staged(const capture& root) {
    const std::string last = last_staged(root),
                      is_staged = " where number = tally_number and reason = 'cascade';\n";
    return "  begin\n    declare tally_number, tally_next bigint default " + last
           + ";\n    while tally_number is not null do\n      select -max(height) into "
             "tally_next from tally_outbox"
           + is_staged
           + "      update tally_outbox set status = 'pending', reason = null, height = null"
           + is_staged + "      set tally_number = tally_next;\n    end while;\n  end;\n";
  }

  /// MariaDB fires the trigger also for a row that UPDATE IGNORE skips. Its entry is given up,
  /// and not left out, because a temporary table could hide the row from this query.
  std::string ignored_update(const capture& source) const {
    if (!is_mariadb_ || std::ranges::none_of(source.columns, &local_column::is_key)) return {};
    std::vector<std::string> is_old;
    for (const auto& column : source.columns)
      if (column.is_key)
        is_old.push_back("tally_row." + identifier(column.name) + " = old."
                         + identifier(column.name));
    return "    if exists (select 1 from " + source.table.sql_name + " tally_row where "
           + join(is_old, std::identity(), " and ") + "\n        and binary "
           + row_json(source, "tally_row")
           + " = binary old_row lock in share mode) then\n      insert into tally_outbox ("
           + captured_columns + ", decision)\n      values (" + text(source.table.name) + ", "
           + text(source.target)
           + ", 'update', new_row, old_row, concat(connection_id(), ' ignored'), 1, "
             "'discard');\n      leave capture;\n    end if;\n";
  }

  /// Sets @tally_transaction. MariaDB has no number for a transaction, but counts their ends.
  /// Reading the counters is slow, so it happens once for each statement. If MySQL does not
  /// tell the number (1142), the entries are marked as not atomic.
  std::string transaction_id(const capture& source) const {
    const std::string number =
        !source.is_atomic ? "now(6)"
        : is_mariadb_
            ? "if(@@in_transaction = 0, now(6), (select sum(variable_value) from "
              "information_schema.session_status\n          where variable_name in "
              "('COM_BEGIN', 'COM_COMMIT', 'COM_ROLLBACK', 'COM_XA_START')))"
            : "(select event_id from performance_schema.events_transactions_current\n          "
              "where thread_id = ps_current_thread_id() and state = 'ACTIVE')";
    return "    if not (@tally_statement <=> now(6)) then begin\n      declare continue "
           "handler for 1142 begin end;\n      set @tally_statement = now(6), @tally_session = "
           "coalesce(@tally_session, uuid()), @tally_number = null;\n      set @tally_number = "
           + number
           + ";\n      set @tally_split = (@tally_number is null),\n        @tally_transaction "
             "= concat(@tally_session, ' ', coalesce(@tally_number, now(6)));\n    end; end "
             "if;\n";
  }

  const bool is_mariadb_;
  const std::string user_;
  const std::string exact_;
};

} // namespace

result<std::unique_ptr<dialect>> mysql_dialect(database::session& session) {
  TALLYMESH_TRY(
      const auto rows,
      rows_of(session, "select current_user(), @@log_bin and @@binlog_format = 'STATEMENT'"));
  if (rows[0][1] == "1") // InnoDB refuses such writes at the isolation level READ COMMITTED
    return make_error(errc::bad_config,
                      "the server has binlog_format = STATEMENT; set it to ROW or MIXED");
  const auto& user = rows[0][0];
  const auto at = user.rfind('@');
  return std::unique_ptr<dialect>(std::make_unique<mysql_sql>(
      session.kind() == database::product::mariadb,
      identifier(user.substr(0, at)) + "@" + identifier(user.substr(at + 1))));
}

} // namespace tallymesh::tally::sync
