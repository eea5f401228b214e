// Connections of operators: authentication, delivery to the introspector only, and limits.
#include "actors/peer_link/framing.hpp"
#include "actors/peer_link/tls_session.hpp"
#include "actors/runtime/inspection/inspected.hpp"
#include "tests/unit/actors/peer_link_fixture.hpp"

#include <boost/test/unit_test.hpp>

using namespace peer_link_test;
using namespace tallymesh::peer_link;

namespace {

/// What a fake introspector received.
struct introspector_log {
  std::mutex mutex;
  std::condition_variable changed;
  std::map<std::uint64_t, caf::actor> sessions;
  std::vector<public_key> keys;
  std::size_t frames = 0, downs = 0;

  template <class Condition>
  bool wait(Condition holds, std::chrono::milliseconds limit = 10s) {
    std::unique_lock lock{mutex};
    return changed.wait_for(lock, limit, [&] { return holds(*this); });
  }
  template <class Change>
  void change(Change apply) {
    {
      const std::lock_guard lock{mutex};
      apply(*this);
    }
    changed.notify_all();
  }
};

caf::behavior fake_introspector(caf::event_based_actor* self,
                                std::shared_ptr<introspector_log> into) {
  self->set_default_handler(caf::drop);
  return {
      [=](operator_up_atom, std::uint64_t serial, const public_key& key, const std::string&,
          const caf::actor& handle) {
        into->change([&](introspector_log& session_log) {
          session_log.sessions[serial] = handle;
          session_log.keys.push_back(key);
        });
      },
      [=](frame_atom, std::uint64_t, const shared_frame&) {
        into->change([](introspector_log& session_log) { ++session_log.frames; });
      },
      [=](operator_down_atom, std::uint64_t serial) {
        into->change([&](introspector_log& session_log) {
          session_log.sessions.erase(serial);
          ++session_log.downs;
        });
      },
  };
}

constexpr std::size_t connection_limit = link_limits{}.operator_connections;
constexpr std::size_t connection_limit_per_key = link_limits{}.operator_connections_a_key;

struct node_with_operators {
  genesis mesh{2};
  signing_key alice = signing_key::generate(), bob = signing_key::generate(),
              carol = signing_key::generate();
  std::shared_ptr<introspector_log> operators = std::make_shared<introspector_log>();
  node target{settings()};
  caf::actor introspector = target.system().spawn(fake_introspector, operators);

  node_with_operators() { caf::anon_send(target.links, operators_atom::value, introspector); }
  ~node_with_operators() {
    caf::anon_send_exit(introspector, caf::exit_reason::user_shutdown);
    operators->change([](introspector_log& session_log) { session_log.sessions.clear(); });
  }

