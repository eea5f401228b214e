#include "tools/sync/machines/entry.hpp"

#include "messages/base/digest.hpp"

#include <algorithm>
#include <charconv>

namespace tallymesh::tally::sync {

namespace {

constexpr std::size_t id_time_digits = 12, id_digits = 32;

unsendable refusal_of(const entry& change, std::string why) {
  return {&change, make_error(errc::malformed, std::move(why))};
}

bool is_key_field(const captured_table& table, const std::string& name) {
  return std::ranges::count(table.key, name) > 0;
}

step store_step(const captured_table& table, value_map row, value expect) {
  return {entry_action::store, table.chain, std::move(row), std::move(expect)};
}

value_list key_in(const captured_table& table, const row_image& row) {
  value_list key;
  for (const auto& name : table.key)
    key.push_back(*find(row.values, name));
  return key;
}

step delete_step(const captured_table& table, const row_image& row, value expect) {
  return {entry_action::remove, table.chain, key_in(table, row), std::move(expect)};
}

/// The values for a store of the whole row. A table that receives has NULL in the fields that
/// the account cannot read. Sending that would wipe a value that we have never seen. So such a
/// NULL is left out, unless the application has put it in place of a value.
value_map written_values(const captured_table& table, const row_image* before,
                         const row_image& after) {
  auto row = after.values;
  std::erase_if(row, [&](const auto& field) {
    const auto* old = before ? find(before->values, field.first) : nullptr;
    return table.receives && field.second.is_null() && after.opaque.contains(field.first)
           && (old == nullptr || old->is_null());
  });
  return row;
}

bool is_known_on_chain(const row_image& row, const std::string& name) {
  return !row.opaque.contains(name) && !row.unchecked.contains(name);
}

value_map expected_values(const captured_table& table, const row_image& row) {
  auto values = row.values;
  std::erase_if(values, [&](const auto& field) {
    return is_key_field(table, field.first) || !is_known_on_chain(row, field.first);
  });
  return values;
}

/// Returns the condition that the row has these old values. If there are none, the condition is
/// only that the row exists.
value or_present(value_map expected) {
  return expected.empty() ? value("present") : value(std::move(expected));
}

/// An earlier step of the transaction adds to a counter, so a later step cannot expect the
/// value that the person has seen. This moves such counters from `expected`, the condition of
/// the later step, to the condition of `earlier`. Both steps are in one transaction, so a
/// counter with another value still stops the later one.
///
/// That conflict is then reported for `earlier`. If a person has decided about `earlier` too,
/// we expect the values that were shown with that decision.
void expect_counters_in(entry& earlier, value_map& expected) {
  auto& addition = earlier.steps.back();
  if (addition.action != entry_action::store) return;
  for (const auto& added : addition.add) {
    const auto* seen = find(expected, added.first);
    if (seen == nullptr) continue;
    if (const auto* seen_there = earlier.seen ? find(*earlier.seen, added.first) : nullptr)
      seen = seen_there;
    const auto* own = addition.expect.as<value_map>();
    auto condition = own != nullptr ? *own : value_map();
    put(condition, added.first, *seen);
    addition.expect = value(std::move(condition));
    std::erase_if(expected, [&](const auto& field) { return field.first == added.first; });
  }
}

/// Only the fields that have changed, so that changes of others merge.
std::optional<step> update_step(const entry& change) {
  const auto changed = changed_fields(change);
  if (changed.empty()) return std::nullopt;
  value_map row, expected;
  for (const auto& [name, now] : change.after->values) {
    if (find(change.differences, name) != nullptr) continue;
    if (changed.contains(name) || is_key_field(*change.table, name))
      row.emplace_back(name, now);
    if (changed.contains(name) && is_known_on_chain(*change.after, name))
      expected.emplace_back(name, *find(change.before->values, name));
  }
  auto store = store_step(*change.table, std::move(row), or_present(std::move(expected)));
  store.add = change.differences;
  return store;
}

/// For an entry that wins its conflicts. Counters still send only their differences, or the
/// store would take back what others have added (R7.1).
step overwriting_step(const entry& change) {
  auto store = unconditional_store(change);
  if (!change.before || !change.before->problem.empty()) return store;
  const auto changed = changed_fields(change);
  // A counter that has changed without a difference, as from NULL, keeps its new value.
  std::erase_if(*store.arguments.as<value_map>(), [&](const auto& field) {
    return change.table->counters.contains(field.first)
           && (!changed.contains(field.first) || find(change.differences, field.first));
  });
  store.add = change.differences;
  return store;
}

/// R3.3: sends the values of a column that has become shared. The row must exist, so it creates
/// none. Unless the entry overwrites, the fields that the account can read must also be empty
/// on the chain.
step backfill_step(const entry& change) {
  auto expected =
      change.overwrites() ? value_map() : expected_values(*change.table, *change.after);
  for (auto& [name, old] : expected)
    old = {};
  return store_step(*change.table, change.after->values, or_present(std::move(expected)));
}

/// R7.9: another writer has inserted the same key, so our first values are added to its
/// counters. The other fields must agree, unless the entry overwrites.
step adding_insert_step(const entry& change) {
  const auto& table = *change.table;
  auto store = unconditional_store(change);
  store.add = first_additions(change);
  const auto is_added = [&](const auto& field) { return table.counters.contains(field.first); };
  auto expected = change.overwrites() ? value_map() : expected_values(table, *change.after);
  std::erase_if(*store.arguments.as<value_map>(), is_added);
  std::erase_if(expected, is_added);
  store.expect = or_present(std::move(expected));
  return store;
}

/// In a condition, this name stands for the digest of the field's value.
std::string digest_name_of(const std::string& field) { return "sha256(" + field + ")"; }

/// An operation has a limited size, and an update has each changed value twice: the old one is
/// its condition. So a long old value is replaced by its digest, if its field allows that.
/// Short ones stay readable for people.
void shorten_condition(const captured_table& table, step& change) {
  constexpr std::size_t max_value_bytes = 4096;
  auto* expected = change.expect.as<value_map>();
  if (expected == nullptr) return;
  for (auto& [name, old] : *expected) {
    bytes_view content;
    if (const auto* raw = old.as<bytes>()) content = bytes_view(*raw);
    if (const auto* text = old.as<std::string>()) content = as_bytes(*text);
    if (content.size() <= max_value_bytes || !table.with_digest.contains(name)) continue;
    old = plain_sha256(content).hex();
    name = digest_name_of(name);
  }
  // A value_map must be sorted by name, and the new names can have broken that order.
  std::ranges::sort(*expected, {}, &value_map::value_type::first);
}

/// The step for a change whose key takes part in no move. Nothing if there is nothing to send.
/// `theirs`: the row on the chain, if it is known and no earlier step changes it.
std::optional<step> step_in_place(const entry& change, const chain_row& theirs) {
  const auto& table = *change.table;
  if (!change.after)
    return delete_step(
        table, *change.before,
        change.overwrites() ? value() : or_present(expected_values(table, *change.before)));
  // A backfill that has only the key has no value to send.
  if (change.action == entry_action::backfill)
    return change.after->values.size() > table.key.size() ? std::optional(backfill_step(change))
                                                          : std::nullopt;
  if (!first_additions(change).empty()) {
    const auto way = way_to_insert(change, theirs);
    if (way == insert_way::add) return adding_insert_step(change);
    return store_step(table, change.after->values,
                      way == insert_way::create ? "absent" : "present");
  }
  if (change.overwrites()) return overwriting_step(change);
  if (change.before) return update_step(change);
  return store_step(table, change.after->values, "absent");
}

std::optional<unsendable> unreadable_part(const entry& change) {
  if (change.problem) return unsendable{&change, *change.problem};
  if (change.after && !change.after->problem.empty())
    return refusal_of(change, change.after->problem);
  // An overwrite sends no old values, so they need not be readable if the key is.
  if (change.before && !change.before->problem.empty()
      && (!change.overwrites() || change.key.empty()))
    return refusal_of(change, "its old " + change.before->problem);
  return std::nullopt;
}

/// Adds those of `links` that `others` lacks, with a prefix.
void add_new_links(link_ids& out, const link_ids& links, const link_ids& others,
                   std::string_view prefix = "") {
  for (const auto& link : links)
    if (!others.contains(link)) out.insert(std::string(prefix) + link);
}

std::string id_with(const entry& first, const std::string& instance, const std::string& name) {
  bytes time(id_time_digits / 2);
  for (std::size_t i = 0; i < time.size(); ++i)
    time[i] = static_cast<std::uint8_t>(first.created_ms >> (8 * (time.size() - 1 - i)));
  return (to_hex(time) + instance + hash(digest_kind::record, as_bytes(name)).hex())
      .substr(0, id_digits);
}

std::string attempt_name(const entry& change) {
  return std::to_string(change.number) + " " + std::to_string(change.attempts);
}

bool has_old_row(const entry& change) { return change.before && !change.before->key.empty(); }

/// One row, from the start of a transaction to its end.
struct row_path {
  const row_image* origin = nullptr;  ///< null: the transaction has inserted it
  const row_image* current = nullptr; ///< null: it has deleted it
  entry *first = nullptr, *last = nullptr;
  /// The chain's row at `origin` may be one that this database never had, so its delete needs
  /// a condition.
  bool is_uncertain = false;
};

/// Builds the steps for rows that change their keys, one step for the whole path of each
/// (R6.3).
///
/// With a deferrable key, `set id = id + 1` first moves row 1 to key 2, while row 2 is still
/// there. The next entry then moves "row 2", and its key does not tell which of the two is
/// meant. Replayed one by one, the entries could move one row twice and lose the other. So
/// `follow` joins entries to paths by their whole images, and `add_steps` sends only where each
/// row began and ended.
class move_planner {
public:
  explicit move_planner(const std::map<row_key, chain_row>& on_chain) : on_chain_(on_chain) {}

