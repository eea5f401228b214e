#include "contracts/lua/host.hpp"

#include <algorithm>

namespace tallymesh::contracts {

/// The values in the order of `fields`, if those begin with exactly the names in `where`.
static std::optional<value_list> prefix_of(const table& table, const field_numbers& fields,
                                           const value_map& where) {
  if (where.size() > fields.size()) return std::nullopt;
  value_list prefix;
  for (std::size_t i = 0; i < where.size(); ++i) {
    const auto* given = find(where, table.fields[fields[i]].name);
    if (given == nullptr) return std::nullopt;
    prefix.push_back(*given);
  }
  return prefix;
}

static result<index_choice, refusal> converted(const table& table, const field_numbers& fields,
                                               index_choice choice) {
  for (std::size_t i = 0; i < choice.prefix.size(); ++i) {
    const auto& declared = table.fields[fields[i]];
    // Null finds the rows that lack this field. `convert` would refuse it.
    if (choice.prefix[i].is_null() && declared.optional) continue;
    TALLYMESH_TRY(auto converted, convert(declared, choice.prefix[i]));
    choice.prefix[i] = std::move(converted);
  }
  return choice;
}

const field* hidden_field_of(const table& table, const field_numbers& index, const actor& actor,
                             const value_map& row) {
  for (const auto number : index)
    if (is_hidden(table, number, actor, /*is_author=*/false, row)) return &table.fields[number];
  return nullptr;
}

result<index_choice, refusal> index_for(const table& table, const value_map& where,
                                        const actor* reader) {
  for (const auto& [name, given] : where)
    if (table.find_field(name) == nullptr) return refuse(outcome::unknown_field, name);
  if (auto prefix = prefix_of(table, table.key, where))
    return converted(table, table.key, {std::nullopt, std::move(*prefix)});
  const field* hidden = nullptr;
  for (std::size_t i = 0; i < table.indexes.size(); ++i) {
    auto prefix = prefix_of(table, table.indexes[i], where);
    if (!prefix) continue;
    const auto* unseen = reader ? hidden_field_of(table, table.indexes[i], *reader) : nullptr;
    if (unseen == nullptr)
      return converted(table, table.indexes[i],
                       {static_cast<std::uint8_t>(i), std::move(*prefix)});
    hidden = unseen;
  }
  if (hidden != nullptr) return refuse(outcome::forbidden, hidden->name);
  return refuse(outcome::malformed_arguments, table.name);
}

} // namespace tallymesh::contracts
