// Merges the partitions of a producer's topics into one stream of whole transactions, without
// repeats (K1 to K6 in RULES.md). Times are in milliseconds since 1970. Pure; one thread.
//
// Kafka keeps an order only within a partition. A transaction that inserts an order and its
// items is spread over two topics, and these are fetched at their own pace. If we sent the
// events as they arrive, the chain would refuse items whose order it lacks, and partners would
// see half of the transaction. So the merger restores the order of the database's log:
//
// - It holds the next event of each partition, and takes the first of them in the log. It takes
//   none until it has the next event of every partition, or knows that there is none. So a
//   large transaction needs no memory.
// - A transaction is *open* from its first event. The producer's transaction topic has a begin
//   and an end *marker* for it, and the end marker counts its events. When all open
//   transactions have their events, the merger yields a `commit`. Those that overlap end
//   together.
//
// An empty partition proves nothing, because a record can still be on its way to the broker. So
// where the merger must know that a record will not come, it waits until the time is *settled*:
// the brokers have named the ends of all partitions at least a second later, and each partition
// is read up to that end, or has an event waiting. The merger has no clock, and time passes
// only with `note_ends`.
//
// The owner gives it records while it `wants` them, and calls `next`. Each result has the
// progress of its partitions, from which a new merger can go on.
#pragma once

#include "tools/sync/debezium/repeats.hpp"

namespace tallymesh::tally::sync::debezium {

struct merged_event {
  enum class kind {
    change,
    truncate,
    snapshot_began, ///< a later one, which does not show the rows that were deleted meanwhile
    snapshot_ended,
    doubt,   ///< the chain may differ from the table; `content.problem` says why
    nothing, ///< only progress
    commit,  ///< the changes since the last one are whole transactions
  };
  kind type = kind::commit;
  std::size_t table = 0;
  event content{};
  bool may_be_repeat = false, is_in_later_snapshot = false;
  bool is_of_shard = false; ///< K11: its topic has had events of several tables
  /// The partitions that have moved, by index, with their new progress. The owner may store it
  /// only together with the effect of this event.
  std::vector<std::pair<std::size_t, partition_progress>> progress{};
};

class merger {
public:
  static constexpr std::size_t markers = SIZE_MAX; ///< the table of the transaction topic

  struct partition_start {
    std::size_t table = 0;
    partition_progress progress{};
  };
  /// `collections` has the name of each table as the markers write it, such as "public.orders".
  /// Its indexes are the numbers of the tables.
  merger(std::vector<std::string> collections, std::span<const partition_start> partitions);

  /// Whether it takes the next record of the partition.
  bool wants(std::size_t partition) const;
  /// Whether it has the next event of the partition, or knows that there is none.
  bool knows_next(std::size_t partition) const;
  /// K2: before the first `add`, the records that precede the start of a table's partition.
  void recall(std::size_t partition, const record& received, const event& decoded);
  /// K2: before each `add`. Errors: those of `read_changes`.
  result<void> search_earlier_records(std::size_t partition, const record& received,
                                      const event& decoded, const change_reader& read_changes);
  void add(std::size_t partition, const record& received, event decoded);
  /// The partition has no further record now.
  void reach_end(std::size_t partition, std::int64_t offset);
  /// The ends of all partitions, as the brokers have named them after `now_ms`.
  void note_ends(std::vector<std::int64_t> offsets, std::uint64_t now_ms);

