// A node fetches a checkpoint and old blocks (S40, S41) from seven peers, of which two lie
// together. A seed selects delays, losses and lies.
#include "actors/machines/history/holdings.hpp"
#include "actors/machines/history/verifiers.hpp"
#include "messages/proofs/merkle.hpp"
#include "tests/long_tests.hpp"

#include <boost/test/unit_test.hpp>
#include <numeric>
#include <random>

namespace history_seeds_tests {

using namespace tallymesh;
using namespace tallymesh::history;

namespace {

constexpr node_index peers = 7, liars = 2;
constexpr std::size_t witnesses = liars + 1;
constexpr block_height chain_height = 6;

/// Two epochs. Each block has a batch with two operations, and a change for each.
struct small_chain {
  digest id = hash(digest_kind::genesis, as_bytes("chain"));
  std::vector<signing_key> keys;
  voter_set first{.epoch = 1, .lanes = 4};
  handover ended;
  std::vector<verified_block> blocks;
  std::vector<digest> leaves;
  std::vector<checkpoint_chunk> chunks;
  checkpoint_id checkpoint;

  small_chain() {
    initialise_crypto();
    for (node_index i = 0; i < 4; ++i) {
      keys.push_back(signing_key::from_seed({static_cast<std::uint8_t>(i + 1)}));
      first.voters.push_back(
          {i, "n" + std::to_string(i), "", keys[i].public_part(), keys[i].public_part()});
    }
    ended.next = first;
    ended.next.epoch = 2;
    while (blocks.size() < chain_height)
      add_block();
    ended.proof = {{blocks[2].block}, *blocks[2].finalization};
    add_checkpoint();
  }

  credentials signer(node_index node, std::uint32_t epoch) const {
    return ed25519_credentials(node, {id, epoch}, keys[node], {});
  }
  epoch_keys known_keys(bool has_handover) const {
    return {id, first, {}, std::span(&ended, has_handover ? 1 : 0)};
  }

  void add_block() {
    const auto height = blocks.size() + 1;
    const std::uint32_t epoch = height <= 3 ? 1 : 2;
    verified_block next;
    next.full_cut = blocks.empty() ? with_all_lanes({}, 4) : blocks.back().full_cut;
    block content{.epoch = epoch, .view = height, .height = height, .parent_view = height - 1};
    next.result = {.height = height, .previous = leaves.empty() ? digest() : leaves.back()};
    if (height == 3)
      content.closes = closing{ended.next.id(), {}};
    else
      add_operations(epoch, next, content);
    const auto leader = first.validators(id).leader(height),
               later = ended.next.validators(id).leader(height);
    next.block = seal(signer(epoch == 1 ? leader : later, epoch), content);
    next.result.block = next.block->id;
    auto& votes =
        next.finalization.emplace(certificate{item_kind::finalize, height, next.block->id, {}})
            .votes;
    for (node_index i = 0; i < 3; ++i)
      votes.emplace_back(
          i, signer(i, epoch).make(item_kind::finalize, height, next.block->id).signed_by);
    leaves.push_back(execution_digest(next.result));
    blocks.push_back(std::move(next));
  }

  void add_operations(std::uint32_t epoch, verified_block& next, block& content) const {
    auto& tip = next.full_cut[0];
    batch ordered{epoch, 0, tip.seq + 1, tip.batch, {}};
    for (std::uint32_t i = 0; i < 2; ++i) {
      ordered.operations.push_back(
          {{}, "shop", "store", value_map{{"row", std::int64_t{i}}}, "alice"});
      next.result.receipts.push_back({.position = i});
      next.result.changes.push_back(
          {.table = "shop.items", .key = {1}, .after = bytes(9, 7), .position = i});
    }
    tip = next.batches.emplace_back(seal(signer(0, epoch), ordered))->tip();
    content.cut = {tip};
  }

