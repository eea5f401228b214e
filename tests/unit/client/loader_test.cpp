// Loading many rows through gateways that are slow, overloaded, restarting or faulty. Each row
// is executed once.
#include "messages/base/clock.hpp"
#include "tests/unit/client/server.hpp"
#include "tools/client/loader.hpp"
#include "tools/client/request_signer.hpp"

#include <atomic>
#include <boost/test/unit_test.hpp>

namespace loader_tests {

using namespace tallymesh;
using namespace tallymesh::client;
using namespace tallymesh::client::fixture;
using text::member, text::parse_json, text::text_at;

namespace {

std::string line_of(const api::result_line& line) { return api::to_json(line) + "\n"; }

/// The operations that the fake gateways executed, by id.
struct ledger {
  std::mutex mutex;
  std::map<std::string, int> executed; ///< how many times each id arrived
  std::atomic<int> requests = 0;

  std::string receipt(const std::string& id, std::string_view result = "done") {
    return line_of(api::receipt{.id = id,
                                .height = 7,
                                .result = std::string(result),
                                .ok = result == "done" || result == "no_change",
                                .detail = "field",
                                .description = "why",
                                .effects = {.stored = 1}});
  }
  /// Receipts for every line of the request.
  std::string execute(const std::string& body) {
    std::istringstream lines(body);
    std::string answer;
    const std::lock_guard lock(mutex);
    for (std::string line; std::getline(lines, line);) {
      const auto id = text_at(*parse_json(line), "id");
      ++executed[id];
      answer += receipt(id);
    }
    return answer;
  }
};

input_row row(std::size_t line) {
  return {line, R"({"code":")" + std::to_string(line) + "\"}", ""};
}

result<load_summary> load(const std::vector<http_target>& to, std::size_t rows,
                          load_settings settings) {
  loader sending(to, {"divisions", "cities"}, settings);
  for (std::size_t i = 0; i < rows; ++i)
    if (!sending.add(i % to.size(), row(i + 1), [] {})) break;
  return sending.finish([] {});
}

load_settings small() { return {2, 5, std::chrono::milliseconds(20'000)}; }

} // namespace

BOOST_AUTO_TEST_SUITE(loading)

BOOST_AUTO_TEST_CASE(the_last_row_of_a_key_is_stored_last_although_the_first_is_postponed) {
  std::map<std::string, std::size_t> heights;
  std::string executed;
  bool is_first = true;
  server node([&](const received_request& incoming_request) -> std::optional<server_answer> {
    std::istringstream lines(incoming_request.body);
    std::string answer;
    for (std::string line; std::getline(lines, line);) {
      const auto operation = *parse_json(line);
      const auto id = text_at(operation, "id");
      if (std::exchange(is_first, false)) {
        answer += line_of(api::refused_line{.id = id, .code = "overloaded"});
        continue;
      }
      if (heights.try_emplace(id, heights.size() + 1).second)
        executed += text_at(operation.at("arguments").at("row"), "code");
      answer += line_of(api::receipt{.id = id, .height = heights[id], .ok = true});
    }
    return server_answer{200, answer, ""};
  });
  loader sending({node.target()}, {"divisions", "cities"}, small());
  for (std::size_t line = 1; line <= 3; ++line) {
    auto same_key = row(line);
    same_key.key_hash = 7;
    sending.add(0, std::move(same_key), [] {});
  }
  BOOST_TEST(sending.finish([] {}).value().stored == 3u);
  BOOST_TEST(executed == "23123");
}

BOOST_AUTO_TEST_CASE(an_empty_transaction_is_not_sent) {
  ledger held;
  server node([&](const received_request& incoming_request) {
    return server_answer{200, held.execute(incoming_request.body), ""};
  });
  loader sending({node.target()}, {"divisions", "cities"}, small());
  BOOST_TEST(sending.add_transaction(0, {}, [] {}));
  BOOST_TEST(sending.finish([] {}).has_value());
  BOOST_TEST(held.executed.empty());
}

BOOST_AUTO_TEST_CASE(a_row_with_an_empty_cell_is_signed) {
  ledger held;
  std::string sent;
  server node([&](const received_request& incoming_request) -> std::optional<server_answer> {
    if (incoming_request.path == "/v1/session")
      return server_answer{200, api::to_json(api::session{.name = "li-na",
                                                          .home = "hq",
                                                          .tier = "level1",
                                                          .scopes = {"write"},
                                                          .chain = std::string(64, 'a')})};
    if (incoming_request.path == "/v1/contracts/people")
      return server_answer{
          200, api::to_json(api::contract_with_source{
                   {}, R"(return { contract = 'people', version = 1, tables = { persons = {
        key = {'id'}, fields = { id = text{max=8}, age = optional(int64{}) }, store = {'anyone'} } } })"})};
    sent = incoming_request.body;
    return server_answer{200, held.execute(incoming_request.body), ""};
  });
  auto to = node.target();
  to.signer = std::make_shared<request_signer>(signing_key::generate());
  auto settings = small();
  settings.blank_is_missing = true;
  loader sending({to}, {"people", "persons"}, settings);
  BOOST_TEST(sending.add(0, {1, R"({"id":"ann","age":""})", ""}, [] {}));
  BOOST_REQUIRE(sending.finish([] {}));
  BOOST_TEST(sent.find("\"signature\":") != std::string::npos, sent);
}

BOOST_AUTO_TEST_CASE(a_refused_signature_is_made_again_with_the_contract_in_force) {
  ledger held;
  std::atomic<bool> is_outdated = false;
  server node([&](const received_request& incoming_request) -> std::optional<server_answer> {
    if (incoming_request.path == "/v1/session")
      return server_answer{200, api::to_json(api::session{.name = "li-na",
                                                          .home = "hq",
                                                          .tier = "level1",
                                                          .scopes = {"write"},
                                                          .chain = std::string(64, 'a')})};
    if (incoming_request.path.starts_with("/v1/contracts/people")) {
      is_outdated = false;
      return server_answer{
          200, api::to_json(api::contract_with_source{
                   {}, R"(return { contract = 'people', version = 1, tables = { persons = {
        key = {'id'}, fields = { id = text{max=8} }, store = {'anyone'} } } })"})};
    }
    if (!is_outdated) return server_answer{200, held.execute(incoming_request.body), ""};
    if (!incoming_request.body.ends_with('\n'))
      return problem_answer(422, "unsigned_operation");
    const auto id = text_at(*parse_json(incoming_request.body), "id");
    return server_answer{
        200, line_of(api::refused_line{.id = id, .code = "unsigned_operation"}), ""};
  });
  auto to = node.target();
  to.signer = std::make_shared<request_signer>(signing_key::generate());
  const auto stored_rows = [&] {
    loader sending({to}, {"people", "persons"}, small());
    sending.add(0, {1, R"({"id":"ann"})", ""}, [] {});
    return sending.finish([] {}).value().stored;
  };
  BOOST_TEST(stored_rows() == 1u);

  is_outdated = true;
  BOOST_TEST(stored_rows() == 1u);

  is_outdated = true;
  const client::operation request{
      "people", "store",
      boost::json::object{{"table", "persons"}, {"row", boost::json::object{{"id", "bob"}}}}};
  BOOST_TEST(connection(to).submit(request).has_value());
}

BOOST_AUTO_TEST_CASE(rows_are_sent_in_requests_with_token_and_wait_through_all_gateways) {
  ledger held;
  std::atomic<int> wrong = 0;
  std::atomic<int> by_port[2] = {0, 0};
  const auto handler = [&](int which) {
    return
        [&, which](const received_request& incoming_request) -> std::optional<server_answer> {
          if (incoming_request.method != "POST"
              || incoming_request.path.find("/v1/operations?wait=finalized") != 0
              || incoming_request.authorization != "Bearer secret-token")
            ++wrong;
          ++by_port[which];
          return server_answer{200, held.execute(incoming_request.body), ""};
        };
  };
  server first(handler(0)), second(handler(1));
  const auto done = load({first.target(), second.target()}, 23, small());
  BOOST_REQUIRE(done.has_value());
  BOOST_TEST(wrong == 0);
  BOOST_TEST(done->stored == 23u);
  BOOST_TEST(done->last_height == 7u);
  BOOST_TEST(held.executed.size() == 23u);
  BOOST_TEST(by_port[0] >= 3);
  BOOST_TEST(by_port[1] >= 3);
}

BOOST_AUTO_TEST_CASE(a_connection_lost_before_the_answer_is_sent_again_with_the_same_ids) {
  ledger held;
  server gate([&](const received_request& incoming_request) -> std::optional<server_answer> {
    auto answer = held.execute(incoming_request.body);
    // The operations are executed, but the connection closes before the answer.
    if (held.requests++ % 2 == 0) return std::nullopt;
    return server_answer{200, std::move(answer), ""};
  });
  const auto done = load({gate.target()}, 20, small());
  BOOST_REQUIRE(done.has_value());
  BOOST_TEST(done->stored == 20u);
  BOOST_TEST(held.executed.size() == 20u);
  BOOST_TEST(held.requests > 4);
}

BOOST_AUTO_TEST_CASE(a_request_to_an_overloaded_gateway_is_repeated_later) {
  ledger held;
  server gate([&](const received_request& incoming_request) -> std::optional<server_answer> {
    if (held.requests++ < 3)
      return server_answer{held.requests % 2 == 0 ? 429u : 503u, R"({"detail":"full"})",
                           "Retry-After: 0\r\n"};
    return server_answer{200, held.execute(incoming_request.body), ""};
  });
  const auto done = load({gate.target()}, 10, small());
  BOOST_REQUIRE(done.has_value());
  BOOST_TEST(done->stored == 10u);
  BOOST_TEST(done->resent >= 3u);
}

BOOST_AUTO_TEST_CASE(only_operations_without_a_receipt_are_sent_again) {
  ledger held;
  server gate([&](const received_request& incoming_request) -> std::optional<server_answer> {
    auto answer = held.execute(incoming_request.body);
    if (held.requests++ > 0) return server_answer{200, std::move(answer), ""};
    // The answer to the first request has a receipt, an accepted operation, an overloaded one,
    // and nothing for the others.
    std::vector<std::string> ids;
    std::istringstream lines(incoming_request.body);
    for (std::string line; std::getline(lines, line);)
      ids.push_back(text_at(*parse_json(line), "id"));
    return server_answer{200,
                         held.receipt(ids[0])
                             + line_of(api::operation_state{ids[1], "accepted"})
                             + line_of(api::refused_line{.id = ids[2], .code = "overloaded"}),
                         ""};
  });
  auto settings = small();
  settings.window = 1;
  const auto done = load({gate.target()}, 5, settings);
  BOOST_REQUIRE(done.has_value());
  BOOST_TEST(done->stored == 5u);
  std::size_t twice = 0;
  for (const auto& [id, times] : held.executed)
    twice += times == 2;
  BOOST_TEST(twice == 4u);
}

BOOST_AUTO_TEST_CASE(a_refused_transaction_names_the_row_of_its_step_whatever_the_wording) {
  server gate([](const received_request&) {
    return server_answer{
        200, line_of(api::refused_line{
                 .code = "wrong_type", .detail = "no number", .line = 1, .step = 2})};
  });
  loader sending({gate.target()}, {"divisions", "cities"}, small());
  BOOST_TEST(sending.add_transaction(0, {row(10), row(20), row(30)}, [] {}));
  const auto done = sending.finish([] {}).value();
  BOOST_REQUIRE(done.first_refused.size() == 1);
  BOOST_TEST(done.first_refused.front().line == 20u);
}

BOOST_AUTO_TEST_CASE(refused_rows_are_listed_by_line_number) {
  ledger held;
  server gate([&](const received_request& incoming_request) -> std::optional<server_answer> {
    std::istringstream lines(incoming_request.body);
    std::string answer;
    for (std::string line; std::getline(lines, line);) {
      const auto parsed = *parse_json(line);
      const auto code = text_at(*member(*member(parsed, "arguments"), "row"), "code");
      const auto result = code == "3" ? "out_of_range" : code == "4" ? "no_change" : "done";
      answer += held.receipt(text_at(parsed, "id"), result);
    }
    return server_answer{200, std::move(answer), ""};
  });
  loader sending({gate.target()}, {"divisions", "cities"}, small());
  for (std::size_t i = 1; i <= 6; ++i)
    sending.add(0, row(i), [] {});
  sending.add(0, {2, "", "not UTF-8"}, [] {});
  const auto done = sending.finish([] {});
  BOOST_REQUIRE(done.has_value());
  BOOST_TEST(done->stored == 4u);
  BOOST_TEST(done->unchanged == 1u);
  BOOST_TEST(done->refused == 2u);
  BOOST_REQUIRE(done->first_refused.size() == 2u);
  BOOST_TEST(done->first_refused[0].line == 2u);
  BOOST_TEST(done->first_refused[0].why == "not UTF-8");
  BOOST_TEST(done->first_refused[1].line == 3u);
  BOOST_TEST(done->first_refused[1].why == "why (field)");
}

BOOST_AUTO_TEST_CASE(a_wrong_token_stops_the_load_at_once) {
  server gate([](const received_request&) -> std::optional<server_answer> {
    return problem_answer(401, "unauthenticated", "no such token");
  });
  const auto done = load({gate.target()}, 1000, small());
  BOOST_REQUIRE(!done.has_value());
  BOOST_TEST((done.error().code == errc::unauthenticated));
  BOOST_TEST(done.error().context.find("no such token") != std::string::npos,
             done.error().context);
}

BOOST_AUTO_TEST_CASE(a_wrong_token_stops_a_signed_load_at_once) {
  std::atomic<int> requests = 0;
  server gate([&](const received_request&) -> std::optional<server_answer> {
    ++requests;
    return problem_answer(401, "unauthenticated", "no such token");
  });
  auto to = gate.target();
  to.signer = std::make_shared<request_signer>(signing_key::generate());
  const auto done = load({to}, 1, small());
  BOOST_REQUIRE(!done.has_value());
  BOOST_TEST((done.error().code == errc::unauthenticated));
  BOOST_TEST(requests == 1);
}

BOOST_AUTO_TEST_CASE(a_gateway_that_never_comes_back_is_given_up) {
  server gate(
      [](const received_request&) -> std::optional<server_answer> { return std::nullopt; });
  auto settings = small();
  settings.give_up_after = std::chrono::milliseconds(300);
  auto named = gate.target();
  named.node = "a";
  const auto done = load({named}, 1000, settings);
  BOOST_REQUIRE(!done.has_value());
  BOOST_TEST(done.error().context.find("without a receipt from a") != std::string::npos,
             done.error().context);
}

BOOST_AUTO_TEST_CASE(an_interrupted_load_of_calls_warns_against_a_repetition) {
  ledger held;
  server gate([&](const received_request& incoming_request) -> std::optional<server_answer> {
    if (held.requests++ > 0) return std::nullopt;
    return server_answer{200, held.execute(incoming_request.body), ""};
  });
  auto settings = small();
  settings.window = 1;
  settings.calls = true;
  settings.give_up_after = std::chrono::milliseconds(300);
  const auto done = load({gate.target()}, 10, settings);
  BOOST_REQUIRE(!done.has_value());
  const auto& message = done.error().context;
  BOOST_TEST(message.find("at least 5 rows were executed") != std::string::npos, message);
  BOOST_TEST(message.find("safely") == std::string::npos, message);
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_CASE(operation_ids_begin_with_the_time_and_never_repeat) {
  std::set<std::string> seen;
  const auto before = new_operation_id();
  for (int i = 0; i < 1000; ++i)
    BOOST_TEST(seen.insert(new_operation_id()).second);
  const auto time = new_operation_id().substr(0, 12);
  BOOST_TEST(before.substr(0, 12) <= time);
  BOOST_TEST(std::abs(std::stoll(time, nullptr, 16) - wall_clock_ms()) < 60'000);
}

BOOST_AUTO_TEST_CASE(a_table_is_named_by_contract_and_table) {
  BOOST_TEST(table_name::from_text("divisions.cities")->table == "cities");
  for (const auto* bad : {"", "cities", ".cities", "divisions.", "a.b.c"})
    BOOST_TEST(!table_name::from_text(bad), bad);
}

} // namespace loader_tests
