// The contracts in force and their sources, which every account may read.
#include "actors/gateway/rest/forms.hpp"

namespace tallymesh::gateway::rest {

static api::contract_summary summary_of(const contracts::contract_set& rules,
                                        const contracts::contract_entry& entry) {
  const auto& declared = entry.declared;
  api::contract_summary summary{.contract = declared.name,
                                .version = declared.version,
                                .digest = declared.source.hex(),
                                .state = rules.is_frozen(declared.name) ? "frozen" : "active",
                                .builtin = entry.native != nullptr,
                                .signed_ = declared.author_signs,
                                .tests = declared.tests.size()};
  for (const auto& table : declared.tables)
    summary.tables.push_back(table.full_name);
  for (const auto& action : declared.actions)
    summary.actions.push_back({.action = action.name,
                               .doc = action.doc,
                               .params = types_of(action.params),
                               .label = label_of(action.labels),
                               .labels = part_labels_of(action.labels)});
  return summary;
}

result<api::contract_list> get_contracts(const call& handled) {
  const auto rules = handled.api.node.rules();
  api::contract_list summaries;
  for (const auto& [name, entry] : rules->contracts())
    summaries.push_back(summary_of(*rules, entry));
  return summaries;
}

result<api::contract_with_source> get_contract(const call& handled) {
  const auto context = handled.context();
  TALLYMESH_TRY(const auto* entry, context.contract(handled.path[0]));
  return api::contract_with_source{summary_of(*context.rules, *entry),
                                   std::string(entry->source)};
}

} // namespace tallymesh::gateway::rest
