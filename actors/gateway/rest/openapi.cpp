#include "actors/gateway/rest/openapi.hpp"

#include "messages/api/events.hpp"
#include "messages/base/ascii.hpp"

#include <algorithm>
#include <boost/json.hpp>

namespace tallymesh::gateway::rest {

namespace json = boost::json;
using contracts::field_kind;

namespace {

/// A field of text or bytes gets no example if its minimum length is above this.
constexpr std::int64_t max_example = 128;

json::object reference_to(const std::string& schema) {
  return {{"$ref", "#/components/schemas/" + schema}};
}

/// The schema of a string that has exactly this value.
json::object only(std::string_view text) {
  return {{"type", "string"}, {"enum", json::array{json::string(text)}}};
}

/// The labels of a table or an action, below one of its fields.
struct label_scope {
  const contracts::label_map& all;
  std::string path = {};

  label_scope below(const std::string& name) const {
    return {all, path.empty() ? name : path + "." + name};
  }

  /// OpenAPI has one title: the English label, or else the first.
  json::object labelled(json::object schema) const {
    const auto found = all.find(path);
    if (found == all.end()) return schema;
    const auto& texts = found->second;
    schema["title"] = (texts.contains("en") ? texts.find("en") : texts.begin())->second;
    auto& by_language = schema["x-labels"].emplace_object();
    for (const auto& [language, text] : texts)
      by_language[language] = text;
    return schema;
  }
};

json::object schema_of(const std::vector<contracts::field>& fields, const label_scope& labels);

/// All but bool, lists and records are strings, as in rows.
json::object schema_of(const contracts::field& field, const label_scope& labels) {
  if (field.kind == field_kind::boolean) return {{"type", "boolean"}};
  if (field.kind == field_kind::record) return schema_of(field.members, labels);
  if (field.kind == field_kind::list)
    return {{"type", "array"},
            {"items", schema_of(field.members.front(), labels)},
            {"minItems", field.min},
            {"maxItems", field.max}};
  json::object out{{"type", "string"}};
  switch (field.kind) {
  case field_kind::text:
    out["minLength"] = field.min;
    out["maxLength"] = field.max;
    if (field.min <= max_example)
      out["example"] = std::string(
          static_cast<std::size_t>(std::clamp<std::int64_t>(3, field.min, field.max)), 'a');
    break;
  case field_kind::int64:
    out["pattern"] = "^-?[0-9]{1,19}$";
    out["example"] = std::to_string(std::clamp<std::int64_t>(42, field.min, field.max));
    break;
  case field_kind::decimal:
    out["pattern"] = field.scale == 0
                         ? std::string("^-?[0-9]{1,19}$")
                         : "^-?[0-9]{1,19}(\\.[0-9]{1," + std::to_string(field.scale) + "})?$";
    out["example"] =
        decimal{std::clamp<std::int64_t>(1250, field.min, field.max), field.scale}.to_text();
    break;
  case field_kind::long_decimal:
    out["pattern"] = "^-?[0-9]{1,38}(\\.[0-9]{1,38})?$";
    out["example"] = "0";
    break;
  case field_kind::float32:
  case field_kind::float64:
    out["example"] = "1.5";
    break;
  case field_kind::local_datetime:
    out["example"] = "2026-11-05T16:30:00.000000";
    break;
  case field_kind::uuid:
    out["format"] = "uuid";
    out["example"] = "019a5f3c-7e40-7b1d-8c55-2f6d9e0a4b17";
    break;
  case field_kind::json:
    out["maxLength"] = field.max;
    out["example"] = "0";
    break;
  case field_kind::bytes:
    out["pattern"] = "^([0-9a-f]{2})*$";
    out["maxLength"] = 2 * field.max;
    if (field.min <= max_example)
      out["example"] = std::string(
          static_cast<std::size_t>(2 * std::clamp<std::int64_t>(2, field.min, field.max)), 'f');
    break;
  case field_kind::one_of:
    out["enum"] = json::array(field.choices.begin(), field.choices.end());
    for (const auto& choice : field.choices)
      if (const auto label = labels.below(choice).labelled({}); !label.empty())
        out.emplace("x-value-labels", json::object()).first->value().as_object()[choice] =
            label.at("x-labels");
    break;
  case field_kind::date:
    out["format"] = "date";
    out["example"] = "2026-11-05";
    break;
  case field_kind::datetime:
    out["format"] = "date-time";
    out["example"] = "2026-11-05T08:30:00.000000Z";
    break;
  case field_kind::boolean:
  case field_kind::list:
  case field_kind::record:
    break;
  }
  // Not as "default": generated clients would send it with each update, too.
  out["description"] =
      field.type_text()
      + (field.default_value.is_null() ? ""
                                       : "; new rows get " + field.default_value.to_text());
  return out;
}

json::object schema_of(const std::vector<contracts::field>& fields, const label_scope& labels) {
  json::object properties;
  json::array required;
  for (const auto* each : in_declared_order(fields)) {
    const auto field_labels = labels.below(each->name);
    auto schema = field_labels.labelled(schema_of(*each, field_labels));
    if (each->optional) schema["nullable"] = true;
    properties[each->name] = std::move(schema);
    if (!each->optional) required.emplace_back(each->name);
  }
  json::object out{{"type", "object"}, {"properties", std::move(properties)}};
  if (!required.empty()) out["required"] = std::move(required); // must not be empty
  return out;
}

/// Hidden fields are optional, because generated clients reject rows without a required field.
json::object row_schema(const contracts::table& table) {
  auto fields = table.fields;
  for (const auto& each : table.hidden)
    fields[each.first].optional = true;
  const label_scope labels{table.labels};
  return labels.labelled(schema_of(fields, labels));
}

/// In responses, a marker replaces each value that the account cannot decrypt.
json::object with_unreadable_values(json::object row, const contracts::table& table) {
  for (const auto& each : table.encrypted) {
    auto& property = row["properties"].as_object()[table.fields[each.number].name];
    json::object either;
    either["oneOf"] = json::array{property, reference_to("unreadable")};
    property = std::move(either);
  }
  return row;
}

/// The schema `operation` with fixed contract and action, and typed arguments.
json::object operation_schema(const json::object& general, const std::string& contract,
                              std::string_view action, json::object arguments) {
  auto out = general;
  auto& properties = out["properties"].as_object();
  properties.erase("steps");
  out["required"] = json::array{"contract", "action", "arguments"};
  properties["contract"] = only(contract);
  properties["action"] = only(action);
  properties["arguments"] = std::move(arguments);
  return out;
}

/// Writes the parts of a description that belong to one contract.
class contract_describer {
public:
  contract_describer(json::object& whole, const contracts::contract& contract)
      : contract_(contract), paths_(whole["paths"].as_object()),
        schemas_(whole["components"].as_object()["schemas"].as_object()) {}

