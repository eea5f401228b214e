// Reads that wait for a height or for a quorum, reads at a stale node, and stores that are
// skipped.
#include "gateway_fixture.hpp"

namespace gateway_freshness_tests {

using namespace std::chrono_literals;
using namespace tallymesh;
using namespace tallymesh::gateway;
using namespace tallymesh::gateway::testing;

namespace {

const std::string city = "/v1/tables/divisions.cities/rows/4301";

struct gateway_with_city : test_gateway {
  gateway_with_city() { fill(store_city("4301", "old", "43")); }
  void rename(const std::string& name) { fill(store_city("4301", name, "43")); }
  void end_round() { subscriptions.round_ended(rounds.back()); }
  void time_out() { expire(std::chrono::steady_clock::now() + 6s); }
  pending_answer store_skipping(const std::string& lines,
                                const std::string& token = operator_token) {
    return post(lines, "?unchanged=skip", ndjson, token);
  }
};

std::string name_in(const test_gateway::pending_answer& answer) {
  return text_of(answer.json().at("row"), "name");
}
std::string refusal_in(const test_gateway::pending_answer& answer) {
  return std::to_string(answer.get().status) + " " + text_of(answer.json(), "code");
}
std::string statuses_in(const test_gateway::pending_answer& answer) {
  std::string all;
  for (const auto& each : lines_of(answer.get().body))
    (all += all.empty() ? "" : " ") += text_of(each, "status");
  return all;
}
std::string stale_header(const test_gateway::pending_answer& answer) {
  for (const auto& [name, text] : answer.get().headers)
    if (name == "Tallymesh-Stale") return text;
  return "none";
}

} // namespace

BOOST_FIXTURE_TEST_SUITE(gateway_freshness, gateway_with_city)

BOOST_AUTO_TEST_CASE(a_read_waits_for_its_height) {
  BOOST_TEST(name_in(get(city + "?min_height=1")) == "old");
  const auto row = get(city + "?min_height=3"), past = get(city + "?at=2"),
             list = get("/v1/tables/divisions.cities/rows?provinceCode=43&min_height=2"),
             never = get(city + "?min_height=4");
  BOOST_TEST((!past.arrived() && !list.arrived()));
  rename("second");
  BOOST_TEST(name_in(past) == "second");
  BOOST_TEST(list.json().at("rows").as_array().size() == 1u);
  BOOST_TEST(!row.arrived());
  rename("third");
  BOOST_TEST(name_in(row) == "third");
  time_out();
  BOOST_TEST(refusal_in(never) == "503 behind");
  BOOST_TEST(rounds.empty());
}

BOOST_AUTO_TEST_CASE(a_latest_read_needs_a_round_that_starts_after_it) {
  const auto first = get(city + "?consistency=latest"),
             second = get(city + "?consistency=latest"),
             third = get(city + "?consistency=latest");
  BOOST_TEST_REQUIRE(rounds.size() == 1u);
  rename("new");
  BOOST_TEST(!first.arrived());
  end_round();
  BOOST_TEST(name_in(first) == "new");
  subscriptions.round_ended(rounds.front()); // consensus may report a repeated round twice
  BOOST_TEST(!second.arrived());
  end_round();
  BOOST_TEST((second.arrived() && third.arrived()));
  BOOST_TEST(rounds.size() == 2u);
}

BOOST_AUTO_TEST_CASE(without_a_quorum_a_latest_read_fails) {
  const auto unconfirmed = get(city + "?consistency=latest");
  time_out();
  BOOST_TEST(refusal_in(unconfirmed) == "503 no_quorum");
  const auto later = get(city + "?consistency=latest");
  end_round();
  BOOST_TEST(!later.arrived());
  stop();
  BOOST_TEST(later.get().status == 503u);
}

BOOST_AUTO_TEST_CASE(a_read_has_the_rights_of_the_time_after_its_wait) {
  const auto latest = get(city + "?consistency=latest"), waiting = get(city + "?min_height=2");
  node.barred = "the account is disabled";
  end_round();
  executed(node.make_block());
  BOOST_TEST(latest.get().status == 401u);
  BOOST_TEST(waiting.get().status == 401u);
}

BOOST_AUTO_TEST_CASE(a_stale_node_marks_its_answers_and_later_refuses_them) {
  BOOST_TEST(stale_header(get(city)) == "none");
  node.stale_for = 59s;
  BOOST_TEST(name_in(get(city)) == "old");
  BOOST_TEST(stale_header(get(city)) == "59");
  BOOST_TEST(stale_header(get("/v1/tables/divisions.cities/rows/9999")) == "59");
  node.stale_for = 60s;
  BOOST_TEST(refusal_in(get(city + "?min_height=1")) == "503 stale");
  BOOST_TEST(stale_header(get(city + "?consistency=local")) == "60");
  BOOST_TEST(name_in(get(city + "?consistency=local")) == "old");
  BOOST_TEST(get(city + "?consistency=fresh").get().status == 400u);
}

/// A new route is a read unless it is named here.
BOOST_AUTO_TEST_CASE(a_stale_node_answers_only_about_itself) {
  node.stale_for = 1h;
  std::string answered;
  for (const auto& each : make_routes(sessions, {})) {
    if (each.method != "GET") continue;
    std::string path;
    for (const char letter : each.path)
      if (letter != '{' && letter != '}') path += letter;
    const auto answer = get(path);
    if (answer.get().body.find(R"("code":"stale")") == std::string::npos)
      answered += path + " ";
  }
  BOOST_TEST(
      answered
      == "/livez /readyz /metrics /v1/status /v1/session /v1/audit/entries "
         "/v1/audit/verification /v1/audit/files /v1/audit/files/file /v1/webhooks /v1/copies "
         "/v1/syncs "
         "/v1/mesh/links /v1/mesh/load /v1/jobs /v1/mesh /v1/nodes /v1/why /soap/contract ");
}

BOOST_AUTO_TEST_CASE(soap_reads_take_the_same_options) {
  const auto call = [&](const std::string& name, const std::string& elements) {
    return ask("POST", "/soap/divisions",
               "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/'><s:Body><"
                   + name + ">" + elements + "</" + name + "></s:Body></s:Envelope>",
               "text/xml");
  };
  const auto row = call("Get_cities", "<code>4301</code><consistency>latest</consistency>");
  const auto list =
      call("List_cities", "<provinceCode>43</provinceCode><min_height>2</min_height>");
  rename("new");
  BOOST_TEST(list.get().body.find("<name>new</name>") != std::string::npos);
  BOOST_TEST(!row.arrived());
  end_round();
  BOOST_TEST(row.get().body.find("<name>new</name>") != std::string::npos);
  node.stale_for = 1h;
  BOOST_TEST(call("Get_cities", "<code>4301</code>").get().status == 503u);
  BOOST_TEST(call("List_cities", "").get().status == 503u);
  BOOST_TEST(call("List_cities", "<consistency>local</consistency>").get().status == 200u);
}

BOOST_AUTO_TEST_CASE(new_rows_do_not_wait_for_a_quorum) {
  BOOST_TEST(statuses_in(store_skipping(store_city("4301", "new", "43") + "\n"
                                        + store_city("4302", "b", "43")))
             == "accepted accepted");
  BOOST_TEST(rounds.empty());
}

BOOST_AUTO_TEST_CASE(rows_are_skipped_if_they_are_equal_after_the_round) {
  fill(store_city("4302", "b", "43") + "\n" + store_city("4303", "c", "43"));
  const auto answer =
      store_skipping(store_city("4302", "b", "43") + "\n" + store_city("4301", "old", "43")
                     + "\nnonsense\n" + store_city("4303", "c", "43"));
  rename("changed at another node");
  end_round();
  BOOST_TEST(statuses_in(answer) == "skipped accepted refused skipped");
  BOOST_TEST(lines_of(answer.get().body)[0].at("height") == 3);
  BOOST_TEST(node.pending_count() == 1u);
}

BOOST_AUTO_TEST_CASE(without_a_quorum_no_row_is_skipped) {
  const auto answer = store_skipping(store_city("4301", "old", "43"));
  time_out();
  BOOST_TEST(statuses_in(answer) == "accepted");
}

BOOST_AUTO_TEST_CASE(a_row_that_an_earlier_line_can_change_is_not_skipped) {
  const std::string remove =
      R"({"contract":"divisions","action":"delete","arguments":{"table":"cities","key":["4301"]}})";
  for (const auto& earlier : {store_city("4301", "other", "43"), remove})
    BOOST_TEST(statuses_in(store_skipping(earlier + "\n" + store_city("4301", "old", "43")))
               == "accepted accepted");
}

BOOST_AUTO_TEST_CASE(an_operation_that_is_sent_again_gets_its_receipt) {
  const auto operation = with_id(store_city("4301", "new", "43"), std::string(32, 'a'));
  fill(operation);
  BOOST_TEST(statuses_in(store_skipping(operation)) == "finalized");
}

BOOST_AUTO_TEST_CASE(skipping_confirms_no_guess_of_a_hidden_value) {
  for (const std::string row : {R"("staff","row":{"id":"a","team":"x","pay":77})",
                                R"("notes","row":{"id":"a","text":"mine"})"}) {
    const auto operation =
        R"({"contract":"divisions","action":"store","arguments":{"table":)" + row + "}}";
    fill(operation);
    BOOST_TEST(statuses_in(store_skipping(operation, reader_token)) == "accepted");
  }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace gateway_freshness_tests
