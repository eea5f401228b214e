// Makes a ledger from the verified chunks of a checkpoint, in the directory `joining` beside
// the node's stores, and then puts it in their place (README.md, "Joining"). One thread.
//
// A ledger with half a checkpoint has tables that no block ever produced. If the node loaded
// chunks into its own ledger and then crashed, it would start with these tables. So the new
// ledger is built aside, and the directories tell the state:
//
// - `joining` exists: loading. Each transaction stores its chunks with the progress.
// - `joined/ledger` exists: the new ledger is complete, and the next start installs it.
// - Only `joined` is left: it is installed, and the node calls `discard`.
#pragma once

#include "messages/history/history.hpp"
#include "messages/protocol/wire.hpp"
#include "storage/batch_store.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::storage {

/// It is stored with the chunks, so a node continues after a restart.
struct join_progress {
  checkpoint_id checkpoint;
  std::uint64_t chunks = 0; ///< that are stored
  digest rest;              ///< of the chunks that are still to load

  template <class Archive>
  void serialize(Archive& a) {
    a(checkpoint, chunks, rest);
  }
};

/// Errors of all functions: those of ledger::open.
class checkpoint_loader {
public:
  /// Keeps what was loaded of the same checkpoint before, and removes any other.
  static result<std::unique_ptr<checkpoint_loader>>
  open(const std::filesystem::path& data_directory, const signing_domain& domain,
       const checkpoint_id& checkpoint, mesh_version version = any_version);
  /// The checkpoint that was being loaded, if there is one and its files can be read.
  static std::optional<checkpoint_id> begun(const std::filesystem::path& data_directory,
                                            const signing_domain& domain);
  /// Removes what is left of loading and installing.
  static void discard(const std::filesystem::path& data_directory);

  const join_progress& progress() const { return progress_; }
  /// The next chunks, in one transaction.
  result<void> add(std::span<const checkpoint_chunk> chunks);
  /// The new ledger. It has no indexes until the caller has added their entries.
  ledger& loaded() { return *ledger_; }
  /// Adds entries of indexes. Can be repeated. Fastest with many entries at once.
  result<void> add_entries(std::span<const index_change> entries);
  /// From now on, `install` replaces the node's ledger.
  result<void> finish();

  /// Call it before the stores of a node are opened. Can be interrupted and repeated. True if
  /// there was a finished ledger. Later calls also return true, until `discard`.
  static result<bool> install(const std::filesystem::path& data_directory,
                              const signing_domain& domain);

private:
  checkpoint_loader() = default;
  std::filesystem::path directory_;
  std::unique_ptr<ledger> ledger_;
  std::unique_ptr<batch_store> batches_;
  join_progress progress_;
};

} // namespace tallymesh::storage
