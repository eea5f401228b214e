// The control file with which a test changes the preloaded library of a running node. Both map
// it into memory. A change is valid from the next call that it concerns.
#pragma once

#include <atomic>
#include <cstdint>

namespace tallymesh::faults {

enum class disk_state : std::uint32_t { well, full, eio, torn, slow };

struct preload_control {
  std::atomic<std::uint32_t> disk{0};    ///< a disk_state
  std::atomic<std::uint32_t> slow_ms{0}; ///< additional time of a sync
  std::atomic<std::int64_t> clock_offset_ms{0};
  std::atomic<std::uint32_t> gateway_port{0}; ///< sends from this port are not to peers
  // The process is killed at the nth commit, or message to a peer, from now; 0: never.
  std::atomic<std::int32_t> before_sync{0}, after_sync{0}, before_send{0}, after_send{0};
  std::atomic<std::uint32_t> free_megabytes{0}; ///< that each disk reports; 0: the real number
};
static_assert(std::atomic<std::int64_t>::is_always_lock_free
              && std::atomic<std::int32_t>::is_always_lock_free);

// Environment variables that enable the library. Without them it changes nothing.
constexpr const char* control_variable = "TALLYMESH_FAULTS_CONTROL"; ///< the control file
constexpr const char* data_variable = "TALLYMESH_FAULTS_DATA"; ///< folder with disk faults
constexpr const char* record_variable =
    "TALLYMESH_FAULTS_RECORD"; ///< log file for writes and syncs
constexpr const char* leash_variable = "TALLYMESH_FAULTS_LEASH"; ///< end with the parent

/// The log has one record for each change of a file, followed by `size` bytes of content. A
/// sync of a directory covers the names in it. The library holds flock(2) on the log from a
/// change until its record is complete.
enum class recorded : std::uint32_t { write, sync, truncate, rename, remove };
struct record_header {
  std::uint32_t kind = 0;      ///< a `recorded`
  std::uint32_t is_synced = 0; ///< a write through a descriptor with O_DSYNC
  std::int64_t at_us = 0;      ///< CLOCK_MONOTONIC after the call; never decreases
  std::int64_t offset = 0;     ///< of a write; for a truncate, the new size
  std::uint64_t size = 0;      ///< of the written data, or of the new name
  char name[96] = {};          ///< path in the data directory; ".": the directory itself
};

} // namespace tallymesh::faults
