#include "tools/client/types.hpp"

#include "contracts/json/json_in.hpp"
#include "messages/base/clock.hpp"

#include <boost/json/serialize.hpp>

namespace tallymesh::client {

result<table_name> table_name::from_text(std::string_view text) {
  const auto dot = text.find('.');
  if (dot == text.npos || dot == 0 || dot + 1 == text.size()
      || text.find('.', dot + 1) != text.npos)
    return make_error(errc::bad_config,
                      "the table " + std::string(text.substr(0, 100))
                          + " is invalid, expected CONTRACT.TABLE such as divisions.cities");
  return table_name{std::string(text.substr(0, dot)), std::string(text.substr(dot + 1))};
}

std::string new_operation_id() { return contracts::make_operation_id(wall_clock_ms()).hex(); }

operation operation::store(const table_name& table, json::object fields) {
  return {table.contract, "store", {{"table", table.table}, {"row", std::move(fields)}}};
}

operation operation::remove(const table_name& table, const row_key& key) {
  return {table.contract,
          "delete",
          {{"table", table.table}, {"key", json::array(key.begin(), key.end())}}};
}

operation operation::rekey(const table_name& table, const row_key& key, json::object fields) {
  auto moved = remove(table, key);
  moved.action = "rekey";
  moved.arguments["row"] = std::move(fields);
  return moved;
}

operation operation::store_rows(const table_name& table, const std::vector<std::string>& fields,
                                json::array rows, bool is_atomic) {
  return {table.contract,
          "store",
          {{"table", table.table},
           {"fields", json::array(fields.begin(), fields.end())},
           {"rows", std::move(rows)},
           {"atomic", is_atomic}}};
}

operation operation::remove_rows(const table_name& table, const std::vector<row_key>& keys,
                                 bool is_atomic) {
  json::array listed;
  for (const auto& key : keys)
    listed.push_back(json::array(key.begin(), key.end()));
  return {table.contract,
          "delete",
          {{"table", table.table}, {"keys", std::move(listed)}, {"atomic", is_atomic}}};
}

operation operation::transaction(const std::vector<operation>& steps) {
  operation whole;
  for (const auto& step : steps)
    whole.steps.push_back(json::object{
        {"contract", step.contract}, {"action", step.action}, {"arguments", step.arguments}});
  return whole;
}

operation operation::expecting(json::value old) const {
  auto conditional = *this;
  conditional.arguments["expect"] = std::move(old);
  return conditional;
}

std::string operation::to_json() const {
  if (contract.empty())
    return api::to_json(
        api::operation{.id = id, .steps = api::dynamic<std::vector<api::step>>{.json = steps}});
  return api::to_json(api::operation{.id = id,
                                     .contract = contract,
                                     .action = action,
                                     .arguments = api::row_fields{.json = arguments}});
}

row row::from(api::row_entry entry) {
  return {texts_of(entry.key.json), std::move(entry.row.json)};
}

row_key texts_of(const json::value& key) {
  row_key texts;
  for (const auto& part : text::list_of(key))
    texts.push_back(part.is_string() ? std::string(part.get_string()) : json::serialize(part));
  return texts;
}

} // namespace tallymesh::client
