// The part of `world` that injects faults, as the seed decides.
#include "tools/lab/simulator/world/world.hpp"

namespace tallymesh::simulation {

void world::plan_faults() {
  const auto total = plan_.pick(std::vector<std::int64_t>{0, 2, 6, 12, 25});
  for (std::int64_t i = 0; i < total; ++i)
    at(plan_.between(100'000, heal_us_), nullptr, action{[this] { inject(); }});
}

void world::inject() {
  if (healed_) return;
  switch (plan_.below(12)) {
  case 0:
    return break_partition(/*one_way=*/false);
  case 1:
    return break_partition(/*one_way=*/true);
  case 2:
    return isolate();
  case 3:
  case 4:
    return crash_one();
  case 5:
    return crash_all();
  case 6:
  case 7:
  case 8:
    return arm_crash();
  case 9:
    return crash_on_certificate();
  case 10:
    return jump_clock();
  default:
    return slow_disk();
  }
}

// --- the network

void world::cut(const std::vector<std::pair<node_index, node_index>>& ways,
                std::int64_t for_us) {
  for (const auto& [from, to] : ways) {
    ++link_of(from, to).cuts;
    check_link(from, to);
  }
  after(for_us, [=, this] {
    // `heal` has set all counters to 0, and they must not become negative.
    if (healed_) return;
    for (const auto& [from, to] : ways) {
      --link_of(from, to).cuts;
      check_link(from, to);
    }
  });
}

void world::break_partition(bool one_way) {
  count(one_way ? fault::one_way_partition : fault::partition);
  std::vector<bool> side(size_);
  for (std::size_t i = 0; i < side.size(); ++i)
    side[i] = plan_.chance(500);
  std::vector<std::pair<node_index, node_index>> ways;
  for (node_index from = 0; from < size_; ++from)
    for (node_index to = 0; to < size_; ++to)
      if (side[from] != side[to] && (!one_way || side[from])) ways.emplace_back(from, to);
  const auto for_us = std::min(plan_.between(50'000, 8'000'000), heal_us_ - now_us_);
  note(nullptr, [&] {
    std::string text = one_way ? "one-way partition, from:" : "partition:";
    for (std::size_t i = 0; i < side.size(); ++i)
      if (side[i]) text += " n" + std::to_string(i);
    return text + " for " + std::to_string(for_us / 1000) + " ms";
  });
  cut(ways, for_us);
}

void world::isolate() {
  count(fault::isolated_node);
  // We choose among the nodes that the chain knows. `size_` also counts those that may be added
  // later, which do not run yet.
  const auto node =
      static_cast<node_index>(plan_.below(longest_ledger().members().facts.parties.size()));
  std::vector<std::pair<node_index, node_index>> ways;
  for (node_index peer = 0; peer < size_; ++peer)
    if (peer != node) {
      ways.emplace_back(node, peer);
      ways.emplace_back(peer, node);
    }
  const auto for_us = std::min(plan_.between(50'000, 8'000'000), heal_us_ - now_us_);
  note(nullptr, [&] {
    return "n" + std::to_string(node) + " is cut off for " + std::to_string(for_us / 1000)
           + " ms";
  });
  cut(ways, for_us);
}

// --- crashes

process* world::pick_running() {
  std::vector<process*> running;
  for (const auto& each : processes_)
    if (each->running() && each->honest()) running.push_back(each.get());
  return running.empty() ? nullptr : plan_.pick(running);
}

void world::restart_later(process& process, std::int64_t max_delay_us) {
  const auto delay_us = std::min(plan_.between(20'000, max_delay_us),
                                 std::max<std::int64_t>(heal_us_ - now_us_, 1));
  if (amnesiacs_.contains(process.node()) && plan_.chance(500)) lose_vote_log(process);
  after(delay_us, [this, &process] { start(process); });
}

void world::crash_one() {
  if (auto* process = pick_running()) {
    count(fault::crash);
    process->crash();
  }
}

void world::crash_all() {
  count(fault::mesh_crash);
  note(nullptr, [] { return std::string("the whole mesh loses power"); });
  for (const auto& each : processes_)
    if (each->running() && each->honest()) each->crash();
}

/// Crashes a node after a commit, when none or only some of the next messages are sent.
void world::arm_crash() {
  if (auto* process = pick_running()) {
    const auto sends = static_cast<int>(plan_.below(nodes_.size + 1u));
    process->arm_crash(static_cast<int>(plan_.between(1, 6)), sends);
  }
}

/// All honest nodes crash, each after one of its next commits. Any commit counts, whether or
/// not it stores a certificate.
void world::crash_on_certificate() {
  count(fault::mesh_crash);
  for (const auto& each : processes_)
    if (each->running() && each->honest()) {
      const auto sends = static_cast<int>(plan_.below(nodes_.size));
      each->arm_crash(static_cast<int>(plan_.between(1, 3)), sends);
    }
}

// --- clocks and disks

/// One clock at a time, because more wrong clocks could mean more than f faulty nodes.
void world::jump_clock() {
  auto* process = pick_running();
  if (!process || clock_is_off_) return;
  count(fault::clock_jump);
  clock_is_off_ = true;
  auto& offset = process->traits().wall_offset_ms;
  const auto before = offset;
  offset = plan_.between(-4'000'000, 4'000'000);
  note(process, [&] {
    return "its clock jumps to " + std::to_string(process->traits().wall_offset_ms) + " ms off";
  });
  after(plan_.between(100'000, 2'000'000), [this, process, before] {
    process->traits().wall_offset_ms = before;
    clock_is_off_ = false;
  });
}

/// If a second such fault begins during the first and ends after it, it restores the slow
/// values of the first, and the disk stays slow for the rest of the run. Recorded seeds can
/// depend on this (KNOWN_DEFECTS.md).
void world::slow_disk() {
  if (auto* process = pick_running()) {
    count(fault::slow_disk);
    const auto before = process->traits();
    process->traits().group_commits = true;
    process->traits().commit_us = plan_.between(50'000, 800'000);
    after(plan_.between(500'000, 5'000'000), [process, before] {
      process->traits().group_commits = before.group_commits;
      process->traits().commit_us = before.commit_us;
    });
  }
}

/// Restores the lines and starts the nodes. Some seeds keep losing 1 % of the messages, and
/// wrong clocks and slow disks last until their planned end. Byzantine nodes go on until
/// `judge` stops them.
void world::heal() {
  healed_ = true;
  sleeper_ = nullptr;
  note(nullptr, [] { return std::string("healed: all lines work, all nodes run"); });
  line_ = {.min_us = 500, .max_us = plan_.between(1'000, 20'000)};
  if (options_.benign_faults && plan_.chance(300)) line_.lost = 10;
  for (auto& each : links_) {
    each.cuts = 0;
    each.own.reset();
    each.bytes_per_s = 0;
  }
  for (const auto& each : processes_) {
    each->disarm();
    start(*each);
  }
  for (node_index a = 0; a < size_; ++a)
    for (node_index b = 0; b < a; ++b)
      check_link(a, b);
  judge();
}

} // namespace tallymesh::simulation
