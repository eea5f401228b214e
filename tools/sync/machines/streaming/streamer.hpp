// Cuts the transactions of a log into operations, and decides which of them wait (L1, L4 and
// R2.7 in RULES.md). It is to a log what the sender is to the outbox; its driver is
// sources/stream_sender. Pure; one thread.
//
// A log has no place to store the id of an operation. Suppose that we crashed after the chain
// had executed an operation, but before the database had learnt of it. The next process would
// read the same changes again, cut them differently, and insert a row without a key twice. So
// the position in the log is a row on the chain. Each operation moves it from A to B together
// with the changes in between, and fails unless it is A. The driver adds that step.
//
// Transactions are added to a queue, in the order of the log, also while a round is on its way.
// `next_round` cuts operations from the front of the queue, and `finish_round` takes their
// receipts. Small transactions share an operation, and a large one goes in parts. One that must
// wait goes to the `holder` instead, and the position passes it.
//
// Invariants:
//
// - At most one round is on its way.
// - Nothing is decided until the chain has it. A round is planned on copies of the delete
//   limiter and of the open id, and the queue loses only what a receipt has confirmed. The
//   exception is a refused segment: the queue is then emptied, and the driver holds the
//   transaction from its file.
// - The operations that succeed are a prefix of the round, because each needs the position that
//   the one before it has left. After a refusal, the change is marked with what is to become of
//   it, and the rest is planned anew.
// - Only the last operation of a round changes what is held, so the driver has only one update
//   of tally_held to keep or drop.
#pragma once

#include "tools/sync/machines/delete_limiter.hpp"
#include "tools/sync/machines/sending/sender.hpp"
#include "tools/sync/machines/streaming/erasure_watch.hpp"
#include "tools/sync/machines/streaming/held_rows.hpp"

#include <deque>

namespace tallymesh::tally::sync::streaming {

/// What must be known of a transaction before its first change is sent.
struct summary {
  table_changes tables{};
  bool has_cause = false; ///< it must wait, even if nothing else does
  std::set<const captured_table*> with_new_keys{};
  bool may_double_keys = false; ///< R6.5: a row leaves a deferred key after another has got one

  void add(const logged_change& change);
  /// The tables that lose at least `min_emptying_deletes` rows, with the number of lost rows.
  /// The delete limiter must know whether these tables have any rows left.
  std::map<std::string, std::uint64_t> large_losses() const;
};

struct operation {
  /// Valid until the round is finished.
  std::vector<std::vector<const step*>> transactions{};
  positions reached{};
  std::string part_of{};        ///< R2.7
  std::set<std::string> ends{}; ///< these get their end marks
  std::string open_id{};        ///< the transaction that the next operation continues
};

struct options {
  std::uint64_t max_deletes = 0;
  /// `max_changes` and `max_bytes` leave room in an operation for the main position and an end
  /// mark. `max_operations` is for one round.
  std::size_t max_changes = 998, max_bytes = 200 * 1024, max_operations = 16;
};

class streamer {
public:
  /// `open_id`: the chain has parts of the first transaction, under this id.
  streamer(options settings, std::string open_id, delete_limiter deletes)
      : options_(settings), open_id_(std::move(open_id)), deletes_(std::move(deletes)) {}

  void add(transaction whole);
  /// For a transaction that is too large for memory. The owner must have found that it need not
  /// wait, because the streamer never sees all of it. `all`: of the whole transaction.
  void add_segment(transaction segment, const summary& all);
  /// R4.3. `empty_tables`: among summary::large_losses.
  std::set<std::string> tables_to_pause(const summary& all, std::uint64_t time_ms,
                                        const std::set<std::string>& empty_tables) const;

  /// The keys that the holder of the next round must know, if any rows are held. That round
  /// then ends with the last transaction whose keys are among them.
  std::set<row_key> keys_to_look_up(const link_reader& links);
  /// Of the first transaction. A later one that has some begins a new round, so that the chain
  /// has all earlier changes when the owner counts the rows that are left.
  std::map<std::string, std::uint64_t> large_losses() const;
  /// Only the last operation changes what is held. `seed`: new for each round. No round may be
  /// on its way.
  std::vector<operation> next_round(holder& held, const std::set<std::string>& empty_tables,
                                    const std::string& seed);

  /// The transaction of a segment must wait, so its segments were dropped.
  struct refused_segment {
    logged_change cause;
    std::uint64_t sent = 0; ///< see holder::context
  };
  struct round_outcome {
    std::size_t done = 0; ///< operations
    std::string delay{};  ///< why nothing can be sent now
    std::optional<refused_segment> refused{};
    /// L7: values that the chain has refused for anonymised fields. The row goes without them.
    std::map<row_key, value_map> anonymised{};
  };
  /// One receipt for each operation. The first that is not `done` must not be `unknown`.
  /// Errors: expired, if another operation has moved the position.
  result<round_outcome> finish_round(std::span<const sending::receipt> receipts);

  /// For rows as the chain has them now. No round may be on its way.
  void watch(erasure_watch rows);
  erasure_watch& watched() { return watched_; }

  const std::string& open_id() const { return open_id_; }
  /// The owner has held the transaction that was open.
  void forget_open_id() { open_id_.clear(); }
  const options& limits() const { return options_; }
  const delete_limiter& deletes() const { return deletes_; }
  bool is_drained() const { return queue_.empty(); }
  /// Whether the queue has enough changes to fill so many rounds.
  bool has_enough(std::size_t rounds) const;
  std::size_t queued_changes() const { return queued_changes_; }

private:
  struct queued : transaction {
    summary all{};
    std::size_t sent = 0;                  ///< of `changes`
    std::size_t count = 0, size_bytes = 0; ///< as it was added
  };
  /// An operation that is on its way, and what holds once it is done.
  struct extent {
    std::size_t transactions = 0; ///< that it completes
    std::size_t sent = 0;         ///< of the next one
    std::vector<std::pair<queued*, std::size_t>> rows{};
    bool is_part = false;
    std::string open_id{};
    delete_limiter deletes{};
  };
  class cutter;

  void push(transaction added, summary all);
  result<void> judge(const extent& failed, const sending::receipt& receipt, round_outcome& out);
  void postpone(queued& repair, std::size_t index);

  const options options_;
  std::string open_id_;
  delete_limiter deletes_;
  erasure_watch watched_;
  std::deque<queued> queue_;
  std::size_t queued_changes_ = 0, queued_bytes_ = 0;
  std::size_t window_ = SIZE_MAX; ///< the transactions whose keys were looked up
  std::vector<extent> sent_;
  std::size_t max_changes_ = options_.max_changes; ///< less after an operation was too large
  std::vector<logged_change> postponed_;           ///< until the last segment comes
};

} // namespace tallymesh::tally::sync::streaming
