// A member that uses each built-in action as much as it may, against the real executor and
// quotas (S34). The other nodes answer as their maintenance tasks do. They must pay for none of
// it, and still write and vote. A seed determines the run.
#include "actors/machines/contract_executor/machine.hpp"
#include "actors/machines/mempool/quota_tracker.hpp"
#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/lua/vm_version.hpp"
#include "contracts/rows/memory_source.hpp"
#include "tests/unit/actors/mempool_fixture.hpp"

#include <random>

namespace greedy_member_tests {

using namespace tallymesh;
using contracts::make_row;

namespace {

constexpr char shop_source[] = R"(local anyone = { "anyone" }
return { contract = "shop", version = 1, tables = { items = { key = {"id"}, fields = { id = int64, note = optional(text{max=500}) },
  read = anyone, store = anyone, erase = anyone, distribute = anyone } } })";

const std::vector<std::string> node_names{"a", "b", "c", "d", "greedy"};
constexpr node_index greedy = 4;
constexpr std::uint64_t small_budget = 1 << 20, large_budget = 24 << 20;

contract_executor::machine make_machine() {
  contract_executor::genesis_facts facts;
  facts.mesh.newest = {1, contracts::carried_vms().front(), 5, {}};
  for (node_index i = 0; i < node_names.size(); ++i) {
    facts.mesh.parties.push_back(
        {.name = node_names[i], .bytes_per_day = i == greedy ? large_budget : small_budget});
    facts.mesh.newest.voters.push_back({i, node_names[i], {}, {}, {}});
    facts.mesh.put_account(i, "admin", {.is_admin = true});
    facts.mesh.put_account(
        i, "clerk",
        {.limits = {.bytes_per_day = large_budget}, .granted = contracts::scope_set::all()});
    facts.mesh.put_account(i, "reader", {});
    facts.mesh.put_account(i, "monitor", {.granted = {{contracts::permission::metrics}}});
  }
  facts.contracts = {{*contracts::parse(shop_source, "shop.lua"), shop_source, nullptr}};
  return *contract_executor::machine::make(std::move(facts));
}

class small_mesh {
public:
  explicit small_mesh(std::uint64_t seed) : random_(seed) {}

  operation make(std::string author, std::string contract, std::string action,
                 value_map arguments) {
    return {mempool_test::operation_of(++operations_).id,
            std::move(contract),
            std::move(action),
            std::move(arguments),
            std::move(author),
            time_ms_ + limits::max_validity_ms,
            {}};
  }
  operation vote_for_budget(const char* node, std::int64_t bytes_per_day) {
    return make("admin", "mesh", "set_budget",
                make_row({{"bytes_per_day", bytes_per_day}, {"name", node}}));
  }
  void send(node_index node, operation sent) { lanes_[node].push_back(std::move(sent)); }
  /// Sends it in the next block, if the mempool of an honest node admits it.
  bool submit(node_index node, operation sent) {
    auto limits = tracker_of(node);
    const mempool::sender source{{sent.author, node}, limits.is_reserved(sent)};
    if (limits.admit(source, 0, {}) != mempool::admission::accepted) return false;
    lanes_[node].push_back(std::move(sent));
    return true;
  }
  /// A changed program ignores its own mempool. Only the other nodes limit its lane.
  bool force(operation sent) {
    if (tracker_of(0).room_in(greedy).bytes == 0 || !usage_[greedy].backlog.empty())
      return false;
    lanes_[greedy].push_back(std::move(sent));
    return true;
  }

