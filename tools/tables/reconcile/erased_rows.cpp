#include "tools/tables/reconcile/erased_rows.hpp"

#include "contracts/json/json_in.hpp"
#include "tools/common/operations.hpp"

namespace tallymesh::tally {

result<erased_rows> erased_rows::read(client::connection& client,
                                      const contracts::table& table) {
  erased_rows out;
  out.table_ = &table;
  const auto add = [&](const client::row& order) {
    const auto key = from_hex(order.text("row_key"));
    if (!key || key->empty()) return true;
    // Orders come by the ids of their operations, so the last one for a key can come first.
    const std::pair place(number_at(order.fields, "height"),
                          number_at(order.fields, "position"));
    if (auto& last = out.orders_[*key]; last.place < place)
      last = {place, time_text(number_at(order.fields, "ordered_ms")) + " by "
                         + order.text("author") + "@" + order.text("node")};
    return true;
  };
  TALLYMESH_CHECK(client.each_row("erasure.erasures", {{"table", table.full_name}}, add));
  return out;
}

result<void> erased_rows::refuse_if_erased(client::connection& client, input_row& row) const {
  value_map fields;
  // The node says what is wrong with a row that has no key.
  if (orders_.empty() || !row.problem.empty()
      || !contracts::read_fields(*table_, row.object, /*blank_is_missing=*/true, fields))
    return {};
  const auto key = contracts::key_of(*table_, fields);
  const auto order = key ? orders_.find(*key) : orders_.end();
  if (order == orders_.end()) return {};
  std::vector<std::string> parts;
  for (const auto number : table_->key)
    parts.push_back(find(fields, table_->fields[number].name)->to_text());
  // Keys may be reused. If the table has this key again, the row is a change of the new one.
  TALLYMESH_TRY(const auto newer, find_fields(client, table_->full_name, parts));
  if (!newer)
    row.problem = "this row was erased " + order->second.when_and_by_whom
                  + "; remove it from your data, or store it with --allow-erased";
  return {};
}

} // namespace tallymesh::tally
