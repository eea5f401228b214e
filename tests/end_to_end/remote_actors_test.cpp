// Handles of remote actors, between the switchboards of two nodes in one process: what travels,
// what does not, and whom it reaches. The test scheduler runs each step to its end, so a test
// can also check that nothing has arrived.
#include "actors/peer_link/links.hpp"
#include "actors/runtime/messaging/peer_handles.hpp"
#include "actors/runtime/messaging/switchboard.hpp"
#include "tests/end_to_end/made_mesh.hpp"
#include "tests/unit/messages/messages_samples.hpp"

#include <caf/scheduler/test_coordinator.hpp>

using namespace tallymesh;
using node::epoch_number;

namespace {

using words = std::vector<std::string>;

/// Stands in for a core actor, and records all that it receives.
struct probe_state {
  node::context_ptr context;
  node::epoch_ptr epoch;
  node::peer_handles peers;
  std::vector<shared_frame> frames;
  words log;
};
using probe = caf::stateful_actor<probe_state>;

caf::behavior probe_behavior(probe* self, node::context_ptr context) {
  auto& state = self->state;
  state.epoch = context->epoch();
  state.context = std::move(context);
  self->set_error_handler([&state](caf::scheduled_actor*, caf::error& reason) {
    state.log.push_back(reason == caf::sec::unexpected_message ? "refused" : "error");
  });
  self->set_down_handler([&state](caf::down_msg&) { state.log.push_back("down"); });
  const auto record = [self, &state](const std::string& content, epoch_number epoch) {
    state.log.push_back(fmt::format("{} of node {} in epoch {}", content,
                                    state.peers.current_peer(self).value(), epoch));
  };
  return {
      [=](const fetch_range& request, epoch_number epoch) {
        record("range " + std::to_string(request.from), epoch);
      },
      [=](const have_message&, epoch_number epoch) { record("have", epoch); },
      [&state](up_atom, node_index peer, const caf::actor& handle) {
        state.peers.up(peer, handle);
      },
      [&state](down_atom, node_index peer) { state.peers.down(peer); },
      [self, &state](frame_atom, node_index peer, const shared_frame& frame) {
        state.frames.push_back(frame);
        state.peers.dispatch(self, peer, frame);
      },
      [&state](frame_atom, const shared_frame& frame) { state.frames.push_back(frame); },
  };
}

/// Lets the test act as this actor, between two runs of the scheduler.
probe* as_probe(const caf::actor& handle) {
  auto* self = caf::actor_cast<probe*>(handle);
  self->context(nullptr); // the worker of its last run is gone
  return self;
}
words take_log(const caf::actor& handle) {
  return std::exchange(as_probe(handle)->state.log, {});
}
const auto& frames_of(const caf::actor& handle) { return as_probe(handle)->state.frames; }
caf::actor peer_of(const caf::actor& handle, node_index peer) {
  return as_probe(handle)->state.peers.all().at(peer);
}

struct test_node {
  node::context_ptr context;
  caf::actor switchboard;
  node::core_actors core;
};

struct two_nodes {
  struct config : caf::actor_system_config {
    config() {
      set("scheduler.policy", caf::atom("testing"));
      spdlog::set_level(spdlog::level::off);
    }
  } settings;
  made_mesh files{four_names};
  caf::actor_system system{settings};
  std::vector<caf::actor> spawned;
  test_node hq = start("hq"), coop = start("coop");
  caf::actor link_to_coop =
      peer_link::connect_local(system, hq.switchboard, 0, coop.switchboard, 1).first;

  two_nodes() { run(); }
  ~two_nodes() {
    spawned.push_back(link_to_coop);
    for (const auto& handle : spawned)
      caf::anon_send_exit(handle, caf::exit_reason::kill);
    run();
  }

