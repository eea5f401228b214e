// Applies changes of the chain to the application's tables, one batch at a time: events in,
// effects out (RULES.md). Effects are carried out in order. The last one is either `commit`, or
// its answer is the next event. After any failure the transaction is rolled back, and the next
// event is batch_received. Pure; one thread.
#pragma once

#include "tools/sync/machines/inbox.hpp"

#include <variant>

namespace tallymesh::tally::sync::applying {

struct local_row {
  enum class presence {
    absent,
    present,
    locked,    ///< by another transaction
    ambiguous, ///< the database takes the key of another row for this one
  };
  /// Its captured changes that the chain did not have at the height of the batch.
  enum class outbox { none, changed, created };
  /// Whether it is the row that the chain has anonymised. The outbox tells, once its entries
  /// have an outcome.
  enum class identity { same, other, unknown };

  presence state = presence::absent;
  value_map values{}; ///< shared fields; none for a column whose value does not fit its field
  outbox unsent = outbox::none;
  identity anonymised = identity::same; ///< only for lock_rows::anonymised
};

struct row_write {
  enum class kind {
    insert,
    update,
    replace,  ///< an erased row by a new one, so that its local columns go
    displace, ///< a row by another one, which has moved here or is new
    remove,   ///< keeps a copy of the whole row for undo
    erase,
    clear, ///< the shared columns of an erased row that cannot be deleted yet
  };
  row_key key;
  kind action = kind::update;
  value_map values{};    ///< the fields to write
  field_names copied{};  ///< of an update: these old values are kept for undo
  bool cascades = false; ///< the actions of foreign keys may change rows that are not shared
  /// R6.3: the new row gets the unshared columns of this local row, and what refers to it.
  row_key origin{};
  /// The present row is the `origin` of another write, so it needs no copy.
  bool has_moved = false;
  bool has_left = false; ///< see row_change
  field_names cleared{}; ///< of an update: these get NULL or a placeholder
};

struct violation {
  bool is_referenced = false; ///< other rows depend on the row that is to be deleted
  std::string problem;
  bool is_beyond_retry = false; ///< no consent lets the delete pass
};

// --- Events

/// The changes of whole blocks in their order, rows of a snapshot, or keys to look at again.
struct batch_received {
  std::vector<row_change> changes;
  std::set<row_key> inbox_keys{};
  std::uint64_t now_ms = 0;
  std::set<std::string> ended{}; ///< large transactions; `inbox_keys` has all their rows
};

struct inbox_read {
  std::vector<row_change> changes;       ///< ascending
  std::set<std::string> paused_tables{}; ///< with any key
  std::vector<row_change> parents{}; ///< of other keys: those that these rows could refer to
  std::vector<std::pair<row_key, row_key>>
      moves{}; ///< key and origin, of all rows that have one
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
  /// For each table of lock_rows::deletes: its rows, counted up to one more than that.
  std::map<std::string, std::size_t> table_sizes{};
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
};

/// As they were at the height of the batch.
struct fetch_rows {
  struct request {
    row_key key;
    bool with_history = false; ///< for `past`, and to tell a deleted row from an unknown one
    bool is_confirmed = false; ///< a delete counts even if the local table has had its event
  };
  std::vector<request> rows;
};

/// Begins the transaction. It locks each row before it looks into the outbox (E3).
struct lock_rows {
  std::set<row_key> keys;
  std::set<row_key> deleted{};                  ///< these need an exclusive lock
  std::map<std::string, std::size_t> deletes{}; ///< tables that could become empty
  std::set<row_key> anonymised{};
};

/// As a replica would, and with the constraints checked at the end (R2.1 to R2.4).
struct write_rows {
  std::vector<row_write> writes;
};

struct roll_back {};

/// Together with the cursor (E4). There is a transaction only if lock_rows has begun one.
struct commit {
  std::vector<std::uint64_t> resolved{}; ///< to be removed from the inbox
  std::vector<row_change> held{};        ///< to be appended to it
  std::vector<row_key> erased{};         ///< their copies for undo are to be removed
  std::set<std::string> differing{};     ///< tables that are to be compared (R6.2)
  std::optional<delete_meter> deletes{};
  std::size_t written = 0; ///< rows
  /// The batch had too many violations. These rows of `held` are to be tried one transaction at
  /// a time.
  std::vector<std::set<row_key>> untried{};
  std::map<row_key, field_names> anonymised{}; ///< to be removed from the copies for undo
};

using effect = std::variant<read_inbox, fetch_rows, lock_rows, write_rows, roll_back, commit>;

class applier {
public:
  /// `cleaned_tables`: their deletes never pause.
  applier(std::uint64_t max_deletes, delete_meter deletes,
          std::set<std::string> cleaned_tables = {})
      : max_deletes_(max_deletes), deletes_(deletes),
        cleaned_tables_(std::move(cleaned_tables)) {}

  std::vector<effect> handle(event happened);

private:
  enum class phase { idle, reading_inbox, fetching, locking, writing };

  /// All that is to be done to one row.
  struct task {
    row_change change;
    std::vector<row_change> stored{}; ///< its rows of the inbox
    std::set<std::string> transactions{};
    std::size_t order = 0; ///< of its last change
    bool catches_up = false;
    bool has_erasure = false;       ///< also if a later change has replaced it
    bool is_inserted_again = false; ///< see rows_fetched
    bool has_unsent = false;        ///< an erasure goes ahead of a local change
    chain_row fetched{};
    std::optional<row_write> write{};
    std::optional<inbox_status> held{}; ///< stays for the rest of the batch
    bool differs = false, is_untried = false;
    bool is_anonymised = false;       ///< after `write`, no erased value is left
    bool rejects_anonymising = false; ///< the table does, even without the other fields
  };

  void on(batch_received batch);
  void on(inbox_read inbox);
  void on(rows_fetched answer);
  void on(rows_locked answer);
  void on(rows_written answer);

  bool reads_linked_rows(const inbox_read& inbox);
  void fold(row_change later);
  void follow_move(task& row, const row_change& later);
  void carry_moved_rows(const std::map<row_key, local_row>& local);
  bool hold_moves();
  void lock();
  void plan(task& row, const local_row& local);
  void plan_update(task& row, const local_row& local);
  void plan_anonymising(task& row, const local_row& local);
  void plan_missing(task& row, const local_row& local);
  bool is_unconfirmed_delete(const task& row) const;
  void pause_mass_deletes(const std::map<std::string, std::size_t>& table_sizes);
  void hold(task& row, inbox_status status, std::string problem = {});
  void hold_dependents();
  bool hold_children();
  void hold_transactions();
  void finish();

  const std::uint64_t max_deletes_;
  delete_meter deletes_;
  const std::set<std::string> cleaned_tables_;
  std::vector<effect> effects_;

  struct batch_state {
    phase now = phase::idle;
    std::uint64_t now_ms = 0;
    std::vector<row_change> received{};
    std::set<row_key> inbox_keys{};
    std::set<std::string> ended{};
    std::set<row_key> keys{}; ///< that the inbox was read for
    std::map<row_key, row_key>
        moving{}; ///< by new key, the origins of rows that have not arrived
    std::map<row_key, task> tasks{};
    std::map<link_id, inbox_status> missing_parents{}; ///< they are in the inbox
    std::set<std::string> paused_tables{};
    bool has_deletes = false;
    std::size_t folded = 0, lock_attempts = 0, write_attempts = 0;
  } batch_;
};

} // namespace tallymesh::tally::sync::applying
