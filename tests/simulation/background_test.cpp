// The background work of a mesh, under faults: the real background::machine, history::download
// and history::holdings, with models of stores, archive and actors. A node never confirms what
// it still has. If the faults end, each erasure becomes done, and each node gets the history
// that exists. SEEDS=20000 runs more of it.
#include "actors/machines/background/machine.hpp"
#include "actors/machines/history/download.hpp"
#include "actors/machines/history/holdings.hpp"
#include "messages/base/overload.hpp"
#include "tools/lab/simulator/random.hpp"

#include <boost/test/unit_test.hpp>
#include <deque>

namespace background_tests {

using namespace tallymesh;
using namespace tallymesh::background;

namespace {

constexpr std::int64_t tick_ms = 50, faults_end_ms = 60'000, deadline_ms = 1'200'000;
constexpr std::int64_t day_ms = 86'400'000;
constexpr block_height rows = 12, segment_blocks = 5;

/// The block at height h changes the row h % rows, and can order to erase it.
struct chain_model {
  block_height head = 0, given_up = 0;
  std::set<block_height> orders;
  bool is_upgraded = false;

  bool is_erased(block_height height, block_height through) const {
    for (auto at = height; at <= through; at += rows)
      if (orders.contains(at)) return true;
    return false;
  }
  bool has_orders_after(block_height height) const {
    return orders.upper_bound(height) != orders.end();
  }
};

/// `hidden`: content that only the erasure of the whole history finds (S41.4).
enum class content : std::uint8_t { erased, present, hidden };
using block_map = std::map<block_height, content>;

using page_set = std::set<std::pair<block_height, content>>;

struct segment_model {
  enum class kind { whole, damaged, gap, given_up };
  block_height first = 0;
  kind state = kind::whole;
  block_map blocks{};
};
using enum segment_model::kind;

/// What survives a crash.
struct disk_model {
  block_map live;
  std::map<block_height, segment_model> segments; ///< by the last height
  std::map<store, page_set> free_pages;           ///< an entry means with_erased
  std::set<store> converted, half_converted;
  block_height erased_through = 0, first_fetched = 0;

  segment_model* segment_at(block_height height) {
    const auto at = segments.lower_bound(height);
    return at == segments.end() ? nullptr : &at->second;
  }
  block_height archived_height() const {
    return segments.empty() ? 0 : segments.rbegin()->first;
  }
  bool holds(block_height height) {
    return live.contains(height) || segment_at(height)->state == whole;
  }
  std::vector<block_height> outdated() {
    std::vector<block_height> found;
    for (const auto& [last, each] : segments)
      if (each.state <= damaged && live.lower_bound(each.first) != live.upper_bound(last))
        found.push_back(last);
    return found;
  }
  void free(block_height height, content old, store file) {
    auto& pages = free_pages[file];
    if (old != content::erased) pages.emplace(height, old);
  }
  void free(const block_map& blocks) { // also stands for the key of a segment
    for (const auto& [height, old] : blocks)
      free(height, old, store::ledger);
  }
  std::vector<height_range> lacking() const {
    std::vector<height_range> found;
    for (const auto& [last, each] : segments)
      if (each.state != whole) found.push_back({each.first, last});
    return found;
  }
};

// The states of the three actors.
struct maintenance_model {
  machine decides;
  std::optional<block_height> round{};
  bool is_erasing = false, is_due = true;
  std::optional<rewrite_store> rewrite{};
  page_set old_pages{}; ///< those that are freed during the rewrite stay
  std::deque<background::event> mailbox{};
};
struct archiver_model {
  std::uint64_t requested = 0, updated = 0;
  std::optional<height_range> gives_up;
  std::optional<archive_changed> told;
};
struct history_model {
  history::download download;
  history::holdings holdings;
  block_height next = 0, credit = 0;
  content gathered = content::erased;
};

struct node_model {
  disk_model disk;
  std::optional<maintenance_model> maintenance;
  archiver_model archiver;
  history_model history;
  std::int64_t down_until_ms = 0, bucket_back_ms = 0, space_back_ms = 0;
};

class world {
public:
  /// `has_s41_5`: false takes out that rule.
  world(std::uint64_t seed, bool has_s41_5) : random_(seed), has_s41_5_(has_s41_5) {
    for (auto count = random_.chance(500) ? 1 : 4; count > 0; --count)
      start(nodes_.emplace_back());
  }

