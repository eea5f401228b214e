// Rights by row: no route shows rows of others, and scans find exactly the reader's rows.
#include "actors/gateway/queries/tables/row_scan.hpp"
#include "actors/gateway/routes.hpp"
#include "tests/unit/gateway/gateway_fixture.hpp"

#include <random>

namespace gateway_row_rights_tests {

using namespace tallymesh;
using namespace tallymesh::gateway;
using namespace tallymesh::gateway::testing;

namespace {

constexpr char crm_source[] = R"(
local own = party_in("province", { ["37"] = "hq", ["32"] = "coop" })
local numbers = { [-1] = "hq", [2] = "hq", [3] = "hq", [5] = "coop", [255] = "hq", [9223372036854775807] = "hq" }
local texts = { [""] = "hq", b = "hq", bb = "coop", d = "hq" }
local boss = "operator@hq"
return { contract = "crm", version = 1, tables = {
  customers = { key = {"province", "id"}, fields = { province = text{max=2}, id = text{max=20}, name = text{max=20} },
                index = { {"name"}, {"province", "name"} }, unique = { {"name"} }, read = { boss, own },
                store = { boss, own }, delete = { boss }, erase = { boss }, distribute = { boss } },
  phones = { key = {"province", "id"}, read = { boss, own }, store = { boss }, hide = { pin = { boss } },
             fields = { province = text{max=2}, id = int64, phone = text{max=20}, pin = text{max=20} },
             index = { {"province", "phone"}, {"pin"}, {"province", "pin"} } },
  first = { key = {"n"}, fields = { n = int64 }, read = { party_in("n", numbers) }, store = { boss } },
  both = { key = {"n", "t", "i"}, fields = { n = int64, t = text{max=2}, i = int64 },
           read = { party_in("n", numbers), party_in("t", texts) }, store = { boss } },
} })";

std::string operation_on(const std::string& action, const std::string& arguments) {
  return R"({"contract":"crm","action":")" + action + R"(","arguments":{)" + arguments + "}}\n";
}

std::string store_customer(const std::string& province, const std::string& id,
                           const std::string& name) {
  return operation_on("store", R"("table":"customers","row":{"province":")" + province
                                   + R"(","id":")" + id + R"(","name":")" + name + R"("})");
}

struct crm_gateway : test_gateway {
  crm_gateway() : test_gateway({}, {}, {crm_source}) {}

  /// The whole answer, or what a stream has now.
  std::string read(const std::string& method, const std::string& target,
                   const std::string& body, const std::string& token) {
    const auto answer =
        ask(method, target, body, target.starts_with("/soap") ? "text/xml" : ndjson, token);
    if (!answer.arrived()) return {};
    const auto text = std::make_shared<std::string>(answer.get().body);
    for (int i = 0; i < 3 && answer.get().more; ++i)
      answer.get().more(
          [text](std::optional<std::string> part) { *text += part.value_or(""); });
    if (constexpr std::string_view start = "\\nextra "; text->find(start) != text->npos) {
      const auto extra = text->substr(text->find(start) + start.size()); // of a proof
      *text += as_text(from_base64(extra.substr(0, extra.find('\\'))).value());
    }
    return *text;
  }
};

/// The path of a route with each value for its variable segments.
std::vector<std::string> paths_of(const std::string& pattern,
                                  const std::multimap<std::string, std::string>& values) {
  const auto start = pattern.find('{');
  if (start == pattern.npos) return {pattern};
  const auto name = pattern.substr(start, pattern.find('}') + 1 - start);
  BOOST_TEST_REQUIRE(values.contains(name), "add values for " << name);
  std::vector<std::string> paths;
  for (auto [each, end] = values.equal_range(name); each != end; ++each)
    for (auto& path :
         paths_of(std::string(pattern).replace(start, name.size(), each->second), values))
      paths.push_back(std::move(path));
  return paths;
}

} // namespace

BOOST_FIXTURE_TEST_SUITE(gateway_row_rights, crm_gateway)