  void write() {
    for (const auto& table : contract_.tables) {
      const auto row = table.name + "_row";
      const auto stored = table.encrypted.empty() ? row : row + "_to_store";
      schemas_[row] = with_unreadable_values(row_schema(table), table);
      if (stored != row) schemas_[stored] = row_schema(table);
      if (!table.storers.empty()) add_store(table, stored);
      if (!table.deleters.empty()) add_delete_and_rekey(table, stored);
      add_row_paths(table, row);
    }
    for (const auto& action : contract_.actions) {
      const label_scope labels{action.labels};
      add_operation("call_" + action.name, action.name,
                    labels.labelled(schema_of(action.params, labels)));
    }
    add_transaction();
    add_set("store");
    add_set("delete");
    auto& content = paths_["/v1/operations"]
                        .as_object()["post"]
                        .as_object()["requestBody"]
                        .as_object()["content"]
                        .as_object()["application/json"]
                        .as_object();
    content["schema"] = json::object{{"oneOf", std::move(operations_)}};
  }

private:
  void add_operation(const std::string& schema, std::string_view action,
                     json::object arguments) {
    schemas_[schema] = operation_schema(schemas_["operation"].as_object(), contract_.name,
                                        action, std::move(arguments));
    operations_.push_back(reference_to(schema));
  }
  /// Its steps can be of any contract, so they are not typed.
  void add_transaction() {
    auto schema = schemas_["operation"].as_object();
    for (const auto* name : {"contract", "action", "arguments"})
      schema["properties"].as_object().erase(name);
    schema["properties"].as_object()["part_of"] = {
        {"type", "string"},
        {"description", "The id of a larger transaction; see change_event"}};
    schema["properties"].as_object()["order"] = {
        {"type", "array"},
        {"items", {{"type", "array"}, {"items", json::object{{"type", "integer"}}}}},
        {"description", "For each transaction of a database, the steps that have its rows, "
                        "from 1. Then steps can be sets"}};
    schema["required"] = json::array{"steps"};
    schemas_["transaction"] = std::move(schema);
    operations_.push_back(reference_to("transaction"));
  }

