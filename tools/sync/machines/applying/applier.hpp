// Decides how changes of the chain are applied to the application's tables, one batch at a
// time: events in, effects out (RULES.md). targets/tables/applier_driver carries the effects
// out. Pure; one thread.
//
// Replaying the changes would not do, because the application writes the same rows. Say that a
// partner sets the quantity of an order to 12. Our application has just set it to 8, and that
// change is still in the outbox. If we wrote 12 now, the 8 would be gone before its conflict is
// decided. So the partner's change waits in the inbox (E3). The rest of its transaction must
// wait too, or readers would see half of it, and so must later transactions on the same rows
// (R2.6).
//
// A transaction is the only unit that waits. The inbox has no values, so it cannot keep two
// changes of one row apart. Therefore the transactions that wait for each other form a group: a
// set of keys, which each later transaction joins whole if it touches one of them. A group is
// released at once, with the values that its rows have at the height of that batch.
//
// A batch goes through these phases, and skips those that have nothing to do:
//
//   reading_inbox  Folds what the inbox has for a key, and its new changes, into one `task`.
//   fetching       Asks the node for the rows whose values the batch lacks.
//   locking        Locks and reads the local rows. Then each task gets a write, or is held.
//   writing        If the database rejects rows, rolls back, holds their transactions, and
//                  returns to `locking` with the others.
//   idle           After `commit`, which also stores the held rows in the inbox.
//
// Effects are carried out in order. The last one is either `commit`, or its answer is the next
// event. After any failure the transaction is rolled back, and the next event is
// batch_received.
//
// Invariants:
// - Nothing is remembered between batches. All that must last is in `commit`.
// - A row of the application is written only after lock_rows, in the same transaction.
// - A row that is held stays held for the rest of the batch. It is not written, except to
//   remove erased values (R4.2).
// - A batch commits at most one write for a key, and puts no values into the inbox.
#pragma once

#include "tools/sync/machines/applying/batch_order.hpp"
#include "tools/sync/machines/delete_limiter.hpp"
#include "tools/sync/machines/entry.hpp"
#include "tools/sync/machines/inbox.hpp"

#include <functional>
#include <variant>

namespace tallymesh::tally::sync::applying {

struct local_row {
  enum class presence {
    absent,
    present,
    locked,     ///< by another transaction
    ambiguous,  ///< the database takes the key of another row for this one
    duplicated, ///< several rows have the key (R7.10)
  };
  /// Its captured changes that the chain did not have at the height of the batch. `created`:
  /// one of them may have put a new row under this key.
  enum class outbox { none, changed, created };

  presence state = presence::absent;
  value_map values{}; ///< shared fields; none for a column whose value does not fit its field
  outbox unsent = outbox::none;
  /// Of outbox::changed: all these entries, ascending. None if one of them is discarded, or the
  /// chain may have had it at that height.
  std::vector<entry> unsent_entries{};
};

struct row_write {
  enum class kind {
    insert, ///< into a mirror also over an existing row
    update,
    replace,  ///< an erased row by a new one, so that its local columns go
    displace, ///< a row by another one, when either of them moves (R6.3)
    reinsert, ///< `remove`, and then a new row with that key (R6.9)
    remove,   ///< keeps a copy of the whole row for undo
    erase,
    clear, ///< the shared columns of an erased row that cannot be deleted yet
  };
  row_key key;
  kind action = kind::update;
  value_map values{};   ///< the fields to write
  field_names copied{}; ///< of an update: these old values are kept for undo
  /// R4.7: they may be earlier values of the chain, whose history has lost them.
  bool copies_in_doubt = false;
  bool cascades = false; ///< the actions of foreign keys may change rows that are not shared
  /// R6.3: the new row gets the unshared columns of this local row, and what refers to it.
  row_key origin{};
  /// The present row is the `origin` of another write, so it needs no copy.
  bool has_moved = false;
  bool has_left = false;    ///< see row_change
  std::string identity{};   ///< of the present row, for its copy
  field_names anonymised{}; ///< R4.7: these get a placeholder where they cannot be NULL
};

struct violation {
  enum class kind {
    rejected,
    locked,       ///< the write needs a row or a value that another transaction holds
    referenced,   ///< other rows depend on the row that is to be deleted
    beyond_retry, ///< the same, and no consent lets the delete pass
  };
  kind cause = kind::rejected;
  std::string problem;

