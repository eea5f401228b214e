// The format of segments, and their catalogue in the ledger (README.md). Internal to storage/;
// any thread. Everything fails with damaged.
#pragma once

#include "storage/lmdb/environment.hpp"

#include <map>

namespace tallymesh::storage {

/// A part of a segment that can be read by itself.
struct chunk_entry {
  bytes first_key;
  std::uint64_t offset = 0, size_bytes = 0;

  template <class Archive>
  void serialize(Archive& a) {
    a(first_key, offset, size_bytes);
  }
};

/// An entry of the catalogue. The entries cover all heights from 1 to the last archived one.
/// Two kinds have no object: the *gap*, which stands for the blocks that a node has not fetched
/// since it joined from a checkpoint, and blocks that were given up (S41.6). `checked_ms` tells
/// them apart: it is 0 for the gap.
struct segment {
  block_height first = 0, last = 0;
  std::vector<lane_tip> cut_before{}, cut{}; ///< it has the batches between them
  std::string name{};                        ///< of its object
  std::array<std::uint8_t, 32> key{};
  std::int64_t checked_ms = 0; ///< when it was last read completely; 0: it is damaged
  std::vector<chunk_entry> chunks{};

  bool has_object() const { return !name.empty(); }
  bool is_gap() const { return !has_object() && checked_ms == 0; }
  bool is_given_up() const { return !has_object() && checked_ms != 0; }
  std::uint64_t size_bytes() const {
    return has_object() ? chunks.back().offset + chunks.back().size_bytes : 0;
  }
  /// The only chunk that can have this record.
  std::size_t chunk_of(const bytes& record_key) const;

  template <class Archive>
  void serialize(Archive& a) {
    a(first, last, cut_before, cut, name, key, checked_ms, chunks);
  }
};

using segment_records = std::map<bytes, bytes>;
/// `live_key`: in the ledger's database `blocks`.
bytes archived_block_key(bytes_view live_key);
/// Its value is the digest of the batch, and its value in the batch store.
bytes archived_batch_key(node_index lane, std::uint64_t seq);

/// Returns the object. Gives `entry` a new name and key, and its chunks.
bytes encrypt_segment(const segment_records& records, segment& entry);
segment_records decrypt_chunk(const segment& entry, std::size_t number, bytes_view stored);
segment_records decrypt_segment(const segment& entry, bytes_view object);

// --- the catalogue

segment to_segment(bytes_view key, bytes_view value);
void put_segment(write_transaction& tx, const segment& entry);
/// The last height of the last segment; 0 if there is none.
block_height archived_height(const transaction& tx);
/// The last height of the gap; 0 if there is none.
block_height last_of_gap(const transaction& tx);
/// The last height that is in the gap or was given up; 0 if there is none. The history is
/// complete only above it.
block_height last_incomplete(const transaction& tx);
/// None if the block or batch is not archived.
std::optional<segment> segment_at(const transaction& tx, block_height height);
std::optional<segment> segment_with(const transaction& tx, node_index lane, std::uint64_t seq);

/// 0 if the cut lacks the lane.
std::uint64_t seq_in(std::span<const lane_tip> cut, node_index lane);

} // namespace tallymesh::storage