  /// The types of its values depend on "fields", so all are texts here.
  void add_set(const std::string& action) {
    const auto array_of = [](json::value items) {
      return json::object{{"type", "array"}, {"items", std::move(items)}};
    };
    const auto typed = [](const char* type, const char* about) {
      return json::object{{"type", type}, {"description", about}};
    };
    const auto* rows = action == "store" ? "rows" : "keys";
    json::object properties{
        {"table", typed("string", "Without its contract")},
        {rows, array_of(array_of(json::object{{"type", "string"}, {"nullable", true}}))},
        {"expect", array_of(reference_to("expect"))},
        {"atomic", typed("boolean", "If false, a refused row does not stop the others")},
        {"independent", typed("boolean", "Receivers need not apply the rows together")}};
    json::array required{"table", rows};
    if (action == "store") {
      properties["fields"] = array_of(typed("string", "In the order of each row's values"));
      required.emplace_back("fields");
    }
    add_operation("set_to_" + action, action,
                  {{"type", "object"}, {"properties", properties}, {"required", required}});
  }

  void add_store(const contracts::table& table, const std::string& row) {
    add_operation("store_" + table.name, "store",
                  {{"type", "object"},
                   {"properties",
                    {{"table", only(table.name)},
                     {"row", reference_to(row)},
                     {"add",
                      {{"type", "object"},
                       {"description", "By field, a number that is added to its value"},
                       {"additionalProperties", {{"type", "string"}}}}},
                     {"expect", reference_to("expect")}}},
                   {"required", {"table", "row"}}});
  }
  void add_delete_and_rekey(const contracts::table& table, const std::string& row) {
    const json::object key{{"type", "array"},
                           {"items", {{"type", "string"}}},
                           {"minItems", table.key.size()},
                           {"maxItems", table.key.size()}};
    add_operation(
        "delete_" + table.name, "delete",
        {{"type", "object"},
         {"properties",
          {{"table", only(table.name)}, {"key", key}, {"expect", reference_to("expect")}}},
         {"required", {"table", "key"}}});
    add_operation("rekey_" + table.name, "rekey",
                  {{"type", "object"},
                   {"properties",
                    {{"table", only(table.name)},
                     {"key", key},
                     {"row", reference_to(row)},
                     {"expect", reference_to("expect")}}},
                   {"required", {"table", "key", "row"}}});
  }
  /// A path with the table's name instead of {table}, whose responses have typed rows.
  void add_path(std::string pattern, const std::string& id, const contracts::table& table,
                const std::string& body) {
    auto item = paths_[pattern].as_object();
    auto& get = item["get"].as_object();
    get["operationId"] = id + "_" + table.name;
    json::array parameters;
    for (const auto& each : get["parameters"].as_array())
      if (each.at("name") != "table") parameters.push_back(each);
    get["parameters"] = std::move(parameters);
    auto& response = get.at("responses").at("200").at("content").at("application/json");
    response.at("schema") = reference_to(body);
    constexpr std::string_view placeholder = "{table}";
    pattern.replace(pattern.find(placeholder), placeholder.size(), table.full_name);
    paths_[pattern] = std::move(item);
  }
  /// Copies of row_entry and row_page with typed rows.
  void add_row_paths(const contracts::table& table, const std::string& row) {
    auto entry = schemas_.at("row_entry"), page = schemas_.at("row_page");
    entry.at_pointer("/properties/row") = reference_to(row);
    page.at_pointer("/properties/rows/items") = reference_to(row + "_entry");
    schemas_[row + "_entry"] = std::move(entry);
    schemas_[row + "_page"] = std::move(page);
    add_path("/v1/tables/{table}/rows", "listRows", table, row + "_page");
    add_path("/v1/tables/{table}/rows/{key}", "getRow", table, row + "_entry");
  }

