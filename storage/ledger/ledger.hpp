// Stores executed blocks, their results, and the tables with indexes and history. Written by
// the ledger writer, read by many. Threads: any, one append at a time. Each read sees one
// snapshot. An append can have to wait for all current reads, so reads should be short.
#pragma once

#include "messages/objects/object_store.hpp"
#include "messages/proofs/signed_head.hpp"
#include "messages/protocol/epoch.hpp"
#include "messages/results/receipt.hpp"
#include "storage/format.hpp"
#include "storage/lmdb/rewrite.hpp"

#include <filesystem>
#include <functional>
#include <memory>
#include <span>

namespace tallymesh::storage {

class archive;
class environment;
class read_transaction;

/// From now on, this thread's reads of old blocks, executions and batches wait for the archive.
/// On other threads they fail at once, so that a slow bucket cannot hold up agreement.
void allow_archive_reads();
/// Whether a read has failed because it needs the archive. The code is unavailable.
bool is_archived(const error& failed);

/// Changes by operations up to this one are erased.
struct erase_bound {
  block_height height = 0;
  std::uint32_t position = 0;
  std::optional<change_place> only_row{}; ///< only those with this change::created
  std::vector<change_place> spared{};     ///< not those; ascending

  /// `changed`: of the erased key, in the block at this height.
  bool covers(block_height changed_at, const change& changed) const {
    return std::pair(changed_at, changed.position) <= std::pair(height, position)
           && (!only_row || changed.created == *only_row)
           && !std::ranges::binary_search(spared, changed.created);
  }
};
/// A row whose history is being erased.
struct history_cursor {
  std::string table;
  bytes key;
  erase_bound through;
  change_place next{}; ///< height 0: the row's last change
};
/// A batch has an operation that concerns `subject`, but no change leads to it.
struct mention {
  bytes subject; ///< at most 300 bytes
  node_index lane = 0;
  std::uint64_t seq = 0;
};

struct ledger_commit {
  block_ptr block;
  std::vector<lane_tip> full_cut;          ///< one tip for each lane
  std::optional<certificate> finalization; ///< of this block itself, if there is one
  std::shared_ptr<const tallymesh::execution> result;
  digest execution; ///< execution digest of `result`
  std::vector<index_change> indexes;
  std::optional<tallymesh::handover> handover = {}; ///< for a block that closes its epoch
  std::vector<history_cursor> erasures = {};        ///< that the block orders, in their order
  std::vector<mention> mentions = {};
  block_height id_horizon = 0; ///< its operations can reuse the ids up to this height (S42.1)
  bool is_checkpoint = false;  ///< S39
};

/// Blocks that the archive lacks, because it is damaged or the node has joined (S41).
struct missing_blocks {
  block_height first = 0, last = 0;
  std::vector<lane_tip> cut_before;
  digest log_root; ///< at `last`
};

struct index_name {
  std::string table;
  std::uint8_t slot = 0;
};

struct ledger_head {
  block_height height = 0;
  view_number view = 0;
  digest block;
  std::int64_t time_ms = 0;
  std::vector<lane_tip> full_cut;
  digest execution;
};

struct stored_block {
  block_ptr block;
  std::vector<lane_tip> full_cut;
  digest execution;
  std::optional<certificate> finalization;
};

struct stored_row {
  std::optional<shared_bytes> row; ///< encoded value_map; none if it does not exist
  change_place last;               ///< the last change; height 0 if it never existed
  change_place created;            ///< the change that created the row
};

/// Keys from `from` up to `to` (excluded); an empty `to` means the end.
struct walk_range {
  bytes_view from, to;
  bool descending = false;
};

struct table_row {
  bytes key;
  shared_bytes row;
  change_place last, created;
};

struct row_page {
  std::vector<table_row> rows;
  bytes next; ///< pass it as `after_key` to get the next page; empty at the end
};

struct index_entry {
  bytes index_key, row_key;
  shared_bytes row;
  change_place last, created;
  bytes place; ///< pass it as `after` to continue after this entry
};
struct index_page {
  std::vector<index_entry> entries;
  bytes next; ///< pass it as `after` to get the next page; empty at the end
};

struct history_entry {
  change_place place;
  tallymesh::change change;
  tallymesh::receipt receipt;
  std::int64_t time_ms = 0;
};
struct history_page {
  std::vector<history_entry> entries; ///< newest first
  change_place next;                  ///< pass it on to get older ones; height 0 at the end
};

struct change_page {
  std::vector<tallymesh::change> changes;
  std::uint32_t next = 0; ///< pass it as `from` to continue; 0 at the end
};

/// An operation that made an erased change. Its arguments must be erased, too.
struct erased_origin {
  block_height height = 0;
  std::uint32_t position = 0;
  node_index lane = 0;
  std::uint64_t seq = 0; ///< its batch
  account_id author;
  operation_id id;
};
struct erased_page {
  std::vector<erased_origin> origins; ///< including those of changes that were erased before
  bool changed = false;               ///< false if nothing was left to erase
  std::vector<history_cursor> rest;   ///< pass it on to continue; empty at the end
};

struct table_count {
  std::string table;
  std::uint64_t records = 0;
};

/// The digest of a table as it was after a block, computed in parts.
struct table_sum_at {
  std::uint64_t records = 0;
  digest content; ///< also covers rows whose content was erased since
  bytes last;     ///< the last row that was visited
  bool done = false;
};

/// One snapshot of the ledger, for several reads by one thread. It never reads the archive.
/// Errors as in `ledger`.
class ledger_view {
public:
  result<ledger_head> head() const;
  result<stored_block> block(block_height height) const;
  result<tallymesh::execution> execution_of(block_height height) const;
  result<stored_row> row(std::string_view table, bytes_view key) const;
  /// The height of the newest receipt with this id; 0 if there is none.
  result<block_height> height_of(const operation_id& id, const account_id& author) const;
  result<authorship> authorship_of(change_place place) const;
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
public:
  /// `archive_at`: see archive/README.md. A new store gets the format of `version`. Errors:
  /// damaged, unsupported, conflict (another chain, or in use), storage, bad_config.
  static result<std::unique_ptr<ledger>> open(const std::filesystem::path& directory,
                                              const signing_domain& domain,
                                              const objects::location& archive_at = {},
                                              mesh_version version = any_version);
  ~ledger();

