// Keeps in a file which synchronisations have reported to this node, so that a restart does not
// hide one that has crashed, such as together with the node's host. The file has no entries and
// no problems, because these quote values, and no erasure reaches it. Any thread; changes wait
// for the disk.
//
// The registry of reports is in memory. Suppose that a power cut ends both the node and `tally
// sync`, and only the node starts again. With an empty registry, it would show no
// synchronisation at all, instead of one that is silent.
#pragma once

#include "actors/runtime/status/syncs.hpp"

#include <filesystem>
#include <memory>

namespace tallymesh::gateway {

class sync_memory {
public:
  /// Keeps nothing.
  sync_memory() = default;
  /// Adds those of the file to the registry. Unless they had stopped, they are silent until
  /// they report again. A file that cannot be read counts as empty.
  sync_memory(std::filesystem::path file, std::shared_ptr<node::sync_registry> registry);

  /// Whether the file must be written after this report: if it says something new about the
  /// process, and otherwise once a minute.
  bool is_due(const node::sync_state& report);
  /// Writes what the registry has. Errors: storage; overloaded, if others keep the disk busy.
  /// The next report is then due.
  result<void> save();

private:
  const std::filesystem::path file_;
  const std::shared_ptr<node::sync_registry> registry_;
  std::timed_mutex writing_;
  std::mutex lock_;                                                  ///< guards the rest
  std::map<std::pair<std::string, std::string>, std::string> saved_; ///< see summary_of
  std::chrono::steady_clock::time_point saved_at_;
};

} // namespace tallymesh::gateway
