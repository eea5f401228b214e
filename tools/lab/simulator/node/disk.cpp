#include "tools/lab/simulator/node/disk.hpp"

#include "messages/results/receipt.hpp"
#include "tools/lab/simulator/quick_credentials.hpp"

#include <algorithm>

namespace tallymesh::simulation {

full_cut extend(full_cut below, const std::vector<lane_tip>& changes) {
  for (const auto& tip : changes)
    if (tip.lane < below.size()) below[tip.lane] = tip;
  return below;
}

full_cut empty_cut(std::uint16_t lanes) {
  full_cut cut(lanes);
  for (node_index lane = 0; lane < lanes; ++lane)
    cut[lane].lane = lane;
  return cut;
}

model_disk::model_disk(const signing_domain& domain, std::uint16_t nodes,
                       std::uint16_t observers)
    : chain_(domain.chain), members_(domain.epoch, nodes), voters_(members_.facts.newest) {
  for (; observers > 0; --observers)
    members_.facts.parties.emplace_back().role = node_role::observer;
  ledger_.push_back({genesis_block(domain),
                     empty_cut(nodes),
                     std::nullopt,
                     genesis_execution(domain.chain),
                     {}});
}

void model_disk::commit(const std::vector<consensus::record>& records) {
  records_.insert(records_.end(), records.begin(), records.end());
}

void model_disk::commit(const std::vector<batch_ptr>& batches) {
  for (const auto& batch : batches)
    if (by_digest_.emplace(batch->id, batch).second) batches_.push_back(batch);
}

/// S31.3: the operations of a batch, without those that are carried and lack a valid origin
/// signature.
static std::vector<const operation*> with_valid_origin_signatures(const sealed_batch& batch,
                                                                  const digest& chain) {
  std::vector<const operation*> out;
  const auto& all = batch.content.operations;
  bool is_vouched = false;
  for (std::size_t i = 0; i < all.size(); ++i) {
    const auto& mark = all[i].carried;
    // Only the first operation of a forwarded batch has the signature, and it decides for all
    // the others.
    if (!continues_forwarded_batch(all, i))
      is_vouched =
          all[i].has_origin_signature()
          && mark->origin->signed_by
                 == quick_link_signature(mark->node, batch.origin_digest_at(chain, i).raw);
    if (!mark || is_vouched) out.push_back(&all[i]);
  }
  return out;
}

/// Ids are unique per account. Returns the account whose id the operation uses up. Returns none
/// if the operation is ignored, because another node than the author's has forged it.
static std::optional<account_id> user_of_id(const operation& operation, node_index lane) {
  const auto origin = origin_of(operation, lane);
  // Clients without a key are one account, for which every node can speak.
  if (!operation.home && !operation.author_signature) return account_id{};
  auto author = author_of(operation, lane);
  if (author.home != origin
      && operation.author_signature != quick_author_signature(author.home, operation))
    return std::nullopt;
  return author;
}

constexpr std::uint64_t model_bytes_per_day = std::uint64_t{1} << 41;

std::shared_ptr<const contracts::mesh_facts> model_budgets() {
  static const auto mesh = [] {
    auto facts = std::make_shared<contracts::mesh_facts>();
    facts->parties.resize(limits::max_nodes);
    for (auto& each : facts->parties)
      each.bytes_per_day = model_bytes_per_day;
    return facts;
  }();
  return mesh;
}

/// Invents the usage of the lanes, because the model has no gas. It must be the same at all
/// nodes, so the digest of each tip decides: the tip may leave a small or a full backlog, or
/// use up the budget. Each block takes one entry from each backlog.
static std::vector<node_usage> usage_after(std::vector<node_usage> usage, const block& next) {
  for (auto& each : usage)
    if (!each.backlog.empty()) each.backlog.pop_back();
  for (const auto& tip : next.cut) {
    for (node_index lane = usage.size(); lane <= tip.lane; ++lane)
      usage.emplace_back().node = lane;
    auto& lane_usage = usage[tip.lane];
    // Of 16 tips, one leaves a full backlog, two leave a small one, and one uses up the budget.
    const auto dice = tip.batch.raw[0] % 16;
    if (dice < 3) lane_usage.backlog.assign(3, {tip, {}, dice == 0 ? 20'000u : 1u, 100});
    if (dice != 3) continue;
    lane_usage.time_ms = next.time_ms;
    lane_usage.budget_used_bytes = model_bytes_per_day;
    lane_usage.reserve_used_bytes = 2 * quotas::reserve_bytes;
  }
  return usage;
}

std::optional<std::int64_t> ledger_entry::resume_after_ms() const {
  const bool waits =
      std::ranges::any_of(usage, [](const auto& x) { return !x.backlog.empty(); });
  return waits ? std::optional<std::int64_t>(execution.raw[0]) : std::nullopt;
}

result<digest> model_disk::execute(const consensus::deliver& delivery) {
  const auto& block = delivery.block;
  const auto& closes = block->content.closes;
  if (block->content.is_recovery())
    members_.facts.recover(recovery_plan::open(block->body)->terms.next);
  if (block->content.epoch != voters_.epoch || (closes && closes->next != sealed()))
    return make_error(errc::conflict, "a block of another epoch, or with another voter set");
  const auto& before = ledger_.back();
  bytes ran;
  std::vector<operation_id> ids;
  std::vector<batch_ptr> lane;
  // A batch names only its parent. So we collect the new batches of each lane from the tip
  // backwards, and then run them in reverse.
  for (const auto& tip : block->content.cut) {
    lane.clear();
    auto next_digest = tip.batch;
    for (auto seq = tip.seq; seq > before.cut[tip.lane].seq; --seq) {
      const auto found = by_digest_.find(next_digest);
      if (found == by_digest_.end() || found->second->content.seq != seq
          || found->second->content.lane != tip.lane)
        return make_error(errc::not_found, "batch " + std::to_string(tip.lane) + "/"
                                               + std::to_string(seq) + " "
                                               + next_digest.short_hex());
      lane.push_back(found->second);
      next_digest = found->second->content.parent;
    }
    if (next_digest != before.cut[tip.lane].batch)
      return make_error(errc::conflict, "lane " + std::to_string(tip.lane)
                                            + " does not link to the cut before");
    for (auto next = lane.rbegin(); next != lane.rend(); ++next)
      for (const auto* each : with_valid_origin_signatures(**next, chain_))
        if (auto user = user_of_id(*each, tip.lane);
            user && executed_.emplace(each->id, std::move(*user)).second) {
          ran.insert(ran.end(), each->id.raw.begin(), each->id.raw.end());
          if (each->contract != "mesh") ids.push_back(each->id);
          members_.execute(*each, origin_of(*each, tip.lane), voters_.epoch);
        }
  }
  const auto execution =
      hash(digest_kind::execution, {before.execution.raw, block->id.raw, ran});
  if (closes) voters_ = members_.facts.newest;
  auto usage =
      has_quotas ? usage_after(before.usage, block->content) : std::vector<node_usage>();
  ledger_.push_back({block, with_all_lanes(delivery.full_cut, voters_.lanes),
                     delivery.finalization, execution, std::move(ids), delivery.proof,
                     std::move(usage)});
  return execution;
}

static view_number view_of(const consensus::record& record) {
  if (const auto* ballot = std::get_if<vote>(&record)) return ballot->position;
  if (const auto* own = std::get_if<consensus::own_proposal>(&record))
    return own->block->content.view;
  if (const auto* kept = std::get_if<consensus::kept_block>(&record))
    return kept->block->content.view;
  return std::get<certificate>(record).view;
}

void model_disk::forget_votes_through(view_number view) {
  std::erase_if(records_, [&](const auto& each) { return view_of(each) <= view; });
}

void model_disk::lose_vote_log() {
  records_.clear();
  keys_.clear();
}

void model_disk::remove(const std::vector<lane_tip>& batches) {
  for (const auto& each : batches)
    by_digest_.erase(each.batch);
  std::erase_if(batches_, [this](const auto& each) { return !find(each->id); });
}

std::optional<digest> model_disk::sealed() const {
  const auto& newest = members_.facts.newest;
  return newest.epoch > voters_.epoch ? std::optional(newest.id()) : std::nullopt;
}

bool model_disk::has_key(node_index self, const voter_set& in) const {
  const auto* own = in.find(self);
  return own && std::ranges::any_of(keys_, [&](const auto& entry) {
           return entry.second == own->vote_key;
         });
}

void model_disk::destroy_old_keys(node_index self) {
  const auto* own = voters_.find(self);
  std::erase_if(keys_, [&](const auto& entry) {
    return entry.first <= voters_.epoch && (!own || entry.second != own->vote_key);
  });
}

void model_disk::enter_epoch() {
  if (epoch_of_records_ != voters_.epoch) records_.clear();
  epoch_of_records_ = voters_.epoch;
}

statement model_disk::statement_of(node_index self) const {
  const auto& head = ledger_.back();
  statement out{.author = {.number = self},
                .is_intact = has_key(self),
                .epoch = voters_.epoch,
                .height = head.block->content.height,
                .cut = head.cut};
  // The end of the ledger, back to the last block with a finalization. Genesis and the closing
  // block of the last epoch, which has a proof, are left out.
  for (auto each = ledger_.rbegin(); each + 1 != ledger_.rend() && !each->proof; ++each) {
    out.executed.insert(out.executed.begin(), each->block);
    if (!each->finalization) continue;
    out.certificates.push_back(*each->finalization);
    break;
  }
  // From the vote log come the blocks above the head, and the certificates from the view of the
  // head on. The head's own view is included because the ledger may have no certificate for it.
  // A log that is still that of an earlier epoch gives nothing.
  for (const auto& record : records_) {
    const bool is_certificate = std::holds_alternative<certificate>(record);
    if (epoch_of_records_ != voters_.epoch
        || view_of(record) < head.block->content.view + (is_certificate ? 0 : 1))
      continue;
    if (const auto* own = std::get_if<own_proposal>(&record)) out.pending.push_back(own->block);
    if (const auto* kept = std::get_if<kept_block>(&record)) out.pending.push_back(kept->block);
    if (const auto* held = std::get_if<certificate>(&record);
        held && held->kind != item_kind::nullify)
      out.certificates.push_back(*held);
  }
  for (const auto& each : batches_)
    if (each->content.epoch == voters_.epoch
        && each->content.seq > head.cut[each->content.lane].seq)
      out.batches.push_back(each);
  return out;
}

consensus::recovered model_disk::recover_agreement(node_index self) const {
  const auto& last = ledger_.back();
  auto in_order = records_; // as in the vote log: by view, then by kind
  std::stable_sort(in_order.begin(), in_order.end(), [](const auto& a, const auto& b) {
    return std::pair{view_of(a), a.index()} < std::pair{view_of(b), b.index()};
  });
  return {{last.block, last.cut, last.execution, last.finalization},
          in_order,
          !has_key(self),
          sealed(),
          last.resume_after_ms()};
}

mempool::recovered model_disk::recover_lanes(mempool::lane_trust own_lane) const {
  mempool::recovered found;
  found.final_cut = ledger_.back().cut;
  found.own_lane = own_lane;
  found.usage = ledger_.back().usage;
  found.mesh = model_budgets();
  for (const auto& batch : batches_)
    if (batch->content.seq > found.final_cut[batch->content.lane].seq)
      found.stored.push_back(batch->header());
  return found;
}

std::optional<fetched_range> model_disk::read_range(block_height from,
                                                    std::size_t max_blocks) const {
  if (from == 0 || from >= ledger_.size()) return std::nullopt;
  // As storage::ledger::range does: up to the last finalization within the limit, or the next
  // one.
  std::size_t end = 0;
  for (std::size_t height = from; height < ledger_.size(); ++height) {
    if (end != 0 && height >= from + max_blocks) break;
    if (ledger_[height].finalization || ledger_[height].proof) end = height + 1;
    if (ledger_[height].proof) break; // S26.3
  }
  if (end == 0) return std::nullopt;
  fetched_range answer;
  for (std::size_t height = from; height < end; ++height)
    answer.blocks.push_back(ledger_[height].block);
  const auto& last = ledger_[end - 1];
  // A closing block without a finalization of its own is proved by a finalized flush block,
  // which is not in the ledger (S23.3).
  if (!last.finalization) answer.blocks.push_back(last.proof->blocks.back());
  answer.finalization = last.finalization ? *last.finalization : last.proof->finalization;
  return answer;
}

fetched_batches model_disk::read_batches(const fetch_batches& request,
                                         std::size_t max_batches) const {
  fetched_batches answer;
  auto next_digest = request.tip.batch;
  while (answer.batches.size() < max_batches) {
    const auto found = by_digest_.find(next_digest);
    if (found == by_digest_.end() || found->second->content.seq <= request.after_seq) break;
    answer.batches.push_back(found->second);
    next_digest = found->second->content.parent;
  }
  return answer;
}

const batch_ptr* model_disk::find(const digest& batch) const {
  const auto found = by_digest_.find(batch);
  return found == by_digest_.end() ? nullptr : &found->second;
}

std::vector<batch_ptr> model_disk::batches_of(node_index lane) const {
  std::vector<batch_ptr> found;
  for (const auto& each : batches_)
    if (each->content.lane == lane) found.push_back(each);
  return found;
}

std::vector<batch_ptr> model_disk::at_place(node_index lane, std::uint64_t seq) const {
  std::vector<batch_ptr> found;
  for (const auto& each : batches_)
    if (each->content.lane == lane && each->content.seq == seq) found.push_back(each);
  return found;
}

bool model_disk::holds_chain(const lane_tip& tip, std::uint64_t after_seq) const {
  auto next_digest = tip.batch;
  for (auto seq = tip.seq; seq > after_seq; --seq) {
    const auto found = by_digest_.find(next_digest);
    if (found == by_digest_.end()) return false;
    next_digest = found->second->content.parent;
  }
  return true;
}

} // namespace tallymesh::simulation
