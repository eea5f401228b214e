#include "actors/machines/shares/budget.hpp"

#include <algorithm>

namespace tallymesh::shares {

constexpr std::uint64_t day_ms = 86'400'000;

bool is_reserved(const operation& what) {
  const std::string_view action = what.action;
  if (what.contract == "mesh")
    return action.ends_with("_node") || action == "set_budget" || action == "upgrade_vm"
           || action == "approve" || action == "reject" || action == "verdict"
           || action == "ready" || action == "started" || action == "change_account";
  if (what.contract == "erasure") return action == "attest" || action == "finish";
  return what.contract == "reconciliation" && action == "attest";
}

balance::balance(const node_usage& usage, std::uint64_t bytes_per_day, std::int64_t time_ms)
    : budget(bytes_per_day), budget_used(usage.budget_used_bytes),
      reserve_used(usage.reserve_used_bytes) {
  if (time_ms <= usage.time_ms) return;
  // Rounding the elapsed time instead would lose the refill of small budgets between blocks.
  const auto granted = [&](std::int64_t ms) { return __uint128_t{budget} * ms / day_ms; };
  auto refill = granted(time_ms) - granted(usage.time_ms);
  for (auto* used : {&reserve_used, &budget_used}) {
    const auto part = static_cast<std::uint64_t>(std::min<__uint128_t>(*used, refill));
    *used -= part;
    refill -= part;
  }
}

std::int64_t balance::wait_ms(bool reserved) const {
  if (allows(reserved)) return 0;
  const auto owed =
      reserved ? reserve_used - reserve_bytes : reserve_used + budget_used - budget;
  return static_cast<std::int64_t>(__uint128_t{owed + 1} * day_ms / budget) + 1;
}

} // namespace tallymesh::shares