// What another province has is marked with SECRET. No request contains this word, except as a
// key that the reader has guessed.
BOOST_AUTO_TEST_CASE(no_route_shows_the_rows_of_another_province) {
  const std::string id(32, 'a'), key = R"("table":"customers","key":["32","k-SECRET)";
  fill(store_customer("37", "k-own", "own name")
       + with_id(store_customer("32", "k-guessed", "SECRET name"), id)
       + store_customer("32", "k-SECRET1", "SECRET 1")
       + store_customer("32", "k-SECRET2", "SECRET 2")
       + store_customer("32", "k-SECRET3", "SECRET 3"));
  fill(operation_on("distribute", key + R"(1"],"to":{"party":"coop"})")
       + operation_on("delete", key + R"(2"])")
       + operation_on("erase", key + R"(3"],"reason":"asked")"));
  const auto opened = post(
      R"({"contract":"reconciliation","action":"open","arguments":{"subject":"crm.customers",)"
      R"("height":1,"cause":"c","rows":1,"keys":"32,k-SECRET1","to":"coop"}})",
      "?wait=finalized");
  executed(node.make_block());
  std::multimap<std::string, std::string> values{
      {"{key}", "32,k-guessed"},
      {"{key}", "37,k-own"},
      {"{key}", "coop,1"},
      {"{id}", id},
      {"{id}", text_of(opened.json().at("events").at(0).at("what"), "discrepancy")},
      {"{height}", "1"},
      {"{contract}", "crm"},
      {"{kind}", "sql"},
      {"{file}", "1"},
      {"{name}", "erp"},
      {"{node}", "hq"},
      {"{account}", "reader"}};
  for (const auto& [name, entry] : node.rules->contracts())
    for (const auto& table : entry.declared.tables)
      if (name != "divisions" && name != "mesh" && name != "settlement")
        values.emplace("{table}", table.full_name);
  const std::multimap<std::string_view, std::string> queries{
      {"q", "q=32"},
      {"q", "q=32,k"},
      {"q", "q=k-"},
      {"q", "q=SECRET%20name"},
      {"after", "after=0-0"},
      {"at", "at=1"},
      {"*", "province=32"},
      {"*", "province.gte=3"},
      {"*", "name.gte=S"},
      {"*", "province=32&name.gte=S"},
      {"last_change", "last_change=true"},
      {"field", "field=name"},
      {"calls", "calls=true"}};
  comparison::question question;
  question.subject.fields = {"id", "name", "province"};
  const auto soap = [](const std::string& body) {
    return "<Envelope xmlns='http://schemas.xmlsoap.org/soap/envelope/'><Body>" + body
           + "</Body></Envelope>";
  };
  const std::vector<std::string> bodies{
      std::string(as_text(encode(question))), soap("<List_customers/>"),
      soap("<Get_customers><province>32</province><id>k-guessed</id></Get_customers>")};

  std::set<std::string> revealing;
  for (const auto& route : make_routes(sessions, {})) {
    if (route.method != "GET" && route.method != "POST") continue;
    for (const auto& path : paths_of(route.path, values)) {
      std::vector targets{path};
      for (const auto& [name, query] : queries)
        if (std::ranges::count(route.query, name) > 0) targets.push_back(path + "?" + query);
      for (const auto& target : targets)
        for (const auto& body : route.method == "GET" ? std::vector{std::string()} : bodies) {
          const auto has_secret = [&](const std::string& token) {
            const auto answer = read(std::string(route.method), target, body, token);
            return answer.find("SECRET") != answer.npos
                   || answer.find(to_hex(as_bytes("SECRET"))) != answer.npos;
          };
          BOOST_TEST(!has_secret(reader_token), target);
          if (route.operation_id != "renewToken" && has_secret(operator_token))
            revealing.emplace(route.operation_id);
        }
    }
  }
  // The same requests do find the marks for an account that may read all rows.
  std::string names;
  for (const auto& each : revealing)
    names += each + " ";
  BOOST_TEST(names
             == "getDiscrepancy getRow getRowHistory listChanges listEvents listRows "
                "proveOperation proveRow readSnapshot search "
                "sendSoapMessage streamEvents traceOperation ");

  // A comparison answers with fingerprints, so its count is checked.
  const auto compared = decode<comparison::answer>(
      as_bytes(read("POST", "/v1/tables/crm.customers/comparison", bodies[0], reader_token)));
  BOOST_TEST(compared.value().all.rows == 1u);
}

