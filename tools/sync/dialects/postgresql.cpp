// PostgreSQL 13 and later. Session and trigger functions search only pg_catalog, and values
// become text only through the output functions of their types. So no other user can choose
// code that they run (R5.1).
#include "tools/sync/dialects/dialect.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

/// Texts cannot hold U+0000. It becomes U+FFFF and "0", and U+FFFF is doubled.
constexpr std::string_view escape_mark = "\xef\xbf\xbf";

std::string without_nul(std::string_view content) {
  if (content.find('\0') == content.npos && content.find(escape_mark) == content.npos)
    return std::string(content);
  std::string out;
  for (const char c : content) {
    if (c == '\0')
      out.append(escape_mark).append("0");
    else
      out += c;
    if (c == escape_mark.back() && out.ends_with(escape_mark)) out += escape_mark;
  }
  return out;
}

/// `category`: pg_type.typcategory.
column_kind kind_in_postgresql(std::string_view type, std::string_view category) {
  using enum column_kind;
  static constexpr std::pair<std::string_view, column_kind> known[] = {
      {"bool", boolean},
      {"int2", number},
      {"int4", number},
      {"int8", number},
      {"numeric", number},
      {"float4", float4},
      {"float8", float8},
      {"bytea", bytes},
      {"date", date},
      {"timestamp", local_datetime},
      {"timestamptz", datetime},
      {"bpchar", padded_text},
      {"uuid", text},
      {"time", text},
      {"inet", text},
      {"json", text},
      {"jsonb", text}};
  for (const auto& [name, kind] : known)
    if (name == type) return kind;
  return category == "E" || category == "S" ? text : other;
}

/// An expression for what `identifier` makes of a schema and a table.
std::string quoted_name(const std::string& schema, const std::string& table) {
  const auto quoted = [](const std::string& name) {
    return R"('"' || replace()" + name + R"(, '"', '""') || '"')";
  };
  return "(" + quoted(schema) + " || '.' || " + quoted(table) + ")";
}

/// An expression for the SQL name of the table with this oid.
std::string name_by_oid(const std::string& oid) {
  return "(select " + quoted_name("nspname", "relname")
         + " from pg_class r join pg_namespace s on s.oid = relnamespace where r.oid = " + oid
         + ")";
}

/// An expression for the statements that give us these rights; NULL if we have them.
std::string grant_by_oid(const std::string& oid, const std::vector<std::string>& rights) {
  const auto has_right = [](const std::string& right) {
    return "has_table_privilege(r.oid, '" + right + "')";
  };
  return "(select format('grant usage on schema %s to %I; grant "
         + join(rights, std::identity())
         + " on %s to %2$I', relnamespace::regnamespace, current_user, r.oid::regclass) from "
           "pg_class r where r.oid = "
         + oid + " and not (has_schema_privilege(relnamespace, 'usage') and "
         + join(rights, has_right, " and ") + "))";
}

/// An expression for the operator with this oid.
std::string operator_by_oid(const std::string& oid) {
  return "(select format('operator(%s.%s)', oprnamespace::regnamespace, oprname) from "
         "pg_operator o where o.oid = "
         + oid + ")";
}

/// An expression for the oid of the equality in an operator class.
std::string equality_in(const std::string& operator_class) {
  return "(select amopopr from pg_opclass l join pg_amop on amopfamily = opcfamily and "
         "amoplefttype = opcintype and amoprighttype = opcintype and amopstrategy = 3 and "
         "amopmethod = (select oid from pg_am where amname = 'btree') where "
         + operator_class + " limit 1)";
}

/// The table with this oid, and its partitions.
std::string parts_of(const std::string& oid) {
  return "(select " + oid + "::oid union select relid::oid from pg_partition_tree(" + oid
         + "::oid))";
}

/// A query for the functions of other ordinary users in the table's defaults, constraints,
/// indexes and statistics. The planner runs some of them even for a SELECT.
std::string foreign_functions_of(const std::string& oid) {
  const auto parts = parts_of(oid);
  return "select distinct p.oid::regproc::text from (select classid, objid from pg_depend "
         "where refclassid = 'pg_class'::regclass and refobjid in "
         + parts
         + "\n      and classid in ('pg_class'::regclass, 'pg_attrdef'::regclass, "
           "'pg_constraint'::regclass, 'pg_statistic_ext'::regclass)\n      union select "
           "'pg_class'::regclass, * from "
         + parts
         + " parts\n      union select 'pg_constraint'::regclass, c.oid from pg_constraint c "
           "join pg_attribute on atttypid = contypid where attrelid = "
         + oid
         + ") users\n      join pg_depend d using (classid, objid) left join pg_operator o on "
           "d.refclassid = 'pg_operator'::regclass and o.oid = d.refobjid\n      join pg_proc "
           "p on p.oid = case when d.refclassid = 'pg_proc'::regclass then d.refobjid else "
           "o.oprcode::oid end\n      where not pg_has_role(proowner, current_user, 'member')";
}

/// A cast to text could be a function of the type's owner.
std::string output_of(const std::string& value) {
  return "case when num_nulls(" + value + ") = 0 then concat(" + value + ") end";
}

const std::string own_search_path = "pg_catalog, pg_temp";
const std::string catalog_equals = "operator(pg_catalog.=)";

