#include "contracts/rows/memory_source.hpp"

#include <algorithm>

namespace tallymesh::contracts {

key_range keys_with(bytes prefix, bool descending) {
  // The range ends at the prefix with its last byte increased. A byte 0xFF cannot be increased,
  // so the one before it is. If none is left, `end` is empty, which means no end.
  auto end = prefix;
  while (!end.empty() && end.back() == 0xFF)
    end.pop_back();
  if (!end.empty()) ++end.back();
  return {std::move(prefix), std::move(end), descending};
}

void memory_source::apply(block_height height, std::span<const change> changes,
                          std::span<const index_change> indexes) {
  constexpr std::size_t node_bytes = 128; // overhead of an entry in a map
  for (std::uint32_t i = 0; i < changes.size(); ++i) {
    const auto& each = changes[i];
    const auto [at, is_new] = tables_[each.table].try_emplace(each.key);
    if (is_new) size_bytes_ += node_bytes + each.key.size();
    size_bytes_ -= at->second.row ? at->second.row->size() : 0;
    size_bytes_ += each.after ? each.after->size() : 0;
    at->second = {each.after, {height, i}, each.created};
    if (each.is_retirement()) tables_[each.table].erase(at);
  }
  for (const auto& each : indexes) {
    auto& entries = indexes_[{each.table, each.index}];
    entry_place position{to_bytes(ordered_part(each.index_key)), to_bytes(each.row_key)};
    const auto size =
        node_bytes + position.ordered.size() + each.row_key.size() + each.index_key.size();
    if (each.add) {
      const bool is_inserted =
          entries.insert_or_assign(std::move(position), to_bytes(each.index_key)).second;
      if (is_inserted) size_bytes_ += size;
    } else {
      size_bytes_ -= entries.erase(position) * size;
    }
  }
}

held_row memory_source::row(std::string_view table, bytes_view key) const {
  const auto rows_of_table = tables_.find(table);
  if (rows_of_table == tables_.end()) return {};
  const auto found = rows_of_table->second.find(key);
  return found == rows_of_table->second.end() ? held_row{} : found->second;
}

template <class Iterator, class Visit>
static void walk(Iterator first, Iterator last, bool descending, Visit visit) {
  if (descending) {
    while (last != first)
      if (!visit(*--last)) return;
  } else {
    for (; first != last; ++first)
      if (!visit(*first)) return;
  }
}

void memory_source::rows(std::string_view table, const key_range& range,
                         const row_visitor& visit) const {
  const auto rows_of_table = tables_.find(table);
  if (rows_of_table == tables_.end()) return;
  const auto& all = rows_of_table->second;
  const auto end = range.to.empty() ? all.end() : all.lower_bound(range.to);
  if (!range.to.empty() && order_of(range.to, range.from) <= 0) return;
  walk(all.lower_bound(range.from), end, range.descending,
       [&](const auto& each) { return visit(each.first, each.second); });
}

void memory_source::entries(std::string_view table, std::uint8_t index, const key_range& range,
                            const entry_visitor& visit) const {
  const auto entries = indexes_.find({std::string(table), index});
  if (entries == indexes_.end()) return;
  if (!range.to.empty() && order_of(range.to, range.from) <= 0) return;
  const auto& all = entries->second;
  const auto first = all.lower_bound({to_bytes(ordered_part(range.from)), {}});
  // Entries with the same ordered part as `to` can be inside or outside the range.
  auto last = all.end();
  if (!range.to.empty()) {
    last = all.lower_bound({to_bytes(ordered_part(range.to)), {}});
    while (last != all.end() && order_of(last->first.ordered, ordered_part(range.to)) == 0)
      ++last;
  }
  walk(first, last, range.descending, [&](const auto& each) {
    const auto& [place, index_key] = each;
    if (order_of(index_key, range.from) < 0
        || (!range.to.empty() && order_of(index_key, range.to) >= 0))
      return true;
    return visit(index_key, place.row_key);
  });
}

} // namespace tallymesh::contracts
