// Settlement, rule by rule: accounts, limits, settled rows, periods, statements,
// disputes and payments.
#include "contracts/execution/activation.hpp"
#include "contracts/execution/engine.hpp"
#include "tests/unit/contracts/settlement_fixture.hpp"

#include "messages/encoding/encoding.hpp"

namespace settlement_tests {

using namespace settlement_test;

namespace {

/// A mesh with a currency, an open period, and an order with a price.
struct shop : mesh_in_memory {
  shop() {
    must(settle_action("hq", "define_currency",
                       {{"currency", "CNY"}, {"decimals", n(2)}, {"limit", cents(100'000)}}));
    must(settle_action("hq", "open_period", {{"period", "2026-11"}}));
    store_order("A1", 5);
  }
  static void must(const refusal& verdict) {
    BOOST_TEST_REQUIRE(verdict.why == outcome::done, verdict.why << " " << verdict.detail);
  }
  void store_order(const std::string& id, std::int64_t price) { must(try_to_store(id, price)); }
  refusal try_to_store(const std::string& id, std::int64_t price) {
    return run(facts("hq", "clerk"), [&](transaction& tx) {
      return tx.put("shop.orders", make_row({{"id", id}, {"price", price}}));
    });
  }
  refusal try_to_remove(const std::string& id) {
    return run(facts("hq", "clerk"),
               [&](transaction& tx) { return tx.remove("shop.orders", {id}); });
  }
  /// Settles as an action of the contract "shop" does.
  refusal settle(const std::string& from, const std::string& to, std::int64_t hundredths,
                 const std::string& order = {}, std::string_view caller = "shop") {
    return run(facts("hq", "clerk", caller), [&](transaction& tx) {
      settlement::transfer transfer{.from = from,
                                    .to = to,
                                    .amount = *cents(hundredths).as<decimal>(),
                                    .currency = "CNY"};
      if (!order.empty()) {
        transfer.table = "shop.orders";
        transfer.key = {order};
      }
      return settlement::settle(tx, transfer);
    });
  }
  void pay(const std::string& from, const std::string& to, std::int64_t hundredths) {
    must(settle_action(from, "transfer", {{"to", to}, {"amount", cents(hundredths)}}));
  }
  std::int64_t balance(const std::string& node) {
    return units_in(row("settlement.accounts", {"CNY", node}), "balance") / 100;
  }
  value_map statement(const std::string& a, const std::string& b) {
    return row("settlement.statements", {"2026-11", "CNY", a, b});
  }
  void close() { must(settle_action("hq", "close_period", {{"period", "2026-11"}})); }
  /// The payments that are due for the closed period, as "from to hundredths".
  std::string due() {
    std::string text;
    for (const auto& each : rows("settlement.payments", {"2026-11", "CNY"}))
      if (units_in(each, "due") > 0)
        text += text_in(each, "from") + " " + text_in(each, "to") + " "
                + std::to_string(units_in(each, "due") / 100) + "\n";
    return text;
  }
  /// `node` confirms the current revision of its statement with `other`.
  refusal confirm(const std::string& node, const std::string& other) {
    const auto seen = statement(std::min(node, other), std::max(node, other));
    return settle_action(
        node, "confirm",
        {{"period", "2026-11"}, {"with", other}, {"revision", number_in(seen, "revision")}});
  }
  refusal dispute(const std::string& node, const std::string& payer, std::int64_t number) {
    return settle_action(node, "dispute",
                         {{"payer", payer}, {"number", number}, {"reason", "too much"}});
  }
};

outcome why(const refusal& verdict) { return verdict.why; }

} // namespace

BOOST_FIXTURE_TEST_SUITE(settling, shop)

BOOST_AUTO_TEST_CASE(a_payment_moves_the_amount_between_two_accounts) {
  pay("coop", "hq", 2550);
  BOOST_TEST(balance("coop") == -2550);
  BOOST_TEST(balance("hq") == 2550);
  const auto entry = row("settlement.entries", {"CNY", "coop", n(1)});
  BOOST_TEST(text_in(entry, "payee") == "hq");
  BOOST_TEST(text_in(entry, "author") == "clerk@coop");
  BOOST_TEST(text_in(entry, "period") == "2026-11");
}

BOOST_AUTO_TEST_CASE(invalid_amounts_currencies_and_parties_are_refused) {
  BOOST_TEST(why(settle("coop", "hq", 0)) == outcome::out_of_range);
  BOOST_TEST(why(settle("coop", "coop", 5)) == outcome::out_of_range);
  BOOST_TEST(why(settle("coop", "moon", 5)) == outcome::not_found);
  BOOST_TEST(
      why(settle_action("coop", "transfer",
                        {{"to", "hq"}, {"amount", decimal{1, settlement::amount_scale}}}))
      == outcome::out_of_range); // a hundredth of a cent
  BOOST_TEST(why(settle_action("coop", "transfer",
                               {{"to", "hq"}, {"amount", cents(1)}, {"currency", "ZZZ"}}))
             == outcome::not_found);
  BOOST_TEST(rows("settlement.entries").empty());
}

BOOST_AUTO_TEST_CASE(no_node_can_owe_more_than_its_limit) {
  BOOST_TEST(why(settle("coop", "hq", 100'001)) == outcome::limit_exceeded);
  pay("coop", "hq", 100'000);
  BOOST_TEST((settle("coop", "hq", 1) == refusal{outcome::limit_exceeded, "coop"}));
  must(settle_action("hq", "set_limit", {{"party", "coop"}, {"limit", cents(100'001)}}));
  pay("coop", "hq", 1);
  must(settle_action("hq", "set_limit", {{"party", "coop"}, {"limit", cents(0)}}));
  pay("hq", "coop", 50); // a node above its limit can still receive payments
  BOOST_TEST(why(settle("coop", "hq", 1)) == outcome::limit_exceeded);
}

BOOST_AUTO_TEST_CASE(only_accounts_named_in_the_rules_set_limits_currencies_and_periods) {
  BOOST_TEST(why(settle_action("coop", "set_limit", {{"party", "coop"}, {"limit", cents(1)}}))
             == outcome::forbidden);
  BOOST_TEST(why(settle_action("coop", "set_rule", {{"rule", "limits"}, {"may", "coop"}}))
             == outcome::forbidden);
  BOOST_TEST(why(settle_action("hq", "set_rule", {{"rule", "limits"}, {"may", "level2, mon"}}))
             == outcome::not_found);
  must(settle_action("hq", "set_rule", {{"rule", "limits"}, {"may", "level2, clerk@east"}}));
  must(settle_action("coop", "set_limit", {{"party", "coop"}, {"limit", cents(1)}}));
  must(settle_action("east", "set_limit", {{"party", "coop"}, {"limit", cents(2)}}));
  BOOST_TEST(why(settle_action("west", "set_limit", {{"party", "coop"}, {"limit", cents(1)}}))
             == outcome::forbidden);
  BOOST_TEST(why(settle_action("hq", "set_limit", {{"party", "coop"}, {"limit", cents(1)}}))
             == outcome::forbidden);
}

BOOST_AUTO_TEST_CASE(a_settled_row_cannot_be_changed_or_deleted) {
  must(settle("coop", "hq", 500, "A1"));
  next_block();
  BOOST_TEST(why(try_to_store("A1", 6)) == outcome::settled);
  BOOST_TEST(why(try_to_remove("A1")) == outcome::settled);
  must(try_to_store("A1", 5)); // nothing changes
  BOOST_TEST(why(settle("coop", "hq", 500, "A1")) == outcome::settled);
  must(try_to_store("A2", 6));
  const auto entry = row("settlement.entries", {"CNY", "coop", n(1)});
  BOOST_TEST(text_in(entry, "row") == "shop.orders A1");
  BOOST_TEST(text_in(entry, "contract") == "shop");
}

BOOST_AUTO_TEST_CASE(hidden_fields_of_a_settled_row_cannot_be_guessed) {
  engine code;
  const auto store = [&](const std::string& node, std::int64_t margin) {
    return why(run(facts(node, "clerk"), [&](transaction& tx) -> result<void, refusal> {
      const auto order = make_row({{"id", "A1"}, {"margin", margin}});
      const auto done =
          code.perform(tx, "shop", "store", make_row({{"row", order}, {"table", "orders"}}));
      return done ? result<void, refusal>() : done.error();
    }));
  };
  BOOST_TEST(store("hq", 7) == outcome::done);
  must(settle("coop", "hq", 500, "A1"));
  BOOST_TEST(store("desk", 7) == outcome::settled);
  BOOST_TEST(store("desk", 8) == outcome::settled);
  BOOST_TEST(store("hq", 7) == outcome::no_change); // may read it
}

BOOST_AUTO_TEST_CASE(receipts_do_not_depend_on_values_that_the_author_may_not_read) {
  // `desk` may store the field margin, but not read it.
  const auto receipts = [&](std::int64_t margin) {
    shop at;
    engine code;
    std::string text;
    const auto perform = [&](std::string_view node, std::string_view contract,
                             std::string_view action, const value_map& arguments) {
      transaction tx(*rules(), at.newer, at.stored, at.facts(node, "clerk"));
      const auto done = code.perform(tx, contract, action, arguments);
      if (!done) tx.rewind();
      text += std::string(action) + ": "
              + (done ? "done"
                      : std::string(to_string(done.error().why)) + " " + done.error().detail)
              + ", " + std::to_string(tx.changes()) + " changes, "
              + std::to_string(tx.gas_used()) + " gas\n";
    };
    const auto store = [&](std::string_view node, std::int64_t guess) {
      perform(node, "shop", "store",
              make_row(
                  {{"row", make_row({{"id", "A1"}, {"margin", guess}})}, {"table", "orders"}}));
    };
    const auto of_entry = make_row({{"number", n(1)}, {"payer", "desk"}});
    store("hq", margin);
    must(at.settle("desk", "hq", 500, "A1"));
    store("desk", 7);
    must(at.dispute("desk", "desk", 1));
    for (const auto guess : {7, 8, 7}) {
      store("desk", guess);
      perform("desk", "settlement", "withdraw", of_entry);
    }
    return text;
  };
  BOOST_TEST(receipts(7) == receipts(8));
}

BOOST_AUTO_TEST_CASE(a_row_is_settled_only_by_its_contract_or_with_the_right_to_store_it) {
  BOOST_TEST(why(settle("coop", "hq", 500, "A1", "other")) == outcome::forbidden);
  BOOST_TEST(why(settle("coop", "hq", 500, "A1", "sho")) == outcome::forbidden);
  BOOST_TEST(why(settle("coop", "hq", 500, "A9")) == outcome::not_found);
  BOOST_TEST(why(settle_action(
                 "coop", "transfer",
                 {{"to", "hq"}, {"amount", cents(1)}, {"table", "shop.orders"}, {"key", "A1"}}))
             == outcome::forbidden);
  must(settle_action(
      "hq", "transfer",
      {{"to", "coop"}, {"amount", cents(1)}, {"table", "shop.orders"}, {"key", "A1"}}));
  BOOST_TEST(why(try_to_store("A1", 6)) == outcome::settled);
  BOOST_TEST(
      why(settle_action(
          "hq", "transfer",
          {{"to", "coop"}, {"amount", cents(1)}, {"table", "shop.notes"}, {"key", "2026,1"}}))
      == outcome::forbidden); // a table without `settles`
}

BOOST_AUTO_TEST_CASE(a_comma_in_a_key_is_escaped_as_everywhere_else) {
  const auto settle_order = [&](const std::string& key) {
    return settle_action(
        "hq", "transfer",
        {{"to", "coop"}, {"amount", cents(1)}, {"table", "shop.orders"}, {"key", key}});
  };
  store_order("a,b", 1);
  store_order("c,d", 1);
  must(settle_order("a\\,b"));
  must(settle_order("c,d"));
  BOOST_TEST(why(try_to_store("a,b", 2)) == outcome::settled);
  const value_list two_values{value("a,b"), value("c")};
  BOOST_TEST(key_text(two_values) == "a\\,b,c");
}

BOOST_AUTO_TEST_CASE(a_new_version_never_reopens_settled_rows) {
  const auto version = [](std::string table) {
    return *parse("return { contract = 'shop', version = 2, tables = { " + table
                      + ", other = { key = {'id'}, fields = { id = int64 } } } }",
                  "shop");
  };
  const auto now = version("orders = { key = {'id'}, fields = { id = text{max=40}, "
                           "scale = decimal{scale=2} }, settles = true }");
  const auto error_of = [&](std::string table) {
    const auto good = settlement::check_upgrade(now, version(std::move(table)));
    return good ? std::string() : good.error().context;
  };
  BOOST_TEST(error_of("orders = { key = {'id'}, fields = { id = one_of{'a', 'b'}, "
                      "added = optional(bool) }, settles = true }")
             == "");
  const std::string about =
      "table shop.orders has rows that are closed once they are settled; ";
  BOOST_TEST(error_of("orders = { key = {'id'}, fields = { id = text{max=40} } }")
             == about + "keep settles = true");
  BOOST_TEST(error_of("orders = { key = {'id'}, fields = { id = text{max=40} }, "
                      "settles = false }")
             == about + "keep settles = true");
  BOOST_TEST(
      error_of("moved = { key = {'id'}, fields = { id = text{max=40} }, settles = true }")
      == about + "keep the table");
  for (const std::string other_key :
       {"key = {'id'}, fields = { id = int64 }", "key = {'no'}, fields = { no = text{max=40} }",
        "key = {'id', 'no'}, fields = { id = text{max=40}, no = int64 }"})
    BOOST_TEST(error_of("orders = { " + other_key + ", settles = true }")
               == about + "keep its key");
  // A table can start to settle, and one that never settled can be removed.
  const auto without = version("orders = { key = {'id'}, fields = { id = int64 } }");
  BOOST_TEST(settlement::check_upgrade(without, now).has_value());
}

BOOST_AUTO_TEST_CASE(a_version_that_would_reopen_settled_rows_is_not_activated) {
  must(settle("coop", "hq", 500, "A1"));
  const auto activate = [&](const std::string& from, const std::string& to) {
    std::string source(shop_source);
    source.replace(source.find(from), from.size(), to);
    std::string why;
    must(run(facts("hq", "clerk"), [&](transaction& tx) -> result<void, refusal> {
      const auto activated = contracts::activate(tx, source, tx.facts().author);
      if (!activated) return activated.error();
      if (*activated) {
        why = (*activated)->text;
        BOOST_TEST(((*activated)->why == activation_fault::closed_rows));
      }
      // The version in force still protects the row.
      const auto changed = tx.put("shop.orders", make_row({{"id", "A1"}, {"price", n(6)}}));
      BOOST_TEST(!changed.has_value());
      return {};
    }));
    return why;
  };
  BOOST_TEST(activate(", settles = true", "")
             == "table shop.orders has rows that are closed once they are settled; keep "
                "settles = true");
  BOOST_TEST(activate("version = 1", "version = 2") == "");
}

BOOST_AUTO_TEST_CASE(nothing_is_settled_without_an_open_period) {
  close();
  BOOST_TEST(why(settle("coop", "hq", 5)) == outcome::period_closed);
  BOOST_TEST(why(settle_action("hq", "open_period", {{"period", "2026-11"}}))
             == outcome::wrong_state);
  must(settle_action("hq", "open_period", {{"period", "2026-12"}}));
  must(settle("coop", "hq", 5));
  BOOST_TEST(text_in(row("settlement.entries", {"CNY", "coop", n(1)}), "period") == "2026-12");
  BOOST_TEST(why(settle_action("coop", "transfer",
                               {{"to", "hq"}, {"amount", cents(1)}, {"period", "2026-11"}}))
             == outcome::period_closed);
}

BOOST_AUTO_TEST_CASE(entries_without_a_period_go_to_the_newest_open_one) {
  must(settle_action("hq", "open_period", {{"period", "2026-12"}}));
  next_block();
  must(settle_action("coop", "transfer",
                     {{"to", "hq"}, {"amount", cents(1)}, {"period", "2026-11"}}));
  must(settle("coop", "hq", 5));
  BOOST_TEST(text_in(row("settlement.entries", {"CNY", "coop", n(1)}), "period") == "2026-11");
  BOOST_TEST(text_in(row("settlement.entries", {"CNY", "coop", n(2)}), "period") == "2026-12");
  must(settle_action("hq", "close_period", {{"period", "2026-12"}}));
  must(settle("coop", "hq", 5)); // the older one is still open
  BOOST_TEST(text_in(row("settlement.entries", {"CNY", "coop", n(3)}), "period") == "2026-11");
}

BOOST_AUTO_TEST_CASE(closing_a_period_nets_the_debts_of_all_nodes) {
  pay("coop", "east", 100);
  pay("east", "west", 100);
  pay("west", "hq", 70);
  pay("hq", "west", 20);
  close();
  BOOST_TEST(due() == "coop hq 50\ncoop west 50\n");
}

BOOST_AUTO_TEST_CASE(the_payee_confirms_a_payment_and_the_balances_are_cleared) {
  pay("coop", "hq", 100);
  close();
  BOOST_TEST(why(settle_action("coop", "paid",
                               {{"period", "2026-11"}, {"from", "coop"}, {"amount", cents(1)}}))
             == outcome::not_found);
  must(settle_action("hq", "paid",
                     {{"period", "2026-11"}, {"from", "coop"}, {"amount", cents(60)}}));
  BOOST_TEST(due() == "coop hq 40\n");
  BOOST_TEST(
      why(settle_action("hq", "paid",
                        {{"period", "2026-11"}, {"from", "coop"}, {"amount", cents(41)}}))
      == outcome::out_of_range);
  must(settle_action("hq", "paid",
                     {{"period", "2026-11"}, {"from", "coop"}, {"amount", cents(40)}}));
  BOOST_TEST(due().empty());
  BOOST_TEST(balance("coop") == 0);
  BOOST_TEST(balance("hq") == 0);
}

BOOST_AUTO_TEST_CASE(a_statement_is_agreed_when_both_sides_confirm_it) {
  pay("coop", "hq", 100);
  pay("hq", "coop", 30);
  BOOST_TEST(why(confirm("hq", "coop")) == outcome::wrong_state); // not closed yet
  close();
  BOOST_TEST(why(confirm("hq", "east")) == outcome::not_found);
  must(confirm("hq", "coop"));
  BOOST_TEST(text_in(statement("coop", "hq"), "b_says") == "confirmed");
  BOOST_TEST(text_in(statement("coop", "hq"), "a_says") == "open");
  BOOST_TEST(units_in(statement("coop", "hq"), "a_owes") == 10'000);
  BOOST_TEST(units_in(statement("coop", "hq"), "b_owes") == 3'000);
  must(confirm("coop", "hq"));
  BOOST_TEST(why(dispute("coop", "coop", 1)) == outcome::period_closed);
}

BOOST_AUTO_TEST_CASE(a_statement_can_be_confirmed_only_in_its_current_revision) {
  pay("coop", "hq", 100);
  pay("coop", "hq", 30);
  close();
  const auto seen = number_in(statement("coop", "hq"), "revision");
  must(dispute("coop", "coop", 1));
  must(settle_action("coop", "withdraw", {{"payer", "coop"}, {"number", n(1)}}));
  BOOST_TEST(why(settle_action("hq", "confirm",
                               {{"period", "2026-11"}, {"with", "coop"}, {"revision", seen}}))
             == outcome::wrong_state);
  must(settle_action("hq", "confirm",
                     {{"period", "2026-11"}, {"with", "coop"}, {"revision", seen + 2}}));
}

BOOST_AUTO_TEST_CASE(a_statement_is_confirmed_or_disputed_only_by_its_parties) {
  pay("coop", "hq", 100);
  close();
  BOOST_TEST(why(dispute("east", "coop", 1)) == outcome::forbidden);
  BOOST_TEST(why(act("settlement", "coop", "confirm", {{"period", "2026-11"}, {"with", "hq"}},
                     "clerk", "shop"))
             == outcome::forbidden); // through a contract that the clerk calls
  must(settle_action("hq", "set_rule",
                     {{"rule", "statements"}, {"may", "clerk@coop, clerk@hq"}}));
  BOOST_TEST(why(act("settlement", "coop", "confirm", {{"period", "2026-11"}, {"with", "hq"}},
                     "intern"))
             == outcome::forbidden);
}

BOOST_AUTO_TEST_CASE(a_dispute_reopens_only_its_own_entry) {
  store_order("A2", 7);
  must(settle("coop", "hq", 500, "A1"));
  must(settle("coop", "hq", 700, "A2"));
  close();
  must(confirm("hq", "coop"));
  must(dispute("coop", "coop", 1));
  BOOST_TEST(text_in(statement("coop", "hq"), "a_says") == "disputed");
  BOOST_TEST(text_in(statement("coop", "hq"), "b_says") == "open"); // the statement has changed
  BOOST_TEST(due() == "coop hq 700\n");
  must(try_to_store("A1", 3));
  BOOST_TEST(why(try_to_store("A2", 3)) == outcome::settled);
  BOOST_TEST(why(settle("coop", "hq", 5)) == outcome::period_closed);
  BOOST_TEST(why(confirm("coop", "hq")) == outcome::wrong_state);
  BOOST_TEST(
      why(settle_action(
          "hq", "transfer",
          {{"to", "east"}, {"amount", cents(1)}, {"table", "shop.orders"}, {"key", "A1"}}))
      == outcome::forbidden);            // cannot replace an entry of another payer
  must(settle("coop", "hq", 300, "A1")); // replaces the first entry in the closed period
  BOOST_TEST(text_in(row("settlement.entries", {"CNY", "coop", n(1)}), "state") == "replaced");
  BOOST_TEST(number_in(row("settlement.entries", {"CNY", "coop", n(3)}), "corrects") == 1);
  BOOST_TEST(balance("coop") == -1000);
  BOOST_TEST(due() == "coop hq 1000\n");
  BOOST_TEST(why(try_to_store("A1", 4)) == outcome::settled);
  must(confirm("coop", "hq"));
  must(confirm("hq", "coop"));
}

BOOST_AUTO_TEST_CASE(a_payer_cannot_lower_its_debt_by_disputing_it) {
  pay("coop", "hq", 500);
  must(dispute("coop", "coop", 1));
  const auto correct = [&](const std::string& to, std::int64_t hundredths) {
    return settle_action("coop", "transfer",
                         {{"to", to}, {"amount", cents(hundredths)}, {"corrects", n(1)}});
  };
  BOOST_TEST(correct("hq", 499) == (refusal{outcome::forbidden, "amount"}));
  BOOST_TEST(correct("east", 500) == (refusal{outcome::forbidden, "to"}));
  BOOST_TEST(balance("hq") == 500);
  must(correct("hq", 510)); // a payer can raise its own debt
  BOOST_TEST(balance("hq") == 510);
  must(dispute("hq", "coop", 2)); // now the payee disputes it
  must(settle_action("coop", "transfer",
                     {{"to", "east"}, {"amount", cents(3)}, {"corrects", n(2)}}));
  BOOST_TEST(balance("hq") == 0);
  BOOST_TEST(balance("east") == 3);
}

BOOST_AUTO_TEST_CASE(a_correction_cannot_change_a_statement_that_both_parties_have_confirmed) {
  pay("coop", "hq", 500);
  pay("coop", "east", 200);
  close();
  must(confirm("coop", "east"));
  must(confirm("east", "coop"));
  must(dispute("hq", "coop", 1));
  const auto agreed = statement("coop", "east");
  const auto correct = [&](const std::string& to) {
    return settle_action("coop", "transfer",
                         {{"to", to}, {"amount", cents(1)}, {"corrects", n(1)}});
  };

  BOOST_TEST(why(correct("east")) == outcome::period_closed);

  BOOST_TEST((statement("coop", "east") == agreed));
  BOOST_TEST(balance("east") == 200);
  must(correct("hq"));
}

BOOST_AUTO_TEST_CASE(a_payer_cannot_lower_its_debt_by_settling_the_row_again) {
  must(settle("hq", "coop", 500, "A1"));
  must(dispute("hq", "hq", 1));
  const auto anew = [&](std::int64_t hundredths) {
    return settle_action("hq", "transfer",
                         {{"to", "coop"},
                          {"amount", cents(hundredths)},
                          {"table", "shop.orders"},
                          {"key", "A1"}});
  };
  BOOST_TEST(anew(1) == (refusal{outcome::forbidden, "amount"}));
  must(anew(500));
  BOOST_TEST(balance("coop") == 500);
}

BOOST_AUTO_TEST_CASE(a_contract_does_not_get_the_settlement_rights_of_its_caller) {
  const auto by_contract = [&](std::string_view action, auto arguments) {
    return act("settlement", "hq", action, arguments, "clerk", "shop");
  };
  using given = std::initializer_list<std::pair<std::string_view, value>>;
  BOOST_TEST(why(by_contract("set_rule", given{{"rule", "limits"}, {"may", "anyone"}}))
             == outcome::forbidden);
  BOOST_TEST(why(by_contract("set_limit", given{{"party", "coop"}, {"limit", cents(1)}}))
             == outcome::forbidden);
  BOOST_TEST(
      why(by_contract("define_currency",
                      given{{"currency", "EUR"}, {"decimals", n(2)}, {"limit", cents(1)}}))
      == outcome::forbidden);
  BOOST_TEST(why(by_contract("open_period", given{{"period", "2026-12"}}))
             == outcome::forbidden);
  BOOST_TEST(why(by_contract("close_period", given{{"period", "2026-11"}}))
             == outcome::forbidden);
  pay("coop", "east", 5);
  must(dispute("coop", "coop", 1));
  BOOST_TEST(why(by_contract("withdraw", given{{"payer", "coop"}, {"number", n(1)}}))
             == outcome::forbidden); // as an arbiter
  BOOST_TEST(why(by_contract("cancel", given{{"payer", "coop"}, {"number", n(1)}}))
             == outcome::forbidden);
}

BOOST_AUTO_TEST_CASE(a_dispute_cannot_be_withdrawn_after_its_row_changed) {
  must(settle("coop", "hq", 500, "A1"));
  must(dispute("coop", "coop", 1));
  must(try_to_store("A1", 4)); // the settled price was 5
  const auto withdraw = [&] {
    return settle_action("coop", "withdraw", {{"payer", "coop"}, {"number", n(1)}});
  };
  BOOST_TEST(withdraw() == (refusal{outcome::wrong_state, "row"}));
  must(try_to_remove("A1"));
  BOOST_TEST(withdraw() == (refusal{outcome::wrong_state, "row"}));
  store_order("A1", 5);
  BOOST_TEST(withdraw() == (refusal{outcome::wrong_state, "row"}));
  must(settle("coop", "hq", 500, "A1")); // ends the dispute instead
  BOOST_TEST(why(try_to_store("A1", 4)) == outcome::settled);
  must(dispute("coop", "coop", 2));
  must(settle_action("coop", "withdraw", {{"payer", "coop"}, {"number", n(2)}}));
}

BOOST_AUTO_TEST_CASE(withdrawing_a_dispute_restores_the_previous_state) {
  must(settle("coop", "hq", 500, "A1"));
  close();
  must(dispute("coop", "coop", 1));
  BOOST_TEST(due().empty());
  BOOST_TEST(why(settle_action("hq", "withdraw", {{"payer", "coop"}, {"number", n(1)}}))
             == outcome::done); // the rules name hq as arbiter
  const auto entry = row("settlement.entries", {"CNY", "coop", n(1)});
  BOOST_TEST(text_in(entry, "disputed_by").empty());
  BOOST_TEST(text_in(entry, "reason").empty());
  BOOST_TEST(due() == "coop hq 500\n");
  BOOST_TEST(why(try_to_store("A1", 4)) == outcome::settled);
  BOOST_TEST(balance("coop") == -500);
  must(confirm("coop", "hq"));
}

BOOST_AUTO_TEST_CASE(the_payee_can_cancel_a_disputed_entry) {
  pay("coop", "east", 500);
  close();
  must(dispute("coop", "coop", 1));
  BOOST_TEST(why(settle_action("coop", "cancel", {{"payer", "coop"}, {"number", n(1)}}))
             == outcome::forbidden);
  must(settle_action("east", "cancel", {{"payer", "coop"}, {"number", n(1)}}));
  BOOST_TEST(balance("coop") == 0);
  BOOST_TEST(balance("east") == 0);
  BOOST_TEST(due().empty());
  BOOST_TEST(why(settle_action("east", "cancel", {{"payer", "coop"}, {"number", n(1)}}))
             == outcome::wrong_state);
}

BOOST_AUTO_TEST_CASE(canceling_an_entry_reopens_its_row) {
  must(settle("coop", "east", 500, "A1"));
  must(dispute("coop", "coop", 1));
  must(settle_action("east", "cancel", {{"payer", "coop"}, {"number", n(1)}}));
  must(try_to_store("A1", 9));
  must(settle("coop", "east", 900, "A1"));
  BOOST_TEST(balance("coop") == -900);
}

BOOST_AUTO_TEST_CASE(a_dispute_after_payment_sends_the_difference_back) {
  pay("coop", "hq", 500);
  close();
  must(settle_action("hq", "paid",
                     {{"period", "2026-11"}, {"from", "coop"}, {"amount", cents(500)}}));
  must(dispute("hq", "coop", 1));
  BOOST_TEST(due() == "hq coop 500\n");
  must(settle_action("coop", "transfer",
                     {{"to", "hq"}, {"amount", cents(400)}, {"corrects", n(1)}}));
  BOOST_TEST(due() == "hq coop 100\n");
  must(settle_action("coop", "paid",
                     {{"period", "2026-11"}, {"from", "hq"}, {"amount", cents(100)}}));
  BOOST_TEST(balance("coop") == 0);
  BOOST_TEST(balance("hq") == 0);
}

BOOST_AUTO_TEST_CASE(a_refused_settlement_changes_nothing) {
  const auto refused = run(facts("hq", "clerk", "shop"), [&](transaction& tx) {
    settlement::transfer transfer{
        .from = "coop", .to = "hq", .amount = *cents(100'001).as<decimal>(), .currency = "CNY"};
    BOOST_TEST(!settlement::settle(tx, transfer).has_value());
    return result<void, refusal>(); // the action continues
  });
  BOOST_TEST(why(refused) == outcome::done);
  BOOST_TEST(rows("settlement.entries").empty());
  BOOST_TEST(rows("settlement.statements").empty());
}

BOOST_AUTO_TEST_CASE(the_request_of_a_contract_is_parsed_or_refused) {
  const auto read = [](std::initializer_list<std::pair<std::string_view, value>> given) {
    return settlement::transfer_from(make_row(given), "shop");
  };
  const auto good = read({{"from", "coop"},
                          {"to", "hq"},
                          {"amount", decimal{15, 1}},
                          {"table", "orders"},
                          {"key", "A1"}});
  BOOST_TEST_REQUIRE(good.has_value());
  BOOST_TEST(good->table == "shop.orders");
  BOOST_TEST((good->key == value_list{"A1"}));
  BOOST_TEST(good->amount.units == 15'000);
  BOOST_TEST(!read({{"from", "coop"}, {"to", "hq"}}).has_value());
  BOOST_TEST(!read({{"from", "coop"}, {"to", "hq"}, {"amount", "x"}}).has_value());
  BOOST_TEST(!read({{"from", "coop"}, {"amount", n(1)}}).has_value());
  BOOST_TEST(!read({{"from", "coop"}, {"to", "hq"}, {"amount", n(1)}, {"table", "orders"}})
                  .has_value());
  BOOST_TEST(
      !read({{"from", "coop"}, {"to", "hq"}, {"amount", n(1)}, {"colour", "red"}}).has_value());
  BOOST_TEST(!read({{"from", n(1)}, {"to", "hq"}, {"amount", n(1)}}).has_value());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace settlement_tests
