// The file `writes` of a store. While a backup runs, it lists the keys that each transaction
// changes (README.md, "Snapshots"). Internal to this folder. Threads: the log belongs to the
// current write of its environment, the reader to one thread of another process.
//
// A backup copies the store in many short transactions. If the node changed a key that is
// already copied, the backup would mix two states of the store. With this log, it reads such
// keys again (store_dump.hpp).
//
// The two processes communicate only through `flock` on the file. The backup holds it
// exclusively. Each write tries to get it shared, and logs its keys if that fails. So the node
// never waits, and stops logging by itself when a backup is killed.
#pragma once

#include "messages/base/file_descriptor.hpp"
#include "storage/record.hpp"

#include <filesystem>
#include <set>

namespace tallymesh::storage {

struct changed_keys;

class write_log {
public:
  /// Finds out whether a backup is running, and keeps one from starting during a write that is
  /// not logged. Lives as long as a write transaction. Fails with storage.
  class scope {
  public:
    scope(write_log& log, const std::filesystem::path& directory);
    ~scope();
    scope(const scope&) = delete;
    scope& operator=(const scope&) = delete;

  private:
    write_log& log_;
  };

  bool is_followed() const { return is_followed_; } ///< by a backup
  /// Call it before the commit. If the file cannot be written, only the backup fails.
  /// `databases`: their names, without `meta`, which follows them.
  void append(std::uint64_t transaction_id, const std::vector<std::string>& databases,
              const changed_keys& written);
  /// Empties the file. Only while no backup runs. Fails with storage.
  void clear();

private:
  file_descriptor file_;
  /// `may_have_entries_` begins as true, because an earlier process may have left entries.
  bool is_followed_ = false, may_have_entries_ = true;
};

class write_log_reader {
public:
  /// Waits for the current write and for other backups of this store. All later writes are
  /// logged until it is destroyed, or the process ends. The log can start with earlier ones.
  /// Fails with storage.
  explicit write_log_reader(const std::filesystem::path& directory);

  using key_set = std::set<std::pair<std::string, bytes>>; ///< with the name of the database
  /// Adds the keys of the next entry, if it is of a transaction up to `newest_id`. Returns its
  /// id. Fails with storage.
  std::optional<std::uint64_t> read(std::uint64_t newest_id, key_set& into);

private:
  file_descriptor file_;
  std::uint64_t offset_ = 0;
};

} // namespace tallymesh::storage
