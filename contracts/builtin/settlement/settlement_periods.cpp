// The actions of the contract `settlement` on periods: opening and closing, statements,
// disputes and payments. It also has the checks before a party leaves the mesh. The
// declarations are in settlement_book.hpp.
#include "contracts/builtin/settlement/settlement_book.hpp"

#include <algorithm>

namespace tallymesh::contracts::settlement {

static result<value_map, refusal> required(transaction& tx, std::string_view table,
                                           const value_list& key,
                                           std::string_view description) {
  TALLYMESH_TRY(auto row, tx.get(table, key));
  if (!row) return refuse(outcome::not_found, description);
  return std::move(*row);
}

static result<std::vector<value_map>, refusal> currencies(transaction& tx) {
  return tx.range("settlement.currencies", {}, max_currencies);
}

/// The statements stay encoded, because 1,152 parties can have 662,976 of them.
static result<std::vector<transaction::keyed_row>, refusal>
statements_of(transaction& tx, const std::string& period, const std::string& currency) {
  const auto& statements = *tx.rules().find_table("settlement.statements");
  TALLYMESH_TRY(auto prefix,
                transaction::encode_prefix(statements, statements.key, {period, currency}));
  TALLYMESH_CHECK(tx.charge(prices.walk));
  return tx.scan(statements, keys_with(std::move(prefix)), SIZE_MAX);
}

// --- open and close

/// The open period that was opened last; empty if there is none.
static result<std::string, refusal> latest_open(transaction& tx) {
  TALLYMESH_TRY(const auto open, tx.find("settlement.periods", periods_by_state, {"open"}, 1,
                                         /*descending=*/true));
  return open.empty() ? std::string() : text_in(open.front(), "period");
}

/// Makes `period` the default for settlements in `currency`.
static result<void, refusal> set_current(transaction& tx, const std::string& currency,
                                         const std::string& period) {
  value_map row = make_row({{"currency", currency}});
  put(row, "period", period.empty() ? value() : value(period));
  return tx.put("settlement.currencies", row);
}

result<void, refusal> open_period(transaction& tx, arguments params) {
  TALLYMESH_CHECK(require_right(tx, "periods"));
  const auto& period = text_in(params, "period");
  TALLYMESH_TRY(const auto existing, tx.get("settlement.periods", {period}));
  if (existing) return refuse(outcome::wrong_state, "period");
  TALLYMESH_CHECK(tx.put(
      "settlement.periods",
      make_row({{"period", period}, {"state", "open"}, {"opened_ms", tx.facts().time_ms}})));
  TALLYMESH_TRY(const auto all, currencies(tx));
  for (const auto& each : all)
    TALLYMESH_CHECK(set_current(tx, text_in(each, "currency"), period));
  return {};
}

/// Adds up the statements of the period for each party.
static result<void, refusal> enter_positions(transaction& tx, const std::string& period,
                                             const std::string& currency) {
  TALLYMESH_TRY(const auto rows, statements_of(tx, period, currency));
  std::map<std::string, money> nets;
  const auto change = [&](const std::string& party, money units) -> result<void, refusal> {
    TALLYMESH_TRY(const auto sum, add(nets[party], units, "amount"));
    nets[party] = sum;
    return {};
  };
  for (const auto& found : rows) {
    TALLYMESH_TRY(const auto statement, tx.decoded(*found.held.row));
    TALLYMESH_TRY(const auto b_gains,
                  add(units_in(statement, "a_owes"), -units_in(statement, "b_owes"), "amount"));
    TALLYMESH_CHECK(change(text_in(statement, "a"), -b_gains));
    TALLYMESH_CHECK(change(text_in(statement, "b"), b_gains));
  }
  for (const auto& [party, net] : nets) {
    TALLYMESH_CHECK(tx.put("settlement.positions", make_row({{"period", period},
                                                             {"currency", currency},
                                                             {"party", party},
                                                             {"net", amount(net)},
                                                             {"paid", amount(0)}})));
  }
  return {};
}

/// Each operation checks only its own changes; this checks all accounts.
static result<void, refusal> check_zero_sum(transaction& tx, const std::string& currency) {
  TALLYMESH_TRY(const auto rows,
                tx.range("settlement.accounts", {currency}, limits::max_members));
  __extension__ __int128 sum = 0;
  for (const auto& each : rows)
    sum += units_in(each, "balance");
  TALLYMESH_INVARIANT(sum == 0);
  return {};
}

static result<void, refusal> close_for(transaction& tx, const std::string& period,
                                       const value_map& currency_row, const std::string& next) {
  const auto& currency = text_in(currency_row, "currency");
  TALLYMESH_CHECK(check_zero_sum(tx, currency));
  TALLYMESH_CHECK(enter_positions(tx, period, currency));
  TALLYMESH_CHECK(renew_payments(tx, period, currency));
  // If this period was the default for new entries, `next` takes its place.
  if (text_in(currency_row, "period") != period) return {};
  return set_current(tx, currency, next);
}

result<void, refusal> close_period(transaction& tx, arguments params) {
  TALLYMESH_CHECK(require_right(tx, "periods"));
  const auto& period = text_in(params, "period");
  TALLYMESH_TRY(const auto row, required(tx, "settlement.periods", {period}, "period"));
  if (text_in(row, "state") == "closed") return refuse(outcome::period_closed, period);
  TALLYMESH_CHECK(tx.put(
      "settlement.periods",
      make_row({{"period", period}, {"state", "closed"}, {"closed_ms", tx.facts().time_ms}})));
  TALLYMESH_CHECK(tx.allow_long_work());
  // With many parties, the statements need more than the gas of an operation.
  const transaction::separate_gas budget(tx, tx.gas_of_activation());
  TALLYMESH_TRY(const auto next, latest_open(tx));
  TALLYMESH_TRY(const auto all, currencies(tx));
  for (const auto& each : all)
    TALLYMESH_CHECK(close_for(tx, period, each, next));
  return {};
}

// --- statements

bool is_agreed(const value_map& statement) {
  return text_in(statement, "a_says") == "confirmed"
         && text_in(statement, "b_says") == "confirmed";
}

result<void, refusal> confirm(transaction& tx, arguments params) {
  TALLYMESH_CHECK(require_right(tx, "statements"));
  const std::string author_party(tx.facts().author.party);
  const auto& other = text_in(params, "with");
  TALLYMESH_TRY(const auto currency, read_currency(tx, text_in(params, "currency")));
  const auto& period = text_in(params, "period");
  TALLYMESH_TRY(const auto period_row, required(tx, "settlement.periods", {period}, "period"));
  if (text_in(period_row, "state") != "closed") return refuse(outcome::wrong_state, "period");
  const value_list key{period, currency.name, std::min(author_party, other),
                       std::max(author_party, other)};
  TALLYMESH_TRY(const auto row, required(tx, "settlement.statements", key, "statement"));
  if (number_in(row, "disputed") > 0) return refuse(outcome::wrong_state, "disputed");
  // The statement may have changed since the party read it.
  if (number_in(params, "revision") != number_in(row, "revision"))
    return refuse(outcome::wrong_state, "revision");
  return tx.put("settlement.statements",
                make_row({{"period", period},
                          {"currency", currency.name},
                          {"a", key[2]},
                          {"b", key[3]},
                          {author_party < other ? "a_says" : "b_says", "confirmed"}}));
}

// --- disputes

/// The entry that the arguments name.
static result<value_map, refusal> entry_of(transaction& tx, arguments params) {
  TALLYMESH_TRY(const auto currency, read_currency(tx, text_in(params, "currency")));
  return required(tx, "settlement.entries",
                  {currency.name, text_in(params, "payer"), number_in(params, "number")},
                  "entry");
}

static result<void, refusal> set_state(transaction& tx, const value_map& entry,
                                       std::string_view state, value disputed_by = {},
                                       value reason = {}) {
  auto row = make_row({{"currency", text_in(entry, "currency")},
                       {"payer", text_in(entry, "payer")},
                       {"number", number_in(entry, "number")},
                       {"state", std::string(state)},
                       {"disputed_by", std::move(disputed_by)},
                       {"reason", std::move(reason)}});
  // An entry that is settled again has no dispute. `make_row` omits nulls, and `tx.put` merges.
  if (state == "settled") {
    put(row, "disputed_by", value());
    put(row, "reason", value());
  }
  return tx.put("settlement.entries", row);
}

/// Allows changes of the row that the entry settled, if there is one.
static result<void, refusal> open_row(transaction& tx, const value_map& entry) {
  const auto* record = find(entry, "record");
  if (record == nullptr) return {};
  return tx.put("settlement.closed_rows", make_row({{"record", *record}, {"state", "open"}}));
}

/// Forbids changes of the row again. Refuses if it was written meanwhile, even if it has its
/// old values again: otherwise an account could test guesses of a hidden field.
static result<void, refusal> close_row(transaction& tx, const value_map& entry) {
  const auto* record = find(entry, "record");
  if (record == nullptr) return {};
  TALLYMESH_TRY(const auto row, required(tx, "settlement.closed_rows", {*record}, "row"));
  if (text_in(row, "state") != "open") return refuse(outcome::wrong_state, "row");
  return tx.put("settlement.closed_rows", make_row({{"record", *record}, {"state", "closed"}}));
}

static statement_change change_by(const value_map& entry) {
  return {text_in(entry, "period"), text_in(entry, "currency"), text_in(entry, "payer"),
          text_in(entry, "payee")};
}

result<void, refusal> dispute(transaction& tx, arguments params) {
  TALLYMESH_CHECK(require_right(tx, "statements"));
  TALLYMESH_TRY(const auto entry, entry_of(tx, params));
  const std::string author_party(tx.facts().author.party);
  if (author_party != text_in(entry, "payer") && author_party != text_in(entry, "payee"))
    return refuse(outcome::forbidden, "entry");
  if (text_in(entry, "state") != "settled" || text_in(entry, "kind") == "payment")
    return refuse(outcome::wrong_state, "entry");
  auto change = change_by(entry);
  for (const auto& party : {change.payer, change.payee})
    if (!stays_member(tx.rules().mesh(), party)) return refuse(outcome::not_found, party);
  TALLYMESH_TRY(const auto statement,
                required(tx, "settlement.statements",
                         {change.period, change.currency, std::min(change.payer, change.payee),
                          std::max(change.payer, change.payee)},
                         "statement"));
  if (is_agreed(statement)) return refuse(outcome::period_closed, change.period);
  change.units = -units_in(entry, "amount");
  change.entries = -1;
  change.disputed = 1;
  change.disputed_by = author_party;
  TALLYMESH_CHECK(set_state(tx, entry, "disputed", author_party, text_in(params, "reason")));
  TALLYMESH_CHECK(open_row(tx, entry));
  return change_statement(tx, change);
}

/// The disputed entry, if the author may end the dispute: as the party in field `party`, or as
/// an arbiter named by the rule "disputes".
static result<value_map, refusal> disputed_entry(transaction& tx, arguments params,
                                                 std::string_view party) {
  TALLYMESH_TRY(auto entry, entry_of(tx, params));
  const bool is_named_party = text_in(entry, party) == tx.facts().author.party;
  TALLYMESH_CHECK(is_named_party ? require_right(tx, "statements")
                                 : require_right(tx, "disputes"));
  if (text_in(entry, "state") != "disputed") return refuse(outcome::wrong_state, "entry");
  return entry;
}

result<void, refusal> withdraw(transaction& tx, arguments params) {
  TALLYMESH_TRY(const auto entry, disputed_entry(tx, params, "disputed_by"));
  auto change = change_by(entry);
  change.units = units_in(entry, "amount");
  change.entries = 1;
  change.disputed = -1;
  TALLYMESH_CHECK(set_state(tx, entry, "settled"));
  TALLYMESH_CHECK(close_row(tx, entry));
  return change_statement(tx, change);
}

result<void, refusal> cancel(transaction& tx, arguments params) {
  // Only the payee can give up its claim.
  TALLYMESH_TRY(const auto entry, disputed_entry(tx, params, "payee"));
  auto change = change_by(entry);
  // The dispute has taken the entry out of the statement, but not out of the balances.
  change.disputed = -1;
  TALLYMESH_TRY(const auto currency, read_currency(tx, change.currency));
  postings books(tx, currency);
  books.allow_former_parties();
  TALLYMESH_CHECK(books.move(change.payee, change.payer, units_in(entry, "amount")));
  TALLYMESH_CHECK(books.commit());
  TALLYMESH_CHECK(set_state(tx, entry, "cancelled"));
  if (const auto* record = find(entry, "record"))
    TALLYMESH_CHECK(tx.remove("settlement.closed_rows", {*record}));
  return change_statement(tx, change);
}

// --- payments

static result<void, refusal> add_paid(transaction& tx, const std::string& period,
                                      const std::string& currency, const std::string& party,
                                      money units) {
  TALLYMESH_TRY(const auto row,
                required(tx, "settlement.positions", {period, currency, party}, "position"));
  TALLYMESH_TRY(const auto paid_so_far, add(units_in(row, "paid"), units, "amount"));
  return tx.put("settlement.positions", make_row({{"period", period},
                                                  {"currency", currency},
                                                  {"party", party},
                                                  {"paid", amount(paid_so_far)}}));
}

/// A payment is entered in the opposite direction: it reduces what the payer owes.
static result<void, refusal> enter_payment(transaction& tx, const currency& currency,
                                           arguments params, const std::string& payer,
                                           const std::string& payee) {
  const auto units = units_in(params, "amount");
  postings books(tx, currency);
  books.allow_former_parties();
  TALLYMESH_CHECK(books.move(payee, payer, units));
  TALLYMESH_TRY(const auto number, books.next_number(payee));
  TALLYMESH_CHECK(books.commit());
  return tx.put("settlement.entries", make_row({{"currency", currency.name},
                                                {"payer", payee},
                                                {"number", number},
                                                {"payee", payer},
                                                {"amount", amount(units)},
                                                {"period", text_in(params, "period")},
                                                {"kind", "payment"},
                                                {"state", "settled"},
                                                {"author", full_name(tx.facts().author)},
                                                {"height", std::int64_t(tx.facts().height)},
                                                {"time_ms", tx.facts().time_ms}}));
}

result<void, refusal> paid(transaction& tx, arguments params) {
  TALLYMESH_CHECK(require_right(tx, "statements"));
  TALLYMESH_TRY(const auto currency, read_currency(tx, text_in(params, "currency")));
  const auto units = units_in(params, "amount");
  TALLYMESH_CHECK(check_amount(currency, units));
  const auto &period = text_in(params, "period"), &payer = text_in(params, "from");
  // Only the payee can say that the money has arrived, so the author's party is `to`.
  const std::string author_party(tx.facts().author.party);
  TALLYMESH_TRY(const auto row,
                required(tx, "settlement.payments",
                         {period, currency.name, payer, author_party}, "payment"));
  const auto due = units_in(row, "due");
  if (units > due) return refuse(outcome::out_of_range, "amount");
  TALLYMESH_TRY(const auto paid_so_far, add(units_in(row, "paid"), units, "amount"));
  TALLYMESH_CHECK(tx.put("settlement.payments", make_row({{"period", period},
                                                          {"currency", currency.name},
                                                          {"from", payer},
                                                          {"to", author_party},
                                                          {"due", amount(due - units)},
                                                          {"paid", amount(paid_so_far)}})));
  TALLYMESH_CHECK(add_paid(tx, period, currency.name, payer, units));
  TALLYMESH_CHECK(add_paid(tx, period, currency.name, author_party, -units));
  return enter_payment(tx, currency, params, payer, author_party);
}

// --- removing a party

static refusal unsettled() { return refuse(outcome::refused_by_contract, "unsettled_money"); }

/// A balance of zero is not enough: debts and claims of different periods are paid separately.
static result<void, refusal> check_settled(transaction& tx, const std::string& party,
                                           const std::string& currency) {
  TALLYMESH_TRY(const auto party_account, tx.get("settlement.accounts", {currency, party}));
  if (!party_account) return {};
  if (units_in(*party_account, "balance") != 0) return unsettled();
  TALLYMESH_TRY(const auto periods, tx.range("settlement.periods", {}, SIZE_MAX));
  for (const auto& each : periods) {
    const auto& period = text_in(each, "period");
    const bool is_open = text_in(each, "state") == "open";
    TALLYMESH_TRY(const auto position,
                  tx.get("settlement.positions", {period, currency, party}));
    if (position && units_in(*position, "net") != -units_in(*position, "paid"))
      return unsettled();
    // A party without a position in a closed period has no statement in it. Any statement of an
    // open period is unsettled, and so is one with a disputed entry.
    if (!position && !is_open) continue;
    for (const auto& other : tx.rules().mesh().parties) {
      TALLYMESH_TRY(const auto statement, tx.get("settlement.statements",
                                                 {period, currency, std::min(party, other.name),
                                                  std::max(party, other.name)}));
      if (statement && (is_open || number_in(*statement, "disputed") > 0)) return unsettled();
    }
  }
  return {};
}

/// Whether a party that stays in `mesh` has an account that may change settlement.rules.
static result<bool, refusal> can_set_rules(transaction& tx, const mesh_facts& mesh) {
  TALLYMESH_TRY(const auto rule, tx.get("settlement.rules", {"rules"}));
  // Without a rule, level 1 may set the rules, or everybody if that tier is empty.
  if (!rule) return true;
  return have_accounts(tx, mesh, text_in(*rule, "may"), &mesh_facts::party::stays_member);
}

result<void, refusal> check_change(transaction& tx, std::span<const std::string> leaving,
                                   const mesh_facts& after) {
  TALLYMESH_TRY(const auto all, currencies(tx));
  for (const auto& party : leaving)
    for (const auto& each : all)
      TALLYMESH_CHECK(check_settled(tx, party, text_in(each, "currency")));
  TALLYMESH_TRY(const auto could, can_set_rules(tx, tx.rules().mesh()));
  TALLYMESH_TRY(const auto can, can_set_rules(tx, after));
  if (could && !can) return refuse(outcome::refused_by_contract, "settlement_rules");
  return {};
}

} // namespace tallymesh::contracts::settlement
