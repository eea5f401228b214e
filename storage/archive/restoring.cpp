// What the ledger lacks of its history: see README.md, "Fetching".
#include "messages/proofs/merkle.hpp"
#include "storage/archive/archive.hpp"
#include "storage/ledger/retired_keys.hpp"

namespace tallymesh::storage {

using namespace ledger_records;

result<bool> ledger::has_gap() const {
  return env_->read([](const read_transaction& t) { return last_of_gap(t) > 0; });
}

result<std::optional<missing_blocks>> ledger::missing_from(block_height height) const {
  return env_->read([&](const read_transaction& t) -> std::optional<missing_blocks> {
    const auto entry = segment_at(t, height);
    if (!entry || entry->checked_ms != 0) return std::nullopt;
    while (height <= entry->last && is_live_block(t, height))
      ++height;
    if (height > entry->last) return std::nullopt;
    missing_blocks missing{height, entry->last, entry->cut_before, {}};
    if (height > entry->first) {
      const auto before = t.get(blocks, part_key(height - 1, block_part::block));
      if (!before)
        return std::nullopt; // the caller is ahead of a segment that was damaged again
      missing.cut_before = to_block(height_key(height - 1), *before).full_cut;
    }
    const auto edge = log_edge(t, entry->last);
    missing.log_root = edge.back().second;
    for (auto left = std::next(edge.rbegin()); left != edge.rend(); ++left)
      missing.log_root = proofs::node_hash(left->second, missing.log_root);
    return missing;
  });
}

result<block_height> ledger::missing_change_of(std::string_view table) const {
  return env_->read([&](const read_transaction& t) {
    block_height missing = 0;
    const auto gap = segment_at(t, last_of_gap(t));
    if (!gap) return missing;
    walk_rows_since(t, table, UINT64_MAX, {}, [&](bytes_view, const stored_row& row) {
      for (auto place = row.last; place.height != 0 && missing == 0;) {
        const auto key = part_key(place.height, block_part::execution);
        auto value = t.get(blocks, key);
        if (!value) value = t.get(kept, key);
        if (!value && (place.height < gap->first || place.height > gap->last)) break;
        if (value)
          place = execution_view(place.height, *value).change_at(place.index).previous;
        else
          missing = place.height;
      }
      return missing == 0;
    });
    return missing;
  });
}

result<void> ledger::keep(const execution& verified) {
  const auto packed = pack(verified, first_values::included);
  return env_->write([&](write_transaction& t) {
    cursor(t, kept).insert(part_key(verified.height, block_part::execution), packed);
  });
}

} // namespace tallymesh::storage
