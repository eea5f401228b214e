// Classes of work, by how long it can take. Each has its own workers, so a request never waits
// for one of a slower class.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace tallymesh::gateway {

enum class workload : std::uint8_t {
  quick,   ///< one row, one receipt, the node's state, or a short submission
  bulk,    ///< a long submission or its results; gzip of long bodies
  page,    ///< a list or a part of a stream, of limited length
  scan,    ///< a whole table, or code of a contract: seconds
  archive, ///< a repeated request that needs a bucket; the workers above never wait for one
  lookup,  ///< waiting for a name server
  login,   ///< hashing a password, or waiting for an OpenID provider; open to strangers
};

struct workload_info {
  workload kind;
  std::string_view name;
  int niceness; ///< reads have a lower priority, so they cannot slow down consensus
};
inline constexpr std::array<workload_info, 7> workloads{{{workload::quick, "quick", 0},
                                                         {workload::bulk, "bulk", 0},
                                                         {workload::page, "page", 5},
                                                         {workload::scan, "scan", 10},
                                                         {workload::archive, "archive", 5},
                                                         {workload::lookup, "lookup", 0},
                                                         {workload::login, "login", 5}}};
// A workload is the index of its entry here, and of its pool of workers.
static_assert([] {
  for (std::size_t i = 0; i < workloads.size(); ++i)
    if (static_cast<std::size_t>(workloads[i].kind) != i) return false;
  return true;
}());

/// Quick workers parse or compress at most this many bytes for a request.
inline constexpr std::size_t max_quick_bytes = 16 * 1024;
/// However short an operation is, it can need a signature check, a receipt and a line of the
/// response.
inline constexpr std::size_t max_quick_operations = 16;

} // namespace tallymesh::gateway
