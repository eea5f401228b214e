#include "tools/lab/simulator/checker/witness.hpp"

#include <algorithm>

namespace tallymesh::simulation {

namespace {

/// Consensus ignores a link with more than 8 (S3.2). The witness stops expecting reports
/// earlier: its limit is lower, and it also counts signatures that the node does not verify.
constexpr std::uint64_t tolerated_bad_signatures = 7;
/// The mempool ignores a link with so many in this time (S3.2).
constexpr std::size_t tolerated_forgeries = 8;
constexpr std::int64_t forgery_window_ms = 100;
constexpr std::uint64_t min_lane_window =
    64; ///< every node accepts at least so many numbers above the final cut

} // namespace

offence offence_of(const evidence& proof) {
  return {proof.first.signer, proof.first.kind == item_kind::batch, proof.first.position};
}

bool witness::note_validity(node_index sender, bool is_valid) {
  if (!is_valid) ++bad_signatures_[sender];
  return is_valid;
}

/// The node's window ends 4n views above its frontier (S4.3). Ours ends 4n views above the
/// finalized view, so it is never larger.
bool witness::in_window(view_number view, view_number final_view) const {
  return view > final_view && view <= final_view + 4u * nodes_.size;
}

bool witness::is_by_its_leader(const block_ptr& block) const {
  return block->leader == nodes_.leader(block->content.view) && keys_.check(block->as_item());
}

void witness::received(const consensus::received& event, view_number final_view, bool trusted) {
  // Verifying the certificates and blocks of honest senders would only cost time.
  const auto check_certificate = [&](const certificate& each) {
    return trusted || note_validity(event.sender, verify(each, nodes_, keys_).has_value());
  };
  const auto heard = [&] {
    return counts(event) && bad_signatures_[event.sender] <= tolerated_bad_signatures;
  };
  if (const auto* voted = std::get_if<vote>(&event.message)) {
    const bool ballot = voted->kind == item_kind::notarize || voted->kind == item_kind::nullify
                        || voted->kind == item_kind::finalize;
    // A well-formed vote has a digest, unless it is `nullify`. Its signature is checked before
    // `heard`, so that a bad one counts also on a link that is ignored.
    if (ballot && nodes_.votes(voted->signer)
        && (voted->kind == item_kind::nullify) == voted->subject.is_zero()
        && note_validity(event.sender, keys_.check(*voted)) && heard()
        && in_window(voted->position, final_view))
      show(*voted);
  } else if (const auto* proposed = std::get_if<proposal>(&event.message)) {
    bool all_valid = note_validity(event.sender, is_by_its_leader(proposed->block));
    for (const auto& each : proposed->justification)
      all_valid = check_certificate(each) && all_valid;
    if (all_valid && heard() && proposed->justification.size() <= limits::max_justification
        && proposed->block->content.epoch == nodes_.epoch
        && in_window(proposed->block->content.view, final_view))
      show(proposed->block->as_item());
  } else if (const auto* held = std::get_if<certificate>(&event.message)) {
    // In this and the following messages, we only count the bad signatures.
    check_certificate(*held);
  } else if (const auto* answer = std::get_if<fetched_block>(&event.message)) {
    note_validity(event.sender, is_by_its_leader(answer->block));
  } else if (const auto* range = std::get_if<fetched_range>(&event.message)) {
    check_certificate(range->finalization);
    for (const auto& each : range->blocks)
      note_validity(event.sender, trusted || is_by_its_leader(each));
  } else if (const auto* attested = std::get_if<attestation>(&event.message)) {
    note_validity(event.sender, keys_.check(attested->item));
  } else if (const auto* passed = std::get_if<head_message>(&event.message)) {
    const auto& head = passed->head;
    for (const auto& [signer, signed_by] : head.signatures)
      note_validity(event.sender, keys_.check({item_kind::attestation, signer, head.height,
                                               head.root, signed_by}));
  }
}

/// The node accepted the certificate, so it has verified the votes in it.
void witness::stored(const certificate& certificate) {
  for (const auto& [signer, signed_by] : certificate.votes)
    show({certificate.kind, signer, certificate.view, certificate.block, signed_by});
}

void witness::show(const signed_item& item) {
  auto& items = shown_[place_of(item)];
  if (std::find(items.begin(), items.end(), item) != items.end()) return;
  for (const auto& each : items)
    if (contradicts(each, item)) due_.push_back({each, item});
  items.push_back(item);
}

/// Number of bad signatures before `event`; those in `event` count later. The node may have
/// skipped some.
std::size_t witness::forged_lately(const mempool::received& event, std::int64_t now_ms) {
  auto& lately = forged_ms_[event.sender];
  std::erase_if(lately, [&](auto at_ms) { return now_ms - at_ms >= forgery_window_ms; });
  const auto before = lately.size();
  const auto examine_item = [&](const signed_item& each) {
    if (!keys_.check(each)) lately.push_back(now_ms);
  };
  if (const auto* announced = std::get_if<batch_message>(&event.message))
    examine_item(announced->batch->as_item());
  if (const auto* answer = std::get_if<fetched_batches>(&event.message))
    for (const auto& each : answer->batches)
      examine_item(each->as_item());
  if (const auto* proof = std::get_if<fork_evidence>(&event.message)) {
    examine_item(proof->fork.first);
    examine_item(proof->fork.second);
  }
  return before;
}

void witness::received(const mempool::received& event, const full_cut& final_cut,
                       std::size_t max_bytes, const model_disk& disk, std::int64_t now_ms) {
  // `forged_lately` comes first, because it must also count the signatures of ignored messages.
  if (forged_lately(event, now_ms) >= tolerated_forgeries || !counts(event)) return;
  if (const auto* announced = std::get_if<batch_message>(&event.message))
    show(announced->batch, final_cut, max_bytes, disk);
}

/// The mempool must report a fork if it has stored exactly one other batch with this number,
/// and that one descends from the final cut.
void witness::show(const batch_ptr& batch, const full_cut& final_cut, std::size_t max_bytes,
                   const model_disk& disk) {
  const auto& content = batch->content;
  if (!nodes_.votes(content.lane) || content.epoch != nodes_.epoch
      || batch->full_bytes > max_bytes)
    return;
  const auto& base = final_cut[content.lane];
  if (content.seq <= base.seq || content.seq > base.seq + min_lane_window
      || disk.find(batch->id))
    return;
  const auto rivals = disk.at_place(content.lane, content.seq);
  if (rivals.size() != 1 || !keys_.check(batch->as_item())) return;
  auto below = rivals.front()->content.parent;
  for (auto seq = content.seq - 1; seq > base.seq; --seq) {
    const auto* held = disk.find(below);
    if (!held) return;
    below = (*held)->content.parent;
  }
  if (below == base.batch) due_.push_back({rivals.front()->as_item(), batch->as_item()});
}

std::optional<evidence> witness::unreported(const std::function<view_number()>& final_view) {
  for (const auto& each : std::exchange(due_, {})) {
    const auto offence = offence_of(each);
    if (observed_.contains(offence)) continue;
    // The view may have become final meanwhile, and the node ignores items of such views.
    if (!offence.of_lane && offence.position <= final_view()) continue;
    return each;
  }
  return std::nullopt;
}

void witness::forget() {
  shown_.clear();
  observed_.clear();
  due_.clear();
  bad_signatures_.clear();
  forged_ms_.clear();
}

} // namespace tallymesh::simulation
