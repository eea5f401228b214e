#include "tools/sync/targets/tables/applier_driver.hpp"

#include "contracts/rows/row.hpp"
#include "messages/base/clock.hpp"
#include "tools/sync/model/placeholder.hpp"
#include "tools/sync/outbox/erasing.hpp"
#include "tools/sync/targets/tables/mirror_writer.hpp"
#include "tools/sync/targets/tables/row_writer.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"

#include <algorithm>

#include <thread>

namespace tallymesh::tally::sync {

namespace {

using namespace std::chrono_literals;

constexpr char accounts_table[] = "mesh.accounts";

/// Between two attempts to lock a row that the application has locked.
constexpr auto lock_pause = 10ms;

applying::options options_of(const settings& file, const plan& planned) {
  applying::options options{file.max_deletes};
  for (const auto& binding : planned.tables) {
    if (binding.rules.is_cleaned) options.cleaned_tables.insert(binding.settings.chain);
    if (!binding.local_columns(binding.table).empty())
      options.tables_with_local_columns.insert(binding.settings.chain);
    for (const auto& name : binding.rules.counters)
      if (binding.settings.sends()) options.counters.emplace(binding.settings.chain, name);
  }
  options.sum_of = [&planned](const std::string& table, const std::string& field,
                              const value& left, const value& right, int sign) {
    return contracts::sum_of(*planned.follower_of(table)->declared->find_field(field), left,
                             right, sign);
  };
  options.may_be_hidden = [&planned](const row_key& key) {
    const auto& binding = *planned.follower_of(key.table);
    const auto values = key_values(*binding.declared, key);
    return binding.settings.sends() && values
           && !may_read(*binding.declared, binding.account.actor(), *values);
  };
  options.is_placeholder = [&planned](const std::string& table, const std::string& field,
                                      const value& content) {
    const auto* shared = planned.follower_of(table)->column_of(field);
    return shared != nullptr && shared->needs_placeholder()
           && is_placeholder(*shared->field, content);
  };
  return options;
}

/// The condition for rows of the inbox. With many keys, it is faster than dialect::key_list.
sql_arguments has_row_key(const dialect& sql, const auto& keys) {
  cell_row cells;
  for (const row_key& key : keys)
    cells.push_back(text_or_null(key.to_text()));
  return {{"condition", sql.is_any_of({"row_key"}, cells)}};
}

/// What the table gets of this row of the chain.
chain_row received_row(const table_binding& binding, const result<value_map>& values,
                       const std::vector<std::string>& anonymised) {
  if (!values)
    return {.state = chain_row::presence::present, .problem = values.error().context};
  if (binding.settings.is_mirror()) return {chain_row::presence::present, *values};
  if (!binding.has_constants(*values, /*only_key=*/false)) return {};
  return {.state = chain_row::presence::present,
          .values = binding.project(*values),
          .problem = binding.decryption_problem(*values),
          .anonymised = {anonymised.begin(), anonymised.end()}};
}

} // namespace

applier_driver::applier_driver(const settings& file, const plan& planned, local_database local,
                               chain_view chain, const sync_state& state)
    : plan_(planned), options_(options_of(file, planned)), local_(std::move(local)),
      chain_(std::move(chain)), deletes_(state.deletes_applied) {}

bool applier_driver::is_local(const table_binding* binding) {
  return binding != nullptr && binding->receives && !binding->settings.is_mirror();
}

/// Reads a retired row, which has the fields of the version in which it retired. Values that no
/// longer fit are left out.
value_map applier_driver::fitting_values(const contracts::table& declared,
                                         const json::value& row) {
  if (auto whole = typed_row(declared, row)) return std::move(*whole);
  json::object fitting;
  for (const auto& [name, content] : row.get_object())
    if (typed_row(declared, json::object{{name, content}})) fitting[name] = content;
  return typed_row(declared, fitting).value();
}

bool applier_driver::is_mirror(const std::string& table) const {
  const auto* binding = plan_.follower_of(table);
  return binding != nullptr && !is_local(binding);
}

std::set<std::string> applier_driver::tables() const {
  // Besides the tables that receive, we need the ends of large transactions (R2.7). The
  // accounts and the tiers show when our rights change; see `check_for_new_rights`.
  std::set<std::string> names{accounts_table, transaction_ends_table};
  names.insert(tier_tables.begin(), tier_tables.end());
  for (const auto* tables : {&plan_.tables, &plan_.blocked})
    for (const auto& binding : *tables)
      if (binding.receives) names.insert(binding.settings.chain);
  return names;
}

// --- Blocks

/// The inbox is tried at two rates. Rows with the status `waiting` often need only a lock or a
/// round of the sender, so they are tried every 100 ms. The others rarely pass without a
/// person, and are tried every 30 seconds, or sooner after a batch that may have helped them.
result<void> applier_driver::advance(std::chrono::milliseconds wait) {
  TALLYMESH_CHECK(apply_page(wait));
  const auto started = clock::now();
  if (started < next_waiting_) return {};
  const bool retries_all = started >= next_retry_;
  if (retries_all) next_retry_ = started + 30s;
  // Waits for locks that have run out do not count as `spent`. This call resets their sum.
  replica_.take_lost_time();
  TALLYMESH_TRY(const auto written, retry_inbox(!retries_all));
  const auto spent = clock::now() - started - replica_.take_lost_time();
  // If nothing could be written, we pause ten times as long as the attempt took. So a long
  // inbox that is stuck leaves most of the time to new blocks.
  const auto pause = written > 0 ? clock::duration() : 10 * spent;
  next_waiting_ = clock::now() + 100ms;
  // A decision of a person sets the status `waiting`, and should take effect soon. So the long
  // pause applies only while rows still have that status.
  if (!retries_all && pause > 100ms) {
    TALLYMESH_TRY(const bool still_waits,
                  local_.exists("has_inbox_rows_with_status",
                                {{"status", constant(inbox_status::waiting)}}));
    if (still_waits) next_waiting_ = clock::now() + pause;
  }
  if (!retries_all) return {};
  retry_time_ = spent;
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
  std::uint64_t newest_ms = 0;
  for (const auto& event : events)
    newest_ms = std::max(newest_ms, static_cast<std::uint64_t>(event.time_ms));
  newest_change_ms_ = std::max(newest_change_ms_, newest_ms);
  time_ms_ = newest_ms > 0 ? newest_ms : static_cast<std::uint64_t>(wall_clock_ms());
  const auto move_cursor = [&]() -> result<void> { // E4: in the transaction of the rows
    TALLYMESH_TRY(const auto stored, local_.select("lock_cursor"));
    if (stored.empty() || stored.front()["value"] != position_)
      return make_error(errc::conflict, "another process has moved the cursor");
    TALLYMESH_CHECK(
        local_.set_state({{state_key::position, end.id},
                          {state_key::height, std::to_string(mirror_height)},
                          {state_key::local_height, std::to_string(local_height)}}));
    TALLYMESH_CHECK(write_history(local_, plan_, events));
    return suspect_unapplied(events);
  };
  const batch_settings settings{local_height, mirror_height, move_cursor};
  TALLYMESH_TRY(const bool is_written, write_only_mirrors(events, settings));
  if (!is_written) TALLYMESH_CHECK(apply_events(events, settings));
  position_ = end.id;
  local_height_ = local_height;
  mirror_height_ = mirror_height;
  return {};
}

/// The applier needs several times the memory of its events, and one block can have very many.
/// So it gets them in slices of whole operations, within one transaction. If one of the
/// operations is our own, it gets all events at once, because it must see that operation
/// together with the earlier changes of its rows (E3).
result<void> applier_driver::apply_events(std::span<const chain_event> events,
                                          batch_settings settings) {
  constexpr std::size_t slice_events = 1000;
  TALLYMESH_TRY(const auto own, own_operations(events));
  if (events.size() <= 2 * slice_events || !own.empty()) {
    TALLYMESH_CHECK(apply({changes_in(events, own)}, std::move(settings)));
    return {};
  }
  settings.is_nested = true;
  uncommitted_deletes_ = deletes_;
  const auto done = [&]() -> result<void> {
    TALLYMESH_CHECK(replica_.begin_batch());
    while (!events.empty()) {
      auto size = std::min(slice_events, events.size());
      while (size < events.size() && events[size].operation == events[size - 1].operation)
        ++size;
      TALLYMESH_CHECK(apply(
          {.changes = changes_in(events.first(size), own), .has_sequel = size < events.size()},
          settings));
      events = events.subspan(size);
    }
    return commit_transaction(settings);
  }();
  if (!done) std::ignore = local_.run("rollback");
  return done;
}

/// The usual batch of a database that receives only mirrors, in which nothing has to wait. It
/// needs none of the applier's work. Returns false, without any effect, for another batch.
result<bool> applier_driver::write_only_mirrors(std::span<const chain_event> events,
                                                const batch_settings& settings) {
  if (!plan_.blocked.empty()
      || std::ranges::any_of(plan_.tables, [](const auto& table) { return is_local(&table); }))
    return false;
  auto changes = changes_in(events, {});
  const auto needs_fetch = [](const row_change& change) {
    return change.kind == row_kind::mirrored && change.needs_values();
  };
  if (changes.empty() || std::ranges::any_of(changes, needs_fetch)
      || leaves_transaction_open(changes))
    return false;
  TALLYMESH_TRY(const bool has_waiting_rows, local_.exists("has_inbox_rows"));
  if (has_waiting_rows) return false;
  std::map<row_key, mirrored_row> newest;
  for (auto& change : std::exchange(changes, {})) {
    if (change.kind != row_kind::mirrored) continue;
    // The last change of a row has its values, but the first one tells whether the mirror lacks
    // it.
    const auto [row, is_first] = newest.try_emplace(std::move(change.key));
    row->second = {.values = std::move(change.values),
                   .exists = !change.is_delete(),
                   .is_new = is_first ? change.is_new : row->second.is_new};
  }
  const auto written = [&]() -> result<bool> {
    TALLYMESH_CHECK(replica_.begin_batch());
    TALLYMESH_TRY(const auto rejected, write_mirrors(replica_, plan_, std::move(newest)));
    // Only the applier can hold a rejected row with its transaction, so it repeats the batch.
    if (!rejected.empty()) return false;
    TALLYMESH_CHECK(take_back_side_effects());
    uncommitted_deletes_ = deletes_;
    TALLYMESH_CHECK(commit_transaction(settings));
    return true;
  }();
  if (written && *written) return true;
  const auto undone = local_.run("rollback");
  return written && !undone ? result<bool>(undone.error()) : written;
}

/// When the account or a contract changes, no event says which rows it gains or loses. If we
/// just went on, tables would lack rows, and mirrors would keep some that the account may no
/// longer read. So such a change ends this plan with the error expired, before any of these
/// events is applied.
result<void> applier_driver::check_for_new_rights(std::span<const chain_event> events) {
  const json::array own_account{chain_.self.home, chain_.self.name},
      own_party{chain_.self.home};
  bool has_changed = false;
  for (const auto& event : events) {
    // Such an event was checked before, or the last load has seen its effect.
    if (event.height() <= mirror_height_) continue;
    const bool is_party =
        std::ranges::count(tier_tables, event.table) > 0 && event.key.json == own_party;
    for (const auto& binding : plan_.tables) {
      // The row of our party also changes with a move or a new epoch. Only another tier changes
      // its rights.
      const bool is_account =
          is_party
              ? contracts::tier_named(text_at(event.after.json, "tier")) != binding.account.tier
              : event.table == accounts_table && event.key.json == own_account;
      const bool is_other_version = event.contract == binding.contract->name
                                    && event.version != binding.contract->version;
      if (!binding.receives || (!is_account && !is_other_version)) continue;
      has_changed = true;
      // If the version is newer than this plan, the next plan compares the tables with it, and
      // loads only what it must. If the version was replaced before this plan was made, no plan
      // has seen it. That forces a load, as a changed account does.
      if (!is_account && event.height() > plan_.height) continue;
      TALLYMESH_CHECK(local_.change_table(binding.settings.local, table_events::invalidated{}));
      TALLYMESH_CHECK(
          local_.set_state({{state_key::history_for, ""}, {state_key::loaded_for, ""}}));
    }
  }
  return has_changed ? make_error(errc::expired, "a contract or the account has changed")
                     : result<void>();
}

/// Some changes of the chain cannot be applied: without a key, no local row can be found
/// (R7.5), and a row that is sent from the log is written only by the application (L9). The
/// table then differs from the chain, so it is marked as unverified.
result<void> applier_driver::suspect_unapplied(std::span<const chain_event> events) {
  std::map<const table_binding*, const char*> causes;
  for (const auto& event : events) {
    const auto* binding = plan_.follower_of(event.table);
    if (!is_local(binding) || event.height() <= local_height_) continue;
    const bool is_erasure = event.kind == "erase";
    if (binding->rules.is_keyless
        && (is_erasure || event.action == "delete" || !event.before.json.is_null()))
      causes[binding] = "it has no key, and the chain has removed or changed rows";
    if (binding->sends_by_log && !is_erasure && !event.is_of_erasure && !event.anonymises
        && event.author != chain_.self.account
        && binding->is_logged(key_of(*binding, event.key.json).value_or(row_key())))
      causes[binding] = "rows that this database writes were changed on the chain";
  }
  for (const auto& [binding, cause] : causes) {
    TALLYMESH_CHECK(local_.suspect(binding->settings.local, cause));
  }
  return {};
}

/// Finds the operations that carry changes which were captured here, and which the tables
/// therefore have already. The author alone does not identify them, because the account also
/// sends requests and reversals, and a restored database can lack what it has once sent. So the
/// outbox is asked. Also updates `in_flight_`.
result<applier_driver::own_operation_map>
applier_driver::own_operations(std::span<const chain_event> events) {
  std::map<std::string, std::uint64_t> heights;
  own_operation_map operations;
  for (const auto& event : events)
    if (!plan_.reads_log() && is_local(plan_.follower_of(event.table))
        && event.author == chain_.self.account)
      heights[event.operation] = event.height();
  if (heights.empty()) return operations;
  // We also ask about the earlier operations, so that those which have got their outcome leave
  // `in_flight_`. `insert` keeps the heights that were just found.
  heights.insert(in_flight_.begin(), in_flight_.end());
  std::vector<std::string> candidates;
  for (const auto& [id, height] : heights)
    candidates.push_back(id);
  std::map<std::string, std::uint64_t> in_flight;
  TALLYMESH_CHECK(in_parts(candidates, [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto rows,
                  local_.select("own_operations", {{"operations", local_.sql().text_list(part)},
                                                   {"first", events.front().height()},
                                                   {"last", events.back().height()}}));
    for (const auto& row : rows) {
      const auto id = row["operation_id"];
      auto& operation = operations[chain_.self.account + " " + id];
      operation.inserted.insert(row_key::from_text(row["inserted_key"]));
      operation.is_overwrite = operation.is_overwrite || row.is_true("is_overwrite");
      if (row.is_true("is_in_flight") && heights.contains(id)) in_flight[id] = heights.at(id);
    }
    return {};
  }));
  in_flight_ = std::move(in_flight);
  return operations;
}

