// Fetching executions from peers: which digest is accepted, and which peer sends the bytes.
#include "actors/machines/contract_executor/fetch_window.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "messages/results/action_result.hpp"

#include <algorithm>
#include <boost/test/unit_test.hpp>
#include <random>

namespace execution_fetch_tests {

using namespace tallymesh;
using namespace tallymesh::contract_executor;
using contracts::make_row;

namespace {

constexpr block_height height = 7;

execution make_execution(const std::string& row, std::size_t bytes_of_row = 10) {
  execution x;
  x.height = height;
  change change;
  change.table = "shop.orders";
  change.key = {1};
  change.after = bytes(bytes_of_row, static_cast<std::uint8_t>(row.front()));
  x.changes.push_back(std::move(change));
  return x;
}

execution with_rows_erased(execution block_execution) {
  for (auto& each : block_execution.changes)
    erase_rows(each);
  return block_execution;
}

/// The answers of a peer. `claim` replaces the number of erased parts that it reports.
struct peer {
  execution has;
  std::optional<std::uint32_t> claim;

  fetched_execution answer(const fetch_execution& to) const {
    return answer_of(to, execution_digest(has), claim.value_or(erased_parts(has)), encode(has));
  }
};

/// A fetch on a mesh of four, and the peers it asks.
struct fetch_fixture {
  execution_fetch fetch{2};
  std::map<node_index, peer> peers;
  std::vector<node_index> asked_for_bytes;

  /// Answers requests until there are no more.
  void answer_all(std::vector<question> open) {
    while (!open.empty()) {
      const auto next = open.front();
      open.erase(open.begin());
      for (const auto& [node, each] : peers)
        if (!next.to || *next.to == node) {
          if (next.to) asked_for_bytes.push_back(node);
          const auto more = fetch.take(node, each.answer(next.request));
          open.insert(open.end(), more.begin(), more.end());
        }
    }
  }

