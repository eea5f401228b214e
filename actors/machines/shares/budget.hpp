// The budget of bytes of a node (S34), as the executor charges it and the mempool enforces it.
// Pure functions; any thread.
#pragma once

#include "messages/usage.hpp"

namespace tallymesh::shares {

/// What a node can use beyond its budget, for the operations that `is_reserved` selects.
constexpr std::uint64_t reserve_bytes = 16 << 20;

// What the stores need besides arguments and rows, roughly.
constexpr std::uint64_t batch_overhead_bytes = 2048; ///< includes a block with its certificate
constexpr std::uint64_t operation_overhead_bytes = 96;
constexpr std::uint64_t receipt_bytes = 160;
constexpr std::uint64_t change_overhead_bytes = 64;

/// Votes, verdicts, attestations, and the other operations that keep the mesh governable.
bool is_reserved(const operation& what);

/// A node's use of its budget at one time.
struct balance {
  /// `usage` after the refill up to `time_ms`. The reserve is refilled first.
  balance(const node_usage& usage, std::uint64_t bytes_per_day, std::int64_t time_ms);

  std::uint64_t budget_left() const { return budget - std::min(budget, budget_used); }
  std::uint64_t reserve_left() const {
    return reserve_bytes - std::min(reserve_bytes, reserve_used);
  }
  /// Whether an operation may start.
  bool allows(bool reserved) const {
    return budget_left() > 0 || (reserved && reserve_left() > 0);
  }
  /// The time after which it `allows` again.
  std::int64_t wait_ms(bool reserved) const;

  std::uint64_t budget, budget_used, reserve_used; ///< bytes
};

} // namespace tallymesh::shares
