// How the values of a column are written: the reverse of read_value. It takes what a mapping
// leaves open, such as the separators of dates, from the values that the column has. One
// thread.
#pragma once

#include "configs/mapping/field_rule.hpp"

namespace tallymesh::tally {

using configs::day_order, configs::field_rule, configs::is_digit, configs::read_value,
    configs::reading_as;

class column_form {
public:
  explicit column_form(field_rule rule) : rule_(std::move(rule)) {}

  /// Looks at a value of the column.
  void learn(std::string_view text);
  /// `value`: as nodes write it. Errors: bad_config if no text of the column means this value,
  /// or several do.
  result<std::string> write(std::string_view value) const;

  const field_rule& rule() const { return rule_; }

private:
  /// One number in a time such as "2026/11/5": its least number of digits, and the text that
  /// follows it.
  struct time_part {
    std::size_t width = 0;
    std::string after;
  };
  result<std::string> translated(std::string_view value) const;
  std::string number(std::string_view value) const;
  std::string in_units(std::string value) const;
  std::optional<std::string> time(std::string_view value,
                                  const std::vector<time_part>& form) const;
  std::vector<time_part> usual_time() const;

  field_rule rule_;
  bool has_thousands_ = false;
  std::vector<time_part> time_;
};

} // namespace tallymesh::tally
