// What the real drivers do with whole transactions of an outbox: split them, take them back,
// and carry out decisions.
#include "tests/simulation/sync/model.hpp"

namespace tallymesh::sync_simulation {

using sending::split_stage;

bool database::is_held(const outbox_row& row) const {
  return row.is_stuck()
         || (row.status == entry_status::done && row.stored.is_split
             && data.splits.contains(row.stored.transaction));
}

static bool has_part(const database& db, const std::string& name, const auto& matches) {
  return std::ranges::any_of(db.data.outbox, [&](const auto& row) {
    return row.second.stored.transaction == name && matches(row.second);
  });
}

void world::choose_split(database& db, const sending::read_window& request,
                         sending::window_read& window) {
  db.round_split.clear();
  std::optional<std::tuple<bool, std::uint64_t, std::string>> first;
  for (const auto& [name, mark] : db.data.splits)
    if (const std::tuple rank(mark.stage != split_stage::started, mark.last_part, name);
        (!first || rank < *first)
        && has_part(db, name, [](auto& row) { return row.status == entry_status::pending; }))
      first = rank;
  if (!first || request.status != entry_status::pending) return;
  const auto& [is_queued, last, name] = *first;
  if (is_queued && !request.passes_barrier
      && !has_part(db, name, [](auto& row) { return row.is_stuck(); })) {
    window.barrier = last;
    return;
  }
  db.round_split = name;
  auto& whole = window.split.emplace(sending::split_transaction{db.data.splits.at(name).stage});
  tally::sync::holds earlier;
  for (const auto& [number, row] : db.data.outbox)
    if (number < last && db.is_held(row)) earlier.hold(number, footprint_of(row.stored));
  for (const auto& [number, row] : db.data.outbox) {
    if (row.stored.transaction != name) continue;
    if (row.is_stuck() && !row.is_postponed())
      (row.status == entry_status::paused ? whole.is_paused : whole.is_blocked) = true;
    if (row.status != entry_status::pending || !is_queued) continue;
    const auto change = db.decode(row);
    whole.is_blocked = whole.is_blocked || !earlier.blockers_of(footprint_of(change)).empty();
    if (whole.stage == split_stage::queued) whole.balance.add(change);
  }
}

void world::split(database& db, const entry& first) {
  note(db.name, "splits transaction", first.transaction);
  for (auto& [number, row] : db.data.outbox)
    if (row.stored.transaction == first.transaction && row.status == entry_status::pending) {
      row.stored.is_split = true;
      db.data.splits[first.transaction].last_part = number;
    }
}

void world::finish_splits(database& db) {
  for (const auto& [name, mark] : std::map(db.data.splits)) {
    if (has_part(db, name, [](auto& row) {
          return row.status < entry_status::done && !row.is_postponed();
        }))
      continue;
    for (auto& [number, row] : db.data.outbox)
      if (row.stored.transaction == name && row.is_postponed())
        row.status = entry_status::pending;
    if (has_part(db, name, [](auto& row) { return row.status == entry_status::pending; }))
      continue;
    std::vector<outbox_row> sent;
    if (has_part(db, name,
                 [](auto& row) {
                   return row.status == entry_status::discarded && row.stored.is_given_up();
                 })
        && !has_part(db, name, [](auto& row) { return row.stored.is_reversal; }))
      for (const auto& [number, row] : db.data.outbox)
        if (row.stored.transaction == name && row.has_taken_effect) sent.push_back(row);
    if (sent.empty()) {
      db.data.splits.erase(name);
      db.release_waiting();
    }
    for (; !sent.empty(); sent.pop_back()) {
      const auto& done = sent.back().write;
      transaction reversal;
      capture(db, reversal,
              !done.before ? entry_action::remove
              : done.after ? entry_action::update
                           : entry_action::insert,
              {0, done.to, done.from, done.after, done.before});
      auto& row = db.data.outbox[db.data.last_number] = reversal.entries.front();
      note(db.name, "takes back entry", sent.back().stored.number, "with", row.stored.number);
      row.stored.transaction = name;
      row.stored.is_split = row.stored.is_reversal = true;
      row.committed = sent.back().committed;
      row.write.parent_entry = 0;
      db.data.splits.at(name).last_part = row.stored.number;
      confirmed_.insert(row.write.serial);
      if (!db.receives(std::max(done.from, done.to)))
        db.data.is_unverified[table_of(std::max(done.from, done.to))] = true;
    }
  }
}

void world::discard(database& db, std::uint64_t first, decision choice) {
  tally::sync::holds order;
  std::map<std::string, std::uint64_t> ids;
  std::map<std::uint64_t, std::vector<outbox_row*>> members;
  std::uint64_t first_id = 0;
  for (auto& [number, row] : db.data.outbox) {
    const auto& change = row.stored;
    const bool is_pending = row.status == entry_status::pending;
    if (is_pending ? change.is_given_up() || (!change.operation.empty() && !change.is_split)
                   : !db.is_held(row))
      continue;
    const auto name = !change.operation.empty() && (!change.is_split || change.is_reversal)
                          ? change.operation
                      : change.is_reversal || !db.options.is_atomic ? ""
                                                                    : change.transaction;
    const auto id = name.empty() ? number : ids.try_emplace(name, number).first->second;
    order.hold(id, footprint_of(db.decode(row)));
    members[id].push_back(&row);
    if (number == first) first_id = id;
  }
  std::vector<outbox_row*> taken;
  for (const auto id : order.with_dependents(first_id))
    taken.insert(taken.end(), members.at(id).begin(), members.at(id).end());
  const auto yields = [&](const outbox_row* row) {
    const auto change = db.decode(*row);
    return change.table->on_conflict == conflict_rule::chain && !change.is_reversal
           && (!change.adds_row() || !change.table->receives
               || (row->has_chain_row && change.old_key.empty()));
  };
  if (choice == decision::yield && !std::ranges::all_of(taken, yields)) return;
  if (order.with_dependents(first_id).size() > 1)
    note(db.name, "discards dependents of", first);
  for (auto* row : taken) {
    if (row->status == entry_status::done) continue;
    auto& change = row->stored;
    if (choice == decision::discard) discarded_.insert(row->write.serial);
    row->given_up_at = ++serial_;
    change.decision = choice;
    if (row->status == entry_status::pending) continue;
    row->status = entry_status::pending;
    change.attempts += change.operation.empty() ? 0 : 1;
    change.operation.clear();
  }
}

} // namespace tallymesh::sync_simulation