  /// The violated property; empty if there is none.
  std::string run() {
    for (; violation_.empty() && now_ms_ < deadline_ms; now_ms_ += tick_ms) {
      if (now_ms_ < faults_end_ms) live();
      for (node_index i = 0; i < nodes_.size(); ++i)
        if (is_up(i)) work(i);
      if (now_ms_ < faults_end_ms + 10'000 || now_ms_ % 5000 != 0) continue;
      if (is_finished()) return violation_;
      vote_on_lost_blocks();
    }
    return violation_.empty() ? "the work never ends" : violation_;
  }

private:
  void require(bool holds, const char* property) {
    if (!holds && violation_.empty())
      violation_ = property + (" at " + std::to_string(now_ms_) + " ms");
  }
  bool is_up(node_index node) const { return nodes_[node].down_until_ms <= now_ms_; }
  std::set<node_index> voters() const {
    std::set<node_index> all;
    for (node_index i = 0; i < nodes_.size(); ++i)
      all.insert(i);
    return all;
  }

  // --- users and faults

  void live() {
    if (random_.chance(100)) {
      ++chain_.head;
      if (random_.chance(150)) chain_.orders.insert(chain_.head);
      for (auto& each : nodes_) {
        each.disk.live[chain_.head] = content::present;
        each.maintenance->is_due |= chain_.orders.contains(chain_.head);
      }
    }
    auto& node = nodes_[random_.below(nodes_.size())];
    const auto soon_ms = now_ms_ + random_.between(0, 9000);
    if (random_.chance(4)) node.bucket_back_ms = soon_ms;
    if (random_.chance(3)) node.space_back_ms = soon_ms;
    if (random_.chance(3)) node.down_until_ms = soon_ms, start(node);
    if (random_.chance(3)) restart_maintenance(node), rewire(node);
    if (random_.chance(3)) node.archiver = {}, rewire(node);
    if (random_.chance(3)) node.history = {}, rewire(node);
    if (auto* hit = node.disk.segment_at(1 + random_.below(chain_.head));
        hit && hit->state == whole && random_.chance(5))
      hit->state = damaged;
    if (random_.chance(1) && !std::exchange(chain_.is_upgraded, true))
      for (auto& each : nodes_)
        each.maintenance->is_due = true;
    if (chain_.head == 0 || !random_.chance(2)) return;
    if (nodes_.size() > 1) return join(node);
    while (nodes_.size() < 4)
      join(nodes_.emplace_back());
  }

  void join(node_model& node) {
    node.disk = {.segments = {{chain_.head, {1, gap}}}, .erased_through = chain_.head};
    start(node);
  }
  void start(node_model& node) {
    restart_maintenance(node);
    node.archiver = {};
    node.history = {};
  }
  void restart_maintenance(node_model& node) {
    node.maintenance.emplace(maintenance_model{machine(60'000, ++starts_ << 32)});
  }
  static void rewire(node_model& node) {
    node.archiver.told.reset();
    node.maintenance->mailbox.emplace_back(actors_restarted{});
  }

  /// As the operators do, on the word of one node.
  void vote_on_lost_blocks() {
    const auto [heights, copies] =
        nodes_[0].history.holdings.scarcest(voters(), chain_.given_up);
    if (copies > 0) return;
    for (auto& each : nodes_) {
      const auto* segment = each.disk.segment_at(heights.last);
      require(segment && segment->state != whole, "a block that exists is called lost");
      each.maintenance->is_due = true;
    }
    chain_.given_up = heights.last;
  }

  // --- the actors

  void work(node_index self) {
    auto& node = nodes_[self];
    const auto cleared = node.maintenance->decides.cleared_through();
    if (random_.chance(700)) maintain(node);
    if (random_.chance(500)) archive(node);
    if (random_.chance(700)) fetch(self);
    if (now_ms_ % 1000 != 0 && cleared == node.maintenance->decides.cleared_through()) return;
    const auto lacking = node.disk.lacking();
    for (node_index peer = 0; peer < nodes_.size(); ++peer)
      if (is_up(peer)) nodes_[peer].history.holdings.set(self, lacking);
    require(!has_erased_content(node, node.maintenance->decides.cleared_through(),
                                content::present),
            "a node confirms what it still has");
  }

  void maintain(node_model& node) {
    auto& state = *node.maintenance;
    if (state.is_erasing && random_.chance(400)) end_round(node);
    if (state.rewrite && random_.chance(150)) end_rewrite(node);
    for (; !state.mailbox.empty(); state.mailbox.pop_front(), state.is_due = true)
      handle(node, state.mailbox.front());
    // Only when it has a reason, so that a forgotten timer shows.
    if (!std::exchange(state.is_due, false)
        && state.decides.wake_at_ms().value_or(INT64_MAX) > now_ms_)
      return;
    auto& disk = node.disk;
    stores_read stores{now_ms_,
                       disk.erased_through,
                       chain_.has_orders_after(disk.erased_through),
                       chain_.has_orders_after(state.decides.cleared_through()),
                       disk.outdated().empty(),
                       disk.first_fetched > 0};
    for (const auto& [file, pages] : disk.free_pages)
      stores.with_erased.insert(file);
    for (const auto file : {store::votes, store::ledger, store::batches})
      if (chain_.is_upgraded && !disk.converted.contains(file)) stores.unconverted.insert(file);
    stores.given_up = chain_.given_up;
    handle(node, stores);
  }

  void handle(node_model& node, const background::event& happened) {
    auto& state = *node.maintenance;
    auto& disk = node.disk;
    const auto carry_out = overload{
        [&](erase_round) {
          require(!std::exchange(state.is_erasing, true), "two rounds at once");
          state.round = state.round.value_or(chain_.head);
        },
        [&](repeat_erasures) {
          require(!state.is_erasing, "erasures are repeated during a round");
          state.round.reset();
          disk.erased_through =
              std::min(disk.erased_through, std::exchange(disk.first_fetched, 0) - 1);
        },
        [&](rewrite_store order) {
          require(!std::exchange(state.rewrite, order), "two rewrites at once");
          require(order.converts || !disk.half_converted.contains(order.file),
                  "a conversion loses its copy");
          const bool resumes = order.converts && !disk.half_converted.insert(order.file).second;
          state.old_pages = resumes || !disk.free_pages.contains(order.file)
                                ? page_set()
                                : disk.free_pages.at(order.file);
        },
        [&](update_archive order) { node.archiver.requested = order.ticket; },
        [&](fetch_blocks order) {
          node.history.credit = segment_blocks;
          if (std::exchange(node.history.next, order.from) != order.from)
            node.history.download.begin({}, 0);
        },
        [&](give_up_blocks order) {
          require(order.heights.last <= chain_.given_up, "blocks are given up without a vote");
          node.archiver.gives_up = order.heights;
        }};
    for (const auto& each : state.decides.handle(happened))
      std::visit(carry_out, each);
  }

  void end_round(node_model& node) {
    auto& state = *node.maintenance;
    auto& disk = node.disk;
    bool needs_archive = false;
    for (auto order = chain_.orders.upper_bound(disk.erased_through);
         order != chain_.orders.upper_bound(*state.round); ++order)
      for (auto height = (*order - 1) % rows + 1; height <= *order; height += rows) {
        const auto* segment = disk.live.contains(height) ? nullptr : disk.segment_at(height);
        if (segment && segment->state > damaged) continue;
        if (segment && (segment->state == damaged || node.bucket_back_ms > now_ms_)) {
          needs_archive = true;
          continue;
        }
        const auto old = (segment ? segment->blocks : disk.live).at(height);
        if (old == content::erased) continue;
        disk.live[height] = content::erased;
        disk.free(height, segment ? content::erased : old,
                  height % 2 == 0 ? store::ledger : store::batches);
      }
    if (!needs_archive) disk.erased_through = *std::exchange(state.round, std::nullopt);
    state.is_erasing = false;
    state.mailbox.emplace_back(round_ended{needs_archive});
  }

  void end_rewrite(node_model& node) {
    auto& state = *node.maintenance;
    const auto [file, converts] = *std::exchange(state.rewrite, std::nullopt);
    const bool lacks_space = node.space_back_ms > now_ms_;
    state.mailbox.emplace_back(rewrite_ended{lacks_space});
    if (converts) node.disk.half_converted.erase(file);
    if (lacks_space) return;
    if (converts) node.disk.converted.insert(file);
    auto& pages = node.disk.free_pages[file];
    std::erase_if(pages, [&](const auto& each) { return state.old_pages.contains(each); });
    if (pages.empty()) node.disk.free_pages.erase(file);
  }

  /// From the live blocks, and those that it has.
  static void write_segment(disk_model& disk, block_height first, block_height last) {
    auto& segment = disk.segments[last];
    disk.free(segment.blocks);
    segment = {first, whole, std::move(segment.blocks)};
    for (auto height = first; height <= last; ++height)
      if (const auto moved = disk.live.extract(height)) segment.blocks[height] = moved.mapped();
  }

  /// Returns the blocks that it wants.
  height_range replace_missing(node_model& node) {
    auto& disk = node.disk;
    const auto state_of = [](const auto& each) { return each.second.state; };
    auto at = std::ranges::find(disk.segments, damaged, state_of);
    const bool is_gap = at == disk.segments.end();
    if (is_gap) at = std::ranges::find(disk.segments, gap, state_of);
    if (at == disk.segments.end()) return {};
    auto& [last, missing] = *at;
    const auto first = missing.first;
    const auto end = is_gap ? std::min(last, first + segment_blocks - 1) : last;
    auto next = first;
    while (next <= end && disk.live.contains(next))
      ++next;
    const auto wanted = next <= end ? height_range{next, last} : height_range();
    auto& lost = node.archiver.gives_up;
    if (lost && lost->first != wanted.first) lost.reset();
    if (node.bucket_back_ms > now_ms_ || (next <= end && !lost)) return wanted;
    if (!lost || (is_gap && next > first)) {
      missing.first = next;
      write_segment(disk, first, next - 1);
      return {};
    }
    const auto dropped_last = lost->last;
    disk.free(std::exchange(missing.blocks, {}));
    for (auto height = first; height <= dropped_last; ++height)
      if (const auto dropped = disk.live.extract(height))
        disk.free(height, dropped.mapped(), store::ledger);
    missing.first = dropped_last + 1;
    disk.segments[dropped_last] = {first, given_up};
    return {};
  }

  void archive(node_model& node) {
    auto& disk = node.disk;
    auto& state = node.archiver;
    if (node.bucket_back_ms <= now_ms_) {
      for (const auto last : disk.outdated())
        if (disk.segments[last].state == whole && random_.chance(500))
          write_segment(disk, disk.segments[last].first, last);
      if (const auto first = disk.archived_height() + 1;
          first + 2 * segment_blocks < chain_.head)
        write_segment(disk, first, first + segment_blocks - 1);
    }
    archive_changed now;
    now.wanted = replace_missing(node);
    if (disk.outdated().empty()) state.updated = state.requested;
    now.updated = state.updated;
    now.is_whole = std::ranges::none_of(disk.segments, [](const auto& each) {
      return each.second.state == damaged || each.second.state == gap;
    });
    if (std::exchange(state.told, now) != now) node.maintenance->mailbox.emplace_back(now);
  }

  /// Empty if the node cannot send the block.
  bytes copy_at(node_model& node, block_height height) const {
    const auto* segment =
        node.disk.live.contains(height) ? nullptr : node.disk.segment_at(height);
    if (segment && (segment->state != whole || node.bucket_back_ms > now_ms_)) return {};
    return {static_cast<std::uint8_t>((segment ? segment->blocks : node.disk.live).at(height))};
  }

  void fetch(node_index self) {
    auto& disk = nodes_[self].disk;
    auto& [download, holdings, next, credit, gathered] = nodes_[self].history;
    if (download.is_done()) {
      if (next == 0 || next > disk.archived_height() || credit == 0 || disk.holds(next)
          || disk.segment_at(next)->state == given_up)
        return;
      download.begin({history_item::kind::blocks, 0, next});
      gathered = content::erased;
    }
    auto others = voters();
    others.erase(self);
    download.set_voters(others);
    std::erase_if(others, [&](node_index peer) { return !is_up(peer); });
    download.set_sources(others, (nodes_.size() - 1) / 3 + 1);
    for (const auto& [peer, asked] : download.poll(now_ms_))
      if (now_ms_ > faults_end_ms || random_.chance(980))
        download.take(peer, history::part_of(asked, copy_at(nodes_[peer], next)), now_ms_);
    const auto verify = [&best = gathered](bytes_view copy) {
      if (content{copy[0]} != content::erased) best = content::present;
      return best == content::erased ? history::copy_state::lacks_content
                                     : history::copy_state::complete;
    };
    const bool is_ordered = chain_.is_erased(next, chain_.head);
    if (!download.advance(verify, now_ms_, [&] { return has_s41_5_ && is_ordered; })) return;
    if (is_ordered && gathered == content::present)
      gathered = random_.chance(300) ? content::hidden : content::erased;
    if (disk.segment_at(next)->state != given_up && !disk.holds(next)) {
      disk.live[next] = gathered;
      disk.first_fetched = std::min(disk.first_fetched - 1, next - 1) + 1;
    }
    ++next;
    --credit;
  }

  // --- checks

  bool has_erased_content(const node_model& node, block_height through, content kind) const {
    const auto has_in = [&](const auto& blocks) {
      return std::ranges::any_of(blocks, [&](const auto& each) {
        return each.second == kind && chain_.is_erased(each.first, through);
      });
    };
    return has_in(node.disk.live)
           || std::ranges::any_of(node.disk.free_pages,
                                  [&](const auto& each) { return has_in(each.second); })
           || std::ranges::any_of(node.disk.segments,
                                  [&](const auto& each) { return has_in(each.second.blocks); });
  }

  bool is_finished() {
    return std::ranges::all_of(nodes_, [&](node_model& node) {
      for (auto height = chain_.given_up + 1; height <= chain_.head; ++height)
        if (!node.disk.holds(height)) return false;
      return !chain_.has_orders_after(node.maintenance->decides.cleared_through())
             && !has_erased_content(node, chain_.head, content::hidden)
             && node.disk.converted.size() == (chain_.is_upgraded ? 3u : 0u);
    });
  }

  simulation::random_source random_;
  const bool has_s41_5_;
  chain_model chain_;
  std::deque<node_model> nodes_;
  std::int64_t now_ms_ = 0;
  std::uint64_t starts_ = 0;
  std::string violation_;
};

} // namespace

BOOST_AUTO_TEST_CASE(
    s41_if_the_faults_end_erasures_are_done_and_all_get_the_history_that_exists) {
  const auto* chosen = std::getenv("SEEDS");
  const std::uint64_t seeds = chosen ? std::stoull(chosen) : 40;
  for (std::uint64_t seed = 0; seed < seeds; ++seed)
    BOOST_TEST_REQUIRE(world(seed, true).run() == "",
                       "seed " << seed << ": " << world(seed, true).run());
}

BOOST_AUTO_TEST_CASE(s41_5_without_this_rule_a_mesh_that_has_grown_is_stuck) {
  std::uint64_t seed = 0;
  while (seed < 100 && world(seed, false).run() != "the work never ends")
    ++seed;
  BOOST_TEST(seed < 100u);
}

/// A node whose ledger takes `pass_ms` to rewrite, and that erases a row every `interval_ms`.
struct frequent_erasures {
  std::int64_t passes = 0, max_wait_ms = 0;

  frequent_erasures(std::int64_t pass_ms, std::int64_t interval_ms, std::int64_t deadline) {
    machine decides(deadline, 1);
    block_height copied_through = 0, clean_through = 0;
    std::optional<std::int64_t> pass_ends_ms;
    for (std::int64_t now_ms = 0; now_ms < day_ms; now_ms += 1000) {
      const auto erased = static_cast<block_height>(now_ms / interval_ms);
      if (pass_ends_ms && now_ms >= *pass_ends_ms) {
        pass_ends_ms.reset();
        clean_through = copied_through;
        decides.handle(rewrite_ended{});
      }
      stores_read stores{.now_ms = now_ms,
                         .erased_through = erased,
                         .is_awaited = decides.cleared_through() < erased,
                         .is_archive_current = true};
      if (clean_through < erased) stores.with_erased = {store::ledger};
      if (!decides.handle(stores).empty()) {
        ++passes;
        pass_ends_ms = now_ms + pass_ms;
        copied_through = erased;
      }
      const auto oldest = static_cast<std::int64_t>(decides.cleared_through()) + 1;
      max_wait_ms = std::max(max_wait_ms, now_ms - oldest * interval_ms);
    }
  }
};

BOOST_AUTO_TEST_CASE(frequent_erasures_share_their_rewrites) {
  const frequent_erasures day(60'000, 10'000, 3'600'000);
  BOOST_TEST(day.passes * 60'000 < day_ms / 19);
}

BOOST_AUTO_TEST_CASE(erasures_that_share_a_rewrite_meet_their_deadline) {
  const frequent_erasures day(600'000, 10'000, 3'600'000);
  BOOST_TEST(day.max_wait_ms <= 3'600'000);
  BOOST_TEST(day.passes * 600'000 < day_ms / 3);
}

BOOST_AUTO_TEST_CASE(a_rare_erasure_waits_only_for_its_own_rewrite) {
  BOOST_TEST(frequent_erasures(60'000, 3'600'000, day_ms).max_wait_ms <= 60'000);
}

} // namespace background_tests
