// The rules of actors/consensus/PROTOCOL.md, tested on one machine in a mesh of four. The test
// plays the other nodes.
#include "actors/machines/consensus/machine.hpp"
#include "messages/introspection/reports.hpp"
#include "messages/results/receipt.hpp"

#include <boost/test/unit_test.hpp>
#include <set>

namespace consensus_rules_tests {

using namespace tallymesh;
using namespace tallymesh::consensus;

namespace {

constexpr std::int64_t delta_ms = 500, wall_ms = 1'700'000'000'000;

const signing_domain domain{hash(digest_kind::genesis, as_bytes("a test mesh")), 1};
const validator_set nodes = validator_set::make(domain.chain, domain.epoch, 4);

/// Fake signatures: a hash of signer and message. They are fast, and never valid for another
/// node.
credentials keyed(node_index self) {
  const auto mark = [](node_index signer, bytes_view message) {
    const auto hashed =
        hash(digest_kind::record, {bytes{static_cast<std::uint8_t>(signer)}, message});
    signature out;
    std::copy(hashed.raw.begin(), hashed.raw.end(), out.raw.begin());
    return out;
  };
  return {self, domain, [=](bytes_view message) { return mark(self, message); },
          [=](node_index signer, bytes_view message, const signature& claimed_signature) {
            return mark(signer, message) == claimed_signature;
          }};
}

vote vote_of(node_index signer, item_kind kind, view_number view, const digest& block = {}) {
  return keyed(signer).make(kind, view, block);
}

/// The last subject. certified() leaves out its vote, because an unknown vote of its own would
/// stop it from voting (S16.4).
node_index under_test = 3;

/// A certificate with the votes of all nodes except `without`.
certificate certified(item_kind kind, view_number view, const digest& block = {},
                      std::optional<node_index> without = {}) {
  certificate x{kind, view, block, {}};
  for (node_index i = 0; i < 4; ++i)
    if (i != without.value_or(under_test))
      x.votes.emplace_back(i, vote_of(i, kind, view, block).signed_by);
  return x;
}

lane_tip tip_of(node_index lane, std::uint64_t seq) {
  return {lane, seq,
          hash(digest_kind::batch,
               bytes{static_cast<std::uint8_t>(lane), static_cast<std::uint8_t>(seq)})};
}

block_ptr block_after(const block_ptr& parent, view_number view, std::vector<lane_tip> cut,
                      int salt = 0) {
  block x;
  x.epoch = 1;
  x.view = view;
  x.height = parent->content.height + 1;
  x.parent_view = parent->content.view;
  x.parent = parent->id;
  x.cut = std::move(cut);
  x.executed = {0, genesis_execution(domain.chain)};
  x.time_ms = wall_ms + salt;
  return seal(keyed(nodes.leader(view)), x);
}

struct subject {
  node_index self;
  instant now{1'000'000, wall_ms};
  std::vector<record> disk;
  std::vector<effect> last; ///< effects of the last event
  std::size_t verified = 0; ///< signatures
  std::optional<digest> sealed;
  std::optional<recovery_plan> recovery;
  std::optional<machine> it;
  const block_ptr genesis = genesis_block(domain);

  explicit subject(node_index index) : self(index) {
    under_test = index;
    boot();
  }

  ledger_tip tip() const {
    ledger_tip x{genesis, std::vector<lane_tip>(4), genesis_execution(domain.chain),
                 std::nullopt};
    for (node_index i = 0; i < 4; ++i)
      x.full_cut[i].lane = i;
    return x;
  }
  void boot(bool observe_only = false) {
    settings chosen;
    chosen.nodes = nodes;
    chosen.recovery = recovery;
    chosen.keys = keyed(self);
    chosen.keys.verify = [this,
                          verify = chosen.keys.verify](node_index signer, bytes_view message,
                                                       const signature& claimed_signature) {
      ++verified;
      return verify(signer, message, claimed_signature);
    };
    // The vote log returns the records of a view in this order: votes, proposal, block,
    // certificate.
    std::stable_sort(disk.begin(), disk.end(),
                     [](const auto& a, const auto& b) { return a.index() < b.index(); });
    it.emplace(chosen, recovered{tip(), disk, observe_only, sealed});
    tell(started{});
    constexpr view_number far = 1'000'000; // so that no peer needs anything
    for (node_index i = 0; i < 4; ++i)
      if (i != self)
        tell(peer_up{i}).hear(i, status{far, it->take_snapshot().finalized_view, 0, false});
  }
  template <class What>
  subject& tell(What event) {
    last = it->handle({now, std::move(event)});
    for (const auto& each : last)
      if (const auto* kept = std::get_if<persist>(&each))
        disk.insert(disk.end(), kept->records.begin(), kept->records.end());
    return *this;
  }
  subject& hear(node_index sender, wire_message message) {
    return tell(received{sender, std::move(message)});
  }
  subject& after_ms(std::int64_t ms) {
    now.monotonic_ms += ms;
    now.wall_ms += ms;
    return tell(alarm_rang{});
  }
  /// The index of another node.
  node_index other(int nth = 0) const { return static_cast<node_index>((self + 1 + nth) % 4); }

