#include "actors/machines/contract_executor/named_row.hpp"

#include "contracts/rows/row.hpp"
#include "messages/protocol/row_set.hpp"

#include <algorithm>

namespace tallymesh::contract_executor {

bool is_attachment(std::string_view contract, std::string_view action) {
  return contract == "reconciliation" && action == "attach";
}

/// The row key in `encoded_key`, which is an encoded row or the list of a key's values; none if
/// it is invalid. Decodes only the fields of the key, because no gas pays for this work.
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

static void add_rows_named_by(const operation_step& step, const contracts::contract_set& rules,
                              std::vector<named_row>& rows) {
  const map_view arguments(step.arguments);
  const auto text_named = [&](std::string_view name) {
    const auto text = arguments.find(name);
    return std::string(holds<std::string>(text) ? as_text(content_of(text)) : "");
  };
  if (is_attachment(step.contract, step.action)) {
    if (const auto key = arguments.find("row_key"); holds<bytes>(key))
      rows.push_back({text_named("subject"), to_bytes(content_of(key))});
    return;
  }
  const auto add = [&](bytes_view argument) {
    if (!holds<value_map>(argument) && !holds<value_list>(argument)) return;
    auto name = std::string(step.contract) + "." + text_named("table");
    const auto* table = rules.find_table(name);
    rows.push_back({std::move(name), table ? key_in(*table, argument) : std::nullopt});
  };
  const bool is_rekey = step.action == "rekey";
  if (is_rekey || (step.action == "delete" && arguments.has("expect")))
    add(arguments.find("key"));
  if (is_rekey || step.action == "store") add(arguments.find("row"));
}

static std::vector<named_row> rows_named_by(const row_set& set, const std::string& name,
                                            const contracts::table* table) {
  if (table == nullptr) return {{name, std::nullopt}};
  std::vector<bool> is_key;
  for (const auto field : set.fields)
    is_key.push_back(std::ranges::any_of(
        table->key, [&](auto number) { return table->fields[number].name == field; }));
  std::vector<named_row> rows;
  std::vector<contracts::given_field> fields;
  for (std::size_t i = 0; i < set.rows.size(); ++i) {
    if (!holds<value_list>(set.rows[i])) continue;
    // A set without fields deletes, and its rows are keys. Like a single delete, such a row
    // carries values only if it has a condition.
    if (set.fields.empty()) {
      if (!set.condition_of(i).empty())
        rows.push_back({name, key_in(*table, set.rows[i]), i + 1});
      continue;
    }
    fields.clear();
    auto rest = content_of(set.rows[i]);
    for (std::size_t k = 0; k < set.fields.size(); ++k)
      if (const auto encoded = take_value(rest); is_key[k])
        fields.push_back({set.fields[k], contracts::given_value::from_encoding(encoded)});
    auto key = contracts::key_of(*table, contracts::given_row(fields));
    rows.push_back({name, key ? std::optional(std::move(*key)) : std::nullopt, i + 1});
  }
  return rows;
}

std::vector<named_row> rows_named_by(const operation& operation,
                                     const contracts::contract_set& rules) {
  const auto steps = steps_of(operation);
  // The sets in a transaction count only if it has a valid order. Otherwise the quota has not
  // paid for their rows.
  const bool has_sets =
      !is_transaction(operation) || !order_of(operation.arguments, steps).empty();
  std::vector<named_row> rows;
  for (const auto& step : steps)
    if (const auto set = has_sets ? row_set_of(step.action, step.arguments) : std::nullopt) {
      const auto name = std::string(step.contract) + "." + std::string(set->table);
      std::ranges::move(rows_named_by(*set, name, rules.find_table(name)),
                        std::back_inserter(rows));
    } else {
      add_rows_named_by(step, rules, rows);
    }
  return rows;
}

} // namespace tallymesh::contract_executor
