// The part of the ledger that has the rows: present and past ones, their indexes and their
// history.
#pragma once

#include "messages/results/receipt.hpp"
#include "storage/ledger/parts/ledger_part.hpp"

namespace tallymesh::storage {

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

class table_store : ledger_part {
public:
  using ledger_part::ledger_part;

  result<stored_row> row(std::string_view table, bytes_view key) const;
  /// The row as it was after the block at `height`. Reads at most 17 of its changes. In history
  /// that was fetched after joining, that number is only an average.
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

  result<std::vector<table_count>> counts() const;
  /// Adds the next rows, of about `max_bytes`, to the digest of a table as it was after the
  /// block at `height`. Start with an empty `total`, and call it until `total.done`. Only rows
  /// `within` an ascending range.
  result<void> add_rows_at(std::string_view table, block_height height, table_sum_at& total,
                           std::size_t max_bytes, const walk_range& within = {}) const;
};

} // namespace tallymesh::storage
