#include "tools/lab/simulator/node/members.hpp"

#include "tools/lab/simulator/quick_credentials.hpp"

#include <bit>

namespace tallymesh::simulation {

operation member_change::as_operation() const {
  operation encoded;
  encoded.id.raw = std::bit_cast<decltype(encoded.id.raw)>(*this);
  encoded.contract = "mesh";
  return encoded;
}

model_members::model_members(std::uint32_t epoch, std::uint16_t founders) {
  facts.parties.resize(founders);
  facts.newest = {epoch, {}, founders, {}};
  for (node_index i = 0; i < founders; ++i)
    facts.newest.voters.push_back({i, {}, {}, {}, quick_vote_key(i, 0)});
}

bool model_members::may_offer(node_index node) const {
  if (!is(node, node_role::voter)) return is(node, node_role::candidate);
  return facts.needs_epoch() || rekeyed.contains(node) || !renewed.contains(node);
}

void model_members::execute(const operation& operation, node_index origin,
                            std::uint32_t epoch) {
  if (operation.contract != "mesh") return;
  const auto change = std::bit_cast<member_change>(operation.id.raw);
  const bool is_sealed = facts.newest.epoch > epoch;
  switch (change.kind) {
  case change_kind::add:
  case change_kind::add_observer:
    facts.parties.emplace_back().role =
        change.kind == change_kind::add ? node_role::candidate : node_role::observer;
    break;
  case change_kind::remove:
    if (is(change.node, node_role::voter)) facts.parties[change.node].role = node_role::leaving;
    break;
  case change_kind::rekey:
    rekeyed.insert(change.node);
    break;
  case change_kind::ready:
    if (is_sealed || change.epoch != epoch + 1 || !may_offer(origin)) return;
    // A voter that causes an epoch by itself uses up its one renewal (S21.4). An offer after a
    // rekey, or for an epoch that is coming anyway, does not count.
    if (rekeyed.erase(origin) == 0 && is(origin, node_role::voter) && !facts.needs_epoch())
      renewed.insert(origin);
    facts.parties[origin].offered = quick_vote_key(origin, change.key);
  }
  if (!is_sealed && facts.needs_epoch()) facts.seal_if_ready();
}

} // namespace tallymesh::simulation
