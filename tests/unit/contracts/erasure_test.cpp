// Erasure orders on the chain: rights, recorded data, and the attestations of the nodes.
#include "tests/unit/contracts/settlement_fixture.hpp"

#include "contracts/execution/conversion.hpp"
#include "contracts/execution/engine.hpp"
#include "contracts/execution/test_runner.hpp"

namespace erasure_tests {

using namespace settlement_test;

namespace {

constexpr const char* orders = "erasure.erasures";

struct erasing : mesh_in_memory {
  erasing() {
    for (const std::string id : {"A1", "A2"})
      BOOST_TEST_REQUIRE(
          run(facts("hq", "clerk"),
              [&](transaction& tx) {
                return tx.put("shop.orders", make_row({{"id", id}, {"price", n(1)}}));
              })
              .why
          == outcome::done);
    next_block();
  }
  outcome by_operation(const std::string& node, const value_map& given) {
    return run(facts(node, "clerk"),
               [&](transaction& tx) {
                 return contracts::erasure::perform(tx, *rules()->find_contract("shop"), given);
               })
        .why;
  }
  static value_map asked(const std::string& id, const std::string& reason = "a person asked") {
    return make_row({{"key", value_list{id}}, {"reason", reason}, {"table", "orders"}});
  }
  outcome attest(const std::string& node, std::int64_t number = 0,
                 const std::string& account = "node", const std::string& caller = {}) {
    return act("erasure", node, "attest",
               {{"id", bytes(16)},
                {"node", "coop"},
                {"number", n(number)},
                {"signature", bytes(64, 7)}},
               account, caller)
        .why;
  }
  std::string state() { return text_in(row(orders, {bytes(16), "coop", n(0)}), "state"); }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(erasing_rows, erasing)

BOOST_AUTO_TEST_CASE(an_erasure_order_deletes_the_row_and_records_author_time_and_reason) {
  BOOST_TEST(by_operation("coop", asked("A1")) == outcome::done);
  BOOST_TEST(row("shop.orders", {"A1"}).empty());
  BOOST_TEST(!row("shop.orders", {"A2"}).empty());
  const auto all = rows(orders);
  BOOST_TEST_REQUIRE(all.size() == 1u);
  const auto x = contracts::erasure::order_of(all[0]);
  BOOST_TEST(x.author == "clerk");
  BOOST_TEST(x.node == "coop");
  BOOST_TEST(x.table == "shop.orders");
  BOOST_TEST((x.key == *key_of(*rules()->find_table("shop.orders"), value_list{"A1"})));
  BOOST_TEST(x.reason == "a person asked");
  BOOST_TEST(x.height == height);
  BOOST_TEST(x.time_ms == time_ms);
  BOOST_TEST(text_in(all[0], "state") == "ordered");
}

BOOST_AUTO_TEST_CASE(a_deferred_rekey_is_refused_if_its_old_key_was_erased_meanwhile) {
  const auto ordered_at = height;
  next_block();
  BOOST_TEST_REQUIRE(by_operation("coop", asked("A1")) == outcome::done);
  next_block();
  const auto store = [](transaction& tx) {
    return tx.put("shop.orders", make_row({{"id", "A1"}, {"price", n(2)}}));
  };
  BOOST_TEST_REQUIRE(run(facts("hq", "clerk"), store).why == outcome::done);
  next_block();
  const auto change_key = [](transaction& tx) {
    return tx.rekey(*rules()->find_table("shop.orders"), value_list{"A1"},
                    make_row({{"id", "B1"}, {"price", n(1)}}));
  };
  auto deferred = facts("hq", "clerk");
  deferred.deferred_since = ordered_at;
  BOOST_TEST(run(deferred, change_key).why == outcome::wrong_state);
  BOOST_TEST(run(facts("hq", "clerk"), change_key).why == outcome::done);
}

BOOST_AUTO_TEST_CASE(erasing_needs_its_own_right_and_a_reason) {
  BOOST_TEST(by_operation("hq", asked("A1")) == outcome::forbidden);
  BOOST_TEST(by_operation("coop", asked("A1", "")) == outcome::out_of_range);
  BOOST_TEST(by_operation("coop", asked("A1", std::string(4001, 'x')))
             == outcome::out_of_range);
  BOOST_TEST(by_operation("coop", asked("A9")) == outcome::not_found);
  BOOST_TEST(by_operation("coop", make_row({{"key", value_list{"A1"}}, {"table", "orders"}}))
             == outcome::malformed_arguments);
  BOOST_TEST(
      by_operation("coop",
                   make_row({{"key", value_list{"A1"}}, {"reason", "x"}, {"table", "nothing"}}))
      == outcome::unknown_table);
  BOOST_TEST(!row("shop.orders", {"A1"}).empty());
  BOOST_TEST(rows(orders).empty());
}

BOOST_AUTO_TEST_CASE(a_deleted_row_can_still_be_erased_from_history) {
  run(facts("hq", "clerk"),
      [&](transaction& tx) { return tx.remove("shop.orders", value_list{"A1"}); });
  BOOST_TEST(by_operation("coop", asked("A1")) == outcome::done);
  BOOST_TEST(rows(orders).size() == 1u);
}

BOOST_AUTO_TEST_CASE(several_erasures_of_one_operation_are_numbered) {
  const auto done = run(facts("coop", "clerk"), [&](transaction& tx) -> result<void, refusal> {
    const auto& table = *rules()->find_table("shop.orders");
    for (const std::string id : {"A1", "A2"})
      if (auto good = contracts::erasure::erase(tx, table, {id}, "both"); !good) return good;
    BOOST_TEST(tx.effects().erased == 2u);
    return {};
  });
  BOOST_TEST(done.why == outcome::done);
  const auto all = rows(orders);
  BOOST_TEST_REQUIRE(all.size() == 2u);
  BOOST_TEST(number_in(all[0], "number") == 0);
  BOOST_TEST(number_in(all[1], "number") == 1);
}

BOOST_AUTO_TEST_CASE(each_node_attests_for_itself_and_the_last_one_completes_the_erasure) {
  BOOST_TEST(by_operation("coop", asked("A1")) == outcome::done);
  BOOST_TEST(attest("hq", 0, "clerk") == outcome::forbidden);
  BOOST_TEST(attest("hq", 0, "node", "shop") == outcome::forbidden);
  BOOST_TEST(attest("hq", 1) == outcome::not_found);
  for (const std::string node : {"hq", "coop", "east", "west", "hq"}) {
    BOOST_TEST(attest(node) == outcome::done);
    BOOST_TEST(state() == "ordered");
  }
  BOOST_TEST(attest("desk") == outcome::done);
  BOOST_TEST(state() == "done");
  BOOST_TEST(rows("erasure.attestations").size() == 5u);
}

BOOST_AUTO_TEST_CASE(a_contract_can_erase_rows_and_test_it) {
  auto tests = test_runner::make(R"(return { contract = "people", version = 1, tables = {
  persons = { key = {"id"}, fields = { id = text{max=8}, name = text{max=40} }, store = {"level1"} } },
  actions = {
    forget = { may = {"level1"}, params = { id = text{max=8}, why = text{max=100} },
               run = function(ctx, p) ctx.erase("persons", p.id, p.why) end } },
  tests = {
    ["a forgotten person is gone"] = function(t)
      t.as("clerk@hq", "level1")
      t.store("persons", { id = "p1", name = "Ada" })
      t.run("forget", { id = "p1", why = "asked" })
      assert(t.get("persons", "p1") == nil)
      local orders = t.find("erasure.erasures", { state = "ordered" })
      assert(#orders == 1 and orders[1].reason == "asked" and orders[1].table == "people.persons")
    end,
    ["who may store may not erase"] = function(t)
      t.as("clerk@hq", "level1")
      t.store("persons", { id = "p1", name = "Ada" })
      t.refused("forbidden", "erase", { table = "persons", key = { "p1" }, reason = "asked" })
      t.refused("out_of_range", "forget", { id = "p1", why = "" })
    end } })",
                                 "people");
  BOOST_TEST_REQUIRE(tests.has_value(), tests.error().context);
  for (const auto& sentence : (*tests)->declared().tests) {
    const auto came = (*tests)->run(sentence);
    BOOST_TEST(came.ok(), sentence << ": " << came.text);
  }
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_CASE(anonymising) {
  auto tests = test_runner::make(R"(
local all = {"anyone"}
local function ada(t)
  t.as("clerk@hq", "level1")
  t.store("persons", { id = 1, name = "Ada", code = "A-1", mail = "ada@x", born = "1815-12-10", city = "London" })
  t.store("bills", { id = 7, person = 1 })
end
local function order(name, fields) return { table = name, key = { 1 }, fields = fields, reason = "asked" } end
local function person(row) return { table = "persons", row = row } end
return { contract = "people", version = 1, tables = {
  persons = { key = {"id"}, unique = { {"code"} }, defaults = { mail = "none" }, read = all, store = all, delete = all, erase = {"level1"},
    personal = { "name", "code", "mail", "born" },
    fields = { id = int64, name = text{max=40, min=3}, code = text{max=12}, mail = optional(text{max=40}), born = date, city = text{max=9} } },
  bills = { key = {"id"}, fields = { id = int64, person = int64 }, references = { { fields = {"person"}, table = "persons" } },
    append_only = true, read = all, store = all, delete = all, erase = all },
  payments = { key = {"id"}, fields = { id = int64, payer = text{max=9}, amount = int64 }, personal = { "payer" }, append_only = true,
    check = function(row) return row.payer ~= nil end, read = all, store = all, erase = all } },
  tests = {
    ["a referenced row stays without the fields"] = function(t)
      ada(t)
      t.run("erase", order("persons", { "name", "mail", "born" }))
      local row = t.get("persons", 1)
      assert(row.name == nil and row.mail == nil and row.born == nil and row.code == "A-1" and row.city == "London")
    end,
    ["unique fields of several rows can be missing, and their values are free again"] = function(t)
      ada(t)
      t.store("persons", { id = 2, name = "Bob", code = "B-2", born = "1900-01-01", city = "York" })
      t.run("erase", order("persons", { "code" }))
      t.run("erase", { table = "persons", key = { 2 }, fields = { "code" }, reason = "asked" })
      t.store("persons", { id = 3, name = "Eve", code = "A-1", born = "1900-01-01", city = "York" })
    end,
    ["the fields take no value again, also after a second order"] = function(t)
      ada(t)
      t.run("erase", order("persons", { "mail" }))
      t.run("erase", order("persons", { "name" }))
      t.refused("wrong_state", "store", person{ id = 1, mail = "ada@x" })
      t.refused("wrong_state", "store", person{ id = 1, name = "Ada" })
      t.store("persons", { id = 1, name = "", city = "Paris" })
      assert(t.get("persons", 1).name == nil and t.get("persons", 1).city == "Paris")
    end,
    ["only anonymising takes a required value away"] = function(t)
      ada(t)
      t.refused("missing_field", "store", person{ id = 1, name = none })
      t.refused("missing_field", "store", person{ id = 2, code = "B-2", born = "1900-01-01", city = "York" })
    end,
    ["a new key brings no value back"] = function(t)
      t.as("clerk@hq", "level1")
      t.store("persons", { id = 1, name = "Ada", code = "A-1", born = "1815-12-10", city = "London" })
      t.run("erase", order("persons", { "name", "mail" }))
      t.refused("wrong_state", "rekey", { table = "persons", key = { 1 }, row = { id = 2, name = "Ada" } })
      t.run("rekey", { table = "persons", key = { 1 }, row = { id = 2 } })
      t.refused("wrong_state", "store", person{ id = 2, name = "Ada" })
      assert(t.get("persons", 2).mail == nil)
    end,
    ["a delete and a store in one transaction keep the guard, and add no default"] = function(t)
      ada(t)
      t.run("erase", order("persons", { "name", "mail" }))
      t.transaction{ { action = "delete", arguments = { table = "persons", key = { 1 } } },
                     { action = "store", arguments = person{ id = 1, code = "A-2", born = "1815-12-10", city = "Paris" } } }
      assert(t.get("persons", 1).mail == nil)
      t.refused("wrong_state", "store", person{ id = 1, name = "Ada" })
    end,
    ["it needs the right to erase, and personal fields"] = function(t)
      ada(t)
      t.refused("forbidden", "erase", order("persons", { "id" }))
      t.refused("forbidden", "erase", order("persons", { "city" }))
      t.refused("forbidden", "erase", { table = "bills", key = { 7 }, fields = { "person" }, reason = "asked" })
      t.refused("unknown_field", "erase", order("persons", { "phone" }))
      t.as("clerk@coop", "level2")
      t.refused("forbidden", "erase", order("persons", { "name" }))
    end,
    ["neither a check nor append_only prevents it, and the amount stays"] = function(t)
      t.as("clerk@hq", "level1")
      t.store("payments", { id = 1, payer = "Ada", amount = 5000 })
      t.refused("forbidden", "erase", order("payments", { "amount" }))
      t.run("erase", order("payments", { "payer" }))
      assert(t.get("payments", 1).payer == nil and t.get("payments", 1).amount == 5000)
    end } })",
                                 "people");
  BOOST_TEST_REQUIRE(tests.has_value(), tests.error().context);
  for (const auto& sentence : (*tests)->declared().tests) {
    const auto ended = (*tests)->run(sentence);
    BOOST_TEST(ended.ok(), sentence << ": " << ended.text);
  }
}

namespace {

/// `fields`: beside the key. `rest`: further entries of the table.
result<contracts::contract> people(int version, const std::string& fields,
                                   const std::string& rest) {
  return contracts::parse("return { contract = 'people', version = " + std::to_string(version)
                              + ", tables = { persons = { key = {'id'}, fields = { id = int64, "
                              + fields + " }, " + rest + " } } }",
                          "people.lua");
}

} // namespace

BOOST_AUTO_TEST_CASE(fields_on_which_others_depend_cannot_be_personal) {
  const std::string fields =
      "n = int64, unit = text{max=3}, fee = decimal{scale=2, currency_in='unit'}";
  BOOST_TEST(people(1, fields, "personal = {'n'}").has_value());
  for (const auto* rest : {"personal = {'id'}", "personal = {'n'}, counters = {'n'}",
                           "personal = {'unit'}", "personal = {'x'}", "personal = {'n', 'n'}"})
    BOOST_TEST(!people(1, fields, rest).has_value(), rest);
}

BOOST_AUTO_TEST_CASE(no_version_ends_a_guard_or_relies_on_filling_a_personal_field) {
  const auto now = people(1, "tel = text{max=9}, city = text{max=9}",
                          "personal = {'tel'}, renamed = { phone = 'tel' }")
                       .value();
  const auto accepts = [&](const std::string& fields, const std::string& rest) {
    const auto next = people(2, "city = text{max=9}, " + fields, rest).value();
    return contracts::erasure::check_upgrade(now, next).has_value();
  };
  const std::string tel = "tel = text{max=9}, ", renamed = "renamed = { phone = 'tel' }, ",
                    migrate = "migrate = { from = 1, row = function(old) return old end }, ";
  BOOST_TEST(accepts(tel, renamed + migrate + "personal = {'tel', 'city'}"));
  BOOST_TEST(accepts("", ""));
  BOOST_TEST(!accepts(tel, renamed));
  BOOST_TEST(!accepts(tel, "personal = {'tel'}"));
  BOOST_TEST(
      accepts(tel + "mail = optional(text{max=9})", renamed + "personal = {'tel', 'mail'}"));
  BOOST_TEST(!accepts(tel + "mail = text{max=9}", renamed + "personal = {'tel', 'mail'}"));
  BOOST_TEST(!accepts(tel + "mail = optional(text{max=9})",
                      renamed + migrate + "personal = {'tel', 'mail'}"));
}

BOOST_AUTO_TEST_CASE(a_migration_does_not_fill_an_anonymised_field) {
  const std::string source =
      R"(return { contract = "people", version = 2, tables = { persons = { key = {"id"},
    fields = { id = int64, tel = text{max=9} }, personal = {"tel"}, renamed = { phone = "tel" },
    migrate = { from = 1, row = function(old) return { id = old.id, tel = "+" .. (old.phone or "none") } end } } } })";
  const contracts::contract_entry version{
      .declared = contracts::parse(source, "people.lua").value(), .source = source};
  const auto& table = version.declared.tables.front();
  contracts::engine code;
  const auto tel_of = [&](const value_map& row) {
    std::uint64_t gas = 10'000'000;
    const auto converted = contracts::convert_row(&code, version, table, true,
                                                  *key_of(table, row), encode(row), gas);
    BOOST_TEST_REQUIRE(converted.has_value());
    return contracts::row_view(*converted).value_of("tel");
  };
  BOOST_TEST((tel_of(make_row({{"id", n(1)}, {"phone", "86"}})) == value("+86")));
  BOOST_TEST(tel_of(make_row({{"id", n(1)}})).is_null());
}

} // namespace erasure_tests
