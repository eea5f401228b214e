#include "tools/sync/dialects/dialect.hpp"

#include <algorithm>
#include <bit>

namespace tallymesh::tally::sync {

std::string derived_digits(std::string_view content) {
  return hash(digest_kind::record, as_bytes(content)).short_hex();
}

std::string derived_name(std::string_view content) {
  return "tally_" + derived_digits(content);
}

std::string write_guard_name(const std::string& table) {
  return "tally_read_only_" + derived_digits(table);
}

bool is_derived_name(std::string_view name) {
  constexpr std::string_view prefix = "tally_";
  return name.starts_with(prefix)
         && std::min(name.find_first_not_of("0123456789abcdef", prefix.size()), name.size())
                == derived_name("").size();
}

std::string trigger_name(const std::string& table, std::string_view definition) {
  return derived_name(table) + "_" + derived_digits(definition);
}

foreign_key::action action_named(std::string_view rule) {
  using enum foreign_key::action;
  if (rule == "CASCADE") return cascade;
  if (rule == "SET NULL") return set_null;
  if (rule == "SET DEFAULT") return other;
  return none;
}

const local_column* local_table::find(std::string_view column) const {
  const auto found = std::ranges::find(columns, column, &local_column::name);
  return found == columns.end() ? nullptr : &*found;
}

bool local_table::is_unique_by(const std::vector<std::string>& names) const {
  const auto is_named = [&](const auto& part) { return std::ranges::count(names, part) > 0; };
  return std::ranges::any_of(unique_keys, [&](const auto& key_parts) {
    return std::ranges::all_of(key_parts, is_named);
  });
}

result<std::unique_ptr<dialect>> dialect::open(database::session& session) {
  const auto kind = session.kind();
  if (kind == database::product::postgresql) return postgresql_dialect(session);
  if (kind == database::product::sqlite) return sqlite_dialect();
  return mysql_dialect(session);
}

std::string note_if_untested(const std::string& product, const std::string& version,
                             const std::vector<std::string>& tested) {
  if (std::ranges::count(tested, version) > 0) return {};
  return "this release was not tested with " + product + " " + version + ", only with "
         + join(tested, std::identity(), " and ")
         + "; try it with `verify` before you rely on it";
}

dialect::dialect(std::string_view folder, database_traits properties)
    : sql_library(folder), traits(properties) {
  for (const auto& name : service_tables)
    define(name, bare_identifier(name));
}

result<std::vector<std::string>> dialect::tables(database::session& session) const {
  return first_column_of(session, fill("list_tables"));
}

statements dialect::atomically(const statements& work) const {
  if (traits.commits_definitions) return work;
  auto all = script("begin");
  append(all, work);
  all.push_back("commit");
  return all;
}

sql_fragment dialect::table(std::string_view name) const { return identifier(name); }
sql_fragment dialect::quoted(std::string_view content) const { return text_literal(content); }

std::string dialect::portable(std::string_view content) const {
  if (!has_narrow_encoding) return valid_utf8(content);
  std::string ascii;
  const auto escape = [&](std::uint32_t code_unit) {
    ascii += "\\u"
             + to_hex(bytes{static_cast<std::uint8_t>(code_unit >> 8),
                            static_cast<std::uint8_t>(code_unit)});
  };
  std::uint32_t code = 0;
  int missing_bytes = 0;
  for (const unsigned char byte : valid_utf8(content)) {
    if (byte < 0x80) {
      ascii += static_cast<char>(byte);
    } else if (missing_bytes == 0) {
      // In UTF-8, the first byte has one leading 1 for each byte of the character.
      missing_bytes = std::countl_one(byte) - 1;
      code = byte & (0x3fu >> missing_bytes);
    } else {
      code = code << 6 | (byte & 0x3fu);
      --missing_bytes;
      if (missing_bytes > 0) continue;
      // A character above U+FFFF is written as a surrogate pair of UTF-16.
      if (code > 0xffff) escape(0xd800 + ((code - 0x10000) >> 10));
      escape(code > 0xffff ? 0xdc00 + (code & 0x3ff) : code);
    }
  }
  return ascii;
}

sql_fragment dialect::index_part(const local_column& column) const {
  return identifier(column.name);
}

bool dialect::is_safe_in_script(std::string_view name) const {
  return std::ranges::none_of(name, [](unsigned char byte) { return byte < 0x20; });
}

statements dialect::for_application(const statements& work) const {
  auto all = script("enter_application");
  append(all, work);
  append(all, script("leave_application"));
  return all;
}

sql_fragment dialect::with_literals(const sql_fragment& statement) const {
  return statement.with_placeholders([&](database::parameter value) {
    return value.is_bytes ? fill("bytes_literal",
                                 {{"digits", text_literal(to_hex(as_bytes(value.content)))}})
                          : quoted(value.content);
  });
}

sql_fragment dialect::parameter(const database::cell& value) const {
  switch (value.type) {
  case database::cell_type::null:
    return "null";
  case database::cell_type::number:
    return sql_number(value.text);
  case database::cell_type::boolean:
    return sql_boolean(value.text == "true");
  case database::cell_type::bytes:
    return database::bound_bytes(as_text(from_hex(value.text).value()));
  case database::cell_type::untyped:
    return database::bound_text(value.text);
  default:
    return text(value.text);
  }
}

sql_fragment dialect::on_duplicate(std::span<const std::string> key,
                                   std::span<const std::string> others) const {
  const auto start = " on conflict (" + join(key, identifier) + ") do ";
  if (others.empty()) return start + "nothing";
  return start + "update set " + join(others, [](const std::string& name) {
           return identifier(name) + " = excluded." + identifier(name);
         });
}

result<void> dialect::load(database::session& session, const sql_fragment& into,
                           std::span<const cell_row> rows) const {
  return insert(session, into, rows);
}

sql_fragment dialect::has_number(std::span<const std::uint64_t> numbers) const {
  return fill("has_numbers", {{"numbers", number_list(numbers)}});
}

sql_fragment dialect::is_any_of(const local_column& column, const cell_row& values) const {
  return identifier(column.name) + " in ("
         + join(values, [&](const database::cell& value) { return parameter(value); }) + ")";
}

result<void> dialect::update_entries(database::session& session,
                                     std::span<const std::string> columns,
                                     std::span<const cell_row> rows) const {
  return insert(session, table("tally_outbox") + " (" + join(columns, identifier) + ")", rows,
                on_duplicate(columns.first(1), columns.subspan(1)));
}

statements dialect::upsert(const sql_fragment& sql_name, std::span<const std::string> columns,
                           std::size_t key_columns, std::span<const cell_row> rows) const {
  return inserts(sql_name + " (" + join(columns, identifier) + ")", rows,
                 on_duplicate(columns.first(key_columns), columns.subspan(key_columns)));
}

statements dialect::inserts(const sql_fragment& into, std::span<const cell_row> rows,
                            const sql_fragment& ending) const {
  constexpr std::size_t usual_statement_bytes = 256 * 1024;
  statements all;
  while (!rows.empty()) {
    auto& sql = all.emplace_back("insert into " + into + " values ");
    for (;;) {
      sql += "(";
      for (const auto& cell : rows.front()) {
        if (&cell != rows.front().data()) sql += ", ";
        sql += parameter(cell);
      }
      sql += ")";
      rows = rows.subspan(1);
      if (rows.empty() || sql.size() + 1 >= usual_statement_bytes) break;
      sql += ",";
    }
    sql += ending;
  }
  return all;
}

result<void> dialect::insert(database::session& session, const sql_fragment& into,
                             std::span<const cell_row> rows, const sql_fragment& ending) const {
  for (const auto& statement : inserts(into, rows, ending)) {
    TALLYMESH_CHECK(session.execute(statement));
  }
  return {};
}

} // namespace tallymesh::tally::sync
