// Reads rows or changes of one table from a node, all as they were after one block. It keeps
// only the columns that the query uses. Main thread.
//
// Errors of all reads: those of client::connection; refused if the user interrupts the query.
//
// There are two ways to read. `scan` gets the whole table in large pages. `select` asks for the
// rows of one condition, which is far cheaper for one lookup, but not if a join repeats it for
// each row. We cannot know how often SQLite will ask. So `cost_` counts what the requests have
// cost, and `select` declines when that reaches the cost of a scan. The caller then scans.
//
// The node's indexes hold only the present. If a row had city = 'A' at our height and was
// changed to 'B' since, the index no longer lists it under 'A'. So `read_selection` also asks
// which rows have changed since the height, and reads these by their key.
#pragma once

#include "tools/sql/tables/selection.hpp"

#include <atomic>

namespace tallymesh::tally::sql {

/// What the readers of one query share.
struct read_context {
  client::connection& client;
  const std::atomic<bool>& is_interrupted;
  block_height height = 0;
  std::uint64_t requests = 0, rows = 0; ///< that were needed so far
  progress meter{"rows read:", 0};
};

error interrupted_error();

/// The used columns of rows, one row after the other.
using row_block = std::vector<datum>;

class table_reader {
public:
  /// `context` must outlive it. `may_select` is false if the node's present keys and indexes
  /// may differ from those at the height of the query. All reads are then scans.
  table_reader(read_context& context, table_schema schema, bool may_select);

  const table_schema& schema() const { return schema_; }
  /// Before the first read.
  void use_column(std::size_t column);
  std::size_t width() const { return used_.size(); }
  /// The position of a used column in a row.
  std::size_t slot_of(std::size_t column) const;

  struct scan_position {
    std::string cursor;
    bool has_ended = false;
  };
  /// Appends the next page of the table.
  result<void> scan(scan_position& position, row_block& rows);

  /// At least the rows that satisfy the conditions, by a key or an index. Nothing if the node
  /// cannot select them, or once all such requests have cost as much as a scan.
  result<std::optional<row_block>> select(const std::vector<condition>& conditions);

private:
  using changed_keys = std::set<client::row_key>;

  result<void> begin_request();
  void count_rows(std::size_t count);
  std::uint64_t budget() const;
  client::parameter last_change_parameter() const;

  result<void> append_encoded(const keyed_row& encoded, row_block& rows) const;
  /// `extra`: values by the name of their column, which go before those of `fields`.
  void append_json(const json::value& fields, const json::value& extra, row_block& rows) const;
  void append_change(const api::row_change& change, const client::row_key& key,
                     row_block& rows) const;
  void append_listed(const api::row_entry& entry, row_block& rows) const;

  result<std::optional<row_block>> read_selection(const selection& selected);
  result<std::optional<std::vector<api::row_entry>>> list_rows(client::parameters query,
                                                               bool is_at_height);
  result<std::optional<changed_keys>> keys_changed_since();
  result<void> read_row(const client::row_key& key, row_block& rows);
  /// With an empty key, of the whole table.
  result<void> read_history(const client::row_key& key, row_block& rows);
  result<api::change_page> read_changes(const client::row_key& key, const std::string& cursor);

  read_context& context_;
  table_schema schema_;
  bool may_select_;
  column_numbers used_;
  std::vector<std::size_t> slots_; ///< by column
  std::uint64_t cost_ = 0;         ///< of all reads, in rows of a scan
};

} // namespace tallymesh::tally::sql
