// The next version of a segment: its present records, replaced by the live ones of its heights
// and batches (README.md, "Writing"). Internal to this folder; the archiver's thread.
// Everything fails with damaged or storage. The constructor can also fail with is_archived.
//
// Writing a segment takes seconds, and erasures go on meanwhile. So the draft remembers the
// checksum of each live record that it has read, and `prune` deletes only those that still have
// it. Otherwise the segment would bring back what was erased in that time.
#pragma once

#include "storage/archive/archive.hpp"
#include "storage/batch_store.hpp"

namespace tallymesh::storage {

class segment_draft {
public:
  /// `records`: empty for a new segment. `kept_table`: see archive_settings.
  segment_draft(environment& ledger, archive& old, batch_store& batches, const segment& entry,
                segment_records records, const std::string& kept_table);

  const segment_records& records() const { return records_; }
  /// False if the live records are only left over from an interrupted `prune`.
  bool is_changed() const { return is_changed_; }
  /// Deletes the live records in short transactions, once the catalogue has the segment. Those
  /// that an erasure has changed meanwhile stay for the next version.
  void prune();

private:
  struct live_record {
    bytes key;
    std::uint64_t checksum = 0;
    bool is_kept = false;
    bytes authors{}; ///< for an execution
  };
  void add(const bytes& key, bytes value);
  void add_blocks(archive& old, const segment& entry, const std::string& kept_table);
  void add_lane(const lane_tip& tip, std::uint64_t after_seq);
  void prune(write_transaction& tx, const live_record& record) const;

  environment& ledger_;
  batch_store& batches_;
  segment_records records_;
  bool is_changed_ = false;
  std::vector<live_record> live_blocks_;
  std::vector<batch_store::copied_batch> live_batches_;
};

} // namespace tallymesh::storage
