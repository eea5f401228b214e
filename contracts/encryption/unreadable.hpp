// What an account gets in place of an encrypted value that it cannot read: the map
// {"encrypted": CAUSE}. No field has maps as values, so it is never taken for one. Any thread.
#pragma once

#include "messages/encoding/value.hpp"

namespace tallymesh::contracts::encryption {

/// The contract does not name the account's node as a reader.
constexpr std::string_view not_a_reader = "not_a_reader";
/// The account lacks the scope `decrypt`.
constexpr std::string_view no_scope = "no_scope";
/// The node that answers has not been given the data key.
constexpr std::string_view no_key = "no_key";
/// Its author has stored something that does not open here, or is no value of the field.
constexpr std::string_view invalid = "invalid";
/// A session of the console has not asked for it. The member `hint` shows a part: 138****5678.
constexpr std::string_view masked = "masked";

constexpr char unreadable_member[] = "encrypted";

/// Whether the account has no right to the value. `masked` only hides a value that it may read,
/// and the other causes are faults.
inline bool is_withheld(std::string_view cause) {
  return cause == not_a_reader || cause == no_scope;
}

inline value unreadable(std::string_view cause) {
  return value_map{{unreadable_member, std::string(cause)}};
}

/// Empty for any other value.
inline std::string_view unreadable_cause(const value& shown) {
  const auto* map = shown.as<value_map>();
  const auto* cause = map ? find(*map, unreadable_member) : nullptr;
  const auto* text = cause ? cause->as<std::string>() : nullptr;
  return text ? std::string_view(*text) : std::string_view();
}

} // namespace tallymesh::contracts::encryption
