#include "actors/machines/recovery/plan.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace tallymesh::recovery {

namespace {

/// S30.3: how many views a block without a certificate may skip. The chain continues from the
/// view of the base, so a made-up block with a huge view could use up the numbers. A real mesh
/// skips so many only if its views keep failing for weeks.
constexpr view_number max_uncertified_views = 1 << 20;

error refusal_of(const statement& statement, errc code, const std::string& problem) {
  return make_error(code, "the statement of " + statement.author.name + " " + problem);
}

bool is_child(const sealed_block& child, const sealed_block& parent) {
  const auto& content = child.content;
  return content.parent == parent.id && content.parent_view == parent.content.view
         && content.height == parent.content.height + 1
         && content.time_ms >= parent.content.time_ms;
}

/// A certified block that a participant can execute.
struct candidate {
  block_ptr block;
  const statement* source = nullptr;
  std::vector<block_ptr> pending; ///< from the source's ledger to `block`
};

/// Works in three passes: it checks the authors, pools the verified certificates, blocks and
/// batches of all statements, and then searches from each ledger for the best candidate.
class planner {
public:
  explicit planner(const last_epoch& epoch)
      : epoch_(epoch), nodes_(epoch.members.validators(epoch.keys.domain.chain)) {
    for (const auto voter_sets : {std::span(epoch.earlier), std::span(&epoch.members, 1)})
      for (const auto& members : voter_sets)
        for (const auto& each : members.voters) {
          used_keys_.insert(each.vote_key);
          numbers_[each.name] = each.number;
        }
  }

  result<computed_plan> run(std::span<const statement> statements,
                            std::span<const std::string> excluded) {
    for (const auto& each : statements)
      TALLYMESH_CHECK(add_participant(each));
    for (const auto& each : excluded)
      TALLYMESH_CHECK(exclude(each));
    if (participants_.size() <= nodes_.faulty()) // S30.2
      return make_error(errc::forbidden, "a recovery of epoch " + std::to_string(nodes_.epoch)
                                             + " needs the statements of at least "
                                             + std::to_string(nodes_.faulty() + 1) + " of its "
                                             + std::to_string(nodes_.size) + " voters");
    // A participant whose ledger is still in an earlier epoch becomes a voter of the next one,
    // but adds no blocks.
    for (const auto& [number, participant] : participants_)
      if (participant->epoch == nodes_.epoch) TALLYMESH_CHECK(add_content(*participant));
    for (const auto& [number, participant] : participants_)
      if (participant->epoch == nodes_.epoch) explore(*participant);
    if (!best_.source)
      return make_error(errc::malformed, "no statement has a ledger of the last epoch");
    return conclude();
  }

private:
  result<void> add_participant(const statement& statement) {
    const auto& author = statement.author;
    const auto* voter = epoch_.members.find(author.number);
    if (!voter || voter->name != author.name || voter->link_key != author.link_key) // S30.2
      return refusal_of(statement, errc::forbidden,
                        "is not signed with the link key of a voter of epoch "
                            + std::to_string(nodes_.epoch) + "; leave it out");
    if (!participants_.emplace(author.number, &statement).second)
      return refusal_of(statement, errc::conflict, "is there twice; use only its newest one");
    if (statement.prepared_ms < 0 || statement.prepared_ms > max_prepared_ms)
      return refusal_of(statement, errc::malformed, "has an impossible time");
    const bool is_stale = // S30.2
        statement.epoch < nodes_.epoch && statement.prepared_ms < epoch_.start->content.time_ms;
    if (is_stale || !used_keys_.insert(author.vote_key).second)
      return refusal_of(
          statement, errc::conflict,
          (is_stale ? "is older than epoch " + std::to_string(nodes_.epoch)
                    : "has a vote key that is not new, or not its own")
              + "; leave it out, or run `tally node recover prepare --again` there");
    prepared_ms_ = std::max(prepared_ms_, statement.prepared_ms);
    return {};
  }

