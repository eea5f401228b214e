#include "tools/sync/model/table_diff.hpp"

#include "messages/encoding/encoding.hpp"

namespace tallymesh::tally::sync {

value_map comparable(const table_binding& binding, value_map row) {
  const auto opaque = opaque_fields(*binding.declared, binding.account, row);
  std::erase_if(row, [&](const auto& field) { return opaque.contains(field.first); });
  return row;
}

/// R4.7: what a column has in place of an anonymised value is no difference.
static digest digest_of(const table_binding& binding, value_map row) {
  for (const auto& shared : binding.fields)
    if (const auto* content =
            shared.field->is_personal ? find(row, shared.field->name) : nullptr;
        content != nullptr && shared.is_blank(*content))
      put(row, shared.field->name, value());
  return hash(digest_kind::record, encode(comparable(binding, std::move(row))));
}

digest content_of(const table_binding& binding, const row_image& local) {
  return local.problem.empty() ? digest_of(binding, local.values) : digest();
}

digest content_of(const table_binding& binding, const value_map& on_chain) {
  return digest_of(binding, binding.project(on_chain));
}

std::optional<digest> table_diff::take(const row_key& key) {
  const auto found = rest_.extract(key.hex);
  return found ? std::optional(found.mapped()) : std::nullopt;
}

std::string row_counts::name_of(const value_map& row) const {
  constexpr std::size_t short_bytes = 15; // a string holds them without an allocation
  const auto whole = content_of(*binding_, row);
  return std::string(as_text(whole.raw).substr(0, short_bytes));
}

bool row_counts::take(const value_map& row) {
  const auto found = counts_.find(name_of(row));
  if (found == counts_.end()) return false;
  if (--found->second == 0) counts_.erase(found);
  return true;
}

std::uint64_t row_counts::size() const {
  std::uint64_t total = 0;
  for (const auto& [row, count] : counts_)
    total += count;
  return total;
}

} // namespace tallymesh::tally::sync
