// Reads the rules and translations of a mapping from TOML.
#include "configs/mapping/field_rule.hpp"
#include "messages/text/csv.hpp"

namespace tallymesh::configs {

namespace {

/// A CSV file whose first two columns are the value and its meaning.
std::shared_ptr<const translation> translation_file(reading& state, const std::string& name,
                                                    const std::string& file, std::size_t line,
                                                    const file_source& read) {
  auto out = std::make_shared<translation>();
  const auto path = std::filesystem::path(state.file).parent_path() / file;
  const auto fill = [&]() -> result<void> {
    TALLYMESH_TRY(auto content, read(path));
    TALLYMESH_TRY(auto text,
                  text::text_stream::open(path, text::bytes_of(std::move(content)), ""));
    TALLYMESH_TRY(auto csv, text::csv_reader::open(std::move(text)));
    if (csv.columns().size() < 2)
      return make_error(errc::bad_config, path.string() + ": expected two columns");
    for (text::text_row row;;) {
      TALLYMESH_TRY(const bool more, csv.next(row));
      if (!more) return {};
      if (row.problem.empty()) {
        // `emplace` keeps an earlier entry. A value may be repeated only with the same meaning.
        const auto& first_meaning = out->emplace(row.cells[0], row.cells[1]).first->second;
        if (first_meaning != row.cells[1])
          row.problem = in_quotes(row.cells[0]) + " has another meaning in an earlier line";
      }
      if (!row.problem.empty())
        return make_error(errc::bad_config,
                          path.string() + ":" + std::to_string(row.line) + ": " + row.problem);
    }
  };
  if (const auto done = fill(); !done) state.fail(line, name, done.error().context);
  return out;
}

/// "0.01" is 2.
std::optional<std::size_t> decimals_of(std::string_view unit) {
  constexpr std::size_t max_decimals = 9;
  if (!unit.starts_with("0.") || !unit.ends_with('1') || unit.size() > max_decimals + 2
      || unit.find_first_not_of('0', 2) != unit.size() - 1)
    return std::nullopt;
  return unit.size() - 2;
}

void read_number_form(const section& rule, const std::string& unit, field_rule& out) {
  if (unit.empty()) return;
  if (const auto decimals = decimals_of(unit); decimals && out.as == reading_as::number)
    out.decimals = *decimals;
  else
    rule.fail("unit", "expected a unit such as \"0.01\", for a number only");
}

field_rule read_rule(reading& state, const std::string& name, const std::string& field,
                     const toml_value& node, const translations& tables) {
  field_rule out;
  out.field = field;
  if (const auto* column = std::get_if<std::string>(&node.data)) {
    out.column = *column;
    return out;
  }
  const auto* parts = std::get_if<toml_table>(&node.data);
  if (parts == nullptr) {
    state.fail(node.line, name, "expected the name of a column or element, or a table");
    return out;
  }
  section rule(state, *parts, name, node.line,
               {"from", "value", "as", "order", "zone", "decimal", "blank", "trim", "table",
                "values", "unit"});
  rule.text("from", out.column, presence::optional);
  rule.text("value", out.constant, presence::optional, 4096);
  if (rule.has("from") == rule.has("value"))
    rule.fail("from", "expected either `from`, a column or element, or `value`, a constant");
  rule.choice("as", out.as, presence::optional,
              {{"text", reading_as::text},
               {"number", reading_as::number},
               {"date", reading_as::date},
               {"datetime", reading_as::datetime},
               {"local_datetime", reading_as::local_datetime}});
  rule.choice("order", out.order, presence::optional,
              {{"ymd", day_order::ymd}, {"dmy", day_order::dmy}, {"mdy", day_order::mdy}});
  rule.choice("decimal", out.decimal_comma, presence::optional, {{".", false}, {",", true}});
  rule.choice("blank", out.blank, presence::optional,
              {{"missing", blank_as::missing}, {"empty", blank_as::empty}});
  read_zone(rule, out.zone);
  if (rule.has("zone") && out.as != reading_as::datetime)
    rule.fail("zone", R"(is only for as = "datetime")");
  std::string table, unit;
  rule.text("unit", unit, presence::optional);
  read_number_form(rule, unit, out);
  rule.text("table", table, presence::optional);
  for (const auto& [key, content] : *parts) {
    if (key == "values")
      out.values = std::make_shared<translation>(read_texts(state, name + ".values", content));
    if (key != "trim") continue;
    if (const auto* flag = std::get_if<bool>(&content.data))
      out.trim = *flag;
    else
      rule.fail("trim", "expected true or false");
  }
  if (table.empty()) return out;
  if (const auto found = tables.find(table); found != tables.end() && !out.values)
    out.values = found->second;
  else
    rule.fail("table", "expected the name of a table in [tables], and no `values` beside it");
  return out;
}

} // namespace

void read_zone(section& settings, std::string& out) {
  settings.text("zone", out, presence::optional, 64);
  if (settings.has("zone") && !is_time_zone(out))
    settings.fail("zone", "is " + in_quotes(out)
                              + R"(, expected a name such as "Asia/Shanghai" (of the package )"
                                R"(tzdata), or an offset from UTC such as "+08:00")");
}

translation read_texts(reading& state, const std::string& name, const toml_value& node) {
  translation out;
  const auto* pairs = std::get_if<toml_table>(&node.data);
  if (pairs == nullptr) {
    state.fail(node.line, name, "expected a table such as { \"01\" = \"voice\" }");
    return out;
  }
  for (const auto& [key, meaning] : *pairs)
    if (const auto* text = std::get_if<std::string>(&meaning.data))
      out.emplace(key, *text);
    else
      state.fail(meaning.line, name + "." + key, "expected text");
  return out;
}

translations read_translations(reading& state, const toml_value& node,
                               const file_source& read) {
  translations out;
  const auto* tables = std::get_if<toml_table>(&node.data);
  if (tables == nullptr) {
    state.fail(node.line, "tables", "expected a table [tables]");
    return out;
  }
  for (const auto& [name, content] : *tables)
    if (const auto* file = std::get_if<std::string>(&content.data))
      out[name] = translation_file(state, "tables." + name, *file, content.line, read);
    else
      out[name] = std::make_shared<translation>(read_texts(state, "tables." + name, content));
  return out;
}

std::vector<field_rule> read_rules(reading& state, const std::string& name,
                                   const toml_value& node, const translations& tables) {
  std::vector<field_rule> out;
  const auto* fields = std::get_if<toml_table>(&node.data);
  if (fields == nullptr) {
    state.fail(node.line, name, "expected a table with a line per field");
    return out;
  }
  for (const auto& [field, rule_node] : *fields)
    out.push_back(read_rule(state, name + "." + field, field, rule_node, tables));
  return out;
}

} // namespace tallymesh::configs
