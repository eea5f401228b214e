// Tests of checker and witness, with messages that our machines never send.
#define BOOST_TEST_MODULE simulation_judges
#include "tools/lab/simulator/checker/checker.hpp"
#include "tools/lab/simulator/quick_credentials.hpp"
#include "tools/lab/simulator/world/stage.hpp"

#include <boost/test/unit_test.hpp>

using namespace tallymesh;
using namespace tallymesh::simulation;

namespace {

const signing_domain domain{hash(digest_kind::genesis, as_bytes("judges")), 0};
const auto nodes = validator_set::make(domain.chain, 0, 4);

credentials keys_of(node_index node) { return quick_credentials(node, 4, domain); }

batch_ptr batch_of(node_index lane, std::uint64_t seq, const digest& parent, int salt = 0) {
  operation operation;
  operation.id.raw[0] = static_cast<std::uint8_t>(salt);
  operation.contract = "simulated";
  return seal(keys_of(lane), batch{0, lane, seq, parent, {operation}});
}

/// The first block after genesis.
block_ptr block_of(std::vector<lane_tip> cut) {
  const auto genesis = genesis_block(domain);
  block content;
  content.view = content.height = 1;
  content.parent = genesis->id;
  content.cut = std::move(cut);
  return seal(keys_of(nodes.leader(1)), content);
}

/// Checks node 0, which is honest.
struct judged {
  model_disk disk{domain, 4};
  checker it;

  explicit judged(bool check_order = true)
      : it(with_order(check_order), nodes, keys_of(0), 1'700'000'000'000, disk.ledger().back(),
           4) {
    it.set_honest(0);
    it.set_limits(4, 1'000);
  }
  judged(const judged&) = delete;
  static options with_order(bool checked) {
    options x;
    x.check_order = checked;
    return x;
  }

  judged& stores(const vote& own_vote) {
    disk.commit(std::vector<consensus::record>{own_vote});
    it.committed(0, {own_vote}, disk);
    return *this;
  }
  judged& stores(const batch_ptr& stored_batch) {
    disk.commit(std::vector{stored_batch});
    it.committed(0, {stored_batch});
    return *this;
  }
  judged& is_shown(wire_message shown_message) {
    it.received(make_packet(std::move(shown_message)));
    return *this;
  }
  judged& sends(wire_message sent_message) {
    it.sent(0, make_packet(std::move(sent_message)), disk);
    return *this;
  }
  /// Its mempool receives this at `ms` and does nothing.
  judged& keeps_to_itself(std::int64_t ms, node_index node, wire_message received_message) {
    it.set_time(ms);
    it.note_event(0, mempool::received{node, std::move(received_message), domain.epoch}, disk);
    it.resolved(0, std::vector<mempool::effect>{});
    return *this;
  }
  judged& votes_for(const block_ptr& proposed_block) {
    return sends(
        keys_of(0).make(item_kind::notarize, proposed_block->content.view, proposed_block->id));
  }
  /// The first violation.
  std::string broken() const { return it.failed() ? it.found().front().rule : ""; }
};

} // namespace

BOOST_AUTO_TEST_CASE(notarize_after_nullify_is_a_violation_but_not_nullify_after_notarize) {
  const auto some = hash(digest_kind::block, as_bytes("some"));
  const auto given_up = keys_of(0).make(item_kind::nullify, 3, {});
  const auto notarized = keys_of(0).make(item_kind::notarize, 3, some);
  BOOST_TEST(judged().stores(given_up).stores(notarized).broken() == "no double vote");
  BOOST_TEST(judged().stores(notarized).stores(given_up).stores(notarized).broken() == "");
}

BOOST_AUTO_TEST_CASE(a_missing_batch_does_not_hide_errors_in_other_lanes) {
  const auto absent = batch_of(1, 1, {});
  const auto strange = batch_of(2, 1, absent->id); // follows no batch of its lane
  const auto block = block_of({absent->tip(), strange->tip()});
  judged node(false);
  node.is_shown(proposal{block, {}}).stores(strange).votes_for(block);
  BOOST_TEST(node.broken() == "valid blocks only");
}

BOOST_AUTO_TEST_CASE(a_block_is_checked_again_when_missing_batches_arrive) {
  const auto strange = batch_of(2, 1, hash(digest_kind::batch, as_bytes("nothing")));
  const auto block = block_of({strange->tip()});
  judged node(false);
  node.is_shown(proposal{block, {}}).votes_for(block);
  BOOST_TEST(node.broken() == "");
  node.stores(strange).votes_for(block);
  BOOST_TEST(node.broken() == "valid blocks only");
}

BOOST_AUTO_TEST_CASE(a_link_with_eight_bad_signatures_in_100_ms_may_be_ignored) {
  const auto one = batch_of(1, 1, {}), other = batch_of(1, 1, {}, 1);
  auto bad = *other;
  bad.signed_by.raw[0] ^= 1;
  const auto forged = std::make_shared<const sealed_batch>(bad);
  auto both = evidence{one->as_item(), bad.as_item()};
  both.first.signed_by.raw[0] ^= 1;
  // Eight bad signatures, in different kinds of messages.
  const auto after_eight = [&](std::int64_t ms, node_index sender) {
    judged node;
    node.stores(one).keeps_to_itself(100, 2, batch_message{forged});
    node.keeps_to_itself(101, 2, fetched_batches{{forged, forged, forged, forged, forged}});
    node.keeps_to_itself(102, 2, fork_evidence{both});
    return node.keeps_to_itself(ms, sender, batch_message{other}).broken();
  };
  BOOST_TEST(after_eight(199, 2) == "");
  BOOST_TEST(after_eight(200, 2) == "what contradicts is reported"); // seven count
  BOOST_TEST(after_eight(103, 3) == "what contradicts is reported"); // another link
}

BOOST_AUTO_TEST_CASE(a_violation_that_a_script_reports_counts_after_a_recovery) {
  const auto script = std::make_shared<direction>();
  script->heal_us = 3'000'000;
  script->settle_within_us = 60'000'000;
  script->watch_silence = false;
  script->begin = [](stage& mesh) {
    mesh.at(1'000'000, [&mesh] { mesh.recover({0, 1, 2, 3}); });
    mesh.at(2'000'000, [&mesh] { mesh.report(1, "bounded_memory", "holds too much"); });
  };
  script->finish = [](stage&) {};
  options scripted;
  scripted.directed = script;
  const auto done = simulation::run(scripted);
  BOOST_TEST_REQUIRE(done.violations.size() == 1u);
  BOOST_TEST(done.violations.front().rule == "bounded_memory");
}

BOOST_AUTO_TEST_CASE(a_forged_certificate_is_a_violation_also_after_a_genuine_one) {
  const auto block = block_of({});
  certificate genuine{item_kind::finalize, 1, block->id, {}};
  for (node_index signer = 1; signer < 4; ++signer)
    genuine.votes.emplace_back(
        signer, keys_of(signer).make(item_kind::finalize, 1, block->id).signed_by);
  auto forged = genuine;
  forged.votes.back().second.raw[0] ^= 1;
  judged node;
  BOOST_TEST(node.sends(genuine).sends(genuine).broken() == "");
  BOOST_TEST(node.sends(forged).broken() == "certificates verify");
}
