// A mesh in memory with something to do for every built-in action, and a stopwatch for single
// operations. Operations go through the executor. One thread.
#pragma once

#include "actors/machines/contract_executor/machine.hpp"
#include "contracts/builtin/mesh/membership.hpp"
#include "contracts/rows/memory_source.hpp"

#include <boost/test/unit_test.hpp>
#include <ctime>

namespace price_tests {

using namespace tallymesh;
using namespace tallymesh::contracts;

using fields = std::initializer_list<std::pair<std::string_view, value>>;

inline value n(std::size_t number) { return static_cast<std::int64_t>(number); }

/// All names have the same length, so that comparing them takes long.
inline std::string node_name(std::size_t number) {
  return "member-" + std::to_string(10'000 + number);
}
inline signing_key key_named(const std::string& name) {
  return signing_key::from_seed(hash(digest_kind::record, as_bytes(name)).raw);
}
inline std::string repeated(std::string_view part, std::size_t count) {
  std::string text;
  for (std::size_t i = 0; i < count; ++i)
    text += part;
  return text;
}

inline std::string shop_source(int version) {
  return R"(return { contract = "shop", version = )" + std::to_string(version) + R"(, tables = {
    items = { key = {"id"}, fields = { id = int64, note = optional(text{max=250000}) },
              read = {"anyone"}, store = {"anyone"}, delete = {"anyone"}, erase = {"anyone"},
              distribute = {"anyone"} } },
    actions = { erase_all = { may = {"anyone"}, params = { last = int64 }, run = function(ctx, p)
      for id = 1, p.last do ctx.erase("items", id, "expired") end end } } })";
}

struct mesh_size {
  std::size_t voters = 5, observers = 0;
  std::size_t accounts = 0; ///< additional ones of the first node
};

struct measurement {
  receipt result;
  double ns_per_gas = 0;
};

class priced_mesh {
public:
  /// After voters and observers comes one invited node.
  explicit priced_mesh(mesh_size size = {}, std::vector<std::string> sources = {})
      : executor_(make_executor(size, std::move(sources))), rules_(executor_.base()) {
    BOOST_TEST_REQUIRE(code_.prepare(*rules_).has_value());
  }

  /// Limits each operation, so that endless loops end sooner.
  std::optional<std::uint64_t> gas_limit;

  const contract_set& rules() const { return *rules_; }
  block_height height() const { return block_.height; }

  /// `action`: "contract.action".
  operation make(const std::string& action, value_map arguments, std::string author = "admin") {
    operation_id id;
    ++operations_;
    std::memcpy(id.raw.data(), &operations_, sizeof operations_);
    const auto dot = action.find('.');
    return {id,
            action.substr(0, dot),
            action.substr(dot + 1),
            std::move(arguments),
            std::move(author),
            block_.time_ms,
            {}};
  }

  /// Executes the operation and keeps its changes.
  receipt apply(std::size_t node, const operation& operation) {
    const auto executed = execute({batch_with(node, operation)});
    ++block_.height;
    stored_.apply(block_.height, executed.result.changes, executed.indexes);
    rules_ = executed.rules;
    return executed.result.receipts.at(0);
  }
  /// As above; it must succeed. Returns its id.
  operation_id act(std::size_t node, const std::string& action, fields arguments,
                   std::string author = "admin") {
    const auto result = apply(node, make(action, make_row(arguments), std::move(author)));
    BOOST_TEST_REQUIRE((result.result == outcome::done),
                       action << ": " << to_string(result.result) << " " << result.detail);
    return result.id;
  }

  /// Executes the operation up to `repeats` times, and keeps no changes.
  measurement measure(std::size_t node, const operation& operation, int repeats) {
    const std::vector batches{batch_with(node, operation)};
    measurement best{execute(batches).result.receipts.at(0), 1e9};
    const auto gas = std::max(best.result.gas, prices.operation);
    // Cheap operations are timed together, because reading the clock takes time too.
    const auto runs = std::clamp<std::uint64_t>(50'000 / gas, 1, 10);
    const auto time_ns = [&](const std::vector<batch_ptr>& timed) {
      const auto start = cpu_ns();
      for (std::uint64_t i = 0; i < runs; ++i)
        execute(timed);
      return (cpu_ns() - start) / static_cast<double>(runs);
    };
    for (int i = 0; i < repeats; ++i) {
      const auto ns = time_ns(batches) - std::min(time_ns({}), time_ns({}));
      best.ns_per_gas = std::min(best.ns_per_gas, ns / static_cast<double>(gas));
    }
    return best;
  }

private:
  /// Processor time, so that other work on the machine does not count.
  static double cpu_ns() {
    timespec now{};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return static_cast<double>(now.tv_sec) * 1e9 + static_cast<double>(now.tv_nsec);
  }

  static contract_executor::machine make_executor(mesh_size size,
                                                  std::vector<std::string> sources) {
    contract_executor::genesis_facts genesis;
    auto& mesh = genesis.mesh;
    mesh.newest = {1, carried_vms().back(), static_cast<std::uint16_t>(size.voters), {}};
    const auto present = size.voters + size.observers;
    for (node_index i = 0; i <= present; ++i) {
      account_map accounts{{"admin", {.key = public_key(), .is_admin = true}},
                           {"guest", {.granted = scope_set::all()}}};
      for (std::size_t k = 0; i == 0 && k < size.accounts; ++k)
        accounts["account-with-a-long-name-" + std::to_string(k)];
      const auto link_key = key_named(node_name(i)).public_part();
      mesh.parties.push_back({.name = node_name(i),
                              .at = i == 0 ? tier::level1 : tier::level3,
                              .accounts = std::make_shared<account_map>(std::move(accounts)),
                              .role = i < size.voters ? node_role::voter
                                      : i < present   ? node_role::observer
                                                      : node_role::invited,
                              .link_key = link_key});
      if (i < size.voters)
        mesh.newest.voters.push_back({i, node_name(i), {}, link_key, link_key});
    }
    sources.push_back(shop_source(1));
    for (auto& source : sources) {
      auto declared = parse(source, "contract");
      BOOST_TEST_REQUIRE(declared.has_value(), (declared ? "" : declared.error().context));
      genesis.contracts.push_back({std::move(*declared), std::move(source), nullptr});
    }
    return contract_executor::machine::make(std::move(genesis)).value();
  }

  static batch_ptr batch_with(std::size_t node, const operation& operation) {
    const auto batch = std::make_shared<sealed_batch>();
    batch->content = {1, static_cast<node_index>(node), 1, {}, {operation}};
    return batch;
  }

  contract_executor::executed_block execute(const std::vector<batch_ptr>& batches) {
    auto next = block_;
    ++next.height;
    overlay changes;
    auto gas_left = gas_limit;
    auto executed = executor_.execute({next}, batches, {},
                                      {changes, stored_, [](auto&, auto&) { return false; },
                                       code_, rules_, gas_left ? &*gas_left : nullptr});
    // The next run must compile an activated version again.
    if (executed.rules != rules_) code_.prepare(*rules_).value();
    return executed;
  }

  contract_executor::machine executor_;
  contract_set_ptr rules_;
  memory_source stored_;
  engine code_;
  block block_{.epoch = 1, .time_ms = 1000};
  std::uint64_t operations_ = 0;
};

} // namespace price_tests
