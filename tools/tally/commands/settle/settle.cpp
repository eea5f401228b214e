// `tally settle`: the group, and the commands that change something.
#include "tools/tally/commands/settle/settle.hpp"

#include "tools/common/cli.hpp"
#include "tools/tally/groups.hpp"

#include <algorithm>
#include <iostream>

namespace tallymesh::tally {

namespace {

/// Shows what is being confirmed.
void print_before_confirming(const book_reader& book, const json::value& statement) {
  const auto a = printable(text_at(statement, "a")), b = printable(text_at(statement, "b")),
             currency = printable(text_at(statement, "currency"));
  std::cout << a << " owes " << b << ' ' << book.money(statement, "a_owes") << ' ' << currency
            << ", " << b << " owes " << a << ' ' << book.money(statement, "b_owes") << ' '
            << currency << ", " << number_at(statement, "entries") << " entries, revision "
            << number_at(statement, "revision") << '\n';
}

client::operation confirmation_of(const json::value& statement, const settle_options& options) {
  const auto current = std::to_string(number_at(statement, "revision"));
  return {"settlement",
          "confirm",
          {{"period", options.period},
           {"with", options.first},
           {"currency", text_at(statement, "currency")},
           {"revision", options.revision.empty() ? current : options.revision}}};
}

/// Names the statements that --currency has left out, unless `node` has confirmed them before.
void warn_of_unconfirmed(const std::vector<json::value>& statements, const std::string& node,
                         const std::string& confirmed_currency) {
  for (const auto& each : statements)
    if (text_at(each, "currency") != confirmed_currency
        && text_at(each, text_at(each, "a") == node ? "a_says" : "b_says") != "confirmed")
      std::cerr << printable(node) << " has not confirmed the statement in "
                << printable(text_at(each, "currency")) << '\n';
}

/// Confirms the given revision, or the current ones after showing them. The mesh refuses all if
/// a statement has changed since.
exit_code run_confirm(const settle_options& options, const invocation& args) {
  auto book = book_reader::open(options);
  if (!book) return report(book.error());
  const auto self = book->client.whoami();
  if (!self) return report(self.error());
  const auto all = book->statements(options.period, self->home, options.first);
  if (!all) return report(all.error());
  const auto chosen = in_currency(*all, options.currency);
  if (chosen.empty()) return no_statement(self->home, options.first, options);
  if (chosen.size() > 1 && !options.revision.empty())
    return report(make_error(errc::bad_config,
                             "the statement of each currency has its own revision; choose one "
                             "with --currency"));
  std::vector<client::operation> steps;
  for (const auto& each : chosen) {
    if (options.revision.empty() && !args.json()) print_before_confirming(*book, each);
    steps.push_back(confirmation_of(each, options));
  }
  const auto code =
      act(book->client,
          steps.size() == 1 ? steps.front() : client::operation::transaction(steps), args);
  if (!options.currency.empty())
    warn_of_unconfirmed(*all, self->home, options.currency);
  else if (code == exit_code::differs && steps.size() > 1)
    std::cerr << "nothing was confirmed; --currency confirms one statement alone\n";
  return code;
}

using argument_filler = void (*)(const settle_options&, json::object& arguments);

exit_code run_action(const settle_options& options, const char* action,
                     argument_filler fill_arguments, const invocation& args) {
  json::object arguments;
  if (options.has_currency) {
    const auto book = book_reader::open(options);
    if (!book) return report(book.error());
    const auto currency = book->one_currency(options.currency);
    if (!currency) return report(currency.error());
    arguments["currency"] = *currency;
  }
  fill_arguments(options, arguments);
  // An option that was not given is an empty text here, but the action expects such a parameter
  // to be missing. Amounts and numbers are sent as texts; the gateway checks them.
  for (const auto* optional : {"currency", "reference", "table", "key", "corrects"})
    if (const auto* found = arguments.if_contains(optional);
        found != nullptr && found->is_string() && found->get_string().empty())
      arguments.erase(optional);
  return act(options.where, "settlement", action, std::move(arguments), args);
}

command& add_action(command& group, std::string name, std::string description,
                    std::vector<std::string> examples, const settle_options_ptr& options,
                    const char* action, argument_filler fill_arguments) {
  auto& added = group.add(std::move(name), std::move(description), std::move(examples));
  options->where.declare(added, /*with_node=*/true);
  added.on_run([options, action, fill_arguments](const invocation& args) {
    return run_action(*options, action, fill_arguments, args);
  });
  return added;
}

void currency_option(command& to, const settle_options_ptr& options) {
  options->has_currency = true;
  to.option("--currency", options->currency, "Currency; required if the mesh has several");
}

void add_rules(command& group) {
  const auto currency = std::make_shared<settle_options>();
  auto& defines =
      add_action(group, "currency", "Define a currency, or change its default credit limit.",
                 {"tally settle currency CNY --decimals 2 --limit 1000000"}, currency,
                 "define_currency", [](const settle_options& options, json::object& to) {
                   to["currency"] = options.first;
                   to["decimals"] = static_cast<std::int64_t>(options.decimals);
                   to["limit"] = options.second;
                 });
  defines.argument("CURRENCY", currency->first, "Name of the currency, at most 8 characters");
  defines.option("--decimals", currency->decimals, "Number of decimals", 0, 4);
  defines.required_option("--limit", currency->second, "Default credit limit of a party");

  const auto limit = std::make_shared<settle_options>();
  auto& limits = add_action(group, "limit", "Set the credit limit of a party.",
                            {"tally settle limit coop 250000"}, limit, "set_limit",
                            [](const settle_options& options, json::object& to) {
                              to["party"] = options.first;
                              to["limit"] = options.second;
                            });
  limits.argument("PARTY", limit->first, "Name of the party");
  limits.argument("AMOUNT", limit->second, "Maximum amount that it can owe");
  currency_option(limits, limit);

  const auto rule = std::make_shared<settle_options>();
  auto& rules = add_action(
      group, "rule",
      "Set who can manage currencies, limits, periods, disputes, rules, "
      "transfers or statements, or who reads all books besides level 1.",
      {"tally settle rule limits 'treasurer@hq, level1'", "tally settle rule books service"},
      rule, "set_rule", [](const settle_options& options, json::object& to) {
        to["rule"] = options.first;
        to["may"] = options.second;
      });
  rules.argument(
      "RULE", rule->first,
      "One of: currencies, limits, periods, disputes, rules, transfers, statements, books");
  rules.argument("WHO", rule->second, "Tiers, parties or accounts, separated by commas");
}

void add_periods(command& group) {
  const auto period = [](const settle_options& options, json::object& to) {
    to["period"] = options.period;
  };
  const auto opened = std::make_shared<settle_options>();
  add_action(group, "open", "Open a period. New entries belong to it.",
             {"tally settle open 2026-12"}, opened, "open_period", period)
      .argument("PERIOD", opened->period, "Name of the period, at most 16 characters");
  const auto closed = std::make_shared<settle_options>();
  add_action(group, "close", "Close a period and net all debts.",
             {"tally settle close 2026-11"}, closed, "close_period", period)
      .argument("PERIOD", closed->period, "Name of the period");

  const auto agreed = std::make_shared<settle_options>();
  auto& confirm = group.add("confirm",
                            "Confirm the statements between your party and another one, in all "
                            "currencies or in none.\nWithout --revision it shows and confirms "
                            "the current revisions. It is refused if a statement has\n"
                            "changed in the meantime.",
                            {"tally settle confirm 2026-11 coop --revision 17",
                             "tally settle confirm 2026-11 hq --node coop"});
  agreed->where.declare(confirm, /*with_node=*/true);
  confirm.on_run([agreed](const invocation& args) { return run_confirm(*agreed, args); });
  confirm.argument("PERIOD", agreed->period, "Name of the period");
  confirm.argument("OTHER", agreed->first, "The other party of the statement");
  confirm.option("--revision", agreed->revision,
                 "Revision, as shown by `tally settle statement`");
  confirm.option("--currency", agreed->currency, "Only the statement in this currency");

  const auto paid = std::make_shared<settle_options>();
  auto& pays = add_action(group, "paid", "Confirm that a payment has arrived.",
                          {"tally settle paid 2026-11 coop 1250.50"}, paid, "paid",
                          [](const settle_options& options, json::object& to) {
                            to["period"] = options.period;
                            to["from"] = options.first;
                            to["amount"] = options.second;
                          });
  pays.argument("PERIOD", paid->period, "Name of the period");
  pays.argument("FROM", paid->first, "Node that paid");
  pays.argument("AMOUNT", paid->second, "Amount received");
  currency_option(pays, paid);
}

void add_disputes(command& group) {
  const auto entry = [](const settle_options& options, json::object& to) {
    to["payer"] = options.first;
    to["number"] = options.second;
    if (!options.third.empty()) to["reason"] = options.third;
  };
  const auto add = [&](std::string name, std::string description,
                       std::vector<std::string> examples, const char* action) {
    const auto options = std::make_shared<settle_options>();
    auto& subcommand = add_action(group, std::move(name), std::move(description),
                                  std::move(examples), options, action, entry);
    subcommand.argument("PAYER", options->first, "Payer of the entry");
    subcommand.argument("NUMBER", options->second, "Number of the entry");
    if (std::string_view(action) == "dispute")
      subcommand.argument("REASON", options->third, "What is wrong");
    currency_option(subcommand, options);
  };
  add("dispute", "Dispute an entry of a statement. Its row can then be changed again.",
      {"tally settle dispute coop 17 'the call was never connected'"}, "dispute");
  add("withdraw", "Withdraw a dispute. The entry counts again.",
      {"tally settle withdraw coop 17"}, "withdraw");
  add("cancel", "Cancel a disputed entry. It no longer counts.",
      {"tally settle cancel coop 17 --node hq"}, "cancel");
}

void add_transfers(command& group) {
  const auto moved = std::make_shared<settle_options>();
  auto& transfer =
      add_action(group, "transfer", "Record that your party owes another party an amount.",
                 {"tally settle transfer hq 1250.50 --reference 'invoice 17'",
                  "tally settle transfer hq 80 --table orders.orders --key sd,mall,A-17"},
                 moved, "transfer", [](const settle_options& options, json::object& to) {
                   to["to"] = options.first;
                   to["amount"] = options.second;
                   to["reference"] = options.reference;
                   to["table"] = options.table;
                   to["key"] = options.key;
                   to["corrects"] = options.corrects;
                   if (!options.period.empty()) to["period"] = options.period;
                 });
  transfer.argument("TO", moved->first, "Node that receives the amount");
  transfer.argument("AMOUNT", moved->second, "Amount");
  transfer.option("--reference", moved->reference, "Short description");
  transfer.option("--table", moved->table, "Table of the row that it settles: contract.table");
  transfer.option("--key", moved->key, "Key of the row; separate its parts by commas");
  transfer.option("--corrects", moved->corrects,
                  "Number of the disputed entry that it replaces");
  transfer.option("--period", moved->period,
                  "Name of the period (default: the newest open one)");
  currency_option(transfer, moved);
}

} // namespace

void add_settle(command& program) {
  auto& group =
      program.add("settle", "Show and manage settlement between parties.",
                  {"tally settle balances", "tally settle statement 2026-11 hq coop"});
  add_settle_queries(group);
  add_transfers(group);
  add_periods(group);
  add_disputes(group);
  add_rules(group);
}

} // namespace tallymesh::tally