  /// Stores consecutive blocks in one transaction; with a handover it is always synced (S24).
  /// Errors: conflict (a block that does not follow the last one, an operation that was
  /// executed before), storage. `building`: new indexes, which are hardly read yet. Their
  /// entries are stored in sorted runs; reads give the same results with and without.
  /// `dropped`: indexes that nobody reads any more, as of before these blocks. They lose some
  /// entries in advance.
  result<void> append(std::span<const ledger_commit> commits,
                      std::span<const index_name> building = {},
                      std::span<const index_name> dropped = {});
  /// Moves entries from runs into their index. False if nothing is due: the runs of an index in
  /// `building` wait until there are many. On the thread that appends. Errors: storage.
  result<bool> merge_runs(std::span<const index_name> building, std::size_t max_entries);
  result<std::uint64_t> unmerged_entries() const;

  /// The last block. For a new mesh this is genesis, with an empty cut.
  result<ledger_head> head() const;
  /// Errors of all reads below: not_found, damaged, storage, and see is_archived.
  result<stored_block> block(block_height height) const;
  result<tallymesh::execution> execution_of(block_height height) const;

  /// The last block that is in the archive; 0 if there is none.
  result<block_height> archived_through() const;
  /// For the shutdown: requests to a bucket fail from now on.
  void close_archive();
  /// The time of a block, in milliseconds since 1970. Never reads the archive.
  result<std::int64_t> time_of(block_height height) const;

  /// Number of executed operations in a block.
  result<std::uint32_t> operations_of(block_height height) const;
  /// Changes by the operation at `position` of a block, starting with the block's change
  /// `from`. Ends after the change that exceeds `max_bytes`.
  result<change_page> changes_of(block_height height, std::uint32_t position,
                                 std::uint32_t from, std::size_t max_bytes) const;