  template <class T>
  std::vector<T> effects() const {
    std::vector<T> found;
    for (const auto& each : last)
      if (const auto* x = std::get_if<T>(&each)) found.push_back(*x);
    return found;
  }
  /// Messages of type T that were broadcast by the last event.
  template <class T>
  std::vector<T> broadcasts() const {
    std::vector<T> found;
    for (const auto& each : effects<broadcast>())
      if (const auto* x = std::get_if<T>(&each.message)) found.push_back(*x);
    return found;
  }
  bool voted(item_kind kind) const {
    const auto votes = broadcasts<vote>();
    return std::any_of(votes.begin(), votes.end(),
                       [&](const auto& x) { return x.kind == kind && x.signer == self; });
  }
  /// Receives a proposal of the leader and then all of its batches.
  subject& propose(const block_ptr& block, std::vector<certificate> justification = {}) {
    hear(nodes.leader(block->content.view), proposal{block, std::move(justification)});
    if (effects<batches_wanted>().empty()) return *this;
    return tell(batches_ready{block->id});
  }
};

const auto first_leader = nodes.leader(1);
const auto not_first_leader = static_cast<node_index>((nodes.leader(1) + 1) % 4);

template <class T>
std::size_t place_of(const std::vector<effect>& all, auto matches) {
  for (std::size_t i = 0; i < all.size(); ++i)
    if (const auto* x = std::get_if<T>(&all[i]); x && matches(*x)) return i;
  return all.size();
}

} // namespace

BOOST_AUTO_TEST_SUITE(consensus_rules)

BOOST_AUTO_TEST_CASE(
    s6_s15_a_leader_stores_its_block_before_it_proposes_and_its_vote_before_it_votes) {
  subject leader(first_leader);
  leader.tell(work_changed{{tip_of(0, 1)}});
  BOOST_TEST_REQUIRE(leader.effects<cut_wanted>().size() == 1u);
  leader.tell(cut_built{leader.genesis->id, {tip_of(0, 1)}});
  const auto proposed = leader.broadcasts<proposal>();
  BOOST_TEST_REQUIRE(proposed.size() == 1u);
  BOOST_TEST((proposed[0].block->content.cut == std::vector{tip_of(0, 1)}));
  const auto stored_block = place_of<persist>(leader.last, [](const persist& persist_effect) {
    return std::holds_alternative<own_proposal>(persist_effect.records.front());
  });
  const auto stored_vote = place_of<persist>(leader.last, [](const persist& persist_effect) {
    return std::holds_alternative<vote>(persist_effect.records.back());
  });
  const auto sent_proposal =
      place_of<broadcast>(leader.last, [](const broadcast& broadcast_effect) {
        return std::holds_alternative<proposal>(broadcast_effect.message);
      });
  const auto sent_vote = place_of<broadcast>(
      leader.last, [](const broadcast& x) { return std::holds_alternative<vote>(x.message); });
  BOOST_TEST(stored_block < sent_proposal);
  BOOST_TEST(stored_vote < sent_vote);
  BOOST_TEST(sent_vote < leader.last.size());
}

BOOST_AUTO_TEST_CASE(s6_a_restarted_leader_repeats_its_proposal_and_makes_no_other) {
  subject leader(first_leader);
  leader.tell(work_changed{{tip_of(0, 1)}}).tell(cut_built{leader.genesis->id, {tip_of(0, 1)}});
  const auto before = leader.broadcasts<proposal>().at(0).block->id;
  leader.boot();
  leader.tell(work_changed{{tip_of(0, 1), tip_of(1, 1)}});
  BOOST_TEST(leader.effects<cut_wanted>().empty());
  BOOST_TEST(leader.broadcasts<proposal>().empty());
  leader.hear(leader.other(), status{1, 0, 0, true}); // S14: a pending peer gets it again
  std::vector<digest> sent;
  for (const auto& each : leader.effects<send>())
    if (const auto* x = std::get_if<proposal>(&each.message)) sent.push_back(x->block->id);
  BOOST_TEST((sent == std::vector{before}));
}

BOOST_AUTO_TEST_CASE(s6_a_leader_that_nullified_its_view_proposes_nothing_in_it) {
  subject leader(first_leader);
  leader.tell(work_changed{{tip_of(0, 1)}});
  BOOST_TEST_REQUIRE(leader.effects<cut_wanted>().size() == 1u);
  leader.after_ms(2 * delta_ms);
  BOOST_TEST_REQUIRE(leader.voted(item_kind::nullify));
  leader.tell(cut_built{leader.genesis->id, {tip_of(0, 1)}});
  BOOST_TEST(leader.broadcasts<proposal>().empty());
  leader.boot();
  leader.tell(work_changed{{tip_of(0, 1)}});
  BOOST_TEST(leader.effects<cut_wanted>().empty());
}

BOOST_AUTO_TEST_CASE(s6_a_proposal_carries_the_certificates_that_justify_it) {
  subject leader(nodes.leader(3));
  const auto parent = block_after(leader.genesis, 1, {tip_of(0, 1)});
  const auto notarization = certified(item_kind::notarize, 1, parent->id);
  const auto nullification = certified(item_kind::nullify, 2);
  leader.propose(parent);
  leader.hear(leader.other(), notarization).hear(leader.other(), nullification);
  leader.tell(work_changed{{tip_of(1, 1)}}).after_ms(settings{}.gather_ms);
  leader.tell(cut_built{parent->id, {tip_of(1, 1)}});
  const auto proposals = leader.broadcasts<proposal>();
  BOOST_TEST_REQUIRE(proposals.size() == 1u);
  BOOST_TEST_REQUIRE(proposals[0].justification.size() == 2u);
  BOOST_TEST((proposals[0].justification[0].block == notarization.block));
  BOOST_TEST((proposals[0].justification[1].view == nullification.view));
}

BOOST_AUTO_TEST_CASE(s7_a_good_proposal_is_notarized_once_its_batches_are_stored) {
  subject node(not_first_leader);
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.hear(first_leader, proposal{block, {}});
  BOOST_TEST(!node.voted(item_kind::notarize)); // S7.7
  BOOST_TEST_REQUIRE(node.effects<batches_wanted>().size() == 1u);
  node.tell(batches_ready{block->id});
  BOOST_TEST(node.voted(item_kind::notarize));
  const auto second = block_after(node.genesis, 1, {tip_of(1, 1)}); // S7.2, S18
  node.hear(first_leader, proposal{second, {}});
  BOOST_TEST(!node.voted(item_kind::notarize));
  BOOST_TEST(node.effects<observed>().size() == 1u);
}

BOOST_AUTO_TEST_CASE(s7_2_only_the_first_proposal_of_a_view_gets_a_vote) {
  subject node(not_first_leader);
  const auto first = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.hear(first_leader, proposal{first, {}});
  node.propose(block_after(node.genesis, 1, {tip_of(1, 1)})); // its batches are stored
  BOOST_TEST(!node.voted(item_kind::notarize));
  node.tell(batches_ready{first->id});
  BOOST_TEST_REQUIRE(node.broadcasts<vote>().size() == 1u);
  BOOST_TEST((node.broadcasts<vote>()[0].subject == first->id));
}

BOOST_AUTO_TEST_CASE(s7_2_a_proposal_without_the_leaders_signature_is_ignored) {
  subject node(not_first_leader);
  const auto good = block_after(node.genesis, 1, {tip_of(0, 1)});
  auto forged = *good;
  forged.signed_by.raw[0] ^= 1;
  node.propose(std::make_shared<const sealed_block>(forged));
  BOOST_TEST(!node.voted(item_kind::notarize));
  node.propose(good);
  BOOST_TEST(node.voted(item_kind::notarize));
}

BOOST_AUTO_TEST_CASE(s7_4_a_proposal_whose_parent_is_not_notarized_gets_no_vote) {
  const auto self = nodes.leader(2) == 0 ? node_index{1} : node_index{0};
  subject node(self);
  const auto parent = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.propose(parent);
  node.hear(node.other(), certified(item_kind::nullify, 1)); // now in view 2
  const auto block = block_after(parent, 2, {tip_of(1, 1)});
  node.propose(block);
  BOOST_TEST(!node.voted(item_kind::notarize));
  node.hear(node.other(), certified(item_kind::notarize, 1, parent->id));
  if (!node.effects<batches_wanted>().empty()) node.tell(batches_ready{block->id});
  BOOST_TEST(node.voted(item_kind::notarize));
}

BOOST_AUTO_TEST_CASE(s7_5_a_proposal_that_skips_a_view_needs_its_nullification) {
  const auto self = nodes.leader(2) == 0 ? node_index{1} : node_index{0};
  subject node(self);
  node.hear(node.other(), certified(item_kind::notarize, 1,
                                    hash(digest_kind::block, as_bytes("passed over"))));
  const auto block = block_after(node.genesis, 2, {tip_of(0, 1)});
  node.propose(block);
  BOOST_TEST(!node.voted(item_kind::notarize));
  node.hear(node.other(), certified(item_kind::nullify, 1));
  if (!node.effects<batches_wanted>().empty()) node.tell(batches_ready{block->id});
  BOOST_TEST(node.voted(item_kind::notarize));
}

BOOST_AUTO_TEST_CASE(s7_6_a_proposal_that_can_never_be_valid_is_answered_by_nullify) {
  const auto wrong = [](auto change) {
    subject node(not_first_leader);
    auto x = block_after(node.genesis, 1, {tip_of(0, 1)})->content;
    change(x);
    node.propose(seal(keyed(first_leader), x));
    return node.voted(item_kind::nullify) && !node.voted(item_kind::notarize);
  };
  BOOST_TEST(wrong([](block& proposed_block) { proposed_block.height = 3; }));
  BOOST_TEST(
      wrong([](block& proposed_block) { proposed_block.time_ms = wall_ms + 3'600'000; }));
  BOOST_TEST(wrong([](block& proposed_block) { proposed_block.cut[0].seq = 10'000; }));
  BOOST_TEST(wrong([](block& proposed_block) { proposed_block.cut = {tip_of(9, 1)}; }));
  BOOST_TEST(
      wrong([](block& proposed_block) { proposed_block.executed.height = 1; })); // its own
  BOOST_TEST(wrong([](block& proposed_block) {
    proposed_block.executed.execution.raw[0] ^= 1;
  })); // another result at height 0
  BOOST_TEST(!wrong([](block&) {}));
}

BOOST_AUTO_TEST_CASE(s7_6_a_cut_that_falls_below_its_parents_is_answered_by_nullify) {
  const auto self = nodes.leader(2) == 0 ? node_index{1} : node_index{0};
  const auto answered_by = [&](std::uint64_t seq) {
    subject node(self);
    const auto parent = block_after(node.genesis, 1, {tip_of(0, 5)});
    node.propose(parent);
    node.hear(node.other(), certified(item_kind::notarize, 1, parent->id));
    node.propose(block_after(parent, 2, {tip_of(0, seq)}));
    return std::pair{node.voted(item_kind::notarize), node.voted(item_kind::nullify)};
  };
  BOOST_TEST((answered_by(6) == std::pair{true, false}));
  BOOST_TEST((answered_by(5) == std::pair{false, true}));
  BOOST_TEST((answered_by(4) == std::pair{false, true}));
}

BOOST_AUTO_TEST_CASE(s7_a_missing_block_is_requested_from_one_peer_after_another) {
  subject node(not_first_leader);
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  std::set<node_index> asked;
  const auto note_asked = [&] {
    for (const auto& each : node.effects<send>())
      if (std::holds_alternative<fetch_block>(each.message)) asked.insert(each.to);
  };
  node.hear(node.other(), certified(item_kind::notarize, 1, block->id));
  note_asked();
  for (int i = 0; i < 3; ++i) {
    node.after_ms(delta_ms);
    note_asked();
  }
  BOOST_TEST(asked.size() == 3u);
  auto forged = *block;
  forged.signed_by.raw[0] ^= 1;
  const auto before = node.it->take_snapshot().blocks_held;
  node.hear(node.other(), fetched_block{std::make_shared<const sealed_block>(forged)});
  BOOST_TEST(node.it->take_snapshot().blocks_held == before); // not signed by its leader
  node.hear(node.other(), fetched_block{block});
  BOOST_TEST(node.it->take_snapshot().blocks_held == before + 1);
}

BOOST_AUTO_TEST_CASE(s7_3_s8_a_node_that_nullified_a_view_does_not_notarize_in_it) {
  subject node(not_first_leader);
  node.hear(first_leader,
            vote_of(first_leader, item_kind::nullify, 1)); // S8: the leader nullified
  BOOST_TEST(node.voted(item_kind::nullify));
  node.propose(block_after(node.genesis, 1, {tip_of(0, 1)}));
  BOOST_TEST(!node.voted(item_kind::notarize));
}

BOOST_AUTO_TEST_CASE(s8_a_node_without_work_nullifies_after_f_plus_1_others_and_not_before) {
  subject node(not_first_leader);
  std::vector<node_index> others;
  for (node_index i = 0; i < 4; ++i)
    if (i != node.self && i != first_leader) others.push_back(i);
  node.hear(others[0], vote_of(others[0], item_kind::nullify, 1));
  BOOST_TEST(!node.voted(item_kind::nullify));
  node.hear(others[1], vote_of(others[1], item_kind::nullify, 1));
  BOOST_TEST(node.voted(item_kind::nullify));
}

BOOST_AUTO_TEST_CASE(s9_a_node_that_nullified_a_view_never_finalizes_it_even_after_a_restart) {
  subject node(not_first_leader);
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.hear(first_leader, vote_of(first_leader, item_kind::nullify, 1));
  node.boot();
  node.propose(block);
  node.hear(node.other(), certified(item_kind::notarize, 1, block->id));
  node.tell(batches_ready{block->id});
  BOOST_TEST(!node.voted(item_kind::finalize));
}

BOOST_AUTO_TEST_CASE(s8_s9_a_notarized_view_is_finalized_and_then_never_nullified) {
  subject node(not_first_leader);
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.propose(block);
  node.hear(node.other(), certified(item_kind::notarize, 1, block->id));
  if (!node.voted(item_kind::finalize)) node.tell(batches_ready{block->id});
  BOOST_TEST(node.voted(item_kind::finalize));
  // A crash loses the certificate. The frontier is view 1 again, but the vote is kept.
  std::erase_if(node.disk,
                [](const record& x) { return std::holds_alternative<certificate>(x); });
  node.boot();
  BOOST_TEST(node.it->take_snapshot().frontier == 1u);
  node.hear(first_leader, vote_of(first_leader, item_kind::nullify, 1));
  BOOST_TEST(!node.voted(item_kind::nullify));
}

BOOST_AUTO_TEST_CASE(s4_s5_only_a_full_quorum_of_distinct_signed_votes_moves_the_frontier) {
  subject node(not_first_leader);
  auto few = certified(item_kind::nullify, 1);
  few.votes.pop_back();
  auto twice = certified(item_kind::nullify, 1);
  twice.votes[1] = twice.votes[0];
  auto forged = certified(item_kind::nullify, 1);
  forged.votes[0].second.raw[0] ^= 1;
  for (const auto& bad : {few, twice, forged})
    node.hear(node.other(), bad);
  BOOST_TEST(node.it->take_snapshot().frontier == 1u);
  node.hear(node.other(), certified(item_kind::nullify, 3)); // views are never skipped
  BOOST_TEST(node.it->take_snapshot().frontier == 1u);
  node.hear(node.other(), certified(item_kind::nullify, 1));
  BOOST_TEST(node.it->take_snapshot().frontier == 2u);
}

BOOST_AUTO_TEST_CASE(a_peer_that_sends_bad_signatures_is_ignored_until_it_reconnects) {
  subject node(not_first_leader);
  const auto faulty = node.other();
  for (node_index signer = 0; signer < 3; ++signer)
    for (view_number view = 1; view < 6; ++view) {
      auto forged = vote_of(signer, item_kind::nullify, view);
      forged.signed_by.raw[0] ^= 1;
      node.hear(faulty, forged);
    }
  node.hear(faulty, certified(item_kind::nullify, 1));
  BOOST_TEST(node.it->take_snapshot().frontier == 1u);
  node.hear(node.other(1), certified(item_kind::nullify, 1)); // other peers are not affected
  BOOST_TEST(node.it->take_snapshot().frontier == 2u);
  node.tell(peer_down{faulty}).tell(peer_up{faulty});
  node.hear(faulty, certified(item_kind::nullify, 2));
  BOOST_TEST(node.it->take_snapshot().frontier == 3u);
}

BOOST_AUTO_TEST_CASE(
    s10_a_final_block_is_delivered_with_its_ancestors_and_pruned_only_when_executed) {
  subject node(not_first_leader);
  const auto one = block_after(node.genesis, 1, {tip_of(0, 1)});
  const auto two = block_after(one, 2, {tip_of(1, 1)});
  node.hear(node.other(), certified(item_kind::finalize, 2, two->id));
  node.hear(node.other(), fetched_block{two});
  node.hear(node.other(), fetched_block{one});
  BOOST_TEST(node.effects<deliver>().empty()); // their batches are missing
  node.tell(batches_ready{two->id});
  BOOST_TEST(node.effects<deliver>().empty()); // in height order
  node.tell(batches_ready{one->id});
  const auto delivered = node.effects<deliver>();
  BOOST_TEST_REQUIRE(delivered.size() == 2u);
  BOOST_TEST((delivered[0].block->id == one->id));
  BOOST_TEST((delivered[1].block->id == two->id));
  BOOST_TEST(node.effects<prune>().empty());
  node.tell(executed{1, hash(digest_kind::execution, as_bytes("one"))});
  BOOST_TEST(node.effects<prune>().at(0).through == 1u);
  node.hear(node.other(), vote_of(node.other(), item_kind::notarize, 1, one->id)); // pruned
  BOOST_TEST(node.it->take_snapshot().executed_height == 1u);
}

BOOST_AUTO_TEST_CASE(s10_of_quick_blocks_the_first_each_sixteenth_and_the_last_are_attested) {
  subject node(not_first_leader);
  std::vector<block_height> heights;
  const auto note = [&](const subject& after) {
    for (const auto& each : after.broadcasts<attestation>())
      heights.push_back(each.item.position);
  };
  auto last = node.genesis;
  for (block_height height = 1; height <= 20; ++height) {
    last = block_after(last, height, {tip_of(0, height)});
    node.hear(node.other(), certified(item_kind::finalize, height, last->id));
    node.hear(node.other(), fetched_block{last}).tell(batches_ready{last->id});
    note(node.tell(executed{height, last->id}));
  }
  BOOST_TEST(node.after_ms(49).effects<set_alarm>().at(0).at_monotonic_ms == 1'000'050);
  note(node.after_ms(1));
  note(node.after_ms(50));
  BOOST_TEST(heights == (std::vector<block_height>{1, 16, 20}));
}

BOOST_AUTO_TEST_CASE(s10_a_view_both_nullified_and_finalized_stops_the_node) {
  subject node(not_first_leader);
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.hear(node.other(), certified(item_kind::nullify, 1));
  node.hear(node.other(), certified(item_kind::finalize, 1, block->id));
  BOOST_TEST(node.effects<halted>().size() == 1u);
  node.propose(block_after(node.genesis, 2, {tip_of(0, 1)}));
  BOOST_TEST(node.last.empty()); // a halted node sends nothing
}

BOOST_AUTO_TEST_CASE(s10_a_contradiction_in_the_vote_log_is_reported_at_the_start) {
  subject node(not_first_leader);
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  const std::vector<record> stored{certified(item_kind::nullify, 1),
                                   certified(item_kind::finalize, 1, block->id)};
  settings chosen;
  chosen.nodes = nodes;
  chosen.keys = keyed(node.self);
  node.it.emplace(chosen, recovered{node.tip(), stored});

  const auto reported = node.tell(started{}).effects<halted>();

  BOOST_TEST_REQUIRE(reported.size() == 1u);
  BOOST_TEST(reported[0].reason.starts_with("view 1"));
  BOOST_TEST(node.after_ms(1).last.empty());
}

BOOST_AUTO_TEST_CASE(s11_without_work_there_are_no_votes_no_proposals_and_nothing_is_stored) {
  subject node(first_leader);
  for (int second = 0; second < 60; ++second) {
    node.after_ms(1000);
    for (node_index i = 0; i < 3; ++i)
      node.hear(node.other(i), status{1, 0, 0, false});
    BOOST_TEST(node.effects<persist>().empty());
    BOOST_TEST(node.broadcasts<vote>().empty());
    BOOST_TEST(node.broadcasts<proposal>().empty());
  }
  BOOST_TEST(!node.it->take_snapshot().pending);
}

BOOST_AUTO_TEST_CASE(s11_a_busy_leader_waits_briefly_for_the_parent_and_for_the_busy_lanes) {
  for (const bool is_executed : {false, true})
    for (const bool are_both_back : {false, true}) {
      subject leader(nodes.leader(3));
      const auto slow = block_after(leader.genesis, 1, {});
      leader.propose(slow).hear(leader.other(), certified(item_kind::finalize, 1, slow->id));
      leader.after_ms(300).tell(executed{.height = 1, .operations = 1000});
      const auto parent = block_after(slow, 2, {tip_of(0, 1), tip_of(1, 1)});
      leader.propose(parent);
      leader.hear(leader.other(), certified(item_kind::finalize, 2, parent->id));
      if (is_executed) leader.tell(executed{2, {}});
      leader.tell(work_changed{{tip_of(0, 2), tip_of(1, are_both_back ? 2 : 1)}});
      if (!is_executed || !are_both_back) {
        BOOST_TEST(leader.effects<cut_wanted>().empty());
        leader.after_ms(settings{}.gather_ms);
      }
      BOOST_TEST(leader.effects<cut_wanted>().size() == 1u);
    }
}

BOOST_AUTO_TEST_CASE(s11_a_leader_without_load_does_not_wait) {
  subject leader(nodes.leader(2));
  const auto parent = block_after(leader.genesis, 1, {tip_of(0, 1)});
  leader.propose(parent).hear(leader.other(), certified(item_kind::notarize, 1, parent->id));
  BOOST_TEST(leader.tell(work_changed{{tip_of(0, 2)}}).effects<cut_wanted>().size() == 1u);
}

BOOST_AUTO_TEST_CASE(s11_deferred_operations_are_work_when_they_can_run) {
  subject leader(nodes.leader(2));
  const auto parent = block_after(leader.genesis, 1, {tip_of(0, 1)});
  leader.propose(parent);
  leader.hear(leader.other(), certified(item_kind::finalize, 1, parent->id));
  leader.tell(executed{1, {}, {}, 300});
  leader.after_ms(200);
  BOOST_TEST(!leader.it->take_snapshot().pending);
  leader.after_ms(100);
  const auto proposed = leader.broadcasts<proposal>();
  BOOST_TEST_REQUIRE(proposed.size() == 1u);
  BOOST_TEST(proposed[0].block->content.cut.empty());
}

BOOST_AUTO_TEST_CASE(s11_a_notarized_block_is_work_only_if_it_orders_something) {
  for (const bool orders : {false, true}) {
    subject node(not_first_leader);
    node.hear(first_leader, vote_of(first_leader, item_kind::nullify, 1)); // nullifies as well
    const auto block = block_after(
        node.genesis, 1, orders ? std::vector{tip_of(0, 1)} : std::vector<lane_tip>{});
    node.propose(block);
    node.hear(node.other(), certified(item_kind::notarize, 1, block->id));
    BOOST_TEST(node.it->take_snapshot().pending == orders);
  }
}

BOOST_AUTO_TEST_CASE(s12_a_view_is_nullified_after_two_deltas_or_three_if_it_has_a_proposal) {
  for (const bool proposed : {false, true}) {
    subject node(not_first_leader);
    node.tell(work_changed{{tip_of(0, 1)}});
    if (proposed) node.propose(block_after(node.genesis, 1, {tip_of(0, 1)}));
    for (node_index i = 0; i < 3; ++i)
      node.hear(node.other(i), status{1, 0, 0, true});
    node.after_ms(2 * delta_ms - 1);
    BOOST_TEST(!node.voted(item_kind::nullify));
    for (node_index i = 0; i < 3; ++i)
      node.hear(node.other(i), status{1, 0, 0, true});
    node.after_ms(1);
    BOOST_TEST(node.voted(item_kind::nullify) == !proposed);
    if (!proposed) continue;
    node.after_ms(delta_ms);
    BOOST_TEST(node.voted(item_kind::nullify));
  }
}

namespace {
std::int64_t wait_for_nullify_ms(subject& node, view_number view) {
  for (std::int64_t ms = 0; ms < 100 * delta_ms; ms += 50) {
    for (node_index i = 0; i < 3; ++i)
      node.hear(node.other(i), status{view, 0, 0, true}); // nobody is silent (S13)
    node.after_ms(50);
    if (node.voted(item_kind::nullify)) return ms + 50;
  }
  return 0;
}
} // namespace

BOOST_AUTO_TEST_CASE(s12_each_view_given_up_in_a_row_makes_the_next_wait_longer) {
  subject node(not_first_leader);
  node.tell(work_changed{{tip_of(0, 1)}});
  const auto first = wait_for_nullify_ms(node, 1);
  node.hear(node.other(), certified(item_kind::nullify, 1));
  const auto second = wait_for_nullify_ms(node, 2);
  BOOST_TEST(first == 2 * delta_ms);
  BOOST_TEST(second >= 3 * delta_ms);
}

BOOST_AUTO_TEST_CASE(
    s12_a_view_notarized_after_it_was_given_up_makes_the_next_wait_longer_too) {
  subject node(not_first_leader);
  node.tell(work_changed{{tip_of(0, 2)}});
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.propose(block);
  BOOST_TEST(wait_for_nullify_ms(node, 1) == 3 * delta_ms);
  node.hear(node.other(), certified(item_kind::notarize, 1, block->id));
  BOOST_TEST(wait_for_nullify_ms(node, 2) >= 3 * delta_ms); // without a proposal
}

BOOST_AUTO_TEST_CASE(s12_a_view_counts_once_despite_repeated_certificates_and_restarts) {
  subject node(not_first_leader);
  node.tell(work_changed{{tip_of(0, 2)}});
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.propose(block);
  wait_for_nullify_ms(node, 1);
  for (int again = 0; again < 2; ++again) {
    for (const auto& each :
         {certified(item_kind::nullify, 1), certified(item_kind::notarize, 1, block->id)})
      node.hear(node.other(again), each);
    BOOST_TEST(node.it->take_snapshot().views_given_up == 1u);
    node.boot();
    BOOST_TEST(node.it->take_snapshot().views_given_up == 1u);
  }
  // This node finalizes view 2 in time, so the view does not count.
  const auto next = block_after(block, 2, {tip_of(0, 2)});
  node.propose(next);
  node.hear(node.other(), certified(item_kind::notarize, 2, next->id));
  BOOST_TEST(node.it->take_snapshot().views_given_up == 1u);
  node.hear(node.other(), certified(item_kind::finalize, 2, next->id));
  BOOST_TEST(node.it->take_snapshot().views_given_up == 0u);
}

BOOST_AUTO_TEST_CASE(s12_the_timeout_grows_to_25_times_and_a_finalization_resets_it) {
  subject node(not_first_leader);
  node.tell(work_changed{{tip_of(0, 2)}});
  std::vector<std::int64_t> waits;
  view_number view = 1;
  for (; view <= 12; ++view) {
    waits.push_back(wait_for_nullify_ms(node, view));
    node.hear(node.other(), certified(item_kind::nullify, view));
  }
  BOOST_TEST(waits[0] == 2 * delta_ms);
  BOOST_TEST(waits[11] == 25 * 2 * delta_ms);
  const auto block = block_after(node.genesis, view, {tip_of(0, 1)});
  node.propose(block);
  node.hear(node.other(), certified(item_kind::finalize, view, block->id));
  BOOST_TEST(node.it->take_snapshot().pending);
  BOOST_TEST(wait_for_nullify_ms(node, view + 1) == 2 * delta_ms);
}

BOOST_AUTO_TEST_CASE(s13_1_a_leader_is_skipped_when_at_most_f_others_hear_it) {
  subject node(nodes.leader(2));
  node.tell(peer_down{first_leader});
  BOOST_TEST((node.broadcasts<status>().at(0).unheard == std::vector{first_leader}));
  node.tell(work_changed{{tip_of(0, 1)}});
  BOOST_TEST(!node.voted(item_kind::nullify), "only this link may be down");
  node.hear(nodes.leader(3), status{.unheard = {first_leader}});
  BOOST_TEST(node.voted(item_kind::nullify));
}

BOOST_AUTO_TEST_CASE(s13_1_reports_of_others_do_not_skip_a_leader_that_is_heard) {
  subject node(nodes.leader(2));
  for (const view_number view : {3, 4})
    node.hear(nodes.leader(view), status{.unheard = {first_leader}});
  node.tell(work_changed{{tip_of(0, 1)}});
  BOOST_TEST(!node.voted(item_kind::nullify));
}

BOOST_AUTO_TEST_CASE(s8_5_the_next_view_is_given_up_with_the_vote_in_this_one) {
  subject node(nodes.leader(3));
  node.hear(nodes.leader(2), status{.declines = true});
  node.propose(block_after(node.genesis, 1, {tip_of(0, 1)}));
  const auto votes = node.broadcasts<vote>();
  BOOST_TEST_REQUIRE(votes.size() == 2u);
  BOOST_TEST((votes[0].kind == item_kind::notarize && votes[0].position == 1));
  BOOST_TEST((votes[1].kind == item_kind::nullify && votes[1].position == 2));
}

BOOST_AUTO_TEST_CASE(s8_5_a_view_is_not_skipped_after_a_finalize_vote) {
  subject node(nodes.leader(3));
  const auto second = block_after(node.genesis, 2, {});
  node.propose(second).hear(node.other(), certified(item_kind::notarize, 2, second->id));
  BOOST_TEST_REQUIRE(node.voted(item_kind::finalize));
  node.hear(nodes.leader(2), status{.declines = true});
  node.propose(block_after(node.genesis, 1, {tip_of(0, 1)}));
  BOOST_TEST(node.voted(item_kind::notarize));
  BOOST_TEST(!node.voted(item_kind::nullify));
}

BOOST_AUTO_TEST_CASE(s8_4_a_view_that_can_no_longer_become_final_is_given_up) {
  subject node(nodes.leader(2));
  const auto dead = nodes.leader(3), other = nodes.leader(4);
  node.tell(work_changed{{tip_of(0, 1)}}).tell(peer_down{dead});
  node.hear(other, status{.unheard = {dead}})
      .hear(other, vote_of(other, item_kind::nullify, 1));
  BOOST_TEST(!node.voted(item_kind::nullify), "the report may be false, and only a link down");
  node.hear(first_leader, status{.unheard = {dead}});
  BOOST_TEST(node.voted(item_kind::nullify));
}

BOOST_AUTO_TEST_CASE(s13_2_a_node_declines_while_f_plus_1_others_are_far_ahead) {
  subject node(not_first_leader);
  BOOST_TEST(
      node.hear(node.other(0), status{.finalized_height = 50}).broadcasts<status>().empty());
  node.hear(node.other(1), status{.finalized_height = 50});
  BOOST_TEST(node.broadcasts<status>().at(0).declines);
}

BOOST_AUTO_TEST_CASE(s13_5_a_proposal_is_relayed_to_those_who_do_not_hear_its_leader) {
  subject node(nodes.leader(2));
  const auto cut_off = nodes.leader(3);
  node.hear(cut_off, status{.unheard = {first_leader}});
  const auto block = block_after(node.genesis, 1, {});
  const auto sent = node.propose(block).effects<send>();
  BOOST_TEST_REQUIRE(sent.size() == 1u);
  BOOST_TEST(sent[0].to == cut_off);
  BOOST_TEST((std::get<proposal>(sent[0].message).block->id == block->id));
  BOOST_TEST(node.propose(block).effects<send>().empty(), "only once");
}

namespace {
/// A node whose views take a chosen time, and peers that report their own lead times.
struct timed_leader {
  subject node{first_leader};
  std::array<std::uint32_t, 3> reported_ms{40, 40, 40};
  block_ptr tip = node.genesis;
  bool declines = false;

  void wait_ms(std::int64_t ms) {
    for (; ms > 0; ms -= 100) {
      for (int i = 0; i < 3; ++i)
        node.hear(node.other(i), status{.frontier = 1000, .lead_ms = reported_ms[i]});
      note(node.after_ms(std::min<std::int64_t>(ms, 100)));
    }
  }
  void note(const subject& after_event) {
    for (const auto& each : after_event.broadcasts<status>())
      declines = each.declines;
  }
  /// With `available_after_ms`, the proposal is early.
  void lead(std::int64_t duration_ms, std::int64_t available_after_ms = 0) {
    while (nodes.leader(node.it->take_snapshot().frontier) != node.self)
      node.hear(node.other(), certified(item_kind::nullify, node.it->take_snapshot().frontier));
    const auto next = tip_of(0, tip->content.height + 1);
    node.tell(available_after_ms > 0 ? work_changed{{}, {next}} : work_changed{{next}});
    tip = node.tell(cut_built{tip->id, {next}}).broadcasts<proposal>().at(0).block;
    wait_ms(available_after_ms);
    node.tell(work_changed{{next}});
    wait_ms(duration_ms - available_after_ms);
    note(node.hear(node.other(), certified(item_kind::finalize, tip->content.view, tip->id)));
    node.tell(executed{tip->content.height, tip->id});
  }
};
} // namespace

BOOST_AUTO_TEST_CASE(s13_3_a_slow_leader_declines_for_longer_and_longer_until_it_is_fast) {
  timed_leader leader;
  for (const auto pause_ms : {16 * delta_ms, 32 * delta_ms}) {
    leader.lead(600);
    BOOST_TEST(leader.declines);
    leader.wait_ms(pause_ms - 100);
    BOOST_TEST(leader.declines);
    leader.wait_ms(200);
    BOOST_TEST(!leader.declines);
  }
  leader.lead(100);
  BOOST_TEST(!leader.declines);
}

BOOST_AUTO_TEST_CASE(s13_3_a_leader_that_misses_its_view_is_slow) {
  timed_leader leader;
  leader.wait_ms(100);
  leader.note(leader.node.hear(leader.node.other(), certified(item_kind::nullify, 1)));
  BOOST_TEST(leader.declines);
}

BOOST_AUTO_TEST_CASE(s6_5_an_early_tip_is_proposed_and_starts_no_timer) {
  subject leader(first_leader);
  leader.tell(work_changed{{}, {tip_of(0, 1)}});
  BOOST_TEST(leader.effects<cut_wanted>().at(0).early);
  leader.tell(cut_built{leader.genesis->id, {tip_of(0, 1)}});
  BOOST_TEST(leader.broadcasts<proposal>().size() == 1u);
  BOOST_TEST(!leader.after_ms(3 * delta_ms).voted(item_kind::nullify));
}

namespace {
/// Whether the node, which leads the current view, would name a batch that is not available.
bool proposes_early(subject& leader) {
  return !leader.tell(work_changed{{}, {tip_of(1, 1)}}).effects<cut_wanted>().empty();
}
/// Lets the views of the others succeed with empty blocks.
void finalize_until_it_leads(subject& node, block_ptr tip) {
  for (auto view = node.it->take_snapshot().frontier; nodes.leader(view) != node.self; ++view) {
    tip = block_after(tip, view, {});
    node.propose(tip).hear(node.other(), certified(item_kind::finalize, view, tip->id));
  }
}
} // namespace

BOOST_AUTO_TEST_CASE(s6_6_a_failed_proposal_of_any_leader_suspends_early_proposals) {
  for (const bool has_proposal : {true, false}) {
    subject node(nodes.leader(3));
    if (has_proposal) node.propose(block_after(node.genesis, 1, {tip_of(0, 1)}));
    node.hear(node.other(), certified(item_kind::nullify, 1));
    finalize_until_it_leads(node, node.genesis);
    BOOST_TEST(proposes_early(node) == !has_proposal);
    node.now.monotonic_ms += 128 * delta_ms;
    BOOST_TEST(proposes_early(node));
  }
}

BOOST_AUTO_TEST_CASE(s6_6_after_a_failed_view_only_available_batches_are_proposed) {
  subject node(nodes.leader(2));
  node.hear(node.other(), certified(item_kind::nullify, 1));
  BOOST_TEST(!proposes_early(node));
  node.tell(work_changed{{tip_of(0, 1)}, {tip_of(1, 1)}});
  BOOST_TEST(!node.effects<cut_wanted>().at(0).early);
}

BOOST_AUTO_TEST_CASE(s6_6_a_withheld_batch_does_not_make_its_leader_slow) {
  timed_leader leader;
  leader.lead(600, 500);
  BOOST_TEST(!leader.declines);
  finalize_until_it_leads(leader.node, leader.tip);
  BOOST_TEST(!proposes_early(leader.node));

  timed_leader distant;
  distant.lead(600, 100);
  BOOST_TEST(distant.declines, "it is slow even without the wait for the batch");
}

BOOST_AUTO_TEST_CASE(s6_6_a_failed_early_proposal_does_not_make_its_leader_slow) {
  timed_leader leader;
  auto& node = leader.node;
  node.tell(work_changed{{}, {tip_of(0, 1)}}).tell(cut_built{node.genesis->id, {tip_of(0, 1)}});
  leader.wait_ms(100);
  leader.note(node.hear(node.other(), certified(item_kind::nullify, 1)));
  BOOST_TEST(!leader.declines);
}

BOOST_AUTO_TEST_CASE(s13_3_false_reports_do_not_make_a_leader_decline) {
  timed_leader leader;
  leader.reported_ms = {1, 400, 400};
  leader.lead(600);
  BOOST_TEST(!leader.declines);
}

BOOST_AUTO_TEST_CASE(s32_1_the_window_follows_the_shortest_lead_time) {
  timed_leader leader;
  const auto window_after = [&](std::int64_t lead_ms) {
    leader.lead(lead_ms);
    return leader.node.effects<pace_changed>().at(0).window_percent;
  };
  BOOST_TEST(window_after(100) == 400u);
  BOOST_TEST(window_after(1) == 100u);
}

BOOST_AUTO_TEST_CASE(s11_load_needs_both_a_busy_executor_and_many_operations) {
  const auto load_after = [](std::int64_t busy_ms, std::size_t operations) {
    subject node(not_first_leader);
    const auto block = block_after(node.genesis, 1, {});
    node.propose(block).hear(node.other(), certified(item_kind::finalize, 1, block->id));
    node.after_ms(busy_ms).tell(executed{.height = 1, .operations = operations});
    const auto changes = node.effects<pace_changed>();
    return changes.empty() ? 0 : changes[0].load_percent;
  };
  BOOST_TEST(load_after(200, 1000) == 100u);
  BOOST_TEST(load_after(200, 10) == 0u);
  BOOST_TEST(load_after(1, 1000) == 0u);
}

BOOST_AUTO_TEST_CASE(s13_a_node_without_links_does_not_skip_the_leader_at_once) {
  subject node(not_first_leader);
  for (node_index i = 0; i < 3; ++i)
    node.tell(peer_down{node.other(i)});
  node.tell(work_changed{{tip_of(0, 1)}});
  BOOST_TEST(!node.voted(item_kind::nullify));
  node.after_ms(2 * delta_ms);
  BOOST_TEST(node.voted(item_kind::nullify));
}

BOOST_AUTO_TEST_CASE(s14_a_new_link_is_sent_the_status_at_once) {
  subject node(not_first_leader);
  node.tell(peer_up{node.other()});
  const auto sent = node.effects<send>();
  BOOST_TEST_REQUIRE(sent.size() == 1u);
  BOOST_TEST(sent[0].to == node.other());
  BOOST_TEST(std::holds_alternative<status>(sent[0].message));
}

BOOST_AUTO_TEST_CASE(s14_a_node_repeats_its_nullify_vote_while_there_is_work) {
  subject node(not_first_leader);
  node.tell(work_changed{{tip_of(0, 1)}});
  node.after_ms(2 * delta_ms);
  BOOST_TEST_REQUIRE(node.voted(item_kind::nullify));
  node.after_ms(2 * delta_ms - 1);
  BOOST_TEST(!node.voted(item_kind::nullify));
  node.after_ms(1);
  BOOST_TEST(node.voted(item_kind::nullify));
  node.tell(work_changed{});
  node.after_ms(2 * delta_ms);
  BOOST_TEST(!node.voted(item_kind::nullify));
}

BOOST_AUTO_TEST_CASE(s14_a_lagging_peer_is_sent_missing_certificates_once_a_delta) {
  subject node(not_first_leader);
  node.hear(node.other(), certified(item_kind::nullify, 1));
  const auto pushed = [&](const status& theirs) {
    node.hear(node.other(), theirs);
    std::size_t certificates = 0;
    for (const auto& each : node.effects<send>())
      certificates += std::holds_alternative<certificate>(each.message);
    return certificates;
  };
  BOOST_TEST(pushed({2, 0, 0, false}) == 0u); // lacks nothing
  BOOST_TEST(pushed({1, 0, 0, false}) == 1u);
  BOOST_TEST(pushed({1, 0, 0, false}) == 0u); // not twice within a delta
  node.after_ms(delta_ms);
  BOOST_TEST(pushed({1, 0, 0, false}) == 1u);
}

namespace {
/// Messages of type T that `node` sends to a peer after this status.
template <class T>
std::vector<T> pushed(subject& node, const status& theirs) {
  node.hear(node.other(), theirs);
  std::vector<T> found;
  for (const auto& each : node.effects<send>())
    if (const auto* x = std::get_if<T>(&each.message)) found.push_back(*x);
  return found;
}
} // namespace

BOOST_AUTO_TEST_CASE(s14_a_peer_that_lacks_the_finalization_gets_it) {
  subject node(not_first_leader);
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.propose(block);
  node.hear(node.other(), certified(item_kind::finalize, 1, block->id));
  const auto sent = pushed<certificate>(node, {2, 0, 0, false});
  BOOST_TEST_REQUIRE(sent.size() == 1u);
  BOOST_TEST((sent[0].kind == item_kind::finalize && sent[0].block == block->id));
  node.after_ms(delta_ms);
  BOOST_TEST(pushed<certificate>(node, {2, 1, 1, false}).empty());
}

BOOST_AUTO_TEST_CASE(s14_a_peer_with_work_is_sent_this_nodes_votes_again) {
  subject node(not_first_leader);
  node.propose(block_after(node.genesis, 1, {tip_of(0, 1)}));
  BOOST_TEST(node.voted(item_kind::notarize));
  const auto sent = pushed<vote>(node, {1, 0, 0, true});
  BOOST_TEST_REQUIRE(sent.size() == 1u);
  BOOST_TEST((sent[0].kind == item_kind::notarize && sent[0].signer == node.self));
}

BOOST_AUTO_TEST_CASE(s14_a_peer_that_sees_no_work_is_sent_the_notarization_that_shows_it) {
  subject node(not_first_leader);
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.propose(block);
  node.hear(node.other(), certified(item_kind::notarize, 1, block->id));
  BOOST_TEST(node.it->take_snapshot().pending);
  const auto sent = pushed<certificate>(node, {2, 0, 0, false}); // it nullified view 1
  BOOST_TEST_REQUIRE(sent.size() == 1u);
  BOOST_TEST((sent[0].kind == item_kind::notarize && sent[0].block == block->id));
  node.after_ms(delta_ms);
  BOOST_TEST(pushed<certificate>(node, {2, 0, 0, true}).empty());
}

BOOST_AUTO_TEST_CASE(
    s14_a_peer_whose_work_is_abandoned_is_sent_the_notarization_that_shows_it) {
  subject node(not_first_leader);
  const auto empty = block_after(node.genesis, 2, {});
  node.hear(node.other(), certified(item_kind::nullify, 1)).propose(empty);
  node.hear(node.other(), certified(item_kind::notarize, 2, empty->id));
  BOOST_TEST(!node.it->take_snapshot().pending);
  // The peer has a notarization of view 1, and a nullification of view 2.
  const auto sent = pushed<certificate>(node, {3, 0, 0, true});
  BOOST_TEST_REQUIRE(sent.size() == 1u);
  BOOST_TEST((sent[0].kind == item_kind::notarize && sent[0].block == empty->id));
}

namespace {
std::optional<view_number> read_view_of(subject& node) {
  for (const auto& each : node.hear(node.other(), read_request{7}).effects<send>())
    if (const auto* reply = std::get_if<read_reply>(&each.message)) return reply->view;
  return std::nullopt;
}
void certify(subject& node, const block_ptr& block, item_kind kind) {
  node.propose(block).hear(node.other(), certified(kind, block->content.view, block->id));
}
bool ends_round(const subject& node) { return !node.effects<read_round_ended>().empty(); }
} // namespace

BOOST_AUTO_TEST_CASE(s35_1_only_replies_to_the_open_round_count) {
  subject node(not_first_leader);
  BOOST_TEST(node.tell(read_round_started{8}).broadcasts<read_request>().size() == 1u);
  BOOST_TEST(!ends_round(node.hear(node.other(0), read_reply{8, 0})));
  BOOST_TEST(!ends_round(node.hear(node.other(1), read_reply{7, 0})));
  BOOST_TEST(ends_round(node.hear(node.other(1), read_reply{8, 0})));
  BOOST_TEST(node.disk.empty());
}

BOOST_AUTO_TEST_CASE(s35_2_a_reply_names_a_notarized_block_above_the_frontier) {
  subject node(not_first_leader);
  certify(node, block_after(node.genesis, 2, {tip_of(0, 1)}), item_kind::notarize);
  BOOST_TEST(node.it->take_snapshot().frontier == 1u);
  BOOST_TEST((read_view_of(node) == 2u));
}

BOOST_AUTO_TEST_CASE(s35_2_an_empty_block_counts_only_if_it_can_run_deferred_operations) {
  for (const bool has_backlog : {false, true}) {
    subject node(not_first_leader);
    const auto first = block_after(node.genesis, 1, {tip_of(0, 1)});
    certify(node, first, item_kind::finalize);
    node.tell(batches_ready{first->id});
    certify(node, block_after(first, 2, {}), item_kind::notarize);
    BOOST_TEST((read_view_of(node) == 2u), "the backlog is not known yet");
    node.tell(
        executed{1, {}, {}, has_backlog ? std::optional<std::int64_t>(60'000) : std::nullopt});
    BOOST_TEST((read_view_of(node) == (has_backlog ? 2u : 1u)));
    BOOST_TEST(node.it->take_snapshot().pending == has_backlog,
               "a block that a reply names is work");
  }
}

BOOST_AUTO_TEST_CASE(s35_3_a_node_that_has_lost_its_votes_does_not_reply) {
  subject node(not_first_leader);
  BOOST_TEST(read_view_of(node).has_value());
  node.boot(true);
  BOOST_TEST(!read_view_of(node).has_value());
}

BOOST_AUTO_TEST_CASE(s36_a_node_is_in_sync_as_of_the_reports_whose_heights_it_has_stored) {
  subject node(not_first_leader);
  const auto start_ms = node.now.monotonic_ms;
  const auto report = [&](int peer, block_height height) {
    node.hear(node.other(peer), status{1, 0, height, false});
    return node.it->take_snapshot().in_sync_at_ms.value_or(0) - start_ms;
  };
  node.after_ms(1000);
  BOOST_TEST(report(0, 0) == 0, "two nodes are no quorum");
  BOOST_TEST(report(1, 1) == 0, "this node lacks the block");
  node.after_ms(1000);
  BOOST_TEST(report(1, 2) == 0);
  const auto first = block_after(node.genesis, 1, {tip_of(0, 1)});
  certify(node, first, item_kind::finalize);
  node.tell(batches_ready{first->id}).tell(executed{1, {}});
  BOOST_TEST(report(0, 1) == 1000);
  BOOST_TEST(report(2, 1) == 2000);
}

BOOST_AUTO_TEST_CASE(s15_a_finalization_is_stored_before_the_ancestors_are_executed) {
  subject node(not_first_leader);
  const auto first = block_after(node.genesis, 1, {tip_of(0, 1)});
  const auto second = block_after(first, 2, {tip_of(0, 2)});
  for (const auto& each : {first, second})
    node.propose(each).hear(node.other(),
                            certified(item_kind::notarize, each->content.view, each->id));
  const auto finalization = certified(item_kind::finalize, 2, second->id);
  node.hear(node.other(), finalization);
  const auto stored = place_of<persist>(node.last, [&](const persist& persist_effect) {
    const auto* kept = std::get_if<certificate>(&persist_effect.records.front());
    return kept != nullptr && kept->kind == item_kind::finalize;
  });
  BOOST_TEST(stored < place_of<deliver>(
                 node.last, [](const deliver&) { return true; }));
  node.boot(); // restarts before anything was executed
  BOOST_TEST(node.it->take_snapshot().finalized_view == 2u);
}

BOOST_AUTO_TEST_CASE(s16_a_node_without_its_vote_log_follows_and_never_votes) {
  subject node(not_first_leader);
  node.boot(true);
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.propose(block);
  BOOST_TEST(!node.voted(item_kind::notarize));
  node.hear(node.other(), certified(item_kind::finalize, 1, block->id));
  if (node.effects<deliver>().empty()) node.tell(batches_ready{block->id});
  BOOST_TEST(node.effects<deliver>().size() == 1u);
  BOOST_TEST(node.broadcasts<vote>().empty());
}

BOOST_AUTO_TEST_CASE(s16_a_node_is_up_to_date_only_if_enough_peers_confirm_its_height) {
  subject node(not_first_leader);
  const auto report = [&](int nth, block_height height, bool votes) {
    node.hear(node.other(nth), status{1'000'000, 0, height, false, votes});
    return node.it->take_snapshot().is_up_to_date;
  };
  BOOST_TEST(report(0, 5, true), "one peer may lie");
  BOOST_TEST(!report(1, 5, true));
  node.after_ms(delta_ms).after_ms(10 * delta_ms).after_ms(10 * delta_ms);
  BOOST_TEST(!node.it->take_snapshot().is_up_to_date,
             "although the peers do not send their blocks");
  BOOST_TEST(!report(1, 0, false), "this peer has lost its data, too");
  BOOST_TEST(report(0, 0, false), "nobody has more");
  node.tell(peer_down{node.other(0)});
  BOOST_TEST(!node.it->take_snapshot().is_up_to_date);
}

/// The disk was restored from an older copy, so only the peers have the newer votes.
BOOST_AUTO_TEST_CASE(s16_a_node_stops_voting_after_receiving_its_own_vote_that_its_log_lacks) {
  subject node(not_first_leader);
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.propose(block);
  BOOST_TEST_REQUIRE(node.voted(item_kind::notarize));
  node.hear(node.other(), certified(item_kind::notarize, 1, block->id, node.other(1)));
  BOOST_TEST(node.effects<stop_voting>().empty(), "this vote is in the log");
  const auto old_log = std::exchange(node.disk, {});
  const auto next = block_after(block, 2, {tip_of(1, 1)});
  const std::vector<wire_message> proofs{
      certified(item_kind::notarize, 1, block->id, node.other(1)),
      certified(item_kind::finalize, 2, next->id, node.other(1)),
      vote_of(node.self, item_kind::nullify, 1)};
  for (const auto& each : proofs) {
    node.disk.clear();
    node.boot();
    node.hear(node.other(), each);
    BOOST_TEST(node.effects<stop_voting>().size() == 1u);
    BOOST_TEST(node.it->take_snapshot().observing);
    node.propose(block);
    node.after_ms(60'000);
    BOOST_TEST(node.broadcasts<vote>().empty());
    BOOST_TEST(node.effects<stop_voting>().empty(), "once");
  }
  node.disk = old_log;
  node.boot();
  node.hear(node.other(), proofs[0]);
  BOOST_TEST(node.effects<stop_voting>().empty());
}

BOOST_AUTO_TEST_CASE(
    s16_a_leader_stops_voting_after_receiving_its_own_proposal_that_its_log_lacks) {
  subject leader(first_leader);
  leader.hear(leader.other(), proposal{block_after(leader.genesis, 1, {tip_of(0, 1)}), {}});
  BOOST_TEST(leader.effects<stop_voting>().size() == 1u);
}

BOOST_AUTO_TEST_CASE(s16_a_node_with_evidence_against_itself_stops_voting_and_reports_it) {
  const auto two = [](node_index signer) {
    return evidence{vote_of(signer, item_kind::finalize, 1, tip_of(0, 1).batch),
                    vote_of(signer, item_kind::nullify, 1)};
  };
  subject node(not_first_leader);
  node.tell(evidence_found{two(node.other())});
  BOOST_TEST(node.effects<stop_voting>().empty());
  node.tell(evidence_found{two(node.self)});
  BOOST_TEST(node.effects<stop_voting>().size() == 1u);

  subject informed(not_first_leader); // by a final block
  auto content = block_after(informed.genesis, 1, {tip_of(0, 1)})->content;
  content.contradictions = {two(informed.self)};
  const auto block = seal(keyed(first_leader), content);
  informed.hear(informed.other(), proposal{block, {}});
  informed.hear(informed.other(), certified(item_kind::finalize, 1, block->id));
  BOOST_TEST(informed.effects<stop_voting>().size() == 1u);
  BOOST_TEST(informed.effects<observed>().size() == 1u);
}

BOOST_AUTO_TEST_CASE(s16_after_a_restart_the_proposal_voted_for_is_still_the_first_one) {
  subject node(not_first_leader);
  node.propose(block_after(node.genesis, 1, {tip_of(0, 1)}));
  BOOST_TEST_REQUIRE(node.voted(item_kind::notarize));
  node.boot();
  node.propose(block_after(node.genesis, 1, {tip_of(1, 1)}));
  BOOST_TEST(!node.voted(item_kind::notarize));
  BOOST_TEST(node.effects<observed>().size() == 1u); // two proposals of one leader
}

BOOST_AUTO_TEST_CASE(s16_a_lone_node_counts_its_stored_votes_after_a_restart) {
  settings chosen;
  chosen.nodes = validator_set::make(domain.chain, domain.epoch, 1);
  chosen.keys = keyed(0);
  const ledger_tip tip{
      genesis_block(domain), {lane_tip{}}, genesis_execution(domain.chain), std::nullopt};
  std::vector<record> votes; // what remains after a crash before the certificates
  machine before(chosen, {tip, {}, false});
  before.handle({{1000, wall_ms}, started{}});
  before.handle({{1000, wall_ms}, work_changed{{tip_of(0, 1)}}});
  for (const auto& each :
       before.handle({{1001, wall_ms}, cut_built{tip.block->id, {tip_of(0, 1)}}}))
    if (const auto* kept = std::get_if<persist>(&each))
      for (const auto& entry : kept->records)
        if (!std::holds_alternative<certificate>(entry)) votes.push_back(entry);
  BOOST_TEST_REQUIRE(before.take_snapshot().finalized_view == 1u);
  machine after(chosen, {tip, votes, false});
  after.handle({{2000, wall_ms}, started{}});
  BOOST_TEST(after.take_snapshot().finalized_view == 1u);
}

BOOST_AUTO_TEST_CASE(s17_a_range_is_taken_only_if_it_links_to_a_certified_block) {
  const auto takes = [](auto spoil) {
    subject node(not_first_leader);
    const auto one = block_after(node.genesis, 1, {tip_of(0, 1)});
    const auto two = block_after(one, 3, {tip_of(1, 1)});
    fetched_range range{{one, two}, certified(item_kind::finalize, 3, two->id)};
    spoil(range, node.genesis);
    node.hear(node.other(), range);
    return node.it->take_snapshot().finalized_height == 2u;
  };
  BOOST_TEST(takes([](auto&, auto&) {}));
  BOOST_TEST(!takes(
      [](auto& range_reply, auto&) { range_reply.finalization.votes[0].second.raw[0] ^= 1; }));
  BOOST_TEST(!takes([](auto& range_reply, auto& genesis) {
    range_reply.blocks[0] = block_after(genesis, 1, {tip_of(2, 1)});
  }));
  BOOST_TEST(!takes([](auto& range_reply, auto&) { range_reply.blocks.pop_back(); }));
  BOOST_TEST(!takes([](auto& range_reply, auto&) {
    auto forged = *range_reply.blocks[0];
    forged.signed_by.raw[0] ^= 1;
    range_reply.blocks[0] = std::make_shared<const sealed_block>(forged);
  }));
}

namespace {
/// Blocks 1 to `height`. Each has the view of the same number.
std::vector<block_ptr> chain_on(const block_ptr& genesis, std::uint64_t height) {
  std::vector<block_ptr> chain{genesis};
  for (std::uint64_t i = 1; i <= height; ++i)
    chain.push_back(block_after(chain.back(), i, {tip_of(0, i)}));
  return chain;
}

/// The node that was asked for a range by the last event.
std::optional<node_index> asked_for_a_range(const subject& node) {
  for (const auto& each : node.effects<send>())
    if (std::holds_alternative<fetch_range>(each.message)) return each.to;
  return std::nullopt;
}

fetched_range range_of_one(const std::vector<block_ptr>& chain, std::uint64_t height) {
  return {{chain[height]}, certified(item_kind::finalize, height, chain[height]->id)};
}
} // namespace

BOOST_AUTO_TEST_CASE(s17_a_peer_that_served_a_range_is_asked_again_only_when_it_would_answer) {
  subject node(not_first_leader);
  const auto chain = chain_on(node.genesis, 3);
  const auto only = node.other();
  node.hear(only, status{50, 49, 49, false});
  BOOST_REQUIRE(asked_for_a_range(node) == only);
  node.after_ms(10).hear(only, range_of_one(chain, 1));
  BOOST_TEST(!asked_for_a_range(node).has_value());
  const auto alarms = node.effects<set_alarm>();
  BOOST_REQUIRE(alarms.size() == 1u);
  BOOST_TEST(alarms[0].at_monotonic_ms <= node.now.monotonic_ms + 60);
  node.after_ms(49); // the peer would still refuse
  BOOST_TEST(!asked_for_a_range(node).has_value());
  node.after_ms(11);
  BOOST_TEST((asked_for_a_range(node) == only));

  // Another peer that has the blocks is asked at once.
  const auto second = node.other(1);
  node.hear(second, status{50, 49, 49, false}).hear(only, range_of_one(chain, 2));
  BOOST_TEST((asked_for_a_range(node) == second));
}

BOOST_AUTO_TEST_CASE(s17_a_peer_that_did_not_answer_is_asked_again_after_its_next_status) {
  subject node(not_first_leader);
  const auto faulty = node.other();
  node.hear(faulty, status{50, 49, 49, false});
  BOOST_TEST_REQUIRE((asked_for_a_range(node) == faulty));
  for (int i = 0; i < 20; ++i) {
    node.after_ms(4 * delta_ms);
    BOOST_TEST(!asked_for_a_range(node).has_value());
  }
  node.hear(faulty, status{50, 49, 49, false});
  BOOST_TEST((asked_for_a_range(node) == faulty));
}

BOOST_AUTO_TEST_CASE(s17_a_peer_that_answers_is_preferred_to_one_that_did_not) {
  subject node(not_first_leader);
  const auto chain = chain_on(node.genesis, 2);
  const auto faulty = node.other();
  const auto good = node.other(1);
  node.hear(faulty, status{50, 49, 49, false});
  BOOST_REQUIRE(asked_for_a_range(node) == faulty);
  node.hear(good, status{50, 49, 49, false});
  node.after_ms(4 * delta_ms);
  BOOST_REQUIRE(asked_for_a_range(node) == good);
  node.hear(faulty, status{50, 49, 49, false}).hear(good, range_of_one(chain, 1));
  BOOST_TEST(!asked_for_a_range(node).has_value());
  node.after_ms(60);
  BOOST_TEST((asked_for_a_range(node) == good));
}

BOOST_AUTO_TEST_CASE(s17_7_new_blocks_do_not_pile_up_while_a_node_catches_up) {
  subject node(not_first_leader);
  const auto chain = chain_on(node.genesis, 1000);
  const auto finalized = [&](view_number view) {
    return certified(item_kind::finalize, view, chain[view]->id);
  };
  node.hear(node.other(), finalized(50));
  for (view_number view = 51; view <= 1000; ++view) {
    if (view % 100 != 0 || view > 900) node.hear(node.other(), proposal{chain[view], {}});
    node.hear(node.other(), finalized(view));
  }
  BOOST_TEST(node.it->take_snapshot().blocks_held < 260u);
  BOOST_TEST(node.it->take_snapshot().views_held < 260u);

  // The peers have executed less than is final, and the node still reaches the newest block.
  node.hear(node.other(), fetched_range{{&chain[1], &chain[901]}, finalized(900)});
  BOOST_TEST(node.it->take_snapshot().finalized_height == 1000u);
}

BOOST_AUTO_TEST_CASE(s17_8_blocks_that_no_peer_has_executed_are_fetched_at_any_depth) {
  // All nodes lost power with a backlog. This one had not voted for two of the old blocks.
  for (const auto kind : {item_kind::finalize, item_kind::notarize}) {
    subject node(not_first_leader);
    const auto chain = chain_on(node.genesis, 400);
    for (view_number view = 1; view <= 400; ++view) {
      if (view != 2 && view != 5) node.disk.emplace_back(kept_block{chain[view]});
      node.disk.emplace_back(view < 400 ? certified(item_kind::nullify, view)
                                        : certified(kind, view, chain[view]->id));
    }
    node.boot();
    std::set<view_number> fetched;
    for (int round = 0; round < 8; ++round)
      for (const auto& sent : node.after_ms(delta_ms).effects<send>())
        for (const auto& block : chain)
          if (const auto* asked = std::get_if<fetch_block>(&sent.message);
              asked != nullptr && asked->block == block->id) {
            fetched.insert(block->content.view);
            node.hear(sent.to, fetched_block{block});
          }
    BOOST_TEST((fetched == std::set<view_number>{2, 5}));
    BOOST_TEST(node.it->take_snapshot().finalized_height
               == (kind == item_kind::finalize ? 400u : 0u));
  }
}

BOOST_AUTO_TEST_CASE(s17_8_a_single_peer_cannot_feed_a_node_its_gap_from_the_top) {
  subject node(not_first_leader);
  const auto chain = chain_on(node.genesis, 100);
  const auto faulty = node.other();
  node.tell(peer_down{node.other(1)}).tell(peer_down{node.other(2)});
  node.hear(faulty, certified(item_kind::finalize, 100, chain[100]->id));
  for (view_number view = 100; view > 1; --view)
    node.hear(faulty, fetched_block{chain[view]});
  BOOST_TEST(node.it->take_snapshot().blocks_held < 12u);
}

BOOST_AUTO_TEST_CASE(s17_a_long_range_is_accepted_when_no_finalization_lies_within_it) {
  subject node(not_first_leader);
  const auto chain = chain_on(node.genesis, 3000);
  node.hear(node.other(), fetched_range{{chain.begin() + 1, chain.end()},
                                        certified(item_kind::finalize, 3000, chain[3000]->id)});
  BOOST_TEST(node.it->take_snapshot().finalized_height == 3000u);
}

BOOST_AUTO_TEST_CASE(s17_blocks_that_do_not_link_to_the_certified_one_are_not_held) {
  subject node(not_first_leader);
  const auto one = block_after(node.genesis, 1, {tip_of(0, 1)});
  const auto two = block_after(one, 3, {tip_of(1, 1)});
  const auto before = node.it->take_snapshot().blocks_held;
  node.hear(node.other(), fetched_range{{block_after(node.genesis, 1, {tip_of(2, 1)}), two},
                                        certified(item_kind::finalize, 3, two->id)});
  BOOST_TEST(node.it->take_snapshot().blocks_held == before);
}

BOOST_AUTO_TEST_CASE(s18_two_contradicting_votes_of_one_node_are_evidence_once) {
  subject node(not_first_leader);
  const auto faulty = node.other();
  const auto digest_of = [](std::string_view text) {
    return hash(digest_kind::block, as_bytes(text));
  };
  node.hear(faulty, vote_of(faulty, item_kind::notarize, 1, digest_of("a")));
  node.hear(faulty, vote_of(faulty, item_kind::nullify, 1));
  BOOST_TEST(node.effects<observed>().empty()); // these two do not contradict
  node.hear(faulty, vote_of(faulty, item_kind::notarize, 1, digest_of("b")));
  BOOST_TEST(node.effects<observed>().size() == 1u);
  node.hear(faulty, vote_of(faulty, item_kind::notarize, 1, digest_of("c")));
  BOOST_TEST(node.effects<observed>().empty());
}

/// Has built the notarization of `block` without the vote of `late()`.
struct notarizing_node : subject {
  const block_ptr block = block_after(genesis, 1, {tip_of(0, 1)});

  notarizing_node() : subject(not_first_leader) {
    propose(block);
    for (const auto voter : {other(0), other(1)})
      hear(voter, vote_of(voter, item_kind::notarize, 1, block->id));
  }
  node_index late() const { return other(2); }
  vote late_vote(bool is_genuine = true) const {
    auto ballot = vote_of(late(), item_kind::notarize, 1, block->id);
    if (!is_genuine) ballot.signed_by.raw[0] ^= 1;
    return ballot;
  }
};

BOOST_AUTO_TEST_CASE(s4_4_a_vote_after_the_notarization_is_not_verified) {
  notarizing_node node;
  const auto before = node.verified;
  node.hear(node.late(), node.late_vote());
  BOOST_TEST(node.verified == before);
}

BOOST_AUTO_TEST_CASE(s4_4_a_late_vote_is_evidence_only_if_it_is_genuine) {
  for (const auto kind : {item_kind::notarize, item_kind::finalize})
    for (const bool is_genuine : {true, false})
      for (const bool comes_first : {true, false}) {
        notarizing_node node;
        auto first = node.late_vote(is_genuine);
        auto second = vote_of(node.late(), kind, 1, domain.chain);
        if (!comes_first) std::swap(first, second);
        node.hear(node.late(), first).hear(node.late(), second);
        BOOST_TEST(node.effects<observed>().size() == (is_genuine ? 1u : 0u));
      }
}

BOOST_AUTO_TEST_CASE(s4_4_a_late_vote_is_sent_back_only_if_it_is_genuine) {
  for (const bool is_genuine : {true, false}) {
    notarizing_node node;
    node.hear(node.late(), node.late_vote(is_genuine)).tell(peer_up{node.late()});
    const auto sent = node.effects<send>();
    BOOST_TEST(std::holds_alternative<vote>(sent.at(0).message) == is_genuine);
  }
}

BOOST_AUTO_TEST_CASE(s18_a_vote_inside_a_certificate_is_evidence_too) {
  subject node(not_first_leader);
  const auto digest_of = [](std::string_view text) {
    return hash(digest_kind::block, as_bytes(text));
  };
  const auto faulty = node.other();
  node.hear(faulty, vote_of(faulty, item_kind::notarize, 1, digest_of("a")));
  node.hear(node.other(1), certified(item_kind::notarize, 1, digest_of("b"), node.self));
  const auto shown = node.effects<observed>();
  BOOST_TEST_REQUIRE(shown.size() == 1u);
  BOOST_TEST(shown[0].proof.first.signer == faulty);
}

namespace {
/// Two contradicting votes of `signer`.
evidence two_votes(node_index signer, view_number view) {
  return {vote_of(signer, item_kind::notarize, view, hash(digest_kind::block, as_bytes("a"))),
          vote_of(signer, item_kind::notarize, view, hash(digest_kind::block, as_bytes("b")))};
}

void hear_both(subject& node, const evidence& equivocation) {
  node.hear(equivocation.first.signer, equivocation.first)
      .hear(equivocation.first.signer, equivocation.second);
}

/// The block that the leader proposes on `parent` when it has work.
block_ptr proposed_on(subject& leader, const block_ptr& parent, std::vector<lane_tip> cut) {
  leader.tell(work_changed{cut})
      .after_ms(settings{}.gather_ms)
      .tell(cut_built{parent->id, cut});
  const auto proposals = leader.broadcasts<proposal>();
  return proposals.empty() ? nullptr : proposals.front().block;
}
} // namespace

BOOST_AUTO_TEST_CASE(s18_a_leader_puts_evidence_into_its_next_block) {
  subject leader(first_leader);
  const auto faulty = leader.other();
  const auto votes = two_votes(faulty, 2);
  hear_both(leader, votes);
  const evidence batches{vote_of(faulty, item_kind::batch, 1, tip_of(faulty, 1).batch),
                         vote_of(faulty, item_kind::batch, 1, tip_of(faulty, 2).batch)};
  leader.tell(evidence_found{batches});
  leader.tell(evidence_found{batches});
  BOOST_TEST(leader.it->take_snapshot().pending_evidence == 2u);
  const auto block = proposed_on(leader, leader.genesis, {tip_of(0, 1)});
  BOOST_TEST_REQUIRE(block);
  BOOST_TEST((block->content.contradictions == std::vector{votes, batches}));
}

BOOST_AUTO_TEST_CASE(s18_evidence_against_one_node_leaves_room_for_evidence_against_others) {
  subject leader(first_leader);
  const auto faulty = leader.other(0), another = leader.other(1);
  for (std::uint64_t seq = 1; seq < 300; ++seq)
    leader.tell(
        evidence_found{{vote_of(faulty, item_kind::batch, seq, tip_of(faulty, 1).batch),
                        vote_of(faulty, item_kind::batch, seq, tip_of(faulty, 2).batch)}});
  BOOST_TEST(leader.it->take_snapshot().pending_evidence == 256u);
  hear_both(leader, two_votes(another, 2));
  BOOST_TEST(leader.it->take_snapshot().pending_evidence == 257u);
}

BOOST_AUTO_TEST_CASE(s18_evidence_in_a_proposal_is_verified_once_while_batches_are_missing) {
  subject node(not_first_leader);
  auto content = block_after(node.genesis, 1, {tip_of(0, 1)})->content;
  content.contradictions = {two_votes(0, 3), two_votes(0, 4)};
  const auto block = seal(keyed(first_leader), content);
  node.hear(first_leader, proposal{block, {}});
  BOOST_TEST(!node.effects<batches_wanted>().empty());
  const auto before = node.verified;
  for (int i = 0; i < 10; ++i)
    node.tell(work_changed{{tip_of(0, 1)}}); // checks the proposal again each time
  BOOST_TEST(node.verified == before);
  node.tell(batches_ready{block->id});
  BOOST_TEST(node.voted(item_kind::notarize));
}

BOOST_AUTO_TEST_CASE(s18_a_proposal_with_invalid_evidence_gets_no_vote) {
  subject node(not_first_leader);
  auto content = block_after(node.genesis, 1, {tip_of(0, 1)})->content;
  content.contradictions = {two_votes(0, 3)};
  content.contradictions[0].second.signed_by.raw[0] ^= 1;
  node.propose(seal(keyed(first_leader), content));
  BOOST_TEST(!node.voted(item_kind::notarize));
}

BOOST_AUTO_TEST_CASE(s18_evidence_alone_is_not_work) {
  subject leader(first_leader);
  hear_both(leader, two_votes(leader.other(), 2));
  leader.after_ms(10 * delta_ms);
  BOOST_TEST(leader.broadcasts<proposal>().empty());
  BOOST_TEST(!leader.it->take_snapshot().pending);
}

BOOST_AUTO_TEST_CASE(
    s18_a_block_takes_as_much_evidence_as_the_limit_allows_and_the_rest_waits) {
  subject leader(first_leader);
  for (view_number view = 2; view < 8; ++view)
    hear_both(leader, two_votes(leader.other(), view));
  const auto block = proposed_on(leader, leader.genesis, {tip_of(0, 1)});
  BOOST_TEST_REQUIRE(block);
  BOOST_TEST_REQUIRE(block->content.contradictions.size() == limits::max_block_evidence);
  for (std::size_t i = 0; i < limits::max_block_evidence; ++i)
    BOOST_TEST(block->content.contradictions[i].first.position == i + 2);
}

BOOST_AUTO_TEST_CASE(s18_evidence_in_a_final_block_is_not_included_again) {
  const auto second_leader = nodes.leader(2);
  const auto includes_evidence = [&](bool first_block_has_it) {
    subject leader(second_leader);
    const auto faulty = leader.other();
    const auto votes = two_votes(faulty, 3);
    hear_both(leader, votes);
    auto content = block_after(leader.genesis, 1, {tip_of(0, 1)})->content;
    if (first_block_has_it) content.contradictions = {votes};
    const auto one = seal(keyed(first_leader), content);
    leader.propose(one);
    leader.hear(leader.other(), certified(item_kind::notarize, 1, one->id));
    const auto two = proposed_on(leader, one, {tip_of(0, 1), tip_of(1, 1)});
    BOOST_TEST_REQUIRE(two);
    const bool beside_notarized = !two->content.contradictions.empty();
    leader.hear(leader.other(), certified(item_kind::finalize, 1, one->id));
    leader.tell(evidence_found{votes}); // the same evidence again
    BOOST_TEST(leader.it->take_snapshot().pending_evidence == (first_block_has_it ? 0u : 1u));
    return beside_notarized;
  };
  BOOST_TEST(includes_evidence(false));
  BOOST_TEST(!includes_evidence(true)); // an ancestor has it, final or not
}

BOOST_AUTO_TEST_CASE(a_peer_is_shown_with_its_first_differing_height_until_it_agrees_again) {
  subject node(not_first_leader);
  const auto mine = hash(digest_kind::execution, as_bytes("mine"));
  auto block = node.genesis;
  const auto shown_after = [&](block_height height, const digest& theirs) {
    block = block_after(block, height, {tip_of(0, height)});
    node.propose(block);
    node.hear(node.other(), certified(item_kind::finalize, height, block->id));
    node.tell(executed{height, mine});
    node.hear(node.other(),
              attestation{keyed(node.other()).make(item_kind::attestation, height, theirs)});
    const auto state = node.it->describe(0);
    std::int64_t shown = 0;
    for (const auto& peer : state.peers)
      shown += peer.differs_at.value_or(0);
    return shown;
  };
  const auto other = hash(digest_kind::execution, as_bytes("other"));
  BOOST_TEST(shown_after(1, other) == 1);
  BOOST_TEST(shown_after(2, other) == 1);
  BOOST_TEST(shown_after(3, mine) == 0);
}

BOOST_AUTO_TEST_CASE(a_node_halts_when_f_plus_1_others_attest_a_different_execution) {
  subject node(not_first_leader);
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.propose(block);
  node.hear(node.other(), certified(item_kind::finalize, 1, block->id));
  node.tell(executed{1, hash(digest_kind::execution, as_bytes("mine"))});
  const auto theirs = hash(digest_kind::execution, as_bytes("theirs"));
  node.hear(node.other(0),
            attestation{keyed(node.other(0)).make(item_kind::attestation, 1, theirs)});
  BOOST_TEST(node.effects<halted>().empty()); // one node may be faulty
  node.hear(node.other(1),
            attestation{keyed(node.other(1)).make(item_kind::attestation, 1, theirs)});
  BOOST_TEST(node.effects<halted>().size() == 1u);
}

BOOST_AUTO_TEST_CASE(
    s10_5_an_attestation_with_a_false_signature_enters_no_head_and_halts_nobody) {
  for (const char* root : {"mine", "theirs"}) {
    subject node(not_first_leader);
    const auto attest = [&](int nth) {
      auto item =
          keyed(node.other(nth))
              .make(item_kind::attestation, 1, hash(digest_kind::execution, as_bytes(root)));
      item.signed_by.raw[0] ^= 1;
      node.hear(node.other(nth), attestation{item});
    };
    const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
    node.propose(block);
    node.hear(node.other(), certified(item_kind::finalize, 1, block->id));
    attest(0); // before this node has executed the block
    node.tell(executed{1, hash(digest_kind::execution, as_bytes("mine"))});
    attest(1);
    BOOST_TEST((!node.it->take_snapshot().head && node.effects<halted>().empty()));
  }
}

BOOST_AUTO_TEST_CASE(s37_a_head_needs_a_quorum_with_the_own_root) {
  subject node(not_first_leader);
  const auto mine = hash(digest_kind::execution, as_bytes("mine"));
  const auto attest = [&](int nth, const digest& root) {
    node.hear(node.other(nth),
              attestation{keyed(node.other(nth)).make(item_kind::attestation, 1, root)});
  };
  const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.propose(block);
  node.hear(node.other(), certified(item_kind::finalize, 1, block->id));
  attest(0, mine); // before this node has executed the block
  node.tell(executed{1, mine});
  attest(0, mine);
  attest(1, block->id);
  BOOST_TEST(!node.it->take_snapshot().head);
  attest(2, mine);
  const auto head = node.it->take_snapshot().head;
  BOOST_TEST_REQUIRE((head && head->signatures.size() == 3));
  for (const auto& [signer, signed_by] : head->signatures)
    BOOST_TEST(keyed(0).check({item_kind::attestation, signer, 1, mine, signed_by}));

  const auto repeats_for = [&](block_height executed_height, block_height head_height) {
    node.hear(node.other(), status{2, 1, executed_height, false, true, head_height});
    return std::ranges::any_of(node.effects<send>(), [](const send& each) {
      return std::holds_alternative<attestation>(each.message);
    });
  };
  BOOST_TEST(repeats_for(1, 0));
  BOOST_TEST(!repeats_for(1, 1));
  BOOST_TEST(!repeats_for(0, 0));
}

// --- epochs: actors/consensus/MEMBERSHIP.md

static const digest next_voter_set = hash(digest_kind::voter_set, as_bytes("next"));

static block_ptr closing_block(const block_ptr& parent, view_number view,
                               closing closes = {next_voter_set, {}},
                               std::vector<lane_tip> cut = {}) {
  auto x = block_after(parent, view, std::move(cut))->content;
  x.closes = closes;
  x.executed.height = parent->content.closes ? 0 : parent->content.height;
  return seal(keyed(nodes.leader(view)), x);
}

BOOST_AUTO_TEST_CASE(s22_a_sealed_voter_set_is_work_and_the_leader_closes) {
  subject leader(first_leader);
  leader.sealed = next_voter_set;
  leader.boot();
  BOOST_TEST((std::get<own_proposal>(leader.disk.at(0)).block->content.closes
              == closing{next_voter_set, {}}));
}

BOOST_AUTO_TEST_CASE(s22_only_the_sealed_voter_set_without_batches_is_notarized) {
  const auto notarizes = [](std::optional<digest> sealed, std::vector<lane_tip> cut) {
    subject node(not_first_leader);
    node.sealed = sealed;
    node.boot();
    node.propose(closing_block(node.genesis, 1, {next_voter_set, {}}, std::move(cut)));
    BOOST_TEST(node.voted(item_kind::notarize) != node.voted(item_kind::nullify));
    return node.voted(item_kind::notarize);
  };
  BOOST_TEST(notarizes(next_voter_set, {}));
  BOOST_TEST(!notarizes(std::nullopt, {}));
  BOOST_TEST(!notarizes(domain.chain, {}));
  BOOST_TEST(!notarizes(next_voter_set, {tip_of(0, 1)}));
}

BOOST_AUTO_TEST_CASE(s22_a_node_that_is_behind_waits_for_its_own_execution) {
  subject node(nodes.leader(4));
  const auto sealing = block_after(node.genesis, 1, {tip_of(0, 1)});
  node.propose(sealing).hear(node.other(), certified(item_kind::finalize, 1, sealing->id));
  BOOST_TEST(node.propose(closing_block(sealing, 2)).broadcasts<vote>().empty());
  BOOST_TEST(node.tell(executed{1, genesis_execution(domain.chain), next_voter_set})
                 .voted(item_kind::notarize));
}

BOOST_AUTO_TEST_CASE(s23_only_flush_blocks_follow_the_closing_block) {
  const auto last = closing_block(genesis_block(domain), 1);
  const auto notarizes = [&](const block_ptr& child) {
    subject node(nodes.leader(4));
    return node.propose(last)
        .propose(child, {certified(item_kind::notarize, 1, last->id)})
        .voted(item_kind::notarize);
  };
  BOOST_TEST(notarizes(closing_block(last, 2, {next_voter_set, last->id})));
  BOOST_TEST(!notarizes(closing_block(last, 2)));
  BOOST_TEST(!notarizes(block_after(last, 2, {tip_of(0, 1)})));
}

BOOST_AUTO_TEST_CASE(s23_a_final_flush_block_proves_the_closing_block_and_is_not_delivered) {
  subject node(nodes.leader(4));
  const auto last = closing_block(node.genesis, 1);
  const closing flushes{next_voter_set, last->id};
  const auto flush = closing_block(closing_block(last, 2, flushes), 3, flushes);
  node.tell(received{
      7, fetched_range{{last, flush}, certified(item_kind::finalize, 3, flush->id)}, 2});
  const auto delivered = node.effects<deliver>();
  BOOST_TEST_REQUIRE(delivered.size() == 1u);
  BOOST_TEST((delivered[0].proof.value().blocks == std::vector{last, flush}));
  BOOST_TEST(!node.it->take_snapshot().pending);
}

BOOST_AUTO_TEST_CASE(s24_signatures_of_nodes_that_do_not_vote_never_count) {
  subject node(3);
  auto with_stranger = certified(item_kind::nullify, 1);
  with_stranger.votes.back() = {7, vote_of(7, item_kind::nullify, 1).signed_by};
  node.hear(0, with_stranger);
  for (const node_index each : {5, 6, 7})
    node.hear(0, vote_of(each, item_kind::nullify, 1));
  BOOST_TEST(node.it->take_snapshot().frontier == 1u);
}

BOOST_AUTO_TEST_CASE(s24_signatures_for_another_epoch_never_count) {
  auto later = keyed(0);
  later.domain.epoch = 2;
  const auto certificate = certified(item_kind::nullify, 1);
  BOOST_TEST(verify(certificate, nodes, keyed(0)).has_value());
  BOOST_TEST(!verify(certificate, nodes, later));
}

BOOST_AUTO_TEST_CASE(s26_a_peer_in_a_later_epoch_is_asked_for_blocks_and_not_muted) {
  subject node(3);
  auto later = keyed(0);
  later.domain.epoch = 2;
  for (view_number view = 1; view < 12; ++view)
    node.tell(received{0, later.make(item_kind::nullify, view, {}), 2});
  node.tell(received{0, status{5, 4, 1, false}, 2});
  BOOST_TEST(std::holds_alternative<fetch_range>(node.effects<send>().at(0).message));
}

BOOST_AUTO_TEST_CASE(s25_3_a_block_cannot_extend_the_lane_of_a_retired_node) {
  for (const node_index lane : {3, 4}) {
    subject node(not_first_leader);
    settings chosen{.nodes = nodes, .keys = keyed(node.self)};
    chosen.nodes.lanes = 5;
    auto tip = node.tip();
    tip.full_cut.push_back({4, 0, {}});
    node.it.emplace(chosen, recovered{tip});
    node.tell(started{});
    for (const int nth : {0, 1, 2})
      node.tell(peer_up{node.other(nth)}).hear(node.other(nth), status{1, 0, 0, false});
    node.propose(block_after(node.genesis, 1, {tip_of(lane, 1)}));
    BOOST_TEST(node.voted(lane == 4 ? item_kind::nullify : item_kind::notarize));
  }
}

BOOST_AUTO_TEST_CASE(s26_4_a_peer_that_enters_the_epoch_is_greeted_once) {
  subject node(3);
  settings chosen{.nodes = nodes, .keys = keyed(node.self)};
  chosen.nodes.epoch = chosen.keys.domain.epoch = 2;
  node.it.emplace(chosen, recovered{node.tip()});
  node.tell(started{}).tell(peer_up{0});
  const auto greets = [&](std::uint32_t epoch) {
    node.tell(received{0, status{1, 0, 0, false}, epoch});
    return std::ranges::any_of(node.effects<send>(), [](const send& send_effect) {
      return send_effect.to == 0 && std::holds_alternative<status>(send_effect.message);
    });
  };
  BOOST_TEST(!greets(1));
  BOOST_TEST(greets(2));
  BOOST_TEST(!greets(2));
}

static recovery_plan plan_after(const block_ptr& base) {
  return recovery_plan::make(*base, {.next = {.epoch = 2, .lanes = 4, .voters = {{0}, {1}}}});
}

BOOST_AUTO_TEST_CASE(s30_4_no_message_replaces_the_consent_of_the_operator) {
  subject node(not_first_leader);
  const auto base = block_after(node.genesis, 1, {});
  const auto plan = plan_after(base);
  const fetched_range range{{base, plan.block}, plan.as_handover().proof.finalization};
  node.hear(node.other(), range.finalization).hear(node.other(), range);
  BOOST_TEST(node.it->take_snapshot().finalized_height == 0u);
  node.recovery = plan;
  node.boot();
  node.hear(node.other(), range);
  BOOST_TEST_REQUIRE(node.effects<deliver>().size() == 2u);
  BOOST_TEST(node.effects<deliver>()[1].proof.has_value());
}

BOOST_AUTO_TEST_CASE(s30_5_finalizations_of_the_lost_part_are_ignored) {
  subject node(not_first_leader);
  node.recovery = plan_after(block_after(node.genesis, 1, {}));
  node.boot();
  const auto lost = block_after(node.genesis, 5, {});
  const auto finalization = certified(item_kind::finalize, 5, lost->id);
  node.hear(node.other(), finalization).hear(node.other(), fetched_range{{lost}, finalization});
  BOOST_TEST(node.it->take_snapshot().finalized_height == 0u);
  BOOST_TEST(!node.it->take_snapshot().halted);
}

BOOST_AUTO_TEST_CASE(s25_4_evidence_of_another_epoch_is_not_kept) {
  subject node(3);
  auto old = keyed(0);
  old.domain.epoch = 0;
  node.tell(evidence_found{{old.make(item_kind::batch, 1, next_voter_set),
                            old.make(item_kind::batch, 1, domain.chain)}});
  BOOST_TEST(node.it->take_snapshot().pending_evidence == 0u);
}

// --- S31.5 to S31.7: subscriptions

namespace {

constexpr node_index observer = 5, first_choice = observer % 4;

fetched_range final_range(const block_ptr& block) {
  return {{block}, certified(item_kind::finalize, block->content.view, block->id, 3)};
}

head_message head_of(block_height height, const digest& root) {
  return {{1, height, root, certified(item_kind::attestation, height, root, 3).votes}};
}

void all_voters_report(subject& node, block_height height, block_height head_height = 0) {
  for (node_index i = 0; i < 4; ++i)
    node.hear(i, status{height + 1, height, height, false, true, head_height});
}

template <class Message>
std::vector<node_index> recipients_of(const subject& node) {
  for (const auto& each : node.effects<multicast>())
    if (std::holds_alternative<Message>(each.message)) return each.to;
  return {};
}

} // namespace

BOOST_AUTO_TEST_CASE(s31_5_a_voter_passes_final_blocks_and_heads_only_to_its_subscribers) {
  subject voter(not_first_leader);
  for (const node_index peer : {5, 6, 7}) {
    voter.tell(peer_up{peer, true});
    voter.hear(peer, status{.source = peer == 6 ? voter.other() : voter.self});
  }
  voter.hear(7, status{.source = voter.other()});
  voter.hear(7, status{.source = voter.self}); // too soon
  const auto first = block_after(voter.genesis, 1, {}), second = block_after(first, 2, {});
  voter.hear(voter.other(),
             fetched_range{{first, second}, certified(item_kind::finalize, 2, second->id)});
  BOOST_TEST_REQUIRE(voter.effects<multicast>().size() == 1u);
  BOOST_TEST(recipients_of<fetched_range>(voter) == std::vector<node_index>{5});
  BOOST_TEST(std::get<fetched_range>(voter.effects<multicast>()[0].message).blocks.size()
             == 2u);
  voter.tell(executed{2, second->id}).after_ms(100);
  for (const auto signer : {voter.other(0), voter.other(1)})
    voter.hear(signer, attestation{keyed(signer).make(item_kind::attestation, 2, second->id)});
  BOOST_TEST(recipients_of<head_message>(voter) == std::vector<node_index>{5});
  voter.hear(6, status{});
  BOOST_TEST(voter.effects<send>().empty(), "it repeats nothing to an observer");
}

BOOST_AUTO_TEST_CASE(s31_6_an_observer_takes_only_what_a_quorum_has_signed) {
  subject node(observer);
  const auto block = block_after(node.genesis, 1, {});
  auto forged = final_range(block);
  forged.finalization.votes[2].second = forged.finalization.votes[1].second;
  BOOST_TEST(node.hear(first_choice, forged).effects<deliver>().empty());
  BOOST_TEST(node.hear(first_choice, final_range(block)).effects<deliver>().size() == 1u);
  auto false_head = head_of(1, block->id);
  false_head.head.signatures[2].second = false_head.head.signatures[1].second;
  node.hear(first_choice, false_head).tell(executed{1, block->id});
  BOOST_TEST(!node.it->take_snapshot().head);
  BOOST_TEST(!!node.hear(first_choice, head_of(1, block->id)).it->take_snapshot().head);
}

BOOST_AUTO_TEST_CASE(s31_6_an_observer_halts_at_a_head_with_another_root) {
  subject node(observer);
  const auto block = block_after(node.genesis, 1, {});
  node.hear(first_choice, final_range(block)).tell(executed{1, block->id});
  BOOST_TEST(node.hear(first_choice, head_of(1, domain.chain)).it->take_snapshot().halted);
}

BOOST_AUTO_TEST_CASE(s31_6_blocks_beyond_a_gap_are_kept_and_the_gap_is_fetched_at_once) {
  subject node(observer);
  const auto missed = block_after(node.genesis, 1, {}), next = block_after(missed, 2, {});
  all_voters_report(node, 1);
  node.hear(first_choice, final_range(next));
  const auto requests = node.effects<send>();
  const auto asked = std::ranges::find_if(
      requests, [](const send& x) { return std::holds_alternative<fetch_range>(x.message); });
  BOOST_TEST_REQUIRE((asked != requests.end()));
  BOOST_TEST(node.hear(asked->to, final_range(missed)).effects<deliver>().size() == 2u);
}

BOOST_AUTO_TEST_CASE(s31_7_an_observer_leaves_a_source_that_withholds_blocks_batches_or_heads) {
  enum withheld { nothing, blocks, batches, heads };
  for (const auto kind : {nothing, blocks, batches, heads}) {
    subject node(observer);
    const auto block = block_after(node.genesis, 1, {tip_of(0, 1)});
    all_voters_report(node, 1, 1);
    node.hear(kind == blocks ? 0 : first_choice, final_range(block));
    if (kind != batches) node.tell(batches_ready{block->id}).tell(executed{1, block->id});
    if (kind != heads) node.hear(first_choice, head_of(1, block->id));
    all_voters_report(node.after_ms(2 * delta_ms - 1), 1, 1);
    BOOST_TEST((node.it->source() == first_choice), "too early in case " << kind);
    all_voters_report(node.after_ms(1), 1, 1);
    BOOST_TEST((node.it->source() == first_choice) == (kind == nothing), "case " << kind);
  }
}

BOOST_AUTO_TEST_CASE(s31_7_an_observer_that_catches_up_keeps_its_source) {
  subject node(observer);
  std::vector chain{node.genesis};
  for (view_number view = 1; view <= 5; ++view)
    chain.push_back(block_after(chain.back(), view, {}));
  node.hear(first_choice, final_range(chain[5]));
  for (block_height height = 1; height < 4; ++height) {
    all_voters_report(node, 5);
    BOOST_TEST((node.it->source() == first_choice));
    node.hear(0, final_range(chain[height])).after_ms(2 * delta_ms);
  }
}

BOOST_AUTO_TEST_CASE(s31_7_a_source_cannot_escape_its_pause_by_reporting_a_low_height) {
  subject node(observer);
  all_voters_report(node, 1000);
  node.hear(first_choice, status{});
  all_voters_report(node, 1000);
  BOOST_TEST((node.it->source() != first_choice));
}

BOOST_AUTO_TEST_CASE(s31_7_false_heights_of_f_voters_do_not_change_the_source) {
  constexpr node_index candidate = 6;
  const status boast{99, 99, 99, false, true, 99};
  subject node(observer);
  node.tell(peer_up{candidate});
  for (int second = 0; second < 5; ++second) {
    for (node_index i = 0; i < 4; ++i)
      node.hear(i, i == 0 ? boast : status{1});
    node.hear(candidate, boast);
    BOOST_TEST((node.after_ms(1000).it->source() == first_choice));
  }
}

BOOST_AUTO_TEST_CASE(s31_7_the_subscribers_of_a_lost_voter_spread_and_return_after_a_pause) {
  std::set<node_index> second_choices;
  for (const node_index number : {observer + 0, observer + 4, observer + 8}) {
    subject node(number);
    node.tell(peer_down{first_choice});
    second_choices.insert(node.broadcasts<status>().at(0).source.value());
    node.tell(peer_up{first_choice});
    for (int deltas = 0; deltas < 60; ++deltas) {
      BOOST_TEST_REQUIRE((node.it->source() != first_choice));
      all_voters_report(node.after_ms(delta_ms), 0);
    }
    BOOST_TEST((node.it->source() == first_choice));
  }
  BOOST_TEST((second_choices == std::set<node_index>{0, 2, 3}));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace consensus_rules_tests
