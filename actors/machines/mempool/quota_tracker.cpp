#include "actors/machines/mempool/quota_tracker.hpp"

#include <algorithm>

namespace tallymesh::mempool {

namespace {

/// A sender with this many deferred operations or bytes gets no more into the lane. A node
/// whose operations we carry counts as one sender, with the higher limits. That node in turn
/// slows its own accounts down from a quarter of these on, so that one account cannot use them
/// up.
constexpr std::size_t max_deferred_of_account = 1024, max_deferred_bytes_of_account = 4 << 20;
constexpr std::size_t max_deferred_of_node = 4096, max_deferred_bytes_of_node = 8 << 20;
constexpr std::size_t max_queued_behind_deferred = 1024;
/// How many operations a sender may have in the lane while only urgent ones should get through.
constexpr std::size_t few_operations = 8;
constexpr std::uint64_t reserve_bytes_under_way = 9
                                                  << 20; ///< a window (S32.1) with its overhead

} // namespace

void quota_tracker::update(std::shared_ptr<const contracts::mesh_facts> mesh,
                           const std::vector<node_usage>& changed, bool is_new) {
  if (mesh) mesh_ = std::move(mesh);
  for (const auto& usage : changed) {
    // A record has the whole backlog of its node, so it replaces the previous one. `backlogs_`
    // counts by lane, which is another node's if the operations were carried or forwarded.
    auto& previous = usage_[usage.node];
    for (const auto& batch : previous.backlog) {
      backlogs_[batch.tip.lane].operations -= batch.operations + batch_weight;
      backlogs_[batch.tip.lane].bytes -= batch.size_bytes;
    }
    for (const auto& batch : usage.backlog) {
      backlogs_[batch.tip.lane].operations += batch.operations + batch_weight;
      backlogs_[batch.tip.lane].bytes += batch.size_bytes;
    }
    previous = usage;
    if (!is_new || usage.node != self_) continue;
    for (const auto& account : usage.accounts)
      if (limits_of({account.name, self_}).gas_per_second)
        gas_used_[account.name] += account.gas;
  }
}

void quota_tracker::take_over(quota_tracker&& old) {
  gas_used_ = std::move(old.gas_used_);
  foreign_bytes_ = std::move(old.foreign_bytes_);
  wall_ms_ = old.wall_ms_;
}

/// Drains the counters that only this node keeps, by the time that has passed.
void quota_tracker::set_time(std::int64_t wall_ms) {
  const double seconds = (wall_ms - wall_ms_) / 1000.0;
  wall_ms_ = wall_ms;
  if (seconds <= 0) return;
  for (auto& [name, gas] : gas_used_) {
    const auto limit = limits_of({name, self_}).gas_per_second;
    gas = limit ? gas - seconds * *limit : 0;
  }
  // The other nodes share the refill of our budget equally, and one more share is left for us.
  for (auto& [home, bytes] : foreign_bytes_)
    bytes -= seconds / 86'400 * mesh_->bytes_per_day(self_) / (foreign_bytes_.size() + 1);
  const auto is_drained = [](const auto& each) { return each.second <= 0; };
  std::erase_if(gas_used_, is_drained);
  std::erase_if(foreign_bytes_, is_drained);
}

quotas::balance quota_tracker::balance_of(node_index node) const {
  const auto at = usage_.find(node);
  if (at != usage_.end()) return {at->second, *mesh_, wall_ms_};
  return {node_usage{.node = node}, *mesh_, wall_ms_};
}

quota_tracker::backlog quota_tracker::backlog_in(node_index lane) const {
  const auto at = backlogs_.find(lane);
  return at == backlogs_.end() ? backlog() : at->second;
}

/// With an empty name: the deferred operations of all accounts of the node.
account_usage quota_tracker::usage_of(const account_id& account) const {
  account_usage sum{.name = account.name};
  const auto at = usage_.find(account.home);
  if (at == usage_.end()) return sum;
  for (const auto& each : at->second.accounts) {
    if (account.name.empty()) {
      sum.deferred += each.deferred;
      sum.deferred_bytes += each.deferred_bytes;
    } else if (each.name == account.name) {
      return each;
    }
  }
  return sum;
}

contracts::account_limits quota_tracker::limits_of(const account_id& account) const {
  return quotas::limits_of(account, *mesh_);
}

account_id quota_tracker::quota_account(const operation& operation) const {
  return quotas::quota_account(author_of(operation, self_), self_, *mesh_);
}

quota_tracker::room quota_tracker::room_in(node_index lane) const {
  const auto owner = usage_.find(lane);
  const auto bytes = balance_of(lane);
  std::size_t max_batches = SIZE_MAX;
  if (backlog_in(lane).reaches(/*quarters=*/4))
    max_batches = 0;
  else if (owner != usage_.end() && !owner->second.backlog.empty())
    max_batches = batches_with_backlog;
  // Batches that are stored when the budget ends are paid from the reserve. They must not use
  // all of it, because the node needs the rest to vote (S32.2).
  return {max_batches,
          std::min(bytes.room(), reserve_bytes_under_way + bytes.budget_left() / 64)};
}

bool quota_tracker::is_reserved(const operation& operation) const {
  return !operation.carried && operation.home.value_or(self_) == self_
         && balance_of(self_).is_reserved(operation);
}

admission quota_tracker::admit_payer(const operation& operation) {
  if (operation.author != contracts::node_account) return admission::accepted;
  const auto author = author_of(operation, self_);
  const auto payer = quotas::payer_of(operation, author, *mesh_);
  return payer == author ? admission::accepted : admit({payer}, 0, {});
}

/// None of the checks depends on the size, so a small operation cannot pass a large one.
admission quota_tracker::admit(const sender& source, std::size_t size_bytes,
                               const pending& before) {
  const auto& [name, home] = source.account;
  const auto balance = balance_of(self_);
  if (source.reserved)
    return balance.allows_reserved() ? admission::accepted : admission::over_budget;
  if (balance.budget_left() == 0) return admission::over_budget;
  const auto used = usage_of(source.account);
  if (used.deferred > 0 && before.queued >= max_queued_behind_deferred)
    return admission::deferred;
  if (!name.empty()) {
    const auto payer = balance_of(home);
    const auto limits = limits_of(source.account);
    if (payer.budget_left() == 0) return admission::over_budget;
    if (!payer.allows(used, before.bytes))
      return limits.bytes_per_day ? admission::over_limit : admission::over_share;
    // The counter drains at the rate of the limit. So an account may be ahead by the gas of one
    // second.
    if (const auto gas = gas_used_.find(name); home == self_ && limits.gas_per_second
                                               && gas != gas_used_.end()
                                               && gas->second > *limits.gas_per_second)
      return admission::over_limit;
  }
  if (home == self_) return admission::accepted;
  // The sender belongs to another node. That node pays for valid operations, but this lane pays
  // for those that turn out to be invalid or repeated (S34.2). So we accept from each node only
  // as much as our own budget has left.
  auto& sent = foreign_bytes_[home];
  if (sent >= balance.budget_left()) return admission::over_share;
  sent += size_bytes + quotas::receipt_bytes;
  return admission::accepted;
}

/// Keeps the backlog of this lane below its limit, so that the node can always vote. The fuller
/// the backlog is, the fewer senders may add to it:
/// - From a half on, accounts without deferred operations get a few through, and the others
///   none.
/// - From three quarters on, only reserved operations get through.
///
/// For senders of other nodes, each step comes a quarter earlier.
std::size_t quota_tracker::max_in_lane(const sender& source) const {
  if (source.reserved) return SIZE_MAX;
  const auto& [name, home] = source.account;
  const auto lane = backlog_in(self_);
  const auto payer = balance_of(home);
  const auto used = usage_of(source.account);
  if (lane.reaches(/*quarters=*/home == self_ ? 3 : 2) || balance_of(self_).budget_left() == 0)
    return 0;
  const auto max_deferred_bytes =
      name.empty() ? max_deferred_bytes_of_node : max_deferred_bytes_of_account;
  if (used.deferred_bytes >= max_deferred_bytes) return 0;
  const bool can_pay = name.empty() ? payer.allows_reserved() : payer.allows(used);
  if (!can_pay) return 0;
  // If our newest deferred operations are in another lane, a voter carries them. It counts all
  // our accounts as one sender. So we also watch their sum, and slow down at a quarter of that
  // sender's limits.
  const auto local_usage = usage_.find(self_);
  const bool is_carried = local_usage != usage_.end() && !local_usage->second.backlog.empty()
                          && local_usage->second.backlog.back().tip.lane != self_;
  const auto all = is_carried ? usage_of({{}, self_}) : account_usage();
  if (lane.reaches(/*quarters=*/home == self_ ? 2 : 1)
      || all.deferred >= max_deferred_of_node / 4
      || all.deferred_bytes >= max_deferred_bytes_of_node / 4)
    return used.deferred > 0 ? 0 : few_operations;
  const auto limit = name.empty() ? max_deferred_of_node : max_deferred_of_account;
  const auto allowed =
      used.deferred == 0 ? SIZE_MAX : limit - std::min<std::size_t>(limit, used.deferred);
  // Only a node whose operations we carry gets here without a budget. It still has its reserve,
  // so a few of its operations get through, such as votes.
  return payer.budget_left() == 0 ? std::min(allowed, few_operations) : allowed;
}

} // namespace tallymesh::mempool