class postgresql_sql final : public dialect {
public:
  /// `search_path`: that of the user, with the schema of our tables first.
  postgresql_sql(std::vector<std::string> search_path, std::string user)
      : search_path_(std::move(search_path)), user_(identifier(user)) {
    const statements snapshot{"begin isolation level repeatable read"};
    words = {.serial_key = "bigint generated by default as identity primary key",
             .key_text = "text collate \"C\"",
             .long_text = "text",
             .created_at = "timestamptz not null default now()",
             // Room for the request, which saves index entries.
             .outbox_options = " with (fillfactor = 40)",
             .created_ms = "(extract(epoch from created_at) * 1000)::bigint",
             .now_ms = "(extract(epoch from now()) * 1000)::bigint",
             .create = "create table ", // not one that somebody has prepared for us
             .begin = "begin",
             .lock_for_update = " for no key update nowait",
             .lock_for_delete = " for update nowait",
             .lock_parent = " for key share",
             .overriding = " overriding system value",
             .begin_snapshot = {snapshot.front() + " read only"},
             .begin_load = snapshot,
             .begin_applying = {"set constraints all deferred"},
             .act_as_replica = {"set local session_replication_role = replica"},
             .enter_application = {"set local search_path = " + join(search_path_, identifier)
                                   + ", pg_temp"},
             .leave_application = {"set local search_path = " + own_search_path},
             .captured_here = "transaction_id = txid_current_if_assigned()::text",
             .keys_version =
                 "select count(*), sum(oid::bigint) from pg_constraint where contype = 'f'",
             .count_deletes = "select '', sum(n_tup_del) from pg_stat_xact_user_tables",
             .limit_idleness = {"set idle_in_transaction_session_timeout = '30s'",
                                "set idle_session_timeout = '60s'"},
             .allow_idleness = {"set idle_session_timeout = 0"},
             .passes_keys = false,
             .script_start =
                 "\\set ON_ERROR_STOP on\nset client_encoding = 'UTF8';\nset search_path = "
                 + own_search_path
                 + ";\nset row_security = off;\nset timezone = 'UTC';\nset datestyle = 'ISO, "
                   "YMD';\nset bytea_output = 'hex';\nset extra_float_digits = 3;\n"};
    words.check_constraints = {for_application("set constraints all immediate")};
    for (auto* name : {&outbox, &inbox, &undo, &history, &state})
      *name = table(*name);
    words.next_number = "nextval((select pg_get_serial_sequence("
                        + postgresql_sql::quoted(outbox) + ", 'number')::regclass))";
  }

  std::string table(std::string_view name) const override {
    const auto dot = name.find('.');
    return dot == name.npos
               ? identifier(search_path_.front()) + "." + identifier(name)
               : identifier(name.substr(0, dot)) + "." + identifier(name.substr(dot + 1));
  }
  /// A trigger's text is read with the settings of the application's session.
  std::string quoted(std::string_view content) const override {
    if (content.find('\\') == content.npos) return dialect::quoted(content);
    std::string escaped = "E";
    for (const char c : dialect::quoted(content))
      escaped.append(c == '\\' ? 2 : 1, c);
    return escaped;
  }
  std::string text(std::string_view content) const override {
    return quoted(without_nul(content));
  }
  std::string bytes(std::string_view hex) const override {
    return "'\\x" + std::string(hex) + "'";
  }

  std::string restored(std::string_view json) const override {
    std::string out;
    for (auto at = json.find(escape_mark); at != json.npos; at = json.find(escape_mark)) {
      out += json.substr(0, at);
      json.remove_prefix(at + escape_mark.size());
      out += json.starts_with('0') ? "\\u0000" : escape_mark;
      json.remove_prefix(json.starts_with('0')           ? 1
                         : json.starts_with(escape_mark) ? escape_mark.size()
                                                         : 0);
    }
    return out += json;
  }

  std::string row_json(const capture& source, const std::string& row) const override {
    const auto value_of = [&](const local_column& column) {
      return output_of(row + "." + identifier(column.name));
    };
    return "json_object(" + name_array(source) + ", array[\n      "
           + join(source.columns, value_of, ",\n      ") + "])::text";
  }
  /// Not every type has an order, but its text has.
  std::string sort_key(const local_column& column, const std::string& row) const override {
    const auto value = row + "." + identifier(column.name);
    return column.kind == column_kind::number ? value : "concat(" + value + ") collate \"C\"";
  }
  std::string tagged_value(const local_column& column) const override {
    const bool is_integer =
        column.type == "integer" || column.type == "bigint" || column.type == "smallint";
    return (is_integer ? "'n' || " : "'t' || ") + output_of(identifier(column.name));
  }

  result<void> load(database::session& session, const std::string& into,
                    std::span<const cell_row> rows) const override {
    std::string lines;
    for (const auto& row : rows) {
      for (const auto& each : row)
        append_copied(lines, each);
      lines.back() = '\n';
    }
    return session.copy("copy " + into + " from stdin", lines);
  }

  std::string has_number(std::span<const std::uint64_t> numbers) const override {
    const auto [first, last] = std::ranges::minmax(numbers);
    if (last - first >= numbers.size()) return "number = any(" + number_array(numbers) + ")";
    return "number between " + std::to_string(first) + " and " + std::to_string(last);
  }

