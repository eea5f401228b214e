#include "tools/sync/outbox/maintenance.hpp"

#include "tools/sync/feed.hpp"
#include "tools/sync/outbox/entries.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

constexpr std::uint64_t day_ms = 86'400'000;
const std::string empty_mark = " empty";

/// The blocks that can have an operation which the outbox has lost by a restore.
struct blocks_after_backup {
  std::uint64_t above_height = 0;
  std::uint64_t since_ms = 0; ///< by the clock of the database, or of this host
};

/// A time before all these blocks, by the clock of the chain.
result<std::int64_t> time_before(chain_view& chain, const blocks_after_backup& blocks) {
  const auto time_ms =
      std::max<std::int64_t>(static_cast<std::int64_t>(blocks.since_ms) - max_clock_skew_ms, 0);
  if (blocks.above_height == 0) return time_ms;
  const auto block = chain.node.block(blocks.above_height);
  if (block) return std::max(time_ms, block->time_ms);
  if (needs_archive(block.error()) || is_absent_or_forbidden(block.error())) return time_ms;
  return block.error();
}

/// Among the changes of the table that this account has made in these blocks, finds the newest
/// that satisfies `matches`, and returns its operation. Empty if there is none among the first
/// thousands.
///
/// The node reads ahead, so a page can fail for an old block that we do not need. We then ask
/// again, with a time at which it stops. If the page still needs the archive, we must wait for
/// that: to go on could send a change of the restored database a second time. Blocks that the
/// mesh has given up never come back, so there we search as far as we can.
result<std::string>
newest_own_change(chain_view& chain, const std::string& table,
                  const blocks_after_backup& blocks,
                  const std::function<result<bool>(const api::row_change&)>& matches) {
  std::optional<std::string> before;
  std::optional<std::int64_t> since_ms;
  std::string last_operation;
  // The first request asks for one change, and up to three full pages follow.
  constexpr std::int64_t page_size = 1000;
  std::int64_t max_limit = page_size, left = 1 + 3 * page_size;
  for (std::int64_t limit = 1; left > 0; limit = max_limit) {
    const auto page = chain.node.changes(table, {{"author", chain.self.account},
                                                 {"limit", limit},
                                                 {"before", before},
                                                 {"since_ms", since_ms}});
    if (!page && needs_archive(page.error())) {
      if (!since_ms) {
        TALLYMESH_TRY(since_ms, time_before(chain, blocks));
      } else if (page.error().reason != "given_up") {
        return make_error(errc::unavailable,
                          "only old blocks can show whether this database was restored: "
                              + page.error().context);
      } else if (max_limit > 1) {
        // A full page can reach into the lost blocks, so we go on with single changes.
        max_limit = 1;
      } else {
        break;
      }
      continue;
    }
    if (!page && is_absent_or_forbidden(page.error())) break;
    if (!page) return page.error();
    left -= limit;
    for (const auto& change : page->changes) {
      if (change.height <= blocks.above_height) return std::string();
      if (change.operation == last_operation) continue;
      last_operation = change.operation;
      TALLYMESH_TRY(const bool is_found, matches(change));
      if (is_found) return last_operation;
    }
    before = page->next;
    if (!before) break;
  }
  return std::string();
}

result<std::set<std::string>> operations_in_flight(local_database& local) {
  TALLYMESH_TRY(const auto rows, local.select("operations_in_flight"));
  std::set<std::string> ids;
  for (const auto& row : rows)
    ids.emplace(row["operation_id"]);
  return ids;
}

std::string fingerprint_text(const table_binding& binding) {
  return binding.fingerprint() + (binding.table.is_empty ? empty_mark : "");
}

