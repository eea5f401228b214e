#include "actors/machines/quotas/budget.hpp"

#include <algorithm>

namespace tallymesh::quotas {

constexpr std::uint64_t steps_per_day = 86'400'000 / refill_step_ms;

bool is_reserved(const operation& operation, node_index home,
                 const contracts::mesh_facts& mesh) {
  const auto is_one_of = [&](std::initializer_list<std::string_view> actions) {
    return std::ranges::count(actions, operation.action) > 0;
  };
  if (operation.author == contracts::node_account)
    return operation.contract == "mesh"
               ? is_one_of({"verdict", "advance", "ready", "started", "checkpoint",
                            "confirm_checkpoint", "retire"})
           : operation.contract == "erasure"
               ? is_one_of({"attest", "finish"})
               : operation.contract == "reconciliation" && operation.action == "attest";
  if (operation.contract != "mesh") return false;
  const auto* author = mesh.find_account(home, operation.author);
  return author != nullptr && author->is_admin && author->is_active
         && is_one_of({"add_node", "remove_node", "keep_node", "rekey_node", "move_node",
                       "set_budget", "upgrade_vm", "approve", "reject", "change_account"});
}

balance::balance(const node_usage& usage, const contracts::mesh_facts& mesh,
                 std::int64_t time_ms)
    : budget(mesh.bytes_per_day(usage.node)), budget_used(usage.budget_used_bytes),
      reserve_used(usage.reserve_used_bytes), mesh_(mesh), node_(usage.node),
      since_ms_(usage.time_ms), time_ms_(std::max(time_ms, usage.time_ms)),
      // One share stays free for an account that has used nothing yet.
      account_bytes_per_day_(budget / (usage.metered_accounts + 1)) {
  // A lower budget must not block the node for more than a day.
  if (budget < usage.bytes_per_day) budget_used = std::min(budget_used, 2 * budget);
  auto amount = refill(budget);
  for (auto* used : {&reserve_used, &budget_used}) {
    const auto part = std::min(*used, amount);
    *used -= part;
    amount -= part;
  }
}

std::uint64_t balance::refill(std::uint64_t bytes_per_day) const {
  if (since_ms_ == time_ms_) return 0;
  // Rounding each step would lose the refill of small limits.
  const auto granted = [&](std::int64_t ms) {
    return __uint128_t{bytes_per_day} * (ms / refill_step_ms) / steps_per_day;
  };
  return static_cast<std::uint64_t>(
      std::min<__uint128_t>(granted(time_ms_) - granted(since_ms_), UINT64_MAX));
}

std::optional<std::uint64_t> balance::limit_of(const account_usage& account) const {
  const auto* found = mesh_.find_account(node_, account.name);
  return found ? found->limits.bytes_per_day : std::nullopt;
}

std::uint64_t balance::used_by(const account_usage& account) const {
  const auto used = std::min(account.used_bytes, budget_used + reserve_used + budget);
  return used - std::min(used, refill(limit_of(account).value_or(account_bytes_per_day_)));
}

bool balance::allows(const account_usage& account, std::uint64_t pending_bytes) const {
  return budget_left() > 0
         && used_by(account) + pending_bytes < limit_of(account).value_or(budget_left());
}

std::int64_t balance::time_to_refill_ms(std::uint64_t bytes,
                                        std::uint64_t bytes_per_day) const {
  const auto steps = std::min<__uint128_t>(
      __uint128_t{bytes + 1} * steps_per_day / bytes_per_day + 1, steps_per_day);
  return static_cast<std::int64_t>(steps) * refill_step_ms - time_ms_ % refill_step_ms;
}

std::int64_t balance::wait_ms(const account_usage& account) const {
  if (allows(account)) return 0;
  if (budget_left() == 0) return time_to_refill_ms(reserve_used + budget_used - budget, budget);
  const auto limit = limit_of(account);
  return time_to_refill_ms(used_by(account) - limit.value_or(budget_left()),
                           limit.value_or(account_bytes_per_day_ + budget));
}

std::int64_t balance::reserved_wait_ms() const {
  return allows_reserved() ? 0 : time_to_refill_ms(reserve_used - reserve_bytes, budget);
}

} // namespace tallymesh::quotas
