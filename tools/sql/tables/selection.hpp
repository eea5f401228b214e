// Finds the part of a query's conditions that a key or an index of the node can answer.
// Main thread.
#pragma once

#include "tools/sql/tables/schema.hpp"

namespace tallymesh::tally::sql {

enum class relation { eq, gt, gte, lt, lte };

struct condition {
  std::size_t column = 0;
  relation op = relation::eq;
  datum value{};

  /// `order`: of a row's value, compared with `value`.
  bool holds_for(int order) const;
};

struct selection {
  client::parameters query;
  client::row_key equal; ///< the values of the first fields of the key or the index
  bool uses_index = false;
};

/// Selects at least the rows that satisfy `conditions`. A condition whose value the field
/// cannot hold exactly is not sent, so the caller must check the rows. Nothing if no key or
/// index helps.
std::optional<selection> best_selection(const table_schema& schema,
                                        const std::vector<condition>& conditions);

/// A guess for SQLite's planner. It ignores the values of the conditions.
double estimated_rows(const table_schema& schema, const std::vector<condition>& conditions);

} // namespace tallymesh::tally::sql
