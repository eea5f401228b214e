#include "tools/sync/machines/streamer.hpp"

#include "messages/base/digest.hpp"

namespace tallymesh::tally::sync::streaming {

namespace {

using outcome = sending::receipt::outcome;

error diverged() {
  return make_error(errc::conflict,
                    "the log has other transactions than the chain has got from it");
}

std::size_t size_of(std::span<const logged_change> changes) {
  std::size_t size = 0;
  for (const auto& change : changes)
    size += change.size_bytes;
  return size;
}

/// A gateway refuses for these without saying which row is meant.
bool concerns_one_row(const sending::receipt& receipt) {
  constexpr std::string_view reasons[] = {"wrong_type", "out_of_range", "missing_field",
                                          "key_too_long"};
  return receipt.result == outcome::too_large
         || std::ranges::count(reasons, receipt.reason) > 0;
}

} // namespace

held_row erased_row(row_key origin) {
  return {entry_status::refused, erased_reason,
          "the chain has erased this row, and the database still has it; delete it here, or "
          "send it again with `retry --overwrite`",
          std::move(origin), true};
}

/// In an append-only table, the same refusal names the table.
static bool changes_anonymised_field(const step& request, const sending::receipt& receipt) {
  const auto* row = request.arguments.as<value_map>();
  return receipt.reason == "wrong_state" && row != nullptr
         && std::ranges::any_of(*row, [&](const auto& field) {
              return receipt.detail.ends_with("(" + field.first + ")");
            });
}

held_row anonymised_row() {
  return {entry_status::refused,
          anonymised_reason,
          "the chain has anonymised this row, and takes no other values in these fields; give "
          "them the values that `tally get` shows",
          {},
          true};
}

streamer::streamer(options settings, log_position position, std::uint64_t slot_lsn,
                   held_rows held, delete_meter deletes)
    : options_(std::move(settings)), position_(std::move(position)), passed_lsn_(slot_lsn),
      awaits_last_commit_(position_.last_commit.lsn != 0
                          && slot_lsn <= position_.last_commit.lsn),
      deletes_(deletes) {
  set_held(std::move(held));
}

// --- The log

result<void> streamer::pass(std::uint64_t lsn) {
  if (reading_.lsn != 0) return {};
  if (awaits_last_commit_ && lsn > position_.last_commit.lsn) return diverged();
  passed_lsn_ = std::max(passed_lsn_, lsn);
  return {};
}

result<void> streamer::begin(pgoutput::commit_mark commit) {
  TALLYMESH_CHECK(pass(commit.lsn));
  reading_ = commit;
  counted_ = 0;
  return {};
}

result<bool> streamer::count_change() {
  const auto& last = position_.last_commit;
  if (reading_ == last) awaits_last_commit_ = false;
  const bool is_repeated =
      std::pair(reading_.lsn, ++counted_) <= std::pair(position_.lsn, position_.changes);
  if ((is_repeated || awaits_last_commit_) && reading_.lsn >= last.lsn && reading_ != last)
    return diverged();
  // Also the rest of a split transaction, even if the chain has all its changes.
  if (counted_ == 1 && reading_.lsn >= position_.lsn)
    queue_.push_back({.commit = reading_, .is_split = is_repeated});
  return !is_repeated;
}

void streamer::add(logged_change change) {
  change.number = counted_;
  ++queued_changes_;
  queued_bytes_ += change.size_bytes;
  queue_.back().changes.push_back(std::move(change));
}

void streamer::commit(std::uint64_t end_lsn) {
  if (!queue_.empty() && queue_.back().end_lsn == 0) queue_.back().end_lsn = end_lsn;
  reading_ = {};
  passed_lsn_ = std::max(passed_lsn_, end_lsn);
}

void streamer::begin_repair(repair_kind kind, std::uint64_t snapshot_lsn) {
  TALLYMESH_INVARIANT(is_drained());
  queue_.push_back({.commit = {snapshot_lsn}, .repair = kind});
  passed_lsn_ = snapshot_lsn;
  awaits_last_commit_ = expects_repair_ = false;
  reading_ = {};
  // R6.3: on the chain, a row whose new key was refused still has its old one.
  for (const auto& [key, row] : held_rows(held_))
    if (row.status == entry_status::refused && row.reason != erased_reason
        && !row.origin.empty() && !held_.contains(row.origin))
      hold(row.origin, {.status = entry_status::waiting, .is_blocking = true, .lsn = row.lsn});
}

void streamer::end_repair() {
  for (auto& change : std::exchange(postponed_, {}))
    add(std::move(change));
  commit(queue_.back().commit.lsn);
}

bool streamer::has_enough(std::size_t rounds) const {
  const auto operations = rounds * options_.max_operations;
  return queued_changes_ + queue_.size() / 2 >= operations * options_.max_changes
         || queued_bytes_ >= operations * options_.max_bytes;
}

// --- Rows that are held back

void streamer::set_held(held_rows held) {
  held_ = std::move(held);
  paused_tables_.clear();
  held_links_.clear();
  for (const auto& [key, row] : held_) {
    if (row.status == entry_status::paused) paused_tables_.insert(key.table);
    note_links(key, row);
  }
}

void streamer::note_links(const row_key& key, const held_row& row) {
  if (!row.is_blocking || !options_.identities_of) return;
  for (const auto& link : options_.identities_of(key))
    held_links_[link] = key;
}

void streamer::hold(const row_key& key, held_row row) {
  if (const auto known = held_.find(key); known != held_.end() && known->second == row) return;
  note_links(key, row);
  unsaved_.rows[key] = held_[key] = std::move(row);
}

/// K7. After a crash, a rekey can be read again although its old key has no values any more.
value_map streamer::columns_after(const logged_change& change) const {
  auto columns = change.columns;
  for (auto& [name, content] : columns)
    for (const auto* key : {&change.old_key, &change.key}) {
      const auto earlier = content == unavailable_value ? held_.find(*key) : held_.end();
      if (earlier == held_.end() || change.is_insert
          || (key == &change.key && !change.old_key.empty() && earlier->second.origin.empty()))
        continue;
      if (const auto* known = find(earlier->second.columns, name)) content = *known;
    }
  return columns;
}

/// L4: a change is left out only here, so its keys are noted before the position passes it.
void streamer::drop(const transaction& whole, logged_change& change, held_row row) {
  change.is_dropped = true;
  row.lsn = whole.commit.lsn;
  // The rest of its transaction goes on. Unless the status has named a cause, partners wait.
  expects_repair_ = expects_repair_
                    || (row.status == entry_status::pending && row.reason.empty()
                        && !whole.repair && !options_.keeps_values);
  row.is_blocking |= options_.keeps_values && !change.key.hex.empty();
  const auto note = [&](const row_key& key, held_row next) {
    if (const auto known = held_.find(key); known != held_.end()) {
      const auto& earlier = known->second;
      next.is_blocking |= earlier.is_blocking;
      // A row that arrives at this key is another one than was held there.
      if (key == change.key && !change.is_insert && change.old_key.empty())
        std::tie(next.is_inserted, next.origin) = std::tie(earlier.is_inserted, earlier.origin);
      // The cause of one transaction stays a cause in the next.
      if (earlier.status == entry_status::refused && next.status == entry_status::waiting)
        std::tie(next.status, next.reason, next.detail) =
            std::tie(earlier.status, earlier.reason, earlier.detail);
    }
    hold(key, std::move(next));
  };
  auto moved = row;
  moved.columns = columns_after(change);
  moved.is_inserted = change.is_insert;
  // A store without a condition is of a row that the chain lacks.
  moved.is_blocking |=
      !change.key.hex.empty()
      && (change.is_insert
          || (whole.repair && !change.is_delete() && change.request.expect.is_null()));
  if (!change.old_key.empty()) { // R6.3
    const auto left = held_.find(change.old_key);
    const bool is_held = left != held_.end();
    moved.origin = is_held && !left->second.origin.empty() ? left->second.origin
                   : is_held && left->second.is_inserted   ? row_key()
                                                           : change.old_key;
    moved.is_inserted = moved.origin.empty();
    moved.is_blocking = row.is_blocking = true;
    if (row.status == entry_status::refused) row.status = entry_status::waiting;
    note(change.old_key, std::move(row));
  }
  note(change.key, std::move(moved));
}

/// The rest of its transaction waits with it, unless that has begun to go in parts.
void streamer::hold_transaction(transaction& whole, logged_change& cause, const held_row& row) {
  const bool holds_all = !whole.repair && !whole.is_split && !options_.keeps_values;
  for (auto& change : holds_all ? std::span(whole.changes) : std::span(&cause, 1))
    if (!change.is_dropped)
      drop(whole, change, &change == &cause ? row : held_row{entry_status::waiting});
}

/// Leaves the change out if it could be wrong without those that are held.
void streamer::follow_held_row(const transaction& whole, logged_change& change) {
  if (whole.repair) {
    if (const auto found = held_.find(change.key);
        found != held_.end() && found->second.is_blocking
        && found->second.status == entry_status::waiting)
      drop(whole, change, {entry_status::waiting});
    return;
  }
  if (const auto left = held_.find(change.follows_delete_of);
      left != held_.end() && left->second.is_blocking && left->second.lsn == whole.commit.lsn) {
    change.old_key = left->first;
    change.is_insert = false;
  }
  const held_row* cause = nullptr;
  for (const auto* key : {&change.key, &change.old_key})
    if (const auto found = held_.find(*key);
        found != held_.end() && (found->second.is_blocking || !change.old_key.empty()))
      cause = &found->second;
  if (cause == nullptr) return;
  // Each update of an erased row would otherwise cause a repair.
  const bool is_plain_update =
      !change.is_delete() && !change.is_insert && change.old_key.empty();
  const bool stays_held =
      (cause->reason == erased_reason || cause->status == entry_status::discarded)
      && is_plain_update && !cause->is_inserted;
  if (stays_held && options_.keeps_values)
    drop(whole, change, *cause);
  else if (stays_held)
    change.is_dropped = true;
  else
    drop(whole, change,
         cause->status == entry_status::waiting
             ? held_row{entry_status::waiting}
             : held_row{entry_status::pending, cause->reason});
}

/// R7.2: a partner would reject a row whose parent the chain lacks.
void streamer::follow_held_parent(transaction& whole, logged_change& change) {
  if (held_links_.empty() || change.is_dropped || change.is_delete()) return;
  for (const auto& link : options_.parents_of(change)) {
    const auto key = held_links_.find(link);
    if (key == held_links_.end()) continue;
    const auto& parent = held_.at(key->second);
    if (parent.is_blocking && parent.reason != erased_reason
        && parent.reason != anonymised_reason
        && (parent.status == entry_status::refused || parent.status == entry_status::waiting))
      return hold_transaction(whole, change, {entry_status::waiting});
  }
}

/// R4.3: all unconfirmed deletes of the transaction pause together.
std::set<logged_change*>
streamer::deletes_to_pause(std::span<logged_change> changes, std::uint64_t now_ms,
                           const std::set<const captured_table*>& empty_tables) {
  std::set<logged_change*> deletes;
  bool pauses = false;
  for (auto& change : changes)
    if (change.is_delete() && !change.is_dropped && !change.is_confirmed
        && !change.table->is_cleaned) {
      deletes.insert(&change);
      pauses = pauses || empty_tables.contains(change.table)
               || paused_tables_.contains(change.key.table);
    }
  if (deletes.empty()) return {};
  if (!pauses && deletes_.recent(now_ms) + deletes.size() <= options_.max_deletes) {
    deletes_.add(now_ms, deletes.size());
    unsaved_.deletes = deletes_;
    return {};
  }
  for (const auto* change : deletes)
    paused_tables_.insert(change->key.table);
  return deletes;
}

/// Each change is judged once, before it is first sent.
void streamer::screen(transaction& whole, std::span<logged_change> changes,
                      std::uint64_t now_ms,
                      const std::set<const captured_table*>& empty_tables) {
  while (!changes.empty() && changes.front().is_screened)
    changes = changes.subspan(1);
  // K7: the values of a held row need its changes in their order.
  const auto paused = options_.keeps_values ? deletes_to_pause(changes, now_ms, empty_tables)
                                            : std::set<logged_change*>();
  for (auto& change : changes) {
    change.is_screened = true;
    if (paused.contains(&change)) drop(whole, change, {entry_status::paused});
    if (!change.is_dropped && !held_.empty()) follow_held_row(whole, change);
    if (!change.is_dropped && change.awaits_repair && !change.old_key.empty())
      drop(whole, change, {entry_status::pending});
    change.is_dropped |= change.awaits_repair;
    if (!change.is_dropped && change.problem)
      hold_transaction(whole, change,
                       {entry_status::refused, std::string(change.problem->name()),
                        change.problem->context});
    follow_held_parent(whole, change);
  }
  if (options_.keeps_values) return;
  for (auto* change : deletes_to_pause(changes, now_ms, empty_tables))
    drop(whole, *change, {entry_status::paused});
}

std::set<const captured_table*> streamer::tables_that_may_be_empty() const {
  std::map<const captured_table*, std::size_t> deletes;
  std::set<const captured_table*> tables;
  for (const auto& whole : queue_)
    for (const auto& change : whole.changes)
      if (change.is_delete() && !change.is_screened
          && ++deletes[change.table] == min_emptying_deletes)
        tables.insert(change.table);
  return tables;
}

// --- Rounds

/// Walks along the queue, one operation at a time.
class streamer::cutter {
public:
  cutter(streamer& owner, std::uint64_t now_ms,
         const std::set<const captured_table*>& empty_tables)
      : owner_(owner), now_ms_(now_ms), empty_tables_(empty_tables),
        position_(owner.position_) {}

