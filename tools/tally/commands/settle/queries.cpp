// `tally settle balances`, `periods`, `netting`, `statements` and `statement`.
#include "messages/encoding/value.hpp"
#include "tools/common/cli.hpp"
#include "tools/tally/commands/settle/settle.hpp"

#include <algorithm>
#include <iostream>

namespace tallymesh::tally {

namespace {

/// The number of decimals of all amounts in the tables of `settlement`.
constexpr std::uint8_t settlement_scale = 4;

/// Formats "-1234.5000" with two decimals as "-1,234.50".
std::string money_text(std::string text, std::size_t decimals) {
  const bool negative = text.starts_with('-');
  if (negative) text.erase(0, 1);
  const auto point = text.find('.');
  auto whole = text.substr(0, point);
  auto fraction = point == text.npos ? std::string() : text.substr(point + 1);
  fraction.resize(decimals, '0');
  for (auto at = static_cast<std::ptrdiff_t>(whole.size()) - 3; at > 0; at -= 3)
    whole.insert(static_cast<std::size_t>(at), ",");
  return (negative ? "-" : "") + whole + (decimals > 0 ? "." + fraction : "");
}

bool is_zero(std::string_view amount) {
  return amount.find_first_not_of("-0.,") == amount.npos;
}

/// An amount in units of 0.0001.
std::int64_t units_at(const json::value& row, std::string_view field) {
  const auto exact = decimal::from_text(text_at(row, field, "0"), settlement_scale);
  return exact ? exact->units : 0;
}

std::string text_of_units(std::int64_t units) {
  return decimal{units, settlement_scale}.to_text();
}

} // namespace

result<book_reader> book_reader::open(const settle_options& options) {
  TALLYMESH_TRY(const auto at, find_gateway(options.where));
  book_reader reader{client::connection(at.target)};
  TALLYMESH_TRY(const auto currencies, list_table(reader.client, "settlement.currencies"));
  for (const auto& each : currencies) {
    reader.limits_[text_at(each, "currency")] = text_at(each, "limit");
    reader.decimals_[text_at(each, "currency")] = static_cast<std::size_t>(
        std::clamp<std::int64_t>(number_at(each, "decimals"), 0, settlement_scale));
  }
  return reader;
}

result<bool> reads_all_books(client::connection& client) {
  TALLYMESH_TRY(const auto tables, client.tables());
  const auto found =
      std::ranges::find(tables, "settlement.accounts", &api::table_summary::table);
  return found != tables.end() && found->all_rows;
}

result<std::string> book_reader::sole_party() {
  TALLYMESH_TRY(const bool reads_all, reads_all_books(client));
  if (reads_all) return std::string();
  TALLYMESH_TRY(auto self, client.whoami());
  return std::move(self.home);
}

std::string book_reader::money_of(const std::string& currency,
                                  const std::string& amount) const {
  const auto found = decimals_.find(currency);
  return money_text(amount, found == decimals_.end() ? settlement_scale : found->second);
}

std::string book_reader::default_limit(const std::string& code) const {
  const auto found = limits_.find(code);
  return found == limits_.end() ? "0" : found->second;
}

result<std::string> book_reader::one_currency(const std::string& requested) const {
  if (!requested.empty() || decimals_.empty()) return requested;
  if (decimals_.size() == 1) return decimals_.begin()->first;
  std::vector<std::string> names;
  for (const auto& each : decimals_)
    names.push_back(printable(each.first));
  return make_error(errc::bad_config, "the mesh has several currencies (" + joined(names)
                                          + "); choose one with --currency");
}

result<std::vector<json::value>> book_reader::statements(const std::string& period,
                                                         const std::string& one,
                                                         const std::string& other) {
  std::vector<json::value> all;
  // The key of a statement has the two parties in alphabetical order.
  for (const auto& each : decimals_) {
    TALLYMESH_TRY(auto found, find_fields(client, "settlement.statements",
                                          {period, each.first, std::min(one, other),
                                           std::max(one, other)}));
    if (found) all.push_back(std::move(*found));
  }
  return all;
}

std::vector<json::value> in_currency(std::vector<json::value> rows,
                                     const std::string& currency) {
  std::erase_if(rows, [&](const json::value& row) {
    return !currency.empty() && text_at(row, "currency") != currency;
  });
  return rows;
}

exit_code no_statement(const std::string& a, const std::string& b,
                       const settle_options& options) {
  std::cerr << "nothing was settled between " << printable(a) << " and " << printable(b)
            << " in period " << printable(options.period)
            << (options.currency.empty() ? "" : " in " + printable(options.currency)) << '\n';
  return exit_code::differs;
}

namespace {

constexpr char who_reads_all[] =
    "level 1 reads all books, and can add readers with `tally settle rule books`";

/// Opens the books for a list. If the account reads only the rows of its own party, this prints
/// a note, and also returns a text such as " with coop", which completes messages such as
/// "nothing was settled".
result<std::pair<book_reader, std::string>> open_for_list(const settle_options& options) {
  TALLYMESH_TRY(auto book, book_reader::open(options));
  TALLYMESH_TRY(const auto party, book.sole_party());
  if (party.empty()) return std::pair(std::move(book), std::string());
  std::cerr << "only what concerns " << printable(party) << " is shown; " << who_reads_all
            << '\n';
  return std::pair(std::move(book), " with " + printable(party));
}

exit_code print(const invocation& args, const std::vector<json::value>& rows,
                const std::vector<column>& columns, const std::vector<std::vector<cell>>& lines,
                std::string_view when_empty) {
  if (args.json())
    print_json(json::array(rows.begin(), rows.end()));
  else if (lines.empty())
    std::cout << when_empty << '\n';
  else
    print_table(std::cout, columns, lines);
  return exit_code::ok;
}

exit_code run_balances(const settle_options& options, const invocation& args) {
  auto opened = open_for_list(options);
  if (!opened) return report(opened.error());
  auto& book = opened->first;
  const auto& with_party = opened->second;
  auto rows = list_table(book.client, "settlement.accounts");
  if (!rows) return report(rows.error());
  *rows = in_currency(std::move(*rows), options.currency);
  std::vector<std::vector<cell>> lines;
  for (const auto& each : *rows) {
    const auto units = units_at(each, "balance");
    const auto currency = text_at(each, "currency");
    const auto limit = text_at(each, "limit", book.default_limit(currency));
    // A debt is a negative balance, so this sum is the credit that the party has left.
    const auto left = units
                      + decimal::from_text(limit, settlement_scale)
                            .value_or(decimal{0, settlement_scale})
                            .units;
    const char* direction = "balanced";
    if (units > 0) direction = "receives";
    if (units < 0) direction = "owes";
    lines.push_back(
        {text_at(each, "party"), currency, direction,
         book.money_of(currency, text_of_units(units < 0 ? -units : units)),
         book.money_of(currency, limit),
         cell(book.money_of(currency, text_of_units(std::max<std::int64_t>(left, 0))),
              left <= 0 ? colour::red : colour::none)});
  }
  return print(
      args, *rows,
      {{"party"}, {"currency"}, {""}, {"amount", true}, {"limit", true}, {"available", true}},
      lines, "no accounts, because nothing has been settled" + with_party + " yet");
}

exit_code run_periods(const settle_options& options, const invocation& args) {
  auto book = book_reader::open(options);
  if (!book) return report(book.error());
  const auto rows = list_table(book->client, "settlement.periods");
  if (!rows) return report(rows.error());
  std::vector<std::vector<cell>> lines;
  for (const auto& each : *rows)
    lines.push_back({text_at(each, "period"), text_at(each, "state"),
                     time_text(number_at(each, "opened_ms")),
                     time_text(number_at(each, "closed_ms"))});
  return print(args, *rows, {{"period"}, {"state"}, {"opened"}, {"closed"}}, lines,
               "no periods; open one with `tally settle open PERIOD`");
}

std::vector<json::value> of_period(std::vector<json::value> rows, const std::string& period,
                                   const std::string& currency) {
  std::erase_if(rows, [&](const json::value& x) { return text_at(x, "period") != period; });
  return in_currency(std::move(rows), currency);
}

/// The net positions and payments of a closed period.
exit_code run_netting(const settle_options& options, const invocation& args) {
  auto opened = open_for_list(options);
  if (!opened) return report(opened.error());
  auto& book = opened->first;
  const auto& with_party = opened->second;
  auto positions = list_table(book.client, "settlement.positions");
  if (!positions) return report(positions.error());
  auto payments = list_table(book.client, "settlement.payments");
  if (!payments) return report(payments.error());
  *positions = of_period(std::move(*positions), options.period, options.currency);
  *payments = of_period(std::move(*payments), options.period, options.currency);
  if (args.json()) {
    print_json(json::value{{"positions", json::array(positions->begin(), positions->end())},
                           {"payments", json::array(payments->begin(), payments->end())}});
    return exit_code::ok;
  }
  if (positions->empty()) {
    std::cout << "no payments: period " << printable(options.period)
              << " is not closed, or nothing was settled" << with_party << " in it\n";
    return exit_code::ok;
  }
  std::vector<std::vector<cell>> lines;
  for (const auto& each : *positions) {
    const auto net = text_at(each, "net");
    const bool owes = net.starts_with('-');
    lines.push_back({text_at(each, "party"), text_at(each, "currency"),
                     owes ? "pays" : "receives",
                     book.money_of(text_at(each, "currency"), owes ? net.substr(1) : net)});
  }
  print_table(std::cout, {{"party"}, {"currency"}, {"net"}, {"amount", true}}, lines);
  lines.clear();
  for (const auto& each : *payments)
    lines.push_back({text_at(each, "from"), text_at(each, "to"), text_at(each, "currency"),
                     book.money(each, "due"), book.money(each, "paid"),
                     is_zero(text_at(each, "due")) ? cell("paid", colour::green)
                                                   : cell("due", colour::yellow)});
  std::cout << '\n';
  if (lines.empty())
    std::cout << "no payments" << with_party << " are necessary\n";
  else
    print_table(
        std::cout,
        {{"from"}, {"to"}, {"currency"}, {"still due", true}, {"paid", true}, {"state"}},
        lines);
  return exit_code::ok;
}

exit_code run_statements(const settle_options& options, const invocation& args) {
  auto opened = open_for_list(options);
  if (!opened) return report(opened.error());
  auto& book = opened->first;
  const auto& with_party = opened->second;
  auto rows = list_table(book.client, "settlement.statements");
  if (!rows) return report(rows.error());
  *rows = of_period(std::move(*rows), options.period, options.currency);
  std::vector<std::vector<cell>> lines;
  const auto verdict_cell = [](const std::string& verdict) {
    if (verdict == "confirmed") return cell(verdict, colour::green);
    return cell(verdict, verdict == "disputed" ? colour::red : colour::none);
  };
  for (const auto& each : *rows)
    lines.push_back({text_at(each, "a"), text_at(each, "b"), text_at(each, "currency"),
                     book.money(each, "a_owes"), book.money(each, "b_owes"),
                     std::to_string(number_at(each, "entries")),
                     std::to_string(number_at(each, "disputed")),
                     verdict_cell(text_at(each, "a_says")),
                     verdict_cell(text_at(each, "b_says"))});
  return print(args, *rows,
               {{"A"},
                {"B"},
                {"currency"},
                {"A owes B", true},
                {"B owes A", true},
                {"entries", true},
                {"disputed", true},
                {"A says"},
                {"B says"}},
               lines,
               "no statements, because nothing was settled" + with_party + " in this period");
}

result<void> add_entries(book_reader& book, const json::value& statement,
                         std::vector<json::value>& entries) {
  for (const auto& [payer, payee] : {std::pair("a", "b"), std::pair("b", "a")}) {
    auto rows = list_table(book.client, "settlement.entries",
                           {{"period", text_at(statement, "period")},
                            {"currency", text_at(statement, "currency")},
                            {"payer", text_at(statement, payer)},
                            {"payee", text_at(statement, payee)}});
    if (!rows) return rows.error();
    std::move(rows->begin(), rows->end(), std::back_inserter(entries));
  }
  return {};
}

/// `entries`: of all currencies.
void print_statement(const book_reader& book, const json::value& statement,
                     const std::vector<json::value>& entries) {
  const auto a = text_at(statement, "a"), b = text_at(statement, "b"),
             currency = text_at(statement, "currency");
  std::vector<std::vector<cell>> lines;
  for (const auto& entry : entries) {
    if (text_at(entry, "currency") != currency) continue;
    const auto state = text_at(entry, "state");
    lines.push_back({text_at(entry, "payer"), std::to_string(number_at(entry, "number")),
                     text_at(entry, "payee"), currency, book.money(entry, "amount"),
                     text_at(entry, "row", text_at(entry, "reference", "-")),
                     time_text(number_at(entry, "time_ms")),
                     cell(text_at(entry, "kind") == "payment" ? "payment received" : state,
                          state == "disputed" ? colour::red : colour::none),
                     text_at(entry, "reason", "")});
  }
  print_table(std::cout,
              {{"payer"},
               {"number", true},
               {"payee"},
               {"currency"},
               {"amount", true},
               {"for"},
               {"time"},
               {"state"},
               {"reason"}},
              lines);
  if (std::ssize(lines) < number_at(statement, "entries"))
    std::cout
        << "the totals are complete, but some entries have retired or are hidden from you; "
           "see `tally history table settlement.entries`\n";
  std::cout << '\n';
  print_table(std::cout, {{""}, {"amount", true}},
              {{a + " owes " + b, book.money(statement, "a_owes") + " " + currency},
               {b + " owes " + a, book.money(statement, "b_owes") + " " + currency},
               {a + " says", text_at(statement, "a_says")},
               {b + " says", text_at(statement, "b_says")},
               {"disputed entries", std::to_string(number_at(statement, "disputed"))},
               {"revision", std::to_string(number_at(statement, "revision"))}});
}

/// All entries between two nodes.
exit_code run_statement(const settle_options& options, const invocation& args) {
  auto book = book_reader::open(options);
  if (!book) return report(book.error());
  const auto party = book->sole_party();
  if (!party) return report(party.error());
  if (!party->empty() && *party != options.first && *party != options.second)
    return report(make_error(errc::forbidden,
                             *party + " reads only its own statements; " + who_reads_all));
  const auto all = book->statements(options.period, options.first, options.second);
  if (!all) return report(all.error());
  const auto statements = in_currency(*all, options.currency);
  if (statements.empty()) return no_statement(options.first, options.second, options);
  std::vector<json::value> entries;
  for (const auto& each : statements)
    if (const auto added = add_entries(*book, each, entries); !added)
      return report(added.error());
  if (args.json()) {
    print_json(json::value{{"statements", json::array(statements.begin(), statements.end())},
                           {"entries", json::array(entries.begin(), entries.end())}});
    return exit_code::ok;
  }
  for (const auto& each : statements) {
    if (&each != &statements.front()) std::cout << '\n';
    print_statement(*book, each, entries);
  }
  return exit_code::ok;
}

command& add_view(command& group, std::string name, std::string description,
                  std::vector<std::string> examples, const settle_options_ptr& options,
                  exit_code (*run)(const settle_options&, const invocation&)) {
  auto& added = group.add(std::move(name), std::move(description), std::move(examples));
  options->where.declare(added, /*with_node=*/true);
  added.option("--currency", options->currency, "Only this currency");
  added.on_run([options, run](const invocation& args) { return run(*options, args); });
  return added;
}

} // namespace

void add_settle_queries(command& group) {
  add_view(group, "balances",
           "Show the balance and the available credit of each party that you may read.",
           {"tally settle balances", "tally settle balances --currency CNY -o json"},
           std::make_shared<settle_options>(), run_balances);
  add_view(group, "periods", "List the settlement periods.", {"tally settle periods"},
           std::make_shared<settle_options>(), run_periods);
  const auto netting = std::make_shared<settle_options>();
  add_view(group, "netting", "Show net positions and payments of a closed period.",
           {"tally settle netting 2026-11"}, netting, run_netting)
      .argument("PERIOD", netting->period, "Name of the period");
  const auto statements = std::make_shared<settle_options>();
  add_view(group, "statements", "Show what each pair of parties owes each other in a period.",
           {"tally settle statements 2026-11"}, statements, run_statements)
      .argument("PERIOD", statements->period, "Name of the period");
  const auto statement = std::make_shared<settle_options>();
  auto& one = add_view(group, "statement",
                       "Show all entries between two parties in a period, for each currency.",
                       {"tally settle statement 2026-11 hq coop"}, statement, run_statement);
  one.argument("PERIOD", statement->period, "Name of the period");
  one.argument("PARTY", statement->first, "First party");
  one.argument("OTHER", statement->second, "Second party");
}

} // namespace tallymesh::tally