  execution run_block() {
    sealed_block block;
    block.content.height = ++height_;
    block.content.time_ms = time_ms_ += 500;
    std::vector<batch_ptr> ordered;
    for (auto& [lane, operations] : std::exchange(lanes_, {}))
      ordered.push_back(
          seal(mempool_test::keys_of(lane), {1, lane, height_, {}, std::move(operations)}));
    const auto is_executed = [](const account_id&, const operation_id&) { return false; };
    auto executed =
        executor_.execute(block, ordered, {},
                          {newer_, stored_, is_executed, engine_, rules, nullptr, &scheduler_});
    rules = executed.rules;
    stored_.apply(height_, executed.result.changes, executed.indexes);
    newer_.stored(height_);
    for (const auto& each : executed.result.usage)
      usage_[each.node] = each;
    answer(executed.result);
    return std::move(executed.result);
  }

  /// Any built-in action, with arguments of the declared types.
  operation any_builtin_action() {
    const auto& contract = *rules->find_contract(pick(contracts::builtins()).name);
    const auto& action = pick(contract.actions);
    return make(below(2) ? "admin" : "node", contract.name, action.name,
                any_values(action.params));
  }
  /// One of those that all other nodes must answer.
  operation request_for_answers(std::size_t kind) {
    const value_list key{std::int64_t{1}};
    if (kind == 0)
      return make("clerk", "shop", "erase",
                  make_row({{"key", key},
                            {"reason", std::string(1 + below(1000), 'x')},
                            {"table", "items"}}));
    if (kind == 1)
      return make("clerk", "shop", "distribute",
                  make_row({{"key", value_list{std::int64_t{2}}},
                            {"table", "items"},
                            {"to", make_row({{"tier", "level1"}})}}));
    if (kind == 2)
      return make("admin", "reconciliation", "certify",
                  make_row({{"salt", bytes(32)}, {"table", "*.*"}}));
    const auto name = "c" + std::to_string(operations_);
    if (!open_proposal_.empty())
      return make("admin", "mesh", "withdraw",
                  make_row({{"proposal", std::exchange(open_proposal_, {})}}));
    return make(
        "admin", "mesh", "propose",
        make_row({{"contract", name}, {"source", "return {}"}, {"version", std::int64_t{1}}}));
  }

  std::size_t below(std::size_t end) { return random_() % end; }
  const node_usage& usage_of(node_index node) { return usage_[node]; }

private:
  mempool::quota_tracker tracker_of(node_index node) const {
    mempool::quota_tracker limits(node);
    std::vector<node_usage> records;
    for (const auto& [number, record] : usage_)
      if (record.time_ms > 0) records.push_back(record);
    limits.update(std::make_shared<contracts::mesh_facts>(rules->mesh()), records, true);
    limits.set_time(time_ms_);
    return limits;
  }

  /// With the longest arguments that the tasks send.
  void answer(const execution& block) {
    for (const auto& each : block.changes) {
      if (each.before || !each.after) continue;
      const auto row = contracts::stored_row(*each.after);
      const auto field = [&](const char* name) { return *find(row, name); };
      if (each.table == "mesh.proposals") open_proposal_ = contracts::text_in(row, "id");
      for (node_index node = 0; node < greedy; ++node) {
        const auto send = [&](const char* contract, const char* action, value_map arguments) {
          BOOST_TEST_REQUIRE(submit(node, make("node", contract, action, std::move(arguments))),
                             action);
          ++answers;
        };
        if (each.table == contracts::erasure::orders_table)
          send("erasure", "attest",
               make_row({{"id", field("id")},
                         {"node", field("node")},
                         {"number", field("number")},
                         {"signature", bytes(64)}}));
        if (each.table == "distribution.deliveries"
            && field("party") == value(node_names[node]))
          send("distribution", "confirm",
               make_row({{"inboxes", value_list{make_row({{"party", field("party")},
                                                          {"last", field("number")}})}}}));
        if (each.table == "reconciliation.certificates")
          send("reconciliation", "attest",
               make_row({{"content", bytes(32)},
                         {"digests",
                          std::string(field("subject") == value("*.*") ? 8000 : 100, 'x')},
                         {"id", field("id")},
                         {"records", std::int64_t{0}},
                         {"signature", bytes(64)}}));
        if (each.table == "mesh.proposals" && field("state") == value("verifying"))
          send("mesh", "verdict",
               make_row({{"differing", std::int64_t{0}},
                         {"findings", std::string(4000, 'x')},
                         {"good", false},
                         {"proposal", field("id")},
                         {"replayed", std::int64_t{0}},
                         {"rows", std::int64_t{0}},
                         {"tests", std::int64_t{0}}}));
      }
    }
  }