  void follow(entry& change) {
    auto* path = has_old_row(change) ? path_to(*change.before) : nullptr;
    if (path == nullptr || may_be_untouched(change)) {
      path = &paths_.emplace_back(
          row_path{.origin = has_old_row(change) ? &*change.before : nullptr,
                   .first = &change,
                   .is_uncertain = path != nullptr});
      if (path->origin != nullptr) left_at_.try_emplace(path->origin->key, &change);
    }
    path->current = change.after ? &*change.after : nullptr;
    path->last = &change;
  }

  std::optional<unsendable> add_steps() {
    std::set<row_key> final_keys;
    for (const auto& path : paths_)
      if (path.current != nullptr && !final_keys.insert(path.current->key).second)
        return refusal_of(*path.last, "two rows would get one key");
    // We first add the steps for the rows that the chain has. `add_store` can give its step to
    // the entry that frees the key, and it must come after that entry's move or delete.
    for (const auto& path : paths_)
      if (is_on_chain(path)) path.current != nullptr ? add_move(path) : add_delete(path);
    for (const auto& path : paths_)
      if (!is_on_chain(path) && path.current != nullptr) add_store(path);
    return std::nullopt;
  }

private:
  const chain_row& row_on_chain(const row_key& key) const {
    static const chain_row unknown;
    const auto found = on_chain_.find(key);
    return found == on_chain_.end() ? unknown : found->second;
  }

