// A row keeps its identity when its key changes: its values, history, author and erasure.
#include "gateway_fixture.hpp"

#include "actors/maintenance/stores/erasure_round.hpp"
#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/row_keys.hpp"
#include "messages/results/table_page.hpp"

namespace gateway_rekey_tests {

using namespace tallymesh;
using namespace tallymesh::gateway;
using namespace tallymesh::gateway::testing;

namespace {

constexpr char source[] = R"(
local boss = "operator@hq"
local own = party_in("site", { h = "hq", c = "coop" })
local all = { "level1" }
return { contract = "crm", version = 1, tables = {
  people = { key = {"id"}, read = all, store = all, delete = all, erase = { boss }, unique = { {"name"} },
             defaults = { kind = "new" }, personal = { "name" },
             fields = { id = text{max=8}, name = text{max=20}, kind = optional(text{max=8}) } },
  sited = { key = {"site", "id"}, fields = { site = text{max=1}, id = text{max=8}, name = text{max=20} },
            read = { boss, own }, store = { boss, own }, delete = { boss, own } },
  drafts = { key = {"id"}, fields = { id = text{max=8}, name = text{max=20} }, personal = { "name" },
             read = { "author" }, store = all, erase = { boss } },
  cards = { key = {"site"}, fields = { site = text{max=1}, name = text{max=20} }, read = all, store = all, delete = all, erase = { own } },
  badges = { key = {"site"}, fields = { site = text{max=1}, pin = text{max=20} }, hide = { pin = { boss, own } },
             read = all, store = all, delete = all },
} })";

std::string step(const std::string& action, const std::string& table, const std::string& rest) {
  return R"({"contract":")" + std::string(table == "notes" ? "divisions" : "crm")
         + R"(","action":")" + action + R"(","arguments":{"table":")" + table + "\"," + rest
         + "}}";
}
std::string store(const std::string& id, const std::string& name) {
  return step("store", "people", R"("row":{"id":")" + id + R"(","name":")" + name + "\"}");
}
std::string rekey(const std::string& id, const std::string& new_id) {
  return step("rekey", "people", R"("key":[")" + id + R"("],"row":{"id":")" + new_id + "\"}");
}
std::string erase(const std::string& id) {
  return step("erase", "people", R"("key":[")" + id + R"("],"reason":"asked")");
}
std::string anonymise(const std::string& id, const std::string& table = "people") {
  return step("erase", table, R"("key":[")" + id + R"("],"fields":[],"reason":"asked")");
}
std::string remove(const std::string& id) {
  return step("delete", "people", R"("key":[")" + id + "\"]");
}
std::string rekey_to_site(const std::string& old_site, const std::string& new_site) {
  return step("rekey", "sited",
              R"("key":[")" + old_site + R"(","1"],"row":{"id":"1","site":")" + new_site
                  + "\"}");
}
std::string together(const std::string& first, const std::string& second) {
  return R"({"steps":[)" + first + "," + second + "]}";
}

struct crm : test_gateway {
  crm() : test_gateway({}, {}, {source}) { node.follows_orders = true; }

  /// The outcome, or the code of the error.
  std::string run(const std::string& operation, const std::string& token = operator_token) {
    const auto answer = post(operation, "?wait=finalized", "application/json", token);
    executed(node.make_block());
    const auto body = answer.json();
    return text_of(body, body.as_object().contains("result") ? "result" : "code");
  }
  void apply(std::initializer_list<std::string> operations) {
    for (const auto& operation : operations)
      BOOST_TEST_REQUIRE(run(operation) == "done", operation);
  }

  std::string rows(const std::string& table = "crm.people") {
    return json::serialize(get("/v1/tables/" + table + "/rows").json().at("rows"));
  }

  /// The oldest first, read in pages of one: "+1a" stores the name a under the key 1, "-1"
  /// deletes, "?" is erased, "!" anonymises, and "_" stores an anonymised row.
  std::string history(const std::string& key, const std::string& query = "",
                      const std::string& table = "crm.people",
                      const std::string& token = operator_token) {
    const auto path = "/v1/tables/" + table + "/rows/" + key + "/history?limit=1" + query;
    std::string text;
    for (std::string cursor;;) {
      const auto page = get(path + cursor, token).json();
      for (const auto& change : page.at("changes").as_array())
        text = summary(change.as_object(), key) + (text.empty() ? "" : " ") + text;
      const auto* next = page.as_object().if_contains("next");
      if (next == nullptr || next->is_null()) return text;
      cursor = "&before=" + std::string(next->as_string());
    }
  }
  static std::string summary(const json::object& change, const std::string& asked_key) {
    const auto* key = change.if_contains("key");
    const auto* after = change.if_contains("after");
    return (text_of(change, "action") == "store" ? "+" : "-")
           + (key ? std::string(key->at(0).as_string()) : asked_key.substr(0, 1))
           + (change.contains("erased")       ? "?"
              : change.contains("anonymises") ? "!"
              : change.contains("anonymised") ? "_"
              : after && after->is_object()   ? text_of(*after, "name")
                                              : "");
  }

