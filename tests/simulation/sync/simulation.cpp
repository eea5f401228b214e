// What happens in a run: applications, another member, people and faults, in random order.
#include "tests/simulation/sync/model.hpp"

namespace tallymesh::sync_simulation {

std::string run_seed(std::uint64_t seed, counters& reached, std::ostream* trace) {
  try {
    world(seed, reached, trace).run();
    return {};
  } catch (const violation_found& found) {
    return found.text;
  }
}

void world::run() {
  chain_.has_references = chance(30);
  hot_ids_ = chance(60) ? 2 + pick(4) : max_id;
  failure_percent_ = chance(25) ? 0 : 1 + pick(12);
  if ((is_ledger_ = chance(15) && !chain_.has_one_writer)) {
    hot_ids_ = 1 + pick(3);
    for (row_id row = 1; row <= hot_ids_; ++row)
      for (const auto key : {row, 100 + row})
        chain_.execute("first " + std::to_string(key),
                       {{entry_action::store,
                         {},
                         fields_of(key, {{10, 0, 0, 0, 0, totals_[key] = 5000}},
                                   column_set().set().reset(cost))}},
                       false);
  }
  for (int number = 0, count = 2 + pick(2); number < count; ++number)
    create_database(number);
  for (int steps = 100 + pick(900); steps > 0; --steps)
    step_once();
  settle();
  for (auto& db : databases_)
    if (!db.is_copy && !db.log) check_in_sync(db);
  for (auto& db : databases_)
    if (!db.is_copy) check_totals(db);
  for (auto& db : databases_)
    if (!db.is_copy) check_nothing_half(db);
}

void world::create_database(int number) {
  auto& db = databases_.emplace_back();
  db.name = "db" + std::to_string(number);
  db.identity = db.data.identity = {"erp", db.name, db.name};
  db.options = {.instance = "00000" + std::to_string(number),
                .is_atomic = chance(85),
                .max_deletes = chance(70) ? 2u + pick(4) : 30u,
                .min_window = 2u + pick(20),
                .max_window = 64};
  reported_locations_[db.options.instance] = db.name;
  db.listed.set().reset(cost).set(extra, chance(30));
  db.max_length = chance(50) ? 9 : 7 + pick(2);
  db.has_unique_code = chance(50);
  db.has_foreign_key = chance(50);
  if (chain_.has_one_writer && number == 0) db.log.emplace();
  db.has_links = db.has_foreign_key || chain_.has_references;
  for (const int table : {0, 1}) {
    auto& added =
        db.tables[table] = {table_names[table], {"id"}, static_cast<conflict_rule>(pick(3)),
                            chance(85),         true,   chain_.has_references};
    added.counters = {"stock"};
    if (chain_.has_one_writer) added.receives = !db.log;
    note(db.name, added.receives ? "shares both ways" : "captures", added.chain,
         "on_conflict:", name_of(added.on_conflict), "atomic:", db.options.is_atomic,
         "max_deletes:", db.options.max_deletes);
  }
  db.data.rows = chain_.rows;
  db.data.cursor = chain_.height;
  for (auto& [row, content] : db.data.rows)
    content.serial = ++serial_;
  if (is_ledger_ || chance(number == 0 ? 30 : 75)) return;
  for (row_id row = 1; row <= hot_ids_; ++row) {
    auto content = new_record(row);
    content.cells[amount] -= content.cells[amount] % 10;
    capture(db, db.sessions[0], entry_action::load, {0, 0, row, {}, content});
  }
  application_commits(db, db.sessions[0]);
}

void world::step_once() {
  ++now_ms_;
  auto& db = databases_[pick(static_cast<int>(databases_.size()))];
  auto& session = db.sessions[pick(2)];
  const auto dice = pick(200);
  if (db.log && dice < 100) return send_part(db);
  if (db.log && dice < 150) {
    application_writes(db, session, any_row(), false);
    if (chance(50)) application_commits(db, session);
    return;
  }
  if (dice < 64) return step_sender(db);
  if (dice < 150) return step_applier(db);
  if (dice < 164) {
    const auto row = any_row();
    if (chance(2)) // too large for one operation
      for (int i = 0; i < 2 * max_id; ++i)
        application_writes(db, session, any_row(), true);
    const int burst = chance(is_ledger_ ? 15 : 4) ? 3 + pick(3) : 0; // makes the row hot
    for (int i = 0; i <= burst; ++i) {
      application_writes(db, session, i > 0 && chance(15) ? any_row() : row,
                         is_ledger_ || i > 0);
      if (chance(i < burst ? 85 : 60)) application_commits(db, session);
    }
    return;
  }
  if (dice < 176) return application_commits(db, session);
  if (dice < 182) return member_writes();
  if (db.log && dice < 196) return;
  if (dice < 190) return decide_entries(db, false);
  if (dice < 193) return decide_deletes(db, chance(80));
  if (dice < 196) return verify(db, chance(20));
  inject_fault(db);
}

void world::inject_fault(database& db) {
  if (db.is_copy) return;
  const auto dice = pick(20);
  if (dice < 5) {
    note(db.name, "crashes");
    stop(db);
  } else if (db.log) {
    return;
  } else if (dice < 8) {
    db.backup = db.data;
    note(db.name, "is backed up");
  } else if (dice < 11 && db.backup) {
    note(db.name, "is restored");
    stop(db);
    db.backup->identity = db.data.identity;
    db.data = *db.backup;
    db.sessions = {};
    db.was_restored = true;
    db.has_noticed_restore = false;

  } else if (dice >= 11 && dice < 14 && !is_ledger_) {
    db.lacks_role = !db.lacks_role;
    ++db.rights_version;
    note(db.name, db.lacks_role ? "loses a role" : "regains a role");
  } else if (dice == 14 && !chain_.has_cost) {
    note("chain", "adds a field");
    chain_.has_cost = true;
    ++chain_.height;
    for (auto& other : databases_) {
      stop(other);
      ++other.rights_version;
    }
  } else if (dice == 15 && !databases_.back().is_copy && db.sender) {
    auto& copy =
        databases_.emplace_back(database{settings(db), "copy", db.data, {}, db.identity, true});
    const auto kind = pick(4); // another name, a dump, a clone, or the old primary
    note(db.name, "is copied", kind);
    if (kind == 0) copy.identity.name = "test";
    if (kind == 1) copy.identity.lineage = "dump";
    if (kind == 1 || kind == 2) copy.identity.location = "elsewhere";
    if (kind != 3) return;
    stop(db);
    db.identity.location = "standby";
    for (int attempt = 0; attempt < 50 && !start(db); ++attempt) {
    }
  } else if ((dice == 16 || dice == 17) && !is_ledger_) {
    bypass_capture(db);
  } else if (dice == 18) {
    note("clock", "minutes pass");
    now_ms_ += 60'000u * (1 + pick(10));
    for (auto& other : databases_)
      stop(other);
  }
}

/// The faults stop, and people decide all that waits.
void world::settle() {
  note("all", "faults stop");
  failure_percent_ = 0;
  for (auto& db : databases_) {
    db.sessions = {};
    if (std::exchange(db.lacks_role, false)) ++db.rights_version;
  }
  const auto is_busy = [&](const database& db) {
    if (db.log) return !db.log->empty();
    return !db.is_copy
           && (!db.data.splits.empty() || db.data.cursor < chain_.height
               || db.data.rights_version != db.rights_version
               || std::ranges::any_of(
                   db.data.outbox,
                   [](auto& row) { return row.second.status < entry_status::done; })
               || std::ranges::any_of(db.data.inbox, [](auto& row) {
                    return row.second.status == inbox_status::waiting;
                  }));
  };
  for (int round = 0; round < 300 && (round < 4 || std::ranges::any_of(databases_, is_busy));
       ++round)
    for (auto& db : databases_) {
      while (db.log && !db.log->empty())
        send_part(db);
      if (db.is_copy || db.log) continue;
      decide_entries(db, round > 3);
      if (round < 4) decide_deletes(db, true);
      do
        step_sender(db);
      while (!db.sender_effects.empty());
      do
        step_applier(db);
      while (!db.applier_effects.empty());
    }
}

// --- Writers

record world::new_record(row_id row) {
  record content{.serial = ++serial_};
  if (chance(15))
    return {{10, 0, 0, 0, 0, 100 * new_value()}, content.serial}; // as an upsert of a counter
  for (const auto field : {amount, code, cost, extra})
    content.cells[field] = field == amount || chance(70) ? new_value() : 0;
  if (chance(90)) content.cells[stock] = 100 * new_value();
  if (table_of(row) == 1 && chance(50)) content.cells[parent] = 1 + pick(hot_ids_);
  return content;
}

void world::edit(row_id row, record& content, const records& others) {
  if (chance(is_ledger_ ? 60 : 20)) {
    content.cells[stock] += content.cells[stock] ? pick(12) - 3 : 100 * new_value();
    if (chance(75)) return;
  }
  const auto field = all_columns[pick(table_of(row) == 1 ? 5 : 4)];
  content.cells[field] = chance(15) ? 0 : field == parent ? 1 + pick(hot_ids_) : new_value();
  if (field == code && chance(30))
    content.cells[code] = lookup(others, any_row()).value_or(record()).cells[code];
}

bool world::execute(const std::string& id, const std::vector<step>& steps, bool hides) {
  const auto known = chain_.log.size();
  const auto result = chain_.execute(id, steps, hides).result;
  for (auto i = known; i < chain_.log.size(); ++i)
    note("chain", "changes", chain_.log[i].row, "to", chain_.log[i].after, "at", chain_.height);
  return result == sending::receipt::outcome::done;
}

void world::member_writes() {
  std::vector<step> steps;
  const auto store = [&](row_id row, const record& content) {
    steps.push_back({entry_action::store,
                     {},
                     fields_of(row, content, column_set().set().set(cost, chain_.has_cost))});
  };
  const auto remove = [&](row_id row) {
    steps.push_back({entry_action::remove, {}, value_list{std::int64_t{row}}});
  };
  const auto dice = pick(20);
  const auto first = any_row(), second = any_row();
  if (is_ledger_) {
    const int added = 1 + pick(9);
    totals_[first] += added;
    steps.push_back(
        {.arguments = fields_of(first, {}, {}), .add = {{"stock", std::int64_t{added}}}});
  } else if (dice < 2) {
    if (chain_.history[first].empty()
        || (chain_.has_references && has_children(chain_.rows, first)))
      return;
    chain_.erase(first);
    return note("member", "erases", first, "at", chain_.height);
  } else if (dice < 4) {
    for (const auto& [row, content] : chain_.rows)
      if (table_of(row) == table_of(first)) remove(row);
  } else if (dice < 6 && chain_.rows.contains(first) && chain_.rows.contains(second)) {
    auto left = chain_.rows.at(first), right = chain_.rows.at(second);
    std::swap(left.cells[code], right.cells[code]);
    store(first, left);
    store(second, right);
  } else {
    for (const auto row : chance(50) ? std::set{first} : std::set{first, second}) {
      auto content = lookup(chain_.rows, row);
      if (content) edit(row, *content, chain_.rows);
      content&& chance(25) ? remove(row) : store(row, content ? *content : new_record(row));
    }
  }
  execute("member " + std::to_string(chain_.height), steps, false);
}

void world::capture(database& db, transaction& session, entry_action action,
                    local_write write) {
  write.serial = ++serial_;
  entry change{.number = ++db.data.last_number,
               .action = action,
               .is_captured = true,
               .created_ms = now_ms_};
  change.key = key_of(write.after ? write.to : write.from);
  if (write.before && write.after && write.from != write.to)
    change.old_key = key_of(write.from);
  const bool loads = action == entry_action::load;
  if (!loads)
    change.transaction = session.entries.empty() ? std::to_string(write.serial)
                                                 : session.entries[0].stored.transaction;
  const auto referred = write.after ? write.after->cells[parent] : 0;
  const auto remember = [&](const outbox_row& row) {
    if (row.write.to == referred && row.write.from != referred)
      write.parent_entry = row.stored.number;
  };
  if (db.has_links && referred && (!write.before || write.before->cells[parent] != referred)) {
    for (const auto& [number, row] : db.data.outbox)
      remember(row);
    std::ranges::for_each(session.entries, remember);
  }
  if (write.before) session.rows[write.from].reset();
  if (write.after) session.rows[write.to] = write.after;
  session.entries.push_back(
      {change, write, loads ? entry_status::loading : entry_status::pending});
}

void world::application_writes(database& db, transaction& session, row_id row,
                               bool only_edits) {
  auto rows = db.data.rows;
  commit_rows(session, rows, db.data.notes);
  const auto other = 100 * table_of(row) + 1 + pick(hot_ids_);
  if (db.is_locked(row, session) || db.is_locked(other, session)) return;
  const auto old = lookup(rows, row);
  const auto dice = only_edits ? 19 : pick(20);
  if (!old) return capture(db, session, entry_action::insert, {0, 0, row, {}, new_record(row)});
  if (dice < 3) return capture(db, session, entry_action::remove, {0, row, 0, old, {}});
  if (dice == 3) {
    const auto action = chance(25) ? entry_action::truncate : entry_action::remove;
    for (const auto& [key, content] : rows)
      if (table_of(key) == table_of(row) && !db.is_locked(key, session))
        capture(db, session, action, {0, key, 0, content, {}});
  } else if (dice < 7 && other != row) {
    // With a deferred key, the row that has the new key makes room afterwards: a swap or a
    // shift.
    const auto displaced = lookup(rows, other);
    if (displaced && db.log) return; // such a table keeps its triggers
    auto third = 100 * table_of(row) + 1 + pick(hot_ids_);
    if (rows.contains(third) || db.is_locked(third, session)) third = row;
    capture(db, session, entry_action::update, {0, row, other, old, old});
    if (displaced)
      capture(db, session, entry_action::update, {0, other, third, displaced, displaced});
    session.rows[other] = old;
  } else if (dice < 9 && table_of(row) == 0) {
    if (db.data.notes.erase(row) == 0 && db.data.rows.contains(row)) db.data.notes.insert(row);
  } else {
    auto content = *old;
    edit(row, content, rows);
    capture(db, session, entry_action::update, {0, row, row, old, content});
  }
}

void world::application_commits(database& db, transaction& session) {
  const auto ended = std::exchange(session, {});
  if (ended.rows.empty() || !db.violations(ended).empty()
      || !db.violations(ended, db.applying).empty())
    return;
  commit_rows(ended, db.data.rows, db.data.notes);
  if (db.log) return append_to_log(db, ended);
  const auto committed = ++serial_;
  for (const auto& row : ended.entries) {
    const auto& [serial, from, to, before, after, parent_entry] = row.write;
    (db.data.outbox[row.stored.number] = row).captured_at = chain_.height;
    db.data.outbox[row.stored.number].committed = committed;
    note(db.name, "application commits", name_of(row.stored.action), "entry", row.stored.number,
         "of", row.stored.transaction + ":", from, before, "->", to, after);
    if (!after || from == to) continue;
    db.data.facts[to].inserted_serial = after->serial;
    db.data.facts[to].inserted_at = db.data.cursor;
    db.data.facts[to].inserted_at_height = before ? 0 : chain_.height;
    db.data.facts[to].has_erasure_event &= db.has_in_inbox(to);
  }
}

/// The catalog does not show which row it was, or even that it happened.
void world::bypass_capture(database& db) {
  const auto row = any_row();
  transaction hidden;
  auto& content = hidden.rows[row] = lookup(db.data.rows, row).value_or(new_record(row));
  content->cells[amount] = new_value();
  if (db.is_locked(row, hidden) || !db.violations(hidden, db.applying).empty()
      || !db.violations(hidden).empty())
    return;
  note(db.name, "bypasses the capture", row, content);
  commit_rows(hidden, db.data.rows, db.data.notes);
  db.data.facts[row].is_excused = true;
}

// --- People

void world::decide_entries(database& db, bool discards_all) {
  // A command decides a whole transaction at once, so no discard comes between its entries.
  std::vector<std::uint64_t> discards;
  std::map<std::string, decision>
      choices; // by operation or split transaction; "" for all paused deletes
  // E6: as `status` advises, a person looks into the history, and discards what the chain has.
  for (const auto& [number, row] : db.data.outbox)
    if (const auto& change = row.stored;
        row.is_stuck() && row.status != entry_status::paused
        && (row.is_outcome_unknown || change.action == entry_action::load)
        && !change.operation.empty() && executed_.contains(row.write.serial))
      choices[change.is_split ? change.transaction : change.operation] = decision::discard;
  for (auto& [number, row] : db.data.outbox) {
    const bool is_paused = row.status == entry_status::paused;
    if (!is_paused && row.status != entry_status::refused
        && row.status != entry_status::conflict)
      continue;
    const auto drawn = discards_all ? decision::discard
                       : is_paused
                           ? std::array{decision::none, decision::confirm, decision::confirm,
                                        decision::discard}[pick(4)]
                           : std::array{decision::none, decision::retry, decision::overwrite,
                                        decision::discard}[pick(4)];
    auto& change = row.stored;
    const auto choice =
        choices
            .try_emplace(change.is_split && !is_paused ? change.transaction : change.operation,
                         drawn)
            .first->second;
    if (choice == decision::none) continue;
    db.is_round_outdated = true;
    if (choice == decision::discard || change.is_given_up()) {
      discards.push_back(number);
      continue;
    }
    if (is_paused && !change.is_delete()) { // it has only waited with its transaction
      row.status = entry_status::pending;
      continue;
    }
    constexpr std::array situations{"", "person retries", "person overwrites",
                                    "person confirms"};
    note(db.name, situations[static_cast<std::size_t>(choice)], "entry", number);
    confirmed_.insert(row.write.serial);
    if (row.is_outcome_unknown) change.is_in_doubt = false;
    if (choice == decision::overwrite) overwriting_.insert(row.write.serial);

    row.status = entry_status::pending;
    change.attempts += change.operation.empty() ? 0 : 1;
    change.operation.clear();
    change.decision = choice;
    change.height = 0;
    db.release_waiting();
  }
  for (const auto number : discards)
    if (db.data.outbox.at(number).is_stuck()) {
      note(db.name, "person discards", "entry", number);
      discard(db, number, decision::discard);
    }
}

void world::decide_deletes(database& db, bool confirms) {
  using enum inbox_status;
  std::vector<std::uint64_t> discarded;
  for (auto& [number, change] : db.data.inbox) {
    if (change.status == behind) change.status = waiting;
    if (change.status != paused && change.status != referenced) continue;
    note(db.name, confirms ? "person confirms delete" : "person keeps row", change.key.hex);
    if (!confirms) {
      db.data.is_unverified[table_of(id_of(change.key))] = true;
      if (change.removes_row() && !change.is_delete() && change.origin.empty()
          && !change.has_left) {
        change.deleted_by.clear();
        change.status = waiting;
      } else if (change.action != change_action::erase) {
        discarded.push_back(number);
      }
      db.data.facts[id_of(change.key)].is_kept = true;
      continue;
    }
    auto& facts = db.data.facts[id_of(change.key)];
    facts.may_delete = true;
    facts.may_cascade = facts.may_cascade || change.status == referenced;
    change.confirmed = change.status == paused ? consent::many : consent::cascade;
    change.status = waiting;
  }
  for (const auto number : discarded)
    db.data.inbox.erase(number);
}

void world::verify(database& db, bool repairs) {
  const auto table = pick(2);
  bool is_equal = true;
  for (row_id row = 100 * table + 1; row <= 100 * table + max_id; ++row) {
    if (!differs(db, row)) continue;
    is_equal = false;
    if (!repairs || !db.receives(row)) continue;
    note(db.name, "person repairs", row);
    row_change request{key_of(row), change_action::repair};
    for (const auto& [name, content] : fields_of(row, {}, db.listed))
      request.fields.insert(name);
    db.append(request);
    db.data.facts[row].is_repaired = true;
  }
  // Rows that are equal only for the moment, with changes on their way, prove nothing.
  const auto is_open = [](const auto& row) { return row.second.status < entry_status::done; };
  if (!is_equal || db.data.cursor < chain_.height || !db.data.inbox.empty()
      || std::ranges::any_of(db.data.outbox, is_open))
    return;
  if (std::exchange(db.data.is_unverified[table], false))
    note(db.name, "verifies", table_names[table]);
}

} // namespace tallymesh::sync_simulation
