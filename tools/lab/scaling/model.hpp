// A mesh in virtual time: the real machines of consensus and mempool, with costs
// for processors, disks and the network (../bench/README.md). Deterministic. Calling thread.
//
// One machine cannot run 100 real nodes at their real speed. So the model runs their protocol
// code, but charges a fixed cost for each signature, message, sync and operation. Each thread
// and each uplink of a node is a queue that does one thing at a time. The time that these are
// busy shows what bounds the throughput. Contracts are not executed.
#pragma once

#include "tools/lab/network_cases.hpp"

#include <cstdint>
#include <map>
#include <string>

namespace tallymesh::tally::scaling {

/// `tally simulate scaling --help` describes them.
struct costs {
  std::uint64_t operation_us = 10, sign_us = 27, verify_us = 86, message_us = 6, event_us = 5;
  std::uint64_t sync_us = 100, uplink_mbit = 1000, km_ns = 7500, hop_us = 250;
  std::uint64_t step_us = 170, step_gas = 95'000, step_disk_bytes = 3200;
};

struct mesh_size {
  std::uint16_t voters = 4, observers = 0;
};

/// A closed loop that ends after `requests`. They go to the nodes in turn. If `clients` is 0,
/// an answer causes no new request, and something else must submit them.
struct load {
  const char* name;
  std::uint64_t clients, request_rows, requests;
  bool only_first_node = false;
};

struct outcome {
  double operations_per_s = 0, p50_ms = 0, p99_ms = 0, messages_per_operation = 0;
  std::map<std::string, double> busy; ///< of each resource at its busiest node, from 0 to 1
  double real_event_us = 0; ///< what an event took on this machine; affects no other result
  double unsealed = 0;      ///< the share of the latency before operations are in a batch
  // For each operation:
  double blocks = 0, disk_bytes = 0;           ///< the second one only for orders
  double upload_bytes = 0, download_bytes = 0; ///< of the node with the most
  double observer_download_bytes = 0;
};

/// Throws if the mesh does not execute all operations.
outcome simulate(const mesh_size& size, const costs& prices, const load& offered);

/// Steps of orders at a steady rate, for `seconds`; each step is an operation. If the mesh
/// cannot keep up, the rate of the outcome is lower. The resource "gas quota" is busy while
/// operations are deferred (S33). Throws if no step is executed.
outcome simulate_orders(const mesh_size& size, const costs& prices, double steps_per_s,
                        double seconds);

/// The same figures as `tally bench network`, for any case but an import. All lines have
/// `delay_ms`, whatever the distance. Throws if a request gets no answer.
std::map<std::string, double> simulate(std::uint16_t nodes, const costs& prices,
                                       const network_case& tested, std::uint64_t delay_ms,
                                       double seconds);

} // namespace tallymesh::tally::scaling
