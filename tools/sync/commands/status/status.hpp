// The state of a synchronisation, as its database has it: for people, and for the gateway.
// Errors are those of the database. One thread.
#pragma once

#include "tools/sync/chain_reports.hpp"
#include "tools/sync/machines/health.hpp"
#include "tools/sync/outbox/decisions.hpp"
#include "tools/sync/source.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

struct status {
  /// The entry that has caused a refusal or a conflict.
  struct stuck_entry {
    std::uint64_t number = 0;
    entry_status state = entry_status::refused;
    std::string reason, detail, target;
    json::value request, on_chain; ///< null if there is none
    std::string version;           ///< see entry_version
    row_key key{};                 ///< of the row whose values it expects
    std::uint64_t created_ms = 0;
  };
  /// A row of the chain that is rejected or referenced.
  struct stuck_row {
    row_key key;
    inbox_status state = inbox_status::rejected;
    std::string problem;
    bool can_be_overruled = false; ///< by a repair from this database
    std::string name{};            ///< for people
  };

  std::optional<std::uint64_t> height; ///< none if no table receives
  std::map<entry_status, std::uint64_t> outbox;
  std::map<inbox_status, std::uint64_t> inbox;
  std::uint64_t oldest_pending_ms = 0, split = 0, copies = 0;
  std::uint64_t skipped = 0; ///< see source::backlog
  /// Behind Kafka, only a comparison shows what the events lack. This is the oldest of the
  /// tables' last ones; 0 if one has had none.
  std::optional<std::uint64_t> compared_ms;
  /// Among the referenced rows of the inbox; see count_referenced_rows in inbox.sql.
  struct {
    std::uint64_t erased = 0, emptied = 0, beyond_retry = 0;
  } referenced;
  std::vector<stuck_entry> stuck;    ///< the first ones
  std::vector<stuck_row> stuck_rows; ///< the first ones
  /// The open orders to erase a row. `stuck_erasures` counts those that need a person or the
  /// application, and `erased_rows` has the first of these. `open_erasures` counts the others.
  std::uint64_t stuck_erasures = 0;
  std::vector<stuck_row> erased_rows;
  std::uint64_t open_erasures = 0, oldest_erasure_ms = 0;
  waiting_deletes local_deletes, chain_deletes;
  std::map<std::string, std::string> unverified;     ///< tables that may differ, and why
  std::map<std::string, std::string> schema_changes; ///< see plan
  std::vector<advised_text> failed_preconditions;
  statements remedies;          ///< they let rows arrive, and break no migration (R3.4)
  bool keeps_lost_rows = false; ///< see sync_state
  std::map<std::string, std::string> idle_writers; ///< of other organisations
  std::vector<expired_transaction> expired;
  std::uint64_t applied_in_part = 0;               ///< R2.7: transactions that have not expired
  bool is_loaded = true;                           ///< otherwise all tables are unverified
  std::vector<std::string> notes;                  ///< guarantees that it cannot give
  std::optional<std::uint64_t> retained_log_bytes; ///< none: the log is not read
  std::uint64_t oldest_waiting_ms = 0, oldest_inbox_ms = 0;
  std::uint64_t waiting_at_other_host = 0; ///< whose file of the state is not ours

  void add(const source::backlog& unsent) {
    outbox[entry_status::pending] += unsent.changes;
    oldest_pending_ms = std::max(oldest_pending_ms, unsent.oldest_ms);
    skipped += unsent.skipped;
  }

  std::uint64_t count(entry_status state) const {
    return outbox.contains(state) ? outbox.at(state) : 0;
  }
  std::uint64_t count(inbox_status state) const {
    return inbox.contains(state) ? inbox.at(state) : 0;
  }
  std::uint64_t pending() const {
    return count(entry_status::pending) + count(entry_status::loading);
  }
  std::uint64_t paused_deletes() const {
    return count(entry_status::paused) + count(inbox_status::paused)
           + count(inbox_status::referenced);
  }
  bool holds_local_changes() const {
    return count(entry_status::refused) + count(entry_status::conflict)
               + count(entry_status::paused)
           > 0;
  }
  /// Changes wait for a person.
  bool is_stuck() const {
    return holds_local_changes() || count(inbox_status::rejected) + paused_deletes() > 0;
  }
  /// All that waits, except for changes that only have not had their turn.
  std::vector<named_wait> waits() const;
};

/// `planned`: adds what only the catalog shows; it can be null. `with_finished`: also counts
/// finished entries and copies, which can be many.
result<status> read_status(local_database& local, const plan* planned, bool with_finished);

/// What the node says about the process. The lags in the result are still unknown. For a file
/// with Kafka or files, this can wait up to 20 seconds for a fresh report.
health_evidence observe_process(const settings& file, client::connection& node);

/// For how long the oldest change of `tables` after `height` has been on the chain; 0 if there
/// is none. Nothing if the node does not tell.
std::optional<std::uint64_t> receiving_lag_ms(chain_view& chain, const process_view& process,
                                              const std::set<std::string>& tables,
                                              std::uint64_t height);

/// For POST /v1/syncs/NAME, without entries. `head`: the height of the chain.
api::sync_report report_of(const status& now, process_state state, std::string_view problem,
                           std::uint64_t head);

} // namespace tallymesh::tally::sync