  std::string identity(const std::string& key) {
    return text_of(get("/v1/tables/crm.people/rows/" + key).json(), "identity");
  }

  /// A node that fetches old blocks has only the tables to tell what must be missing in them.
  void check_that_the_tables_tell_what_is_erased() {
    const contract_executor::ledger_tables tables(*node.ledger, [](const error&) {});
    for (block_height height = 1; height <= node.ledger->head()->height; ++height) {
      const auto block = node.ledger->blocks.execution_of(height).value();
      for (std::uint32_t index = 0; const auto& each : block.changes) {
        const change_place place{height, index++};
        BOOST_TEST(contracts::row_keys::is_erased(*node.rules, tables, each, place)
                       == (each.before_erased || each.after_erased),
                   to_text(place));
      }
    }
  }

  std::string events(const std::string& token = operator_token) {
    const auto answer = get("/v1/events?after=0-0", token);
    const auto text = std::make_shared<std::string>(answer.get().body);
    for (int i = 0; i < 3; ++i)
      answer.get().more(
          [text](std::optional<std::string> part) { *text += part.value_or(""); });
    return *text;
  }
};

/// Runs a round of erasures as the maintenance actor does. The result takes over the stores, so
/// the gateway must get no further request.
node::context_ptr after_erasure_round(test_node& source_node) {
  const configs::node_config config{};
  const node::context_ptr context(new node::context{config,
                                                    signing_key::generate(),
                                                    {},
                                                    *source_node.executor,
                                                    std::move(source_node.ledger),
                                                    std::move(source_node.batches),
                                                    nullptr,
                                                    nullptr,
                                                    source_node.audit_log,
                                                    node::now(),
                                                    node::vote_keys(config),
                                                    node::operators(config)});
  context->in_force.begin(source_node.rules);
  const auto advance = maintenance::begin_erasure_round(*context).value();
  for (bool is_done = false; !is_done;)
    is_done = advance().value();
  return context;
}

bool has(const std::string& text, std::string_view part) {
  return text.find(part) != text.npos;
}

} // namespace

BOOST_FIXTURE_TEST_SUITE(gateway_rekey, crm)

BOOST_AUTO_TEST_CASE(the_row_keeps_its_values_and_a_null_gets_no_default) {
  apply({store("1", "a"), step("store", "people", R"("row":{"id":"1","kind":null})"),
         rekey("1", "2")});
  BOOST_TEST(rows()
             == R"([{"key":["2"],"row":{"id":"2","name":"a"},"identity":")" + identity("2")
                    + "\"}]");
}

BOOST_AUTO_TEST_CASE(rows_swap_their_keys_in_one_transaction) {
  apply({store("1", "a"), store("2", "b"), together(rekey("1", "2"), rekey("2", "1"))});
  BOOST_TEST(history("1") == "+2b -2 +1b");
  BOOST_TEST(history("2") == "+1a -1 +2a");
}

BOOST_AUTO_TEST_CASE(a_key_that_stays_taken_changes_nothing) {
  apply({store("1", "a"), store("2", "b"), store("3", "c")});
  const auto before = rows();
  BOOST_TEST(run(rekey("1", "2")) == "conflict");
  BOOST_TEST(run(together(rekey("1", "4"), rekey("2", "4"))) == "conflict");
  BOOST_TEST(run(together(rekey("1", "3"), rekey("2", "3"))) == "conflict");
  BOOST_TEST(run(rekey("9", "8")) == "not_found");
  BOOST_TEST(rows() == before);
}

BOOST_AUTO_TEST_CASE(a_later_delete_frees_the_new_key) {
  apply({store("1", "a"), store("2", "b"),
         together(rekey("1", "2"), step("delete", "people", R"("key":["2"])"))});
  BOOST_TEST(history("2") == "+1a -1 +2a");
  BOOST_TEST(history("2", "&follow=false") == "+2b -2 +2a");
}

BOOST_AUTO_TEST_CASE(the_history_has_no_other_row_of_an_earlier_key) {
  apply({store("1", "x"), step("delete", "people", R"("key":["1"])"), store("1", "a"),
         rekey("1", "2"), store("1", "y"), store("2", "b"), rekey("2", "3")});
  BOOST_TEST(history("3") == "+1a -1 +2a +2b -2 +3b");
}

