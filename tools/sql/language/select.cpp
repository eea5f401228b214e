// The clauses of a SELECT.
#include "messages/base/ascii.hpp"
#include "messages/base/bytes.hpp"
#include "tools/sql/language/translator.hpp"

namespace tallymesh::tally::sql {

/// With the prefix, no name in a query can stand for one of SQLite's own tables.
static std::string common_table_name(std::string_view name) {
  return quoted_name("with " + std::string(name));
}

result<translation> translate(std::string_view query) {
  if (!is_utf8(query) || query.find('\0') != query.npos)
    return make_error(errc::malformed, "the query must be UTF-8 without U+0000");
  try {
    return translator(query).statement();
  } catch (syntax_error& failure) {
    return make_error(errc::malformed, std::move(failure.message));
  }
}

translator::nesting::nesting(translator& parser) : depth_(parser.depth_) {
  constexpr int max_depth = 100;
  ++depth_;
  if (depth_ > max_depth)
    throw syntax_error{"the query is nested too deeply; name its parts with WITH"};
}

translation translator::statement() && {
  if (!starts_select())
    throw syntax_error{"only SELECT is possible here; `tally store` and `tally call` change "
                       "rows, and .help lists the other commands"};
  output_.sql = select();
  if (input_.peek().type != token::kind::end) input_.fail_expecting("the end of the query");
  return std::move(output_);
}

bool translator::starts_select(std::size_t ahead) const {
  return input_.peek(ahead).is_any({"select", "with", "values"});
}

std::string translator::select() {
  const nesting guard(*this);
  std::string sql;
  if (input_.accept("with")) {
    sql = "WITH" + input_.accept_any({"recursive"}) + " ";
    sql += list_of([&] { return common_table(); }) + " ";
  }
  sql += select_core();
  while (input_.peek().is_any({"union", "intersect", "except"})) {
    sql += " " + input_.take().content();
    sql += input_.accept_any({"all"});
    sql += " " + select_core();
  }
  sql += order_by(/*has_positions=*/true);
  return sql + limit();
}

std::string translator::parenthesized_select() {
  input_.expect("(");
  const auto sql = select();
  input_.expect(")");
  return "(" + sql + ")";
}

std::string translator::common_table() {
  const auto name = input_.expect_name();
  // The name is known before its SELECT is read, because a recursive one refers to itself.
  common_tables_.insert(to_lower(name));
  auto sql = common_table_name(name);
  if (input_.peek().is("(")) sql += name_list();
  input_.expect("as");
  sql += " AS" + input_.accept_any({"not"});
  sql += input_.accept_any({"materialized"});
  return sql + " " + parenthesized_select();
}

std::string translator::select_core() {
  if (input_.accept("values")) return "VALUES " + list_of([&] { return value_list(); });
  input_.expect("select");
  auto sql = "SELECT" + input_.accept_any({"distinct", "all"});
  sql += " " + list_of([&] { return result_column(); });
  if (input_.accept("from")) sql += " FROM " + joined_tables();
  if (input_.accept("where")) sql += " WHERE " + any_expression().condition();
  if (input_.accept("group")) {
    input_.expect("by");
    sql += " GROUP BY " + list_of([&] { return grouping_term(); });
  }
  if (input_.accept("having")) sql += " HAVING " + any_expression().condition();
  if (!input_.accept("window")) return sql;
  return sql + " WINDOW " + list_of([&] {
           const auto name = quoted_name(input_.expect_name());
           input_.expect("as");
           return name + " AS " + window();
         });
}

std::string translator::value_list() {
  input_.expect("(");
  const auto sql = list_of([&] { return any_expression().value(); });
  input_.expect(")");
  return "(" + sql + ")";
}

std::string translator::result_column() {
  std::string sql;
  if (input_.peek(1).is(".") && input_.peek(2).is("*")) {
    sql = quoted_name(input_.expect_word()) + ".";
    input_.take();
  }
  if (input_.accept("*")) {
    output_.has_star = true;
    return sql + "*";
  }
  const auto& first = input_.peek();
  const auto selected = any_expression();
  // A plain column keeps its declared name, and has the collation already. Any other expression
  // is named by its text in the query, or SQLite would name it by the translation.
  if (selected.type == expression::form::column) return selected.sql + alias();
  return selected.value() + alias(input_.text_since(first));
}

std::string translator::alias(std::string_view otherwise) {
  if (input_.accept("as")) return " AS " + quoted_name(input_.expect_word());
  if (input_.peek().is_name()) return " AS " + quoted_name(input_.expect_name());
  return otherwise.empty() ? "" : " AS " + quoted_name(otherwise);
}

std::string translator::name_list() {
  input_.expect("(");
  const auto sql = list_of([&] { return quoted_name(input_.expect_word()); });
  input_.expect(")");
  return "(" + sql + ")";
}

std::string translator::joined_tables() {
  const nesting guard(*this);
  auto sql = table();
  for (auto join = join_operator(); !join.empty(); join = join_operator()) {
    sql += join + " " + table();
    if (input_.accept("on"))
      sql += " ON " + any_expression().condition();
    else if (input_.accept("using"))
      sql += " USING " + name_list();
  }
  return sql;
}

/// Empty if no table follows.
std::string translator::join_operator() {
  if (input_.accept(",")) return ",";
  auto sql = input_.accept_any({"natural"});
  sql += input_.accept_any({"left", "right", "full", "inner", "cross"});
  sql += input_.accept_any({"outer"});
  if (sql.empty() && !input_.peek().is("join")) return sql;
  input_.expect("join");
  return sql + " JOIN";
}

std::string translator::table() {
  if (input_.peek().is("(") && starts_select(1)) {
    const auto sql = parenthesized_select();
    return sql + alias();
  }
  if (input_.accept("(")) {
    const auto sql = joined_tables();
    input_.expect(")");
    return "(" + sql + ")" + alias();
  }
  if (input_.peek(1).is(".")) return chain_table(/*is_history=*/false);
  if (input_.peek(1).is("(") && input_.accept("history"))
    return chain_table(/*is_history=*/true);
  const auto name = input_.expect_name();
  if (!common_tables_.contains(to_lower(name)))
    throw syntax_error{"there is no table " + name
                       + "; write it as contract.table, like .tables lists them"};
  return common_table_name(name) + alias(name);
}

std::string translator::chain_table(bool is_history) {
  if (is_history) input_.expect("(");
  const auto contract = to_lower(input_.expect_word());
  input_.expect(".");
  const auto name = to_lower(input_.expect_word());
  if (is_history) input_.expect(")");
  const table_reference reference{contract + "." + name, is_history};
  output_.tables.insert(reference);
  return quoted_name(reference.name()) + alias(name);
}

/// In GROUP BY 2 and ORDER BY 2, the number is the position of a column. It must stay in the
/// text, because as a parameter it would be a constant.
std::string translator::grouping_term() {
  const auto term = any_expression();
  if (term.type != expression::form::integer) return term.value();
  return expression{std::string(term.digits)}.value();
}

std::string translator::order_by(bool has_positions) {
  if (!input_.accept("order")) return {};
  input_.expect("by");
  return " ORDER BY " + list_of([&] {
           auto sql = has_positions ? grouping_term() : any_expression().value();
           sql += input_.accept_any({"asc", "desc"});
           if (input_.accept("nulls")) sql += " NULLS" + input_.accept_any({"first", "last"});
           return sql;
         });
}

/// SQLite itself reads LIMIT and OFFSET, so they must be converted to its native integers.
std::string translator::limit() {
  if (!input_.accept("limit")) return {};
  auto sql = " LIMIT " + any_expression().passed_to("plain_integer");
  const auto separator = input_.accept_any({"offset", ","});
  if (!separator.empty()) sql += separator + " " + any_expression().passed_to("plain_integer");
  return sql;
}

std::string translator::window() {
  input_.expect("(");
  std::string sql = "(";
  if (input_.peek().is_name()
      && !input_.peek().is_any({"partition", "rows", "range", "groups"}))
    sql += quoted_name(input_.expect_name());
  if (input_.accept("partition")) {
    input_.expect("by");
    sql += " PARTITION BY " + list_of([&] { return any_expression().value(); });
  }
  sql += order_by(/*has_positions=*/false);
  const bool is_range = input_.peek().is("range");
  if (const auto unit = input_.accept_any({"rows", "range", "groups"}); !unit.empty()) {
    sql += unit;
    if (input_.accept("between")) {
      sql += " BETWEEN" + frame_bound(is_range) + " AND";
      input_.expect("and");
    }
    sql += frame_bound(is_range);
  }
  input_.expect(")");
  return sql + ")";
}

std::string translator::frame_bound(bool is_range) {
  auto sql = input_.accept_any({"unbounded", "current"});
  if (sql.empty()) {
    // SQLite would add the distance to our encoded values with its own arithmetic.
    if (is_range)
      throw syntax_error{"RANGE with a distance is not supported; use ROWS or GROUPS"};
    if (input_.peek().type != token::kind::number) input_.fail_expecting("a number");
    sql = " " + input_.take().content();
  }
  if (!input_.peek().is_any({"preceding", "following", "row"}))
    input_.fail_expecting("PRECEDING, FOLLOWING or ROW");
  return sql + " " + input_.take().content();
}

} // namespace tallymesh::tally::sql