  /// The path that ends with this image, if there is one.
  row_path* path_to(const row_image& before) {
    const auto found = std::ranges::find_if(paths_, [&](const row_path& path) {
      return path.current != nullptr && path.current->key == before.key
             && path.current->values == before.values;
    });
    return found == paths_.end() ? nullptr : &*found;
  }

  /// A path ends with the old image of this entry. But the row that had this key at the start
  /// can have equal values. Returns whether the entry may be of that row instead. This is
  /// impossible if that row has left already, or the chain has none. For an update in place,
  /// the chain's row must also have the old values of the entry. Otherwise two rows would keep
  /// one key.
  bool may_be_untouched(const entry& change) const {
    const auto& theirs = row_on_chain(change.before->key);
    if (left_at_.contains(change.before->key) || theirs.state != chain_row::presence::present)
      return false;
    return !change.after || !change.old_key.empty()
           || std::ranges::all_of(change.before->values, [&](const auto& field) {
                const auto* other = find(theirs.values, field.first);
                return other == nullptr || *other == field.second;
              });
  }

  /// Whether the path is sent without a condition. If the chain has erased the row, the
  /// condition stays and fails, so that the row does not come back (R4.2).
  bool overwrites(const row_path& path) const {
    return path.first->overwrites() && !path.is_uncertain
           && row_on_chain(path.origin->key).state != chain_row::presence::erased;
  }

