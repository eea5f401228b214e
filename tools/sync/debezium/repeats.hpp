// K2: which records of one partition are proven to be repeats.
//
// After a crash, a connector writes its log again from a position that it had stored, and a
// producer without idempotence can write a batch twice. To apply a repeat sets its row back, or
// doubles a row without a key. To drop an event that is no repeat loses a change unnoticed. So
// we drop only what is proven. An event that is neither proven to be new nor to be a repeat is
// `doubtful`, and the caller reports it.
//
// A position that the partition has passed proves nothing: a database that is restored uses its
// positions again. The only proof is an equal record earlier in the partition. So the filter
// remembers digests of the recent records, and looks for older ones in Kafka.
//
// At the last position, even an equal record may be no proof: the rows of a COPY share one, and
// so do all statements of a compressed transaction of MySQL. The rows of a snapshot have none.
//
// Nor does a higher position prove that a change of MySQL is new. After a fail-over, the
// connector repeats changes from the binary log of another server. They keep their server_id,
// their time and their GTID, but can be at any place there.
//
// Pure; one thread.
#pragma once

#include "tools/sync/debezium/recent_effects.hpp"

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

inline bool is_fresh(novelty found) {
  return found == novelty::fresh || found == novelty::fresh_in_other_log;
}
inline bool must_be_applied(novelty found) {
  return is_fresh(found) || found == novelty::doubtful;
}

/// Visits the changes of a partition from the offset `first` up to `end`. Returns whether Kafka
/// has records before them.
using change_reader = std::function<result<bool>(
    std::int64_t first, std::int64_t end, const std::function<void(const event&)>& visit)>;

class repeat_filter {
public:
  /// `capacity`: about how many records it remembers. `read`: where it begins.
  repeat_filter(std::size_t capacity, const partition_progress& read)
      : capacity_(capacity), floor_(read.last_change),
        first_whole_ms_(read.next_offset == 0 ? 0 : read.written_ms + 1),
        first_whole_ns_(first_whole_ms_ * 1'000'000), effects_(capacity) {
    if (read.last_change == source_position()) effects_.cover_all();
  }

  /// For the records before the first one that it judges, in their order and without a gap.
  void recall(const partition_progress& read, const record& received, const event& content);
  /// Before `judge`: if only Kafka can prove that the record is a repeat, this searches there.
  /// Errors: those of `read_changes`.
  result<void> search_earlier_records(const partition_progress& read, const record& received,
                                      const event& content, const change_reader& read_changes);
  /// Moves `read` past the record. The repeat of a TRUNCATE can be in another partition, so
  /// that is for the caller to judge.
  novelty judge(partition_progress& read, const record& received, const event& content);

private:
  struct digests {
    std::uint64_t key = 0;
    std::uint64_t change = 0; ///< of its place, time, operation, key and row
    /// Also of what tells equal changes apart: the number in the transaction, or without a
    /// position the time at which it was made or written. 0 if there is no such thing.
    std::uint64_t instance = 0;
    std::uint64_t global = 0; ///< with the GTID instead of the place; 0 without one
    std::uint64_t effect = 0; ///< without the place; only from MySQL
  };
  static digests digests_of(const record& received, const event& content);
  void remember(const partition_progress& read, const record& received, const digests& hashes);
  void forget_if_full(const partition_progress& read, const record& received,
                      const event& content);

  bool can_be_from_other_server(const source_position& last, const event& change,
                                const digests& hashes);
  bool is_new_by_gtid(const source_position& last, const source_position& position,
                      const digests& hashes) const;
  bool is_new_by_effect(const source_position& last, const event& change,
                        const digests& hashes) const;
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
  std::uint64_t first_whole_ms_; ///< `seen_` has all records that were written since
  /// The same for event::made_ns, because a broker can give a second copy a new time of
  /// writing.
  std::uint64_t first_whole_ns_, last_made_ns_ = 0;
  // Only for MySQL, where a change or the one before it has no GTID:
  recent_effects effects_;
  std::string new_transaction_; ///< the last one that is known to be no repeat
  bool is_place_new_ = false;   ///< the same is known of the place of the last change

  std::optional<std::uint64_t> deleted_key_; ///< of the last delete, unless Kafka had lost it
  /// The changes that `search_earlier_records` has read last, and the offset after them.
  std::unordered_set<std::uint64_t> looked_up_;
  std::int64_t looked_up_end_ = 0;
};

} // namespace tallymesh::tally::sync::debezium
