// Reduces a failed script and writes the folder of a failed run: the script, the reduced one
// with its seed, and a readable timeline. One thread.
#pragma once

#include "messages/base/result.hpp"
#include "tools/lab/faults/simulated.hpp"

#include <filesystem>

namespace tallymesh::faults {

struct failure_report {
  script reduced;
  simulated_outcome shown; ///< a run of the reduced script
};

/// Removes statements as long as the script still fails the same check, with the same seed or
/// one of the next few. `check_order` must be that of the failed run.
failure_report reduce_failure(const script& original, const simulated_outcome& failed,
                              bool check_order);

/// script.fault, reduced.fault, verdict.txt, timeline.txt, trace.txt. Errors: storage.
result<void> write_failure(const std::filesystem::path& folder, const script& script,
                           const simulated_outcome& failed, const failure_report& found,
                           bool check_order);

} // namespace tallymesh::faults
