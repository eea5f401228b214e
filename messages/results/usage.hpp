// What a node has used of the mesh, and which of its operations wait for their turn
// (actors/consensus/QUOTAS.md). The result of a block has a record for each node that was
// active in it; the ledger keeps the newest one of each node. Value types; any thread.
#pragma once

#include "messages/protocol/batch.hpp"

namespace tallymesh {

struct account_usage {
  std::string name;                 ///< empty: not attributed to an account of this node
  std::uint64_t gas = 0, bytes = 0; ///< used in the block of this record
  std::uint64_t used_bytes = 0;     ///< lately; it drains with time (S34.3)
  std::uint32_t deferred = 0, deferred_bytes = 0; ///< operations that wait after this block
  std::uint64_t turn_gas = 0; ///< the account with the lowest value runs next (S33.4)

  template <class Archive>
  void serialize(Archive& a) {
    a(name, gas, bytes, used_bytes, deferred, deferred_bytes, turn_gas);
  }
  bool operator==(const account_usage&) const = default;
};

/// The operations of one node in a final batch that are not executed yet.
struct deferred_batch {
  lane_tip tip;
  bytes bitmap; ///< operation i waits if bit i % 8 of byte i / 8 is set
  std::uint32_t operations = 0, size_bytes = 0; ///< of those that wait
  bool is_reserved = false; ///< a batch can have an entry of each kind (S34.4)
  block_height height = 0;  ///< of the block that has ordered it

  bool contains(std::size_t index) const {
    return index / 8 < bitmap.size() && (bitmap[index / 8] >> index % 8 & 1) != 0;
  }
  template <class Archive>
  void serialize(Archive& a) {
    a(tip, bitmap, operations, size_bytes, is_reserved, height);
  }
  bool operator==(const deferred_batch&) const = default;
};

struct node_usage {
  node_index node = 0;
  std::int64_t time_ms = 0; ///< of the block; the amounts of bytes are those at this time
  std::uint64_t bytes_per_day = 0;                             ///< its budget
  std::uint64_t budget_used_bytes = 0, reserve_used_bytes = 0; ///< S34
  std::uint64_t prepaid_bytes = 0; ///< by those who have asked this node for answers (S34.5)
  std::int64_t busy_until_us = 0;  ///< the node has no credit before this time (S33.3)
  /// The account of its last operation outside the reserve, the time of that operation, and
  /// when this account last changed.
  std::string last_author;
  std::int64_t active_ms = 0, author_changed_ms = 0;
  std::vector<account_usage> accounts; ///< by name; those that were active lately, or wait
  std::uint32_t metered_accounts = 0;  ///< how many of them have `used_bytes`
  std::vector<deferred_batch> backlog; ///< oldest first

  template <class Archive>
  void serialize(Archive& a) {
    a(node, time_ms, bytes_per_day, budget_used_bytes, reserve_used_bytes, prepaid_bytes,
      busy_until_us, last_author, active_ms, author_changed_ms, accounts, metered_accounts,
      backlog);
  }
  bool operator==(const node_usage&) const = default;
};

} // namespace tallymesh
