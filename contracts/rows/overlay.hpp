// Rows and index entries that are newer than the stored tables: those of the current block,
// which can be rolled back, and those of executed blocks that are not stored yet. Ordered maps,
// since keys chosen by an attacker could slow down hash maps. Owned by the executor's actor;
// one thread.
//
// The executor does not wait for the disk. Say block 10 changes a row, and block 11 reads it
// while the ledger still writes block 10. From the ledger alone, this node would get the old
// row, and a node with a faster disk the new one. So all reads go through the overlay, which
// has the newer row until `stored` says that the ledger has it.
//
// A block is current from `begin_block` to `end_block`, and only then can it be written and
// rewound. After that it waits for `stored`, which drops the oldest blocks first.
//
// Invariants:
// - Neither the result of a read nor its gas depends on how many blocks are stored. So a
//   deleted row is visited here as in the source, which keeps its key. A removed index entry
//   leaves nothing in the source, so it costs gas only in the block that removes it.
// - The journal has one entry for each change of the current block, in the same order.
// - A row stays here until the last block that has changed it is stored.
#pragma once

#include "contracts/model/by_name.hpp"
#include "contracts/model/contract.hpp"
#include "contracts/rows/table_source.hpp"

#include <boost/container/small_vector.hpp>
#include <deque>
#include <list>
#include <map>
#include <span>

namespace tallymesh::contracts {

/// What one block changed in tables and indexes.
struct block_changes {
  std::vector<change> changes;
  std::vector<index_change> indexes;
};

class overlay {
public:
  overlay() = default;
  overlay(const overlay&) = delete;
  overlay& operator=(const overlay&) = delete;

  void begin_block(block_height height);
  block_changes end_block();
  /// Drops what the source now contains: the blocks up to this height.
  void stored(block_height through);

  // Executed blocks that are not stored yet
  std::size_t blocks() const { return blocks_.size(); }
  std::size_t size_bytes() const { return size_bytes_; }
  /// Index entries that they removed, and keys that they retired. Range queries skip these in
  /// the source without charging gas.
  std::size_t gone_entries() const { return gone_entries_; }

  block_height height() const { return height_; }
  /// The size of the current block's changes: keys, and rows before and after.
  std::size_t change_bytes() const { return change_bytes_; }
  std::uint32_t changes() const { return static_cast<std::uint32_t>(changes_.changes.size()); }
  /// The size of the index entries that were added since `mark().entries` was `first`, with
  /// `overhead_bytes` for each.
  std::size_t added_entry_bytes(std::size_t first, std::size_t overhead_bytes) const;
  /// Adds the size of other content of the block. `rewind` undoes it.
  void add_bytes(std::size_t count) { change_bytes_ += count; }

  held_row row(std::string_view table, const bytes& key, const table_source& below) const;
  /// Like `row`. Also returns the row's position, which saves `write` a search. An outdated
  /// position is harmless.
  class spot;
  held_row locate_row(std::string_view table, const bytes& key, const table_source& below,
                      spot& at);
  /// In key order, including deleted rows.
  void rows(std::string_view table, const key_range& range, const table_source& below,
            const table_source::row_visitor& visit) const;
  /// Called with the number of skipped entries; false stops.
  using skip_visitor = std::function<bool(std::size_t count)>;
  /// Visits live entries in order. `skipped` is called for the entries that the current block
  /// has removed, so that the caller can charge for them. Those that earlier blocks have
  /// removed are skipped for free, because a node that has stored these blocks does not see
  /// them.
  void entries(std::string_view table, std::uint8_t slot, const key_range& range,
               const table_source& below, const table_source::entry_visitor& visit,
               const skip_visitor& skipped);

