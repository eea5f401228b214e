// Decides when a node puts a report on one of its copies on the chain, and whether the others
// may believe the reports that are there. Pure; owned by the maintenance actor.
//
// Only changes go on the chain, so an old report looks the same as a current one. If a node
// were cut off while its copies are in sync, they would stay green for ever. Therefore a node
// also *vouches* for its reports, over its links and without a block, but only as long as it
// can keep them true. Everybody shows the copies of a node that does not vouch as unknown.
//
// When the node observes something else than the chain has, it first waits briefly, so that a
// restart adds no block. Then it submits an operation, which stays the same until the stored
// report changes. If that does not happen in time, the node stops vouching.
//
// The node pays for these operations, but the parties cause them. So each party has a budget.
// When that is used up, a copy that changes is reported as flapping, which is never mistaken
// for "in sync", and stays so until the budget has recovered.
#pragma once

#include "actors/machines/maintenance/machine.hpp"
#include "contracts/builtin/copy_reports.hpp"

namespace tallymesh::health {

namespace copy_reports = contracts::copy_reports;

struct copy_facts {
  copy_reports::copy_id id;
  std::optional<copy_reports::report> stored{};
  /// Without tables if the copy is gone. A `since_ms` of 0 is filled in. None if its process
  /// has not reported since this node has started.
  std::optional<copy_reports::report> observed{};
};

/// Gives all tables this cause, whatever was known about them.
void mark_all(copy_reports::report& report, copy_reports::cause why, std::int64_t since_ms);

class copy_reporter {
public:
  /// A process reports every few seconds. After this time, it counts as silent.
  static constexpr std::int64_t silence_ms = 60'000;

  explicit copy_reporter(std::string node) : node_(std::move(node)) {}

  struct outcome {
    std::vector<maintenance::pending_operation> operations;
    bool vouches = true;
  };
  /// `copies`: all those of this node's parties. Call it about once a second.
  outcome step(const std::vector<copy_facts>& copies, instant now);

private:
  /// All times are monotonic.
  struct tracked_copy {
    std::int64_t first_seen_ms = 0;
    std::int64_t stored_height = 0;
    /// False for a report from before the node's start, until it is found true or is replaced.
    bool is_confirmed = false;
    /// Since when this stored report has differed from what the node observes.
    std::optional<std::int64_t> differs_since_ms{};
    std::optional<maintenance::pending_operation> submitted{};
    std::int64_t submitted_ms = 0;
  };
  /// A token bucket. The unit is a millisecond of refilling.
  struct budget {
    std::int64_t left = 0, refilled_ms = 0;
  };

  std::optional<copy_reports::report>
  expected_report(const copy_facts& copy, const tracked_copy& tracked, instant now) const;
  /// Returns whether the node can vouch for the stored report.
  bool advance(const copy_facts& copy, tracked_copy& tracked, instant now);
  budget& budget_of(const copy_reports::copy_id& id, std::int64_t now_ms);

  std::string node_;
  std::map<copy_reports::copy_id, tracked_copy> copies_;
  /// By party and source. Any account can cause comparisons, so these must not use the budget
  /// of synchronisations.
  std::map<std::pair<std::string, copy_reports::source>, budget> budgets_;
};

} // namespace tallymesh::health
