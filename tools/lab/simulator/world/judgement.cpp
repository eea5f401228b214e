// The part of `world` that checks the end of a run: after healing, all accepted operations
// become final on all nodes, and then the mesh is idle.
#include "tools/lab/simulator/checker/rule_names.hpp"
#include "tools/lab/simulator/world/world.hpp"

#include <algorithm>

namespace tallymesh::simulation {

constexpr std::int64_t poll_interval_us = 100'000;
constexpr std::int64_t deadline_us = 900'000'000; ///< for all to be final, after healing
/// With a forked lane, nodes may repeat `have` after 4 s and evidence after another 4 s.
constexpr std::int64_t settle_with_fork_us = 9'000'000;
constexpr std::int64_t watched_us = 10'000'000;
/// A false message, or one from before healing, can start work in a mesh that looks idle. So
/// the mesh counts as idle only this long after the last one has arrived.
constexpr std::int64_t untrue_starts_work_us = 1'000'000;

/// Repeated after healing. It first waits until the mesh has *settled*: all honest nodes have
/// the same height, and all operations are final. Then it silences the Byzantine nodes, and
/// waits until the mesh is *quiet*. If either takes too long, that is a violation.
void world::judge() {
  if (over()) return;
  if (options_.strategies & strategy::treason) {
    over_ = true; // with more than f faulty nodes nothing more is guaranteed
    return;
  }
  const auto problem = why_not_settled();
  if (problem.empty()) {
    // A planned crash that has not happened yet would disturb the check for an idle mesh.
    commits_until_crash_ = 0;
    // This is true only the first time, because the attackers are stopped right below.
    if (adversary_.active()) read_everywhere();
    for (auto& each : eras_)
      each.enemy.stop(); // its nodes could create work forever
    if (options_.directed && !options_.directed->watch_silence) {
      over_ = true;
      return;
    }
    if (why_not_quiet().empty()) return watch_silence();
  }
  const bool late = options_.directed && !problem.empty()
                    && now_us_ - heal_us_ > options_.directed->settle_within_us;
  if (late || now_us_ - heal_us_ > deadline_us)
    return checker_.report(whole_mesh,
                           problem.empty() ? rule_name::quiet_when_idle
                                           : rule_name::all_final_after_healing,
                           problem.empty() ? why_not_quiet() : problem);
  after(poll_interval_us, [this] { judge(); });
}

std::string world::why_not_settled() {
  if (now_us_ - heal_us_ < settle_us) return "healed just now";
  const process* highest = nullptr;
  const process* lowest = nullptr;
  for (const auto& each : processes_) {
    if (!each->honest() || each->dormant) continue;
    if (!each->running()) return "n" + std::to_string(each->node()) + " does not run";
    if (each->has_left()) continue;
    const auto height = each->disk().ledger().size();
    if (!highest || height > highest->disk().ledger().size()) highest = each.get();
    if (!lowest || height < lowest->disk().ledger().size()) lowest = each.get();
  }
  if (!highest) return {};
  if (highest->disk().ledger().size() != lowest->disk().ledger().size())
    return "n" + std::to_string(lowest->node()) + " is at h"
           + std::to_string(lowest->disk().ledger().size() - 1) + ", n"
           + std::to_string(highest->node()) + " at h"
           + std::to_string(highest->disk().ledger().size() - 1) + "; n"
           + std::to_string(lowest->node())
           + " waits for: " + lowest->take_snapshot().waiting_for;
  // All nodes have the same blocks now.
  for (const auto& each : processes_) {
    std::string missing;
    if (each->honest() && !each->dormant && !all_final(*each, &missing)) return missing;
  }
  const auto why = why_members_change();
  return why.empty() && changes_left_ > 0 ? "more changes are planned" : why;
}

bool world::all_final(const process& process, std::string* missing) {
  const auto check = [&](const std::set<operation_id>& ids, const char* where) {
    for (const auto& id : ids)
      if (!process.disk().executed(id)) {
        *missing = "operation " + id.hex().substr(0, 8) + " " + where + " n"
                   + std::to_string(process.node())
                   + " is not final; it waits for: " + process.take_snapshot().waiting_for;
        return false;
      }
    return true;
  };
  return check(process.promised_operations(), "in a batch of")
         && check(process.accepted_operations(), "accepted by");
}

std::string world::why_not_quiet() {
  if (now_us_ < untrue_until_us_ + untrue_starts_work_us)
    return "an attacker's word, or one from before healing, came just now";
  if (longest_ledger().ledger().back().resume_after_ms()) return "operations stay deferred";
  const bool forked = std::ranges::any_of(
      processes_, [](const auto& x) { return x->honest() && x->running() && x->knows_fork(); });
  const auto settled_after_us = forked ? settle_with_fork_us : settle_us;
  for (const auto& each : processes_) {
    if (!each->honest() || each->dormant) continue;
    if (const auto why = each->why_not_quiet(now_us_, settled_after_us); !why.empty())
      return "n" + std::to_string(each->node()) + " " + why;
  }
  return {};
}

/// Only status and have are allowed from now on, at the idle rate.
void world::watch_silence() {
  note(nullptr, [] { return std::string("quiet; silence is watched"); });
  silent_since_us_ = now_us_;
  for (const auto& each : processes_)
    each->count_talk();
  after(watched_us, [this] {
    for (const auto& process : processes_) {
      if (!process->honest() || process->dormant) continue;
      if (process->last_activity_us() > *silent_since_us_)
        return checker_.report(process->node(), rule_name::quiet_when_idle,
                               "still " + process->last_deed());
      if (const auto source = process->source(); source && !checker_.is_honest(*source))
        return checker_.report_for_run(process->node(), "a silent source is replaced",
                                       "still follows n" + std::to_string(*source));
      // An idle node sends each peer a status every second or 2Δ, whichever is shorter (S14.1),
      // and one announcement a second. The `+ 2` allows for one more of each at the very start
      // of the watch.
      const auto status_us = std::min<std::int64_t>(1'000'000, 2000 * delta_ms_);
      const auto allowed = (watched_us / status_us + watched_us / 1'000'000 + 2) * (size_ - 1);
      if (process->talk() > allowed)
        return checker_.report(process->node(), rule_name::quiet_when_idle,
                               std::to_string(process->talk()) + " messages in "
                                   + std::to_string(watched_us / 1'000'000) + " s");
    }
    over_ = true;
  });
}

} // namespace tallymesh::simulation
