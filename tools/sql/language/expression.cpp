// Operators and literals, from the lowest precedence to the highest.
#include "messages/base/ascii.hpp"
#include "messages/base/bytes.hpp"
#include "tools/sql/language/translator.hpp"
#include "tools/sql/values/calendar.hpp"

namespace tallymesh::tally::sql {

using form = expression::form;

/// SQLite compares two values by the collation of one of them. Parameters and most results of
/// functions have none, and would be compared by their bytes. So each value gets ours.
std::string expression::value() const {
  if (type == form::interval)
    throw syntax_error{"an interval can only be added to a date or time, or subtracted from "
                       "one; for a computed distance, write date(x, n || ' days')"};
  return (type == form::condition ? "as_boolean(" + sql + ")" : sql) + " COLLATE exact";
}

std::string expression::condition() const {
  return type == form::condition ? sql : passed_to("plain_truth");
}

std::string expression::time() const { return type == form::now ? "now()" : value(); }

std::string expression::passed_to(std::string_view function) const {
  return std::string(function) + "(" + value() + ")";
}

expression translator::any_expression() { return connected("or", &translator::conjunction); }

expression translator::conjunction() { return connected("and", &translator::negation); }

expression translator::connected(std::string_view keyword,
                                 expression (translator::*operand)()) {
  auto first = (this->*operand)();
  if (!input_.peek().is(keyword)) return first;
  auto sql = first.condition();
  while (input_.accept(keyword))
    sql += " " + std::string(keyword) + " " + (this->*operand)().condition();
  return {"(" + sql + ")", form::condition};
}

expression translator::negation() {
  if (!input_.accept("not")) return comparison();
  const nesting guard(*this);
  return {"(NOT " + negation().condition() + ")", form::condition};
}

/// a = b < c is refused, because SQL dialects read it differently.
expression translator::comparison() {
  auto left = concatenation();
  const auto symbol = input_.accept_any({"=", "==", "<>", "!=", "<", "<=", ">", ">="});
  if (!symbol.empty())
    left = {"(" + left.value() + symbol + " " + concatenation().value() + ")", form::condition};
  else if (input_.peek().is_any({"not", "in", "between", "like", "glob"}))
    left = {"(" + negatable_test(left) + ")", form::condition};
  if (input_.accept("is")) return {"(" + is_test(left) + ")", form::condition};
  return left;
}

std::string translator::is_test(const expression& left) {
  bool is_negated = input_.accept("not");
  if (input_.accept("distinct")) {
    input_.expect("from");
    is_negated = !is_negated;
  }
  const auto* test = is_negated ? " IS NOT" : " IS";
  if (input_.accept("null")) return left.value() + test + " NULL";
  if (input_.accept("true")) return left.condition() + test + " 1";
  if (input_.accept("false")) return left.condition() + test + " 0";
  return left.value() + test + " " + concatenation().value();
}

std::string translator::negatable_test(const expression& left) {
  std::string sql = input_.accept("not") ? "NOT " : "";
  if (input_.accept("in")) return sql + in_test(left);
  if (input_.accept("between")) {
    sql += left.value() + " BETWEEN " + concatenation().value();
    input_.expect("and");
    return sql + " AND " + concatenation().value();
  }
  const auto match = input_.accept_any({"like", "glob"});
  if (match.empty()) input_.fail_expecting("IN, BETWEEN, LIKE or GLOB");
  sql += left.passed_to("plain_text") + match + " " + concatenation().passed_to("plain_text");
  if (input_.accept("escape")) sql += " ESCAPE " + concatenation().passed_to("plain_text");
  return sql;
}

std::string translator::in_test(const expression& left) {
  if (starts_select(1)) return left.value() + " IN " + parenthesized_select();
  return left.value() + " IN " + value_list();
}

expression translator::concatenation() {
  auto first = sum();
  if (!input_.peek().is("||")) return first;
  auto sql = first.passed_to("as_text");
  while (input_.accept("||"))
    sql += " || " + sum().passed_to("as_text");
  return {"(" + sql + ")"};
}

expression translator::sum() { return arithmetic({"+", "-"}, &translator::product); }

expression translator::product() {
  return arithmetic({"*", "/", "%"}, &translator::signed_operand);
}

/// Translates a + b - c into one call for all operands, because SQLite limits how deeply calls
/// are nested. The first argument has a symbol for each step; '>' and '<' add and subtract an
/// interval.
expression translator::arithmetic(std::initializer_list<std::string_view> symbols,
                                  expression (translator::*operand)()) {
  auto first = (this->*operand)();
  if (!input_.peek().is_any(symbols)) return first;
  std::string operators, operands;
  while (input_.peek().is_any(symbols)) {
    const char symbol = input_.take().source.front();
    auto next = (this->*operand)();
    // `interval '1' day + x` is computed as `x + interval '1' day`.
    if (operators.empty() && symbol == '+' && first.type == form::interval)
      std::swap(first, next);
    const bool moves_in_time = next.type == form::interval && (symbol == '+' || symbol == '-');
    if (moves_in_time)
      operators += symbol == '+' ? '>' : '<';
    else
      operators += symbol;
    operands += ", " + (moves_in_time ? next.sql : next.value());
  }
  return {"arithmetic('" + operators + "', " + first.value() + operands + ")"};
}

expression translator::signed_operand() {
  const nesting guard(*this);
  if (!input_.peek().is_any({"+", "-"})) return primary();
  // -x is computed as 0 - x, and +x as 0 + x.
  const auto sign = input_.take().content();
  const auto zero = parameter(make_datum(kind::integer, number{}));
  return {"arithmetic('" + sign + "', " + zero.sql + ", " + signed_operand().value() + ")"};
}

expression translator::primary() {
  const auto& first = input_.peek();
  if (input_.peek(1).is(".")) return column();
  if (first.is("(")) return parenthesized();
  if (input_.accept("case")) return case_expression();
  if (input_.accept("null")) return {"NULL"};
  if (first.is_any({"true", "false"})) return parameter(make_boolean(input_.take().is("true")));
  if (input_.accept("current_date")) return {"date(now())"};
  if (input_.accept("current_timestamp")) return {"now()"};
  if (!first.is_name()) return literal();
  const auto second = input_.peek(1).type;
  if (second == token::kind::text && first.is_any({"date", "timestamp"})) return date_literal();
  if ((second == token::kind::text || second == token::kind::number)
      && input_.accept("interval"))
    return interval_literal();
  if (!input_.peek(1).is("(")) return column();
  if (input_.accept("extract")) return extract();
  if (input_.accept("exists")) return {"EXISTS " + parenthesized_select(), form::condition};
  return input_.accept("cast") ? cast() : call();
}

/// A subquery that is used as a value goes through the aggregate only_row, which fails if there
/// are several rows. SQLite would silently take the first one.
expression translator::parenthesized() {
  if (starts_select(1))
    return {"(WITH subquery(value) AS " + parenthesized_select()
            + " SELECT only_row(value) FROM subquery)"};
  input_.expect("(");
  auto inner = any_expression();
  input_.expect(")");
  return inner;
}

/// field, table.field or contract.table.field
expression translator::column() {
  const auto first = input_.expect_word();
  if (!input_.accept(".")) return {quoted_name(first), form::column};
  const auto second = quoted_name(input_.expect_word());
  if (!input_.accept(".")) return {quoted_name(first) + "." + second, form::column};
  // The alias of a table is its name without the contract, so tables of two contracts can have
  // the same. SQLite tells such tables apart only by their databases.
  const auto contract = to_lower(first);
  output_.qualifying_contracts.insert(contract);
  return {quoted_name(database_of_contract(contract)) + "." + second + "."
              + quoted_name(input_.expect_word()),
          form::column};
}

expression translator::case_expression() {
  const bool has_subject = !input_.peek().is("when");
  auto sql = has_subject ? "CASE " + any_expression().value() : "CASE";
  do {
    input_.expect("when");
    const auto test = any_expression();
    input_.expect("then");
    sql += " WHEN " + (has_subject ? test.value() : test.condition());
    sql += " THEN " + any_expression().value();
  } while (input_.peek().is("when"));
  if (input_.accept("else")) sql += " ELSE " + any_expression().value();
  input_.expect("end");
  return {sql + " END"};
}

expression translator::literal() {
  const auto& written = input_.peek();
  if (written.type == token::kind::text) {
    const auto text = input_.take().content();
    return {parameter(make_literal(text)).sql,
            equals_ignoring_case(text, "now") ? form::now : form::other};
  }
  if (written.type == token::kind::bytes) {
    const auto raw = from_hex(written.content());
    if (!raw) input_.fail_expecting("pairs of hexadecimal digits");
    input_.take();
    return parameter(make_datum(kind::bytes, to_hex(*raw)));
  }
  if (written.type != token::kind::number) input_.fail_expecting("an expression");
  const auto exact = number::from_text(written.source);
  if (!exact) input_.fail_expecting("a decimal number of at most 38 digits");
  if (input_.take().source.find_first_of(".eE") != written.source.npos)
    return parameter(make_datum(kind::decimal, *exact));
  return {parameter(make_datum(kind::integer, *exact)).sql, form::integer, written.source};
}

/// date '2026-11-05' or timestamp '2026-11-05 08:30:00'
expression translator::date_literal() {
  if (input_.take().is("timestamp")) return {"as_time(" + literal().time() + ")"};
  if (!is_day_text(input_.peek().content()))
    input_.fail_expecting("a day that exists, such as '2026-11-05',");
  return {literal().passed_to("date")};
}

/// '3' month, '90' day (3) or '3 months'
expression translator::interval_literal() {
  if (input_.peek().type != token::kind::text)
    input_.fail_expecting("quotes, as in interval '3' month,");
  auto text = input_.take().content();
  // In '3 months', the text has the unit. In '3' month, it is only a number.
  const bool has_unit = !number::from_text(trim(text));
  if (!has_unit && input_.peek().type != token::kind::word)
    input_.fail_expecting("YEAR, MONTH, DAY, HOUR, MINUTE or SECOND");
  // We ignore the size in '90' day (3), which limits the digits before the point. After SECOND
  // we do not accept one, because some dialects take it for the number of decimals.
  const bool may_have_size = !has_unit && !input_.peek().is_any({"second", "seconds"});
  if (!has_unit) text += " " + input_.take().content();
  if (const auto distance = interval::from_text(text); !distance)
    throw syntax_error{distance.error().context};
  if (may_have_size && input_.accept("(")) {
    size_between(1, number::max_digits);
    input_.expect(")");
  }
  if (input_.peek().is_any({"to", "year", "month", "day", "hour", "minute", "second"}))
    throw syntax_error{
        "an interval has only one unit; add several intervals, and write AS before a name"};
  return {parameter(std::move(text)).sql, form::interval};
}

int translator::size_between(int least, int most) {
  for (int size = least; size <= most; ++size)
    if (input_.peek().source == std::to_string(size)) {
      input_.take();
      return size;
    }
  input_.fail_expecting("a number from " + std::to_string(least) + " to "
                        + std::to_string(most));
}

/// Equal literals share a parameter, so that SQLite recognizes equal expressions.
expression translator::parameter(datum value) {
  const auto [entry, is_new] = parameter_numbers_.emplace(value, output_.parameters.size() + 1);
  if (is_new) output_.parameters.push_back(std::move(value));
  return {"?" + std::to_string(entry->second)};
}

} // namespace tallymesh::tally::sql
