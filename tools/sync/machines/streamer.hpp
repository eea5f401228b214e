// Cuts the transactions of a log into operations that move its position on the chain, and
// decides which rows are held back (L1 to L8 in RULES.md). Changes go in, in the order of the
// log; a round of operations comes out, and then its receipts go in. Changes may be added while
// a round is on its way. Pure; one thread.
#pragma once

#include "tools/sync/machines/log_position.hpp"
#include "tools/sync/machines/sender.hpp"

#include <deque>
#include <functional>

namespace tallymesh::tally::sync::streaming {

/// K7: in `columns`, a large value that has not changed, and that the source has left out.
inline const value unavailable_value = false;

struct logged_change {
  const captured_table* table = nullptr;
  row_key key{};     ///< without `hex` if the table has no key, or it cannot be read
  row_key old_key{}; ///< of a rekey
  /// Of an insert that directly follows a delete in a partitioned table: the row may have
  /// moved.
  row_key follows_delete_of{};
  step request{};
  std::size_t size_bytes = 0;
  bool is_insert = false;
  bool awaits_repair = false;     ///< its table does, so only changes of keys are noted
  bool is_confirmed = false;      ///< a delete that a person has agreed to
  std::optional<error> problem{}; ///< why it cannot be sent
  value_map columns{};            ///< with options::keeps_values: the row as the source has it

  // Set by the streamer:
  std::uint64_t number = 0; ///< in its transaction, from 1
  bool is_screened = false, is_dropped = false, is_postponed = false;

  bool is_delete() const { return request.action == entry_action::remove; }
};

/// L4: a row whose changes the chain may lack.
struct held_row {
  /// Refused, waiting (with a refused row), paused, pending (for the next repair) or discarded.
  entry_status status = entry_status::pending;
  std::string reason{}, detail{};
  row_key origin{};         ///< its key on the chain, if that is another one
  bool is_blocking = false; ///< later changes of this key would be wrong without the held ones
  bool is_inserted = false; ///< so it may take the key of an erased row; it is also blocking
  std::uint64_t lsn = 0;    ///< of the transaction that has caused it
  value_map columns{};      ///< K7: those of its last change; none after a delete

  bool operator==(const held_row&) const = default;
};
using held_rows = std::map<row_key, held_row>;
inline const std::string erased_reason = "erased", anonymised_reason = "anonymised";
/// K7: its values are to be read from the database.
inline const std::string compared_reason = "compared";
/// L7. `origin`: the key under which it was erased, if that is another one.
held_row erased_row(row_key origin = {});
/// L7, for a row that has values which the chain has erased.
held_row anonymised_row();

struct operation {
  log_position from, to;
  std::string part_of{}; ///< R2.7
  bool ends_part_of = false;
  /// Valid until the next call of the streamer.
  std::vector<std::vector<const step*>> transactions{};
};

/// To be stored before the next operation is sent.
struct notes {
  held_rows rows{};
  std::optional<delete_meter> deletes{};
};

struct options {
  log_identity source;
  std::uint64_t max_deletes = 0;
  /// K7: no repair can read a row again. So a held row keeps its values, and waits alone.
  bool keeps_values = false;
  /// An operation has room for them beside its position and an end mark.
  std::size_t max_changes = 998, max_bytes = 200 * 1024, max_operations = 16;
  /// R7.2. Both or none; they are only asked while rows are held.
  std::function<link_ids(const row_key&)> identities_of{};
  std::function<link_ids(const logged_change&)> parents_of{};
};

enum class repair_kind {
  load,  ///< its rows are independent
  whole, ///< partners apply it as one transaction
};

class streamer {
public:
  /// `slot_lsn`: where the stream begins. It repeats the transactions up to `position`.
  streamer(options settings, log_position position, std::uint64_t slot_lsn, held_rows held,
           delete_meter deletes);

  // --- The log. Errors: conflict, if it is not the log whose position the chain has (L3).

