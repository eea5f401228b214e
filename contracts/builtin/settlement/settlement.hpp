// The built-in contract `settlement`: double-entry accounts between parties, periods,
// statements and payments. settlement.lua declares its tables, CONTRACTS.md explains them. The
// accounts of a currency always add up to zero; a violation ends the process. Pure; one thread.
//
// Each entry changes two balances at once. Unless it is a payment, it also changes the
// statement between the two parties for its period. Closing a period adds up the statements to
// one position for each party, and nets these into payments.
//
// An entry is `settled` until one of its parties disputes it. A `disputed` entry leaves its
// statement, but stays in the balances. It is then settled again (the dispute is withdrawn),
// `replaced` by a correction, or `cancelled`. A payment cannot be disputed, nor can an entry
// whose statement both parties have confirmed.
//
// An entry can settle a row, such as an order. Without a lock, its amount could be changed
// after it was paid, or it could be paid twice. So the table closed_rows locks it: `closed`
// while the entry stands, `open` while that is disputed, and `changed` once the row was written
// since.
#pragma once

#include "contracts/execution/transaction.hpp"

namespace tallymesh::contracts::settlement {

/// Decimals of all stored amounts. A currency can allow fewer.
constexpr std::uint8_t amount_scale = 4;

/// After it, party `from` owes `amount` more, and party `to` is owed `amount` more.
struct transfer {
  std::string from, to;
  decimal amount;
  std::string currency; ///< empty: the mesh's first
  std::string period;   ///< empty: the open period that was opened last
  std::string reference;
  std::string table; ///< "contract.table" of the row that this settles; empty: none
  value_list key;    ///< of that row, which cannot change until someone disputes the entry
};

/// Reads the argument of ctx.settle: {from, to, amount} and optionally currency, reference,
/// period, and table with key. Refusals: malformed_arguments, wrong_type.
result<transfer, refusal> transfer_from(const value_map& params,
                                        std::string_view calling_contract);

/// Makes an entry. The caller checks whether `from` agreed. A row can be settled only by its
/// own contract (facts().caller) or by someone who may store it. Changes nothing if it refuses.
/// Refusals: limit_exceeded, settled, period_closed, not_found (party, currency, period or
/// row), out_of_range, forbidden.
result<void, refusal> settle(transaction& tx, const transfer& transfer);

/// Implements ctx.settle.
result<void, refusal> settle_for(transaction& tx, std::string_view calling_contract,
                                 const value_map& fields);

/// Refuses (settled) changes of a row that was settled. If its entry is disputed, allows the
/// change and records it, so that the dispute cannot be withdrawn any more.
result<void, refusal> guard(transaction& tx, const table& where, const bytes& row_key);

using row_list = std::vector<std::pair<const table*, bytes>>; ///< with the encoded key
/// S42.4: the rows of the books that retire with this row. None if it must stay, because the
/// statement that has its entry is not confirmed by both parties yet.
result<std::optional<row_list>, refusal> rows_to_retire(transaction& tx, const table& where,
                                                        const bytes& row_key);

/// A new version must keep tables with `settles = true`, their flag and their key, since a
/// settled row is identified by table name and encoded key. Errors: bad_config.
result<void> check_upgrade(const contracts::contract& now,
                           const contracts::contract& candidate);

/// Whether the table is one of the books: balances, entries, statements, positions or payments.
/// Level 1 and those in the rule "books" read all their rows, and each party those that name
/// it.
bool is_book(const table& declared);
/// Whether a row of the books has this party in one of its fields, such as payer or payee.
bool names_party(const value_map& row, std::string_view party);

builtin contract();

} // namespace tallymesh::contracts::settlement
