// S3.3: how much of an actor's time the frames of one peer can take.
#include "actors/runtime/messaging/frame_pacer.hpp"

#include <boost/test/unit_test.hpp>

namespace node_frame_pacer_tests {

using namespace tallymesh;
using contracts::node_role;
using node::frame_pacer;

namespace {

shared_frame numbered_frame(std::uint8_t number) {
  return std::make_shared<const bytes>(1, number);
}

} // namespace

BOOST_AUTO_TEST_SUITE(frame_pacing)

BOOST_AUTO_TEST_CASE(cheap_frames_do_not_wait) {
  frame_pacer pacer;
  for (int i = 0; i < 1000; ++i) {
    pacer.add(numbered_frame(0), node_role::voter);
    BOOST_REQUIRE(pacer.take(0));
    pacer.charge(50, 0);
  }
  BOOST_TEST(!pacer.wait_us(0).has_value());
}

BOOST_AUTO_TEST_CASE(expensive_frames_get_their_share_of_the_time_and_keep_their_order) {
  constexpr std::int64_t cost_us = 20'000, burst_us = 100'000, frames = 200;
  for (const auto role : {node_role::invited, node_role::observer, node_role::voter}) {
    const std::int64_t share_percent = role == node_role::voter ? 25 : 5;
    frame_pacer pacer;
    for (std::uint8_t number = 0; number < frames; ++number)
      pacer.add(numbered_frame(number), role);
    std::int64_t now_us = 0;
    for (std::uint8_t number = 0; number < frames; ++number) {
      const auto wait_us = pacer.wait_us(now_us).value();
      if (wait_us > 0) BOOST_REQUIRE(!pacer.take(now_us + wait_us - 1));
      now_us += wait_us;
      const auto frame = pacer.take(now_us);
      BOOST_REQUIRE(frame && frame->front() == number);
      pacer.charge(cost_us, now_us);
    }
    const auto allowed_us = burst_us + now_us * share_percent / 100;
    BOOST_TEST(std::abs(frames * cost_us - allowed_us) <= cost_us);
  }
}

BOOST_AUTO_TEST_CASE(the_share_follows_the_role_of_the_peer) {
  frame_pacer pacer;
  const auto wait_ms_as = [&](std::optional<node_role> role) {
    pacer.add(numbered_frame(0), role);
    pacer.charge(200'000, 0);
    return pacer.wait_us(0).value() / 1000;
  };
  BOOST_TEST(wait_ms_as(std::nullopt) == 400);
  BOOST_TEST(wait_ms_as(node_role::observer) == 2000);
  BOOST_TEST(wait_ms_as(node_role::voter) == 400);
}

BOOST_AUTO_TEST_CASE(connecting_again_releases_the_frames_but_keeps_the_debt) {
  frame_pacer pacer;
  const auto old_frame = numbered_frame(1);
  pacer.add(old_frame, node_role::voter);
  pacer.charge(200'000, 0);
  pacer.drop_waiting();
  BOOST_TEST(old_frame.use_count() == 1);
  pacer.add(numbered_frame(2), node_role::voter);
  BOOST_TEST(!pacer.take(399'000));
  const auto frame = pacer.take(401'000);
  BOOST_TEST((frame && frame->front() == 2));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace node_frame_pacer_tests
