// Parties without a node (contracts/parties.md), through the executor.
#include "contracts/builtin/mesh/lifecycle.hpp"
#include "contracts/builtin/mesh/parties.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "tests/unit/contracts/changing_mesh.hpp"

namespace membership_tests {

namespace {

/// The node `b` hosts the parties `e` and `f`.
struct hosting_mesh : changing_mesh {
  hosting_mesh() {
    BOOST_TEST_REQUIRE(set({hosted("e", "b"), hosted("f", "b")}) == "done");
    BOOST_TEST_REQUIRE(act(a, "settlement.define_currency",
                           {{"currency", "CNY"}, {"decimals", two}, {"limit", decimal{100, 0}}})
                       == "done");
    BOOST_TEST_REQUIRE(act(a, "settlement.open_period", {{"period", "now"}}) == "done");
  }

  static value hosted(const std::string& name, const char* host) {
    return make_row({{"name", name}, {"tier", "level3"}, {"host", host}});
  }
  std::string set(value_list entries) { return decide("set_parties", {{"parties", entries}}); }
  std::string change(fields entry) { return set({make_row(entry)}); }

  operation of(node_index party, operation made) const {
    made.home = party;
    return made;
  }
  operation by(node_index party, const std::string& action, fields given,
               const char* account = "admin") const {
    return of(party, make(account, action, make_row(given)));
  }
  static operation signed_with(const std::string& key, operation made) {
    made.author_signature =
        key_named(key).sign(author_signing_digest({}, *made.home, made).raw);
    return made;
  }
  operation transfer(node_index party) const {
    return by(party, "settlement.transfer", {{"to", "a"}, {"amount", decimal{5, 0}}});
  }
  value_map row(std::string_view table, std::initializer_list<value> key) {
    return transaction(*rules, newer, stored, {}).get(table, key)->value_or(value_map());
  }
  std::int64_t balance(const char* party) {
    return units_in(row("settlement.accounts", {"CNY", party}), "balance");
  }
  std::string distribute(const char* kind, const char* to) {
    run(a, store_item());
    return act(a, "shop.distribute",
               {{"table", "items"}, {"key", value_list{"x"}}, {"to", make_row({{kind, to}})}});
  }