  /// An upsert takes three times as long. A join with the values would depend on statistics,
  /// which are out of date for a queue.
  result<void> update_entries(database::session& session, std::span<const std::string> columns,
                              std::span<const cell_row> rows) const override {
    constexpr std::size_t rows_at_once = 250; // a subscript reads an array from its start
    std::map<std::uint64_t, const cell_row*> by_number;
    for (const auto& row : rows)
      by_number[std::stoull(row.front().text)] = &row;
    for (auto next = by_number.begin(); next != by_number.end();) {
      std::vector<std::uint64_t> numbers;
      std::vector<const cell_row*> part;
      for (; next != by_number.end() && part.size() < rows_at_once; ++next) {
        numbers.push_back(next->first);
        part.push_back(next->second);
      }
      const auto place = "width_bucket(number, " + number_array(numbers) + ")";
      auto sql = "update " + outbox + " set ";
      for (std::size_t i = 1; i < columns.size(); ++i)
        sql += (i > 1 ? ", " : "") + identifier(columns[i]) + " = " + cell_at(part, i, place);
      TALLYMESH_CHECK(session.execute(sql += " where " + has_number(numbers)));
    }
    return {};
  }

  result<local_table> describe(database::session& session, const std::string& name,
                               lookup scope) const override {
    local_table found{name, table(name)};
    const auto dot = name.find('.');
    const auto schemas = dot != name.npos              ? std::vector{name.substr(0, dot)}
                         : scope == lookup::own_schema ? std::vector{search_path_.front()}
                                                       : search_path_;
    const auto place = place_in(schemas);
    TALLYMESH_TRY(
        const auto tables,
        rows_of(session,
                "select c.oid, " + quoted_name("nspname", "relname")
                    + ", relkind not in ('r', 'p') or relkind = 'r' and exists (select from "
                      "pg_inherits where inhparent = c.oid), relkind not in ('r', 'p') or not "
                      "(rolsuper or pg_has_role(relowner, current_user, 'member') or "
                      "pg_has_role(relowner, 'member') and not (select rolsuper from pg_roles "
                      "where rolname = current_user)), "
                    + grant_by_oid("c.oid", {"select"}) + ", "
                    + grant_by_oid("c.oid", {"select", "insert", "update", "delete"})
                    + ", relkind, exists (select from pg_constraint where conrelid = c.oid and "
                      "conname = '"
                    + derived_name(name)
                    + "'), relowner::regrole, row_security_active(c.oid), "
                      "obj_description(c.oid, 'pg_class') from pg_class c join "
                      "pg_namespace n on n.oid = "
                      "relnamespace join pg_roles u on u.oid = relowner where relname = "
                    + quoted(dot == name.npos ? name : name.substr(dot + 1)) + " and " + place
                    + " > 0 order by " + place + " limit 1"));
    const auto oid = tables.empty() ? "0" : tables[0][0];
    TALLYMESH_CHECK(describe_triggers(session, oid, found));
    if (tables.empty()) return found;
    found.sql_name = tables[0][1];
    if (tables[0][2] == "t")
      found.failed_precondition =
          "it is a view, or other tables inherit from it; capture the tables themselves";
    if (tables[0][9] == "t")
      found.failed_precondition =
          "row-level security could hide rows from this user; an administrator "
          "can run: alter role "
          + user_ + " bypassrls";
    found.is_foreign = tables[0][3] == "t";
    found.read_grant = tables[0][4];
    found.write_grant = tables[0][5];
    found.is_partitioned = tables[0][6] == "p";
    found.has_mark = tables[0][7] == "t";
    found.owner = tables[0][8];
    found.comment = tables[0][10];
    TALLYMESH_TRY(const auto functions,
                  rows_of(session, foreign_functions_of(oid) + " order by 1"));
    for (const auto& row : functions)
      found.foreign_functions.push_back(row[0]);
    TALLYMESH_CHECK(describe_columns(session, oid, found));
    TALLYMESH_CHECK(describe_indexes(session, oid, found));
    return found;
  }

  /// A table has its schema in its name, unless the search path finds it.
  result<std::vector<std::string>> tables(database::session& session) const override {
    TALLYMESH_TRY(
        const auto rows,
        rows_of(session, "select nspname, relname from pg_class c join pg_namespace n on n.oid "
                         "= relnamespace where relkind in ('r', 'p') and not relispartition "
                         "and nspname !~ '^pg_' and nspname <> 'information_schema' and not "
                         "exists (select from pg_depend where classid = 'pg_class'::regclass "
                         "and objid = c.oid and deptype = 'e') order by "
                             + place_in(search_path_) + ", 1, 2"));
    std::vector<std::string> names;
    for (const auto& row : rows) {
      const bool is_found = std::ranges::count(search_path_, row[0]) > 0
                            && row[1].find('.') == row[1].npos
                            && std::ranges::count(names, row[1]) == 0;
      names.push_back(is_found ? row[1] : row[0] + "." + row[1]);
    }
    return names;
  }

