// A node for gateway tests: a real ledger in a temporary directory, the real executor, and a
// fake mempool. The test decides how the mempool answers and when a block is made.
#pragma once

#include "actors/contract_executor/erasure_index.hpp"
#include "actors/gateway/console/browsers.hpp"
#include "actors/gateway/dispatcher.hpp"
#include "actors/gateway/webhooks/webhooks.hpp"
#include "actors/runtime/tables/ledger_tables.hpp"
#include "storage/batch_store.hpp"
#include "tests/unit/storage/storage_fixture.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/json.hpp>

namespace tallymesh::gateway::testing {

namespace json = boost::json;

inline constexpr char divisions_source[] = R"(
local all = { "level1", "level2", "level3", "service" }
return { contract = "divisions", version = 1, tables = {
  cities = { key = {"code"},
             fields = { code = text{max=4, min=4}, name = text{max=64, min=1}, people = optional(int64{min=0}),
                        area = optional(decimal{scale=2}), capital = optional(bool{}),
                        seal = optional(bytes{max=8}), founded = optional(date),
                        counted = optional(datetime), provinceCode = text{max=2} },
             index = { {"provinceCode"}, {"provinceCode", "name"} },
             read = all, store = all, delete = { "operator@hq" } },
  pairs  = { key = {"a", "n"}, fields = { a = text{max=20}, n = int64{} }, read = all, store = all, delete = all },
  papers = { key = {"id"}, fields = { id = text{max=8}, shelf = text{max=8}, words = text{max=250000} },
             index = { {"shelf"} }, read = all, store = all },
  notes  = { key = {"id"}, fields = { id = text{max=8}, text = text{max=64} },
             read = {"author"}, store = all, delete = all, distribute = all },
  safes  = { key = {"id"}, fields = { id = text{max=8}, pin = text{max=8} },
             read = all, store = all, delete = all, distribute = all,
             hide = { pin = {"author"} } },
  staff  = { key = {"id"}, fields = { id = text{max=8}, team = text{max=8}, pay = int64{} }, index = { {"team", "pay"} },
             read = all, store = all, hide = { pay = {"operator@hq"} } },
  secret = { key = {"id"}, fields = { id = text{max=8} }, read = { "level3" }, store = { "operator@hq" } },
}, actions = {
  copy = { may = {"anyone"}, params = { words = text{max=250000}, times = int64 }, run = function(ctx, p)
    for i = 1, p.times do ctx.store("papers", { id = "c" .. i, shelf = "b", words = p.words }) end
    ctx.store("secret", { id = "c" })
  end },
  note = { may = {"anyone"}, params = { text = text{max=64} }, run = function(ctx, p)
    ctx.store("notes", { id = "n", text = p.text })
    ctx.emit("noted", { text = p.text })
  end },
  tell = { may = {"anyone"}, params = { words = text{max=8000} },
           run = function(ctx, p) ctx.emit("told", { words = p.words }) end },
} })";

inline const std::string operator_token = "token-of-operator-0001";
inline const std::string reader_token = "token-of-reader-000001";

class test_node {
public:
  /// How the fake mempool answers; `none`: not at all.
  enum class mempool_answer { accepted, overloaded, conflict, none };

  /// `more`: sources of further contracts. `guests`: further accounts, which are their own
  /// tokens.
  explicit test_node(const std::vector<std::string>& more = {},
                     const std::vector<std::string>& guests = {}) {
    auto opened = storage::ledger::open(directory / "ledger", storage::testing::test_domain());
    BOOST_TEST_REQUIRE(opened.has_value());
    ledger = std::move(*opened);
    batches = storage::batch_store::open(directory / "batches", storage::testing::test_domain())
                  .value();
    auto parsed = contracts::parse(divisions_source, "divisions.lua");
    BOOST_TEST_REQUIRE(parsed.has_value(), parsed.error().context);
    contract_executor::genesis_facts facts;
    facts.chain = storage::testing::test_domain().chain;
    facts.mesh.parties = {{"hq", contracts::tier::level1}, {"coop", contracts::tier::level2}};
    contracts::account administrator;
    administrator.is_admin = true;
    facts.mesh.put_account(0, "operator", administrator);
    facts.mesh.put_account(0, "reader", {.granted = contracts::scope_set::all()});
    for (const auto& name : guests)
      facts.mesh.put_account(0, name, {.granted = contracts::scope_set::all()});
    facts.contracts = {{*parsed, divisions_source, nullptr}};
    for (const auto& source : more) {
      parsed = contracts::parse(source, "more.lua");
      BOOST_TEST_REQUIRE(parsed.has_value(), parsed.error().context);
      facts.contracts.push_back({*parsed, source, nullptr});
    }
    auto machine = contract_executor::machine::make(facts);
    BOOST_TEST_REQUIRE(machine.has_value(), machine.error().context);
    executor.emplace(std::move(*machine));
    rules = executor->base();
  }