  const std::int64_t one = 1, two = 2;
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(hosted_parties, hosting_mesh)

BOOST_AUTO_TEST_CASE(only_the_host_vouches_for_a_party) {
  BOOST_TEST(run(a, of(e, store_item())) == "no receipt");
  BOOST_TEST(run(b, of(e, store_item())) == "done");
  BOOST_TEST(last.author_party == "e");
  BOOST_TEST(run(b, by(e, "void_token", {{"digest", bytes(32)}}, "node")) == "no receipt");
}

BOOST_AUTO_TEST_CASE(a_hosted_party_does_not_vote_and_is_no_node) {
  BOOST_TEST(run(b, by(e, "set_parties", {{"parties", value_list{hosted("g", "b")}}}))
             == "forbidden");
  BOOST_TEST(run(b, by(e, "move_node", {{"name", "e"}, {"address", "x:1"}})) == "unknown_node");
  BOOST_TEST(run(b, by(e, "checkpoint", {})) == "forbidden");
  BOOST_TEST(run(b, by(e, "propose_freeze", {{"contract", "shop"}})) == "done");
  const auto proposal = *find(rows("mesh.proposals").at(0), "id");
  BOOST_TEST(run(b, by(e, "approve", {{"proposal", proposal}})) == "forbidden");
  BOOST_TEST(remove(e) == "unknown_node");
  BOOST_TEST(change({{"name", "g"}, {"tier", "level3"}, {"host", "e"}}) == "unknown_host g");
  BOOST_TEST(mesh().quorum() == 3u);
}

BOOST_AUTO_TEST_CASE(administrators_change_only_the_accounts_of_their_party) {
  BOOST_TEST(run(b, by(e, "add_account", {{"name", "erp"}})) == "done");
  BOOST_TEST((mesh().find_account("erp@e") && !mesh().find_account("erp@b")));
  const fields disable = {{"name", "erp"}, {"active", false}};
  BOOST_TEST(act(b, "change_account", disable) == "not_found");
  BOOST_TEST(run(b, by(f, "change_account", disable)) == "not_found");
}

BOOST_AUTO_TEST_CASE(only_the_host_limits_a_party) {
  const fields limit = {{"name", "e"}, {"bytes_per_day", one}};
  BOOST_TEST(act(a, "limit_party", limit) == "forbidden");
  BOOST_TEST(act(b, "limit_party", limit, "clerk") == "forbidden");
  BOOST_TEST(run(b, by(e, "limit_party", limit)) == "forbidden");
  BOOST_TEST(act(b, "limit_party", limit) == "done");
  BOOST_TEST((mesh().parties[e].limits.bytes_per_day == 1u));
  BOOST_TEST(run(b, by(e, "change_account", {{"name", "admin"}, {"bytes_per_day", two}}))
             == "hosted");
}

BOOST_AUTO_TEST_CASE(one_list_is_admitted_as_a_whole_and_can_be_read_until_then) {
  value_list list;
  for (std::size_t i = 0; i < parties::max_at_once; ++i)
    list.push_back(hosted("platform-" + std::to_string(1000 + i), "c"));
  act(a, "set_parties", {{"parties", list}});
  act(b, "set_parties", {{"parties", list}});
  BOOST_TEST(rows(parties::changes_table).size() == list.size());
  BOOST_TEST(mesh().parties.size() == 6u);
  BOOST_TEST(act(c, "set_parties", {{"parties", list}}) == "done");
  BOOST_TEST(mesh().parties.size() == 506u);
  BOOST_TEST(rows(parties::changes_table).empty());
  BOOST_TEST(run(c, of(505, store_item())) == "done");
  BOOST_TEST(set(list) == "same_parties");
}

BOOST_AUTO_TEST_CASE(a_refusal_names_the_entry_and_changes_nothing) {
  BOOST_TEST(set({hosted("g", "a"), hosted("level1", "a")}) == "bad_name level1");
  BOOST_TEST(set({hosted("g", "a"), hosted("g", "b")}) == "not_sorted g");
  BOOST_TEST(change({{"name", "g"}, {"host", "a"}}) == "unknown_party g");
  BOOST_TEST(change({{"name", "a"}, {"host", "b"}}) == "has_node a");
  BOOST_TEST(change({{"name", "a"}, {"leave", true}}) == "has_node a");
  BOOST_TEST(change({{"name", "e"}, {"leave", true}, {"host", "a"}}) == "bad_entry e");
  BOOST_TEST((mesh().parties.size() == 6u && rows(parties::changes_table).empty()));
}

BOOST_AUTO_TEST_CASE(a_party_with_the_name_of_a_tier_loses_its_rights_with_the_tier) {
  const contracts::actor moved{"clerk", "level1", tier::level3};
  BOOST_TEST(!contracts::is_named("level1", moved, /*is_admin=*/false));
  BOOST_TEST(contracts::is_named("level3", moved, /*is_admin=*/false));
  BOOST_TEST(contracts::is_named("clerk@level1", moved, /*is_admin=*/false));
}

BOOST_AUTO_TEST_CASE(a_tier_changes_unless_nobody_could_change_the_rules_afterwards) {
  BOOST_TEST(set({make_row({{"name", "d"}, {"tier", "level2"}}),
                  make_row({{"name", "e"}, {"tier", "service"}})})
             == "done");
  BOOST_TEST((mesh().parties[d].at == tier::level2 && mesh().parties[e].at == tier::service));
  BOOST_TEST(act(a, "settlement.set_rule", {{"rule", "rules"}, {"may", "service"}}) == "done");
  BOOST_TEST(change({{"name", "e"}, {"tier", "level3"}}) == "settlement_rules");
}

BOOST_AUTO_TEST_CASE(the_host_confirms_deliveries_for_its_parties_and_no_others) {
  BOOST_TEST(distribute("tier", "level3") == "done");
  BOOST_TEST(change({{"name", "f"}, {"host", "c"}}) == "done");
  const value_list both{make_row({{"party", "e"}, {"last", one}}),
                        make_row({{"party", "f"}, {"last", one}})};
  BOOST_TEST(act(b, "distribution.confirm", {{"inboxes", both}}, "node") == "done");
  BOOST_TEST(number_in(row("distribution.inboxes", {"e"}), "applied") == 1);
  BOOST_TEST(number_in(row("distribution.inboxes", {"f"}), "applied") == 0);
}

BOOST_AUTO_TEST_CASE(a_party_moves_with_its_balance_and_the_old_host_cannot_return_as_a_guest) {
  BOOST_TEST(run(b, transfer(e)) == "done");
  const fields plant = {{"name", "admin"}, {"key", public_of("planted")}, {"admit", "d"}};
  BOOST_TEST(run(b, by(e, "change_account", plant)) == "done");
  BOOST_TEST(run(d, signed_with("planted", transfer(e))) == "done");
  BOOST_TEST(change({{"name", "e"}, {"host", "c"}}) == "done");
  BOOST_TEST(run(b, transfer(e)) == "no receipt");
  BOOST_TEST(run(d, signed_with("planted", transfer(e))) == "no receipt");
  BOOST_TEST(run(c, transfer(e)) == "done");
  BOOST_TEST(balance("e") == -150'000);
}

BOOST_AUTO_TEST_CASE(the_host_serves_a_party_until_its_own_node_has_started) {
  run(b, transfer(e));
  BOOST_TEST(add(e) == "done");
  BOOST_TEST(run(b, transfer(e)) == "done");
  BOOST_TEST(run(e, transfer(e)) == "no receipt");
  BOOST_TEST(run(b, of(e, offer(e))) == "no receipt");
  BOOST_TEST(run(b, by(e, "change_account",
                       {{"name", "admin"}, {"key", public_of("planted")}, {"admit", "d"}}))
             == "moving");
  next_epoch({e, a, b, c});
  BOOST_TEST(run(b, transfer(e)) == "no receipt");
  BOOST_TEST(run(e, transfer(e)) == "done");
  BOOST_TEST((role(e) == "voter" && balance("e") == -150'000));
}

BOOST_AUTO_TEST_CASE(the_voters_can_restore_a_key_that_the_party_has_replaced) {
  change({{"name", "e"}, {"key", public_of("own")}});
  run(b, signed_with("own",
                     by(e, "change_account", {{"name", "admin"}, {"key", public_of("lost")}})));
  BOOST_TEST(run(b, signed_with("own", transfer(e))) == "unsigned_operation");
  BOOST_TEST(change({{"name", "e"}, {"key", public_of("own")}}) == "done");
  BOOST_TEST(run(b, signed_with("own", transfer(e))) == "done");
}

BOOST_AUTO_TEST_CASE(a_party_with_a_key_can_get_a_node) {
  change({{"name", "e"}, {"key", public_of("own")}});
  add_voter();
  BOOST_TEST(run(e, transfer(e)) == "done");
}

BOOST_AUTO_TEST_CASE(a_party_whose_node_never_starts_stays_hosted_and_can_try_again) {
  run(b, transfer(f));
  add(f, true);
  BOOST_TEST(remove(f) == "done");
  BOOST_TEST(run(b, transfer(f)) == "done");
  BOOST_TEST(decide("add_node", {{"name", "f"},
                                 {"tier", "level3"},
                                 {"address", "host:1"},
                                 {"link_key", public_of("second")},
                                 {"observer", true}})
             == "done");
  BOOST_TEST(act(f, "started", {}, "node") == "done");
  BOOST_TEST(run(f, transfer(f)) == "done");
}

BOOST_AUTO_TEST_CASE(a_party_leaves_when_it_has_settled_and_its_name_is_never_free) {
  run(b, transfer(e));
  BOOST_TEST(change({{"name", "e"}, {"leave", true}}) == "unsettled_money");
  BOOST_TEST(change({{"name", "e"}, {"leave", true}, {"force", true}}) == "done");
  BOOST_TEST(change({{"name", "f"}, {"leave", true}}) == "done");
  BOOST_TEST(run(b, of(f, store_item())) == "no receipt");
  BOOST_TEST(distribute("party", "f") == "not_found");
  BOOST_TEST(set({hosted("f", "b")}) == "name_taken f");
  BOOST_TEST(add(f) == "name_taken");
}

BOOST_AUTO_TEST_CASE(removing_a_host_needs_force_and_suspends_its_parties_until_they_move) {
  constexpr node_index g = 6;
  add_observer(g);
  change({{"name", "e"}, {"host", "g"}});
  BOOST_TEST(remove(g) == "hosts_parties");
  BOOST_TEST(decide("remove_node", {{"name", "g"}, {"force", true}}) == "done");
  BOOST_TEST(run(g, transfer(e)) == "unknown_account");
  BOOST_TEST(distribute("party", "e") == "done");
  change({{"name", "e"}, {"host", "a"}});
  BOOST_TEST(run(a, transfer(e)) == "done");
}

BOOST_AUTO_TEST_CASE(
    the_host_cannot_change_the_accounts_or_spend_the_money_of_a_party_with_a_key) {
  const fields plant = {{"name", "spy"}, {"admin", true}, {"key", public_of("planted")}};
  BOOST_TEST(run(b, by(e, "add_account", plant)) == "done");
  BOOST_TEST(change({{"name", "e"}, {"key", public_of("own")}}) == "done");
  const auto in_transaction = [](operation whole) {
    const auto step = make_step(std::exchange(whole.contract, {}),
                                std::exchange(whole.action, transaction_action),
                                *decode<value_map>(whole.arguments.encoding()));
    whole.arguments = make_row({{"steps", value_list{step}}});
    return whole;
  };
  for (const auto& each :
       {by(e, "change_account", {{"name", "admin"}, {"key", public_of("planted")}}),
        transfer(e), in_transaction(transfer(e)), by(e, "shop.pay", {}),
        signed_with("planted", by(e, "add_account", {{"name", "x"}}, "spy"))})
    BOOST_TEST(run(b, each) == "unsigned_operation", each.contract << "." << each.action);
  BOOST_TEST(balance("e") == 0);
  BOOST_TEST(run(b, of(e, store_item())) == "done");
  BOOST_TEST(run(b, signed_with("own", transfer(e))) == "done");
  BOOST_TEST(run(b, signed_with("own", by(e, "shop.pay", {}))) == "done");
  BOOST_TEST(
      run(b, signed_with("own", by(e, "change_account", {{"name", "admin"}, {"admin", false}})))
      == "last_administrator");
}

BOOST_AUTO_TEST_CASE(hosted_parties_share_one_quota_of_proposals_beside_that_of_their_host) {
  value_list list;
  for (char name = 'g'; name <= 'z'; ++name)
    list.push_back(hosted({name}, "b"));
  set(list);
  std::size_t accepted = 0;
  for (node_index party = e; party < mesh().parties.size(); ++party)
    accepted += run(b, by(party, "propose_freeze", {{"contract", "shop"}})) == "done";
  BOOST_TEST(accepted == lifecycle::max_open_of_node);
  BOOST_TEST(act(b, "propose_freeze", {{"contract", "shop"}}) == "done");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace membership_tests
