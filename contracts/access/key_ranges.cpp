#include "contracts/access/key_ranges.hpp"

#include "contracts/rows/row.hpp"

#include <algorithm>

namespace tallymesh::contracts {

std::vector<value_map> own_rows_of(const table& declared, const std::vector<grantee>& list,
                                   const actor& actor) {
  std::vector<value_map> rows;
  for (const auto& each : list)
    for (const auto& text : own_values(each, actor))
      if (auto typed = value_from_text(*declared.find_field(each.name), text))
        if (value_map row{{each.name, std::move(*typed)}}; std::ranges::count(rows, row) == 0)
          rows.push_back(std::move(row));
  return rows;
}

key_ranges::key_ranges(const table& declared, const std::vector<grantee>& list,
                       const actor& actor)
    : table_(declared) {
  for (const auto& row : own_rows_of(declared, list, actor)) {
    const auto& [name, owner] = row.front();
    // party_in can name only the first two fields of a key.
    const bool is_first = name == declared.fields[declared.key[0]].name;
    auto& encoded_owners = is_first ? first_ : second_;
    encoded_owners.insert(
        encode_key(declared, {&declared.key[is_first ? 0 : 1], 1}, {&owner, 1}));
  }
}

std::optional<key_range> key_ranges::range_from(bytes_view key) const {
  const auto values = decode_key(table_, table_.key, key);
  if (!values) { // this row was deleted before the table got another key, so skip it
    auto next = to_bytes(key);
    next.push_back(0);
    return key_range{next, next};
  }
  const auto first = encode_key(table_, table_.key, {values->data(), 1});
  // If the first field is ours, so are all keys that begin with it. If we have no right by the
  // second field, we can jump to our next value of the first.
  if (first_.contains(first)) return keys_with(first);
  if (second_.empty()) {
    const auto next = first_.upper_bound(first);
    return next == first_.end() ? std::nullopt : std::optional(keys_with(*next));
  }
  // Otherwise any value of the first field can have rows of ours. We look for our next value of
  // the second field within the present one. If there is none, the empty range sends the scan
  // to the next value of the first field.
  const auto second = encode_key(table_, {&table_.key[1], 1}, {&(*values)[1], 1});
  if (const auto next = second_.lower_bound(second); next != second_.end()) {
    auto prefix = first;
    prefix.insert(prefix.end(), next->begin(), next->end());
    return keys_with(std::move(prefix));
  }
  const auto end = keys_with(first).to;
  // An empty end means that the range has no upper bound, so no later first field exists.
  return end.empty() ? std::nullopt : std::optional(key_range{end, end});
}

std::optional<key_range> key_ranges::range_until(bytes_view key) const {
  // The cases are those of `range_from`, in the other direction.
  const auto values = decode_key(table_, table_.key, key);
  if (!values) return key_range{to_bytes(key), to_bytes(key)};
  auto prefix = encode_key(table_, table_.key, {values->data(), 1});
  if (first_.contains(prefix)) return keys_with(prefix);
  if (second_.empty()) {
    const auto next = first_.upper_bound(prefix);
    return next == first_.begin() ? std::nullopt : std::optional(keys_with(*std::prev(next)));
  }
  const auto next =
      second_.upper_bound(encode_key(table_, {&table_.key[1], 1}, {&(*values)[1], 1}));
  if (next == second_.begin()) return key_range{prefix, prefix};
  const auto& second = *std::prev(next);
  prefix.insert(prefix.end(), second.begin(), second.end());
  return keys_with(std::move(prefix));
}

} // namespace tallymesh::contracts