/// Sets the outbox and all cursors back to the last block that a recovery has kept. If the
/// database has applied later blocks, it can have the last copy of their rows, which
/// `keeps_lost_rows` records (R4.5).
result<void> rewind(local_database& local, const client::session& session,
                    const api::recovery& recovered) {
  const auto height = recovered.kept_height;
  TALLYMESH_CHECK(local.execute("rewind_to_height", {{"height", height}}));
  TALLYMESH_TRY(const auto state, local.state());
  if (!recovered.lossless)
    TALLYMESH_CHECK(local.execute("delete_lost_erasures", {{"height", height}}));
  state_values values{{state_key::recoveries, std::to_string(session.recoveries.size())}};
  if (!recovered.lossless) values[state_key::was_registered] = ""; // that can be lost too
  // No block is lost, and no cursor is beyond the last one, so there is nothing to set back.
  if (recovered.lossless && state.height <= height && state.erased_through <= height)
    return local.set_state(values);
  for (const auto& [key, present] : {std::pair(state_key::erased_through, state.erased_through),
                                     {state_key::height, state.height},
                                     {state_key::local_height, state.local_height.value_or(0)}})
    if (present > height) values[key] = std::to_string(height);
  // The id of an event begins with the height of its block.
  if (number_in(state.position) > height)
    values[state_key::position] = id_after(session, height);
  if (state.height > height && !state.keeps_lost_rows)
    values[state_key::keeps_lost_rows] = "suspected";
  // Empty texts remove these rows. So the tables are loaded again, and the mirrors claim no
  // height until then.
  values[state_key::loaded_for] = values[state_key::claimed_height] = "";
  // R2.7: if the parts of a transaction were lost, no end will come for them.
  TALLYMESH_CHECK(
      local.execute("release_inbox_rows", {{"status", constant(inbox_status::incomplete)}}));
  for (const auto& [name, table] : state.tables) {
    TALLYMESH_CHECK(local.change_table(name, table_events::mesh_recovered{height}));
  }
  return local.set_state(values);
}

constexpr std::size_t max_removed_rows = 20'000;

/// Removes a bounded number of the rows that are older than `days`. The section `find` selects
/// the number of the last of them, and the section `remove` deletes up to that.
result<void> remove_old(local_database& local, std::uint64_t days, const char* table,
                        const char* find, const char* remove, sql_arguments arguments) {
  arguments.insert(arguments.end(), {{"table", local.sql().table(table)},
                                     {"keep_ms", days * day_ms},
                                     {"count", max_removed_rows}});
  TALLYMESH_TRY(const bool has_old_rows, local.exists("is_first_row_old", arguments));
  TALLYMESH_TRY(const auto last, has_old_rows ? local.number(find, arguments) : 0);
  arguments.emplace_back("last", last);
  return last == 0 ? result<void>() : local.execute(remove, arguments);
}

} // namespace

result<std::optional<api::recovery>> notice_recovery(local_database& local, chain_view& chain) {
  TALLYMESH_CHECK(chain.refresh());
  TALLYMESH_TRY(const auto state, local.state());
  if (state.chain != chain.self.chain) return std::optional<api::recovery>();
  TALLYMESH_TRY(auto recovered, unseen_recovery(chain.self, state.recoveries));
  if (recovered)
    TALLYMESH_CHECK(local.transaction([&] { return rewind(local, chain.self, *recovered); }));
  return recovered;
}

result<lost_operations> find_restore(local_database& local, chain_view& chain,
                                     const plan& planned, std::uint64_t keep_days) {
  TALLYMESH_TRY(const auto state, local.state());
  TALLYMESH_TRY(const auto now_ms, local.number("read_clock"));
  TALLYMESH_TRY(const auto known_height, local.number("newest_height"));
  // An operation that the outbox lacks may only have been removed as old. Normally the search
  // ends at the newest height in the outbox, before it reaches those. An empty outbox has no
  // height, so there the age of the operation must tell.
  const auto removed_through_ms =
      known_height == 0 ? now_ms - std::min(now_ms, keep_days * day_ms) : 0;
  // After a crash, the chain can have thousands of operations whose outcome the outbox lacks.
  // `knows_operation` would scan all unsent entries for each of them, so we read their ids at
  // once. Usually no operation must be checked, so we read them only for the first check.
  std::optional<std::set<std::string>> in_flight;
  lost_operations found;
  for (const auto& binding : planned.tables) {
    const auto& table = binding.settings;
    if (!table.sends()) continue;
    const auto is_lost = [&](const api::row_change& change) -> result<bool> {
      const auto created_ms = created_ms_of(change.operation, state.instance);
      if (!created_ms || *created_ms <= removed_through_ms) return false;
      if (!in_flight) {
        TALLYMESH_TRY(in_flight, operations_in_flight(local));
      }
      if (in_flight->contains(change.operation)) return false;
      TALLYMESH_TRY(const bool is_known,
                    knows_operation(local, change.operation, change.height));
      return !is_known;
    };
    const blocks_after_backup blocks{
        known_height, std::max(removed_through_ms, state.table(table.local).shared_ms)};
    TALLYMESH_TRY(const auto lost, newest_own_change(chain, table.chain, blocks, is_lost));
    if (!lost.empty() && lost != state.table(table.local).verified.restore_seen)
      found[&binding] = lost;
  }
  return found;
}

