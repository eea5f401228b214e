// The register of copies, and the places and the verdict of an erasure.
#include "tests/unit/contracts/settlement_fixture.hpp"

#include "contracts/builtin/copies.hpp"

namespace copies_tests {

using namespace settlement_test;
using contracts::erasure::attested_places, contracts::erasure::place,
    contracts::erasure::place_kind, contracts::erasure::place_list,
    contracts::erasure::place_state;

namespace {

/// The copy hq/erp runs with the account clerk.
struct mesh_with_copy : mesh_in_memory {
  mesh_with_copy() {
    BOOST_TEST_REQUIRE(as_admin("hq", "register_copy", registration()) == outcome::done);
  }
  static value_map registration(const char* name = "erp") {
    return make_row({{"party", "hq"},
                     {"name", name},
                     {"account", "clerk"},
                     {"kind", "database"},
                     {"contracts", "shop"}});
  }
  outcome call(const call_facts& author, const char* action, const value_map& arguments) {
    return run(author,
               [&](transaction& tx) {
                 return rules()->find_entry("erasure")->native->perform(tx, action, arguments);
               })
        .why;
  }
  outcome as_admin(const char* party, const char* action, const value_map& arguments) {
    auto author = facts(party, "admin");
    author.author.is_admin = true;
    return call(author, action, arguments);
  }
  static value_map ending(const char* state) {
    return make_row({{"party", "hq"}, {"name", "erp"}, {"state", state}});
  }
  outcome start(const char* tables, const char* instance = "1", const char* account = "clerk") {
    return act("erasure", "hq", "start_copy",
               {{"name", "erp"}, {"instance", instance}, {"tables", tables}}, account)
        .why;
  }
  outcome confirm(std::int64_t number, const char* result = "erased", const char* why = "",
                  const char* instance = "1", const char* account = "clerk") {
    const auto entry = make_row({{"id", bytes(16)},
                                 {"node", "coop"},
                                 {"number", number},
                                 {"result", result},
                                 {"why", why}});
    return act("erasure", "hq", "confirm",
               {{"name", "erp"}, {"instance", instance}, {"erasures", value_list{entry}}},
               account)
        .why;
  }
  /// In a block of its own. All such operations have the same id.
  tallymesh::erasure erase_an_order() {
    run(facts("hq", "clerk"), [&](transaction& tx) {
      return tx.put("shop.orders", make_row({{"id", "A1"}}));
    });
    next_block();
    run(facts("coop", "clerk"), [&](transaction& tx) {
      return contracts::erasure::erase(tx, *rules()->find_table("shop.orders"), {"A1"},
                                       "asked");
    });
    next_block();
    return contracts::erasure::order_of(rows("erasure.erasures").back());
  }
  contracts::erasure::copy copy() {
    return contracts::erasure::copy::from_row(row("erasure.copies", {"hq", "erp"}));
  }
  std::string state_for(const tallymesh::erasure& order) {
    const auto found =
        row("erasure.confirmations", {"hq", "erp", n(std::int64_t(order.height)), n(0)});
    const auto confirmation = found.empty() ? std::nullopt : std::optional(found);
    return std::string(to_string(copy().place_for(rules()->mesh(), confirmation).state));
  }
};

const std::vector<std::string> four_signers{"a", "b", "c", "d"};

place_list list_of(const attested_places& attested, const tallymesh::erasure& order = {}) {
  place_list list;
  list.add_order(order, four_signers, attested);
  return list;
}

} // namespace

BOOST_FIXTURE_TEST_SUITE(copies, mesh_with_copy)

BOOST_AUTO_TEST_CASE(only_an_administrator_registers_and_ends_a_copy) {
  BOOST_TEST(call(facts("hq", "clerk"), "register_copy", registration("x"))
             == outcome::forbidden);
  BOOST_TEST(as_admin("coop", "register_copy", registration("x")) == outcome::forbidden);
  for (const auto* state : {"ended", "removed", "destroyed"}) {
    BOOST_TEST(call(facts("hq", "clerk"), "end_copy", ending(state)) == outcome::forbidden);
    BOOST_TEST(as_admin("coop", "end_copy", ending(state)) == outcome::forbidden);
  }
  BOOST_TEST(as_admin("hq", "end_copy", ending("ended")) == outcome::done);
  BOOST_TEST(copy().ended_by == "admin@hq");
  BOOST_TEST(start("shop.orders") == outcome::wrong_state);
  BOOST_TEST(as_admin("hq", "register_copy", registration()) == outcome::done);
  BOOST_TEST(copy().ended_by == "");
  BOOST_TEST(as_admin("hq", "end_copy", ending("destroyed")) == outcome::done);
  BOOST_TEST(rows("erasure.copies").empty());
}

BOOST_AUTO_TEST_CASE(only_the_account_and_instance_of_a_copy_speak_for_it) {
  BOOST_TEST(start("shop.orders", "1", "other") == outcome::forbidden);
  BOOST_TEST(start("shop.orders") == outcome::done);
  BOOST_TEST(start("shop.orders", "2") == outcome::conflict);
  const auto order = erase_an_order();
  BOOST_TEST(confirm(0, "erased", "", "1", "other") == outcome::forbidden);
  BOOST_TEST(confirm(0, "erased", "", "2") == outcome::conflict);
  BOOST_TEST(confirm(0, "kept", "x\ndatabase hq/crm erased") == outcome::out_of_range);
  BOOST_TEST(state_for(order) == "waiting");
  BOOST_TEST(confirm(0, "kept", "no key") == outcome::done);
  BOOST_TEST(state_for(order) == "excepted");
  BOOST_TEST(confirm(0) == outcome::done);
  BOOST_TEST(state_for(order) == "erased");
}

BOOST_AUTO_TEST_CASE(a_copy_counts_from_its_start_and_cannot_drop_a_table) {
  const auto earlier = erase_an_order();
  BOOST_TEST(start("crm.people") == outcome::forbidden);
  BOOST_TEST(start("shop.orders") == outcome::done);
  const auto later = erase_an_order();
  BOOST_TEST(start("shop.notes") == outcome::done);
  BOOST_TEST(start("shop.orders") == outcome::done);
  BOOST_TEST(!copy().is_concerned_by(earlier));
  BOOST_TEST(copy().is_concerned_by(later));
}

BOOST_AUTO_TEST_CASE(a_confirmation_covers_no_later_operation_with_the_same_id) {
  start("shop.orders");
  erase_an_order();
  BOOST_TEST(confirm(1) == outcome::not_found);
  BOOST_TEST(confirm(0) == outcome::done);
  BOOST_TEST(state_for(erase_an_order()) == "waiting");
}

BOOST_AUTO_TEST_CASE(a_party_has_a_limited_number_of_copies) {
  for (int i = 1; i < 256; ++i)
    as_admin("hq", "register_copy", registration(("c" + std::to_string(i)).c_str()));
  BOOST_TEST(as_admin("hq", "register_copy", registration("x"))
             == outcome::refused_by_contract);
  BOOST_TEST(as_admin("hq", "register_copy", registration()) == outcome::done);
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(places_of_an_erasure)

BOOST_AUTO_TEST_CASE(the_worst_place_decides_the_verdict) {
  const place erased{place_kind::database, "a/erp"};
  const place kept{place_kind::database, "a/erp", place_state::excepted};
  attested_places attested{{"a", {erased}}, {"b", {}}, {"c", {}}, {"stranger", {kept}}};
  BOOST_TEST(list_of(attested).names(place_state::waiting) == "d");
  attested["d"];
  BOOST_TEST(to_string(list_of(attested).outcome()) == "complete");
  attested["b"] = {kept};
  attested["d"] = {erased};
  BOOST_TEST(to_string(list_of(attested).outcome()) == "complete_except");
}

BOOST_AUTO_TEST_CASE(one_node_cannot_declare_a_slow_one_removed) {
  const place removed{place_kind::former_member, "d", place_state::excepted};
  attested_places attested{{"a", {removed}}, {"b", {}}, {"c", {}}};
  BOOST_TEST(list_of(attested).names(place_state::waiting) == "d");
  attested["b"] = {removed};
  BOOST_TEST(list_of(attested).names(place_state::excepted) == "former member d");
  attested["d"]; // it has signed before its removal
  BOOST_TEST(to_string(list_of(attested).outcome()) == "complete");
}

BOOST_AUTO_TEST_CASE(spared_rows_and_keys_of_other_owners_are_exceptions) {
  tallymesh::erasure order;
  order.table = "shop.orders";
  order.spared = {{3, 0}};
  order.omitted = {{"sd", 2}};
  BOOST_TEST(list_of({}, order).names(place_state::excepted)
             == "spared rows of shop.orders, keys of sd");
}

BOOST_AUTO_TEST_CASE(an_unsigned_word_changes_no_verdict) {
  auto list = list_of({{"a", {}}, {"b", {}}, {"c", {}}, {"d", {}}});
  list.add_awaited({place_kind::database, "a/erp", place_state::waiting});
  BOOST_TEST(to_string(list.outcome()) == "complete");
}

BOOST_AUTO_TEST_CASE(a_list_that_waits_names_the_copies_that_keep_the_value) {
  auto list = list_of({{"a", {}}});
  list.add_awaited({place_kind::topics, "b/events", place_state::excepted});
  BOOST_TEST(list.names(place_state::excepted) == "topics b/events");
  BOOST_TEST(to_string(list.outcome()) == "waiting");
}

BOOST_AUTO_TEST_CASE(a_list_that_is_too_long_keeps_its_exceptions) {
  std::vector<place> places{{place_kind::files, "b/lake", place_state::excepted, "why not"}};
  BOOST_TEST((contracts::erasure::places_in(contracts::erasure::to_text(places)) == places));
  for (int i = 0; i < 5000; ++i)
    places.push_back({place_kind::database, "a/erp" + std::to_string(i),
                      i == 4000 ? place_state::excepted : place_state::erased});
  BOOST_TEST(contracts::erasure::to_text(places)
             == "database a/* excepted\nfiles b/* excepted\n");
  BOOST_TEST(!contracts::erasure::places_in("node b erased\n"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace copies_tests
