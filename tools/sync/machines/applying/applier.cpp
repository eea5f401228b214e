#include "tools/sync/machines/applying/applier.hpp"

#include "messages/base/digest.hpp"
#include "messages/encoding/encoding.hpp"

#include <algorithm>

namespace tallymesh::tally::sync::applying {

namespace {

/// How often a batch tries to lock rows that the application has locked. Then their
/// transactions wait in the inbox, and the others go on. We keep the locks that we have between
/// two attempts. Otherwise a busy application would always have one of the rows.
constexpr std::size_t max_lock_attempts = 5;
/// When a rejected row is left out, the next attempt can fail for rows that refer to it, and so
/// on. After so many attempts, all rows that are left go to the inbox, where the driver tries
/// them one group at a time.
constexpr std::size_t max_write_attempts = 4;
/// Follows the problem of a row that is cleared.
constexpr char erased_note[] = "; it is erased, ";

bool has_value(const value_map& row, const std::string& name, const value& expected) {
  const auto* found = find(row, name);
  return found != nullptr && *found == expected;
}

/// Whether the chain has replaced this very value, in the part of its history that was fetched.
bool chain_had(const chain_row& row, const std::string& name, const value& local) {
  return std::ranges::any_of(
      row.past, [&](const value_map& past) { return has_value(past, name, local); });
}

/// The same for a whole row.
bool chain_had(const chain_row& row, const value_map& local) {
  return std::ranges::any_of(row.past, [&](const value_map& past) {
    return std::ranges::all_of(
        past, [&](const auto& field) { return has_value(local, field.first, field.second); });
  });
}

bool is_same_in_inbox(const row_change& left, const row_change& right) {
  const auto stored = [](const row_change& change) {
    return std::tie(change.action, change.fields, change.was_erased, change.transaction,
                    change.status, change.confirmed, change.problem, change.origin,
                    change.has_left, change.was_deleted, change.deleted_by, change.is_emptied,
                    change.is_beyond_retry, change.identity, change.replaced, change.weight);
  };
  return stored(left) == stored(right);
}

/// After a large group was tried again, the inbox can have the consent without the problem.
bool has_failed_cascade(const row_change& change) {
  return change.confirmed == consent::failed_cascade && !change.problem.empty();
}

/// A delete waits because other rows refer to its row. A person confirms the cascade, and only
/// that attempt finds out what stops it. The consent then ends (see `hold`), and the next
/// automatic retry would replace this reason by the first, vague one. So later attempts
/// keep the reason of the confirmed one.
violation cause_of_wait(const row_change& change, violation failure) {
  if (change.confirmed == consent::cascade) {
    failure.problem.insert(0, "the last retry has failed: ");
  } else if (has_failed_cascade(change)) {
    failure.problem = change.problem.substr(0, change.problem.find(erased_note));
    failure.cause =
        change.is_beyond_retry ? violation::kind::beyond_retry : violation::kind::referenced;
  }
  return failure;
}

/// Whether the local table lacks the row of this change until it is applied, or has another
/// with its key. Rows that refer to it must then wait with it (R7.2). The rows of a snapshot
/// count as missing; they have no changed fields.
bool is_missing(const row_change& change) {
  return !change.is_delete() && (change.is_new || change.fields.empty());
}

/// For row_change::replaced. It is the XOR of a hash for each field, so a later batch can add
/// fields without knowing the earlier values.
std::uint64_t digest_of_values(const value_map& row, const field_names& names) {
  constexpr std::size_t hex_digits = 15; // 60 bits, so the digest fits into a signed column
  std::uint64_t all = 0;
  for (const auto& name : names) {
    const auto* content = find(row, name);
    if (content == nullptr || content->is_null()) continue;
    const auto one = hash(digest_kind::record, encode(value(value_map{{name, *content}})));
    all ^= std::stoull(one.hex().substr(0, hex_digits), nullptr, 16);
  }
  return all;
}

/// See row_change::weight.
std::uint64_t weight_of(const value_map& row) {
  constexpr std::size_t bytes_per_weight = 4096;
  std::size_t size_bytes = 0;
  for (const auto& [name, content] : row) {
    if (const auto* text = content.as<std::string>()) size_bytes += text->size();
    if (const auto* raw = content.as<bytes>()) size_bytes += raw->size();
  }
  return 1 + size_bytes / bytes_per_weight;
}

/// R4.2: an erased row that cannot be deleted loses its shared values instead.
bool is_cleared(const row_change& change, inbox_status status) {
  return status == inbox_status::referenced && change.action == change_action::erase;
}

/// A request says only "fetch this row, and treat it so". It comes from a discard, a repair or
/// a catch-up, or is a change that has lost its values in the inbox. Returns the action for a
/// row that gets one while it has the action `earlier`. An upsert has its values already, and a
/// delete needs none. A `refresh` asks for the least, so any other request replaces it.
change_action with_request(change_action earlier, change_action request) {
  using enum change_action;
  if (earlier == upsert) return upsert;
  // R1.4: these two concern a row that the application has inserted. If the chain has deleted a
  // row under this key, that was another one.
  if (request == keep || request == withdraw) return request;
  if (earlier == remove || earlier == erase || earlier == withdraw) return earlier;
  if (earlier == repair || request == repair) return repair;
  if (earlier == keep) return keep;
  return earlier == catch_up || request == catch_up ? catch_up : refresh;
}

/// R6.9: whether an insert brings back the row whose delete has not been applied yet.
///
/// Keys are used again: a phone number gets a new customer. A partner that applies the delete
/// at once loses its own columns of the old row. One that is behind sees delete and insert
/// together, and an update would give the new customer the notes about the old one. So the row
/// is replaced. But REPLACE is a delete and an insert in one transaction, and a restore after
/// an accident inserts the same values again. Both mean the same row, which must keep its local
/// columns.
bool takes_delete_back(const row_change& deleted, const row_change& insert) {
  return deleted.deleted_by == insert.whole_transaction()
         || (insert.action == change_action::upsert
             && (deleted.replaced ^ digest_of_values(deleted.before, deleted.fields))
                    == digest_of_values(insert.values, insert.fields));
}

/// Where a change comes from, and what it does to the row under its key.
enum class key_event {
  stored, ///< a row of the inbox, with the net effect that earlier batches have found
  // This database has sent these, so the local table has them already:
  own_insert,
  own_update,
  own_delete,
  // These are still to be applied:
  departure, ///< the delete by which the chain shows that a row gets another key
  arrival,   ///< the store under that key
  removal,   ///< any other delete, or an erasure
  insert,
  in_place, ///< an update, or a request (see `with_request`)
};

key_event key_event_of(const row_change& change) {
  using enum key_event;
  if (change.number != 0) return stored;
  if (change.is_own && change.is_new) return own_insert;
  if (change.is_own) return change.is_delete() ? own_delete : own_update;
  if (!change.new_key.empty()) return departure;
  if (change.ends_rekey) return arrival;
  if (change.is_delete()) return removal;
  return change.is_new ? insert : in_place;
}

/// The local row under this key is no longer the one that earlier changes have moved or
/// deleted.
void forget_earlier_row(row_change& change) {
  change.has_left = change.was_deleted = false;
  change.deleted_by.clear();
}

/// Folds `later` into `change`, so that applying the result has the effect of applying both.
/// Moves are left to `follow_move`.
///
/// The fields add up, and each keeps its oldest `before`. The newest action wins, but two facts
/// outlast it: the local row was erased, or it was deleted (R6.9). In both cases a later insert
/// must replace that row, and not update it.
void merge_changes(row_change& change, row_change later) {
  using enum change_action;
  using enum key_event;
  const auto happened = key_event_of(later);
  if (change.deleted_by.empty())
    change.deleted_by = later.deleted_by;
  else if (later.is_new && happened != stored && takes_delete_back(change, later))
    change.deleted_by.clear();
  for (auto& [name, old] : later.before)
    if (!change.fields.contains(name)) put(change.before, name, std::move(old));
  if (happened != own_update) change.fields.merge(later.fields);
  if (later.action == upsert) change.anonymised = std::move(later.anonymised);
  if (happened == own_insert || happened == own_delete)
    change.identity.clear();
  else if (happened == stored && change.identity.empty())
    change.identity = later.identity;
  const bool was_erased = change.was_erased || change.action == erase || later.was_erased;
  // A change of the chain replaces the action. A request only asks to fetch the row.
  const bool is_request =
      later.needs_values() && (happened == stored || later.transaction.empty());
  const bool was_delete = change.is_delete();
  if (is_request)
    change.action = with_request(change.action, later.action);
  else if (later.action == remove && was_erased)
    change.action = erase;
  else
    change.action = later.action;
  // After an insert of the application, the local row is no longer the erased one.
  change.was_erased = was_erased && change.action != erase && !change.gives_up_insert()
                      && happened != own_insert;
  change.is_new = change.is_new || (later.is_new && happened != own_insert);
  if (later.action == upsert) change.values = std::move(later.values);
  // A pause, a rejection or a consent concerned the earlier action. So it ends when a delete
  // becomes a store, or the reverse. But another row under the key does not bring the deleted
  // one back, so then the delete stays paused.
  const bool stays_paused = change.status == inbox_status::paused
                            && (later.ends_rekey || change.loses_local_columns());
  if (was_delete != change.is_delete() && !stays_paused) {
    if (!change.loses_local_columns()) change.confirmed = later.confirmed;
    if (change.status != inbox_status::behind) change.status = inbox_status::waiting;
  }
  if (later.action == erase) change.confirmed = consent::none;
  if (later.status == inbox_status::paused || later.kind == row_kind::open_transaction)
    change.status = later.status;
  if (change.status == inbox_status::paused && (was_erased || later.action == erase))
    change.status = inbox_status::waiting; // R4.2: an erasure waits for no person
}

row_change merged(std::span<const row_change> steps) {
  auto change = steps.front();
  for (const auto& later : steps.subspan(1))
    merge_changes(change, later);
  change.was_deleted = change.removes_row();
  return change;
}

/// Whether the change has the values that it leaves in its row, and concerns no other row.
bool is_self_contained(const row_change& change) {
  return (change.action == change_action::upsert || change.action == change_action::remove)
         && change.number == 0 && !change.is_own && change.new_key.empty() && !change.ends_rekey
         && change.anonymised.empty();
}

inbox_status status_for(const violation& failure) {
  if (failure.cause == violation::kind::locked) return inbox_status::waiting;
  return failure.is_referenced() ? inbox_status::referenced : inbox_status::rejected;
}

} // namespace

std::vector<effect> applier::handle(event received) {
  std::visit([this](auto& content) { on(std::move(content)); }, received);
  // The last effect ends the batch, or asks for the next event.
  TALLYMESH_INVARIANT(!effects_.empty() && !std::holds_alternative<roll_back>(effects_.back()));
  TALLYMESH_INVARIANT(std::holds_alternative<commit>(effects_.back())
                      == (batch_.now == phase::idle));
  return std::exchange(effects_, {});
}

// --- From changes to tasks

void applier::on(batch_received batch) {
  batch_ = {phase::reading_inbox, std::move(batch)};
  auto& asked = batch_.asked;
  asked.keys = std::exchange(batch_.input.inbox_keys, {});
  for (const auto& key : asked.keys)
    ++asked.counted[key.table];
  for (const auto& change : batch_.input.changes) {
    asked.keys.insert(asked.keys.end(), change.key);
    asked.links.insert(change.parents.begin(), change.parents.end());
    if (change.action == change_action::remove) ++asked.counted[change.key.table];
  }
  // The delete limiter must know whether the deletes would empty a table (R4.3). To count all
  // its rows could take long, and one more than it can lose is enough. Each key of the inbox
  // can be a delete.
  std::erase_if(asked.counted,
                [](const auto& table) { return table.second < min_emptying_deletes; });
  for (auto& [table, count] : asked.counted)
    ++count;
  // Only a page can release a part of a group. Other batches have the whole group, or leave it.
  if (batch_.input.is_page)
    asked.moves =
        batch_.input.vacated.empty() ? read_inbox::reach::all : read_inbox::reach::none;
  if (asked.keys.empty()) return finish();
  effects_.emplace_back(asked);
}

/// A batch needs all that the inbox has for a key, and both keys of a row that moves (R6.3).
/// The first answer can name more keys: the other ends of moves, and rows that ours refer to.
/// In that case this asks again with all of them, and returns true.
bool applier::reads_linked_rows(const inbox_read& inbox) {
  auto& keys = batch_.asked.keys;
  const auto count_before = keys.size();
  for (const auto& change : inbox.changes)
    keys.insert(change.key);
  for (const auto& key : inbox.linked)
    keys.insert(key);
  // The second request has all linked keys already, so it follows no further moves.
  batch_.asked.moves = read_inbox::reach::none;
  if (keys.size() > count_before) effects_.emplace_back(batch_.asked);
  return keys.size() > count_before;
}

/// Builds the tasks, and holds those that must wait whatever the local rows are.
void applier::on(inbox_read inbox) {
  TALLYMESH_INVARIANT(batch_.now == phase::reading_inbox);
  if (reads_linked_rows(inbox)) return;
  batch_.asked = {};
  batch_.table_sizes = std::move(inbox.table_sizes);
  batch_.locked_tables = std::move(inbox.locked_tables);
  add_stored(std::move(inbox.changes));
  auto received = std::exchange(batch_.input.changes, {});
  for (auto first = received.begin(); first != received.end();) {
    // A change without the name of a transaction, such as a row of a load, is one by itself.
    const auto end = std::find_if(first + 1, received.end(), [&](const row_change& change) {
      return change.transaction.empty() || change.transaction != first->transaction;
    });
    add_received({first, end});
    first = end;
  }
  tie_transactions();
  for (auto& [key, row] : batch_.tasks) {
    const auto status = row.change.status;
    const auto is_unreleased = [&](const row_change& stored) {
      return !batch_.input.is_page && !stored.transaction.empty()
             && !batch_.input.groups.contains(stored.transaction);
    };
    const auto& origin = row.change.origin;
    // R4.2: an erasure does not wait for its group, unless the row has moved here from a key
    // that this batch lacks.
    const bool may_go_alone =
        row.is_erased() && (origin.empty() || batch_.tasks.contains(origin));
    // A large transaction waits for its end (R2.7), and a paused delete for a person (R4.3). A
    // row of a group waits unless this batch releases the whole group. A row also waits if its
    // fetch could return changes that are still to come, or if its table could not be counted.
    if (status == inbox_status::incomplete
        || (status == inbox_status::paused && !row.stored.empty())
        || (!may_go_alone && std::ranges::any_of(row.stored, is_unreleased)))
      row.held = status;
    else if ((batch_.input.has_sequel && row.needs_fetch())
             || batch_.locked_tables.contains(key.table))
      row.held = status == inbox_status::behind ? inbox_status::waiting : status;
  }
  hold_dependents();
  fetch();
}

/// Folds in the rows of the inbox, which are older than the changes of the batch. Each group
/// counts as one transaction. A row without a group counts as one of its own, and so does each
/// row of a page.
void applier::add_stored(std::vector<row_change> changes) {
  std::map<std::pair<std::string, row_key>, batch_order::transaction_id> groups;
  const auto group_of = [&](const row_change& change) {
    const auto name = batch_.input.is_page ? "" : change.transaction;
    const auto [group, is_new] =
        groups.try_emplace({name, name.empty() ? change.key : row_key()});
    if (is_new) group->second = batch_.transactions.add(name, /*is_stored=*/true);
    return group->second;
  };
  std::ranges::for_each(changes, group_of); // in the order of the inbox
  // R1.4: a discard can add its request while a batch runs that then stores a delete of the
  // same key. The request has the lower number, but the delete must not replace it. So deletes
  // are folded first.
  std::stable_partition(changes.begin(), changes.end(),
                        [](const row_change& change) { return change.is_delete(); });
  for (auto& change : changes) {
    fold(change, group_of(change));
    auto& row = batch_.tasks.at(change.key);
    row.stored.push_back(std::move(change));
  }
  if (const auto cut = batch_.tasks.find(batch_.input.vacated); cut != batch_.tasks.end()) {
    cut->second.is_vacated = true;
    cut->second.change.action = change_action::remove;
    cut->second.change.origin = {};
  }
}

/// Folds in one transaction of the chain. A change that this database has sent needs no write,
/// and matters only if an earlier change of its row is still to be applied. Neither it nor an
/// erasure (R4.2) becomes a member of the transaction, so they never wait for its other rows.
void applier::add_received(std::span<row_change> transaction) {
  const auto id = batch_.transactions.add(transaction.front().transaction, /*is_stored=*/false);
  limit_received_deletes(transaction, id);
  for (auto& change : transaction) {
    if (change.is_own && !batch_.tasks.contains(change.key)) continue;
    const bool is_member = !change.is_own && change.action != change_action::erase;
    fold(std::move(change), is_member ? std::optional(id) : std::nullopt);
  }
}

/// Asks the delete limiter, and tells it which tables the transaction would leave empty.
std::set<std::string> applier::tables_to_pause(table_changes transaction,
                                               std::uint64_t time_ms) const {
  for (auto& [table, change] : transaction)
    if (const auto size = batch_.table_sizes.find(table); size != batch_.table_sizes.end())
      change.leaves_empty =
          size->second >= min_emptying_deletes && size->second <= change.lost();
  return batch_.input.deletes.tables_to_pause(transaction, options_.max_deletes, time_ms);
}

/// R4.3: we check the deletes of a transaction when it arrives, so that it does not matter how
/// long it then waits for other reasons. The parts of a large one are checked together, in
/// `limit_planned_deletes`.
///
/// Deletes that pass get consent::many, so that they are not counted a second time.
void applier::limit_received_deletes(std::span<row_change> transaction,
                                     batch_order::transaction_id id) {
  const auto is_counted = [&](const row_change& change) {
    return change.kind == row_kind::local && !change.is_own
           && !options_.cleaned_tables.contains(change.key.table);
  };
  table_changes changes;
  for (const auto& change : transaction) {
    // We cannot judge a part of a large transaction, or a table whose rows could not be
    // counted. Such deletes get no consent, so `limit_planned_deletes` judges them later.
    if (change.kind == row_kind::open_transaction
        || batch_.locked_tables.contains(change.key.table))
      return;
    if (!is_counted(change)) continue;
    if (change.action == change_action::remove) ++changes[change.key.table].removed;
    if (change.is_new) ++changes[change.key.table].added;
  }
  if (changes.empty()) return;
  const auto paused = tables_to_pause(changes, transaction.front().time_ms);
  for (auto& change : transaction) {
    if (change.action != change_action::remove || !is_counted(change)) continue;
    // The delete that begins a rekey loses no row, so it never pauses by itself.
    if (paused.contains(change.key.table) && change.new_key.empty())
      change.status = inbox_status::paused;
    else
      change.confirmed = consent::many;
  }
  if (!paused.empty()) return batch_.transactions.hold(id);
  batch_.input.deletes.record(changes, transaction.front().time_ms);
  // The sizes were counted before the batch. Its next transactions must see them as this one
  // leaves them.
  for (auto& [table, size] : batch_.table_sizes)
    if (const auto change = changes.find(table); change != changes.end()) {
      size += change->second.added;
      size -= std::min(size, change->second.removed);
    }
}

/// Adds a change to the task of its key. `id`: the transaction that it waits with, if there is
/// one.
void applier::fold(row_change later, std::optional<batch_order::transaction_id> id) {
  const auto [found, is_first] = batch_.tasks.try_emplace(later.key);
  auto& row = found->second;
  // R6.9: the delete of an application's row notes its transaction, by which
  // `takes_delete_back` recognises a REPLACE. A row of the inbox has that note already. Our own
  // deletes are applied already, and the delete that begins a rekey loses no row.
  if (later.action == change_action::remove && later.number == 0
      && later.kind == row_kind::local && !later.is_own && later.new_key.empty())
    later.deleted_by = later.whole_transaction();
  later.has_local_columns = options_.tables_with_local_columns.contains(later.key.table);
  row.order = ++batch_.folded;
  row.catches_up = row.catches_up || later.action == change_action::catch_up;
  row.has_erasure = row.has_erasure || later.action == change_action::erase;
  row.is_separable = row.is_separable && is_self_contained(later);
  if (id) {
    row.transactions.push_back(*id);
    auto& changes = batch_.transactions.changes_of(*id);
    changes.rows.insert(changes.rows.end(), later.key);
    changes.needs.merge(later.parents); // R7.2: it waits while one of its parents does
    if (is_missing(later))
      changes.provides.insert(later.identities.begin(), later.identities.end());
  }
  if (!row.is_separable) {
    row.steps.clear();
  } else if (!is_first) {
    if (row.steps.empty()) row.steps.push_back(row.change);
    row.steps.push_back(later);
  }
  row.applied_steps = row.steps.size();
  // `hold_dependents` finds a step by the index of its transaction.
  TALLYMESH_INVARIANT(row.steps.empty() || row.steps.size() == row.transactions.size());
  if (is_first) {
    row.change = std::move(later);
    return follow_move(row, row.change);
  }
  if (later.is_own && !later.is_new) follow_own_update(row.change, later);
  follow_move(row, later);
  merge_changes(row.change, std::move(later));
}

/// A value that we overwrite needs a copy for undo unless the chain had it (R4.1), which
/// `plan_update` tells by `change.before`. But an update of this database has changed the local
/// row since then, and has reached the chain. So `before` follows that update: it gets the new
/// value, or for a counter the same addition.
void applier::follow_own_update(row_change& change, const row_change& own) const {
  for (auto& [name, expected] : change.before) {
    const auto *old = find(own.before, name), *now = find(own.values, name);
    if (!own.fields.contains(name) || old == nullptr || now == nullptr) continue;
    const auto& table = change.key.table;
    const auto added =
        options_.counters.contains({table, name}) && !old->is_null() && !now->is_null()
            ? options_.sum_of(table, name, *now, *old, -1)
            : std::nullopt;
    expected =
        added ? options_.sum_of(table, name, expected, *added, 1).value_or(expected) : *now;
  }
}

/// Keeps track of which local row the chain's row under this key is (R6.3).
///
/// The chain shows a new key as a delete (with `new_key`) and a store (with `ends_rekey`). If
/// we applied these, the row would lose its unshared columns and children. A row can also move
/// several times before it is applied: after 1 to 2 and 2 to 3, key 3 must have the `origin` 1,
/// and key 1 `has_left`. So each delete passes the origin on to its store, through
/// `batch_.moving`. A row that was inserted after the local one had left, or was deleted, gets
/// no origin.
///
/// `row` has the state before the change, unless that is its first one.
void applier::follow_move(task& row, const row_change& later) {
  auto& change = row.change;
  switch (key_event_of(later)) {
  case key_event::stored:
    if (!later.origin.empty()) change.origin = later.origin;
    change.has_left = change.has_left || later.has_left;
    change.was_deleted = change.was_deleted || later.was_deleted;
    [[fallthrough]];
  case key_event::in_place:
    if (later.gives_up_insert()) forget_earlier_row(change);
    return;
  case key_event::own_insert:
  case key_event::own_delete:
    change.origin = {};
    return forget_earlier_row(change);
  case key_event::own_update:
    return;
  case key_event::departure:
    return follow_departure(change, later.new_key);
  case key_event::arrival:
    return follow_arrival(change);
  case key_event::removal:
    return follow_removal(row, later);
  case key_event::insert:
    return follow_insert(row, later);
  }
}

/// Finds out which local row is meant by the chain's row that leaves this key. It is the local
/// row under this key, unless that has gone before. Then it is the one that has moved here, if
/// there is one.
void applier::follow_departure(row_change& change, const row_key& new_key) {
  const bool is_local_row =
      change.origin.empty() && !change.has_left && !change.was_erased && !change.was_deleted;
  batch_.moving[new_key] = is_local_row ? change.key : std::exchange(change.origin, {});
  change.has_left = change.has_left || is_local_row;
}

void applier::follow_arrival(row_change& change) {
  change.origin = std::exchange(batch_.moving[change.key], {});
  change.has_left = change.origin != change.key; // also if it was deleted
  if (change.has_left) return;
  // The local row is back. What was deleted or erased here was a row in between.
  change.origin = {};
  change.was_deleted = change.was_erased = false;
  change.deleted_by.clear();
  if (change.action == change_action::erase) change.action = change_action::remove;
}

void applier::follow_removal(task& row, const row_change& later) {
  auto& change = row.change;
  row.last_deleted = {later.whole_transaction(), change.origin, change.was_deleted};
  change.was_deleted = true;
  if (later.action == change_action::erase) row.last_deleted.reset();
  const auto former = batch_.tasks.find(change.origin);
  change.origin = {};
  if (later.action != change_action::erase || former == batch_.tasks.end()) return;
  // R4.2: the row is erased under its new key, but the local table still has it under the old
  // one. So the erasure takes the place of the move there.
  auto& [key, left] = *former;
  left.has_erasure = true;
  if (!left.change.has_left) return;
  left.change.has_left = false;
  if (left.change.is_delete()) left.change.action = change_action::erase;
  left.change.was_erased = !left.change.is_delete();
  left.change.status = inbox_status::waiting;
}

/// R6.9: an insert can bring back the row that an earlier change has deleted under this key.
void applier::follow_insert(task& row, const row_change& later) {
  auto& change = row.change;
  const auto deleted = std::exchange(row.last_deleted, std::nullopt);
  // A REPLACE leaves the same row, so what we knew of it before the delete holds again.
  if (deleted && deleted->transaction == later.whole_transaction()) {
    change.origin = deleted->origin;
    change.was_deleted = deleted->was_deleted;
  } else if (!change.deleted_by.empty() && takes_delete_back(change, later)) {
    change.was_deleted = false;
  }
}

/// Normally only later transactions wait for earlier ones. But if the changes of a row cannot
/// be applied one by one, only its final state is known. To write that for the first
/// transaction would show a part of the last. So all transactions of such a row wait together.
void applier::tie_transactions() {
  auto& transactions = batch_.transactions;
  for (auto& [key, row] : batch_.tasks) {
    const auto former = batch_.tasks.find(row.change.origin);
    if (former == batch_.tasks.end() || !former->second.change.has_left) continue;
    // R6.3: a row leaves its key and arrives at the new one at once, also in a page or a load.
    if (row.transactions.empty()) continue;
    former->second.transactions.push_back(row.transactions.back());
    transactions.changes_of(row.transactions.back()).rows.insert(former->first);
  }
  for (auto& [key, row] : batch_.tasks) {
    if (row.is_separable) continue;
    std::ranges::sort(row.transactions);
    for (std::size_t i = 1; i < row.transactions.size(); ++i)
      transactions.tie(row.transactions[i - 1], row.transactions[i]);
    // If a person keeps the deleted row, then the one that was to take its key stays too.
    for (auto* moved = &row; moved->change.status == inbox_status::paused;) {
      const auto former = batch_.tasks.find(moved->change.origin);
      if (former == batch_.tasks.end() || former->second.is_erased()
          || former->second.change.status == inbox_status::paused)
        break;
      moved = &former->second;
      moved->change.status = inbox_status::paused;
    }
  }
}

/// R1.2: while a delete has waited, the application can have sent a new row with that key,
/// which the delete must spare. A fetch normally shows that row. But if the account may not see
/// it, the node answers as if there were none. Then only a delete in the row's history counts
/// as proof.
bool applier::needs_proof_of_delete(const task& row) const {
  const auto& change = row.change;
  return change.kind == row_kind::local && change.action == change_action::remove
         && !change.has_left && options_.may_be_hidden(change.key);
}

void applier::fetch() {
  fetch_rows missing;
  for (const auto& [key, row] : batch_.tasks) {
    const bool repairs =
        row.change.action == change_action::repair || needs_proof_of_delete(row);
    const bool has_moved = !row.change.origin.empty();
    const bool needs_history =
        row.change.kind == row_kind::local && (row.catches_up || repairs || has_moved);
    if (!row.held && row.needs_fetch()) missing.rows.push_back({key, needs_history, repairs});
  }
  if (missing.rows.empty()) return lock();
  batch_.now = phase::fetching;
  effects_.emplace_back(std::move(missing));
}

void applier::on(rows_fetched answer) {
  TALLYMESH_INVARIANT(batch_.now == phase::fetching);
  for (auto& [key, fetched] : answer.rows) {
    auto& row = batch_.tasks.at(key);
    row.fetched = std::move(fetched);
    row.is_inserted_again = answer.inserted_again.contains(key);
    // R1.2: a delete that has waited is not applied if the chain has a row under its key again,
    // or if the history does not prove the delete (`needs_proof_of_delete`). The row catches up
    // with the chain instead.
    if ((row.change.is_delete() && row.fetched.state == chain_row::presence::present)
        || (needs_proof_of_delete(row) && row.fetched.state == chain_row::presence::unknown)) {
      row.change.was_erased = row.change.action == change_action::erase;
      row.change.action = change_action::catch_up;
      row.change.confirmed = consent::none;
      row.change.deleted_by.clear(); // the new row can be this database's own
      row.catches_up = true;
    }
  }
  lock();
}

// --- From tasks to writes

/// Asks for the local rows that are to be written, except those that this database transaction
/// has locked already. A row that can be deleted or replaced needs the stronger lock. Rows of
/// mirrors are not read, but their transaction begins here too.
void applier::lock() {
  lock_rows request;
  bool has_work = false;
  for (auto& [key, row] : batch_.tasks) {
    row.write.reset();
    if (row.change.kind == row_kind::mirrored && (!row.held || row.is_erased()))
      has_work = true;
    if (row.change.kind != row_kind::local) continue;
    if (const auto found = batch_.local.find(key);
        found != batch_.local.end() && found->second.state != local_row::presence::locked)
      continue;
    if (row.held && !is_cleared(row.change, *row.held)) continue;
    request.keys.insert(request.keys.end(), key);
    const bool may_be_deleted = row.change.is_delete()
                                || row.fetched.state == chain_row::presence::deleted
                                || row.fetched.state == chain_row::presence::erased
                                || row.change.action == change_action::withdraw;
    const bool may_be_replaced = row.change.was_erased || row.change.was_deleted
                                 || row.change.has_left || !row.change.origin.empty();
    if (may_be_deleted || may_be_replaced) request.deleted.insert(key);
  }
  // A repeated attempt asks only for the rows that the application had locked, so the deletes
  // of the earlier attempts still count. After a rollback, `local` is empty, and they do not.
  batch_.has_deletes =
      !request.deleted.empty() || (batch_.has_deletes && !batch_.local.empty());
  if (request.keys.empty() && !has_work) return finish();
  batch_.now = phase::locking;
  effects_.emplace_back(std::move(request));
}

void applier::on(rows_locked answer) {
  TALLYMESH_INVARIANT(batch_.now == phase::locking);
  const bool has_locked = std::ranges::any_of(answer.rows, [](const auto& row) {
    return row.second.state == local_row::presence::locked;
  });
  // E3: the sender can give up an entry after we have read the inbox. The outbox then no longer
  // stops us, but the request that the sender has stored is not folded into the task. So such a
  // row counts as locked, and waits for a later batch.
  for (const auto& [number, key] : answer.inbox)
    if (std::ranges::count(batch_.tasks.at(key).stored, number, &row_change::number) == 0)
      answer.rows.at(key).state = local_row::presence::locked;
  // `merge` keeps the new answer for a key, and adds the rows of the earlier attempts.
  answer.rows.merge(batch_.local);
  batch_.local = std::move(answer.rows);
  if (has_locked) {
    ++batch_.lock_attempts;
    if (batch_.lock_attempts < max_lock_attempts) return lock();
  }
  plan_all();

  // The rows are written in the order of their last changes, and not of their keys.
  std::map<std::size_t, row_write*> ordered;
  for (auto& [key, row] : batch_.tasks)
    if (row.write) ordered.emplace(row.order, &*row.write);
  if (ordered.empty()) return finish();
  write_rows request;
  request.writes.reserve(ordered.size());
  for (const auto& [order, write] : ordered) // from here on, a task needs only the action
    request.writes.push_back(std::exchange(*write, {.action = write->action}));
  batch_.now = phase::writing;
  effects_.emplace_back(std::move(request));
}

/// Gives each task its write, or holds it. Holding a row holds other transactions, so rows that
/// were planned already can lose their later steps and need another write. The delete limiter
/// can hold more rows, once it is clear which deletes are left. So this repeats until no more
/// transactions begin to wait.
void applier::plan_all() {
  bool is_settled = false;
  do {
    for (auto& [key, row] : batch_.tasks) {
      row.write.reset();
      if (row.change.kind == row_kind::mirrored) plan_mirrored(row);
      if (row.change.kind == row_kind::local
          && (!row.held || is_cleared(row.change, *row.held)))
        plan(row, batch_.local.at(key));
    }
    carry_moved_rows();
    is_settled = !hold_dependents();
    if (is_settled) limit_planned_deletes();
  } while (!is_settled || hold_dependents());
  for (const auto& [key, row] : batch_.tasks) {
    if (!row.write || row.change.kind == row_kind::mirrored) continue;
    TALLYMESH_INVARIANT(row.change.kind == row_kind::local);
    const auto found = batch_.local.at(key).state;
    TALLYMESH_INVARIANT(found != local_row::presence::locked);
    TALLYMESH_INVARIANT((row.write->action == row_write::kind::insert)
                        == (found != local_row::presence::present));
  }
  // The database transaction now ends with a commit or a rollback, and its locks with it. So a
  // further attempt must lock and read all rows again.
  batch_.local.clear();
}

/// A mirror has no local changes and no local columns. So its row is written whole, or removed
/// if the account cannot see it on the chain (R1.3). An erased row is removed at once, even if
/// a later change of its key must wait (R4.2).
void applier::plan_mirrored(task& row) {
  const auto& change = row.change;
  if (!row.held && change.needs_values() && !row.fetched.problem.empty())
    hold(row, inbox_status::rejected, row.fetched.problem);
  if (row.held && !row.is_erased()) return;
  const bool is_gone = change.needs_values() ? row.fetched.state != chain_row::presence::present
                                             : change.is_delete();
  if (row.held && row.rejects_removal) return;
  if (row.held || is_gone)
    row.write = {change.key, row_write::kind::remove};
  else
    row.write = {change.key, row_write::kind::insert,
                 change.needs_values() ? row.fetched.values : change.values};
}

/// Decides what happens to one row of the application, which is locked: a write, a hold, or
/// nothing.
void applier::plan(task& row, const local_row& local) {
  using enum row_write::kind;
  auto& change = row.change;
  const bool is_erasure = change.action == change_action::erase;
  const bool has_unsent = local.unsent != local_row::outbox::none;
  if (change.needs_values()) change.values = row.fetched.values;
  if (change.needs_values()) change.anonymised = row.fetched.anonymised;
  const auto targets = has_unsent ? with_unsent(row, local) : std::nullopt;
  // E3: a row with unsent changes waits, unless they commute with the chain's change. An
  // erasure waits for them only if the local row can be a new one (R4.2).
  const bool waits_for_unsent =
      is_erasure ? local.unsent == local_row::outbox::created : has_unsent && !targets;
  if (local.state == local_row::presence::locked || waits_for_unsent)
    return hold(row, inbox_status::waiting);
  if (local.state == local_row::presence::duplicated) // R7.10: no index prevents that
    return hold(row, inbox_status::rejected,
                "several rows of the database have this key; leave one of them");
  row.has_unsent = has_unsent && is_erasure;
  if (change.is_delete()) {
    // R4.9: the chain had the row until this erasure, and no unsent or waiting change explains
    // why the table lacks it. So it may have got another key here.
    row.differs =
        row.differs
        || (is_erasure && local.state == local_row::presence::absent && !has_unsent
            && change.erases_live_row && row.transactions.empty() && row.stored.empty());
    if (local.state != local_row::presence::present) return;
    // An erased row that is held cannot be deleted (`is_cleared`), so it only loses its values.
    const auto erasure_action = row.held ? clear : erase;
    row.write = {change.key, is_erasure ? erasure_action : remove};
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
  // A collation can take "a" and "A" for one key. If only the case of a key changes, this batch
  // deletes the other row, and the insert will pass. Without a delete, it cannot.
  if (local.state == local_row::presence::ambiguous && !batch_.has_deletes)
    return hold(row, inbox_status::rejected,
                "the database takes the key of another row for the same");
  if (const bool exists = local.state == local_row::presence::present;
      !exists || change.was_erased)
    row.write = {change.key, exists ? replace : insert, change.values};
  else if (change.has_left || !change.origin.empty())
    row.write = {change.key, displace, change.values};
  else if (change.removes_row())
    row.write = {.key = change.key,
                 .action = reinsert,
                 .values = targets ? *targets : change.values,
                 .cascades = change.confirmed == consent::cascade};
  else
    plan_update(row, local, targets ? *targets : change.values);
}

/// E3: the chain's values with the unsent additions, and without the other fields that unsent
/// updates replace. Nothing if they do not commute with the chain's change.
///
/// If a partner's change waited for all local ones, a row that both sides keep changing would
/// never get it. But additions commute, and so do changes of different fields. The result is
/// derived from the chain's row each time, so no crash can lose or repeat an addition.
std::optional<value_map> applier::with_unsent(const task& row, const local_row& local) const {
  const auto& change = row.change;
  if (local.unsent_entries.empty() || local.state != local_row::presence::present
      || change.is_delete() || change.was_erased || change.has_left || !change.origin.empty()
      || (change.needs_values() && row.fetched.state != chain_row::presence::present))
    return std::nullopt;
  auto values = change.values;
  field_names left_alone;
  const auto is_changed_on_chain = [&](const std::string& name) {
    return row.catches_up || change.fields.contains(name);
  };
  for (const auto& update : local.unsent_entries) {
    if (update.action != entry_action::update || !update.old_key.empty() || !update.before
        || !update.after || !update.before->problem.empty() || !update.after->problem.empty())
      return std::nullopt;
    const auto changed = changed_fields(update);
    for (auto& [name, content] : values) {
      const auto* added = find(update.differences, name);
      const bool is_overwritten = update.overwrites() && !update.table->counters.contains(name);
      if (added != nullptr) {
        auto sum = options_.sum_of(change.key.table, name, content, *added, 1);
        if (!sum || content.is_null()) return std::nullopt;
        content = std::move(*sum);
      } else if (changed.contains(name) || is_overwritten) {
        const auto* sent = find(update.after->values, name);
        // If the chain has changed this field too, and not to the value that the update
        // expects, the two are in conflict. The row then waits until that is decided.
        if (is_changed_on_chain(name) && !has_value(update.before->values, name, content))
          return std::nullopt;
        if (sent != nullptr) content = *sent;
        left_alone.insert(name);
      }
    }
  }
  if (change.removes_row() && !left_alone.empty()) return std::nullopt; // R6.9: a whole row
  // After a discard, the local row can lack what an earlier update has written.
  for (const auto& name : left_alone)
    if (is_changed_on_chain(name) && !has_value(local.values, name, *find(values, name)))
      return std::nullopt;
  std::erase_if(values, [&](const auto& field) { return left_alone.contains(field.first); });
  return values;
}

/// Connects the two writes of each row that moves (R6.3). The write under the new key learns
/// where to read the unshared columns. The one under the old key learns that its row lives on,
/// and needs no copy for undo. If either row is held, `hold_dependents` takes the writes back.
void applier::carry_moved_rows() {
  const auto& local = batch_.local;
  for (auto& [key, row] : batch_.tasks) {
    if (row.write) {
      row.write->has_left = row.change.has_left;
      row.write->identity = row.change.identity;
      row.write->anonymised = row.change.anonymised;
    }
    const auto former = batch_.tasks.find(row.change.origin);
    if (former == batch_.tasks.end() || !former->second.change.has_left) continue;
    // R4.1: no row arrives at a key that is deleted, so the one that has left needs its copy.
    if (row.write && row.write->action == row_write::kind::remove) continue;
    auto& left = former->second.write;
    const auto source = local.find(former->first);
    if (left) left->has_moved = row.held || row.write;
    if (row.write && source != local.end()
        && source->second.state == local_row::presence::present)
      row.write->origin = former->first;
  }
}

/// Writes only the fields that the chain has changed (R1.1). A catch-up does not know which
/// these are. It replaces NULL, and values that the chain once had; any other may be the
/// application's, so it stays, and the table must be compared (R1.5).
///
/// An overwritten value gets a copy for undo unless the chain had it (R4.1). A new change shows
/// that by its `before`. One from the inbox has only a digest of these values, so there all
/// must match.
void applier::plan_update(task& row, const local_row& local, const value_map& targets) {
  const auto& change = row.change;
  auto sent = local.values; // R4.1: a counter keeps its unsent additions, so they need no copy
  for (const auto& update : local.unsent_entries)
    for (const auto& [name, added] : update.differences)
      if (const auto* sum = find(sent, name))
        put(sent, name,
            options_.sum_of(change.key.table, name, *sum, added, -1).value_or(*sum));
  const auto* stored = row.stored.size() == 1 ? &row.stored.front() : nullptr;
  const bool is_as_before =
      stored != nullptr && stored->replaced == digest_of_values(sent, stored->fields);
  row_write write{change.key};
  for (const auto& [name, target] : targets) {
    const auto* present = find(local.values, name);
    if (present != nullptr && *present == target) continue;
    // R4.7: a placeholder stands for the missing value, and erased values get no copy.
    const bool is_anonymised = change.anonymised.contains(name);
    if (is_anonymised && present != nullptr
        && options_.is_placeholder(change.key.table, name, *present))
      continue;
    const bool is_outdated = row.catches_up && present != nullptr
                             && (present->is_null() || chain_had(row.fetched, name, *present));
    if (!change.fields.contains(name) && !is_outdated) {
      row.differs = row.differs || row.catches_up;
      continue;
    }
    write.values.emplace_back(name, target);
    const bool is_of_chain =
        present != nullptr
        && (present->is_null() || has_value(change.before, name, *find(sent, name))
            || (is_as_before && stored->fields.contains(name)));
    if (!is_of_chain && !is_anonymised) write.copied.insert(name);
  }
  // R4.7: anonymising takes values out of the chain's history. If `before` has none of the
  // copied fields, we cannot tell whether the chain had their values.
  write.copies_in_doubt =
      !change.anonymised.empty() && std::ranges::none_of(write.copied, [&](const auto& name) {
        return find(change.before, name) != nullptr;
      });
  if (!write.values.empty()) row.write = std::move(write);
}

/// For a request whose fetch has found no row on the chain. That alone proves no delete: the
/// row can be hidden from the account, or may never have been sent.
///
/// So the local row stays (R1.2), except in these cases:
/// - The chain has deleted it. A repair then removes it. A catch-up does so only if the chain
///   once had exactly this row.
/// - Its insert was discarded (`withdraw`).
/// - The chain has erased it (R4.2). Either the task knows that (`was_erased`), or the fetch
///   for a repair or a catch-up shows it. A catch-up spares a row that was inserted again.
void applier::plan_missing(task& row, const local_row& local) {
  if (local.state != local_row::presence::present) return;
  const auto state = row.fetched.state;
  const bool catches_up = row.change.action == change_action::catch_up;
  const bool repairs = row.change.action == change_action::repair;
  const bool withdraws = row.change.action == change_action::withdraw;
  if (withdraws) {
    // A person has asked for this discard (R1.4), so the delete limiter does not count the row.
    if (row.change.confirmed == consent::none) row.change.confirmed = consent::many;
    row.change.origin = {}; // R4.1: the row that has left for this key needs a copy
  }
  const bool follows_erasure = state == chain_row::presence::erased
                               && (repairs || (catches_up && !row.is_inserted_again));
  if (row.change.was_erased || follows_erasure)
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

/// Whether the planned write loses a row that neither the delete limiter nor a person has let
/// pass.
bool applier::is_unconfirmed_delete(const task& row) const {
  using enum row_write::kind;
  return row.write
         && (row.write->action == remove
             || (row.write->action == reinsert && row.change.loses_local_columns()))
         && row.change.kind == row_kind::local && row.change.confirmed == consent::none
         && !options_.cleaned_tables.contains(row.change.key.table);
}

/// The changes that were not counted on arrival: large transactions, repairs and catch-ups.
table_changes applier::uncounted_changes() const {
  table_changes changes;
  for (const auto& [key, row] : batch_.tasks) {
    if (is_unconfirmed_delete(row)) ++changes[key.table].removed;
    if (row.write && row.write->action == row_write::kind::insert) ++changes[key.table].added;
  }
  // The inserts matter only where they make up for these deletes. A page keeps them all,
  // because the deletes of their table can be in another page.
  if (!batch_.input.is_page)
    std::erase_if(changes, [](const auto& table) { return table.second.removed == 0; });
  return changes;
}

/// R4.3, for the deletes that `limit_received_deletes` could not judge. A page has only a part
/// of its group, so there the driver adds up commit::uncounted, and asks the delete limiter
/// itself.
void applier::limit_planned_deletes() {
  if (batch_.input.is_page) return;
  const auto paused = tables_to_pause(uncounted_changes(), batch_.input.time_ms);
  for (auto& [key, row] : batch_.tasks)
    if (is_unconfirmed_delete(row) && paused.contains(key.table))
      hold(row, inbox_status::paused);
}

// --- What waits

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
  // R2.4, R2.5: the rejected rows wait with their transactions, and the rest is tried again.
  for (auto& [key, failure] : answer.violations)
    reject(batch_.tasks.at(key), std::move(failure));
  hold_dependents();
  ++batch_.write_attempts;
  if (batch_.write_attempts >= max_write_attempts) {
    for (auto& [key, row] : batch_.tasks)
      if (!row.held && row.write) {
        hold(row, inbox_status::waiting);
        batch_.has_untried = true;
      }
    hold_dependents();
  }
  lock();
}

/// Holds a row whose write the database has refused. If the row was held already, the write was
/// only to remove its erased values.
void applier::reject(task& row, violation failure) {
  // This is the delete of an erased row of a mirror, which must not be planned again. If the
  // row has a cause of its own already, that stays its status.
  if (row.held && row.write && row.write->action != row_write::kind::clear) {
    row.rejects_removal = true;
    if (row.held != inbox_status::waiting && row.held != inbox_status::behind) return;
  }
  if (failure.is_referenced()) failure = cause_of_wait(row.change, std::move(failure));
  // We have written only the result of all steps, and the table may well take the values that
  // the row had before its last transaction. So at first only that transaction waits.
  if (!row.held && !row.steps.empty() && row.applied_steps == row.steps.size()
      && row.transactions.front() != row.transactions.back()) {
    row.of_last_step = std::move(failure);
    return batch_.transactions.hold(row.transactions.back());
  }
  hold(row, status_for(failure), std::move(failure.problem));
  row.change.is_beyond_retry = failure.cause == violation::kind::beyond_retry;
}

/// Makes the row wait with all its steps. Call `hold_dependents` afterwards.
void applier::hold(task& row, inbox_status status, std::string problem) {
  if (row.applied_steps < row.steps.size()) row.change = merged(row.steps);
  row.applied_steps = row.steps.size();
  // These two statuses ask a person about a delete. If a later step has taken that delete back,
  // there is nothing to ask.
  if ((status == inbox_status::referenced || status == inbox_status::paused)
      && !row.change.removes_row())
    status = inbox_status::waiting;
  row.held = status;
  // A person has agreed to lose the rows that referred to this one at the time of the decision.
  // Others can come while the delete waits, so the consent ends with a failed cascade.
  if (status == inbox_status::referenced && row.change.confirmed == consent::cascade)
    row.change.confirmed = consent::failed_cascade;
  else if (row.change.confirmed == consent::failed_cascade
           && !(status == inbox_status::referenced && has_failed_cascade(row.change)))
    row.change.confirmed = consent::many; // another problem replaces that of the cascade
  row.change.problem = std::move(problem);
  row.change.is_emptied = row.change.is_beyond_retry = false;
  row.write.reset();
}

/// R2.6: a held row holds its transactions, and these hold their other rows. A row whose first
/// transactions go on keeps the steps of these. Returns whether a transaction has begun to
/// wait.
bool applier::hold_dependents() {
  auto& transactions = batch_.transactions;
  // R6.3: the local row has left its key, and the chain has then erased another row there. An
  // erasure does not wait, but this one would remove the row whose move is held. So it must.
  for (const auto& [key, row] : batch_.tasks)
    if (const auto former = batch_.tasks.find(row.change.origin);
        row.held && former != batch_.tasks.end() && former->second.change.has_left
        && former->second.is_erased() && !former->second.held)
      hold(former->second, inbox_status::behind);
  // A held row holds its first transaction, and the later ones follow because they share the
  // row. An erasure holds none, because it is no member of a transaction (R4.2). That does not
  // apply if the local row has left this key: its move must wait as a whole.
  for (const auto& [key, row] : batch_.tasks)
    if (row.held && !row.transactions.empty()
        && (row.change.action != change_action::erase || row.change.has_left))
      transactions.hold(row.transactions.front());
  if (!transactions.hold_dependents()) return false;
  for (auto& [key, row] : batch_.tasks) {
    if (row.held || row.is_erased()) continue;
    const auto first_held =
        std::ranges::find_if(row.transactions, [&](auto id) { return transactions.waits(id); });
    const auto applied = static_cast<std::size_t>(first_held - row.transactions.begin());
    if (first_held == row.transactions.end()) continue;
    if (applied == 0) {
      hold(row, inbox_status::behind);
    } else if (applied < row.applied_steps) {
      row.applied_steps = applied;
      row.change = merged(std::span(row.steps).first(applied));
    }
  }
  return true;
}

/// Leaves the row in the inbox, or the steps that it has not applied. Its values are dropped,
/// so an upsert becomes a request to fetch them. The new row of the inbox replaces those in
/// `row.stored`. If it would equal the only one, that stays, and is taken out of `row.stored`.
void applier::store_held(task& row, commit& done) {
  // R4.2: an erased row stays if a lock has prevented its delete.
  const bool keeps_erased_row = row.is_erased() && !row.write;
  auto change = row.held ? std::move(row.change)
                         : merged(std::span(row.steps).subspan(row.applied_steps));
  if (change.status != inbox_status::paused) // R4.3: only a person ends that
    change.status = row.held.value_or(inbox_status::behind);
  // The row was rejected earlier, and this batch has held it before any write was tried.
  // Nothing shows that the table would take it now, so it keeps its status and its problem.
  const bool is_untried = batch_.write_attempts == 0 && !batch_.input.is_page;
  const bool only_waits =
      change.status == inbox_status::waiting || change.status == inbox_status::behind;
  if (const auto* stored = row.stored.empty() ? nullptr : &row.stored.front();
      stored != nullptr && is_untried && only_waits && !row.is_erased()
      && (stored->status == inbox_status::rejected
          || stored->status == inbox_status::referenced)
      && stored->is_delete() == change.is_delete()) {
    change.status = stored->status;
    change.problem = stored->problem;
    change.is_beyond_retry = stored->is_beyond_retry;
    if (has_failed_cascade(*stored) && change.confirmed == consent::many)
      change.confirmed = consent::failed_cascade;
  }
  if (row.of_last_step && change.status == inbox_status::behind) {
    change.status = status_for(*row.of_last_step);
    change.problem = std::move(row.of_last_step->problem);
    change.is_beyond_retry = row.of_last_step->cause == violation::kind::beyond_retry;
  }
  // The values are dropped below, so an upsert becomes a request to fetch them. A row of a
  // mirror always does, because the fetch also shows whether it is gone.
  if (change.kind == row_kind::mirrored) {
    change.action = change_action::refresh;
    change.was_erased = keeps_erased_row;
    change.was_deleted = false;
  } else if (change.action == change_action::upsert
             || change.action == change_action::refresh) {
    change.action = row.catches_up ? change_action::catch_up : change_action::refresh;
  }
  // Rows that refer to this one must wait for it only while the table lacks it (R7.2).
  if (!is_missing(change)) change.identities.clear();

  const bool is_member =
      !row.transactions.empty() && (change.action != change_action::erase || change.has_left);
  if (!batch_.input.is_page)
    change.transaction =
        is_member
            ? batch_.transactions.group_of(row.transactions[row.held ? 0 : row.applied_steps])
            : "";
  // The stored digest covers the fields that were waiting already. We add only the new ones,
  // because the local row should still have the oldest value of each field.
  auto new_fields = change.fields;
  change.replaced = 0;
  change.weight = weight_of(change.values);
  for (auto& stored : row.stored) {
    change.weight = std::max(change.weight, stored.weight);
    std::erase_if(new_fields, [&](const auto& name) { return stored.fields.contains(name); });
    change.replaced ^= stored.replaced;
    if (done.merged.contains(stored.transaction))
      stored.transaction = done.merged.at(stored.transaction);
  }
  change.replaced ^= digest_of_values(change.before, new_fields);
  // A digest would confirm a guess of erased values, so it goes with them (R4.2, R4.7).
  if (row.stored.size() > 1 || row.is_erased() || !change.anonymised.empty())
    change.replaced = 0;
  if (row.stored.size() == 1 && !batch_.input.is_page) {
    auto& stored = row.stored.front();
    const bool is_restated = std::set{stored.status, change.status}
                             == std::set{inbox_status::waiting, inbox_status::behind};
    if (is_restated) stored.status = change.status;
    // A person can be updating this row of the inbox right now. If we replaced it without need,
    // that decision would be lost.
    if (is_same_in_inbox(stored, change)) {
      if (is_restated) done.new_statuses[change.status].push_back(stored.number);
      return row.stored.clear();
    }
  }
  change.values = change.before = {};
  done.held.push_back(std::move(change));
}

void applier::finish() {
  commit done{.merged = batch_.transactions.merged_groups(),
              .deletes = std::move(batch_.input.deletes),
              .has_untried = batch_.has_untried};
  if (batch_.input.is_page)
    done.uncounted = uncounted_changes();
  else if (const auto changes = uncounted_changes(); !changes.empty())
    done.deletes.record(changes, batch_.input.time_ms);
  std::map<std::size_t, std::pair<const row_key, task>*> ordered;
  for (auto& named : batch_.tasks)
    ordered[named.second.order] = &named;
  TALLYMESH_INVARIANT(ordered.size() == batch_.tasks.size());
  for (const auto& [order, named] : ordered) {
    auto& [key, row] = *named;
    auto& change = row.change;
    if (row.is_vacated) { // the inbox keeps what arrives there
      if (row.held != inbox_status::waiting) continue;
      change = row.stored.front();
    }
    TALLYMESH_INVARIANT(!row.write || !row.held || row.is_erased()
                        || row.write->action == row_write::kind::clear);
    TALLYMESH_INVARIANT(row.applied_steps <= row.steps.size());
    done.has_erased = done.has_erased || row.is_erased();
    // R6.2: the erasure has not waited for an unsent change, which can store the row on the
    // chain again. The table would then lack it, so the row is fetched after that change.
    if (row.has_unsent && !row.held) done.held.push_back({key, change_action::refresh});
    if (row.differs) done.differing.insert(key.table);
    done.written += row.write && !row.held ? 1 : 0;
    if (row.held || row.applied_steps < row.steps.size()) store_held(row, done);
    for (const auto& stored : row.stored)
      done.resolved.push_back(stored.number);
  }
  for (const auto& change : done.held)
    TALLYMESH_INVARIANT(change.action != change_action::upsert && change.values.empty()
                        && change.before.empty());
  batch_ = {};
  effects_.emplace_back(std::move(done));
}

} // namespace tallymesh::tally::sync::applying