std::vector<row_change>
applier_driver::changes_in(std::span<const chain_event> events,
                           const own_operation_map& local_operations) const {
  std::vector<row_change> changes;
  for (const auto& event : events) {
    // Mirrors and the application's tables can be at different heights, and each skips the
    // events that it has had.
    if (is_mirror(event.table)) add_mirrored(changes, event);
    if (event.height() <= local_height_) continue;
    if (auto end = end_in(event)) changes.push_back(std::move(*end));
    const auto* binding = plan_.follower_of(event.table);
    if (!is_local(binding)
        || event.height() <= loaded_.table(binding->settings.local).receives_from.value_or(0))
      continue;
    take_back_erased_delete(changes, *binding, event);
    auto change = local_change_in(*binding, event);
    if (!change) continue;
    if (const auto own = local_operations.find(change->transaction);
        own != local_operations.end() && change->action != change_action::erase) {
      if (own->second.inserted.contains(change->key))
        change->is_new = true; // here, even if the chain had a row with this key
      // E3: an overwrite sends the whole row as it was captured. That can take back a change
      // of a partner which we have applied since. So it is applied like the change of a
      // partner.
      change->is_own = !own->second.is_overwrite || change->is_new || change->is_delete();
    }
    // R2.8: if a part has an operation id of this database, but carries no captured changes, it
    // takes back a discarded transaction. A person has confirmed that discard, so its deletes
    // do not pause again.
    if (event.part_of && event.author == chain_.self.account
        && change->action == change_action::remove && !change->is_own
        && created_ms_of(event.operation, binding->instance))
      change->confirmed = consent::many;
    append_change(changes, std::move(*change), event);
  }
  return changes;
}

