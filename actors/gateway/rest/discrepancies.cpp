// Discrepancies, and the results that `tally reconcile` records.
#include "actors/gateway/rest/forms.hpp"
#include "messages/base/clock.hpp"

namespace tallymesh::gateway::rest {

result<api::discrepancy_page> get_discrepancies(const call& handled) {
  TALLYMESH_TRY(const auto request, page_in(handled, "after", max_page_rows));
  TALLYMESH_TRY(const bool ended, handled.flag("ended"));
  TALLYMESH_TRY(auto page, list_discrepancies(handled.context(), ended, request));
  api::discrepancy_page out{.next = if_set(page.next),
                            .comparisons = std::move(page.comparisons)};
  for (auto& discrepancy : page.discrepancies)
    out.discrepancies.push_back({std::move(discrepancy)});
  return out;
}

result<api::discrepancy_details> get_one_discrepancy(const call& handled) {
  TALLYMESH_TRY(const auto skipped, handled.number("after", 0, 0, INT64_MAX));
  TALLYMESH_TRY(auto details, get_discrepancy(handled.context(), handled.path[0], skipped));
  api::discrepancy_details out{.discrepancy = {std::move(details.discrepancy)},
                               .next = details.next,
                               .form = std::move(details.form)};
  for (const auto& row : details.rows)
    out.rows.push_back({.key = row.key,
                        .compared = {row.compared},
                        .current = {row.current},
                        .hidden = row.hidden,
                        .attached = {row.attached}});
  return out;
}

result<api::nothing> post_comparison(const call& handled, api::comparison_report report) {
  using std::chrono::milliseconds;
  const auto& node = handled.api.node;
  const auto& caller = handled.caller;
  if (const auto rules = node.rules(); !caller.is_at_home())
    return make_error(errc::forbidden,
                      "record it at the account's own node, "
                          + party_name(rules->mesh(), rules->mesh().host_of(caller.home)));
  if (!is_name(handled.path[0], /*underscores=*/true))
    return make_error(errc::malformed, "the name must have up to 64 of a-z, 0-9, - and _");
  const auto is_long = [](const std::string& text) {
    return text.size() > api::comparison_report::max_text_bytes;
  };
  if (report.causes.size() > api::comparison_report::max_causes || is_long(report.table)
      || is_long(report.failure)
      || std::ranges::any_of(report.causes, is_long,
                             &api::comparison_report::difference_cause::cause))
    return make_error(errc::too_large,
                      "a report has at most 20 causes, and 400 bytes in a text");
  // The account must be able to read the table. But we accept a table that does not exist,
  // because a comparison that fails for this reason is worth recording.
  if (const auto context = handled.context(); context.rules->find_table(report.table)) {
    TALLYMESH_CHECK(context.readable_table(report.table));
  } else {
    // Nobody may see a comparison of a missing table, so this failure would make the earlier
    // result vanish from /v1/copies. It therefore keeps the earlier table.
    for (const auto& earlier : node.comparisons->all())
      if (report.result == "failed" && earlier.account == caller.full_name()
          && earlier.name == handled.path[0])
        report.table = earlier.table;
  }
  report.duration_ms = std::clamp<std::int64_t>(report.duration_ms, 0,
                                                milliseconds(std::chrono::days(7)).count());
  const auto started_ms = wall_clock_ms() - report.duration_ms;
  TALLYMESH_CHECK(node.comparisons->record(
      {std::move(report), handled.path[0], caller.full_name(), started_ms},
      caller.is_hosted()));
  return api::nothing();
}

result<api::nothing> delete_comparison(const call& handled) {
  const auto& caller = handled.caller;
  const auto owner = caller.manages(caller.party) ? "@" + caller.party : caller.full_name();
  TALLYMESH_CHECK(handled.api.node.comparisons->remove(handled.path[0], owner));
  return api::nothing();
}

} // namespace tallymesh::gateway::rest