  result<void> begin(pgoutput::commit_mark commit);
  /// Call it for each change of a published table. Returns false if the chain has it already.
  result<bool> count_change();
  /// The change that was counted last, unless it is to be ignored.
  void add(logged_change change);
  void commit(std::uint64_t end_lsn);
  /// The server has sent all transactions that commit before it.
  result<void> pass(std::uint64_t lsn);

  // --- A repair (L5), when `is_drained`. Its changes are added without being counted.

  /// The position moves to the snapshot.
  void begin_repair(repair_kind kind, std::uint64_t snapshot_lsn);
  void end_repair();
  /// From now on, partners wait for the end of the next repair.
  void expect_repair() { expects_repair_ = true; }
  bool expects_repair() const { return expects_repair_; }
  /// Replaces them by what is stored, or forgets those that a repair reads.
  void set_held(held_rows held);
  const held_rows& held() const { return held_; }
  void hold(const row_key& key, held_row row);

  // --- Rounds

  /// With many deletes that are not yet judged.
  std::set<const captured_table*> tables_that_may_be_empty() const;
  /// `moves_position`: also without changes. No round may be on its way.
  std::vector<operation> next_round(std::uint64_t now_ms,
                                    const std::set<const captured_table*>& empty_tables,
                                    bool moves_position);
  /// One for each operation, and none unknown. Returns why nothing can be sent now; empty if it
  /// can. Errors: expired, if another operation has moved the position.
  result<std::string> finish_round(std::span<const sending::receipt> receipts);

  notes take_notes() { return std::exchange(unsaved_, {}); }

  /// That of the chain.
  const log_position& position() const { return position_; }
  /// All transactions before it are on the chain or in the queue.
  std::uint64_t passed_lsn() const { return passed_lsn_; }
  bool is_drained() const { return queue_.empty(); }
  /// It has enough for so many rounds.
  bool has_enough(std::size_t rounds = 1) const;
  std::size_t queued_changes() const { return queued_changes_; }

private:
  struct transaction {
    pgoutput::commit_mark commit{};
    std::uint64_t end_lsn = 0; ///< 0 until it is complete
    std::vector<logged_change> changes{};
    bool is_split = false;
    std::optional<repair_kind> repair{};
  };
  /// An operation that is on its way, and how much of the queue it takes.
  struct extent {
    log_position to;
    std::size_t transactions = 0; ///< whole ones
    std::size_t changes = 0;      ///< of the next one
  };
  class cutter;

  void screen(transaction& whole, std::span<logged_change> changes, std::uint64_t now_ms,
              const std::set<const captured_table*>& empty_tables);
  std::set<logged_change*>
  deletes_to_pause(std::span<logged_change> changes, std::uint64_t now_ms,
                   const std::set<const captured_table*>& empty_tables);
  void follow_held_row(const transaction& whole, logged_change& change);
  void follow_held_parent(transaction& whole, logged_change& change);
  void note_links(const row_key& key, const held_row& row);
  value_map columns_after(const logged_change& change) const;
  void drop(const transaction& whole, logged_change& change, held_row row);
  void hold_transaction(transaction& whole, logged_change& cause, const held_row& row);
  result<std::string> judge(const extent& sent, const sending::receipt& receipt);
  void explain(transaction& whole, logged_change& cause, const sending::receipt& receipt);
  void remove_sent(std::span<const extent> operations);

  const options options_;
  log_position position_;
  std::uint64_t passed_lsn_;
  bool awaits_last_commit_, expects_repair_ = false;
  pgoutput::commit_mark reading_{}; ///< the transaction that has begun
  std::uint64_t counted_ = 0;       ///< of its changes
  std::deque<transaction> queue_;
  std::size_t queued_changes_ = 0, queued_bytes_ = 0;
  std::vector<extent> sent_;
  std::size_t max_changes_ = options_.max_changes; ///< less while a refusal is searched for
  std::vector<logged_change> postponed_;           ///< to the end of the repair
  held_rows held_;
  std::set<std::string> paused_tables_;   ///< of `held_`
  std::map<link_id, row_key> held_links_; ///< the same
  delete_meter deletes_;
  notes unsaved_;
};

} // namespace tallymesh::tally::sync::streaming