void applier_driver::add_mirrored(std::vector<row_change>& changes,
                                  const chain_event& event) const {
  // R4.5: while mirrors can be the last copy of lost blocks, they get only erasures.
  if (event.height() <= mirror_height_ || (plan_.keeps_lost_rows && event.kind != "erase"))
    return;
  take_back_erased_delete(changes, *plan_.follower_of(event.table), event);
  auto change = mirrored_change_in(*plan_.follower_of(event.table), event);
  if (!change) return;
  append_change(changes, std::move(*change), event);
}

/// For long work with the gateway. The server ends an idle session.
result<void> applier_driver::keep_alive() {
  if (clock::now() - last_sign_of_life_ < 10s) return {};
  last_sign_of_life_ = clock::now();
  return local_.execute("keep_alive");
}

/// A trigger of the application on a mirror can write a shared table, and the capture would
/// send that to the chain (R2.2). A row writer without any writes finds such changes, and takes
/// them back.
result<void> applier_driver::take_back_side_effects() {
  TALLYMESH_TRY(const auto written, write_local_rows(replica_, plan_, {}, local_height_));
  const auto& violations = written.violations;
  if (violations.empty()) return {};
  return make_error(errc::bad_config, "a trigger on a mirror changes a shared table: "
                                          + violations.begin()->second.problem);
}

