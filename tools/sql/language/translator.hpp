// The recursive descent parser behind `translate`. Each method reads one rule of the grammar
// and returns its translation. select.cpp has the clauses, expression.cpp the operators, and
// calls.cpp the functions. All throw syntax_error. Any thread.
//
// The translated SQL has two kinds of values: ours (datum.hpp), and SQLite's own, which it
// needs in WHERE, LIMIT and its text functions. An `expression` knows which kind it gives. A
// rule asks its operand for the kind that it needs, and gets a conversion where the two differ.
#pragma once

#include "tools/sql/language/tokens.hpp"
#include "tools/sql/language/translation.hpp"

#include <map>

namespace tallymesh::tally::sql {

struct expression {
  enum class form {
    other,     ///< gives a datum, like all but `condition` and `interval`
    condition, ///< gives SQLite's own 0 or 1
    column,    ///< only a name
    integer,   ///< only digits; in ORDER BY and GROUP BY, the position of a column
    now,       ///< the literal 'now', which is the time of the query where a time is expected
    interval,  ///< no value, but an operand of + and -
  };

  std::string sql;
  form type = form::other;
  std::string_view digits{}; ///< of form::integer

  /// As a datum, with the collation.
  std::string value() const;
  std::string condition() const;
  /// As a value where a date or time is expected.
  std::string time() const;
  /// As the argument of a function.
  std::string passed_to(std::string_view function) const;
};

class translator {
public:
  /// `query` must outlive it.
  explicit translator(std::string_view query) : input_(query) {}
  translation statement() &&;

private:
  /// Limits the recursion, so that no query exhausts the stack.
  class nesting {
  public:
    explicit nesting(translator& parser);
    ~nesting() { --depth_; }

  private:
    int& depth_;
  };

  /// Items that are separated by commas.
  template <class ReadItem>
  std::string list_of(ReadItem read_item) {
    std::string sql = read_item();
    while (input_.accept(","))
      sql += ", " + read_item();
    return sql;
  }

  // select.cpp
  bool starts_select(std::size_t ahead = 0) const;
  std::string select();
  std::string parenthesized_select();
  std::string common_table();
  std::string select_core();
  std::string value_list();
  std::string result_column();
  std::string alias(std::string_view otherwise = {});
  std::string name_list();
  std::string joined_tables();
  std::string join_operator();
  std::string table();
  std::string chain_table(bool is_history);
  std::string grouping_term();
  std::string order_by(bool has_positions);
  std::string limit();
  std::string window();
  std::string frame_bound(bool is_range);

  // expression.cpp
  expression any_expression();
  expression connected(std::string_view keyword, expression (translator::*operand)());
  expression conjunction();
  expression negation();
  expression comparison();
  std::string is_test(const expression& left);
  std::string negatable_test(const expression& left);
  std::string in_test(const expression& left);
  expression concatenation();
  expression arithmetic(std::initializer_list<std::string_view> symbols,
                        expression (translator::*operand)());
  expression sum();
  expression product();
  expression signed_operand();
  expression primary();
  expression parenthesized();
  expression column();
  expression case_expression();
  expression literal();
  expression date_literal();
  expression interval_literal();
  expression parameter(datum value);
  int size_between(int least, int most);

  // calls.cpp
  expression call();
  std::string filter_and_window();
  expression cast();
  std::string decimal_size();
  expression extract();

  token_cursor input_;
  translation output_;
  std::set<std::string> common_tables_; ///< in lower case
  std::map<datum, std::size_t> parameter_numbers_;
  int depth_ = 0;
};

} // namespace tallymesh::tally::sql
