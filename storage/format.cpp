#include "storage/format.hpp"

#include <algorithm>
#include <utility>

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
  std::optional<bytes> value, key;
  while (from != to) {
    const auto next = from < to ? from + 1 : from - 1;
    const auto& change = changes[std::min(from, next) - first];
    if (auto changed = (from < to ? change.up : change.down)(record))
      record.value = *(value = std::move(changed));
    if (auto changed = convert_key(record, std::exchange(from, next), next))
      record.key = *(key = std::move(changed));
  }
  return value;
}

std::optional<bytes> store_formats::convert_key(stored_record record, std::uint32_t from,
                                                std::uint32_t to) const {
  std::optional<bytes> key;
  record.value = {};
  while (from != to) {
    const auto step =
        from < to ? changes[from++ - first].key_up : changes[--from - first].key_down;
    if (auto changed = step ? step(record) : std::nullopt)
      record.key = *(key = std::move(changed));
  }
  return key;
}

} // namespace tallymesh::storage
