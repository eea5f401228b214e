// What an order erases under one key. An erasure has one order for each key that its row has
// had. Value type; any thread.
#pragma once

#include <set>
#include <string>

namespace tallymesh::tally::sync {

struct erasure_scope {
  std::string identity{};         ///< of the row; empty if it was deleted before the order
  bool is_earlier_key = false;    ///< otherwise it also covers rows that have ended there
  std::set<std::string> spared{}; ///< rows that have left the key for another one
  std::set<std::string> fields{}; ///< the row stays without these; none: it goes

  /// For a row that has had the key before the order.
  bool covers(const std::string& row) const {
    return is_earlier_key ? row == identity : !spared.contains(row);
  }
  bool removes_row() const { return !is_earlier_key && fields.empty(); }
};

} // namespace tallymesh::tally::sync