  /// Block times follow the clock, because the gateway sets valid_until by it.
  const std::int64_t begun_ms = wall_clock_ms();

  backend as_backend() {
    backend out{*ledger, batches.get(), storage::testing::test_domain().chain, "hq"};
    out.authenticate = [this](std::string_view token) -> std::optional<principal> {
      const auto named = [](std::string_view name, bool is_admin = false,
                            std::string why_barred = {}) {
        return principal{.name = std::string(name),
                         .party = "hq",
                         .tier = contracts::tier::level1,
                         .is_admin = is_admin,
                         .barred = std::move(why_barred),
                         .scopes = contracts::scope_set::all()};
      };
      if (token == replaced_token) return std::nullopt;
      if (token == operator_token) return named("operator", true, barred);
      if (token == reader_token) return named("reader");
      if (token.starts_with("guest-")) return named(token);
      if (token == "throws") throw std::runtime_error("planted");
      return std::nullopt;
    };
    out.status = [this] {
      node::node_status now;
      now.node = "hq";
      now.tier = "level1";
      now.version = "0.1.0";
      now.ready = ready;
      now.state = state;
      now.clock = clock;
      now.operations_by_outcome[0] = 1;
      now.peers = {{"coop", true, 5}};
      now.counters = {{"mempool_bytes", "Bytes in the mempool.", true, 17}};
      return now;
    };
    out.audit = audit_log;
    out.rules = [this] { return rules; };
    out.usage = [this] {
      if (on_usage) on_usage();
      return std::vector<node::usage_report>();
    };
    out.height = [this] { return ledger->head()->height; };
    out.signed_head = [this]() -> proofs::head_ptr { // without signatures
      const auto height = ledger->head()->height;
      if (height == 0) return nullptr;
      return std::make_shared<const proofs::signed_head>(
          proofs::signed_head{1, height, ledger->log.root(height).value()});
    };
    out.stale_for = [this] { return stale_for; };
    out.is_replaying = [this] { return replaying; };
    out.inspect = [this](const callback<report_ptr>& done) {
      if (report) done(report);
    };
    return out;
  }

  /// Puts the pending operations into a block, executes it and stores it.
  std::shared_ptr<const execution> make_block() {
    using storage::testing::keyed_hash;
    const auto before = ledger->head();
    BOOST_TEST_REQUIRE(before.has_value());
    batch bodies;
    bodies.seq = before->height + 1;
    if (!before->full_cut.empty()) bodies.parent = before->full_cut.front().batch;
    {
      const std::lock_guard lock(mutex);
      bodies.operations = std::move(pending);
      pending.clear();
    }
    const auto sealed = seal(keyed_hash(), std::move(bodies));
    if (!sealed->content.operations.empty()) batches->put({&sealed, 1}).value();
    block content;
    content.height = before->height + 1;
    content.view = before->view + 1;
    content.parent = before->block;
    content.parent_view = before->view;
    content.time_ms = begun_ms + static_cast<std::int64_t>(content.height);
    content.cut = {sealed->tip()};
    storage::ledger_commit commit;
    commit.block = seal(keyed_hash(), content);
    commit.full_cut = content.cut;
    contracts::overlay newer;
    const contract_executor::ledger_tables below(*ledger, [](const error&) {});
    auto executed = executor->execute(
        *commit.block, {sealed}, before->execution,
        {newer, below,
         [this](const account_id& author, const operation_id& id) -> bool {
           return ledger->receipts.executed(author, std::span(&id, 1))->front();
         },
         runs, executor->base()});
    if (direct_changes) apply_direct_changes(content, below, executed);
    auto done = std::make_shared<execution>(std::move(executed.result));
    commit.result = done;
    commit.execution = execution_digest(*done);
    commit.indexes = std::move(executed.indexes);
    if (follows_orders) contract_executor::add_erasure_records(commit, {sealed}, *rules);
    const auto stored = ledger->append({&commit, 1});
    BOOST_TEST_REQUIRE(stored.has_value(), stored.error().context);
    return done;
  }