  bool is_locked() const { return cause == kind::locked; }
  bool is_referenced() const {
    return cause == kind::referenced || cause == kind::beyond_retry;
  }
};

// --- Events

/// The changes of whole blocks in their order, rows of a snapshot, or keys of the inbox that
/// are to be tried again.
struct batch_received {
  std::vector<row_change> changes;
  std::set<row_key> inbox_keys{};
  std::set<std::string> groups{}; ///< these may be released; `inbox_keys` has all their rows
  /// `inbox_keys` are some rows of a large group. Each is applied if it can be, and the caller
  /// commits only when all of the group are.
  bool is_page = false;
  /// Of a page that has the end of a long path of moves: the key at which the path is cut. Its
  /// row leaves, and a later page brings the one that takes its place.
  row_key vacated{};
  /// More changes follow up to the height of the batch, so a fetched row could have those.
  bool has_sequel = false;
  delete_limiter deletes{};
  std::uint64_t time_ms = 0; ///< of the newest block
};

/// The answer to read_inbox.
struct inbox_read {
  std::vector<row_change> changes; ///< ascending
  std::set<row_key> linked{};      ///< see read_inbox::moves
  std::map<std::string, std::uint64_t> table_sizes{};
  std::set<std::string> locked_tables{}; ///< these could not be counted
};

struct rows_fetched {
  std::map<row_key, chain_row> rows; ///< `values` and `past` have only shared fields
  /// Erased ones that the application has inserted again, and whose insert was discarded.
  std::set<row_key> inserted_again{};
};

struct rows_locked {
  std::map<row_key, local_row> rows;
  /// Numbers of the inbox for these keys, read after the outbox.
  std::map<std::uint64_t, row_key> inbox{};
};

struct rows_written {
  std::map<row_key, violation> violations; ///< if there are any, nothing may be committed
  /// Of `clear`: the columns that have kept their values.
  std::map<row_key, std::string> not_cleared{};
};

using event = std::variant<batch_received, inbox_read, rows_fetched, rows_locked, rows_written>;

// --- Effects

struct read_inbox {
  std::set<row_key> keys;
  link_ids links{}; ///< also the rows that were stored with one of these `identities`
  /// The tables that could become empty. Their rows are counted up to this number.
  std::map<std::string, std::uint64_t> counted{};
  /// R6.3: how far to follow the rows that move from or to these keys.
  enum class reach { none, one_step, all } moves = reach::one_step;
};

/// Reads rows from the node, as they were at the height of the batch.
struct fetch_rows {
  struct request {
    row_key key;
    bool with_history = false; ///< for `past`, and to tell a deleted row from an unknown one
    bool is_confirmed = false; ///< a delete counts even if the local table has had its event
  };
  std::vector<request> rows;
};

/// Begins the transaction, unless an earlier one has. It locks each row before it looks into
/// the outbox (E3), and waits for no lock.
struct lock_rows {
  std::set<row_key> keys;
  std::set<row_key> deleted{}; ///< these need an exclusive lock
};

/// Writes the rows as a replica would, and checks the constraints at the end (R2.1 to R2.4).
struct write_rows {
  std::vector<row_write> writes;
};

struct roll_back {};

/// Changes the inbox, and commits that together with the written rows and the cursor (E4). A
/// transaction is already open only if lock_rows has begun one.
struct commit {
  std::vector<std::uint64_t> resolved{}; ///< to be removed from the inbox
  std::vector<row_change> held{};        ///< to be appended to it
  std::set<std::string> differing{};     ///< tables that are to be compared (R6.2)
  /// Rows of the inbox that only change between `waiting` and `behind`. They are updated in
  /// place, so that they keep their age.
  std::map<inbox_status, std::vector<std::uint64_t>> new_statuses{};
  std::map<std::string, std::string> merged{}; ///< groups of the inbox, and their new names
  delete_limiter deletes{};
  table_changes uncounted{}; ///< of a page: the caller must pass these to `deletes`
  std::size_t written = 0;   ///< rows
  /// The batch had too many violations. What it has held is to be tried one group at a time.
  bool has_untried = false;
  bool has_erased = false; ///< an erased row may have been in the way of waiting ones
};

using effect = std::variant<read_inbox, fetch_rows, lock_rows, write_rows, roll_back, commit>;

struct options {
  std::uint64_t max_deletes = 0;
  std::set<std::string> cleaned_tables{};                   ///< their deletes never pause
  std::set<std::pair<std::string, std::string>> counters{}; ///< table and field; we add to them
  /// Adds the second value of a counter to the first, or subtracts it. Nothing if the sum does
  /// not fit.
  std::function<std::optional<value>(const std::string& table, const std::string& field,
                                     const value&, const value&, int sign)>
      sum_of{};
  /// Whether the account may not see each row that has this key.
  std::function<bool(const row_key&)> may_be_hidden = [](const row_key&) { return true; };
  std::set<std::string> tables_with_local_columns{};
  /// R4.7: whether a column that cannot be NULL has this in place of a value.
  std::function<bool(const std::string& table, const std::string& field, const value&)>
      is_placeholder = [](const auto&...) { return false; };
};

class applier {
public:
  explicit applier(options settings) : options_(std::move(settings)) {}