  link_settings settings() {
    auto out = mesh.settings(1);
    out.operators = {{"alice", alice.public_part()},
                     {"bob", bob.public_part()},
                     {"carol", carol.public_part()},
                     {"@n0", mesh.keys[0].public_part(), true}};
    out.limits.operator_queue_bytes = 1024 * 1024;
    out.limits.operator_kept_out = 2s;
    out.limits.operator_frames_a_second = 200;
    out.timing.log_every = 1s;
    return out;
  }
  /// Settings of a shell that dials the node with this key.
  link_settings shell(const signing_key& key) const {
    link_settings out{.own_index = 0, .link_key = key, .chain = mesh.chain};
    out.as_operator = true;
    out.peers.push_back({1, "n1", "127.0.0.1", target.port, mesh.keys[1].public_part()});
    return out;
  }
  /// Connects `count` shells, which use `keys` in turn, and waits until all are accepted.
  std::vector<std::unique_ptr<node>>
  connect_shells(std::size_t count, const std::vector<signing_key>& keys) const {
    std::vector<std::unique_ptr<node>> inside;
    while (inside.size() < count) {
      inside.push_back(std::make_unique<node>(shell(keys[inside.size() % keys.size()])));
      BOOST_REQUIRE(inside.back()->wait_up(1));
    }
    BOOST_REQUIRE(operators->wait([&](auto& x) { return x.sessions.size() == count; }));
    return inside;
  }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(operator_links, node_with_operators)

BOOST_AUTO_TEST_CASE(frames_of_an_operator_reach_the_introspector_only) {
  node shell_of_bob(shell(bob));
  BOOST_REQUIRE(shell_of_bob.wait_up(1));
  BOOST_REQUIRE(operators->wait([](auto& x) { return x.sessions.size() == 1; }));
  BOOST_TEST((operators->keys == std::vector<public_key>{bob.public_part()}));
  shell_of_bob.send(1, bytes{1, 2, 3});
  BOOST_TEST(operators->wait([](auto& x) { return x.frames == 1; }));
  caf::actor back;
  operators->change(
      [&](introspector_log& session_log) { back = session_log.sessions.begin()->second; });
  caf::anon_send(back, frame_atom::value, std::make_shared<const bytes>(bytes{9}));
  BOOST_TEST(shell_of_bob.seen->wait([](auto& x) { return x.frames.size() == 1; }));
  target.seen->change([](delivered& deliveries) {
    BOOST_TEST(deliveries.ups == 0); // the sink for peers got no link and no frame
    BOOST_TEST(deliveries.frames.empty());
  });
}

BOOST_AUTO_TEST_CASE(an_unknown_key_is_refused) {
  node shell_of_stranger(shell(signing_key::generate()));
  BOOST_TEST(!shell_of_stranger.wait_up(1, 1s));
  operators->change(
      [](introspector_log& session_log) { BOOST_TEST(session_log.sessions.empty()); });
}

BOOST_AUTO_TEST_CASE(only_a_member_can_delegate_to_an_unknown_key) {
  const auto key = signing_key::generate();
  auto delegated = shell(key);
  delegated.member_key = alice;
  BOOST_TEST(!node(delegated).wait_up(1, 1s));
  delegated.member_key = mesh.keys[0];
  BOOST_TEST(node(delegated).wait_up(1));
  const auto seen = delegation::make(mesh.keys[0], key.public_part());
  BOOST_TEST((seen.is_for(key.public_part()) && !seen.is_for(bob.public_part())));
}

BOOST_AUTO_TEST_CASE(the_key_of_a_node_does_not_authenticate_an_operator) {
  node other(shell(mesh.keys[0]));
  BOOST_REQUIRE(other.wait_up(1));
  BOOST_REQUIRE(target.wait_up(0)); // accepted as the peer that has this key
  other.send(1, bytes{1, 2, 3});
  BOOST_REQUIRE(target.seen->wait([](auto& x) { return x.frames.size() == 1; }));
  operators->change([](introspector_log& session_log) {
    BOOST_TEST(session_log.sessions.empty());
    BOOST_TEST(session_log.frames == 0u);
  });
}

BOOST_AUTO_TEST_CASE(an_operator_on_another_chain_is_refused) {
  auto settings = shell(alice);
  settings.chain = digest{{7}};
  node other(settings);
  BOOST_TEST(!other.wait_up(1, 1s));
  operators->change(
      [](introspector_log& session_log) { BOOST_TEST(session_log.sessions.empty()); });
}

BOOST_AUTO_TEST_CASE(an_oversized_frame_ends_the_connection) {
  node talkative(shell(alice));
  BOOST_REQUIRE(talkative.wait_up(1));
  talkative.send(1, bytes(4097, 1));
  BOOST_TEST(operators->wait([](auto& x) { return x.downs == 1; }));
  operators->change(
      [](introspector_log& session_log) { BOOST_TEST(session_log.frames == 0u); });
}

BOOST_AUTO_TEST_CASE(operators_beyond_the_limit_are_refused_and_connected_ones_stay) {
  auto inside = connect_shells(connection_limit, {alice, bob});
  node late(shell(bob));
  // The late shell may believe that it is connected until the refusal arrives. The node never
  // opens a session.
  BOOST_TEST(
      !operators->wait([](auto& x) { return x.sessions.size() > connection_limit; }, 1s));
  operators->change([](introspector_log& session_log) { BOOST_TEST(session_log.downs == 0u); });
  inside.pop_back();
  BOOST_TEST(operators->wait([](auto& x) { return x.downs == 1; }));
  BOOST_TEST(operators->wait([](auto& x) { return x.sessions.size() == connection_limit; }));
}

BOOST_AUTO_TEST_CASE(one_key_cannot_keep_the_other_operators_out) {
  auto of_alice = connect_shells(connection_limit_per_key, {alice});
  node one_more(shell(alice));
  node shell_of_bob(shell(bob));
  BOOST_TEST(operators->wait([&](auto& x) { return x.keys.back() == bob.public_part(); }));
  BOOST_TEST(!operators->wait([&](auto& x) { return x.sessions.size() > of_alice.size() + 1; },
                              500ms));
}

BOOST_AUTO_TEST_CASE(the_key_with_the_most_connections_loses_one_to_a_new_operator) {
  auto inside = connect_shells(connection_limit, {alice, bob});
  node shell_of_carol(shell(carol));
  BOOST_TEST(operators->wait([&](auto& x) { return x.keys.back() == carol.public_part(); }));
  BOOST_TEST(operators->wait([](auto& x) { return x.downs == 1; }));
  // The disconnected shell is accepted again only when there is room.
  BOOST_TEST(!operators->wait([](auto& x) { return x.downs > 1; }, 1s));
  operators->change([](introspector_log& session_log) {
    BOOST_TEST(session_log.sessions.size() == connection_limit);
  });
}

// end_to_end_shell tests the message that the operator sees.
BOOST_AUTO_TEST_CASE(an_operator_refused_for_lack_of_room_never_appears_connected) {
  auto of_alice = connect_shells(connection_limit_per_key, {alice});
  node one_more(shell(alice));
  BOOST_TEST(!one_more.wait_up(1, 1s));
  of_alice.pop_back();
  BOOST_TEST(one_more.wait_up(1));
}

BOOST_AUTO_TEST_CASE(a_refusal_is_one_printable_line_of_limited_length) {
  frame_reader reader;
  const auto frame = refusal_frame("no\nroom\x1b[2J\xff");
  bytes_view in(frame);
  const auto read = reader.next(in);
  BOOST_REQUIRE((read && *read));
  BOOST_TEST(((*read)->kind == frame_kind::refusal));
  BOOST_TEST(refusal_text((*read)->body) == "no?room?[2J?");
  const auto largest = refusal_frame(std::string(1000, 'x'));
  BOOST_TEST(largest.size() == frame_header_bytes + max_refusal_bytes);
  for (const std::size_t body : {std::size_t{0}, max_refusal_bytes + 1}) {
    frame_reader another;
    auto header = frame_header(frame_kind::refusal, body);
    bytes_view bad(header);
    BOOST_TEST(!another.next(bad).has_value());
  }
}

BOOST_AUTO_TEST_CASE(messages_from_an_actor_to_a_peer_are_traced) {
  using introspector::the_trace;
  node shell_of_alice(shell(alice));
  BOOST_REQUIRE(shell_of_alice.wait_up(1));
  const auto to = shell_of_alice.peer(1);
  const auto frame = std::make_shared<const bytes>(make_frame(fetch_range{}));
  const auto sender = shell_of_alice.system().spawn(
      [=](caf::event_based_actor* self, const shared_frame& sent) -> caf::behavior {
        return {[=](cut_atom) {
          self->send(to, frame_atom::value, sent);
          return true;
        }};
      },
      shared_frame(frame));
  BOOST_REQUIRE(the_trace.begin(sender.id(), 10));
  {
    caf::scoped_actor self{shell_of_alice.system()};
    self->request(sender, 10s, cut_atom::value).receive([](bool) {}, [](const caf::error&) {});
  }
  const auto seen = the_trace.take();
  the_trace.end();
  caf::anon_send_exit(sender, caf::exit_reason::user_shutdown);
  BOOST_REQUIRE(seen.size() == 1u);
  BOOST_TEST(seen[0].out);
  BOOST_TEST(seen[0].peer == "n1");
  BOOST_TEST(seen[0].kind == "fetch_range");
  BOOST_TEST(seen[0].bytes == frame->size());
  BOOST_TEST(seen[0].at_ns > 0);
}

BOOST_AUTO_TEST_CASE(an_operator_that_floods_the_node_is_disconnected_for_a_while) {
  node flooding(shell(alice));
  BOOST_REQUIRE(flooding.wait_up(1));
  BOOST_REQUIRE(operators->wait([](auto& x) { return x.sessions.size() == 1; }));
  for (int i = 0; i < 5000; ++i)
    flooding.send(1, bytes{1, 2, 3});
  BOOST_REQUIRE(operators->wait([](auto& x) { return x.downs == 1; }));
  operators->change(
      [](introspector_log& session_log) { BOOST_TEST(session_log.frames < 5000u); });
  // It keeps dialing. Another operator is accepted in the meantime.
  node shell_of_bob(shell(bob));
  BOOST_REQUIRE(shell_of_bob.wait_up(1));
  BOOST_TEST(!operators->wait([](auto& x) { return x.sessions.size() == 2; }, 500ms));
  BOOST_TEST(operators->wait([](auto& x) { return x.sessions.size() == 2; }));
}

BOOST_AUTO_TEST_CASE(an_operator_disconnected_by_the_introspector_is_refused_for_a_while) {
  node talkative(shell(alice));
  BOOST_REQUIRE(operators->wait([](auto& x) { return x.sessions.size() == 1; }));
  operators->change([&](introspector_log& session_log) {
    caf::anon_send(target.links, cut_atom::value, session_log.sessions.begin()->first);
  });
  BOOST_REQUIRE(operators->wait([](auto& x) { return x.downs == 1; }));
  BOOST_TEST(!operators->wait([](auto& x) { return x.sessions.size() == 1; }, 500ms));
  BOOST_TEST(operators->wait([](auto& x) { return x.sessions.size() == 1; }));
}

BOOST_AUTO_TEST_CASE(an_operator_with_a_revoked_key_is_disconnected_and_refused) {
  node shell_of_alice(shell(alice)), shell_of_bob(shell(bob));
  BOOST_REQUIRE(operators->wait([](auto& x) { return x.sessions.size() == 2; }));
  const auto now_admitted = std::make_shared<const std::vector<operator_identity>>(
      std::vector<operator_identity>{{"bob", bob.public_part()}});
  caf::anon_send(target.links, operators_atom::value, operator_list{now_admitted});
  BOOST_REQUIRE(operators->wait([](auto& x) { return x.downs == 1; }));
  BOOST_TEST(!operators->wait([](auto& x) { return x.sessions.size() == 2; }, 1s));
  operators->change([&](introspector_log& session_log) {
    BOOST_TEST(session_log.sessions.size() == 1u);
    // Reported again, because the role may have changed.
    BOOST_TEST((session_log.keys.back() == bob.public_part()));
  });
}

BOOST_AUTO_TEST_CASE(an_operator_that_does_not_read_answers_is_disconnected) {
  node lazy(shell(alice));
  BOOST_REQUIRE(lazy.wait_up(1));
  BOOST_REQUIRE(operators->wait([](auto& x) { return x.sessions.size() == 1; }));
  lazy.seen->change(
      [](delivered& deliveries) { deliveries.slow = true; }); // its receive credit is used up
  caf::actor back;
  operators->change(
      [&](introspector_log& session_log) { back = session_log.sessions.begin()->second; });
  const auto answer = std::make_shared<const bytes>(bytes(256 * 1024, 1));
  // More than the sockets and the buffers of both sides can hold.
  for (int i = 0; i < 400; ++i)
    caf::anon_send(back, frame_atom::value, answer);
  BOOST_TEST(operators->wait([](auto& x) { return x.downs == 1; }));
  lazy.seen->change([](delivered& deliveries) { deliveries.slow = false; });
}

BOOST_AUTO_TEST_CASE(a_new_introspector_is_informed_of_connected_operators) {
  node shell_of_alice(shell(alice));
  BOOST_REQUIRE(operators->wait([](auto& x) { return x.sessions.size() == 1; }));
  const auto second = std::make_shared<introspector_log>();
  const auto renewed = target.system().spawn(fake_introspector, second);
  caf::anon_send(target.links, operators_atom::value, renewed);
  BOOST_TEST(second->wait([](auto& x) { return x.sessions.size() == 1; }));
  second->change([](introspector_log& session_log) { session_log.sessions.clear(); });
  caf::anon_send_exit(renewed, caf::exit_reason::user_shutdown);
}

BOOST_AUTO_TEST_CASE(a_link_cut_by_an_operator_stays_down_for_the_requested_time) {
  node other(dialing(mesh.settings(0), 1, target.port));
  BOOST_REQUIRE(target.wait_up(0));
  caf::anon_send(target.links, fault_atom::value, node_index{0}, std::int64_t{700});
  BOOST_REQUIRE(target.seen->wait([](auto& x) { return x.downs == 1; }));
  BOOST_TEST(!target.wait_up(0, 400ms));
  BOOST_TEST(target.wait_up(0));
}

BOOST_AUTO_TEST_SUITE_END()
