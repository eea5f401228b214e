// Moves old blocks, executions and batches into segments, writes these anew after erasures, and
// checks them (README.md). At most one for a ledger. One thread, which has called
// allow_archive_reads. The stores must outlive it.
//
// Without it, the stores would grow with the whole history. Each call of `work` runs all steps
// once, and a step that fails does not keep the others from running. What matters after a
// restart is in the ledger: the catalogue, the names in `discarded`, and the live records. The
// sets below are only lists of work, which `survey` and the steps fill again.
//
// An entry of the catalogue is in one of these states:
//
// - Intact: it has an object. It is *outdated* while the stores have live records of its range,
//   usually because an erasure has edited them. Then it is written anew.
// - Damaged: its object is missing or cannot be read. Its blocks are fetched from peers.
// - The gap: the blocks before the checkpoint from which the node has joined. They are fetched,
//   too, and become segments from the lowest height on.
// - Given up: the voters have decided that no node needs these blocks (S41.6).
//
// Invariant: a live record is deleted only when the catalogue names an object that has the same
// content and was read back, or when its block is given up. Suppose that the archiver copies an
// execution, an erasure then edits the live record, and the archiver deletes that record. The
// erased row would be back. So it deletes only records that have not changed since it copied
// them. The one exception to the invariant is the batch of a fork that no block has ordered,
// which is deleted without a copy.
#pragma once

#include "messages/protocol/wire.hpp"
#include "storage/batch_store.hpp"
#include "storage/ledger/ledger.hpp"

#include <chrono>
#include <map>
#include <set>

namespace tallymesh::storage {

struct segment;

struct archive_settings {
  std::chrono::milliseconds live_for{}; ///< younger blocks stay in the stores
  std::size_t segment_bytes = 0;        ///< a segment ends with the block that exceeds this
  std::string kept_table{}; ///< the ledger keeps copies of the executions that change it
};

struct archive_status {
  block_height height = 0; ///< of the last archived block
  std::uint64_t segments = 0, size_bytes = 0;
  std::uint64_t damaged = 0;        ///< segments, including missing ones
  std::string first_damaged;        ///< its name
  std::string problem;              ///< the first error of the last `work`; empty if none
  std::uint64_t missing_blocks = 0; ///< in the gap
  /// The next blocks to fetch (catalogue_store::missing_from), up to the end of their segment.
  /// Empty also while a whole segment waits.
  height_range wanted;
  std::vector<height_range> lacking; ///< in the gap, damaged or given up; ascending
  std::uint64_t updated = 0;         ///< see `request_update`
};

/// S41.6: an order to stop waiting for missing blocks, because the voters have given them up.
struct given_up_blocks {
  height_range heights; ///< from archive_status::wanted on
  /// If more are missing after them: the full cut and the edge of the log after the last one.
  std::vector<lane_tip> cut{};
  std::vector<digest> log_edge{};
};

class archiver {
public:
  /// This many blocks stay in the stores, however old they are. The verification of a proposed
  /// contract reads them.
  static constexpr block_height min_live_blocks = 65;

  archiver(ledger& chain, batch_store& batches, archive_settings settings);

  /// Does one step of each kind that is due, which takes seconds. False if there was nothing
  /// that it could do. What fails is reported in `status`, and tried again. `now_ms`: since
  /// 1970.
  bool work(std::int64_t now_ms);
  archive_status status() const;

  /// Asks to write all outdated segments anew. `archive_status::updated` gets this ticket when
  /// no segment that the ledger can decrypt has anything that was erased from the stores before
  /// this call.
  void request_update(std::uint64_t ticket) { requested_ = ticket; }
  /// True if no segment is outdated or being written, so `request_update` is not needed. Any
  /// thread.
  static result<bool> is_current(const ledger& chain, const batch_store& batches);
  /// A later `work` drops these blocks, if they still begin at `archive_status::wanted`.
  void give_up(given_up_blocks blocks) { given_up_ = std::move(blocks); }

private:
  struct known_segment {
    std::string name;
    std::uint64_t size_bytes = 0;
    block_height first = 0;
  };
  /// The live blocks that a segment has so far.
  struct extent {
    block_height last = 0;
    std::vector<lane_tip> cut;
    std::size_t size_bytes = 0;
  };
  /// The last heights of the segments for which the stores have live records.
  static std::set<block_height> outdated_segments(const ledger& chain,
                                                  const batch_store& batches);

  // The steps. They throw, and return true if `work` should run again soon. `end_outage` and
  // `survey` always return false.
  bool end_outage();
  bool survey();
  bool update_outdated();
  bool remove_discarded();
  bool add_segment();
  bool replace_missing();
  bool move_local();
  bool check_next();

  void prepare();
  segment entry_of(block_height last) const;
  block_height finalized_height() const;
  bool has_deferred(const std::vector<lane_tip>& cut) const;
  void extend(extent& blocks, const stored_block& next) const;
  bool is_restored(const segment& missing);
  void drop(const segment& missing, const given_up_blocks& blocks);
  void write(segment entry, std::map<bytes, bytes> present = {},
             const segment* rest_of_gap = nullptr);
  void upload(const std::string& name, bytes_view object);
  bytes verified_object(const segment& entry);
  void set_checked(segment entry, std::int64_t at_ms);

  ledger& ledger_;
  batch_store& batches_;
  environment& env_;
  archive& archive_;
  const archive_settings settings_;
  std::int64_t now_ms_ = 0, next_survey_ms_ = 0, next_recheck_ms_ = 0;
  // Segments are named by their last height.
  std::map<block_height, known_segment> known_;
  std::set<block_height> to_check_, damaged_, to_move_, to_update_;
  /// Tickets of `request_update`: the newest one, the one that `to_update_` will fulfil, and
  /// the last one that is fulfilled.
  std::uint64_t requested_ = 0, updating_ = 0, updated_ = 0;
  height_range wanted_;
  std::optional<given_up_blocks> given_up_;
  // The gap and the ranges that were given up have no object, so they are not in `known_`.
  height_range gap_;
  std::set<height_range> dropped_;
  extent next_, restored_; ///< for a new segment, and for one that was missing
  block_height restored_first_ = 0;
  std::string problem_;
};

} // namespace tallymesh::storage
