#include "tools/sync/sources/topics/event_changes.hpp"

#include "tools/sync/kafka/topic_catalog.hpp"

namespace tallymesh::tally::sync {

namespace {

using streaming::logged_change;

/// Empty if the producer has sent all shared values.
std::string unavailable_column(const table_binding& binding, const value_map& columns) {
  for (const auto& shared : binding.fields)
    if (const auto* content = kafka::value_for(shared, columns);
        content != nullptr && *content == streaming::unavailable_value)
      return shared.column.name;
  return {};
}

error missing_value(const std::string& cause) {
  return {errc::malformed,
          cause + "; take a snapshot of this row, or run `verify --repair-from local`",
          "unavailable_value"};
}

void refuse_if_incomplete(const table_binding& binding, logged_change& change) {
  const auto column = unavailable_column(binding, change.columns);
  if (column.empty() || change.problem) return;
  change.problem = missing_value("the producer has left out the large value of " + column
                                 + ", and the chain lacks it");
}

/// Gives a change whose key cannot be read a stand-in. With an empty key, its repair would have
/// to compare the whole table, which Kafka cannot show.
logged_change with_some_key(logged_change change) {
  if (change.key.hex.empty()) change.key.hex = unreadable_key;
  return change;
}

} // namespace

logged_change store_of_event(const table_binding& binding, value_map columns, bool is_insert,
                             const value_map& old_key, const std::string& row_id) {
  auto change = store_of(binding, kafka::image_of(binding, columns),
                         is_insert || binding.rules.is_keyless);
  change.columns = std::move(columns);
  const auto origin = old_key.empty() ? row_key() : kafka::image_of(binding, old_key).key;
  if (!origin.empty() && origin != change.key)
    return with_some_key(as_rekey(binding, std::move(change), origin));
  if (binding.rules.is_keyless) { // a repeat must get the same key, also in the state file
    put(*change.request.arguments.as<value_map>(), row_id_field, row_id);
    change.key = row_key_of(*binding.declared, {{row_id_field, row_id}}).value();
  }
  // `store_of` expects a row on the chain if an update lacks a field. But an event can lack one
  // because it is older than that column. So only a placeholder makes it need that row.
  if (change.is_insert)
    refuse_if_incomplete(binding, change);
  else if (unavailable_column(binding, change.columns).empty())
    change.request.expect = "not_erased";
  return with_some_key(std::move(change));
}

logged_change delete_of_event(const table_binding& binding, const value_map& key) {
  const auto row = kafka::image_of(binding, key);
  auto change = delete_of(binding, {binding.rules.chain, row.key.hex}, row.values);
  if (row.key.empty()) change.problem = make_error(errc::malformed, row.problem);
  return with_some_key(std::move(change));
}

void drop_misplaced_values(const table_binding& binding, debezium::event& change) {
  const auto name_of = [](const debezium::event_column& column) -> auto& {
    return column.described.name;
  };
  const auto& planned = binding.table.columns;
  if (!change.table
      || std::ranges::equal(planned, change.table->columns, {}, &local_column::name, name_of))
    return;
  std::vector<std::string> in_event, in_plan; // the columns that both have
  for (const auto& column : change.table->columns)
    if (binding.table.find(name_of(column)) != nullptr) in_event.push_back(name_of(column));
  for (const auto& column : planned)
    if (std::ranges::count(in_event, column.name) > 0) in_plan.push_back(column.name);
  const auto local = binding.local_columns(binding.table);
  // Compare the order of these columns. Where the plan has a local column, the event's value in
  // that place may be private, whatever its name was then.
  for (std::size_t i = 0; i < in_plan.size(); ++i)
    if (in_event[i] != in_plan[i] && std::ranges::count(local, in_plan[i]) > 0)
      for (auto* row : {&change.key, &change.old_key, &change.after})
        std::erase_if(*row, [&](const auto& column) { return column.first == in_event[i]; });
}

logged_change change_of_blocked_table(const table_binding& binding, const value_map& columns) {
  // All these changes have one key, which joins them into one group. "!" is not hexadecimal, so
  // no row has this key.
  logged_change change{.table = &binding.rules,
                       .key = {binding.rules.chain, "!"},
                       .treatment = streaming::treatment::repair};
  if (!columns.empty() && !binding.fields.empty())
    change.request.arguments = kafka::image_of(binding, columns).values;
  return change;
}

logged_change change_of_lost_rows(const table_binding& binding) {
  return {.table = &binding.rules,
          .key = streaming::lost_rows_of(binding.rules.chain),
          .treatment = streaming::treatment::repair};
}

std::optional<logged_change> store_of_held(const table_binding& binding, const row_key& key,
                                           const streaming::held_row& row) {
  const auto* version = row.version();
  const auto values = key_values(*binding.declared, key);
  if (version == nullptr || !values) return std::nullopt;
  if (version->columns.empty())
    return logged_change{.table = &binding.rules,
                         .key = key,
                         .problem = missing_value("its values were erased")};
  auto change =
      store_of_event(binding, version->columns, /*is_insert=*/false, {},
                     binding.rules.is_keyless ? values->front().second.to_text() : "");
  change.key = key;
  if (version->is_inserted) refuse_if_incomplete(binding, change);
  return change;
}

} // namespace tallymesh::tally::sync
