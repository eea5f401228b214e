// The records of a store as a sequence of bytes, and the way back (README.md, "Snapshots").
// It knows nothing of what the databases mean. Internal to this folder; one thread.
//
// A backup can take hours. If it read one snapshot of LMDB, the node could reuse no freed page
// in that time, and its file would grow with each write. So the dump is read in short
// transactions, in two phases. *Copying* goes through all databases in key order; its parts
// come from different times. *Repairing* then reads each key again that the node has written
// since the start (write_log.hpp). The dump is done when the repairs have caught up with the
// node.
#pragma once

#include "storage/lmdb/environment.hpp"
#include "storage/lmdb/write_log.hpp"

namespace tallymesh::storage {

/// Reads a store that another process may be writing. Everything fails with storage.
class store_dump {
public:
  /// The caller holds a shared data_file_lock.
  explicit store_dump(const std::filesystem::path& directory);

  /// The next part, from one short transaction. All parts together describe the store as it was
  /// when the last one was read.
  bytes next();
  bool is_done() const { return is_done_; }
  /// The highest key of a database, once the dump is done. Empty if there is none.
  bytes last_key(std::string_view store, const std::string& name) const;
  /// The present records of a database, in one transaction and in the newest format.
  void walk(std::string_view store, const std::string& name,
            const std::function<void(bytes_view key, bytes_view value)>& visit) const;

private:
  using transaction_ptr = std::unique_ptr<MDB_txn, decltype(&mdb_txn_abort)>;
  using cursor_ptr = std::unique_ptr<MDB_cursor, decltype(&mdb_cursor_close)>;
  struct source {
    std::string name;
    MDB_dbi handle = 0;
    /// While copying, the last key in the dump. `finish` sets it to the highest key.
    bytes last_key{};
  };

  bool is_found(int code) const; ///< fails with other errors of LMDB than MDB_NOTFOUND
  transaction_ptr begin() const;
  cursor_ptr open_cursor(MDB_txn* tx, MDB_dbi handle) const;
  std::uint32_t format_of(MDB_txn* tx) const;
  std::size_t number_of(const std::string& name) const;
  void copy(MDB_txn* tx, bytes& out);
  bool repair(MDB_txn* tx, bytes& out); ///< true if nothing is left
  void finish(MDB_txn* tx, bytes& out);
  [[noreturn]] void give_up(const std::string& why) const;

  std::filesystem::path directory_;
  write_log_reader log_;
  std::unique_ptr<MDB_env, decltype(&mdb_env_close)> env_{nullptr, mdb_env_close};
  std::vector<source> sources_; ///< `meta` is the last one
  std::size_t copying_ = 0;     ///< index in `sources_`
  /// The keys of all transactions up to this id are repaired, or were written before the start.
  std::uint64_t repaired_id_ = 0;
  std::uint64_t copied_bytes_ = 0, repaired_bytes_ = 0;
  bool is_done_ = false;
};

/// Creates a store from a dump, which can be hostile. Everything fails with damaged or storage.
class store_loader {
public:
  /// `about` needs no databases.
  store_loader(std::filesystem::path directory, environment::description about)
      : directory_(std::move(directory)), about_(std::move(about)) {}

  void add(bytes_view piece);
  /// Writes the rest, and closes the store.
  void finish();

private:
  void write_complete_records();
  [[noreturn]] void refuse(const std::string& why) const;

  std::filesystem::path directory_;
  environment::description about_;
  std::unique_ptr<environment> env_; ///< opened when all databases are named
  bytes pending_;
  bool has_ended_ = false;
};

} // namespace tallymesh::storage
