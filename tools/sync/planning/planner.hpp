// Compares the file, the contracts, the catalog and the stored state, and says what is to be
// done. `survey` reads its input. Pure; any thread.
//
// There is no script of migrations for the set-up. The file, the contracts and the schema
// change independently, and a crash can end a set-up halfway. So each plan starts from what is
// there now, and has only the missing steps.
//
// The order of the steps matters. Triggers are created before the initial load reads the rows,
// because a change in between would be in neither. A problem of one table blocks that table and
// the transactions that touch it, while the others go on (R2.9). The first set-up is the
// exception: it begins only when there is no problem at all.
#pragma once

#include "tools/sync/planning/plan.hpp"

namespace tallymesh::tally::sync {

struct catalog_snapshot {
  session_rights rights{};
  std::vector<foreign_key> foreign_keys{};
  /// By name, also if they do not exist: those that send, or have until now.
  std::map<std::string, local_table> application_tables{};
  /// The same for mirrors, and before the set-up for `service_tables`.
  std::map<std::string, local_table> own_tables{};
  std::vector<std::string> table_names{}; ///< of all tables; only if a contract is adopted
  log_catalog log{};                      ///< only if the file reads the log
};

struct chain_snapshot {
  client::session self{};
  std::uint64_t height = 0;
  std::map<std::string, contract_ptr> contracts{}; ///< by name: those of the file that exist

  /// `target`: "contract" or "contract.table". Each is null if there is none.
  contract_ptr contract_of(const std::string& target) const;
  const contracts::table* table(const std::string& target) const;
};

struct plan_input {
  catalog_snapshot catalog{};
  chain_snapshot chain{};
  sync_state state{}; ///< before the set-up, only with a new instance
  /// By local table, the rules of its `map`, or why that cannot be read.
  std::map<std::string, result<std::vector<configs::field_rule>>> mappings{};
  std::uint64_t now_ms = 0;
  std::string new_secret{};
};

/// Errors: bad_config, if the database belongs to another mesh, or a name of ours is taken.
result<plan> make_plan(const settings& file, const dialect& sql, const plan_input& input);

/// Removes the triggers and the tables of the synchronisation itself, and names what stays.
/// Empty before the set-up. `catalog`: with all tables of the state.
std::vector<set_up_step> plan_removal(const settings& file, const dialect& sql,
                                      const sync_state& state, const catalog_snapshot& catalog,
                                      bool with_mirrors);

/// The same for the slot and the publications.
std::vector<set_up_step> plan_log_removal(const dialect& sql, const sync_state& state,
                                          const log_catalog& log);

/// Also the name of its position on the chain. Those of its publications begin with it.
std::string slot_name(const std::string& instance);
/// What the server lacks, with the remedy. Nothing if its log can be read.
std::optional<advised_text> why_log_is_unusable(const log_catalog& log, bool is_set_up);

/// Changes with everything of the account that decides its rights.
std::string account_identity(const client::session& self);

/// R9.1: makes those of `tables` read-only that ask for it, and all others writable.
std::vector<set_up_step> plan_write_guards(const dialect& sql, const catalog_snapshot& catalog,
                                           std::span<const table_settings> tables);

} // namespace tallymesh::tally::sync
