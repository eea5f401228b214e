// Whether the copies of all parties are in sync, and what this node learns about its own from
// the reports of `tally sync`.
#include "contracts/builtin/copies.hpp"
#include "actors/gateway/rest/forms.hpp"
#include "actors/runtime/tables/copy_overview.hpp"
#include "actors/runtime/tables/erasure_reader.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "messages/base/clock.hpp"

namespace tallymesh::gateway::rest {

namespace {

namespace copy_reports = contracts::copy_reports;

/// Returns one report for each table of the chain, although several local tables can share it.
/// It has the worst cause among them, the sum of their counts with this cause, and the oldest
/// comparison.
std::vector<copy_reports::table_report>
merged_tables(const contracts::contract_set& rules, const api::sync_report::copy_progress& copy,
              std::int64_t now_ms) {
  using copy_reports::bounded;
  std::map<std::string, copy_reports::table_report> by_name;
  for (const auto& reported : copy.tables) {
    if (rules.find_table(reported.table) == nullptr) continue;
    const auto compared_ms = bounded(reported.compared_ms.value_or(0));
    auto& table =
        by_name
            .try_emplace(reported.table, copy_reports::table_report{.table = reported.table,
                                                                    .compared_ms = compared_ms})
            .first->second;
    table.sends |= reported.sends;
    table.receives |= reported.receives;
    table.compared_ms = std::min(table.compared_ms, compared_ms);
    const auto why = copy_reports::cause_named(reported.cause).value();
    const auto count = bounded(reported.count.value_or(0));
    if (why == table.why) table.count = bounded(table.count + count);
    // 0 means that no time is known, so a known one is at least 1.
    const auto since_ms =
        reported.lag_ms ? std::max<std::int64_t>(now_ms - bounded(*reported.lag_ms), 1) : 0;
    table.worsen(why, since_ms, count);
  }
  std::vector<copy_reports::table_report> tables;
  for (auto& [name, table] : by_name)
    tables.push_back(std::move(table));
  if (tables.size() > copy_reports::max_tables) { // those that are left out are no worse
    std::ranges::stable_sort(tables, copy_reports::is_worse, &copy_reports::table_report::why);
    tables.resize(copy_reports::max_tables);
    std::ranges::sort(tables, {}, &copy_reports::table_report::table);
  }
  return tables;
}

node::observed_sync::phase phase_of(const api::sync_report& report) {
  using enum node::observed_sync::phase;
  if (report.state == "failing") return failing;
  // A process that ends when it has caught up counts as stopped even while it runs. Otherwise
  // each run from cron would add blocks for its start and its end.
  if (report.state == "stopped" || (report.copy && report.copy->is_once)) return stopped;
  return report.state == "loading" ? loading : working;
}

} // namespace

result<void> observe_copy(const call& handled, const api::sync_report& report) {
  const auto& node = handled.api.node;
  const auto& caller = handled.caller;
  const auto& file_name = handled.path[0];
  const copy_reports::copy_id id{
      .party = caller.party,
      .name = report.copy ? report.copy->name
                          : node.observed_syncs->copy_of(caller.party, caller.name, file_name)};
  if (!caller.is_at_home() || !is_name(id.name, /*underscores=*/true)) return {};
  const auto rules = node.rules();
  TALLYMESH_TRY(const auto registered,
                node::erasure_reader(node.ledger, rules)
                    .row(contracts::erasure::copies_table, {id.party, id.name}));
  if (!registered || contracts::text_in(*registered, "account") != caller.name) return {};
  node::observed_sync sync{.account = caller.name,
                           .file_name = file_name,
                           .process = phase_of(report),
                           .reported_wall_ms = wall_clock_ms()};
  if (report.copy) {
    sync.tables = merged_tables(*rules, *report.copy, sync.reported_wall_ms);
    sync.applied_height = report.copy->height;
    sync.max_lag_ms = copy_reports::bounded(report.copy->max_lag_ms);
  }
  node.observed_syncs->set(id, std::move(sync));
  return {};
}

result<api::copy_list> copies_seen_by(const query_context& context) {
  const auto& node = context.node;
  const auto height = node.height();
  const auto reads_all = [&](const contracts::table& table) {
    return context.rights.may_read_all(table);
  };
  TALLYMESH_TRY(auto list,
                node::list_copies({node.ledger, context.rules, *node.links,
                                   node.stale_for().has_value(), context.reader, reads_all}));
  list.node = node.name;
  list.height = height;
  list.now_ms = wall_clock_ms();
  return list;
}

result<api::copy_list> get_copies(const call& handled) {
  return copies_seen_by(handled.context());
}

} // namespace tallymesh::gateway::rest
