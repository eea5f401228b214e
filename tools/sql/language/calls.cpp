// The functions that a query can call, CAST and EXTRACT.
#include "messages/base/ascii.hpp"
#include "tools/sql/language/translator.hpp"

namespace tallymesh::tally::sql {

namespace {

/// SQLite's own functions do not know the values of datum.hpp. So their arguments and results
/// are converted, unless they only pass them on or compare them.
struct signature {
  std::string_view name;
  std::size_t min_arguments;
  /// A letter for each argument: c for a condition, d for a date or time, i for an integer and
  /// t for a text of SQLite, and v for one of our values. With "..." the last one can be
  /// repeated.
  std::string_view arguments;
  std::string_view result_conversion = {};
};

constexpr signature signatures[] = {
    {"abs", 1, "v"},
    {"avg", 1, "v"},
    {"ceil", 1, "v"},
    {"coalesce", 2, "v..."},
    {"count", 0, "v", "as_integer"},
    {"date", 1, "dv..."},
    {"datetime", 1, "dv..."},
    {"dense_rank", 0, "", "as_integer"},
    {"first_value", 1, "v"},
    {"floor", 1, "v"},
    {"group_concat", 1, "tt"},
    {"ifnull", 2, "vv"},
    {"iif", 3, "cvv"},
    {"instr", 2, "tt", "as_integer"},
    {"lag", 1, "viv"},
    {"last_value", 1, "v"},
    {"lead", 1, "viv"},
    {"length", 1, "t", "as_integer"},
    {"lower", 1, "t"},
    {"ltrim", 1, "tt"},
    {"max", 1, "v..."},
    {"min", 1, "v..."},
    {"nth_value", 2, "vi"},
    {"ntile", 1, "i", "as_integer"},
    {"nullif", 2, "vv"},
    {"rank", 0, "", "as_integer"},
    {"replace", 3, "ttt"},
    {"round", 1, "vv"},
    {"row_number", 0, "", "as_integer"},
    {"rtrim", 1, "tt"},
    {"sign", 1, "v"},
    {"strftime", 2, "vdv..."},
    {"substr", 2, "tii"},
    {"sum", 1, "v"},
    {"time", 1, "dv..."},
    {"trim", 1, "tt"},
    {"trunc", 1, "vv"},
    {"unixepoch", 1, "d"},
    {"upper", 1, "t"},
    {"without_currency", 1, "v"},
};

const signature& signature_of(const std::string& name) {
  const auto* found = std::ranges::find(signatures, name, &signature::name);
  if (found != std::end(signatures)) return *found;
  throw syntax_error{"there is no function " + name
                     + "; .help lists the functions, and none uses floating point"};
}

[[noreturn]] void fail_argument_count(const signature& function) {
  throw syntax_error{"wrong number of arguments to function " + std::string(function.name)};
}

std::string converted_argument(const signature& function, std::size_t position,
                               const expression& argument) {
  const auto letters = function.arguments.substr(0, function.arguments.find('.'));
  const bool is_variadic = letters != function.arguments;
  if (position >= letters.size() && !is_variadic) fail_argument_count(function);
  switch (letters[std::min(position, letters.size() - 1)]) {
  case 'c':
    return argument.condition();
  case 'd':
    return argument.time();
  case 'i':
    return argument.passed_to("plain_integer");
  case 't':
    return argument.passed_to("plain_text");
  default:
    return argument.value();
  }
}

/// The function that converts a value to `type`. Empty if the token names no type.
std::string_view conversion_to(const token& type) {
  if (type.is_any({"integer", "int", "bigint"})) return "as_integer";
  if (type.is_any({"decimal", "numeric", "real", "float"})) return "as_decimal";
  if (type.is_any({"timestamp", "timestamptz", "datetime"})) return "as_time";
  if (type.is("text")) return "as_text";
  if (type.is("date")) return "date";
  return type.is("boolean") ? "as_boolean" : "";
}

} // namespace

std::vector<std::string> function_names() {
  std::vector<std::string> names;
  for (const auto& each : signatures)
    names.emplace_back(each.name);
  return names;
}

expression translator::call() {
  const auto name = to_lower(input_.expect_name());
  const auto& function = signature_of(name);
  input_.expect("(");
  auto sql = std::string(function.name) + "(" + input_.accept_any({"distinct", "all"}) + " ";
  std::size_t count = 0;
  if (!input_.accept("*") && !input_.peek().is(")"))
    sql += list_of([&] { return converted_argument(function, count++, any_expression()); });
  input_.expect(")");
  if (count < function.min_arguments) fail_argument_count(function);
  sql += ")" + filter_and_window();
  if (function.result_conversion.empty()) return {sql};
  return {std::string(function.result_conversion) + "(" + sql + ")"};
}

std::string translator::filter_and_window() {
  std::string sql;
  if (input_.peek(1).is("(") && input_.accept("filter")) {
    input_.expect("(");
    input_.expect("where");
    sql = " FILTER (WHERE " + any_expression().condition() + ")";
    input_.expect(")");
  }
  if (!input_.accept("over")) return sql;
  return sql + " OVER "
         + (input_.peek().is("(") ? window() : quoted_name(input_.expect_name()));
}

expression translator::cast() {
  input_.expect("(");
  const auto operand = any_expression();
  input_.expect("as");
  const auto conversion = conversion_to(input_.peek());
  if (conversion.empty())
    input_.fail_expecting("integer, decimal, text, boolean, date or timestamp");
  if (input_.take().is_any({"decimal", "numeric"}) && input_.peek().is("(")) {
    const auto size = decimal_size();
    input_.expect(")");
    return {"as_sized_decimal(" + operand.value() + ", " + size + ")"};
  }
  if (input_.peek().is("("))
    throw syntax_error{"only decimal has a size here; write round(x, 2) or substr(x, 1, 10)"};
  input_.expect(")");
  const bool is_to_time = conversion == "date" || conversion == "as_time";
  return {std::string(conversion) + "(" + (is_to_time ? operand.time() : operand.value())
          + ")"};
}

/// (precision) or (precision, scale)
std::string translator::decimal_size() {
  input_.expect("(");
  const int precision = size_between(1, number::max_digits);
  const int scale = input_.accept(",") ? size_between(0, precision) : 0;
  input_.expect(")");
  const auto sql = parameter(make_datum(kind::integer, number{precision})).sql;
  return sql + ", " + parameter(make_datum(kind::integer, number{scale})).sql;
}

expression translator::extract() {
  input_.expect("(");
  if (!input_.peek().is_any({"year", "month", "day", "hour", "minute", "second"}))
    input_.fail_expecting("YEAR, MONTH, DAY, HOUR, MINUTE or SECOND (strftime has more)");
  const auto part = to_lower(input_.take().source);
  input_.expect("from");
  const auto operand = any_expression();
  input_.expect(")");
  return {"extract('" + part + "', " + operand.time() + ")"};
}

} // namespace tallymesh::tally::sql
