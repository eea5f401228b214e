// The life of a contract on the chain: proposed, verified, voted on, in force or refused.
#include "contracts/builtin/mesh/lifecycle.hpp"
#include "contracts/builtin/row_id.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/engine.hpp"
#include "contracts/execution/rules_in_force.hpp"
#include "contracts/execution/transaction.hpp"
#include "contracts/rows/memory_source.hpp"
#include "tests/unit/actors/five_nodes.hpp"

#include <boost/test/unit_test.hpp>

using namespace tallymesh;
using namespace tallymesh::contracts;

namespace {

std::string shop(int version, const std::string& fields, const std::string& reader = "anyone") {
  return "return { contract = \"shop\", version = " + std::to_string(version)
         + ", tables = { orders = { key = {\"id\"}, fields = { id = text{max=8}, " + fields
         + " }, read = {\"" + reader + "\"} } } }";
}
const std::string first = shop(1, "amount = int64");
const std::string second = shop(2, "amount = int64, remark = optional(text{max=9})");
const std::string narrow = shop(2, "amount = int64{max=100}");

value digest_of(const std::string& source) {
  const auto source_digest = parse(source, "shop.lua").value().source;
  return bytes(source_digest.raw.begin(), source_digest.raw.end());
}

contract_set_ptr genesis() {
  auto all = builtin_entries();
  all.push_back({parse(first, "shop.lua").value(), first, nullptr});
  return contract_set::make(five_nodes(), std::move(all)).value();
}

using arguments = std::initializer_list<std::pair<std::string_view, value>>;

/// Five nodes: a quorum is four, and two nodes are f+1.
struct mesh_fixture {
  contract_set_ptr base = genesis(), rules = base;
  memory_source stored;
  overlay newer;
  block_height height = 1;
  std::int64_t time_ms = 1'000'000;
  std::uint8_t operations = 0;
  engine code;

  std::string last_author;

  mesh_fixture() { newer.begin_block(height); }

  operation_id next_id() {
    operation_id id;
    id.raw[0] = ++operations;
    return id;
  }
  call_facts facts(std::string_view account, std::string_view node) {
    for (std::size_t i = 0; i < rules->mesh().parties.size(); ++i)
      if (const auto& each = rules->mesh().parties[i]; each.name == node)
        return {.author = {account, each.name, each.at},
                .caller = {},
                .operation = next_id(),
                .lane = static_cast<node_index>(i),
                .height = height,
                .time_ms = time_ms};
    BOOST_FAIL("no node " << node);
    return {};
  }

  /// Runs one operation in its own block. Returns the outcome, such as "not_found" or "done".
  template <class F>
  std::string run(std::string_view account, std::string_view node, F body) {
    std::string came = "done";
    last_author = std::string(account) + "@" + std::string(node);
    {
      transaction tx(*rules, newer, stored, facts(account, node));
      tx.set_code_runner(&code);
      const result<void, refusal> done = body(tx);
      if (!done) {
        tx.rewind();
        came = done.error().why == outcome::refused_by_contract
                   ? done.error().detail
                   : std::string(to_string(done.error().why));
      } else if (auto next = tx.new_rules()) {
        rules = std::move(next);
      }
    }
    const auto written = newer.end_block();
    stored.apply(height, written.changes, written.indexes);
    newer.stored(height);
    newer.begin_block(++height);
    time_ms += 1000;
    return came;
  }
  std::string act(std::string_view node, std::string_view action, arguments given,
                  std::string_view account = "clerk") {
    return run(account, node, [&](transaction& tx) {
      return rules->find_entry("mesh")->native->perform(tx, action, make_row(given));
    });
  }
  void put_order(const std::string& id, std::int64_t amount) {
    BOOST_TEST(run("clerk", "hq",
                   [&](transaction& tx) {
                     return tx.put("shop.orders", make_row({{"amount", amount}, {"id", id}}));
                   })
               == "done");
  }

