// The exact sums of the decimal fields of a comparison, in the file and on the chain. Main
// thread.
#pragma once

#include "tools/job/compare/request.hpp"
#include "tools/sql/values/number.hpp"

namespace tallymesh::tally::job {

struct column_sum {
  sql::number sum;
  std::size_t left_out = 0; ///< rows whose value is unreadable or hidden

  void add(std::string_view text);
};

struct field_total {
  std::string field;
  std::string currency; ///< empty: the field declares none, or these rows have none
  column_sum yours, chain;

  /// Yours less the chain's. Nothing unless both sums are complete.
  std::optional<sql::number> difference() const;
};

/// Reads the file and the table once more, if there is a decimal field or an amount of money.
/// A field has one total for each currency. Errors: those of both.
result<std::vector<field_total>> totals_of(const compared_file& compared);

} // namespace tallymesh::tally::job