  void add_checkpoint() {
    chunks = {{ended, {}},
              {checkpoint_header{.block = blocks.back().block}, {}},
              {blocks.back().batches[0], {}}};
    for (std::uint8_t i = 0; i < 8; ++i) // one of them needs two parts
      chunks.push_back(
          {checkpoint_rows{"shop.items",
                           {{{i, 0}, {1, i}, {1, i}, bytes(20, i), {}},
                            {{i, 1}, {1, i}, {1, i}, bytes(i == 5 ? 1'100'000 : 30, i), {}}}},
           {}});
    chunks.push_back({checkpoint_authors{1, {{1}, {2}}}, {}});
    checkpoint = {chain_height, {}, chunks.size()};
    for (auto each = chunks.rbegin(); each != chunks.rend(); ++each)
      each->rest = std::exchange(checkpoint.state,
                                 chunks_digest(part_digest(each->part), checkpoint.state));
  }
};
const small_chain& chain() {
  static const small_chain made;
  return made;
}

enum class lie { silence, drip, flip, withhold, alter, swap, signature, certificate, count };

/// An erasure has reached the first operation of each block, and the first row of each chunk,
/// at some of the honest peers.
class network {
public:
  explicit network(std::uint64_t seed) : random_(seed), order_(peers) {
    std::iota(order_.begin(), order_.end(), 0);
    std::shuffle(order_.begin(), order_.end(), random_);
    erased_at_ = random_() % 3 == 0 ? 0 : random_() % peers + 1;
    favourite_ = static_cast<lie>(seed % static_cast<std::uint64_t>(lie::count));
    fetching.set_sources({order_.begin(), order_.end()}, witnesses);
  }
  bool has_erasure() const { return erased_at_ > liars; }

  /// Until the next item is finished. False if that takes an hour.
  bool fetch(const std::function<copy_state(bytes_view)>& verify) {
    for (const auto end_ms = now_ms_ + 3'600'000; now_ms_ < end_ms;) {
      if (fetching.advance(verify, now_ms_)) return true;
      for (const auto peer : fetching.take_faulty())
        BOOST_TEST_REQUIRE(rank(peer) < liars, "an honest peer is blamed");
      for (const auto& each : fetching.poll(now_ms_))
        answer(each);
      if (under_way_.empty() || under_way_.begin()->first > now_ms_ + 1000) {
        now_ms_ += 1000;
        continue;
      }
      auto next = under_way_.extract(under_way_.begin());
      now_ms_ = next.key();
      fetching.take(next.mapped().first, std::move(next.mapped().second), now_ms_);
    }
    return false;
  }

  download fetching;

private:
  std::size_t rank(node_index peer) const {
    return static_cast<std::size_t>(std::ranges::find(order_, peer) - order_.begin());
  }

  void answer(const request& asked) {
    const bool is_liar = rank(asked.to) < liars;
    const auto told =
        !is_liar ? lie::count
        : favourite_ == lie::drip || random_() % 4 != 0 // dripping works only if it never ends
            ? favourite_
            : static_cast<lie>(random_() % static_cast<std::uint64_t>(lie::count));
    if (told == lie::silence || (!is_liar && random_() % 50 == 0)) return;
    const std::uint32_t erased = told == lie::withhold                     ? 2
                                 : !is_liar && rank(asked.to) < erased_at_ ? 1
                                                                           : 0;
    const auto& item = asked.content.item;
    auto encoded = item.type == history_item::kind::chunk ? chunk(item.number, erased, told)
                                                          : blocks(item.number, erased, told);
    if (told == lie::flip) encoded[random_() % encoded.size()] ^= 1 << random_() % 8;
    auto part = part_of(asked.content, encoded);
    if (told == lie::drip) part = {item, limits::max_history_bytes, asked.content.offset, {0}};
    // Liars are fast, so that they are asked often.
    const std::int64_t delay_ms = told == lie::drip ? 900 : is_liar ? 1 : 1 + random_() % 200;
    under_way_.emplace(now_ms_ + delay_ms, std::pair(asked.to, std::move(part)));
  }

