#include "tools/sync/commands/status.hpp"

#include "tools/sync/outbox/decisions.hpp"
#include "tools/sync/outbox/maintenance.hpp"
#include "tools/sync/outbox/snapshot_load.hpp"

namespace tallymesh::tally::sync {

static json::value json_or_null(const std::string& text) {
  auto parsed = parse_json(text);
  return parsed ? std::move(*parsed) : json::value();
}

static std::map<std::string, std::string> unverified_tables(const sync_state& state,
                                                            const plan* planned) {
  std::map<std::string, std::string> reasons;
  const std::string not_compared = ", and it is not compared yet";

  for (const auto* prefix : {&state_key::comparing, &state_key::suspected})
    for (const auto& [table, cause] : state.below(*prefix))
      reasons[table] = cause + not_compared;
  for (const auto& [table, rows] : state.below(state_key::differs))
    reasons[table] = grouped(number_in(rows)) + " of its rows differed in the last comparison";
  if (planned == nullptr) return reasons;
  for (const auto& table : bypassed_tables(state, *planned))
    reasons[table] = bypass_cause + not_compared;
  return reasons;
}

static result<void> read_outbox(local_database& local, bool with_finished, status& now) {
  const auto& outbox = local.sql().outbox;
  TALLYMESH_TRY(const auto counts,
                local.rows("select status, count(*), sum(is_split) from " + outbox
                           + (with_finished ? "" : " where " + is_unfinished())
                           + " group by status"));
  for (const auto& row : counts) {
    if (const auto state = enum_named<entry_status>(row[0]))
      now.outbox[*state] = number_in(row[1]);
    now.split += number_in(row[2]);
  }
  TALLYMESH_TRY(
      now.oldest_pending_ms,
      local.number("select " + local.sql().words.age_ms() + " from " + outbox + " where "
                   + oldest_with(now.count(entry_status::loading) > 0 ? entry_status::loading
                                                                      : entry_status::pending,
                                 1)));
  TALLYMESH_TRY(const auto stuck,
                local.rows("select number, status, reason, detail, target, request, chain_row, "
                           "attempts, operation_id from "
                           + outbox + " where " + is_failed()
                           + " and reason <> 'transaction' order by status, number limit 20"));
  for (const auto& row : stuck)
    now.stuck.push_back({number_in(row[0]),
                         enum_named<entry_status>(row[1]).value_or(entry_status::refused),
                         row[2], row[3], row[4], json_or_null(row[5]), json_or_null(row[6]),
                         entry_version(row[7], row[8])});
  return {};
}

static result<void> read_inbox(local_database& local, status& now) {
  const auto& inbox = local.sql().inbox;
  TALLYMESH_TRY(const auto counts, local.rows("select status, count(distinct row_key) from "
                                              + inbox + " group by status"));
  for (const auto& row : counts)
    if (const auto state = enum_named<inbox_status>(row[0]))
      now.inbox[*state] = number_in(row[1]);
  for (const auto state : {inbox_status::rejected, inbox_status::referenced}) {
    TALLYMESH_TRY(const auto rows,
                  local.rows("select row_key, problem from " + inbox + " where "
                             + status_in(state) + " order by number limit 20"));
    for (const auto& row : rows)
      now.stuck_rows.push_back({row_key::from_text(row[0]), state, row[1], row[0]});
  }
  return {};
}

result<status> read_status(local_database& local, const plan* planned, bool with_finished) {
  status now;
  TALLYMESH_TRY(const auto state, local.state());
  if (!state.is_set_up()) return now;
  if (state.contains(state_key::local_height))
    now.height = state.number(state_key::local_height);
  now.unverified = unverified_tables(state, planned);
  if (planned != nullptr) {
    now.schema_changes = planned->schema_changes;
    now.missing_columns = planned->missing_columns;
  }
  TALLYMESH_CHECK(read_outbox(local, with_finished, now));
  for (const auto& [table, reserved] : state.below(state_key::unread))
    now.outbox[entry_status::loading] += reserved_entries::from_text(reserved).rows;
  TALLYMESH_CHECK(read_inbox(local, now));
  TALLYMESH_TRY(now.copies,
                with_finished ? local.number("select count(*) from " + local.sql().undo) : 0);
  return now;
}

/// A report has a bounded size, so long values are left out.
static json::object short_values(const json::value& request) {
  constexpr std::size_t max_value_bytes = 100, max_row_bytes = 2000;
  json::object kept;
  const auto* arguments =
      list_of(request).empty() ? nullptr : member(list_of(request).back(), "arguments");
  const auto* row = arguments ? member(*arguments, "row") : nullptr;
  if (row == nullptr || !row->is_object()) return kept;
  for (const auto& [name, content] : row->get_object())
    if (!content.is_null() && json::serialize(content).size() <= max_value_bytes
        && json::serialize(kept).size() < max_row_bytes)
      kept[name] = shown(content);
  return kept;
}

api::sync_report report_of(const status& now, process_state state, std::string_view problem,
                           std::uint64_t head) {
  api::sync_report report{
      {.lag_blocks = head - std::min(head, now.height.value_or(head)),
       .pending =
           now.pending() + now.count(entry_status::paused) + now.count(entry_status::waiting),
       .oldest_pending_ms = now.oldest_pending_ms,
       .refused = now.count(entry_status::refused),
       .conflicts = now.count(entry_status::conflict),
       .rejected = now.count(inbox_status::rejected),
       .unverified = std::max(now.unverified.size(), now.schema_changes.size())},
      name_of(state),
      valid_utf8(problem.substr(0, 1000))};
  for (const auto& stuck : now.stuck)
    report.entries.push_back({.number = static_cast<std::int64_t>(stuck.number),
                              .status = std::string(name_of(stuck.state)),
                              .reason = stuck.reason,
                              .table = stuck.target,
                              .version = stuck.version,
                              .row = {.json = short_values(stuck.request)}});
  return report;
}

} // namespace tallymesh::tally::sync
