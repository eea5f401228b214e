// Helpers for built-in contracts: building and reading rows, and rights that are stored as
// text. Pure functions; any thread.
#pragma once

#include "contracts/execution/transaction.hpp"

namespace tallymesh::contracts {

/// Sorts the fields and omits nulls.
value_map make_row(std::initializer_list<std::pair<std::string_view, value>> fields);

// The value of a field, or the empty value if it is missing. A field of another type ends the
// process.
std::int64_t number_in(const value_map& row, std::string_view field);
/// The place in the fields NAME_height and NAME_index; height 0 if the row lacks them.
change_place place_in(const value_map& row, const std::string& name);
void put_place(value_map& row, const std::string& name, change_place place);
std::int64_t units_in(const value_map& row, std::string_view field); ///< of a decimal
const std::string& text_in(const value_map& row, std::string_view field);

/// Cuts the text without splitting a UTF-8 character.
std::string clipped(std::string text, std::size_t max_bytes);

/// Whether an account may use no more of a quota of its node. It must leave as much free as it
/// has used itself, so one alone gets half.
constexpr bool has_used_share(std::size_t of_account, std::size_t of_node, std::size_t quota) {
  return of_node + of_account >= quota;
}

/// Finds the quota that counts the author's rows, such as proposals. A node has two of each
/// quota: one for its own accounts, and one for all the parties that it hosts. With a common
/// one, hosted parties could crowd the node out. With one for each party, a node could multiply
/// its share by hosting more.
struct row_quota {
  row_quota(const mesh_facts& mesh, const actor& author);
  /// Whether a row of this account uses the author's share. A hosted party has one share.
  bool is_authors(std::string_view account_at_party) const;

  bool is_hosted = false;
  std::string name; ///< for the field "quota": "hq", or "@hq" for the parties that it hosts

private:
  const actor& author_;
};

/// An index of a table over the fields "quota" and `time_field`.
struct quota_time_index {
  std::string_view table;
  std::uint8_t index;
  std::string_view time_field, account_field;
};
/// Whether the author has used its share of the `count` rows that its quota allows in an hour.
/// It limits operations that all nodes answer with work and operations of their own.
result<bool, refusal> reached_hourly_limit(transaction& tx, const quota_time_index& rows,
                                           std::size_t count);

/// The values of a key, separated by commas, for people to read. A comma or a backslash inside
/// a value gets a backslash before it, so `key_parts` can split the result.
std::string key_text(const value_list& key);

/// The names in a list such as "level1, treasurer@hq".
std::vector<std::string_view> names_in(std::string_view list);
/// Whether a list such as "level1, treasurer@hq", "admins" or "anyone" includes `actor`.
bool is_named(std::string_view grantees, const actor& actor, bool is_admin);
bool is_named(std::string_view grantees, const actor& actor, const mesh_facts& mesh);
/// The price of `names_in` or `is_named` for this list.
inline std::uint64_t names_gas(std::string_view list) {
  return 4 * prices.comparison * list.size();
}
/// The first name in `grantees` that the mesh does not have, or nothing. Names such as
/// "node@hq" count as unknown, since nobody can act with these accounts.
result<std::optional<std::string>, refusal> unknown_name(transaction& tx,
                                                         std::string_view grantees);

std::string full_name(const actor& actor);
/// The account with its roles and its party's tier; nothing if there is no such party. The
/// result refers to `mesh` and `account_at_party`.
std::optional<actor> actor_named(const mesh_facts& mesh, std::string_view account_at_party);

} // namespace tallymesh::contracts
