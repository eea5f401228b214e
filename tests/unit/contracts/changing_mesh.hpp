// Four voters whose operations go through the executor, each in a block of its own. After every
// change of the mesh, it checks that a restarted node reads the same from the tables.
#pragma once

#include "actors/machines/contract_executor/machine.hpp"
#include "contracts/builtin/mesh/membership.hpp"
#include "contracts/execution/rules_in_force.hpp"
#include "contracts/rows/memory_source.hpp"

#include <boost/test/unit_test.hpp>

namespace membership_tests {

using namespace tallymesh;
using namespace tallymesh::contracts;

using fields = std::initializer_list<std::pair<std::string_view, value>>;
enum : node_index { a, b, c, d, e, f };

inline signing_key key_named(const std::string& name) {
  return signing_key::from_seed(hash(digest_kind::record, as_bytes(name)).raw);
}
inline value public_of(const std::string& name) {
  return raw_value(key_named(name).public_part());
}
inline std::string name_of(node_index node) {
  return std::string(1, static_cast<char>('a' + node));
}

inline std::vector<operation> forwarded_batch_of(node_index node, const std::string& key_name,
                                                 std::vector<operation> operations) {
  const auto key = key_named(key_name);
  sign_forwarded_batch({}, node, operations, key.public_part(),
                       [&](bytes_view x) { return key.sign(x); });
  return operations;
}

/// The link key of a node has the node's name.
inline contract_executor::machine four_voters() {
  contract_executor::genesis_facts facts;
  facts.mesh.newest = {1, carried_vms().front(), 4, {}};
  for (node_index i = 0; i < 4; ++i) {
    const auto link = key_named(name_of(i)).public_part();
    facts.mesh.parties.push_back({.name = name_of(i), .link_key = link});
    facts.mesh.newest.voters.push_back(
        {i, name_of(i), {}, link, key_named("first " + name_of(i)).public_part()});
    facts.mesh.put_account(i, "admin", {.is_admin = true});
    facts.mesh.put_account(i, "clerk", {.granted = contracts::scope_set::all()});
  }
  const std::string shop = R"(return { contract = "shop", version = 1, tables = {
    items = { key = {"id"}, fields = { id = text{max=8} }, read = {"anyone"}, store = {"anyone"},
              erase = {"anyone"}, distribute = {"anyone"} } },
    actions = { pay = { may = {"anyone"}, params = {},
                        run = function(ctx) ctx.settle{ from = ctx.author.party, to = "a", amount = decimal("1.00", 2) } end } } })";
  facts.contracts.push_back({*parse(shop, "shop"), shop, nullptr});
  return *contract_executor::machine::make(std::move(facts));
}

struct changing_mesh {
  contract_executor::machine executor = four_voters();
  contract_set_ptr rules = executor.base();
  memory_source stored;
  overlay newer;
  engine runs;
  block now{.epoch = 1, .time_ms = 1000};
  receipt last;

  const mesh_facts& mesh() const { return rules->mesh(); }
  std::string_view role(node_index node) const {
    return to_string(mesh().parties.at(node).role);
  }

  operation make(std::string author, const std::string& action, value_map given) const {
    const auto dot = action.find('.');
    operation_id id;
    random_bytes(id.raw);
    return {id,
            dot == action.npos ? "mesh" : action.substr(0, dot),
            action.substr(dot + 1),
            std::move(given),
            std::move(author),
            now.time_ms,
            {}};
  }
  /// In a block of its own. Returns the outcome, or the code of the refusal.
  std::string run(node_index lane, const operation& operation) {
    const auto receipts = run_batch(lane, {operation});
    if (receipts.empty()) return "no receipt";
    last = receipts[0];
    const bool has_code =
        last.result == outcome::refused_by_contract || last.result == outcome::wrong_state;
    return has_code ? last.detail : std::string(to_string(last.result));
  }
  std::vector<receipt> run_batch(node_index lane, std::vector<operation> operations) {
    ++now.height;
    const auto one = std::make_shared<sealed_batch>();
    one->content = {now.epoch, lane, 1, {}, std::move(operations)};
    const auto executed = executor.execute(
        {now}, {one}, {}, {newer, stored, [](auto&, auto&) { return false; }, runs, rules});
    stored.apply(now.height, executed.result.changes, executed.indexes);
    newer.stored(now.height);
    if (std::exchange(rules, executed.rules) != executed.rules) check_restart();
    return executed.result.receipts;
  }
  void check_restart() const {
    const auto read = rules_in_force(executor.base(), stored).value()->mesh();
    const auto all_of = [](const mesh_facts::party& member_party) {
      return std::tie(member_party.name, member_party.at, *member_party.accounts,
                      member_party.role, member_party.address, member_party.link_key,
                      member_party.offered, member_party.last_epoch, member_party.host,
                      member_party.key, member_party.moved_height, member_party.limits);
    };
    BOOST_TEST(std::ranges::equal(read.parties, mesh().parties, {}, all_of, all_of));
    BOOST_TEST((read.newest == mesh().newest && read.next_vm == mesh().next_vm));
  }
  std::string act(node_index node, const std::string& action, fields given,
                  const char* author = "admin") {
    return run(node, make(author, action, make_row(given)));
  }
  /// The first q voters vote.
  std::string decide(const std::string& action, fields given) {
    auto left = mesh().quorum();
    for (node_index i = 0; left > 0; ++i, --left)
      if (const auto came = act(i, action, given); came != "done") return came;
    return "done";
  }
  std::string add(node_index node, bool observer = false) {
    return decide("add_node", {{"name", name_of(node)},
                               {"tier", "level3"},
                               {"address", "host:1"},
                               {"link_key", public_of(name_of(node))},
                               {"observer", observer}});
  }
  std::string remove(node_index node) {
    return decide("remove_node", {{"name", name_of(node)}});
  }
  std::string upgrade(const vm_id& to) {
    return decide("upgrade_vm", {{"version", to.version}, {"prices", raw_value(to.prices)}});
  }
  operation offer(node_index node, const std::string& link = {}) const {
    return make("node", "ready",
                membership::offer(mesh(), name_of(node), now.height, signing_key::generate(),
                                  key_named(link.empty() ? name_of(node) : link)));
  }
  void ready(std::initializer_list<node_index> nodes) {
    for (const auto each : nodes)
      BOOST_TEST_REQUIRE(run(each, offer(each)) == "done");
  }
  void next_epoch(std::initializer_list<node_index> nodes) {
    ready(nodes);
    BOOST_TEST_REQUIRE(mesh().newest.epoch == ++now.epoch);
  }
  void add_voter() {
    add(e);
    next_epoch({e, a, b, c});
  }
  void add_observer(node_index node) {
    add(node, true);
    BOOST_TEST_REQUIRE(act(node, "started", {}, "node") == "done");
  }
  operation store_item() const {
    return make("admin", "shop.store",
                make_row({{"table", "items"}, {"row", make_row({{"id", "x"}})}}));
  }
  std::vector<value_map> rows(std::string_view name) {
    return *transaction(*rules, newer, stored, {}).range(name, {}, SIZE_MAX);
  }
};

} // namespace membership_tests
