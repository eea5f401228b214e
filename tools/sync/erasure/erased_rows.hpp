// The table tally_erasures: the orders that this copy has still to carry out or to confirm, and
// where the row of each one is. It is restored together with the other tables, so a restored
// database carries out all later orders again. Errors are those of the database and the
// gateway. One thread.
//
// An order names a key of the chain, but the local row need not be under it. The application
// can have given it a new key that is not sent yet, or can have deleted it and used the key for
// someone else. To delete by the key would then leave the erased values, and remove a
// stranger's row. So each order remembers its `local_key` and its stage while
// verification/eraser follows the row.
#pragma once

#include "tools/sync/machines/erasure_scope.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

enum class erasure_stage {
  open,     ///< the row can be under `local_key`
  present,  ///< it is there, with values
  deleted,  ///< or left blank, by the application, which can still bring it back
  replaced, ///< another row has taken its key
  lost,     ///< it is not there, but the table may have it under a key that nobody has seen
  erased,   ///< no store has a value any more
  kept,     ///< this copy cannot erase it, or cannot know
};
constexpr auto names_of(erasure_stage) {
  return std::array{"open", "present", "deleted", "replaced", "lost", "erased", "kept"};
}

/// One order, for one local table.
struct erased_row {
  std::uint64_t number = 0, height = 0;
  std::optional<std::uint64_t> position{}; ///< in its block; none if nobody waits for it
  std::string local_table{};               ///< empty if the file has none for it
  row_key key{};                           ///< without `hex` if the account may not see it
  erasure_scope scope{};

  erasure_stage stage = erasure_stage::open;
  row_key local_key = key;
  std::uint64_t last_entry = 0; ///< of the outbox: the row was followed through this one
  std::string old_values{};     ///< when it was deleted: a digest of `erased_values`
  std::string problem{};        ///< what a person must do, or why it is kept

  bool is_whole() const { return scope.fields.empty(); }
  bool is_open() const {
    return stage != erasure_stage::erased && stage != erasure_stage::kept;
  }
  /// Those of its values in a local row that must go, without blank ones.
  value_map erased_values(const table_binding& binding, const value_map& row) const;
};

/// Whether the order erases the row with this identity. An unknown one counts as covered.
result<bool> covers(chain_view& chain, const erased_row& order, const std::string& identity);

/// R4.9: whether this local row can be an erased one. In a gap of the log, a row whose erasure
/// is open can have got any key. So a row is in doubt if it has a value in an erased field, and
/// the chain's row lacks that value. If the chain has a row, and the table has personal fields,
/// only these are compared. Fields that are anonymised on the chain do not count, because it
/// refuses values for them. `on_chain`: the last change of the key that `row` would replace.
bool may_be_erased(const value_map& row, const last_change& on_chain,
                   std::span<const erased_row> orders, const table_binding& binding);

/// What the chain and the inbox say about the row. Unsent changes come after that.
enum class whereabouts {
  here,          ///< a local row under `local_key` is the erased one
  deleted,       ///< the same, but it should have gone before the order
  deleted_since, ///< the same, after the order
  elsewhere,     ///< a local row under that key is another one
};

/// What a source knows about the row from the changes that it has not sent.
struct row_trail {
  enum class finding {
    followed,
    unsettled, ///< a change of the row has no outcome yet
    in_doubt,  ///< the row under `local_key` can be a new one, so it must not be written
    lost,      ///< a held row under any key can be this one, so none must be written
    given_up,  ///< one of these two, and a person has discarded that row
  };
  finding state = finding::followed;
  std::optional<whereabouts> where{}; ///< if these changes correct that
  bool has_values = true;             ///< as far as its changes show
};

class erased_rows {
public:
  /// The references must outlive it.
  erased_rows(const plan& planned, local_database& local, chain_view& chain)
      : plan_(planned), ours_(local.ours()), chain_(chain) {}

  /// Whether erasures are to be expected in a table that sends.
  bool can_concern_sender() const;
  /// Adds the orders since the last call. Returns the height up to which it has had them all.
  result<std::uint64_t> read_new_orders();
  /// `orders`: rows of erasure.erasures.
  result<void> add(std::span<const json::value> orders);
  /// The application has a value for an anonymised field of the chain's row with this key. That
  /// needs the same work as an order. Within a transaction, or outside.
  result<void> reopen(const row_key& key);

  result<std::vector<erased_row>> read(const sql_fragment& condition);
  result<std::vector<erased_row>> open_under(const std::set<row_key>& keys);
  result<std::vector<erased_row>> open_in(const table_binding& binding);
  result<void> save(const erased_row& row);

  /// For orders that are open.
  result<void> set_stage(const std::vector<std::uint64_t>& numbers, erasure_stage stage);

  /// Finds out whether the local row under `local_key` is the erased one. It changes
  /// `local_key` if the chain shows that this database has moved the row.
  result<whereabouts> locate(erased_row& row, const table_binding& binding);

private:
  result<void> insert(const erased_row& order, const sync_state& state);

  const plan& plan_;
  local_database& ours_;
  chain_view& chain_;
};

} // namespace tallymesh::tally::sync