  /// Blocks from `from` up to the highest finalization within the limits. If there is none, up
  /// to the next finalization above them. Never beyond the end of an epoch (S26).
  result<fetched_range> range(block_height from, std::size_t max_blocks,
                              std::size_t max_bytes) const;

  /// The newest record of each node that has one, by node.
  result<std::vector<node_usage>> usage() const;
  /// Of all epochs that have ended, oldest first.
  result<std::vector<handover>> handovers() const;

  /// Each account has its own ids. Old ones are forgotten (S42.1); only `execution_of` has
  /// their receipts then.
  result<tallymesh::receipt> receipt(const operation_id& id, const account_id& author) const;
  /// The height of that receipt; 0 if there is none. Never reads the archive.
  result<block_height> height_of(const operation_id& id, const account_id& author) const;
  /// Of all accounts that have used this id, sorted by home node and name.
  result<std::vector<tallymesh::receipt>> receipts(const operation_id& id,
                                                   std::size_t limit) const;
  /// For each id, whether an operation of this author with it was executed.
  result<std::vector<bool>> executed(const account_id& author,
                                     std::span<const operation_id> ids) const;
  /// That of the change's operation, or the one that a migration has kept. Never reads the
  /// archive.
  result<authorship> authorship_of(change_place place) const;

  result<stored_row> row(std::string_view table, bytes_view key) const;
  /// The row as it was after the block at `height`. Reads at most 17 of its changes.
  result<stored_row> row_at(std::string_view table, bytes_view key, block_height height) const;
  /// Rows after `after_key` (empty: from the first one), in key order.
  result<std::vector<table_row>> rows(std::string_view table, bytes_view after_key,
                                      std::size_t limit) const;
  /// Rows as they were after the block at `height`, in key order. A row whose content of that
  /// time was erased is left out. Ends after the row that exceeds `max_bytes`, or after many
  /// rows that did not exist or have changed since. Only up to `limit` rows, and only those
  /// `within` a range, which also gives the direction.
  result<row_page> rows_at(std::string_view table, block_height height, bytes_view after_key,
                           std::size_t max_bytes, const walk_range& within = {},
                           std::size_t limit = SIZE_MAX) const;
  /// Visits all rows in key order, including deleted ones, until `visit` returns false. `visit`
  /// must be quick and must not read from a ledger.
  result<void>
  walk_rows(std::string_view table, const walk_range& range,
            const std::function<bool(bytes_view key, const stored_row&)>& visit) const;
  /// Visits index entries in the same way, in the order of the first
  /// limits::max_ordered_index_key_bytes bytes of the index key, then of the row key.
  result<void> walk_entries(
      std::string_view table, std::uint8_t index, const walk_range& range,
      const std::function<bool(bytes_view index_key, bytes_view row_key)>& visit) const;
  /// Ends after `limit` entries, or after the entry that exceeds `max_bytes` of keys and rows.
  result<index_page> index_scan(std::string_view table, std::uint8_t index, bytes_view prefix,
                                bytes_view after, std::size_t limit,
                                std::size_t max_bytes = SIZE_MAX,
                                bool descending = false) const;
  /// The changes of one row, newest first, starting at `start` (height 0: the last one). Ends
  /// as index_scan does. not_found if the row never existed, or if `start` is not a change of
  /// it.
  result<history_page> history(std::string_view table, bytes_view key, change_place start,
                               std::size_t limit, std::size_t max_bytes = SIZE_MAX) const;

  /// The changes of all rows of a table before `before` (height 0: all), newest first, by
  /// blocks that are not older than `since_ms`. Ends after `limit` changes, or after it has
  /// read `max_bytes`, also of other tables, so it can return none and still have a `next`.
  result<history_page> table_history(std::string_view table, change_place before,
                                     std::int64_t since_ms, std::size_t limit,
                                     std::size_t max_bytes) const;

