#include "actors/machines/contract_executor/named_row.hpp"

#include "contracts/rows/row.hpp"

namespace tallymesh::contract_executor {

bool is_attachment(std::string_view contract, std::string_view action) {
  return contract == "reconciliation" && action == "attach";
}

/// `encoded_key`: an encoded row, or the list of a key's values. Decodes nothing else, because
/// no gas pays for this.
static std::optional<bytes> key_in(const contracts::table& table, bytes_view encoded_key) {
  using contracts::given_value;
  std::vector<contracts::given_field> fields;
  if (holds<value_map>(encoded_key)) {
    for (map_view::cursor each{map_view(entries_of(encoded_key))}; each.at(); each.next())
      for (const auto number : table.key)
        if (each.at()->name == table.fields[number].name)
          fields.push_back({each.at()->name, given_value::from_encoding(each.at()->encoded)});
  } else if (length_of(encoded_key) == table.key.size()) {
    auto rest = content_of(encoded_key);
    for (const auto number : table.key)
      fields.push_back(
          {table.fields[number].name, given_value::from_encoding(take_value(rest))});
  }
  auto key = contracts::key_of(table, contracts::given_row(fields));
  return key ? std::optional(std::move(*key)) : std::nullopt;
}

std::optional<named_row> row_named_by(const operation_step& step,
                                      const contracts::contract_set& rules) {
  const map_view arguments(step.arguments);
  const auto text_named = [&](std::string_view name) {
    const auto found = arguments.find(name);
    return std::string(holds<std::string>(found) ? as_text(content_of(found)) : "");
  };
  if (is_attachment(step.contract, step.action)) {
    const auto key = arguments.find("row_key");
    if (!holds<bytes>(key)) return std::nullopt;
    return named_row{text_named("subject"), to_bytes(content_of(key))};
  }
  const bool expects = step.action == "delete" && arguments.has("expect");
  if (!expects && step.action != "store") return std::nullopt;
  const auto argument = arguments.find(expects ? "key" : "row");
  if (!holds<value_map>(argument) && !holds<value_list>(argument)) return std::nullopt;
  auto name = std::string(step.contract) + "." + text_named("table");
  const auto* table = rules.find_table(name);
  return named_row{std::move(name), table ? key_in(*table, argument) : std::nullopt};
}

} // namespace tallymesh::contract_executor
