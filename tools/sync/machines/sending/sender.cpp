#include "tools/sync/machines/sending/sender.hpp"

#include <algorithm>

namespace tallymesh::tally::sync::sending {

namespace {

constexpr std::size_t max_request_operations = 10'000, max_request_bytes = 4 << 20,
                      min_window_bytes = 1 << 20;

std::size_t steps_in(const unit& entries) {
  std::size_t count = 0;
  for (const auto* change : entries)
    count += change->steps.size();
  return count;
}

/// The entry that a receipt blames. `step` counts from 1 through the steps of all entries. Null
/// if the receipt names no step, and there are several.
const entry* entry_of_step(const unit& entries, std::size_t step) {
  if (entries.size() == 1) return entries.front();
  step = steps_in(entries) == 1 ? 1 : step;
  for (const auto* change : entries) {
    if (step > 0 && step <= change->steps.size()) return change;
    step -= std::min(step, change->steps.size());
  }
  return nullptr;
}

/// Breaks unsent units up into single entries, for the parts of a split transaction and for
/// `atomic = false`. A unit stays whole if its rows take each other's keys, because its steps
/// work only together. The delete and the insert of a REPLACE stay together too, so that
/// partners take them for the same row (R6.9).
std::vector<unit> row_by_row(std::vector<unit> units) {
  std::vector<unit> rows;
  for (auto& entries : units) {
    if (!entries.front()->operation.empty() || has_overlapping_moves(entries))
      rows.push_back(std::move(entries));
    else
      for (auto* change : entries) {
        const auto* previous = change == entries.front() ? nullptr : rows.back().back();
        const bool replaces = previous != nullptr && previous->is_delete()
                              && change->action == entry_action::insert
                              && previous->key == change->key;
        if (!replaces) rows.emplace_back();
        rows.back().push_back(change);
      }
  }
  return rows;
}

/// Whether we must ask the chain what a store of this row would do, before we send it. A load
/// must not store a row again that the chain has or has had. An overwrite or a reversal must
/// not bring an erased row back (R4.2). A backfill skips retired rows (R1.6).
bool needs_dry_run(const entry& change) {
  if (change.table == nullptr || !change.after || !change.after->problem.empty()) return false;
  if (change.action == entry_action::backfill) return change.table->retires;
  return change.action == entry_action::load || change.overwrites()
         || (change.is_reversal && change.is_new_row());
}

/// Whether it is a row of a load or of a backfill. The set-up has written such an entry, and
/// not an application, so nobody needs to be asked if its row is retired (R1.6).
bool only_fills(const unit& entries) {
  return entries.size() == 1
         && (is_load(entries) || entries.front()->action == entry_action::backfill);
}

/// R7.7: whether this row of a load may share an operation with others. A restored database
/// would merge other rows, under other ids, so the id cannot keep the row from being stored
/// twice. The dry run does: it must say that the chain has never had the row.
bool loads_new_row(const unit& entries, std::span<const store_effect> effects) {
  const auto& change = *entries.front();
  return is_load(entries) && change.decision == decision::none && !change.overwrites()
         && effects.size() == 1 && effects.front() == store_effect::created;
}

/// The first entry that changes the row under `key`. The unit must have one.
entry* first_of_row(const unit& entries, const row_key& key) {
  return *std::ranges::find_if(
      entries, [&](const entry* other) { return other->key == key || other->old_key == key; });
}

/// R4.2. The dry run has shown that the row is not erased, but it could be erased before the
/// store is executed, and the store would then bring it back. So the first change of the row
/// gets a condition that fails in that case.
///
/// `was_found`: by the dry run. The store then only adds to the row's counters, so the row must
/// not be deleted meanwhile either.
void guard_against_erasure(const unit& entries, entry& change, bool was_found) {
  // The condition is about the row before the transaction, so it fits only its first change. An
  // insert or a new key brings another row, which may take the key of an erased one.
  if (first_of_row(entries, change.key) != &change || change.action == entry_action::insert
      || !change.old_key.empty() || change.steps.size() != 1)
    return;
  auto& expect = change.steps.front().expect;
  if (expect == value("absent"))
    expect = "new";
  else if (expect.is_null())
    expect = was_found && change.table->may_read ? "present" : "not_erased";
}

/// R7.1. An overwrite normally sends the differences of counters, but the dry run has found no
/// row to add them to. So it sends the whole sums. The row may only be hidden from us, or
/// another writer may create it first, and our sums would then replace their additions. So the
/// store has the condition that the row is still missing.
void store_whole_counters(const unit& entries, entry& change, store_effect found) {
  change.steps = {unconditional_store(change)};
  if (change.before && first_of_row(entries, change.key) == &change
      && (change.table->may_read || found == store_effect::unknown))
    change.steps.front().expect = found == store_effect::undeleted ? "deleted" : "absent";
}

/// R7.3, R7.7: whether the entries have the id of a merged operation. Nothing stores that fact;
/// it shows because the id is not the one that the first entry would get by itself.
bool is_merged(const unit& entries, const std::string& instance) {
  const auto& first = *entries.front();
  return !first.operation.empty() && first.operation != operation_id_of(first, instance);
}

/// R2.8: whether a part that lacks another row gets one more try after the other parts. That
/// row can be in a part that is postponed too, so one pass may not be enough. But it may also
/// never come, so the eighth failure is a refusal. After a retry, the part gets as many again.
bool may_postpone(const unit& entries) {
  constexpr std::uint64_t max_passes = 8;
  return entries.front()->is_split && (entries.front()->attempts + 1) % max_passes != 0;
}

/// The row whose values the entry expects.
const row_key& expected_key(const entry& change) {
  return change.old_key.empty() ? change.key : change.old_key;
}

/// Whether a failed change is needless, because the chain already is as the change would leave
/// it. An update never counts, even if the values are equal: if two writers each raise a
/// quantity from 5 to 6, one of the increments is lost, and that is a real conflict.
bool is_harmless(const entry& change, const chain_row& row) {
  const bool exists = row.state == chain_row::presence::present;
  if (change.table == nullptr) return false;
  if (change.is_delete()) return !exists;
  // The row is gone, or a later change of our application has overtaken the backfill.
  if (change.action == entry_action::backfill && (!exists || row.is_of_this_account))
    return true;
  return (change.is_new_row() || change.action == entry_action::backfill) && exists
         && change.after && has_values(row, change.after->values);
}

/// An overwrite is meant to win, but it has a condition that comes from its dry run; see
/// `guard_against_erasure` and `store_whole_counters`. Returns whether that has failed only
/// because the row has come or gone since. Then another attempt, with a new dry run, can
/// succeed without a person.
bool has_outdated_dry_run(const entry& change, const chain_row& row) {
  constexpr std::uint64_t max_attempts = 100;
  if (change.attempts >= max_attempts || !change.overwrites() || change.steps.size() != 1
      || change.steps.front().action != entry_action::store)
    return false;
  const auto& expect = change.steps.front().expect;
  const bool is_deleted = row.state == chain_row::presence::deleted;
  if (expect == value("present")) return is_deleted;
  return change.before && (expect == value("new") || expect == value("deleted"))
         && (is_deleted || row.state == chain_row::presence::present);
}

/// R7.9: whether the entry is an insert with counters, and the first change of its row.
bool inserts_counters(const unit& entries, const entry& change) {
  return !first_additions(change).empty() && first_of_row(entries, change.key) == &change;
}

/// R7.9. An insert with counters creates its row, adds to it or replaces it, depending on who
/// has written the row on the chain. The first attempt does not ask, and assumes that it
/// creates the row. Returns whether the insert was sent in another way than `row` needs.
bool needs_another_way(const unit& entries, const entry& change, const chain_row& row) {
  if (!inserts_counters(entries, change) || moved_keys(entries).contains(change.key)
      || change.steps.size() != 1 || change.seen)
    return false;
  const auto& sent = change.steps.front();
  auto sent_way = insert_way::replace;
  if (!sent.add.empty())
    sent_way = insert_way::add;
  else if (sent.expect == value("absent"))
    sent_way = insert_way::create;
  return way_to_insert(change, row) != sent_way;
}

/// R4.7: whether it has a value for one of these fields, also as a placeholder or a condition.
bool has_any_of(const entry& change, const field_names& fields) {
  std::vector<const value_map*> rows;
  for (const auto* image : {&change.before, &change.after})
    if (*image) rows.push_back(&(*image)->values);
  for (const auto& sent : change.steps)
    rows.insert(rows.end(), {sent.arguments.as<value_map>(), sent.expect.as<value_map>()});
  return std::ranges::any_of(rows, [&](const value_map* row) {
    return row != nullptr && std::ranges::any_of(*row, [&](const auto& field) {
             return fields.contains(field.first) && !field.second.is_null();
           });
  });
}

} // namespace

void row_balance::add(const entry& change, std::uint64_t count) {
  must_pause = must_pause || change.decision == decision::pause;
  if (change.is_judged || change.key.empty() || (change.table && change.table->is_cleaned))
    return;
  if (change.action == entry_action::insert) tables[change.key.table].added += count;
  // A delete with a decision is not counted. Either it pauses anyway (`must_pause`), or
  // somebody has decided about it already.
  if (!change.is_delete() || change.decision != decision::none) return;
  tables[change.key.table].removed += count;
  if (change.action == entry_action::truncate) truncated.insert(change.key.table);
}

std::vector<effect> sender::handle(event happened) {
  std::visit([this](auto& content) { on(std::move(content)); }, happened);
  // The driver goes on with the answer to the last effect, and a `persist` has none.
  TALLYMESH_INVARIANT(!effects_.empty() && !std::holds_alternative<persist>(effects_.back()));
  return std::exchange(effects_, {});
}

void sender::on(round_started) {
  round_ = {phase::reading};
  effects_.emplace_back(read_window{selected_, window_});
}

/// Decides what happens to each transaction of the window, and chooses the operations of this
/// round. It asks for another window instead if this one is of no use.
void sender::on(window_read window) {
  TALLYMESH_INVARIANT(round_.now == phase::reading);
  // The entries of the initial load go before all changes. Once none is left, the sender reads
  // only pending ones.
  if (window.entries.empty() && is_loading()) {
    selected_ = entry_status::pending;
    return on(round_started{});
  }
  // An operation without an outcome must be sent again with all its entries, but the window can
  // end in the middle of them. We cannot leave it for later either: if it is merged,
  // transactions that depend on it can be before the cut, and would overtake it. So we read the
  // largest window. If it does not fit into that one, it gets a round of its own.
  const auto is_cut_off = [&](const entry& change) {
    return window.unfinished.contains(change.operation);
  };
  if (const auto cut = std::ranges::find_if(window.entries, is_cut_off);
      cut != window.entries.end()) {
    const bool is_largest = window_ == options_.max_window;
    window_ = options_.max_window;
    // A full window counts as cut, so we ask for one entry more than an operation can have.
    if (is_largest)
      effects_.emplace_back(read_window{
          .status = selected_, .max_entries = max_unit_steps + 1, .operation = cut->operation});
    else
      effects_.emplace_back(read_window{selected_, window_});
    return;
  }
  round_.entries = std::move(window.entries);
  auto transactions = transactions_of(round_.entries, window.barrier);
  carry_out_discards(transactions);
  auto units = whole_units(std::move(transactions), window);
  // Nothing is left to send before the barrier, so it is the turn of the split transaction.
  if (units && units->empty() && round_.unsaved.updates.empty() && window.barrier != UINT64_MAX
      && (!window.is_cut || round_.entries.back().number > window.barrier)) {
    window_ = options_.max_window;
    effects_.emplace_back(
        read_window{.status = selected_, .max_entries = window_, .passes_barrier = true});
    return;
  }
  if (round_.entries.empty()) return finish();
  // A transaction must be split first. `finish` stores that, and the next round reads again.
  if (!units) {
    round_.end.has_progress = true;
    window_ = options_.max_window;
    return finish();
  }
  hold_for_tables(*units, window);
  std::vector<unit> counted;
  if (window.split)
    judge_split(*units, window);
  else
    counted = limit_deletes(*units, window);
  if (window.split || !options_.is_atomic) units = row_by_row(std::move(*units));
  sort_by_commit(*units);
  // A merged operation that is sent again has just been sorted by its last transaction. A unit
  // that depends on one of its earlier transactions would then come before it, so merged
  // operations go first.
  std::stable_partition(units->begin(), units->end(), [&](const unit& entries) {
    return is_merged(entries, options_.instance);
  });
  choose(*units, std::move(window.held));

  inspect_chain questions;
  // `taken` counts the entries that this round deals with: those that have got a new status,
  // and those that are to be sent.
  auto taken = round_.unsaved.updates.size();
  // The delete limiter has also counted transactions whose turn comes in a later round, and
  // must not count them again then. An update marks an entry as judged, so each of them gets
  // one, in the transaction that stores the delete limiter. These go first, so that real
  // updates replace them.
  std::vector<entry_update> deferred;
  for (const auto& entries : counted)
    for (const auto* change : entries)
      if (change->operation.empty()) deferred.push_back({change, selected_});
  round_.unsaved.updates.insert(round_.unsaved.updates.begin(), deferred.begin(),
                                deferred.end());
  for (const auto& [entries, is_resent] : round_.outgoing) {
    taken += entries.size();
    if (is_resent) continue;
    questions.rows.merge(moved_keys(entries));
    for (const auto* change : entries) {
      if (needs_dry_run(*change))
        questions.dry_runs.emplace_back(change->key, unconditional_store(*change));
      // Most inserts create their rows, so the first attempt does not ask.
      if (change->attempts > 0 && inserts_counters(entries, *change))
        questions.counted.insert(change->key);
    }
  }
  questions.rows.insert(questions.counted.begin(), questions.counted.end());
  // If nothing could go, a larger window may still help. So the next round should not wait.
  round_.end.has_progress = taken == 0 && window.is_cut && window_ < options_.max_window;
  // The next window is four times what this round has used. If only a few entries can go in
  // each round, because they all change one row, the others are read again and again. So with
  // wide rows, the window may shrink below `min_window`, to about `min_window_bytes`.
  const auto affordable = min_window_bytes * round_.entries.size() / (window.size_bytes + 1);
  window_ = taken == 0 ? options_.max_window
                       : std::clamp(4 * taken, std::min(affordable, options_.min_window),
                                    options_.max_window);
  round_.now = phase::preparing;
  if (questions.rows.empty() && questions.dry_runs.empty()) return prepare({});
  effects_.emplace_back(std::move(questions));
}

/// Gives the entries that are marked for a discard their final status, and takes them out of
/// `transactions`. The decision has marked all entries of a transaction, so it does no harm if
/// the window has only some. An entry that may have been sent needs its receipt first (E1).
void sender::carry_out_discards(std::vector<unit>& transactions) {
  for (auto& entries : transactions)
    std::erase_if(entries, [&](entry* change) {
      if (!change->is_given_up() || !change->operation.empty()) return false;
      record({{change},
              entry_status::discarded,
              change->decision == decision::yield ? "conflict" : "by_person",
              {},
              change->height});
      return true;
    });
  std::erase_if(transactions, [](const unit& entries) { return entries.empty(); });
}

/// The transactions whose turn can come in this round, in the order of their commits. It leaves
/// out those that go on behind the window, and those that come after the barrier. The unsent
/// parts of a split transaction form one unit.
///
/// Returns nothing if it has found a transaction to split. The database must mark its entries
/// first, and then another window must be read.
std::optional<std::vector<unit>> sender::whole_units(std::vector<unit> transactions,
                                                     const window_read& window) {
  // SQLite has no transaction ids, so the driver cannot tell which transactions go on behind
  // the window. There we assume it of the one with the last captured entry.
  const auto last_counted = std::ranges::find_if(
      round_.entries.rbegin(), round_.entries.rend(),
      [](const entry& change) { return change.is_captured && change.operation.empty(); });
  const auto is_whole = [&](const unit& entries) {
    const auto& first = *entries.front();
    return !window.is_cut || !first.operation.empty() || first.is_split
           || (!window.unfinished.contains(first.transaction)
               && (options_.knows_transactions || last_counted == round_.entries.rend()
                   || entries.back() != &*last_counted));
  };
  // Each entry adds a byte, so that an unsent transaction is always larger than a sent one.
  const auto unsent_bytes = [](const unit& entries) {
    return entries.front()->operation.empty() ? bytes_of(entries) + entries.size() : 0;
  };
  // Large transactions that overlap can fill even the largest window so that none is whole in
  // it. We would read that window forever, so the largest one counts as too large.
  const bool is_stalled = window_ == options_.max_window && round_.unsaved.updates.empty()
                          && !transactions.empty()
                          && std::ranges::none_of(transactions, is_whole);
  const auto* largest =
      is_stalled ? &*std::ranges::max_element(transactions, {}, unsent_bytes) : nullptr;
  std::vector<unit> units;
  unit parts;
  for (auto& entries : transactions) {
    const auto& first = *entries.front();
    const bool is_sent = !first.operation.empty(), is_complete = is_whole(entries);
    const bool is_too_large =
        !is_sent && (entries.size() > max_unit_steps || &entries == largest);
    if (is_too_large && options_.is_atomic && !(is_complete && has_overlapping_moves(entries)))
      round_.unsaved.splits.push_back(&first);
    else if (!is_sent && first.is_split)
      // `transactions_of` has made each unsent part a unit of its own.
      parts.push_back(entries.front());
    else if ((is_complete || is_too_large)
             && (is_sent || entries.back()->number < window.barrier))
      units.push_back(std::move(entries));
  }
  if (!round_.unsaved.splits.empty()) return std::nullopt;
  if (!parts.empty()) units.push_back(std::move(parts));
  sort_by_commit(units);
  return units;
}

/// R2.9: takes the transactions that touch a blocked table out of `units`.
void sender::hold_for_tables(std::vector<unit>& units, window_read& window) {
  std::erase_if(units, [&](const unit& entries) {
    const auto cause = std::ranges::find_if(entries, &entry::waits_for_table);
    if (cause == entries.end()) return false;
    record({entries, entry_status::waiting, blocked_table_reason, (*cause)->problem->context});
    for (const auto* change : entries)
      window.held.push_back({change->number, footprint_of(*change)});
    return true;
  });
}

/// R4.3: whether a transaction loses so many rows that a person must agree. If it may go on,
/// the delete limiter records it at once, whatever its outcome on the chain will be. The delete
/// limiter must follow what the local tables have lost, in the order of the commits, and
/// outcomes arrive in another order.
bool sender::must_pause(row_balance balance, std::uint64_t time_ms, window_read& window) {
  const auto has_lost_rows = [&](const auto& name) {
    return balance.tables.at(name).lost() > 0;
  };
  if (balance.must_pause || std::ranges::any_of(balance.truncated, has_lost_rows)
      || !window.deletes.tables_to_pause(balance.tables, options_.max_deletes, time_ms).empty())
    return true;
  if (!balance.tables.empty()) window.deletes.record(balance.tables, time_ms);
  return false;
}

/// Takes the transactions that pause out of `units`. Returns those that the delete limiter has
/// counted.
std::vector<unit> sender::limit_deletes(std::vector<unit>& units, window_read& window) {
  std::vector<row_balance> balances(units.size());
  // `empty_tables` are empty now, so only the last unit that changes such a table can have
  // emptied it. We go backwards, and take the table out of the set at that unit.
  for (auto i = units.size(); i-- > 0;) {
    for (const auto* change : units[i])
      if (change->operation.empty()) balances[i].add(*change);
    for (auto& [name, change] : balances[i].tables)
      change.leaves_empty = window.empty_tables.erase(name) > 0;
  }
  std::vector<unit> passing, counted;
  for (std::size_t i = 0; i < units.size(); ++i) {
    auto& entries = units[i];
    const auto before = window.deletes;
    if (must_pause(std::move(balances[i]), entries.back()->created_ms, window)) {
      record({entries, entry_status::paused});
      for (const auto* change : entries)
        window.held.push_back({change->number, footprint_of(*change)});
      continue;
    }
    if (window.deletes != before) counted.push_back(entries);
    passing.push_back(std::move(entries));
  }
  if (!counted.empty()) round_.unsaved.deletes = window.deletes;
  units = std::move(passing);
  return counted;
}

/// R2.8: decides for the parts in this window what `limit_deletes` and `choose` decide for a
/// whole transaction. It goes by the driver's summary of all parts, because partners would wait
/// for the rest once the first part is sent. Takes the unsent parts out of `units`, unless
/// their whole transaction may go.
void sender::judge_split(std::vector<unit>& units, window_read& window) {
  auto& whole = *window.split;
  const auto parts = std::ranges::find_if(
      units, [](const unit& entries) { return entries.front()->operation.empty(); });
  if (parts == units.end()) return;
  for (auto& [name, change] : whole.balance.tables)
    change.leaves_empty = window.empty_tables.contains(name);
  if (whole.is_paused || must_pause(whole.balance, parts->back()->created_ms, window)) {
    record({*parts, entry_status::paused});
    units.erase(parts);
    return;
  }
  // The delete limiter has now counted the whole transaction. The new stage is stored with it,
  // so that later windows do not count it again.
  if (whole.stage != split_stage::started) {
    round_.unsaved.deletes = window.deletes;
    round_.unsaved.stage = whole.is_blocked ? split_stage::judged : split_stage::started;
  }
  if (whole.is_blocked) {
    hold(*parts);
    parts->clear();
  } else if (whole.has_keyed_parts) {
    const unit keyless(
        std::stable_partition(parts->begin(), parts->end(), std::not_fn(&entry::is_keyless)),
        parts->end());
    parts->resize(parts->size() - keyless.size());
    if (!keyless.empty()) postpone(keyless, "rows without a key go last in their transaction");
  }
  if (parts->empty()) units.erase(parts);
}

void sender::hold(const unit& entries) {
  record({entries, entry_status::waiting, "earlier_entry",
          "an earlier change that it depends on waits for a person"});
}

void sender::postpone(const unit& parts, std::string why) {
  record({parts, entry_status::waiting, postponed_reason, std::move(why)});
}

/// Fills `outgoing` with the units that the schedule lets go now, up to the size of a request,
/// and gives them their ids. Those behind a held transaction are held too. A row of a load is
/// held only after its dry run, because the chain may have it already.
void sender::choose(const std::vector<unit>& units, std::vector<held_change> held) {
  std::size_t size = 0, count = 0;
  for (const auto& [entries, when] : schedule(units, {std::move(held), unmerged_})) {
    if (count >= max_request_operations || size >= max_request_bytes) break;
    if (std::ranges::any_of(entries, &entry::is_frozen))
      round_.end.delay = "a contract is frozen";
    if (when == turn::later) continue;
    if (when == turn::blocked && !is_load(entries)) {
      if (entries.front()->is_split)
        postpone(entries);
      else
        hold(entries);
      continue;
    }
    if (when == turn::blocked) round_.held_loads.insert(entries.front());
    const bool is_resent = !entries.front()->operation.empty();
    const auto id = when == turn::merged ? merged_id_of(entries, options_.instance)
                                         : operation_id_of(*entries.front(), options_.instance);
    for (auto* change : entries)
      if (!is_resent) change->operation = id; // E1
    if (!is_resent
        && (entries.size() > max_unit_steps || bytes_of(entries) > max_request_bytes / 2)) {
      refuse_as_too_large({entries});
      continue;
    }
    round_.outgoing.push_back({entries, is_resent});
    size += bytes_of(entries);
    ++count;
  }
}

void sender::on(chain_inspected chain) {
  if (round_.now == phase::preparing) return prepare(chain);
  TALLYMESH_INVARIANT(round_.now == phase::explaining);
  for (auto& failure : std::exchange(round_.failures, {}))
    explain(std::move(failure), chain.rows);
  finish();
}

/// Builds the steps of the chosen operations, stores them, and submits those that still have
/// something to send. An operation that is sent again keeps its stored steps (E1).
/// `chain.effects` has the dry runs in the order of the operations and their entries.
void sender::prepare(const chain_inspected& chain) {
  TALLYMESH_INVARIANT(round_.now == phase::preparing && round_.failures.empty());
  std::span effects(chain.effects);
  std::vector<bool> may_merge;
  for (auto& operation : std::exchange(round_.outgoing, {})) {
    const auto& entries = operation.entries;
    bool is_new_load = false;
    if (!operation.is_resent) {
      const auto dry_runs = static_cast<std::size_t>(std::ranges::count_if(
          entries, [](const entry* change) { return needs_dry_run(*change); }));
      TALLYMESH_INVARIANT(dry_runs <= effects.size());
      const auto own_effects = effects.first(dry_runs);
      effects = effects.subspan(dry_runs);
      if (const auto refusal = build_steps(entries, chain.rows)) {
        record({entries, entry_status::refused, std::string(refusal->why.name()),
                refusal->why.context, 0, refusal->cause});
        continue;
      }
      const bool is_held = round_.held_loads.contains(entries.front());
      // If the chain has a held row of a load already, that entry ends without a decision. The
      // entries that have waited behind it must then be released here.
      if (settles_by_dry_run(entries, own_effects, chain.height)) {
        round_.unsaved.releases_waiting |= is_held;
        continue;
      }
      if (is_held) {
        entries.front()->operation.clear();
        hold(entries);
        continue;
      }
      if (steps_in(entries) > max_unit_steps) {
        refuse_as_too_large({entries});
        continue;
      }
      expect_seen_values(entries);
      is_new_load = loads_new_row(entries, own_effects);
    }
    if (steps_in(entries) == 0) {
      record({entries, entry_status::done, "no_change"});
      continue;
    }
    // The status stays. This update only stores the id and the steps (E1).
    if (!operation.is_resent) record({entries, selected_});
    may_merge.push_back(is_new_load && !unmerged_.contains(entries.front()->number));
    round_.outgoing.push_back(std::move(operation));
  }
  TALLYMESH_INVARIANT(may_merge.size() == round_.outgoing.size());
  merge_loads(may_merge);
  for (const auto& operation : round_.outgoing) { // E1
    const auto& id = operation.entries.front()->operation;
    TALLYMESH_INVARIANT(!id.empty());
    for (const auto* change : operation.entries)
      TALLYMESH_INVARIANT(change->operation == id);
  }
  flush(); // E1: id and steps are durable before they are sent
  // Nothing is to be sent, but the dry runs can have left failures that need an explanation.
  if (round_.outgoing.empty()) return on(receipts_received{});
  round_.now = phase::sending;
  effects_.emplace_back(submit{round_.outgoing});
}

/// R7.7: puts the rows of a load, which are one operation each so far, into few large ones.
/// Only neighbours are merged, so the rows keep their order. `may_merge`: for each outgoing
/// operation.
void sender::merge_loads(const std::vector<bool>& may_merge) {
  // The sizes of entries are estimates, so we stay well below the 256 KiB of an operation.
  constexpr std::size_t max_load_bytes = 224 * 1024, step_overhead_bytes = 64;
  auto operations = std::exchange(round_.outgoing, {});
  for (std::size_t next = 0; next < operations.size();) {
    auto& entries = round_.outgoing.emplace_back(std::move(operations[next])).entries;
    const bool begins_merge = may_merge[next];
    ++next;
    if (!begins_merge) continue;
    auto size = bytes_of(entries);
    for (; next < operations.size() && may_merge[next] && entries.size() < max_load_rows_;
         ++next) {
      auto* change = operations[next].entries.front();
      size += change->size_bytes + step_overhead_bytes;
      if (change->table != entries.front()->table || size > max_load_bytes) break;
      entries.push_back(change);
    }
    if (entries.size() == 1) continue;
    // `prepare` has recorded these entries already. An update only points to its entry, so it
    // stores the new id.
    const auto id = merged_id_of(entries, options_.instance);
    for (auto* change : entries)
      change->operation = id;
  }
}

/// Returns true if the dry runs decide the unit without sending it: the chain has the row of a
/// load already, or the row is retired, erased or in conflict. Otherwise it adjusts the steps
/// to what the dry runs have found. `effects`: one for each entry that needs a dry run.
bool sender::settles_by_dry_run(const unit& entries, std::span<const store_effect> effects,
                                std::uint64_t height) {
  using enum store_effect;
  const auto fail = [&](outcome failure) {
    if (is_merged(entries, options_.instance))
      unmerge(entries, failure.cause, /*is_too_large=*/false);
    else
      round_.failures.push_back(std::move(failure));
    return true;
  };
  for (auto* change : entries) {
    if (!needs_dry_run(*change)) continue;
    const auto result = effects.front();
    effects = effects.subspan(1);
    if (result == retired && only_fills(entries)) {
      record({entries, entry_status::done, "retired", {}, height});
      return true;
    }
    if (change->action == entry_action::backfill) continue;
    if (result == retired) // R4.2: it may also be erased, so its values are not sent
      return fail({entries, entry_status::refused, "retired",
                   "the row is older than the table keeps its rows", height, change});
    // A row of a load must not bring back a deleted row, or replace the chain's row unless
    // `on_conflict` says so. These checks no longer apply once a person has decided to send it.
    const bool loads = change->action == entry_action::load
                       && change->decision != decision::overwrite && !change->seen;
    if (loads && result == unchanged) {
      record({entries, entry_status::done, "no_change", {}, height});
      return true;
    }
    // The application's new row may take the key of an erased one. A reversal inserts an old
    // row again, so it may not.
    const bool creates_row = change->adds_row() && !change->is_reversal;
    const char* why = nullptr;
    if ((result == unerased && !creates_row) || (loads && result == undeleted)) // R4.2
      why = "this row was deleted on the chain";
    else if (loads && result == changed && !change->overwrites())
      why = change->after->opaque.empty()
                ? "the chain has this row with other values"
                : "the chain has this row, and this node cannot compare its encrypted values";
    const bool was_found = result == changed || result == unchanged;
    if (was_found && change->restores_row()) why = "the chain has this row again";
    if (!was_found && change->overwrites() && !change->table->counters.empty()
        && first_additions(*change).empty() && !moved_keys(entries).contains(change->key))
      store_whole_counters(entries, *change, result);
    guard_against_erasure(entries, *change, was_found);
    if (why == nullptr) continue;
    return fail({entries, entry_status::conflict, "conflict", why, height, change});
  }
  return false;
}

void sender::on(receipts_received answer) {
  TALLYMESH_INVARIANT(round_.now
                      == (round_.outgoing.empty() ? phase::preparing : phase::sending));
  TALLYMESH_INVARIANT(answer.receipts.size() == round_.outgoing.size());
  bool has_gap = false;
  for (std::size_t i = 0; i < answer.receipts.size(); ++i) {
    const auto& entries = round_.outgoing[i].entries;
    judge(entries, answer.receipts[i], has_gap);
    // `judge` has cleared the id if the entries are to be sent again with a new one.
    has_gap = has_gap || answer.receipts[i].result == receipt::outcome::unknown
              || entries.front()->operation.empty();
  }
  if (round_.failures.empty()) return finish();
  inspect_chain questions;
  for (const auto& failure : round_.failures) {
    for (const auto* change : failure.entries)
      if (!change->key.empty()) questions.rows.insert(expected_key(*change));
    if (failure.cause != nullptr && inserts_counters(failure.entries, *failure.cause))
      questions.counted.insert(failure.cause->key);
  }
  round_.now = phase::explaining;
  flush();
  effects_.emplace_back(std::move(questions));
}

/// Turns the receipt of an operation into the next status of its entries. A failure that
/// depends on the row goes to `failures`, for `explain`. If a merged operation fails, its
/// transactions are only taken apart, because most of them are not to blame (R7.3).
///
/// `has_gap`: an earlier operation of the request has not taken effect, and will be sent again.
/// It may bring the row that this one lacks, so that is no reason for a refusal yet.
void sender::judge(const unit& entries, const receipt& answer, bool has_gap) {
  using enum receipt::outcome;
  outcome decided{entries,       entry_status::refused, answer.reason,
                  answer.detail, answer.height,         entry_of_step(entries, answer.step)};
  if (answer.result == unknown) { // E1: the same id is sent again
    round_.end.delay = answer.detail;
  } else if (answer.result == forgotten) { // E5, also for a merged operation
    decided.cause = nullptr;
    record(decided);
  } else if (answer.result == done || answer.result == no_change
             || (answer.result == retired && only_fills(entries))) {
    record({entries, entry_status::done, answer.reason, {}, answer.height});
  } else if (is_merged(entries, options_.instance)) {
    if (answer.result == postponed) round_.end.delay = answer.detail;
    unmerge(entries, decided.cause, answer.result == too_large);
  } else if (answer.result == needs_other_row && may_postpone(entries)) {
    send_again(entries);
    postpone(entries);
  } else if (answer.result == postponed || (answer.result == needs_other_row && has_gap)) {
    round_.end.delay = answer.detail;
    send_again(entries);
  } else if (answer.result == too_large) {
    refuse_as_too_large(std::move(decided));
  } else if (answer.result == conflict || answer.result == not_found || answer.result == retired
             || answer.reason == "wrong_state") {
    // The chain refuses a value for an anonymised field as "wrong_state". `explain` can remove
    // that cause (R4.7).
    if (answer.result == conflict) decided.status = entry_status::conflict;
    round_.failures.push_back(std::move(decided));
  } else {
    record(decided);
  }
}

/// Decides about a failed operation, now that its rows on the chain are known. It is sent again
/// if we can remove the cause ourselves: values of anonymised fields (R4.7), the wrong kind of
/// insert (R7.9), an outdated dry run, or a needless change. The changes of erased rows are
/// discarded (R4.2). All else waits for a person, with the chain's row to look at.
void sender::explain(outcome failure, const std::map<row_key, chain_row>& on_chain) {
  // A retry does not reset `attempts`. So we stop at each multiple of this number, and the
  // entry gets as many attempts again after a retry.
  constexpr std::uint64_t max_attempts = 20;
  bool has_anonymised_values = false;
  for (const auto* change : failure.entries)
    if (const auto row = on_chain.find(expected_key(*change));
        row != on_chain.end() && (change->attempts + 1) % max_attempts != 0
        && has_any_of(*change, row->second.anonymised)) {
      round_.unsaved.anonymised.insert(row->first);
      has_anonymised_values = true;
    }
  if (has_anonymised_values) return send_again(failure.entries);
  const bool is_conflict = failure.status == entry_status::conflict;
  for (auto* change : failure.entries) {
    const auto found = on_chain.find(expected_key(*change));
    if (found == on_chain.end()) continue;
    const auto& row = found->second;
    if (row.state == chain_row::presence::erased
        && (change->action != entry_action::insert || change->is_reversal))
      round_.erased.insert(change); // R4.2
    if (change != failure.cause) continue;
    if (is_conflict && needs_another_way(failure.entries, *change, row))
      return send_again(failure.entries);
    if (row.state == chain_row::presence::present) failure.on_chain = row.values;
    if (is_conflict && has_outdated_dry_run(*change, row)) return send_again(failure.entries);
    if ((is_conflict && failure.entries.size() > 1) || !is_harmless(*change, row)) continue;
    // The change is needless, so it is done. The rest of its transaction goes again without it.
    std::erase(failure.entries, change);
    send_again(failure.entries);
    return record({{change}, entry_status::done, "no_change", {}, failure.height});
  }
  record(failure);
}

/// A captured transaction is split and sent again (R2.8). Only what cannot be split is refused.
void sender::refuse_as_too_large(outcome refusal) {
  const auto& entries = refusal.entries;
  if (entries.size() > 1 && entries.front()->is_captured && !has_overlapping_moves(entries)) {
    round_.unsaved.splits.push_back(entries.front());
    return send_again(entries);
  }
  if (refusal.reason.empty()) {
    refusal.reason = "too_large";
    refusal.detail = "it is larger than an operation can be";
  }
  record(refusal);
}

/// E2: with a new id, which is safe only because the old one has ended without effect.
void sender::send_again(const unit& entries) {
  for (auto* change : entries) {
    change->operation.clear();
    ++change->attempts;
  }
  record({entries, selected_});
}

/// Makes the entries of a failed merged operation pending again. Their `attempts` stay, because
/// they have not used their own ids yet. The transaction of `cause` goes alone next time, so
/// that it gets an outcome of its own (R7.3). Of a load, all rows go alone, because each
/// further cause would take another round; if it was only too large, later ones get half the
/// rows (R7.7).
void sender::unmerge(const unit& entries, const entry* cause, bool is_too_large) {
  if (!is_load(entries))
    unmerged_.insert((cause != nullptr ? cause : entries.front())->number);
  else if (is_too_large)
    max_load_rows_ = std::min(max_load_rows_, entries.size() / 2);
  else
    for (const auto* change : entries)
      unmerged_.insert(change->number);
  for (auto* change : entries)
    change->operation.clear();
  record({entries, selected_});
}

/// Notes the new status of the entries for the next `flush`. If one entry has caused a failure,
/// the others only point to it. An entry of an erased row is discarded instead of waiting for a
/// person, because it must not keep its values (R4.2).
void sender::record(const outcome& decided) {
  auto& unsaved = round_.unsaved;
  for (const auto* change : decided.entries) {
    auto& update = unsaved.updates.emplace_back(
        entry_update{change, decided.status, decided.reason, decided.detail, decided.height});
    if (decided.cause == nullptr || decided.cause == change) {
      update.on_chain = decided.on_chain;
    } else {
      update.reason = "transaction";
      update.detail = "see entry " + std::to_string(decided.cause->number);
    }
    // The rest is only for entries that leave the queue.
    if (decided.status == selected_) continue;
    ++finished_;
    unmerged_.erase(change->number);
    update.is_erased = round_.erased.contains(change);
    if (update.is_erased && update.status != entry_status::done)
      update.status = entry_status::discarded;
    if (update.status == entry_status::discarded) give_up(*change);
    // A decision or an erasure has ended this entry, so others may have waited behind it. All
    // waiting entries become pending, and later rounds hold those again that must still wait.
    if ((update.status == entry_status::done || update.status == entry_status::discarded)
        && (change->decision != decision::none || update.is_erased))
      unsaved.releases_waiting = true;
  }
}

/// R1.4. The local table still has a discarded change, and the chain never will. So in a table
/// that receives, we ask the applier through the inbox to take it back: the changed fields get
/// the values of the chain, and an added row goes, together with the rest of its transaction.
/// Only the decision of a person removes a row.
void sender::give_up(const entry& change) {
  if (change.table == nullptr || !change.table->receives || change.table->is_keyless
      || (!change.before && !change.after))
    return;
  const auto fields = changed_fields(change);
  const bool is_erased = round_.erased.contains(&change);
  // The applier writes requests with the same name together, so local readers see the
  // transaction taken back as a whole. With an empty name, each row goes by itself.
  const auto name = change.is_given_up() && options_.is_atomic && !change.transaction.empty()
                        ? "discarded " + change.transaction
                        : "";
  each_key(change, [&](const row_key& key) {
    const bool has_created =
        key == change.key && (!change.old_key.empty() || (change.is_new_row() && !is_erased));
    auto action = change_action::refresh;
    if (has_created) {
      const bool withdraws = change.adds_row() && change.decision == decision::discard;
      action = withdraws ? change_action::withdraw : change_action::keep;
    }
    round_.unsaved.inbox.push_back(
        {.key = key, .action = action, .fields = fields, .transaction = name});
  });
}

void sender::flush() {
  if (round_.unsaved.updates.empty() && round_.unsaved.splits.empty()) return;
  round_.end.has_progress = true;
  effects_.emplace_back(std::exchange(round_.unsaved, {}));
}

void sender::finish() {
  TALLYMESH_INVARIANT(round_.failures.empty());
  flush();
  round_.now = phase::idle;
  effects_.emplace_back(round_.end);
}

} // namespace tallymesh::tally::sync::sending
