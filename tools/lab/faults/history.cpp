#include "tools/lab/faults/history.hpp"

#include <set>

namespace tallymesh::faults {

void client_history::submitted(const operation_name& name, std::uint16_t node, duration when,
                               std::string call) {
  entries_.try_emplace(name, entry{node, when, std::nullopt, {}, std::move(call)});
}

void client_history::acknowledged(const operation_name& name, std::uint16_t node,
                                  duration when) {
  auto& record = entries_[name];
  if (record.acknowledged) return;
  record.node = node;
  record.acknowledged = when;
  ++acknowledgements_;
}

void client_history::refused(const operation_name& name, std::uint16_t node, duration when,
                             std::string why) {
  if (entries_[name].acknowledged) return;
  acknowledged(name, node, when);
  entries_[name].refusal = std::move(why);
}

bool client_history::is_acknowledged(const operation_name& name) const {
  const auto at = entries_.find(name);
  return at != entries_.end() && at->second.acknowledged;
}

bool client_history::was_live(duration since, duration until) const {
  for (const auto& [name, record] : entries_)
    if (record.submitted >= since && record.acknowledged && *record.acknowledged <= until)
      return true;
  return false;
}

namespace {

std::string name_of(std::uint16_t node) { return "n" + std::to_string(node + 1); }

/// All ledgers must have the same block at each height, and end at the same height.
void check_same(const std::vector<ledger_copy>& ledgers, std::vector<finding>& findings) {
  std::map<std::uint64_t, std::pair<std::string, std::uint16_t>> first;
  std::map<std::uint64_t, std::vector<std::uint16_t>> by_height;
  for (const auto& ledger : ledgers) {
    by_height[ledger.blocks.empty() ? 0 : ledger.blocks.back().height].push_back(ledger.node);
    for (const auto& block : ledger.blocks) {
      const auto [earlier, is_new] =
          first.emplace(block.height, std::pair(block.name, ledger.node));
      if (is_new || earlier->second.first == block.name) continue;
      findings.push_back({check::no_divergence, "at height " + std::to_string(block.height)
                                                    + " " + name_of(ledger.node) + " holds "
                                                    + block.name + ", "
                                                    + name_of(earlier->second.second)
                                                    + " holds " + earlier->second.first});
      break;
    }
  }
  if (by_height.size() < 2) return;
  std::string text;
  for (const auto& [height, nodes] : by_height)
    for (const auto node : nodes)
      text += (text.empty() ? "" : ", ") + name_of(node) + " ends at height "
              + std::to_string(height);
  findings.push_back({check::converged, text});
}

/// No operation may have run twice. One that was acknowledged must be in the ledger, and one
/// that was answered as refused must not. A call is checked only at the node that has answered
/// it.
void check_operations(const client_history& clients, const ledger_copy& ledger,
                      std::vector<finding>& findings) {
  std::set<operation_name> ran;
  for (const auto& block : ledger.blocks)
    for (const auto& each : block.operations)
      if (!ran.insert(each).second)
        findings.push_back(
            {check::exactly_once, "operation " + each + " ran twice on " + name_of(ledger.node)
                                      + ", again at height " + std::to_string(block.height)});
  for (const auto& [name, entry] : clients.entries()) {
    const bool is_checked_here = entry.call.empty() || entry.node == ledger.node;
    const bool should_have_run = entry.refusal.empty();
    if (entry.acknowledged && is_checked_here && ran.contains(name) != should_have_run) {
      findings.push_back(
          {check::no_lost_ack,
           "operation " + name + ", acknowledged by " + name_of(entry.node) + " at "
               + duration_text(*entry.acknowledged)
               + (entry.refusal.empty() ? ", is not on " : " as refused, has run on ")
               + name_of(ledger.node)});
      break; // one for each ledger is enough
    }
  }
}

/// All operations of the clients are valid, but a wrong clock can make them expire.
void check_refusals(const client_history& clients, std::vector<finding>& findings) {
  std::set<std::string> reported; // a wrong call is refused in every round
  for (const auto& [name, entry] : clients.entries()) {
    if (entry.refusal.empty() || has_expired(entry.refusal)) continue;
    const auto subject = entry.call.empty() ? "operation " + name : entry.call + ", which";
    if (reported.insert(subject).second)
      findings.push_back({std::nullopt, subject + " was refused at " + name_of(entry.node)
                                            + ": " + entry.refusal});
  }
}

} // namespace

std::string to_string(const finding& found) {
  return found.violated ? std::string(to_string(*found.violated)) + ": " + found.text
                        : found.text;
}

bool has_expired(std::string_view result) {
  return result == "expired" || result == "valid_too_long";
}

std::vector<finding> judge_balances(const settlement_copy& copy, std::uint64_t settled) {
  std::vector<finding> found;
  const auto report = [&](const std::string& text) {
    found.push_back({check::balances_zero, "on " + name_of(copy.node) + ", " + text});
  };
  __extension__ std::map<std::string, __int128> sums; // cannot overflow
  for (const auto& each : copy.balances)
    sums[each.currency] += each.amount.units;
  for (const auto& [currency, sum] : sums)
    if (sum != 0) report("the balances of " + currency + " do not add up to zero");
  if (copy.transfers != settled)
    report("there are " + std::to_string(copy.transfers)
           + " transfers, but the receipts report " + std::to_string(settled));
  else if (settled == 0 || copy.balances.empty())
    report("there is nothing to check, because no call has settled anything");
  return found;
}

std::vector<finding> judge(const client_history& clients,
                           const std::vector<ledger_copy>& ledgers) {
  std::vector<finding> found;
  check_same(ledgers, found);
  check_refusals(clients, found);
  for (const auto& each : ledgers)
    check_operations(clients, each, found);
  return found;
}

} // namespace tallymesh::faults
