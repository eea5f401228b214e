// Reads the rows of a table in key order, and skips the keys that the reader may not see. So
// the time of a scan depends on the reader's own rows. Belongs to one query and one thread.
//
// If the rights follow from the key, the reader's rows form ranges of keys, and the scan jumps
// from one to the next. Otherwise a party with ten rows in a table of millions would page
// through all of them. If the rights depend on the author of a row, any key can be visible. The
// scan then returns all rows, and `is_exact` is false.
#pragma once

#include "actors/gateway/queries/context.hpp"
#include "contracts/access/key_ranges.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::gateway {

class row_scan {
public:
  row_scan(const query_context& context, const contracts::table& table, block_height height);

  /// True if the reader may see each row that `read` returns.
  bool is_exact() const { return !depends_on_author_; }

  /// As table_store::rows_at, with converted rows. The caller still asks
  /// contracts::visible_rows about each row.
  result<storage::row_page> read(bytes_view after, std::size_t max_bytes,
                                 const storage::walk_range& within = {},
                                 std::size_t limit = SIZE_MAX) const;

private:
  result<storage::row_page> read_stored(bytes_view after, std::size_t max_bytes,
                                        const storage::walk_range& within,
                                        std::size_t limit) const;
  /// The first of the reader's ranges with a key in `rest`, in its direction, cut to fit it.
  result<std::optional<contracts::key_range>> next_range(const storage::walk_range& rest) const;

  const query_context& context_;
  const contracts::table& declared_;
  const storage::ledger& ledger_;
  const std::string& table_;
  const block_height height_;
  const bool depends_on_author_;
  std::optional<contracts::key_ranges> ranges_; ///< none: all keys are read
};

} // namespace tallymesh::gateway