BOOST_AUTO_TEST_CASE(events_connect_the_two_keys) {
  apply({store("1", "a"), rekey("1", "2")});
  BOOST_TEST(has(events(), R"("new_key":["2"])"));
  BOOST_TEST(has(events(), R"("old_key":["1"])"));
}

BOOST_AUTO_TEST_CASE(it_needs_the_rights_to_both_keys) {
  apply({step("store", "sited", R"("row":{"site":"h","id":"1","name":"a"})")});
  BOOST_TEST(run(rekey_to_site("h", "c"), reader_token) == "forbidden");
  apply({rekey_to_site("h", "c")});
  BOOST_TEST(run(rekey_to_site("c", "h"), reader_token) == "forbidden");
}

BOOST_AUTO_TEST_CASE(a_reader_sees_nothing_under_a_key_that_it_may_not_read) {
  apply({step("store", "sited", R"("row":{"site":"c","id":"1","name":"SECRET"})"),
         step("store", "sited", R"("row":{"site":"c","id":"1","name":"a"})"),
         rekey_to_site("c", "h")});
  BOOST_TEST(history("h,1", "", "crm.sited") == "+cSECRET +ca -c +ha");
  BOOST_TEST(history("h,1", "", "crm.sited", reader_token) == "+ha");
  BOOST_TEST(has(events(reader_token), R"(["h","1"])"));
  BOOST_TEST(!has(events(reader_token), R"(["c","1"])"));
}

BOOST_AUTO_TEST_CASE(a_new_key_does_not_reveal_a_hidden_field) {
  apply({step("store", "badges", R"("row":{"site":"c","pin":"SECRET"})")});
  BOOST_TEST(run(step("rekey", "badges", R"("key":["c"],"row":{"site":"h"})"), reader_token)
             == "forbidden");
}

BOOST_AUTO_TEST_CASE(the_row_keeps_its_author) {
  BOOST_TEST(run(step("store", "notes", R"("row":{"id":"1","text":"t"})"), reader_token)
             == "done");
  apply({step("rekey", "notes", R"("key":["1"],"row":{"id":"2"})")});
  BOOST_TEST(get("/v1/tables/divisions.notes/rows/2", reader_token).get().status == 200u);
  BOOST_TEST(get("/v1/tables/divisions.notes/rows/2").get().status == 404u);
}

BOOST_AUTO_TEST_CASE(an_erasure_covers_the_earlier_keys_and_spares_their_other_rows) {
  apply({store("1", "x"), step("delete", "people", R"("key":["1"])"), store("1", "SECRET"),
         rekey("1", "2"), store("1", "y"), rekey("2", "3"), erase("3")});
  BOOST_TEST(history("1") == "+1x -1 +1? -1? +1y");
  BOOST_TEST(history("2", "&follow=false") == "+2? -2?");
  BOOST_TEST(!has(events(), "SECRET"));
  BOOST_TEST(has(events(), R"("earlier_key":["1"])"));
}

BOOST_AUTO_TEST_CASE(an_erasure_spares_a_row_that_has_left_its_key) {
  apply({store("1", "a"), store("2", "b"), together(rekey("1", "2"), rekey("2", "1")),
         erase("1")});
  BOOST_TEST(history("1") == "+2? -2? +1? -1?");
  BOOST_TEST(history("2") == "+1a -1 +2a");
}

BOOST_AUTO_TEST_CASE(an_erasure_by_the_old_key_must_say_that_it_means_deleted_rows) {
  apply({store("1", "x"), step("delete", "people", R"("key":["1"])"), store("1", "a"),
         rekey("1", "2")});
  BOOST_TEST(run(erase("1")) == "wrong_state");
  apply({step("erase", "people", R"("key":["1"],"reason":"asked","expect":"absent")")});
  BOOST_TEST(history("1") == "+1? -1? +1a -1");
}

BOOST_AUTO_TEST_CASE(an_erasure_leaves_the_history_under_another_owner_and_says_so) {
  apply({step("store", "cards", R"("row":{"site":"c","name":"a"})"),
         step("rekey", "cards", R"("key":["c"],"row":{"site":"h","name":"b"})"),
         step("erase", "cards", R"("key":["h"],"reason":"asked")")});
  BOOST_TEST(history("h", "", "crm.cards") == "+ca -c +h? -h?");
  BOOST_TEST(has(events(), R"("omitted":[{"owner":"c","count":1}])"));
  check_that_the_tables_tell_what_is_erased();
}

