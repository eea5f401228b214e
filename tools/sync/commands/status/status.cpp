#include "tools/sync/commands/status/status.hpp"

#include "messages/base/clock.hpp"
#include "tools/sync/commands/process/supervision.hpp"
#include "tools/sync/commands/status/held_decisions.hpp"
#include "tools/sync/feed.hpp"
#include "tools/sync/outbox/maintenance.hpp"
#include "tools/sync/planning/created_tables.hpp"
#include "tools/sync/sources/sources.hpp"
#include "tools/sync/verification/repair.hpp"

namespace tallymesh::tally::sync {

std::vector<named_wait> status::waits() const {
  using enum named_wait::ends_by;
  std::uint64_t inbox_rows = 0;
  for (const auto& [state, rows] : inbox)
    inbox_rows += rows;
  std::vector<named_wait> all{
      {"refused", "changes that were refused", count(entry_status::refused)},
      {"conflict", "changes in conflict", count(entry_status::conflict)},
      {"paused", "paused deletes of this database", count(entry_status::paused)},
      {"expired", "transactions that have missed their deadline", expired.size()},
      {"overlapping", "open transactions that are applied in part, because others overlap them",
       applied_in_part},

      {"rejected", "rows that the database rejects", count(inbox_status::rejected)},
      {"paused_from_chain", "paused deletes of the chain", count(inbox_status::paused)},
      {"referenced", "deleted rows that others refer to", count(inbox_status::referenced)},

      {"erased", "erased rows whose values the database may still have", stuck_erasures},
      {"lost_rows", "recoveries whose lost rows the mirrors keep", keeps_lost_rows},
      {"unverified", "tables that may differ from the chain", unverified.size()},
      {"schema_changes", "tables whose schema has changed", schema_changes.size()},
      {"other_host", "problems that `status` shows on the host that runs",
       waiting_at_other_host},
  };
  std::erase_if(all, [](const named_wait& wait) { return wait.count == 0; });
  // Changes that wait behind a refused or paused one are covered by that cause. Without such a
  // cause, they must go on by themselves, so their age counts.
  if (count(entry_status::waiting) > 0 && !holds_local_changes())
    all.push_back({"behind", "changes that wait behind others", count(entry_status::waiting),
                   itself, oldest_waiting_ms});
  if (open_erasures > 0)
    all.push_back({"erasing", "erasures that are being carried out", open_erasures, itself,
                   oldest_erasure_ms});
  // Whatever a row of the inbox waits for, the limit of the lag applies to it.
  if (inbox_rows > 0)
    all.push_back(
        {"inbox", "rows that wait in the inbox", inbox_rows, itself, oldest_inbox_ms});
  return all;
}

static json::value json_or_null(const std::string& text) {
  auto parsed = parse_json(text);
  return parsed ? std::move(*parsed) : json::value();
}

static std::map<std::string, std::string> unverified_tables(const sync_state& state,
                                                            const plan* planned) {
  std::map<std::string, std::string> reasons;
  const std::string not_compared = ", and it is not compared yet";
  const std::string bypass_cause = "its triggers, columns or storage have changed";
  for (const auto& [name, table] : state.tables) {
    const auto& verified = table.verified;
    const auto& cause = verified.suspicion.empty() ? verified.comparing : verified.suspicion;
    if (verified.differences > 0)
      reasons[name] =
          grouped(verified.differences) + " of its rows differed in the last comparison";
    else if (!cause.empty())
      reasons[name] = (cause == bypass_suspicion ? bypass_cause : cause) + not_compared;
    if (table.sending == sending_phase::repairing)
      reasons[name] = "the log may lack changes of it, and it is not repaired yet";
  }
  if (planned == nullptr) return reasons;
  for (const auto& table : bypassed_tables(state, *planned))
    reasons[table] = bypass_cause + not_compared;
  return reasons;
}

static result<void> read_outbox(local_database& local, bool with_finished, status& now) {
  TALLYMESH_TRY(const auto counts, with_finished ? local.select("count_entries")
                                                 : local.select("count_unfinished_entries"));
  for (const auto& row : counts) {
    if (const auto state = enum_named<entry_status>(row["status"]))
      now.outbox[*state] += row.number("entries");
    // A transaction pauses as a whole. Only its deletes count as paused, and its other entries
    // as waiting.
    if (row["status"] == name_of(entry_status::paused)) {
      now.outbox[entry_status::paused] = row.number("deletes");
      now.outbox[entry_status::waiting] += row.number("entries") - row.number("deletes");
    }
    now.split += row.number("split");
  }
  const auto next =
      now.count(entry_status::loading) > 0 ? entry_status::loading : entry_status::pending;
  TALLYMESH_TRY(
      now.oldest_pending_ms,
      local.number("age_of_oldest_entry", {{"status", constant(next)}, {"count", "1"}}));
  if (now.count(entry_status::waiting) > 0) {
    TALLYMESH_TRY(now.oldest_waiting_ms,
                  local.number("age_of_oldest_entry",
                               {{"status", constant(entry_status::waiting)}, {"count", "1"}}));
  }
  TALLYMESH_TRY(const auto stuck, local.select("first_failed_entries"));
  for (const auto& row : stuck)
    now.stuck.push_back(
        {.number = row.number("number"),
         .state = enum_named<entry_status>(row["status"]).value_or(entry_status::refused),
         .reason = row["reason"],
         .detail = row["detail"],
         .target = row["target"],
         .request = json_or_null(row["request"]),
         .on_chain = json_or_null(row["chain_row"]),
         .version = entry_version(row["attempts"], row["operation_id"]),
         .key = row_key::from_text(row["old_key"].empty() ? row["row_key"] : row["old_key"]),
         .created_ms = row.number("created_ms")});
  if (now.count(entry_status::paused) > 0) {
    TALLYMESH_TRY(now.local_deletes, read_waiting_deletes(local, /*are_local=*/true));
  }
  return {};
}

static result<void> read_inbox(local_database& local, status& now) {
  TALLYMESH_TRY(const auto counts, local.select("count_inbox_rows"));
  for (const auto& row : counts)
    if (const auto state = enum_named<inbox_status>(row["status"]))
      now.inbox[*state] = row.number("row_count");
  TALLYMESH_TRY(now.oldest_inbox_ms,
                counts.empty() ? 0 : local.number("age_of_oldest_inbox_row"));
  TALLYMESH_TRY(now.applied_in_part,
                counts.empty() ? 0 : local.number("count_applied_in_part"));
  if (now.count(inbox_status::paused) + now.count(inbox_status::referenced) > 0) {
    TALLYMESH_TRY(now.chain_deletes, read_waiting_deletes(local, /*are_local=*/false));
  }
  if (now.count(inbox_status::referenced) > 0) {
    TALLYMESH_TRY(const auto kinds, local.select("count_referenced_rows"));
    now.referenced = {kinds.at(0).number("erased"), kinds.at(0).number("emptied"),
                      kinds.at(0).number("beyond_retry")};
  }
  for (const auto state : {inbox_status::rejected, inbox_status::referenced}) {
    TALLYMESH_TRY(const auto rows,
                  local.select("first_inbox_problems", {{"status", constant(state)}}));
    for (const auto& row : rows)
      now.stuck_rows.push_back({row_key::from_text(row["row_key"]), state, row["problem"],
                                inbox_state_in(row) == repairing::inbox_state::rejected,
                                row["row_key"]});
  }
  return {};
}

static result<void> read_erasures(local_database& local, status& now) {
  TALLYMESH_TRY(const auto counts, local.select("count_open_erasures"));
  for (const auto& row : counts) {
    if (row.is_true("needs_person")) {
      now.stuck_erasures = row.number("row_count");
    } else {
      now.open_erasures = row.number("row_count");
      now.oldest_erasure_ms = row.number("age_ms");
    }
  }
  if (now.stuck_erasures == 0) return {};
  TALLYMESH_TRY(const auto rows, local.select("first_erasure_problems"));
  for (const auto& row : rows)
    now.erased_rows.push_back({.key = row_key::from_text(row["local_key"]),
                               .problem = row["problem"],
                               .name = row["local_key"]});
  return {};
}

/// Adds the statements that widen columns, but only for tables with a changed schema or a
/// rejected row. Elsewhere, a narrow column may never get a value that it rejects.
static void add_remedies(const dialect& sql, const plan& planned, status& now) {
  remedies needed;
  for (const auto& binding : planned.tables) {
    const auto is_rejected_here = [&](const status::stuck_row& row) {
      return row.state == inbox_status::rejected && row.key.table == binding.settings.chain;
    };
    if (now.schema_changes.contains(binding.settings.local)
        || std::ranges::any_of(now.stuck_rows, is_rejected_here))
      needed.add(sql, binding);
  }
  append(now.notes, needed.obstacles);
  now.remedies = needed.script(sql, /*with_additions=*/false);
}

result<status> read_status(local_database& local, const plan* planned, bool with_finished) {
  status now;
  TALLYMESH_TRY(const auto state, local.state());
  if (!state.is_set_up()) return now;
  now.height = state.local_height;
  now.keeps_lost_rows = state.keeps_lost_rows;
  now.unverified = unverified_tables(state, planned);
  if (planned != nullptr) {
    now.schema_changes = planned->schema_changes;
    if (!planned->without_transactions.empty()) now.notes = {planned->without_transactions};
    if (!planned->untested_server.empty()) now.notes.push_back(planned->untested_server);
  }
  TALLYMESH_CHECK(read_outbox(local.ours(), with_finished, now));
  TALLYMESH_CHECK(read_held_status(local.ours(), now));
  TALLYMESH_CHECK(read_inbox(local.ours(), now));
  TALLYMESH_CHECK(read_erasures(local.ours(), now));
  TALLYMESH_TRY(now.copies, with_finished ? local.ours().number("count_copies") : 0);
  if (local.has_topics()) now.notes = local.topics().notes();
  if (planned == nullptr) return now;
  for (const auto& binding : planned->tables)
    if (local.has_topics())
      now.compared_ms = std::min(now.compared_ms.value_or(UINT64_MAX),
                                 state.table(binding.settings.local).verified.compared_ms);
  add_remedies(local.sql(), *planned, now);
  TALLYMESH_TRY(now.retained_log_bytes, retained_log_bytes(*planned, local));
  return now;
}

/// Files and topics have no lock that would show whether the process runs. So if its report is
/// not fresh, this waits for the next one.
health_evidence observe_process(const settings& file, client::connection& node) {
  using namespace std::chrono_literals;
  constexpr auto fresh_for = 5s, max_silence = heartbeat::max_interval + 5s;
  health_evidence evidence{.max_lag_ms = file.max_lag_seconds * 1000};
  auto& process = evidence.process;
  // A node that is cut off from the mesh would still tell its own height.
  const auto head = head_height(node, /*is_latest=*/true);
  const auto is_conclusive = [&] {
    const auto reports = head ? node.syncs() : head.error();
    if (!reports) {
      process = {process_state::unknown, reports.error().context};
      return true;
    }
    process = {process_state::unknown, "the node has no report of it", *head};
    std::chrono::milliseconds age{};
    for (const auto& report : *reports)
      if (report.name == file.name && report.problem) {
        process.state =
            enum_named<process_state>(report.state).value_or(process_state::unknown);
        process.problem = *report.problem;
        age = std::chrono::milliseconds(report.age_ms);
      }
    if (!process.claims_to_run() || age <= fresh_for || !(file.kafka || file.files))
      return true;
    process.state = process_state::silent;
    return age > max_silence;
  };
  poll_until(max_silence, 250ms, is_conclusive);
  return evidence;
}

/// Being some blocks behind is no lag, because most can be about other tables. So this reads
/// the feed from `height` on, up to the first event of one of `tables`.
std::optional<std::uint64_t> receiving_lag_ms(chain_view& chain, const process_view& process,
                                              const std::set<std::string>& tables,
                                              std::uint64_t height) {
  constexpr auto patience = std::chrono::seconds(10);
  if (tables.empty()) return 0;
  if (!process.head || !chain.refresh()) return std::nullopt;
  const auto deadline = std::chrono::steady_clock::now() + patience;
  change_feed feed(chain);
  for (feed_cursor cursor{id_after(chain.self, height), height};
       cursor.height < *process.head;) {
    const auto run = feed.read(tables, cursor.id, {});
    if (!run) return std::nullopt;
    for (const auto& event : run->events)
      if (tables.contains(event.table))
        // The clocks of this host and the mesh can differ. But a change is missing, so the
        // result must not be 0.
        return std::max<std::int64_t>(wall_clock_ms() - event.time_ms, 1);
    if (std::chrono::steady_clock::now() > deadline) return std::nullopt;
    cursor = run->end;
  }
  return 0;
}

api::sync_report report_of(const status& now, process_state state, std::string_view problem,
                           std::uint64_t head) {
  constexpr std::size_t max_problem_bytes = 1000;
  // The report has no counters for some things that need a person. So emptied rows count as
  // rejected, and changed schemas and lost rows as unverified tables.
  return {{.lag_blocks = head - std::min(head, now.height.value_or(head)),
           .pending = now.pending() + now.count(entry_status::paused)
                      + now.count(entry_status::waiting),
           .oldest_pending_ms = now.oldest_pending_ms,
           .refused = now.count(entry_status::refused),
           .conflicts = now.count(entry_status::conflict),
           .rejected = now.count(inbox_status::rejected) + now.referenced.emptied,
           .unverified = std::max<std::size_t>(
               {now.unverified.size(), now.schema_changes.size(), now.keeps_lost_rows}),
           .retained_log_bytes = now.retained_log_bytes},
          name_of(state),
          valid_utf8(problem.substr(0, max_problem_bytes))};
}

} // namespace tallymesh::tally::sync
