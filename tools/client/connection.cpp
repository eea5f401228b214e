#include "tools/client/connection.hpp"

#include "tools/client/event_parser.hpp"
#include "tools/client/request_signer.hpp"

#include <thread>

namespace tallymesh::client {

using namespace std::chrono_literals;

namespace {

constexpr auto retry_pause = 250ms;
/// A node waits 30 s for a receipt.
constexpr auto receipt_timeout = 40s;
/// A node sends something every 15 s.
constexpr auto max_stream_silence = 40s;

bool is_temporary(const error& failure) {
  return failure.code == errc::unavailable || failure.code == errc::overloaded;
}

/// For a failure after a node has got an operation. Callers take most errors for a refusal, and
/// would send the operation with a new id. `unavailable` tells them that it may be executed.
error with_unknown_outcome(error failure) {
  failure.code = errc::unavailable;
  return failure;
}

/// False if the request has failed before any of it was sent.
bool may_have_been_sent(const error& failure) {
  return is_temporary(failure) && failure.tag != error_tag::not_sent;
}

result<std::string> successful_body(http_client& gateway, const http_request& request) {
  TALLYMESH_TRY(auto response, gateway.send(request));
  // "Not found" is an answer from the node's tables, too, and can be as old as any other.
  if (const auto& warn = gateway.target().on_stale;
      warn && response.stale_for && request.method == http_method::get
      && (response.status == 200 || response.status == 404))
    warn(*response.stale_for);
  if (response.status / 100 != 2) return error_in(response, gateway.target());
  return std::move(response.body);
}

template <class Body>
result<Body> body_in(std::string_view text, const http_target& gateway,
                     const std::string& path) {
  auto body = api::parse<Body>(text);
  if (body) return body;
  return make_error(errc::malformed, gateway.url() + path + ": " + body.error().context
                                         + "; do client and node have the same release?");
}

parameters parameters_of(const event_filter& filter) {
  return {{"table", unless_empty(filter.table)},
          {"contract", unless_empty(filter.contract)},
          {"record", unless_empty(filter.record)},
          {"kinds", unless_empty(filter.kinds)},
          {"after", unless_empty(filter.after)}};
}

/// Reads one stream until it ends, and keeps `filter.after` up to date. Returns whether the
/// visitor wants more. A stream that breaks is an error only if it has sent no id.
result<bool> read_stream(http_client& gateway, const std::string& path, event_filter& filter,
                         const std::function<bool(const event&)>& visit) {
  event_parser parser;
  std::size_t ids = 0; // each stream begins with one
  const auto read_piece = [&](std::string_view piece) -> result<bool> {
    TALLYMESH_TRY(const auto events, parser.feed(piece));
    for (const auto& event : events) {
      if (event.kind == "error") {
        TALLYMESH_TRY(const auto failure, api::from_json<api::error_event>(event.data.json));
        const auto& code = failure.code;
        const bool is_final = code == "forbidden" || code == "unauthenticated";
        return error{is_final ? errc::forbidden : errc::unavailable, failure.detail, code};
      }
      if (!event.kind.empty() && !visit(event)) return false;
      if (event.id.empty()) continue;
      filter.after = event.id;
      ++ids;
    }
    return true;
  };
  result<bool> wants_more = true;
  const auto ended = successful_body(
      gateway,
      {.path = path, .timeout = max_stream_silence, .on_body = [&](std::string_view piece) {
         wants_more = read_piece(piece);
         return wants_more && *wants_more;
       }});
  if (!wants_more) {
    auto failure = wants_more.error();
    // A stream that has got beyond its first id has made progress, so `follow` opens another
    // one. Otherwise the attempt has failed, and counts against the time for retries.
    if (is_temporary(failure) && ids > 1) return true;
    failure.context.insert(0, gateway.target().url() + ": ");
    return failure;
  }
  // If the visitor has stopped, `ended` is only the error of our own cancellation.
  if (ids > 0 || !*wants_more) return wants_more;
  if (!ended) return ended.error();
  return make_error(errc::unavailable,
                    gateway.target().url() + ": the stream of events has ended");
}

} // namespace

connection::connection(http_target gateway, connection_options options)
    : connection(std::vector{std::move(gateway)}, std::move(options)) {}

connection::connection(const std::vector<http_target>& gateways, connection_options options)
    : options_(std::move(options)) {
  TALLYMESH_INVARIANT(!gateways.empty());
  initialise_crypto();
  for (const auto& each : gateways)
    gateways_.emplace_back(each);
}

/// With `retry::anywhere`, a round tries each gateway once, and the connection stays at the one
/// that answers. The other policies use only the first gateway. The time limit is checked
/// between rounds, so each gateway gets its attempt, also with a `retry_for` of zero.
result<void> connection::repeat(retry policy, std::chrono::milliseconds timeout,
                                const std::function<result<void>(http_client&)>& attempt) {
  const auto start = std::chrono::steady_clock::now();
  const bool may_move = policy == retry::anywhere;
  const auto round = may_move ? gateways_.size() : 1;
  const auto retry_for = policy == retry::never ? 0s : options_.retry_for;
  for (std::size_t attempts = 1;; ++attempts) {
    const auto outcome = attempt(gateways_[may_move ? current_ : 0]);
    if (outcome || !is_temporary(outcome.error())) return outcome;
    if (may_move) current_ = (current_ + 1) % gateways_.size();
    if (attempts % round != 0) continue;
    auto failure = outcome.error();
    // A node that is catching up has not looked at the request, so any request can be repeated.
    const auto patience = std::max<std::chrono::milliseconds>(
        retry_for, failure.reason == "catching_up" ? timeout : 0ms);
    if (std::chrono::steady_clock::now() + retry_pause > start + patience) {
      if (retry_for > 0s)
        failure.context += "; gave up after " + std::to_string(retry_for.count()) + " s";
      return failure;
    }
    // Only after the first round, so that a request reports its waiting once.
    if (attempts == round && options_.on_waiting) options_.on_waiting(failure);
    std::this_thread::sleep_for(retry_pause);
  }
}

result<std::string> connection::exchange(http_request request, retry policy) {
  if (request.timeout == 0ms) request.timeout = options_.timeout;
  request.is_repeatable = policy != retry::never;
  std::string body;
  TALLYMESH_CHECK(repeat(policy, request.timeout, [&](http_client& gateway) -> result<void> {
    TALLYMESH_TRY(body, successful_body(gateway, request));
    return {};
  }));
  return body;
}

template <class Body>
result<Body> connection::call(const http_request& request, retry policy) {
  TALLYMESH_TRY(const auto text, exchange(request, policy));
  return body_in<Body>(text, gateways_[policy == retry::anywhere ? current_ : 0].target(),
                       request.path);
}

/// With `consistency::latest`, the node asks a quorum for the newest height. We leave that out
/// if the caller names the height to read.
std::string connection::read_path(const std::string& path, parameters query) const {
  const auto has = [&](std::string_view name) {
    return std::ranges::any_of(
        query, [&](const parameter& each) { return each.name == name && each.value; });
  };
  const auto level = gateways_.front().target().consistency;
  const bool asks_quorum = level == consistency::latest && !has("at") && !has("min_height");
  // `bounded` is the default of the node, so we need not name it.
  if (!has("consistency") && (asks_quorum || level == consistency::local))
    query.emplace_back("consistency", to_string(level));
  if (!has("min_height") && min_height_ > 0) query.emplace_back("min_height", min_height_);
  return with_query(path, query);
}

template <class Body>
result<Body> connection::read(const std::string& path, const parameters& query,
                              std::chrono::milliseconds timeout) {
  return call<Body>({.path = read_path(path, query), .timeout = timeout}, retry::anywhere);
}

template <class Body>
result<Body> connection::administer(const std::string& path, const parameters& query,
                                    std::chrono::milliseconds timeout) {
  return call<Body>(
      {.method = http_method::post, .path = with_query(path, query), .timeout = timeout},
      retry::never);
}

template <class Body>
result<Body> connection::diagnose(const std::string& path) {
  return call<Body>({.path = path}, retry::anywhere);
}

result<json::value> connection::get(const std::string& path, const parameters& query,
                                    std::chrono::milliseconds timeout) {
  TALLYMESH_TRY(auto body, read<api::any_value>(path, query, timeout));
  return std::move(body.json);
}

// --- Operations

result<receipt> connection::wait_for_receipt(const http_request& request, const std::string& id,
                                             retry policy) {
  std::optional<receipt> received;
  // Once an attempt may have reached a node, the refusal of a later one proves nothing.
  bool may_be_executed = false;
  const auto ended = repeat(policy, request.timeout, [&](http_client& gateway) -> result<void> {
    const auto answer = gateway.send(request);
    if (!answer) {
      if (may_have_been_sent(answer.error())) may_be_executed = true;
      return answer.error();
    }
    const auto& response = *answer;
    if (response.status / 100 != 2) {
      const auto failure = error_in(response, gateway.target());
      if (response.status >= 500 && failure.reason != "catching_up") may_be_executed = true;
      return response.status >= 500 && !is_temporary(failure) ? with_unknown_outcome(failure)
                                                              : failure;
    }
    may_be_executed = true;
    auto status = body_in<api::operation_status>(response.body, gateway.target(), request.path);
    if (!status) return with_unknown_outcome(status.error());
    if (auto* final_receipt = std::get_if<receipt>(&*status))
      received = std::move(*final_receipt);
    if (received) return {};
    return error{errc::unavailable, "operation " + id + " is not final after 30 s", "pending"};
  });
  if (!ended) return may_be_executed ? with_unknown_outcome(ended.error()) : ended.error();
  read_after(received->height);
  return std::move(*received);
}

result<receipt> connection::submit(const operation& request) {
  const auto plain = request.to_json();
  const auto& signer = gateways_.front().target().signer;
  const auto& verifier = gateways_.front().target().verifier;
  const auto sign_and_send = [&]() -> result<receipt> {
    TALLYMESH_TRY(const auto body, signer ? signer->sign(*this, plain) : plain);
    if (verifier) TALLYMESH_CHECK(verifier->expect(*this, body, /*blank_is_missing=*/false));
    // Other nodes accept an operation only with the account's signature. The signer returns one
    // that it cannot sign unchanged, and that one must stay at the account's own node.
    return wait_for_receipt({.method = http_method::post,
                             .path = "/v1/operations?wait=finalized&timeout_ms=30000",
                             .body = body,
                             .timeout = receipt_timeout},
                            request.id, body == plain ? retry::at_first : retry::anywhere);
  };
  auto received = sign_and_send();
  if (signer && !received && received.error().reason == "unsigned_operation") {
    signer->forget_contracts();
    // An unknown outcome stays, because a second refusal would hide it.
    if (!is_temporary(received.error())) received = sign_and_send();
  }
  if (!received || !verifier) return received;
  const auto line = api::to_json(*received);
  const auto readable = api::parse<receipt>(line); // the verifier skips what it cannot read
  if (!readable) return with_unknown_outcome(readable.error());
  const auto verified = verifier->check(*this, line);
  if (verified) return received;
  const auto& failure = verified.error();
  return failure.code == errc::damaged ? failure : with_unknown_outcome(failure);
}

result<http_response> connection::submit_lines(std::string lines, const parameters& query,
                                               std::chrono::milliseconds timeout) {
  return gateways_.front().send({http_method::post, with_query("/v1/operations", query),
                                 std::move(lines), "application/x-ndjson", timeout});
}

result<std::string> connection::prepare(std::string lines, bool blank_is_missing) {
  parameters query{{"prepare", "true"}};
  if (blank_is_missing) query.emplace_back("blank", "missing");
  auto& gateway = gateways_[current_];
  TALLYMESH_TRY(auto answer,
                gateway.send({http_method::post, with_query("/v1/operations", query),
                              std::move(lines), "application/x-ndjson", receipt_timeout}));
  if (answer.status != 200) return error_in(answer, gateway.target());
  return std::move(answer.body);
}

// --- Rows

std::string connection::table_path(std::string_view table, const row_key& key) {
  auto path = "/v1/tables/" + url_encoded(table);
  for (std::size_t i = 0; i < key.size(); ++i)
    path += (i == 0 ? "/rows/" : ",") + url_encoded(key[i]);
  return path;
}

result<std::optional<row>> connection::find_row(std::string_view table, const row_key& key) {
  auto answer = row_details(table, key);
  // Only the node's code "not_found" means that there is no such row. Other errors can have the
  // status 404, too.
  if (!answer && answer.error().reason != "not_found") return answer.error();
  if (!answer) return std::optional<row>();
  return std::optional(row::from(std::move(*answer)));
}

result<void> connection::each_row(std::string_view table, parameters conditions,
                                  const std::function<bool(const row&)>& visit,
                                  std::size_t page_rows) {
  conditions.emplace_back("limit", page_rows);
  // The parameter is left out while it has no value, so the first page has no cursor.
  auto& cursor = conditions.emplace_back("after", std::nullopt).value;
  do {
    TALLYMESH_TRY(auto page, row_page(table, conditions));
    for (auto& entry : page.rows)
      if (!visit(row::from(std::move(entry)))) return {};
    cursor = page.next;
  } while (cursor);
  return {};
}

result<api::table_digests>
connection::digests_at(std::optional<std::uint64_t> height,
                       const std::function<void(const api::digest_page&)>& on_page) {
  std::vector<api::table_digests::table_digest> tables;
  for (parameters query{{"at", height}};;) {
    TALLYMESH_TRY(const auto page, read<api::digest_page>("/v1/digest", query, scan_timeout));
    if (on_page) on_page(page);
    tables.insert(tables.end(), page.tables.begin(), page.tables.end());
    if (!page.next)
      return api::table_digests{page.height, page.salt_digest, page.execution,
                                std::move(tables)};
    // All pages must be of the height that the first one had.
    query = {{"at", page.height}, {"after", page.next}};
  }
}

result<std::string> connection::snapshot_page(std::string_view table, const parameters& query) {
  return exchange({.path = read_path(table_path(table) + "/snapshot", query), .timeout = 60s},
                  retry::anywhere);
}

result<std::string> connection::compare(std::string_view table, std::string question,
                                        std::uint64_t height) {
  parameters query;
  if (height > 0) query.emplace_back("min_height", height);
  return exchange({http_method::post, read_path(table_path(table) + "/comparison", query),
                   std::move(question), "application/octet-stream", scan_timeout},
                  retry::anywhere);
}

// --- Events and deliveries

result<void> connection::follow(event_filter filter,
                                const std::function<bool(const event&)>& visit) {
  for (bool wants_more = true;;) {
    TALLYMESH_CHECK(
        repeat(retry::anywhere, options_.timeout, [&](http_client& gateway) -> result<void> {
          const auto path = read_path("/v1/events", parameters_of(filter));
          TALLYMESH_TRY(wants_more, read_stream(gateway, path, filter, visit));
          return {};
        }));
    // If the visitor wants more, the stream has broken after it had begun. `repeat` counts that
    // as a success and stays at its gateway, so we move on here.
    if (!wants_more) return {};
    current_ = (current_ + 1) % gateways_.size();
    std::this_thread::sleep_for(retry_pause);
  }
}

result<event_page> connection::poll_events(const event_filter& filter,
                                           std::chrono::milliseconds wait) {
  auto query = parameters_of(filter);
  query.emplace_back("wait_ms", wait.count());
  auto page = read<event_page>("/v1/events/page", query, wait + options_.timeout);
  if (page && page->next.empty())
    return make_error(errc::malformed, target().url() + ": a page of events has no cursor");
  return page;
}

result<api::webhook> connection::add_webhook(std::string_view url, const event_filter& filter) {
  auto query = parameters_of(filter);
  query.emplace_back("url", url);
  return administer<api::webhook>("/v1/webhooks", query);
}

result<api::delivery_page> connection::deliveries(parameters query,
                                                  std::chrono::milliseconds wait) {
  query.emplace_back("wait_ms", wait.count());
  return call<api::delivery_page>({.path = read_path("/v1/deliveries", std::move(query)),
                                   .timeout = wait + options_.timeout},
                                  retry::at_first);
}

result<receipt> connection::acknowledge(const std::vector<std::int64_t>& numbers) {
  const auto id = new_operation_id();
  const http_request request{
      .method = http_method::post,
      .path = "/v1/deliveries/ack?timeout_ms=30000",
      .body = api::to_json(api::acknowledgement{.id = id, .numbers = numbers}),
      .timeout = receipt_timeout};
  for (;;) {
    auto received = wait_for_receipt(request, id, retry::at_first);
    if (received || received.error().reason != "pending") return received;
  }
}

// --- What only one node has

result<api::login_link> connection::new_login_link() {
  return administer<api::login_link>("/v1/session/link");
}

result<api::new_token> connection::new_token(std::string_view account,
                                             const parameters& query) {
  return administer<api::new_token>("/v1/accounts/" + url_encoded(account) + "/token", query);
}

result<api::login_link> connection::invite(std::string_view account) {
  return administer<api::login_link>("/v1/accounts/" + url_encoded(account) + "/invitation");
}

result<api::nothing> connection::reset_login(std::string_view account) {
  return call<api::nothing>(
      {http_method::remove, "/v1/accounts/" + url_encoded(account) + "/login"}, retry::never);
}

result<api::credential_list> connection::credentials() {
  return call<api::credential_list>({.path = read_path("/v1/credentials", {})},
                                    retry::at_first);
}

result<api::share_page> connection::share_keys(std::string_view reader, const parameters& query,
                                               bool gives) {
  return call<api::share_page>(
      {.method = gives ? http_method::post : http_method::get,
       .path = read_path("/v1/encryption/readers/" + url_encoded(reader), query),
       .timeout = scan_timeout},
      retry::at_first);
}

result<api::nothing> connection::record_comparison(std::string_view name,
                                                   const api::comparison_report& report) {
  return call<api::nothing>(
      {http_method::post, "/v1/comparisons/" + url_encoded(name), api::to_json(report)},
      retry::at_first);
}

void connection::state_purpose(std::string_view purpose, std::string_view sql) {
  constexpr std::size_t max_sql_bytes = 2048;
  for (auto& gateway : gateways_)
    gateway.set_purpose(std::string(purpose) + " " + url_encoded(sql.substr(0, max_sql_bytes)));
}

result<api::nothing> connection::report_comparison(std::string_view table,
                                                   const api::comparison_result& compared) {
  return call<api::nothing>(
      {http_method::post, table_path(table) + "/comparison/result", api::to_json(compared)},
      retry::at_first);
}

result<api::audit_page> connection::audit_entries(const parameters& query) {
  return call<api::audit_page>(
      {.path = with_query("/v1/audit/entries", query), .timeout = scan_timeout},
      retry::at_first);
}

result<api::audit_verification>
connection::verify_audit_log(const std::optional<std::string>& after) {
  return call<api::audit_verification>(
      {.path = read_path("/v1/audit/verification", {{"after", after}}),
       .timeout = scan_timeout},
      retry::at_first);
}

result<api::audit_file_list> connection::audit_files() {
  return call<api::audit_file_list>({.path = "/v1/audit/files"}, retry::at_first);
}

result<std::string> connection::audit_file(std::string_view name, std::uint64_t start) {
  return exchange(
      {.path = with_query("/v1/audit/files/" + url_encoded(name), {{"start", start}}),
       .timeout = scan_timeout},
      retry::at_first);
}

result<api::copy_list> connection::copies() {
  return call<api::copy_list>({.path = "/v1/copies"}, retry::at_first);
}

result<api::sync_list> connection::syncs() {
  return call<api::sync_list>({.path = "/v1/syncs"}, retry::at_first);
}

result<api::sync_requests> connection::report_sync(std::string_view name,
                                                   const api::sync_report& report) {
  return call<api::sync_requests>(
      {http_method::post, "/v1/syncs/" + url_encoded(name), api::to_json(report)},
      retry::never);
}

result<api::nothing> connection::remove_sync(std::string_view name) {
  return call<api::nothing>({http_method::remove, "/v1/syncs/" + url_encoded(name)},
                            retry::never);
}

result<api::webhook_list> connection::webhooks() {
  return call<api::webhook_list>({.path = "/v1/webhooks"}, retry::at_first);
}

result<api::webhook> connection::remove_webhook(std::string_view id) {
  return call<api::webhook>({http_method::remove, webhook_path(id)}, retry::never);
}

result<api::webhook> connection::replay_webhook(std::string_view id, const parameters& query) {
  return administer<api::webhook>(webhook_path(id) + "/replay", query);
}

result<api::webhook> connection::rotate_webhook(std::string_view id) {
  return administer<api::webhook>(webhook_path(id) + "/rotation");
}

result<api::webhook_test> connection::test_webhook(std::string_view id) {
  return administer<api::webhook_test>(webhook_path(id) + "/test", {}, 60s);
}

// --- Other queries

result<session> connection::whoami() { return diagnose<session>("/v1/session"); }

result<api::status> connection::status() { return diagnose<api::status>("/v1/status"); }

result<api::diagnosis> connection::why() { return diagnose<api::diagnosis>("/v1/why"); }

result<api::member_list> connection::nodes() { return diagnose<api::member_list>("/v1/nodes"); }

result<api::usage> connection::usage() { return read<api::usage>("/v1/usage"); }

result<api::party_list> connection::parties(const std::string& list) {
  return read<api::party_list>("/v1/parties", {{"list", unless_empty(list)}});
}

result<api::account_list> connection::accounts() {
  return read<api::account_list>("/v1/accounts");
}

result<api::table_list> connection::tables() { return read<api::table_list>("/v1/tables"); }

result<api::epoch_page> connection::epochs(std::uint64_t after) {
  return read<api::epoch_page>("/v1/epochs", {{"after", after}});
}

result<api::block_page> connection::blocks(const parameters& query) {
  return read<api::block_page>("/v1/blocks", query);
}

result<api::block> connection::block(std::uint64_t height) {
  return read<api::block>("/v1/blocks/" + std::to_string(height));
}

result<api::contract_list> connection::contracts() {
  return read<api::contract_list>("/v1/contracts");
}

result<api::contract_with_source> connection::contract(std::string_view name) {
  return read<api::contract_with_source>("/v1/contracts/" + url_encoded(name));
}

result<api::operation_status> connection::operation_status(std::string_view id) {
  return read<api::operation_status>("/v1/operations/" + url_encoded(id));
}

result<api::trace> connection::trace(std::string_view id, const parameters& query) {
  return read<api::trace>("/v1/operations/" + url_encoded(id) + "/trace", query);
}

result<api::proof_text> connection::operation_proof(std::string_view id,
                                                    const parameters& query) {
  return read<api::proof_text>("/v1/operations/" + url_encoded(id) + "/proof", query);
}

result<api::erasure_certificate> connection::erasure(std::string_view id) {
  return read<api::erasure_certificate>("/v1/operations/" + url_encoded(id) + "/erasure", {},
                                        scan_timeout);
}

result<api::proof_text> connection::row_proof(std::string_view table, const row_key& key) {
  return read<api::proof_text>(table_path(table, key) + "/proof");
}

result<api::proof_text> connection::own_proof(const std::vector<std::string>& ids) {
  return call<api::proof_text>({http_method::post,
                                read_path("/v1/proofs", {{"consistency", "local"}}),
                                api::to_json(api::proof_request{{ids.begin(), ids.end()}})},
                               retry::anywhere);
}

result<api::discrepancy_details> connection::discrepancy(std::string_view id,
                                                         const parameters& query) {
  return read<api::discrepancy_details>("/v1/discrepancies/" + url_encoded(id), query);
}

result<api::row_page> connection::row_page(std::string_view table, const parameters& query) {
  return read<api::row_page>(table_path(table) + "/rows", query);
}

result<api::change_page> connection::changes(std::string_view table, const parameters& query) {
  return read<api::change_page>(table_path(table) + "/changes", query);
}

result<api::row_entry> connection::row_details(std::string_view table, const row_key& key,
                                               const parameters& query) {
  TALLYMESH_TRY(auto entry, read<api::row_entry>(table_path(table, key), query));
  if (auto* fields = entry.row.json.if_object(); fields && entry.anonymised)
    for (const auto& name :
         *entry.anonymised) // as in lists, where a field has a value or is absent
      fields->erase(name);
  return entry;
}

result<api::change_page> connection::history(std::string_view table, const row_key& key,
                                             const parameters& query) {
  return read<api::change_page>(table_path(table, key) + "/history", query);
}

result<api::access_report> connection::access(std::string_view table, const row_key& key,
                                              std::string_view account) {
  return read<api::access_report>(table_path(table, key) + "/access",
                                  {{"account", unless_empty(std::string(account))}});
}

result<api::key_survey> connection::encryption() {
  return read<api::key_survey>("/v1/encryption", {}, scan_timeout);
}

result<api::disclosure> connection::disclose(std::string_view table, const row_key& key,
                                             const parameters& query) {
  return read<api::disclosure>(table_path(table, key) + "/disclosure", query);
}

result<api::disclosure> connection::check_disclosure(const api::disclosure_claim& claim) {
  return call<api::disclosure>(
      {http_method::post, read_path("/v1/encryption/disclosure", {}), api::to_json(claim)},
      retry::anywhere);
}

bool connection::is_ready() {
  return successful_body(gateways_[current_], {.path = "/readyz", .timeout = options_.timeout})
      .has_value();
}

} // namespace tallymesh::client