  result<std::vector<foreign_key>> foreign_keys(database::session& session) const override {
    const auto root = [](const std::string& oid) {
      return "coalesce(pg_partition_root(" + oid + ")::oid, " + oid + ")";
    };
    const auto column = [](const std::string& oid, const std::string& numbers) {
      return "(select attname from pg_attribute where attrelid = " + oid
             + " and attnum = " + numbers + "[i])";
    };
    TALLYMESH_TRY(
        const auto rows,
        rows_of(
            session,
            "select i, conname, " + name_by_oid("conrelid") + ", " + name_by_oid("confrelid")
                + ", " + name_by_oid(root("conrelid")) + ", " + name_by_oid(root("confrelid"))
                + ", (select nspname || '.' || relname from pg_class r join pg_namespace s on "
                  "s.oid = relnamespace where r.oid = conrelid), confdeltype, confupdtype in "
                  "('c', 'n', 'd'), condeferrable, "
                + column("conrelid", "conkey") + ", " + column("confrelid", "confkey") + ", "
                + operator_by_oid("conpfeqop[i]") + ", " + grant_by_oid("conrelid", {"select"})
                + ", " + grant_by_oid("confrelid", {"select"}) + ", "
                + grant_by_oid("confrelid", {"select", "update"})
                + ", confmatchtype, coalesce(nullif(to_jsonb(c) -> 'confdelsetcols', 'null') "
                  "@> to_jsonb(conkey[i]), true) from pg_constraint c, "
                  "generate_subscripts(conkey, 1) i where contype = 'f' and conparentid = 0 "
                  "order by c.oid, i"));
    std::vector<foreign_key> keys;
    for (const auto& row : rows) {
      using enum foreign_key::action;
      const auto on_delete = row[7] == "c"   ? cascade
                             : row[7] == "n" ? set_null
                             : row[7] == "d" ? other
                                             : none;
      if (row[0] == "1")
        keys.push_back({row[1],
                        row[2],
                        row[3],
                        row[4],
                        row[5],
                        row[6],
                        {},
                        on_delete,
                        row[8] == "t",
                        row[9] == "t",
                        row[16] == "f",
                        row[13],
                        row[14],
                        row[15]});
      keys.back().parts.push_back({row[10], row[11], row[12], row[17] == "t"});
    }
    return keys;
  }

  result<session_rights> rights(database::session& session) const override {
    TALLYMESH_TRY(const auto settings,
                  rows_of(session, "select current_setting('is_superuser'), "
                                   "current_setting('server_version_num')::int >= 150000"));
    const auto replica = session.execute("begin; " + words.act_as_replica.front());
    TALLYMESH_CHECK(session.execute("rollback"));
    if (!replica && replica.error().code != errc::forbidden) return replica.error();
    return session_rights{replica.has_value(), settings[0][0] == "on",
                          settings[0][1] == "t"
                              ? "grant set on parameter session_replication_role to " + user_
                              : ""};
  }

  result<database_identity> identity(database::session& session) const override {
    TALLYMESH_TRY(const auto server,
                  rows_of(session, "select current_database(), concat(inet_server_addr(), ' ', "
                                   "current_setting('port'))"));
    const auto cluster = rows_of(session, "select system_identifier from pg_control_system()");
    if (!cluster && cluster.error().code != errc::forbidden) return cluster.error();
    return database_identity{server[0][0] + "." + search_path_.front(),
                             cluster ? (*cluster)[0][0] : "", server[0][1]};
  }

  local_column column_for(const contracts::table& declared,
                          const contracts::field& field) const override {
    auto column = type_for(field);
    const auto has_field = [&](const auto& index) {
      return std::ranges::count(index, &field - declared.fields.data()) > 0;
    };
    if (column.type == "json"
        && (has_field(declared.key) || std::ranges::any_of(declared.indexes, has_field)))
      column.type = "text"; // json has no order
    column.equals = catalog_equals;
    return column;
  }
  static local_column type_for(const contracts::field& field) {
    using enum contracts::field_kind;
    switch (field.kind) {
    case int64:
      return {{}, "bigint", column_kind::number};
    case decimal:
      return {{}, "numeric(19," + std::to_string(field.scale) + ")", column_kind::number};
    case boolean:
      return {{}, "boolean", column_kind::boolean};
    case bytes:
      return {{}, "bytea", column_kind::bytes};
    case date:
      return {{}, "date", column_kind::date};
    case datetime:
      return {{}, "timestamp with time zone", column_kind::datetime};
    case local_datetime:
      return {{}, "timestamp without time zone", column_kind::local_datetime};
    case long_decimal:
      return {{},
              "numeric(" + std::to_string(field.max) + "," + std::to_string(field.scale) + ")",
              column_kind::number};
    case float32:
      return {{}, "real", column_kind::float4};
    case float64:
      return {{}, "double precision", column_kind::float8};
    case uuid:
      return {{}, "uuid", column_kind::text};
    case json:
      return {{}, "json", column_kind::text};
    default:
      return {{}, "text", column_kind::text};
    }
  }

  std::string definition(const local_column& column) const override {
    return identifier(column.name) + " "
           + (column.type == "text" ? words.key_text : column.type);
  }
  std::string serial_definition(const local_column& column) const override {
    return definition(column) + " generated by default as identity";
  }

  result<statements> create_schema(database::session& session,
                                   const std::string& name) const override {
    const auto dot = name.find('.');
    if (dot == name.npos) return statements();
    const auto schema = name.substr(0, dot);
    TALLYMESH_TRY(
        const auto found,
        rows_of(session, "select 1 from pg_namespace where nspname = " + quoted(schema)));
    if (!found.empty()) return statements();
    return statements{"create schema if not exists " + identifier(schema) + " authorization "
                      + user_};
  }