  std::vector<operation> operations;

  /// Returns whether there was something for an operation.
  bool cut(bool moves_position) {
    operation_ = {position_, position_};
    extent_ = {};
    changes_ = size_bytes_ = 0;
    while (next_ < owner_.queue_.size() && take_whole()) {
    }
    const bool has_whole = extent_.transactions > 0;
    if (next_ < owner_.queue_.size() ? !has_whole && !take_part()
                                     : !has_whole && !moves_position)
      return false;
    if (next_ == owner_.queue_.size())
      operation_.to.lsn = std::max(operation_.to.lsn, owner_.passed_lsn_);
    finish(extent_.changes > 0);
    return true;
  }

private:
  bool fits(std::span<const logged_change> more) const {
    return changes_ + more.size() <= owner_.max_changes_
           && size_bytes_ + size_of(more) <= owner_.options_.max_bytes;
  }

  void take(transaction& whole, std::span<logged_change> changes) {
    owner_.screen(whole, changes, now_ms_, empty_tables_);
    changes_ += changes.size();
    size_bytes_ += size_of(changes);
    bool begins = true;
    for (const auto& change : changes) {
      if (change.is_dropped) continue;
      if (std::exchange(begins, whole.repair == repair_kind::load))
        operation_.transactions.emplace_back();
      operation_.transactions.back().push_back(&change.request);
    }
    auto& to = operation_.to;
    if (whole.repair) {
      to.lsn = to.snapshot_lsn = whole.commit.lsn;
      if (to.last_commit.lsn >= to.lsn) to.last_commit = {}; // an older database was promoted
      to.changes = 0;
    } else {
      to.last_commit = whole.commit;
    }
  }