BOOST_AUTO_TEST_CASE(the_former_owner_of_a_row_erases_its_own_part) {
  apply({step("store", "cards", R"("row":{"site":"h","name":"SECRET"})"),
         step("delete", "cards", R"("key":["h"])"),
         step("store", "cards", R"("row":{"site":"h","name":"a"})"),
         step("rekey", "cards", R"("key":["h"],"row":{"site":"c","name":"b"})"),
         step("erase", "cards", R"("key":["h"],"reason":"asked")")});
  BOOST_TEST(history("c", "", "crm.cards") == "+h? -h? +cb");
  BOOST_TEST(history("h", "", "crm.cards") == "+h? -h? +h? -h?");
  BOOST_TEST(has(events(), R"("earlier_key":["h"])"));
  BOOST_TEST(has(events(), R"("omitted":[{"owner":"c","count":1}])"));
  check_that_the_tables_tell_what_is_erased();
}

BOOST_AUTO_TEST_CASE(anonymising_is_one_change_of_the_same_row_after_its_orders) {
  apply({store("1", "SECRET"), rekey("1", "2")});
  const auto before = identity("2");
  apply({anonymise("2")});
  BOOST_TEST(history("2") == "+1? -1? +2? +2!");
  BOOST_TEST(json::serialize(get("/v1/tables/crm.people/rows/2").json().at("row"))
             == R"({"id":"2","kind":"new","name":null})");
  BOOST_TEST(has(rows(), R"("identity":")" + before + R"(","anonymised":["name"])"));
  const auto all = events();
  BOOST_TEST(!has(all, "SECRET"));
  const auto order =
      all.find(R"("earlier_key":["1"],"identity":")" + before + R"(","anonymised":["name"])");
  BOOST_TEST(order < all.find(R"("anonymises":true)"));
  BOOST_TEST(has(all, R"("anonymises":true)"));
  BOOST_TEST(!has(all, R"("table":"crm.people","key":["2"],"action":"delete")"));
}

BOOST_AUTO_TEST_CASE(a_snapshot_has_the_identity_and_the_guard) {
  apply({store("1", "a"), anonymise("1")});
  const auto answer =
      get("/v1/tables/crm.people/snapshot?at=" + std::to_string(node.ledger->head()->height));
  const auto page = decode<table_page>(as_bytes(answer.get().body));
  BOOST_TEST_REQUIRE(page.has_value(), answer.get().body);
  BOOST_TEST(to_text(page->rows.at(0).identity) == identity("1"));
  BOOST_TEST(page->rows.at(0).anonymised == std::vector<std::string>{"name"});
}

BOOST_AUTO_TEST_CASE(an_anonymised_row_keeps_its_author) {
  BOOST_TEST(run(step("store", "drafts", R"("row":{"id":"1","name":"a"})"), reader_token)
             == "done");
  apply({anonymise("1", "drafts")});
  BOOST_TEST(get("/v1/tables/crm.drafts/rows/1", reader_token).get().status == 200u);
  BOOST_TEST(get("/v1/tables/crm.drafts/rows/1").get().status == 404u);
  BOOST_TEST(has(events(reader_token), "event: erase"));
}

BOOST_AUTO_TEST_CASE(later_changes_stay_until_a_later_erasure_reaches_all_keys) {
  apply({store("1", "a"), rekey("1", "2"), anonymise("2"),
         step("store", "people", R"("row":{"id":"2","kind":"old"})"), rekey("2", "1"),
         rekey("1", "3")});
  BOOST_TEST(history("3") == "+1? -1? +2? +2! +2_ -2 +1_ -1 +3_");
  check_that_the_tables_tell_what_is_erased();
  apply({erase("3")});
  BOOST_TEST(history("3") == "+1? -1? +2? +2? +2? -2? +1? -1? +3? -3?");
  check_that_the_tables_tell_what_is_erased();
}

BOOST_AUTO_TEST_CASE(an_order_that_spares_an_anonymised_row_does_not_reveal_its_history) {
  apply({store("1", "SECRET"), anonymise("1"), rekey("1", "2"), store("1", "b"), erase("1")});
  BOOST_TEST(history("2") == "+1? +1! -1 +2_");
  BOOST_TEST(has(events(), R"("spared":[")" + identity("2") + "\"]"));
  check_that_the_tables_tell_what_is_erased();
}

