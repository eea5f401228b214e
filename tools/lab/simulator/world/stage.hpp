// The interface of a fault script to the simulated mesh. `direction::begin` and `finish` get
// it. One thread.
#pragma once

#include "tools/lab/simulator/world/world.hpp"

namespace tallymesh::simulation {

class stage {
public:
  explicit stage(world& home) : home_(home) {}

  std::uint16_t nodes() const { return home_.size_; }
  std::uint64_t seed() const { return home_.seed(); }
  std::int64_t now_us() const { return home_.now_us_; }
  bool healed() const { return home_.healed_; }
  bool over() const { return home_.over(); }
  bool failed() const { return home_.checker_.failed(); }
  void at(std::int64_t when_us, action callback) {
    home_.at(when_us, nullptr, std::move(callback));
  }
  void count(fault fault) { home_.count(fault); }
  void count_operation() { ++home_.outcome_.operations; }
  void note(const std::string& text) {
    home_.note(nullptr, [&] { return text; });
  }
  void report(int node, std::string rule, std::string text) {
    home_.checker_.report_for_run(node, std::move(rule), std::move(text));
  }

  // lines, in one direction; a line that was cut twice must be mended twice
  struct quality {
    std::int64_t min_us = 500, max_us = 5000;
    std::uint64_t lost = 0, duplicated = 0; ///< per mille
    std::uint64_t bytes_per_s = 0;          ///< 0: unlimited
  };
  void cut(node_index from, node_index to);
  void mend(node_index from, node_index to);
  void set_line(node_index from, node_index to, const std::optional<quality>& line);

  // nodes
  bool running(node_index node) const { return home_.runs(node); }
  bool stopped(node_index node) const { return home_.frozen_.contains(first(node)); }
  bool honest(node_index node) const { return first(node)->honest(); }
  void kill(node_index node);
  void start(node_index node);
  /// `stop` freezes a node as SIGSTOP does. Its links stay up, and its events wait for
  /// `resume`.
  void stop(node_index node);
  void resume(node_index node);
  /// Crashes before or after its `nth` commit or message from now.
  void crash_at_persist(node_index node, int nth, bool before);
  void crash_at_send(node_index node, int nth, bool before);
  void lose_vote_log(node_index node);
  /// A copy of the disk. `restore` crashes the node and replaces its disk by the copy, with or
  /// without its votes.
  model_disk copy_disk(node_index node) const { return first(node)->disk(); }
  void restore(node_index node, const model_disk& copy, bool with_votes);
  /// The node crashes before its `nth` commit from now. With 0, it crashes before every commit
  /// until `repair_disk`.
  void fail_disk(node_index node, int nth);
  void repair_disk(node_index node);
  void slow_disk(node_index node, std::int64_t commit_us);
  void speed_up_disk(node_index node);
  void jump_clock(node_index node, std::int64_t by_ms);
  /// Decisions are executed in order. A new node starts when it is admitted.
  void decide(change_kind kind, node_index node) { home_.decide({kind, node}); }
  /// All honest nodes stop and accept the plan; the participants start again.
  void recover(const std::vector<node_index>& participants) { home_.recover(participants); }
  bool has_left(node_index node) const { return first(node)->has_left(); }
  /// Adds strategies to a node of `direction::byzantine`.
  void become(node_index node, std::uint32_t strategies);
  /// Of the highest current view of an honest node; none if no node runs.
  std::optional<node_index> leader() const;

  // clients
  void submit(node_index node, const operation& operation) { first(node)->submit(operation); }
  const model_disk& disk(node_index node) const { return first(node)->disk(); }
  std::uint64_t life(node_index node) const { return first(node)->life(); }
  // Only while it runs.
  consensus::snapshot take_snapshot(node_index node) const {
    return first(node)->take_snapshot();
  }
  std::string why_not_quiet(node_index node) const {
    return first(node)->why_not_quiet(now_us(), settle_us);
  }

private:
  process* first(node_index node) const { return home_.by_node_[node].front(); }
  world& home_;
  std::map<node_index, process_traits> usual_; ///< of nodes whose disk is slow
};

} // namespace tallymesh::simulation