  void leave(const transaction& whole) {
    operation_.to.lsn = whole.end_lsn;
    operation_.to.changes = 0;
    ++extent_.transactions;
    ++next_;
    taken_ = 0;
  }

  bool take_whole() {
    auto& whole = owner_.queue_[next_];
    if (whole.end_lsn == 0 || whole.is_split || !fits(whole.changes)) return false;
    take(whole, whole.changes);
    leave(whole);
    return true;
  }

  /// A part has an operation of its own, and waits until it is full or the last one.
  bool take_part() {
    auto& whole = owner_.queue_[next_];
    const auto rest = std::span(whole.changes).subspan(taken_);
    std::size_t count = 0;
    for (std::size_t size = 0; count < std::min(rest.size(), owner_.max_changes_); ++count)
      if ((size += rest[count].size_bytes) > owner_.options_.max_bytes && count > 0) break;
    if (count == rest.size() && whole.end_lsn == 0) return false;
    whole.is_split = whole.is_split || count < rest.size();
    take(whole, rest.first(count));
    if (count == rest.size()) {
      leave(whole);
      return true;
    }
    extent_.changes = count;
    taken_ += count;
    if (!whole.repair)
      std::tie(operation_.to.lsn, operation_.to.changes) =
          std::pair(whole.commit.lsn, rest[count - 1].number);
    return true;
  }