  static batch_ptr copy_of(const batch_ptr& original, std::uint32_t erased, lie told) {
    std::vector<std::uint32_t> places(erased);
    std::iota(places.begin(), places.end(), 0);
    auto copy = *erase_arguments(*original, places);
    if (told == lie::signature) copy.signed_by.raw[0] ^= 1;
    if (told != lie::alter) return std::make_shared<const sealed_batch>(std::move(copy));
    copy.content.operations[0].author = "mallory"; // the lane's owner is faulty, too
    return seal(chain().signer(0, copy.content.epoch), copy.content);
  }
  static block_ptr with_false_signature(const block_ptr& original) {
    auto copy = *original;
    copy.signed_by.raw[0] ^= 1;
    return std::make_shared<const sealed_block>(std::move(copy));
  }

  bytes chunk(std::uint64_t number, std::uint32_t erased, lie told) {
    auto copy =
        chain().chunks[told == lie::swap ? (number + 1) % chain().chunks.size() : number];
    if (auto* run = std::get_if<checkpoint_rows>(&copy.part)) {
      if (told == lie::alter) run->rows[0].row = bytes(5, 66);
      for (auto& row : std::span(run->rows).first(erased))
        row.erased = row_digest(*std::exchange(row.row, std::nullopt));
    }
    if (auto* deferred = std::get_if<batch_ptr>(&copy.part))
      *deferred = copy_of(*deferred, erased, told);
    if (auto* header = std::get_if<checkpoint_header>(&copy.part);
        header && told == lie::signature)
      header->block = with_false_signature(header->block);
    if (auto* ended = std::get_if<handover>(&copy.part); ended && told == lie::certificate)
      ended->proof.finalization.votes.pop_back();
    return encode(copy);
  }

  bytes blocks(block_height first, std::uint32_t erased, lie told) {
    const auto last = std::min(first + random_() % 3, chain_height);
    const auto chosen = first + random_() % (last - first + 1); // for the lie
    const bool alters_result = random_() % 2 == 0;
    proven_blocks copy;
    for (auto height = first; height <= last; ++height) {
      const auto own = height == chosen ? told : lie::count;
      const auto& original = chain().blocks[height - 1];
      auto result = original.result;
      if (own == lie::alter && alters_result) result.time_ms = 66;
      for (std::uint32_t i = 0; i < erased && i < result.changes.size(); ++i)
        erase_rows(result.changes[i]);
      auto& entry =
          copy.blocks.emplace_back(proven_blocks::entry{original.block, encode(result), {}});
      if (own == lie::signature && alters_result)
        entry.block = with_false_signature(entry.block);
      if (own == lie::swap) { // of a leader that has signed two
        auto other = original.block->content;
        other.time_ms = 66;
        entry.block = seal(chain().signer(original.block->leader, other.epoch), other);
      }
      for (const auto& each : original.batches) {
        const auto batch = copy_of(each, erased, alters_result ? lie::count : own);
        entry.batches.emplace_back(batch->body, batch->signed_by);
      }
      copy.finalization = original.finalization;
    }
    if (told == lie::certificate) copy.finalization->votes.pop_back();
    const proofs::known_leaf leaf{last - 1};
    copy.log_path = proofs::inclusion_path(
        {&leaf, 1}, chain_height, [](std::uint64_t from, std::uint64_t end) {
          return proofs::tree_root(std::span(chain().leaves).subspan(from, end - from));
        });
    return encode(copy);
  }