  template <class Range>
  std::ranges::range_reference_t<const Range> pick(const Range& all) {
    return all[below(all.size())];
  }
  value_map any_values(const std::vector<contracts::field>& fields) {
    value_map values;
    for (const auto& field : fields)
      if (!field.optional || below(4) == 0) put(values, field.name, any_value(field));
    return values;
  }
  value any_value(const contracts::field& type) {
    using enum contracts::field_kind;
    static const std::vector<std::string> words{"a",          "b",   "greedy",  "shop",
                                                "shop.items", "*",   "*.*",     "clerk",
                                                "anyone",     "CNY", "2026-11", "host:1"};
    switch (type.kind) {
    case text:
      return type.min > 3 ? std::string(type.min, '0') : pick(words);
    case one_of:
      return pick(type.choices);
    case boolean:
      return below(2) == 0;
    case bytes:
      return tallymesh::bytes(type.min, static_cast<std::uint8_t>(below(256)));
    case list:
      return value_list{any_value(type.members.front())};
    case record:
      return any_values(type.members);
    case datetime:
      return "2026-11-05T08:30:00Z";
    default:
      return std::max<std::int64_t>(type.min, 0) + static_cast<std::int64_t>(below(3));
    }
  }

  std::mt19937_64 random_;
  contract_executor::machine executor_ = make_machine();
  contracts::memory_source stored_;
  contracts::overlay newer_;
  contracts::engine engine_;
  quotas::scheduler scheduler_;
  std::map<node_index, std::vector<operation>> lanes_; ///< of the next block
  std::map<node_index, node_usage> usage_;
  std::string open_proposal_;
  block_height height_ = 0;
  std::int64_t time_ms_ = 1'000'000;
  std::uint32_t operations_ = 0;

public:
  contracts::contract_set_ptr rules = executor_.base();
  std::size_t answers = 0;
};

value_map item(std::int64_t id) {
  return make_row({{"row", make_row({{"id", id}})}, {"table", "items"}});
}

std::size_t done_in(const execution& block) {
  return std::ranges::count_if(block.receipts, [](const receipt& each) {
    return each.author.home != greedy && each.author.name != "node"
           && each.result == outcome::done;
  });
}

} // namespace

BOOST_AUTO_TEST_SUITE(greedy_member)

BOOST_AUTO_TEST_CASE(s34_the_others_pay_for_none_of_its_requests_and_still_write_and_vote) {
  const char* more_seeds = std::getenv("SEEDS");
  for (std::uint64_t seed = 0; seed < (more_seeds ? std::stoul(more_seeds) : 5); ++seed) {
    BOOST_TEST_INFO_SCOPE("seed " << seed);
    small_mesh mesh(seed);
    for (const std::int64_t id : {1, 2})
      mesh.force(mesh.make("clerk", "shop", "store", item(id)));
    // The first seeds have one kind of request each. One in a block is the worst for the
    // others.
    const auto max_in_block = seed < 4 ? 1 : 1 + mesh.below(60);
    for (int block = 0; block < 1500; ++block) {
      for (auto count = 1 + mesh.below(max_in_block); count > 0; --count)
        mesh.force(seed >= 4 && mesh.below(2)
                       ? mesh.any_builtin_action()
                       : mesh.request_for_answers(seed < 4 ? seed : mesh.below(4)));
      mesh.run_block();
    }
    BOOST_TEST(mesh.answers > 100u);
    for (node_index node = 0; node < greedy; ++node) {
      BOOST_TEST(mesh.usage_of(node).budget_used_bytes + mesh.usage_of(node).reserve_used_bytes
                 == 0u);
      BOOST_TEST(mesh.submit(node, mesh.make("clerk", "shop", "store", item(10 + node))));
      BOOST_TEST(mesh.submit(node, mesh.vote_for_budget("greedy", 2 * small_budget)));
    }
    BOOST_TEST(done_in(mesh.run_block()) == 8u);
    BOOST_TEST(mesh.rules->mesh().bytes_per_day(greedy) == 2 * small_budget);
  }
}

