// The deadline of transactions that come in several operations. Receivers hold the parts of
// such a transaction, and all that builds on them, until it ends. A writer that has failed, or
// a malicious one, must not hold them up for ever, so the chain ends it in the writer's place.
// The tables and actions are those of `distribution`. Pure; one thread.
//
// A transaction has a row from its first part until its author, or an administrator, ends it.
// The row is `open` while a deadline runs, and `expired` after it. A further part opens it
// again with a new deadline. Each end, also by expiry, is a change of the table
// `transaction_ends`, which the receivers see in order with the parts.
#pragma once

#include "contracts/execution/transaction.hpp"

namespace tallymesh::contracts::open_transactions {

constexpr std::string_view table_name = "distribution.open_transactions";
constexpr std::uint8_t by_deadline = 0; ///< the index over state, deadline_ms

/// Call it after the steps of each transaction, with the arguments of its operation. If these
/// have "part_of", the deadline of that id begins, unless it is running. Refusal:
/// refused_by_contract, if the author has too many that it has not ended.
result<void, refusal> note_part(transaction& tx, const encoded_map& arguments);

// The actions end_transaction, expire_transaction and set_transaction_deadline.
result<void, refusal> end(transaction& tx, const value_map& arguments);
result<void, refusal> expire(transaction& tx, const value_map& arguments);
result<void, refusal> set_deadline(transaction& tx, const value_map& arguments);

} // namespace tallymesh::contracts::open_transactions
