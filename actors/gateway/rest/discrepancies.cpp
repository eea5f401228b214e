// Discrepancies, and the last results of scheduled comparisons.
#include "actors/gateway/rest/forms.hpp"

namespace tallymesh::gateway::rest {

result<api::discrepancy_page> get_discrepancies(const call& handled) {
  TALLYMESH_TRY(const auto request, page_in(handled, "after", max_page_rows));
  TALLYMESH_TRY(const bool ended, handled.flag("ended"));
  TALLYMESH_TRY(auto page, list_discrepancies(handled.context(), ended, request));
  api::discrepancy_page out{.next = if_set(page.next)};
  for (const auto& last : page.comparisons) {
    out.comparisons.push_back({{.table = last.table,
                                .result = to_string(last.result),
                                .duration_ms = last.duration_ms,
                                .height = last.height,
                                .differences = last.differences,
                                .failure = last.failure},
                               last.name,
                               "",
                               last.started_ms});
    for (const auto& cause : last.causes)
      out.comparisons.back().causes.push_back({cause.description, cause.rows});
  }
  for (auto& discrepancy : page.discrepancies)
    out.discrepancies.push_back({std::move(discrepancy)});
  return out;
}

result<api::discrepancy_details> get_one_discrepancy(const call& handled) {
  TALLYMESH_TRY(const auto skipped, handled.number("after", 0, 0, INT64_MAX));
  TALLYMESH_TRY(auto details, get_discrepancy(handled.context(), handled.path[0], skipped));
  api::discrepancy_details out{.discrepancy = {std::move(details.discrepancy)},
                               .next = details.next};
  for (const auto& row : details.rows)
    out.rows.push_back({.key = row.key,
                        .compared = {row.compared},
                        .current = {row.current},
                        .hidden = row.hidden,
                        .attached = {row.attached}});
  return out;
}

} // namespace tallymesh::gateway::rest
