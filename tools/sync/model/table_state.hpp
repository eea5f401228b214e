// The life of one shared table: its state, and the one function that changes it. The database
// keeps it as a row of tally_tables, with its columns in tally_columns. RULES.md has a diagram.
// Pure; any thread.
//
// The state has three parts that change independently: `sending`, `receiving` and `verified`.
// The sender, the applier, comparisons and commands all change it, in different sessions. If
// each stored the state that it had read earlier, the end of a comparison could wipe a
// suspicion that the applier has just raised. So they pass an event to
// local_database::change_table, which applies it to the stored state, and writes only the
// members that have changed.
#pragma once

#include "tools/sync/machines/rows.hpp"

#include <variant>

namespace tallymesh::tally::sync {

enum class table_role {
  none,        ///< it is not shared now
  mirror,      ///< it belongs to us, and only follows the chain
  application, ///< it sends, receives, or both
};
constexpr auto names_of(table_role) { return std::array{"", "mirror", "application"}; }

enum class sending_phase {
  none,
  capturing, ///< it may have triggers, but the initial load has not begun
  snapshot,  ///< its rows are still to be read from a snapshot (L5)
  matching,  ///< the load can have rows that the chain has already (R7.5)
  repairing, ///< the log may lack changes of it (L5)
  live,      ///< each row is on the chain or in the outbox
};
constexpr auto names_of(sending_phase) {
  return std::array{"", "capturing", "snapshot", "matching", "repairing", "live"};
}

enum class receiving_phase {
  none,    ///< if it receives, it must be loaded first
  loading, ///< it follows the chain, and is still to get the rows that it lacks
  live,
};
constexpr auto names_of(receiving_phase) { return std::array{"", "loading", "live"}; }

/// R3.3: a column that becomes shared after the initial load must still send its present
/// values.
enum class backfill_phase { none, pending, queued };
constexpr auto names_of(backfill_phase) { return std::array{"", "pending", "queued"}; }

/// A column as it was when it was last known to be the one that its name means (R3.1).
struct recorded_column {
  std::string identity{}, type{}; ///< local_column::identity, and a digest
  std::uint64_t place = 0;        ///< in its table, from 1; 0 for a shared one that was dropped

  bool operator==(const recorded_column&) const = default;
};
using recorded_catalog = std::map<std::string, recorded_column>;

struct column_state {
  std::string field{}; ///< R3.1: it stays when the column or its table is no longer shared
  recorded_column recorded{};
  backfill_phase backfill = backfill_phase::none;
  std::uint64_t last_backfilled = 0; ///< an entry of the outbox; the database sets it
  bool awaits_values = false;        ///< of the chain

  bool operator==(const column_state&) const = default;
};

/// R8.3: where a TRUNCATE fires no trigger, we watch one row of the table. If it vanishes
/// without a captured change, the table may have been truncated.
struct witness {
  std::string key{};       ///< row_key::hex; empty if the table had no rows
  std::uint64_t entry = 0; ///< of the outbox: the row was there after this one

  bool operator==(const witness&) const = default;
};

/// In verification::accepted, a digest that covers the values of this row begins with this.
std::string prefix_of_values(const row_key& key);
/// The same for a digest of all differences.
inline constexpr std::string_view prefix_of_all = "all:";

/// R6.1: whether the table is known to equal the chain. A cause begins in `suspicion`, moves to
/// `comparing` when a comparison starts, and ends when no row is left in `skipped`.
struct verification {
  std::string suspicion{}; ///< why it must be compared
  std::string comparing{}; ///< the same, from the start of that comparison
  std::string skipped{};   ///< keys that no comparison has reached since then
  std::string accepted{};  ///< a word for each difference that a person has accepted
  std::uint64_t differences = 0;
  std::uint64_t compared_ms = 0; ///< 0 until a comparison has ended
  /// Comparisons are numbered as they begin. Those below `first_valid` have been overtaken.
  std::uint64_t comparisons = 0, first_valid = 0;
  std::string fingerprint{};  ///< of the catalog when it was last read
  std::string restore_seen{}; ///< the operation that has shown a restore

  sync::witness witness{};

  bool operator==(const verification&) const = default;
};

struct table_state {
  table_role role = table_role::none;
  std::string chain{}; ///< "contract.table": what it follows, or was loaded into
  std::string sql_name{};
  bool is_created = false;     ///< by us, for the application
  std::uint64_t shared_ms = 0; ///< since when it is in the file

  sending_phase sending = sending_phase::none;