BOOST_AUTO_TEST_CASE(a_round_carries_out_the_last_erasure_of_a_block_whatever_its_id) {
  apply({store("1", "a")});
  fill(with_id(erase("1"), std::string(32, 'b')) + "\n" + store("1", "SECRET") + "\n"
       + with_id(erase("1"), std::string(32, 'a')) + "\n");
  BOOST_TEST_REQUIRE(history("1") == "+1? -1? +1? -1?");
  const auto height = node.ledger->head()->height;

  const auto context = after_erasure_round(node);

  // No order hides values any more, so the block is read as it is stored.
  BOOST_TEST_REQUIRE(context->ledger->erasures.rows_to_erase().value() == 0u);
  const auto stored = context->ledger->blocks.execution_of(height).value();
  BOOST_TEST_REQUIRE(contracts::erasure::orders_in(stored).size() == 2u);
  for (const auto& each : stored.changes)
    if (each.table == "crm.people")
      BOOST_TEST((each.before_erased || each.after_erased), "position " << each.position);
}

BOOST_AUTO_TEST_CASE(a_delete_and_a_store_are_the_same_row_only_in_one_transaction) {
  apply({store("1", "a"), anonymise("1")});
  const auto first = identity("1");
  BOOST_TEST(run(together(remove("1"), store("1", "a"))) == "wrong_state");
  apply({together(remove("1"), step("store", "people", R"("row":{"id":"1"})"))});
  BOOST_TEST(identity("1") == first);
  apply({R"({"order":[[1],[2]],"steps":[)" + remove("1") + "," + store("1", "b") + "]}"});
  BOOST_TEST(identity("1") != first);
}

BOOST_AUTO_TEST_CASE(a_store_under_the_key_that_a_row_has_left_is_a_new_row) {
  apply({store("1", "a"), store("2", "b")});
  const auto moved = identity("1");
  apply({R"({"steps":[)" + rekey("1", "2") + "," + store("1", "c") + "," + remove("2") + "]}"});
  BOOST_TEST(identity("2") == moved);
  BOOST_TEST(identity("1") != moved);
}

BOOST_AUTO_TEST_CASE(a_refused_store_of_an_anonymised_row_is_erased_also_under_a_new_key) {
  apply({store("1", "a"), anonymise("1"), rekey("1", "2")});
  post(step("store", "people", R"("row":{"id":"2","name":"a"},"expect":"absent")"),
       "?wait=finalized", "application/json");
  const auto block = node.make_block();
  executed(block);
  BOOST_TEST((block->receipts.at(0).result == outcome::conflict));
  BOOST_TEST(block->receipts.at(0).events_erased.has_value());
}

BOOST_AUTO_TEST_CASE(the_parts_of_a_transaction_say_so_in_their_events) {
  const std::string id(32, 'a');
  apply({R"({"part_of":")" + id + R"(","steps":[)" + store("1", "a") + "]}"});
  BOOST_TEST(has(events(), R"("part_of":")" + id + "\""));
}

static std::string ordered(const std::string& order, const std::string& from = "",
                           const std::string& to = "A") {
  return R"({"order":)" + order
         + R"(,"steps":[{"contract":"distribution","action":"move_position","arguments":{"stream":"log","to":")"
         + to + (from.empty() ? "" : R"(","from":")" + from) + R"("}},)"
         + step("store", "people",
                R"("fields":["id","name"],"rows":[["1","a"],["1","b"],["2","c"]])")
         + "," + step("delete", "people", R"("keys":[["9"],["1"]])") + "]}";
}

BOOST_AUTO_TEST_CASE(the_rows_of_sets_take_effect_in_the_order_of_their_transactions) {
  apply({ordered("[[1,2,3],[3,2],[2]]")});
  BOOST_TEST(history("1") == "+1a -1 +1b");
  const auto all = events();
  BOOST_TEST(all.find(R"("transaction":2)") < all.find(R"("name":"b")"));
  BOOST_TEST(all.find(R"("transaction":3)") > all.find(R"("name":"c")"));
  BOOST_TEST(has(all, R"("transaction":3)"));
}

BOOST_AUTO_TEST_CASE(rows_take_effect_only_from_the_present_position) {
  const std::string order = "[[1,2,2,2,3,3]]";
  apply({ordered(order)});
  BOOST_TEST(run(ordered(order)) == "conflict");
  BOOST_TEST(run(ordered(order, "B", "C")) == "conflict");
  BOOST_TEST(history("1") == "+1a +1b -1");
  apply({ordered(order, "A", "B")});
}

BOOST_AUTO_TEST_CASE(an_order_must_name_each_row_once) {
  for (const auto* order :
       {"[[1,2,2,3,3]]", "[[1,2,2,2,2,3,3]]", "[[1,2,2,2,3,3,4]]", "[[1,2,2,2,3,3],[]]", "[]"})
    BOOST_TEST(run(ordered(order)) == "malformed", order);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace gateway_rekey_tests