BOOST_AUTO_TEST_CASE(s34_requests_take_nothing_from_a_node_with_deferred_operations) {
  small_mesh mesh(0);
  mesh.force(mesh.make("clerk", "shop", "store", item(2)));
  for (std::int64_t id = 10; mesh.usage_of(0).backlog.size() < 20; mesh.run_block())
    for (int i = 0; i < 100; ++i)
      mesh.send(0, mesh.make("clerk", "shop", "store", item(++id)));
  const auto used = [&] {
    return mesh.usage_of(0).budget_used_bytes + mesh.usage_of(0).reserve_used_bytes;
  };
  const auto before = used();
  for (int block = 0; block < 500; ++block) {
    if (block % 2 == 0) mesh.force(mesh.request_for_answers(1));
    mesh.run_block();
  }
  BOOST_TEST(used() <= before);
}

BOOST_AUTO_TEST_CASE(s34_a_lower_budget_ends_what_a_node_has_saved) {
  small_mesh mesh(0);
  mesh.force(mesh.make("clerk", "shop", "store", item(2)));
  for (; mesh.usage_of(greedy).prepaid_bytes < 2 * small_budget; mesh.run_block())
    BOOST_TEST_REQUIRE(mesh.force(mesh.request_for_answers(1))); // it never confirms its own
  for (node_index node = 0; node < greedy; ++node)
    mesh.send(node, mesh.vote_for_budget("greedy", small_budget));
  mesh.run_block();
  mesh.send(greedy, mesh.vote_for_budget("a", small_budget));
  mesh.run_block();
  BOOST_TEST(mesh.usage_of(greedy).prepaid_bytes <= small_budget);
}

BOOST_AUTO_TEST_CASE(s34_tasks_leave_the_room_for_votes) {
  small_mesh mesh(0);
  const auto useless_answer = [&] {
    return mesh.make("node", "mesh", "verdict",
                     make_row({{"findings", std::string(100'000, 'x')}}));
  };
  for (int block = 0; block < 1000 && mesh.submit(0, useless_answer()); ++block)
    mesh.run_block();
  BOOST_TEST(mesh.usage_of(0).reserve_used_bytes >= quotas::task_reserve_bytes);
  BOOST_TEST(mesh.submit(0, mesh.vote_for_budget("a", large_budget)));
  BOOST_TEST(done_in(mesh.run_block()) == 1u);
}

BOOST_AUTO_TEST_CASE(all_nodes_refuse_each_action_to_an_account_without_its_scope) {
  small_mesh mesh(0);
  std::size_t actions = 0;
  for (const auto& [name, entry] : mesh.rules->contracts()) {
    std::vector<std::string> names{"store", "delete", "rekey", "erase", "distribute"};
    for (const auto& each : entry.declared.actions)
      names.push_back(each.name);
    for (const auto& action : names) {
      mesh.force(mesh.make("monitor", name, action, {}));
      if (action != "certify"
          && !(name == "erasure" && (action.ends_with("_copy") || action == "confirm")))
        mesh.force(mesh.make("reader", name, action, {}));
      for (const auto block = mesh.run_block(); const auto& each : block.receipts) {
        BOOST_TEST(to_string(each.result) == "missing_scope", name << '.' << action);
        ++actions;
      }
    }
  }
  BOOST_TEST(actions > 180u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace greedy_member_tests