  result<void> exclude(const std::string& name) {
    const auto found = numbers_.find(name);
    if (found == numbers_.end())
      return make_error(errc::not_found, "cannot exclude " + name + ", which has never voted");
    if (participants_.contains(found->second))
      return make_error(errc::conflict, "to exclude " + name + ", leave its statement out");
    excluded_.insert(found->second);
    return {};
  }

  /// The digest does not cover the signature, and blocks without a certificate can be anything.
  bool is_genuine(const sealed_block& block) const {
    const auto& content = block.content;
    const auto is_evidence = [&](const evidence& each) {
      return contradicts(each.first, each.second) && epoch_.keys.check(each.first)
             && epoch_.keys.check(each.second);
    };
    return content.epoch == nodes_.epoch && block.leader == nodes_.leader(content.view)
           && epoch_.keys.check(block.as_item())
           && std::ranges::all_of(content.cut,
                                  [&](auto& tip) { return nodes_.votes(tip.lane); })
           && std::ranges::all_of(content.contradictions, is_evidence);
  }

  result<void> add_content(const statement& statement) {
    for (const auto& each : statement.certificates) {
      if (each.kind == item_kind::nullify || !verify(each, nodes_, epoch_.keys)) // S30.3
        return refusal_of(statement, errc::bad_signature, "has an invalid certificate");
      certified_.insert(each.block);
      if (each.kind == item_kind::finalize) finalized_.emplace(each.block, each.view);
    }
    for (const auto* blocks : {&statement.executed, &statement.pending})
      if (!std::ranges::all_of(*blocks, [&](auto& each) { return is_genuine(*each); }))
        return refusal_of(statement, errc::bad_signature, "has an invalid block");
    for (const auto& each : statement.pending)
      pending_.emplace(std::pair(each->content.view, each->id), each);
    for (const auto& each : statement.batches) {
      if (each->content.epoch != nodes_.epoch || !epoch_.keys.check(each->as_item()))
        return refusal_of(statement, errc::bad_signature, "has an invalid batch");
      // Nobody could execute a batch with erased arguments, so it counts as missing.
      if (each->erased == 0) batches_.emplace(each->id, each);
    }
    if (!has_valid_ledger(statement))
      return refusal_of(statement, errc::malformed,
                        "has a ledger whose blocks do not link; leave it out");
    return {};
  }

  static bool certified_by(const statement& statement, const sealed_block& block) {
    return std::ranges::count(statement.certificates, block.id, &certificate::block) > 0;
  }

  /// `executed` is only the end of a ledger. It must be a chain that begins with a block whose
  /// finalization is known (the anchor), or else directly after the start of the epoch. A view
  /// below the parent's makes the unsigned difference huge, so a block without a certificate
  /// cannot go back in views either.
  bool has_valid_ledger(const statement& statement) const {
    const auto* parent = epoch_.start.get();
    for (const auto& each : statement.executed) {
      const bool is_anchor =
          &each == statement.executed.data() && finalized_.contains(each->id);
      if (each->content.closes || (!is_anchor && !is_child(*each, *parent))) return false;
      if (!certified_by(statement, *each)
          && each->content.view - parent->content.view > max_uncertified_views)
        return false;
      parent = each.get();
    }
    return parent->content.height == statement.height;
  }

  const block_ptr& head_of(const statement& statement) const {
    return statement.executed.empty() ? epoch_.start : statement.executed.back();
  }

  /// The batches that `block` adds to the cut of its parent. None if one is missing.
  std::optional<std::vector<batch_ptr>> added_by(const sealed_block& block,
                                                 const statement& source,
                                                 std::span<const block_ptr> between) const {
    // The tips of the parent's full cut. A lane without batches has no entry, and so gets the
    // zero digest, which is the parent of its first batch.
    std::map<node_index, digest> before;
    for (const auto& tip : source.cut)
      before[tip.lane] = tip.batch;
    for (const auto& each : between)
      for (const auto& tip : each->content.cut)
        before[tip.lane] = tip.batch;
    std::vector<batch_ptr> added;
    for (const auto& tip : block.content.cut)
      for (auto id = tip.batch; id != before[tip.lane]; id = added.back()->content.parent) {
        const auto found = batches_.find(id);
        if (found == batches_.end() || added.size() == limits::max_block_batches)
          return std::nullopt;
        added.push_back(found->second);
      }
    return added;
  }

