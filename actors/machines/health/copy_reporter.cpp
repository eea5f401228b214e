#include "actors/machines/health/copy_reporter.hpp"

#include "messages/encoding/encoding.hpp"

#include <algorithm>

namespace tallymesh::health {

using copy_reports::cause, copy_reports::report, copy_reports::table_report;

namespace {

/// How long a difference must last before it is reported. A restart of a database makes its
/// process fail and load for some seconds, and nobody has to know that.
constexpr std::int64_t settle_ms = 2000, restart_settle_ms = 10'000;
/// The node stops vouching when the chain has had a wrong cause for this long. A report from
/// before the node's start may have been wrong for any time, so it gets no such tolerance.
constexpr std::int64_t max_misleading_ms = 20'000;
/// After the node's start. A process tries every five seconds to reach it.
constexpr std::int64_t first_report_ms = 20'000;

/// A party earns one table of a report each second, which is about 15 MB a day. The largest
/// report fits ten times into its budget.
constexpr std::int64_t table_cost = 1000, report_cost = 5 * table_cost;
constexpr std::int64_t max_budget = 10 * copy_reports::max_tables * table_cost;

std::int64_t cost_of(const report& submitted) {
  return report_cost + table_cost * std::ssize(submitted.tables);
}

bool has_cause(const report& copy, cause why) {
  return std::ranges::count(copy.tables, why, &table_report::why) > 0;
}

/// Whether they differ at most in counts and times.
bool has_same_causes(const report& stored, const report& expected) {
  const auto is_same = [](const table_report& left, const table_report& right) {
    return left.table == right.table && left.sends == right.sends
           && left.receives == right.receives && left.why == right.why;
  };
  return stored.node == expected.node && stored.is_running == expected.is_running
         && std::ranges::equal(stored.tables, expected.tables, is_same);
}

/// By how much the time of a cause may move before that is worth a report. The oldest missing
/// change moves all the time while a copy is behind, and the last stop with each run from cron.
std::int64_t tolerance_ms(cause why) {
  if (why == cause::sending || why == cause::receiving) return 60'000;
  return why == cause::stopped ? 3'600'000 : INT64_MAX;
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
  auto earlier = std::exchange(copies_, {});
  for (const auto& copy : copies) {
    auto& known = copies_[copy.id] =
        std::move(earlier.try_emplace(copy.id, progress{now.monotonic_ms}).first->second);
    if (known.submitted_after_height != (copy.stored ? copy.stored->height : 0))
      known.submitted.reset();
    if (auto expected = expected_report(copy, known, now))
      advance(copy, std::move(*expected), known, now);
    else if (copy.stored)
      decided.vouches = false;
    if (known.submitted) decided.operations.push_back(*known.submitted);
    if (known.misleads_since_ms
        && (!known.was_true || now.monotonic_ms - *known.misleads_since_ms > max_misleading_ms))
      decided.vouches = false;
  }
  return decided;
}

/// Nothing while the node cannot know: after its start, a process that was running needs
/// some time to report again.
std::optional<report> copy_reporter::expected_report(const copy_facts& copy,
                                                     const progress& known, instant now) const {
  auto expected = copy.observed ? copy.observed : copy.stored;
  if (!expected) return std::nullopt;
  if (!copy.observed && expected->is_running) {
    const auto waited_ms = now.monotonic_ms - known.first_seen_ms;
    if (waited_ms <= first_report_ms) return std::nullopt;
    expected->is_running = false;
    mark_all(*expected, cause::silent, now.wall_ms - waited_ms);
  }
  expected->node = node_;
  return expected;
}

void copy_reporter::advance(const copy_facts& copy, report expected, progress& known,
                            instant now) {
  auto& funds = budget_of(copy.id.party, now.monotonic_ms);
  // Half of the budget is kept for changes of the cause. Without this margin, a copy would also
  // begin to flap again as soon as it has ended.
  const bool has_margin = funds.left >= max_budget / 2;
  const bool is_new_cause = !copy.stored || !has_same_causes(*copy.stored, expected);
  if (is_new_cause && copy.stored
      && (has_cause(*copy.stored, cause::flapping) ? !has_margin : funds.left <= 0)) {
    if (!expected.tables.empty()) expected.tables = copy.stored->tables;
    expected.is_running = false;
    mark_all(expected, cause::flapping, 0);
  }
  fill_in_times(expected, copy.stored, now.wall_ms);

  const bool has_causes =
      copy.stored ? has_same_causes(*copy.stored, expected) : expected.tables.empty();
  const bool is_equal = has_causes && (!copy.stored || copy.stored->tables == expected.tables);
  const auto note = [&](std::optional<std::int64_t>& since_ms, bool holds) {
    since_ms = holds ? std::optional(since_ms.value_or(now.monotonic_ms)) : std::nullopt;
  };
  note(known.differs_since_ms, !is_equal);
  // A copy without any report is shown as unknown, which misleads nobody.
  note(known.misleads_since_ms, !has_causes && copy.stored);
  known.was_true |= has_causes;
  if (is_equal || known.submitted) return;
  if (has_causes ? !has_margin : !copy.stored && funds.left <= 0) return;
  const bool may_be_restart =
      copy.stored
      && (has_cause(expected, cause::failing) || has_cause(expected, cause::loading));
  if (now.monotonic_ms - *known.differs_since_ms
      < (may_be_restart ? restart_settle_ms : settle_ms))
    return;

  funds.left -= cost_of(expected);
  known.differs_since_ms.reset();
  known.submitted_after_height = copy.stored ? copy.stored->height : 0;
  auto arguments = expected.to_arguments(known.submitted_after_height);
  // A copy can return to an earlier state, so the arguments alone would repeat an id.
  auto purpose = hash(digest_kind::record, encode(value(arguments))).hex() + " at "
                 + std::to_string(now.wall_ms);
  known.submitted = {"distribution", "report_copy", std::move(arguments), std::move(purpose)};
}

copy_reporter::budget& copy_reporter::budget_of(const std::string& party, std::int64_t now_ms) {
  auto& funds = budgets_.try_emplace(party, budget{max_budget, now_ms}).first->second;
  funds.left = std::min(funds.left + now_ms - funds.refilled_ms, max_budget);
  funds.refilled_ms = now_ms;
  return funds;
}

} // namespace tallymesh::health
