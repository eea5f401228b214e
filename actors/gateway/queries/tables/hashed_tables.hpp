// The fingerprints of tables that clients are comparing, so that only their first question
// reads all rows. Any thread.
//
// A comparison takes several questions about the same table at the same height. The table is
// kept as a fingerprint for each row, and as the keys at which its parts begin. So a later
// question needs no row for its sketch, and reads only the parts with rows that it asks for.
// This is only a cache: without an entry, the question reads the table again.
#pragma once

#include "contracts/comparison/comparison.hpp"
#include "messages/base/digest.hpp"

#include <deque>
#include <memory>
#include <mutex>

namespace tallymesh::gateway {

struct hashed_table {
  struct part {
    bytes after;           ///< key before the first row, for table_store::rows_at
    std::size_t first = 0; ///< index in `rows`
  };
  comparison::total all;
  std::vector<comparison::fingerprint> rows; ///< in key order
  std::vector<part> parts;
};

class hashed_tables {
public:
  /// `digest` identifies the account, table, height and terms.
  std::shared_ptr<const hashed_table> find(const digest& digest) const {
    const std::lock_guard lock(mutex_);
    for (const auto& [name, table] : cache_)
      if (name == digest) return table;
    return nullptr;
  }
  /// Drops the oldest tables to stay within `max_rows` and `max_tables`. A table that exceeds
  /// `max_rows` by itself is not kept.
  void keep(const digest& digest, std::shared_ptr<const hashed_table> table) {
    constexpr std::size_t max_rows = 2'000'000; // 32 MB
    if (table->rows.size() > max_rows) return;
    const std::lock_guard lock(mutex_);
    std::size_t rows = table->rows.size();
    cache_.emplace_front(digest, std::move(table));
    for (std::size_t i = 1; i < cache_.size(); ++i) {
      rows += cache_[i].second->rows.size();
      if (rows > max_rows || i == max_tables) {
        cache_.resize(i);
        break;
      }
    }
  }

private:
  static constexpr std::size_t max_tables = 100;
  mutable std::mutex mutex_;
  std::deque<std::pair<digest, std::shared_ptr<const hashed_table>>> cache_;
};

} // namespace tallymesh::gateway