  /// False if the transaction has inserted the row, or overwrites one that is gone.
  bool is_on_chain(const row_path& path) const {
    if (path.origin == nullptr) return false;
    const auto& table = *path.first->table;
    const auto state = row_on_chain(path.origin->key).state;
    // An unknown row can be a hidden one, with values in the fields that have no column.
    const bool may_be_hidden = state == chain_row::presence::unknown && path.current != nullptr
                               && !table.unmapped.empty();
    return !overwrites(path) || !table.may_read || state == chain_row::presence::present
           || may_be_hidden;
  }

  void add_delete(const row_path& path) {
    const auto& table = *path.first->table;
    path.first->steps.push_back(delete_step(
        table, *path.origin,
        overwrites(path) ? value() : or_present(expected_values(table, *path.origin))));
  }

  /// For a row that the chain has and keeps. The order of the moves does not matter, because
  /// the chain lets a row wait for its new key until a later step has freed it.
  void add_move(const row_path& path) {
    const auto& table = *path.first->table;
    auto row = written_values(table, path.origin, *path.current);
    auto expected = overwrites(path) ? value_map() : expected_values(table, *path.origin);
    const auto& target = path.current->key;
    // A ciphertext opens only under its key. The chain refuses a rekey that would lose one.
    for (const auto& [name, old] : row_on_chain(path.origin->key).values)
      if (table.encrypted.contains(name) && table.unmapped.contains(name)) {
        put(row, name, old);
        put(expected, name, old);
      }
    auto move = store_step(table, std::move(row),
                           table.may_read ? or_present(std::move(expected)) : value());
    if (target != path.origin->key) {
      move.action = entry_action::rekey;
      move.old_key = key_in(table, *path.origin);
    }
    // A person overwrites, and the chain can have a row under the new key that no step moves
    // away.
    if (path.last->decision == decision::overwrite && !left_at_.contains(target)
        && (!table.may_read || row_on_chain(target).state == chain_row::presence::present))
      path.first->steps.push_back(delete_step(table, *path.current, {}));
    path.first->steps.push_back(std::move(move));
  }

  /// For a row that is new to the chain. Its step goes with the entry that frees its key, if
  /// that comes later than its own last entry.
  void add_store(const row_path& path) {
    auto* carrier = path.last;
    if (const auto vacated = left_at_.find(path.current->key);
        vacated != left_at_.end() && vacated->second->number > carrier->number)
      carrier = vacated->second;
    const auto& table = *path.last->table;
    const bool replaces = path.last->decision == decision::overwrite || !table.may_read;
    carrier->steps.push_back(
        store_step(table, path.current->values, replaces ? value() : "absent"));
  }