  /// ALTER SEQUENCE makes others wait until the commit.
  result<serial_plan> plan_serial(database::session& session, const local_column& column,
                                  serial_range range) const override {
    const auto &name = column.sequence, oid = quoted(name) + "::regclass";
    TALLYMESH_TRY(
        const auto rows,
        rows_of(
            session,
            "select seqincrement, has_sequence_privilege(seqrelid, 'select') and "
            "has_sequence_privilege(seqrelid, 'update'), pg_has_role(relowner, 'usage'), "
            "case when has_sequence_privilege(seqrelid, 'select') then "
            "pg_sequence_last_value(seqrelid) % "
                + std::to_string(range.step)
                + " end from pg_sequence join pg_class c on c.oid = seqrelid where seqrelid = "
                + oid));
    serial_plan plan;
    const auto &increment = rows.at(0)[0], step = std::to_string(range.step),
               offset = std::to_string(range.offset % range.step);
    if (rows[0][1] != "t")
      plan.grant = "grant select, update on sequence " + name + " to " + user_;
    if (range.step == 1 || (increment == step && rows[0][3] == offset)) return plan;
    if (increment != "1" && increment != step)
      plan.failed_precondition =
          "its sequence has the increment " + increment
          + ", on which the application may rely. If it does not, run: alter sequence " + name
          + " increment by " + step;
    plan.needs_administrator = rows[0][2] != "t";
    plan.set_up = {"begin", "alter sequence " + name + " increment by " + step,
                   "select setval(" + oid + ", last_value + (" + offset + " - last_value % "
                       + step + " + " + step + ") % " + step + ") from " + name,
                   "commit"};
    return plan;
  }

  /// The application could overtake setval, which would then go back. So short ways are walked.
  statements pass_key(const local_column& column, std::int64_t key) const override {
    const auto oid = quoted(column.sequence) + "::regclass", target = std::to_string(key);
    return {"select case when steps > 10000 then setval(" + oid + ", " + target
            + ") else (select max(nextval(" + oid
            + ")) from generate_series(1, steps)) end from (select (" + target
            + " - last_value + seqincrement - 1) / seqincrement + (not is_called)::int as "
              "steps from "
            + column.sequence + ", pg_sequence where seqrelid = " + oid
            + " and seqincrement > 0 and " + target + " >= last_value and " + target
            + " <= seqmax - seqmax / 16) gap where steps > 0"};
  }

  statements comment(const local_table& on_table, const local_column& column) const override {
    return {"comment on column " + on_table.sql_name + "." + identifier(column.name) + " is "
            + text(column.comment)};
  }
  statements comment_table(const local_table& on_table,
                           const std::string& label) const override {
    return {"comment on table " + on_table.sql_name + " is " + text(label)};
  }
  std::string drop_index(const local_table& on_table, const std::string& name) const override {
    const auto dot = on_table.name.find('.');
    return "drop index "
           + table(dot == name.npos ? name : on_table.name.substr(0, dot + 1) + name);
  }

  statements take_table(const std::string& sql_name, bool is_private) const override {
    statements all{"alter table " + sql_name + " owner to " + user_};
    const auto oid = quoted(sql_name) + "::regclass";
    if (is_private) // also its sequence
      all.push_back(
          revoke_from_others("c.oid::regclass::text as object, relacl as acl, relowner as "
                             "owner from pg_class c where c.oid = "
                             + oid
                             + " or c.oid in (select objid from pg_depend where deptype = 'i' "
                               "and classid = 'pg_class'::regclass and refobjid = "
                             + oid + ")"));
    return all;
  }

  trigger_set triggers(const capture& source) const override {
    const auto body = function_body(source), attributes = output_settings(source);
    const auto partitioner = source.table.is_partitioned ? source.table.owner : "";
    const auto name = trigger_name(source.table.name, body + attributes + partitioner),
               function = table(name) + "()", on = source.table.sql_name;
    // The function runs as its owner, so the application needs no right to the outbox.
    statements all{
        "create function " + function
            + " returns trigger language plpgsql\nsecurity definer set search_path = "
            + own_search_path + " set row_security = off" + attributes + " as " + quoted(body),
        "alter function " + function + " owner to " + user_,
        "revoke all on function " + function + " from public",
        revoke_from_others("'function ' || oid::regprocedure as object, proacl as acl, "
                           "proowner as owner from pg_proc where oid = "
                           + quoted(function) + "::regprocedure")};
    // Each new partition gets the triggers, which needs this right.
    if (!partitioner.empty())
      all.push_back("grant execute on function " + function + " to " + partitioner);
    trigger_set created{{}, std::move(all)};
    // Triggers fire in the order of their names, and a later one may change the row again.
    const auto add = [&](const std::string& suffix, const std::string& when) {
      const auto trigger = identifier("0_" + created.names.emplace_back(name + suffix));
      created.create.push_back("create trigger " + trigger + " " + when + " execute function "
                               + function);
      created.create.push_back("alter table " + on + " enable always trigger "
                               + trigger); // R5.2
    };
    add("", "after insert or update or delete on " + on + " for each row");
    add("_truncate", "before truncate on " + on);
    if (pairs_moves(source)) add("_move", "before update on " + on + " for each row");
    return created;
  }

  statements replace_triggers(const local_table& present,
                              const trigger_set& required) const override {
    statements all{"begin"};
    for (const auto& name : present.all_triggers)
      all.push_back("drop function " + table(name) + "() cascade");
    append(all, required.create);
    all.push_back("commit");
    return all;
  }

  std::string triggers_version(const local_table&) const override {
    return "select count(*), sum(xmin::text::bigint) from (select xmin from pg_trigger union "
           "all select xmin from pg_rewrite) parts";
  }

private:
  static std::string number_array(std::span<const std::uint64_t> numbers) {
    return "'{" + join(numbers, [](auto number) { return std::to_string(number); })
           + "}'::bigint[]";
  }

  /// An expression for a column of one of these rows. `place` counts them from 1.
  std::string cell_at(std::span<const cell_row* const> rows, std::size_t column,
                      const std::string& place) const {
    const auto& first = (*rows.front())[column];
    const auto is_same = [&](const cell_row* row) {
      return (*row)[column].type == first.type && (*row)[column].text == first.text;
    };
    if (std::ranges::all_of(rows, is_same)) return literal(first);
    return "(array[" + join(rows, [&](const cell_row* row) { return literal((*row)[column]); })
           + "])[" + place + "]";
  }

