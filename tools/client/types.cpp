#include "tools/client/types.hpp"

#include "contracts/json/json_in.hpp"
#include "messages/base/clock.hpp"

#include <boost/json/serialize.hpp>

namespace tallymesh::client {

using text::flag_at, text::list_at, text::member, text::number_at, text::text_at;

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

operation operation::transaction(const std::vector<operation>& steps) {
  operation whole;
  for (const auto& each : steps)
    whole.steps.push_back(json::object{
        {"contract", each.contract}, {"action", each.action}, {"arguments", each.arguments}});
  return whole;
}

operation operation::expecting(json::value old) const {
  auto conditional = *this;
  conditional.arguments["expect"] = std::move(old);
  return conditional;
}

std::string operation::to_json() const {
  if (contract.empty()) return json::serialize(json::object{{"id", id}, {"steps", steps}});
  return json::serialize(json::object{
      {"id", id}, {"contract", contract}, {"action", action}, {"arguments", arguments}});
}

std::optional<receipt> receipt::from_json(json::value answer) {
  if (text_at(answer, "status") != "finalized") return std::nullopt;
  receipt out;
  out.id = text_at(answer, "id");
  out.ok = flag_at(answer, "ok");
  out.outcome = text_at(answer, "result");
  out.detail = text_at(answer, "detail");
  out.description = text_at(answer, "description");
  out.height = static_cast<std::uint64_t>(number_at(answer, "height"));
  out.gas = static_cast<std::uint64_t>(number_at(answer, "gas"));
  out.step = static_cast<std::size_t>(number_at(answer, "step"));
  for (const auto& each : list_at(answer, "events"))
    if (const auto* fields = member(each, "what"))
      out.events.push_back({text_at(each, "name"), *fields});
  out.document = std::move(answer);
  return out;
}

std::string receipt::explanation() const {
  return outcome + (detail.empty() ? "" : " (" + detail + ")")
         + (step == 0 ? "" : " in step " + std::to_string(step))
         + (description.empty() ? "" : ": " + description);
}

std::string receipt::event_text(std::string_view field) const {
  for (const auto& each : events)
    if (member(each.fields, field) != nullptr) return text_at(each.fields, field);
  return {};
}

row row::from_json(const json::value& answer) {
  row out;
  for (const auto& part : list_at(answer, "key"))
    out.key.push_back(part.is_string() ? std::string(part.get_string())
                                       : json::serialize(part));
  if (const auto* fields = member(answer, "row")) out.fields = *fields;
  return out;
}

session session::from_json(const json::value& answer) {
  std::vector<std::string> roles;
  for (const auto& each : list_at(answer, "roles"))
    if (each.is_string()) roles.emplace_back(each.get_string());
  std::vector<std::uint64_t> recoveries;
  for (const auto& each : list_at(answer, "recoveries"))
    if (each.is_int64()) recoveries.push_back(static_cast<std::uint64_t>(each.get_int64()));
  return {text_at(answer, "name"),  text_at(answer, "home"),
          text_at(answer, "tier"),  static_cast<std::uint16_t>(number_at(answer, "home_index")),
          text_at(answer, "chain"), std::move(roles),
          flag_at(answer, "admin"), std::move(recoveries),
          text_at(answer, "node"),  text_at(answer, "node_tier")};
}

} // namespace tallymesh::client
