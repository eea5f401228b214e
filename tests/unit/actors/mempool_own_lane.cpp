// A node's own lane: admission of operations, sealing of batches, and recovery.
#include "mempool_fixture.hpp"

namespace mempool_own_lane_tests {

using namespace mempool_test;

BOOST_AUTO_TEST_SUITE(mempool_own_lane)

BOOST_AUTO_TEST_CASE(operations_wait_for_the_batch_delay_and_leave_in_one_batch) {
  subject node(4);
  node.submit({operation_of(1)});
  BOOST_TEST(node.disk.empty());
  node.submit({operation_of(2)});
  BOOST_TEST(silent(node.wait(node.chosen.batch_delay_ms - 1)));
  const auto effects = node.wait(1);
  const auto batches = broadcasts<batch_message>(effects);
  BOOST_TEST_REQUIRE(batches.size() == 1u);
  BOOST_TEST(batches[0].batch->content.seq == 1u);
  BOOST_TEST(batches[0].batch->content.operations.size() == 2u);
  BOOST_TEST(node.chosen.keys.check(batches[0].batch->as_item()));
  BOOST_TEST(std::holds_alternative<persist>(effects[0]));
  const auto have = broadcasts<have_message>(effects);
  BOOST_TEST_REQUIRE(have.size() == 1u);
  BOOST_TEST_REQUIRE(have[0].tips.size() == 1u);
  BOOST_TEST(have[0].tips[0] == batches[0].batch->tip());
}

BOOST_AUTO_TEST_CASE(without_load_a_batch_waits_only_behind_four_that_are_not_available) {
  subject node(4, 0, [](settings& config) { config.seals_early = true; });
  lane_tip last;
  for (std::uint32_t i = 0; i < 4; ++i)
    last = broadcasts<batch_message>(node.submit({operation_of(i)})).at(0).batch->tip();
  BOOST_TEST(broadcasts<batch_message>(node.submit({operation_of(4)})).empty());
  for (const node_index peer : {1, 2})
    node.hear(peer, have_message{{last}});
  BOOST_TEST(broadcasts<batch_message>(node.wait(1)).size() == 1u);
}

BOOST_AUTO_TEST_CASE(under_load_a_batch_waits_for_the_one_before_and_briefly_for_its_clients) {
  subject node(4, 0, [](settings& config) {
    config.seals_early = settings{}.seals_early;
    config.batch_delay_ms = settings{}.batch_delay_ms;
  });
  node.handle(pace_changed{.load_percent = 100});
  auto cut = empty_cut(4);
  const auto sealed_by = [&](const std::vector<effect>& effects) -> std::size_t {
    const auto announced = broadcasts<batch_message>(effects);
    if (announced.empty()) return 0;
    cut[0] = announced[0].batch->tip();
    return announced[0].batch->content.operations.size();
  };
  BOOST_TEST(sealed_by(node.submit({operation_of(1)})) == 1u);
  node.handle(cut_finalized{cut});
  BOOST_TEST(sealed_by(node.submit({operation_of(2)})) == 1u, "one client never waits");
  BOOST_TEST(sealed_by(node.submit({operation_of(3)})) == 0u);
  BOOST_TEST(sealed_by(node.handle(cut_finalized{cut})) == 0u);
  BOOST_TEST(sealed_by(node.submit({operation_of(4)})) == 2u, "both clients are there");
  node.handle(cut_finalized{cut});
  BOOST_TEST(sealed_by(node.submit({operation_of(5)})) == 0u);
  BOOST_TEST(sealed_by(node.wait(node.chosen.regroup_ms)) == 1u, "the other one has left");
}

/// A client that received "accepted" must find its operation again after a crash.
BOOST_AUTO_TEST_CASE(s15_an_operation_is_accepted_only_when_its_batch_is_stored) {
  subject node(4, 0, [](settings& config) { config.lane_window = 1; });
  BOOST_TEST(all<admitted>(node.submit({operation_of(1), operation_of(2)})).empty());
  BOOST_TEST(all<admitted>(node.submit({operation_of(1)})).empty(), "known, but not stored");
  const auto effects = node.wait(5);
  BOOST_TEST_REQUIRE(std::holds_alternative<persist>(effects[0]));
  const auto answers = all<admitted>(effects);
  BOOST_TEST_REQUIRE(answers.size() == 2u);
  BOOST_TEST((answers[0].verdicts == std::vector<admission>{admission::known}));
  BOOST_TEST((answers[1].verdicts
              == std::vector<admission>{admission::accepted, admission::accepted}));
  node.submit({operation_of(3)});
  BOOST_TEST(all<admitted>(node.wait(60'000)).empty(), "the lane's window holds it back");
  BOOST_TEST(node.verdicts(node.submit({operation_of(2)}))[0] == admission::known);
}

BOOST_AUTO_TEST_CASE(repeated_submissions_of_a_waiting_operation_are_limited) {
  subject node(4, 0,
               [](settings& config) { config.queue_operations = 3, config.lane_window = 1; });
  node.submit({operation_of(1)});
  node.wait(5);
  node.submit({operation_of(2)});
  for (int i = 0; i < 5; ++i)
    BOOST_TEST(all<admitted>(node.submit({operation_of(2)})).empty());
  BOOST_TEST(node.verdicts(node.submit({operation_of(2)}))[0] == admission::overloaded);
}

BOOST_AUTO_TEST_CASE(no_ordered_operation_passes_one_that_was_refused) {
  using enum admission;
  for (const bool is_ordered : {false, true}) {
    subject node(4, 0, [](settings& config) { config.queue_bytes = 4000; });
    node.handle(operations_submitted{
        ++node.tickets, {operation_of(1), operation_of(2, 3900), operation_of(3)}, is_ordered});
    const auto effects = node.wait(node.chosen.batch_delay_ms);
    BOOST_TEST((all<admitted>(effects).at(0).verdicts
                == std::vector{accepted, overloaded, is_ordered ? overloaded : accepted}));
  }
}

/// Batches after a fork are never executed, so no operation may be accepted for them.
BOOST_AUTO_TEST_CASE(a_node_with_a_forked_lane_refuses_operations_until_the_fork_is_final) {
  subject node(4);
  node.submit({operation_of(1)});
  node.wait(5);
  node.submit({operation_of(2)});
  const auto rival = batch_of(0, 1, {}, 99);
  const auto effects = node.hear(1, batch_message{rival});
  BOOST_TEST(all<evidence_found>(effects).size() == 1u);
  BOOST_TEST(node.verdicts(effects)[0] == admission::forked);
  BOOST_TEST(node.verdicts(node.submit({operation_of(2)}))[0] == admission::forked);
  BOOST_TEST(broadcasts<batch_message>(node.wait(60'000)).empty());
  auto cut = empty_cut(4);
  cut[0] = node.here->take_snapshot().own_tip;
  node.handle(cut_finalized{cut});
  node.submit({operation_of(2)});
  BOOST_TEST(node.verdicts(node.wait(5))[0] == admission::accepted);
}

BOOST_AUTO_TEST_CASE(a_batch_is_sealed_at_once_when_it_is_large_enough) {
  subject node(4, 0, [](settings& config) { config.batch_bytes = 1000; });
  const auto effects =
      node.submit({operation_of(1, 400), operation_of(2, 400), operation_of(3, 400)});
  const auto batches = broadcasts<batch_message>(effects);
  BOOST_TEST_REQUIRE(batches.size() == 1u);
  BOOST_TEST(batches[0].batch->content.operations.size() == 2u);
  BOOST_TEST(node.here->take_snapshot().queued_operations == 1u);
  BOOST_TEST(broadcasts<batch_message>(node.wait(5)).size() == 1u);
}

BOOST_AUTO_TEST_CASE(batches_of_a_lane_are_numbered_and_linked) {
  subject node(4);
  digest before;
  for (std::uint32_t i = 1; i <= 3; ++i) {
    node.submit({operation_of(i)});
    const auto batches = broadcasts<batch_message>(node.wait(5));
    BOOST_TEST_REQUIRE(batches.size() == 1u);
    BOOST_TEST(batches[0].batch->content.seq == i);
    BOOST_TEST((batches[0].batch->content.parent == before));
    before = batches[0].batch->id;
  }
}

BOOST_AUTO_TEST_CASE(an_operation_without_its_arguments_is_refused) {
  subject node(4);
  auto bare = operation_of(1);
  bare.erased = {100, false, digest{}};
  bare.arguments = {};
  node.submit({bare, operation_of(2)});
  BOOST_TEST(node.here->take_snapshot().queued_operations == 1u);
  const auto verdicts = node.verdicts(node.wait(5));
  BOOST_TEST(verdicts[0] == admission::erased);
  BOOST_TEST(verdicts[1] == admission::accepted);
}

BOOST_AUTO_TEST_CASE(an_operation_that_cannot_fit_a_batch_is_too_large) {
  subject node(4, 0, [](settings& config) { config.batch_bytes = 1000; });
  node.submit({operation_of(1, 1000), operation_of(2)});
  const auto effects = node.wait(5);
  BOOST_TEST(node.verdicts(effects)[0] == admission::too_large);
  BOOST_TEST(node.verdicts(effects)[1] == admission::accepted);
  subject roomy(4, 0, [](settings& config) { config.batch_bytes = limits::max_batch_bytes; });
  BOOST_TEST(roomy.verdicts(roomy.submit({operation_of(1, limits::max_operation_bytes)}))[0]
             == admission::too_large);
}

BOOST_AUTO_TEST_CASE(the_largest_batch_opens_at_its_receiver) {
  subject node(4, 0, [](settings& config) {
    config.batch_bytes = config.window_bytes = 16 << 20;
    config.lane_operations = config.window_weight = 100'000;
  });
  std::vector<operation> many;
  for (std::uint32_t i = 0; i < 20'000; ++i)
    many.push_back(operation_of(i, 20));
  for (std::uint32_t i = 0; i < 20; ++i)
    many.push_back(operation_of(100'000 + i, 250'000));
  node.submit(std::move(many));
  node.wait(10);
  std::size_t operations = 0;
  for (const auto& [tip, each] : node.disk) {
    operations += each->content.operations.size();
    BOOST_TEST(open_batch(each->body, each->signed_by).has_value());
  }
  BOOST_TEST(operations == 20'020u);
}

BOOST_AUTO_TEST_CASE(a_repeated_operation_is_known_until_the_first_one_is_final) {
  subject node(4);
  node.submit({operation_of(1)});
  node.wait(5);
  BOOST_TEST(node.verdicts(node.submit({operation_of(1)}))[0] == admission::known);
  auto cut = empty_cut(4);
  cut[0] = node.here->take_snapshot().own_tip;
  node.handle(cut_finalized{cut});
  node.submit({operation_of(1)});
  BOOST_TEST(node.verdicts(node.wait(5))[0] == admission::accepted);
}

BOOST_AUTO_TEST_CASE(an_author_cannot_use_one_id_for_two_pending_operations) {
  subject node(4);
  node.submit({operation_of(1)});
  node.wait(5);
  auto later = operation_of(1), other = operation_of(1), of_another = operation_of(1);
  later.valid_until_ms = 7;
  other.arguments = {{"text", "y"}};
  of_another.author = "operator";
  node.submit({later, other, of_another});
  const auto verdicts = node.verdicts(node.wait(5));
  BOOST_TEST(verdicts[0] == admission::known);
  BOOST_TEST(verdicts[1] == admission::conflict);
  BOOST_TEST(verdicts[2] == admission::accepted);
}

BOOST_AUTO_TEST_CASE(admission_is_bounded_until_batches_are_final) {
  subject node(4, 0, [](settings& config) { config.queue_operations = 5; });
  node.submit(
      {operation_of(1), operation_of(2), operation_of(3), operation_of(4), operation_of(1)});
  const auto verdicts = node.verdicts(node.wait(5)); // sealed, but not final
  BOOST_TEST(verdicts[2] == admission::accepted);
  BOOST_TEST(verdicts[3] == admission::overloaded);
  BOOST_TEST(verdicts[4] == admission::known);
  BOOST_TEST(node.verdicts(node.submit({operation_of(5)}))[0] == admission::overloaded);
  auto cut = empty_cut(4);
  cut[0] = node.here->take_snapshot().own_tip;
  node.handle(cut_finalized{cut});
  node.submit({operation_of(5)});
  BOOST_TEST(node.verdicts(node.wait(5))[0] == admission::accepted);
}

BOOST_AUTO_TEST_CASE(one_account_cannot_fill_the_queue) {
  subject node(4, 0, [](settings& config) { config.queue_operations = 6; });
  auto by_other = operation_of(5);
  by_other.author = "guard";
  node.submit({operation_of(1), operation_of(2), operation_of(3), operation_of(4), by_other});
  const auto verdicts = node.verdicts(node.wait(5));
  BOOST_TEST(verdicts[2] == admission::accepted);
  BOOST_TEST(verdicts[3] == admission::overloaded);
  BOOST_TEST(verdicts[4] == admission::accepted);
  // Final operations do not count any more.
  auto cut = empty_cut(4);
  cut[0] = node.here->take_snapshot().own_tip;
  node.handle(cut_finalized{cut});
  node.submit({operation_of(6), operation_of(7), operation_of(8)});
  BOOST_TEST(node.verdicts(node.wait(5))[2] == admission::accepted);
}

/// Otherwise a client that imports a large file delays everyone else's operations by seconds.
BOOST_AUTO_TEST_CASE(an_operation_overtakes_the_queue_of_another_account) {
  subject node(4, 0,
               [](settings& config) { config.batch_bytes = 1000, config.lane_operations = 4; });
  std::vector<operation> import;
  for (std::uint32_t i = 0; i < 20; ++i)
    import.push_back(operation_of(i, 400));
  node.submit(std::move(import));
  node.wait(5);
  BOOST_TEST(node.here->take_snapshot().own_tip.seq == 2u,
             "more would be in front of everyone");
  auto by_other = operation_of(100);
  by_other.author = "guard";
  BOOST_TEST(all<admitted>(node.submit({by_other})).empty());
  BOOST_TEST(all<admitted>(node.wait(5)).empty());
  auto cut = empty_cut(4);
  cut[0] = node.here->take_snapshot().own_tip;
  const auto effects = node.handle(cut_finalized{cut});
  const auto next = broadcasts<batch_message>(effects);
  BOOST_TEST_REQUIRE(!next.empty());
  BOOST_TEST(next[0].batch->content.operations.at(1).author == "guard");
  BOOST_TEST(node.verdicts(effects)[0] == admission::accepted);
}

BOOST_AUTO_TEST_CASE(admission_is_bounded_in_bytes_too) {
  subject node(4, 0, [](settings& config) { config.queue_bytes = 1700; });
  node.submit({operation_of(1, 600), operation_of(2, 600), operation_of(3, 100)});
  const auto verdicts = node.verdicts(node.wait(5));
  BOOST_TEST(verdicts[0] == admission::accepted);
  BOOST_TEST(verdicts[1] == admission::overloaded);
  BOOST_TEST(verdicts[2] == admission::accepted);
}

BOOST_AUTO_TEST_CASE(the_lane_window_holds_batches_back_until_earlier_ones_are_final) {
  subject node(4, 0, [](settings& config) { config.lane_window = 2; });
  for (std::uint32_t i = 1; i <= 4; ++i) {
    node.submit({operation_of(i)});
    node.wait(5);
  }
  BOOST_TEST(node.here->take_snapshot().own_tip.seq == 2u);
  BOOST_TEST(node.here->take_snapshot().queued_operations == 2u);
  auto cut = empty_cut(4);
  cut[0] = node.here->take_snapshot().own_tip;
  const auto effects = node.handle(cut_finalized{cut});
  BOOST_TEST_REQUIRE(broadcasts<batch_message>(effects).size() == 1u);
  BOOST_TEST(broadcasts<batch_message>(effects)[0].batch->content.operations.size() == 2u);
}

BOOST_AUTO_TEST_CASE(a_single_node_is_its_own_quorum_and_sends_nothing) {
  subject node(1);
  node.submit({operation_of(1)});
  const auto effects = node.wait(5);
  BOOST_TEST(all<broadcast>(effects).empty());
  const auto work = all<work_changed>(effects);
  BOOST_TEST_REQUIRE(work.size() == 1u);
  BOOST_TEST_REQUIRE(work[0].available.size() == 1u);
  const auto built = all<cut_built>(node.handle(cut_wanted{{}, empty_cut(1)}));
  BOOST_TEST_REQUIRE(built[0].cut.size() == 1u);
  node.handle(cut_finalized{built[0].cut});
  BOOST_TEST(silent(node.wait(60'000)));
}

BOOST_AUTO_TEST_CASE(a_restarted_node_never_reuses_a_number_of_its_lane) {
  mesh network(4);
  for (std::uint32_t i = 1; i <= 3; ++i) {
    network.submit(0, {operation_of(i)});
    network.wait(10);
  }
  const auto before = network.nodes[0].here->take_snapshot().own_tip;
  BOOST_TEST(before.seq == 3u);
  network.restart(0);
  network.submit(0, {operation_of(4)});
  network.wait(10);
  const auto after = network.nodes[0].here->take_snapshot().own_tip;
  BOOST_TEST(after.seq == 4u);
  BOOST_TEST((network.nodes[0].disk.at(after)->content.parent == before.batch));
  for (const auto& each : network.nodes)
    BOOST_TEST(each.here->take_snapshot().evidence == 0u);
  // The same if the final cut is ahead of the disk.
  auto cut = empty_cut(4);
  cut[0] = after;
  machine bare(settings_of(0, 4), recovered{cut, {}});
  BOOST_TEST(bare.take_snapshot().own_tip == after);
}

BOOST_AUTO_TEST_CASE(a_node_with_an_old_copy_of_its_disk_fetches_its_lane_from_peers_first) {
  const auto lane = lane_of(0, 3);
  subject node(4); // has none of these batches
  const auto asked = sent<fetch_batches>(node.hear(1, batch_message{lane[2]}));
  node.submit({operation_of(9)});
  node.wait(20);
  BOOST_TEST(node.here->take_snapshot().own_tip.seq == 0u);
  BOOST_TEST_REQUIRE(!asked.empty());
  BOOST_TEST(asked[0].second.tip == lane[1]->tip());
  const auto effects = node.hear(asked[0].first, fetched_batches{{lane[1], lane[0]}});
  const auto batches = broadcasts<batch_message>(effects);
  BOOST_TEST_REQUIRE(batches.size() == 1u);
  BOOST_TEST(batches[0].batch->content.seq == 4u);
  BOOST_TEST((batches[0].batch->content.parent == lane[2]->id));
}

/// A restarted node that does not trust its disk, with the peers `up` and one submitted
/// operation.
static subject restarted_node(const std::vector<node_index>& up,
                              const std::vector<batch_ptr>& stored,
                              const std::function<void(settings&)>& change = {}) {
  subject node(4, 0, change);
  recovered recovered{empty_cut(4), {}, lane_trust::unsure};
  for (const auto& each : stored)
    recovered.stored.push_back(each->header());
  node.here = std::make_unique<machine>(node.chosen, recovered);
  node.handle(started{});
  for (const auto each : up)
    node.handle(peer_up{each});
  node.submit({operation_of(9)});
  return node;
}

/// With its votes, the disk is most likely current. But a restored snapshot of the whole
/// machine looks the same.
BOOST_AUTO_TEST_CASE(after_a_start_a_quorum_confirms_the_tip_of_the_own_lane) {
  const auto lane = lane_of(0, 2);
  auto good = restarted_node({1, 2, 3}, {lane[0]});
  BOOST_TEST(broadcasts<batch_message>(good.wait(100)).empty());
  good.hear(1, have_message{{lane[0]->tip()}});
  good.hear(2, have_message{{lane[0]->tip()}});
  BOOST_TEST(broadcasts<batch_message>(good.wait(1)).size() == 1u);

  auto fresh = restarted_node({1, 2, 3}, {});
  fresh.hear(1, have_message{{lane_tip{0, 0, {}}}}); // the peer has no batch of this lane
  fresh.hear(2, have_message{{lane_tip{0, 0, {}}}});
  BOOST_TEST(broadcasts<batch_message>(fresh.wait(5)).size() == 1u);

  auto old = restarted_node({1, 2, 3}, {lane[0]});
  for (const node_index each : {1, 2})
    old.hear(each, have_message{{lane[1]->tip()}});
  BOOST_TEST(broadcasts<batch_message>(old.wait(60'000)).empty());
  old.hear(2, fetched_batches{{lane[1]}});
  const auto batches = broadcasts<batch_message>(old.wait(1));
  BOOST_TEST_REQUIRE(batches.size() == 1u);
  BOOST_TEST(batches[0].batch->content.seq == 3u);
}

BOOST_AUTO_TEST_CASE(after_a_start_neither_missing_peers_nor_one_false_claim_block_for_long) {
  const auto lane = lane_of(0, 2);
  auto alone = restarted_node({}, {lane[0]});
  auto misinformed = restarted_node({1, 2, 3}, {lane[0]});
  misinformed.hear(1, have_message{{lane[1]->tip()}});
  for (auto* each : {&alone, &misinformed}) {
    BOOST_TEST(broadcasts<batch_message>(each->wait(4 * each->chosen.announce_ms - 1)).empty());
    BOOST_TEST(broadcasts<batch_message>(each->wait(2)).size() == 1u);
  }
}

BOOST_AUTO_TEST_CASE(announcements_of_other_lanes_do_not_confirm_the_own_lane) {
  auto node = restarted_node({1, 2, 3}, {});
  for (const node_index each : {1, 2, 3})
    node.hear(each, have_message{{lane_of(each, 1)[0]->tip()}});
  BOOST_TEST(broadcasts<batch_message>(node.wait(4 * node.chosen.announce_ms - 1)).empty());
}

BOOST_AUTO_TEST_CASE(peers_that_announce_nothing_are_waited_for_a_limited_time) {
  auto node = restarted_node({1, 2, 3}, {});
  BOOST_TEST(broadcasts<batch_message>(node.wait(4 * node.chosen.announce_ms - 1)).empty());
  BOOST_TEST(broadcasts<batch_message>(node.wait(2)).size() == 1u);
}

BOOST_AUTO_TEST_CASE(a_node_far_behind_in_its_own_lane_waits_before_it_seals_a_batch) {
  const auto lane = lane_of(0, 30);
  auto node =
      restarted_node({1, 2, 3}, {}, [](settings& config) { config.peer_lane_window = 10; });
  for (const node_index each : {1, 2, 3})
    node.hear(each, have_message{{lane[29]->tip()}});
  BOOST_TEST(broadcasts<batch_message>(node.wait(60'000)).empty());
  auto cut = empty_cut(4);
  cut[0] = lane[29]->tip();
  node.handle(cut_finalized{cut});
  const auto batches = broadcasts<batch_message>(node.wait(1));
  BOOST_TEST_REQUIRE(batches.size() == 1u);
  BOOST_TEST(batches[0].batch->content.seq == 31u);
}

BOOST_AUTO_TEST_CASE(a_gap_in_the_own_lane_is_filled_before_a_batch_is_sealed) {
  const auto lane = lane_of(0, 3);
  subject node(4);
  recovered recovered{empty_cut(4), {}};
  for (const auto& each : {lane[0], lane[2]})
    recovered.stored.push_back(each->header());
  node.here = std::make_unique<machine>(node.chosen, recovered);
  node.submit({operation_of(9)});
  BOOST_TEST(broadcasts<batch_message>(node.wait(100)).empty());
  const auto asked = sent<fetch_batches>(node.handle(peer_up{2}));
  BOOST_TEST_REQUIRE(asked.size() == 1u);
  BOOST_TEST(asked[0].second.tip == lane[1]->tip());
  const auto effects = node.hear(2, fetched_batches{{lane[1]}});
  const auto batches = broadcasts<batch_message>(effects);
  BOOST_TEST_REQUIRE(batches.size() == 1u);
  BOOST_TEST(batches[0].batch->content.seq == 4u);
  BOOST_TEST((batches[0].batch->content.parent == lane[2]->id));
}

BOOST_AUTO_TEST_CASE(s25_void_batches_are_removed_and_own_operations_sealed_again) {
  const auto own = lane_of(0, 3);
  auto chosen = settings_of(0, 4);
  chosen.nodes.epoch = chosen.keys.domain.epoch = 2;
  recovered recovered{with_all_lanes({own[0]->tip()}, 4),
                      {own[2]->header(), own[1]->header(), batch_of(1, 1, {})->header()}};
  const auto replaced = replace_void_batches(
      recovered, chosen, [&](const lane_tip& x) { return own.at(x.seq - 1); });
  BOOST_TEST(replaced.removed.size() == 3u);
  BOOST_TEST_REQUIRE(replaced.resealed.size() == 2u);
  BOOST_TEST(replaced.resealed[0]->content.epoch == 2u);
  const auto seen = machine(chosen, recovered).take_snapshot();
  BOOST_TEST(seen.own_tip == replaced.resealed[1]->tip());
  BOOST_TEST(!seen.lanes[0].forked);
  BOOST_TEST(seen.lanes[1].stored.seq == 0u);
}

BOOST_AUTO_TEST_CASE(s16_6_without_its_votes_a_node_signs_no_batch) {
  subject node(4);
  node.handle(own_lane_doubted{});
  BOOST_TEST(sent<carry_request>(node.submit({operation_of(1)})).size() == 1u);
  const auto later = node.wait(2 * courier::patience_ms);
  BOOST_TEST(broadcasts<batch_message>(later).empty());
  BOOST_TEST(node.verdicts(later).at(0) == admission::overloaded);
}

BOOST_AUTO_TEST_CASE(s31_a_forwarded_batch_is_accepted_only_when_it_is_final_and_unchanged) {
  subject observer(4, 9);
  const auto finalize = [&](const std::pair<node_index, carry_request>& addressed_request) {
    const auto carried =
        seal(keys_of(addressed_request.first),
             batch{1, addressed_request.first, 1, {}, addressed_request.second.operations});
    BOOST_TEST(all<admitted>(observer.hear_batch(carried)).empty());
    return observer.handle(cut_finalized{{carried->tip()}});
  };
  auto first = sent<carry_request>(observer.submit({operation_of(1)})).at(0);
  BOOST_TEST(silent(observer.submit({operation_of(2)})), "one forwarded batch at a time");
  first.second.operations[0].action = "delete";
  BOOST_TEST(all<admitted>(finalize(first)).empty());
  const auto second = sent<carry_request>(observer.wait(courier::first_retry_ms)).at(0);
  BOOST_TEST(second.first != first.first);
  const auto done = finalize(second);
  BOOST_TEST(observer.verdicts(done).at(0) == admission::accepted);
  BOOST_TEST(sent<carry_request>(done).size() == 1u);
}

static std::vector<operation> operations_from(std::uint32_t first, std::uint32_t count) {
  std::vector<operation> out;
  for (auto i = first; i < first + count; ++i)
    out.push_back(operation_of(i));
  return out;
}

/// The numbers of operations in the own batches of node 0.
static std::vector<std::size_t> batch_sizes(const subject& voter) {
  std::vector<std::size_t> out;
  for (const auto& [tip, batch] : voter.disk)
    out.push_back(batch->content.operations.size());
  return out;
}

BOOST_AUTO_TEST_CASE(s31_a_forwarded_batch_that_is_cut_or_extended_is_sent_again) {
  for (const std::size_t count : {1, 3}) {
    subject observer(4, 9);
    auto [voter, forwarded] = sent<carry_request>(observer.submit(operations_from(1, 2))).at(0);
    forwarded.operations.resize(count, operation(forwarded.operations.back()));
    const auto carried = seal(keys_of(voter), batch{1, voter, 1, {}, forwarded.operations});
    observer.hear_batch(carried);
    BOOST_TEST(all<admitted>(observer.handle(cut_finalized{{carried->tip()}})).empty());
    const auto again = sent<carry_request>(observer.wait(courier::first_retry_ms)).at(0);
    BOOST_TEST(again.second.operations.size() == 2u);
  }
}

BOOST_AUTO_TEST_CASE(s31_a_full_forwarded_batch_has_one_signature_and_stays_in_one_batch) {
  subject observer(4, 9), voter(4, 0, [](settings&config) { config.batch_bytes = 1000; });
  const auto forwarded =
      sent<carry_request>(observer.submit(operations_from(0, 3000))).at(0).second;
  voter.hear(9, forwarded);
  BOOST_TEST_REQUIRE((batch_sizes(voter) == std::vector<std::size_t>{2048}));
  BOOST_TEST(voter.disk.begin()->second->header().signatures == 1u);
}

BOOST_AUTO_TEST_CASE(s30_6_a_request_is_refused_if_a_recovery_gives_up_its_first_part) {
  subject observer(4, 9);
  observer.submit(operations_from(0, 3000)); // more than one forwarded batch
  observer.chosen.follows_recovery = true;
  auto next = std::make_unique<machine>(observer.chosen, recovered{empty_cut(4), {}});
  next->take_over(std::move(*observer.here));
  observer.here = std::move(next);

  const auto effects = observer.handle(peer_up{0});

  BOOST_TEST(sent<carry_request>(effects).empty());
  BOOST_TEST(observer.verdicts(effects).at(0) == admission::overloaded);
}

BOOST_AUTO_TEST_CASE(s31_a_voter_carries_only_what_the_sender_vouches_for) {
  subject voter(4);
  voter.hear(9, carry_request{{operation_of(1)}}); // would be executed in the voter's name
  voter.hear(9, forwarded_batch_of(8, {operation_of(1)}));
  BOOST_TEST(broadcasts<batch_message>(voter.wait(100)).empty());
  voter.hear(8, forwarded_batch_of(8, {operation_of(1)}));
  BOOST_TEST(broadcasts<batch_message>(voter.wait(100)).size() == 1u);
}

BOOST_AUTO_TEST_CASE(s31_a_voter_refuses_all_of_a_malformed_or_oversized_forwarded_batch) {
  const auto is_refused = [](const std::function<void(std::vector<operation>&)>& change) {
    subject voter(4);
    auto forwarded = forwarded_batch_of(8, operations_from(0, 500));
    change(forwarded.operations);
    voter.hear(8, forwarded);
    voter.wait(100);
    return voter.disk.empty();
  };
  BOOST_TEST(!is_refused([](auto&) {}));
  BOOST_TEST(is_refused([](auto& carried_operations) { carried_operations.clear(); }));
  BOOST_TEST(is_refused(
      [](auto& carried_operations) { carried_operations[0].carried->origin.reset(); }));
  BOOST_TEST(
      is_refused([](auto& carried_operations) { carried_operations[9].carried.reset(); }));
  BOOST_TEST(
      is_refused([](auto& carried_operations) { carried_operations[9].carried->node = 7; }));
  BOOST_TEST(is_refused([](auto& carried_operations) {
    carried_operations[9].carried = carried_operations[0].carried;
  }));
  BOOST_TEST(
      is_refused([](auto& carried_operations) { carried_operations[9].erased.emplace(); }));
  BOOST_TEST(is_refused([](auto& carried_operations) {
    carried_operations[9].action.resize(limits::max_operation_bytes, 'x');
  }));
  BOOST_TEST(is_refused([](auto& carried_operations) {
    carried_operations.resize(2049, operation(carried_operations.back()));
  }));
  BOOST_TEST(is_refused([](auto& carried_operations) {
    for (auto& each : carried_operations)
      each.author_signature.emplace();
  }));
  BOOST_TEST(is_refused([](auto& carried_operations) {
    for (auto& each : carried_operations)
      each.action.resize(1100, 'x');
  }));
}

BOOST_AUTO_TEST_CASE(s31_one_observer_cannot_fill_the_queue_of_a_voter) {
  subject voter(4);
  for (std::uint32_t i = 0; i < 30; ++i)
    voter.hear(8, forwarded_batch_of(8, operations_from(10 * i, 10)));
  BOOST_TEST(voter.here->take_snapshot().queued_operations == 20u);
}

BOOST_AUTO_TEST_CASE(s31_a_lane_has_one_forwarded_batch_of_a_node_at_a_time) {
  subject voter(4);
  const auto first = forwarded_batch_of(8, operations_from(0, 3));
  for (const auto& each : {first, first, forwarded_batch_of(8, operations_from(3, 2))})
    voter.hear(8, each);
  voter.wait(100);
  BOOST_TEST_REQUIRE((batch_sizes(voter) == std::vector<std::size_t>{3}));
  voter.handle(cut_finalized{{voter.disk.begin()->first}});
  voter.wait(100);
  BOOST_TEST((batch_sizes(voter) == std::vector<std::size_t>{3, 2}));
}

BOOST_AUTO_TEST_CASE(s31_a_forwarded_batch_uses_one_turn_for_each_operation) {
  subject voter(4, 0, [](settings& config) { config.lane_window = 1; });
  voter.hear(8, forwarded_batch_of(8, operations_from(0, 300)));
  voter.hear(8, forwarded_batch_of(8, operations_from(300, 300)));
  voter.submit(operations_from(1000, 200));
  voter.handle(cut_finalized{{voter.disk.begin()->first}});
  voter.wait(100);
  BOOST_TEST_REQUIRE((batch_sizes(voter) == std::vector<std::size_t>{300, 500}));
  BOOST_TEST(voter.disk.rbegin()->second->content.operations[200].has_origin_signature());
}

BOOST_AUTO_TEST_CASE(s28_5_forwarded_batches_fit_into_the_frames_of_an_observer) {
  subject node(4);
  node.handle(own_lane_doubted{});
  std::vector<operation> all;
  for (std::size_t i = 1; i <= 256; ++i)
    put(all.emplace_back(operation_of(i)).arguments, "words", std::string(50'000, 'x'));
  const auto forwarded = sent<carry_request>(node.submit(all)).at(0).second;
  BOOST_TEST(make_frame(forwarded).size() <= observer_frame_bytes(carry_kind));
}

BOOST_AUTO_TEST_CASE(s25_2_batches_from_before_a_new_link_key_are_not_sealed_again) {
  const auto stolen = lane_of(0, 1).at(0);
  auto chosen = settings_of(0, 4);
  chosen.nodes.epoch = chosen.keys.domain.epoch = chosen.first_own_epoch = 2;
  recovered recovered{with_all_lanes({}, 4), {stolen->header()}};
  const auto replaced =
      replace_void_batches(recovered, chosen, [&](const lane_tip&) { return stolen; });
  BOOST_TEST(replaced.removed.size() == 1u);
  BOOST_TEST(replaced.resealed.empty());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace mempool_own_lane_tests
