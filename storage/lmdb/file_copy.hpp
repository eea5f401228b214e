// The state of a rewrite: the new file, how far it is filled, and the keys that were written
// since. Internal to this folder. Threads: `note` and `limit_backlog` are for the writers of
// the store, the rest is for the owner of the rewrite. Everything throws `failure`.
//
// The copy goes through the databases in key order, each step in a short snapshot of its own.
// One long snapshot would be simpler, but LMDB could reuse no freed page while it lasts. So the
// store changes between the steps: a step copies key K, then a write changes or deletes K, and
// the copy is out of date. Therefore each write adds its keys to the *backlog*, and the next
// step reads them again.
//
// States:
//
// - Copying: `target_` is set. Up to its position, the copy differs from the store only in the
//   keys of the backlog and in `saved_keys_`.
// - Freeing: the copy is the file of the store now, and `old_file_` shrinks.
// - Done: neither is set.
// - Failed: `failed_` is set. The store keeps its old file, and the copy does not advance.
#pragma once

#include "storage/lmdb/environment.hpp"
#include "storage/lmdb/rewrite.hpp"

namespace tallymesh::storage {

/// Shared between the `rewrite` that owns it and the store, whose writers report to it.
class file_copy : public std::enable_shared_from_this<file_copy> {
public:
  explicit file_copy(environment& store)
      : store_(store), directory_(store.directory_ / rebuilt_name) {}

  void begin(std::optional<mesh_version> version);
  rewrite_progress advance(std::size_t max_bytes);
  void abandon();

  /// Adds keys to the backlog. Called after each commit of the store, before the next one.
  void note(changed_keys changed);
  /// Before each write. If the backlog is long, the writer copies it, so that it has a limit
  /// and the rewrite ends under any load. An error ends only the rewrite.
  void limit_backlog();

private:
  void check_room(std::size_t needed_bytes) const;
  void follow_writes(bool follows);
  bool resume(std::uint32_t format);
  void save_position(write_transaction& to, database in, bytes_view last_key) const;
  void discard();
  void copy(std::size_t max_bytes);
  void copy_changed(const transaction& from, write_transaction& to,
                    const changed_keys& changed) const;
  int copied_percent() const;
  bool replace_file();
  bool shrink_old_file(std::size_t max_bytes);
  error explain(error cause) const;

  environment& store_;
  const std::filesystem::path directory_;
  bool converts_ = false;

  std::mutex backlog_mutex_;
  changed_keys backlog_;

  /// Guards all below. Locked before the store's `writing_`.
  std::mutex mutex_;
  std::unique_ptr<environment> target_; ///< null once it has replaced the old file
  /// The position: all databases before this one are copied, and this one up to `last_key_`.
  database database_ = 0;
  bytes last_key_; ///< as the old file has it
  /// The backlog from before a restart. Writers leave it to the owner.
  std::vector<std::pair<database, bytes>> saved_keys_;
  std::optional<error> failed_;
  std::shared_ptr<data_file> old_file_;
  std::size_t old_bytes_ = 0; ///< still to free
};

} // namespace tallymesh::storage