  /// Erases the history of a row up to the last block, as the maintenance actor does.
  void erase(std::string_view table, const bytes& key) {
    const auto height = ledger->head()->height;
    const storage::history_cursor row{std::string(table), key, {height, UINT32_MAX}};
    BOOST_TEST_REQUIRE(ledger->erasures.erase_histories({&row, 1}, SIZE_MAX).has_value());
    BOOST_TEST_REQUIRE(ledger->erasures.set_erased_through(height).has_value());
  }

  /// The fake mempool.
  void take(std::vector<operation> operations,
            const std::function<void(std::vector<admission>)>& verdicts) {
    const auto count = operations.size();
    if (mempool == mempool_answer::accepted) {
      const std::lock_guard lock(mutex);
      for (auto& each : operations)
        pending.push_back(std::move(each));
    }
    if (mempool != mempool_answer::none)
      verdicts(std::vector<admission>(
          count, mempool == mempool_answer::accepted   ? admission::accepted
                 : mempool == mempool_answer::conflict ? admission::conflict
                                                       : admission::overloaded));
    if (on_submit) on_submit();
  }

  /// Changes the declaration of `divisions` that the gateway sees.
  void redeclare(const std::function<void(contracts::contract&)>& change) {
    auto entry = *rules->find_entry("divisions");
    change(entry.declared);
    rules = rules->with(std::move(entry)).value();
  }

  std::size_t pending_count() {
    const std::lock_guard lock(mutex);
    return pending.size();
  }

  storage::testing::temporary_directory directory;
  const std::shared_ptr<audit::log> audit_log =
      std::make_shared<audit::log>(directory / "audit", configs::audit_config(), "hq");
  std::unique_ptr<storage::ledger> ledger;
  std::unique_ptr<storage::batch_store> batches;
  contracts::contract_set_ptr rules;
  std::optional<contract_executor::machine> executor;
  contracts::engine runs;
  std::atomic<mempool_answer> mempool{mempool_answer::accepted};
  std::shared_ptr<const introspection::node_report> report; ///< of the introspector
  std::atomic<bool> ready{true};
  bool replaying = false;
  bool follows_orders =
      false; ///< an erasure makes its row unreadable at once, as at a real node
  std::string replaced_token; ///< no longer valid
  std::string barred;         ///< why the operator is; empty: it is not
  std::optional<std::chrono::milliseconds> stale_for;
  node::node_status::phase state = node::node_status::phase::running;
  std::string clock; ///< what is wrong with the clock; empty: nothing
  std::mutex mutex;  // guards `pending`
  std::vector<operation> pending;
  std::function<void()> on_submit; ///< called after each submission
  std::function<void()> on_usage;  ///< called for /v1/usage; may block or throw
  /// Changes that the next block makes without an operation, in the name of an account of hq.
  std::function<void(contracts::transaction&)> direct_changes;

private:
  void apply_direct_changes(const block& content, const contracts::table_source& below,
                            contract_executor::executed_block& executed) {
    BOOST_TEST_REQUIRE(executed.result.receipts.empty()); // such a block has no operations
    contracts::overlay newer;
    newer.begin_block(content.height);
    contracts::transaction work(*executor->base(), newer, below,
                                {.author = {"operator", "hq", contracts::tier::level1},
                                 .caller = {},
                                 .operation = {},
                                 .height = content.height,
                                 .time_ms = content.time_ms});
    std::exchange(direct_changes, nullptr)(work);
    auto written = newer.end_block();
    executed.result.changes = std::move(written.changes);
    executed.indexes = std::move(written.indexes);
  }
};

/// The gateway without sockets or actors. Its tasks run immediately.
class test_gateway {
public:
  explicit test_gateway(api_limits limits = {}, webhook_settings hooks = {},
                        const std::vector<std::string>& more_contracts = {},
                        const std::vector<std::string>& guests = {})
      : node(more_contracts, guests),
        api(console::with_sessions(node.as_backend(), sessions), limits,
            {[this](workload, const std::string&, const std::function<void()>& task) {
               if (room_for_tasks) task();
               return room_for_tasks;
             },
             [this](const waiting_client_ptr& client) { submissions.enter(client); },
             [this](waiting_subscriber subscriber) {
               subscriptions.enter(std::move(subscriber));
             },
             [this](waiting_read read) { subscriptions.enter(std::move(read)); },
             [this](const webhook_request& asked) { webhooks.handle(asked); }}),
        webhooks(api, std::move(hooks), std::make_shared<boost::asio::io_context>()) {}

