// PostgreSQL 13 and later.
//
// Our session and our triggers can have more rights than the owner of a table, who could define
// an operator or a cast that we would then run (R5.1). So the session gets a search path of its
// own, and tables and operators are named with their schemas. `search_path_` is the one that
// the user had before.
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
    // U+FFFF has three bytes, so we can recognise and double it only after the last one.
    if (c == escape_mark.back() && out.ends_with(escape_mark)) out += escape_mark;
  }
  return out;
}

/// Undoes without_nul. `nul`: how the text spells that character.
std::string with_nul(std::string_view text, std::string_view nul) {
  std::string out;
  for (auto at = text.find(escape_mark); at != text.npos; at = text.find(escape_mark)) {
    out += text.substr(0, at);
    text.remove_prefix(at + escape_mark.size());
    out += text.starts_with('0') ? nul : escape_mark;
    if (text.starts_with('0'))
      text.remove_prefix(1);
    else if (text.starts_with(escape_mark))
      text.remove_prefix(escape_mark.size());
  }
  return out += text;
}

/// `category`: pg_type.typcategory.
column_kind kind_in_postgresql(std::string_view type, std::string_view category) {
  using enum column_kind;
  static constexpr std::pair<std::string_view, column_kind> kinds[] = {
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
  for (const auto& [name, kind] : kinds)
    if (name == type) return kind;
  return category == "E" || category == "S" ? text : other;
}

const sql_fragment catalog_equals = "operator(pg_catalog.=)";

/// `code`: pg_constraint.confdeltype or confupdtype.
foreign_key::action action_with_code(std::string_view code) {
  using enum foreign_key::action;
  if (code == "c") return cascade;
  if (code == "n") return set_null;
  if (code == "d") return other; // SET DEFAULT
  return none;
}

class postgresql_sql final : public dialect {
public:
  postgresql_sql(std::vector<std::string> search_path, const std::string& user)
      : dialect("postgresql", {.product = database::product::postgresql,
                               .passes_keys = false,
                               .has_exact_texts = true}),
        search_path_(std::move(search_path)), user_(identifier(user)) {
    for (const auto& name : service_tables)
      define(name, table(name));
    define("user", user_);
    define("cluster", quoted(""));
    define("search_path", join(search_path_, identifier));
    define("own_schema", quoted(search_path_.front()));
    define("outbox_literal", quoted(table("tally_outbox").text()));
    define("our_tables", "array[" + join(service_tables, [&](const auto& name) {
                           return quoted(table(name).text());
                         }) + "]");
    define("has_columns_function", table("tally_has_columns"));
    define("partition_mark", quoted(partition_mark));
    define("cluster_function", table("tally_cluster") + "()");
    define("first_number_function", table("tally_first_number") + "()");
  }

  sql_fragment table(std::string_view name) const override {
    const auto dot = name.find('.');
    return dot == name.npos
               ? identifier(search_path_.front()) + "." + identifier(name)
               : identifier(name.substr(0, dot)) + "." + identifier(name.substr(dot + 1));
  }
  /// A trigger's text is read with the settings of the application's session, where
  /// `standard_conforming_strings` decides what a backslash means. In E'…' it is always an
  /// escape.
  sql_fragment quoted(std::string_view content) const override {
    if (content.find('\\') == content.npos) return text_literal(content);
    std::string escaped;
    for (const char c : content)
      escaped.append(c == '\\' ? 2 : 1, c);
    return "E" + text_literal(escaped);
  }
  std::string storable(std::string_view content) const override { return without_nul(content); }

  std::string restored(std::string_view json) const override {
    return with_nul(json, "\\u0000");
  }
  std::string restored_text(std::string_view content) const override {
    return with_nul(content, {"\0", 1});
  }

  sql_fragment row_json(const capture& source, const sql_fragment& row) const override {
    const auto value_of = [&](const local_column& column) {
      return output_of(row + "." + identifier(column.name));
    };
    return fill("row_as_json", {{"names", name_array(source)},
                                {"values", join(source.columns, value_of, ",\n      ")}});
  }
  /// Not every type has an order, but its text has. Numbers, UUIDs and texts are sorted without
  /// a conversion, so that an index can serve the query.
  sql_fragment sort_key(const local_column& column, const sql_fragment& row) const override {
    const auto value = row + "." + identifier(column.name);
    const auto& type = column.base_type.text();
    if (column.kind == column_kind::number || type == "uuid") return value;
    const bool is_text = type == "text" || type.starts_with("character varying");
    return (is_text ? value : "concat(" + value + ")") + " collate \"C\"";
  }
  sql_fragment tagged_value(const local_column& column) const override {
    const bool is_integer =
        column.type == "integer" || column.type == "bigint" || column.type == "smallint";
    return text_literal(is_integer ? "n" : "t") + " || " + output_of(identifier(column.name));
  }

  result<void> load(database::session& session, const sql_fragment& into,
                    std::span<const cell_row> rows) const override {
    constexpr std::size_t min_copied_rows = 20; // COPY takes a second round trip
    if (rows.size() < min_copied_rows) return insert(session, into, rows);
    std::string lines;
    for (const auto& row : rows) {
      for (const auto& content : row)
        append_copied(lines, content);
      // Replaces the tab after the last value.
      lines.back() = '\n';
    }
    return session.copy("copy " + into + " from stdin", lines);
  }

  sql_fragment has_number(std::span<const std::uint64_t> numbers) const override {
    const auto [first, last] = std::ranges::minmax(numbers);
    // No number occurs twice, so they have a gap exactly if their range is larger than their
    // count.
    if (last - first >= numbers.size()) return "number = any(" + number_array(numbers) + ")";
    return "number between " + sql_number(first) + " and " + sql_number(last);
  }

  /// R5.1: IN would look its operator up in the search path. The array is one parameter.
  sql_fragment is_any_of(const local_column& column, const cell_row& values) const override {
    return identifier(column.name) + " " + column.equals + " any ("
           + bound_array(values, std::identity()) + ")";
  }

  /// Arrays cannot be nested, and unnest would take a composite value apart.
  bool fits_in_array(const local_column& column) const override {
    return column.kind != column_kind::other;
  }
  sql_fragment rows_as_table(const local_table& of_table,
                             std::span<const local_column* const> columns,
                             std::span<const cell_row> rows) const override {
    std::vector<sql_fragment> arrays;
    for (std::size_t i = 0; i < columns.size(); ++i) {
      const auto cell_of = [i](const cell_row& row) -> auto& { return row[i]; };
      arrays.push_back(fill("array_of_column", {{"array", bound_array(rows, cell_of)},
                                                {"table", of_table.sql_name},
                                                {"column", identifier(columns[i]->name)}}));
    }
    const auto name_of_column = [](const auto* column) { return identifier(column->name); };
    return fill("arrays_as_table", {{"arrays", join(arrays, std::identity())},
                                    {"columns", join(columns, name_of_column)}});
  }

  /// An upsert takes three times as long. A join with the values would depend on statistics,
  /// which are out of date for a queue. So one UPDATE gets an array for each column, in the
  /// order of the numbers, and `width_bucket` finds the position of each entry by a binary
  /// search.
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
      auto sql = "update " + table("tally_outbox") + " set ";
      for (std::size_t i = 1; i < columns.size(); ++i)
        sql += (i > 1 ? ", " : sql_fragment()) + identifier(columns[i]) + " = "
               + cell_at(part, i, place);
      sql += " where " + has_number(numbers);
      TALLYMESH_CHECK(session.execute(sql));
    }
    return {};
  }

  result<local_table> describe(database::session& session, const std::string& name,
                               lookup scope) const override {
    local_table found{name, table(name)};
    const auto dot = name.find('.');
    auto schemas = search_path_;
    if (dot != name.npos)
      schemas.assign(1, name.substr(0, dot));
    else if (scope == lookup::own_schema)
      schemas.assign(1, search_path_.front());
    TALLYMESH_TRY(
        const auto tables,
        rows_of(session,
                fill("describe_table",
                     {{"table_name", quoted(dot == name.npos ? name : name.substr(dot + 1))},
                      {"schemas", text_array(schemas)},
                      {"mark", quoted(derived_name(name))}})));
    const auto oid = tables.empty() ? 0 : tables.front().number("oid");
    TALLYMESH_CHECK(describe_triggers(session, oid, found));
    if (tables.empty() && dot != name.npos) {
      TALLYMESH_TRY(
          const auto existing,
          rows_of(session, fill("has_schema", {{"schema", quoted(schemas.front())}})));
      if (existing.empty()) found.missing_schema = identifier(schemas.front());
    }
    if (tables.empty()) return found;
    describe_table(tables.front(), found);
    TALLYMESH_TRY(found.foreign_functions,
                  first_column_of(session, fill("foreign_functions", {{"oid", oid}})));
    TALLYMESH_CHECK(describe_columns(session, oid, found));
    TALLYMESH_CHECK(describe_indexes(session, oid, found));
    return found;
  }

  /// A table has its schema in its name, unless the search path finds it.
  result<std::vector<std::string>> tables(database::session& session) const override {
    TALLYMESH_TRY(
        const auto rows,
        rows_of(session, fill("list_tables", {{"schemas", text_array(search_path_)}})));
    std::vector<std::string> names;
    for (const auto& row : rows) {
      const auto &schema = row["nspname"], &name = row["relname"];
      const bool is_found = std::ranges::count(search_path_, schema) > 0
                            && name.find('.') == name.npos
                            && std::ranges::count(names, name) == 0;
      names.push_back(is_found ? name : schema + "." + name);
    }
    return names;
  }

  result<key_generator> generator_of(database::session& session,
                                     const local_column& column) const override {
    TALLYMESH_TRY(
        const auto rows,
        rows_of(session, fill("describe_sequence",
                              {{"sequence_literal", quoted(column.sequence.text())}})));
    const auto& row = rows.at(0);
    key_generator generator{.increment = std::stoll(row["increment"]),
                            .may_move = row.is_true("may_move"),
                            .may_alter = row.is_true("is_owned")};
    if (!row["last_value"].empty()) generator.position = std::stoll(row["last_value"]);
    return generator;
  }

  result<std::vector<foreign_key>> foreign_keys(database::session& session) const override {
    TALLYMESH_TRY(const auto rows, rows_of(session, fill("foreign_keys")));
    std::vector<foreign_key> keys;
    for (const auto& row : rows) {
      if (row.number("place") == 1)
        keys.push_back({.name = row["name"],
                        .child = trusted_sql(row["child"]),
                        .parent = trusted_sql(row["parent"]),
                        .child_table = trusted_sql(row["child_table"]),
                        .parent_table = trusted_sql(row["parent_table"]),
                        .child_name = row["child_name"],
                        .on_delete = action_with_code(row["on_delete"]),
                        .on_update = action_with_code(row["on_update"]),
                        .is_deferrable = row.is_true("is_deferrable"),
                        .matches_full = row.is_true("matches_full"),
                        .read_child_grant = trusted_sql(row["read_child_grant"]),
                        .read_parent_grant = trusted_sql(row["read_parent_grant"]),
                        .lock_parent_grant = trusted_sql(row["lock_parent_grant"])});
      keys.back().parts.push_back({row["child_column"], row["parent_column"],
                                   trusted_sql(row["equals"]), row.is_true("is_cleared")});
    }
    return keys;
  }

  result<session_rights> rights(database::session& session) const override {
    TALLYMESH_TRY(const auto users, rows_of(session, fill("describe_user")));
    // We find out whether we may act as a replica by trying it.
    const auto replica = session.execute("begin; " + fill("act_as_replica"));
    TALLYMESH_CHECK(session.execute("rollback"));
    if (!replica && replica.error().code != errc::forbidden) return replica.error();
    const auto& user = users.at(0);
    return session_rights{
        .may_act_as_replica = replica.has_value(),
        .is_superuser = user.is_true("is_superuser"),
        .replica_grant = user.number("version") >= 15 ? fill("grant_replica_role") : "",
        .untested_server = note_if_untested("PostgreSQL", user["version"], {"15", "17", "18"})};
  }

  result<database_identity> identity(database::session& session) const override {
    TALLYMESH_TRY(const auto servers, rows_of(session, fill("describe_server")));
    const auto cluster = first_column_of(session, fill("cluster_identifier"));
    if (!cluster && cluster.error().code != errc::forbidden) return cluster.error();
    return database_identity{servers.at(0)["name"] + "." + search_path_.front(),
                             cluster ? cluster->at(0) : "", servers.at(0)["location"]};
  }

  result<log_catalog> describe_log(database::session& session, const std::string& slot,
                                   const std::vector<sql_fragment>& tables) const override {
    const auto names = join(tables, [&](const auto& name) { return quoted(name.text()); });
    const sql_arguments arguments{{"slot", quoted(slot)},
                                  {"names", "array[" + names + "]::text[]"}};
    TALLYMESH_TRY(const auto servers, rows_of(session, fill("describe_log", arguments)));
    const auto& server = servers.at(0);
    log_catalog log{.wal_level = server["wal_level"],
                    .encoding = server["encoding"],
                    .is_standby = server.is_true("is_standby"),
                    .is_unlimited = server.is_true("is_unlimited"),
                    .would_be_synchronous = server.is_true("would_be_synchronous"),
                    .has_room = server.is_true("has_room"),
                    .has_messages = server.is_true("has_messages"),
                    .publishes_generated_columns =
                        server.is_true("publishes_generated_columns"),
                    .may_replicate = server.is_true("may_replicate"),
                    .may_create = server.is_true("may_create")};
    TALLYMESH_TRY(const auto parts, rows_of(session, fill("replica_identities", arguments)));
    for (const auto& part : parts) {
      auto& table = log.tables[trusted_sql(part["sql_name"])];
      table.oid = static_cast<std::uint32_t>(part.number("oid"));
      table.may_publish = part.is_true("may_publish");
      table.is_logged = table.is_logged && part.is_true("is_logged");
      table.has_virtual_identity |=
          part.is_true("is_full") && part.is_true("has_virtual_column");
      if (!part.is_true("is_full")) table.identities.push_back(quoted_texts(part["columns"]));
    }
    TALLYMESH_TRY(const auto publications,
                  rows_of(session, fill("describe_publications", arguments)));
    for (const auto& row : publications)
      log.publications[row["name"]] = {row["version"], row.is_true("may_alter"),
                                       row.is_true("is_intact")};
    TALLYMESH_TRY(const auto members, rows_of(session, fill("published_tables", arguments)));
    for (const auto& row : members) {
      if (!log.publications.contains(row["name"])) continue; // it was created just now
      auto& publication = log.publications[row["name"]];
      publication.tables[trusted_sql(row["sql_name"])] = row["version"];
      publication.is_intact = publication.is_intact && row.is_true("is_whole");
    }
    return log;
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
      return {{}, "numeric(19," + sql_number(field.scale) + ")", column_kind::number};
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
              "numeric(" + sql_number(field.max) + "," + sql_number(field.scale) + ")",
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

  sql_fragment definition(const local_column& column) const override {
    return identifier(column.name) + " "
           + (column.type == "text" ? fill("key_text") : column.type);
  }

  serial_plan plan_serial(const local_column& column, serial_range range) const override {
    const auto& [increment, position, may_move, may_alter] = column.generator;
    const auto offset = range.offset % range.step;
    const sql_arguments arguments{{"sequence", column.sequence},
                                  {"sequence_literal", quoted(column.sequence.text())},
                                  {"step", sql_number(range.step)},
                                  {"offset", sql_number(offset)}};
    serial_plan plan{.grant = may_move ? "" : fill("grant_on_sequence", arguments)};
    if (range.step == 1
        || (increment == range.step && position && *position % range.step == offset))
      return plan;
    if (increment != 1 && increment != range.step)
      plan.failed_precondition = advised_text{
          advice::sequence_increment,
          "its sequence has the increment " + std::to_string(increment)
              + ", on which the application may rely. If it does not, run: alter sequence "
              + column.sequence.text() + " increment by " + std::to_string(range.step)};
    plan.needs_administrator = !may_alter;
    plan.set_up = script("move_sequence_into_range", arguments);
    return plan;
  }

  sql_fragment drop_index(const local_table& on_table, const std::string& name) const override {
    const auto dot = on_table.name.find('.');
    return "drop index "
           + table(dot == name.npos ? name : on_table.name.substr(0, dot + 1) + name);
  }

  statements before_service_tables() const override {
    return script("create_numbering",
                  {{"cluster_body", quoted(fill("cluster_body").text())},
                   {"first_number_body", quoted(fill("first_number_body").text())}});
  }
  statements after_service_tables() const override {
    auto all =
        script("create_column_check", {{"body", quoted(fill("column_check_body").text())}});
    append(all, {block("set_readers", {}), block("record_numbering", {})});
    return all;
  }
  statements record_numbering() const override { return {block("record_numbering", {})}; }
  statements limit_readers() const override { return {block("limit_readers", {})}; }

  std::vector<std::string> visible_effects() const override {
    return {"consumers of logical decoding that ask for messages get an empty one with the "
            "prefix \"tally\" for each captured row"};
  }

  trigger_set triggers(const capture& source) const override {
    const auto body = function_body(source), attributes = output_settings(source);
    // The owner of a partitioned table needs the right to run the function, because each new
    // partition gets the triggers. The name depends on the owner, so another owner leads to a
    // new function with a new grant.
    const auto partitioner = source.table.is_partitioned ? source.table.owner : "";
    const auto name = trigger_name(source.table.name, (body + attributes + partitioner).text());
    const auto function = table(name) + "()";

    trigger_set all{.create =
                        script("create_capture_function", {{"function", function},
                                                           {"output_settings", attributes},
                                                           {"body", quoted(body.text())}})};
    all.create.push_back(
        block("revoke_function", {{"function_literal", quoted(function.text())}}));
    if (!partitioner.empty())
      all.create.push_back(
          fill("allow_new_partitions", {{"function", function}, {"owner", partitioner}}));
    // Triggers fire in the order of their names, and one of the application may change the row
    // again. The prefix "0_" lets ours fire before it, so the entries have the order of the
    // changes.
    const auto add = [&](const char* suffix, const sql_fragment& event,
                         const sql_fragment& level) {
      append(all.create,
             script("create_capture_trigger",
                    {{"trigger", identifier("0_" + all.names.emplace_back(name + suffix))},
                     {"event", event},
                     {"table", source.table.sql_name},
                     {"level", level},
                     {"function", function}}));
    };
    add("", "after insert or update or delete", "row");
    add("_truncate", "before truncate", "statement");
    if (source.table.is_partitioned) add("_move", "before update", "row"); // R6.3
    return all;
  }

  statements replace_triggers(const local_table& present,
                              const trigger_set& required) const override {
    statements all;
    for (const auto& name : present.all_triggers)
      all.push_back(fill("drop_capture_function", {{"function", table(name) + "()"}}));
    append(all, required.create);
    return atomically(all);
  }

private:
  static sql_fragment number_array(std::span<const std::uint64_t> numbers) {
    return "'{" + join(numbers, [](auto number) { return sql_number(number); })
           + "}'::bigint[]";
  }

  static std::string array_element(std::string_view content) {
    std::string element = "\"";
    for (const char c : content) {
      if (c == '"' || c == '\\') element += '\\';
      element += c;
    }
    return element += '"';
  }

  /// An expression for a column of one of these rows. `place` counts them from 1.
  sql_fragment cell_at(std::span<const cell_row* const> rows, std::size_t column,
                       const sql_fragment& place) const {
    const auto& first = (*rows.front())[column];
    const auto is_same = [&](const cell_row* row) {
      return (*row)[column].type == first.type && (*row)[column].text == first.text;
    };
    if (std::ranges::all_of(rows, is_same)) return parameter(first);
    // As one parameter, since the server would parse and plan each of many.
    std::string elements;
    bool has_numbers = false;
    for (const auto* row : rows) {
      const auto& cell = (*row)[column];
      has_numbers = has_numbers || cell.type == database::cell_type::number;
      elements += elements.empty() ? '{' : ',';
      elements += cell.type == database::cell_type::null ? "NULL" : array_element(cell.text);
    }
    return "(" + text(elements + '}')
           + (has_numbers ? sql_fragment("::bigint[])[") : "::text[])[") + place + "]";
  }

  sql_fragment text_array(const std::vector<std::string>& texts) const {
    return "array[" + join(texts, [&](const auto& item) { return quoted(item); }) + "]";
  }

  sql_fragment name_array(const capture& source) const {
    return "array["
           + join(source.columns, [&](const auto& column) { return quoted(column.name); })
           + "]";
  }

  sql_fragment output_of(const sql_fragment& value) const {
    return fill("output_of_value", {{"value", value}});
  }

  /// The statement that runs a section in PL/pgSQL.
  sql_fragment block(std::string_view section, const sql_arguments& arguments) const {
    return fill("run_block", {{"body", quoted(fill(section, arguments).text())}});
  }

  sql_fragment function_body(const capture& source) const {
    const auto key = source.key();
    sql_arguments arguments{{"table_name", quoted(source.table.name)},
                            {"table_literal", quoted(source.table.sql_name.text())},
                            {"target", quoted(source.target)},
                            {"oid", "tg_relid"},
                            {"only", source.table.is_partitioned ? sql_fragment() : "only "},
                            {"names", name_array(source)},
                            {"key_names", name_array(key)},
                            {"row", row_json(source, "tally_row")},
                            {"new_json", row_json(source, "new")},
                            {"old_json", row_json(source, "old")},
                            {"new_key", row_json(key, "new")},
                            {"old_key", row_json(key, "old")}};
    arguments.emplace_back("capture_truncated",
                           quoted(fill("capture_truncated", arguments).text()));
    // An empty argument hides the section of that name.
    if (!source.omits_long_values) arguments.emplace_back("omit_long_values", "");
    if (!source.table.is_partitioned)
      for (const auto* section :
           {"check_partition", "note_partition", "pair_moves", "note_move"})
        arguments.emplace_back(section, "");
    return fill("capture_body", arguments);
  }

  void describe_table(const text_row& row, local_table& table) const {
    table.sql_name = trusted_sql(row["sql_name"]);
    table.is_foreign = row.is_true("is_foreign");
    table.read_grant = trusted_sql(row["read_grant"]);
    table.write_grant = trusted_sql(row["write_grant"]);
    table.is_partitioned = row.is_true("is_partitioned");
    table.has_mark = row.is_true("has_mark");
    table.owner = trusted_sql(row["owner"]);
    table.comment = row["comment"];
    if (row.is_true("is_view_or_parent"))
      table.failed_precondition = advised_text{
          advice::view_or_parent,
          "it is a view, or other tables inherit from it; capture the tables themselves"};
    if (row.is_true("has_row_security"))
      table.failed_precondition = advised_text{
          advice::row_security, "row-level security could hide rows from this user; an "
                                "administrator can run: alter role "
                                    + user_.text() + " bypassrls"};
  }

  /// The SQL name of the sequence that numbers a column, or empty. `column` is a row of
  /// describe_columns. The catalog does not link a default such as nextval('name'::text) to its
  /// sequence, so we then look the name up.
  result<sql_fragment> sequence_in(database::session& session, const text_row& column) const {
    const auto names = quoted_texts(column["default_sql"]);
    if (!column["sequence"].empty() || !column["default_sql"].starts_with("nextval(")
        || names.size() != 1)
      return trusted_sql(column["sequence"]);
    TALLYMESH_TRY(const auto found,
                  first_column_of(
                      session, fill("find_sequence", {{"name", quoted(names.front())},
                                                      {"schemas", text_array(search_path_)}})));
    return found.empty() ? "" : trusted_sql(found.front());
  }

  result<void> describe_columns(database::session& session, std::uint64_t oid,
                                local_table& table) const {
    TALLYMESH_TRY(const auto rows, rows_of(session, fill("describe_columns", {{"oid", oid}})));
    for (const auto& row : rows) {
      const auto kind = kind_in_postgresql(row["type_name"], row["category"]);
      TALLYMESH_TRY(const auto sequence, sequence_in(session, row));
      table.columns.push_back(
          {.name = row["name"],
           .type = trusted_sql(row["type"]),
           .kind = kind,
           .comment = row["comment"],
           .is_generated = row.is_true("is_generated"),
           .is_in_view = row.is_true("is_in_view"),
           .is_nullable = row.is_true("is_nullable"),
           .is_unique = row.is_true("is_unique"),
           .equals = row["equals"].empty() ? catalog_equals : trusted_sql(row["equals"]),
           .position = row["version"],
           .base_type = trusted_sql(row["base_type"]),
           .choices = quoted_texts(row["choices"]),
           .default_sql = trusted_sql(row["default_sql"]),
           .is_serial = !sequence.empty() && kind == column_kind::number,
           .sequence = sequence,
           .identity = row["column_id"],
           .is_always_numbered = row.is_true("is_always_numbered")});
      // `definition` must change when a column could have taken the name of another one unseen
      // (R3.1). Within one table, the ids of the columns show that. So it only has to identify
      // the table. An id is "CLUSTER TABLE COLUMN", and we leave out its last word.
      table.definition = row["column_id"].substr(0, row["column_id"].rfind(' ') + 1);
      TALLYMESH_CHECK(check_money(session, table.columns.back()));
    }
    return {};
  }

  /// A value of the type money is an integer, and the locale of each session decides where its
  /// decimal point is. We read and write it in the locale C, which has two decimals. In a
  /// database with yen, 1,234 would then become 12.34, so such a column cannot be shared.
  result<void> check_money(database::session& session, local_column& column) const {
    if (column.base_type != "money" && column.base_type != "money[]") return {};
    TALLYMESH_TRY(const auto rows, rows_of(session, fill("describe_money")));
    if (const auto& money = rows.at(0); money.number("decimals") != 2)
      column.failed_precondition =
          advised_text{advice::money_decimals,
                       "has " + money["decimals"] + " decimals in the locale " + money["locale"]
                           + ", but would be shared with 2; change its type to numeric"};
    return {};
  }

  result<void> describe_indexes(database::session& session, std::uint64_t oid,
                                local_table& table) const {
    TALLYMESH_TRY(const auto rows, rows_of(session, fill("describe_indexes", {{"oid", oid}})));
    for (const auto& row : rows) {
      const auto &name = row["name"], &column = row["column_name"];
      const bool is_first = row.number("place") == 1, is_unique = row.is_true("is_unique"),
                 is_deferrable = row.is_true("is_deferrable");
      if (is_first && name.starts_with("tally_")) table.indexes.push_back(name);
      if (row.is_true("is_primary")) table.key.push_back(column);
      if (is_first)
        table.all_indexes.push_back(
            {name, {}, is_unique && !is_deferrable, row.is_true("is_plain")});
      table.all_indexes.back().columns.push_back(column);
      if (is_unique) {
        if (is_first) table.unique_keys.emplace_back();
        table.unique_keys.back().push_back(column);
      }
      if (!is_deferrable) continue;
      if (is_first)
        table.deferred_constraints.push_back({name, {}, {}, trusted_sql(row["predicate"])});
      auto& constraint = table.deferred_constraints.back();
      const auto alias = "tally_" + sql_number(row.number("place")),
                 expression = trusted_sql(row["expression"]);
      if (!is_first) {
        constraint.values += ", ";
        constraint.conflict += " and ";
      }
      constraint.values += expression + " as " + alias;
      constraint.conflict +=
          "(" + expression + ") " + trusted_sql(row["conflicts"]) + " written." + alias;
    }
    return {};
  }

  result<void> describe_triggers(database::session& session, std::uint64_t oid,
                                 local_table& table) const {
    TALLYMESH_TRY(
        const auto rows,
        rows_of(session, fill("describe_triggers",
                              {{"oid", oid}, {"mark", quoted(derived_name(table.name))}})));
    std::map<std::string, bool> is_enabled; // in all partitions
    for (const auto& row : rows) {
      // `enabled` is pg_trigger.tgenabled: D(isabled), O (only at the origin), R(eplica) or
      // A(lways).
      const auto &kind = row["kind"], &name = row["name"], &enabled = row["enabled"];
      if (kind == "application" && enabled != "D"
          && name.starts_with(write_guard_name(table.name)))
        table.write_guards.push_back(name);
      else if (kind == "application" && enabled != "D")
        table.application_triggers.push_back({name, enabled != "O"});
      if (kind == "application") continue;
      table.fingerprint += name + enabled + " " + row["version"] + " ";
      if (kind == "part") table.parts.push_back(name);
      if (kind == "function") table.all_triggers.push_back(name);
      if (kind == "ours") {
        constexpr std::string_view prefix = "0_"; // see `triggers`
        auto& is_always_enabled =
            is_enabled.try_emplace(name.substr(prefix.size()), true).first->second;
        if (enabled != "A") is_always_enabled = false;
      }
    }
    for (const auto& [name, captures] : is_enabled)
      if (captures) table.triggers.push_back(name);
    return {};
  }

  /// The text of a value depends on settings of the application's session, so the capture
  /// function sets its own. Each one costs time in every call, so it gets only those that its
  /// columns need.
  static sql_fragment output_settings(const capture& source) {
    const auto has = [&](column_kind kind) {
      return std::ranges::any_of(source.columns, [&](const auto& column) {
        return column.kind == kind || column.kind == column_kind::other; // it can contain any
      });
    };
    sql_fragment all;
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

  /// One parameter with a cell of each item.
  static sql_fragment bound_array(const auto& items, const auto& cell_of) {
    using database::cell_type;
    std::string array;
    for (const auto& item : items) {
      const database::cell& value = cell_of(item);
      array += array.empty() ? '{' : ',';
      if (value.type == cell_type::null) {
        array += "NULL";
        continue;
      }
      array += value.type == cell_type::bytes ? "\"\\\\x" : "\"";
      for (const char c :
           value.type == cell_type::untyped ? value.text : without_nul(value.text)) {
        if (c == '"' || c == '\\') array += '\\';
        array += c;
      }
      array += '"';
    }
    return database::bound_text(array += '}');
  }

  /// Appends a value in the text format of COPY, and a tab.
  static void append_copied(std::string& line, const database::cell& value) {
    if (value.type == database::cell_type::null) line += "\\N";
    if (value.type == database::cell_type::bytes) line += "\\\\x";
    for (const char c : without_nul(value.text)) {
      if (c == '\\')
        line += "\\\\";
      else if (c == '\t')
        line += "\\t";
      else if (c == '\n')
        line += "\\n";
      else if (c == '\r')
        line += "\\r";
      else
        line += c;
    }
    line += '\t';
  }

  const std::vector<std::string> search_path_;
  const sql_fragment user_;
};

} // namespace

