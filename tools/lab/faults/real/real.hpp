// Runs a fault script on tallyd processes in real time. Proxies control the lines between them,
// and a preloaded library controls their disks and clocks. At the end, compares what clients
// were told with all ledgers, read over REST. Main thread.
//
// A run has these phases: it starts the mesh, plays the script, heals all faults, waits until
// all operations are final on all nodes, and checks the ledgers. Acts wait in one queue of
// timers, so whatever blocks this thread delays them. Real time makes a busy machine look like
// a stalled mesh. So deadlines are extended with the load (pace.hpp), and a check that holds
// within the extended time is reported as slow, not as failed.
#pragma once

#include "messages/base/result.hpp"
#include "tools/lab/faults/history.hpp"

#include <chrono>
#include <filesystem>
#include <functional>

namespace tallymesh::faults {

struct real_options {
  std::uint64_t seed = 1;
  std::filesystem::path keep;                   ///< folder for failed runs; empty: none
  std::function<void(const std::string&)> tell; ///< gets each event; may be empty
  std::function<bool()> stop;                   ///< called often; true stops the run
  std::chrono::seconds reduce_for{0};           ///< time for reducing a failed script
};

struct real_outcome {
  std::vector<finding> findings; ///< empty: passed
  std::uint64_t operations = 0, acknowledged = 0, blocks = 0, kills = 0, actors_killed = 0;
  std::uint64_t peak_memory_bytes = 0;       ///< highest of all nodes
  std::uint64_t misdeeds = 0;                ///< actions of Byzantine nodes
  std::optional<settlement_copy> settlement; ///< what balances_zero has checked
  std::vector<std::string> not_applied;
  std::vector<std::string> slow; ///< checks that held too late
  std::filesystem::path folder;  ///< of a failed run

  bool passed() const { return findings.empty(); }
};

/// Errors mean that the script could not run; `unsupported` if it needs the simulator.
result<real_outcome> run_real(const script& script, const real_options& options);

/// The statements that only the simulator supports, each as "file:line:column: why".
std::vector<std::string> simulation_only(const script& script);

} // namespace tallymesh::faults
