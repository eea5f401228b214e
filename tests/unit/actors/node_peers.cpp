// S28: what nodes without a vote may send and receive.
#include "actors/runtime/messaging/switchboard.hpp"

#include <boost/test/unit_test.hpp>

namespace node_peers_tests {

using namespace tallymesh;
using contracts::node_role;

BOOST_AUTO_TEST_CASE(s28_long_frames_of_observers_are_not_decoded) {
  const auto kind = static_cast<std::uint8_t>(wire_message(fetched_batches()).index());
  const bytes batches(100'000, kind), forwarded(100'000, carry_kind);
  for (const auto role : {node_role::observer, node_role::invited, node_role::retired}) {
    BOOST_TEST(node::may_decode(role, bytes(100, kind)));
    BOOST_TEST(!node::may_decode(role, batches));
    BOOST_TEST(node::may_decode(role, forwarded) == (role != node_role::retired));
  }
  BOOST_TEST(node::may_decode(node_role::candidate, batches));
}

BOOST_AUTO_TEST_CASE(s28_a_retired_node_receives_nothing_after_its_last_block) {
  contracts::mesh_facts::party peer;
  peer.role = node_role::retired;
  peer.last_epoch = 1;
  node::epoch_state now;
  now.members.epoch = 2;
  now.ends[1] = 10;
  BOOST_TEST(node::may_receive(peer, fetched_execution{.height = 10}, now));
  BOOST_TEST(!node::may_receive(peer, fetched_execution{.height = 11}, now));
  BOOST_TEST(!node::may_receive(peer, batch_message{}, now));
}

} // namespace node_peers_tests
