#include "tools/sync/inbox/applier_driver.hpp"

#include "messages/base/clock.hpp"
#include "tools/sync/inbox/comparison.hpp"
#include "tools/sync/inbox/keyless.hpp"
#include "tools/sync/inbox/mirror_writer.hpp"
#include "tools/sync/inbox/row_writer.hpp"
#include "tools/sync/outbox/anonymising.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"

#include <algorithm>

#include <thread>

namespace tallymesh::tally::sync {

namespace {

using namespace std::chrono_literals;

constexpr char accounts_table[] = "mesh.accounts";
/// Rows that depend on each other must be in one batch.
constexpr std::size_t max_inbox_batch = 50'000;

/// Between two attempts to lock a row that the application has locked.
constexpr auto lock_pause = 10ms;

bool is_local(const table_binding* binding) {
  return binding != nullptr && binding->receives && !binding->settings.is_mirror();
}

error load_stopped() { return make_error(errc::expired, "the load was stopped"); }

/// Whether the local table gets the changes under this key.
bool receives_key(const table_binding& binding, const json::value& texts) {
  const auto parts = typed_key(*binding.declared, list_of(texts));
  const auto key = parts ? row_key_of(*binding.declared, *parts) : parts.error();
  return key && binding.has_constants(*parts, true) && !binding.is_logged(*key);
}

/// Nothing if the event changes no row of the local table.
std::optional<row_change> local_change_in(const table_binding& binding,
                                          const chain_event& event) {
  const auto& declared = *binding.declared;
  const auto &before = event.before.json, &after = event.after.json;
  // A key of an earlier version may not fit any more.
  const auto key_parts = typed_key(declared, list_of(event.key.json));
  const auto key = key_parts ? row_key_of(declared, *key_parts) : key_parts.error();
  if (!key || !binding.has_constants(*key_parts, true) || event.spares_row
      || binding.is_logged(*key))
    return std::nullopt;
  if (binding.rules.is_keyless
      && (!before.is_null() || after.is_null() || event.is_anonymised()))
    return std::nullopt;
  row_change change{.key = *key,
                    .transaction = event.author + " " + event.operation,
                    .identities = ids_of(binding.identities, *key_parts)};
  const bool is_delete = event.action == "delete";
  if (event.is_anonymised() && is_delete)
    return std::nullopt; // others may refer to the local row
  if (event.new_key) change.new_key = key_of(binding, event.new_key->json).value_or(row_key());
  change.ends_rekey = event.old_key.has_value();
  // R6.3: an anonymised row stays, so its rekey counts although it has lost its values.
  const auto& other_key = is_delete ? event.new_key : event.old_key;
  if (event.erased && after.is_null() && other_key && receives_key(binding, other_key->json)) {
    if (is_delete) change.action = change_action::remove;
    change.fields = binding.shared_fields();
    change.is_new = !is_delete;
    return change;
  }
  if (event.kind == "erase" || (is_delete && event.erased.value_or(false))) {
    change.action = change_action::erase;
    change.fields = binding.shared_fields();
    change.is_earlier_key = event.is_earlier_key;
    return change;
  }
  if (!is_delete && after.is_null()) return std::nullopt; // it was erased later
  const auto old_row = typed_row(declared, before), new_row = typed_row(declared, after);
  const bool was_ours =
                 !before.is_null() && (!old_row || binding.has_constants(*old_row, false)),
             is_ours = !is_delete && (!new_row || binding.has_constants(*new_row, false));
  if (event.is_anonymised() && !is_ours) { // it can have lost the constant that made it ours
    change.action = change_action::erase;
    change.fields = binding.shared_fields();
    return change;
  }
  if (!was_ours && !is_ours) return std::nullopt;
  for (const auto& shared : binding.fields) { // R1.1
    const auto *old = was_ours ? member(before, shared.field->name) : nullptr,
               *now = member(after, shared.field->name);
    // Equal markers can stand for different values.
    const bool is_unreadable = now != nullptr && !unreadable_cause(*now).empty();
    if (is_unreadable || (old ? *old : json::value()) != (now ? *now : json::value()))
      change.fields.insert(shared.field->name);
  }
  change.is_new = before.is_null();
  if (was_ours && old_row) change.before = binding.project(*old_row);
  if (is_delete) change.action = change_action::remove;
  if (change.is_new) change.fields = binding.shared_fields(); // also those without a value
  // Its earlier changes are erased, so any other field may have changed too. The row is not
  // new.
  if (event.is_anonymised()) {
    change.is_new = false;
    for (const auto& name : binding.rules.key)
      change.fields.erase(name);
    change.anonymised = present_names(declared, event.anonymised_fields);
    std::erase_if(change.anonymised,
                  [&](const auto& name) { return !binding.column_of(name); });
  }
  if (!is_ours || !new_row || !binding.decryption_problem(*new_row).empty()) return change;
  change.action = change_action::upsert;
  change.values = binding.project(*new_row);
  change.parents = ids_of(binding.parents, change.values);
  for (const auto& name : change.fields) // a value that only its author sees can go, too
    if (member(before, name) && !member(after, name) && !find(change.values, name))
      put(change.values, name, value());
  return change;
}

/// A retired row has the fields of the version in which it retired. Values that no longer fit
/// are left out.
value_map fitting_values(const contracts::table& declared, const json::value& row) {
  if (auto whole = typed_row(declared, row)) return std::move(*whole);
  json::object fitting;
  for (const auto& [name, content] : row.get_object())
    if (typed_row(declared, json::object{{name, content}})) fitting[name] = content;
  return typed_row(declared, fitting).value();
}

/// The rows of mirrors after these changes. R2.7: an operation is left out if it is a part of a
/// large transaction, or changes a row of one. Its rows are added to `waiting` instead.
result<std::map<row_key, mirrored_row>>
newest_mirrored(const plan& planned,
                std::span<const std::pair<row_key, const chain_event*>> changes,
                std::map<row_key, std::set<std::string>>& waiting) {
  std::map<row_key, mirrored_row> newest;
  for (auto first = changes.begin(), end = first; first != changes.end(); first = end) {
    auto awaited = awaited_by(*first->second);

    for (; end != changes.end() && end->second->operation == first->second->operation
           && end->second->transaction == first->second->transaction;
         ++end)
      if (const auto held = waiting.find(end->first);
          held != waiting.end() && !first->second->independent)
        awaited.insert(held->second.begin(), held->second.end());
    for (const auto& [key, event] : std::span(first, end)) {
      const auto held = waiting.find(key);
      const bool is_erased = event->kind == "erase" || event->erased; // R4.2
      if (is_erased && held != waiting.end()) held->second.clear();
      if (!is_erased
          && (!awaited.empty() || (held != waiting.end() && !held->second.empty()))) {
        waiting[key].insert(awaited.begin(), awaited.end());
        continue;
      }
      const auto& declared = *planned.receiver_of(key.table)->declared;
      const auto& after = event->after.json;
      TALLYMESH_TRY(auto values,
                    after.is_null() ? key_values(declared, key) : typed_row(declared, after));
      const auto [place, is_first] = newest.try_emplace(key);
      place->second = {std::move(values), !after.is_null(),
                       is_first ? event->before.json.is_null() : place->second.is_new};
    }
  }
  return newest;
}

std::set<std::string> cleaned_tables(const plan& planned) {
  std::set<std::string> names;
  for (const auto& binding : planned.tables)
    if (binding.rules.is_cleaned) names.insert(binding.settings.chain);
  return names;
}

/// Of the tables that are in tally_history.
std::string history_version(const plan& planned) {
  std::string versions;
  for (const auto& binding : planned.tables)
    if (binding.receives && binding.settings.keeps_history) versions += binding.load_version;
  return versions.empty() ? versions : derived_name(versions);
}

} // namespace

applier_driver::applier_driver(const settings& file, const plan& planned, local_database local,
                               chain_view chain, const sync_state& state)
    : plan_(planned), local_(std::move(local)), chain_(std::move(chain)),
      machine_(file.max_deletes, state.deletes_applied, cleaned_tables(planned)) {}

std::set<std::string> applier_driver::tables() const {
  std::set<std::string> names{accounts_table, transaction_ends_table};
  names.insert(tier_tables.begin(), tier_tables.end());
  for (const auto& binding : plan_.tables)
    if (binding.receives) names.insert(binding.settings.chain);
  return names;
}

// --- Loads

result<void> applier_driver::start(const progress_report& report) {
  std::uint64_t rows = 0;
  const auto count = [&](std::uint64_t more) { return report(rows += more); };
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
  return load_local_tables(loaded_, count);
}

/// Mirrors that have changed start again from a snapshot. The other tables skip no event,
/// because only events say which fields have changed.
result<void> applier_driver::load(const sync_state& state, const progress_report& count) {
  TALLYMESH_TRY(const auto at, head_height(chain_.node, true));
  TALLYMESH_CHECK(local_.set_state({{state_key::loaded_for, ""}}));
  mirror_height_ = state.height;
  auto local_height = at;
  for (const auto& binding : plan_.tables)
    if (is_local(&binding)) {
      const auto first = state.table(binding.settings.local).receives_from.value_or(0);
      local_height = std::min(local_height, std::max(first, state.local_height.value_or(0)));
    }
  const auto history = history_version(plan_);
  const bool keeps_history =
      plan_.keeps_lost_rows || (!history.empty() && history == state.history_for);
  const auto position = history.empty() ? id_after(chain_.self, local_height)
                        : keeps_history ? state.position
                                        : "0-0";
  const auto done = [&]() -> result<void> {
    TALLYMESH_CHECK(load_mirrors(state, at, count));
    for (const auto& binding : plan_.tables)
      if (binding.receives) {
        TALLYMESH_CHECK(local_.change_table(
            binding.settings.local,
            table_events::reloaded{binding.load_version, at, state.local_height}));
      }
    TALLYMESH_CHECK(keeps_history ? result<void>() : local_.execute("clear_history"));
    TALLYMESH_CHECK(local_.set_state({{state_key::height, std::to_string(at)},
                                      {state_key::local_height, std::to_string(local_height)},
                                      {state_key::position, position},
                                      {state_key::history_for, history},
                                      {state_key::loaded_for, plan_.load_version}}));
    return local_.run_all({"commit"});
  }();
  if (!done) std::ignore = local_.run("rollback");
  return done;
}

/// Begins the transaction of the load.
result<void> applier_driver::load_mirrors(const sync_state& state, std::uint64_t at,
                                          const progress_report& count) {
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
  waiting_tables.insert(""); // SQL has no empty list
  TALLYMESH_CHECK(replica_.begin());
  for (const auto& step : plan_.with_load) {
    TALLYMESH_CHECK(local_.run_all(step.sql));
  }
  if (local_.sql().traits.commits_definitions) {
    TALLYMESH_CHECK(replica_.begin());
  }
  TALLYMESH_CHECK(local_.run_all(plan_.emptied));
  TALLYMESH_CHECK(local_.execute("delete_inbox_rows_of_other_tables",
                                 {{"targets", local_.sql().text_list(waiting_tables)}}));
  for (const auto* binding : new_mirrors) {
    TALLYMESH_CHECK(load_mirror(*binding, at, count));
    if (const auto first = state.table(binding->settings.local).first_load) {
      TALLYMESH_CHECK(load_retired_rows(*binding, *first, at, count));
    }
  }
  TALLYMESH_CHECK(advance_mirrors(kept_mirrors, at, count));
  return take_back_side_effects();
}

result<void> applier_driver::load_mirror(const table_binding& binding, std::uint64_t at,
                                         const progress_report& count) {
  constexpr std::size_t rows_at_once = 5000;
  TALLYMESH_CHECK(local_.write_rows("delete_all_rows", {{"table", binding.table.sql_name}}));
  const auto write_page = [&](const table_page& page) {
    return in_parts(
        page.rows,
        [&](const auto& part) -> result<void> {
          std::vector<mirrored_row> rows;
          for (const auto& [key, row] : part) {
            TALLYMESH_TRY(rows.emplace_back().values, decode<value_map>(row));
          }
          TALLYMESH_CHECK(write_mirror(local_, binding, rows, true));
          return count(rows.size()) ? result<void>() : load_stopped();
        },
        rows_at_once);
  };
  TALLYMESH_CHECK(read_snapshot(chain_.node, binding.settings.chain, at, write_page));
  return {};
}

/// R1.6: a snapshot lacks them. They come from the node and not from the old mirror, so that
/// present rights and erasures apply.
result<void> applier_driver::load_retired_rows(const table_binding& binding,
                                               std::uint64_t since, std::uint64_t at,
                                               const progress_report& count) {
  const auto& declared = *binding.declared;
  const auto write_page = [&](const std::vector<json::value>& page) -> result<void> {
    std::vector<mirrored_row> rows;
    for (const auto& row : page)
      if (auto values = fitting_values(declared, row); row_key_of(declared, values))
        rows.push_back({std::move(values)});
    TALLYMESH_CHECK(write_mirror(local_, binding, rows, true));
    TALLYMESH_CHECK(local_.execute("keep_alive"));
    return count(rows.size()) ? result<void>() : load_stopped();
  };
  return each_retired_row(chain_.node, declared, since, at, write_page);
}

/// Readers see all mirrors at one height, so those that are kept get the changes up to it.
result<void> applier_driver::advance_mirrors(const std::set<const table_binding*>& mirrors,
                                             std::uint64_t at, const progress_report& count) {
  if (mirrors.empty()) return {};
  auto after = id_after(chain_.self, mirror_height_);
  for (auto height = mirror_height_; height < at;) {
    TALLYMESH_TRY(auto run, feed_.read(tables(), after, 100ms));
    std::erase_if(run.events, [&](const chain_event& event) {
      return event.height() > at
             || !(event.table == transaction_ends_table
                  || mirrors.contains(plan_.receiver_of(event.table)));
    });
    height = std::min(run.end.height, at);
    TALLYMESH_TRY(const auto ended, ended_by(local_, run.events));
    TALLYMESH_CHECK(write_mirrors(run.events, ended, std::max(height, mirror_height_)));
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
  // Triggers of other tables may insert into these, and would fail if the rows were there.
  std::stable_partition(tables.begin(), tables.end(), [](const table_binding* binding) {
    return binding->fires_triggers || !binding->identities.empty();
  });
  for (const auto* binding : tables) {
    const bool may_have_missed = state.table(binding->settings.local).missed_since.has_value();
    // R7.5: a local row that differs can be the one that is missing.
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

/// Upserts without changed fields, in short transactions, because the application uses the
/// table.
result<void> applier_driver::insert_missing_rows(const table_binding& binding,
                                                 const progress_report& count) {
  constexpr std::size_t rows_at_once = 500;
  sent_rows local{row_counts(binding)};
  if (binding.rules.is_keyless) {
    TALLYMESH_TRY(local, read_sent_rows(binding, local_, local_height_));
  }
  TALLYMESH_CHECK(read_snapshot(
      chain_.node, binding.settings.chain, local_height_, [&](const table_page& page) {
        return in_parts(
            page.rows,
            [&](const auto& part) -> result<void> {
              applying::batch_received batch;
              for (const auto& [key, encoded] : part) {
                TALLYMESH_TRY(const auto row, decode<value_map>(encoded));
                const row_key name{binding.settings.chain, to_hex(key)};
                if (!binding.has_constants(row, false) || binding.is_logged(name)
                    || (binding.rules.is_keyless
                        && (local.open.contains(name) || local.counts.take(row))))
                  continue;
                batch.changes.push_back({.key = name,
                                         .action = binding.decryption_problem(row).empty()
                                                       ? change_action::upsert
                                                       : change_action::refresh,
                                         .values = binding.project(row),
                                         .identities = ids_of(binding.identities, row),
                                         .parents = ids_of(binding.parents, row)});
              }
              for (;;) {
                const auto done = apply(batch, local_height_);
                if (!done && done.error().code != errc::overloaded) return done.error();
                if (!count(done ? part.size() : 0)) return load_stopped();
                if (done) return {};
              }
            },
            rows_at_once);
      }));
  return {};
}

/// R1.5
result<void> applier_driver::catch_up(const table_binding& binding,
                                      const progress_report& count) {
  TALLYMESH_TRY(const auto compared, compare(binding, plan_, local_, chain_,
                                             {.report = [&](std::uint64_t) { return count(0); },
                                              .with_logged = false}));
  if (compared.differences.empty() && compared.skipped.empty())
    return local_.change_table(binding.settings.local, table_events::caught_up{});
  std::vector<row_change> requests;
  field_names new_fields;
  for (const auto& [name, column] : loaded_.table(binding.settings.local).columns)
    if (column.awaits_values) new_fields.insert(column.field);
  for (const auto& found : compared.differences) {
    if (found.key.empty() || binding.rules.is_keyless) continue;
    auto& request = requests.emplace_back(row_change{found.key, change_action::catch_up});
    if (!found.on_chain
        || may_store(*binding.declared, binding.account.actor(), *found.on_chain))
      continue;
    for (const auto& [name, content] : *found.on_chain) // R3.3
      if (new_fields.contains(name) && !content.is_null()) request.fields.insert(name);
  }
  for (const auto& key : compared.skipped)
    requests.push_back({key, change_action::catch_up});
  TALLYMESH_CHECK(local_.append_to_inbox(requests));
  return local_.suspect(binding.settings.local, "it may have missed changes of the chain");
}

// --- Blocks

result<void> applier_driver::advance(std::chrono::milliseconds wait) {
  TALLYMESH_CHECK(apply_page(wait));
  const auto started = clock::now();
  if (started < next_waiting_) return {};
  const bool retries_all = started >= next_retry_;
  if (retries_all) next_retry_ = started + 30s;
  TALLYMESH_TRY(const auto written, retry_inbox(!retries_all));
  // A long inbox must not take much of the time, unless it shrinks.
  const auto pause = written > 0 ? clock::duration() : 10 * (clock::now() - started);
  next_waiting_ =
      clock::now() + std::max<clock::duration>(retries_all ? clock::duration() : pause, 100ms);
  if (!retries_all) return {};
  retry_time_ = clock::now() - started;
  next_retry_ = std::max(next_retry_, clock::now() + pause);
  return {};
}

result<void> applier_driver::apply_page(std::chrono::milliseconds wait) {
  return feed_.deliver(std::array<target*, 1>{this}, wait);
}

result<void> applier_driver::take(std::span<const chain_event> events, const feed_cursor& end) {
  if (end.id == position_ && end.height <= local_height_) return {};
  const auto local_height = std::max(local_height_, end.height),
             mirror_height = std::max(mirror_height_, end.height);
  TALLYMESH_CHECK(check_for_new_rights(events));
  TALLYMESH_TRY(auto changes, local_changes(events));
  TALLYMESH_TRY(const auto ended, ended_by(local_, events));
  applying::batch_received batch{.changes = std::move(changes), .ended = ended.names};
  std::ranges::copy_if(
      ended.keys, std::inserter(batch.inbox_keys, batch.inbox_keys.end()),
      [&](const row_key& key) { return is_local(plan_.receiver_of(key.table)); });
  const auto move_cursor = [&]() -> result<void> { // E4
    TALLYMESH_TRY(const auto stored, local_.select("lock_cursor"));
    if (stored.empty() || stored.front()["value"] != position_)
      return make_error(errc::conflict, "another process has moved the cursor");
    TALLYMESH_CHECK(
        local_.set_state({{state_key::position, end.id},
                          {state_key::height, std::to_string(mirror_height)},
                          {state_key::local_height, std::to_string(local_height)}}));
    TALLYMESH_CHECK(write_history(local_, plan_, events));
    TALLYMESH_CHECK(suspect_unapplied(events));
    return write_mirrors(events, ended, mirror_height);
  };
  // Not for any end mark, because each member can send those.
  const bool has_own_end = std::ranges::any_of(events, [&](const chain_event& event) {
    return event.part_of && ended.names.contains(*awaited_by(event).begin());
  });
  waiting_rows_.follow(plan_, events, end.height);
  const auto done = apply(std::move(batch), local_height, move_cursor);
  if (!done || !ended.keys.empty() || has_own_end) waiting_rows_ = {};
  if (!done) return done.error();
  position_ = end.id;
  local_height_ = local_height;
  mirror_height_ = mirror_height;
  return {};
}

/// No event says which rows an account gains or loses.
result<void> applier_driver::check_for_new_rights(std::span<const chain_event> events) {
  const json::array own_account{chain_.self.home, chain_.self.name},
      own_party{chain_.self.home};
  bool has_changed = false;
  for (const auto& event : events) {
    if (event.height() <= mirror_height_) continue;
    const bool is_party =
        std::ranges::count(tier_tables, event.table) > 0 && event.key.json == own_party;
    for (const auto& binding : plan_.tables) {
      // These rows also change with a move or a new epoch, which need no new load.
      const bool is_account =
          is_party
              ? contracts::tier_named(text_at(event.after.json, "tier")) != binding.account.tier
              : event.table == accounts_table && event.key.json == own_account;
      const bool is_other_version = event.contract == binding.contract->name
                                    && event.version != binding.contract->version;
      if (!binding.receives || (!is_account && !is_other_version)) continue;
      has_changed = true;
      // The next plan compares the tables with a newer version, but not with one in between.
      if (!is_account && event.height() > plan_.height) continue;
      TALLYMESH_CHECK(local_.change_table(binding.settings.local, table_events::invalidated{}));
      TALLYMESH_CHECK(
          local_.set_state({{state_key::history_for, ""}, {state_key::loaded_for, ""}}));
    }
  }
  return has_changed ? make_error(errc::expired, "a contract or the account has changed")
                     : result<void>();
}

/// For the changes that are left out: no local row can be found (R7.5), or only the application
/// writes it (L9).
result<void> applier_driver::suspect_unapplied(std::span<const chain_event> events) {
  std::map<const table_binding*, const char*> causes;
  for (const auto& event : events) {
    const auto* binding = plan_.receiver_of(event.table);
    if (!is_local(binding) || event.spares_row || event.height() <= local_height_) continue;
    const bool is_erasure = event.kind == "erase";
    if (binding->rules.is_keyless
        && (is_erasure || event.action == "delete" || !event.before.json.is_null()))
      causes[binding] = "it has no key, and the chain has removed or changed rows";
    if (binding->sends_by_log && (is_erasure || event.author != chain_.self.account)
        && binding->is_logged(key_of(*binding, event.key.json).value_or(row_key())))
      causes[binding] = "rows that this database writes were changed or erased on the chain";
  }
  for (const auto& [binding, cause] : causes) {
    TALLYMESH_CHECK(local_.suspect(binding->settings.local, cause));
  }
  return {};
}

/// The operations among these that carry changes which were captured here, with the keys that
/// they insert.
result<std::map<std::string, std::set<row_key>>>
applier_driver::own_operations(std::span<const chain_event> events) {
  std::set<std::string> candidates;
  std::map<std::string, std::set<row_key>> found;
  for (const auto& event : events)
    if (!plan_.reads_log() && is_local(plan_.receiver_of(event.table))
        && event.author == chain_.self.account)
      candidates.insert(event.operation);
  TALLYMESH_CHECK(in_parts(candidates, [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto rows,
                  local_.select("own_operations", {{"operations", local_.sql().text_list(part)},
                                                   {"first", events.front().height()},
                                                   {"last", events.back().height()}}));
    for (const auto& row : rows)
      found[chain_.self.account + " " + row["operation_id"]].insert(
          row_key::from_text(row["inserted_key"]));
    return {};
  }));
  return found;
}

result<std::vector<row_change>>
applier_driver::local_changes(std::span<const chain_event> events) {
  TALLYMESH_TRY(const auto local_operations, own_operations(events));
  std::vector<row_change> changes;
  for (const auto& event : events) {
    const auto* binding = plan_.receiver_of(event.table);
    if (!is_local(binding)
        || event.height() <= std::max(
               local_height_, loaded_.table(binding->settings.local).receives_from.value_or(0)))
      continue;
    auto change = local_change_in(*binding, event);
    if (!change) continue;
    change->is_own = change->action != change_action::erase
                     && local_operations.contains(change->transaction);
    if (change->is_own && local_operations.at(change->transaction).contains(change->key))
      change->is_new = true; // here, even if the chain had a row with this key
    if (event.transaction && !change->is_own)
      change->transaction += " " + std::to_string(*event.transaction);
    if (event.independent) change->transaction = event.operation + " " + event.id; // R2.6
    if (event.part_of && !change->is_own) {                                        // R2.7
      change->transaction = event.author + " " + *event.part_of;
      change->awaited = awaited_by(event);
    }
    changes.push_back(std::move(*change));
  }
  return changes;
}

/// R2.7: those of these rows that have waited, with what they still wait for.
result<applier_driver::awaited_rows>
applier_driver::incomplete_among(const std::set<row_key>& keys) {
  awaited_rows found;
  if (keys.empty()) return found;
  TALLYMESH_TRY(const bool has_any,
                local_.exists("has_inbox_rows_with_status",
                              {{"status", constant(inbox_status::incomplete)}}));
  if (!has_any) return found;
  TALLYMESH_CHECK(in_parts(keys, [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto rows,
                  local_.select("incomplete_rows", {{"keys", local_.sql().key_list(part)}}));
    for (const auto& row : rows)
      found[row_key::from_text(row["row_key"])] = words_in(row["awaited"]);
    return {};
  }));
  return found;
}

result<void> applier_driver::write_mirrors(std::span<const chain_event> events,
                                           const ended_transactions& ended, std::uint64_t at) {
  const auto is_mirror = [&](const std::string& table) {
    return plan_.receiver_of(table) != nullptr && !is_local(plan_.receiver_of(table));
  };
  std::vector<std::pair<row_key, const chain_event*>> changes;
  std::set<row_key> keys, reused;
  for (const auto& event : events) {
    if (!is_mirror(event.table) || event.height() <= mirror_height_) continue;
    const auto key = key_of(*plan_.receiver_of(event.table), event.key.json);
    if (!key) continue;
    if (plan_.keeps_lost_rows) { // R4.5
      if (event.kind == "erase") changes.emplace_back(*key, &event);
      continue;
    }
    keys.insert(*key);
    if (event.spares_row)
      reused.insert(*key);
    else
      changes.emplace_back(*key, &event);
  }
  for (const auto& key : ended.keys)
    if (!plan_.keeps_lost_rows && is_mirror(key.table)
        && key_values(*plan_.receiver_of(key.table)->declared, key))
      keys.insert(key);
  TALLYMESH_TRY(auto waiting, incomplete_among(keys));
  TALLYMESH_TRY(auto newest, newest_mirrored(plan_, changes, waiting));
  for (const auto& key : ended.release(waiting))
    newest.erase(key);
  for (auto& [key, awaited] : waiting)
    if (reused.contains(key)) { // R4.2: the mirror can still have the erased row
      awaited.clear();
      newest.erase(key);
    }
  std::set<row_key> outdated;
  std::vector<row_change> held;
  for (const auto& [key, awaited] : waiting) {
    outdated.insert(key);
    if (!awaited.empty()) {
      held.push_back({.key = key,
                      .transaction = *awaited.begin(),
                      .awaited = awaited,
                      .status = inbox_status::incomplete});
    } else if (!newest.contains(key)) {
      TALLYMESH_TRY(newest[key], fetch_mirrored(*plan_.receiver_of(key.table), key, at));
      TALLYMESH_CHECK(keep_alive());
    }
  }
  TALLYMESH_CHECK(in_parts(outdated, [&](const auto& part) {
    return local_.execute("delete_inbox_keys", {{"keys", local_.sql().key_list(part)}});
  }));
  std::map<const table_binding*, std::vector<mirrored_row>> by_table;
  for (auto& [key, row] : newest)
    by_table[plan_.receiver_of(key.table)].push_back(std::move(row));
  for (const auto& [binding, rows] : by_table) {
    TALLYMESH_CHECK(write_mirror(local_, *binding, rows, false));
  }
  TALLYMESH_CHECK(local_.append_to_inbox(held));
  return newest.empty() ? result<void>() : take_back_side_effects();
}

/// For long work with the gateway. The server ends an idle session.
result<void> applier_driver::keep_alive() {
  if (clock::now() - last_sign_of_life_ < 10s) return {};
  last_sign_of_life_ = clock::now();
  return local_.execute("keep_alive");
}

/// Of the application's triggers on mirrors.
result<void> applier_driver::take_back_side_effects() {
  TALLYMESH_TRY(const auto written, write_local_rows(replica_, plan_, {}, local_height_));
  const auto& violations = written.violations;
  if (violations.empty()) return {};
  return make_error(errc::bad_config, "a trigger on a mirror changes a shared table: "
                                          + violations.begin()->second.problem);
}

// --- The inbox

result<void> applier_driver::drain_inbox() {
  for (std::size_t written = 1; written > 0;) {
    TALLYMESH_TRY(written, retry_inbox(false));
    TALLYMESH_TRY(const auto more, retry_inbox(true));
    written += more;
  }
  return {};
}

/// Returns the number of rows written.
result<std::size_t> applier_driver::retry_inbox(bool only_waiting) {
  TALLYMESH_TRY(auto written, apply_untried());
  TALLYMESH_TRY(const bool has_work,
                only_waiting ? local_.exists("has_inbox_rows_with_status",
                                             {{"status", constant(inbox_status::waiting)}})
                             : local_.exists("has_inbox_rows"));
  if (!has_work) return written;
  TALLYMESH_TRY(const auto rows, only_waiting ? local_.select("waiting_inbox_transactions")
                                              : local_.select("all_inbox_transactions"));
  std::set<std::string> incomplete;
  if (!only_waiting) {
    TALLYMESH_TRY(const auto unended, local_.select("incomplete_transactions"));
    for (const auto& row : unended)
      incomplete.insert(row["transaction_id"]);
  }
  const auto continues_transaction = [](auto row) {
    const auto& transaction = (*row)["transaction_id"];
    return !transaction.empty() && transaction == (*(row - 1))["transaction_id"];
  };
  for (auto row = rows.begin(); row != rows.end();) {
    std::set<row_key> keys, erased, anonymised, mirrored;
    for (; row != rows.end() && (keys.size() < max_inbox_batch || continues_transaction(row));
         ++row) {
      const auto key = row_key::from_text((*row)["row_key"]);
      if ((*row)["action"] == name_of(change_action::erase))
        erased.insert(key);
      else if (!(*row)["anonymised"].empty())
        anonymised.insert(key);
      else if (incomplete.contains((*row)["transaction_id"]))
        continue; // R2.7
      if (const auto* binding = plan_.receiver_of(key.table))
        (is_local(binding) ? keys : mirrored).insert(key);
    }
    TALLYMESH_CHECK(refresh_mirrored(mirrored));
    // The applier would only fetch and lock these in vain.
    TALLYMESH_TRY(const auto unsent, unsent_among(local_, plan_, local_height_, keys));
    for (const auto& [key, kind] : unsent)
      if (!anonymised.contains(key)
          && (kind == applying::local_row::outbox::created || !erased.contains(key)))
        keys.erase(key);
    if (keys.empty()) continue;
    TALLYMESH_TRY(const auto more, apply({{}, std::move(keys)}, local_height_));
    TALLYMESH_TRY(const auto singly, apply_untried());
    written += more + singly;
  }
  return written;
}

result<std::size_t> applier_driver::apply_untried() {
  std::size_t written = 0;
  for (auto& keys : std::exchange(untried_, {})) {
    TALLYMESH_TRY(const auto more, apply({{}, std::move(keys)}, local_height_));
    written += more;
  }
  return written;
}

result<mirrored_row> applier_driver::fetch_mirrored(const table_binding& binding,
                                                    const row_key& key, std::uint64_t at) {
  const auto& declared = *binding.declared;
  TALLYMESH_TRY(const auto row, row_at(binding, key, at));
  TALLYMESH_TRY(auto values, !row              ? key_values(declared, key)
                             : declared.retire ? fitting_values(declared, *row)
                                               : typed_row(declared, *row));
  return mirrored_row{std::move(values), row.has_value()}; // R1.3
}

result<void> applier_driver::refresh_mirrored(const std::set<row_key>& keys) {
  return in_parts(keys, [&](const auto& part) -> result<void> {
    std::map<const table_binding*, std::vector<mirrored_row>> fetched;
    for (const auto& key : part) {
      const auto& binding = *plan_.receiver_of(key.table);
      if (!key_values(*binding.declared, key)) continue;
      TALLYMESH_TRY(fetched[&binding].emplace_back(),
                    fetch_mirrored(binding, key, mirror_height_));
      TALLYMESH_CHECK(keep_alive());
    }
    const auto write_rows = [&]() -> result<void> {
      TALLYMESH_CHECK(
          local_.execute("delete_inbox_keys", {{"keys", local_.sql().key_list(part)}}));
      for (const auto& [binding, rows] : fetched) {
        TALLYMESH_CHECK(write_mirror(local_, *binding, rows, false));
      }
      return take_back_side_effects();
    };
    TALLYMESH_CHECK(apply({}, local_height_, write_rows));
    return {};
  });
}

// --- Effects

result<std::size_t> applier_driver::apply(applying::batch_received batch, std::uint64_t at,
                                          const work& before_commit) {
  batch.now_ms = static_cast<std::uint64_t>(wall_clock_ms());
  batch_ = {at, before_commit};
  for (std::optional<applying::event> next = std::move(batch); next;)
    for (const auto& effect : machine_.handle(std::move(*next))) {
      auto answered =
          std::visit([&](const auto& request) { return carry_out(request); }, effect);
      if (!answered) {
        std::ignore = local_.run("rollback");
        return answered.error();
      }
      next = std::move(*answered);
    }
  return batch_.written;
}

row_change applier_driver::inbox_change_in(const text_row& row) const {
  row_change change{
      .key = row_key::from_text(row["row_key"]),
      .action = enum_named<change_action>(row["action"]).value_or(change_action::refresh),
      .was_erased = row.is_true("was_erased"),
      .transaction = row["transaction_id"],
      .number = row.number("number"),
      .status = enum_named<inbox_status>(row["status"]).value_or(inbox_status::waiting),
      .confirmed = enum_named<consent>(row["confirmed"]).value_or(consent::none),
      .problem = row["problem"],
      .is_emptied = row.is_true("is_emptied"),
      .is_beyond_retry = row.is_true("is_beyond_retry")};
  change.awaited = words_in(row["awaited"]);
  change.origin = row_key::from_text(row["origin_key"]);
  change.has_left = row.is_true("has_left");
  change.was_deleted = row.is_true("was_deleted");
  if (change.action == change_action::upsert) change.action = change_action::refresh;
  const auto& binding = *plan_.receiver_of(change.key.table);
  change.fields = present_names(*binding.declared, words_in(row["fields"]));
  change.anonymised = present_names(*binding.declared, words_in(row["anonymised"]));
  change.is_new = change.fields.contains(binding.rules.key.front());
  if (const auto key =
          binding.identities.empty() ? value_map() : key_values(*binding.declared, change.key))
    change.identities = ids_of(binding.identities, *key);
  return change;
}

/// The other rows of the inbox that these could refer to.
result<std::vector<row_change>> applier_driver::held_parents(const std::set<row_key>& keys) {
  std::set<const table_binding*> children;
  for (const auto& key : keys)
    children.insert(plan_.receiver_of(key.table));
  std::set<std::string> tables;
  for (const auto& parent : plan_.tables)
    if (is_local(&parent) && std::ranges::any_of(children, [&](const auto* child) {
          return refers_to(*child, parent);
        }))
      tables.insert(parent.settings.chain);
  std::vector<row_change> parents;
  if (tables.empty()) return parents;
  TALLYMESH_TRY(const auto rows, local_.select("inbox_rows_of_tables",
                                               {{"targets", local_.sql().text_list(tables)}}));
  for (const auto& row : rows)
    if (!keys.contains(row_key::from_text(row["row_key"])))
      parents.push_back(inbox_change_in(row));
  return parents;
}

applier_driver::answer applier_driver::carry_out(const applying::read_inbox& request) {
  applying::inbox_read found;
  TALLYMESH_TRY(const bool has_rows, local_.exists("has_inbox_rows"));
  if (!has_rows) return found;
  TALLYMESH_TRY(const auto paused, local_.select("tables_with_paused_deletes"));
  for (const auto& row : paused)
    found.paused_tables.insert(row["chain_table"]);
  bool has_moves = false;
  TALLYMESH_CHECK(in_parts(request.keys, [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto rows,
                  local_.select("inbox_rows_of_keys", {{"keys", local_.sql().key_list(part)}}));
    for (const auto& row : rows) {
      const auto& change = found.changes.emplace_back(inbox_change_in(row));
      has_moves = has_moves || change.has_left || !change.origin.empty();
    }
    return {};
  }));
  std::ranges::sort(found.changes, {}, &row_change::number);
  TALLYMESH_TRY(found.parents, held_parents(request.keys));
  if (!has_moves) return found;
  TALLYMESH_TRY(const auto moves, local_.select("inbox_moves"));
  for (const auto& row : moves)
    found.moves.emplace_back(row_key::from_text(row["row_key"]),
                             row_key::from_text(row["origin_key"]));
  return found;
}

applier_driver::answer applier_driver::carry_out(const applying::fetch_rows& request) {
  applying::rows_fetched fetched;

  for (const auto& row : request.rows) {
    TALLYMESH_TRY(fetched.rows[row.key], fetch_row(row));
    if (fetched.rows[row.key].state == chain_row::presence::erased) {
      TALLYMESH_TRY(const bool is_inserted,
                    local_.exists("has_discarded_insert",
                                  {{"key", local_.sql().text(row.key.to_text())}}));
      if (is_inserted) fetched.inserted_again.insert(row.key);
    }

    TALLYMESH_CHECK(keep_alive());
  }
  return fetched;
}

/// Nothing if the node says that there is no such row for this account. A retired row has its
/// last values (R1.6).
result<std::optional<json::value>>
applier_driver::row_at(const table_binding& binding, const row_key& key, std::uint64_t height) {
  if (auto known = waiting_rows_.find(key, height)) return known;
  const auto key_parts = key_values(*binding.declared, key);
  if (!key_parts) return std::nullopt;
  const auto response = chain_.node.row_details(
      key.table, key_texts(*binding.declared, *key_parts), {{"at", height}});
  if (!response && !is_absent_or_forbidden(response.error())) return response.error();
  if (response) return response->row.json;
  if (!binding.declared->retire) return std::nullopt;
  TALLYMESH_TRY(auto last, last_change_of(chain_.node, *binding.declared, key, height));
  if (last.state != chain_row::presence::retired) return std::nullopt;
  return std::move(last.row);
}

result<chain_row> applier_driver::fetch_row(const applying::fetch_rows::request& request) {
  const auto& binding = *plan_.receiver_of(request.key.table);
  TALLYMESH_TRY(const auto present, row_at(binding, request.key, batch_.height));
  chain_row row;
  if (present) {
    const auto values = typed_row(*binding.declared, *present);
    if (values && !binding.has_constants(*values, false)) return row;
    row = {chain_row::presence::present, values ? binding.project(*values) : value_map()};
    row.problem = values ? binding.decryption_problem(*values) : values.error().context;
    row.parents = ids_of(binding.parents, row.values);
  }
  if (!request.with_history) return row;
  // Earlier changes were applied, or a person has decided to keep the row.
  const auto since = loaded_.table(binding.settings.local).missed_since.value_or(batch_.height);
  TALLYMESH_TRY(const auto last, last_change_of(chain_.node, *binding.declared, request.key,
                                                batch_.height, since));
  row.is_erased_later = !present && last.is_erased_later;
  if (!present && last.state != chain_row::presence::present
      && (last.height > since || request.is_confirmed))
    row.state = last.state;
  for (const auto& earlier : last.past)
    if (const auto values = typed_row(*binding.declared, earlier))
      row.past.push_back(binding.project(*values));
  return row;
}

applier_driver::answer applier_driver::carry_out(const applying::lock_rows& request) {
  if (batch_.was_locked) std::this_thread::sleep_for(lock_pause);
  TALLYMESH_CHECK(replica_.begin());
  batch_.is_in_transaction = true;
  applying::rows_locked found;
  TALLYMESH_TRY(found.rows, lock_local_rows(local_, plan_, request));
  TALLYMESH_TRY(const auto unsent, unsent_among(local_, plan_, batch_.height, request.keys));
  batch_.was_locked = false;
  for (auto& [key, row] : found.rows) {
    if (unsent.contains(key)) row.unsent = unsent.at(key);
    batch_.was_locked = batch_.was_locked || row.state == applying::local_row::presence::locked;
  }
  for (const auto& key : request.anonymised) {
    auto& row = found.rows.at(key);
    if (row.unsent != applying::local_row::outbox::created) continue;
    TALLYMESH_TRY(auto entries,
                  read_entries_of_rows(local_, plan_, nullptr, {key}, batch_.height));
    row.anonymised = follow_row(entries[key], batch_.height, true).local;
  }
  TALLYMESH_CHECK(in_parts(request.keys, [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto rows,
                  local_.select("inbox_rows_of_keys", {{"keys", local_.sql().key_list(part)}}));
    for (const auto& row : rows)
      found.inbox[row.number("number")] = row_key::from_text(row["row_key"]);
    return {};
  }));
  for (const auto& [table, deletes] : request.deletes) {
    TALLYMESH_TRY(
        found.table_sizes[table],
        local_.number("count_rows_up_to", {{"table", plan_.receiver_of(table)->table.sql_name},
                                           {"count", deletes + 1}}));
  }
  return found;
}

