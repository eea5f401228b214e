#include "actors/machines/mempool/quotas.hpp"

#include <algorithm>

namespace tallymesh::mempool {

namespace {

/// While an account has deferred operations: how many may be deferred or in the lane, and how
/// many may be queued behind them.
constexpr std::size_t max_deferred_of_account = 1024, max_queued_behind_deferred = 1024;
/// In the lane for each sender, while the backlog of the lane is large.
constexpr std::size_t few_operations = 8;

} // namespace

void quotas::update(std::shared_ptr<const contracts::mesh_facts> mesh,
                    const std::vector<node_usage>& changed, bool is_new) {
  if (mesh) mesh_ = std::move(mesh);
  for (const auto& each : changed) {
    auto& known = usage_[each.node];
    for (const auto& batch : known.backlog) {
      backlogs_[batch.tip.lane].operations -= batch.operations + batch_weight;
      backlogs_[batch.tip.lane].bytes -= batch.size_bytes;
    }
    for (const auto& batch : each.backlog) {
      backlogs_[batch.tip.lane].operations += batch.operations + batch_weight;
      backlogs_[batch.tip.lane].bytes += batch.size_bytes;
    }
    known = each;
    if (!is_new || each.node != self_) continue;
    for (const auto& account : each.accounts) {
      if (account.name.empty()) continue;
      auto& used = meters_[{{account.name, self_}}];
      used.bytes += account.bytes;
      used.gas += account.gas;
    }
  }
}

void quotas::set_time(std::int64_t wall_ms) {
  const double seconds = std::max<std::int64_t>(wall_ms - wall_ms_, 0) / 1000.0;
  wall_ms_ = wall_ms;
  if (seconds == 0 || meters_.empty()) return;
  // One share of the refill stays free for a sender that has used nothing yet.
  const auto share = balance_of(self_).budget / (meters_.size() + 1);
  for (auto& [source, used] : meters_) {
    const auto limits = limits_of(source);
    used.bytes =
        std::max(used.bytes - seconds / 86'400 * limits.bytes_per_day.value_or(share), 0.0);
    used.gas =
        limits.gas_per_second ? std::max(used.gas - seconds * *limits.gas_per_second, 0.0) : 0;
  }
  std::erase_if(meters_,
                [](const auto& x) { return x.second.bytes == 0 && x.second.gas == 0; });
}

shares::balance quotas::balance_of(node_index node) const {
  static const node_usage unused;
  const auto at = usage_.find(node);
  return {at == usage_.end() ? unused : at->second,
          mesh_ ? mesh_->bytes_per_day(node) : contracts::default_bytes_per_day, wall_ms_};
}

quotas::backlog quotas::backlog_in(node_index lane) const {
  const auto at = backlogs_.find(lane);
  return at == backlogs_.end() ? backlog() : at->second;
}

/// With an empty name: of all accounts of the node.
std::size_t quotas::deferred(const account_id& account) const {
  const auto at = usage_.find(account.home);
  if (at == usage_.end() || at->second.backlog.empty()) return 0;
  std::size_t count = 0;
  for (const auto& each : at->second.accounts)
    if (account.name.empty() || each.name == account.name) count += each.deferred;
  return count;
}

contracts::account_limits quotas::limits_of(const sender& source) const {
  const auto& [name, home] = source.account;
  const auto* found = mesh_ && !source.reserved ? mesh_->find_account(home, name) : nullptr;
  return found ? found->limits : contracts::account_limits();
}

quotas::room quotas::room_in(node_index lane) const {
  const auto waiting = backlog_in(lane);
  const auto bytes = balance_of(lane);
  return {waiting.reaches(4)       ? 0
          : waiting.operations > 0 ? batches_with_backlog
                                   : SIZE_MAX,
          bytes.budget_left() + bytes.reserve_left()};
}

admission quotas::admit(const sender& source, std::size_t size_bytes, const pending& before) {
  const auto node = balance_of(self_);
  const auto limits = limits_of(source);
  auto& used = meters_[source];
  // None of the checks depends on the size, so a small operation cannot pass a large one.
  if (!node.allows(source.reserved)) return admission::over_budget;
  if (limits.gas_per_second && used.gas > *limits.gas_per_second) return admission::over_limit;
  // Without a limit, a sender must leave as much of the budget free as it has used.
  const auto left = node.budget_left() + (source.reserved ? node.reserve_left() : 0);
  if (used.bytes + before.bytes >= limits.bytes_per_day.value_or(left))
    return limits.bytes_per_day ? admission::over_limit : admission::over_budget;
  if (!source.reserved && before.queued >= max_queued_behind_deferred
      && deferred(source.account) > 0)
    return admission::deferred;
  // For accounts of this node, `update` will bring the exact amount.
  if (source.account.home != self_ || source.reserved)
    used.bytes += size_bytes + shares::receipt_bytes;
  return admission::accepted;
}

std::size_t quotas::max_in_lane(const sender& source) const {
  if (source.reserved) return SIZE_MAX;
  const bool is_carried = source.account.name.empty();
  const auto lane = backlog_in(self_);
  if (lane.reaches(3) || !balance_of(self_).allows(false)
      || (is_carried && !balance_of(source.account.home).allows(false)))
    return 0;
  const auto allowed = lane.reaches(is_carried ? 1 : 2) ? few_operations : SIZE_MAX;
  const auto waiting = deferred(source.account);
  // Another node limits each of its accounts itself.
  const auto limit = (is_carried ? 4 : 1) * max_deferred_of_account;
  return waiting == 0 ? allowed : std::min(allowed, limit - std::min(limit, waiting));
}

} // namespace tallymesh::mempool
