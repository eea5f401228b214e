#include "actors/machines/recovery/plan.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace tallymesh::recovery {

namespace {

error refusal_of(const statement& given, errc code, const std::string& problem) {
  return make_error(code, "the statement of " + given.author.name + " " + problem);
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

class planner {
public:
  explicit planner(const last_epoch& epoch)
      : epoch_(epoch), nodes_(epoch.members.validators(epoch.keys.domain.chain)) {}

  result<computed_plan> run(std::span<const statement> statements) {
    for (const auto& each : statements)
      TALLYMESH_CHECK(add_participant(each));
    if (participants_.size() <= nodes_.faulty()) // S30.2
      return make_error(errc::forbidden, "a recovery of epoch " + std::to_string(nodes_.epoch)
                                             + " needs the statements of at least "
                                             + std::to_string(nodes_.faulty() + 1) + " of its "
                                             + std::to_string(nodes_.size) + " voters");
    for (const auto& [number, given] : participants_)
      if (given->epoch == nodes_.epoch) TALLYMESH_CHECK(add_content(*given));
    for (const auto& [number, given] : participants_)
      if (given->epoch == nodes_.epoch) explore(*given);
    if (!best_.source)
      return make_error(errc::malformed, "no statement has a ledger of the last epoch");
    return conclude();
  }

private:
  result<void> add_participant(const statement& given) {
    const auto& author = given.author;
    const auto* voter = epoch_.members.find(author.number);
    if (!voter || voter->name != author.name || voter->link_key != author.link_key) // S30.2
      return refusal_of(given, errc::forbidden,
                        "is not signed with the link key of a voter of epoch "
                            + std::to_string(nodes_.epoch) + "; leave it out");
    if (!participants_.emplace(author.number, &given).second)
      return refusal_of(given, errc::conflict, "is there twice; use only its newest one");
    const auto has_same_key = [&](const roster::voter& other) {
      return other.vote_key == author.vote_key;
    };
    if (std::ranges::any_of(epoch_.members.voters, has_same_key)
        || !new_keys_.insert(author.vote_key).second)
      return refusal_of(given, errc::conflict,
                        "has a vote key that is not new, or not its own");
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

  result<void> add_content(const statement& given) {
    for (const auto& each : given.certificates) {
      if (each.kind == item_kind::nullify || !verify(each, nodes_, epoch_.keys)) // S30.3
        return refusal_of(given, errc::bad_signature, "has an invalid certificate");
      certified_.insert(each.block);
      if (each.kind == item_kind::finalize) finalized_.emplace(each.block, each.view);
    }
    for (const auto* blocks : {&given.executed, &given.pending})
      if (!std::ranges::all_of(*blocks, [&](auto& each) { return is_genuine(*each); }))
        return refusal_of(given, errc::bad_signature, "has an invalid block");
    for (const auto& each : given.pending)
      pending_.emplace(std::pair(each->content.view, each->id), each);
    for (const auto& each : given.batches) {
      if (each->content.epoch != nodes_.epoch || !epoch_.keys.check(each->as_item()))
        return refusal_of(given, errc::bad_signature, "has an invalid batch");
      if (each->erased == 0) batches_.emplace(each->id, each);
    }
    if (!has_valid_ledger(given))
      return refusal_of(given, errc::malformed, "has a ledger whose blocks do not link");
    return {};
  }

  bool has_valid_ledger(const statement& given) const {
    const auto* parent = epoch_.start.get();
    for (const auto& each : given.executed) {
      const bool is_anchor = &each == given.executed.data() && finalized_.contains(each->id);
      if (each->content.closes || (!is_anchor && !is_child(*each, *parent))) return false;
      parent = each.get();
    }
    return parent->content.height == given.height;
  }

  const block_ptr& head_of(const statement& given) const {
    return given.executed.empty() ? epoch_.start : given.executed.back();
  }

  /// The batches that `block` adds to the cut of its parent. None if one is missing.
  std::optional<std::vector<batch_ptr>> added_by(const sealed_block& block,
                                                 const statement& source,
                                                 std::span<const block_ptr> between) const {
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

  /// S30.3: the highest view wins, then the longest ledger.
  void consider(candidate next) {
    if (next.block != epoch_.start && !certified_.contains(next.block->id)) return;
    const auto rank = [](const candidate& x) {
      return std::pair(x.block->content.view, x.source->height);
    };
    if (!best_.source || rank(next) > rank(best_)) best_ = std::move(next);
  }

  /// Each ledger is a starting point of its own, so a false cut cannot hide the blocks of
  /// others.
  void explore(const statement& source) {
    consider({epoch_.start, &source, {}});
    for (const auto& each : source.executed)
      consider({each, &source, {}});
    std::map<digest, std::vector<block_ptr>> paths{{head_of(source)->id, {}}};
    for (const auto& [place, block] : pending_) { // parents first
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

  /// S30.8.
  bool is_lossless(const sealed_block& base) const {
    const auto intact = std::ranges::count_if(
        participants_, [](const auto& each) { return each.second->is_intact; });
    const auto closes = [](const auto& each) {
      return each.second->content.closes.has_value();
    };
    const auto is_left_out = [&](const auto& each) { return each.second > base.content.view; };
    return intact > nodes_.faulty() && std::ranges::none_of(pending_, closes)
           && std::ranges::none_of(finalized_, is_left_out);
  }

  roster next_roster() const {
    auto next = epoch_.members;
    ++next.epoch;
    next.voters.clear();
    for (const auto& [number, given] : participants_) {
      auto& voter = next.voters.emplace_back(given->author);
      if (voter.address.empty()) voter.address = epoch_.members.find(number)->address;
    }
    return next;
  }

  block_height shared_height() const {
    std::vector<block_height> heights;
    for (const auto& [number, given] : participants_)
      heights.push_back(given->height);
    std::ranges::sort(heights, std::greater());
    return heights[(heights.size() - 1) / 3];
  }

  computed_plan conclude() const {
    const auto& source = *best_.source;
    computed_plan out{{}, source.executed, best_.pending, {}};
    for (std::size_t i = 0; i < out.pending.size(); ++i) {
      const auto added = *added_by(*out.pending[i], source, std::span(out.pending).first(i));
      out.batches.insert(out.batches.end(), added.begin(), added.end());
    }
    // A backup can end with blocks whose finalization was only in the vote log.
    const auto& base = out.pending.empty() ? *head_of(source) : *best_.block;
    const bool has_anchor = !out.executed.empty() && finalized_.contains(out.executed[0]->id);
    out.plan = recovery_plan::make(
        base, {.previous = epoch_.previous_recovery,
               .next = next_roster(),
               .source = source.author.number,
               .final_height = (has_anchor ? out.executed[0] : epoch_.start)->content.height,
               .shared_height = shared_height(),
               .is_lossless = is_lossless(base)});
    return out;
  }

  const last_epoch& epoch_;
  const validator_set nodes_;
  std::map<node_index, const statement*> participants_;
  std::set<public_key> new_keys_;
  std::set<digest> certified_;
  std::map<digest, view_number> finalized_;
  std::map<std::pair<view_number, digest>, block_ptr> pending_;
  std::map<digest, batch_ptr> batches_;
  candidate best_;
};

} // namespace

result<std::vector<handover>> longest_history(std::span<const statement> statements,
                                              const roster& first, const digest& chain,
                                              std::span<const recovery_plan> accepted) {
  std::vector<handover> longest;
  for (const auto& given : statements) {
    if (given.chain != chain) return refusal_of(given, errc::conflict, "is of another mesh");
    const auto* before = &first;
    for (std::size_t i = 0; i < given.handovers.size(); ++i) {
      const auto& each = given.handovers[i];
      if (const auto valid = verify(each, *before, chain, accepted); !valid)
        return refusal_of(given, valid.error().code, "is refused: " + valid.error().context);
      if (i == longest.size()) longest.push_back(each);
      if (longest[i].proof.blocks[0]->id != each.proof.blocks[0]->id)
        return refusal_of(given, errc::conflict,
                          "ends epoch " + std::to_string(before->epoch)
                              + " differently than another statement; leave one of them out");
      before = &each.next;
    }
    if (given.epoch != before->epoch)
      return refusal_of(given, errc::malformed, "does not prove its epoch");
  }
  return longest;
}

bool computed_plan::continues(const sealed_block& head) const {
  const auto is_head = [&](const block_ptr& each) { return each->id == head.id; };
  return head.content.height <= plan.terms.final_height
         || std::ranges::any_of(executed, is_head) || std::ranges::any_of(pending, is_head);
}

result<computed_plan> make_plan(std::span<const statement> statements,
                                const last_epoch& epoch) {
  return planner(epoch).run(statements);
}

} // namespace tallymesh::recovery
