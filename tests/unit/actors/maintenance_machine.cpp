// Operations that a node submits itself: each takes effect once, despite restarts and losses.
#include "actors/machines/maintenance/machine.hpp"

#include <boost/test/unit_test.hpp>

using namespace tallymesh;
using namespace tallymesh::maintenance;
using mempool::admission;

namespace {

const digest chain = hash(digest_kind::genesis, as_bytes("a mesh"));

pending_operation attestation_for(std::string purpose) {
  return {"erasure", "attest", {{"id", purpose}}, purpose};
}

/// A maintenance actor of node 2 and the chain it reads.
struct subject {
  settings chosen{.chain = chain, .self = 2, .account = "node"};
  std::optional<machine> here{chosen};
  std::map<operation_id, receipt> stored;
  std::int64_t now_ms = 1'000'000;

  std::vector<operation> run_task(const std::vector<pending_operation>& all) {
    auto taken = here->take(
        all,
        [this](const operation_id& id) -> std::optional<receipt> {
          const auto at = stored.find(id);
          if (at == stored.end()) return std::nullopt;
          return at->second;
        },
        now_ms);
    here->forget_stale(now_ms);
    return taken;
  }
  bool execute(const operation_id& id, outcome result, node_index lane = 2) {
    execution x;
    x.receipts = {{.id = id, .lane = lane, .author = {"node", lane}, .result = result}};
    if (lane == 2) stored[id] = x.receipts[0];
    return here->executed(x);
  }
  void restart() { here.emplace(chosen); }
};

} // namespace

BOOST_AUTO_TEST_SUITE(maintenance_machine)

BOOST_AUTO_TEST_CASE(an_operation_is_submitted_once_in_the_name_of_the_node) {
  subject node;
  const auto first = node.run_task({attestation_for("a"), attestation_for("b")});
  BOOST_TEST_REQUIRE(first.size() == 2u);
  BOOST_TEST(first[0].author == "node");
  BOOST_TEST(first[0].contract == "erasure");
  BOOST_TEST(first[0].action == "attest");
  BOOST_TEST(first[0].valid_until_ms == node.now_ms + node.chosen.valid_ms);
  BOOST_TEST((first[0].id != first[1].id));
  BOOST_TEST(node.run_task({attestation_for("a"), attestation_for("b")}).empty());
  BOOST_TEST(!node.execute(first[0].id, outcome::done));
  BOOST_TEST(node.run_task({attestation_for("a"), attestation_for("b")}).empty(),
             "nothing is submitted twice while the tables are not stored yet");
}

BOOST_AUTO_TEST_CASE(an_operation_in_a_missed_block_does_not_keep_its_place) {
  subject node;
  const auto sent = node.run_task({attestation_for("a"), attestation_for("b")});
  node.here->missed_blocks([&](const operation_id& id) {
    return id == sent.at(0).id ? std::optional(receipt{}) : std::nullopt;
  });
  BOOST_TEST(node.here->under_way() == 1u);
  BOOST_TEST(node.run_task({attestation_for("b")}).empty(), "the other one still waits");
}

BOOST_AUTO_TEST_CASE(after_a_restart_an_operation_is_sent_with_the_same_id) {
  subject node;
  const auto before = node.run_task({attestation_for("a")});
  node.restart();
  const auto after = node.run_task({attestation_for("a")});
  BOOST_TEST_REQUIRE(after.size() == 1u);
  BOOST_TEST((after[0].id == before[0].id));
  node.execute(after[0].id, outcome::done);
  node.restart();
  BOOST_TEST(node.run_task({attestation_for("a")}).empty());
}

BOOST_AUTO_TEST_CASE(a_lost_operation_is_sent_again) {
  subject node;
  const auto lost = node.run_task({attestation_for("a")});
  BOOST_TEST(*node.here->next_run_ms() == node.now_ms + node.chosen.patience_ms);
  node.now_ms += node.chosen.patience_ms;
  const auto again = node.run_task({attestation_for("a")});
  BOOST_TEST_REQUIRE(again.size() == 1u);
  BOOST_TEST((again[0].id == lost[0].id));
}

BOOST_AUTO_TEST_CASE(an_operation_refused_by_a_full_mempool_is_soon_sent_again) {
  subject node;
  const auto first = node.run_task({attestation_for("a")});
  node.here->answered({first[0].id}, {admission::overloaded}, node.now_ms);
  BOOST_TEST(*node.here->next_run_ms() == node.now_ms + node.chosen.retry_ms);
  node.now_ms += node.chosen.retry_ms;
  BOOST_TEST(node.run_task({attestation_for("a")}).size() == 1u);
}