  /// `before` comes from `row` or `locate_row`. Without `after`, the row is deleted.
  void write(const table& table, bytes key, held_row before, std::optional<shared_bytes> after,
             std::uint32_t position, const spot& near = {});
  /// These say who has made the last write: the author of its operation, or a migration.
  void attribute_write(std::string_view account, node_index home);
  void attribute_write(migration_facts facts);
  /// The last write, which has removed a row, also takes its key out of the table.
  void retire_write(retirement kind);
  /// The last write has stored a row that the change with the index `departure` has removed:
  /// under a new key, or anonymised. Makes the two changes name each other, and keeps the
  /// identity of the row.
  void link_write(std::uint32_t departure);
  /// Gives the row of the last write an earlier identity (change::created), so that it counts
  /// as the same row and not as a new one.
  void continue_row(change_place created);
  /// A change of the current block.
  const change& change_at(std::uint32_t index) const { return changes_.changes.at(index); }
  /// As in table_source. The author of a write that was not attributed is undefined.
  authorship authorship_of(change_place changed, const table_source& below) const;
  /// `changes` is moved from. It is harmless to add an entry twice, or to remove a missing one.
  void change_entries(std::span<index_change> changes);

  struct mark_t {
    std::size_t writes = 0, entries = 0, bytes = 0;
  };
  /// A position in the current block.
  mark_t mark() const { return {journal_.size(), changes_.indexes.size(), change_bytes_}; }
  void rewind(mark_t to);

private:
  /// Most keys need no allocation.
  using short_key = boost::container::small_vector<std::uint8_t, 32>;
  using rows_by_key = std::map<short_key, held_row, bytes_less>;
  struct entry_state {
    block_height height = 0;
    bool is_live = false;
    short_bytes index_key;
  };
  /// The states that blocks in this overlay have given each entry, the newest last. Reads use
  /// the newest. `rewind` takes states from the end, and `stored` from the front.
  using index_entries = std::map<entry_place, std::list<entry_state>>;
  struct table_rows {
    rows_by_key rows;
    /// By slot. Built on first use, since operations never read most indexes.
    std::map<std::uint8_t, index_entries> indexes;
  };
  struct place {
    table_rows* owner;
    rows_by_key::iterator row;
  };

public:
  class spot {
  public:
    spot() : next_{}, drops_(0) {} ///< never valid, since overlay::drops_ begins at 1

  private:
    friend overlay;
    place next_; ///< the row, or the next one
    std::uint64_t drops_;
  };

private:
  /// The changes of a block from `first` up to the next run have the same author.
  struct author_run {
    std::uint32_t first = 0;
    account_id author;
    std::optional<change_place> values; ///< for the one change of a migration
  };
  struct ended_block {
    block_height height = 0;
    std::size_t gone_entries = 0;
    std::vector<place> rows; ///< changed in this block
    std::vector<index_change> entries;
    std::size_t size_bytes = 0;
    std::vector<author_run> authors = {};
  };
  struct journal_entry {
    place at;
    bool fresh = false; ///< the row was not in the overlay before
    bool first = false; ///< the first write of this block to the row
  };

  const table_rows* find(std::string_view table) const;
  table_rows& table_of(std::string_view name);
  index_entries& index_of(std::string_view table, std::uint8_t slot);
  /// Null if the index of this change was not read yet.
  index_entries* built_index_of(const index_change& changed);
  /// Drops the oldest or the newest state of the entry.
  void forget_state(const index_change& changed, bool is_oldest);
  void drop(const place& at);

  by_name<table_rows> tables_;
  std::deque<ended_block> blocks_;
  std::size_t size_bytes_ = 0;
  std::size_t gone_entries_ = 0;

  std::uint64_t drops_ = 1; ///< incremented when rows are dropped, which invalidates spots
  spot last_;               ///< of the last `locate_row`

  block_height height_ = 0;
  block_changes changes_;
  std::vector<author_run> authors_;
  struct {
    std::size_t changes = 0, indexes = 0;
  } usual_;                            ///< in the previous block
  std::vector<journal_entry> journal_; ///< one for each change in `changes_`
  std::size_t change_bytes_ = 0;
};

} // namespace tallymesh::contracts