  /// R2.7
  void finish(bool is_unfinished) {
    auto& to = operation_.to;
    ++to.operations;
    to.source = owner_.options_.source;
    const bool stays_open =
        owner_.expects_repair_
        || (is_unfinished && owner_.queue_[next_].repair != repair_kind::load);
    if (stays_open && to.open_transaction.empty())
      to.open_transaction =
          hash(digest_kind::record, as_bytes(to.to_text())).hex().substr(0, 32);
    operation_.part_of = to.open_transaction;
    operation_.ends_part_of = !stays_open && !std::exchange(to.open_transaction, {}).empty();
    extent_.to = position_ = to;
    owner_.sent_.push_back(extent_);
    operations.push_back(std::move(operation_));
  }

  streamer& owner_;
  const std::uint64_t now_ms_;
  const std::set<const captured_table*>& empty_tables_;
  log_position position_;
  std::size_t next_ = 0, taken_ = 0; ///< a transaction of the queue, and of its changes
  operation operation_{};
  extent extent_{};
  std::size_t changes_ = 0, size_bytes_ = 0;
};

std::vector<operation> streamer::next_round(std::uint64_t now_ms,
                                            const std::set<const captured_table*>& empty_tables,
                                            bool moves_position) {
  TALLYMESH_INVARIANT(sent_.empty());
  // The search for a refused row would waste the later operations.
  const auto max_operations = max_changes_ < options_.max_changes ? 1 : options_.max_operations;
  moves_position = moves_position && !awaits_last_commit_ && position_.changes == 0
                   && passed_lsn_ > position_.lsn;
  cutter walk(*this, now_ms, empty_tables);
  while (sent_.size() < max_operations && walk.cut(std::exchange(moves_position, false))) {
  }
  return std::move(walk.operations);
}

result<std::string> streamer::finish_round(std::span<const sending::receipt> receipts) {
  const auto sent = std::exchange(sent_, {});
  TALLYMESH_INVARIANT(receipts.size() == sent.size());
  std::size_t done = 0;
  for (; done < sent.size() && receipts[done].result == outcome::done; ++done)
    max_changes_ = std::min(options_.max_changes, max_changes_ + max_changes_ / 4 + 1);
  remove_sent(std::span(sent).first(done));
  // L1: the later ones have failed their condition.
  return done == sent.size() ? std::string() : judge(sent[done], receipts[done]);
}

void streamer::remove_sent(std::span<const extent> operations) {
  extent sent{position_};
  for (const auto& next : operations)
    sent = {next.to, sent.transactions + next.transactions,
            next.changes + (next.transactions == 0 ? sent.changes : 0)};
  const auto forget = [&](const transaction& whole, std::span<const logged_change> changes) {
    queued_changes_ -= changes.size();
    queued_bytes_ -= size_of(changes);
    for (const auto& change :
         held_.empty() || whole.repair ? std::span<const logged_change>() : changes) {
      // L6: the application has corrected the row, or has inserted it again.
      const auto found =
          change.is_dropped || change.key.hex.empty() ? held_.end() : held_.find(change.key);
      if (found == held_.end()) continue;
      auto row = found->second;
      if (row.status == entry_status::waiting
          || row.lsn >= whole.commit.lsn + (row.status == entry_status::paused))
        continue;
      row.status = entry_status::pending;
      hold(change.key, std::move(row));
    }
  };
  for (std::size_t i = 0; i < sent.transactions; ++i, queue_.pop_front())
    forget(queue_.front(), queue_.front().changes);
  position_ = sent.to;
  if (sent.changes == 0) return;
  auto& changes = queue_.front().changes;
  forget(queue_.front(), std::span(changes).first(sent.changes));
  changes.erase(changes.begin(), changes.begin() + static_cast<std::ptrdiff_t>(sent.changes));
}

/// For an operation that was not executed.
result<std::string> streamer::judge(const extent& sent, const sending::receipt& receipt) {
  if (receipt.step == 1 && receipt.result == outcome::conflict)
    return make_error(errc::expired, "another operation has moved the position in the log");
  std::vector<std::pair<transaction*, logged_change*>> rows;
  for (std::size_t i = 0; i < sent.transactions + (sent.changes > 0); ++i)
    for (auto& change :
         std::span(queue_[i].changes)
             .first(i < sent.transactions ? queue_[i].changes.size() : sent.changes))
      if (!change.is_dropped) rows.emplace_back(&queue_[i], &change);
  // The first step moves the position.
  const bool names_row =
      receipt.step >= 2 && receipt.step - 2 < rows.size() && receipt.reason != "out_of_gas";
  if (receipt.result == outcome::postponed || rows.empty()
      || !(names_row || concerns_one_row(receipt)))
    return receipt.detail;
  if (!names_row && rows.size() > 1) {
    max_changes_ = rows.size() / 2;
    return std::string();
  }
  const auto [whole, refused] = rows[names_row ? receipt.step - 2 : 0];
  const auto index = refused - whole->changes.data();
  explain(*whole, *refused, receipt); // it can append to the changes, which moves them
  const auto* const cause = whole->changes.data() + index;
  // Later changes of its rows were judged without knowing this.
  // K7: also those that are held already, so that the last values stay.
  std::set<row_key> changed;
  const auto note_keys = [&](const logged_change& change) {
    changed.insert({change.key, change.old_key.empty() ? change.key : change.old_key});
  };
  note_keys(*cause);
  for (auto& later : queue_)
    for (auto& change : later.changes) {
      if (!change.is_screened || later.commit.lsn < whole->commit.lsn
          || (&later == whole && &change <= cause))
        continue;
      const bool has_newer_values =
          options_.keeps_values
          && (changed.contains(change.key) || changed.contains(change.old_key));
      if (change.is_dropped && !has_newer_values) continue;

      follow_held_row(later, change);
      follow_held_parent(later, change);
      if (change.is_dropped) note_keys(change);
    }
  return std::string();
}

void streamer::explain(transaction& whole, logged_change& cause,
                       const sending::receipt& receipt) {
  constexpr std::size_t max_postponed = 10'000;
  const bool needs_order = receipt.result == outcome::needs_other_row;
  const bool lacks_row = receipt.result == outcome::conflict
                         || receipt.result == outcome::not_found
                         || (receipt.reason == "missing_field" && !cause.old_key.empty());
  // A rekey cannot be postponed, because another row may take its old key.
  if (whole.repair && needs_order && !cause.is_postponed && cause.old_key.empty()
      && postponed_.size() < max_postponed) {
    auto again = cause;
    again.is_postponed = cause.is_dropped = true;
    whole.end_lsn == 0 ? postponed_.push_back(std::move(again)) : add(std::move(again));
  } else if (receipt.result == outcome::conflict && cause.request.action == entry_action::store
             && cause.request.expect == value("not_erased")) {
    drop(whole, cause, erased_row());
  } else if (changes_anonymised_field(cause.request, receipt)) {
    drop(whole, cause, anonymised_row());
  } else if (!whole.repair && (lacks_row || (needs_order && whole.is_split))) {
    drop(whole, cause,
         {.status = entry_status::pending, .is_blocking = true}); // only a repair knows why
  } else {
    hold_transaction(whole, cause, {entry_status::refused, receipt.reason, receipt.detail});
  }
}

} // namespace tallymesh::tally::sync::streaming
