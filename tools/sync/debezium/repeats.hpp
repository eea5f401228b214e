// K2: which records of one partition are proven to be repeats.
//
// After a crash, a connector writes its log again from a position that it had stored, and a
// producer without idempotence can write a batch twice. Both keep the order. So a partition
// that has a change also has all earlier ones of that log, and a lower position proves a
// repeat.
//
// An equal position does not: the rows of a COPY share one, and so do all statements of a
// compressed transaction of MySQL. The rows of a snapshot have none. So the filter remembers
// digests of the recent records. They also expose a producer that does not keep the order: its
// event has a position that the partition has passed, and yet it has never been there.
//
// Pure; one thread.
#pragma once

#include "tools/sync/debezium/progress.hpp"

#include <unordered_map>
#include <unordered_set>

namespace tallymesh::tally::sync::debezium {

enum class novelty {
  fresh,
  fresh_in_other_log, ///< changes before it may be missing, or may be gone from the database
  doubtful,
  repeat,
  no_change, ///< such as the tombstone after a delete
};

class repeat_filter {
public:
  /// `capacity`: about how many records it remembers. `last`: the last change of the partition.
  repeat_filter(std::size_t capacity, const source_position& last)
      : capacity_(capacity), floor_(last) {}

  /// For the records before the first one that it judges, in their order and without a gap.
  void recall(const partition_progress& read, const record& received, const event& content);
  /// Moves `read` past the record. The repeat of a TRUNCATE can be in another partition, so
  /// that is for the caller to judge.
  novelty judge(partition_progress& read, const record& received, const event& content);

private:
  struct digests {
    std::uint64_t key = 0;
    std::uint64_t change = 0; ///< of its place, operation, key and row
    /// Also of what tells equal changes apart: the number in the transaction, or without a
    /// position the time of writing. 0 if there is no such thing.
    std::uint64_t instance = 0;
  };
  static digests digests_of(const record& received, const event& content);
  void remember(const digests& hashes);
  void forget_if_full(const partition_progress& read, const event& content);

  novelty judge_change(partition_progress& read, const event& change, const digests& hashes);
  novelty judge_row(const partition_progress& read, const record& received, const event& row,
                    const digests& hashes) const;
  novelty judge_tombstone(const partition_progress& read, const record& received,
                          const digests& hashes) const;

  std::size_t capacity_;
  std::unordered_set<std::uint64_t> seen_;                  ///< changes and instances
  std::unordered_map<std::uint64_t, std::uint64_t> latest_; ///< by key, its last change
  source_position floor_;                        ///< `seen_` has all changes at higher places
  std::optional<source_position> recalled_from_; ///< the floor, once it has recalled enough
  std::optional<std::uint64_t> deleted_key_; ///< of the last delete, unless Kafka had lost it
};

} // namespace tallymesh::tally::sync::debezium