  /// Retries without any answer until `node` is asked for bytes.
  std::vector<question> retry_until_asked(node_index node) {
    for (int i = 0; i < 20; ++i)
      if (auto asked = fetch.retry(); !asked.empty() && asked[0].to == node) return asked;
    BOOST_ERROR("the node is never asked for bytes");
    return {};
  }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(fetching_executions, fetch_fixture)

BOOST_AUTO_TEST_CASE(an_execution_is_accepted_when_f_plus_1_nodes_report_its_digest) {
  peers = {{1, {make_execution("a"), {}}}};
  answer_all(fetch.begin(height));
  BOOST_TEST(!fetch.found().has_value());
  BOOST_TEST(fetch.under_way());
  peers[2] = {make_execution("b"), {}};
  answer_all(fetch.retry());
  BOOST_TEST(!fetch.found().has_value(), "the two nodes report different digests");
  BOOST_TEST(asked_for_bytes.empty());
  peers[3] = {make_execution("b"), {}};
  answer_all(fetch.retry());
  const auto found = fetch.found();
  BOOST_TEST_REQUIRE(found.has_value());
  BOOST_TEST((execution_digest(*found) == execution_digest(make_execution("b"))));
  BOOST_TEST(!fetch.under_way());
}

BOOST_AUTO_TEST_CASE(large_executions_come_in_parts) {
  const auto large = make_execution("a", 3 * limits::max_execution_part_bytes + 17);
  peers = {{1, {large, {}}}, {2, {large, {}}}};
  answer_all(fetch.begin(height));
  BOOST_TEST_REQUIRE(fetch.found().has_value());
  BOOST_TEST(asked_for_bytes.size() == 4u);
}

BOOST_AUTO_TEST_CASE(the_peer_with_the_fewest_erased_rows_sends_the_bytes) {
  peers = {{1, {with_rows_erased(make_execution("a")), {}}}, {2, {make_execution("a"), {}}}};
  fetch.begin(height);
  answer_all(fetch.retry());
  const auto found = fetch.found();
  BOOST_TEST_REQUIRE(found.has_value());
  BOOST_TEST(found->changes[0].after.has_value());
  BOOST_TEST(asked_for_bytes == std::vector<node_index>{2}, boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(a_peer_that_erased_more_than_it_claims_is_not_asked_again) {
  peers = {{1, {with_rows_erased(make_execution("a")), 0}}, {2, {make_execution("a"), {}}}};
  answer_all(fetch.begin(height));
  const auto found = fetch.found();
  BOOST_TEST_REQUIRE(found.has_value());
  BOOST_TEST(found->changes[0].after.has_value());
  BOOST_TEST(asked_for_bytes == (std::vector<node_index>{1, 2}),
             boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(rows_that_all_peers_erased_keep_only_their_digests) {
  peers = {{1, {with_rows_erased(make_execution("a")), {}}},
           {2, {with_rows_erased(make_execution("a")), {}}}};
  answer_all(fetch.begin(height));
  const auto found = fetch.found();
  BOOST_TEST_REQUIRE(found.has_value());
  BOOST_TEST(!found->changes[0].after.has_value());
  BOOST_TEST((execution_digest(*found) == execution_digest(make_execution("a"))));
}

BOOST_AUTO_TEST_CASE(a_source_that_stops_answering_is_replaced) {
  peers = {{1, {make_execution("a"), {}}}, {2, {make_execution("a"), {}}}};
  const auto ask = fetch.begin(height).front().request;
  auto first = fetch.take(1, peers[1].answer(ask));
  BOOST_TEST(first.empty());
  first = fetch.take(2, peers[2].answer(ask));
  BOOST_TEST_REQUIRE(first.size() == 1u);
  BOOST_TEST(*first[0].to == 1);
  peers.erase(1);
  answer_all(retry_until_asked(2));
  BOOST_TEST(fetch.found().has_value());
}

// A slow peer may be the only one that still has all rows.
BOOST_AUTO_TEST_CASE(a_slow_source_is_asked_again_before_it_is_replaced) {
  peers = {{1, {make_execution("a"), {}}}, {2, {with_rows_erased(make_execution("a")), {}}}};
  const auto ask = fetch.begin(height).front().request;
  fetch.take(1, peers[1].answer(ask));
  fetch.take(2, peers[2].answer(ask));
  for (int i = 0; i < 2; ++i) {
    const auto again = fetch.retry();
    BOOST_TEST_REQUIRE(again.size() == 1u);
    BOOST_TEST(*again[0].to == 1);
  }
}

// The number of missing rows does not show which ones are missing. Here honest nodes have
// erased row 0, and the faulty node sends row 0 and hides row 1.
BOOST_AUTO_TEST_CASE(rows_that_no_honest_node_erased_are_recovered) {
  auto whole = make_execution("a"), honest = whole, faulty = whole;
  for (auto* each : {&whole, &honest, &faulty})
    each->changes.push_back(each->changes.front());
  erase_rows(honest.changes[0]);
  erase_rows(faulty.changes[1]);
  for (const node_index faulty_node : {node_index{0}, node_index{1}, node_index{2}}) {
    for (const node_index each : {node_index{0}, node_index{1}, node_index{2}})
      peers[each] = {each == faulty_node ? faulty : honest, {}};
    answer_all(fetch.begin(height));
    const auto found = fetch.found();
    BOOST_TEST_REQUIRE(found.has_value());
    BOOST_TEST(found->changes[1].after.has_value(), "node " << faulty_node << " hid the row");
  }
}

// Honest nodes execute the same blocks, so all of them may be slow at the same time.
BOOST_AUTO_TEST_CASE(missing_rows_are_not_accepted_because_the_complete_peers_are_slow) {
  for (block_height at = height; at < height + 2; ++at) {
    auto has = make_execution("a");
    has.height = at;
    peers = {{1, {has, {}}}, {2, {has, {}}}, {3, {with_rows_erased(has), {}}}};
    auto open = fetch.begin(at);
    for (int i = 0; i < 30; ++i) {
      std::vector<question> next;
      for (const auto& each : open)
        for (const auto& [node, giver] : peers)
          if (each.request.offset == digest_only || (each.to == node && node == 3))
            for (const auto& more : fetch.take(node, giver.answer(each.request)))
              next.push_back(more);
      open = next.empty() ? fetch.retry() : next;
    }
    BOOST_TEST(!fetch.found().has_value());
    answer_all(retry_until_asked(1));
    const auto found = fetch.found();
    BOOST_TEST_REQUIRE(found.has_value());
    BOOST_TEST(found->changes[0].after.has_value());
  }
}

// Each peer has erased rows and events that the other one still has.
BOOST_AUTO_TEST_CASE(rows_and_events_are_merged_from_several_peers) {
  auto whole = make_execution("a");
  whole.changes[0].before = bytes{1, 2};
  whole.changes.push_back(whole.changes.front());
  receipt sold;
  sold.events.push_back({"sold", {}});
  whole.receipts = {sold, sold};
  auto one = whole, other = whole;
  erase_rows(one.changes[0]);
  erase_events(one.receipts[0]);
  erase_rows(other.changes[1]);
  erase_events(other.receipts[1]);
  peers = {{1, {one, {}}}, {2, {other, {}}}};
  answer_all(fetch.begin(height));
  const auto found = fetch.found();
  BOOST_TEST_REQUIRE(found.has_value());
  BOOST_TEST((encode(*found) == encode(whole)));
}

// Without its sources, no erasure would find the result on this node.
BOOST_AUTO_TEST_CASE(a_result_is_taken_only_with_its_sources) {
  auto whole = make_execution("a");
  add_result(whole.receipts.emplace_back(), "secret", {result_source("a.t", {})}, whole.salt);
  auto stripped = whole, concealed = whole;
  conceal_sources(stripped.receipts.back().events);
  conceal_result(concealed.receipts.back().events);
  for (const auto& honest : {whole, concealed}) {
    peers = {{1, {stripped, {}}}, {2, {honest, {}}}};
    answer_all(fetch.begin(height));
    const auto found = fetch.found();
    BOOST_TEST_REQUIRE(found.has_value());
    BOOST_TEST((encode(*found) == encode(honest)));
  }
}

// Two of seven nodes send random answers. Honest nodes erase at different times and answer half
// of the requests.
BOOST_AUTO_TEST_CASE(random_answers_of_f_nodes_neither_hide_rows_nor_stop_the_fetch) {
  std::mt19937 dice(7);
  const auto one_in = [&](unsigned odds) { return dice() % odds == 0; };
  execution_fetch seven{3};
  for (block_height at = 1; at <= 300; ++at) {
    auto whole = make_execution("a");
    whole.height = at;
    whole.changes.resize(6, whole.changes[0]);
    const auto with_some_erased = [&](std::size_t max_count) {
      auto x = whole;
      for (std::size_t i = 0; i < max_count; ++i)
        if (one_in(2)) erase_rows(x.changes[i]);
      return x;
    };
    std::map<node_index, execution> has;
    for (node_index each = 0; each < 6; ++each)
      has[each] = with_some_erased(each < 2 ? 6 : 3); // honest nodes: three at most
    const auto answer = [&](node_index sender, const fetch_execution& to) {
      auto reply = peer{has[sender], {}}.answer(to);
      if (sender >= 2) return reply;
      if (one_in(4)) reply.execution = execution_digest(make_execution("b"));
      if (one_in(4)) reply.erased = dice() % 7;
      if (one_in(4)) reply.total_bytes += dice() % 9;
      if (one_in(4) && !reply.part.empty()) reply.part[dice() % reply.part.size()] ^= 1;
      if (one_in(9)) reply.part.clear();
      if (one_in(9)) has[sender] = with_some_erased(6);
      return reply;
    };
    auto open = seven.begin(at);
    std::optional<execution> found;
    for (int round = 0; round < 500 && !found; ++round) {
      std::vector<question> next;
      for (const auto& each : open)
        for (node_index peer = 0; peer < 6; ++peer)
          if ((!each.to || *each.to == peer) && one_in(2))
            for (const auto& more : seven.take(peer, answer(peer, each.request)))
              next.push_back(more);
      found = seven.found();
      open = next.empty() ? seven.retry() : next;
    }
    BOOST_TEST_REQUIRE(found.has_value(), "height " << at);
    BOOST_TEST((execution_digest(*found) == execution_digest(whole)));
    for (std::size_t i = 3; i < 6; ++i)
      BOOST_TEST(found->changes[i].after.has_value(), "height " << at << ", row " << i);
  }
}

// Node 0 reports that it erased nothing, while the others did, and then does not answer.
BOOST_AUTO_TEST_CASE(a_peer_that_claims_more_rows_and_does_not_answer_delays_one_height_only) {
  for (block_height at = height; at < height + 50; ++at) {
    auto has = make_execution("a");
    has.height = at;
    peers = {
        {0, {has, {}}}, {1, {with_rows_erased(has), {}}}, {2, {with_rows_erased(has), {}}}};
    const auto digests = fetch.begin(at).front().request;
    std::vector<question> open;
    for (const auto& [node, each] : peers)
      for (const auto& next : fetch.take(node, each.answer(digests)))
        open.push_back(next);
    peers.erase(0);
    answer_all(at == height ? retry_until_asked(1) : open);
    BOOST_TEST_REQUIRE(fetch.found().has_value());
  }
}

BOOST_AUTO_TEST_CASE(a_peer_that_sends_single_bytes_is_replaced_at_once) {
  const auto large = make_execution("a", 3 * limits::max_execution_part_bytes);
  peers = {{1, {large, {}}}, {2, {large, {}}}};
  auto drop = peers[1].answer({height, 0});
  drop.part.resize(1);
  const auto ask = fetch.begin(height).front().request;
  fetch.take(1, peers[1].answer(ask));
  fetch.take(2, peers[2].answer(ask));
  const auto next = fetch.take(1, drop);
  BOOST_TEST_REQUIRE(next.size() == 1u);
  BOOST_TEST(*next[0].to == 2);
  peers.erase(1);
  answer_all(next);
  BOOST_TEST(fetch.found().has_value());
}

// A node that catches up fetches thousands of heights.
BOOST_AUTO_TEST_CASE(a_peer_that_sends_wrong_bytes_is_asked_at_one_height_only) {
  for (block_height at = height; at < height + 50; ++at) {
    auto honest = make_execution("a");
    honest.height = at;
    peers = {{1, {honest, {}}}, {2, {honest, {}}}};
    for (auto open = fetch.begin(at); !open.empty();) {
      const auto next = open.front();
      open.erase(open.begin());
      for (const node_index node : {node_index{0}, node_index{1}, node_index{2}}) {
        if (next.to && *next.to != node) continue;
        if (next.to) asked_for_bytes.push_back(node);
        // Node 0 reports the right digest and no erased parts, but sends wrong bytes.
        auto given = peers[node == 0 ? 1 : node].answer(next.request);
        if (node == 0 && !given.part.empty()) given.part.back() ^= 1;
        const auto more = fetch.take(node, given);
        open.insert(open.end(), more.begin(), more.end());
      }
    }
    BOOST_TEST_REQUIRE(fetch.found().has_value());
  }
  BOOST_TEST(std::count(asked_for_bytes.begin(), asked_for_bytes.end(), 0) == 1);
}

BOOST_AUTO_TEST_CASE(a_peer_that_does_not_answer_delays_one_height_only) {
  for (block_height at = height; at < height + 50; ++at) {
    auto has = make_execution("a");
    has.height = at;
    peers = {{0, {has, {}}}, {1, {has, {}}}};
    const auto ask = fetch.begin(at).front().request;
    auto open = fetch.take(0, peers[0].answer(ask));
    const auto more = fetch.take(1, peers[1].answer(ask));
    open.insert(open.end(), more.begin(), more.end());
    BOOST_TEST_REQUIRE(open.size() == 1u);
    peers.erase(0);
    answer_all(*open[0].to == 0 ? retry_until_asked(1) : open);
    BOOST_TEST_REQUIRE(fetch.found().has_value());
    if (at > height) BOOST_TEST(*open[0].to == 1);
  }
}

BOOST_AUTO_TEST_CASE(peers_that_sent_wrong_bytes_are_asked_again_if_no_others_are_left) {
  peers = {{1, {make_execution("a"), {}}}, {2, {make_execution("a"), {}}}};
  const auto ask = fetch.begin(height).front().request;
  for (const auto& [node, each] : peers)
    fetch.take(node, each.answer(ask));
  for (const auto& [node, each] : peers) {
    auto wrong = each.answer({height, 0});
    wrong.part.back() ^= 1;
    fetch.take(node, wrong);
  }
  answer_all(fetch.retry());
  BOOST_TEST(fetch.found().has_value());
}

BOOST_AUTO_TEST_CASE(answers_to_other_requests_are_ignored) {
  peers = {{1, {make_execution("a"), {}}}, {2, {make_execution("a"), {}}}};
  BOOST_TEST(fetch.take(1, peers[1].answer({height, 0})).empty());
  fetch.begin(height);
  auto other = peers[1].answer({height, digest_only});
  other.height = height + 1;
  BOOST_TEST(fetch.take(1, other).empty());
  BOOST_TEST(fetch.take(2, answer_of({height, 0}, {}, 0, {})).empty());
  BOOST_TEST(!fetch.found().has_value());
}

// --- checks of a fetched execution

BOOST_AUTO_TEST_CASE(a_fetched_execution_must_follow_the_local_block_and_execution) {
  auto x = make_execution("a");
  x.block = hash(digest_kind::block, as_bytes("this one"));
  x.previous = execution_digest(make_execution("before"));
  BOOST_TEST(may_follow(x, x.block, x.previous).has_value());
  for (const auto& wrong :
       {may_follow(x, x.previous, x.previous), may_follow(x, x.block, x.block)}) {
    BOOST_TEST_REQUIRE(!wrong.has_value());
    BOOST_TEST((wrong.error().code == errc::conflict));
  }
}

BOOST_AUTO_TEST_CASE(a_fetched_execution_must_keep_the_sum_of_balances) {
  const auto balance = [](const std::string& node, std::int64_t units) {
    change x;
    x.table = "settlement.accounts";
    x.key = bytes(node.begin(), node.end());
    x.after = encode(
        make_row({{"currency", "CNY"}, {"party", node}, {"balance", decimal{units, 2}}}));
    return x;
  };
  execution execution;
  execution.height = height;
  execution.changes = {balance("hq", 5), balance("coop", -5)};
  BOOST_TEST(may_follow(execution, {}, {}).has_value());
  execution.changes[1] = balance("coop", -4);
  const auto wrong = may_follow(execution, {}, {});
  BOOST_TEST_REQUIRE(!wrong.has_value());
  BOOST_TEST((wrong.error().code == errc::conflict));
  BOOST_TEST(wrong.error().context.find("CNY") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(results_are_fetched_in_advance_also_with_a_lying_peer) {
  constexpr block_height last = 200;
  for (unsigned seed = 0; seed < 4; ++seed) {
    std::mt19937 random(seed);
    const auto result_at = [](block_height at, const char* row) {
      auto made = make_execution(row, at == 100 ? 300'000 : 10);
      made.height = at;
      return made;
    };
    fetch_window window(2);
    auto questions = window.begin(1, last);
    int round_trips = 0;
    for (block_height next = 1; next <= last; ++round_trips) {
      BOOST_TEST_REQUIRE(round_trips < (seed == 0 ? 25 : 200));
      std::map<node_index, serving_queue> queues;
      for (const auto& each : questions.empty() ? window.retry() : std::exchange(questions, {}))
        for (node_index node = 1; node <= 3; ++node)
          if (each.to.value_or(node) == node) queues[node].ask(0, each.request);
      for (auto& [node, queue] : queues)
        while (const auto asked = queue.next(0)) {
          const auto lie = node == 1 && seed > 0 ? random() % 5 : 0;
          const auto told = result_at(asked->second.height, lie == 1 ? "b" : "a");
          auto reply = peer{lie == 2 ? with_rows_erased(told) : told, {}}.answer(asked->second);
          if (lie == 3) reply.total_bytes = 1 << 30;
          if (lie != 4)
            std::ranges::copy(window.take(node, reply), std::back_inserter(questions));
        }
      while (const auto found = window.found()) {
        BOOST_TEST_REQUIRE((encode(*found) == encode(result_at(next, "a"))));
        if (++next <= last)
          std::ranges::copy(window.begin(next, last), std::back_inserter(questions));
      }
    }
  }
}

// --- requests of peers

BOOST_AUTO_TEST_CASE(peers_are_answered_in_turn_however_many_requests_they_send) {
  serving_queue queue;
  for (std::uint64_t i = 0; i < 1000; ++i)
    queue.ask(1, {height, i});
  queue.ask(2, {height, 7});
  const auto first = queue.next(0), second = queue.next(0);
  BOOST_TEST_REQUIRE(first.has_value());
  BOOST_TEST_REQUIRE(second.has_value());
  BOOST_TEST(first->first == 1);
  BOOST_TEST(first->second.offset == 999u, "its last request");
  BOOST_TEST(second->first == 2);
  BOOST_TEST(!queue.next(0).has_value());
  BOOST_TEST(!queue.wait_us(0).has_value());
}

BOOST_AUTO_TEST_CASE(all_answers_together_take_at_most_a_fifth_of_the_thread) {
  constexpr std::int64_t an_answer_us = 40'000, minute_us = 60'000'000;
  serving_queue queue;
  std::int64_t used_us = 0;
  std::map<node_index, int> answered;
  for (std::int64_t now_us = 0; now_us < minute_us; now_us += 1000) {
    for (const node_index each : {node_index{1}, node_index{2}, node_index{5}})
      queue.ask(each, {height, 0});
    while (const auto turn = queue.next(now_us)) {
      ++answered[turn->first];
      queue.spent(an_answer_us, now_us);
      used_us += an_answer_us;
    }
  }
  BOOST_TEST(used_us <= minute_us / 5 + 2 * serving_queue::max_us);
  BOOST_TEST(used_us >= minute_us / 5 - an_answer_us);
  BOOST_TEST(std::abs(answered[1] - answered[2]) <= 1);
  BOOST_TEST(std::abs(answered[2] - answered[5]) <= 1);
}

BOOST_AUTO_TEST_CASE(the_next_answer_waits_after_an_expensive_one) {
  serving_queue queue;
  queue.ask(1, {height, 0});
  BOOST_TEST(queue.next(0).has_value());
  queue.spent(60'000'000, 0);
  queue.ask(1, {height, 0});
  BOOST_TEST(!queue.next(0).has_value());
  const auto wait_us = queue.wait_us(0);
  BOOST_TEST_REQUIRE(wait_us.has_value());
  BOOST_TEST(*wait_us <= 3'000'000);
  BOOST_TEST(queue.next(*wait_us).has_value());
}

BOOST_AUTO_TEST_CASE(a_disconnected_peer_is_not_answered) {
  serving_queue queue;
  queue.ask(3, {height, 0});
  queue.forget(3);
  BOOST_TEST(!queue.next(0).has_value());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace execution_fetch_tests
