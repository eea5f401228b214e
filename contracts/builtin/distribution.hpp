// The built-in contract `distribution`: sends rows to parties or accounts, and tracks whether
// they arrived. distribution.lua declares its tables, CONTRACTS.md explains them. Pure; one
// thread.
//
// Each party has an inbox, whose deliveries are numbered in ascending order. A delivery has the
// key of a row, but none of its other values. It is stored as `open` until an account takes it
// (`handed_over`), or a later delivery of the same row replaces it (`superseded`). Both are
// final.
//
// The party's node confirms with one number that it has all deliveries up to there. So the
// states "pending" and "applied" are not stored, but computed by `state_of`.
#pragma once

#include "contracts/execution/transaction.hpp"

namespace tallymesh::contracts::distribution {

struct request {
  std::string table; ///< "contract.table"
  value_list key;
  /// Tiers ("level3"), parties ("hq") and accounts ("clerk@hq"); at most 64. A party that is
  /// named like a tier is "@service".
  std::vector<std::string> recipients;
  std::int64_t deadline_ms = 0; ///< since 1970; 0: none
};

/// Reads the arguments of ctx.distribute(table, key, to) and of the native action. `to` has one
/// or more of tier, party and account, each a text or a list of texts, and optionally
/// `deadline_ms`, or `within_s` from the block's time. Refusals: malformed_arguments,
/// wrong_type, not_found, out_of_range.
result<request, refusal> request_from(std::string_view contract_name, std::string_view table,
                                      const value_list& key, const value_map& to,
                                      std::int64_t block_time_ms);

/// Adds a delivery to each recipient's inbox. It supersedes an open delivery of the same row.
/// The caller checks rights. Changes nothing if it refuses. Refusals: not_found (row, party or
/// account), unknown_table.
result<void, refusal> distribute(transaction& tx, const request& request);

/// Implements ctx.distribute.
result<void, refusal> distribute_for(transaction& tx, const table& table, const value_list& key,
                                     const value_map& to);
/// The native action, with arguments {key: list, table: text, to: map}. Refusals:
/// malformed_arguments, unknown_table, forbidden, and those above.
result<void, refusal> distribute_by_operation(transaction& tx,
                                              const contracts::contract& contract,
                                              const value_map& arguments);

/// A recovery can lose blocks whose deliveries subscribers have seen. If their numbers were
/// used again, a subscriber would skip the new deliveries. So each inbox continues at the time
/// of the recovery in microseconds, and at least a million above its last number.
result<void, refusal> skip_numbers(transaction& tx, std::int64_t recovered_ms);

/// Neither handed over nor superseded.
bool is_open(const value_map& delivery);
/// The state that users see. An open delivery is "applied" if its number is at most `applied`
/// of its inbox, and otherwise "pending".
std::string state_of(std::string stored, std::int64_t number, std::int64_t applied);
/// Whether the account may fetch this delivery. It must be addressed to the account or its
/// party, and the account must have the right to read the row. `table` is the table of that
/// row, or null if it no longer exists.
bool may_take(const table* table, const value_map& delivery, const actor& actor);

inline constexpr const char* deliveries_table = "distribution.deliveries";
inline constexpr const char* inboxes_table = "distribution.inboxes";

/// Deliveries that one operation can hand over, inboxes that it can confirm, or one page can
/// contain.
constexpr std::int64_t max_at_once = 1000;

builtin contract();

} // namespace tallymesh::contracts::distribution
