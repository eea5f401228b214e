#include "storage/archive/segment_draft.hpp"

#include "storage/ledger/ledger_records.hpp"

#include <algorithm>
#include <bit>

namespace tallymesh::storage {

using namespace ledger_records;

namespace {

/// The limit for one transaction. The node's other writes wait for it, so it must be short.
constexpr std::size_t max_pruned_records = 256;

/// Whether the block has a subtree of the log that the blocks after `last` need. The largest
/// subtree that ends at `height` has 2^n leaves, where n is the number of trailing zero bits.
/// It is needed until its right sibling of the same size is complete.
bool is_on_edge_of_log(block_height height, block_height last) {
  return last - height < block_height{1} << std::countr_zero(height);
}

template <class T>
void in_slices(const std::vector<T>& all, const auto& use) {
  for (std::size_t at = 0; at < all.size(); at += max_pruned_records)
    use(std::span(all).subspan(at, std::min(max_pruned_records, all.size() - at)));
}

} // namespace

segment_draft::segment_draft(environment& ledger, archive& old, batch_store& batches,
                             const segment& entry, segment_records records,
                             const std::string& kept_table)
    : ledger_(ledger), batches_(batches), records_(std::move(records)) {
  add_blocks(old, entry, kept_table);
  for (auto height = entry.first; height <= entry.last; ++height)
    for (const auto part : {block_part::execution, block_part::block})
      if (!records_.contains(archived_block_key(part_key(height, part))))
        fail_damaged(block_kind, height_key(height), "a part of it is missing");
  // `walk_live` does not see the journal, so its batches must be committed to the store first.
  or_fail(batches_.empty_journal());
  for (const auto& tip : entry.cut)
    add_lane(tip, seq_in(entry.cut_before, tip.lane));
}

void segment_draft::add(const bytes& key, bytes value) {
  auto& present = records_[key];
  is_changed_ = is_changed_ || present != value;
  present = std::move(value);
}

/// Reads each live record in a transaction of its own, and verifies it, so that no damage is
/// carried into the segment.
void segment_draft::add_blocks(archive& old, const segment& entry,
                               const std::string& kept_table) {
  auto next_key = height_key(entry.first);
  const auto add_next = [&](const read_transaction& tx) {
    cursor at(tx, blocks);
    if (!at.seek(next_key)) return false;
    const auto height = field_reader{at.key()}.integer<block_height>();
    if (height > entry.last) return false;
    live_record record{to_bytes(at.key()), checksum_of(at.value())};
    const block_part part{record.key.back()};
    if (part == block_part::execution) {
      const auto whole = stored_execution(tx, height);
      record.is_kept = std::ranges::count(whole.changes, kept_table, &change::table) > 0;
      record.authors = authors_of(whole);
      add(archived_block_key(record.key), pack(whole, first_values::included));
    } else {
      open_record(part == block_part::block ? block_kind : finalization_kind,
                  height_key(height), at.value());
      record.is_kept = part == block_part::block && is_on_edge_of_log(height, entry.last);
      add(archived_block_key(record.key), to_bytes(at.value()));
    }
    next_key = record.key;
    ++next_key.back(); // the last byte is the block_part
    live_blocks_.push_back(std::move(record));
    return true;
  };
  while (or_fail(archive_read(old).run(ledger_, add_next))) {
  }
}

/// Follows the parents from the tip, so the batches of a fork that no block has ordered are
/// left out.
void segment_draft::add_lane(const lane_tip& tip, std::uint64_t after_seq) {
  std::map<lane_tip, bytes> live;
  batches_.walk_live(tip.lane, after_seq, tip.seq, [&](const lane_tip& each, bytes_view value) {
    live_batches_.push_back({each, checksum_of(value)});
    auto& archived_value = live[each];
    archived_value = to_bytes(each.batch.raw);
    put_bytes(archived_value, value);
    return true;
  });
  for (auto next = tip; next.seq > after_seq; --next.seq) {
    const auto key = archived_batch_key(next.lane, next.seq);
    if (const auto found = live.find(next); found != live.end())
      add(key, std::move(found->second));
    // The record is now the live batch, or else the one from the present version of the
    // segment. We skip its digest, and take the parent from its value.
    field_reader in{records_[key]};
    in.take(next.batch.raw.size());
    next.batch = batch_store::parent_of(next, in.rest); // also fails if it is missing
  }
}

void segment_draft::prune(write_transaction& tx, const live_record& record) const {
  // Rights and migrations need the authors of present rows, and must not wait for the archive.
  // So an execution leaves its authors in the ledger.
  if (!record.authors.empty())
    put_authors(tx, field_reader{record.key}.integer<block_height>(), record.authors);
  if (record.is_kept) {
    const auto& value = records_.at(archived_block_key(record.key));
    // An erasure can have changed the record since we kept it. The old copy must then leave the
    // free pages, too.
    if (const auto old = tx.get(kept, record.key); old && as_text(*old) != as_text(value))
      tx.note_erased();
    tx.put(kept, record.key, value);
  }
  if (const auto now = tx.get(blocks, record.key); now && checksum_of(*now) == record.checksum)
    tx.erase(blocks, record.key);
}

/// Blocks go oldest first. A live execution can lack its first values, and take them from a
/// later one (see `first_values`). If the later one left first, a read of the live one would
/// need the archive.
void segment_draft::prune() {
  in_slices(live_blocks_, [&](std::span<const live_record> slice) {
    or_fail(ledger_.write([&](write_transaction& tx) {
      for (const auto& record : slice)
        prune(tx, record);
    }));
  });
  in_slices(live_batches_, [&](auto slice) { batches_.prune(slice); });
}

} // namespace tallymesh::storage
