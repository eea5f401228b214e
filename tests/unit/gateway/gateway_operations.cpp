// Submitting operations through the gateway: validation, waiting and answers.
#include "gateway_fixture.hpp"

#include <cstring>
#include <ctime>

namespace std {
static ostream& operator<<(ostream& out, const pair<unsigned, string>& status_and_text) {
  return out << status_and_text.first << ' ' << status_and_text.second;
}
} // namespace std

namespace gateway_operations_tests {

using namespace tallymesh;
using namespace tallymesh::gateway;
using namespace tallymesh::gateway::testing;

namespace {
const std::string an_id = "00112233445566778899aabbccddeeff";

/// The status and code with which `operation` is refused.
std::pair<unsigned, std::string> refusal_of(const std::string& operation) {
  test_gateway at;
  const auto answer = at.post(operation);
  BOOST_TEST(at.node.pending_count() == 0u);
  return {answer.get().status, text_of(answer.json(), "code")};
}
using status_and_code = std::pair<unsigned, std::string>;

std::string with_row(const std::string& row) {
  return R"({"contract":"divisions","action":"store","arguments":{"table":"cities","row":)"
         + row + "}}";
}
} // namespace

static value_map row_of(const operation& store) {
  return *map_view(store.arguments).value_of("row").as<value_map>();
}

BOOST_AUTO_TEST_SUITE(gateway_operations)

BOOST_AUTO_TEST_CASE(an_operation_is_accepted_in_the_name_of_the_token_and_gets_an_id) {
  test_gateway at;
  const auto answer = at.post(store_city("4301", "长沙市", "43"));
  BOOST_TEST(answer.get().status == 202u);
  BOOST_TEST(text_of(answer.json(), "status") == "accepted");
  BOOST_TEST_REQUIRE(at.node.pending.size() == 1u);
  const auto& pending = at.node.pending.front();
  BOOST_TEST(pending.author == "operator");
  BOOST_TEST(pending.id.hex() == text_of(answer.json(), "id"));
  BOOST_TEST(!pending.id.hex().starts_with("000000"));
}

BOOST_AUTO_TEST_CASE(wait_finalized_returns_the_receipt_when_the_block_is_stored) {
  test_gateway at;
  const auto answer = at.post(store_city("4301", "长沙市", "43"), "?wait=finalized");
  BOOST_TEST(!answer.arrived());
  at.executed(at.node.make_block());
  BOOST_TEST(answer.get().status == 200u);
  const auto receipt = answer.json();
  BOOST_TEST(text_of(receipt, "status") == "finalized");
  BOOST_TEST(text_of(receipt, "result") == "done");
  BOOST_TEST(text_of(receipt, "lane") == "hq");
  BOOST_TEST(receipt.at("ok").as_bool());
  BOOST_TEST(receipt.at("height").to_number<int>() == 1);
  BOOST_TEST(receipt.at("changes").to_number<int>() == 1);
}

BOOST_AUTO_TEST_CASE(an_operation_answered_as_pending_can_be_found_before_it_is_accepted) {
  test_gateway at;
  at.node.mempool = test_node::mempool_answer::none;
  const auto answer = at.post(with_id(store_city("4301", "长沙市", "43"), an_id));
  BOOST_TEST(!answer.arrived());
  at.expire(std::chrono::steady_clock::now() + std::chrono::hours(1));
  BOOST_TEST(answer.get().status == 202u);
  BOOST_TEST(text_of(answer.json(), "status") == "pending");
  const auto found = at.get("/v1/operations/" + std::string(an_id));
  BOOST_TEST(found.get().status == 200u);
  BOOST_TEST(text_of(found.json(), "status") == "pending");
}

BOOST_AUTO_TEST_CASE(an_expired_operation_reports_a_wrong_clock) {
  test_gateway at;
  at.node.clock = "this node's clock is 8 h behind the mesh's";
  const auto waits = at.post(store_city("4301", "长沙市", "43"), "?wait=finalized");
  at.node.pending.front().valid_until_ms = 1; // as computed with that clock
  at.executed(at.node.make_block());
  BOOST_TEST(text_of(waits.json(), "result") == "expired");
  BOOST_TEST(text_of(waits.json(), "detail") == at.node.clock);
  const auto refused =
      at.post("{\"valid_until\":1000," + store_city("4301", "长沙市", "43").substr(1));
  BOOST_TEST(text_of(refused.json(), "detail").ends_with(at.node.clock));
}

BOOST_AUTO_TEST_CASE(a_block_that_was_stored_before_the_request_is_registered_is_not_missed) {
  test_gateway at;
  at.node.on_submit = [&] { at.node.make_block(); };
  const auto first = at.post(with_id(store_city("4301", "长沙市", "43"), an_id));
  BOOST_TEST(first.get().status == 202u); // executed() was never called
  at.node.on_submit = nullptr;
  const auto second =
      at.post(with_id(store_city("4301", "长沙市", "43"), an_id), "?wait=finalized");
  BOOST_TEST(second.get().status == 200u);
}

BOOST_AUTO_TEST_CASE(an_id_sent_again_returns_its_first_receipt_and_is_not_submitted) {
  test_gateway at;
  at.fill(with_id(store_city("4301", "长沙市", "43"), an_id));
  // The gateway sets another `valid_until_ms` each time.
  const auto again = at.post(with_id(store_city("4301", "长沙市", "43"), an_id));
  BOOST_TEST(again.get().status == 200u);
  BOOST_TEST(again.json().at("height").to_number<int>() == 1);
  BOOST_TEST(at.node.pending_count() == 0u);
  // In a request with several lines, only the new operations are submitted.
  const auto mixed = at.post(with_id(store_city("4301", "长沙市", "43"), an_id) + "\n"
                                 + store_city("4303", "湘潭市", "43"),
                             "", test_gateway::ndjson);
  const auto lines = lines_of(mixed.get().body);
  BOOST_TEST(text_of(lines.at(0), "status") == "finalized");
  BOOST_TEST(text_of(lines.at(1), "status") == "accepted");
  BOOST_TEST(at.node.pending_count() == 1u);
}

BOOST_AUTO_TEST_CASE(a_retry_that_a_new_contract_refuses_is_told_that_it_was_executed) {
  test_gateway at;
  const auto operation = store_city("4301", "长沙市", "43");
  at.fill(with_id(operation, an_id));
  at.node.redeclare([](contracts::contract& next) { next.tables.clear(); });
  const auto warns = [](const json::value& answer) {
    return text_of(answer, "detail").find("has been executed before") != std::string::npos;
  };
  BOOST_TEST(warns(at.post(with_id(operation, an_id)).json()));
  BOOST_TEST(warns(
      lines_of(at.post(with_id(operation, an_id), "", test_gateway::ndjson).get().body).at(0)));
  BOOST_TEST(!warns(at.post(with_id(operation, std::string(32, '8'))).json()));
}

BOOST_AUTO_TEST_CASE(an_id_that_another_operation_used_is_refused) {
  test_gateway at;
  const auto first = store_city("4301", "长沙市", "43"),
             second = store_city("4302", "株洲市", "43");
  const auto refused = [](const json::value& answer) {
    return text_of(answer, "code") == "conflict"
           && text_of(answer, "detail").find(an_id) != std::string::npos;
  };
  // Both are pending: the first one in the block is executed.
  const auto done = at.post(with_id(first, an_id), "?wait=finalized");
  const auto late = at.post(with_id(second, an_id), "?wait=finalized");
  at.executed(at.node.make_block());
  BOOST_TEST(done.get().status == 200u);
  BOOST_TEST(late.get().status == 409u);
  BOOST_TEST(refused(late.json()));
  BOOST_TEST(at.get("/v1/tables/divisions.cities/rows/4302").get().status == 404u);
  // The gateway does not know the earlier operation, as after a restart. Only the block shows
  // the conflict.
  const auto other = std::string(32, '8');
  const auto misled = at.post(with_id(second, other), "?wait=finalized");
  auto earlier = at.node.pending.front();
  earlier.contract = "nowhere";
  at.node.pending.insert(at.node.pending.begin(), earlier);
  at.executed(at.node.make_block());
  BOOST_TEST(misled.get().status == 409u);
  // After execution: with another row or action, alone and as one of several lines.
  const auto removal = with_id(
      R"({"contract":"divisions","action":"delete","arguments":{"table":"cities","key":["4301"]}})",
      an_id);
  for (const auto& each : {with_id(second, an_id), removal}) {
    const auto alone = at.post(each);
    BOOST_TEST(alone.get().status == 409u);
    BOOST_TEST(refused(alone.json()));
    const auto lines =
        lines_of(at.post(each + "\n" + first, "", test_gateway::ndjson).get().body);
    BOOST_TEST(refused(lines.at(0)));
    BOOST_TEST(text_of(lines.at(1), "status") == "accepted");
  }
  // While the first one is in the mempool.
  at.node.mempool = test_node::mempool_answer::conflict;
  BOOST_TEST(at.post(with_id(second, std::string(32, '7'))).get().status == 409u);
}

BOOST_AUTO_TEST_CASE(ids_are_unique_per_account) {
  test_gateway at;
  at.fill(with_id(store_city("4301", "长沙市", "43"), an_id));
  const auto path = "/v1/operations/" + an_id;
  BOOST_TEST(at.get(path, reader_token).get().status == 404u);
  BOOST_TEST(at.get(path + "?author=operator@hq", reader_token).get().status == 200u);
  BOOST_TEST(at.get(path + "?author=operator@nowhere", reader_token).get().status == 400u);
  // A trace names its author. Without `author`, it can therefore show an operation of another
  // account, if only that account used the id.
  const auto traced = [&](const std::string& query, const std::string& token) {
    return text_of(at.get(path + "/trace" + query, token).json(), "author");
  };
  BOOST_TEST(traced("", reader_token) == "operator@hq");
  const auto own = at.post(with_id(store_city("4302", "株洲市", "43"), an_id),
                           "?wait=finalized", "application/json", reader_token);
  at.executed(at.node.make_block());
  BOOST_TEST(own.get().status == 200u);
  BOOST_TEST(own.json().at("height").to_number<int>() == 2);
  BOOST_TEST(at.get(path).json().at("height").to_number<int>() == 1);
  BOOST_TEST(at.get(path, reader_token).json().at("height").to_number<int>() == 2);
  BOOST_TEST(traced("", reader_token) == "reader@hq");
  BOOST_TEST(traced("?author=operator@hq", reader_token) == "operator@hq");
}

BOOST_AUTO_TEST_CASE(after_the_timeout_the_only_answer_is_pending) {
  test_gateway at;
  const auto answer =
      at.post(store_city("4301", "长沙市", "43"), "?wait=finalized&timeout_ms=50");
  BOOST_TEST_REQUIRE(at.next_deadline().has_value());
  at.expire(*at.next_deadline() - std::chrono::milliseconds(1));
  BOOST_TEST(!answer.arrived());
  at.expire(*at.next_deadline());
  BOOST_TEST(answer.get().status == 202u);
  BOOST_TEST(text_of(answer.json(), "status") == "pending");
  at.executed(at.node.make_block()); // must not answer again
  const auto id = text_of(answer.json(), "id");
  BOOST_TEST(at.get("/v1/operations/" + id).get().status == 200u);
}

BOOST_AUTO_TEST_CASE(a_receipt_is_found_although_its_block_was_skipped) {
  test_gateway at;
  const auto answer = at.post(store_city("4301", "a", "43"), "?wait=finalized");
  at.node.make_block();
  at.executed(at.node.make_block());
  BOOST_TEST(answer.json().at("height") == 1);
}

BOOST_AUTO_TEST_CASE(a_receipt_is_found_although_its_block_overtakes_the_client) {
  test_gateway at;
  const auto operation = with_id(store_city("4301", "a", "43"), an_id);
  at.post(operation);
  const auto client = std::make_shared<waiting_client>();
  client->author = {"operator", 0};
  client->is_lookup = true;
  client->until = wait_for::finalized;
  client->result.operations = {{operation_id::from_hex(an_id)}};
  client->requests.resize(1);
  bool has_receipt = false;
  client->done = [&](const result<submission_result>& found) {
    has_receipt = found && found->operations[0].receipt;
  };
  at.executed(at.node.make_block());
  at.submissions.enter(client);
  BOOST_TEST(has_receipt);
}

BOOST_AUTO_TEST_CASE(a_full_mempool_is_429_with_retry_after) {
  test_gateway at;
  at.node.mempool = test_node::mempool_answer::overloaded;
  const auto answer = at.post(store_city("4301", "长沙市", "43"), "?wait=finalized");
  BOOST_TEST(answer.get().status == 429u);
  BOOST_TEST(answer.get().headers.at(0).first == "Retry-After");
  const auto many = at.post(store_city("4301", "长沙市", "43"), "", test_gateway::ndjson);
  BOOST_TEST(many.get().status == 200u);
  BOOST_TEST(text_of(lines_of(many.get().body).at(0), "code") == "overloaded");
  BOOST_TEST(many.get().headers.at(0).first == "Retry-After");
}

BOOST_AUTO_TEST_CASE(waiting_operations_are_limited_and_one_account_gets_half) {
  api_limits small;
  small.submissions.waiting_operations = 4;
  test_gateway at(small);
  at.node.mempool = test_node::mempool_answer::none;
  const auto first = at.post(store_city("4301", "a", "43"), "?wait=finalized");
  const auto second = at.post(store_city("4302", "a", "43"), "?wait=finalized");
  BOOST_TEST(!second.arrived());
  BOOST_TEST(at.post(store_city("4303", "a", "43"), "?wait=finalized").get().status == 429u);
  BOOST_TEST(!at.ask("POST", "/v1/operations", store_city("4303", "a", "43"),
                     "application/json", reader_token)
                  .arrived());
  at.expire(*at.next_deadline() + std::chrono::hours(1));
  BOOST_TEST(first.arrived());
  BOOST_TEST(!at.post(store_city("4303", "a", "43"), "?wait=finalized").arrived());
}

BOOST_AUTO_TEST_CASE(lines_are_answered_in_order_and_a_bad_one_does_not_affect_others) {
  test_gateway at;
  const auto body = store_city("4301", "长沙市", "43") + "\n" + "{\"contract\":\n"
                    + "\n" // an empty line counts, but has no answer
                    + with_id(store_city("43015", "too long", "43"), an_id) + "\r\n"
                    + store_city("4302", "株洲市", "43");
  const auto answer = at.post(body, "?wait=finalized", test_gateway::ndjson);
  BOOST_TEST(!answer.arrived());
  at.executed(at.node.make_block());
  BOOST_TEST(answer.get().content_type == "application/x-ndjson");
  const auto lines = lines_of(answer.get().body);
  BOOST_TEST_REQUIRE(lines.size() == 4u);
  BOOST_TEST(text_of(lines[0], "status") == "finalized");
  BOOST_TEST(text_of(lines[1], "status") == "refused");
  BOOST_TEST(lines[1].at("id").is_null());
  BOOST_TEST(lines[1].at("line").to_number<int>() == 2);
  BOOST_TEST(text_of(lines[1], "code") == "malformed");
  BOOST_TEST(text_of(lines[2], "id") == an_id);
  BOOST_TEST(lines[2].at("line").to_number<int>() == 4);
  BOOST_TEST(text_of(lines[2], "code") == "out_of_range");
  BOOST_TEST(text_of(lines[3], "result") == "done");
}

BOOST_AUTO_TEST_CASE(a_refused_line_names_the_step_of_its_transaction) {
  test_gateway at;
  const auto body = R"({"steps":[)" + store_city("4301", "长沙市", "43") + ","
                    + store_city("43015", "too long", "43") + "]}";
  const auto answer = at.post(body, "?wait=finalized", test_gateway::ndjson);
  const auto lines = lines_of(answer.get().body);
  BOOST_TEST_REQUIRE(lines.size() == 1u);
  BOOST_TEST(lines[0].at("step").to_number<int>() == 2);
}

BOOST_AUTO_TEST_CASE(one_id_on_two_lines_of_a_request_is_refused_the_second_time) {
  test_gateway at;
  const auto line = with_id(store_city("4301", "长沙市", "43"), an_id);
  const auto answer = at.post(line + "\n" + line, "", test_gateway::ndjson);
  BOOST_TEST(text_of(lines_of(answer.get().body).at(1), "code") == "conflict");
  BOOST_TEST(at.node.pending_count() == 1u);
}

api_limits small_imports() {
  api_limits limits;
  limits.import_slice_operations = 2;
  return limits;
}

/// Line N stores the name N in the same row. `more` follows these lines.
test_gateway::pending_answer import_names(test_gateway& at, int count,
                                          const std::string& more = {}) {
  std::string body;
  for (int line = 1; line <= count; ++line)
    body += store_city("4301", std::to_string(line), "43") + '\n';
  return at.ask("POST", "/v1/import", body + more, test_gateway::ndjson);
}

/// Executes the operations in the mempool, and returns the names that they store.
std::string execute_names(test_gateway& at) {
  std::string names;
  for (const auto& each : at.node.pending)
    names += *find(row_of(each), "name")->as<std::string>();
  at.executed(at.node.make_block());
  return names;
}

BOOST_AUTO_TEST_CASE(an_import_submits_a_slice_when_the_one_before_is_final) {
  test_gateway at(small_imports());
  const auto answer = import_names(at, 8, "\nnonsense\n\n");
  for (const auto* slice : {"12", "34", "56"})
    BOOST_TEST(execute_names(at) == slice);
  BOOST_TEST(!answer.arrived());
  BOOST_TEST(execute_names(at) == "78");
  BOOST_TEST(answer.json().at("lines").to_number<int>() == 11);
  BOOST_TEST(answer.json().at("ok").to_number<int>() == 8);
  BOOST_TEST(answer.json().at("refusals").at(0).at("line").to_number<int>() == 10);
}

BOOST_AUTO_TEST_CASE(an_import_ends_at_a_line_that_cannot_be_encrypted_now) {
  test_gateway at;
  const requester author = at.query_as(*at.api.node.authenticate(operator_token)).reader;
  auto reader = at.api.make_reader(author, /*blank_is_missing=*/false);
  std::vector<contracts::checked_operation> operations;
  for (const auto* name : {"a", "b", "c"}) {
    const auto line = store_city("4301", name, "43");
    operations.push_back(reader.read_json(line));
  }
  operations[1].encrypted_values = 1; // as if the contract had changed since it was read

  at.api.submit(author, std::move(operations), {.is_ordered = true},
                [](const result<submission_result>&) {});

  BOOST_TEST(at.node.pending_count() == 1u);
}

BOOST_AUTO_TEST_CASE(an_import_ends_at_a_slice_that_finds_no_room) {
  test_gateway at(small_imports());
  at.node.on_submit = [&] { at.node.mempool = test_node::mempool_answer::overloaded; };
  const auto answer = import_names(at, 8);
  BOOST_TEST(execute_names(at) == "12");
  BOOST_TEST(answer.get().status == 503u);
  BOOST_TEST(answer.json().at("lines").to_number<int>() == 2);
}

/// Processor time for a request with many waiting operations. `second` computes the second half
/// of an id from the first half.
template <class F>
std::clock_t time_of_waiting(F second) {
  constexpr std::size_t count = 20'000;
  api_limits many;
  many.request_operations = count;
  test_gateway at(many);
  at.node.mempool = test_node::mempool_answer::none;
  std::string body;
  for (std::uint64_t i = 1; i <= count; ++i) {
    const std::uint64_t first = i * 0xD1342543DE82EF95u;
    const std::uint64_t words[] = {first, second(first)};
    operation_id id;
    std::memcpy(id.raw.data(), words, sizeof words);
    body += with_id(store_city("4301", "a", "43"), id.hex()) + "\n";
  }
  const auto begun = std::clock();
  const auto answer = at.post(std::move(body), "?wait=finalized", test_gateway::ndjson);
  BOOST_TEST(!answer.arrived());
  at.expire(*at.next_deadline() + std::chrono::hours(1));
  BOOST_TEST(answer.arrived());
  return std::clock() - begun;
}

BOOST_AUTO_TEST_CASE(chosen_ids_cannot_slow_down_the_lookup) {
  const auto usual = time_of_waiting([](std::uint64_t first) { return ~first; });
  // With a simple hash function, all of these ids would collide.
  const auto chosen =
      time_of_waiting([](std::uint64_t first) { return first * 0x9E3779B97F4A7C15u; });
  BOOST_TEST(chosen < 3 * usual + CLOCKS_PER_SEC / 5);
}

BOOST_AUTO_TEST_CASE(more_lines_than_allowed_are_refused_as_a_whole) {
  api_limits small;
  small.request_operations = 3;
  test_gateway at(small);
  std::string body;
  for (int i = 0; i < 4; ++i)
    body += store_city("430" + std::to_string(i), "a", "43") + "\n";
  BOOST_TEST(at.post(body, "", test_gateway::ndjson).get().status == 413u);
  BOOST_TEST(at.node.pending_count() == 0u);
}

BOOST_AUTO_TEST_CASE(values_are_typed_by_the_contract) {
  test_gateway at;
  const auto answer =
      at.post(store_city("4301", "长沙市", "43",
                         R"(,"people":"10","area":"12.5","capital":"true","seal":"00FF")"));
  BOOST_TEST(answer.get().status == 202u, answer.get().body);
  const auto row = row_of(at.node.pending.front());
  BOOST_TEST(*find(row, "people")->as<std::int64_t>() == 10);
  BOOST_TEST((*find(row, "area")->as<decimal>() == decimal{1250, 2}));
  BOOST_TEST(*find(row, "capital")->as<bool>());
  BOOST_TEST((*find(row, "seal")->as<bytes>() == bytes{0, 255}));
  // An integer is a valid decimal.
  BOOST_TEST(at.post(store_city("4302", "株洲市", "43", R"(,"area":7)")).get().status == 202u);
  const auto second = row_of(at.node.pending.back());
  BOOST_TEST((*find(second, "area")->as<decimal>() == decimal{700, 2}));
}

BOOST_AUTO_TEST_CASE(values_that_would_be_rounded_or_do_not_fit_are_refused) {
  const auto row = [](const char* more) { return store_city("4301", "a", "43", more); };
  BOOST_TEST(refusal_of(row(R"(,"people":1.5)")) == status_and_code(422, "wrong_type"));
  BOOST_TEST(refusal_of(row(R"(,"people":1e3)")) == status_and_code(422, "wrong_type"));
  BOOST_TEST(refusal_of(row(R"(,"area":12.5)")) == status_and_code(422, "wrong_type"));
  BOOST_TEST(refusal_of(row(R"(,"area":"1.234")")) == status_and_code(422, "wrong_type"));
  BOOST_TEST(refusal_of(row(R"(,"people":18446744073709551615)"))
             == status_and_code(422, "out_of_range"));
  BOOST_TEST(refusal_of(row(R"(,"people":-1)")) == status_and_code(422, "out_of_range"));
  BOOST_TEST(refusal_of(row(R"(,"people":[1])")) == status_and_code(422, "wrong_type"));
  BOOST_TEST(refusal_of(row(R"(,"capital":"yes")")) == status_and_code(422, "wrong_type"));
  BOOST_TEST(refusal_of(row(R"(,"seal":"0")")) == status_and_code(422, "wrong_type"));
  BOOST_TEST(refusal_of(row(R"(,"mayor":"x")")) == status_and_code(422, "unknown_field"));
  BOOST_TEST(refusal_of(with_row(R"({"name":"a"})")) == status_and_code(422, "missing_field"));
  BOOST_TEST(refusal_of(with_row("[]")) == status_and_code(422, "malformed_arguments"));
}

BOOST_AUTO_TEST_CASE(dates_are_checked_and_times_become_utc) {
  test_gateway at;
  const auto answer = at.post(store_city(
      "4301", "a", "43", R"(,"founded":"1933-08-15","counted":"2026-11-05T16:30:00+08:00")"));
  BOOST_TEST(answer.get().status == 202u, answer.get().body);
  const auto row = row_of(at.node.pending.front());
  BOOST_TEST((*find(row, "founded") == value("1933-08-15")));
  BOOST_TEST((*find(row, "counted") == value("2026-11-05T08:30:00.000000Z")));
  const auto refused = at.post(store_city("4301", "a", "43", R"(,"founded":"2026-02-30")"));
  BOOST_TEST(refused.get().status == 422u);
  BOOST_TEST(text_of(refused.json(), "code") == "wrong_type");
  BOOST_TEST(refused.get().body.find("2026-02-30 is no day") != std::string::npos);
  BOOST_TEST(refusal_of(store_city("4301", "a", "43", R"(,"founded":20261105)"))
             == status_and_code(422, "wrong_type"));
}

BOOST_AUTO_TEST_CASE(names_and_rights_are_checked_before_anything_reaches_the_chain) {
  const std::string row = R"("arguments":{"table":"cities","row":{"code":"4301"}}})";
  BOOST_TEST(refusal_of(R"({"contract":"nothing","action":"store",)" + row)
             == status_and_code(422, "unknown_contract"));
  BOOST_TEST(refusal_of(R"({"contract":"divisions","action":"melt",)" + row)
             == status_and_code(422, "unknown_action"));
  BOOST_TEST(
      refusal_of(
          R"({"contract":"divisions","action":"store","arguments":{"table":"x","row":{}}})")
      == status_and_code(422, "unknown_table"));
  test_gateway at;
  const std::string drop =
      R"({"contract":"divisions","action":"delete","arguments":{"table":"cities","key":["4301"]}})";
  const auto refused = at.ask("POST", "/v1/operations", drop, "application/json", reader_token);
  BOOST_TEST(refused.get().status == 403u);
  BOOST_TEST(text_of(refused.json(), "code") == "forbidden");
  BOOST_TEST(at.post(drop).get().status == 202u);
}

BOOST_AUTO_TEST_CASE(an_actions_parameters_are_typed_by_their_declaration) {
  test_gateway at;
  using contracts::field_kind;
  contracts::action rename{.name = "rename", .doc = {}, .may = {}, .params = {}};
  rename.may.push_back(
      {.type = contracts::grantee::kind::tier, .at = contracts::tier::level1, .name = {}});
  rename.params = {{.name = "code", .kind = field_kind::text, .min = 1, .max = 4},
                   {.name = "fee", .kind = field_kind::decimal, .scale = 2, .max = 10'000},
                   {.name = "note", .kind = field_kind::text, .optional = true, .max = 9},
                   {.name = "people", .kind = field_kind::int64, .optional = true, .max = 99}};
  auto closed = rename;
  closed.name = "closed";
  closed.may.clear();
  at.node.redeclare([&](contracts::contract& changed) { changed.actions = {closed, rename}; });
  const auto call = [&](const std::string& action, const std::string& arguments) {
    return at.post(R"({"contract":"divisions","action":")" + action + R"(","arguments":)"
                   + arguments + "}");
  };
  const auto code = [](const auto& answer) { return text_of(answer.json(), "code"); };
  const auto good = call("rename", R"({"people":"17","fee":"1.5","code":"4301","note":null})");
  BOOST_TEST(good.get().status == 202u, good.get().body);
  BOOST_TEST_REQUIRE(at.node.pending.size() == 1u);
  BOOST_TEST(
      (at.node.pending.front().arguments
       == value_map{{"code", "4301"}, {"fee", decimal{150, 2}}, {"people", std::int64_t{17}}}));
  BOOST_TEST(code(call("rename", R"({"code":"4301"})")) == "missing_field");
  BOOST_TEST(code(call("rename", R"({"code":"43011","fee":1})")) == "out_of_range");
  BOOST_TEST(code(call("rename", R"({"code":4301,"fee":1})")) == "wrong_type");
  BOOST_TEST(code(call("rename", R"({"code":"1","fee":1,"colour":"red"})")) == "unknown_field");
  BOOST_TEST(code(call("closed", R"({"code":"1","fee":1})")) == "forbidden");
  BOOST_TEST(code(call("nothing", "{}")) == "unknown_action");
  BOOST_TEST(at.node.pending_count() == 1u);
}

BOOST_AUTO_TEST_CASE(a_distribution_names_a_row_and_its_recipients) {
  test_gateway at;
  at.node.redeclare([](contracts::contract& changed) {
    std::ranges::find(changed.tables, "cities", &contracts::table::name)
        ->distributors.push_back(
            {.type = contracts::grantee::kind::party, .at = {}, .name = "hq"});
  });
  const auto send = [&](const std::string& arguments) {
    return at.post(R"({"contract":"divisions","action":"distribute","arguments":{)" + arguments
                   + "}}");
  };
  const auto code = [](const auto& answer) { return text_of(answer.json(), "code"); };
  const std::string row = R"("table":"cities","key":["4301"],)";
  BOOST_TEST(
      send(row + R"("to":{"within_s":60,"tier":["level2","level3"],"party":"hq"})").get().status
      == 202u);
  BOOST_TEST_REQUIRE(at.node.pending.size() == 1u);
  BOOST_TEST((at.node.pending.front().arguments
              == value_map{{"key", value_list{"4301"}},
                           {"table", "cities"},
                           {"to", value_map{{"party", "hq"},
                                            {"tier", value_list{"level2", "level3"}},
                                            {"within_s", std::int64_t{60}}}}}));
  BOOST_TEST(code(send(row + R"("to":"hq")")) == "malformed_arguments");
  BOOST_TEST(code(send(R"("table":"cities","to":{"party":"hq"})")) == "malformed_arguments");
  BOOST_TEST(code(send(row + R"("to":{"party":true})")) == "wrong_type");
  BOOST_TEST(code(send(row + R"("to":{"party":["hq",1]})")) == "wrong_type");
  BOOST_TEST(code(send(R"("table":"pairs","key":["a","1"],"to":{"party":"hq"})"))
             == "forbidden");
  BOOST_TEST(at.node.pending_count() == 1u);
}

BOOST_AUTO_TEST_CASE(values_are_never_dropped_or_changed_silently) {
  test_gateway at;
  const auto refused = [&](const std::string& row, const std::string& query = "") {
    const auto answer = at.post(with_row(row), query);
    return answer.get().status == 202u ? std::string() : text_of(answer.json(), "detail");
  };
  const std::string row = R"({"code":"4301","name":"a","provinceCode":"43")";
  BOOST_TEST(refused(row + R"(,"name":"b"})") == "the key 'name' is given twice");
  BOOST_TEST(refused(row + R"( , "people" : 1, "people" : 2})")
             == "the key 'people' is given twice");
  for (const std::string same : {R"(n\u0061me)", R"(\u006eam\u0065)"})
    BOOST_TEST(refused(row + ",\"" + same + R"(":"b"})")
               == "the key '" + same + "' is given twice");
  const std::string field = "field 'people' must be optional(int64{min=0}), ";
  for (const std::string number : {"9223372036854775808", "1e30", "\"9223372036854775808\""})
    BOOST_TEST(refused(row + ",\"people\":" + number + "}")
               == field + "but this number is too large; the largest is 9223372036854775807");
  for (const std::string number : {"-1", "\"-1\"", "-9223372036854775809"})
    BOOST_TEST(refused(row + ",\"people\":" + number + "}")
               == field + "but this number is too small; the smallest is 0");
  BOOST_TEST(refused(row + R"(,"people":1.5})")
             == field + "not a number with a fraction or an exponent");
  // An empty string must not delete a stored value.
  BOOST_TEST(refused(row + R"(,"people":""})")
             == field + "not an empty string; use null for no value");
  BOOST_TEST(refused(row + R"(,"area":""})") != "");
  BOOST_TEST(refused(row + R"(,"capital":""})") != "");
  BOOST_TEST(at.node.pending_count() == 0u);
  BOOST_TEST(refused(row + R"(,"seal":""})") == ""); // an empty byte string is a value
  BOOST_TEST((find(row_of(at.node.pending.back()), "seal") != nullptr));
  BOOST_TEST(refused(row + R"(,"people":""})", "?blank=missing") == "");
  BOOST_TEST(refused(row + R"(,"people":null})") == "");
}

BOOST_AUTO_TEST_CASE(a_dry_run_says_what_would_happen_and_stores_nothing) {
  test_gateway at;
  at.fill(store_city("4301", "长沙市", "43") + "\n" + store_city("4302", "株洲市", "43") + "\n"
          + store_city("4303", "湘潭市", "43"));
  at.fill(
      R"({"contract":"divisions","action":"delete","arguments":{"table":"cities","key":["4303"]}})");
  const auto rows = store_city("4301", "长沙市", "43") + "\n" + store_city("4302", "x", "43")
                    + "\n" + store_city("4303", "湘潭市", "43") + "\n"
                    + store_city("4304", "y", "43") + "\n" + store_city("4304", "y", "43")
                    + "\n" + store_city("43", "", "43");
  const auto lines = lines_of(at.post(rows, "?dry_run=true", test_gateway::ndjson).get().body);
  BOOST_TEST_REQUIRE(lines.size() == 6u);
  const char* const effects[] = {"unchanged", "changed", "returned", "new", "unchanged"};
  for (std::size_t i = 0; i < std::size(effects); ++i)
    BOOST_TEST(text_of(lines[i], "effect") == effects[i]);
  BOOST_TEST(text_of(lines[5], "status") == "refused");
  BOOST_TEST(at.node.pending_count() == 0u);
  BOOST_TEST(at.get("/v1/tables/divisions.cities/rows/4304").get().status == 404u);
  BOOST_TEST(at.post(rows, "?dry_run=maybe", test_gateway::ndjson).get().status == 400u);
}

BOOST_AUTO_TEST_CASE(the_form_of_an_operation_is_checked) {
  const auto bad = [](const std::string& text) { return refusal_of(text).first; };
  const auto good = store_city("4301", "a", "43");
  BOOST_TEST(bad("") == 400u);
  BOOST_TEST(bad("null") == 400u);
  BOOST_TEST(bad("[]") == 400u);
  BOOST_TEST(bad(good + good) == 400u);
  BOOST_TEST(bad(good + "x") == 400u);
  BOOST_TEST(bad("{\"when\":1," + good.substr(1)) == 400u);
  BOOST_TEST(bad(with_id(good, "123")) == 400u);
  BOOST_TEST(bad("{\"signature\":\"00\"," + good.substr(1)) == 400u);
  BOOST_TEST(bad(store_city("4301", "\xff\xfe", "43")) == 400u);
  BOOST_TEST(bad(store_city("4301", "\xed\xa0\x80", "43")) == 400u); // a surrogate
  BOOST_TEST(bad(std::string(100'000, '[')) == 400u);
  BOOST_TEST(bad(with_row("{\"name\":" + std::string(20, '[') + std::string(20, ']') + "}"))
             == 400u);
  BOOST_TEST(bad(R"({"contract":"divisions","action":"store"})") == 400u);
  BOOST_TEST(refusal_of("{\"valid_until\":1000," + good.substr(1))
             == status_and_code(422, "expired"));
  BOOST_TEST(refusal_of("{\"valid_until\":9000000000000," + good.substr(1))
             == status_and_code(422, "out_of_range"));
}

BOOST_AUTO_TEST_CASE(random_bytes_never_reach_the_chain) {
  test_gateway at;
  std::uint64_t state = 42;
  const std::string alphabet = "{}[]\",:\\u0 1e-tfn\n\xff\xc3";
  for (int round = 0; round < 3000; ++round) {
    std::string body;
    const auto size = (state = state * 6364136223846793005u + 1442695040888963407u) >> 58;
    for (std::uint64_t i = 0; i < size; ++i)
      body += alphabet[((state = state * 6364136223846793005u + 1442695040888963407u) >> 33)
                       % alphabet.size()];
    const auto one = at.post(body);
    BOOST_TEST_REQUIRE(one.get().status == 400u);
    BOOST_TEST_REQUIRE(at.post(body, "", test_gateway::ndjson).get().status == 200u);
  }
  BOOST_TEST(at.node.pending_count() == 0u);
}

BOOST_AUTO_TEST_CASE(every_truncation_and_changed_byte_of_an_operation_is_answered) {
  test_gateway at;
  const auto good = with_id(store_city("4301", "长沙市", "43", R"(,"area":"1.5")"), an_id);
  for (std::size_t i = 0; i < good.size(); ++i) {
    BOOST_TEST_REQUIRE(at.post(good.substr(0, i)).get().status == 400u);
    for (const char with : {'"', '\\', '{', '\0', '\x80', '9'}) {
      auto changed = good;
      changed[i] = with;
      BOOST_TEST_REQUIRE(at.post(changed).arrived());
    }
  }
}

BOOST_AUTO_TEST_CASE(an_operation_over_256_kib_is_refused) {
  test_gateway at;
  const auto answer =
      at.post(with_row("{\"code\":\"4301\",\"name\":\"" + std::string(300'000, 'x') + "\"}"));
  BOOST_TEST((answer.get().status == 413u || answer.get().status == 422u));
  // Refused before parsing, because the parsed tree would need many times this memory.
  BOOST_TEST(at.post(std::string(2'000'000, '[')).get().status == 413u);
  BOOST_TEST(at.node.pending_count() == 0u);
}

BOOST_AUTO_TEST_CASE(other_media_types_are_refused) {
  test_gateway at;
  BOOST_TEST(at.post(store_city("4301", "a", "43"), "", "text/plain").get().status == 415u);
  BOOST_TEST(
      at.post(store_city("4301", "a", "43"), "", "application/json; charset=utf-8").get().status
      == 202u);
}

BOOST_AUTO_TEST_CASE(an_operation_is_unknown_then_pending_then_has_its_receipt) {
  test_gateway at;
  const auto path = "/v1/operations/" + an_id;
  BOOST_TEST(at.get(path).get().status == 404u);
  at.post(with_id(store_city("4301", "长沙市", "43"), an_id));
  BOOST_TEST(text_of(at.get(path).json(), "status") == "pending");
  const auto waiting = at.get(path + "?wait=finalized");
  BOOST_TEST(!waiting.arrived());
  at.executed(at.node.make_block());
  BOOST_TEST(text_of(waiting.json(), "status") == "finalized");
  BOOST_TEST(text_of(at.get(path).json(), "result") == "done");
  BOOST_TEST(at.get("/v1/operations/xyz").get().status == 400u);
}

BOOST_AUTO_TEST_CASE(a_trace_shows_block_batch_author_and_changes) {
  test_gateway at;
  at.fill(with_id(store_city("4301", "长沙市", "43"), an_id));
  const auto trace = at.get("/v1/operations/" + an_id + "/trace").json();
  BOOST_TEST(text_of(trace, "author") == "operator@hq");
  BOOST_TEST(trace.at("block").at("height").to_number<int>() == 1);
  BOOST_TEST(text_of(trace.at("batch"), "lane") == "hq");
  const auto& change = trace.at("changes").as_array().at(0);
  BOOST_TEST(text_of(change, "table") == "divisions.cities");
  BOOST_TEST(text_of(change.at("key").as_array().at(0).is_string() ? change : change, "table")
             == "divisions.cities");
  BOOST_TEST(change.at("before").is_null());
  BOOST_TEST(text_of(change.at("after"), "name") == "长沙市");
}

BOOST_AUTO_TEST_CASE(a_trace_hides_changes_of_tables_that_the_reader_may_not_read) {
  test_gateway at;
  at.fill(with_id(
      R"({"contract":"divisions","action":"store","arguments":{"table":"secret","row":{"id":"a"}}})",
      an_id));
  const auto trace = at.get("/v1/operations/" + an_id + "/trace").json();
  BOOST_TEST(trace.at("receipt").at("changes").to_number<int>() == 1);
  BOOST_TEST(trace.at("changes").as_array().empty());
}

BOOST_AUTO_TEST_CASE(a_trace_shows_the_changes_that_fit_and_counts_the_other_visible_ones) {
  for (const std::size_t bytes : {std::size_t{1}, std::size_t{3000}, std::size_t{4} << 20}) {
    test_gateway at({.page_bytes = bytes});
    at.fill(with_id(R"({"contract":"divisions","action":"copy","arguments":{"words":")"
                        + std::string(1000, 'w') + R"(","times":12}})",
                    an_id));
    const auto trace = at.get("/v1/operations/" + an_id + "/trace").json();
    BOOST_TEST_REQUIRE(text_of(trace.at("receipt"), "result") == "done");
    const auto& received = trace.at("changes").as_array();
    BOOST_TEST((received.size() > 1) == (bytes > 1));
    BOOST_TEST((received.size() == 12) == (bytes > 3000));
    BOOST_TEST(received.size() + trace.at("changes_left_out").to_number<std::size_t>() == 12u);
    for (std::size_t i = 0; i < received.size(); ++i)
      BOOST_TEST(received[i].at("key").as_array().at(0).as_string()
                 == "c" + std::to_string(i + 1));
  }
}

BOOST_AUTO_TEST_CASE(a_trace_of_many_long_rows_is_no_longer_than_a_page) {
  test_gateway at;
  at.fill(with_id(R"({"contract":"divisions","action":"copy","arguments":{"words":")"
                      + std::string(200'000, 'w') + R"(","times":40}})",
                  an_id));
  const auto answer = at.get("/v1/operations/" + an_id + "/trace");
  BOOST_TEST(answer.get().body.size() < std::size_t{5} << 20);
  const auto trace = answer.json();
  BOOST_TEST(trace.at("receipt").at("changes").to_number<int>() == 41);
  BOOST_TEST(trace.at("changes_left_out").to_number<int>() == 19);
}

BOOST_AUTO_TEST_CASE(an_answer_with_many_lines_limits_events_and_counts_the_omitted_ones) {
  const std::string tell = R"({"contract":"divisions","action":"tell","arguments":{"words":")"
                           + std::string(1000, 'w') + "\"}}";
  test_gateway at({.submissions = {.event_bytes = 3000}});
  std::string lines;
  for (int i = 0; i < 5; ++i)
    lines += tell + "\n";
  const auto many = at.post(lines, "?wait=finalized", test_gateway::ndjson);
  const auto one = at.post(tell, "?wait=finalized");
  at.executed(at.node.make_block());
  const auto received = lines_of(many.get().body);
  BOOST_TEST_REQUIRE(received.size() == 5u);
  for (std::size_t i = 0; i < 5; ++i) {
    const auto& receipt = received[i].as_object();
    BOOST_TEST(text_of(received[i], "result") == "done");
    BOOST_TEST(receipt.at("events").as_array().empty() == (i >= 3));
    BOOST_TEST(receipt.contains("events_left_out") == (i >= 3));
  }
  BOOST_TEST(received[4].at("events_left_out").to_number<int>() == 1);
  const auto whole = at.get("/v1/operations/" + text_of(received[4], "id")).json();
  for (const auto& receipt : {whole, one.json()}) {
    BOOST_TEST(receipt.at("events").as_array().size() == 1u);
    BOOST_TEST(!receipt.as_object().contains("events_left_out"));
  }
}

BOOST_AUTO_TEST_CASE(draining_answers_waiting_requests_with_503_and_refuses_new_ones) {
  test_gateway at;
  const auto one = at.post(with_id(store_city("4301", "a", "43"), an_id), "?wait=finalized");
  const auto many =
      at.post(store_city("4302", "a", "43"), "?wait=finalized", test_gateway::ndjson);
  at.stop();
  BOOST_TEST(one.get().status == 503u);
  BOOST_TEST(text_of(one.json(), "detail").find(an_id) != std::string::npos);
  BOOST_TEST(many.get().status == 503u);
  BOOST_TEST(text_of(lines_of(many.get().body).at(0), "status") == "pending");
  BOOST_TEST(at.get("/v1/status").get().status == 503u);
}

BOOST_AUTO_TEST_CASE(a_waiting_request_does_not_keep_erased_events) {
  test_gateway at;
  const auto waiting =
      at.post(R"({"contract":"divisions","action":"note","arguments":{"text":"private"}})"
              "\n" + store_city("4301", "x", "43"),
              "?wait=finalized", at.ndjson);
  const auto later = at.node.pending.back();
  at.node.pending.pop_back();
  const auto first = at.node.make_block();
  at.executed(first);
  at.node.erase("divisions.notes", first->changes.at(0).key);
  at.node.pending = {later};
  at.executed(at.node.make_block());
  BOOST_TEST(waiting.get().body.find("private") == std::string::npos);
  BOOST_TEST(lines_of(waiting.get().body).at(0).at("events_erased") == true);
}

BOOST_AUTO_TEST_CASE(a_node_that_replays_the_chain_refuses_writes_at_once) {
  test_gateway at;
  at.node.replaying = true;
  const auto refused = at.post(store_city("4301", "x", "43"));
  BOOST_TEST(refused.get().status == 503u);
  BOOST_TEST(refused.get().body.find("catching up") != std::string::npos);
  BOOST_TEST(at.node.pending_count() == 0u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace gateway_operations_tests
