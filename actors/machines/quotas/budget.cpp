#include "actors/machines/quotas/budget.hpp"

#include <algorithm>
#include <charconv>

namespace tallymesh::quotas {

constexpr std::uint64_t steps_per_day = 86'400'000 / refill_step_ms;

static bool is_one_of(const operation& operation, std::string_view contract,
                      std::initializer_list<std::string_view> actions) {
  return operation.contract == contract && std::ranges::count(actions, operation.action) > 0;
}

bool is_answer(const operation& operation) {
  return operation.author == contracts::node_account
         && (is_one_of(operation, "mesh", {"verdict", "advance", "retire"})
             || is_one_of(operation, "erasure", {"attest", "finish"})
             || is_one_of(operation, "reconciliation", {"attest"})
             || is_one_of(operation, "distribution", {"confirm", "expire_transaction"}));
}

account_id quota_account(const account_id& author, node_index origin,
                         const contracts::mesh_facts& mesh) {
  const bool is_hosted =
      mesh.host_of(author.home) != author.home && author.name != contracts::node_account;
  return is_hosted ? quota_account(author, origin) : author;
}

account_id quota_account(const account_id& author, node_index payer) {
  return author.home == payer ? author : account_id{'@' + std::to_string(author.home), payer};
}

std::optional<node_index> hosted_party_of(std::string_view quota_name) {
  if (!quota_name.starts_with('@')) return std::nullopt;
  node_index number = 0;
  std::from_chars(quota_name.data() + 1, quota_name.data() + quota_name.size(), number);
  return number;
}

contracts::account_limits limits_of(const account_id& payer,
                                    const contracts::mesh_facts& mesh) {
  if (const auto party = hosted_party_of(payer.name))
    return *party < mesh.parties.size() ? mesh.parties[*party].limits
                                        : contracts::account_limits();
  const auto* found = mesh.find_account(payer.home, payer.name);
  return found ? found->limits : contracts::account_limits();
}

account_id payer_of(const operation& operation, const account_id& usual,
                    const contracts::mesh_facts& mesh) {
  if (operation.author != contracts::node_account
      || !is_one_of(operation, "encryption", {"share"}))
    return usual;
  const auto named = map_view(operation.arguments).find("payer");
  const auto full_name = holds<std::string>(named) ? as_text(content_of(named)) : "";
  if (mesh.find_account(full_name) == nullptr) return usual;
  const auto at = full_name.find('@');
  const auto payer = quota_account(
      {std::string(full_name.substr(0, at)), *mesh.index_of(full_name.substr(at + 1))},
      usual.home, mesh);
  // The author chooses the argument `payer`, so it must not be able to charge another node.
  return payer.home == usual.home ? payer : usual;
}

balance::balance(const node_usage& usage, const contracts::mesh_facts& mesh,
                 std::int64_t time_ms)
    : budget(mesh.bytes_per_day(usage.node)), budget_used(usage.budget_used_bytes),
      reserve_used(usage.reserve_used_bytes), prepaid(usage.prepaid_bytes), mesh_(mesh),
      node_(usage.node), since_ms_(usage.time_ms), time_ms_(std::max(time_ms, usage.time_ms)),
      // The accounts share the refill equally. One more share is for an account that has used
      // nothing yet.
      account_bytes_per_day_(budget / (usage.metered_accounts + 1)) {
  // A quorum has lowered the budget. What the node has used of the old one must not block it
  // for more than a day.
  if (budget < usage.bytes_per_day) budget_used = std::min(budget_used, 2 * budget);
  // Nor may the node escape the lower budget by prepaid bytes that it has saved.
  if (budget < usage.bytes_per_day) prepaid = std::min(prepaid, budget);
  auto amount = refill(budget);
  for (auto* used : {&reserve_used, &budget_used}) {
    const auto part = std::min(*used, amount);
    *used -= part;
    amount -= part;
  }
}

bool balance::is_reserved(const operation& operation) const {
  const bool is_checkpoint =
      operation.author == contracts::node_account
      && is_one_of(operation, "mesh", {"checkpoint", "confirm_checkpoint"});
  if (is_answer(operation) || is_checkpoint)
    return budget_left() > 0 || reserve_used < task_reserve_bytes
           || (is_answer(operation) && prepaid > 0);
  if (operation.contract != "mesh") return false;
  // A vote on nodes takes effect only with the keys for the next epoch.
  if (operation.author == contracts::node_account)
    return is_one_of(operation, "mesh", {"ready", "started"});
  const auto* author = mesh_.find_account(node_, operation.author);
  return author != nullptr && author->is_admin && author->is_active
         && is_one_of(operation, "mesh",
                      {"add_node", "remove_node", "keep_node", "rekey_node", "move_node",
                       "set_budget", "set_parties", "limit_party", "upgrade_vm",
                       "give_up_history", "approve", "reject", "change_account"});
}

std::uint64_t balance::room() const {
  // The use of the reserve can exceed `reserve_bytes`. Unlike in `reserve_left`, that excess
  // counts here, and lowers the room that prepaid bytes give.
  const auto beyond_budget = reserve_bytes + prepaid;
  return budget_left() + beyond_budget - std::min(beyond_budget, reserve_used);
}

/// How much is refilled at this rate between the time of the record and that of the balance.
std::uint64_t balance::refill(std::uint64_t bytes_per_day) const {
  if (since_ms_ == time_ms_) return 0;
  // A small limit earns less than a byte in a step, which would be rounded to nothing. So we
  // subtract two totals that are both counted from 1970.
  const auto total_refill = [&](std::int64_t ms) {
    return __uint128_t{bytes_per_day} * (ms / refill_step_ms) / steps_per_day;
  };
  return static_cast<std::uint64_t>(
      std::min<__uint128_t>(total_refill(time_ms_) - total_refill(since_ms_), UINT64_MAX));
}

std::optional<std::uint64_t> balance::limit_of(const account_usage& account) const {
  return limits_of({account.name, node_}, mesh_).bytes_per_day;
}

std::uint64_t balance::used_by(const account_usage& account) const {
  const auto used = std::min(account.used_bytes, budget_used + reserve_used + budget);
  return used - std::min(used, refill(limit_of(account).value_or(account_bytes_per_day_)));
}

bool balance::allows(const account_usage& account, std::uint64_t pending_bytes) const {
  return budget_left() > 0
         && used_by(account) + pending_bytes < limit_of(account).value_or(budget_left());
}

/// How long it takes from now until more than `bytes` are refilled, or a day if that is
/// shorter. The first `+ 1` makes it "more than", and the second rounds the steps up. The
/// present step has partly passed.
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
  // Without a limit, the account waits until its use is below the rest of the budget. The first
  // falls while the second grows, so the two rates add up.
  return time_to_refill_ms(used_by(account) - limit.value_or(budget_left()),
                           limit.value_or(account_bytes_per_day_ + budget));
}

std::int64_t balance::reserved_wait_ms() const {
  return allows_reserved() ? 0 : time_to_refill_ms(reserve_used - reserve_bytes, budget);
}

} // namespace tallymesh::quotas