std::unique_ptr<dialect> postgresql_dialect(std::vector<std::string> search_path,
                                            const std::string& user) {
  return std::make_unique<postgresql_sql>(std::move(search_path), user);
}

result<std::unique_ptr<dialect>> postgresql_dialect(database::session& session) {
  const sql_library sql("postgresql");
  TALLYMESH_TRY(const auto schemas, rows_of(session, sql.fill("user_schemas")));
  if (schemas.empty())
    return make_error(errc::bad_config,
                      "the user's search_path has no schema that exists; create one for it");
  TALLYMESH_CHECK(session.execute(sql.fill("use_own_search_path")));
  TALLYMESH_TRY(const auto homes, first_column_of(session, sql.fill("schemas_with_state")));
  std::vector<std::string> path;
  for (const auto& row : schemas)
    path.push_back(row["schema_name"]);
  // Our tables are in the first schema of `path`. If another schema has got in front of the one
  // that has them, we would no longer find them. So that one moves to the front.
  const auto home = std::ranges::find_first_of(path, homes);
  if (home != path.end()) std::rotate(path.begin(), home, home + 1);
  auto opened = postgresql_dialect(std::move(path), schemas.front()["user_name"]);
  const auto cluster = first_column_of(session, sql.fill("cluster_identifier"));
  if (!cluster && cluster.error().code != errc::forbidden) return cluster.error();
  if (cluster) opened->define("cluster", opened->quoted(cluster->at(0)));
  const auto& encoding = schemas.front()["encoding"];
  opened->has_narrow_encoding = encoding != "UTF8";
  // Each text in LATIN1 can be converted to UTF-8. In other encodings, one that cannot would
  // fail a whole query, so a function must mark it.
  if (encoding == "UTF8" || encoding == "LATIN1") return opened;
  if (const auto created = session.execute(sql.fill("create_readable_function")); !created)
    return make_error(errc::bad_config,
                      created.error().context
                          + "; a database that is not in UTF8 needs a temporary function, so "
                            "grant TEMPORARY on it to this user");
  opened->define("readable", "pg_temp.tally_readable");
  return opened;
}

} // namespace tallymesh::tally::sync