  receiving_phase receiving = receiving_phase::none;
  std::string load_version{};                   ///< see table_binding; empty in the phase none
  std::optional<std::uint64_t> receives_from{}; ///< it gets the changes above this height
  std::optional<std::uint64_t> first_load{};    ///< of a mirror, which keeps what retires later
  std::optional<std::uint64_t> missed_since{}; ///< it may have missed changes above this height

  verification verified{};
  std::map<std::string, column_state> columns{}; ///< by name
  std::string doubted_columns{}; ///< R3.1: why; it stays until a person accepts them
  std::string definition{};      ///< the last one of local_table whose columns are known

  /// Whether its initial load into this table of the chain has begun.
  bool is_loaded_into(std::string_view target) const {
    return sending != sending_phase::none && sending != sending_phase::capturing
           && chain == target;
  }
  recorded_catalog catalog() const;

  bool operator==(const table_state&) const = default;
};

/// Heights are those of the chain, and times are in milliseconds since 1970.
namespace table_events {

// --- The plan

struct registered {
  table_role role;
  std::string chain, sql_name;
  std::uint64_t now_ms = 0;
  bool sends = true; ///< then `chain` is recorded with its load
};
struct created {};
struct left_file {};
/// Something is in the way, so it gets no changes above this height.
struct blocked {
  std::uint64_t height = 0;
};
/// Its rows may not be those that the account would get now.
struct invalidated {};

struct column_shared {
  std::string column, field;
  bool needs_backfill = false;
};
struct backfill_queued {
  std::string column;
};
/// It replaces all earlier records.
struct catalog_recorded {
  recorded_catalog columns;
};

struct columns_doubted {
  std::string cause;
};
struct definition_recorded {
  std::string definition;
};
struct columns_accepted {
  recorded_catalog columns;
};

// --- Sending

struct capture_began {};
struct load_queued {
  std::string chain;
  sending_phase next = sending_phase::live;
};
struct load_finished {};
struct repair_needed {};
struct sending_ended {};

// --- Receiving

struct receiving_began {
  std::uint64_t height = 0;
  bool was_loaded = false; ///< so the chain can have changed its rows meanwhile
};
struct receiving_ended {};
/// The mirrors have their rows of this height. Other tables get theirs afterwards.
struct reloaded {
  std::string version;
  std::uint64_t height = 0;
  std::optional<std::uint64_t> applied_height{}; ///< of those others, until now
};
struct missing_rows_inserted {};
struct caught_up {};
/// A person keeps rows that the chain has deleted up to this height.
struct rows_kept {
  std::uint64_t height = 0;
};
/// The blocks above this height may be lost.
struct mesh_recovered {
  std::uint64_t height = 0;
};

// --- Verification

struct suspected {
  std::string cause;
};
struct catalog_seen {
  std::string fingerprint;
};
struct restore_noticed {
  std::string operation;
  bool receives = false; ///< then it gets its lost changes back
};
struct witness_chosen {
  witness row;
};
struct comparison_began {
  std::uint64_t number = 0; ///< the next after verification::comparisons; 0 if it needs none
};
struct comparison_ended {
  std::uint64_t differences = 0;       ///< without those that are accepted
  std::optional<std::string> accepted; ///< none: it stays
  std::string skipped;
  std::uint64_t now_ms = 0;
  /// verification::comparisons before it read the rows. None: it has just read them.
  std::optional<std::uint64_t> number{};
};
/// Forgets that a difference of this row was accepted, because its digest would confirm a guess
/// of the erased values.
struct row_erased {
  row_key key;
};

} // namespace table_events

using table_event = std::variant<
    table_events::registered, table_events::created, table_events::left_file,
    table_events::blocked, table_events::invalidated, table_events::column_shared,
    table_events::backfill_queued, table_events::catalog_recorded,
    table_events::columns_doubted, table_events::definition_recorded,
    table_events::columns_accepted, table_events::capture_began, table_events::load_queued,
    table_events::load_finished, table_events::repair_needed, table_events::sending_ended,
    table_events::receiving_began, table_events::receiving_ended, table_events::reloaded,
    table_events::missing_rows_inserted, table_events::caught_up, table_events::rows_kept,
    table_events::mesh_recovered, table_events::suspected, table_events::catalog_seen,
    table_events::restore_noticed, table_events::witness_chosen, table_events::comparison_began,
    table_events::comparison_ended, table_events::row_erased>;

/// It is idempotent, because each step can be repeated after a crash.
table_state transition(table_state state, const table_event& event);

} // namespace tallymesh::tally::sync
