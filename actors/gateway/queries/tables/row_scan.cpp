#include "actors/gateway/queries/tables/row_scan.hpp"

namespace tallymesh::gateway {

row_scan::row_scan(const query_context& context, const contracts::table& table,
                   block_height height)
    : context_(context), declared_(table), ledger_(context.node.ledger),
      table_(table.full_name), height_(height),
      depends_on_author_(context.rights.depends_on_author(table)) {
  if (!depends_on_author_ && !context.rights.may_read_all(table))
    ranges_.emplace(table, table.readers, context.reader.actor());
}

result<std::optional<contracts::key_range>>
row_scan::next_range(const storage::walk_range& rest) const {
  const auto start = rest.from, end = rest.to;
  std::optional<contracts::key_range> range;
  // We begin at the first key that the table has or has had, and so skip the ranges before it.
  // That key may have retired since `height_`, so only `rows_at` finds it. A page of no bytes
  // visits one key, which is its cursor if it had no row at that height.
  TALLYMESH_TRY(const auto first, ledger_.tables.rows_at(table_, height_, {}, 0, rest));
  if (first.rows.empty() && first.next.empty()) return range;
  const bytes_view key = first.rows.empty() ? first.next : first.rows.front().key;
  range = rest.descending ? ranges_->range_until(key) : ranges_->range_from(key);
  if (!range) return range;
  const contracts::bytes_less is_below;
  // Stop if the range lies wholly beyond `rest`. An empty upper bound means that there is none.
  if (rest.descending ? !range->to.empty() && !is_below(start, range->to)
                      : !end.empty() && !is_below(range->from, end))
    return std::optional<contracts::key_range>();
  if (is_below(range->from, start)) range->from = to_bytes(start);
  if (!end.empty() && (range->to.empty() || is_below(end, range->to)))
    range->to = to_bytes(end);
  return range;
}

/// An ascending page continues after its position, but the next one must include `end` itself.
/// So this returns a position just below `end`: no possible key lies between the two.
static bytes position_before(bytes end) {
  if (end.back() == 0) {
    end.pop_back();
    return end;
  }
  --end.back();
  end.resize(limits::max_row_key_bytes + 1, 0xFF);
  return end;
}

result<storage::row_page> row_scan::read(bytes_view after, std::size_t max_bytes,
                                         const storage::walk_range& within,
                                         std::size_t limit) const {
  TALLYMESH_TRY(auto page, read_stored(after, max_bytes, within, limit));
  TALLYMESH_TRY(const auto count,
                context_.convert_some(declared_, page.rows, &storage::table_row::key, height_));
  if (count < page.rows.size()) {
    page.rows.resize(count);
    page.next = page.rows.back().key;
  }
  return page;
}

/// Reads one of the reader's ranges after the other. [start, end) is what remains, and shrinks
/// from the side at which the scan begins. Each search for a range counts towards `max_bytes`,
/// so that many empty ranges also end the page.
result<storage::row_page> row_scan::read_stored(bytes_view after, std::size_t max_bytes,
                                                const storage::walk_range& within,
                                                std::size_t limit) const {
  constexpr std::size_t range_bytes = 256;
  if (!ranges_) return ledger_.tables.rows_at(table_, height_, after, max_bytes, within, limit);
  const bool descending = within.descending;
  auto start = to_bytes(within.from), end = to_bytes(within.to);
  if (!after.empty()) (descending ? end : start) = to_bytes(after);
  if (!after.empty() && !descending) start.push_back(0); // the smallest key above `after`
  storage::row_page page;
  for (std::size_t read_bytes = 0;; read_bytes += range_bytes) {
    TALLYMESH_TRY(const auto range, next_range({start, end, descending}));
    if (!range) return page;
    // We read one more row than the page needs, which shows whether a full page has a
    // successor. Without a limit, `limit + 1` wraps around to 0, and std::max keeps SIZE_MAX.
    TALLYMESH_TRY(auto part,
                  ledger_.tables.rows_at(table_, height_, {}, max_bytes - read_bytes,
                                         {range->from, range->to, descending},
                                         std::max(limit, limit + 1) - page.rows.size()));
    for (auto& each : part.rows) {
      if (page.rows.size() == limit) {
        page.next = page.rows.back().key;
        return page;
      }
      read_bytes += each.key.size() + each.row.size();
      page.rows.push_back(std::move(each));
    }
    page.next = std::move(part.next);
    const auto& reached = descending ? range->from : range->to;
    // The page ends if the read has stopped inside this range, or if the range was open at its
    // far end, so that no other can follow.
    if (!page.next.empty() || reached.empty()) return page;
    (descending ? end : start) = reached;
    if (read_bytes + range_bytes < max_bytes) continue;
    page.next = descending ? end : position_before(start);
    return page;
  }
}

} // namespace tallymesh::gateway