  /// For several reads of one snapshot. `use` must read only through the view, and finds no
  /// archived batches. While it runs, an append that must grow the map waits, and then all new
  /// readers wait too: `use` may take seconds, not minutes.
  result<void> look(const std::function<void(const ledger_view&)>& use) const;

  // --- the log (S37): README.md
  /// The root of the tree over the execution digests up to `height`, which is at least 1.
  result<digest> log_root(block_height height) const;
  /// From the block at `height` to the root at `head_height`.
  result<std::vector<digest>> log_path(block_height height, block_height head_height) const;
  /// Null if none was stored.
  result<proofs::head_ptr> signed_head() const;
  result<void> set_signed_head(const proofs::signed_head& newest);

  // --- erasing: README.md
  /// Erases the content of rows in their changes, newest first, so that each block is rewritten
  /// once for all rows. Ends after the block that exceeds `max_bytes`. Digests stay. Can be
  /// interrupted and repeated. One thread at a time. Errors: damaged, storage.
  /// Begins with the results of the operations that have read the rows.
  result<erased_page> erase_histories(std::span<const history_cursor> histories,
                                      std::size_t max_bytes);
  /// Everything that blocks up to this height ordered to erase is erased on this node. A local
  /// note, not on the chain.
  result<block_height> erased_through() const;
  /// `erased`: the rows that were ordered since the last call.
  result<void> set_erased_through(block_height height,
                                  std::span<const history_cursor> erased = {});
  /// Reads return nothing that blocks up to this height ordered to erase, although it can still
  /// be stored. It changes with each order, so what was read before is then out of date.
  result<block_height> unreadable_through() const;
  /// The number of rows that were ordered after `erased_through`.
  result<std::uint64_t> rows_to_erase() const;
  /// Up to `limit` mentions of the subject of `after`, in later lanes or batches.
  result<std::vector<mention>> mentions_after(const mention& after, std::size_t limit) const;
  /// True if the content of some rows was erased before this node received their blocks. It
  /// cannot execute anything until it has the blocks that ordered to erase them.
  result<bool> hides_rows() const;
  /// Lowers `erased_through` to the blocks that `restore` has stored since the last call,
  /// because peers can have sent what was erased here. False if there are none.
  result<bool> repeat_erasures();
  /// Removes erased data from the file, or converts it; see rewrite.hpp.
  result<std::unique_ptr<rewrite>> begin_rewrite(std::optional<mesh_version> version = {});
  std::uint32_t format() const;
  bool holds_erased() const; ///< a rewrite is due
  /// Syncs the file, which a killed process may have left unsynced.
  result<void> sync();
  std::size_t used_bytes() const;

  // --- fetching history (S41): archive/README.md
  /// Whether the node has joined from a checkpoint, and its archive still lacks blocks.
  result<bool> has_gap() const;
  /// The first blocks from this height on that its segment lacks; none if it has them all.
  result<std::optional<missing_blocks>> missing_from(block_height height) const;
  /// Stores the first of these blocks, which are verified, after their batches. Errors:
  /// storage.
  result<void> restore(std::span<const ledger_commit> commits);
  /// The height of an execution that the history of this table needs, and that is in the gap. 0
  /// if there is none. `keep` stores a copy of it.
  result<block_height> missing_change_of(std::string_view table) const;
  result<void> keep(const execution& verified);

  result<std::vector<table_count>> tables() const;
  /// Adds the next rows, of about `max_bytes`, to the digest of a table as it was after the
  /// block at `height`. Start with an empty `total`, and call it until `total.done`. Only rows
  /// `within` an ascending range.
  result<void> add_rows_at(std::string_view table, block_height height, table_sum_at& total,
                           std::size_t max_bytes, const walk_range& within = {}) const;

private:
  friend class archiver;
  friend class batch_store;
  friend class checkpoint_loader;
  friend class checkpoint_store;
  ledger(std::unique_ptr<environment> env, const signing_domain& domain);
  std::unique_ptr<environment> env_;
  std::unique_ptr<archive> archive_;
  ledger_head genesis_;
};

} // namespace tallymesh::storage
