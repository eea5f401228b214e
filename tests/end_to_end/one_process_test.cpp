// Runs four complete nodes in one process, connected by actor handles or by TLS links. Tests
// that they execute the same, and that supervisors restart killed actors without losing
// operations.
#include "actors/mempool/actor.hpp"
#include "actors/node/supervisor.hpp"
#include "actors/peer_link/links.hpp"
#include "actors/runtime/wiring.hpp"
#include "tests/end_to_end/identical.hpp"
#include "tests/end_to_end/made_mesh.hpp"
#include "tools/client/loader.hpp"

#include <caf/io/middleman.hpp>
#include <fstream>
#include <spdlog/spdlog.h>
#include <sstream>

#include <sys/wait.h>
#include <unistd.h>

using namespace tallymesh;
namespace tally = tallymesh::tally;
using namespace std::chrono_literals;

namespace {

node::context_ptr open_node(const made_mesh& files, const std::string& name) {
  auto config = configs::load_node(files.directory / "mesh" / name / "node.toml");
  BOOST_REQUIRE(config);
  auto context = node::open_context(std::move(*config));
  BOOST_REQUIRE_MESSAGE(context, context.error().context);
  return *context;
}

/// Replaces the peer links of the nodes and connects their switchboards directly.
class local_links {
public:
  explicit local_links(caf::actor_system& system) : system_(system) {}

  node::link_factory factory() {
    return [this](caf::actor_system& system, const node::context& context, caf::actor sink) {
      const auto self = context.self();
      join(self, std::move(sink));
      return system.spawn(
          [this](node_index own) -> caf::behavior {
            return {[this, own](sink_atom, const caf::actor& next) { join(own, next); },
                    [](operators_atom, const caf::actor&) {}}; // no operators here
          },
          self);
    };
  }
  void cut_all() {
    const std::lock_guard guard(lock_);
    for (const auto& each : pairs_)
      caf::anon_send_exit(each, caf::exit_reason::user_shutdown);
    pairs_.clear();
    sinks_.clear();
  }

private:
  /// Old pairs are not closed before the end, because their "down" would arrive after the "up"
  /// of the new pair.
  void join(node_index self, caf::actor sink) {
    const std::lock_guard guard(lock_);
    for (const auto& [other, theirs] : sinks_)
      if (other != self)
        pairs_.push_back(peer_link::connect_local(system_, sink, self, theirs, other).first);
    sinks_[self] = std::move(sink);
  }
  caf::actor_system& system_;
  std::mutex lock_;
  std::map<node_index, caf::actor> sinks_;
  std::vector<caf::actor> pairs_;
};

struct system_config : caf::actor_system_config {
  system_config() {
    load<caf::io::middleman>();
    set("scheduler.policy", caf::atom("sharing"));
    set("scheduler.max-threads", std::size_t{2});
    spdlog::set_level(spdlog::level::off);
  }
};

node::wiring_ptr wiring_of(caf::scoped_actor& asking, const caf::actor& supervisor) {
  node::wiring_ptr out;
  asking->request(supervisor, 10s, introspect_atom::value)
      .receive([&](const node::wiring_ptr& x) { out = x; },
               [](const caf::error&) { BOOST_FAIL("the supervisor does not answer"); });
  return out;
}

void end_and_wait(caf::scoped_actor& self, const std::vector<caf::actor>& supervisors) {
  for (const auto& each : supervisors) {
    self->monitor(each);
    self->send_exit(each, caf::exit_reason::user_shutdown);
  }
  for (std::size_t i = 0; i < supervisors.size(); ++i)
    self->receive([](const caf::down_msg&) {},
                  caf::after(20s) >> [] { BOOST_FAIL("a node does not end"); });
}

enum class joined_by { handles, tls };

struct four_nodes {
  made_mesh files{four_names};
  std::vector<tally::gateway> gateways;
  system_config config;
  caf::actor_system system{config};
  caf::scoped_actor self{system};
  local_links links{system};
  std::vector<caf::actor> nodes;
  std::uint64_t next_row = 0;

  explicit four_nodes(joined_by joining = joined_by::handles) {
    tally::gateway_options where;
    where.mesh = files.directory / "mesh";
    gateways = tally::find_gateways(where).value();
    for (const auto& each : gateways)
      nodes.push_back(
          node::spawn_node(system, open_node(files, each.node),
                           joining == joined_by::tls ? node::tcp_links : links.factory()));
  }
  ~four_nodes() {
    end_and_wait(self, nodes);
    links.cut_all();
  }

