// Sends the outbox to the chain, in rounds: events in, effects out (RULES.md). Effects are
// carried out in order. The last one either ends the round, or its answer is the next event.
// After any failure the next event is round_started. Pure; one thread.
#pragma once

#include "tools/sync/machines/inbox.hpp"
#include "tools/sync/machines/schedule.hpp"

#include <span>
#include <variant>

namespace tallymesh::tally::sync::sending {

constexpr std::size_t max_unit_steps = 1000;

/// What a store without a condition would do.
enum class store_effect { unknown, created, changed, unchanged, undeleted, unerased, retired };

struct receipt {
  enum class outcome {
    unknown, ///< it may still be executed
    done,
    no_change,
    conflict,
    not_found,
    too_large,
    needs_other_row, ///< a reference, a unique value, or the limit of a counter
    postponed,       ///< not executed; a new operation can succeed
    refused,
    retired,   ///< refused, because the row is below the floor of its table
    forgotten, ///< E5, E6: it may have been executed, but not under an id that the chain knows
  };
  outcome result = outcome::unknown;
  std::string reason{}, detail{}; ///< the node's code and text
  std::uint64_t height = 0;
  std::size_t step = 0; ///< the one that was refused, from 1
};

// --- Events

struct round_started {};

struct window_read {
  std::vector<entry> entries; ///< ascending
  std::uint64_t now_ms = 0;
  std::size_t size_bytes = 0;            ///< of what was read
  std::set<std::string> paused_tables{}; ///< of the chain
  bool has_paused_parts = false;         ///< of a split transaction
  bool is_cut = false;                   ///< there can be more entries
  /// The operations and transactions of `entries` that have more entries behind the cut.
  std::set<std::string> unfinished{};
  /// By table, the unsent and unconfirmed ones behind the cut that can pause.
  std::map<std::string, std::size_t> deletes_behind{};
  std::set<const captured_table*> empty_tables{}; ///< of those with deletes
  obstacles earlier{};                            ///< at least those that concern `entries`
};

struct chain_inspected {
  std::vector<store_effect> effects; ///< one for each dry run
  std::map<row_key, chain_row> rows;
  std::uint64_t height = 0;
};

struct receipts_received {
  std::vector<receipt> receipts; ///< one for each operation
};

using event = std::variant<round_started, window_read, chain_inspected, receipts_received>;

// --- Effects. Their entries are valid until the next round_started.

/// By status and not behind a cursor, because a transaction can commit a low number late.
struct read_window {
  entry_status status = entry_status::pending;
  std::size_t max_entries = 0;
};

/// Asks for the newest state of the chain.
struct inspect_chain {
  std::vector<std::pair<row_key, step>> dry_runs;
  std::set<row_key> rows;
  std::set<row_key> counted{}; ///< of `rows`: these need chain_row::counted
};

/// Stores a new status, with transaction, operation, steps, keys, links, is_split and attempts
/// of the entry. A discarded one also gets the number of the newest entry.
struct entry_update {
  const entry* changed = nullptr;
  entry_status status = entry_status::pending;
  std::string reason{}, detail{};
  std::uint64_t height = 0;
  std::optional<value_map> on_chain{};
  bool is_erased = false; ///< all its values are to be removed
};

/// In one transaction.
struct persist {
  std::vector<entry_update> updates;
  std::vector<row_change> inbox{}; ///< to be appended
  bool releases_waiting = false;   ///< makes all waiting entries pending
  std::optional<delete_meter> deletes{};
};

struct submit {
  struct operation {
    unit entries;
    bool is_resent = false;
  };
  std::vector<operation> operations;
};

struct end_round {
  bool has_progress = false;
  std::string delay{};     ///< why pending entries were not sent
  bool is_reading = false; ///< changes can be on their way from the database
};

using effect = std::variant<read_window, inspect_chain, persist, submit, end_round>;

struct options {
  std::string instance; ///< six hexadecimal digits
  bool is_atomic = true;
  std::uint64_t max_deletes = 0;
  bool knows_transactions = true; ///< false for SQLite
  std::size_t min_window = 200, max_window = 10'000;
};

class sender {
public:
  sender(options settings, delete_meter deletes)
      : options_(std::move(settings)), deletes_(deletes), window_(options_.min_window) {}

  std::vector<effect> handle(event happened);

  bool is_loading() const { return selected_ == entry_status::loading; }
  /// Entries that have got an outcome.
  std::uint64_t finished() const { return finished_; }

private:
  enum class phase { idle, reading, preparing, sending, explaining };

  /// What becomes of the entries of a unit.
  struct outcome {
    unit entries;
    entry_status status = entry_status::refused;
    std::string reason{}, detail{};
    std::uint64_t height = 0;
    const entry* cause = nullptr; ///< null: all of them
    std::optional<value_map> on_chain{};
  };

  void on(round_started);
  void on(window_read window);
  void on(chain_inspected chain);
  void on(receipts_received answer);

  std::set<std::string> tables_to_pause(const window_read& window) const;
  bool pause_deletes(const std::vector<unit>& units, const window_read& window);
  std::vector<unit> form_units(const window_read& window);
  void choose(const std::vector<unit>& units, obstacles earlier);
  void hold(const unit& entries, turn when);
  void prepare(const chain_inspected& chain);
  void merge_loads(const std::vector<bool>& may_merge);
  bool settles_by_dry_run(const unit& entries, std::span<const store_effect> effects,
                          std::uint64_t height);
  void judge(const unit& entries, const receipt& answer, bool has_gap);
  void explain(outcome failure, const std::map<row_key, chain_row>& on_chain);
  void refuse_as_too_large(outcome refusal);
  void send_again(const unit& entries);
  void unmerge(const unit& entries, const entry* cause, bool is_too_large);
  void record(const outcome& decided);
  void give_up(const entry& change);
  void flush();
  void finish();

  const options options_;
  delete_meter deletes_;
  entry_status selected_ = entry_status::loading;
  std::size_t window_;
  std::size_t max_load_rows_ = max_unit_steps; ///< in one operation
  std::uint64_t finished_ = 0;
  std::set<std::uint64_t> unmerged_; ///< see obstacles
  std::vector<effect> effects_;

  struct round_state {
    phase now = phase::idle;
    std::uint64_t now_ms = 0;
    std::vector<entry> entries{};
    std::vector<submit::operation> outgoing{};
    std::vector<outcome> failures{}; ///< they need the rows of the chain
    std::set<const entry*> erased{};
    std::map<const entry*, turn>
        held_loads{}; ///< they are held unless the chain has their rows
    persist unsaved{};
    end_round end{};
  } round_;
};

} // namespace tallymesh::tally::sync::sending
