#include "actors/runtime/status/usage_registry.hpp"

#include "actors/machines/quotas/budget.hpp"

#include <algorithm>
#include <cmath>

namespace tallymesh::node {

constexpr double usage_window_seconds = 60;

usage_registry::totals usage_registry::totals::at(std::int64_t later_ms) const {
  if (later_ms <= time_ms) return *this;
  const auto factor = std::exp((time_ms - later_ms) / (1000 * usage_window_seconds));
  return {gas * factor, bytes * factor, later_ms};
}

void usage_registry::update(const std::vector<node_usage>& changed) {
  const std::lock_guard guard(lock_);
  for (const auto& record : changed) {
    auto& node = nodes_[record.node];
    node.newest = record;
    for (const auto& each : record.accounts) {
      auto& sum = node.accounts[each.name];
      sum = sum.at(record.time_ms);
      sum.gas += each.gas;
      sum.bytes += each.bytes;
    }
  }
}

std::vector<usage_report> usage_registry::report(const contracts::mesh_facts& mesh,
                                                 std::int64_t now_ms) const {
  constexpr std::size_t max_accounts = 10;
  static const node_state unused;
  const std::lock_guard guard(lock_);
  std::vector<usage_report> all;
  for (node_index number = 0; number < mesh.parties.size(); ++number) {
    if (!mesh.parties[number].has_valid_keys()) continue;
    const auto found = nodes_.find(number);
    const auto& node = found == nodes_.end() ? unused : found->second;
    const quotas::balance bytes(
        found == nodes_.end() ? node_usage{.node = number} : node.newest, mesh, now_ms);
    auto& out = all.emplace_back();
    out.node = mesh.parties[number].name;
    out.budget_bytes = bytes.budget;
    out.budget_left_bytes = bytes.budget_left();
    out.reserve_left_bytes = bytes.reserve_left();
    for (const auto& [name, sum] : node.accounts) {
      const auto now = sum.at(now_ms);
      const auto& listed = node.newest.accounts;
      // The accounts of a record are sorted by name.
      const auto newest = std::ranges::lower_bound(listed, name, {}, &account_usage::name);
      const auto hosted = quotas::hosted_party_of(name);
      const usage_report::account account{
          hosted && *hosted < mesh.parties.size() ? '@' + mesh.parties[*hosted].name : name,
          {static_cast<std::uint64_t>(now.gas / usage_window_seconds),
           static_cast<std::uint64_t>(now.bytes / usage_window_seconds)},
          newest == listed.end() || newest->name != name ? 0 : newest->deferred};
      out.recent.gas_per_second += account.recent.gas_per_second;
      out.recent.bytes_per_second += account.recent.bytes_per_second;
      out.deferred += account.deferred;
      // An empty name stands for use that belongs to no account, and counts only in the sums.
      if (!name.empty() && (account.deferred > 0 || account.recent.bytes_per_second > 0))
        out.accounts.push_back(account);
    }
    // A byte costs about as much time as 20 gas.
    std::ranges::stable_sort(out.accounts, std::greater(), [](const auto& each) {
      return each.recent.gas_per_second + 20 * each.recent.bytes_per_second;
    });
    if (out.accounts.size() > max_accounts) out.accounts.resize(max_accounts);
  }
  return all;
}

} // namespace tallymesh::node