applier_driver::answer applier_driver::carry_out(const applying::write_rows& request) {
  TALLYMESH_TRY(auto written, write_local_rows(replica_, plan_, request.writes, batch_.height));
  std::set<const table_binding*> overwritten;
  for (const auto& write : request.writes)
    if (!write.copied.empty()) overwritten.insert(plan_.receiver_of(write.key.table));
  for (const auto* binding : overwritten) // R6.6
    if (!binding->settings.sends() || binding->sends_by_log) {
      TALLYMESH_CHECK(
          local_.suspect(binding->settings.local,
                         "the chain has overwritten local changes, which `undo` lists"));
    }
  return written;
}

applier_driver::answer applier_driver::carry_out(const applying::roll_back&) {
  batch_.is_in_transaction = false;
  TALLYMESH_CHECK(local_.run("rollback"));
  return std::nullopt;
}

applier_driver::answer applier_driver::carry_out(const applying::commit& request) {
  const auto& sql = local_.sql();
  if (!batch_.is_in_transaction) {
    TALLYMESH_CHECK(replica_.begin());
  }
  if (batch_.before_commit) {
    TALLYMESH_CHECK(batch_.before_commit());
  }
  TALLYMESH_CHECK(in_parts(request.resolved, [&](const auto& part) {
    return local_.execute("delete_inbox_rows", {{"numbers", number_list(part)}});
  }));
  TALLYMESH_CHECK(local_.append_to_inbox(request.held));
  TALLYMESH_CHECK(in_parts(request.erased, [&](const auto& part) {
    return local_.execute("delete_copies_of_keys", {{"keys", sql.key_list(part)}});
  }));
  for (const auto& [key, fields] : request.anonymised) {
    TALLYMESH_CHECK(anonymise_copies(local_, *plan_.receiver_of(key.table), key, fields));
  }
  for (const auto& table : request.differing) {
    TALLYMESH_CHECK(local_.suspect(plan_.receiver_of(table)->settings.local,
                                   "it has kept rows or values that the chain does not have"));
  }
  if (request.deletes) {
    TALLYMESH_CHECK(
        local_.set_state({{state_key::deletes_applied, meter_text(*request.deletes)}}));
  }
  TALLYMESH_CHECK(local_.execute("commit_batch"));
  batch_.written = request.written;
  untried_.insert(untried_.end(), request.untried.begin(), request.untried.end());
  // What others have waited for may have come.
  const auto is_stuck = [](const row_change& change) {
    return change.status != inbox_status::waiting;
  };
  if ((request.written > 0 && !request.resolved.empty())
      || std::ranges::any_of(request.held, is_stuck))
    next_retry_ = std::min(next_retry_, clock::now() + 1s + 10 * retry_time_);
  return std::nullopt;
}

} // namespace tallymesh::tally::sync
