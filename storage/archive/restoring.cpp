// What the ledger lacks of its history: see README.md, "Fetching".
#include "messages/proofs/merkle.hpp"
#include "storage/archive/archive.hpp"
#include "storage/ledger/ledger_records.hpp"

namespace tallymesh::storage {

using namespace ledger_records;

result<bool> catalogue_store::has_gap() const {
  return env_->read([](const read_transaction& tx) { return last_of_gap(tx) > 0; });
}

result<std::optional<missing_blocks>> catalogue_store::missing_from(block_height height) const {
  return env_->read([&](const read_transaction& tx) -> std::optional<missing_blocks> {
    const auto entry = segment_at(tx, height);
    // Only the gap and damaged segments are fetched, and both have `checked_ms` 0.
    if (!entry || entry->checked_ms != 0) return std::nullopt;
    while (height <= entry->last && is_live_block(tx, height))
      ++height;
    if (height > entry->last) return std::nullopt;
    missing_blocks missing{height, entry->last, entry->cut_before, {}};
    if (height > entry->first) {
      const auto before = tx.get(blocks, part_key(height - 1, block_part::block));
      if (!before)
        return std::nullopt; // the caller is ahead of a segment that was damaged again
      missing.cut_before = to_block(height_key(height - 1), *before).full_cut;
    }
    // The root of the log at the end of the segment. Fetched blocks are verified against it
    // (S41.1).
    const auto edge = log_edge(tx, entry->last);
    missing.log_root = edge.back().second;
    for (auto left = std::next(edge.rbegin()); left != edge.rend(); ++left)
      missing.log_root = proofs::node_hash(left->second, missing.log_root);
    return missing;
  });
}

static bool is_lacking(const transaction& tx, block_height height) {
  return height <= last_incomplete(tx) && !is_live_block(tx, height)
         && !segment_at(tx, height).value().has_object();
}

result<bool> catalogue_store::lacks(block_height height) const {
  return env_->read([&](const read_transaction& tx) { return is_lacking(tx, height); });
}

result<std::vector<lane_tip>> catalogue_store::cut_after(block_height height) const {
  return archive_read(*archive_).run(*env_, [&](const read_transaction& tx) {
    if (height == 0) return std::vector<lane_tip>();
    const auto entry = segment_at(tx, height);
    // The catalogue has the cut of each segment's last block, so that block need not be read.
    // This cut also serves for all blocks that the node lacks.
    if (!entry || (entry->last != height && !is_lacking(tx, height)))
      return to_block(height_key(height), block_record_at(tx, height, block_part::block))
          .full_cut;
    return with_all_lanes(entry->cut, entry->cut.empty() ? 0 : entry->cut.back().lane + 1);
  });
}

std::unique_lock<std::mutex> catalogue_store::lock_for_restoring() {
  return std::unique_lock(archive_->restoring);
}

} // namespace tallymesh::storage