result<void> notice_restore(local_database& local, chain_view& chain, const plan& planned,
                            std::uint64_t keep_days) {
  TALLYMESH_TRY(const auto found, find_restore(local, chain, planned, keep_days));
  const auto note = [&]() -> result<void> {
    for (const auto& [binding, lost] : found) {
      TALLYMESH_CHECK(local.change_table(
          binding->settings.local, table_events::restore_noticed{lost, binding->receives}));
    }
    return local.execute("doubt_entries");
  };
  return found.empty() ? result<void>() : local.transaction(note);
}

std::vector<std::string> bypassed_tables(const sync_state& state, const plan& planned) {
  std::vector<std::string> names;
  for (const auto& binding : planned.tables) {
    if (binding.settings.is_mirror()) continue;
    const auto& recorded = state.table(binding.settings.local).verified.fingerprint;
    const auto now = fingerprint_text(binding);
    // Where a TRUNCATE fires no trigger, the fingerprint also says whether the table is empty.
    // To become empty is suspect, but to get the first rows is not.
    if (!recorded.empty() && recorded != now && recorded != now + empty_mark)
      names.push_back(binding.settings.local);
  }
  return names;
}

result<void> note_fingerprints(local_database& local, const plan& planned) {
  TALLYMESH_TRY(const auto state, local.state());
  for (const auto& name : bypassed_tables(state, planned)) {
    TALLYMESH_CHECK(local.suspect(name, bypass_suspicion));
  }
  for (const auto& binding : planned.tables) {
    const auto& name = binding.settings.local;
    if (auto now = fingerprint_text(binding);
        !binding.settings.is_mirror() && state.table(name).verified.fingerprint != now) {
      TALLYMESH_CHECK(local.change_table(name, table_events::catalog_seen{std::move(now)}));
    }
  }
  return {};
}

result<void> remove_old_entries(local_database& local, const plan& planned, std::uint64_t days,
                                std::uint64_t settled_height) {
  TALLYMESH_TRY(const auto state, local.state());
  // The applier knows our own changes by their entries, so these stay until it has passed their
  // blocks. Without a table that receives, there is no such limit.
  const std::uint64_t applied = std::ranges::any_of(planned.tables, &table_binding::receives)
                                    ? state.local_height.value_or(0)
                                    : INT64_MAX;
  const auto height = std::min(applied + 1, settled_height);
  // While a split transaction is open, its sent parts must stay. They hold their rows, and a
  // discard builds their reversals from them.
  TALLYMESH_TRY(const bool has_parts, local.exists("has_split_transactions"));
  const auto removable = has_parts ? sql_fragment("is_split = 0") : "true";
  // One call deletes only about `count` entries. `last` is the height at which these end, or 0
  // if there are fewer.
  TALLYMESH_TRY(const auto last,
                local.number("height_after_first_entries", {{"height", height},
                                                            {"removable", removable},
                                                            {"count", 5 * max_removed_rows}}));
  TALLYMESH_CHECK(
      local.execute("delete_finished_entries",
                    {{"height", last == 0 ? height : last + 1}, {"removable", removable}}));
  for (const auto status : {entry_status::done, entry_status::discarded}) {
    TALLYMESH_CHECK(remove_old(
        local, days, "tally_outbox", "last_old_entry", "delete_old_entries",
        {{"status", constant(status)}, {"height", applied}, {"removable", removable}}));
  }
  return remove_old_copies(local, days);
}

result<void> remove_old_copies(local_database& local, std::uint64_t days) {
  return remove_old(local, days, "tally_undo", "last_old_copy", "delete_old_copies", {});
}

} // namespace tallymesh::tally::sync
