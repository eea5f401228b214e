// Bookkeeping of the contract `settlement`: currencies, accounts, statements and payments. Only
// `postings` changes balances. Used by settlement*.cpp inside a transaction; one thread.
#pragma once

#include "contracts/builtin/settlement/settlement.hpp"
#include "contracts/execution/members.hpp"

#include <boost/container/static_vector.hpp>

namespace tallymesh::contracts::settlement {

/// An amount in units of 10^-amount_scale.
using money = std::int64_t;
inline decimal exact(money units) { return {units, amount_scale}; }
inline value amount(money units) { return exact(units); }
/// Refusal: out_of_range, with `field` as detail.
result<money, refusal> add(money a, money b, std::string_view field);

struct currency {
  std::string name;
  std::int64_t decimals = 0;
  money limit = 0;    ///< how much a party may owe, unless its account has a limit
  std::string period; ///< default for new entries; empty: no period is open
};
/// An empty name means the mesh's first currency. Refusal: not_found.
result<currency, refusal> read_currency(transaction& tx, const std::string& name);
/// The amount must be positive and exact in the currency's decimals. Refusal: out_of_range.
result<void, refusal> check_amount(const currency& currency, money units);

/// Changes to accounts in one currency, written together by `commit`. A correction first
/// reverses the old entry and then makes the new one. Checked one by one, the first move could
/// exceed a limit that both together keep.
class postings {
public:
  postings(transaction& tx, const currency& currency) : tx_(tx), in_(currency) {}

  /// Lets a party take part that was removed by force. Only for payments and cancellations,
  /// which resolve its old debts and claims.
  void allow_former_parties() { allows_former_ = true; }
  /// Moves `units` from one balance to another. Refusals: not_found (party), out_of_range.
  result<void, refusal> move(const std::string& from, const std::string& to, money units);
  /// Numbers the next entry that `party` pays.
  result<std::int64_t, refusal> next_number(const std::string& party);
  /// Checks that the balances still add up to zero and that no party exceeds its limit by this,
  /// then writes. Called once, at the end. Refusal: limit_exceeded, with the party.
  result<void, refusal> commit();

private:
  struct account {
    std::string party;
    money balance = 0, limit = 0;
    std::int64_t entries = 0;
    money balance_before = 0;
    std::optional<transaction::opened_row> row; ///< none after `commit`
  };
  result<account*, refusal> at(const std::string& party);

  transaction& tx_;
  const currency& in_;
  bool allows_former_ = false;
  /// An entry that replaces another involves up to four parties.
  boost::container::static_vector<account, 4> accounts_;
};

/// How an entry changes the statement between its payer and payee.
struct statement_change {
  std::string period, currency, payer, payee;
  money units = 0;
  std::int64_t entries = 0, disputed = 0;
  std::string disputed_by;     ///< a party; empty: both sides must confirm again
  bool in_open_period = false; ///< false: unknown
};
/// Updates the statement and, in a closed period, positions and payments. Refusals:
/// out_of_range, period_closed (both parties have confirmed the statement).
result<void, refusal> change_statement(transaction& tx, const statement_change& change);
/// Once both parties have confirmed a statement, it cannot change any more.
bool is_agreed(const value_map& statement);

/// Nets the open positions of a period and writes the payments that are due.
result<void, refusal> renew_payments(transaction& tx, const std::string& period,
                                     const std::string& currency);

/// Whether settlement.rules, or the default, lets the author do this. A contract that the
/// author calls never has this right. Refusal: forbidden.
result<void, refusal> require_right(transaction& tx, std::string_view rule);

constexpr std::size_t max_currencies = 64;
/// The index of settlement.periods over state and opened_ms.
constexpr std::uint8_t periods_by_state = 0;

// settlement_periods.cpp
using arguments = const value_map&;
result<void, refusal> open_period(transaction& tx, arguments params);
result<void, refusal> close_period(transaction& tx, arguments params);
result<void, refusal> confirm(transaction& tx, arguments arguments);
result<void, refusal> dispute(transaction& tx, arguments params);
result<void, refusal> withdraw(transaction& tx, arguments arguments);
result<void, refusal> cancel(transaction& tx, arguments params);
result<void, refusal> paid(transaction& tx, arguments params);

/// S20.4. Refusals: refused_by_contract with unsettled_money or settlement_rules.
result<void, refusal> check_change(transaction& tx, std::span<const std::string> leaving,
                                   const mesh_facts& after);

} // namespace tallymesh::contracts::settlement
