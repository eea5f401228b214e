// Explains which rights an account has on a table, and which line of the contract grants them.
// For people only: `may_read` and similar functions decide. Pure; any thread.
#pragma once

#include "contracts/model/contract_set.hpp"

namespace tallymesh::contracts {

using values_by_field = std::map<std::string, std::set<std::string>>;

struct explained_right {
  /// "read", "store", "delete", "erase", "distribute", "see amount", "call accept"
  std::string right;
  bool given = false;
  std::string granted_by; ///< the entry that grants it ("level1", "clerk@hq", "author"), if any
  std::size_t line = 0;   ///< of that entry, or of the list; 0: the file has no such list
  /// If the right is given only for some rows or arguments: "province is 37 or 38".
  std::string only_where = {};
  values_by_field only_values = {}; ///< the same for programs
  std::string needs_role = {};      ///< that would give the right, if it is not given
  std::string needs_scope = {};     ///< if the contract gives the right, but no scope allows it
};

/// Lists rights on the table, then hidden fields, then actions. `is_author`: `actor` created
/// the row in question. `key`: its values by field; empty for the whole table. An action whose
/// parameters include the key is explained for these arguments.
std::vector<explained_right> explain_access(const contract_entry& contract, const table& about,
                                            const actor& actor, bool is_author,
                                            const value_map& key = {});

/// The values for which the party_in entries of a list cover `actor`: "province is 37 or 38".
std::string own_values_text(const std::vector<grantee>& list, const actor& actor);

/// A role with which the list would cover `actor`; empty if there is none. Without values in
/// `row`, for any row.
std::string missing_role(const std::vector<grantee>& list, const actor& actor,
                         const value_map& row);

/// As written in a contract file, without quotes and without the map of party_in.
std::string text_of(const grantee& entry);

} // namespace tallymesh::contracts