  void store(std::uint64_t rows, const std::function<void(std::uint64_t)>& before_row) {
    client::load_settings settings;
    settings.request_rows = 25;
    settings.give_up_after = 60s;
    client::loader loader{tally::targets_of(gateways),
                          *tally::table_name::from_text("divisions.streets"), settings};
    for (std::uint64_t i = 0; i < rows; ++i) {
      before_row(i);
      BOOST_REQUIRE(
          loader.add(i / 25 % gateways.size(), {i + 1, street_row(next_row++), ""}, [] {}));
    }
    const auto done = loader.finish([] {});
    BOOST_REQUIRE_MESSAGE(done, done.error().context);
    BOOST_TEST(done->stored == rows);
  }

  /// All nodes have all stored rows and the same results.
  void check_identical() {
    for (const auto& each : check_all_hold_the_same(gateways))
      BOOST_TEST(each.tables.at("divisions.streets").records == next_row);
  }

  using choice = std::function<caf::actor(const node::wiring&)>;
  /// Kills an actor of a node under load. Returns the wiring before and after.
  std::pair<node::wiring_ptr, node::wiring_ptr> end_child(std::size_t node_number,
                                                          const choice& chosen) {
    const auto before = wiring_of(self, nodes[node_number]);
    auto after = before;
    store(600, [&](std::uint64_t row) {
      if (row == 300) self->send_exit(chosen(*before), caf::exit_reason::kill);
    });
    BOOST_TEST(tally::poll_until(20s, 10ms, [&] {
      after = wiring_of(self, nodes[node_number]);
      return chosen(*after) != chosen(*before);
    }));
    store(200, [](std::uint64_t) {});
    check_identical();
    return {before, after};
  }
  /// Kills an actor that must restart without any other.
  void end_alone(std::size_t node_number, caf::actor node::wiring::*child) {
    const auto [before, after] =
        end_child(node_number, [=](const node::wiring& x) { return x.*child; });
    BOOST_TEST((before->core.consensus == after->core.consensus));
    BOOST_TEST((before->core.mempool == after->core.mempool));
    for (const auto other :
         {&node::wiring::switchboard, &node::wiring::gateway, &node::wiring::links})
      if (other != child) BOOST_TEST(((*before).*other == (*after).*other));
  }
  void end_core_actor(std::size_t node_number, const choice& chosen) {
    const auto [before, after] = end_child(node_number, chosen);
    BOOST_TEST((before->core.ledger_writer != after->core.ledger_writer));
    BOOST_TEST((before->core.contract_executor != after->core.contract_executor));
    BOOST_TEST((before->core.consensus != after->core.consensus));
    BOOST_TEST((before->core.mempool != after->core.mempool));
    BOOST_TEST((before->switchboard == after->switchboard));
    BOOST_TEST((before->gateway == after->gateway));
    BOOST_TEST((before->links == after->links));
  }
};

} // namespace

BOOST_AUTO_TEST_SUITE(one_process)

/// The exit code of a child process that calls `run`, which must not return. Tests that use it
/// come first, because fork needs a process without other threads.
int exit_code_of(const std::function<void()>& run) {
  const auto child = ::fork();
  BOOST_REQUIRE(child >= 0);
  if (child == 0) {
    run();
    ::_exit(1);
  }
  int status = 0;
  BOOST_REQUIRE(::waitpid(child, &status, 0) == child);
  BOOST_REQUIRE(WIFEXITED(status));
  return WEXITSTATUS(status);
}

BOOST_AUTO_TEST_CASE(more_than_five_restarts_of_an_essential_actor_end_the_process) {
  const made_mesh files{"hq:level1"};
  BOOST_TEST(exit_code_of([&] {
               system_config config;
               caf::actor_system system{config};
               caf::scoped_actor self{system};
               const auto node = node::spawn_node(system, open_node(files, "hq"));
               for (int i = 0; i < 6; ++i) {
                 const auto ended = wiring_of(self, node)->switchboard;
                 self->send_exit(ended, caf::exit_reason::kill);
                 if (!tally::poll_until(
                         20s, 5ms, [&] { return wiring_of(self, node)->switchboard != ended; }))
                   ::_exit(1);
               }
               ::_exit(0);
             })
             == 74);
}