  /// Nothing until it gets more records, or new ends.
  std::optional<merged_event> next();
  /// What it lacks to go on with the events that it has. Empty if nothing.
  std::string awaited() const;

private:
  struct queued_event {
    event content;
    std::uint64_t written_ms = 0;
    partition_progress progress; ///< after it
    bool may_be_repeat = false;
  };
  struct queued_marker {
    std::string transaction{};
    bool is_end = false;
    std::int64_t offset = 0;
    std::uint64_t written_ms = 0, commit_ms = 0;
  };
  struct partition_state {
    std::size_t table = 0;
    partition_progress read{}, merged{}; ///< after the last record added, and event merged
    repeat_filter repeats;
    bool is_at_end = false;
    std::deque<queued_event> events{}; ///< two only for a changed key
    std::optional<std::int64_t> first_open_offset{};
    bool is_recounting = false; ///< it reads records that the chain has
    source_position last_recounted{};
    std::deque<queued_marker> marker_queue{};
    queued_marker last_passed{};
    std::uint64_t commit_ms = 0; ///< the highest of its markers
  };
  struct transaction_state {
    std::optional<std::uint64_t> expected{}; ///< events of our tables
    std::uint64_t merged = 0, written_ms = 0, commit_ms = 0;
    std::uint64_t copied_again = 0; ///< of `merged`: those that may be repeats
    /// The producer's attempts, by the time of writing: their begin markers, the counts of
    /// their end markers, and the events that were read, with repeats.
    std::set<std::uint64_t> begins{};
    std::map<std::uint64_t, std::uint64_t> ends{}, events{};
    std::set<std::size_t> tables{};
    bool is_finished = false;
    bool has_marker = false; ///< otherwise its end may have passed already
  };
  struct known_ends {
    std::vector<std::int64_t> offsets{};
    std::uint64_t time_ms = 0;
  };
  struct topic_state {
    std::string collection;
    source_position last_truncate{};
    std::deque<source_position> recent_truncates{};
    snapshot_progress snapshot{};
    std::uint64_t origin = 0;
    bool has_events = false, has_shards = false, is_in_later_snapshot = false;
    std::optional<std::uint64_t> snapshot_end_ms{};
  };

  void add_marker(partition_state& partition, const record& received, const event& marker);
  void add_change(partition_state& partition, const record& received, event change);
  void report_other_log(const partition_state& partition, const source_position& last);
  void count_event(const event& change, std::uint64_t written_ms);
  void recount(partition_state& partition, const record& received, const event& change);
  void raise_doubt(std::size_t table, std::string why);

  bool has_read(const known_ends& ends) const;
  bool is_settled_after(std::uint64_t written_ms) const;

  bool has_producer_passed(const transaction_state& transaction) const;
  static bool has_whole_attempt(const transaction_state& transaction);
  bool is_complete(const transaction_state& transaction) const;
  bool close_transactions(bool has_earlier_event);
  bool has_stream_passed(std::uint64_t written_ms, std::uint64_t commit_ms) const;
  void pass_markers(partition_state& partition);
  void forget_transactions();
  std::optional<merged_event> commit();
  std::optional<merged_event> end_snapshot();

  static bool precedes(const queued_event& left, const queued_event& right);
  partition_state* first_in_order();
  bool is_next_to_begin(const queued_event& first) const;
  void open_transaction(const partition_state& partition, const queued_event& taken);
  void take(partition_state& partition, merged_event& out);
  static void remember_truncate(topic_state& table, const source_position& position);
  static bool is_recent_truncate(const topic_state& table, const source_position& position);
  std::optional<merged_event> merge_truncate(partition_state& partition);
  std::optional<merged_event> join_halves(const partition_state& partition);
  std::optional<merged_event> merge_key_change(partition_state& partition);
  bool begins_snapshot(const partition_state& partition) const;
  merged_event merge_row(partition_state& partition);

  std::vector<topic_state> tables_;
  std::vector<partition_state> partitions_;
  std::unordered_map<std::string, transaction_state> transactions_;
  std::size_t kept_transactions_ = 0; ///< by the last clean-up
  std::set<std::string> open_;        ///< transactions with merged events and no commit
  source_position open_position_{};   ///< the highest of those events
  bool has_markers_ = false, has_uncommitted_ = false;
  /// When the newest merged event was written, and when it was committed.
  std::uint64_t stream_ms_ = 0, stream_commit_ms_ = 0;
  std::deque<merged_event> doubts_;
  std::array<known_ends, 2> known_ends_; ///< the last that were reached, and the newest
};

} // namespace tallymesh::tally::sync::debezium
