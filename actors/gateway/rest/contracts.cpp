// The contracts in force and their sources, which every account may read.
#include "actors/gateway/rest/forms.hpp"

namespace tallymesh::gateway::rest {

static void write_contract(json_out& out, const contracts::contract_set& rules,
                           const contracts::contract_entry& entry) {
  const auto& declared = entry.declared;
  out.field("contract", declared.name).field("version", declared.version);
  out.field("digest", declared.source.hex());
  out.field("state", rules.is_frozen(declared.name) ? "frozen" : "active");
  out.field("builtin", entry.native != nullptr).field("signed", declared.author_signs);
  out.key("tables").begin_array();
  for (const auto& each : declared.tables)
    out.text(each.full_name);
  out.end_array().key("actions").begin_array();
  for (const auto& each : declared.actions) {
    out.begin_object().field("action", each.name).field("doc", each.doc);
    out.key("params").begin_object();
    for (const auto* param : in_declared_order(each.params))
      out.field(param->name, param->type_text());
    out.end_object();
    write_labels(out, each.labels).end_object();
  }
  out.end_array().field("tests", declared.tests.size());
}

result<response> get_contracts(const call& handled) {
  const auto rules = handled.api.node.rules();
  json_response out;
  out.begin_array();
  for (const auto& [name, entry] : rules->contracts()) {
    write_contract(out.begin_object(), *rules, entry);
    out.end_object();
  }
  out.end_array();
  return out.finish();
}

result<response> get_contract(const call& handled) {
  const auto context = handled.context();
  TALLYMESH_TRY(const auto* entry, context.contract(handled.path[0]));
  json_response out;
  write_contract(out.begin_object(), *context.rules, *entry);
  out.field("source", entry->source).end_object();
  return out.finish();
}

} // namespace tallymesh::gateway::rest
