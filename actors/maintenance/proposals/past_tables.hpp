// The tables as they were before an earlier operation, for a replay. They are the present ones
// with later changes undone in memory. Each contract is undone only when it is first read, so
// the traffic of other contracts costs nothing. Lives inside one view of the ledger; one
// thread.
#pragma once

#include "contracts/model/contract_set.hpp"
#include "contracts/rows/overlay.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::maintenance {

/// "orders" for "orders.items".
inline std::string_view contract_of(std::string_view table) {
  return table.substr(0, table.find('.'));
}

/// Just before the operation at this position of a block.
struct execution_point {
  block_height height = 0;
  std::uint32_t position = 0;
  auto operator<=>(const execution_point&) const = default;
};

/// Rows and index entries that replace those of another source. An overlay would give each
/// write a new height and index. This keeps the `change_place` that it is given, because
/// results of operations depend on it.
class table_layer final : public contracts::table_source {
public:
  explicit table_layer(const table_source& below) : below_(below) {}

  void put(const contracts::table& table, const bytes& key, contracts::held_row held);
  void change_entries(std::vector<index_change> changes) { over_.change_entries(changes); }

  contracts::held_row row(std::string_view table, bytes_view key) const override;
  void rows(std::string_view table, const contracts::key_range& range,
            const row_visitor& visit) const override;
  void entries(std::string_view table, std::uint8_t index, const contracts::key_range& range,
               const entry_visitor& visit) const override;
  authorship authorship_of(change_place place) const override {
    return below_.authorship_of(place);
  }

private:
  const contracts::held_row* find(std::string_view table, bytes_view key) const;

  const table_source& below_;
  mutable contracts::overlay over_; ///< merges ranges; builds an index when it is first read
  std::map<std::string, std::map<bytes, contracts::held_row, contracts::bytes_less>,
           std::less<>>
      rows_;
};

/// Reads the blocks in which a contract has changed. All references must outlive it.
struct contract_history {
  const storage::ledger_view& ledger;
  const contracts::table_source& present;
  const contracts::contract_set& rules; ///< in force at `head`
  block_height head = 0;
  /// Called if the ledger cannot be read. Must end the process.
  void (*fail)(const error&) = nullptr;

  /// The first block before which all rows of the contract had the form of its present version.
  block_height first_height(const contracts::contract_entry& contract) const;
  /// The newest block below `before` that can have changed its tables; 0 if there is none.
  block_height last_change(const contracts::contract& contract, block_height before) const;
  /// Nothing if the block is archived, or if it does not fit into `bytes_left`, which it
  /// reduces.
  std::optional<execution> read(block_height height, std::size_t& bytes_left) const;
};

class past_tables final : public contracts::table_source {
public:
  /// How many bytes of blocks may be read to undo one contract, and to undo all of them.
  static constexpr std::size_t max_contract_bytes = 32 << 20, max_bytes = 96 << 20;

  past_tables(const contract_history& history, execution_point start)
      : history_(history), point_(start), layer_(history.present) {}

  /// Moves on to a later point, by applying the undone changes before it again. Never
  /// backwards.
  void move_to(execution_point point);
  /// The first block before which the contract can be restored. Erased rows, the archive, a
  /// new version and the limits above end this. Before it, the tables of the contract are
  /// those of that block, so that they still agree with each other.
  block_height known_from(std::string_view contract) const;
  /// False if, since the last move, a table was read that cannot be restored as far back as the
  /// present point (see `known_from`).
  bool is_exact() const { return is_exact_; }

  contracts::held_row row(std::string_view table, bytes_view key) const override;
  void rows(std::string_view table, const contracts::key_range& range,
            const row_visitor& visit) const override;
  void entries(std::string_view table, std::uint8_t index, const contracts::key_range& range,
               const entry_visitor& visit) const override;
  authorship authorship_of(change_place place) const override {
    return layer_.authorship_of(place);
  }

private:
  struct undone_contract {
    block_height known_from = 0;
    std::vector<std::pair<change_place, change>> changes; ///< newest first
  };

  undone_contract undo(std::string_view contract) const;
  void redo(undone_contract& undone) const;
  const table_source& source_of(std::string_view table) const;

  const contract_history history_;
  execution_point point_;
  // Reads fill these.
  mutable table_layer layer_;
  mutable std::map<std::string, undone_contract, std::less<>> contracts_;
  mutable std::size_t bytes_left_ = max_bytes;
  mutable bool is_exact_ = true;
};

} // namespace tallymesh::maintenance