// --- Effects

/// Runs the applier through one batch. An error rolls back the whole transaction, also that of
/// the caller of a nested batch.
result<applying::commit> applier_driver::apply(applying::batch_received batch,
                                               batch_settings settings) {
  if (!settings.is_nested) uncommitted_deletes_ = deletes_;
  batch.deletes = uncommitted_deletes_;
  batch.time_ms = time_ms_;
  batch_ = {std::move(settings)};
  for (applying::event next = std::move(batch);;)
    for (auto& effect : machine_.handle(std::exchange(next, {}))) {
      auto answered = std::visit([&](auto& request) { return carry_out(request); }, effect);
      if (!answered) {
        std::ignore = local_.run("rollback");
        return answered.error();
      }
      if (auto* done = std::get_if<applying::commit>(&effect)) return std::move(*done);
      if (*answered) next = std::move(**answered);
    }
}

result<void> applier_driver::begin_batch() {
  if (batch_.is_in_transaction) return {};
  batch_.is_in_transaction = true;
  return batch_.is_nested ? replica_.begin_page() : replica_.begin_batch();
}

result<void> applier_driver::commit_transaction(const batch_settings& settings) {
  if (uncommitted_deletes_ != deletes_)
    TALLYMESH_CHECK(
        local_.set_state({{state_key::deletes_applied, uncommitted_deletes_.to_text()}}));
  if (settings.before_commit) TALLYMESH_CHECK(settings.before_commit());
  TALLYMESH_CHECK(claim_mirror_height(local_, plan_, settings.mirror_height));
  TALLYMESH_CHECK(local_.execute("commit_batch"));
  deletes_ = uncommitted_deletes_;
  return {};
}

