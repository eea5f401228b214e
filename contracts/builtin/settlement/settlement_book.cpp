#include "contracts/builtin/settlement/settlement_book.hpp"

#include "contracts/builtin/settlement/netting.hpp"

#include <algorithm>

namespace tallymesh::contracts::settlement {

result<money, refusal> add(money a, money b, std::string_view field) {
  money sum = 0;
  // The smallest int64 cannot be negated for the other side of an entry.
  if (__builtin_add_overflow(a, b, &sum) || sum == std::numeric_limits<money>::min())
    return refuse(outcome::out_of_range, field);
  return sum;
}

// --- currencies

static result<std::string, refusal> first_currency(transaction& tx) {
  TALLYMESH_TRY(const auto book, tx.open("settlement.book", {"main"}));
  if (!book.exists()) return refuse(outcome::not_found, "currency");
  return std::string(book.row().text("currency"));
}

result<currency, refusal> read_currency(transaction& tx, const std::string& name) {
  if (name.empty()) {
    TALLYMESH_TRY(const auto first, first_currency(tx));
    return read_currency(tx, first);
  }
  TALLYMESH_TRY(const auto opened, tx.open("settlement.currencies", {name}));
  if (!opened.exists()) return refuse(outcome::not_found, "currency");
  row_reader row(opened.row());
  return currency{name, row.number("decimals"), row.units("limit"),
                  std::string(row.text("period"))};
}

result<void, refusal> check_amount(const currency& currency, money units) {
  money smallest = 1;
  for (auto more = amount_scale - currency.decimals; more > 0; --more)
    smallest *= 10;
  if (units <= 0 || units % smallest != 0) return refuse(outcome::out_of_range, "amount");
  return {};
}

// --- accounts

result<postings::account*, refusal> postings::at(const std::string& party) {
  for (auto& each : accounts_)
    if (each.party == party) return &each;
  TALLYMESH_CHECK(tx_.charge_party_searches(1));
  if (!allows_former_ && !stays_member(tx_.rules().mesh(), party))
    return refuse(outcome::not_found, party);
  TALLYMESH_TRY(auto opened, tx_.open("settlement.accounts", {in_.name, party}));
  TALLYMESH_INVARIANT(accounts_.size() < accounts_.capacity());
  auto& added = accounts_.emplace_back();
  added.party = party;
  added.limit = in_.limit;
  if (opened.exists()) {
    row_reader row(opened.row());
    added.balance = added.balance_before = row.units("balance");
    added.entries = row.number("entries");
    if (row.has("limit")) added.limit = row.units("limit");
  }
  added.row = std::move(opened);
  return &added;
}

result<void, refusal> postings::move(const std::string& from, const std::string& to,
                                     money units) {
  TALLYMESH_TRY(const auto payer, at(from));
  TALLYMESH_TRY(const auto payee, at(to));
  TALLYMESH_TRY(const auto less, add(payer->balance, -units, "amount"));
  payer->balance = less;
  TALLYMESH_TRY(const auto more, add(payee->balance, units, "amount"));
  payee->balance = more;
  return {};
}

result<std::int64_t, refusal> postings::next_number(const std::string& party) {
  TALLYMESH_TRY(const auto holder, at(party));
  return ++holder->entries;
}

result<void, refusal> postings::commit() {
  __extension__ using wide = __int128;
  wide total_change = 0;
  std::sort(accounts_.begin(), accounts_.end(),
            [](const account& a, const account& b) { return a.party < b.party; });
  for (const auto& holder : accounts_) {
    total_change += wide(holder.balance) - holder.balance_before;
    // A party can be beyond its limit, because the limit was lowered. So only a change that
    // lowers its balance is refused.
    if (holder.balance < holder.balance_before && wide(holder.balance) + holder.limit < 0)
      return refuse(outcome::limit_exceeded, holder.party);
  }
  TALLYMESH_INVARIANT(total_change == 0);
  for (auto& holder : accounts_) {
    TALLYMESH_INVARIANT(holder.row.has_value()); // `commit` is called once
    auto opened = std::move(*holder.row);
    holder.row.reset();
    TALLYMESH_CHECK(tx_.put(std::move(opened), {{"balance", exact(holder.balance)},
                                                {"currency", in_.name},
                                                {"entries", holder.entries},
                                                {"party", holder.party}}));
  }
  return {};
}

// --- statements

static result<bool, refusal> is_closed(transaction& tx, const std::string& period) {
  TALLYMESH_TRY(const auto row, tx.get("settlement.periods", {period}));
  TALLYMESH_INVARIANT(row.has_value());
  return text_in(*row, "state") == "closed";
}

static result<void, refusal> change_position(transaction& tx, const statement_change& change,
                                             const std::string& party, money units) {
  TALLYMESH_TRY(const auto row,
                tx.get("settlement.positions", {change.period, change.currency, party}));
  TALLYMESH_TRY(const auto net, add(row ? units_in(*row, "net") : 0, units, "amount"));
  return tx.put("settlement.positions",
                make_row({{"period", change.period},
                          {"currency", change.currency},
                          {"party", party},
                          {"net", amount(net)},
                          {"paid", amount(row ? units_in(*row, "paid") : 0)}}));
}

result<void, refusal> change_statement(transaction& tx, const statement_change& change) {
  const bool in_order = change.payer < change.payee;
  const auto& a = in_order ? change.payer : change.payee;
  const auto& b = in_order ? change.payee : change.payer;
  TALLYMESH_TRY(auto stored,
                tx.open("settlement.statements", {change.period, change.currency, a, b}));
  // row_reader needs the fields in alphabetical order.
  row_reader row(stored.row());
  const auto a_owes = row.units("a_owes");
  const auto a_said = row.text("a_says");
  const auto b_owes = row.units("b_owes");
  const auto b_said = row.text("b_says");
  const auto disputed = row.number("disputed") + change.disputed;
  const auto entries = row.number("entries") + change.entries;
  const auto revision = row.number("revision") + 1;
  // A correction stays in its period, but can name other parties than the disputed entry. They
  // may have agreed on their statement already.
  if (a_said == "confirmed" && b_said == "confirmed")
    return refuse(outcome::period_closed, change.period);
  TALLYMESH_TRY(const auto owed, add(in_order ? a_owes : b_owes, change.units, "amount"));
  // A party's dispute stays visible until no disputed entry is left.
  const auto next_status = [&](std::string_view previous, const std::string& party) {
    const bool still_disputes = disputed > 0 && previous == "disputed";
    const bool disputes = party == change.disputed_by || still_disputes;
    return disputes ? "disputed" : "open";
  };
  TALLYMESH_CHECK(tx.put(std::move(stored), {{"a", a},
                                             {"a_owes", exact(in_order ? owed : a_owes)},
                                             {"a_says", next_status(a_said, a)},
                                             {"b", b},
                                             {"b_owes", exact(in_order ? b_owes : owed)},
                                             {"b_says", next_status(b_said, b)},
                                             {"currency", change.currency},
                                             {"disputed", disputed},
                                             {"entries", entries},
                                             {"period", change.period},
                                             {"revision", revision}}));
  // Positions and payments exist only once the period is closed. Then they must follow each
  // change of a statement.
  if (change.in_open_period) return {};
  TALLYMESH_TRY(const auto closed, is_closed(tx, change.period));
  if (!closed) return {};
  TALLYMESH_CHECK(change_position(tx, change, change.payer, -change.units));
  TALLYMESH_CHECK(change_position(tx, change, change.payee, change.units));
  return renew_payments(tx, change.period, change.currency);
}

// --- payments

static result<std::vector<net_position>, refusal>
open_positions(transaction& tx, const std::string& period, const std::string& currency) {
  TALLYMESH_TRY(const auto rows,
                tx.range("settlement.positions", {period, currency}, limits::max_members));
  std::vector<net_position> open;
  for (const auto& each : rows) {
    // `paid` has the opposite sign of `net`, so their sum is what remains to be paid.
    TALLYMESH_TRY(const auto left,
                  add(units_in(each, "net"), units_in(each, "paid"), "amount"));
    open.push_back({text_in(each, "party"), left});
  }
  return open;
}

result<void, refusal> renew_payments(transaction& tx, const std::string& period,
                                     const std::string& currency) {
  TALLYMESH_TRY(auto open, open_positions(tx, period, currency));
  // The exact search visits all subsets of the parties, and finding pairs takes quadratic time.
  if (const auto parties = std::min(open.size(), exact_netting_parties + 1); parties > 0)
    TALLYMESH_CHECK(tx.charge((2 * parties << std::min(parties, exact_netting_parties))
                              + open.size() * open.size()));
  std::map<std::pair<std::string, std::string>, money> due;
  for (auto& each : fewest_payments(std::move(open)))
    due[{each.from, each.to}] = each.units;
  TALLYMESH_TRY(const auto rows, tx.range("settlement.payments", {period, currency}, SIZE_MAX));
  // Remove payments that are no longer due, but keep those that were partly made.
  for (const auto& each : rows) {
    const auto &from = text_in(each, "from"), &to = text_in(each, "to");
    if (due.contains({from, to})) continue;
    TALLYMESH_CHECK(units_in(each, "paid") == 0
                        ? tx.remove("settlement.payments", {period, currency, from, to})
                        : tx.put("settlement.payments", make_row({{"period", period},
                                                                  {"currency", currency},
                                                                  {"from", from},
                                                                  {"to", to},
                                                                  {"due", amount(0)}})));
  }
  for (const auto& [pair, units] : due) {
    TALLYMESH_TRY(const auto stored,
                  tx.get("settlement.payments", {period, currency, pair.first, pair.second}));
    TALLYMESH_CHECK(
        tx.put("settlement.payments",
               make_row({{"period", period},
                         {"currency", currency},
                         {"from", pair.first},
                         {"to", pair.second},
                         {"due", amount(units)},
                         {"paid", amount(stored ? units_in(*stored, "paid") : 0)}})));
  }
  return {};
}

// --- rights

/// Who may do what without a row in settlement.rules.
static std::string_view default_right(std::string_view rule) {
  static constexpr std::string_view parties[] = {"transfers", "statements"};
  return std::find(std::begin(parties), std::end(parties), rule) == std::end(parties)
             ? "level1"
             : "anyone";
}

/// Without a level1 party nobody could set a rule, so then everybody may.
static bool has_level1(const mesh_facts& mesh) {
  return std::any_of(mesh.parties.begin(), mesh.parties.end(),
                     [](const mesh_facts::party& each) {
                       return each.is_member() && each.at == tier::level1;
                     });
}

result<void, refusal> require_right(transaction& tx, std::string_view rule) {
  if (!tx.facts().caller.empty()) return refuse(outcome::forbidden, rule);
  TALLYMESH_TRY(const auto row, tx.get("settlement.rules", {std::string(rule)}));
  const auto may = row ? std::string_view(text_in(*row, "may")) : default_right(rule);
  TALLYMESH_CHECK(tx.charge(names_gas(may)));
  if (is_named(may, tx.facts().author, tx.rules().mesh())) return {};
  if (!row && may == "level1" && !has_level1(tx.rules().mesh())) return {};
  return refuse(outcome::forbidden, rule);
}

} // namespace tallymesh::contracts::settlement