  /// Proposes `source` with the name and version that it declares.
  std::string offer(std::string_view node, const std::string& source,
                    std::string_view account = "clerk") {
    const auto declared = parse(source, "offered.lua");
    return act(node, "propose",
               {{"contract", declared ? declared->name : "shop"},
                {"version", std::int64_t{declared ? declared->version : 2}},
                {"source", source}},
               account);
  }
  /// Proposes `source` and returns the id of the proposal.
  std::string propose(const std::string& source, std::string_view node = "coop",
                      std::string_view account = "clerk") {
    BOOST_TEST(offer(node, source, account) == "done");
    return last_id();
  }
  std::string last_id() const {
    operation_id id;
    id.raw[0] = operations;
    return row_id(last_author, id);
  }
  std::string verdict(std::string_view node, const std::string& proposal, bool good,
                      value findings = {}) {
    return act(node, "verdict",
               {{"proposal", proposal},
                {"good", good},
                {"findings", std::move(findings)},
                {"tests", std::int64_t{3}},
                {"rows", std::int64_t{2}},
                {"replayed", std::int64_t{0}},
                {"differing", std::int64_t{0}}},
               "node");
  }
  std::string vote(std::string_view node, const std::string& proposal, bool approve = true) {
    return act(node, approve ? "approve" : "reject", {{"proposal", proposal}});
  }
  void all_good(const std::string& proposal) {
    for (const auto node : {"hq", "coop", "east", "west"})
      BOOST_TEST(verdict(node, proposal, true) == "done");
  }
  void all_approve(const std::string& proposal) {
    for (const auto node : {"hq", "coop", "east", "west"})
      BOOST_TEST(vote(node, proposal) == "done");
  }

