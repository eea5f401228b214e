#include "tools/lab/simulator/adversary/adversary.hpp"

#include <algorithm>

namespace tallymesh::simulation {

adversary::adversary(adversary_environment home, random_source chance)
    : home_(std::move(home)), chance_(chance), malice_(mix(chance.next())) {
  const auto& base = home_.base;
  by_digest_[base->id] = base;
  blocks_[0].push_back(base);
  cuts_[base->id] = home_.base_cut;
  frontier_ = base->content.view + 1;
}

void adversary::enlist(node_index node, std::uint32_t strategies, credentials keys) {
  auto& attacker = members_[node];
  attacker.strategies = strategies;
  attacker.keys = std::move(keys);
  reshuffle(attacker);
}

void adversary::take_up(node_index node, std::uint32_t strategies) {
  auto& attacker = members_.at(node);
  attacker.strategies |= strategies;
  reshuffle(attacker);
}

bool adversary::is_twin(node_index node) const {
  const auto at = members_.find(node);
  return at != members_.end() && does(at->second, strategy::twins);
}

bool adversary::side(node_index node, node_index peer) const {
  return members_.at(node).sides[peer];
}

void adversary::reshuffle(member& attacker) {
  attacker.victims.clear();
  attacker.sides.assign(home_.all_nodes, false);
  for (node_index i = 0; i < home_.all_nodes; ++i) {
    if (chance_.chance(400)) attacker.victims.insert(i);
    // Drawn also for a node without a twin. Skipping the draw would change recorded seeds.
    const bool half = chance_.chance(500);
    attacker.sides[i] = half || !does(attacker, strategy::twins);
  }
}

void adversary::start() {
  if (!members_.empty()) home_.after(chance_.between(10'000, 100'000), [this] { tick(); });
}

void adversary::stop() { active_ = false; }

void adversary::tick() {
  if (!active_) return;
  for (auto& [self, attacker] : members_) {
    if (chance_.chance(20)) reshuffle(attacker);
    if (does(attacker, strategy::garbage) && chance_.chance(500)) {
      home_.count(fault::garbage);
      send_some(self, garbage(attacker)->content, 400);
    }
    if (does(attacker, strategy::replay) && !heard_.empty() && chance_.chance(500)) {
      home_.count(fault::replay);
      send_some(self, chance_.pick(heard_)->content, 400);
    }
    if (does(attacker, strategy::lie) && chance_.chance(200)) {
      home_.count(fault::lie);
      send_some(self, lie(attacker, status{})->content, 600);
    }
    if (does(attacker, strategy::rogue) && chance_.chance(300)) propose_if_leading();
    if (does(attacker, strategy::overreach) && !phantoms_.empty() && malice_.chance(500))
      send_some(self, have_message{{malice_.pick(phantoms_)}}, 1000);
    if (does(attacker, strategy::flood) && !attacker.flooded && malice_.chance(50))
      flood(self, attacker);
    if (does(attacker, strategy::accuse) && malice_.chance(30)) {
      home_.count(fault::sent_evidence);
      send_some(self, accuse(attacker), 400);
    }
  }
  home_.after(chance_.between(20'000, 150'000), [this] { tick(); });
}

// --- changing messages

void adversary::outgoing(node_index self, bool side_a, node_index to,
                         const packet_ptr& packet) {
  auto& attacker = members_.at(self);
  if (does(attacker, strategy::twins) && attacker.sides[to] != side_a) return;
  if (!active_) return;
  learn(packet->content);
  const auto withheld = [&] { home_.count(fault::withheld_message); };
  if (does(attacker, strategy::mute)) return withheld();
  if (does(attacker, strategy::selective)
      && chance_.chance(attacker.victims.contains(to) ? 700 : 50))
    return withheld();
  if (does(attacker, strategy::twins)) home_.count(fault::twin);
  const auto sent = does(attacker, strategy::observers) && !home_.nodes.votes(to)
                        ? mislead(attacker, to, packet)
                        : packet;
  if (const auto bent = sent ? bend(self, attacker, to, sent) : nullptr)
    home_.post(self, to, bent, chance_.chance(300));
}

/// The message to send instead; null to send none.
packet_ptr adversary::bend(node_index self, member& attacker, node_index to,
                           const packet_ptr& packet) {
  const auto& content = packet->content;
  if (does(attacker, strategy::forge) && malice_.chance(400))
    if (auto forged = forge_answer(attacker, content)) {
      home_.count(fault::forged_answer);
      return forged;
    }
  if (const auto* proposed = std::get_if<proposal>(&content);
      proposed && does(attacker, strategy::epochs)) {
    const auto& honest = proposed->block->content;
    // This function runs once for each recipient. The choice is kept, so that all get the same
    // proposal.
    auto& replacement = attacker.replaced[honest.view];
    if (!replacement) {
      const bool miscloses =
          malice_.chance(honest.closes ? 800 : 200) || refuses_to_close(attacker, honest);
      replacement = miscloses ? misclose(attacker, honest) : packet;
    }
    return replacement;
  }
  if (const auto* reply = std::get_if<read_reply>(&content)) {
    home_.count(fault::lie);
    // A reply names the view that the reader must wait for (S35). With 0, a reader that trusts
    // it returns stale data. With the maximum, a reader that waits for it never ends.
    return make_packet(read_reply{reply->round, malice_.chance(800) ? 0 : UINT64_MAX});
  }
  if (attacker.boasts && std::holds_alternative<have_message>(content)) return nullptr;
  if (attacker.flooded)
    if (const auto* announced = std::get_if<batch_message>(&content);
        announced && announced->batch->content.lane == self)
      return nullptr; // there is another batch with this number
  if (does(attacker, strategy::withhold)) {
    const bool bodies = std::holds_alternative<batch_message>(content)
                        || std::holds_alternative<fetched_batches>(content);
    if (bodies && chance_.chance(attacker.victims.contains(to) ? 950 : 300)) {
      home_.count(fault::withheld_batch);
      return nullptr;
    }
  }
  if (const auto* ballot = std::get_if<vote>(&content);
      ballot && does(attacker, strategy::equivocate)) {
    equivocate(self, attacker, to, *ballot);
    if (chance_.chance(200)) return nullptr;
  }
  if (const auto* announced = std::get_if<batch_message>(&content);
      announced && announced->batch->content.lane == self && does(attacker, strategy::fork_lane)
      && attacker.victims.contains(to)) {
    home_.count(fault::forked_lane);
    return fork(attacker, announced->batch);
  }
  if (const auto* have = std::get_if<have_message>(&content);
      have && does(attacker, strategy::fork_lane) && attacker.victims.contains(to)) {
    // A victim got the second versions of the batches, so it is told their tips too.
    auto claim = *have;
    for (auto& tip : claim.tips)
      if (const auto forked = attacker.forks.find(tip.seq);
          tip.lane == self && forked != attacker.forks.end())
        tip = forked->second->tip();
    return make_packet(claim);
  }
  if (does(attacker, strategy::lie) && chance_.chance(300))
    if (auto lied = lie(attacker, content)) {
      home_.count(fault::lie);
      return lied;
    }
  if (does(attacker, strategy::garbage) && chance_.chance(30)) {
    home_.count(fault::garbage);
    return garbage(attacker);
  }
  return packet;
}

/// The second version of one of the attacker's batches. It is made once for each number, and
/// follows the second version of the batch before, so that the victims see a consistent lane.
packet_ptr adversary::fork(member& attacker, const batch_ptr& honest) {
  const auto known = attacker.forks.find(honest->content.seq);
  if (known != attacker.forks.end()) return make_packet(batch_message{known->second});
  auto content = honest->content;
  if (const auto before = attacker.forks.find(content.seq - 1); before != attacker.forks.end())
    content.parent = before->second->id;
  // Any change gives the batch another digest. Half of the forks keep the id of the operation.
  auto& first = content.operations.front();
  if (first.author_signature)
    first.author_signature.reset(); // a forgery, which must not use up the id
  else
    first.author += "?";
  if (chance_.chance(500)) first.id.raw[0] ^= 0x55;
  const auto forked = seal(attacker.keys, content);
  attacker.forks[content.seq] = forked;
  learn(forked);
  return make_packet(batch_message{forked});
}

void adversary::equivocate(node_index self, member& attacker, node_index to,
                           const vote& honest) {
  if (honest.signer != self) return;
  const auto view = honest.position;
  const auto say = [&](item_kind kind, const digest& block) {
    home_.count(fault::equivocating_vote);
    home_.post(self, to, make_packet(attacker.keys.make(kind, view, block)),
               chance_.chance(500));
  };
  if (chance_.chance(400)) say(item_kind::nullify, digest{});
  if (const auto known = blocks_.find(view); known != blocks_.end()) {
    const auto& other = chance_.pick(known->second);
    if (chance_.chance(400)) say(item_kind::notarize, other->id);
    if (chance_.chance(400)) say(item_kind::finalize, other->id);
  }
}

packet_ptr adversary::lie(const member& attacker, const wire_message& message) {
  if (std::holds_alternative<status>(message)) {
    status altered;
    const std::uint64_t numbers[] = {
        0, 1, frontier_, frontier_ + 1, frontier_ + 3, frontier_ + 1000, UINT64_MAX};
    altered.frontier = numbers[chance_.below(7)];
    altered.finalized_view = numbers[chance_.below(7)];
    altered.finalized_height = numbers[chance_.below(7)];
    altered.pending = chance_.chance(500);
    altered.declines = chance_.chance(300);
    altered.lead_ms = static_cast<std::uint32_t>(numbers[chance_.below(7)]);
    for (const auto voter : home_.nodes.voters)
      if (chance_.chance(300)) altered.unheard.push_back(voter);
    return make_packet(altered);
  }
  if (std::holds_alternative<fetched_block>(message) && !by_digest_.empty()) {
    const auto& views =
        std::next(blocks_.begin(), static_cast<std::ptrdiff_t>(chance_.below(blocks_.size())))
            ->second;
    const auto& other = chance_.pick(views);
    if (other->content.height > 0) return make_packet(fetched_block{other});
  }
  if (const auto* range = std::get_if<fetched_range>(&message)) {
    auto altered = *range;
    switch (chance_.below(4)) {
    case 0:
      altered.blocks.pop_back();
      break;
    case 1:
      altered.blocks.erase(altered.blocks.begin());
      break;
    case 2:
      std::swap(altered.blocks.front(), altered.blocks.back());
      break;
    default:
      altered.finalization = random_certificate(attacker);
    }
    return make_packet(altered);
  }
  if (const auto* batches = std::get_if<fetched_batches>(&message)) {
    auto altered = *batches;
    if (chance_.chance(500))
      std::swap(altered.batches.front(), altered.batches.back());
    else
      altered.batches.erase(altered.batches.begin());
    return make_packet(altered);
  }
  if (const auto* attested = std::get_if<attestation>(&message))
    return make_packet(attestation{
        attacker.keys.make(item_kind::attestation, attested->item.position, random_digest())});
  if (const auto* have = std::get_if<have_message>(&message)) {
    auto claim = *have;
    for (auto& tip : claim.tips) {
      if (chance_.chance(300)) {
        tip.seq += chance_.below(5);
        tip.batch = random_digest();
      } else if (tip.seq > 1 && chance_.chance(300)) {
        --tip.seq;
      }
    }
    return make_packet(claim);
  }
  return nullptr;
}

digest adversary::random_digest() {
  digest drawn;
  for (auto& each : drawn.raw)
    each = static_cast<std::uint8_t>(chance_.next());
  return drawn;
}

certificate adversary::random_certificate(const member& attacker) {
  certificate certificate;
  // `notarize`, `nullify` or `finalize`.
  certificate.kind = static_cast<item_kind>(chance_.between(3, 5));
  certificate.view = frontier_ + chance_.below(3);
  if (certificate.kind != item_kind::nullify) certificate.block = random_digest();
  node_index signer = 0;
  // From no votes to one more than there are voters. All have the attacker's signature.
  for (auto left = chance_.below(home_.nodes.size + 2u); left > 0; --left) {
    const auto item = attacker.keys.make(certificate.kind, certificate.view, certificate.block);
    certificate.votes.emplace_back(signer, item.signed_by);
    if (!chance_.chance(200)) ++signer; // sometimes the same signer twice
  }
  return certificate;
}

/// Impossible values, with a valid signature if it has one.
wire_message adversary::odd_message(const member& attacker) {
  if (!heard_.empty() && chance_.chance(400)) {
    auto frame = make_frame(chance_.pick(heard_)->content);
    // The last bytes of a frame are its epoch. `open_frame` skips them, so damage there would
    // have no effect.
    for (auto left = chance_.between(1, 4); left > 0; --left)
      frame[chance_.below(frame.size() - sizeof home_.nodes.epoch)] =
          static_cast<std::uint8_t>(chance_.next());
    if (auto opened = open_frame(frame))
      return std::move(*opened); // otherwise the link would reject it
  }
  const auto odd = [&]() -> std::uint64_t {
    const std::uint64_t numbers[] = {0,
                                     1,
                                     frontier_,
                                     frontier_ + 1,
                                     frontier_ + 10'000,
                                     UINT64_MAX - 1,
                                     UINT64_MAX,
                                     chance_.below(100)};
    return numbers[chance_.below(8)];
  };
  const auto lane = [&] {
    return static_cast<node_index>(chance_.chance(700) ? chance_.below(home_.all_nodes)
                                                       : odd());
  };
  const auto tip = [&] { return lane_tip{lane(), odd(), random_digest()}; };
  switch (chance_.below(9)) {
  case 0:
    return have_message{{tip(), tip(), tip()}};
  case 1:
    return fetch_batches{tip(), odd()};
  case 2:
    return fetch_block{random_digest()};
  case 3:
    return fetch_range{odd()};
  case 4:
    return random_certificate(attacker);
  case 5: {
    const auto result = random_digest();
    return attestation{attacker.keys.make(item_kind::attestation, odd(), result)};
  }
  case 6: {
    const auto subject = random_digest();
    const auto view = odd();
    // Any kind from `batch` to `attestation`, although only three of them are votes.
    auto item =
        attacker.keys.make(static_cast<item_kind>(chance_.between(1, 6)), view, subject);
    if (chance_.chance(200)) item.signer = lane();
    return item;
  }
  case 7: {
    block content;
    content.epoch = home_.nodes.epoch;
    content.view = odd();
    content.height = odd();
    content.parent_view = odd();
    content.parent = random_digest();
    content.executed = {odd(), random_digest()};
    content.time_ms = static_cast<std::int64_t>(odd());
    return proposal{seal(attacker.keys, content), {random_certificate(attacker)}};
  }
  default: {
    batch content;
    content.epoch = home_.nodes.epoch;
    content.lane = lane();
    content.seq = odd();
    content.parent = random_digest();
    content.operations.emplace_back();
    return batch_message{seal(attacker.keys, content)};
  }
  }
}

/// Only messages that can be decoded reach a machine.
packet_ptr adversary::garbage(const member& attacker) {
  auto opened = open_frame(make_frame(odd_message(attacker)));
  return opened ? make_packet(std::move(*opened)) : make_packet(status{});
}

// --- learning from messages

void adversary::incoming(node_index sender, node_index at, const packet_ptr& packet) {
  if (!active_ || !has(at)) return;
  if (const auto* asked = std::get_if<fetch_range>(&packet->content);
      asked && !has(sender) && does(members_.at(at), strategy::forge) && malice_.chance(500))
    answer_with_own_block(at, members_.at(at), sender, asked->from);
  if (!seen_.insert(packet->fingerprint).second) return;
  // Once the list is full, a tenth of the new messages replace a random old one. So it keeps
  // very old messages too.
  if (heard_.size() < 200)
    heard_.push_back(packet);
  else if (chance_.chance(100))
    heard_[chance_.below(heard_.size())] = packet;
  learn(packet->content);
  propose_if_leading();
}

void adversary::learn(const wire_message& message) {
  if (const auto* voted = std::get_if<vote>(&message)) learn(*voted);
  if (const auto* certified = std::get_if<certificate>(&message)) learn(*certified);
  if (const auto* announced = std::get_if<batch_message>(&message)) learn(announced->batch);
  if (const auto* fetched = std::get_if<fetched_block>(&message)) learn(fetched->block);
  if (const auto* reply = std::get_if<fetched_batches>(&message))
    for (const auto& each : reply->batches)
      learn(each);
  if (const auto* proposed = std::get_if<proposal>(&message)) {
    for (const auto& each : proposed->justification)
      learn(each);
    learn(proposed->block);
  }
  if (const auto* range = std::get_if<fetched_range>(&message)) {
    for (const auto& each : range->blocks)
      learn(each);
    learn(range->finalization);
  }
}

void adversary::learn(const block_ptr& block) {
  if (block->content.epoch != home_.nodes.epoch || !by_digest_.emplace(block->id, block).second)
    return;
  blocks_[block->content.view].push_back(block);
  react_to(block);
}

void adversary::learn(const batch_ptr& batch) {
  auto& next = next_in_lane_[{batch->content.lane, batch->content.parent}];
  if (std::find(next.begin(), next.end(), batch->tip()) == next.end())
    next.push_back(batch->tip());
}

/// Completes a certificate as soon as only votes of its own nodes are missing.
void adversary::learn(const vote& ballot) {
  if (!home_.nodes.votes(ballot.signer)) return;
  auto& collected = votes_[{ballot.position, ballot.kind, ballot.subject}];
  if (!collected.emplace(ballot.signer, ballot.signed_by).second) return;
  std::size_t reachable = collected.size();
  for (const auto& each : members_)
    if (home_.nodes.votes(each.first) && !collected.contains(each.first)) ++reachable;
  if (reachable < home_.nodes.quorum()) return;
  for (const auto& [node, each] : members_)
    if (home_.nodes.votes(node))
      collected.emplace(node,
                        each.keys.make(ballot.kind, ballot.position, ballot.subject).signed_by);
  certificate certificate{
      ballot.kind, ballot.position, ballot.subject, {collected.begin(), collected.end()}};
  learn(certificate);
}

void adversary::learn(const certificate& certificate) {
  auto* of_kind = &finalizations_;
  if (certificate.kind == item_kind::notarize) of_kind = &notarizations_;
  if (certificate.kind == item_kind::nullify) of_kind = &nullifications_;
  // All members verify with the keys of the same voter set, so any of them will do.
  if (of_kind->contains(certificate.view) || members_.empty()
      || !verify(certificate, home_.nodes, members_.begin()->second.keys))
    return;
  of_kind->emplace(certificate.view, certificate);
  // The frontier never goes back, so a certificate of an earlier view leaves it as it is, even
  // a finalization.
  if (certificate.view >= frontier_ || certificate.kind == item_kind::finalize)
    frontier_ = std::max(frontier_, certificate.view + 1);
  react_to(certificate);
}

void adversary::react_to(const block_ptr& block) {
  for (auto& [self, each] : members_) {
    if (!active_
        || !does(each, strategy::bit(strategy::equivocate | strategy::rogue | strategy::hoard)))
      continue;
    if (chance_.chance(500))
      cast(self, item_kind::notarize, block->content.view, block->id, 600);
    if (chance_.chance(150))
      cast(self, item_kind::finalize, block->content.view, block->id, 500);
    if (chance_.chance(150)) cast(self, item_kind::nullify, block->content.view, digest{}, 500);
    if (does(each, strategy::rogue) && !has(block->leader) && malice_.chance(20))
      forge(self, block);
  }
}

void adversary::react_to(const certificate& certificate) {
  for (auto& [self, each] : members_) {
    if (!active_) return;
    if (does(each, strategy::hoard)) {
      home_.count(fault::hoarded_certificate);
      if (chance_.chance(400)) send_some(self, certificate, chance_.below(800));
    }
    if (certificate.kind != item_kind::notarize
        || !does(each, strategy::bit(strategy::equivocate | strategy::rogue)))
      continue;
    if (chance_.chance(500))
      cast(self, item_kind::finalize, certificate.view, certificate.block, 600);
    if (chance_.chance(300)) cast(self, item_kind::nullify, certificate.view, digest{}, 600);
  }
}

void adversary::cast(node_index self, item_kind kind, view_number view, const digest& block,
                     std::uint64_t share) {
  home_.count(fault::equivocating_vote);
  const auto item = members_.at(self).keys.make(kind, view, block);
  send_some(self, item, share);
  learn(item);
}

void adversary::send_some(node_index self, const wire_message& content, std::uint64_t share) {
  const auto packet = make_packet(content);
  for (node_index to = 0; to < home_.all_nodes; ++to)
    if (to != self && chance_.chance(share)) home_.post(self, to, packet, chance_.chance(600));
}

// --- rogue proposals

void adversary::propose_if_leading() {
  // The adversary also proposes one view ahead, before the current view has a certificate.
  for (auto view = frontier_; view < frontier_ + 2; ++view) {
    const auto self = home_.nodes.leader(view);
    const auto at = members_.find(self);
    if (at != members_.end() && does(at->second, strategy::epochs) && view == frontier_
        && !at->second.proposed.contains(view) && build_on_closing(self, at->second, view))
      at->second.proposed.insert(view);
    if (at == members_.end()
        || !does(at->second, strategy::bit(strategy::rogue | strategy::overreach)))
      continue;
    if (!at->second.proposed.insert(view).second) continue;
    if (does(at->second, strategy::overreach)
        && (!does(at->second, strategy::rogue) || malice_.chance(500))) {
      overreach(self, at->second, view);
      continue;
    }
    for (auto count = chance_.between(1, 3); count > 0; --count)
      propose(self, at->second, view);
  }
}

/// The highest certified block, an older one, or any other.
block_ptr adversary::pick_parent(view_number below) {
  std::vector<block_ptr> certified{blocks_[0].front()};
  for (const auto* kind : {&notarizations_, &finalizations_})
    for (const auto& [view, each] : *kind)
      if (const auto at = by_digest_.find(each.block); view < below && at != by_digest_.end())
        certified.push_back(at->second);
  std::sort(certified.begin(), certified.end(),
            [](const auto& a, const auto& b) { return a->content.view < b->content.view; });
  if (chance_.chance(300)) return certified.back();
  if (chance_.chance(700))
    return certified[certified.size() - 1 - std::min(certified.size() - 1, chance_.below(6))];
  const auto& views =
      std::next(blocks_.begin(), static_cast<std::ptrdiff_t>(chance_.below(blocks_.size())))
          ->second;
  return chance_.pick(views);
}

/// The full cut of a block; null if the adversary has not seen all its ancestors, or too many
/// lie between.
const full_cut* adversary::cut_after(const digest& block) {
  std::vector<block_ptr> path;
  auto known = cuts_.find(block);
  for (auto at = block; known == cuts_.end();) {
    const auto found = by_digest_.find(at);
    if (found == by_digest_.end() || path.size() > 100) return nullptr;
    path.push_back(found->second);
    at = found->second->content.parent;
    known = cuts_.find(at);
  }
  auto cut = known->second;
  for (auto next = path.rbegin(); next != path.rend(); ++next) {
    cut = extend(std::move(cut), (*next)->content.cut);
    cuts_[(*next)->id] = cut;
  }
  return &cuts_[block];
}

std::vector<lane_tip> adversary::build_cut(const full_cut& below) {
  std::vector<lane_tip> cut;
  for (const auto& base : below) {
    auto tip = base;
    for (auto steps = chance_.below(4); steps > 0; --steps) {
      const auto next = next_in_lane_.find({tip.lane, tip.batch});
      if (next == next_in_lane_.end()) break;
      tip = chance_.pick(next->second);
    }
    if (tip != base) cut.push_back(tip);
  }
  if (!cut.empty() && chance_.chance(60))
    cut[chance_.below(cut.size())].batch = random_digest();
  if (!cut.empty() && chance_.chance(60))
    cut[chance_.below(cut.size())].seq = 1 + chance_.below(3);
  return cut;
}

/// The certificates that a proposal needs: that of its parent, and the nullifications of the
/// views between (S7.4, S7.5). Some are left out on purpose.
std::vector<certificate> adversary::justify(const block& content) {
  std::vector<certificate> certificates;
  if (const auto at = notarizations_.find(content.parent_view);
      at != notarizations_.end() && chance_.chance(900))
    certificates.push_back(at->second);
  else if (const auto final_one = finalizations_.find(content.parent_view);
           final_one != finalizations_.end())
    certificates.push_back(final_one->second);
  for (auto at = nullifications_.upper_bound(content.parent_view);
       at != nullifications_.end() && at->first < content.view; ++at)
    if (certificates.size() < limits::max_justification && chance_.chance(900))
      certificates.push_back(at->second);
  return certificates;
}

/// Wrong results, wrong heights and false evidence.
void adversary::falsify(const member& attacker, block& content) {
  if (malice_.chance(500)) {
    const auto whole = content.executed;
    if (content.executed.height > 0 && malice_.chance(500)) --content.executed.height;
    for (auto& each : content.executed.execution.raw)
      each = static_cast<std::uint8_t>(malice_.next());
    // In about a third of the cases, the result stays true and the height is wrong instead. A
    // byte of the false digest serves as the dice.
    const auto drawn = content.executed.execution.raw.front();
    if (drawn < 80) {
      content.executed = whole;
      content.height += drawn % 3 == 0 ? 2 : 1;
    }
    return;
  }
  // The two votes are true evidence against the attacker itself, unless the signer is changed.
  auto first = attacker.keys.make(item_kind::nullify, content.view, {});
  auto second = attacker.keys.make(item_kind::finalize, content.view, content.parent);
  if (malice_.chance(700)) // against another node, with an invalid signature
    first.signer = second.signer =
        static_cast<node_index>(malice_.below(home_.nodes.size + 1u));
  content.contradictions.push_back({first, second});
}

/// A block in the name of the leader of the view, with an invalid signature.
void adversary::forge(node_index self, const block_ptr& honest) {
  auto content = honest->content;
  // Another time gives another digest, so the block seems to be a second proposal of the
  // leader.
  content.time_ms += 1;
  auto block = *seal(members_.at(self).keys, std::move(content));
  block.leader = honest->leader;
  home_.count(fault::rogue_proposal);
  send_some(self,
            proposal{std::make_shared<const sealed_block>(block), justify(honest->content)},
            700);
}

void adversary::propose(node_index self, member& attacker, view_number view) {
  const auto parent = pick_parent(view);
  const auto* below = cut_after(parent->id);
  if (!below || parent->content.view >= view) return;
  block content;
  content.epoch = home_.nodes.epoch;
  content.view = view;
  content.height = parent->content.height + (chance_.chance(30) ? 2 : 1);
  content.parent_view = parent->content.view;
  content.parent = parent->id;
  content.cut = build_cut(*below);
  content.executed = parent->content.executed;
  if (chance_.chance(50)) content.executed = {content.height, random_digest()};
  content.time_ms = std::max(parent->content.time_ms, home_.wall_ms());
  if (chance_.chance(50)) content.time_ms += chance_.chance(500) ? 10'000'000 : -20'000'000;
  if (malice_.chance(60)) falsify(attacker, content);
  const auto block = seal(attacker.keys, std::move(content));
  home_.count(fault::rogue_proposal);
  home_.note([&] {
    return "rogue n" + std::to_string(self) + " proposes " + describe(block->content);
  });
  const auto share = static_cast<std::uint64_t>(chance_.between(200, 1000));
  send_some(self, proposal{block, justify(block->content)}, share);
  learn(block);
}

} // namespace tallymesh::simulation
