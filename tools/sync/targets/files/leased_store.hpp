// The directory or bucket of a synchronisation, for its only writer (F5). A file lock excludes
// other processes on this machine, and a lease in the store excludes those on other machines.
// Errors of all calls: those of the store, and conflict if another process writes. One thread.
//
// Two writers would each replace the last file and the manifest with their own, and one that
// starts would remove the other's new files as uncommitted. The lease is an object with an
// owner and an end, which the writer renews. It is read again before each write, so a process
// that was frozen stops if another one has taken over meanwhile. This is no fencing: a write
// that is already under way still arrives.
#pragma once

#include "messages/base/file_descriptor.hpp"
#include "tools/sync/model/settings.hpp"

namespace tallymesh::tally::sync::files {

/// Errors: bad_config, which names the file.
result<std::unique_ptr<objects::object_store>> open_store(const settings& file);

class leased_store {
public:
  /// Called regularly during long work. An error ends that work.
  using heartbeat = std::function<result<void>()>;

  explicit leased_store(heartbeat on_heartbeat = {}) : on_heartbeat_(std::move(on_heartbeat)) {}
  leased_store(const leased_store&) = delete;
  /// Releases the lease.
  ~leased_store();

  /// Call it first.
  result<void> acquire(const settings& file);
  /// Renews the lease if that is due.
  result<void> keep_alive();

  /// Reads need no lease.
  objects::object_store& reader() { return *store_; }
  result<void> put(const std::string& name, bytes_view content);
  result<void> remove(const std::string& name);

private:
  result<void> lock_locally(const std::string& path);
  result<void> check_lease();
  result<void> write_lease();
  error other_writer() const;

  heartbeat on_heartbeat_;
  std::unique_ptr<objects::object_store> store_;
  file_descriptor lock_;
  std::string url_;
  std::string owner_; ///< identifies `lock_`, so its next holder need not wait for the lease
  std::optional<std::chrono::steady_clock::time_point> renewed_;
};

} // namespace tallymesh::tally::sync::files