BOOST_AUTO_TEST_CASE(answers_about_a_foreign_key_do_not_depend_on_its_row) {
  const auto answers = [&] {
    std::string all;
    for (const auto* rest : {"", "?at=0", "/history", "/access", "/deliveries", "/proof"})
      all += read("GET", std::string("/v1/tables/crm.customers/rows/32,k") + rest, "",
                  reader_token);
    // The name is unique among all provinces, so a dry run could find it.
    const auto dry_run = with_id(store_customer("37", "k", "name"), std::string(32, 'b'));
    return all + read("POST", "/v1/operations?dry_run=true", dry_run, reader_token)
           + read("POST", "/v1/operations", store_customer("32", "k", "name"), reader_token);
  };
  const auto before = answers();
  fill(store_customer("32", "k", "name"));
  BOOST_TEST(answers() == before);
}

BOOST_AUTO_TEST_CASE(an_account_need_not_name_its_only_province) {
  fill(store_customer("37", "k1", "a") + store_customer("37", "k2", "b")
       + store_customer("32", "k1", "c"));
  const auto count = [&](const std::string& target) {
    return get(target, reader_token).json().at("rows").as_array().size();
  };
  BOOST_TEST(count("/v1/tables/crm.customers/rows?name.gte=b") == 1u);
  BOOST_TEST(count("/v1/tables/crm.customers/rows?id=k1") == 1u);
  BOOST_TEST(count("/v1/search?q=k") == 2u);
  BOOST_TEST(get("/v1/tables/crm.customers/rows?province=32&name=c", reader_token).get().status
             == 403u);
}

BOOST_AUTO_TEST_CASE(a_search_finds_indexed_values_that_the_reader_may_see) {
  const auto store = [&](const std::string& province, int id, const std::string& phone) {
    fill(operation_on("store", R"("table":"phones","row":{"pin":"p1","province":")" + province
                                   + R"(","id":)" + std::to_string(id) + R"(,"phone":")" + phone
                                   + R"("})"));
  };
  const auto count = [&](const std::string& text, const std::string& token) {
    return get("/v1/search?q=" + text, token).json().at("rows").as_array().size();
  };
  store("32", 1, "139");
  store("32", 2, "138");
  store("37", 1, "138");
  BOOST_TEST(count("138", operator_token) == 2u);
  BOOST_TEST(count("138", reader_token) == 1u);
  BOOST_TEST(count("139", reader_token) == 0u); // of another province
  BOOST_TEST(count("p1", operator_token) == 3u);
  BOOST_TEST(count("p1", reader_token) == 0u); // hidden
  for (int id = 3; id < 9; ++id)
    store("32", id, "138");
  BOOST_TEST(count("138", operator_token) == 5u);
  BOOST_TEST(count("138", reader_token) == 1u);
}

