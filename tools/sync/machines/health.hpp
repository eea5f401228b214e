// Decides whether a synchronisation is in order, for every kind of source and target. This is
// the exit code of `tally sync status` (R6.7). A member of the evidence that nobody has filled
// in means "unknown", and that is never in order. Pure; any thread.
//
// The absence of errors proves nothing. A process that was killed has no conflicts and no
// rejected rows, while its copy falls behind for days. So the callers only collect evidence,
// which must include the state of the process and, except after `run --once`, both lags.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace tallymesh::tally::sync {

/// A process reports one of the first five. `silent`: it has ended, or hangs, without saying
/// so. `finished`: it is the caller itself, at the end of `run --once`.
enum class process_state {
  loading,
  running,
  paused,
  failing,
  stopped,
  silent,
  unknown,
  finished
};
constexpr auto names_of(process_state) {
  return std::array{"loading", "running", "paused",  "failing",
                    "stopped", "silent",  "unknown", "finished"};
}

/// What the node knows.
struct process_view {
  process_state state = process_state::unknown;
  std::string problem{};
  std::optional<std::uint64_t> head{}; ///< of the chain; none if the node does not answer

  bool claims_to_run() const {
    return state == process_state::loading || state == process_state::running
           || state == process_state::paused;
  }
};

/// All that waits for one reason.
struct named_wait {
  enum class ends_by { itself, person };

  std::string name; ///< for programs
  std::string text; ///< for people, after the count: "changes in conflict"
  std::uint64_t count = 0;
  ends_by end = ends_by::person;
  std::uint64_t age_ms = 0; ///< of the oldest one, if it ends by itself
};

struct health_evidence {
  process_view process{};
  /// The age of the oldest change that the chain lacks, and of the oldest one that the target
  /// has not read. 0 if there is none.
  std::optional<std::uint64_t> sending_lag_ms{}, receiving_lag_ms{};
  std::vector<named_wait> waits{};
  std::uint64_t max_lag_ms = 0;
  bool has_unsent_changes = false;
};

struct health_finding {
  enum class kind {
    no_node,
    no_process,
    failing,
    sending_unknown,
    sending_late,
    receiving_unknown,
    receiving_late,
    needs_person,
    overdue, ///< a wait that should have ended by itself
  };

  kind type;
  std::uint64_t age_ms = 0;
  std::optional<named_wait> wait{};
};
constexpr auto names_of(health_finding::kind) {
  return std::array{"no_node",         "no_process",   "failing",
                    "sending_unknown", "sending_late", "receiving_unknown",
                    "receiving_late",  "needs_person", "overdue"};
}

/// Empty if all is in order.
std::vector<health_finding> assess_health(const health_evidence& evidence);

} // namespace tallymesh::tally::sync
