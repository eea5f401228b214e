// Moves old blocks, executions and batches into segments, writes these anew after erasures, and
// checks them (README.md). At most one for a ledger. One thread, which has called
// allow_archive_reads. The stores must outlive it.
#pragma once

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
  std::string problem;              ///< why the last step has failed; empty if it has not
  std::uint64_t missing_blocks = 0; ///< in the gap
  /// The next height to fetch (ledger::missing_from). 0 also while a whole segment waits.
  block_height fetch_from = 0;
};

class archiver {
public:
  /// However old they are. The verification of contracts reads 65 blocks.
  static constexpr block_height min_live_blocks = 65;

  archiver(ledger& chain, batch_store& batches, archive_settings settings);

  /// Does one step of each kind that is due, which takes seconds. False if there was nothing
  /// that it could do. What fails is reported in `status`, and tried again. `now_ms`: since
  /// 1970.
  bool work(std::int64_t now_ms);
  archive_status status() const;

  /// No segment that the ledger can decrypt has what blocks up to this height ordered to erase.
  /// Any thread.
  static result<block_height> erased_from_archive(const ledger& chain,
                                                  const batch_store& batches);

private:
  struct known_segment {
    std::string name;
    std::uint64_t size_bytes = 0;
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

  // The steps. They throw, and return true if they have done something.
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
  void write(segment entry, std::map<bytes, bytes> present = {},
             const segment* rest_of_gap = nullptr);
  void upload(const std::string& name, bytes_view object);
  bytes verified_object(const segment& entry);
  void set_checked(segment entry, std::int64_t at_ms);

  ledger& ledger_;
  batch_store& batches_;
  archive& archive_;
  const archive_settings settings_;
  std::int64_t now_ms_ = 0, next_survey_ms_ = 0, next_recheck_ms_ = 0;
  // Segments are named by their last height.
  std::map<block_height, known_segment> known_;
  std::set<block_height> to_check_, damaged_, to_move_, to_update_;
  block_height updates_cover_ = 0; ///< `to_update_` has all erasures up to this height
  block_height fetch_from_ = 0;
  std::uint64_t gap_blocks_ = 0; ///< the gap is not in `known_`
  extent next_, restored_;       ///< for a new segment, and for one that was missing
  block_height restored_first_ = 0;
  std::string problem_;
};

} // namespace tallymesh::storage
