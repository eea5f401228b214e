// Puts a version of a contract in force inside a transaction, and converts the existing rows of
// its tables; or begins to do this in steps. CONTRACTS.md explains both. Pure; one thread.
//
// A new version may narrow a type, add an index or migrate rows, and no row may break the
// version in force. If rows were checked in one operation and the version switched in a later
// one, a bad row could arrive in between. So both happen in the same transaction, or else each
// write in between must fit both versions.
//
// There are three outcomes:
// - The version is in force, and all rows and indexes follow it.
// - It is refused, and nothing has changed.
// - The old version stays, with a change in steps (change_steps.hpp). That is for rows that
//   need too much gas for one operation and, if the caller wants it, for rows that do not fit.
//   A version whose own `migrate` must run never gets here: it is activated at once or refused.
#pragma once

#include "contracts/execution/transaction.hpp"
#include "contracts/model/table_change.hpp"

namespace tallymesh::contracts {

/// Why a version cannot be in force.
enum class activation_fault : std::uint8_t {
  not_parsed,         ///< the source is not a valid contract
  other_contract,     ///< it declares another name or version than the proposal
  built_in,           ///< a built-in contract has this name
  cannot_run,         ///< its code does not compile
  closed_rows,        ///< it would unprotect settled, retired or anonymised rows
  contradicts_others, ///< it refers to a table, node or account that does not exist
  table_has_rows,     ///< it drops `table`, which has rows such as `row`
  row_does_not_fit,   ///< `row` of `table` breaks the new declaration; `cause`
  key_would_change,   ///< the key of `row` in `table` would change
  too_much_work,      ///< `table` has too many rows for a version with `migrate`
  migration_failed,   ///< `cause`
  encryption_changed, ///< it encrypts, decrypts or narrows a field or a parameter
  needs_two_versions, ///< it has `migrate`, and adds `unique` or a reference to a table
};
std::string_view to_string(activation_fault why);

/// The codes and names are stored in the tables, and are the same on every node. `text` and the
/// row are only for people who may read it.
struct activation_refusal {
  activation_fault why{};
  std::string table;         ///< "orders.orders"
  std::string row;           ///< its key, "2026,17"
  std::string cause, detail; ///< as in a receipt: "out_of_range", "amount"
  std::string text;
  std::optional<bytes> row_key = {}; ///< encoded
};
/// Why a row, as it is stored under this key, prevents the new version.
activation_refusal invalid_row_refusal(const table_plan& plan, const bytes& key, bytes_view row,
                                       const refusal& cause);

/// What a proposal says about its source. The rights of proposer and voters depend on the name.
struct proposed_version {
  std::string contract;
  std::int64_t version = 0;
};
/// Says how the source differs from the proposal; nothing if it does not.
std::optional<std::string> mismatch(const proposed_version& proposed, const contract& declared);

/// Whether activating this version runs the `migrate` of the contract. It does so only the
/// first time, not when a rollback restores the version. Refusal: out_of_gas.
result<bool, refusal> runs_migrate(transaction& tx, const contract& version);

/// What a row that does not fit means for a version without `migrate`.
enum class on_invalid_row : std::uint8_t { refuse, begin_steps };

/// Activates the version for all following actions. The migration runs on behalf of `proposer`.
/// If the rows need more than at_once_gas, the old version stays in force instead, with a
/// `change` in the phase building (change_steps.hpp). It must not have one yet.
///
/// Returns nothing, or why the version was refused; then nothing has changed. The work has a
/// gas budget of its own. Refusal: block_full.
result<std::optional<activation_refusal>, refusal>
activate(transaction& tx, std::string_view source, const actor& proposer,
         const std::optional<proposed_version>& proposed = {},
         on_invalid_row then = on_invalid_row::refuse);

} // namespace tallymesh::contracts
