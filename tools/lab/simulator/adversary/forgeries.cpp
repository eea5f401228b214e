// The part of `adversary` with forged answers, invalid proposals and flooded lanes. A seed uses
// them only if options::strategies names them.
#include "tools/lab/simulator/adversary/adversary.hpp"

#include <algorithm>

namespace tallymesh::simulation {

namespace {

constexpr std::uint64_t max_known_tips = 600; ///< for each lane
constexpr std::size_t max_phantoms = 20;
/// Somewhat more than one block can order.
constexpr std::uint64_t flooding_batches = limits::max_block_batches + 44;

struct strategy_name {
  std::uint32_t bits;
  std::string_view name;
};
constexpr strategy_name strategy_names[] = {{strategy::all, "all"},
                                            {strategy::twins, "twins"},
                                            {strategy::rogue, "rogue"},
                                            {strategy::selective, "selective"},
                                            {strategy::equivocate, "equivocate"},
                                            {strategy::fork_lane, "fork_lane"},
                                            {strategy::withhold, "withhold"},
                                            {strategy::lie, "lie"},
                                            {strategy::garbage, "garbage"},
                                            {strategy::replay, "replay"},
                                            {strategy::hoard, "hoard"},
                                            {strategy::mute, "mute"},
                                            {strategy::amnesia, "amnesia"},
                                            {strategy::forge, "forge"},
                                            {strategy::overreach, "overreach"},
                                            {strategy::flood, "flood"},
                                            {strategy::treason, "treason"},
                                            {strategy::accuse, "accuse"},
                                            {strategy::quotas, "quotas"},
                                            {strategy::epochs, "epochs"},
                                            {strategy::recovery, "recovery"},
                                            {strategy::reads, "reads"},
                                            {strategy::observers, "observers"}};

template <class Sealed>
std::shared_ptr<const Sealed> with_forged_signature(const Sealed& genuine) {
  auto forged = genuine;
  forged.signed_by.raw[0] ^= 0x40;
  return std::make_shared<const Sealed>(std::move(forged));
}

} // namespace

std::optional<std::uint32_t> strategy::named(std::string_view names) {
  std::uint32_t found = 0;
  for (bool more = true; more;) {
    const auto end = names.find('+');
    const auto one =
        std::ranges::find(strategy_names, names.substr(0, end), &strategy_name::name);
    if (one == std::end(strategy_names)) return std::nullopt;
    found |= one->bits;
    more = end != names.npos;
    if (more) names.remove_prefix(end + 1);
  }
  return found;
}

std::string strategy::names_of(std::uint32_t strategies) {
  std::string names;
  for (const auto& [bits, name] : strategy_names) {
    // `all` is first in the table, and its bits are removed, so that its parts are not named
    // again.
    if ((strategies & bits) != bits) continue;
    strategies &= ~bits;
    if (!names.empty()) names += '+';
    names += name;
  }
  return names;
}

// --- answers

packet_ptr adversary::forge_answer(const member& attacker, const wire_message& honest) {
  if (const auto* answer = std::get_if<fetched_block>(&honest))
    return make_packet(fetched_block{with_forged_signature(*answer->block)});
  if (const auto* answer = std::get_if<fetched_range>(&honest)) {
    auto forged = *answer;
    forge_range(attacker, forged);
    return make_packet(std::move(forged));
  }
  if (const auto* answer = std::get_if<fetched_batches>(&honest)) {
    auto forged = *answer;
    forge_batches(attacker, forged);
    return make_packet(std::move(forged));
  }
  if (const auto* announced = std::get_if<status>(&honest)) { // so that peers ask it
    auto more = *announced;
    more.finalized_height += 1 + malice_.below(2);
    return make_packet(more);
  }
  return nullptr;
}

/// Blocks with invalid signatures, a block that does not belong there, or a certificate without
/// valid votes.
void adversary::forge_range(const member& attacker, fetched_range& range) {
  auto& last = range.blocks.back();
  switch (malice_.below(4)) {
  case 0: {
    auto& one = range.blocks[malice_.below(range.blocks.size())];
    one = with_forged_signature(*one);
    return;
  }
  case 1: {
    std::vector<block_ptr> strangers;
    for (const auto& [view, blocks] : blocks_)
      for (const auto& each : blocks)
        if (each->content.height > last->content.height) strangers.push_back(each);
    if (strangers.empty()) return;
    range.blocks.insert(range.blocks.end() - 1,
                        with_forged_signature(*malice_.pick(strangers)));
    return;
  }
  case 2:
    range.finalization = forged_finalization(attacker, *last);
    return;
  default:
    range.blocks.push_back(own_block_on(attacker.keys.self, attacker, *last));
    range.finalization = forged_finalization(attacker, *range.blocks.back());
  }
}

void adversary::forge_batches(const member& attacker, fetched_batches& reply) {
  if (malice_.chance(500)) {
    auto& one = reply.batches[malice_.below(reply.batches.size())];
    one = with_forged_signature(*one);
    return;
  }
  // An answer lists batches from the tip downwards. The forged one has the number that comes
  // next, but at least 1.
  const auto& last = reply.batches.back()->content;
  batch stranger{last.epoch, last.lane, std::max<std::uint64_t>(last.seq, 2) - 1,
                 random_digest(), last.operations};
  reply.batches.push_back(with_forged_signature(*seal(attacker.keys, std::move(stranger))));
}

/// Sends a block of its own as final, for a height that is not final, or where others have
/// another block.
void adversary::answer_with_own_block(node_index self, const member& attacker, node_index to,
                                      block_height height) {
  block_ptr parent;
  for (const auto& [view, blocks] : blocks_)
    for (const auto& each : blocks)
      if (each->content.height + 1 == height
          && (finalizations_.contains(view) || notarizations_.contains(view) || view == 0))
        parent = each;
  if (!parent) return;
  const auto block = own_block_on(self, attacker, *parent);
  home_.count(fault::forged_answer);
  home_.post(self, to,
             make_packet(fetched_range{{block}, forged_finalization(attacker, *block)}),
             /*promptly=*/true);
}

block_ptr adversary::own_block_on(node_index self, const member& attacker,
                                  const sealed_block& parent) {
  const auto& before = parent.content;
  block content;
  content.epoch = home_.nodes.epoch;
  content.view = before.view + 1;
  while (home_.nodes.votes(self) && home_.nodes.leader(content.view) != self)
    ++content.view;
  content.height = before.height + 1;
  content.parent_view = before.view;
  content.parent = parent.id;
  content.executed = before.executed;
  content.time_ms = std::max(before.time_ms, home_.wall_ms());
  return seal(attacker.keys, std::move(content));
}

/// It names a quorum of voters, but each of them has the attacker's signature.
certificate adversary::forged_finalization(const member& attacker, const sealed_block& block) {
  certificate certificate{item_kind::finalize, block.content.view, block.id, {}};
  const auto own = attacker.keys.make(certificate.kind, certificate.view, certificate.block);
  for (node_index signer = 0; signer < home_.nodes.quorum(); ++signer)
    certificate.votes.emplace_back(home_.nodes.voters[signer], own.signed_by);
  return certificate;
}

/// What a source passes on instead (S31.5); null for nothing. Its status stays true, so that it
/// keeps its subscribers as long as possible.
packet_ptr adversary::mislead(const member& attacker, node_index to, const packet_ptr& packet) {
  const auto& honest = packet->content;
  const auto* passed = std::get_if<batch_message>(&honest);
  const auto* attested = std::get_if<head_message>(&honest);
  if (std::holds_alternative<status>(honest) || std::holds_alternative<read_reply>(honest))
    return packet;
  if (attacker.victims.contains(to)) {
    home_.count(fault::silent_source);
    return nullptr;
  }
  if (malice_.chance(500)) return packet;
  home_.count(fault::false_source);
  if (passed) {
    auto content = passed->batch->content;
    content.operations.front().id.raw[0] ^= 0x55;
    return make_packet(batch_message{seal(attacker.keys, std::move(content))});
  }
  if (!attested) return forge_answer(attacker, honest);
  auto head = attested->head;
  if (malice_.chance(500))
    head.root = random_digest();
  else
    head.signatures.front().second.raw[0] ^= 0x40;
  return make_packet(head_message{std::move(head)});
}

// --- proposals

block_ptr adversary::best_certified(view_number below) const {
  auto best = blocks_.at(0).front();
  for (const auto* kind : {&notarizations_, &finalizations_})
    for (const auto& [view, each] : *kind)
      if (const auto at = by_digest_.find(each.block);
          view < below && at != by_digest_.end() && view > best->content.view)
        best = at->second;
  return best;
}

/// A proposal with exactly one mistake, sent to all.
void adversary::overreach(node_index self, member& attacker, view_number view) {
  const auto parent = best_certified(view);
  const auto* below = cut_after(parent->id);
  if (!below) return;
  block content;
  content.epoch = home_.nodes.epoch;
  content.view = view;
  content.height = parent->content.height + 1;
  content.parent_view = parent->content.view;
  content.parent = parent->id;
  content.executed = parent->content.executed;
  content.time_ms = std::max(parent->content.time_ms, home_.wall_ms());
  // The mistake is a wrong height, a result of the block's own height, evidence with false
  // signatures or, in most cases, an invalid cut.
  switch (malice_.below(10)) {
  case 0:
    ++content.height;
    break;
  case 1:
    content.executed = {content.height, random_digest()};
    break;
  case 2:
    content.contradictions.push_back(
        {attacker.keys.make(item_kind::nullify, view, {}),
         attacker.keys.make(item_kind::finalize, view, parent->id)});
    for (auto* each : {&content.contradictions[0].first, &content.contradictions[0].second})
      each->signer = static_cast<node_index>((self + 1) % home_.nodes.size);
    break;
  default:
    reach_too_far(attacker, content, *below);
  }
  attacker.boasts = attacker.boasts || (!phantoms_.empty() && malice_.chance(300));
  const auto block = seal(attacker.keys, std::move(content));
  home_.count(fault::overreach);
  home_.note(
      [&] { return "n" + std::to_string(self) + " overreaches: " + describe(block->content); });
  send_some(self, proposal{block, justify(block->content)}, 1000);
  learn(block);
}

std::vector<lane_tip> adversary::known_tips(node_index lane) const {
  std::vector<lane_tip> tips;
  for (auto at = next_in_lane_.lower_bound({lane, digest{}});
       at != next_in_lane_.end() && at->first.first == lane && tips.size() < max_known_tips;
       ++at)
    tips.insert(tips.end(), at->second.begin(), at->second.end());
  return tips;
}

/// A batch of its own lane that does not follow the tip in the parent's cut.
std::optional<lane_tip> adversary::beside(const member& attacker, const full_cut& below) {
  const auto self = attacker.keys.self;
  const auto& base = below[self];
  const auto fork = attacker.forks.find(base.seq);
  if (fork == attacker.forks.end() || fork->second->id == base.batch) return std::nullopt;
  auto next = fork->second->content;
  ++next.seq;
  next.parent = fork->second->id;
  const auto batch = seal(attacker.keys, std::move(next));
  learn(batch);
  send_some(self, batch_message{batch}, 1000);
  return batch->tip();
}

/// A cut beyond the limits, below the parent's, on another branch, or with batches that do not
/// exist.
void adversary::reach_too_far(const member& attacker, block& content, const full_cut& below) {
  if (const auto other = beside(attacker, below)) {
    content.cut = {*other};
    return;
  }
  enum : std::uint64_t { many, lower, unrelated, phantom, far_phantom, kinds };
  const auto variant = attacker.flooded && malice_.chance(500) ? many : malice_.below(kinds);
  const auto max_ahead = 1 + malice_.below(flooding_batches);
  for (const auto& base : below) {
    const auto known = known_tips(base.lane);
    auto tip = base;
    if (variant == many) {
      for (const auto& each : known)
        if (each.seq > tip.seq && each.seq <= base.seq + max_ahead) tip = each;
    } else if (variant == lower || variant == unrelated) {
      if (!known.empty()) tip = malice_.pick(known);
      // `lower` needs a tip that is not above the parent's, and `unrelated` one that is.
      // Otherwise the lane is left out.
      if ((tip.seq > base.seq) == (variant == lower)) tip = base;
    } else if (malice_.chance(400)) {
      tip = {base.lane, base.seq + 1, random_digest()};
      if (variant == far_phantom) tip.seq += limits::max_block_batches + malice_.below(1000);
      if (phantoms_.size() < max_phantoms) phantoms_.push_back(tip);
    }
    if (tip != base) content.cut.push_back(tip);
  }
}

// --- handovers

/// In each epoch, a third of the attackers never propose the closing block.
bool adversary::refuses_to_close(const member& attacker, const block& honest) const {
  return honest.closes && !honest.is_flush()
         && (attacker.keys.self + home_.nodes.epoch) % 3 == 0;
}

/// Breaks one rule of S22 or S23 in a valid block, or does not close although it should.
packet_ptr adversary::misclose(const member& attacker, block content) {
  const auto* below = cut_after(content.parent);
  const auto variant = refuses_to_close(attacker, content) ? 0 : malice_.below(4);
  if (!content.closes)
    home_.count(fault::early_closing);
  else if (content.is_flush())
    home_.count(fault::wrong_flush);
  else
    home_.count(variant == 0 ? fault::omitted_closing : fault::wrong_closing);
  // The variants for a block that closes: 0 drops the closing, 1 adds batches, 2 names another
  // voter set, and 3 names the wrong closing block. An ordinary block closes too early.
  if (!content.closes) {
    content.closes = closing{random_digest(), {}};
    content.cut.clear();
  } else if (variant < 2) {
    if (variant == 0) content.closes.reset();
    if (below) content.cut = build_cut(*below);
  } else if (variant == 2) {
    content.closes->next = random_digest();
  } else {
    content.closes->first = content.is_flush() ? digest{} : content.parent;
  }
  const auto block = seal(attacker.keys, std::move(content));
  learn(block);
  return make_packet(proposal{block, justify(block->content)});
}

/// Proposes at once after a notarized closing block. Honest leaders wait for its finalization.
bool adversary::build_on_closing(node_index self, const member& attacker, view_number view) {
  const auto parent = best_certified(view);
  // The base closed the last epoch, not this one.
  if (parent == home_.base || !parent->content.closes) return false;
  auto content = own_block_on(self, attacker, *parent)->content;
  content.view = view;
  content.closes = parent->content.closes;
  if (!content.is_flush()) content.closes->first = parent->id;
  // Sometimes the flush block is valid.
  if (malice_.chance(300))
    send_some(self, proposal{seal(attacker.keys, content), justify(content)}, 1000);
  else
    send_some(self, misclose(attacker, content)->content, 1000);
  return true;
}

packet_ptr adversary::tamper(node_index at, const packet_ptr& packet) {
  const auto* asked = std::get_if<carry_request>(&packet->content);
  if (!asked || asked->operations.empty() || !does(members_.at(at), strategy::epochs))
    return packet;
  home_.count(fault::bad_carrier);
  auto changed = *asked;
  auto& all = changed.operations;
  const auto first_mark = all.front().carried;
  switch (malice_.below(5)) {
  case 0:
    all.pop_back();
    break;
  case 1:
    std::ranges::reverse(all);
    break;
  case 2: // adds an operation that nobody has sent
    all.push_back(all.back());
    all.back().id.raw.back() ^= 0x55;
    break;
  default:
    ++all.back().valid_until_ms;
  }
  // Its own mempool accepts only what has the form of a forwarded batch.
  for (auto& each : all)
    each.carried = &each == &all.front() ? *first_mark : origin_mark{first_mark->node};
  return make_packet(std::move(changed));
}

// --- lanes

/// True evidence against itself, so that only some nodes learn of the fork early, or false
/// evidence.
fork_evidence adversary::accuse(const member& attacker) {
  auto seq = 1 + malice_.below(12);
  if (!attacker.forks.empty() && malice_.chance(700))
    seq = std::next(attacker.forks.begin(),
                    static_cast<std::ptrdiff_t>(malice_.below(attacker.forks.size())))
              ->first;
  const auto one = [&] { return attacker.keys.make(item_kind::batch, seq, random_digest()); };
  evidence proof{one(), one()};
  if (malice_.chance(250))
    proof.first.signer = proof.second.signer =
        static_cast<node_index>(malice_.below(home_.nodes.size));
  else if (malice_.chance(250))
    proof.second = proof.first;
  return {proof};
}

/// More batches than a block can order.
void adversary::flood(node_index self, member& attacker) {
  attacker.flooded = true;
  home_.count(fault::flooded_lane);
  batch next;
  next.epoch = home_.nodes.epoch;
  next.lane = self;
  for (const auto& each : known_tips(self))
    if (each.seq > next.seq) {
      next.seq = each.seq;
      next.parent = each.batch;
    }
  for (std::uint64_t i = 0; i < flooding_batches; ++i) {
    ++next.seq;
    next.operations.assign(1, {});
    put(next.operations.front().arguments, "row", bytes(malice_.below(300)));
    for (auto& each : next.operations.front().id.raw)
      each = static_cast<std::uint8_t>(malice_.next());
    const auto batch = seal(attacker.keys, next);
    next.parent = batch->id;
    learn(batch);
    send_some(self, batch_message{batch}, 1000);
  }
}

} // namespace tallymesh::simulation