BOOST_AUTO_TEST_CASE(the_key_of_genesis_never_gets_a_second_vote_log) {
  for (const auto* lost : {"data", "data/votes/data.mdb"}) {
    const made_mesh files{four_names};
    BOOST_TEST(open_node(files, "hq")->epoch()->has_key);
    BOOST_TEST(open_node(files, "hq")->epoch()->has_key);
    std::filesystem::remove_all(files.directory / "mesh" / "hq" / lost);
    BOOST_TEST(!open_node(files, "hq")->epoch()->has_key);
    BOOST_TEST(!open_node(files, "hq")->epoch()->has_key, "although it has a log again");
  }
}

BOOST_AUTO_TEST_CASE(a_node_with_a_damaged_vote_log_opens_without_votes) {
  const made_mesh files{four_names};
  std::string signature;
  {
    const auto context = open_node(files, "hq");
    const vote_record own = context->epoch()->keys.make(item_kind::notarize, 9, {});
    signature = as_text(std::get<signed_item>(own).signed_by.raw);
    BOOST_REQUIRE(context->votes->append({&own, 1}));
  }
  const auto file = files.directory / "mesh" / "hq" / "data" / "votes" / "journal";
  std::ostringstream held;
  held << std::ifstream(file, std::ios::binary).rdbuf();
  auto damaged = held.str();
  const auto at = damaged.find(signature);
  BOOST_REQUIRE(at != damaged.npos);
  damaged[at] ^= 1;
  std::ofstream(file, std::ios::binary) << damaged;
  const auto context = open_node(files, "hq");
  BOOST_TEST(!context->epoch()->has_key);
}

BOOST_AUTO_TEST_CASE(s27_a_key_that_was_given_up_is_gone_after_a_restart) {
  const made_mesh files{four_names};
  BOOST_TEST(open_node(files, "hq")->epoch()->has_key);
  BOOST_REQUIRE(node::give_up_vote(*open_node(files, "hq"), "a peer has an unknown vote"));
  BOOST_TEST(!open_node(files, "hq")->epoch()->has_key);
}

/// Consensus asks only once, and can start before the supervisor has wired the mempool.
BOOST_AUTO_TEST_CASE(a_request_that_arrives_before_the_wiring_is_answered) {
  const made_mesh files{four_names};
  system_config config;
  caf::actor_system system{config};
  caf::scoped_actor self{system};
  const auto mempool = mempool::spawn_mempool(system, open_node(files, "hq"),
                                              std::make_shared<mempool::lasting_state>());
  const auto empty_cut = with_all_lanes({}, 4);
  self->send(mempool, machines::batches_wanted{{}, empty_cut, empty_cut, true});
  node::wiring wired;
  wired.core.consensus = caf::actor_cast<caf::actor>(self);
  self->send(mempool, node::wired_atom::value, std::make_shared<const node::wiring>(wired));
  self->receive([](const machines::batches_ready&) {},
                caf::after(20s) >> [] { BOOST_ERROR("the request is lost"); });
  end_and_wait(self, {mempool});
}

BOOST_AUTO_TEST_CASE(four_nodes_connected_by_handles_execute_the_same) {
  four_nodes mesh;
  mesh.store(2000, [](std::uint64_t) {});
  mesh.check_identical();
}

BOOST_AUTO_TEST_CASE(core_actors_restart_together_and_nothing_is_lost) {
  four_nodes mesh;
  mesh.end_core_actor(0, [](const node::wiring& x) { return x.core.mempool; });
  mesh.end_core_actor(1, [](const node::wiring& x) { return x.core.consensus; });
  mesh.end_core_actor(2, [](const node::wiring& x) { return x.core.contract_executor; });
  mesh.end_core_actor(3, [](const node::wiring& x) { return x.core.ledger_writer; });
}

BOOST_AUTO_TEST_CASE(the_gateway_restarts_alone) {
  four_nodes mesh;
  mesh.end_alone(1, &node::wiring::gateway);
}

BOOST_AUTO_TEST_CASE(the_switchboard_restarts_alone_with_handles) {
  four_nodes mesh;
  mesh.end_alone(2, &node::wiring::switchboard);
}

BOOST_AUTO_TEST_CASE(the_switchboard_restarts_alone_with_tls_links) {
  four_nodes mesh{joined_by::tls};
  mesh.end_alone(0, &node::wiring::switchboard);
  mesh.end_alone(3, &node::wiring::switchboard);
}

BOOST_AUTO_TEST_CASE(peer_links_restart_alone) {
  four_nodes mesh{joined_by::tls};
  mesh.end_alone(1, &node::wiring::links); // node 1 opens and accepts connections
}

BOOST_AUTO_TEST_SUITE_END()
