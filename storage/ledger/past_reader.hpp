// Reads rows as they were after a block (README.md, "History"). Internal to storage/; for one
// transaction.
//
// The tables have only the present rows. A row after block H is the present one if it has
// not changed since. Otherwise it is the old values of its first change above H, which we find
// by following the history backwards. For a row that changes with every block, that walk would
// get longer and longer. So `versions` has every 16th change, and the walk begins at the first
// of these above H.
#pragma once

#include "messages/history/history.hpp"
#include "storage/archive/archive.hpp"
#include "storage/ledger/retired_keys.hpp"

#include <algorithm>

namespace tallymesh::storage::ledger_records {

/// Pages are limited in bytes, but work that returns nothing must count, too. Skipping a change
/// takes about as long as reading this many bytes.
constexpr std::size_t bytes_of_step = 400;

/// Reads the rows of one table as they were after one block.
class past_reader {
public:
  past_reader(const transaction& tx, std::string_view table, block_height height)
      : tx_(tx), table_(table), height_(height) {
    // We undo the changes after `height`, so we need all blocks above it.
    if (height < UINT64_MAX) archive_read::require_no_gap(tx, height + 1);
  }

  /// A row that was deleted at that time has no `created`.
  stored_row row(bytes_view key, stored_row now) {
    if (now.last.height <= height_) return now;
    auto next = next_change(key, now.last);
    const bool existed = next.before || next.before_erased;
    return {std::move(next.before), next.previous, existed ? next.created : change_place()};
  }

  /// The same, with the digest of a row that was erased.
  checkpoint_row row_or_digest(bytes_view key, const stored_row& now) {
    checkpoint_row then{to_bytes(key), now.last, now.created, now.row, {}};
    if (now.last.height > height_) {
      auto next = next_change(key, now.last);
      then = {to_bytes(key), next.previous, next.created, std::move(next.before),
              next.before_erased};
    } else if (!now.row && tx_.get(hidden, whole_key(key))) {
      then.erased = change_of(key, now.last).after_erased;
    }
    if (!then.row && !then.erased) then.created = {};
    return then;
  }

  change change_of(bytes_view key, change_place place) const {
    const auto damaged = [&](std::string_view why) {
      fail_damaged(execution_kind, height_key(place.height), why);
    };
    const auto all = readable_execution(
        tx_, place.height, block_record_at(tx_, place.height, block_part::execution));
    if (place.index >= all.count(part_kind::change)) damaged("it lacks a change");
    auto found = all.change_at(place.index);
    if (!std::ranges::equal(found.key, key))
      damaged("the history of a row leads to another row");
    if (!(found.previous < place)) damaged("a change that follows itself");
    return found;
  }

  /// Whether a page of this size must end.
  bool exceeds(std::size_t page_bytes, std::size_t max_bytes) const {
    return page_bytes + steps_ * bytes_of_step > max_bytes || archive_read::is_full(tx_);
  }

private:
  /// The row's first change above the block that is in `versions`, or `last` if there is none.
  /// From there, about `version_interval` changes at most lead back to the block.
  change_place start_of_search(bytes_view key, change_place last) {
    const auto seek_key = version_key(whole_key(key), height_ + 1);
    const auto row = bytes_view(seek_key).first(seek_key.size() - sizeof height_);
    cursor at(tx_, versions);
    if (!at.seek(seek_key) || !starts_with(at.key(), row)) return last;
    return {field_reader{at.key().subspan(row.size())}.integer<block_height>(),
            static_cast<std::uint32_t>(field_reader{at.value()}.varint())};
  }

  /// The first change after the block. We use its old values, and do not read the change before
  /// it, which can be years older and archived.
  change next_change(bytes_view key, change_place last) {
    for (auto place = start_of_search(key, last);;) {
      ++steps_;
      auto found = change_of(key, place);
      if (found.previous.height <= height_) return found;
      place = found.previous;
    }
  }

  bytes whole_key(bytes_view key) {
    if (!number_) number_ = find_table(tx_, table_).value().number;
    return row_key(*number_, key);
  }

  const transaction& tx_;
  const std::string_view table_;
  const block_height height_;
  std::optional<std::uint16_t> number_; ///< of the table
  std::size_t steps_ = 0;               ///< later changes that were read
};

} // namespace tallymesh::storage::ledger_records
