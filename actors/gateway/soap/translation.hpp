// What a SOAP message means in the typed interface. Pure; any thread.
#pragma once

#include "actors/gateway/queries/queries.hpp"
#include "actors/gateway/soap/message.hpp"
#include "contracts/model/contract_set.hpp"

#include <variant>

namespace tallymesh::gateway::soap {

using translation = std::variant<contracts::unchecked_operation, row_name, row_query>;

/// The elements that say how fresh a read must be. A field of the table with such a name takes
/// the element for itself.
inline constexpr std::array<std::string_view, 2> freshness_elements{"consistency",
                                                                    "min_height"};
/// `expect` has the old values of fields, and `expect_row` says "absent" or "present". The
/// other two are options of a list. If a field of the table has such a name and could stand at
/// the same place, the element means that field.
inline constexpr std::string_view expect_element = "expect", expect_row_element = "expect_row",
                                  last_change_element = "last_change",
                                  descending_element = "descending";

inline bool is_freshness_element(const contracts::table& table, std::string_view name) {
  return std::ranges::count(freshness_elements, name) > 0 && table.find_field(name) == nullptr;
}

/// The name of the element that a row has for each value that the account cannot decrypt. It
/// differs from the names of all fields.
inline std::string encrypted_element(const contracts::table& table) {
  std::string name = "encrypted";
  while (table.find_field(name) != nullptr)
    name += '_';
  return name;
}

/// `contract`: as the client knows it. `rules`: for steps of other contracts. Errors: refused,
/// malformed, too_large.
result<translation> translate(const message& received, const contracts::contract& contract,
                              const contracts::contract_set& rules);

} // namespace tallymesh::gateway::soap