  void run() { dynamic_cast<caf::scheduler::test_coordinator&>(system.scheduler()).run(); }
  caf::actor spawn_probe(const test_node& owner) {
    return spawned.emplace_back(system.spawn(probe_behavior, owner.context));
  }
  void restart_core(test_node& owner) {
    auto& core = owner.core;
    for (auto* handle :
         {&core.consensus, &core.mempool, &core.contract_executor, &core.ledger_writer}) {
      if (*handle) caf::anon_send_exit(*handle, caf::exit_reason::kill);
      *handle = spawn_probe(owner);
    }
    caf::anon_send(owner.switchboard, node::wired_atom::value,
                   std::make_shared<const node::wiring>(node::wiring{core}));
    run();
  }
  test_node start(const std::string& name) {
    const auto file = files.directory / "mesh" / name / "node.toml";
    test_node started{node::open_context(configs::load_node(file).value()).value()};
    started.switchboard =
        spawned.emplace_back(node::spawn_switchboard(system, started.context));
    restart_core(started);
    return started;
  }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(remote_actors, two_nodes)

BOOST_AUTO_TEST_CASE(a_local_and_a_remote_receiver_get_the_same_from_the_same_code) {
  const auto local = spawn_probe(coop);
  caf::anon_send(local, up_atom::value, node_index{0}, hq.core.consensus);
  for (const auto& receiver : {local, peer_of(hq.core.consensus, 1)})
    as_probe(hq.core.consensus)->send(receiver, fetch_range{5}, epoch_number{7});
  run();
  BOOST_TEST(take_log(local) == words{"range 5 of node 0 in epoch 7"});
  BOOST_TEST(take_log(coop.core.consensus) == words{"range 5 of node 0 in epoch 7"});
}

BOOST_AUTO_TEST_CASE(a_broadcast_is_encoded_once) {
  const auto second_link = spawn_probe(hq);
  caf::anon_send(hq.switchboard, up_atom::value, node_index{2}, second_link);
  run();
  auto* sender = as_probe(hq.core.consensus);
  sender->state.peers.broadcast(sender, fetch_range{5});
  sender->state.peers.broadcast(sender, fetch_range{6});
  run();
  BOOST_TEST(take_log(coop.core.consensus)
             == (words{"range 5 of node 0 in epoch 1", "range 6 of node 0 in epoch 1"}));
  BOOST_TEST((frames_of(second_link) == frames_of(coop.core.consensus)), "the same pointers");
}

BOOST_AUTO_TEST_CASE(a_message_that_cannot_travel_is_an_error_for_its_sender) {
  auto* sender = as_probe(hq.core.consensus);
  const auto consensus = peer_of(hq.core.consensus, 1);
  sender->send(consensus, node::flush_atom::value);
  sender->send(consensus, fetch_range{5});                  // without an epoch
  sender->send(consensus, have_message{}, epoch_number{1}); // for a mempool
  sender->send(consensus, frame_atom::value,
               std::make_shared<const bytes>(make_frame(fetch_range{5})));
  sender->send(peer_of(hq.core.contract_executor, 1),
               fetched_execution{.part = bytes(limits::max_frame_bytes)}, epoch_number{1});
  sender->request(consensus, caf::infinite, fetch_range{5}, epoch_number{1}).then([] {});
  run();
  BOOST_TEST(take_log(hq.core.consensus) == words(6, "refused"));
  for (const auto& receiver :
       {coop.core.consensus, coop.core.mempool, coop.core.contract_executor})
    BOOST_TEST(frames_of(receiver).empty());
}

BOOST_AUTO_TEST_CASE(exit_link_and_monitor_never_travel) {
  const auto link = spawn_probe(hq), linked = spawn_probe(hq);
  const auto remote = node::make_remote_actor(link, peer_actor::consensus);
  auto* sender = as_probe(hq.core.consensus);
  run();
  sender->monitor(remote);
  sender->send_exit(remote, caf::exit_reason::kill);
  sender->send(remote, caf::down_msg{sender->address(), caf::exit_reason::kill});
  as_probe(linked)->link_to(remote);
  caf::anon_send_exit(linked, caf::exit_reason::kill);
  run();
  BOOST_TEST(take_log(hq.core.consensus) == words(2, "refused"));
  BOOST_TEST(frames_of(link).empty());

  sender->send(remote, fetch_range{5}, epoch_number{1});
  run();
  BOOST_TEST(frames_of(link).size() == 1u, "handle and link are still alive");
}

BOOST_AUTO_TEST_CASE(a_monitor_sees_the_end_of_the_connection) {
  as_probe(hq.core.mempool)->monitor(peer_of(hq.core.mempool, 1));
  caf::anon_send_exit(link_to_coop, caf::exit_reason::user_shutdown);
  run();
  BOOST_TEST(take_log(hq.core.mempool) == words{"down"});
}

BOOST_AUTO_TEST_CASE(a_peer_reaches_only_the_listed_actors_with_their_types) {
  testing::sampler random(1);
  for (std::size_t kind = 0; kind < 256; ++kind) {
    auto frame = make_frame(random.some_message(kind % std::variant_size_v<wire_message>));
    frame.front() = static_cast<std::uint8_t>(kind);
    caf::anon_send(link_to_coop, frame_atom::value, std::make_shared<const bytes>(frame));
  }
  run();
  const auto kinds_at = [](const caf::actor& receiver) {
    words kinds;
    for (const auto& frame : frames_of(receiver))
      kinds.emplace_back(name_of_kind(frame->front()));
    return kinds;
  };
  BOOST_TEST(kinds_at(coop.core.consensus)
             == (words{"proposal", "vote", "certificate", "status", "fetch_block",
                       "fetched_block", "fetch_range", "fetched_range", "attestation",
                       "read_request", "read_reply", "head"}));
  BOOST_TEST(kinds_at(coop.core.mempool)
             == (words{"batch", "have", "fetch_batches", "fetched_batches", "fork_evidence",
                       "carry"}));
  BOOST_TEST(kinds_at(coop.core.contract_executor)
             == (words{"fetch_execution", "fetched_execution"}));
  BOOST_TEST(kinds_at(coop.core.ledger_writer).empty());
}

BOOST_AUTO_TEST_CASE(a_handle_survives_a_restart_of_the_remote_and_of_the_local_actor) {
  const auto remote = peer_of(hq.core.mempool, 1);
  for (auto* restarted : {&coop, &hq}) {
    restart_core(*restarted);
    BOOST_TEST((peer_of(hq.core.mempool, 1) == remote));
    as_probe(hq.core.mempool)->send(remote, have_message{}, epoch_number{1});
    run();
    BOOST_TEST(take_log(coop.core.mempool) == words{"have of node 0 in epoch 1"});
  }
}

BOOST_AUTO_TEST_SUITE_END()
