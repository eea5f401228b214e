#include "actors/machines/history/verifiers.hpp"

#include "messages/proofs/merkle.hpp"
#include "messages/results/action_result.hpp"

#include <algorithm>

namespace tallymesh::history {

// --- epoch_keys

epoch_keys::epoch_keys(const digest& chain, voter_set first,
                       std::vector<recovery_plan> accepted, std::span<const handover> verified)
    : chain_(chain), accepted_(std::move(accepted)) {
  enter(std::move(first));
  for (const auto& each : verified)
    enter(each.next);
}

void epoch_keys::enter(voter_set members) {
  auto nodes = members.validators(chain_);
  auto keys = members.verifier(chain_);
  epochs_.push_back({std::move(members), std::move(nodes), std::move(keys)});
}

bool epoch_keys::add(const handover& ended) {
  if (!tallymesh::verify(ended, newest(), chain_, accepted_)) return false;
  enter(ended.next);
  return true;
}

const epoch_keys::epoch_state* epoch_keys::find(std::uint32_t epoch) const {
  const auto first = epochs_.front().members.epoch;
  return epoch >= first && epoch - first < epochs_.size() ? &epochs_[epoch - first] : nullptr;
}

bool epoch_keys::has_signed(const sealed_block& block) const {
  if (const auto* plan = find_plan(accepted_, block.content.epoch);
      plan != nullptr && plan->block->id == block.id) // nobody signs it (S30.3)
    return block.as_item() == plan->block->as_item();
  const auto* epoch = find(block.content.epoch);
  return epoch != nullptr && block.leader == epoch->nodes.leader(block.content.view)
         && epoch->keys.check(block.as_item());
}

bool epoch_keys::has_signed(const sealed_batch& batch) const {
  const auto* epoch = find(batch.content.epoch);
  return epoch != nullptr && epoch->keys.check(batch.as_item());
}

bool epoch_keys::is_final(const sealed_block& block, const certificate& finalization) const {
  const auto* epoch = find(block.content.epoch);
  return epoch != nullptr && finalization.kind == item_kind::finalize
         && finalization.view == block.content.view
         && tallymesh::verify(finalization, epoch->nodes, epoch->keys).has_value();
}

std::size_t epoch_keys::lanes(std::uint32_t epoch) const {
  const auto* found = find(epoch);
  return found == nullptr ? 0 : found->nodes.lanes;
}

// --- offers

std::set<node_index> offers::sources_of(const checkpoint_id& checkpoint) const {
  std::set<node_index> found;
  for (const auto& [voter, served] : served_)
    if (std::ranges::count(served, checkpoint) > 0) found.insert(voter);
  return found;
}

std::optional<checkpoint_id> offers::choose(std::size_t witnesses,
                                            const std::optional<checkpoint_id>& begun) const {
  if (begun && sources_of(*begun).size() >= witnesses) return begun;
  std::optional<checkpoint_id> newest;
  for (const auto& [voter, served] : served_)
    for (const auto& each : served)
      if (each > newest && sources_of(each).size() >= witnesses) newest = each; // S40.2
  // Too few voters offer the checkpoint that is partly loaded. If the alternative is older,
  // they are probably only out of reach or have not answered yet, so we wait.
  return begun && newest < begun ? std::nullopt : newest;
}

std::size_t offers::without_any() const {
  return static_cast<std::size_t>(
      std::ranges::count_if(served_, [](const auto& each) { return each.second.empty(); }));
}

// --- chunk_verifier

/// The digest of a chunk does not cover its signatures, and peers would blame this node for
/// false ones. A valid handover also adds the keys of the next epoch, which later chunks need.
bool chunk_verifier::has_valid_signatures(const checkpoint_part& part) {
  if (const auto* ended = std::get_if<handover>(&part))
    return std::ranges::all_of(ended->proof.blocks,
                               [&](const block_ptr& each) { return keys_.has_signed(*each); })
           && keys_.add(*ended);
  if (const auto* header = std::get_if<checkpoint_header>(&part))
    return keys_.has_signed(*header->block);
  const auto* deferred = std::get_if<batch_ptr>(&part);
  return deferred == nullptr || keys_.has_signed(**deferred);
}

copy_state chunk_verifier::verify(bytes_view encoded) {
  auto copy = decode<checkpoint_chunk>(encoded);
  if (!copy || chunks_digest(part_digest(copy->part), copy->rest) != rest_) // S40.3
    return copy_state::invalid;
  if (!has_valid_signatures(copy->part)) return copy_state::invalid;
  const bool is_first = !gathered_;
  if (is_first) gathered_ = std::move(*copy);
  bool lacks_content = false;
  if (auto* deferred = std::get_if<batch_ptr>(&gathered_->part)) {
    if (!is_first) *deferred = merge_erased(**deferred, *std::get<batch_ptr>(copy->part));
    lacks_content = (*deferred)->erased > 0;
  } else if (auto* run = std::get_if<checkpoint_rows>(&gathered_->part)) {
    for (std::size_t i = 0; i < run->rows.size(); ++i) {
      auto& row = run->rows[i];
      if (row.erased && !is_first)
        row = std::move(std::get<checkpoint_rows>(copy->part).rows[i]);
      lacks_content = lacks_content || row.erased;
    }
  }
  return lacks_content ? copy_state::lacks_content : copy_state::complete;
}

checkpoint_chunk chunk_verifier::take() {
  rest_ = gathered_.value().rest;
  return *std::exchange(gathered_, std::nullopt);
}

// --- block_verifier

/// S41.1. From the last block to the first, since each execution proves the one before it.
bool block_verifier::read_results(proven_blocks& copy, std::vector<verified_block>& out) const {
  out.resize(copy.blocks.size());
  for (auto i = out.size(); i-- > 0;) {
    auto result = decode<execution>(std::exchange(copy.blocks[i].execution, {}));
    if (!result) return false;
    const auto& block = copy.blocks[i].block;
    // This block has the height `item_.number + i`. Heights begin at 1, and leaves at 0.
    const proofs::known_leaf leaf{item_.number + i - 1, execution_digest(*result)};
    const bool is_proven =
        i + 1 < out.size()
            ? leaf.hash == out[i + 1].result.previous
            : proofs::root_from_path({&leaf, 1}, item_.height, copy.log_path) == log_root_;
    if (!is_proven) return false;
    if (result->block != block->id || !keys_.has_signed(*block)) return false;
    out[i] = {.block = block, .result = std::move(*result), .result_digest = leaf.hash};
    // An answer has at most one finalization. It proves nothing new, but we keep it to serve
    // these blocks later (S17.2), so it must be genuine.
    if (!copy.finalization || copy.finalization->block != block->id) continue;
    if (!keys_.is_final(*block, *copy.finalization)) return false;
    out[i].finalization = copy.finalization;
  }
  return true;
}

/// Verifies the batches that the block adds to `cut`, and advances `cut` to the block's. Each
/// lane comes from its tip backwards, because the block names the tip, and each batch its
/// parent.
bool block_verifier::read_batches(proven_blocks::entry& copy, std::vector<lane_tip>& cut,
                                  verified_block& out) const {
  cut = with_all_lanes(cut, keys_.lanes(out.block->content.epoch));
  auto next = copy.batches.begin();
  for (const auto& tip : out.block->content.cut) {
    const auto first = std::ssize(out.batches);
    for (auto expected = tip; expected.seq > cut.at(tip.lane).seq; ++next, --expected.seq) {
      if (next == copy.batches.end()) return false;
      const auto batch = open_batch(std::move(next->first), next->second);
      if (!batch || (*batch)->tip() != expected || !keys_.has_signed(**batch)) return false;
      expected.batch = out.batches.emplace_back(*batch)->content.parent;
    }
    std::reverse(out.batches.begin() + first, out.batches.end());
    cut[tip.lane] = tip;
  }
  out.full_cut = cut;
  return true;
}

static bool lacks_content(const verified_block& block) {
  return erased_parts(block.result) > 0
         || std::ranges::any_of(block.batches, &sealed_batch::erased);
}

void block_verifier::merge(std::vector<verified_block> other) {
  if (gathered_.empty()) {
    gathered_ = std::move(other);
    return;
  }
  // Peers choose how many blocks they send. From here on, `other` is the shorter copy.
  if (gathered_.size() < other.size()) std::swap(gathered_, other);
  for (std::size_t i = 0; i < other.size(); ++i) {
    auto& block = gathered_[i];
    merge_erased(block.result, std::move(other[i].result));
    for (std::size_t k = 0; k < block.batches.size(); ++k)
      if (auto& batch = block.batches[k]; batch->erased > 0)
        batch = merge_erased(*batch, *other[i].batches[k]);
    if (!block.finalization) block.finalization = std::move(other[i].finalization);
  }
  // The caller counts the sender of each copy as a witness that the missing content is erased.
  // But the sender of the shorter copy has said nothing about the later blocks. So the result
  // ends before the first of these that lacks content.
  gathered_.erase(
      std::find_if(gathered_.begin() + std::ssize(other), gathered_.end(), lacks_content),
      gathered_.end());
}

copy_state block_verifier::verify(bytes_view encoded) {
  auto copy = decode<proven_blocks>(encoded);
  const bool has_batches = item_.type == history_item::kind::blocks;
  if (!copy || copy->blocks.empty()
      || copy->blocks.size() > (has_batches ? max_proven_blocks : 1))
    return copy_state::invalid;
  std::vector<verified_block> blocks;
  if (!read_results(*copy, blocks)) return copy_state::invalid;
  auto cut = cut_before_;
  for (std::size_t i = 0; has_batches && i < blocks.size(); ++i)
    if (!read_batches(copy->blocks[i], cut, blocks[i])) return copy_state::invalid;
  merge(std::move(blocks));
  // Erasures find the result of an action by its sources, the rows that it has read. A result
  // that came without them could never be erased, so it is concealed now.
  for (auto& block : gathered_)
    for (auto& each : block.result.receipts)
      if (has_partial_result(each.events)) conceal_result(each.events);
  return std::ranges::any_of(gathered_, lacks_content) ? copy_state::lacks_content
                                                       : copy_state::complete;
}

// --- start_verifier

std::vector<digest> left_subtrees(const history_item& item, std::span<const digest> path) {
  std::vector<digest> roots;
  const proofs::known_leaf leaf{item.number - 1};
  // We let the prover's function walk the tree, only to learn which leaves each digest of the
  // path covers. Those that end before our leaf form the edge.
  auto sibling = path.begin(); // from the leaf upwards
  proofs::inclusion_path({&leaf, 1}, item.height, [&](std::uint64_t, std::uint64_t end) {
    if (end <= leaf.index) roots.insert(roots.begin(), *sibling);
    return *sibling++;
  });
  return roots;
}

copy_state start_verifier::verify(bytes_view encoded) {
  if (first_block_.verify(encoded) == copy_state::invalid) return copy_state::invalid;
  const auto copy = decode<proven_blocks>(encoded).value();
  const auto& cut = copy.cut_before;
  const auto lanes = keys_.lanes(copy.blocks.front().block->content.epoch);
  const bool is_ascending =
      std::ranges::adjacent_find(cut, std::greater_equal(), &lane_tip::lane) == cut.end();
  const auto is_impossible = [&](const auto& tip) { return tip.lane >= lanes || tip.seq == 0; };
  if (!is_ascending || std::ranges::any_of(cut, is_impossible)) return copy_state::invalid;
  // The path is verified, so all valid copies give the same edge.
  log_edge_ = left_subtrees(item_, copy.log_path);
  const auto equal_copies = ++cuts_[cut];
  return equal_copies < witnesses_ ? copy_state::lacks_content : copy_state::complete;
}

std::optional<std::vector<lane_tip>> start_verifier::cut() const {
  const auto count_of = [](const auto& each) { return each.second; };
  const auto most = std::ranges::max_element(cuts_, {}, count_of);
  if (std::ranges::count(cuts_, most->second, count_of) > 1) return std::nullopt;
  return most->first;
}

} // namespace tallymesh::history
