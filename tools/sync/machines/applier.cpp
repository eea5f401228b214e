#include "tools/sync/machines/applier.hpp"

#include <algorithm>

namespace tallymesh::tally::sync::applying {

namespace {

/// After so many, locked rows wait in the inbox, and the others go on.
constexpr std::size_t max_lock_attempts = 3;
/// Each rejected row can take others along that refer to it, so a batch could need many.
constexpr std::size_t max_write_attempts = 4;
/// Follows the problem of a row that is cleared.
constexpr char erased_note[] = "; it is erased, ";

bool has_value(const value_map& row, const std::string& name, const value& expected) {
  const auto* found = find(row, name);
  return found != nullptr && *found == expected;
}

bool chain_had(const chain_row& row, const std::string& name, const value& local) {
  return std::ranges::any_of(
      row.past, [&](const value_map& past) { return has_value(past, name, local); });
}

bool chain_had(const chain_row& row, const value_map& local) {
  return std::ranges::any_of(row.past, [&](const value_map& past) {
    return std::ranges::all_of(
        past, [&](const auto& field) { return has_value(local, field.first, field.second); });
  });
}

bool is_same_in_inbox(const row_change& left, const row_change& right) {
  const auto stored = [](const row_change& change) {
    return std::tie(change.action, change.fields, change.was_erased, change.transaction,
                    change.status, change.confirmed, change.problem, change.awaited,
                    change.origin, change.has_left, change.was_deleted, change.is_emptied,
                    change.is_beyond_retry, change.anonymised);
  };
  return stored(left) == stored(right);
}

/// Only a confirmed attempt finds out what stops a cascade, so the later ones keep its reason.
violation cause_of_wait(const row_change& change, violation found) {
  const std::string failed = "the last retry has failed: ";
  if (change.confirmed > consent::many) {
    found.problem.insert(0, failed);
  } else if (change.problem.starts_with(failed)) {
    found.problem = change.problem.substr(0, change.problem.find(erased_note));
    found.is_beyond_retry = change.is_beyond_retry;
  }
  return found;
}

/// R7.2: whether the local table lacks the row of this held change, or has another with its
/// key. The rows of a snapshot have no changed fields.
bool is_missing(const row_change& change, inbox_status status) {
  return !change.is_delete()
         && (change.is_new || (change.fields.empty() && status != inbox_status::waiting));
}

/// R4.2: an erased row that cannot be deleted loses its shared values instead.
bool is_cleared(const row_change& change, inbox_status status) {
  return status == inbox_status::referenced && change.action == change_action::erase;
}

/// The action for a row that gets a request to fetch it, and has this action already.
change_action with_request(change_action earlier, change_action request) {
  using enum change_action;
  if (earlier == upsert) return upsert;
  // R1.4: the row that the chain has deleted was another one.
  if (request == keep || request == withdraw) return request;
  if (earlier == remove || earlier == erase || earlier == withdraw) return earlier;
  return earlier == keep && request != repair ? keep : std::max(earlier, request);
}

} // namespace

std::vector<effect> applier::handle(event happened) {
  std::visit([this](auto& content) { on(std::move(content)); }, happened);
  return std::exchange(effects_, {});
}

void applier::on(batch_received batch) {
  batch_ = {phase::reading_inbox, batch.now_ms,           std::move(batch.changes),
            batch.inbox_keys,     std::move(batch.ended), batch.inbox_keys};
  for (const auto& change : batch_.received)
    batch_.keys.insert(change.key);
  if (batch_.keys.empty()) return finish();
  effects_.emplace_back(read_inbox{batch_.keys});
}

/// R6.3: both keys of a row that moves must be in one batch. Returns whether some were missing.
bool applier::reads_linked_rows(const inbox_read& inbox) {
  std::multimap<row_key, row_key> links;
  for (const auto& [key, origin] : inbox.moves)
    links.insert({{key, origin}, {origin, key}});
  if (links.empty()) return false;
  std::vector<row_key> reached(batch_.keys.begin(), batch_.keys.end());
  const auto known = reached.size();
  for (std::size_t i = 0; i < reached.size(); ++i)
    for (auto [link, end] = links.equal_range(reached[i]); link != end; ++link)
      if (batch_.keys.insert(link->second).second) reached.push_back(link->second);
  if (reached.size() > known) effects_.emplace_back(read_inbox{batch_.keys});
  return reached.size() > known;
}

void applier::on(inbox_read inbox) {
  TALLYMESH_INVARIANT(batch_.now == phase::reading_inbox);
  if (reads_linked_rows(inbox)) return;
  batch_.paused_tables = std::move(inbox.paused_tables);
  for (const auto& parent : inbox.parents)
    for (const auto& link : parent.identities)
      if (is_missing(parent, parent.status)) batch_.missing_parents[link] = parent.status;
  // R1.4: a delete can be stored after a request that came while its batch was running.
  std::stable_partition(inbox.changes.begin(), inbox.changes.end(),
                        [](const row_change& change) { return change.is_delete(); });
  for (const auto& change : inbox.changes) {
    fold(change);
    batch_.tasks.at(change.key).stored.push_back(change);
  }
  for (auto& change : std::exchange(batch_.received, {}))
    if (!change.is_own || batch_.tasks.contains(change.key)) fold(std::move(change));
  for (auto& [key, row] : batch_.tasks) {
    if (row.change.status == inbox_status::paused) hold(row, inbox_status::paused); // R4.3
    // R2.6: the rest of its transaction is only in batches that come from the inbox.
    const auto* stuck =
        row.stored.empty() || batch_.inbox_keys.contains(key) ? nullptr : &row.stored.front();
    if (stuck != nullptr && !stuck->transaction.empty() && !row.has_erasure
        && (stuck->status == inbox_status::rejected || stuck->status == inbox_status::behind))
      hold(row, stuck->status, stuck->problem);
    std::erase_if(row.change.awaited,
                  [&](const auto& name) { return batch_.ended.contains(name); });
    if (row.has_erasure || row.change.was_erased) row.change.awaited.clear(); // R4.2
    if (!row.change.awaited.empty()) hold(row, inbox_status::incomplete);     // R2.7
  }
  hold_dependents();

  fetch_rows missing;
  for (const auto& [key, row] : batch_.tasks) {
    const bool is_old_delete = row.change.is_delete() && !row.stored.empty();
    const bool repairs = row.change.action == change_action::repair;
    const bool has_moved = !row.change.origin.empty();
    if (row.held ? row.change.needs_values() && !row.change.anonymised.empty()
                 : row.change.needs_values() || row.catches_up || is_old_delete)
      missing.rows.push_back({key, row.catches_up || repairs || has_moved, repairs});
  }
  if (missing.rows.empty()) return lock();
  batch_.now = phase::fetching;
  effects_.emplace_back(std::move(missing));
}

void applier::fold(row_change later) {
  using enum change_action;
  const auto [place, is_first] = batch_.tasks.try_emplace(later.key, task{later});
  auto& row = place->second;
  // R4.7: if the row were erased as a whole, it would no longer be on its way to a new key.
  const auto comes_from_here = [&](const auto& other) {
    return other.second.change.origin == later.key;
  };
  if (later.is_earlier_key && row.change.has_left
      && std::ranges::any_of(batch_.tasks, comes_from_here))
    return;
  row.order = ++batch_.folded;
  row.catches_up = row.catches_up || later.action == catch_up;
  row.has_erasure = row.has_erasure || later.action == erase;
  if (!later.transaction.empty()) row.transactions.insert(later.transaction);
  follow_move(row, later);
  if (is_first) return;

  auto& change = row.change;
  for (auto& [name, old] : later.before)
    if (!change.fields.contains(name)) put(change.before, name, std::move(old));
  change.fields.merge(later.fields);
  change.awaited.merge(later.awaited);
  // Otherwise the local row here is not the one that has lost these fields.
  if (later.number != 0 || !change.has_left) change.anonymised.merge(later.anonymised);
  const bool was_erased = change.was_erased || change.action == erase || later.was_erased;
  // A change of the chain has a transaction, and replaces the action. A request has none.
  const auto action = later.needs_values() && later.transaction.empty()
                          ? with_request(change.action, later.action)
                      : later.action == remove && was_erased ? erase
                                                             : later.action;
  // After an insert of the application, the local row is no longer the erased one.
  change.was_erased = was_erased && action != erase && action != keep && action != withdraw
                      && !(later.is_own && later.is_new);
  change.is_new = change.is_new || (later.is_new && !later.is_own);
  if (later.action == upsert) {
    change.values = std::move(later.values);
    change.parents = std::move(later.parents);
  }
  if (std::exchange(change.action, action) == action) return;
  change.status = inbox_status::waiting;
  change.confirmed = consent::none;
}

/// R6.3. `row` has the state before the change, unless that is its first one.
void applier::follow_move(task& row, const row_change& later) {
  auto& change = row.change;
  if (later.number != 0) { // the inbox has what earlier batches have found
    if (!later.origin.empty()) change.origin = later.origin;
    change.has_left = change.has_left || later.has_left;
    change.was_deleted = change.was_deleted || later.was_deleted;
  }
  // The application has put another row here, or has removed this one.
  const bool is_replaced = later.is_own && (later.is_new || later.is_delete());
  if (is_replaced || later.action == change_action::keep
      || later.action == change_action::withdraw)
    change.has_left = change.was_deleted = false;
  if (is_replaced) change.origin = {};
  if (is_replaced) change.anonymised.clear();
  if (later.is_own) return;
  if (const auto former =
          batch_.tasks.find(change.origin); // R4.7: the local row is still there
      former != batch_.tasks.end() && former->second.change.has_left && later.number == 0)
    former->second.change.anonymised.insert(later.anonymised.begin(), later.anonymised.end());
  if (!later.new_key.empty()) {
    const bool is_local_row =
        change.origin.empty() && !change.has_left && !change.was_erased && !change.was_deleted;
    batch_.moving[later.new_key] = is_local_row ? change.key : std::exchange(change.origin, {});
    change.has_left = change.has_left || is_local_row;
  } else if (later.ends_rekey) {
    change.origin = std::exchange(batch_.moving[change.key], {});
    change.has_left = change.origin != change.key; // also if it was deleted
    if (change.has_left) return;
    // The local row is back. What was deleted or erased here was a row in between.
    change.origin = {};
    change.was_deleted = change.was_erased = false;
    if (change.action == change_action::erase) change.action = change_action::remove;

  } else if (later.is_delete() && later.number == 0) {
    change.was_deleted = true;

    const auto former = batch_.tasks.find(std::exchange(change.origin, {}));
    if (later.action != change_action::erase || former == batch_.tasks.end()) return;
    auto& [key, left] = *former; // R4.2: the local row is still there
    left.has_erasure = true;
    if (!std::exchange(left.change.has_left, false)) return;
    if (left.change.is_delete()) left.change.action = change_action::erase;
    left.change.was_erased = !left.change.is_delete();
    left.change.status = inbox_status::waiting;
  }
}

void applier::on(rows_fetched answer) {
  TALLYMESH_INVARIANT(batch_.now == phase::fetching);
  for (auto& [key, fetched] : answer.rows) {
    auto& row = batch_.tasks.at(key);
    row.fetched = std::move(fetched);
    row.is_inserted_again = answer.inserted_again.contains(key);
    // R1.2: the row has come back while its delete waited, and the account could not see that.
    if (row.change.is_delete() && row.fetched.state == chain_row::presence::present) {
      row.change.was_erased = row.change.action == change_action::erase;
      row.change.action = change_action::catch_up;
      row.change.confirmed = consent::none;
      row.catches_up = true;
    }
  }
  lock();
}

void applier::lock() {
  lock_rows request;
  for (auto& [key, row] : batch_.tasks) {
    row.write.reset();
    row.is_anonymised = false;
    if (!row.change.anonymised.empty() && !row.rejects_anonymising) {
      request.keys.insert(key);
      request.anonymised.insert(key);
    }
    if (row.held && !is_cleared(row.change, *row.held)) continue;
    request.keys.insert(key);
    const bool deletes =
        row.change.is_delete() || row.fetched.state >= chain_row::presence::deleted;
    if (deletes || row.change.was_erased || row.change.has_left || !row.change.origin.empty())
      request.deleted.insert(key);
    if (deletes) ++request.deletes[key.table];
  }
  std::erase_if(request.deletes,
                [](const auto& table) { return table.second < min_emptying_deletes; });
  batch_.has_deletes = !request.deleted.empty();
  if (request.keys.empty()) return finish();
  batch_.now = phase::locking;
  effects_.emplace_back(std::move(request));
}

void applier::on(rows_locked answer) {
  TALLYMESH_INVARIANT(batch_.now == phase::locking);
  const auto is_locked = [](const auto& row) {
    return row.second.state == local_row::presence::locked;
  };
  if (std::ranges::any_of(answer.rows, is_locked)
      && ++batch_.lock_attempts < max_lock_attempts) {
    effects_.emplace_back(roll_back{});
    return lock();
  }
  // E3: an entry was given up after the inbox was read, so what it asks for is not folded in.
  for (const auto& [number, key] : answer.inbox)
    if (std::ranges::count(batch_.tasks.at(key).stored, number, &row_change::number) == 0)
      answer.rows.at(key).state = local_row::presence::locked;
  for (const auto& [key, local] : answer.rows)
    if (auto& row = batch_.tasks.at(key); !row.held || is_cleared(row.change, *row.held))
      plan(row, local);
  carry_moved_rows(answer.rows);
  pause_mass_deletes(answer.table_sizes);
  hold_dependents();
  for (const auto& [key, local] : answer.rows)
    plan_anonymising(batch_.tasks.at(key), local);

  std::map<std::size_t, row_write> ordered;
  for (const auto& [key, row] : batch_.tasks)
    if (row.write) ordered.emplace(row.order, *row.write);
  if (ordered.empty()) return finish();
  write_rows request;
  for (auto& [order, write] : ordered)
    request.writes.push_back(std::move(write));
  batch_.now = phase::writing;
  effects_.emplace_back(std::move(request));
}

void applier::plan(task& row, const local_row& local) {
  using enum row_write::kind;
  auto& change = row.change;
  const bool is_erasure = change.action == change_action::erase;
  // E3. An erasure waits only if the local row can be a new one (R4.2).
  if (local.state == local_row::presence::locked
      || (is_erasure ? local.unsent == local_row::outbox::created
                     : local.unsent != local_row::outbox::none))
    return hold(row, inbox_status::waiting);
  row.has_unsent = local.unsent != local_row::outbox::none;
  if (change.is_delete()) {
    if (local.state != local_row::presence::present) return;
    row.write = {change.key, !is_erasure ? remove : row.held ? clear : erase};
    row.write->cascades = change.confirmed == consent::cascade;
    return;
  }
  // R4.7: only a later block tells whether the row goes, or stays without some fields.
  if (change.needs_values() && row.fetched.is_erased_later)
    return hold(row, inbox_status::waiting);
  if (change.needs_values() && row.fetched.state != chain_row::presence::present)
    return plan_missing(row, local);
  if (change.needs_values() && !row.fetched.problem.empty())
    return hold(row, inbox_status::rejected, row.fetched.problem);
  if (change.needs_values()) {
    change.values = row.fetched.values;
    change.parents = row.fetched.parents;
  }
  // The other row may be one that is deleted now, as when only the case of a key changes.
  if (local.state == local_row::presence::ambiguous && !batch_.has_deletes)
    return hold(row, inbox_status::rejected,
                "the database takes the key of another row for the same");
  if (const bool exists = local.state == local_row::presence::present;
      !exists || change.was_erased)
    row.write = {change.key, exists ? replace : insert, change.values};
  else if (change.has_left || !change.origin.empty())
    row.write = {change.key, displace, change.values};
  else
    plan_update(row, local);
}

/// R6.3. If either row is held, `hold_moves` takes the writes back.
void applier::carry_moved_rows(const std::map<row_key, local_row>& local) {
  for (auto& [key, row] : batch_.tasks) {
    if (row.write) row.write->has_left = row.change.has_left;
    const auto former = batch_.tasks.find(row.change.origin);
    if (former == batch_.tasks.end() || !former->second.change.has_left) continue;
    auto& left = former->second.write;
    const auto source = local.find(former->first);
    if (left) left->has_moved = row.held || row.write;
    if (row.write && source != local.end()
        && source->second.state == local_row::presence::present)
      row.write->origin = former->first;
  }
}

void applier::plan_update(task& row, const local_row& local) {
  const auto& change = row.change;
  row_write write{change.key};
  for (const auto& [name, target] : change.values) {
    const auto* present = find(local.values, name);
    if (present != nullptr && *present == target) continue;
    const bool is_outdated = row.catches_up && present != nullptr // R1.5
                             && (present->is_null() || chain_had(row.fetched, name, *present));
    if (!change.fields.contains(name) && !is_outdated) { // R1.1
      row.differs = row.differs || row.catches_up;
      continue;
    }
    write.values.emplace_back(name, target);
    // The history does not show the values of a field that a vote has removed.
    const bool is_of_chain =
        present != nullptr
        && (present->is_null()
            || (!target.is_null() && has_value(change.before, name, *present)));
    if (!is_of_chain) write.copied.insert(name); // R4.1
  }
  if (!write.values.empty()) row.write = std::move(write);
}

/// R4.7: these fields are written also if the rest of the row waits. Where the chain shows no
/// value for one, it is cleared.
void applier::plan_anonymising(task& row, const local_row& local) {
  const auto& change = row.change;
  row.is_anonymised = !change.anonymised.empty() && !row.rejects_anonymising
                      && local.state != local_row::presence::locked
                      && local.anonymised != local_row::identity::unknown;
  if (!row.is_anonymised || local.state != local_row::presence::present
      || local.anonymised == local_row::identity::other
      || (row.write && row.write->action != row_write::kind::update))
    return;
  auto& write = row.write ? *row.write : row.write.emplace(row_write{change.key});
  const auto& values = change.needs_values() ? row.fetched.values : change.values;
  for (const auto& name : change.anonymised) {
    // If the local row has left, the values under its key are those of another row.
    const auto* target = change.is_delete() || change.has_left ? nullptr : find(values, name);
    write.copied.erase(name);
    if (has_value(local.values, name, target != nullptr ? *target : value())) continue;
    if (target != nullptr)
      put(write.values, name, *target);
    else
      write.cleared.insert(name);
  }
  if (write.values.empty() && write.cleared.empty()) row.write.reset();
}

/// R1.2: the row stays, unless the chain has deleted it, and either had exactly this row or a
/// person has asked for a repair.
void applier::plan_missing(task& row, const local_row& local) {
  if (local.state != local_row::presence::present) return;
  const auto state = row.fetched.state;
  const bool catches_up = row.change.action == change_action::catch_up;
  const bool repairs = row.change.action == change_action::repair;
  const bool withdraws = row.change.action == change_action::withdraw;
  if (withdraws) {
    row.change.confirmed = std::max(row.change.confirmed, consent::many);
    row.change.origin = {}; // no row arrives here, so the one that has left needs its copy
  }
  if (row.change.was_erased
      || (((catches_up && !row.is_inserted_again) || repairs)
          && state == chain_row::presence::erased))
    row.change.action = change_action::erase;
  else if (withdraws
           || (state == chain_row::presence::deleted
               && (repairs || (catches_up && chain_had(row.fetched, local.values)))))
    row.change.action = change_action::remove;
  else
    row.differs = true;
  if (row.differs) return;
  // If the delete waits and the chain creates the row again, all its fields have changed.
  for (const auto& field : local.values)
    row.change.fields.insert(field.first);
  plan(row, local);
}

bool applier::is_unconfirmed_delete(const task& row) const {
  return row.write && row.write->action == row_write::kind::remove && !row.write->has_moved
         && row.change.confirmed == consent::none
         && !cleaned_tables_.contains(row.change.key.table);
}

/// R4.3: the tables with the most deletes pause, until the others are within the limit.
void applier::pause_mass_deletes(const std::map<std::string, std::size_t>& table_sizes) {
  std::map<std::string, std::size_t> deletes;
  for (const auto& [key, row] : batch_.tasks)
    if (is_unconfirmed_delete(row)) ++deletes[key.table];
  auto paused = batch_.paused_tables;
  for (const auto& [table, count] : deletes)
    if (count >= min_emptying_deletes && table_sizes.contains(table)
        && count >= table_sizes.at(table))
      paused.insert(table);
  pause_largest(deletes, max_deletes_ - std::min(max_deletes_, deletes_.recent(batch_.now_ms)),
                paused);
  for (auto& [key, row] : batch_.tasks)
    if (is_unconfirmed_delete(row) && paused.contains(key.table))
      hold(row, inbox_status::paused);
}

void applier::on(rows_written answer) {
  TALLYMESH_INVARIANT(batch_.now == phase::writing);
  if (answer.violations.empty()) {
    for (auto& [key, row] : batch_.tasks) {
      if (!row.write || row.write->action != row_write::kind::clear) continue;
      row.change.is_emptied = !answer.not_cleared.contains(key);
      row.change.problem +=
          erased_note
          + (row.change.is_emptied
                 ? "and its shared values are gone"
                 : "but these columns take no other value: " + answer.not_cleared.at(key)
                       + ". The erasure is not confirmed until nothing refers to the row");
    }
    return finish();
  }
  effects_.emplace_back(roll_back{});
  for (auto& [key, found] : answer.violations) { // R2.4, R2.5
    auto& row = batch_.tasks.at(key);
    if (row.held && row.write && row.write->action == row_write::kind::update) {
      row.rejects_anonymising = true;
      if (row.held != inbox_status::waiting) continue;
    }
    if (found.is_referenced) found = cause_of_wait(row.change, std::move(found));
    hold(row, found.is_referenced ? inbox_status::referenced : inbox_status::rejected,
         std::move(found.problem));
    row.change.is_beyond_retry = found.is_beyond_retry;
  }
  hold_dependents();
  if (++batch_.write_attempts >= max_write_attempts)
    for (auto& [key, row] : batch_.tasks)
      if ((row.is_untried = !row.held && row.write)) hold(row, inbox_status::waiting);
  lock();
}

void applier::hold(task& row, inbox_status status, std::string problem) {
  row.held = status;
  // A person has agreed to lose the rows that depended on it then, not those that come later.
  if (status == inbox_status::referenced)
    row.change.confirmed = std::min(row.change.confirmed, consent::many);
  row.change.problem = std::move(problem);
  row.change.is_emptied = row.change.is_beyond_retry = false;
  row.write.reset();
}

void applier::hold_dependents() {
  do
    hold_transactions();
  while (hold_moves() || hold_children());
}

/// R6.3: a row leaves its key and arrives at the new one at once. An erasure does not wait for
/// that. Returns whether it has held any.
bool applier::hold_moves() {
  std::multimap<task*, task*> links;
  std::vector<task*> causes;
  for (auto& [key, row] : batch_.tasks) {
    const auto former = batch_.tasks.find(row.change.origin);
    if (former == batch_.tasks.end() || !former->second.change.has_left) continue;
    links.insert({{&row, &former->second}, {&former->second, &row}});
    for (auto* linked : {&row, &former->second})
      if (linked->held) causes.push_back(linked);
  }
  const auto known = causes.size();
  for (std::size_t i = 0; i < causes.size(); ++i)
    for (auto [link, end] = links.equal_range(causes[i]); link != end; ++link) {
      auto &cause = *link->first, &row = *link->second;
      if (row.held || row.has_erasure) continue;
      const bool is_brief = cause.held == inbox_status::waiting;
      hold(row, is_brief ? inbox_status::waiting : inbox_status::behind);
      if (!is_brief) row.change.transaction = cause.change.transaction;
      causes.push_back(&row);
    }
  return causes.size() > known;
}

/// R7.2. Returns whether it has held any.
bool applier::hold_children() {
  std::map<link_id, std::vector<task*>> children;
  for (auto& [key, row] : batch_.tasks)
    if (row.write && !row.held && !row.change.is_delete())
      for (const auto& link : row.change.parents)
        children[link].push_back(&row);
  if (children.empty()) return false;
  std::vector<std::pair<link_id, inbox_status>> missing(batch_.missing_parents.begin(),
                                                        batch_.missing_parents.end());
  const auto add_missing = [&](const task& row) {
    for (const auto& link : row.change.identities)
      if (row.held && is_missing(row.change, *row.held)) missing.emplace_back(link, *row.held);
  };
  for (const auto& [key, row] : batch_.tasks)
    add_missing(row);
  bool has_held = false;
  for (std::size_t i = 0; i < missing.size(); ++i)
    for (auto* child : std::exchange(children[missing[i].first], {})) {
      if (child->held) continue;
      hold(*child, missing[i].second == inbox_status::waiting ? inbox_status::waiting
                                                              : inbox_status::behind);
      add_missing(*child);
      has_held = true;
    }
  return has_held;
}

/// R2.6: a transaction of the chain is applied as a whole, or waits as a whole.
void applier::hold_transactions() {
  std::vector<task*> causes;
  for (auto& [key, row] : batch_.tasks)
    if (row.held && row.held != inbox_status::waiting && !row.transactions.empty()
        && !is_cleared(row.change, *row.held))
      causes.push_back(&row);
  if (causes.empty()) return;
  std::map<std::string, std::vector<task*>> members;
  for (auto& [key, row] : batch_.tasks)
    for (const auto& name : row.transactions)
      members[name].push_back(&row);
  while (!causes.empty()) {
    auto& cause = *causes.back();
    causes.pop_back();
    if (cause.change.transaction.empty())
      cause.change.transaction = *cause.transactions.begin();
    for (const auto& name : cause.transactions)
      for (auto* row : std::exchange(members[name], {})) {
        if (row->held == inbox_status::waiting || row->change.action == change_action::erase)
          continue;
        row->change.transaction = cause.change.transaction;
        if (row->held) continue;
        hold(*row, inbox_status::behind);
        causes.push_back(row);
      }
  }
}

void applier::finish() {
  commit done;
  auto deletes = deletes_;
  std::map<std::size_t, task*> ordered;
  for (auto& [key, row] : batch_.tasks)
    ordered[row.order] = &row;
  std::map<std::string, std::size_t> groups; // in `untried`
  for (const auto& [order, pointer] : ordered) {
    auto& row = *pointer;
    auto& change = row.change;
    const auto key = change.key;
    if (row.is_untried) {
      const auto next = done.untried.size();
      const auto group = change.transaction.empty()
                             ? next
                             : groups.try_emplace(change.transaction, next).first->second;
      (group == next ? done.untried.emplace_back() : done.untried[group]).insert(key);
    }
    TALLYMESH_INVARIANT(!row.write || !row.held || row.write->action == row_write::kind::clear
                        || row.is_anonymised);
    if (!change.anonymised.empty()) done.anonymised[key] = change.anonymised;
    if (row.is_anonymised) change.anonymised.clear();
    if (row.has_erasure || change.action == change_action::erase || change.was_erased)
      done.erased.push_back(key); // R4.2
    // R6.2: a change that is on its way can store the erased row again.
    if (row.has_unsent && !row.held) done.held.push_back({key, change_action::refresh});
    if (row.differs) done.differing.insert(key.table);
    done.written += row.write && !row.held ? 1 : 0;
    if (is_unconfirmed_delete(row)) {
      deletes.add(batch_.now_ms, 1);
      done.deletes = deletes;
    }
    if (row.held) {
      change.status = *row.held;
      if (!change.is_delete() && change.action <= change_action::refresh)
        change.action = row.catches_up ? change_action::catch_up : change_action::refresh;
      // Rewriting it could lose a decision that is made at this moment.
      if (row.stored.size() == 1 && is_same_in_inbox(row.stored.front(), change)) continue;
      done.held.push_back(std::move(change));
    }
    for (const auto& stored : row.stored)
      done.resolved.push_back(stored.number);
  }
  deletes_ = deletes;
  batch_ = {};
  effects_.emplace_back(std::move(done));
}

} // namespace tallymesh::tally::sync::applying