  std::string place_in(const std::vector<std::string>& schemas) const {
    return "array_position(array["
           + join(schemas, [&](const auto& schema) { return quoted(schema); })
           + "], nspname::text)";
  }

  std::string name_array(const capture& source) const {
    return "array["
           + join(source.columns, [&](const auto& column) { return quoted(column.name); })
           + "]";
  }

  /// `objects`: the end of a SELECT for object, acl and owner.
  std::string revoke_from_others(const std::string& objects) const {
    return "do "
           + quoted("declare command text; begin for command in\n  select distinct "
                    "format('revoke all on %s from %s', object, case grantee when 0 then "
                    "'public' else grantee::regrole::text end)\n  from (select "
                    + objects
                    + ") o, aclexplode(acl) where grantee <> owner\nloop execute command; end "
                      "loop; end");
  }

  static bool pairs_moves(const capture& source) {
    return source.table.is_partitioned && !source.has_all_fields;
  }

  /// R6.3: a row that moves to another partition fires the triggers of a delete and an insert.
  /// So each change of a key is noted before, and the two entries become one. A writer who
  /// forges these settings can only join two entries of their own transaction.
  std::string move_pairing(const capture& source) const {
    if (!pairs_moves(source)) return {};
    auto key = source;
    std::erase_if(key.columns, [](const auto& column) { return !column.is_key; });
    const std::string bucket = "'tally.moved_' || left(md5(old_row), 3)",
                      noted = "coalesce(current_setting(" + bucket + ", true), '')";
    return "  if tg_when = 'BEFORE' then\n    begin\n      if " + row_json(key, "new") + " <> "
           + row_json(key, "old") + " then\n        perform set_config(" + bucket + ", " + noted
           + " || md5(old_row), true);\n      end if;\n    exception when undefined_column or "
             "datatype_mismatch then null;\n    end;\n    return new;\n  elsif tg_op = "
             "'INSERT' and current_setting('tally.moving', true) <> '' then\n    update "
           + outbox
           + " entry set action = 'update', arguments = new_row where entry.number = "
             "current_setting('tally.moving')::bigint\n      and entry.transaction_id = "
             "txid_current()::text and entry.action = 'delete' and entry.local_table = "
           + quoted(source.table.name)
           + ";\n    if found then new_row := null; end if;\n    perform "
             "set_config('tally.moving', '', true);\n  elsif tg_op <> 'INSERT' and strpos("
           + noted + ", md5(old_row)) > 0 then\n    perform set_config(" + bucket + ", replace("
           + noted
           + ", md5(old_row), ''), true);\n    is_moving := tg_op = 'DELETE';\n  end if;\n";
  }

  /// If a column has gone or changed its type, the application goes on, with a slower query.
  /// That finds a renamed column by its identity, which the plan has recorded.
  std::string function_body(const capture& source) const {
    const auto insert = [&](const std::string& values) {
      return "insert into " + outbox + " (" + captured_columns + ")\n    select "
             + quoted(source.table.name) + ", " + quoted(source.target) + ", " + values
             + ", txid_current(), 0";
    };
    // The owner of a partitioned table could put this function on other tables.
    const auto only_here =
        !source.table.is_partitioned
            ? ""
            : "  if pg_partition_root(tg_relid) is distinct from to_regclass("
                  + quoted(source.table.sql_name) + ") then return new; end if;\n";
    // The query has an IF of its own. Behind an AND, its plan would be started for each row.
    return "#variable_conflict use_variable\ndeclare\n  new_row text;\n  old_row text;\n  "
           "query text;\n  is_moving boolean;\n  entry_number bigint;\nbegin\n"
           + only_here + "  if tg_op = 'TRUNCATE' then\n    if exists ("
           + foreign_functions_of("tg_relid") + ") then\n      "
           + insert("'update', null, null") + ";\n      return null;\n    end if;\n    execute "
           + quoted(insert("'truncate', null, " + row_json(source, "tally_row")) + " from ")
           + (source.table.is_partitioned ? "" : " || 'only '")
           + " || tg_relid::regclass || ' tally_row';\n    return null;\n  end if;\n  begin\n  "
             "  if tg_op <> 'DELETE' then new_row := "
           + row_json(source, "new")
           + "; end if;\n    if tg_op <> 'INSERT' then old_row := " + row_json(source, "old")
           + "; end if;\n  exception when undefined_column or datatype_mismatch then\n    "
             "select 'select json_object(array[' || string_agg(quote_literal(label), ', ') "
             "|| ']::text[], array['\n      || string_agg(format('"
           + output_of("($1).%1$I")
           + "', present), ', ') || '])::text'\n      into query from (select label, "
             "coalesce((select attname from pg_attribute where attrelid = tg_relid and attname "
             "= label),\n        "
             "(select attname from pg_attribute, "
           + state
           + " s where attrelid = coalesce(pg_partition_root(tg_relid), tg_relid) and not "
             "attisdropped\n          and s.name = "
           + quoted("catalog:" + source.table.name)
           + " and case when s.name = " + quoted("catalog:" + source.table.name)
           + " then s.value::json -> label ->> 0 end = attrelid || ' ' || attnum)) as "
             "present\n      from unnest("
           + name_array(source)
           + ") label) found where present is not null;\n    if query is null then return new; "
             "end if;\n    if tg_op <> 'DELETE' then "
             "execute query into new_row using new; end if;\n    if tg_op <> 'INSERT' then "
             "execute query into old_row using old; end if;\n  end;\n"
           + move_pairing(source) + "  if new_row is distinct from old_row then\n    "
           + insert("lower(tg_op), new_row, old_row")
           + (pairs_moves(source)
                  ? " returning number into entry_number;\n    if is_moving then perform "
                    "set_config('tally.moving', entry_number::text, true); end if"
                  : "")
           + ";\n  end if;\n  return null;\nend";
  }