  const std::map<row_key, chain_row>& on_chain_;
  std::vector<row_path> paths_;
  std::map<row_key, entry*> left_at_; ///< where the row that had this key leaves it
};

} // namespace

void entry::derive_keys() {
  const auto& newest = after ? after : before;
  key = newest ? newest->key : row_key();
  old_key = before && before->key != key ? before->key : row_key();
  // A delete or a new key can fail because other rows refer to the old key. In a table with
  // references or unique values, any change can fail because of another row.
  is_ordered = !after || !old_key.empty() || table->has_constraints;
  is_addition = !differences.empty() && changed_fields(*this).size() == differences.size();
  // A backfill has only a new image, so it would look like an insert below. But it creates no
  // row (R3.3), and gets no links.
  if (action == entry_action::backfill) return;
  static const row_image none;
  constexpr std::string_view unreferenced = "~";
  const auto &old = before ? *before : none, &now = after ? *after : none;
  // R7.2 has two orders. A child follows the insert of its parent, and the delete of a parent
  // follows the changes that end the references to it. The links of the second kind have a
  // prefix.
  add_new_links(provides, now.identities, old.identities);
  add_new_links(needs, now.parents, old.parents);
  add_new_links(provides, old.parents, now.parents, unreferenced);
  add_new_links(needs, old.identities, now.identities, unreferenced);
}

footprint footprint_of(const entry& change) {
  footprint changes{.needs = change.needs, .provides = change.provides};
  each_key(change, [&](const row_key& key) { changes.rows.insert(key); });
  return changes;
}

std::vector<std::pair<std::uint64_t, std::uint64_t>>
replaced_rows(std::span<const entry> entries) {
  std::vector<std::pair<std::uint64_t, std::uint64_t>> replacements;
  const auto has_counters = [](const entry& change) {
    return change.table != nullptr && !change.table->counters.empty();
  };
  const auto is_untouched = [](const entry& change) { // E1: what may have been sent stays
    return !unreadable_part(change) && change.operation.empty() && !change.is_reversal
           && change.decision == decision::none;
  };
  if (std::ranges::none_of(entries, has_counters)) return replacements;
  std::map<std::string_view, const entry*> last_of_transaction;
  for (const auto& change : entries) {
    const auto* earlier = std::exchange(last_of_transaction[change.transaction], &change);
    if (earlier != nullptr && !change.transaction.empty() && has_counters(change)
        && earlier->action == entry_action::remove && change.action == entry_action::insert
        && earlier->table == change.table && earlier->key == change.key
        && is_untouched(*earlier) && is_untouched(change))
      replacements.emplace_back(earlier->number, change.number);
  }
  return replacements;
}

std::string operation_id_of(const entry& first, const std::string& instance) {
  return id_with(first, instance, attempt_name(first));
}

std::string merged_id_of(const unit& entries, const std::string& instance) {
  std::string name;
  for (const auto* change : entries) // a restored database uses numbers again
    name += attempt_name(*change) + " " + std::to_string(change->created_ms) + ",";
  return id_with(*entries.front(), instance, name);
}

std::string whole_of(const entry& part, const std::string& instance) {
  return hash(digest_kind::record, as_bytes(instance + part.transaction))
      .hex()
      .substr(0, id_digits);
}

std::optional<std::uint64_t> created_ms_of(std::string_view id, const std::string& instance) {
  if (id.size() != id_digits || !id.substr(id_time_digits).starts_with(instance))
    return std::nullopt;
  std::uint64_t time_ms = 0;
  std::from_chars(id.data(), id.data() + id_time_digits, time_ms, 16);
  return time_ms;
}

std::set<row_key> doubled_keys(const unit& entries) {
  std::set<row_key> keys;
  std::map<std::pair<std::string, row_key>, const row_image*> inserted; // by transaction
  for (const auto* change : entries) {
    if (change->table == nullptr || !change->table->has_deferred_key) continue;
    const auto row = change->before ? inserted.find({change->transaction, change->before->key})
                                    : inserted.end();
    // The transaction has inserted a row with this key. A delete can be of the earlier row. So
    // can an update whose old values are not those of the inserted row.
    if (row != inserted.end()
        && (!change->after || change->before->values != row->second->values))
      keys.insert(change->before->key);
    if (change->after && (row != inserted.end() || change->action == entry_action::insert))
      inserted[{change->transaction, change->key}] = &*change->after;
  }
  keys.erase(row_key()); // it cannot be read
  return keys;
}

std::set<row_key> moved_keys(const unit& entries) {
  auto keys = doubled_keys(entries);
  for (const auto* change : entries)
    if (!change->old_key.empty()) each_key(*change, [&](const auto& key) { keys.insert(key); });
  return keys;
}

bool has_overlapping_moves(const unit& entries) {
  // `taken`: the keys that a row has got although no row of this unit had left them.
  std::set<row_key> left, taken;
  for (const auto* change : entries) {
    if (change->old_key.empty()) continue;
    if (taken.contains(change->old_key)) return true;
    left.insert(change->old_key);
    if (!left.contains(change->key)) taken.insert(change->key);
  }
  return !doubled_keys(entries).empty();
}

void add_unchanged(entry& change, const value_map& values) {
  if (!change.before || !change.after || !change.old_key.empty()) return;
  const auto lacks = [](const row_image& image, const std::string& name) {
    return find(image.values, name) == nullptr && !image.unreadable.contains(name);
  };
  for (const auto& [name, content] : values)
    if (lacks(*change.before, name) && lacks(*change.after, name)) {
      put(change.before->values, name, content);
      put(change.after->values, name, content);
    }
}

void add_unchanged(const unit& entries, std::size_t index) {
  auto& change = *entries[index];
  // Only updates in place lack values. Any other kind of entry has the whole row, so `take`
  // returns true for it, which ends the search.
  const auto take = [&](const entry& other, const std::optional<row_image>& image) {
    if (other.table != change.table || !image || image->key != change.key) return false;
    add_unchanged(change, image->values);
    return other.action != entry_action::update || !other.old_key.empty();
  };
  for (auto i = index; i-- > 0;)
    if (take(*entries[i], entries[i]->after)) break;
  for (auto i = index + 1; i < entries.size(); ++i)
    if (take(*entries[i], entries[i]->before)) break;
}

std::optional<unsendable> build_steps(const unit& entries,
                                      const std::map<row_key, chain_row>& on_chain) {
  TALLYMESH_INVARIANT(!entries.empty());
  for (const auto* change : entries)
    if (auto refusal = unreadable_part(*change)) return refusal;
  // The entries that applications write have got their steps when they were decoded.
  if (!entries.front()->is_captured) return std::nullopt;
  const auto moved = moved_keys(entries);
  // The `move_planner` compares whole rows, but an update in place can lack long values (R7.8).
  for (std::size_t i = 0; i < entries.size(); ++i)
    if (moved.contains(entries[i]->key) && entries[i]->old_key.empty())
      add_unchanged(entries, i);
  move_planner moves(on_chain);
  static const chain_row unknown;
  std::set<row_key> seen;
  for (auto* change : entries) {
    change->steps.clear();
    const auto theirs = on_chain.find(change->key);
    // The chain's row is valid only for the first entry of its key, whose step can change it.
    const bool is_known = theirs != on_chain.end() && seen.insert(change->key).second;
    if (!change->old_key.empty() && !change->table->may_read && has_overlapping_moves(entries))
      return refusal_of(*change,
                        "rows take each other's keys, and this account cannot read them");
    if (moved.contains(change->key))
      moves.follow(*change);
    else if (auto single = step_in_place(*change, is_known ? theirs->second : unknown))
      change->steps.push_back(std::move(*single));
  }
  if (auto refusal = moves.add_steps()) return refusal;
  for (auto* change : entries)
    for (auto& sent : change->steps)
      shorten_condition(*change->table, sent);
  return std::nullopt;
}

void expect_seen_values(const unit& entries) {
  for (auto* change : entries) {
    if (!change->seen || change->steps.size() != 1) continue;
    auto& sent = change->steps.front();
    // An empty `seen` means that the person has seen the row as deleted.
    if (change->seen->empty()) {
      if (change->action == entry_action::store) sent.expect = "absent";
      continue;
    }
    auto expected = *change->seen;
    // A store depends only on the fields that it writes or had expected. Partners may go on
    // changing the others.
    if (sent.action == entry_action::store) {
      const auto* old = sent.expect.as<value_map>();
      const auto was_expected = [&](const std::string& name) {
        return old != nullptr
               && (find(*old, name) != nullptr || find(*old, digest_name_of(name)) != nullptr);
      };
      std::erase_if(expected, [&](const auto& field) {
        return find(*sent.arguments.as<value_map>(), field.first) == nullptr
               && !was_expected(field.first);
      });
    }
    // The person has seen the row before this transaction, whose earlier steps change it too.
    for (auto* earlier : entries) {
      if (earlier == change) break;
      if (earlier->key != change->key || earlier->steps.empty()) continue;
      if (const auto* stored = earlier->steps.back().arguments.as<value_map>())
        for (const auto& [name, content] : *stored)
          if (find(expected, name) != nullptr) put(expected, name, content);
      expect_counters_in(*earlier, expected);
    }
    sent.expect = or_present(std::move(expected));
    if (change->table != nullptr) shorten_condition(*change->table, sent);
  }
}

value_map first_additions(const entry& change) {
  value_map added;
  if (change.action != entry_action::insert || change.table == nullptr || !change.after
      || change.table->is_keyless)
    return added;
  for (const auto& [name, content] : change.after->values)
    if (change.table->counters.contains(name) && !content.is_null()
        && is_known_on_chain(*change.after, name))
      added.emplace_back(name, content);
  return added;
}

/// Two writers can insert the same key, such as the first sale of a day, and then both amounts
/// must count. But if this database has had the row before, it has lost it, and now inserts the
/// whole sum again. To add that would count it twice. So an insert adds only if all additions
/// so far were of others. It never replaces such a row, even with `on_conflict = "local"`.
/// `create` fails as a conflict if the chain has the row.
insert_way way_to_insert(const entry& change, const chain_row& row) {
  if (row.state != chain_row::presence::present) return insert_way::create;
  if (row.counted == chain_row::origin::only_others) {
    auto others = change.after->values;
    std::erase_if(others, [&](const auto& field) {
      return change.table->counters.contains(field.first);
    });
    return change.overwrites() || has_values(row, others) ? insert_way::add
                                                          : insert_way::create;
  }
  const bool replaces = change.decision == decision::overwrite
                        || (change.overwrites() && row.counted == chain_row::origin::also_here);
  return replaces ? insert_way::replace : insert_way::create;
}

step unconditional_store(const entry& change) {
  TALLYMESH_INVARIANT(change.table != nullptr && change.after);
  const auto* before = change.before ? &*change.before : nullptr;
  return store_step(*change.table, written_values(*change.table, before, *change.after), {});
}

field_names changed_fields(const entry& change) {
  field_names changed;
  // We cannot compare a value that cannot be read, so it counts as changed.
  for (const auto* image : {&change.before, &change.after})
    if (*image) changed.insert((*image)->unreadable.begin(), (*image)->unreadable.end());
  const bool is_update = change.before && change.after && change.old_key.empty();
  for (const auto& [name, now] : (change.after ? change.after : change.before)->values) {
    const auto* old = is_update ? find(change.before->values, name) : nullptr;
    if (!is_update || (old != nullptr && *old != now)) changed.insert(name);
  }
  return changed;
}

} // namespace tallymesh::tally::sync
