#include "tools/sync/machines/health.hpp"

namespace tallymesh::tally::sync {

std::vector<health_finding> assess_health(const health_evidence& evidence) {
  using enum health_finding::kind;
  std::vector<health_finding> findings;
  const auto state = evidence.process.state;
  if (!evidence.process.head)
    findings.push_back({no_node});
  else if (state == process_state::silent || state == process_state::unknown)
    findings.push_back({no_process});
  if (state == process_state::failing) findings.push_back({failing});

  // `run --once` answers only for the changes that both sides had at its start, so it has no
  // lag. But it has tried everything, so what still waits is overdue at once, unless it can be
  // waiting for local changes that have come since.
  const bool has_finished = state == process_state::finished;
  const auto assess_lag = [&](std::optional<std::uint64_t> lag_ms, auto if_unknown,
                              auto if_late) {
    if (has_finished) return;
    if (!lag_ms)
      findings.push_back({if_unknown});
    else if (*lag_ms > evidence.max_lag_ms)
      findings.push_back({if_late, *lag_ms});
  };
  assess_lag(evidence.sending_lag_ms, sending_unknown, sending_late);
  assess_lag(evidence.receiving_lag_ms, receiving_unknown, receiving_late);

  for (const auto& wait : evidence.waits) {
    if (wait.count == 0) continue;
    if (wait.end == named_wait::ends_by::person)
      findings.push_back({needs_person, 0, wait});
    else if (wait.age_ms > evidence.max_lag_ms
             || (has_finished && !evidence.has_unsent_changes))
      findings.push_back({overdue, wait.age_ms, wait});
  }
  return findings;
}

} // namespace tallymesh::tally::sync
