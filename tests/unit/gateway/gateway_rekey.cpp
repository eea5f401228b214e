// A row keeps its identity when its key changes: its values, history, author and erasure.
#include "gateway_fixture.hpp"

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
             defaults = { kind = "new" },
             fields = { id = text{max=8}, name = text{max=20}, kind = optional(text{max=8}) } },
  sited = { key = {"site", "id"}, fields = { site = text{max=1}, id = text{max=8}, name = text{max=20} },
            read = { boss, own }, store = { boss, own }, delete = { boss, own } },
  cards = { key = {"site"}, fields = { site = text{max=1} }, read = all, store = all, delete = all, erase = { own } },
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
  /// deletes, "?" is erased.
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
           + (change.contains("erased")     ? "?"
              : after && after->is_object() ? text_of(*after, "name")
                                            : "");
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

bool has(const std::string& text, std::string_view part) {
  return text.find(part) != text.npos;
}

} // namespace

BOOST_FIXTURE_TEST_SUITE(gateway_rekey, crm)

BOOST_AUTO_TEST_CASE(the_row_keeps_its_values_and_a_null_gets_no_default) {
  apply({store("1", "a"), step("store", "people", R"("row":{"id":"1","kind":null})"),
         rekey("1", "2")});
  BOOST_TEST(rows() == R"([{"key":["2"],"row":{"id":"2","name":"a"}}])");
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

BOOST_AUTO_TEST_CASE(a_new_key_gives_its_author_no_right_to_erase) {
  apply({step("store", "cards", R"("row":{"site":"c"})")});
  BOOST_TEST(run(step("rekey", "cards", R"("key":["c"],"row":{"site":"h"})")) == "forbidden");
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
