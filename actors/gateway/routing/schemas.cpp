#include "actors/gateway/routing/schemas.hpp"

namespace tallymesh::gateway {

using schema = schema_set::schema;

static std::string_view without_namespace(std::string_view type) {
  return type.substr(std::string_view("tallymesh::api::").size());
}

/// OpenAPI 3.0 ignores all that stands beside a reference.
static void add_comment(schema& target, std::string_view type, std::string_view member) {
  for (const auto& comment : api_comments())
    if (comment.type == without_namespace(type) && comment.member == member
        && !target.contains("$ref"))
      target["description"] = comment.text;
}

/// An operation_status is one of three structs, but generated clients expect one type for all
/// successful responses. So we describe it as a receipt with the few members that the other two
/// add, and require only those of an operation_state.
schema schema_set::of_operation_status() {
  // We need only the side effect of this call, which adds the three structs to `components`.
  of<std::variant<api::receipt, api::operation_state, api::prepared_line>>();
  auto merged = components.at("receipt");
  merged.at("description") =
      "A receipt; or, by its status, an operation_state or a prepared_line.";
  merged.at("required") = components.at("operation_state").at("required");
  merged.at("properties").as_object()["values"] =
      components.at("prepared_line").at_pointer("/properties/values");
  merged.at_pointer("/properties/status") =
      of<api::one_of<"finalized", "accepted", "pending", "prepared">>();
  components["operation_status"] = std::move(merged);
  return with({}, "$ref", "#/components/schemas/operation_status");
}

schema schema_set::of_type(std::string_view type) {
  return with({}, "type", boost::json::string(type));
}

schema schema_set::of_choices(std::span<const std::string_view> choices) {
  return with(of_type("string"), "enum", boost::json::array(choices.begin(), choices.end()));
}

schema schema_set::with(schema start, std::string_view key, boost::json::value content) {
  TALLYMESH_INVARIANT(!start.contains("$ref"));
  start[key] = std::move(content);
  return start;
}

void schema_set::add_property(schema& object, std::string_view owner, std::string_view name,
                              schema property, bool is_required) {
  const auto key = api::key_of_member(name);
  add_comment(property, owner, name);
  object.emplace("properties", schema()).first->value().as_object()[key] = std::move(property);
  if (is_required)
    object.emplace("required", boost::json::array())
        .first->value()
        .as_array()
        .emplace_back(key);
}

schema schema_set::finish_struct(schema object, std::string_view type) {
  add_comment(object, type, "");
  const auto name = without_namespace(type);
  // A struct that is nested in another, or has no members, is described in place.
  if (name.find(':') != name.npos || !object.contains("properties")) return object;
  components[name] = std::move(object);
  return with({}, "$ref", boost::json::string("#/components/schemas/" + std::string(name)));
}

} // namespace tallymesh::gateway
