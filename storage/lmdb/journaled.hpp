// A database of LMDB whose newest records are in a journal (README.md, "Journal"). Internal to
// this folder. Threads: any can read; the owner allows one write at a time.
//
// Votes and batches must be on disk before they are sent, so each sync delays the operations.
// `add` therefore appends to the journal, with one sync, and keeps the records in `newest_`.
// When that is not possible, it calls `commit`, which moves them all to LMDB.
//
// The content of the store is LMDB together with the entries of the current generation. The
// journal can only add keys. So whatever changes or deletes a record goes through `commit`,
// which ends that generation in the same transaction. Otherwise a restart would read the
// journal, and bring back a batch that was replaced or erased.
#pragma once

#include "storage/lmdb/environment.hpp"
#include "storage/lmdb/journal.hpp"

#include <map>
#include <shared_mutex>

namespace tallymesh::storage {

class journaled {
public:
  using record_map = std::map<bytes, shared_bytes>;
  /// The first two databases of `env`. The second one only has the number of the generation.
  static constexpr database records = 0, generations = 1;

  journaled(environment& env, const std::filesystem::path& directory)
      : env_(env), file_(env.store(), directory / "journal") {}

  struct snapshot {
    const transaction& committed;
    const record_map& newest; ///< they can also be in `committed`
    std::optional<bytes_view> get(const bytes& key) const;
  };
  /// Calls `body` with a snapshot. Writes wait for it, so it should be short.
  template <class F>
  auto read(F&& body) const {
    return environment::guarded([&] {
      load();
      const std::shared_lock lock(mutex_); // first, because a commit moves records to LMDB
      const read_transaction tx(env_);
      return body(snapshot{tx, *newest_});
    });
  }

  using change_function = std::function<void(write_transaction&)>;
  /// Adds records with new keys; atomic and synced. If that takes a commit, `also` is part of
  /// it.
  result<void> add(const record_map& fresh, const change_function& also = {});
  /// Moves all records to LMDB, and calls `also` in the same transaction. An earlier process
  /// may have ended before it synced its last entry, so call this before relying on the
  /// records.
  result<void> commit(const change_function& also = {});
  /// Commits, and overwrites all old entries.
  result<void> wipe();

private:
  void load() const;

  environment& env_;
  journal file_;
  mutable std::shared_mutex mutex_;
  mutable std::optional<record_map> newest_; ///< read on first use
};

} // namespace tallymesh::storage