  static result<void> describe_columns(database::session& session, const std::string& oid,
                                       local_table& table) {
    const auto has_dependent = [](const std::string& condition) {
      return "exists (select from pg_depend where refobjid = attrelid and refobjsubid = attnum "
             "and "
             + condition + ")";
    };
    TALLYMESH_TRY(
        const auto rows,
        rows_of(
            session,
            "select attname, format_type(atttypid, atttypmod), coalesce(b.typname, t.typname), "
            "t.typcategory, col_description(attrelid, attnum), attgenerated <> '', "
                + has_dependent("classid = 'pg_rewrite'::regclass")
                + ", not attnotnull, exists (select from pg_index where indrelid = attrelid "
                  "and (indisunique or indisexclusion) and (attnum = any(indkey) or "
                + has_dependent("classid = 'pg_class'::regclass and objid = indexrelid")
                + ")), "
                + operator_by_oid(
                    equality_in("opcdefault and opcintype = coalesce(b.oid, t.oid)"))
                + ", concat(attnum, ' ', pg_attribute.xmin, (select string_agg(xmin::text, ' ' "
                  "order by oid) from pg_enum where enumtypid in (t.oid, b.oid))), "
                  "coalesce(format_type(b.oid, t.typtypmod), format_type(atttypid, "
                  "atttypmod)), "
                  "(select string_agg('''' || replace(enumlabel, '''', '''''') || '''', ',' "
                  "order by enumsortorder) from pg_enum where enumtypid in (t.oid, b.oid)), "
                  "(select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = "
                  "attrelid and adnum = attnum), "
                + name_by_oid(
                    "(select seqrelid from pg_sequence where seqrelid in (select objid from "
                    "pg_depend where refobjid = attrelid and refobjsubid = attnum and deptype "
                    "= 'i' and refclassid = 'pg_class'::regclass "
                    "union select refobjid from pg_attrdef d join pg_depend on classid = "
                    "'pg_attrdef'::regclass and objid = d.oid and refclassid = "
                    "'pg_class'::regclass where adrelid = attrelid and adnum = attnum) limit "
                    "1)")
                + ", attrelid || ' ' || attnum from "
                  "pg_attribute join pg_type t on t.oid = atttypid left join pg_type b on "
                  "b.oid = t.typbasetype where attnum > 0 and not attisdropped and attrelid = "
                + oid + " order by attnum"));
    for (const auto& row : rows)
      table.columns.push_back(
          {.name = row[0],
           .type = row[1],
           .kind = kind_in_postgresql(row[2], row[3]),
           .comment = row[4],
           .is_generated = row[5] == "t",
           .is_in_view = row[6] == "t",
           .is_nullable = row[7] == "t",
           .is_unique = row[8] == "t",
           .equals = row[9].empty() ? catalog_equals : row[9],
           .position = row[10],
           .base_type = row[11],
           .choices = quoted_texts(row[12]),
           .default_sql = row[13],
           .is_serial =
               !row[14].empty() && kind_in_postgresql(row[2], row[3]) == column_kind::number,
           .sequence = row[14],
           .identity = row[15]});
    return {};
  }

  static result<void> describe_indexes(database::session& session, const std::string& oid,
                                       local_table& table) {
    TALLYMESH_TRY(
        const auto rows,
        rows_of(
            session,
            "select i, relname, indisprimary, indisunique and indisvalid and indpred is "
            "null and indexprs is null, (select attname from pg_attribute where attrelid = "
            "indrelid and attnum = indkey[i - 1]), k.oid is not null, "
            "pg_get_indexdef(indexrelid, i, true), "
                + operator_by_oid("coalesce(conexclop[i], "
                                  + equality_in("l.oid = indclass[i - 1]") + ")")
                + ", coalesce(pg_get_expr(indpred, indrelid), 'true'), indpred is null and "
                  "relam = (select oid from pg_am where amname = 'btree') from pg_index join "
                  "pg_class c on c.oid = indexrelid left join pg_constraint k on conindid "
                  "= indexrelid and condeferrable and contype in ('p', 'u', 'x'), "
                  "generate_series(1, indnkeyatts) i where indrelid = "
                + oid + " order by indexrelid, i"));
    for (const auto& row : rows) {
      const bool is_first = row[0] == "1";
      if (is_first && row[1].starts_with("tally_")) table.indexes.push_back(row[1]);
      if (row[2] == "t") table.key.push_back(row[4]);
      if (is_first)
        table.all_indexes.push_back(
            {row[1], {}, row[3] == "t" && row[5] != "t", row[9] == "t"});
      table.all_indexes.back().columns.push_back(row[4]);
      if (row[3] == "t")
        (is_first ? table.unique_keys.emplace_back() : table.unique_keys.back())
            .push_back(row[4]);
      if (row[5] != "t") continue;
      if (is_first) table.deferred_constraints.push_back({row[1], {}, {}, row[8]});
      auto& constraint = table.deferred_constraints.back();
      constraint.values += (is_first ? "" : ", ") + row[6] + " as tally_" + row[0];
      constraint.conflict +=
          (is_first ? "(" : " and (") + row[6] + ") " + row[7] + " written.tally_" + row[0];
    }
    return {};
  }

