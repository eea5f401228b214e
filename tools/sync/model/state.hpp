// All that a database remembers about its synchronisation, and how it is stored in tally_state,
// tally_tables and tally_columns. Pure; any thread.
#pragma once

#include "tools/sync/dialects/dialect.hpp"
#include "tools/sync/machines/delete_limiter.hpp"
#include "tools/sync/model/table_state.hpp"

namespace tallymesh::tally::sync {

struct sync_state {
  std::string chain{};      ///< the mesh; empty before the set-up
  std::string instance{};   ///< six digits in each operation id
  std::uint64_t format = 0; ///< of our tables

  std::optional<database_identity> identity{}; ///< where it has last run (R5.4)
  bool is_copy = false;                        ///< it has been seen beside its original
  bool was_registered = false; ///< it has started as a copy in the register of the chain

  bool has_read_log = false;
  std::string topic_schemas{}; ///< see kafka::topic_catalog::to_text
  std::string applier_mark{};  ///< a secret (L9)
  /// L3: positions on the chain at which the log was found to be another one, and at which a
  /// person has promoted it.
  std::string diverged_at{}, promoted_at{};

  std::uint64_t recoveries = 0; ///< those of the mesh that were dealt with
  /// R4.5: mirrors and history can have rows of blocks that a recovery has lost, so they get
  /// only erasures until a person decides.
  bool keeps_lost_rows = false;
  bool has_found_lost_rows = false; ///< until then, they are only suspected
  std::uint64_t erased_through = 0; ///< tally_erasures has had the orders up to this height
  delete_limiter sender_deletes{};

  std::string loaded_for{};                    ///< plan::load_version
  std::string history_for{};                   ///< the same of the tables in tally_history
  std::string position{};                      ///< the id of the last event that is applied
  std::uint64_t height = 0;                    ///< of the mirrors
  std::optional<std::uint64_t> local_height{}; ///< of the others; it can be lower after a load

  delete_limiter deletes_applied{};
  std::map<std::string, table_state> tables{}; ///< by the name in the file

  bool is_set_up() const { return !chain.empty(); }
  /// The initial state if nothing is known about it.
  const table_state& table(const std::string& name) const;
  std::vector<std::string> tables_with(table_role role) const;
};

/// The rows of tally_state, named like the members above. Two are stored under other names:
/// `height` as "mirror_height", and `claimed_height` as "height", because that is the one that
/// the readers of mirrors query.
enum class state_key {
  chain,
  instance,
  format,
  identity_name,
  identity_lineage,
  identity_location,
  is_copy,
  was_registered,
  has_read_log,
  held_digest, ///< this one and the next three: only for held_store
  suspected_ms,
  staged_digest,
  held_number,
  applier_mark,
  diverged_at,
  promoted_at,
  recoveries,
  keeps_lost_rows,
  erased_through,
  loaded_for,
  history_for,
  position,
  height,
  claimed_height, ///< only for the readers of mirrors; see claim_mirror_height
  local_height,
  deletes_applied,
  topic_schemas,
  sender_deletes,
  last_decision, ///< only for the sender; see note_decision
};
constexpr auto names_of(state_key) {
  return std::array{"chain",          "instance",         "format",
                    "identity_name",  "identity_lineage", "identity_location",
                    "is_copy",        "was_registered",   "has_read_log",
                    "held_digest",    "suspected_ms",     "staged_digest",
                    "held_number",    "applier_mark",     "diverged_at",
                    "promoted_at",    "recoveries",       "keeps_lost_rows",
                    "erased_through", "loaded_for",       "history_for",
                    "position",       "mirror_height",    "height",
                    "local_height",   "deletes_applied",  "topic_schemas",
                    "sender_deletes", "last_decision"};
}
/// Values to store. An empty text removes the row.
using state_values = std::map<state_key, std::string>;

/// From the rows of tally_state; without `tables`.
sync_state state_in(const std::vector<text_row>& rows);
/// From the rows of tally_tables and tally_columns.
std::map<std::string, table_state> table_states_in(const std::vector<text_row>& tables,
                                                   const std::vector<text_row>& columns);

statements store_state(const dialect& sql, const state_values& values);
/// Writes only what has changed, so that it keeps what other sessions change meanwhile.
statements store_table_state(const dialect& sql, const std::string& table,
                             const table_state& before, const table_state& after);

} // namespace tallymesh::tally::sync