  std::vector<effect> handle(event received);

private:
  enum class phase { idle, reading_inbox, fetching, locking, writing };

  /// All that is to be done to one key. `change` is the net effect of its rows of the inbox and
  /// of its changes in this batch.
  struct task {
    row_change change;
    std::vector<row_change> stored{};                        ///< its rows of the inbox
    std::vector<batch_order::transaction_id> transactions{}; ///< of each change, ascending
    /// Say that two transactions change this row, and only the second must wait, because of
    /// another row. The first can still be applied if we know the values in between. So the
    /// changes are also kept one by one, if there are several and `is_separable`. `change` then
    /// has only the first `applied_steps` of them, unless the row is held.
    std::vector<row_change> steps{};
    std::size_t applied_steps = 0;
    /// Why the table has rejected the result of all steps. The earlier ones are then tried
    /// alone.
    std::optional<violation> of_last_step{};
    /// R6.9: the transaction of its last delete, and which local row the key had until then.
    struct deleted_row {
      std::string transaction;
      row_key origin;
      bool was_deleted = false;
    };
    std::optional<deleted_row> last_deleted{};
    bool is_separable = true; ///< all its changes are self-contained; see is_self_contained
    std::size_t order = 0;    ///< of its last change
    bool catches_up = false;  ///< one of its changes is a change_action::catch_up
    bool is_vacated = false;  ///< see batch_received
    bool has_erasure = false; ///< also if a later change has replaced it
    bool is_inserted_again = false; ///< see rows_fetched
    bool has_unsent = false;        ///< an erasure goes ahead of a local change
    chain_row fetched{};
    std::optional<row_write> write{};
    std::optional<inbox_status> held{}; ///< stays for the rest of the batch
    bool differs = false;               ///< the local row stays unlike the chain's (R6.2)
    /// The row is erased and held in a mirror, and the database has refused its delete too.
    bool rejects_removal = false;

    bool needs_fetch() const {
      return change.kind != row_kind::open_transaction && !is_vacated
             && (change.needs_values() || catches_up
                 || (change.is_delete() && !stored.empty()));
    }
    /// Whether an erasure concerns the local row. It then waits for no other row (R4.2).
    bool is_erased() const {
      return has_erasure || change.was_erased || change.action == change_action::erase;
    }
  };

  void on(batch_received batch);
  void on(inbox_read inbox);
  void on(rows_fetched answer);
  void on(rows_locked answer);
  void on(rows_written answer);

  bool reads_linked_rows(const inbox_read& inbox);
  void add_stored(std::vector<row_change> changes);
  void add_received(std::span<row_change> transaction);
  std::set<std::string> tables_to_pause(table_changes transaction, std::uint64_t time_ms) const;
  void limit_received_deletes(std::span<row_change> transaction,
                              batch_order::transaction_id id);
  void fold(row_change later, std::optional<batch_order::transaction_id> id);
  void follow_own_update(row_change& change, const row_change& own) const;
  void follow_move(task& row, const row_change& later);
  void follow_departure(row_change& change, const row_key& new_key);
  void follow_arrival(row_change& change);
  void follow_removal(task& row, const row_change& later);
  static void follow_insert(task& row, const row_change& later);
  void tie_transactions();
  bool needs_proof_of_delete(const task& row) const;
  void fetch();

  void lock();
  void plan_all();
  void plan(task& row, const local_row& local);
  void plan_mirrored(task& row);
  std::optional<value_map> with_unsent(const task& row, const local_row& local) const;
  void plan_update(task& row, const local_row& local, const value_map& targets);
  void plan_missing(task& row, const local_row& local);
  void carry_moved_rows();
  bool is_unconfirmed_delete(const task& row) const;
  table_changes uncounted_changes() const;
  void limit_planned_deletes();

  void reject(task& row, violation failure);
  void hold(task& row, inbox_status status, std::string problem = {});
  bool hold_dependents();
  void store_held(task& row, commit& done);
  void finish();

  const options options_;
  std::vector<effect> effects_;

  struct batch_state {
    phase now = phase::idle;
    batch_received input{};
    read_inbox asked{};
    std::map<std::string, std::uint64_t> table_sizes{};
    std::set<std::string> locked_tables{};
    /// Rekeys whose delete is folded in, but not yet their store: by new key, the origin.
    std::map<row_key, row_key> moving{};
    std::map<row_key, task> tasks{};
    batch_order transactions{};
    std::map<row_key, local_row> local{}; ///< what the present database transaction has found
    bool has_deletes = false, has_untried = false;
    std::size_t folded = 0, lock_attempts = 0, write_attempts = 0;
  } batch_;
};

} // namespace tallymesh::tally::sync::applying