  std::mt19937_64 random_;
  std::vector<node_index> order_; ///< the liars, then those that have erased, then the others
  std::size_t erased_at_ = 0;
  lie favourite_{};
  std::int64_t now_ms_ = 0;
  std::multimap<std::int64_t, std::pair<node_index, fetched_history>> under_way_;
};

/// Only what an honest peer has erased may be missing.
void check_batch(const network& peers_of_seed, const sealed_batch& got,
                 const sealed_batch& original) {
  BOOST_TEST_REQUIRE((got.as_item() == original.as_item()));
  BOOST_TEST_REQUIRE(!got.content.operations[1].erased);
  BOOST_TEST_REQUIRE((got.erased == 0 || peers_of_seed.has_erasure()));
}

void join(std::uint64_t seed) {
  network others(seed);
  others.fetching.begin({history_item::kind::chunk, chain_height, 0}, chain().chunks.size(), 4);
  chunk_verifier verifier(chain().checkpoint.state, chain().known_keys(false));
  for (const auto& original : chain().chunks) {
    BOOST_TEST_REQUIRE(others.fetch(std::bind_front(&chunk_verifier::verify, &verifier)));
    auto got = verifier.take();
    BOOST_TEST_REQUIRE(got.part.index() == original.part.index());
    if (auto* deferred = std::get_if<batch_ptr>(&got.part)) {
      check_batch(others, **deferred, *std::get<batch_ptr>(original.part));
      continue;
    }
    if (auto* run = std::get_if<checkpoint_rows>(&got.part);
        run && run->rows[0].erased && others.has_erasure())
      run->rows[0] = std::get<checkpoint_rows>(original.part).rows[0];
    BOOST_TEST_REQUIRE((encode(got) == encode(original)));
  }
  BOOST_TEST_REQUIRE(others.fetching.is_done());
}

void fetch_blocks(std::uint64_t seed) {
  network others(seed);
  for (block_height next = 1; next <= chain_height;) {
    const history_item item{history_item::kind::blocks, chain_height, next};
    others.fetching.begin(item);
    block_verifier verifier(item, proofs::tree_root(chain().leaves),
                            next == 1 ? std::vector<lane_tip>()
                                      : chain().blocks[next - 2].full_cut,
                            chain().known_keys(true));
    BOOST_TEST_REQUIRE(others.fetch(std::bind_front(&block_verifier::verify, &verifier)));
    for (const auto& got : verifier.take()) {
      const auto& original = chain().blocks[next++ - 1];
      BOOST_TEST_REQUIRE((got.block->as_item() == original.block->as_item()));
      BOOST_TEST_REQUIRE((execution_digest(got.result) == execution_digest(original.result)));
      BOOST_TEST_REQUIRE((got.full_cut == original.full_cut));
      BOOST_TEST_REQUIRE((!got.finalization || got.finalization == original.finalization));
      BOOST_TEST_REQUIRE(erased_parts(got.result) <= (others.has_erasure() ? 1u : 0u));
      for (std::size_t i = 0; i < original.batches.size(); ++i)
        check_batch(others, *got.batches.at(i), *original.batches[i]);
    }
  }
}

void for_seeds(void (*run)(std::uint64_t)) {
#ifdef TALLYMESH_SANITIZED
  const auto seeds = long_test_size(400);
#else
  const std::uint64_t seeds = std::getenv("TALLYMESH_FULL_TESTS") ? 5000 : 100;
#endif
  for (auto seed = seeds; seed-- > 0;)
    BOOST_TEST_CONTEXT("seed " << seed) { run(seed); }
}

} // namespace

BOOST_AUTO_TEST_SUITE(history_seeds)

BOOST_AUTO_TEST_CASE(s40_liars_can_neither_change_a_checkpoint_nor_stop_its_transfer) {
  for_seeds(join);
}

BOOST_AUTO_TEST_CASE(s41_liars_can_neither_change_old_blocks_nor_stop_their_transfer) {
  for_seeds(fetch_blocks);
}

BOOST_AUTO_TEST_CASE(s40_2_a_checkpoint_needs_more_than_f_voters) {
  const checkpoint_id old{10, {}, 1}, next{20, {}, 1}, forged{30, {}, 1};
  offers known;
  known.set(0, {forged, forged});
  known.set(1, {old, forged});
  known.set(2, {old, next});
  BOOST_TEST(!known.choose(witnesses, {}));
  known.set(3, {old, next});
  known.set(4, {old, next});
  BOOST_TEST((known.choose(witnesses, {}) == next));
  BOOST_TEST((known.choose(witnesses, old) == old), "it continues what it has begun");
  known.forget(4);
  BOOST_TEST(!known.choose(witnesses, next), "it does not go back");
}

BOOST_AUTO_TEST_CASE(s40_3_a_slow_peer_gets_few_requests) {
  download fetching;
  fetching.set_sources({0, 1}, 1);
  std::array<int, 2> asked{};
  for (std::int64_t now_ms = 0; now_ms < 60'000;) {
    fetching.begin({});
    const auto next = fetching.poll(now_ms).at(0);
    ++asked.at(next.to);
    now_ms += next.to == 0 ? 9000 : 10;
    fetching.take(next.to, part_of(next.content, bytes(1)), now_ms);
    BOOST_TEST_REQUIRE(
        fetching.advance([](bytes_view) { return copy_state::complete; }, now_ms));
  }
  BOOST_TEST(asked[1] > 100 * asked[0]);
}

/// Peer 0 alone has the blocks, each with something erased. How many of ten arrive in 5 s.
static int fetched_from_one_holder(const std::set<node_index>& linked, bool is_ordered) {
  download fetching;
  fetching.set_sources(linked, 2);
  fetching.set_voters({0, 1, 2});
  int fetched = 0;
  fetching.begin({});
  for (std::int64_t now_ms = 0; now_ms < 5000 && fetched < 10; now_ms += 10) {
    for (const auto& each : fetching.poll(now_ms))
      fetching.take(each.to, part_of(each.content, bytes(each.to == 0 ? 1 : 0)), now_ms);
    if (!fetching.advance([](bytes_view) { return copy_state::lacks_content; }, now_ms,
                          [&] { return is_ordered; }))
      continue;
    ++fetched;
    fetching.begin({});
  }
  return fetched;
}

BOOST_AUTO_TEST_CASE(s41_5_the_only_holder_suffices_if_the_chain_has_ordered_the_erasure) {
  BOOST_TEST(fetched_from_one_holder({0, 1, 2}, true) == 10);
  BOOST_TEST(fetched_from_one_holder({0, 1, 2}, false) == 0, "its word proves no erasure");
  BOOST_TEST(fetched_from_one_holder({0, 1}, true) == 0, "the absent voter can have more");
}

BOOST_AUTO_TEST_CASE(s41_6_one_voter_cannot_choose_where_the_history_goes_on) {
  const history_item item{history_item::kind::start, chain_height, 6};
  const auto& block = chain().blocks.back();
  const proofs::known_leaf leaf{5};
  const auto subtree = [](std::uint64_t from, std::uint64_t end) {
    return proofs::tree_root(std::span(chain().leaves).subspan(from, end - from));
  };
  const auto copy_with = [&](const lane_tip& tip) {
    return encode(proven_blocks{{{block.block, encode(block.result), {}}},
                                {},
                                proofs::inclusion_path({&leaf, 1}, chain_height, subtree),
                                {tip}});
  };
  const auto tip = chain().blocks[4].full_cut[0];
  start_verifier start(item, subtree(0, chain_height), chain().known_keys(true), 2);
  BOOST_TEST((start.verify(copy_with({4, 1, {}})) == copy_state::invalid),
             "there is no such lane");
  BOOST_TEST((start.verify(copy_with({0, 1, {}})) == copy_state::lacks_content));
  BOOST_TEST((start.verify(copy_with(tip)) == copy_state::lacks_content));
  BOOST_TEST(!start.cut(), "a faulty voter must not win a tie");
  BOOST_TEST((start.verify(copy_with(tip)) == copy_state::complete));
  BOOST_TEST((start.cut() == std::vector{tip}));
  BOOST_TEST((start.log_edge() == std::vector{subtree(0, 4), subtree(4, 5)}));
}

BOOST_AUTO_TEST_CASE(s41_7_nodes_know_which_blocks_few_voters_hold) {
  const std::set<node_index> voters{0, 1, 2, 3};
  holdings known;
  known.set(0, {{11, 20}});
  known.set(1, {{1, 50}});
  known.set(2, {{1, 30}});
  known.set(9, {{1, 99}}); // an observer
  BOOST_TEST(known.scarcest(voters, 0).copies == 1u, "one that has not told may have them");
  BOOST_TEST((known.last_copies(voters, 0).at(3) == height_range{11, 20}));
  known.set(3, {{1, 40}});
  BOOST_TEST(known.scarcest(voters, 0).copies == 0u);
  BOOST_TEST((known.scarcest(voters, 0).heights == height_range{11, 20}));
  BOOST_TEST(
      (known.last_copies(voters, 20) == std::map<node_index, height_range>{{0, {21, 30}}}));
  BOOST_TEST(known.scarcest(voters, 50).heights.size() == 0u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace history_seeds_tests
