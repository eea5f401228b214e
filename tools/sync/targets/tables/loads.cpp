// The part of applier_driver that fills tables from snapshots.
//
// Mirrors belong to us, and their readers must see all of them at one height. So those that
// need a load are emptied and filled in one transaction, which also sets the cursor. The
// application's tables are in use, and have values of their own. They first follow the events
// up to that height. Then they get the rows that they lack, in short transactions, and a
// catch-up if they may have missed changes.
#include "tools/sync/targets/tables/applier_driver.hpp"

#include "contracts/rows/row.hpp"
#include "tools/sync/targets/tables/comparison.hpp"
#include "tools/sync/targets/tables/keyless.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"

namespace tallymesh::tally::sync {

namespace {

using namespace std::chrono_literals;

error load_stopped() { return make_error(errc::expired, "the load was stopped"); }

/// A digest of the load versions of the tables that keep a history. If it changes,
/// tally_history is filled anew. Empty if no table keeps one.
std::string history_version(const plan& planned) {
  std::string versions;
  for (const auto& binding : planned.tables)
    if (binding.receives && binding.settings.keeps_history) versions += binding.load_version;
  return versions.empty() ? versions : derived_name(versions);
}

} // namespace

result<void> applier_driver::start(const progress_report& report) {
  std::uint64_t rows = 0;
  const auto count = [&](std::uint64_t more) {
    rows += more;
    return report(rows);
  };
  TALLYMESH_TRY(loaded_, local_.state());
  if (loaded_.loaded_for != plan_.load_version) {
    TALLYMESH_CHECK(load(loaded_, count));
    TALLYMESH_TRY(loaded_, local_.state());
  }
  for (const auto& step : plan_.after_load) {
    TALLYMESH_CHECK(local_.run_all(step.sql));
  }
  mirror_height_ = loaded_.height;
  local_height_ = loaded_.local_height.value_or(0);
  position_ = loaded_.position;
  chain_.node.read_after(mirror_height_);
  if (!plan_.reads_log()) {
    // E3: the chain may have executed these operations before our start. The height 0 says that
    // we do not know; see `in_flight_`.
    TALLYMESH_TRY(const auto sent, local_.select("operations_in_flight"));
    for (const auto& row : sent)
      in_flight_[row["operation_id"]] = 0;
  }
  return load_local_tables(loaded_, count);
}

/// Mirrors that have changed start again from a snapshot. The other tables skip no event,
/// because only events say which fields have changed.
result<void> applier_driver::load(const sync_state& state, const progress_report& count) {
  TALLYMESH_TRY(const auto snapshot_height, head_height(chain_.node, /*is_latest=*/true));
  TALLYMESH_CHECK(local_.set_state({{state_key::loaded_for, ""}}));
  mirror_height_ = state.height;
  // The application's tables share one cursor, which must not pass an event that one of them
  // still needs. A table needs those above the old cursor, but none from before it began to
  // receive.
  auto local_height = snapshot_height;
  for (const auto* tables : {&plan_.tables, &plan_.blocked})
    for (const auto& binding : *tables)
      if (is_local(&binding)) {
        const auto first = state.table(binding.settings.local).receives_from.value_or(0);
        local_height = std::min(local_height, std::max(first, state.local_height.value_or(0)));
      }
  const auto history = history_version(plan_);
  const bool keeps_history =
      plan_.keeps_lost_rows || (!history.empty() && history == state.history_for);
  std::string position = "0-0"; // a new history begins with the first event
  if (history.empty())
    position = id_after(chain_.self, local_height);
  else if (keeps_history)
    position = state.position;
  const auto done = [&]() -> result<void> {
    TALLYMESH_CHECK(load_mirrors(state, snapshot_height,
                                 /*reads_blocks_again=*/local_height < snapshot_height, count));
    for (const auto& binding : plan_.tables)
      if (binding.receives) {
        TALLYMESH_CHECK(local_.change_table(
            binding.settings.local,
            table_events::reloaded{binding.load_version, snapshot_height, state.local_height}));
      }
    TALLYMESH_CHECK(keeps_history ? result<void>() : local_.execute("clear_history"));
    TALLYMESH_CHECK(local_.set_state({{state_key::height, std::to_string(snapshot_height)},
                                      {state_key::local_height, std::to_string(local_height)},
                                      {state_key::position, position},
                                      {state_key::history_for, history},
                                      {state_key::loaded_for, plan_.load_version}}));
    TALLYMESH_CHECK(claim_mirror_height(local_, plan_, snapshot_height));
    return local_.run_all({"commit"});
  }();
  if (!done) std::ignore = local_.run("rollback");
  return done;
}

/// Begins the transaction of the load.
result<void> applier_driver::load_mirrors(const sync_state& state,
                                          std::uint64_t snapshot_height,
                                          bool reads_blocks_again,
                                          const progress_report& count) {
  // The tables whose rows may stay in the inbox. A mirror that is filled anew gets all its rows
  // from the snapshot, so it is taken out.
  auto waiting_tables = plan_.receivers;
  std::set<const table_binding*> new_mirrors, kept_mirrors;
  for (const auto& binding : plan_.tables) {
    if (!binding.receives || is_local(&binding)) continue;
    const bool is_new =
        !plan_.keeps_lost_rows
        && state.table(binding.settings.local).load_version != binding.load_version;
    (is_new ? new_mirrors : kept_mirrors).insert(&binding);
    if (is_new) waiting_tables.erase(binding.settings.chain);
  }
  waiting_tables.insert(transaction_ends_table);
  TALLYMESH_CHECK(replica_.begin());
  for (const auto& step : plan_.with_load) {
    TALLYMESH_CHECK(local_.run_all(step.sql));
  }
  // In MariaDB and MySQL, the steps above can have ended the transaction.
  if (local_.sql().traits.commits_definitions) {
    TALLYMESH_CHECK(replica_.begin());
  }
  TALLYMESH_CHECK(local_.run_all(plan_.emptied));
  TALLYMESH_CHECK(local_.execute("delete_inbox_rows_of_other_tables",
                                 {{"targets", local_.sql().text_list(waiting_tables)}}));
  for (const auto* binding : new_mirrors) {
    TALLYMESH_CHECK(load_mirror(*binding, snapshot_height, count));
    if (const auto first = state.table(binding->settings.local).first_load) {
      TALLYMESH_CHECK(load_retired_rows(*binding, *first, snapshot_height, count));
    }
  }
  TALLYMESH_CHECK(advance_mirrors(kept_mirrors, snapshot_height, reads_blocks_again, count));
  return take_back_side_effects();
}

result<void> applier_driver::load_mirror(const table_binding& binding,
                                         std::uint64_t snapshot_height,
                                         const progress_report& count) {
  constexpr std::size_t rows_at_once = 5000;
  TALLYMESH_CHECK(local_.write_rows("delete_all_rows", {{"table", binding.table.sql_name}}));
  const auto write_page = [&](const table_page& page) {
    return in_parts(
        page.rows,
        [&](const auto& part) -> result<void> {
          std::vector<mirrored_row> rows;
          for (const auto& stored : part) {
            TALLYMESH_TRY(auto values, decode<value_map>(stored.row));
            rows.push_back({.values = std::move(values), .is_new = true});
          }
          TALLYMESH_CHECK(load_mirror_rows(replica_, binding, rows));
          return count(rows.size()) ? result<void>() : load_stopped();
        },
        rows_at_once);
  };
  TALLYMESH_CHECK(
      read_snapshot(chain_.node, binding.settings.chain, snapshot_height, write_page));
  return {};
}

/// R1.6: a snapshot lacks retired rows, but a mirror that is loaded again must keep them. They
/// come from the node and not from the old mirror, so that present rights and erasures apply.
result<void> applier_driver::load_retired_rows(const table_binding& binding,
                                               std::uint64_t since,
                                               std::uint64_t snapshot_height,
                                               const progress_report& count) {
  const auto& declared = *binding.declared;
  const auto write_page = [&](const std::vector<json::value>& page) -> result<void> {
    std::vector<mirrored_row> rows;
    for (const auto& row : page)
      if (auto values = fitting_values(declared, row); row_key_of(declared, values))
        rows.push_back({.values = std::move(values), .is_new = true});
    TALLYMESH_CHECK(load_mirror_rows(replica_, binding, rows));
    TALLYMESH_CHECK(local_.execute("keep_alive"));
    return count(rows.size()) ? result<void>() : load_stopped();
  };
  return each_retired_row(chain_.node, declared, since, snapshot_height, write_page);
}

/// Readers see all mirrors at one height, so those that are not loaded again get the changes up
/// to it. `reads_blocks_again`: the application's tables will read these blocks later. A large
/// transaction is complete only with their rows, so its end is left to that second reading.
result<void> applier_driver::advance_mirrors(const std::set<const table_binding*>& mirrors,
                                             std::uint64_t snapshot_height,
                                             bool reads_blocks_again,
                                             const progress_report& count) {
  if (mirrors.empty()) return {};
  auto after = id_after(chain_.self, mirror_height_);
  for (auto height = mirror_height_; height < snapshot_height;) {
    TALLYMESH_TRY(const auto run, feed_.read(tables(), after, 100ms));
    applying::batch_received batch;
    for (const auto& event : run.events) {
      if (event.height() > snapshot_height) break;
      if (mirrors.contains(plan_.receiver_of(event.table))) add_mirrored(batch.changes, event);
      if (auto end = end_in(event); end && !reads_blocks_again)
        batch.changes.push_back(std::move(*end));
    }
    height = std::min(run.end.height, snapshot_height);
    TALLYMESH_CHECK(apply(std::move(batch), {.mirror_height = std::max(height, mirror_height_),
                                             .is_nested = true}));
    TALLYMESH_CHECK(local_.execute("keep_alive"));
    if (!count(run.events.size())) return load_stopped();
    after = run.end.id;
  }
  return {};
}

result<void> applier_driver::load_local_tables(const sync_state& state,
                                               const progress_report& count) {
  std::vector<const table_binding*> tables;
  for (const auto& binding : plan_.tables)
    if (is_local(&binding)
        && state.table(binding.settings.local).receiving == receiving_phase::loading)
      tables.push_back(&binding);
  while (!tables.empty() && local_height_ < mirror_height_) {
    if (const auto done = apply_page(100ms); !done && done.error().code != errc::overloaded)
      return done;
    if (!count(0)) return load_stopped();
  }
  tables = parents_first(tables);
  // A trigger of the application may insert a row into another shared table, and would fail if
  // we had inserted that row first. So the tables with triggers go first. The tables that
  // others refer to go with them, because parents must stay before their children.
  std::stable_partition(tables.begin(), tables.end(), [](const table_binding* binding) {
    return binding->fires_triggers || !binding->identities.empty();
  });
  for (const auto* binding : tables) {
    const bool may_have_missed = state.table(binding->settings.local).missed_since.has_value();
    // R7.5: in a table without a key, a local row that the chain lacks can be a changed form of
    // the row that seems to be missing. To insert that one would duplicate it.
    bool could_duplicate = false;
    if (may_have_missed && binding->rules.is_keyless) {
      TALLYMESH_TRY(const auto compared,
                    compare(*binding, plan_, local_, chain_,
                            {.report = [&](std::uint64_t) { return count(0); }}));
      could_duplicate = std::ranges::count(compared.differences, difference::kind::only_local,
                                           &difference::type)
                        > 0;
    }
    if (!could_duplicate) {
      TALLYMESH_CHECK(insert_missing_rows(*binding, count));
    }
    if (may_have_missed) {
      TALLYMESH_CHECK(catch_up(*binding, count));
    }
    TALLYMESH_CHECK(
        local_.change_table(binding->settings.local, table_events::missing_rows_inserted{}));
    // Rows that refer to each other can be complete now, and the next tables need them.
    if (const auto done = binding->parents.empty() ? result<void>() : drain_inbox();
        !done && done.error().code != errc::overloaded)
      return done;
  }
  return {};
}

/// Gives the applier each row of a snapshot as an upsert without changed fields. That inserts a
/// missing row, and leaves an existing one as it is (R1.1). The transactions are short, because
/// the application uses the table.
result<void> applier_driver::insert_missing_rows(const table_binding& binding,
                                                 const progress_report& count) {
  constexpr std::size_t rows_at_once = 1000;
  sent_rows local{row_counts(binding)};
  if (binding.rules.is_keyless) {
    TALLYMESH_TRY(local, read_sent_rows(binding, local_, local_height_));
  }
  const auto insert_part = [&](const auto& part) -> result<void> {
    applying::batch_received batch;
    batch.changes.reserve(part.size());
    for (const auto& stored : part) {
      TALLYMESH_TRY(const auto row, decode<value_map>(stored.row));
      row_key name{binding.settings.chain, to_hex(stored.key)};
      // Skip the rows that the mapping does not select, and those that we send from the log
      // (L9). Without a key, the applier cannot see that a row exists. So we also skip those
      // that are on their way, and one for each equal local row (R7.5).
      if (!binding.has_constants(row, /*only_key=*/false) || binding.is_logged(name)
          || (binding.rules.is_keyless
              && (local.open.contains(name) || local.counts.take(row))))
        continue;
      batch.changes.push_back(
          {.key = std::move(name),
           .action = binding.decryption_problem(row).empty() ? change_action::upsert
                                                             : change_action::refresh,
           .values = binding.project(row),
           .identities = ids_of(binding.identities, row),
           .anonymised = {stored.anonymised.begin(), stored.anonymised.end()}});
    }
    // The error overloaded is temporary, as after a lock, so the same rows are tried again.
    for (;;) {
      const auto done = apply(batch, at_cursor());
      if (!done && done.error().code != errc::overloaded) return done.error();
      if (!count(done ? part.size() : 0)) return load_stopped();
      if (done) return {};
    }
  };
  TALLYMESH_CHECK(read_snapshot(
      chain_.node, binding.settings.chain, local_height_,
      [&](const table_page& page) { return in_parts(page.rows, insert_part, rows_at_once); }));
  return {};
}

/// R1.5: the table may have missed changes, and no event will bring them. So it is compared
/// with the chain, and the keys of the rows that differ or were skipped go into the inbox as
/// requests. The applier then decides by the row's history which local values are only
/// outdated.
result<void> applier_driver::catch_up(const table_binding& binding,
                                      const progress_report& count) {
  TALLYMESH_TRY(const auto compared,
                compare(binding, plan_, local_, chain_,
                        {.report = [&](std::uint64_t) { return count(0); }}));
  if (compared.differences.empty() && compared.skipped.empty())
    return local_.change_table(binding.settings.local, table_events::caught_up{});
  std::vector<row_change> requests;
  field_names new_fields;
  for (const auto& [name, column] : loaded_.table(binding.settings.local).columns)
    if (column.awaits_values) new_fields.insert(column.field);
  for (const auto& differing : compared.differences) {
    if (differing.key.empty() || binding.rules.is_keyless) continue;
    auto& request = requests.emplace_back(row_change{differing.key, change_action::catch_up});
    if (!differing.on_chain
        || may_store(*binding.declared, binding.account.actor(), *differing.on_chain))
      continue;
    // R3.3: a column that has just become shared takes the chain's values, in the rows that
    // we may not store. For the others, our backfill sends the local ones.
    for (const auto& [name, content] : *differing.on_chain)
      if (new_fields.contains(name) && !content.is_null()) request.fields.insert(name);
  }
  for (const auto& key : compared.skipped)
    requests.push_back({key, change_action::catch_up});
  TALLYMESH_CHECK(local_.append_to_inbox(requests));
  return local_.suspect(binding.settings.local, "it may have missed changes of the chain");
}

} // namespace tallymesh::tally::sync