/// Nothing if its table does not receive now.
std::optional<row_change> applier_driver::inbox_change_in(const text_row& row) const {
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
      .is_beyond_retry = row.is_true("is_beyond_retry"),
      .replaced = row.number("replaced"),
      .weight = row.number("weight"),
      .time_ms = row.number("changed_ms")};
  if (change.key.table == transaction_ends_table) {
    change.kind = row_kind::open_transaction;
    return change;
  }
  if (plan_.follower_of(change.key.table) == nullptr) return std::nullopt;
  if (is_mirror(change.key.table)) change.kind = row_kind::mirrored;
  change.origin = row_key::from_text(row["origin_key"]);
  change.has_left = row.is_true("has_left");
  change.was_deleted = row.is_true("was_deleted");
  change.deleted_by = row["deleted_by"];
  // The inbox has no values, so those of an upsert must be fetched.
  if (change.action == change_action::upsert) change.action = change_action::refresh;
  const auto& binding = *plan_.follower_of(change.key.table);
  change.fields = present_names(*binding.declared, words_in(row["fields"]));
  change.identity = row["row_identity"];
  // The inbox has an insert of the row if the key is among its changed fields.
  change.is_new = change.fields.contains(binding.rules.key.front());
  if (const auto key =
          binding.identities.empty() ? value_map() : key_values(*binding.declared, change.key))
    change.identities = ids_of(binding.identities, *key);
  return change;
}

applier_driver::answer applier_driver::carry_out(const applying::read_inbox& request) {
  applying::inbox_read inbox;
  for (const auto& [table, count] : request.counted)
    if (const auto* binding = plan_.follower_of(table); is_local(binding)) {
      // In a nested batch, a count that meets a lock could end the caller's transaction, so we
      // ask first. Otherwise no transaction is open yet, and the count fails as overloaded.
      TALLYMESH_TRY(const bool is_locked,
                    batch_.is_nested ? replica_.is_locked(*binding) : binding->is_blocked);
      const auto size =
          is_locked ? make_error(errc::overloaded, locked_problem)
                    : local_.number("count_rows_up_to",
                                    {{"table", binding->table.sql_name}, {"count", count}});
      if (!size && size.error().code != errc::overloaded) return size.error();
      if (size)
        inbox.table_sizes[table] = *size;
      else
        inbox.locked_tables.insert(table);
    }
  TALLYMESH_TRY(const bool has_rows, local_.exists("has_inbox_rows"));
  if (!has_rows) return inbox;
  // R6.3: `unfollowed` has the keys that a row has moved from or to, and whose other key we
  // have not looked up yet. `by_number` keeps each row of the inbox once, in ascending order.
  std::set<row_key> unfollowed;
  std::map<std::uint64_t, row_change> by_number;
  const auto add = [&](const result<std::vector<text_row>>& rows) -> result<void> {
    if (!rows) return rows.error();
    for (const auto& row : *rows)
      if (auto change = inbox_change_in(row)) {
        if (change->has_left || !change->origin.empty()) unfollowed.insert(change->key);
        by_number.try_emplace(row.number("number"), std::move(*change));
      }
    return {};
  };
  TALLYMESH_CHECK(in_parts(request.keys, [&](const auto& part) {
    return add(local_.select("matching_inbox_rows", has_row_key(local_.sql(), part)));
  }));
  TALLYMESH_CHECK(in_parts(request.links, [&](const auto& part) {
    return add(local_.select("inbox_rows_of_links", {{"links", local_.sql().text_list(part)}}));
  }));
  for (auto& [number, change] : by_number)
    inbox.changes.push_back(std::move(change));
  const auto follow = [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto moves,
                  local_.select("inbox_moves", {{"keys", local_.sql().key_list(part)}}));
    for (const auto& row : moves)
      for (const auto* column : {"row_key", "origin_key"})
        if (const auto key = row_key::from_text(row[column]);
            !request.keys.contains(key) && inbox.linked.insert(key).second)
          unfollowed.insert(key);
    return {};
  };
  using enum applying::read_inbox::reach;
  while (request.moves != none && !unfollowed.empty()) {
    TALLYMESH_CHECK(in_parts(std::exchange(unfollowed, {}), follow));
    if (request.moves == one_step) break;
  }
  return inbox;
}