BOOST_AUTO_TEST_CASE(an_expired_operation_gets_another_id_and_a_wrong_one_is_given_up) {
  subject node;
  const auto first = node.run_task({attestation_for("a")});
  BOOST_TEST(node.execute(first[0].id, outcome::expired), "the tasks are checked again");
  BOOST_TEST(node.run_task({attestation_for("a")}).empty(), "it waits before the next attempt");
  BOOST_TEST(*node.here->next_run_ms() == node.now_ms + node.chosen.retry_ms);
  node.now_ms += node.chosen.retry_ms;
  const auto second = node.run_task({attestation_for("a")});
  BOOST_TEST_REQUIRE(second.size() == 1u);
  BOOST_TEST((second[0].id != first[0].id));
  node.execute(second[0].id, outcome::forbidden);
  BOOST_TEST(node.run_task({attestation_for("a")}).empty());
  const auto given_up = node.here->take_given_up();
  BOOST_TEST_REQUIRE(given_up.size() == 1u);
  BOOST_TEST((given_up[0].second.result == outcome::forbidden));
  BOOST_TEST(node.run_task({attestation_for("a")}).empty());
  BOOST_TEST(node.here->take_given_up().empty(), "it is reported once");
}

BOOST_AUTO_TEST_CASE(full_blocks_delay_an_operation_longer_each_time_but_never_cancel_it) {
  subject node;
  std::set<operation_id> ids;
  std::vector<std::int64_t> delays_ms;
  for (int i = 0; i < 20; ++i) {
    auto sent = node.run_task({attestation_for("a")});
    const auto start_ms = node.now_ms;
    if (i > 0) {
      BOOST_TEST_REQUIRE(sent.empty());
      node.now_ms = *node.here->next_run_ms();
      delays_ms.push_back(node.now_ms - start_ms);
      sent = node.run_task({attestation_for("a")});
    }
    BOOST_TEST_REQUIRE(sent.size() == 1u);
    BOOST_TEST(ids.insert(sent[0].id).second);
    BOOST_TEST(node.execute(sent[0].id, outcome::block_full));
  }
  BOOST_TEST(delays_ms[0] == 2'000);
  BOOST_TEST(delays_ms[1] == 4'000);
  BOOST_TEST(delays_ms.back() == 300'000);
  BOOST_TEST(node.here->take_given_up().empty());
}

BOOST_AUTO_TEST_CASE(after_a_restart_the_number_of_attempts_is_kept) {
  subject node;
  for (int i = 0; i < 3; ++i) {
    auto sent = node.run_task({attestation_for("a")});
    if (sent.empty()) {
      node.now_ms = *node.here->next_run_ms();
      sent = node.run_task({attestation_for("a")});
    }
    node.execute(sent[0].id, outcome::block_full);
  }
  node.restart();
  BOOST_TEST(node.run_task({attestation_for("a")}).empty());
  node.now_ms = *node.here->next_run_ms();
  const auto sent = node.run_task({attestation_for("a")});
  BOOST_TEST_REQUIRE(sent.size() == 1u);
  BOOST_TEST((sent[0].id == id_of(chain, 2, attestation_for("a"), 3)));
}

BOOST_AUTO_TEST_CASE(receipts_of_other_lanes_are_ignored) {
  subject node;
  const auto first = node.run_task({attestation_for("a")});
  node.execute(first[0].id, outcome::done, 1);
  BOOST_TEST(node.here->under_way() == 1u);
  BOOST_TEST((id_of(chain, 1, attestation_for("a"), 0) != first[0].id));
}

BOOST_AUTO_TEST_CASE(an_operation_that_is_no_longer_due_is_forgotten) {
  subject node;
  node.run_task({attestation_for("a")});
  node.now_ms += node.chosen.patience_ms;
  BOOST_TEST(node.run_task({}).empty());
  BOOST_TEST(node.here->under_way() == 0u);
  BOOST_TEST(!node.here->next_run_ms().has_value());
}

BOOST_AUTO_TEST_CASE(the_number_of_pending_operations_is_limited) {
  subject node;
  node.chosen.at_once = 2;
  node.restart();
  const std::vector<pending_operation> all{attestation_for("a"), attestation_for("b"),
                                           attestation_for("c")};
  const auto first = node.run_task(all);
  BOOST_TEST_REQUIRE(first.size() == 2u);
  BOOST_TEST(node.run_task(all).empty());
  node.execute(first[0].id, outcome::done);
  const auto next = node.run_task(all);
  BOOST_TEST_REQUIRE(next.size() == 1u);
  BOOST_TEST((next[0].id == id_of(chain, 2, attestation_for("c"), 0)));
}

BOOST_AUTO_TEST_CASE(an_operation_waits_for_its_time_and_is_repeated_if_it_came_too_soon) {
  subject node;
  auto later = attestation_for("a");
  later.not_before_ms = node.now_ms + 3'600'000;
  BOOST_TEST(node.run_task({later}).empty());
  node.now_ms = node.here->next_run_ms().value();
  BOOST_TEST(node.now_ms == later.not_before_ms);
  node.execute(node.run_task({later}).at(0).id, outcome::wrong_state);
  BOOST_TEST(node.run_task({later}).empty());
  node.now_ms = node.here->next_run_ms().value();
  BOOST_TEST(node.run_task({later}).size() == 1u);
  BOOST_TEST(node.here->take_given_up().empty());
}

BOOST_AUTO_TEST_SUITE_END()
