#include "storage/format.hpp"

#include <algorithm>

namespace tallymesh::storage {

store_formats released_formats() {
  // Never remove one: backups keep their format.
  static const std::vector<format_change> changes = {};
  return {changes};
}

std::uint32_t store_formats::of(mesh_version version) const {
  const auto is_due = [&](const format_change& change) { return change.since <= version; };
  return first + static_cast<std::uint32_t>(std::ranges::count_if(changes, is_due));
}

std::optional<bytes> store_formats::convert(stored_record record, std::uint32_t from,
                                            std::uint32_t to) const {
  std::optional<bytes> converted;
  while (from != to) {
    const auto step = from < to ? changes[from++ - first].up : changes[--from - first].down;
    if (auto next = step(record)) record.value = *(converted = std::move(next));
  }
  return converted;
}

} // namespace tallymesh::storage