applier_driver::answer applier_driver::carry_out(const applying::fetch_rows& request) {
  applying::rows_fetched fetched;
  std::map<const table_binding*, std::vector<row_key>> by_table;
  for (const auto& row : request.rows)
    if (!row.with_history) by_table[plan_.follower_of(row.key.table)].push_back(row.key);
  for (auto& [binding, keys] : by_table) {
    TALLYMESH_CHECK(fetch_together(*binding, std::move(keys), fetched.rows));
  }
  for (const auto& row : request.rows) {
    if (fetched.rows.contains(row.key)) continue;
    TALLYMESH_TRY(fetched.rows[row.key], fetch_row(row));
    // See rows_fetched::inserted_again.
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

std::uint64_t applier_driver::height_of(const table_binding& binding) const {
  return binding.settings.is_mirror() ? batch_.mirror_height : batch_.height;
}

/// Fetches rows of one table with few requests, and leaves out those that need one of their
/// own. The node's audit log records this kind of request as an export, so it is used only for
/// many rows. `keys` must be sorted.
result<void> applier_driver::fetch_together(const table_binding& binding,
                                            std::vector<row_key> keys,
                                            std::map<row_key, chain_row>& rows) {
  constexpr std::size_t min_rows = 50, max_query_bytes = 6000;
  if (keys.size() < min_rows) return {};
  for (auto key = keys.begin(); key != keys.end();) {
    std::string selected;
    for (; key != keys.end() && selected.size() < max_query_bytes; ++key) {
      selected += (selected.empty() ? "" : ".") + key->hex;
      // A row counts as absent unless the answer has it. But a snapshot lacks retired rows
      // (R1.6), so in a table whose rows retire, a missing row needs its own request.
      if (!binding.declared->retire) rows[*key] = {};
    }
    std::string after;
    do {
      const auto encoded = chain_.node.snapshot_page(
          binding.settings.chain,
          {{"at", height_of(binding)}, {"keys", selected}, {"after", unless_empty(after)}});
      if (!encoded && is_absent_or_forbidden(encoded.error())) break;
      if (!encoded) return encoded.error();
      TALLYMESH_TRY(const auto page, decode<table_page>(as_bytes(*encoded)));
      for (const auto& found : page.rows)
        if (const row_key name{binding.settings.chain, to_hex(found.key)};
            std::ranges::binary_search(keys, name))
          rows[name] = received_row(binding, decode<value_map>(found.row), found.anonymised);
      after = page.next;
    } while (!after.empty());
    TALLYMESH_CHECK(keep_alive());
  }
  return {};
}

/// Nothing if the node says that there is no such row for this account. A retired row has its
/// last values (R1.6).
result<std::optional<api::row_entry>>
applier_driver::row_at(const table_binding& binding, const row_key& key, std::uint64_t height) {
  const auto key_parts = key_values(*binding.declared, key);
  if (!key_parts) return std::nullopt;
  const auto response = chain_.node.row_details(
      key.table, key_texts(*binding.declared, *key_parts), {{"at", height}});
  if (!response && !is_absent_or_forbidden(response.error())) return response.error();
  if (response) return *response;
  if (!binding.declared->retire) return std::nullopt;
  TALLYMESH_TRY(auto last, last_change_of(chain_.node, *binding.declared, key, height));
  if (last.state != chain_row::presence::retired) return std::nullopt;
  api::row_entry retired;
  retired.row.json = std::move(last.row);
  return retired;
}

result<chain_row> applier_driver::fetch_row(const applying::fetch_rows::request& request) {
  const auto& binding = *plan_.follower_of(request.key.table);
  TALLYMESH_TRY(const auto present, row_at(binding, request.key, height_of(binding)));
  chain_row row;
  if (present) {
    const auto& declared = *binding.declared;
    row = received_row(binding,
                       declared.retire && binding.settings.is_mirror()
                           ? fitting_values(declared, present->row.json)
                           : typed_row(declared, present->row.json),
                       present->anonymised.value_or(std::vector<std::string>()));
    if (row.state != chain_row::presence::present) return row;
  }
  if (!request.with_history) return row;
  // Only the history since the table may have missed changes counts. An earlier delete was
  // applied, or a person has decided to keep the row, and a catch-up must not delete it again.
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
  // The applier asks again after it has met a locked row. Give the application time to commit.
  if (batch_.was_locked) std::this_thread::sleep_for(lock_pause);
  const bool has_no_lock = !batch_.is_in_transaction && !batch_.is_nested;
  TALLYMESH_CHECK(begin_batch());
  // While sessions of the application queue for a row, it is never free, so we must queue too.
  // We do that only while we hold no lock, and so cannot deadlock with them.
  if (has_no_lock && request.keys.contains(busy_row_) && replica_.may_wait())
    TALLYMESH_CHECK(wait_for_row(replica_, plan_, std::exchange(busy_row_, {})));
  applying::rows_locked reply;
  if (request.keys.empty()) return reply;
  // All rows of a locked table count as locked, and are not read. The keys are sorted by table,
  // so each table is asked once.
  auto lockable = request;
  for (auto key = request.keys.begin(); key != request.keys.end();) {
    const auto& table = key->table;
    TALLYMESH_TRY(const bool is_locked, replica_.is_locked(*plan_.follower_of(table)));
    for (; key != request.keys.end() && key->table == table; ++key)
      if (is_locked) {
        reply.rows[lockable.keys.extract(*key).value()].state =
            applying::local_row::presence::locked;
        lockable.deleted.erase(*key);
      }
  }
  TALLYMESH_TRY(auto rows_of_free_tables, lock_local_rows(local_, plan_, lockable));
  rows_of_free_tables.merge(reply.rows); // the few into the many
  reply.rows = std::move(rows_of_free_tables);
  TALLYMESH_TRY(const auto unsent, unsent_among(local_, plan_, batch_.height, lockable.keys));
  batch_.was_locked = false;
  for (auto& [key, row] : reply.rows) {
    if (unsent.contains(key)) row.unsent = unsent.at(key);
    // A blocked table reports its rows as locked too, but waiting would not help there.
    // `receiver_of` finds no blocked table.
    if (row.state == applying::local_row::presence::locked
        && plan_.receiver_of(key.table) != nullptr) {
      batch_.was_locked = true;
      busy_row_ = key;
    }
  }
  TALLYMESH_CHECK(add_unsent_entries(reply.rows));
  // The inbox is mostly empty, which is quicker to find out than looking up many keys.
  constexpr std::size_t few_keys = 20;
  TALLYMESH_TRY(const bool may_have_rows,
                request.keys.size() <= few_keys ? true : local_.exists("has_inbox_rows"));
  if (!may_have_rows) return reply;
  TALLYMESH_CHECK(in_parts(request.keys, [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto rows,
                  local_.select("matching_inbox_numbers", has_row_key(local_.sql(), part)));
    for (const auto& row : rows)
      reply.inbox[row.number("number")] = row_key::from_text(row["row_key"]);
    return {};
  }));
  return reply;
}

/// Finds out exactly which local changes the chain lacked at the height of the batch (E3). The
/// applier adds their differences to the chain's counters, so one entry too many would count
/// twice.
///
/// The outbox alone does not tell: the chain can have executed an entry before the sender
/// stores that outcome. `in_flight_` has the operations that we have seen in blocks. If an
/// entry remains in doubt, the row gets no entries at all, and so it waits.
result<void> applier_driver::add_unsent_entries(std::map<row_key, applying::local_row>& rows) {
  using outbox = applying::local_row::outbox;
  std::map<std::string, std::set<row_key>> changed;
  for (const auto& [key, row] : rows)
    if (row.unsent == outbox::changed && row.state == applying::local_row::presence::present)
      changed[key.table].insert(key);
  const auto add = [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(auto found, read_entries_of_rows(local_, plan_, nullptr,
                                                   {part.begin(), part.end()}, batch_.height));
    for (const auto& key : part) {
      auto& row = rows.at(key);
      bool is_known = true;
      for (auto& stored : found[key]) {
        if (!stored.change.is_captured) continue;
        const auto sent = in_flight_.find(stored.change.operation);
        const bool may_be_executed = sent != in_flight_.end() && sent->second <= batch_.height;
        const bool is_pending =
            stored.status == entry_status::pending || stored.status == entry_status::loading;
        // See `in_flight_`: the height 0 marks an operation that was sent before our start.
        // While its entry is pending, we cannot tell whether the chain has it. Once the entry
        // has its outcome, the query returns it only if the chain lacked it at the height of
        // the batch.
        const bool is_height_unknown = may_be_executed && sent->second == 0;
        if (stored.status == entry_status::discarded || stored.change.is_in_doubt
            || stored.change.is_reversal || stored.reason == "outcome_unknown"
            || (is_height_unknown && is_pending))
          is_known = false;
        else if (!may_be_executed || is_height_unknown)
          row.unsent_entries.push_back(std::move(stored.change));
      }
      if (!is_known) row.unsent_entries.clear();
      if (is_known && row.unsent_entries.empty()) row.unsent = outbox::none;
    }
    return {};
  };
  for (const auto& [table, keys] : changed) {
    TALLYMESH_CHECK(in_parts(keys, add));
  }
  return {};
}

applier_driver::answer applier_driver::carry_out(applying::write_rows& request) {
  // The applier writes a row of a mirror only by an insert, which also replaces a present row.
  // Any other action removes the row.
  std::map<row_key, mirrored_row> mirrored;
  for (auto& write : request.writes)
    if (is_mirror(write.key.table))
      mirrored[write.key] = {std::move(write.values),
                             write.action == applying::row_write::kind::insert};
  std::erase_if(request.writes,
                [&](const auto& write) { return mirrored.contains(write.key); });
  TALLYMESH_TRY(auto written, write_local_rows(replica_, plan_, request.writes, batch_.height));
  if (written.violations.empty() && !mirrored.empty()) {
    TALLYMESH_TRY(written.violations, write_mirrors(replica_, plan_, std::move(mirrored)));
    TALLYMESH_CHECK(take_back_side_effects());
  }
  std::set<const table_binding*> overwritten;
  for (const auto& write : request.writes)
    if (!write.copied.empty() && !write.copies_in_doubt)
      overwritten.insert(plan_.follower_of(write.key.table));
  // R6.6: without a capture, an overwritten local value is our only sign that the application
  // writes these rows. It may have changed others too.
  for (const auto* binding : overwritten)
    if (!binding->settings.sends() || binding->sends_by_log) {
      TALLYMESH_CHECK(
          local_.suspect(binding->settings.local,
                         "the chain has overwritten local changes, which `undo` lists"));
    }
  return written;
}

applier_driver::answer applier_driver::carry_out(const applying::roll_back&) {
  batch_.is_in_transaction = false;
  TALLYMESH_CHECK(batch_.is_nested ? replica_.end_page(/*is_kept=*/false)
                                   : local_.run_all({"rollback"}));
  return std::nullopt;
}

applier_driver::answer applier_driver::carry_out(const applying::commit& request) {
  const auto& sql = local_.sql();
  TALLYMESH_CHECK(begin_batch());
  TALLYMESH_CHECK(in_parts(request.resolved, [&](const auto& part) {
    return local_.execute("delete_inbox_rows", {{"numbers", number_list(part)}});
  }));
  for (const auto& restated : request.new_statuses) {
    TALLYMESH_CHECK(in_parts(restated.second, [&](const auto& part) {
      return local_.execute("set_inbox_status", {{"status", constant(restated.first)},
                                                 {"numbers", number_list(part)}});
    }));
  }
  std::map<std::string, std::vector<std::string>> merged;
  for (const auto& [former, group] : request.merged)
    merged[group].push_back(former);
  for (const auto& group : merged) {
    TALLYMESH_CHECK(in_parts(group.second, [&](const auto& part) {
      return local_.execute(
          "rename_groups", {{"group", sql.text(group.first)}, {"groups", sql.text_list(part)}});
    }));
  }
  TALLYMESH_CHECK(local_.append_to_inbox(request.held));
  for (const auto& table : request.differing) {
    TALLYMESH_CHECK(local_.suspect(plan_.follower_of(table)->settings.local,
                                   "it has kept rows or values that the chain does not have"));
  }
  uncommitted_deletes_ = request.deletes;
  TALLYMESH_CHECK(batch_.is_nested ? replica_.end_page(/*is_kept=*/true)
                                   : commit_transaction(batch_));
  has_untried_ = has_untried_ || request.has_untried;
  // A rejected row can pass once its parent has arrived, or another row has given up a unique
  // value. So all of the inbox is tried soon if rows have left it or were erased, or if new
  // ones are stuck.
  const auto is_stuck = [](const row_change& change) {
    return change.status != inbox_status::waiting;
  };
  if ((request.written > 0 && (!request.resolved.empty() || request.has_erased))
      || std::ranges::any_of(request.held, is_stuck))
    next_retry_ = std::min(next_retry_, clock::now() + 1s + 10 * retry_time_);
  return std::nullopt;
}

} // namespace tallymesh::tally::sync
