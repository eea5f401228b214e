// Tables in memory, for tests and for `tally contract test`. A node also uses them to find the
// contracts in force after a block that is not stored yet. One thread.
#pragma once

#include "contracts/model/by_name.hpp"
#include "contracts/rows/table_source.hpp"

#include <map>
#include <span>

namespace tallymesh::contracts {

class memory_source : public table_source {
public:
  /// Stores all changes of the block at this height.
  void apply(block_height height, std::span<const change> changes,
             std::span<const index_change> indexes);

  held_row row(std::string_view table, bytes_view key) const override;
  void rows(std::string_view table, const key_range& range,
            const row_visitor& visit) const override;
  void entries(std::string_view table, std::uint8_t index, const key_range& range,
               const entry_visitor& visit) const override;
  /// It keeps no receipts, so the author has no name.
  authorship authorship_of(change_place place) const override { return {{}, place}; }

  /// Approximate memory use.
  std::size_t size_bytes() const { return size_bytes_; }

  using rows_by_key = std::map<bytes, held_row, bytes_less>;
  const by_name<rows_by_key>& tables() const { return tables_; }

private:
  by_name<rows_by_key> tables_;
  using entries_in_order = std::map<entry_place, bytes>; // to the index key
  std::map<std::pair<std::string, std::uint8_t>, entries_in_order> indexes_;
  std::size_t size_bytes_ = 0;
};

} // namespace tallymesh::contracts
