#include "messages/protocol/epoch.hpp"

#include "messages/encoding/encoding_archive.hpp"

#include <algorithm>
#include <charconv>

namespace tallymesh {

// In wire.cpp, which encodes blocks.
extern template bytes encode(const handover&);
extern template result<handover> decode<handover>(bytes_view);

mesh_version vm_id::number() const {
  mesh_version read = 0;
  if (version.starts_with(prefix))
    std::from_chars(version.data() + prefix.size(), version.data() + version.size(), read);
  return read;
}

digest voter_set::id() const { return hash(digest_kind::voter_set, encode(*this)); }

const voter_set::voter* voter_set::find(node_index number) const {
  const auto at = std::ranges::lower_bound(voters, number, {}, &voter::number);
  return at != voters.end() && at->number == number ? &*at : nullptr;
}

validator_set voter_set::validators(const digest& chain) const {
  std::vector<node_index> numbers;
  for (const auto& each : voters)
    numbers.push_back(each.number);
  return validator_set::make(chain, epoch, std::move(numbers), lanes);
}

credentials voter_set::verifier(const digest& chain) const {
  return {.domain = {chain, epoch},
          .verify = [all = *this](node_index signer, bytes_view message,
                                  const signature& signature) {
            const auto* listed = all.find(signer);
            return listed && verify(listed->vote_key, message, signature);
          }};
}

/// Checks only the form of `next`: its epoch, its limits, and that the numbers of its voters
/// are strictly ascending and below `lanes`.
static bool can_follow(const voter_set& next, const voter_set& before) {
  const auto& all = next.voters;
  return next.epoch == before.epoch + 1 && !all.empty() && all.size() <= limits::max_nodes
         && next.lanes >= before.lanes && next.lanes <= limits::max_members
         && all.back().number < next.lanes
         && std::ranges::adjacent_find(all, std::greater_equal(), &voter_set::voter::number)
                == all.end();
}

recovery_plan recovery_plan::make(const sealed_block& base, recovery_terms terms) {
  sealed_block first;
  first.content = {.epoch = terms.next.epoch - 1,
                   .view = base.content.view + 1,
                   .height = base.content.height + 1,
                   .parent_view = base.content.view,
                   .parent = base.id,
                   .time_ms = base.content.time_ms,
                   .closes = closing{terms.next.id(), {}, encode(terms)}};
  first.body = encode(first.content);
  first.id = hash(digest_kind::block, bytes_view(first.body));
  return {std::make_shared<const sealed_block>(std::move(first)), std::move(terms)};
}

result<recovery_plan> recovery_plan::open(bytes body) {
  TALLYMESH_TRY(auto block, open_block(std::move(body), /*leader=*/0, /*signed_by=*/{}));
  const auto& content = block->content;
  if (!content.is_recovery() || content.is_flush() || !content.cut.empty())
    return make_error(errc::malformed, "not a recovery block");
  TALLYMESH_TRY(auto terms, decode<recovery_terms>(content.closes->recovery));
  // The earlier voter set is unknown here, except for its epoch. `verify` compares with the
  // real one.
  if (!can_follow(terms.next, {.epoch = content.epoch}) || !terms.next.find(terms.source)
      || terms.next.id() != content.closes->next || terms.final_height >= content.height
      || terms.prepared_ms < 0 || terms.prepared_ms > max_prepared_ms
      || std::ranges::any_of(terms.excluded, [&](node_index x) { return terms.next.find(x); }))
    return make_error(errc::malformed, "a recovery block with impossible terms");
  return recovery_plan{std::move(block), std::move(terms)};
}

handover recovery_plan::as_handover() const {
  return {terms.next, {{block}, {item_kind::finalize, block->content.view, block->id, {}}}};
}

const recovery_plan* find_plan(std::span<const recovery_plan> accepted, std::uint32_t epoch) {
  const auto found = std::ranges::find(
      accepted, epoch, [](const recovery_plan& each) { return each.block->content.epoch; });
  return found == accepted.end() ? nullptr : &*found;
}

bool departs_from(std::span<const recovery_plan> accepted, const sealed_block& final_block) {
  const auto* plan = find_plan(accepted, final_block.content.epoch);
  if (!plan) return final_block.content.is_recovery();
  // The plan's block is the only one that may close this epoch, or lie above the base.
  return (final_block.content.closes || final_block.content.height > plan->base_height())
         && final_block.id != plan->block->id;
}

/// S30.4: a recovery has no signatures of a quorum, so anyone could make one up. Its handover
/// is valid only if it is exactly that of a plan which the operator has accepted.
static result<void> verify_consent(const handover& ended, const voter_set& before,
                                   std::span<const recovery_plan> accepted) {
  const auto* plan = find_plan(accepted, before.epoch);
  if (plan && encode(ended) == encode(plan->as_handover())) return {};
  return make_error(
      errc::forbidden,
      "epoch " + std::to_string(before.epoch) + " was ended by the recovery "
          + ended.proof.blocks[0]->id.fingerprint()
          + ", which genesis.toml does not accept; only if the operators have "
            "agreed on it, run `tally node recover accept`, or copy their genesis.toml");
}

result<void> verify(const handover& ended, const voter_set& before, const digest& chain,
                    std::span<const recovery_plan> accepted) {
  const auto& [blocks, finalization] = ended.proof;
  if (!can_follow(ended.next, before))
    return make_error(errc::malformed,
                      "expected the voters of epoch " + std::to_string(before.epoch + 1));
  if (!blocks.empty() && blocks[0]->content.is_recovery())
    return verify_consent(ended, before, accepted);
  // S23.3: the proof is the closing block, perhaps followed by one flush block that names it.
  // Both must name the next voters, and the finalization is for the last of them.
  const auto next = ended.next.id();
  if (blocks.empty() || blocks.size() > 2 || blocks[0]->content.closes != closing{next, {}}
      || (blocks.size() == 2 && blocks[1]->content.closes != closing{next, blocks[0]->id}))
    return make_error(errc::malformed, "the closing block does not name these voters");
  if (finalization.kind != item_kind::finalize || finalization.block != blocks.back()->id)
    return make_error(errc::malformed, "the certificate does not finalize the closing block");
  return verify(finalization, before.validators(chain), before.verifier(chain));
}

bool departs_from(std::span<const handover> trusted, const sealed_block& final_block) {
  // `end` is the handover that ends the block's epoch, if `trusted` reaches that far.
  const auto end = std::ranges::partition_point(trusted, [&](const handover& each) {
    return each.next.epoch <= final_block.content.epoch;
  });
  return end != trusted.end()
         && (final_block.content.closes || final_block.content.height >= end->height())
         && final_block.id != end->proof.blocks.front()->id;
}

std::uint32_t first_epoch_of(node_index node, const public_key& link_key,
                             const voter_set& first, std::span<const handover> ended) {
  // A voter set can have the new link key together with the vote key of the epoch before. That
  // vote key was offered with an earlier link key, so such an epoch does not count.
  const auto* before = first.find(node);
  if (before && before->link_key == link_key) return first.epoch;
  for (const auto& each : ended) {
    const auto* current = each.next.find(node);
    if (current && current->link_key == link_key
        && (!before || before->vote_key != current->vote_key))
      return each.next.epoch;
    before = current;
  }
  return UINT32_MAX;
}

std::string write_handovers(std::span<const handover> all) {
  std::string out;
  for (const auto& each : all)
    out += to_hex(encode(each)) + "\n";
  return out;
}

static result<handover> read_handover(std::string_view line, const voter_set& before,
                                      const digest& chain,
                                      std::span<const recovery_plan> accepted) {
  if (line.ends_with('\r')) line.remove_suffix(1);
  const auto raw = from_hex(line);
  if (!raw) return make_error(errc::malformed, "expected hexadecimal digits");
  TALLYMESH_TRY(auto ended, decode<handover>(*raw));
  TALLYMESH_CHECK(verify(ended, before, chain, accepted));
  // A handover can have valid signatures, and still belong to the part of the chain that a
  // recovery has given up.
  if (departs_from(accepted, *ended.proof.blocks[0]))
    return make_error(errc::forbidden,
                      "epoch " + std::to_string(ended.next.epoch)
                          + " is void, because the recovery in genesis.toml has given it up; a "
                            "node must run `tally node recover accept`");
  return ended;
}

result<std::vector<handover>> read_handovers(std::string_view text, const voter_set& first,
                                             const digest& chain,
                                             std::span<const recovery_plan> accepted) {
  std::vector<handover> all;
  while (!text.empty()) {
    const auto line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    auto next = read_handover(line, all.empty() ? first : all.back().next, chain, accepted);
    if (!next)
      return make_error(next.error().code,
                        "line " + std::to_string(all.size() + 1) + ": " + next.error().context);
    all.push_back(std::move(*next));
  }
  return all;
}

TALLYMESH_ENCODING(voter_set);

} // namespace tallymesh
