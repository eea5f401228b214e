#include "tools/lab/simulator/checker/checker.hpp"

#include "tools/lab/simulator/checker/rule_names.hpp"

#include <algorithm>

namespace tallymesh::simulation {

checker::checker(const options& options, const validator_set& nodes,
                 const credentials& any_keys, std::int64_t epoch_ms, const ledger_entry& base,
                 std::uint16_t all_nodes)
    : check_order_(options.check_order),
      treason_((options.strategies & strategy::treason) != 0), nodes_set_(nodes),
      keys_(any_keys), epoch_ms_(epoch_ms), honest_(all_nodes), nodes_(all_nodes) {
  learn(base.block);
  cuts_[base.block->id] = base.cut;
  decided_[base.block->content.height] = {base.block->id, std::nullopt, base.cut};
  for (auto& each : nodes_) {
    each.finalized = base.block->content.view;
    each.final_cut = base.cut;
    witnesses_.emplace_back(nodes_set_, keys_);
  }
}

void checker::follow(checker& first) {
  first_ = &first;
  honest_ = first.honest_;
  set_limits(first.block_batches_, first.block_payload_bytes_);
}

/// S10.6: the only rule that holds with more than f faulty nodes.
static constexpr std::string_view halts_at_a_contradiction = "halts at a contradiction";

void checker::end_by(const recovery_plan& plan) {
  is_ended_ = true;
  decided_.erase(decided_.upper_bound(plan.terms.final_height), decided_.end());
  decided_[plan.block->content.height].block = plan.block->id;
}

static bool holds_after_a_plan(std::string_view rule) {
  return rule == rule_name::agreement || rule == rule_name::same_input_same_output
         || rule == rule_name::never_halted || rule == rule_name::heights_are_consecutive
         || rule == rule_name::delivered_with_its_batches || rule == rule_name::observe_only
         || rule == rule_name::quiet_when_idle || rule == rule_name::participants_do_not_rewind;
}

void checker::report(int node, std::string rule, std::string text) {
  // After a recovery plan, only some rules still hold for single nodes. Violations of the
  // `whole_mesh` (a negative number) always count.
  if (is_ended_ && node >= 0 && !holds_after_a_plan(rule)) return;
  report_for_run(node, std::move(rule), std::move(text));
}

void checker::report_for_run(int node, std::string rule, std::string text) {
  // With `treason_`, f + 1 nodes are faulty, so no other rule can be expected to hold.
  if (treason_ && rule != halts_at_a_contradiction) return;
  first_->found_.push_back({now_ms_, node, std::move(rule), std::move(text)});
}

// --- votes

static bool contradicts_ballot(const std::optional<digest>& held, const digest& now) {
  return held && *held != now;
}

void checker::promise(node_index node, const signed_item& item) {
  auto& promised = nodes_[node].promised[item.position];
  const auto before = promised;
  switch (item.kind) {
  case item_kind::proposal:
    promised.proposed = item.subject;
    break;
  case item_kind::notarize:
    promised.notarized = item.subject;
    break;
  case item_kind::finalize:
    promised.finalized = item.subject;
    break;
  case item_kind::nullify:
    promised.nullified = true;
    break;
  default:
    return;
  }
  const bool twice = (before.proposed && before.proposed != promised.proposed)
                     || (before.notarized && before.notarized != promised.notarized)
                     || (before.finalized && before.finalized != promised.finalized);
  if (twice)
    report(node, rule_name::no_double_vote, "a second " + describe(item));
  else if (promised.nullified && promised.finalized)
    report(node, rule_name::no_double_vote, "nullify and finalize: " + describe(item));
  else if (promised.notarized && contradicts_ballot(promised.finalized, *promised.notarized))
    report(node, rule_name::no_double_vote,
           "notarize and finalize of different blocks: " + describe(item));
  else if (promised.proposed && !before.proposed && promised.nullified)
    report(node, rule_name::no_double_vote,
           "a proposal in a view that it gave up: " + describe(item));
  else if (promised.notarized && !before.notarized && promised.nullified)
    report(node, rule_name::no_double_vote,
           "notarize in a view that it gave up: " + describe(item));
}

void checker::store(node_index node, const signed_item& item) {
  auto& on_disk = nodes_[node].stored[item.position];
  if (item.kind == item_kind::proposal) on_disk.proposed = item.subject;
  if (item.kind == item_kind::notarize) on_disk.notarized = item.subject;
  if (item.kind == item_kind::finalize) on_disk.finalized = item.subject;
  if (item.kind == item_kind::nullify) on_disk.nullified = true;
}

bool checker::is_stored(const node_view& node, const signed_item& item) const {
  const auto found = node.stored.find(item.position);
  if (found == node.stored.end()) return false;
  const auto& cast = found->second;
  switch (item.kind) {
  case item_kind::proposal:
    return cast.proposed == item.subject;
  case item_kind::notarize:
    return cast.notarized == item.subject;
  case item_kind::finalize:
    return cast.finalized == item.subject;
  case item_kind::nullify:
    return cast.nullified;
  default:
    return true;
  }
}

void checker::committed(node_index node, const std::vector<consensus::record>& records,
                        const model_disk&) {
  auto& self = nodes_[node];
  for (const auto& record : records) {
    if (const auto* item = std::get_if<vote>(&record)) {
      if (item->signer != node)
        report(node, rule_name::own_records, "stored as its own: " + describe(*item));
      if (self.observes_only)
        report(node, rule_name::observe_only,
               "stored " + describe(*item) + " after its log was lost");
      promise(node, *item);
      store(node, *item);
    } else if (const auto* own_proposal = std::get_if<consensus::own_proposal>(&record)) {
      learn(own_proposal->block);
      self.kept.insert(own_proposal->block->id);
      promise(node, own_proposal->block->as_item());
      store(node, own_proposal->block->as_item());
    } else if (const auto* kept = std::get_if<consensus::kept_block>(&record)) {
      learn(kept->block);
      self.kept.insert(kept->block->id);
    } else {
      const auto& stored = std::get<certificate>(record);
      hold(node, stored);
      self.cleared.insert(stored.view);
      if (stored.kind == item_kind::nullify) self.nullified.insert(stored.view);
      if (stored.kind == item_kind::finalize)
        self.finalized = std::max(self.finalized, stored.view);
    }
  }
}

void checker::committed(node_index node, const std::vector<batch_ptr>& batches) {
  for (const auto& batch : batches) {
    if (!keys_.check(batch->as_item()))
      report(node, "batches are by their owners", "stored " + describe(batch->tip()));
    if (batch->content.lane != node) continue;
    const auto [entry, fresh] = nodes_[node].lane.emplace(batch->content.seq, batch->id);
    if (!fresh && entry->second != batch->id)
      report(node, rule_name::one_batch_a_place, "a second batch " + describe(batch->tip()));
  }
}

void checker::sent(node_index node, const packet_ptr& packet, const model_disk& disk) {
  auto& self = nodes_[node];
  // A broadcast calls this function for each peer, with the same packet. One check is enough.
  if (self.last_sent == packet) return;
  self.last_sent = packet;
  learn(packet->content);
  check_codec(node, *packet);
  std::visit([&](const auto& x) { check_sent(node, x, disk); }, packet->content);
}

void checker::check_sent(node_index node, const vote& item, const model_disk& disk) {
  if (item.signer == node) check_vote(node, item, disk);
}

void checker::check_sent(node_index node, const certificate& certificate,
                         const model_disk& disk) {
  hold(node, certificate);
  for (const auto& [signer, signed_by] : certificate.votes)
    if (signer == node)
      check_vote(node,
                 {certificate.kind, signer, certificate.view, certificate.block, signed_by},
                 disk);
}

void checker::check_sent(node_index node, const proposal& message, const model_disk& disk) {
  for (const auto& each : message.justification)
    hold(node, each);
  if (message.block->leader != node) return;
  promise(node, message.block->as_item());
  check_valid(node, message.block->id, disk);
  if (check_order_ && !is_stored(nodes_[node], message.block->as_item()))
    report(node, rule_name::stored_before_sent, "proposal " + describe(message.block->content));
}

void checker::check_sent(node_index node, const fetched_range& range, const model_disk&) {
  // A range of an earlier epoch was signed by other voters, whose keys this checker does not
  // have.
  if (range.blocks.back()->content.epoch == nodes_set_.epoch) hold(node, range.finalization);
}

void checker::check_sent(node_index node, const batch_message& message,
                         const model_disk& disk) {
  if (check_order_ && !disk.find(message.batch->id))
    report(node, rule_name::stored_before_sent, "batch " + describe(message.batch->tip()));
}

void checker::check_sent(node_index node, const have_message& message, const model_disk& disk) {
  check_tips(node, message.tips, disk);
}

void checker::check_vote(node_index node, const vote& item, const model_disk& disk) {
  auto& self = nodes_[node];
  const auto& promised = self.promised[item.position];
  const bool fresh = (item.kind == item_kind::notarize && !promised.notarized)
                     || (item.kind == item_kind::finalize && !promised.finalized)
                     || (item.kind == item_kind::nullify && !promised.nullified);
  if (fresh && self.observes_only)
    report(node, rule_name::observe_only, "sent " + describe(item) + " after its log was lost");
  promise(node, item);
  if (item.kind == item_kind::notarize) check_valid(node, item.subject, disk);
  // The rest checks that the vote was stored before it was sent. That is skipped for a node
  // that has lost votes: it can pass on a certificate with a vote that its disk no longer has.
  if (!check_order_ || self.observes_only || self.has_old_votes) return;
  if (!is_stored(self, item)) report(node, rule_name::stored_before_sent, describe(item));
  if (item.kind != item_kind::nullify) {
    if (!self.kept.contains(item.subject))
      report(node, rule_name::stored_before_sent, describe(item) + " without its block");
    check_batches_stored(node, item, disk);
  }
  // S15: before a node votes in a view, it has stored a certificate for each lower view that is
  // not final. There is one exception (S8.5): `nullify` can follow directly on the node's vote
  // in the view before. So the views right below, in which it has voted, need no certificate.
  if (item.kind == item_kind::finalize) return;
  const auto has_voted_in = [&](view_number view) {
    const auto found = self.promised.find(view);
    return found != self.promised.end() && (found->second.notarized || found->second.nullified);
  };
  const auto first_view =
      std::max(self.finalized, disk.ledger().back().block->content.view) + 1;
  auto end_view = item.position;
  while (item.kind == item_kind::nullify && end_view > first_view && has_voted_in(end_view - 1))
    --end_view;
  for (auto view = first_view; view < end_view && !failed(); ++view)
    if (!self.cleared.contains(view))
      report(node, rule_name::stored_before_sent,
             describe(item) + ", and view " + std::to_string(view)
                 + " is not cleared by a stored certificate");
}

// --- effects of consensus

/// A valid finalization for a view for which the node has a nullification.
bool checker::contradicts_what_it_holds(node_index node, const certificate& certificate,
                                        const consensus::snapshot& before) const {
  return certificate.kind == item_kind::finalize
         && nodes_[node].nullified.contains(certificate.view) && !before.halted
         && certificate.view > before.finalized_view
         && verify(certificate, nodes_set_, keys_).has_value();
}

void checker::note_event(node_index node, const decltype(consensus::event::payload)& payload,
                         const std::function<consensus::snapshot()>& now) {
  auto& self = nodes_[node];
  const auto* heard = std::get_if<consensus::received>(&payload);
  const auto* shown = treason_ && heard ? std::get_if<certificate>(&heard->message) : nullptr;
  self.must_halt = shown && contradicts_what_it_holds(node, *shown, now());
  if (const auto* done = std::get_if<consensus::executed>(&payload))
    self.executed = done->height;
  if (const auto* found = std::get_if<machines::evidence_found>(&payload);
      found && keys_.check(found->proof.first))
    self.found.insert(offence_of(found->proof));
  if (const auto* link = std::get_if<consensus::peer_up>(&payload))
    witnesses_[node].linked(link->peer);
  if (heard) witnesses_[node].received(*heard, self.finalized, is_honest(heard->sender));
}

void checker::note_event(node_index node, const decltype(mempool::event::payload)& payload,
                         const model_disk& disk) {
  auto& self = nodes_[node];
  if (const auto* done = std::get_if<mempool::cut_finalized>(&payload))
    self.final_cut = extend(std::move(self.final_cut), done->cut);
  if (const auto* heard = std::get_if<mempool::received>(&payload))
    witnesses_[node].received(*heard, self.final_cut, block_payload_bytes_, disk, now_ms_);
}

void checker::resolved(node_index node, const std::vector<mempool::effect>& effects) {
  for (const auto& effect : effects)
    if (const auto* seen = std::get_if<machines::evidence_found>(&effect))
      witnesses_[node].observed(seen->proof);
  // The mempool reports only forks of lanes, for which the finalized view does not matter.
  check_reported(node, [] { return view_number{0}; });
}

void checker::check_reported(node_index node, const std::function<view_number()>& final_view) {
  if (const auto unreported = witnesses_[node].unreported(final_view))
    report(node, "what contradicts is reported",
           describe(unreported->first) + " against " + describe(unreported->second));
}

void checker::resolved(node_index node, const std::vector<consensus::effect>& effects,
                       const std::function<consensus::snapshot()>& now) {
  bool halts = false;
  for (const auto& effect : effects) {
    halts = halts || std::holds_alternative<consensus::halted>(effect);
    if (const auto* seen = std::get_if<consensus::observed>(&effect))
      witnesses_[node].observed(seen->proof);
    if (const auto* kept = std::get_if<consensus::persist>(&effect))
      for (const auto& each : kept->records)
        if (const auto* held = std::get_if<certificate>(&each)) witnesses_[node].stored(*held);
  }
  if (nodes_[node].must_halt && halts) ++halts_at_contradictions_;
  if (nodes_[node].must_halt && !halts)
    report(node, std::string(halts_at_a_contradiction),
           "goes on with a nullification and a finalization of one view");
  if (!halts) check_reported(node, [&] { return now().finalized_view; });
  // This loop is separate from the first one, and follows the effects in their order. So a
  // proposal need not contain evidence that the node finds only after it.
  for (const auto& effect : effects) {
    if (const auto* seen = std::get_if<consensus::observed>(&effect))
      nodes_[node].found.insert(offence_of(seen->proof));
    if (const auto* say = std::get_if<consensus::broadcast>(&effect)) {
      if (const auto* proposed = std::get_if<proposal>(&say->message);
          proposed && proposed->block->leader == node)
        check_new_block(node, proposed->block->content);
      if (const auto* own = std::get_if<vote>(&say->message);
          own && own->kind == item_kind::notarize)
        check_claim(node, *own);
    }
  }
}

/// S18.3: a new block contains the evidence that its leader has and the chain lacks, at most
/// four items, and no evidence that the leader saw in a final block.
void checker::check_new_block(node_index node, const block& content) {
  const auto& self = nodes_[node];
  auto reported = offences_in_chain(content.parent, self.started_at);
  for (const auto& each : content.contradictions) {
    const auto offence = offence_of(each);
    if (self.seen.contains(offence) || !reported.insert(offence).second)
      report(node, "evidence is told once",
             describe(content) + " tells again of n" + std::to_string(offence.signer));
  }
  if (content.is_flush() || content.contradictions.size() >= limits::max_block_evidence) return;
  for (const auto& each : self.found)
    if (!reported.contains(each))
      report(node, "evidence reaches the chain",
             describe(content) + " keeps silent on n" + std::to_string(each.signer) + " at "
                 + std::to_string(each.position));
}

std::set<offence> checker::offences_in_chain(const digest& block, block_height after) const {
  std::set<offence> offences;
  for (auto at = blocks_.find(block); at != blocks_.end() && at->second->content.height > after;
       at = blocks_.find(at->second->content.parent))
    for (const auto& each : at->second->content.contradictions)
      offences.insert(offence_of(each));
  return offences;
}

/// S7.6: nobody votes for a result that differs from its own. After a restart, a node remembers
/// only its last result.
void checker::check_claim(node_index node, const vote& item) {
  const auto& self = nodes_[node];
  const auto found = blocks_.find(item.subject);
  if (found == blocks_.end()) return;
  const auto& claim = found->second->content.executed;
  if (claim.height < self.started_at || claim.height > self.executed) return;
  const auto entry = decided_.find(claim.height);
  if (entry == decided_.end() || !entry->second.execution) return;
  if (*entry->second.execution != claim.execution)
    report(node, "votes for its own result only", describe(item));
}

/// Repeats checks that honest nodes must have made before they voted for this final block.
void checker::check_final_block(node_index node, const sealed_block& block) {
  const auto& content = block.content;
  if (block.leader != nodes_set_.leader(content.view) || !keys_.check(block.as_item()))
    report(node, "blocks are by their leaders", describe(content));
  for (const auto& each : content.contradictions)
    observed(node, each);
  const auto parent = blocks_.find(content.parent);
  if (parent != blocks_.end() && content.time_ms < parent->second->content.time_ms)
    report(node, "time goes forward", describe(content));
  // Honest clocks are at most 10 s ahead, except for one that has jumped, and voters accept a
  // time 30 s ahead of their own (S7.6). A single voter is exempt, because nobody checks the
  // time that its clock gives after a jump.
  const auto latest = epoch_ms_ + now_ms_ + 40'000;
  if (nodes_set_.size > 1 && content.time_ms > latest)
    report(node, "time goes forward", describe(content) + " is of the future");
}

void checker::check_batches_stored(node_index node, const vote& item, const model_disk& disk) {
  const auto found = blocks_.find(item.subject);
  if (found == blocks_.end())
    return report(node, rule_name::stored_before_sent,
                  describe(item) + " of a block never seen");
  const auto& content = found->second->content;
  const auto* below = cut_after(content.parent);
  if (!below)
    return report(node, rule_name::stored_before_sent,
                  describe(item) + " on a parent never seen");
  for (const auto& tip : content.cut)
    if (tip.lane >= below->size() || !disk.holds_chain(tip, (*below)[tip.lane].seq))
      return report(node, rule_name::stored_before_sent,
                    describe(item) + " without batch " + describe(tip));
}

/// S2 and S7.6 for blocks that a node proposes or votes for. Times and results are checked
/// elsewhere.
void checker::check_valid(node_index node, const digest& block_digest, const model_disk& disk) {
  const auto found = blocks_.find(block_digest);
  if (found == blocks_.end() || nodes_[node].judged.contains(block_digest)) return;
  const auto& content = found->second->content;
  const auto complain = [&](const std::string& why) {
    report(node, "valid blocks only", describe(content) + " " + why);
  };
  const auto parent = blocks_.find(content.parent);
  if (parent == blocks_.end()) return complain("on a parent never seen");
  const auto& before = parent->second->content;
  if (content.height != before.height + 1 || content.parent_view != before.view)
    return complain("does not follow " + describe(before));
  if (const auto why = why_closing_is_invalid(content, *parent->second); !why.empty())
    return complain(why);
  if (content.executed.height >= content.height)
    return complain("claims a result of its own height");
  for (const auto& each : content.contradictions)
    if (!contradicts(each.first, each.second) || !keys_.check(each.first)
        || !keys_.check(each.second))
      return complain("slanders n" + std::to_string(each.first.signer));
  const auto* below = cut_after(content.parent);
  if (!below) return complain("on a parent never seen");
  if (const auto why = why_cut_is_invalid(content, *below, disk); !why.empty())
    return complain(why);
  const bool has_all_batches = std::ranges::all_of(content.cut, [&](const lane_tip& tip) {
    return disk.holds_chain(tip, (*below)[tip.lane].seq);
  });
  // If batches are missing, the block is checked again when more of them are known.
  if (has_all_batches) nodes_[node].judged.insert(block_digest);
}

/// S22, S23.
std::string checker::why_closing_is_invalid(const block& content,
                                            const sealed_block& parent) const {
  const auto& before = parent.content;
  if (content.closes && !content.cut.empty()) return "adds batches at the end of its epoch";
  if (content.closes && content.closes->next != sealed_)
    return "names a voter set that is not sealed";
  // The first block of an epoch also has a closing block as its parent, but is no flush block.
  if (!before.closes || before.epoch != content.epoch)
    return content.is_flush() ? "follows no closing block" : "";
  // Each flush block names the closing block in `closes->first`. That is the parent, unless the
  // parent is a flush block too.
  const auto& first = before.is_flush() ? before.closes->first : parent.id;
  return content.closes && content.closes->first == first ? ""
                                                          : "does not name the closing block";
}

/// S23: the closing block is the last one that is delivered, and it comes with a proof.
void checker::check_handover(node_index node, const consensus::deliver& delivery) {
  const auto& content = delivery.block->content;
  if (content.is_flush())
    return report(node, "one closing block", "delivered " + describe(content));
  if (!content.closes) return;
  const auto proves = [&](const fetched_range& proof) {
    const auto& last = *proof.blocks.back();
    return proof.blocks.size() <= 2 && proof.blocks.front()->id == delivery.block->id
           && (proof.blocks.size() == 1
               || last.content.closes == closing{content.closes->next, delivery.block->id})
           && proof.finalization.kind == item_kind::finalize
           && proof.finalization.block == last.id
           && verify(proof.finalization, nodes_set_, keys_).has_value();
  };
  if (!delivery.proof || !proves(*delivery.proof))
    report(node, "handovers verify", describe(content));
}

/// Skips batches that are missing: check_batches_stored reports them.
std::string checker::why_cut_is_invalid(const block& content, const full_cut& below,
                                        const model_disk& disk) const {
  std::uint64_t batches = 0, bytes = 0;
  for (const auto& tip : content.cut) {
    if (!nodes_set_.votes(tip.lane)) return "orders a lane that is none";
    const auto& base = below[tip.lane];
    if (tip.seq <= base.seq) return "falls below its parent's cut at " + describe(tip);
    batches += tip.seq - base.seq;
    if (batches > block_batches_) return "orders too many batches";
    auto at = tip.batch;
    auto seq = tip.seq;
    for (; seq > base.seq; --seq) {
      const auto* stored = disk.find(at);
      if (!stored) break;
      bytes += (*stored)->full_bytes;
      at = (*stored)->content.parent;
    }
    if (seq == base.seq && at != base.batch)
      return describe(tip) + " does not descend from " + describe(base);
  }
  return bytes > block_payload_bytes_ ? "orders too many bytes" : "";
}

void checker::check_tips(node_index node, const std::vector<lane_tip>& tips,
                         const model_disk& disk) {
  if (!check_order_) return;
  auto& known = nodes_[node].announced;
  for (const auto& tip : tips) {
    auto next_digest = tip.batch;
    for (auto seq = tip.seq; seq > 0 && !known.contains(next_digest); --seq) {
      const auto* stored = disk.find(next_digest);
      if (!stored)
        return report(node, rule_name::stored_before_sent,
                      "have " + describe(tip) + " without batch " + std::to_string(seq));
      known.insert(next_digest);
      next_digest = (*stored)->content.parent;
    }
  }
}

void checker::check_codec(node_index node, const packet& packet) {
  if (packet.fingerprint % 64 != 0) return; // checking some is enough, because encoding is slow
  const auto back = open_frame(make_frame(packet.content));
  if (!back || fingerprint(*back) != packet.fingerprint)
    report(node, "messages travel whole", describe(packet.content));
}

// --- certificates

void checker::received(const packet_ptr& packet) { learn(packet->content); }

void checker::hold(node_index node, const certificate& certificate) {
  auto& of_view = certified_[certificate.view];
  // The votes are compared too, because a forged certificate can name a certified block.
  if (std::ranges::count(of_view.verified, certificate) > 0) return;
  if (!verify(certificate, nodes_set_, keys_))
    return report(node, "certificates verify", describe(certificate));
  of_view.verified.push_back(certificate);
  const auto conflicts = [&](const std::optional<digest>& other) {
    return other && *other != certificate.block;
  };
  if (certificate.kind == item_kind::nullify)
    of_view.nullified = true;
  else if (conflicts(of_view.notarized) || conflicts(of_view.finalized))
    return report(node, rule_name::one_certified_block_a_view, describe(certificate));
  if (certificate.kind == item_kind::notarize) of_view.notarized = certificate.block;
  if (certificate.kind == item_kind::finalize) of_view.finalized = certificate.block;
  if (of_view.nullified && of_view.finalized)
    report(node, rule_name::no_nullification_beside_a_finalization, describe(certificate));
}

// --- blocks

void checker::learn(const block_ptr& block) { blocks_.emplace(block->id, block); }

void checker::learn(const wire_message& message) {
  if (const auto* proposed = std::get_if<proposal>(&message)) learn(proposed->block);
  if (const auto* fetched = std::get_if<fetched_block>(&message)) learn(fetched->block);
  if (const auto* range = std::get_if<fetched_range>(&message))
    for (const auto& block : range->blocks)
      learn(block);
}

const full_cut* checker::cut_after(const digest& block) {
  std::vector<block_ptr> path;
  auto at = block;
  auto known = cuts_.find(at);
  while (known == cuts_.end()) {
    const auto found = blocks_.find(at);
    if (found == blocks_.end()) return nullptr;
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

void checker::delivered(node_index node, const consensus::deliver& delivery) {
  auto& self = nodes_[node];
  const auto& content = delivery.block->content;
  learn(delivery.block);
  if (content.height != self.delivered + 1)
    report(node, rule_name::heights_are_consecutive,
           "delivered " + describe(content) + " after h" + std::to_string(self.delivered));
  else if (content.parent != self.delivered_block)
    report(node, rule_name::heights_are_consecutive,
           "delivered " + describe(content) + ", which does not follow the block before");
  self.delivered = content.height;
  self.delivered_block = delivery.block->id;
  check_final_block(node, *delivery.block);
  check_handover(node, delivery);
  for (const auto& each : content.contradictions)
    self.seen.insert(offence_of(each));
  const auto* cut = cut_after(delivery.block->id);
  if (!cut || *cut != delivery.full_cut)
    report(node, "the cut follows the chain", describe(content));
  const auto [entry, first] = decided_.emplace(
      content.height, decision{delivery.block->id, std::nullopt, delivery.full_cut});
  if (!first && entry->second.block != delivery.block->id)
    report(node, rule_name::agreement,
           "delivered " + describe(content) + " " + delivery.block->id.short_hex()
               + ", another node has " + entry->second.block.short_hex());
  if (delivery.finalization) {
    hold(node, *delivery.finalization);
    if (delivery.finalization->kind != item_kind::finalize
        || delivery.finalization->block != delivery.block->id)
      report(node, "certificates verify",
             "delivered " + describe(content) + " with " + describe(*delivery.finalization));
  }
}

void checker::executed(node_index node, block_height height, const digest& execution,
                       const std::optional<digest>& sealed) {
  // `sealed` is the digest of the next voter set. Closing blocks must name it (S22).
  if (sealed) sealed_ = sealed;
  auto& entry = decided_[height];
  if (!entry.execution)
    entry.execution = execution;
  else if (*entry.execution != execution)
    report(node, rule_name::same_input_same_output,
           "execution digest of h" + std::to_string(height) + " differs");
}

void checker::pruned(node_index node, view_number through, const model_disk& disk) {
  const auto final_view = disk.ledger().back().block->content.view;
  if (through > final_view)
    report(node, "forget only what is in the ledger",
           "prune through v" + std::to_string(through) + ", the ledger ends at v"
               + std::to_string(final_view));
}

void checker::observed(node_index node, const evidence& evidence) {
  const bool holds = contradicts(evidence.first, evidence.second) && keys_.check(evidence.first)
                     && keys_.check(evidence.second);
  if (!holds || is_honest(evidence.first.signer))
    report(node, "no wrong accusation",
           describe(evidence.first) + " against " + describe(evidence.second));
}

void checker::stopped_voting(node_index node, const std::string& reason) {
  if (!nodes_[node].has_old_votes) report(node, "votes as long as it may", reason);
  nodes_[node].observes_only = true;
}

void checker::accepted(node_index node, const operation_id& id, bool is_stored) {
  if (check_order_ && !is_stored)
    report(node, "stored before accepted", "operation " + id.hex().substr(0, 8));
}

void checker::halted(node_index node, const std::string& reason) {
  report(node, rule_name::never_halted, reason);
}

/// The node may reuse the number of a lost batch only if no other node has the batch.
void checker::put_back(node_index node, const model_disk& disk, bool with_votes,
                       const std::function<bool(const digest&)>& elsewhere) {
  auto& self = nodes_[node];
  if (with_votes)
    self.has_old_votes = true;
  else
    lost_vote_log(node);
  self.announced.clear();
  std::erase_if(self.lane, [&](const auto& entry) {
    return !disk.find(entry.second) && !elsewhere(entry.second);
  });
}

void checker::started(node_index node, const model_disk& disk) {
  auto& self = nodes_[node];
  self.delivered = disk.ledger().back().block->content.height;
  self.delivered_block = disk.ledger().back().block->id;
  self.executed = self.started_at = self.delivered;
  self.found.clear();
  self.seen.clear();
  self.last_sent = nullptr;
  self.final_cut = disk.ledger().back().cut;
  witnesses_[node].forget();
  if (self.observes_only || self.has_old_votes)
    return; // its log does not contain all its votes
  // The node has voted for the first proposal of a view that it received (S7.2), and finds this
  // block in its log after a restart. So it must still report a second proposal for that view.
  for (const auto& [view, said_there] : self.stored)
    if (said_there.notarized && self.kept.contains(*said_there.notarized))
      if (const auto voted = blocks_.find(*said_there.notarized); voted != blocks_.end())
        witnesses_[node].voted_for(voted->second->as_item());
}

} // namespace tallymesh::simulation
