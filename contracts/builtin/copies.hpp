// The register of copies in the contract `erasure`. A copy is one file of `tally sync` with its
// database, files or topics. An administrator registers it for some contracts, and ends it. Its
// own account says which of their tables it has, and confirms their erasures. Pure; one thread.
//
// Erasing a row at all nodes does not remove it from a user's database. Without the register,
// an erasure would count as complete while a copy that is offline still has the values. So a
// node attests an order only after the copies for which it answers have confirmed it. A copy
// that has ended is no longer awaited, but certificates name it as an exception, unless it has
// confirmed the order or was reported as destroyed.
#pragma once

#include "contracts/builtin/erasure_places.hpp"
#include "contracts/execution/transaction.hpp"

#include <set>

namespace tallymesh::contracts::erasure {

constexpr std::string_view copies_table = "erasure.copies";
constexpr std::string_view confirmations_table = "erasure.confirmations";
constexpr std::string_view confirmation_counts_table = "erasure.confirmation_counts";

/// As in erasure.lua.
constexpr std::size_t max_confirmations_at_once = 200, max_why_bytes = 100;

/// The height from which a copy has each table.
using table_heights = std::map<std::string, block_height, std::less<>>;
/// Decodes the field `tables` of a copy.
table_heights table_heights_in(std::string_view text);

/// A row of `copies_table`.
struct copy {
  std::string party, name;
  place_kind kind = place_kind::database;
  table_heights tables = {};
  std::string ended_by = {}; ///< empty while it is active

  static copy from_row(const value_map& row);
  /// Whether it can have the values of this order, and must confirm it.
  bool is_concerned_by(const tallymesh::erasure& order) const;
  /// `confirmation`: its row of `confirmations_table` for the order, if there is one.
  place place_for(const mesh_facts& mesh, const std::optional<value_map>& confirmation) const;
  bool operator==(const copy&) const = default;
};

/// The actions register_copy, end_copy, start_copy and confirm. Refusals: forbidden, not_found,
/// out_of_range, conflict (another kind or instance), wrong_state (the copy has ended),
/// refused_by_contract (the party has too many).
result<void, refusal> act_on_copy(transaction& tx, std::string_view action,
                                  const value_map& arguments);

} // namespace tallymesh::contracts::erasure