  /// Handles a request as a connection does.
  void handle(request received, const answer_function& answer) {
    auto verdict = dispatcher.screen(received);
    received.has_body = true;
    if (!verdict.refused && !verdict.handle) verdict = dispatcher.screen(received);
    if (verdict.refused)
      answer(std::move(*verdict.refused));
    else
      verdict.handle(std::move(received), answer);
  }
  void executed(const std::shared_ptr<const execution>& block) {
    api.events.executed(block);
    submissions.executed(*block);
    subscriptions.executed(*block);
  }
  void expire(std::chrono::steady_clock::time_point now) {
    submissions.expire(now);
    subscriptions.expire(now);
  }
  std::optional<std::chrono::steady_clock::time_point> next_deadline() const {
    const auto of_submissions = submissions.next_deadline();
    return of_submissions ? of_submissions : subscriptions.next_deadline();
  }
  void stop() {
    api.is_stopping = true;
    submissions.stop_waiting();
    subscriptions.stop_waiting();
  }

  query_context query_as(principal reader) const {
    return api.query_as({std::move(reader), std::make_shared<audit_trail>(
                                                *node.audit_log, api::audit_entry(), true)});
  }

  struct pending_answer {
    std::shared_ptr<std::optional<response>> held = std::make_shared<std::optional<response>>();
    bool arrived() const { return held->has_value(); }
    const response& get() const {
      BOOST_TEST_REQUIRE(arrived());
      return **held;
    }
    json::value json() const { return json::parse(get().body); }
  };

  pending_answer ask(std::string method, std::string target, std::string body = {},
                     std::string type = "application/json",
                     const std::string& token = operator_token) {
    request request;
    request.method = std::move(method);
    request.target = std::move(target);
    if (!token.empty()) request.authorization = "Bearer " + token;
    request.content_type = std::move(type);
    request.address = "192.0.2.1";
    request.body = std::move(body);
    pending_answer out;
    handle(std::move(request), [held = out.held](response response) {
      BOOST_TEST(!held->has_value()); // exactly once
      *held = std::move(response);
    });
    return out;
  }
  pending_answer get(std::string target, const std::string& token = operator_token) {
    return ask("GET", std::move(target), {}, {}, token);
  }
  pending_answer post(std::string body, std::string query = {},
                      std::string type = "application/json",
                      const std::string& token = operator_token) {
    return ask("POST", "/v1/operations" + query, std::move(body), std::move(type), token);
  }
  /// Submits operations as NDJSON lines and executes them in one block.
  void fill(const std::string& lines, const std::string& token = operator_token) {
    const auto answer = post(lines, "", ndjson, token);
    BOOST_TEST_REQUIRE(answer.get().status == 200u);
    BOOST_TEST_REQUIRE(answer.get().body.find("refused") == std::string::npos,
                       answer.get().body);
    executed(node.make_block());
  }

  static constexpr const char* ndjson = "application/x-ndjson";
  test_node node;
  bool room_for_tasks = true;
  const console::sessions_ptr sessions = std::make_shared<console::sessions>();
  node_api api;
  gateway::dispatcher dispatcher{api, sessions, {}, {}};
  gateway::webhooks webhooks;
  std::vector<std::uint64_t> rounds; ///< that consensus was asked for
  gateway::subscriptions subscriptions{
      api.limits.subscriptions, 0, [this](std::uint64_t round) { rounds.push_back(round); }};
  gateway::submissions submissions{
      *node.ledger, api.limits.submissions,
      [this](const waiting_client_ptr& client, std::vector<operation> operations) {
        node.take(std::move(operations),
                  [&](const auto& verdicts) { submissions.admitted(client, verdicts); });
      }};
};

inline std::string store_city(std::string code, std::string name, std::string province,
                              std::string more = "") {
  return R"({"contract":"divisions","action":"store","arguments":{"table":"cities","row":{"code":")"
         + code + R"(","name":")" + name + R"(","provinceCode":")" + province + "\"" + more
         + "}}}";
}

inline std::string with_id(const std::string& operation, const std::string& id) {
  return "{\"id\":\"" + id + "\"," + operation.substr(1);
}

inline std::string text_of(const json::value& json_object, std::string_view name) {
  return std::string(json_object.at(name).as_string());
}

inline std::vector<json::value> lines_of(const std::string& body) {
  std::vector<json::value> out;
  for (std::size_t at = 0; at < body.size();) {
    const auto end = body.find('\n', at);
    out.push_back(json::parse(body.substr(at, end - at)));
    at = end + 1;
  }
  return out;
}

} // namespace tallymesh::gateway::testing