  /// The row of a trigger gets another xmin when the trigger is switched off or on.
  result<void> describe_triggers(database::session& session, const std::string& oid,
                                 local_table& table) const {
    const auto is_our_function =
        "proname ~ '^tally_[0-9a-f]{12}' and pg_get_userbyid(proowner) = current_user and "
        "pronamespace::regnamespace::text = quote_ident("
        + quoted(search_path_.front()) + ")";
    const auto parts = parts_of(oid);
    TALLYMESH_TRY(
        const auto rows,
        rows_of(
            session,
            "select case when " + is_our_function
                + " and starts_with(tgname, '0_' || proname) then 'ours' else 'application' "
                  "end, tgname::text, case when tgenabled = 'A' and (tgqual is not null or "
                  "tgattr::text <> '' or tgtype <> case when tgname ~ '_truncate$' then 34 "
                  "when tgname ~ '_move$' then 19 else 29 end) then 'R' else tgenabled::text "
                  "end, t.xmin::text from pg_trigger t join pg_proc p on p.oid = tgfoid where "
                  "tgfoid >= 16384 and tgrelid in "
                + parts
                + " union all select 'application', tgname, tgenabled::text, '' from "
                  "pg_trigger where not tgisinternal and tgfoid < 16384 and tgrelid in "
                + parts
                + " union all select 'application', rulename, ev_enabled::text, '' from "
                  "pg_rewrite where ev_type <> '1' and ev_class in "
                + parts
                + " union all select 'part', oid::text, '', case relkind when 'p' then "
                  "xmin::text else relfilenode::text end from pg_class where oid in "
                + parts
                + " union all select 'function', proname, '', xmin::text from pg_proc p where "
                + is_our_function + " and (starts_with(proname, '" + derived_name(table.name)
                + "') or p.oid in (select tgfoid from pg_trigger where tgrelid = " + oid
                + ")) order by 1, 2, 3, 4"));
    std::map<std::string, bool> is_enabled; // in all partitions
    for (const auto& row : rows) {
      const auto &kind = row[0], &name = row[1], &enabled = row[2];
      if (kind == "application" && enabled != "D")
        table.application_triggers.push_back({name, enabled != "O"});
      if (kind == "application") continue;
      table.fingerprint += name + enabled + " " + row[3] + " ";
      if (kind == "function") table.all_triggers.push_back(name);
      if (kind == "ours")
        is_enabled.try_emplace(name.substr(2), true).first->second &= enabled == "A";
    }
    for (const auto& [name, captures] : is_enabled)
      if (captures) table.triggers.push_back(name);
    return {};
  }

  /// The output of values depends on these settings of the application's session. Each one
  /// costs time.
  static std::string output_settings(const capture& source) {
    const auto has = [&](column_kind kind) {
      return std::ranges::any_of(source.columns, [&](const auto& column) {
        return column.kind == kind || column.kind == column_kind::other; // it can contain any
      });
    };
    std::string all;
    if (has(column_kind::datetime)) all += " set timezone = 'UTC'";
    if (has(column_kind::datetime) || has(column_kind::local_datetime)
        || has(column_kind::date))
      all += " set datestyle = 'ISO, YMD'";
    if (has(column_kind::bytes)) all += " set bytea_output = 'hex'";
    if (has(column_kind::float4) || has(column_kind::float8))
      all += " set extra_float_digits = 3";
    if (has(column_kind::other)) all += " set intervalstyle = 'postgres' set lc_monetary = 'C'";
    return all;
  }

  static void append_copied(std::string& line, const database::cell& value) {
    if (value.type == database::cell_type::null) line += "\\N";
    if (value.type == database::cell_type::bytes) line += "\\\\x";
    for (const char c : without_nul(value.text)) {
      if (c == '\\' || c == '\t' || c == '\n' || c == '\r') line += '\\';
      line += c == '\n' ? 'n' : c == '\r' ? 'r' : c == '\t' ? 't' : c;
    }
    line += '\t';
  }

  const std::vector<std::string> search_path_;
  const std::string user_; ///< quoted
};

} // namespace

result<std::unique_ptr<dialect>> postgresql_dialect(database::session& session) {
  TALLYMESH_TRY(
      const auto schemas,
      rows_of(session,
              "select pg_catalog.unnest(pg_catalog.current_schemas(false)), current_user"));
  if (schemas.empty())
    return make_error(errc::bad_config,
                      "the user's search_path has no schema that exists; create one for it");
  TALLYMESH_CHECK(session.execute("set search_path = " + own_search_path));
  TALLYMESH_TRY(const auto homes,
                rows_of(session, "select nspname from pg_class join pg_namespace n on n.oid = "
                                 "relnamespace where relname = 'tally_state'"));
  std::vector<std::string> path;
  for (const auto& row : schemas)
    path.push_back(row[0]);
  // A schema that is created later must not hide the tables that we have.
  const auto home = std::ranges::find_if(path, [&](const auto& schema) {
    return std::ranges::count(homes, text_row{schema}) > 0;
  });
  if (home != path.end()) std::rotate(path.begin(), home, home + 1);
  return std::unique_ptr<dialect>(
      std::make_unique<postgresql_sql>(std::move(path), schemas[0][1]));
}

} // namespace tallymesh::tally::sync
