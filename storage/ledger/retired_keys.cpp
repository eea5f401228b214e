#include "storage/ledger/retired_keys.hpp"

#include "storage/archive/archive.hpp"

namespace tallymesh::storage::ledger_records {

namespace {

constexpr record_kind retired_kind{"ledger", "retired", hex_name};

execution_view execution_with(const transaction& tx, const retired_range& range) {
  return {range.first.height, block_record_at(tx, range.first.height, block_part::execution)};
}

/// The number of changes in the range whose key is below `key`.
std::uint32_t count_below(const execution_view& changes, const retired_range& range,
                          bytes_view key) {
  if (order_of(key, range.first_key) <= 0) return 0;
  std::uint32_t low = 0;
  for (auto high = range.count; low < high;) {
    const auto middle = low + (high - low) / 2;
    if (order_of(changes.change_at(range.first.index + middle).key, key) < 0)
      low = middle + 1;
    else
      high = middle;
  }
  return low;
}

/// Goes through the retired keys of a table, beside a walk through its rows.
class retired_walk {
public:
  retired_walk(const transaction& tx, const table_record& table, block_height height,
               const walk_range& within)
      : tx_(tx), height_(height), within_(within), prefix_(row_key(table.number, {})),
        at_(tx, retired) {
    // A range is stored under its last key, so a seek finds the first range that does not end
    // below the bound. A descending walk begins there, too, because that range can begin below
    // the bound. If the table has no such range, it begins with the one before.
    if (!within.descending) {
      at_.seek(row_key(table.number, within.from));
    } else if (const auto end =
                   within.to.empty() ? above(prefix_) : row_key(table.number, within.to);
               !at_.seek(end) || !starts_with(at_.key(), prefix_)) {
      at_.seek_before(end);
    }
  }

  /// Visits the retired keys that come before `row` in the direction of the walk, or all
  /// remaining ones if there is no `row`. False if `visit` stops.
  bool visit_before(std::optional<bytes_view> row, const row_visitor& visit) {
    for (; !at_.ended() && starts_with(at_.key(), prefix_);
         within_.descending ? at_.previous() : at_.next()) {
      const auto range = to_retired_range(at_.key(), at_.value());
      const auto last_key = at_.key().subspan(prefix_.size());
      // No row lies inside a range, so its last key shows on which side of `row` all of it is.
      if (row && (order_of(last_key, *row) > 0) != within_.descending) return true;
      if (is_past_end(range, last_key)) return true;
      // Rows that had retired by `height_` did not exist then, so their keys are skipped.
      if (range.first.height > height_ && !visit_range(range, visit)) return false;
    }
    return true;
  }

private:
  /// Whether all of the range lies beyond the key at which the walk ends.
  bool is_past_end(const retired_range& range, bytes_view last_key) const {
    if (within_.descending) return order_of(last_key, within_.from) < 0;
    return !within_.to.empty() && order_of(range.first_key, within_.to) >= 0;
  }

  bool visit_range(const retired_range& range, const row_visitor& visit) const {
    const auto changes = execution_with(tx_, range);
    const auto begin = count_below(changes, range, within_.from);
    const auto end = within_.to.empty() ? range.count : count_below(changes, range, within_.to);
    for (auto i = begin; i < end; ++i) {
      const auto index = range.first.index + (within_.descending ? end - 1 - (i - begin) : i);
      const auto found = changes.change_at(index);
      if (!visit(found.key, {std::nullopt, {range.first.height, index}, found.created}))
        return false;
    }
    return true;
  }

  const transaction& tx_;
  const block_height height_;
  const walk_range within_;
  const bytes prefix_;
  cursor at_;
};

} // namespace

retired_range to_retired_range(bytes_view key, bytes_view value) {
  field_reader in{open_record(retired_kind, key, value)};
  retired_range range{take_place(in)};
  range.count = static_cast<std::uint32_t>(in.varint());
  range.is_transient = in.integer<std::uint8_t>() != 0;
  // A range of one key does not repeat it. We take it from the key of the record, after the
  // number of the table.
  range.first_key = to_bytes(range.count == 1 ? key.subspan(sizeof(std::uint16_t)) : in.rest);
  if (!in.ok) fail_damaged(retired_kind, key, "too short");
  return range;
}

void put_retired_range(write_transaction& tx, const table_record& table, change_place first,
                       std::span<const change> changes) {
  const auto key = row_key(table.number, changes.back().key);
  bytes content;
  put_place(content, first);
  put_varint(content, changes.size());
  content.push_back(changes.front().retires == retirement::transient ? 1 : 0);
  if (changes.size() > 1) put_bytes(content, changes.front().key);
  tx.put(retired, key, checksummed_record(retired_kind, key, content));
}

stored_row any_row(const transaction& tx, const table_record& table, bytes_view key) {
  if (key.size() > limits::max_row_key_bytes) return {};
  const auto whole = row_key(table.number, key);
  if (const auto value = runs::keyspace_reader(tx, rows_of(table)).get(whole))
    return to_row(table, whole, *value);
  cursor at(tx, retired);
  if (!at.seek(whole) || !starts_with(at.key(), row_key(table.number, {}))) return {};
  const auto range = to_retired_range(at.key(), at.value());
  if (order_of(key, range.first_key) < 0) return {};
  const auto changes = execution_with(tx, range);
  const auto index = range.first.index + count_below(changes, range, key);
  const auto found = changes.change_at(index);
  // The range also spans keys that were never used.
  if (order_of(found.key, key) != 0) return {};
  return {std::nullopt, {range.first.height, index}, found.created};
}

void require_retired_keys(const table_record& table, block_height height) {
  if (height >= table.forgotten_height) return;
  fail_archived("this node no longer knows the rows of this table at height "
                + std::to_string(height) + ", because some have retired since; use height "
                + std::to_string(table.forgotten_height) + " or a later one");
}

void walk_rows_since(const transaction& tx, std::string_view table, block_height height,
                     const walk_range& range, const row_visitor& visit) {
  const auto record = find_table(tx, table);
  if (!record) return;
  require_retired_keys(*record, height);
  std::optional<retired_walk> retired_keys;
  if (height < record->retired_height) retired_keys.emplace(tx, *record, height, range);
  const auto start = row_key(record->number, {});
  const auto end = range.to.empty() ? above(start) : row_key(record->number, range.to);
  bool goes_on = true;
  runs::keyspace_reader(tx, rows_of(*record))
      .walk(row_key(record->number, range.from), end, range.descending,
            [&](bytes_view whole, bytes_view value) {
              const auto key = whole.subspan(start.size());
              goes_on = (!retired_keys || retired_keys->visit_before(key, visit))
                        && visit(key, to_row(*record, whole, value));
              return goes_on;
            });
  if (goes_on && retired_keys) retired_keys->visit_before(std::nullopt, visit);
}

} // namespace tallymesh::storage::ledger_records