  value_map row(std::string_view table, const value_list& key) {
    transaction tx(*rules, newer, stored, facts("clerk", "hq"));
    return tx.get(table, key).value().value_or(value_map{});
  }
  std::string state(const std::string& proposal) {
    const auto found = row("mesh.proposals", {proposal});
    auto summary = text_in(found, "state");
    for (const auto* field : {"outcome", "outcome_node", "outcome_table", "outcome_row",
                              "outcome_cause", "outcome_detail"})
      if (const auto& detail = text_in(found, field); !detail.empty()) summary += " " + detail;
    return summary;
  }
  std::uint32_t version() const { return rules->find_contract("shop")->version; }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(contract_lifecycle, mesh_fixture)

BOOST_AUTO_TEST_CASE(a_version_is_in_force_once_enough_nodes_have_verified_and_approved_it) {
  const auto proposal = propose(second);
  BOOST_TEST(state(proposal) == "verifying");
  BOOST_TEST(vote("desk", proposal) == "done"); // votes may come before verdicts
  for (const auto node : {"hq", "coop", "east"})
    BOOST_TEST(verdict(node, proposal, true) == "done");
  BOOST_TEST(state(proposal) == "verifying");
  BOOST_TEST(verdict("west", proposal, true) == "done");
  BOOST_TEST(state(proposal) == "voting");
  for (const auto node : {"hq", "coop"})
    BOOST_TEST(vote(node, proposal) == "done");
  BOOST_TEST(version() == 1u);
  const auto decided = height;
  BOOST_TEST(vote("east", proposal) == "done");
  BOOST_TEST(version() == 2u);
  BOOST_TEST(state(proposal) == "accepted in_force");
  const auto now = row("mesh.contracts", {"shop"});
  BOOST_TEST(text_in(now, "state") == "active");
  BOOST_TEST(number_in(now, "version") == 2);
  BOOST_TEST(number_in(now, "height") == static_cast<std::int64_t>(decided));
  BOOST_TEST(text_in(now, "proposal") == proposal);
  BOOST_TEST((*find(now, "digest") == digest_of(second)));
  BOOST_TEST(vote("west", proposal) == "not_open");
}

BOOST_AUTO_TEST_CASE(proposals_of_different_authors_can_have_the_same_operation_id) {
  const auto proposal = propose(second);
  operations = 0; // `propose` had the first id
  const auto other = propose(narrow, "east");
  BOOST_TEST((*find(row("mesh.proposals", {proposal}), "digest") == digest_of(second)));
  BOOST_TEST((*find(row("mesh.proposals", {other}), "digest") == digest_of(narrow)));
  operations = 0;
  BOOST_TEST(act("east", "propose_freeze", {{"contract", "shop"}}) == "not_unique");
}

BOOST_AUTO_TEST_CASE(the_contracts_in_force_can_be_read_from_the_tables) {
  const auto proposal = propose(second);
  all_good(proposal);
  all_approve(proposal);
  const auto again = rules_in_force(base, stored).value();
  BOOST_TEST(again->find_contract("shop")->version == 2u);
  BOOST_TEST(again->find_entry("shop")->source == second);
}

BOOST_AUTO_TEST_CASE(a_candidate_that_fails_verification_is_refused_and_names_the_first_node) {
  const auto proposal = propose(narrow);
  BOOST_TEST(verdict("hq", proposal, true) == "done");
  BOOST_TEST(verdict("coop", proposal, false, "shop.orders row a does not fit") == "done");
  BOOST_TEST(state(proposal) == "verifying");
  BOOST_TEST(verdict("west", proposal, false, "shop.orders row a does not fit") == "done");
  BOOST_TEST(state(proposal) == "refused verification_failed coop");
  BOOST_TEST(version() == 1u);
}

BOOST_AUTO_TEST_CASE(every_node_can_send_one_verdict_even_after_the_decision) {
  const auto proposal = propose(narrow);
  for (const auto node : {"coop", "west", "east"})
    BOOST_TEST(verdict(node, proposal, false, "no") == "done");
  BOOST_TEST(verdict("desk", proposal, true) == "done");
  BOOST_TEST(verdict("desk", proposal, false) == "has_verdict");
  BOOST_TEST(state(proposal).starts_with("refused"));
  BOOST_TEST(verdict("hq", std::string(32, '0'), true) == "not_found");
}

BOOST_AUTO_TEST_CASE(by_default_only_administrators_propose_and_vote) {
  BOOST_TEST(offer("hq", "return {", "guest") == "forbidden");
  for (const auto* action :
       {"roll_back", "propose_freeze", "propose_unfreeze", "propose_rules"})
    BOOST_TEST(act("hq", action, {{"contract", "shop"}}, "guest") == "forbidden");
  const auto proposal = propose(second);
  all_good(proposal);
  for (const auto* action : {"approve", "reject"})
    BOOST_TEST(act("hq", action, {{"proposal", proposal}}, "guest") == "forbidden");
  // A vote ends with the role.
  BOOST_TEST(vote("desk", proposal) == "done");
  BOOST_TEST(act("desk", "change_account", {{"name", "clerk"}, {"admin", false}}) == "done");
  all_approve(proposal);
  BOOST_TEST(version() == 2u);
}

BOOST_AUTO_TEST_CASE(a_rule_lets_an_account_propose_only_its_contract) {
  BOOST_TEST(act("hq", "propose_rules",
                 {{"contract", "parts"},
                  {"propose", "guest@hq"},
                  {"approve", "admins"},
                  {"approvals", std::int64_t{0}},
                  {"verdicts", std::int64_t{0}}})
             == "done");
  all_approve(last_id());
  auto source = first;
  propose(source.replace(source.find("shop"), 4, "parts"), "hq", "guest");
  BOOST_TEST(offer("hq", second, "guest") == "forbidden");
  BOOST_TEST(offer("coop", "return {", "guest") == "forbidden");
}

BOOST_AUTO_TEST_CASE(a_source_is_activated_only_with_the_proposed_name_and_version) {
  for (const auto& [name, number] : {std::pair{"parts", 2}, {"shop", 3}}) {
    BOOST_TEST(act("hq", "propose",
                   {{"contract", name}, {"version", std::int64_t{number}}, {"source", second}})
               == "done");
    const auto proposal = last_id();
    all_good(proposal);
    all_approve(proposal);
    BOOST_TEST(state(proposal) == "refused other_contract");
    BOOST_TEST(version() == 1u);
  }
}

BOOST_AUTO_TEST_CASE(withdrawn_proposals_count_towards_the_limit_of_an_hour) {
  for (std::size_t i = 0; i < lifecycle::max_proposals_per_hour / 2; ++i)
    BOOST_TEST(act("hq", "withdraw", {{"proposal", propose(second, "hq")}}) == "done");
  BOOST_TEST(offer("hq", second) == "too_often");
  propose(second, "hq", "second"); // one account cannot use up the limit of its node
  BOOST_TEST(act("hq", "propose_freeze", {{"contract", "shop"}}) == "done");
  propose(second, "coop");
  time_ms += 3'600'000;
  propose(second, "hq");
}

BOOST_AUTO_TEST_CASE(a_contract_cannot_vote_for_the_account_that_calls_it) {
  const auto proposal = propose(second);
  BOOST_TEST(run("clerk", "hq",
                 [&](transaction& tx) {
                   const transaction::on_behalf_of scope(tx, "shop");
                   return lifecycle::contract().perform(tx, "approve",
                                                        make_row({{"proposal", proposal}}));
                 })
             == "forbidden");
}

std::string parts(std::size_t number) {
  return "return { contract = \"parts" + std::to_string(number)
         + "\", version = 1, tables = { p = { key = {\"id\"}, fields = { id = text{max=8} } } "
           "} }";
}

BOOST_AUTO_TEST_CASE(open_proposals_are_limited_per_account_and_per_node) {
  std::size_t count = 0;
  for (const auto* account : {"clerk", "second", "third"})
    for (std::size_t i = 0; i < lifecycle::max_open_of_account; ++i)
      propose(parts(count++), "hq", account);
  BOOST_TEST(count == lifecycle::max_open_of_node);
  BOOST_TEST(offer("hq", parts(99), "fourth") == "too_many_open");
  propose(parts(99), "coop"); // other nodes are not affected
  time_ms += (lifecycle::proposal_days + 1) * 86'400'000;
  propose(parts(98), "hq", "fourth");
}

BOOST_AUTO_TEST_CASE(the_limit_of_an_account_is_below_the_limit_of_its_node) {
  for (std::size_t i = 0; i < lifecycle::max_open_of_account; ++i)
    propose(parts(i), "hq");
  BOOST_TEST(act("hq", "propose_freeze", {{"contract", "shop"}}) == "too_many_open");
  BOOST_TEST(act("hq", "propose_freeze", {{"contract", "shop"}}, "second") == "done");
}

BOOST_AUTO_TEST_CASE(an_open_proposal_does_not_block_proposals_of_others) {
  BOOST_TEST(act("east", "propose_freeze", {{"contract", "shop"}}) == "done");
  propose(narrow, "east");
  propose(second, "coop"); // a second proposal for the same contract
  BOOST_TEST(act("hq", "propose_freeze", {{"contract", "shop"}}) == "done");
  const auto freeze = last_id();
  BOOST_TEST(act("hq", "propose_freeze", {{"contract", "shop"}}) == "already_open");
  all_approve(freeze);
  BOOST_TEST(rules->is_frozen("shop"));
  BOOST_TEST(act("hq", "propose_unfreeze", {{"contract", "shop"}}) == "done");
}

BOOST_AUTO_TEST_CASE(an_approved_proposal_that_no_longer_applies_is_refused) {
  BOOST_TEST(act("hq", "propose_freeze", {{"contract", "shop"}}) == "done");
  const auto freeze = last_id();
  BOOST_TEST(act("coop", "propose_freeze", {{"contract", "shop"}}) == "done");
  const auto again = last_id();
  const auto wider = propose(second, "coop"), other = propose(narrow, "east");
  for (const auto& each : {wider, other})
    all_good(each);
  for (const auto node : {"hq", "coop", "east"})
    for (const auto& each : {freeze, again, wider, other})
      BOOST_TEST(vote(node, each) == "done");
  for (const auto& each : {freeze, wider, again, other})
    BOOST_TEST(vote("west", each) == "done");
  BOOST_TEST(state(freeze) == "accepted in_force");
  BOOST_TEST(state(again) == "refused same_state");
  BOOST_TEST(state(wider) == "accepted in_force");
  BOOST_TEST(state(other) == "refused outdated"); // it was verified against version 1
  BOOST_TEST((digest_of(rules->find_entry("shop")->source) == digest_of(second)));
}

BOOST_AUTO_TEST_CASE(votes_do_not_count_when_an_earlier_state_returns) {
  const auto ask = [&](std::string_view node, std::string_view action, arguments given) {
    BOOST_TEST(act(node, action, given) == "done");
    return last_id();
  };
  // Makes the same proposal twice. The first one gets all votes except the last, the second one
  // is accepted.
  const auto ask_twice = [&](std::string_view action, arguments given) {
    const auto waiting = ask("hq", action, given), decided = ask("coop", action, given);
    for (const auto& each : {waiting, decided})
      if (state(each) == "verifying") all_good(each);
    for (const auto node : {"hq", "coop", "east"})
      BOOST_TEST(vote(node, waiting) == "done");
    all_approve(decided);
    return waiting;
  };
  all_approve(ask("hq", "propose_freeze", {{"contract", "shop"}}));
  const auto unfreeze = ask_twice("propose_unfreeze", {{"contract", "shop"}});
  all_approve(ask("hq", "propose_freeze", {{"contract", "shop"}}));
  BOOST_TEST(vote("west", unfreeze) == "done");
  BOOST_TEST(state(unfreeze) == "refused outdated");
  BOOST_TEST(rules->is_frozen("shop"));

  const auto upgrade = [&] {
    const auto proposal = propose(second);
    all_good(proposal);
    all_approve(proposal);
    BOOST_TEST(version() == 2u);
  };
  upgrade();
  const auto back =
      ask_twice("roll_back", {{"contract", "shop"}, {"digest", digest_of(first)}});
  upgrade();
  BOOST_TEST(vote("west", back) == "done");
  BOOST_TEST(state(back) == "refused outdated");
  BOOST_TEST(version() == 2u);

  const auto open_to_all = ask_twice("propose_rules", {{"contract", "shop"},
                                                       {"propose", "anyone"},
                                                       {"approve", "anyone"},
                                                       {"approvals", std::int64_t{4}},
                                                       {"verdicts", std::int64_t{4}}});
  BOOST_TEST(vote("west", open_to_all) == "done");
  BOOST_TEST(state(open_to_all) == "refused outdated");
}

BOOST_AUTO_TEST_CASE(only_votes_of_nodes_that_may_vote_at_the_decision_count) {
  BOOST_TEST(act("hq", "propose_freeze", {{"contract", "shop"}}) == "done");
  const auto freeze = last_id();
  for (const auto node : {"east", "west", "desk"})
    BOOST_TEST(vote(node, freeze) == "done");
  BOOST_TEST(act("hq", "propose_rules",
                 {{"contract", "shop"},
                  {"propose", "anyone"},
                  {"approve", "level1, level2"},
                  {"approvals", std::int64_t{2}},
                  {"verdicts", std::int64_t{2}}})
             == "done");
  all_approve(last_id());
  BOOST_TEST(vote("hq", freeze) == "done"); // only this vote counts
  BOOST_TEST(state(freeze) == "voting");
  BOOST_TEST(vote("coop", freeze) == "done");
  BOOST_TEST(rules->is_frozen("shop"));
}

BOOST_AUTO_TEST_CASE(the_vote_of_an_account_that_was_disabled_does_not_count) {
  BOOST_TEST(act("hq", "propose_freeze", {{"contract", "shop"}}) == "done");
  const auto freeze = last_id();
  for (const auto node : {"hq", "coop", "east"})
    BOOST_TEST(vote(node, freeze) == "done");
  auto mesh = rules->mesh();
  mesh.put_account(*mesh.index_of("east"), "clerk", {.is_active = false});
  rules = rules->with_mesh(std::move(mesh));
  BOOST_TEST(vote("west", freeze) == "done");
  BOOST_TEST(state(freeze) == "voting");
  BOOST_TEST(vote("desk", freeze) == "done");
  BOOST_TEST(state(freeze) == "accepted in_force");
}

BOOST_AUTO_TEST_CASE(a_migration_runs_in_the_name_of_the_proposer) {
  put_order("a", 7);
  const std::string moving =
      "return { contract = \"shop\", version = 2, tables = { orders = { key = {\"id\"}, fields "
      "= "
      "{ id = text{max=8}, amount = int64, by = optional(text{max=20}) } } }, migrate = "
      "function(ctx) for _, each in ipairs(ctx.range(\"orders\")) do ctx.store(\"orders\", { "
      "id = "
      "each.id, amount = each.amount * 100, by = ctx.author.name }) end end }";
  const auto proposal = propose(moving, "coop", "second");
  all_good(proposal);
  all_approve(proposal);
  BOOST_TEST(state(proposal) == "accepted in_force");
  const auto moved = row("shop.orders", {"a"});
  BOOST_TEST(number_in(moved, "amount") == 700);
  BOOST_TEST(text_in(moved, "by") == "second@coop");
  BOOST_TEST(text_in(row("mesh.approvals", {proposal, "west"}), "account") == "clerk@west");
}

BOOST_AUTO_TEST_CASE(a_version_with_a_failed_migration_is_refused_with_its_code) {
  const auto proposal = propose(
      "return { contract = \"shop\", version = 2, tables = { orders = { key = {\"id\"}, fields "
      "= "
      "{ id = text{max=8}, amount = int64 } } },\nmigrate = function(ctx) ctx.require(false, "
      "\"books_open\") end }");
  all_good(proposal);
  all_approve(proposal);
  BOOST_TEST(state(proposal) == "refused migration_failed refused_by_contract books_open");
  BOOST_TEST(version() == 1u);
}

BOOST_AUTO_TEST_CASE(a_contract_of_the_maximum_size_can_be_proposed) {
  propose(second + std::string(max_source_bytes - second.size(), ' '));
}

BOOST_AUTO_TEST_CASE(only_the_node_itself_can_send_its_verdict) {
  const auto proposal = propose(second);
  BOOST_TEST(act("hq", "verdict",
                 {{"proposal", proposal},
                  {"good", true},
                  {"tests", std::int64_t{0}},
                  {"rows", std::int64_t{0}},
                  {"replayed", std::int64_t{0}},
                  {"differing", std::int64_t{0}}})
             == "forbidden");
}

BOOST_AUTO_TEST_CASE(rows_stored_after_the_verdicts_delay_a_version_but_do_not_defeat_it) {
  put_order("a", 7);
  const auto proposal = propose(narrow);
  all_good(proposal);
  put_order("b", 500);
  all_approve(proposal);
  const auto step = [&](std::int64_t number) {
    for (const auto* node : {"hq", "coop", "east", "west"})
      act(node, "advance", {{"proposal", proposal}, {"step", number}}, "node");
  };
  step(0);
  BOOST_TEST(version() == 1u);
  BOOST_TEST(text_in(row("mesh.progress", {proposal}), "phase") == "waiting");
  BOOST_TEST(row("mesh.contracts", {"shop"}).empty());
  BOOST_TEST(row("mesh.versions", {"shop", digest_of(narrow)}).empty());

  put_order("b", 50);
  step(1);

  BOOST_TEST(state(proposal) == "accepted in_force");
}

BOOST_AUTO_TEST_CASE(a_version_that_cannot_wait_for_duplicates_cannot_add_unique) {
  const auto outcome_of = [&](int number, const std::string& migrate) {
    auto source = shop(number, "amount = int64");
    source.insert(source.find("read ="), "unique = { {'amount'} }, ");
    const auto proposal = propose(source.insert(source.find("tables ="), migrate));
    all_good(proposal);
    all_approve(proposal);
    return state(proposal);
  };
  BOOST_TEST(outcome_of(2, "migrate = function() end, ") == "refused needs_two_versions");
  BOOST_TEST(outcome_of(2, "") == "accepted in_force");
  BOOST_TEST(outcome_of(3, "migrate = function() end, ") == "accepted in_force");
}

BOOST_AUTO_TEST_CASE(a_refusal_does_not_name_rows_that_not_everyone_may_read) {
  const auto closed = propose(shop(2, "amount = int64", "hq"));
  all_good(closed);
  all_approve(closed);
  BOOST_TEST(version() == 2u);
  put_order("b", 500);
  // The next version would allow everyone to read the table, but it is not in force.
  auto source = shop(3, "amount = int64{max=100}");
  source.insert(source.find("tables ="), "migrate = function() end, "); // so it cannot wait
  const auto proposal = propose(source);
  all_good(proposal);
  all_approve(proposal);
  BOOST_TEST(state(proposal) == "refused row_does_not_fit shop.orders out_of_range amount");
}

BOOST_AUTO_TEST_CASE(a_node_has_one_vote_and_may_change_it_while_the_proposal_is_open) {
  const auto proposal = propose(second);
  all_good(proposal);
  for (int i = 0; i < 4; ++i)
    BOOST_TEST(vote("hq", proposal) == "done");
  BOOST_TEST(state(proposal) == "voting");
  BOOST_TEST(vote("hq", proposal, false) == "done");
  BOOST_TEST(vote("coop", proposal, false) == "done");
  BOOST_TEST(state(proposal) == "refused voted_against");
}

BOOST_AUTO_TEST_CASE(a_source_that_is_not_a_next_version_cannot_be_proposed) {
  BOOST_TEST(offer("hq", "--\rreturn {") == "not_parsed");
  BOOST_TEST(offer("hq", first) == "same_source");
  BOOST_TEST(offer("hq", shop(1, "amount = bool")) == "old_version");
  BOOST_TEST(act("hq", "propose", {{"contract", "mesh"}, {"source", second}}) == "not_parsed");
  propose(second);
  BOOST_TEST(offer("coop", narrow) == "already_open");
}

BOOST_AUTO_TEST_CASE(a_new_contract_can_be_proposed_too) {
  const auto proposal = propose("return { contract = \"parts\", version = 1, tables = { p = { "
                                "key = {\"id\"}, fields = { id = text{max=8} } } } }");
  all_good(proposal);
  all_approve(proposal);
  BOOST_TEST_REQUIRE(rules->find_contract("parts") != nullptr);
  BOOST_TEST(rules_in_force(base, stored).value()->find_table("parts.p") != nullptr);
}

BOOST_AUTO_TEST_CASE(only_the_proposer_can_withdraw_a_proposal_and_another_may_follow) {
  const auto proposal = propose(second, "coop");
  BOOST_TEST(act("hq", "withdraw", {{"proposal", proposal}}) == "not_proposer");
  BOOST_TEST(act("coop", "withdraw", {{"proposal", proposal}}) == "done");
  BOOST_TEST(state(proposal).starts_with("withdrawn"));
  BOOST_TEST(vote("hq", proposal) == "not_open");
  propose(narrow);
}

BOOST_AUTO_TEST_CASE(an_expired_proposal_does_not_block_a_new_one) {
  const auto proposal = propose(second);
  time_ms += lifecycle::proposal_days * 86'400'000;
  BOOST_TEST(vote("hq", proposal) == "not_open");
  BOOST_TEST(verdict("hq", proposal, true) == "not_open");
  const auto next = propose(narrow);
  BOOST_TEST(state(proposal) == "refused timed_out");
  BOOST_TEST(state(next) == "verifying");
}

BOOST_AUTO_TEST_CASE(a_roll_back_is_possible_only_to_a_version_that_was_in_force) {
  BOOST_TEST(act("hq", "roll_back", {{"contract", "shop"}, {"digest", digest_of(second)}})
             == "never_active");
  const auto proposal = propose(second);
  all_good(proposal);
  all_approve(proposal);
  BOOST_TEST(act("hq", "roll_back", {{"contract", "shop"}, {"digest", digest_of(second)}})
             == "same_source");
  BOOST_TEST(act("hq", "roll_back", {{"contract", "part"}, {"digest", digest_of(second)}})
             == "unknown_contract");
  BOOST_TEST(act("hq", "roll_back", {{"contract", "shop"}, {"digest", digest_of(first)}})
             == "done");
  const auto back = last_id();
  all_good(back);
  all_approve(back);
  BOOST_TEST(version() == 1u);
  BOOST_TEST(rules_in_force(base, stored).value()->find_entry("shop")->source == first);
}

BOOST_AUTO_TEST_CASE(a_roll_back_cannot_pass_a_migration) {
  const auto install = [&](const std::string& source) {
    const auto proposal = propose(source);
    all_good(proposal);
    all_approve(proposal);
    BOOST_TEST(state(proposal) == "accepted in_force");
  };
  const auto roll_back = [&](const std::string& source) {
    return act("hq", "roll_back", {{"contract", "shop"}, {"digest", digest_of(source)}});
  };
  const auto in_cents = [](int version) {
    auto source = shop(version, "amount = int64");
    return source.insert(source.find("read ="),
                         "migrate = { from = 1, row = function(old) old.amount = old.amount * "
                         "100 return old end }, ");
  };
  put_order("a", 12);
  install(in_cents(2));
  BOOST_TEST(roll_back(first) == "migrated_since");
  install(in_cents(3));
  BOOST_TEST(roll_back(first) == "migrated_since");

  BOOST_TEST(roll_back(in_cents(2)) == "done");
  const auto back = last_id();
  all_good(back);
  all_approve(back);

  BOOST_TEST(version() == 2u);
  BOOST_TEST(number_in(row("shop.orders", {"a"}), "amount") == 1200);
  BOOST_TEST(roll_back(first) == "migrated_since");
}

BOOST_AUTO_TEST_CASE(a_roll_back_does_not_run_the_migrate_of_a_contract_again) {
  auto doubling = shop(2, "amount = int64");
  doubling.insert(doubling.find("tables ="),
                  "migrate = function(ctx) ctx.store('orders', { id = 'a', amount = 2 * "
                  "ctx.get('orders', 'a').amount }) end, ");
  put_order("a", 12);
  for (const auto& source : {doubling, shop(3, "amount = int64")}) {
    const auto proposal = propose(source);
    all_good(proposal);
    all_approve(proposal);
  }
  BOOST_TEST(act("hq", "roll_back", {{"contract", "shop"}, {"digest", digest_of(first)}})
             == "migrated_since");

  BOOST_TEST(act("hq", "roll_back", {{"contract", "shop"}, {"digest", digest_of(doubling)}})
             == "done");
  const auto back = last_id();
  all_good(back);
  all_approve(back);

  BOOST_TEST(version() == 2u);
  BOOST_TEST(number_in(row("shop.orders", {"a"}), "amount") == 24);
}

BOOST_AUTO_TEST_CASE(a_contract_stays_frozen_until_the_nodes_approve_unfreezing_it) {
  BOOST_TEST(act("hq", "propose_unfreeze", {{"contract", "shop"}}) == "same_state");
  BOOST_TEST(act("hq", "propose_freeze", {{"contract", "mesh"}}) == "unknown_contract");
  BOOST_TEST(act("hq", "propose_freeze", {{"contract", "shop"}, {"reason", "audit"}})
             == "done");
  const auto freeze = last_id();
  BOOST_TEST(state(freeze) == "voting"); // there is nothing to verify
  all_approve(freeze);
  BOOST_TEST(rules->is_frozen("shop"));
  BOOST_TEST(rules_in_force(base, stored).value()->is_frozen("shop"));
  const auto proposal = propose(second);
  all_good(proposal);
  all_approve(proposal);
  BOOST_TEST(version() == 2u);
  BOOST_TEST(rules->is_frozen("shop"));
  BOOST_TEST(act("hq", "propose_unfreeze", {{"contract", "shop"}}) == "done");
  const auto go_on = last_id();
  all_approve(go_on);
  BOOST_TEST(!rules_in_force(base, stored).value()->is_frozen("shop"));
}

BOOST_AUTO_TEST_CASE(the_rules_for_proposals_are_changed_by_a_proposal) {
  const auto rules_of = [](std::int64_t approvals, const char* approve) {
    return make_row({{"approvals", approvals},
                     {"approve", approve},
                     {"contract", "shop"},
                     {"propose", "level1, clerk@coop"},
                     {"verdicts", std::int64_t{2}}});
  };
  const auto ask = [&](std::int64_t approvals, const char* approve) {
    return run("clerk", "hq", [&](transaction& tx) {
      return lifecycle::contract().perform(tx, "propose_rules", rules_of(approvals, approve));
    });
  };
  BOOST_TEST(ask(1, "level1") == "bad_threshold");
  BOOST_TEST(ask(6, "level1") == "bad_threshold");
  BOOST_TEST(ask(2, "nobody@hq") == "unknown_party");
  BOOST_TEST(ask(2, "node@hq, node@coop") == "unknown_party"); // these accounts have no token
  BOOST_TEST(ask(3, "hq, level2") == "bad_threshold");         // only two nodes may approve
  BOOST_TEST(ask(2, "hq, level2") == "done");
  const auto proposal = last_id();
  all_approve(proposal);
  BOOST_TEST(offer("east", second) == "forbidden");
  const auto next = propose(second, "coop");
  BOOST_TEST(verdict("east", next, true) == "done");
  BOOST_TEST(verdict("west", next, true) == "done");
  BOOST_TEST(vote("east", next) == "forbidden");
  BOOST_TEST(vote("hq", next) == "done");
  BOOST_TEST(vote("coop", next) == "done");
  BOOST_TEST(version() == 2u);
}

BOOST_AUTO_TEST_CASE(a_node_finds_the_candidates_that_need_its_verdict) {
  const auto waiting = [&](std::string_view node) {
    transaction tx(*rules, newer, stored, facts("clerk", "hq"));
    std::vector<std::string> ids;
    for (const auto& each : lifecycle::unverified(tx, node, time_ms, 10).value()) {
      BOOST_TEST(each.source == narrow);
      ids.push_back(each.id);
    }
    return ids;
  };
  using ids = std::vector<std::string>;
  const auto proposal = propose(narrow);
  for (const auto node : {"hq", "coop", "east", "west"})
    BOOST_TEST(waiting(node) == ids{proposal}, boost::test_tools::per_element());
  for (const auto node : {"hq", "coop"})
    BOOST_TEST(verdict(node, proposal, false, "no") == "done");
  BOOST_TEST(waiting("hq") == ids(), boost::test_tools::per_element());
  BOOST_TEST(waiting("west") == ids{proposal}, boost::test_tools::per_element());
  time_ms += lifecycle::proposal_days * 86'400'000 + 1;
  BOOST_TEST(waiting("west") == ids(), boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(proposals_are_listed_in_the_order_of_the_chain) {
  const auto ids_of = [&](std::string_view node) {
    transaction tx(*rules, newer, stored, facts("clerk", "hq"));
    std::vector<std::string> ids;
    for (const auto& each : lifecycle::unverified(tx, node, time_ms, 10).value())
      ids.push_back(each.id);
    return ids;
  };
  operations = 200;
  const auto first_one = propose(parts(1), "hq");
  operations = 100;
  const auto later = propose(parts(2), "coop");
  const std::vector<std::string> in_order{first_one, later};
  BOOST_TEST(ids_of("hq") == in_order, boost::test_tools::per_element());
  BOOST_TEST(number_in(row("mesh.proposals", {first_one}), "height")
             < number_in(row("mesh.proposals", {later}), "height"));
}

BOOST_AUTO_TEST_SUITE_END()
