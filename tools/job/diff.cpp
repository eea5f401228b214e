// The job `diff`: what a proposed contract changes.
#include "tools/common/contract/contract_files.hpp"
#include "tools/common/contract/differences.hpp"
#include "tools/job/job.hpp"

namespace tallymesh::tally::job {

namespace {

json::object grantee_json(const contracts::grantee& grantee) {
  using kind = contracts::grantee::kind;
  // In the order of `grantee::kind`.
  static constexpr const char* kinds[] = {"anyone", "tier",     "party",   "account",
                                          "author", "contract", "party_in"};
  json::object out{
      {"kind", kinds[static_cast<std::size_t>(grantee.type)]},
      {"name", grantee.type == kind::tier ? std::string(to_string(grantee.at)) : grantee.name},
      {"role", grantee.role}};
  if (!grantee.parties) return out;
  auto& parties = out["parties"].emplace_object();
  for (const auto& [owned, party] : *grantee.parties)
    parties[owned] = party;
  return out;
}

json::object right_json(const char* right, const std::vector<contracts::grantee>& grantees,
                        const std::string& field = {}) {
  json::array entries;
  for (const auto& grantee : grantees)
    entries.push_back(grantee_json(grantee));
  return {{"right", right}, {"field", field}, {"grantees", std::move(entries)}};
}

json::object labels_json(const contracts::label_map& labels) {
  json::object out;
  for (const auto& [path, label] : labels) {
    auto& texts = out[path].emplace_object();
    for (const auto& [language, words] : label)
      texts[language] = words;
  }
  return out;
}

/// For each table and action, who may do what.
json::array rights_json(const contracts::contract& contract) {
  json::array all;
  for (const auto& table : contract.tables) {
    if (table.is_dropped) continue;
    json::array fields,
        rights{right_json("read", table.readers), right_json("store", table.storers),
               right_json("delete", table.deleters), right_json("erase", table.erasers),
               right_json("distribute", table.distributors)};
    for (const auto& [number, readers] : table.hidden)
      rights.push_back(right_json("hide", readers, table.fields[number].name));
    for (const auto& encrypted : table.encrypted)
      rights.push_back(
          right_json("decrypt", encrypted.readers, table.fields[encrypted.number].name));
    for (const auto& field : table.fields)
      fields.emplace_back(field.name);
    all.push_back(json::object{{"table", contract.name + "." + table.name},
                               {"labels", labels_json(table.labels)},
                               {"fields", std::move(fields)},
                               {"rights", std::move(rights)}});
  }
  for (const auto& action : contract.actions) {
    json::array rights;
    rights.push_back(right_json("call", action.may));
    all.push_back(json::object{{"action", action.name},
                               {"labels", labels_json(action.labels)},
                               {"rights", std::move(rights)}});
  }
  return all;
}

} // namespace

result<json::value> diff(const input& task) {
  contracts::contract before;
  if (const auto source = text_at(task.request, "before"); !source.empty()) {
    TALLYMESH_TRY(before, check_contract(source, "before.lua"));
  }
  TALLYMESH_TRY(const auto after, check_contract(text_at(task.request, "after"), "after.lua"));
  json::array all;
  for (const auto& each : declared_differences(before, after)) {
    json::object shown{{"subject", each.subject}, {"aspect", each.aspect}, {"name", each.name}};
    if (each.before) shown["before"] = *each.before;
    if (each.after) shown["after"] = *each.after;
    all.push_back(std::move(shown));
  }
  return json::value(json::object{{"differences", std::move(all)},
                                  {"before", rights_json(before)},
                                  {"after", rights_json(after)}});
}

} // namespace tallymesh::tally::job