  /// S30.8: whether more than f participants have kept their votes. Every quorum has one of
  /// them, so the certified blocks of the statements then include all final ones.
  bool has_enough_intact() const {
    const auto intact = std::ranges::count_if(participants_, [&](const auto& each) {
      return each.second->is_intact && each.second->epoch == nodes_.epoch;
    });
    return intact > nodes_.faulty();
  }

  /// S30.3: the block from which the chain would continue. A ledger can go on after its last
  /// certified block: in a backup, the finalization of these blocks may have been only in the
  /// lost vote log. But a faulty participant could make up such blocks, too. So they count only
  /// if too few participants are intact, when final blocks could be lost without them.
  const block_ptr& base_of(const candidate& choice) const {
    return choice.pending.empty() && !has_enough_intact() ? head_of(*choice.source)
                                                          : choice.block;
  }

  /// S30.3: the highest view wins, then the longest ledger that does not go beyond the base.
  void consider(candidate next) {
    if (next.block != epoch_.start && !certified_.contains(next.block->id)) return;
    // A source whose ledger goes beyond the base could not accept the plan (S30.7), so any
    // other source of the same block ranks higher.
    const auto rank = [&](const candidate& choice) {
      return std::tuple(choice.block->content.view,
                        choice.source->height <= base_of(choice)->content.height,
                        choice.source->height);
    };
    if (!best_.source || rank(next) > rank(best_)) best_ = std::move(next);
  }

  /// Considers each block that `source` has executed, or could execute with the pooled blocks
  /// and batches. Nothing proves the cut that a statement claims for its ledger. So each ledger
  /// is a starting point of its own, and a false cut cannot hide the blocks of others.
  void explore(const statement& source) {
    consider({epoch_.start, &source, {}});
    for (const auto& each : source.executed)
      consider({each, &source, {}});
    std::map<digest, std::vector<block_ptr>> paths{{head_of(source)->id, {}}};
    // `paths` has the blocks that lead from the source's ledger to each block that it can
    // execute. `pending_` is sorted by view, so a parent comes before its children.
    for (const auto& [view_and_id, block] : pending_) {
      const auto parent = paths.find(block->content.parent);
      if (parent == paths.end() || block->content.closes) continue; // S30.3
      auto path = parent->second;
      if (!is_child(*block, path.empty() ? *head_of(source) : *path.back())) continue;
      if (!added_by(*block, source, path)) continue; // S30.3
      path.push_back(block);
      consider({block, &source, path});
      paths.emplace(block->id, std::move(path));
    }
  }

  /// S30.8: whether no final block can be missing. A block that closes the epoch is never part
  /// of a plan. If a statement has one, it may have become final, and a later epoch may be
  /// lost.
  bool is_lossless(const sealed_block& base) const {
    const auto closes = [](const auto& each) {
      return each.second->content.closes.has_value();
    };
    const auto is_left_out = [&](const auto& each) { return each.second > base.content.view; };
    return has_enough_intact() && std::ranges::none_of(pending_, closes)
           && std::ranges::none_of(finalized_, is_left_out);
  }

  voter_set next_voter_set() const {
    auto next = epoch_.members;
    ++next.epoch;
    next.voters.clear();
    for (const auto& [number, participant] : participants_) {
      auto& voter = next.voters.emplace_back(participant->author);
      if (voter.address.empty()) voter.address = epoch_.members.find(number)->address;
    }
    return next;
  }

