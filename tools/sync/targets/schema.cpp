#include "tools/sync/targets/schema.hpp"

#include "messages/base/ascii.hpp"
#include "tools/client/declaration.hpp"

namespace tallymesh::tally::sync {

namespace {

const std::vector<file_column> change_columns{
    {"_height", "bigint"},     {"_number", "bigint"},    {"_changed_at", "timestamp"},
    {"_changed_by", "string"}, {"_operation", "string"}, {"_identity", "string"},
    {"_change", "string"},     {"_omitted", "string"}};

std::string spark_type(const contracts::field& field) {
  using kind = contracts::field_kind;
  switch (field.kind) {
  case kind::int64:
    return "bigint";
  case kind::decimal:
    return "decimal(19," + std::to_string(field.scale) + ")";
  case kind::long_decimal:
    return "decimal(38," + std::to_string(field.scale) + ")";
  case kind::boolean:
    return "boolean";
  case kind::date:
    return "date";
  case kind::datetime:
    return "timestamp";
  case kind::local_datetime:
    return "timestamp_ntz";
  case kind::float32:
    return "float";
  case kind::float64:
    return "double";
  default:
    return "string";
  }
}

std::string duckdb_type(const std::string& type) {
  if (type == "timestamp") return "timestamptz";
  return type == "timestamp_ntz" ? "timestamp" : type;
}

/// The Hive connector has no time zones, and by default rounds times to milliseconds.
std::string trino_type(const std::string& type) {
  if (type == "string" || type.starts_with("timestamp")) return "varchar";
  return type == "float" ? "real" : type;
}

/// A field must not have the name of the partition column, in any case of its letters, because
/// engines ignore that. Such a field gets a leading underscore, which no other field has.
std::string file_column_name(const contracts::table& declared, const contracts::field& field) {
  return equals_ignoring_case(field.name, partition_column)
             ? "_" + usable_name(field.name, declared.fields)
             : usable_name(field.name, declared.fields);
}

/// Describes the rows for which a list of grantees gives its right to this account. Entries for
/// other accounts do not change the text.
std::string granted_rows(const std::vector<contracts::grantee>& list,
                         const contracts::actor& account) {
  if (covered(list, account)) return "all";
  std::set<std::string> rows;
  if (covers_author(list, account)) rows.insert("author");
  for (const auto& grantee : list)
    if (grantee.type == contracts::grantee::kind::party_in)
      for (const auto& owner : own_values(grantee, account))
        rows.insert(grantee.name + text::json_quoted(owner));
  return join(rows, std::identity());
}

/// A digest of what the account may read of the table. It must change with that, because old
/// lines then have too much or too little (F4). But each change costs a reload, so the rights
/// of others are left out.
std::string visibility_of(const contracts::table& declared, const client::session& session) {
  const auto account = client::principal_of(session);
  std::vector parts{granted_rows(declared.readers, account.actor())};
  const auto add_field = [&](const char* rule, auto number, const auto& readers) {
    if (const auto rows = granted_rows(readers, account.actor()); rows != "all")
      parts.push_back(rule + declared.fields[number].name + " " + rows);
  };
  for (const auto& [number, readers] : declared.hidden)
    add_field("hidden ", number, readers);
  for (const auto& [number, readers] : declared.encrypted)
    add_field("encrypted ", number,
              account.may_decrypt(declared) ? readers : std::vector<contracts::grantee>());
  for (const auto number : declared.key)
    parts.push_back("key " + declared.fields[number].name);
  return plain_sha256(as_bytes(join(parts, std::identity(), "\n"))).hex();
}

/// Spark escapes with a backslash, and the others with a second quote.
std::string sql_text(std::string_view text, char escape = '\'') {
  std::string literal = "'";
  for (const char c : text) {
    if (c == '\'' || c == escape) literal += escape;
    literal += c;
  }
  return literal + "'";
}

} // namespace

table_schema schema_of(contract_ptr contract, const std::string& table,
                       const client::session& session) {
  const auto account = client::principal_of(session);
  const auto* declared =
      contract ? contract->find_table(table.substr(table.find('.') + 1)) : nullptr;
  if (declared == nullptr || declared->is_dropped || !may_read_some(*declared, account))
    return {};
  table_schema schema{std::move(contract), declared, {}, {}, visibility_of(*declared, session)};
  for (const auto number : declared->key)
    schema.fields.push_back(&declared->fields[number]);
  for (const auto* field : receivable_fields(*declared, account))
    if (std::ranges::count(schema.fields, field) == 0) schema.fields.push_back(field);
  for (const auto* field : schema.fields)
    schema.columns.push_back({.name = file_column_name(*declared, *field),
                              .type = spark_type(*field),
                              .is_key = schema.columns.size() < declared->key.size()});
  schema.columns.insert(schema.columns.end(), change_columns.begin(), change_columns.end());
  return schema;
}

std::map<std::string, std::string> declarations_of(const std::vector<file_column>& columns,
                                                   const std::string& table,
                                                   const std::string& url) {
  auto view = table + "_changes";
  std::ranges::replace(view, '.', '_');
  const auto folder = url + (url.ends_with('/') ? "" : "/") + table;
  const bool is_bucket = url.starts_with("s3://");
  auto spark = "create or replace temporary view `" + view + "` (\n";
  auto trino = "create table \"" + view + "\" (\n";
  // DuckDB would take any folder NAME=VALUE of the path for a column, also in place of a field.
  // Without partitions, it reads the files of all days.
  const bool has_foreign_partition = url.find('=') != url.npos;
  auto duckdb = "create or replace view \"" + view + "\" as select *";
  if (has_foreign_partition)
    duckdb +=
        " exclude (_file),\n  cast(regexp_extract(_file, '=([^/]*)/[^/]*$', 1) as date) as "
        + partition_column;
  duckdb += " from read_json(\n  " + sql_text(folder + "/*/*.json.gz")
            + ",\n  format = 'newline_delimited', hive_partitioning = "
            + (has_foreign_partition ? "false, filename = '_file'" : "true")
            + ", columns = {\n";
  for (const auto& [name, type, is_key] : columns) {
    spark += "  `" + name + "` " + type + ",\n";
    trino += "  \"" + name + "\" " + trino_type(type) + ",\n";
    duckdb += "  '" + name + "': '" + duckdb_type(type) + "',\n";
  }
  spark += "  " + partition_column + " date\n) using json options (mode 'FAILFAST', path "
           + sql_text(is_bucket ? "s3a" + folder.substr(2) : "file://" + folder, '\\') + ");\n";
  trino += "  " + partition_column + " date\n) with (format = 'JSON', partitioned_by = array['"
           + partition_column + "'], external_location = "
           + sql_text(is_bucket ? folder : "file://" + folder) + ");\n";
  // DuckDB refuses a pattern that matches no file, so each table gets one empty data file. The
  // other engines skip it, because its name begins with "_".
  const std::string empty_gzip("\x1F\x8B\x08\0\0\0\0\0\0\x03\x03\0\0\0\0\0\0\0\0\0", 20);
  return {{"_spark.sql", spark},
          {"_trino.sql", trino},
          {"_duckdb.sql", duckdb + "});\n"},
          {partition_column + "=1970-01-01/_empty.json.gz", empty_gzip}};
}

std::string unreadable_problem(const std::string& table, const client::session& session) {
  return "there is no table " + table + " that " + session.account + " may read";
}

} // namespace tallymesh::tally::sync
