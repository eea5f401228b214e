// The membership actions of the contract `mesh` (S19 to S21, S30.2, S31.3), through the
// executor.
#include "tests/unit/contracts/changing_mesh.hpp"

namespace membership_tests {

BOOST_FIXTURE_TEST_SUITE(membership_actions, changing_mesh)

BOOST_AUTO_TEST_CASE(s20_only_equal_and_recent_votes_of_a_quorum_of_administrators_decide) {
  add_observer(e);
  const auto move = [&](node_index node, const char* to, const char* author = "admin") {
    return act(node, "move_node", {{"name", "d"}, {"address", to}}, author);
  };
  BOOST_TEST(move(a, "x:1", "clerk") == "forbidden");
  BOOST_TEST(move(a, "x:1", "node") == "forbidden");
  BOOST_TEST(move(e, "x:1") == "forbidden");
  move(a, "x:1");
  now.time_ms += membership::vote_lifetime_ms + 1;
  move(c, "y:1");
  move(b, "x:1");
  move(b, "x:1");
  BOOST_TEST(number_in(last.events.at(0).fields, "votes") == 1);
  move(c, "x:1");
  BOOST_TEST(mesh().parties[d].address == "");
  move(a, "x:1");
  BOOST_TEST(mesh().parties[d].address == "x:1");
  BOOST_TEST(rows("mesh.node_votes").empty());
  move(d, "[::1]:2");
  BOOST_TEST(mesh().parties[d].address == "[::1]:2");
  for (const auto* bad : {"host", ":11", "host:", "x:0", "x:65536", "a b:1", "[x]:1", "[::1:1"})
    BOOST_TEST(move(d, bad) == "bad_address", bad);
}

BOOST_AUTO_TEST_CASE(s19_already_the_first_vote_for_an_invalid_change_is_refused) {
  const auto first_vote = [&](const char* name, const char* key) {
    return act(a, "add_node",
               {{"name", name},
                {"tier", "service"},
                {"address", "x:1"},
                {"link_key", public_of(key)}});
  };
  BOOST_TEST(first_vote("b", "new") == "name_taken");
  BOOST_TEST(first_vote("level1", "new") == "bad_name");
  BOOST_TEST(first_vote("e", "b") == "key_taken");
  BOOST_TEST(first_vote("e", "first b") == "key_taken");
  BOOST_TEST(remove(d) == "too_few_voters");
  BOOST_TEST(remove(f) == "unknown_node");
  BOOST_TEST(rows("mesh.node_votes").empty());
  auto full = mesh();
  full.parties.resize(limits::max_nodes, {.role = node_role::candidate});
  rules = rules->with_mesh(full);
  BOOST_TEST(first_vote("e", "new") == "too_many_nodes");
}

BOOST_AUTO_TEST_CASE(s21_a_candidate_that_never_starts_blocks_nothing) {
  add(e);
  BOOST_TEST(!mesh().needs_epoch());
  BOOST_TEST(run(e, store_item()) == "unknown_account");
  BOOST_TEST(remove(d) == "too_few_voters");
  add(f);
  ready({f, a, b});
  BOOST_TEST(mesh().newest.epoch == 1u);
  next_epoch({c});
  BOOST_TEST((role(e) == "candidate" && role(f) == "voter"));
  BOOST_TEST(run(f, store_item()) == "done");
  BOOST_TEST(remove(e) == "done");
  BOOST_TEST((role(e) == "retired" && !mesh().needs_epoch()));
  BOOST_TEST(add(e) == "name_taken");
}

BOOST_AUTO_TEST_CASE(s21_the_smaller_of_both_voter_sets_limits_the_missing_offers) {
  constexpr node_index g = 6;
  add_voter();
  add(f);
  next_epoch({f, a, b, c, d});
  add(g); // from six voters to seven: two may be faulty afterwards
  ready({g, a, b, c, d});
  BOOST_TEST(mesh().newest.epoch == now.epoch);
  next_epoch({e});
  remove(g);
  ready({a, b, c, d});
  BOOST_TEST(mesh().newest.epoch == now.epoch);
  next_epoch({e});
}

BOOST_AUTO_TEST_CASE(s21_after_the_sealing_offers_are_ignored_and_decisions_wait) {
  add(e);
  const auto late = offer(d);
  ready({e, a, b, c});
  const auto sealed = mesh().newest;
  BOOST_TEST(run(d, late) == "no_change");
  BOOST_TEST(run(d, offer(d)) == "no_change");
  BOOST_TEST(remove(d) == "done");
  BOOST_TEST((mesh().newest == sealed && role(d) == "leaving"));
  ++now.epoch;
  BOOST_TEST(run(d, late) == "no_change");
  BOOST_TEST(run(d, offer(d)) == "role");
  next_epoch({a, b, e});
  BOOST_TEST(mesh().parties[d].last_epoch == 2u);
  BOOST_TEST(run(d, store_item()) == "unknown_account");
}

BOOST_AUTO_TEST_CASE(s21_a_node_can_offer_only_its_own_key_and_only_when_it_has_caught_up) {
  const auto honest = offer(a);
  auto copy = honest;
  const auto signed_by_b =
      hash(digest_kind::record,
           {as_bytes("offer"), mesh().newest.id().raw,
            raw_in<public_key>(copy.arguments.decoded(), "vote_key").raw, as_bytes("b")});
  put(copy.arguments, "link_proof", raw_value(key_named("b").sign(signed_by_b.raw)));
  BOOST_TEST(run(b, copy) == "bad_proof");
  BOOST_TEST(run(a, honest) == "done");
  BOOST_TEST(run(b, copy) == "key_taken");
  const auto first = mesh().parties[a].offered;
  ready({a});
  BOOST_TEST((mesh().parties[a].offered != first));
  const auto behind = offer(b);
  now.height += membership::max_blocks_behind;
  BOOST_TEST(run(b, behind) == "height");
}

BOOST_AUTO_TEST_CASE(s21_a_node_causes_at_most_one_epoch_an_hour) {
  next_epoch({a, b, c});
  BOOST_TEST(run(a, offer(a)) == "too_soon");
  next_epoch({b, a, c});
  now.time_ms += membership::epoch_pause_ms;
  next_epoch({a, b, c});
}

BOOST_AUTO_TEST_CASE(s20_a_new_link_key_locks_out_the_thief) {
  ready({d});
  decide("rekey_node", {{"name", "d"}, {"link_key", public_of("new")}});
  BOOST_TEST(!mesh().needs_epoch());
  next_epoch({a, b, c}); // the owner is still away
  BOOST_TEST(run(d, offer(d, "new")) == "done");
  const auto owners = mesh().parties[d].offered;
  BOOST_TEST(run(d, offer(d)) == "bad_proof");
  next_epoch({a, b});
  BOOST_TEST((mesh().newest.find(d)->vote_key == owners));
  BOOST_TEST(run(d, offer(d, "new")) == "too_soon");
}

BOOST_AUTO_TEST_CASE(a_removal_that_is_taken_back_causes_no_epoch) {
  add_voter();
  remove(e);
  ready({a, b});
  BOOST_TEST(decide("keep_node", {{"name", "e"}}) == "done");
  BOOST_TEST((role(e) == "voter" && !mesh().needs_epoch()));
}

BOOST_AUTO_TEST_CASE(a_new_vm_needs_new_offers_and_executes_from_its_epoch_on) {
  ready({a});
  const auto for_old_vm = offer(b);
  BOOST_TEST(upgrade({"mesh version 3, skips one", {}}) == "not_next_version");
  upgrade({"mesh version 2, unknown", {}});
  BOOST_TEST(!mesh().parties[a].offered);
  BOOST_TEST(run(b, for_old_vm) == "vm");
  upgrade(carried_vms().front());
  BOOST_TEST(!mesh().needs_epoch());
  upgrade({"mesh version 2, later", {}});
  ready({a, b, c});
  transaction sealed(*rules, newer, stored, {.epoch = 1});
  BOOST_TEST(*version_in_force(sealed) == 1);
  transaction begun(*rules, newer, stored, {.epoch = 2});
  BOOST_TEST(*version_in_force(begun) == 2);
}

BOOST_AUTO_TEST_CASE(s20_two_of_four_voters_change_neither_members_nor_contracts) {
  const auto both = [&](const char* action, fields given, const char* author = "admin") {
    act(a, action, given, author);
    return act(b, action, given, author);
  };
  const auto before = mesh().newest;
  BOOST_TEST(both("survive", {{"epoch", std::int64_t{1}}, {"nodes", "a, b"}}, "node")
             == "unknown_action");
  both("add_node",
       {{"name", "e"}, {"tier", "level1"}, {"address", "x:1"}, {"link_key", public_of("e")}});
  both("rekey_node", {{"name", "c"}, {"link_key", public_of("thief")}});
  both("move_node", {{"name", "d"}, {"address", "x:1"}});
  ready({a, b});
  BOOST_TEST((mesh().newest == before));
  BOOST_TEST(mesh().parties.size() == 4u);
  BOOST_TEST((mesh().parties[c].link_key == before.voters[c].link_key));
  BOOST_TEST(mesh().parties[d].address.empty());

  BOOST_TEST_REQUIRE(act(a, "propose",
                         {{"contract", "coup"},
                          {"version", std::int64_t{1}},
                          {"source", R"(return { contract = "coup", version = 1,
    tables = { items = { key = {"id"}, fields = { id = text{max=8} }, read = {"anyone"} } } })"}})
                     == "done");
  const auto proposal = *find(rows("mesh.proposals").at(0), "id");
  const value none = std::int64_t{0};
  for (const node_index each : {a, b, c})
    BOOST_TEST(act(each, "verdict",
                   {{"proposal", proposal},
                    {"good", true},
                    {"tests", none},
                    {"rows", none},
                    {"replayed", none},
                    {"differing", none}},
                   "node")
               == "done");
  BOOST_TEST(both("approve", {{"proposal", proposal}}) == "done");
  BOOST_TEST(!rules->find_contract("coup"));
  act(c, "approve", {{"proposal", proposal}});
  BOOST_TEST(rules->find_contract("coup"));
}

BOOST_AUTO_TEST_CASE(s30_6_a_recovery_replaces_a_sealed_voter_set_and_keeps_its_decisions) {
  auto next = mesh().newest;
  add(e);
  ready({e});
  remove(b);
  ready({a, c});
  BOOST_TEST_REQUIRE(role(b) == "retired");
  ++next.epoch;
  next.voters.resize(2);
  next.voters[a].address = "moved:1";
  const auto plan = recovery_plan::make({now}, {.next = next, .prepared_ms = 1'000'000'000});
  const auto executed = executor.execute(
      *plan.block, {}, {}, {newer, stored, [](auto&, auto&) { return false; }, runs, rules});
  stored.apply(++now.height, executed.result.changes, executed.indexes);
  newer.stored(now.height);
  rules = executed.rules;
  check_restart();
  BOOST_TEST((mesh().newest == next));
  BOOST_TEST(mesh().parties[a].address == "moved:1");
  BOOST_TEST(role(b) == "leaving");
  for (const auto absent : {c, d, e})
    BOOST_TEST(role(absent) == "candidate");
  for (const auto& inbox : rows("distribution.inboxes"))
    BOOST_TEST(number_in(inbox, "last") == 1'000'000'000'000);
  ++now.epoch;
  next_epoch({c, a});
  BOOST_TEST(role(c) == "voter");
  BOOST_TEST(role(b) == "retired");
}

BOOST_AUTO_TEST_CASE(s31_only_a_valid_origin_signature_of_a_member_gets_a_receipt) {
  const auto carry = [&](node_index node, const char* key) {
    return run(a, forwarded_batch_of(node, key, {store_item()})[0]);
  };
  BOOST_TEST(carry(e, "e") == "no receipt");
  add_observer(e);
  BOOST_TEST(carry(e, "a") == "no receipt");
  BOOST_TEST(carry(e, "e") == "done");
  BOOST_TEST(last.author.home == node_index{e});
  auto as_carrier = store_item();
  as_carrier.home = a;
  BOOST_TEST(run(a, forwarded_batch_of(e, "e", {as_carrier})[0]) == "no receipt");
  remove(e);
  BOOST_TEST(carry(e, "e") == "no receipt");
}

BOOST_AUTO_TEST_CASE(s31_no_operation_of_a_changed_forwarded_batch_gets_a_receipt) {
  add_observer(e);
  add_observer(f);
  const auto receipts = [&](const std::function<void(std::vector<operation>&)>& change) {
    auto forwarded = forwarded_batch_of(e, "e", {store_item(), store_item(), store_item()});
    change(forwarded);
    return run_batch(a, forwarded).size();
  };
  BOOST_TEST(receipts([](auto&) {}) == 3u);
  BOOST_TEST(receipts([](auto& batch_operations) { batch_operations[2].arguments = {}; })
             == 0u);
  BOOST_TEST(receipts([](auto& batch_operations) { --batch_operations[1].valid_until_ms; })
             == 0u);
  BOOST_TEST(receipts([](auto& batch_operations) { batch_operations[1].author = "clerk"; })
             == 0u);
  BOOST_TEST(
      receipts([](auto& batch_operations) { batch_operations[1].author_signature.emplace(); })
      == 0u);
  BOOST_TEST(receipts([](auto& batch_operations) { batch_operations[1].home = node_index{e}; })
             == 0u);
  BOOST_TEST(receipts([](auto& batch_operations) { batch_operations[2].carried->node = f; })
             == 0u);
  BOOST_TEST(
      receipts([](auto& batch_operations) { batch_operations.erase(batch_operations.begin()); })
      == 0u);
  BOOST_TEST(receipts([](auto& batch_operations) {
               batch_operations.erase(batch_operations.begin() + 1);
             })
             == 0u);
  BOOST_TEST(receipts([](auto& batch_operations) { batch_operations.pop_back(); }) == 0u);
  BOOST_TEST(receipts([](auto& batch_operations) {
               batch_operations.push_back(batch_operations.back());
             })
             == 0u);
  BOOST_TEST(receipts([](auto& batch_operations) {
               std::swap(batch_operations[1], batch_operations[2]);
             })
             == 0u);
  BOOST_TEST(receipts([](auto& batch_operations) {
               batch_operations[1].carried = batch_operations[0].carried;
             })
             == 0u);
}

BOOST_AUTO_TEST_CASE(s31_an_origin_signature_covers_nothing_after_its_forwarded_batch) {
  add_observer(e);
  auto all = forwarded_batch_of(e, "e", {store_item(), store_item()});
  for (const auto& each : forwarded_batch_of(e, "e", {store_item(), store_item()}))
    all.push_back(each);
  all.push_back(store_item());
  all.push_back(store_item());
  all.back().carried = origin_mark{e};
  const auto receipts = run_batch(a, all);
  BOOST_TEST_REQUIRE(receipts.size() == 5u);
  BOOST_TEST(receipts[3].author.home == node_index{e});
  BOOST_TEST(receipts[4].author.home == node_index{a});
}

BOOST_AUTO_TEST_CASE(s20_approval_rules_count_voters_and_must_remain_possible) {
  add_voter();
  add_observer(f);
  act(f, "propose_rules",
      {{"contract", "*"},
       {"propose", "anyone"},
       {"approve", "a, b, c, e"},
       {"approvals", std::int64_t{4}},
       {"verdicts", std::int64_t{0}}});
  const auto id = text_in(last.events.at(0).fields, "proposal");
  BOOST_TEST(act(f, "approve", {{"proposal", id}}) == "forbidden");
  BOOST_TEST(decide("approve", {{"proposal", id}}) == "done");
  BOOST_TEST(remove(e) == "approval_rules");
  act(d, "propose_freeze", {{"contract", "shop"}});
  const auto of_retired = text_in(last.events.at(0).fields, "proposal");
  BOOST_TEST(remove(d) == "done");
  next_epoch({a, b, c});
  BOOST_TEST(act(a, "approve", {{"proposal", of_retired}}) == "done");
  BOOST_TEST(last.events.at(0).name == "proposal_refused");
}

BOOST_AUTO_TEST_CASE(the_approval_of_a_retired_voter_no_longer_counts) {
  add_voter();
  act(a, "propose_freeze", {{"contract", "shop"}});
  const auto id = text_in(last.events.at(0).fields, "proposal");
  act(e, "approve", {{"proposal", id}});
  remove(e);
  next_epoch({a, b, c});
  for (const node_index each : {a, b, c}) {
    BOOST_TEST(!rules->is_frozen("shop"));
    act(each, "approve", {{"proposal", id}});
  }
  BOOST_TEST(rules->is_frozen("shop"));
}

BOOST_AUTO_TEST_CASE(s20_a_node_with_unsettled_money_stays) {
  const value one = decimal{1, 0};
  add_observer(e);
  act(a, "settlement.define_currency",
      {{"currency", "CNY"}, {"decimals", std::int64_t{0}}, {"limit", decimal{9, 0}}});
  act(a, "settlement.open_period", {{"period", "1"}});
  act(a, "settlement.transfer", {{"to", "e"}, {"amount", one}});
  BOOST_TEST(remove(e) == "unsettled_money");
  act(a, "settlement.close_period", {{"period", "1"}});
  act(a, "settlement.open_period", {{"period", "2"}});
  act(e, "settlement.transfer", {{"to", "b"}, {"amount", one}});
  act(a, "settlement.close_period", {{"period", "2"}});
  BOOST_TEST(remove(e) == "unsettled_money"); // although its balance is zero
  act(e, "settlement.paid", {{"period", "1"}, {"from", "a"}, {"amount", one}});
  act(b, "settlement.paid", {{"period", "2"}, {"from", "e"}, {"amount", one}});
  act(a, "settlement.set_rule", {{"rule", "rules"}, {"may", "e"}});
  BOOST_TEST(remove(e) == "settlement_rules");
  act(e, "settlement.set_rule", {{"rule", "rules"}, {"may", "a"}});
  BOOST_TEST(remove(e) == "done");
  act(a, "settlement.open_period", {{"period", "3"}});
  BOOST_TEST(act(a, "settlement.transfer", {{"to", "e"}, {"amount", one}}) == "not_found");
  BOOST_TEST(act(a, "settlement.dispute",
                 {{"payer", "a"}, {"number", std::int64_t{1}}, {"reason", "x"}})
             == "not_found");
  BOOST_TEST(last.detail == "e");
}

BOOST_AUTO_TEST_CASE(a_period_of_1152_nodes_can_be_closed) {
  auto large = mesh();
  while (large.parties.size() < limits::max_nodes + limits::max_observers)
    large.parties.push_back(
        {.name = "n" + std::to_string(large.parties.size()), .role = node_role::observer});
  rules = rules->with_mesh(large);
  act(a, "settlement.define_currency",
      {{"currency", "CNY"}, {"decimals", std::int64_t{0}}, {"limit", decimal{9999, 0}}});
  act(a, "settlement.open_period", {{"period", "1"}});
  for (const auto& each : large.parties)
    act(a, "settlement.transfer", {{"to", each.name}, {"amount", decimal{1, 0}}});
  BOOST_TEST(act(a, "settlement.close_period", {{"period", "1"}}) == "done");
  BOOST_TEST(rows("settlement.payments").size() == 1151u);
}

BOOST_AUTO_TEST_CASE(deliveries_and_erasures_wait_only_for_present_nodes) {
  add_observer(e);
  add(f);
  run(a, store_item());
  act(a, "shop.distribute",
      {{"table", "items"}, {"key", value_list{"x"}}, {"to", make_row({{"tier", "level3"}})}});
  BOOST_TEST(last.effects.distributed == 1u);
  act(a, "shop.erase", {{"table", "items"}, {"key", value_list{"x"}}, {"reason", "asked"}});
  const auto order =
      make_row({{"id", raw_value(last.id)}, {"node", "a"}, {"number", std::int64_t{0}}});
  auto attestation = order;
  put(attestation, "signature", bytes(64));
  for (const node_index each : {a, b, c, d})
    run(each, make("node", "erasure.attest", attestation));
  remove(e);
  // The certificate must name the removed node, so earlier attestations do not count.
  run(a, make("node", "erasure.attest", attestation));
  put(attestation, "removed_nodes", std::int64_t{1});
  for (const node_index each : {a, b, c, d}) {
    BOOST_TEST(text_in(rows("erasure.erasures").at(0), "state") == "ordered");
    run(each, make("node", "erasure.attest", attestation));
  }
  BOOST_TEST(text_in(rows("erasure.erasures").at(0), "state") == "done");
}

BOOST_AUTO_TEST_CASE(a_recipient_that_has_left_is_skipped_unless_it_is_the_only_one) {
  add_observer(e);
  run(a, store_item());
  remove(e);
  const auto distribute_to = [&](value_list nodes) {
    return act(
        a, "shop.distribute",
        {{"table", "items"}, {"key", value_list{"x"}}, {"to", make_row({{"party", nodes}})}});
  };
  BOOST_TEST(distribute_to({"e"}) != "done");
  BOOST_TEST(distribute_to({"b", "e"}) == "done");
  BOOST_TEST(rows("distribution.deliveries").size() == 1u);
}

BOOST_AUTO_TEST_CASE(s20_money_cannot_prevent_a_removal_by_force) {
  const value one = decimal{1, 0};
  add_observer(e);
  act(a, "settlement.define_currency",
      {{"currency", "CNY"}, {"decimals", std::int64_t{0}}, {"limit", decimal{9, 0}}});
  act(a, "settlement.open_period", {{"period", "1"}});
  act(e, "settlement.transfer", {{"to", "b"}, {"amount", one}});
  BOOST_TEST(decide("remove_node", {{"name", "e"}, {"force", true}}) == "done");
  act(a, "settlement.close_period", {{"period", "1"}});
  BOOST_TEST(act(b, "settlement.paid", {{"period", "1"}, {"from", "e"}, {"amount", one}})
             == "done");
}

BOOST_AUTO_TEST_CASE(s20_a_new_link_key_voids_the_votes_of_the_node) {
  act(d, "move_node", {{"name", "c"}, {"address", "x:1"}});
  decide("rekey_node", {{"name", "d"}, {"link_key", public_of("new")}});
  act(a, "move_node", {{"name", "c"}, {"address", "x:1"}});
  BOOST_TEST(number_in(last.events.at(0).fields, "votes") == 1);
}

BOOST_AUTO_TEST_CASE(s20_a_rekeyed_node_votes_again_only_after_the_closing_block) {
  const auto move_itself = [&] {
    return act(d, "move_node", {{"name", "d"}, {"address", "x:1"}});
  };
  decide("rekey_node", {{"name", "d"}, {"link_key", public_of("new")}});
  BOOST_TEST(move_itself() == "rekeyed");
  BOOST_TEST(run(d, offer(d, "new")) == "done");
  ready({a, b});
  BOOST_TEST(move_itself() == "rekeyed");
  ++now.epoch;
  BOOST_TEST(move_itself() == "done");
}

BOOST_AUTO_TEST_CASE(s20_new_approval_rules_must_outlast_a_decided_removal) {
  add_voter();
  remove(e);
  BOOST_TEST(act(a, "propose_rules",
                 {{"contract", "*"},
                  {"propose", "anyone"},
                  {"approve", "anyone"},
                  {"approvals", std::int64_t{5}},
                  {"verdicts", std::int64_t{0}}})
             == "bad_threshold");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace membership_tests
