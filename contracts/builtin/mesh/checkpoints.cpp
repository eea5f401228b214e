#include "contracts/builtin/mesh/checkpoints.hpp"

#include "contracts/execution/change_steps.hpp"
#include "contracts/execution/floors.hpp"
#include "contracts/execution/members.hpp"

namespace tallymesh::contracts::checkpoints {

bool is_by_voter(const transaction& tx) {
  const auto& facts = tx.facts();
  return facts.author.account == node_account
         && is_voter(tx.rules().mesh(), facts.author.party);
}

/// The checkpoints that began after `since_ms`, and the one before them; the newest first.
static result<std::vector<value_map>, refusal> begun_since(transaction& tx,
                                                           std::int64_t since_ms) {
  // We do not know how many there are, so the limit grows until a page has an older one, or
  // reaches the start of the table.
  for (std::size_t limit = 8;; limit *= 4) {
    TALLYMESH_TRY(auto rows, tx.range(checkpoints_table, {}, limit, /*descending=*/true));
    const auto older = std::ranges::find_if(
        rows, [&](const value_map& row) { return number_in(row, "time_ms") <= since_ms; });
    if (older == rows.end() && rows.size() == limit) continue;
    if (older != rows.end()) rows.erase(older + 1, rows.end());
    return rows;
  }
}

result<void, refusal> begin(transaction& tx) {
  const auto& facts = tx.facts();
  const bool is_ordered =
      facts.author.is_admin && is_voter(tx.rules().mesh(), facts.author.party);
  if (!is_ordered && !is_by_voter(tx)) return refuse(outcome::forbidden, "checkpoint");
  const auto forgotten_ms = facts.time_ms - id_days * day_ms;
  TALLYMESH_TRY(const auto earlier, begun_since(tx, forgotten_ms));
  const auto height = static_cast<std::int64_t>(facts.height);
  // S39.1: all voters ask for the weekly checkpoint, so only the first request begins it. The
  // administrators of each voter can order one more in a week.
  for (const auto& each : earlier) {
    if (number_in(each, "time_ms") <= facts.time_ms - interval_ms) break;
    // A voter's request has nothing to do if this week has a checkpoint. An order has nothing
    // to do if its block is a checkpoint already.
    if (!is_ordered || number_in(each, "height") == height) return {};
    if (text_in(each, "ordered_by") == facts.author.party)
      return refuse(outcome::refused_by_contract, "too_often");
  }
  // S39.1: a node that joins derives the indexes from the rows, which is not possible in the
  // middle of a change in steps.
  TALLYMESH_TRY(const auto changes, tx.range(changes_table, {}, SIZE_MAX));
  if (std::ranges::any_of(changes, is_taking_steps))
    return refuse(outcome::wrong_state, "changes");
  // S42.1: ids are forgotten up to the newest checkpoint that is at least `id_days` old.
  if (!earlier.empty() && number_in(earlier.back(), "time_ms") <= forgotten_ms)
    TALLYMESH_CHECK(
        tx.put(horizon_table,
               make_row({{"name", "ids"}, {"height", number_in(earlier.back(), "height")}})));
  return tx.put(checkpoints_table,
                make_row({{"height", height},
                          {"time_ms", facts.time_ms},
                          {"ordered_by",
                           is_ordered ? value(std::string(facts.author.party)) : value()}}));
}

result<void, refusal> confirm(transaction& tx, const value_map& arguments) {
  if (!is_by_voter(tx)) return refuse(outcome::forbidden, "confirm_checkpoint");
  const auto &height = *find(arguments, "height"), &state = *find(arguments, "digest");
  const value node(std::string(tx.facts().author.party));
  TALLYMESH_TRY(const auto checkpoint, tx.get(checkpoints_table, {height}));
  if (!checkpoint) return refuse(outcome::not_found, "checkpoints");
  TALLYMESH_TRY(const auto earlier_vote, tx.get(votes_table, {height, node}));
  if (earlier_vote || find(*checkpoint, "digest") != nullptr) return {};
  TALLYMESH_CHECK(
      tx.put(votes_table, make_row({{"height", height}, {"node", node}, {"digest", state}})));
  TALLYMESH_TRY(const auto votes, tx.range(votes_table, {height}, limits::max_members));
  TALLYMESH_CHECK(tx.charge_party_searches(votes.size() + 1));
  const auto& mesh = tx.rules().mesh();
  const auto equal_votes = std::ranges::count_if(votes, [&](const value_map& vote) {
    return *find(vote, "digest") == state && is_voter(mesh, text_in(vote, "node"));
  });
  if (static_cast<std::size_t>(equal_votes) < mesh.quorum())
    return {}; // S39.4: not certified yet
  return tx.put(checkpoints_table, make_row({{"height", height}, {"digest", state}}));
}

} // namespace tallymesh::contracts::checkpoints
