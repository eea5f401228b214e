#include "actors/maintenance/proposals/candidates.hpp"

#include <algorithm>

namespace tallymesh::maintenance {

static constexpr std::size_t findings_bytes = 3'900; // the table takes 4000 characters

static pending_operation verdict_of(const std::string& proposal, const findings& found) {
  pending_operation verdict{
      .contract = "mesh", .action = "verdict", .arguments = {}, .purpose = proposal};
  auto& arguments = verdict.arguments;
  put(arguments, "differing", static_cast<std::int64_t>(found.differing));
  if (!found.lines.empty()) put(arguments, "findings", found.text(findings_bytes));
  put(arguments, "good", found.good);
  put(arguments, "proposal", proposal);
  put(arguments, "replayed", static_cast<std::int64_t>(found.replayed));
  put(arguments, "rows", static_cast<std::int64_t>(found.rows));
  if (found.seconds) put(arguments, "seconds", static_cast<std::int64_t>(*found.seconds));
  put(arguments, "tests", static_cast<std::int64_t>(found.tests));
  return verdict;
}

result<findings> candidates::found_in(const waiting& proposal) {
  TALLYMESH_CHECK(begun_.begin(proposal.id));
  auto found = verify_(proposal);
  TALLYMESH_CHECK(begun_.finish(proposal.id));
  return found;
}

result<void> candidates::forget_others(const std::vector<waiting>& open) {
  const auto waits = [&](const std::string& id) {
    return std::any_of(open.begin(), open.end(),
                       [&](const auto& each) { return each.id == id; });
  };
  std::erase_if(found_, [&](const auto& each) { return !waits(each.first); });
  // We loop over a copy, because `forget` erases from the original.
  const auto left = begun_.left();
  for (const auto& [id, attempts] : left)
    if (!waits(id)) TALLYMESH_CHECK(begun_.forget(id));
  return {};
}

result<std::vector<pending_operation>>
candidates::verdicts_on(const std::vector<waiting>& open) {
  TALLYMESH_CHECK(forget_others(open));
  std::vector<const waiting*> unverified;
  for (const auto& each : open) {
    if (found_.contains(each.id)) continue;
    if (begun_.ended_the_node(each.id))
      found_[each.id].refuse("cannot be verified here: the node ended during each of "
                             + std::to_string(max_verification_attempts) + " attempts");
    else
      unverified.push_back(&each);
  }
  if (!unverified.empty()) {
    // Each run verifies only one proposal, because that can take seconds, and other tasks wait.
    const auto& next = *turns_.next(unverified, [](const waiting* each) {
      return each->proposer.substr(each->proposer.find('@') + 1);
    });
    TALLYMESH_TRY(auto found, found_in(next));
    found_.emplace(next.id, std::move(found));
  }
  std::vector<pending_operation> all;
  for (const auto& each : open)
    if (const auto at = found_.find(each.id); at != found_.end())
      all.push_back(verdict_of(each.id, at->second));
  return all;
}

} // namespace tallymesh::maintenance
