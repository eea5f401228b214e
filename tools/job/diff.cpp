// The job `diff`: what a proposed contract changes.
#include "tools/common/contract/contract_files.hpp"
#include "tools/common/contract/differences.hpp"
#include "tools/job/job.hpp"

namespace tallymesh::tally::job {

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
  return json::value(std::move(all));
}

} // namespace tallymesh::tally::job