  /// S30.5: the height above which the source is the single witness; none if it is not needed.
  ///
  /// A node cannot execute a block whose arguments were erased, and takes the results from
  /// f + 1 peers instead (S17.5). Above the height that so many of the next voters have
  /// executed, it would wait for ever, so it must trust the source there. With enough intact
  /// participants this is not needed, because they have stored the arguments of what they have
  /// not executed.
  std::optional<block_height> shared_height() const {
    std::vector<block_height> heights;
    for (const auto& [number, participant] : participants_)
      heights.push_back(participant->height);
    std::ranges::sort(heights, std::greater());
    const auto next_faulty = (heights.size() - 1) / 3; // f of the next epoch
    const auto shared = heights[next_faulty];
    if (has_enough_intact() || shared >= best_.source->height) return std::nullopt;
    return shared;
  }

  computed_plan conclude() const {
    const auto& source = *best_.source;
    computed_plan out{{}, source.executed, best_.pending, {}};
    for (std::size_t i = 0; i < out.pending.size(); ++i) {
      const auto added = *added_by(*out.pending[i], source, std::span(out.pending).first(i));
      out.batches.insert(out.batches.end(), added.begin(), added.end());
    }
    const auto& base = *base_of(best_);
    // The source's ledger can go on after the base, with blocks that have no certificate.
    std::erase_if(out.executed,
                  [&](const auto& each) { return each->content.height > base.content.height; });
    const bool has_anchor = !out.executed.empty() && finalized_.contains(out.executed[0]->id);
    out.plan = recovery_plan::make(
        base, {.previous = epoch_.previous_recovery,
               .next = next_voter_set(),
               .source = source.author.number,
               .final_height = (has_anchor ? out.executed[0] : epoch_.start)->content.height,
               .certified_height = best_.block->content.height,
               .shared_height = shared_height(),
               .is_lossless = is_lossless(base),
               .prepared_ms = prepared_ms_,
               .excluded = {excluded_.begin(), excluded_.end()}});
    return out;
  }

  const last_epoch& epoch_;
  const validator_set nodes_;
  std::map<node_index, const statement*> participants_;
  std::map<std::string, node_index> numbers_; ///< of the voters of all epochs
  std::set<node_index> excluded_;
  std::set<public_key> used_keys_;
  std::int64_t prepared_ms_ = 0;
  std::set<digest> certified_;
  std::map<digest, view_number> finalized_;
  std::map<std::pair<view_number, digest>, block_ptr> pending_;
  std::map<digest, batch_ptr> batches_;
  candidate best_;
};

} // namespace

result<std::vector<handover>> max_history(std::span<const statement> statements,
                                          const voter_set& first, const digest& chain,
                                          std::span<const recovery_plan> accepted) {
  std::vector<handover> longest_chain;
  for (const auto& statement : statements) {
    if (statement.chain != chain)
      return refusal_of(statement, errc::conflict, "is of another mesh");
    const auto* before = &first;
    for (std::size_t i = 0; i < statement.handovers.size(); ++i) {
      const auto& handover = statement.handovers[i];
      if (const auto valid = verify(handover, *before, chain, accepted); !valid)
        return refusal_of(statement, valid.error().code,
                          "is refused: " + valid.error().context);
      if (i == longest_chain.size()) longest_chain.push_back(handover);
      if (longest_chain[i].proof.blocks[0]->id != handover.proof.blocks[0]->id)
        return refusal_of(statement, errc::conflict,
                          "ends epoch " + std::to_string(before->epoch)
                              + " differently than another statement; leave one of them out");
      before = &handover.next;
    }
    if (statement.epoch != before->epoch)
      return refusal_of(statement, errc::malformed, "does not prove its epoch");
  }
  return longest_chain;
}

/// Up to `final_height` the blocks have a finalization, so all honest ledgers agree there.
/// Above it, `head` must be one of the plan's blocks.
bool computed_plan::continues(const sealed_block& head) const {
  const auto is_head = [&](const block_ptr& each) { return each->id == head.id; };
  return head.content.height <= plan.terms.final_height
         || std::ranges::any_of(executed, is_head) || std::ranges::any_of(pending, is_head);
}

result<computed_plan> make_plan(std::span<const statement> statements, const last_epoch& epoch,
                                std::span<const std::string> excluded) {
  return planner(epoch).run(statements, excluded);
}

} // namespace tallymesh::recovery
