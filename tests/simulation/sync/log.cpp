// A database that sends from its log (L1 to L7), and is the only writer. It has the real
// streamer, and does what log/ does with the slot, the held rows and snapshots.
#include "tests/simulation/sync/model.hpp"

namespace tallymesh::sync_simulation {

using streaming::logged_change;
using outcome = sending::receipt::outcome;

/// The target of its step is the serial of the write, for the checks.
static logged_change change_of(const database& db, const local_write& write) {
  const auto row = write.after ? write.to : write.from;
  logged_change change{.table = &db.tables[table_of(row)],
                       .key = key_of(row),
                       .request = {.target = std::to_string(write.serial)},
                       .size_bytes = 10,
                       .is_insert = !write.before};
  auto& request = change.request;
  if (!write.after) {
    request.action = entry_action::remove;
    request.arguments = value_list{std::int64_t{row}};
    return change;
  }
  request.arguments = fields_of(row, *write.after, db.listed);
  if (write.from == write.to) request.expect = "not_erased";
  if (write.before && write.from != write.to) {
    change.old_key = key_of(write.from);
    request.action = entry_action::rekey;
    request.old_key = value_list{std::int64_t{write.from}};
  }
  return change;
}

static records shared_part(records rows, column_set columns) {
  for (auto& [row, content] : rows)
    content = with_fields({}, fields_of(row, content, columns));
  return rows;
}

static bool is_due(const streaming::held_rows& all, const streaming::held_row& row) {
  const auto is_refused = [](auto& other) {
    return other.second.status == entry_status::refused;
  };
  return row.status == entry_status::pending
         || (row.status == entry_status::waiting && std::ranges::none_of(all, is_refused));
}

bool write_ahead_log::needs_repair() const {
  return has_gap
         || std::ranges::any_of(held, [&](auto& row) { return is_due(held, row.second); });
}

void world::append_to_log(database& db, const transaction& ended) {
  auto& log = *db.log;
  auto& added = log.transactions[log.end_lsn += 10];
  for (const auto& row : ended.entries) {
    const auto& write = added.emplace_back(log.writes[row.write.serial] = row.write);
    note(db.name, "logs", write.from, write.before, "->", write.to, write.after, "at",
         log.end_lsn);
    log.last_write[write.to] = write.serial;
  }
  log.end_lsn += 10;
  log.committed.push_back(shared_part(db.data.rows, db.listed));
}

void world::lose_slot(database& db) {
  note(db.name, "loses its slot");
  db.log->has_gap = db.log->had_gap = true;
  stop(db);
}

void world::start_streamer(database& db) {
  auto& log = *db.log;
  log.streamer.emplace(
      streaming::options{
          .source = {"d", 1, "p"},
          .max_deletes = db.options.max_deletes,
          .max_changes = 4,
          .max_operations = 3,
          .identities_of = [](const row_key& key) { return link_to(id_of(key)); },
          .parents_of =
              [&db](const logged_change& change) {
                return db.parents_in(*change.request.arguments.as<value_map>());
              }},
      chain_.position, log.has_gap ? UINT64_MAX : log.slot_lsn, log.held, db.data.sent_deletes);
  if (log.has_gap ? log.is_loaded
                  : log.needs_repair() && !chain_.position.open_transaction.empty())
    log.streamer->expect_repair();
  log.next = {log.slot_lsn, 0};
  log.repaired.reset();
}

void world::step_streamer(database& db) {
  auto& log = *db.log;
  if (!log.late.empty() && chance(30)) {
    const auto request = log.late[pick(static_cast<int>(log.late.size()))];
    if (now_ms_ < request.expires_ms && execute_logged(db, request).result == outcome::done)
      note(db.name, "has a late operation");
  }
  if (!log.streamer) return start_streamer(db);
  if (log.repaired) {
    if (!log.streamer->is_drained()) return send_round(db);
    for (const auto& key : *log.repaired) {
      log.held.erase(key);
      log.confirmed.erase(key);
    }
    if (std::exchange(log.has_gap, false)) log.slot_lsn = chain_.position.lsn;
    log.is_loaded = true;
    return start_streamer(db);
  }
  const bool repairs = (log.needs_repair() || log.streamer->expects_repair()) && chance(50);
  if (!log.has_gap) read_log(db, repairs ? INT_MAX : pick(12));
  if (repairs && log.streamer->is_drained()) return begin_repair(db);
  if (!log.has_gap) send_round(db);
}

void world::read_log(database& db, int changes) {
  auto& log = *db.log;
  auto& [lsn, place] = log.next;
  for (; changes > 0; --changes) {
    const auto next = log.transactions.lower_bound(lsn);
    if (next == log.transactions.end())
      return require(log.streamer->pass(log.end_lsn).has_value(), "L3", db, 0,
                     "its log diverges");
    lsn = next->first;
    if (place == 0) log.streamer->begin({lsn, lsn}).value();
    if (log.streamer->count_change().value())
      log.streamer->add(change_of(db, next->second[place]));
    if (++place < next->second.size()) continue;
    log.streamer->commit(++lsn);
    place = 0;
  }
}

void world::store_notes(database& db) {
  auto notes = db.log->streamer->take_notes();
  for (auto& [key, row] : notes.rows) {
    note(db.name, "holds back", key.hex, name_of(row.status), row.reason,
         row.is_inserted ? "(inserted)" : "", row.origin.hex);
    db.log->held[key] = std::move(row);
    db.log->has_held = true;
    if (db.log->repaired) db.log->repaired->erase(key);
  }
  db.data.sent_deletes = notes.deletes.value_or(db.data.sent_deletes);
}

void world::send_round(database& db) {
  auto& log = *db.log;
  std::set<const captured_table*> empty_tables;
  for (const int table : {0, 1})
    if (log.streamer->tables_that_may_be_empty().contains(&db.tables[table])
        && size_of(db.data.rows, table) == 0)
      empty_tables.insert(&db.tables[table]);
  std::vector<ordered_request> requests;
  for (const auto& operation : log.streamer->next_round(now_ms_, empty_tables, chance(20))) {
    auto& added =
        requests.emplace_back(ordered_request{operation.from, operation.to, operation.part_of,
                                              operation.ends_part_of, now_ms_ + 60'000});
    for (const auto& steps : operation.transactions) {
      added.transactions.emplace_back();
      for (const auto* each : steps)
        added.transactions.back().push_back(*each);
    }
  }
  store_notes(db);
  std::vector<sending::receipt> receipts;
  for (const auto& request : requests) {
    if (fails()) {
      note(db.name, "crashes");
      log.late = requests;
      return stop(db);
    }
    receipts.push_back(execute_logged(db, request));
  }
  if (!log.streamer->finish_round(receipts)) return stop(db);
  store_notes(db);
  if (!log.has_gap && chance(50))
    log.slot_lsn = std::max(log.slot_lsn, log.streamer->position().lsn); // L8
}

sending::receipt world::execute_logged(database& db, const ordered_request& request) {
  const auto known = chain_.log.size();
  const auto receipt = chain_.execute(request);
  if (receipt.result != outcome::done) {
    note(db.name, "has an operation that fails at step", receipt.step);
    return receipt;
  }
  for (const auto& change : std::span(chain_.log).subspan(known))
    note("chain", "changes", change.row, "to", change.after, "at", chain_.height, "in",
         change.operation);
  if (request.ends_part_of) note(db.name, "ends a transaction in parts", request.part_of);
  check_logged(db, request, std::span(chain_.log).subspan(known));
  auto& log = *db.log;
  if (log.is_loaded && !log.has_held && log.erased.empty()
      && request.to.open_transaction.empty())
    require(std::ranges::count(log.committed, shared_part(chain_.rows, db.listed)) > 0, "R2.7",
            db, 0, "has sent a part of a transaction");
  return receipt;
}

/// L5
void world::begin_repair(database& db) {
  auto& log = *db.log;
  auto& sender = *log.streamer;
  note(db.name, !log.is_loaded ? "loads its snapshot"
                : log.has_gap  ? "repairs a gap"
                               : "repairs held rows");
  auto remaining = log.held;
  std::erase_if(remaining, [&](const auto& row) {
    const auto status = row.second.status;
    return log.has_gap ? status != entry_status::discarded
                       : status == entry_status::pending || status == entry_status::waiting;
  });
  log.repaired.emplace();
  for (const auto& [key, row] : log.held)
    if (!remaining.contains(key)) log.repaired->insert(key);
  sender.set_held(remaining);
  sender.begin_repair(log.is_loaded ? streaming::repair_kind::whole
                                    : streaming::repair_kind::load,
                      log.end_lsn += 10);
  auto theirs = chain_.rows;
  std::erase_if(theirs, [&](auto& row) {
    return !log.has_gap && !log.repaired->contains(key_of(row.first));
  });
  for (const int table : {0, 1})
    repair_table(db, table, theirs);
  sender.end_repair();
}

void world::repair_table(database& db, int table, records& theirs) {
  auto& log = *db.log;
  auto& sender = *log.streamer;
  const auto held = [&](row_id row) {
    return lookup(log.held, key_of(row)).value_or(streaming::held_row());
  };
  const auto is_erased = [&](const row_key& key) {
    const auto* last = chain_.version_at(id_of(key), chain_.height);
    return last != nullptr && last->is_erasure;
  };
  const auto was_ever_erased = [&](const row_key& key) {
    return !key.empty() && chain_.erased_at[id_of(key)] > 0;
  };
  auto ours = db.data.rows;
  std::erase_if(ours, [&](auto& row) {
    return table_of(row.first) != table
           || (!log.has_gap && !log.repaired->contains(key_of(row.first)));
  });
  std::erase_if(ours, [&](auto& row) { // R6.3
    const auto origin =
        log.repaired->contains(key_of(row.first)) ? held(row.first).origin : row_key();
    if (!log.repaired->contains(origin) || was_ever_erased(origin)
        || is_erased(key_of(row.first)) || theirs.contains(row.first)
        || theirs.erase(id_of(origin)) == 0)
      return false;
    sender.add(change_of(
        db, {log.last_write[row.first], id_of(origin), row.first, row.second, row.second}));
    return true;
  });
  for (const auto& [row, content] : ours) {
    const auto known = theirs.extract(row);
    if (known
        && fields_of(row, known.mapped(), db.listed) == fields_of(row, content, db.listed))
      continue;
    const auto earlier = held(row);
    if (!earlier.is_inserted && (is_erased(key_of(row)) || was_ever_erased(earlier.origin))) {
      sender.hold(key_of(row), streaming::erased_row(earlier.origin));
      continue;
    }
    auto change = change_of(db, {log.last_write[row], row, row, content, content});
    change.is_insert = earlier.is_inserted;
    if (change.is_insert || (!known && earlier.origin.empty())) change.request.expect = {};
    sender.add(std::move(change));
  }
  for (const auto& [row, content] : theirs) {
    if (table_of(row) != table || held(row).status == entry_status::discarded) continue;
    if (held(row).status == entry_status::paused) {
      sender.hold(key_of(row), held(row));
      continue;
    }
    auto change = change_of(db, {0, row, 0, content, {}});
    change.is_confirmed = log.confirmed.contains(key_of(row));
    sender.add(std::move(change));
  }
}

void world::decide_held_rows(database& db, bool discards_all) {
  auto& log = *db.log;
  if (log.repaired) return; // the process looks for decisions between repairs
  for (auto& [key, row] : log.held) {
    if ((row.status != entry_status::refused && row.status != entry_status::paused)
        || (!discards_all && chance(50)))
      continue;
    if (discards_all || chance(25)) {
      note(db.name, "person discards", key.hex);
      row = {.status = entry_status::discarded,
             .origin = row.origin,
             .is_blocking = !row.origin.empty(),
             .lsn = row.lsn};
      continue;
    }
    note(db.name, "person retries", key.hex);
    if (row.status == entry_status::paused) log.confirmed.insert(key);
    row.status = entry_status::pending;
  }
  if (log.streamer) log.streamer->set_held(log.held);
}

} // namespace tallymesh::sync_simulation
