// Stores executed blocks, their results, and the tables with indexes and history. The ledger
// writer appends to it; all else goes through one of its parts. Threads: any, one append at a
// time. An append can have to wait for all current reads, so reads should be short.
//
// After a restart, the node continues from the head of the ledger. If a block were stored
// without its rows, or rows without their block, the node would skip operations or execute them
// twice, and its tables would differ from those of the others. So `append` writes all that
// follows from a block in one transaction.
//
// Invariants:
//
// - Each appended block follows the head, and was executed on the head's tables.
// - The present rows and indexes are those after the head. They never need the archive.
// - The record of a row names its last change, and each change names the previous one. History
//   and reads at old heights follow these links into the executions.
// - An account's operation id has at most one receipt above the horizon (S42.1).
// - From the append that stores an order to erase, reads return its content as erased, although
//   `erasure_store` removes it only later.
#pragma once

#include "messages/objects/object_store.hpp"
#include "storage/format.hpp"
#include "storage/ledger/parts/block_store.hpp"
#include "storage/ledger/parts/catalogue_store.hpp"
#include "storage/ledger/parts/erasure_store.hpp"
#include "storage/ledger/parts/log_store.hpp"
#include "storage/ledger/parts/receipt_store.hpp"
#include "storage/ledger/parts/table_store.hpp"
#include "storage/lmdb/rewrite.hpp"

#include <filesystem>
#include <memory>

namespace tallymesh::storage {

class read_transaction;

struct ledger_commit {
  block_ptr block;
  std::vector<lane_tip> full_cut;          ///< one tip for each lane
  std::optional<certificate> finalization; ///< of this block itself, if there is one
  std::shared_ptr<const tallymesh::execution> result;
  digest execution; ///< execution digest of `result`
  std::vector<index_change> indexes;
  std::optional<tallymesh::handover> handover = {}; ///< for a block that closes its epoch
  std::vector<history_cursor> erasures = {};        ///< that the block orders, in their order
  std::vector<erasure_index_entry> erasure_index_entries = {};
  block_height id_horizon = 0; ///< its operations can reuse the ids up to this height (S42.1)
  bool is_checkpoint = false;  ///< the state after it is a checkpoint (S39)
};

struct index_name {
  std::string table;
  std::uint8_t slot = 0;
};

using index_predicate = std::function<bool(const std::string& table, std::uint8_t slot)>;

struct ledger_head {
  block_height height = 0;
  view_number view = 0;
  digest block;
  std::int64_t time_ms = 0;
  std::vector<lane_tip> full_cut;
  digest execution;
};

/// One snapshot of the ledger, for several reads by one thread. It never reads the archive.
/// Errors as in the parts.
class ledger_view {
public:
  result<ledger_head> head() const;
  result<stored_block> block(block_height height) const;
  result<tallymesh::execution> execution_of(block_height height) const;
  result<stored_row> row(std::string_view table, bytes_view key) const;
  /// The height of the newest receipt with this id; 0 if there is none.
  result<block_height> height_of(const operation_id& id, const account_id& author) const;
  result<authorship> authorship_of(change_place place) const;
  /// The newest block below `before` that has changed the table; 0 if there is none. A block
  /// that this node has not fetched yet counts as one.
  result<block_height> last_change_of(std::string_view table, block_height before) const;
  result<std::uint64_t> records(std::string_view table) const; ///< rows that exist
  result<void>
  walk_rows(std::string_view table, const walk_range& range,
            const std::function<bool(bytes_view key, const stored_row&)>& visit) const;
  result<void> walk_entries(
      std::string_view table, std::uint8_t index, const walk_range& range,
      const std::function<bool(bytes_view index_key, bytes_view row_key)>& visit) const;

private:
  friend class ledger;
  ledger_view(const read_transaction& at, const ledger_head& genesis);
  const read_transaction& at_;
  const ledger_head& genesis_;
  struct memory;
  std::shared_ptr<memory> memory_;
};

class ledger {
  const std::unique_ptr<environment> env_;
  const std::unique_ptr<archive> archive_;

public:
  /// `archive_at`: see archive/README.md. A new store gets the format of `version`. Errors:
  /// damaged, unsupported, conflict (another chain, or in use), storage, bad_config.
  static result<std::unique_ptr<ledger>> open(const std::filesystem::path& directory,
                                              const signing_domain& domain,
                                              const objects::location& archive_at = {},
                                              mesh_version version = any_version);
  ~ledger();

  const block_store blocks{files()};
  const receipt_store receipts{files()};
  const table_store tables{files()};
  log_store log{files()};
  erasure_store erasures{files()};
  catalogue_store catalogue{files()};

  /// Stores consecutive blocks in one synced transaction.
  /// Returns whether it has put scattered keys into a sorted run; reads give the same results
  /// with and without.
  /// `is_searched`: true for an index that each write of a row searches. That would be slow
  /// with runs, so it gets none.
  /// `dropped`: indexes that nobody reads any more, as of before these blocks. Each append
  /// removes some of their entries, which is cheaper than leaving all to the steps of the
  /// change.
  /// Errors: conflict (a block that does not follow the last one, an operation that was
  /// executed before), too_large (too many tables), damaged, storage.
  result<bool> append(std::span<const ledger_commit> commits,
                      const index_predicate& is_searched = {},
                      std::span<const index_name> dropped = {});
  /// For an idle ledger: moves entries from the runs into their tree, which makes ranges
  /// faster. False if there are no runs. On the thread that appends. Errors: storage.
  result<bool> merge_runs(std::size_t max_entries);
  result<std::uint64_t> unmerged_entries() const;

  /// The last block. For a new mesh this is genesis, with an empty cut.
  result<ledger_head> head() const;
  /// For several reads of one snapshot. `use` must read only through the view, and finds no
  /// archived batches. While it runs, an append that must grow the map waits, and then all new
  /// readers wait too: `use` may take seconds, not minutes.
  result<void> with_view(const std::function<void(const ledger_view&)>& use) const;

  /// Removes erased data from the file, or converts it; see rewrite.hpp.
  result<std::unique_ptr<rewrite>> begin_rewrite(std::optional<mesh_version> version = {});
  std::uint32_t format() const;
  bool holds_erased() const; ///< a rewrite is due
  /// Syncs the file, which a killed process may have left unsynced.
  result<void> sync();
  std::size_t used_bytes() const;

  ledger_files files() const { return {*env_, *archive_}; }

private:
  ledger(std::unique_ptr<environment> env, std::unique_ptr<archive> old,
         const signing_domain& domain);
  const ledger_head genesis_;
};

} // namespace tallymesh::storage