  const contracts::contract& contract_;
  json::object& paths_;
  json::object& schemas_;
  json::array operations_;
};

json::object problem_response(std::string_view description) {
  return {{"description", description},
          {"content", {{problem_type, {{"schema", reference_to("problem")}}}}}};
}

bool has_parameter(const json::array& parameters, std::string_view name,
                   std::string_view location) {
  return std::ranges::any_of(parameters, [&](const json::value& each) {
    return equals_ignoring_case(each.at("name").as_string(), name)
           && each.at("in").as_string() == location;
  });
}

/// Adds a parameter of the route, unless the details describe it. "*" is no parameter: it says
/// that the handler checks the query keys itself.
void add_parameter(json::array& parameters, std::string_view name, std::string_view location) {
  if (name == "*" || has_parameter(parameters, name, location)) return;
  parameters.push_back({{"name", name},
                        {"in", location},
                        {"required", location == "path"},
                        {"schema", {{"type", "string"}}}});
}

/// The member, which is added if it is missing.
json::object& object_at(json::object& parent, std::string_view key) {
  return parent.emplace(key, json::object()).first->value().as_object();
}

/// Adds the schemas that follow from the types of the handler.
void add_bodies(json::object& details, const route_handler& handler, schema_set& schemas) {
  const auto add_json = [&](json::object& body, schema_maker make) {
    json::object content; // generators take the first media type
    object_at(content, "application/json")["schema"] = (schemas.*make)();
    auto& others = object_at(body, "content");
    content.insert(others.begin(), others.end());
    others = std::move(content);
  };
  if (handler.request_schema) {
    auto& request = object_at(details, "requestBody");
    request["required"] = true;
    add_json(request, handler.request_schema);
  }
  if (handler.response_schema) {
    auto& success =
        object_at(object_at(details, "responses"), std::to_string(handler.success_status));
    success.emplace("description", "Success");
    add_json(success, handler.response_schema);
  }
}

/// `details` can name a shared parameter or a problem by a text instead of an object.
json::object describe_operation(const route& described, json::object details,
                                const json::object& shared_parameters) {
  details["operationId"] = described.operation_id;
  details["summary"] = described.summary;
  details["x-audit"] = described.audit.exemption.empty()
                           ? std::string(described.audit.kind)
                           : "exempt: " + std::string(described.audit.exemption);
  auto& parameters = details.emplace("parameters", json::array()).first->value().as_array();
  for (auto& each : parameters)
    if (each.is_string()) each = shared_parameters.at(each.get_string());
  // Reads and submissions both have `timeout_ms`, with another meaning and default. So
  // openapi.json has that of reads under a name of its own.
  for (const auto name : freshness_keys)
    if (described.access.is_read && !has_parameter(parameters, name, "query"))
      parameters.push_back(
          shared_parameters.at(name == "timeout_ms" ? "read_timeout_ms" : name));
  const std::string_view path = described.path;
  for (auto start = path.find('{'); start != path.npos; start = path.find('{', start + 1))
    add_parameter(parameters, path.substr(start + 1, path.find('}', start) - start - 1),
                  "path");
  for (const auto name : described.query)
    add_parameter(parameters, name, "query");
  auto& responses = details.at("responses").as_object();
  const auto allowed = described.access.open_to;
  if (allowed != access_rule::audience::anyone)
    responses.emplace("401", "Missing or invalid token");
  if (const auto& access = described.access; access.is_for_admins() || access.is_for_auditors())
    responses.emplace(
        "403", std::string("The account is no ")
                   + (access.is_for_admins() ? "administrator" : "auditor") + " of this node"
                   + (access.is_for_node() ? "" : " or of a party that it hosts"));
  if (described.access.is_read)
    responses.emplace(
        "503", "The node is busy, or its data is not fresh enough: stale, behind or no_quorum");
  responses["default"] = "Another error";
  for (auto& each : responses)
    if (each.value().is_string()) each.value() = problem_response(each.value().get_string());
  if (allowed == access_rule::audience::anyone) details["security"] = json::array();
  return details;
}

} // namespace

void openapi_description::describe(const std::vector<route>& routes) {
  auto whole = json::parse(openapi_details()).as_object();
  const auto details = whole.at("x-operations").as_object(),
             parameters = whole.at("x-parameters").as_object();
  json::object paths;
  schema_set schemas;
  for (const auto& listed : routes) {
    const auto* found = details.if_contains(listed.operation_id);
    auto operation = found ? found->as_object() : json::object();
    add_bodies(operation, listed.handle, schemas);
    object_at(paths, listed.path)[to_lower(listed.method)] =
        describe_operation(listed, std::move(operation), parameters);
  }
  // openapi.json refers to these schemas, so the document needs them even if no handler returns
  // them. The call adds them to `schemas.components`; we do not need its result.
  schemas.of<std::variant<api::import_problem, api::problem, api::result_line,
                          api::behind_event, api::error_event>>();
  object_at(object_at(whole, "components"), "schemas")
      .insert(schemas.components.begin(), schemas.components.end());
  whole.erase("x-operations");
  whole.erase("x-parameters");
  whole["paths"] = std::move(paths);
  general_ = json::serialize(whole);
}

result<response> openapi_description::get(const call& handled) const {
  const auto name = handled.find("contract");
  if (!name) return response{.body = general_};
  const auto context = handled.context();
  TALLYMESH_TRY(const auto* entry, context.contract(*name));
  auto whole = json::parse(general_).as_object();
  auto& info = whole["info"].as_object();
  info["title"] = "Tallymesh: contract " + *name;
  info["version"] = std::to_string(entry->declared.version);
  contract_describer(whole, entry->declared).write();
  return response{.body = json::serialize(whole)};
}

} // namespace tallymesh::gateway::rest
