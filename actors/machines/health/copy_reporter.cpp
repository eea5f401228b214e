#include "actors/machines/health/copy_reporter.hpp"

#include "messages/encoding/encoding.hpp"

#include <algorithm>

namespace tallymesh::health {

using copy_reports::cause, copy_reports::report, copy_reports::table_report;

namespace {

/// How long a difference must last before it is reported. A restart of a database makes its
/// process fail and load for some seconds, and nobody has to know that.
constexpr std::int64_t settle_ms = 2000, restart_settle_ms = 10'000;
/// The node stops vouching when a new report has been due for this long and is still not on the
/// chain. That also applies if only counts or times differ.
constexpr std::int64_t max_wrong_ms = 20'000;
/// An operation can be refused for good, for example while its party moves to another host.
constexpr std::int64_t give_up_ms = 300'000;
/// After the node's start, a process has this long to report before it counts as silent. It
/// tries to reach the node every five seconds.
constexpr std::int64_t first_report_ms = 20'000;

/// A party earns one table of a report each second, which is about 15 MB a day. The largest
/// report fits almost ten times into its budget.
constexpr std::int64_t table_cost = 1000, report_cost = 5 * table_cost;
constexpr std::int64_t max_budget = 10 * copy_reports::max_tables * table_cost;

/// Counts and times are reported only while this much is left, so that causes always can be. A
/// flapping copy waits for the same amount, or else it would begin to flap again at once.
constexpr std::int64_t reserve = max_budget / 2;

std::int64_t cost_of(const report& submitted) {
  return report_cost + table_cost * std::ssize(submitted.tables);
}

bool has_cause(const report& copy, cause why) {
  return std::ranges::count(copy.tables, why, &table_report::why) > 0;
}

enum class difference { none, counts_or_times, causes };

difference compare(const std::optional<report>& stored, const report& expected) {
  if (!stored) return expected.tables.empty() ? difference::none : difference::causes;
  const auto has_same_cause = [](const table_report& left, const table_report& right) {
    return left.table == right.table && left.sends == right.sends
           && left.receives == right.receives && left.why == right.why;
  };
  if (stored->node != expected.node || stored->is_running != expected.is_running
      || !std::ranges::equal(stored->tables, expected.tables, has_same_cause))
    return difference::causes;
  return stored->tables == expected.tables ? difference::none : difference::counts_or_times;
}

/// Whether the budget forbids to replace the stored report by a true one.
bool must_flap(const report& stored, const report& expected, std::int64_t budget_left) {
  // A report without tables says that the copy is gone, and is always allowed.
  if (expected.tables.empty() || compare(stored, expected) != difference::causes) return false;
  return budget_left < (has_cause(stored, cause::flapping) ? reserve : 0);
}

/// By how much the time of a cause may move before that is worth a report. The oldest missing
/// change moves all the time while a copy is behind, and the last stop with each run from cron.
std::int64_t tolerance_ms(cause why) {
  constexpr std::int64_t minute_ms = 60'000;
  if (why == cause::sending || why == cause::receiving) return minute_ms;
  return why == cause::stopped ? 60 * minute_ms : INT64_MAX;
}

/// A cause that lasts keeps the time at which it was first reported.
void fill_in_times(report& expected, const std::optional<report>& stored, std::int64_t now_ms) {
  const std::vector<table_report> none;
  const auto& earlier = stored ? stored->tables : none;
  for (auto& table : expected.tables) {
    if (table.why == cause::none) continue;
    const auto before =
        std::ranges::lower_bound(earlier, table.table, {}, &table_report::table);
    const bool lasts =
        before != earlier.end() && before->table == table.table && before->why == table.why;
    if (lasts && std::abs(table.since_ms - before->since_ms) < tolerance_ms(table.why))
      table.since_ms = before->since_ms;
    else if (table.since_ms == 0)
      table.since_ms = now_ms;
  }
}

} // namespace

void mark_all(report& copy, cause why, std::int64_t since_ms) {
  for (auto& table : copy.tables) {
    table.why = why;
    table.since_ms = since_ms;
    table.count = 0;
  }
}

copy_reporter::outcome copy_reporter::step(const std::vector<copy_facts>& copies, instant now) {
  outcome decided;
  auto earlier = std::exchange(copies_, {}); // forgets those that are gone
  for (const auto& copy : copies) {
    const auto height = copy.stored ? copy.stored->height : 0;
    copies_.insert(earlier.extract(copy.id));
    auto& tracked =
        copies_.try_emplace(copy.id, tracked_copy{now.monotonic_ms, height}).first->second;
    // The stored report has changed, so tracking starts again. The new report counts as
    // confirmed if this process has submitted one.
    if (tracked.stored_height != height)
      tracked = {.first_seen_ms = tracked.first_seen_ms,
                 .stored_height = height,
                 .is_confirmed = tracked.submitted.has_value()};
    if (now.monotonic_ms - tracked.submitted_ms > give_up_ms) tracked.submitted.reset();
    if (!advance(copy, tracked, now)) decided.vouches = false;
    if (tracked.submitted) decided.operations.push_back(*tracked.submitted);
  }
  return decided;
}

/// The report that the chain should have. None while the node cannot know: after its start, a
/// process that was running needs some time to report again.
std::optional<report> copy_reporter::expected_report(const copy_facts& copy,
                                                     const tracked_copy& tracked,
                                                     instant now) const {
  auto expected = copy.observed ? copy.observed : copy.stored;
  if (!expected) return std::nullopt;
  if (!copy.observed && expected->is_running) {
    const auto waited_ms = now.monotonic_ms - tracked.first_seen_ms;
    if (waited_ms <= first_report_ms) return std::nullopt;
    expected->is_running = false;
    mark_all(*expected, cause::silent, now.wall_ms - waited_ms);
  }
  expected->node = node_;
  return expected;
}

/// Compares the stored report with the expected one, and submits a new report when a difference
/// has lasted long enough. Differences in counts and times, and the first report of a copy, can
/// wait for the budget. A wrong cause cannot: it is at least replaced by "flapping".
bool copy_reporter::advance(const copy_facts& copy, tracked_copy& tracked, instant now) {
  const auto& stored = copy.stored;
  auto expected = expected_report(copy, tracked, now);
  // While we do not know the true state, we cannot vouch for a report on the chain.
  if (!expected) return !stored;
  auto& budget_left = budget_of(copy.id, now.monotonic_ms).left;
  if (stored && must_flap(*stored, *expected, budget_left)) {
    expected->tables = stored->tables;
    expected->is_running = false;
    mark_all(*expected, cause::flapping, 0);
  }
  fill_in_times(*expected, stored, now.wall_ms);

  const auto mismatch = compare(stored, *expected);
  if (mismatch != difference::causes) tracked.is_confirmed = true;
  const bool can_wait = mismatch == difference::none
                        || (mismatch == difference::counts_or_times && budget_left < reserve)
                        || (!stored && budget_left < 0);
  if (can_wait) {
    tracked.differs_since_ms.reset();
    return true;
  }

  if (!tracked.differs_since_ms) tracked.differs_since_ms = now.monotonic_ms;
  const auto differs_ms = now.monotonic_ms - *tracked.differs_since_ms;
  const bool may_be_restart =
      stored && (has_cause(*expected, cause::failing) || has_cause(*expected, cause::loading));
  if (!tracked.submitted && differs_ms >= (may_be_restart ? restart_settle_ms : settle_ms)) {
    budget_left -= cost_of(*expected);
    auto arguments = expected->to_arguments(tracked.stored_height);
    // A copy can return to an earlier state, so the arguments alone would repeat an id.
    auto purpose = hash(digest_kind::record, encode(value(arguments))).hex() + " at "
                   + std::to_string(now.wall_ms);
    tracked.submitted = {"distribution", "report_copy", std::move(arguments),
                         std::move(purpose)};
    tracked.submitted_ms = now.monotonic_ms;
  }
  // We vouch for a wrong report for up to `max_wrong_ms`, which gives the new one time to reach
  // the chain. But we never do for one from before the node's start that was not found true.
  return (tracked.is_confirmed || !stored) && differs_ms <= max_wrong_ms;
}

copy_reporter::budget& copy_reporter::budget_of(const copy_reports::copy_id& id,
                                                std::int64_t now_ms) {
  auto& bucket =
      budgets_.try_emplace({id.party, id.source}, budget{max_budget, now_ms}).first->second;
  bucket.left = std::min(bucket.left + now_ms - bucket.refilled_ms, max_budget);
  bucket.refilled_ms = now_ms;
  return bucket;
}

} // namespace tallymesh::health
