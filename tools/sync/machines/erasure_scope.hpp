// What an order erases under one key. An erasure has one order for each key that its row has
// had. Value type; any thread.
//
// A key alone does not say what to erase, because keys are used again. If Ada's row moves from
// key 1 to key 2 and Bob then gets key 1, her erasure must remove her old values under key 1,
// and none of his. So an order names the row by its identity: the position on the chain of the
// change that created it.
#pragma once

#include <set>
#include <string>

namespace tallymesh::tally::sync {

struct erasure_scope {
  std::string identity{};         ///< of the row; empty if it was deleted before the order
  bool is_earlier_key = false;    ///< otherwise it also covers rows that have ended there
  std::set<std::string> spared{}; ///< rows that have left the key for another one
  std::set<std::string> fields{}; ///< the row stays without these; none: it goes

  /// Whether the order erases the row with this identity, which has had the key before the
  /// order.
  bool covers(const std::string& row) const {
    return is_earlier_key ? row == identity : !spared.contains(row);
  }
  bool removes_row() const { return !is_earlier_key && fields.empty(); }
};

} // namespace tallymesh::tally::sync