BOOST_AUTO_TEST_CASE(a_scan_reads_exactly_the_own_rows_with_any_page_size) {
  std::mt19937 random(1);
  std::string lines;
  for (const auto* n :
       {"-2", "-1", "0", "2", "3", "4", "5", "254", "255", "256", "9223372036854775807"}) {
    lines += operation_on("store", std::string(R"("table":"first","row":{"n":)") + n + "}");
    for (const auto* t : {"", "a", "b", "bb", "c", "d", "e"})
      for (auto i = random() % 3; i > 0; --i)
        lines +=
            operation_on("store", std::string(R"("table":"both","row":{"n":)") + n + R"(,"t":")"
                                      + t + R"(","i":)" + std::to_string(i) + "}");
  }
  fill(lines);
  const auto context =
      query_as({.name = "reader", .party = "hq", .scopes = contracts::scope_set::all()});
  for (const auto* name : {"crm.first", "crm.both"}) {
    const auto& table = *context.rules->find_table(name);
    const auto all = node.ledger->tables.rows(name, {}, SIZE_MAX).value();
    for (int round = 0; round < 300; ++round) {
      const auto bound = [&] {
        return random() % 2 ? bytes() : all[random() % all.size()].key;
      };
      const auto from = bound(), to = bound();
      const std::size_t max_bytes = 1 + random() % 2000,
                        limit = round % 3 ? 1 + random() % 4 : SIZE_MAX;
      std::vector<bytes> expected, found;
      for (const auto& each : all)
        if (each.key >= from && (to.empty() || each.key < to)
            && may_read(table, context.reader.actor(), owners_in(table, each.key)))
          expected.push_back(each.key);
      bytes after;
      do {
        auto page = row_scan(context, table, UINT64_MAX)
                        .read(after, max_bytes, {from, to}, limit)
                        .value();
        BOOST_TEST_REQUIRE(page.rows.size() <= limit);
        BOOST_TEST_REQUIRE((page.next.empty() || page.next > after));
        for (const auto& each : page.rows)
          found.push_back(each.key);
        after = page.next;
      } while (!after.empty());
      BOOST_TEST_REQUIRE((found == expected), name << ", round " << round);
    }
  }
}

BOOST_AUTO_TEST_CASE(a_scan_at_an_earlier_height_has_the_rows_that_have_retired_since) {
  fill(operation_on("store", R"("table":"first","row":{"n":2})")
       + operation_on("store", R"("table":"first","row":{"n":5})"));
  const auto height = node.ledger->head()->height;
  const auto& table = *node.rules->find_table("crm.first");
  const auto key = node.ledger->tables.rows("crm.first", {}, 1).value().at(0).key;
  node.direct_changes = [&](contracts::transaction& tx) {
    const auto stored = tx.held(table, key);
    BOOST_TEST_REQUIRE(stored.has_value());
    const auto retired = tx.retire(table, {key, *stored}, retirement::begins_range);
    BOOST_TEST_REQUIRE(retired.has_value());
  };
  node.make_block();

  const auto context =
      query_as({.name = "reader", .party = "hq", .scopes = contracts::scope_set::all()});
  for (const bool descending : {false, true}) {
    const auto page =
        row_scan(context, table, height).read({}, 100'000, {{}, {}, descending}).value();
    BOOST_TEST_REQUIRE(page.rows.size() == 1u);
    BOOST_TEST((page.rows[0].key == key));
  }
  BOOST_TEST(row_scan(context, table, height + 1).read({}, 100'000).value().rows.empty());
}

BOOST_AUTO_TEST_CASE(a_soap_transaction_has_steps_of_other_contracts) {
  const auto transaction = [&](const std::string& condition) {
    return ask("POST", "/soap/crm",
               "<Envelope xmlns='http://schemas.xmlsoap.org/soap/envelope/'><Body><Transaction "
               "xmlns='urn:tallymesh:crm'>"
               "<step><Store_first><row><n>1</n></row></Store_first></step>"
               "<step><Store_pairs xmlns='urn:tallymesh:divisions'><row><a>a</a><n>1</n></row>"
                   + condition + "</Store_pairs></step></Transaction></Body></Envelope>",
               "text/xml");
  };
  const auto refused = transaction("<expect_row>present</expect_row>"),
             done = transaction("<expect_row>absent</expect_row>");
  executed(node.make_block());
  BOOST_TEST(refused.get().body.find("<step>2</step>") != std::string::npos,
             refused.get().body);
  BOOST_TEST(done.get().body.find("<changes>2</changes>") != std::string::npos,
             done.get().body);
  for (const auto* wrong : {"<expects>absent</expects>", "<expect>absent</expect>"})
    BOOST_TEST(transaction(wrong).get().body.find("malformed: step 2") != std::string::npos);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace gateway_row_rights_tests
