#include "tools/sync/machines/streaming/held_rows.hpp"

#include "messages/base/digest.hpp"
#include "messages/encoding/encoding.hpp"

namespace tallymesh::tally::sync::streaming {

namespace {

/// Whether the key stands for something that others depend on, and not for a row that they
/// change: the values that they refer to, or all rows of their table.
bool is_provided(const row_key& key) {
  return key.table == link_table || key == all_rows_of(key.table);
}

void set_status(held_row& row, entry_status status, std::string reason = {},
                std::string detail = {}) {
  row.status = status;
  row.reason = std::move(reason);
  row.detail = std::move(detail);
  row.decision = decision::none;
}

/// R6.9: the row that the transaction has deleted under the key of this store. Null if none.
const row_version* replaced_by(const logged_change& change, const held_row* row,
                               const holder::context& transaction) {
  // All numbers come from one counter. So a change with a higher number than the transaction's
  // first one is of this transaction.
  const bool is_replace = row != nullptr && row->deleted && !transaction.is_repair
                          && transaction.first != 0 && row->last_change > transaction.first
                          && !change.is_delete() && change.old_key.empty();
  return is_replace ? &*row->deleted : nullptr;
}

/// Sets the status of a row after a change. The newest change decides whether the row is a
/// cause. So when the application corrects or deletes a refused row, its group is repaired
/// without a person.
void judge_row(held_row& row, const logged_change& change, const holder::context& transaction) {
  using enum entry_status;
  if (change.treatment == treatment::give_up)
    set_status(row, discarded);
  else if (row.is_erased() && transaction.is_repair && row.status != waiting)
    return; // the repair could not delete the chain's row under this key
  else if (row.is_erased())
    set_status(
        row, refused, erased_reason,
        "the chain has erased this row, or one that it could be; delete it here, or send "
        "it with `retry --overwrite`");
  else if (change.problem)
    set_status(row, refused, std::string(change.problem->name()), change.problem->context);
  else if (!change.is_delete() && transaction.is_repair && row.status == paused)
    return; // the repair has deleted a row to make room for this one
  else if (!change.is_delete())
    set_status(row, waiting);
  else if (!change.is_confirmed
           && (change.treatment == treatment::pause || row.status == paused
               || transaction.paused_tables.contains(change.key.table)))
    set_status(row, paused);
  else
    set_status(row, waiting);
  if (change.is_confirmed) row.decision = decision::confirm;
}

} // namespace

std::string image_digest(const value_map& row) {
  return hash(digest_kind::record, encode(row)).hex().substr(0, 32);
}

void add_keys_of(const logged_change& change, const link_reader& links,
                 std::set<row_key>& keys) {
  keys.insert({change.key, all_rows_of(change.key.table)});
  if (!change.old_key.empty()) keys.insert(change.old_key);
  const auto linked = links(change);
  for (const auto* ids : {&linked.identities, &linked.parents})
    for (const auto& id : *ids)
      keys.insert({link_table, id});
}

holder::holder(held_rows stored, std::uint64_t last_number, const link_reader& links)
    : rows_(std::move(stored)), last_number_(last_number), links_(links) {
  for (const auto& [key, row] : rows_) {
    if (row.group == 0) continue;
    known_groups_.insert(row.group);
    order_.hold(row.group, is_provided(key) ? footprint{.provides = {key.to_text()}}
                                            : footprint{.rows = {key}});
  }
}

const held_row* holder::find_row(const row_key& key) const {
  const auto found = rows_.find(key);
  return found == rows_.end() ? nullptr : &found->second;
}

/// Each change needs `all_rows_of` its table, so it waits if the whole table does. `is_held`:
/// the footprint is for holding the change, and not for asking whether it must wait.
///
/// Rows without a key count only with `is_held`, because they hold up no others. But a repair
/// finds them by comparing their whole table, so it cannot tell whose they are, and all that
/// wait must be in one group.
footprint holder::footprint_of(const logged_change& change, bool is_held) const {
  footprint touched{.needs = {all_rows_of(change.key.table).to_text()}};
  if (is_provided(change.key))
    touched.provides = touched.needs;
  else if (is_held || !change.key.hex.empty())
    touched.rows.insert(change.key);
  if (!change.old_key.empty()) touched.rows.insert(change.old_key);
  const auto links = links_(change);
  for (const auto& id : links.parents)
    touched.needs.insert(row_key{link_table, id}.to_text());
  for (const auto& id : is_held ? links.identities : link_ids()) {
    const auto link = row_key{link_table, id}.to_text();
    touched.provides.insert(link);
    touched.needs.insert(link); // it is stored with one group
  }
  return touched;
}

/// Whether the change stays behind alone, without holding its transaction: it is given up, or
/// its row is an erased one. An insert is a new row, unless it only brings back what its
/// transaction has just deleted, as a REPLACE or a move to another partition does.
bool holder::is_apart(const context& transaction, const logged_change& change) const {
  if (change.treatment == treatment::skip) return false;
  if (change.is_erased() || change.treatment == treatment::give_up) return true;
  if (change.is_insert && change.is_attached && transaction.deleted
      && transaction.deleted->is_erased())
    return true;
  if (const auto* replaced = replaced_by(change, find_row(change.key), transaction))
    return replaced->is_erased();
  if (change.is_insert) return false;
  const auto* row = find_row(change.former_key());
  return row != nullptr && row->is_erased();
}

bool holder::blocks(std::span<const logged_change> changes) const {
  return !order_.empty() && std::ranges::any_of(changes, [&](const logged_change& change) {
    return !is_apart({}, change)
           && !order_.blockers_of(footprint_of(change, /*is_held=*/false)).empty();
  });
}

void holder::begin(context& transaction) {
  if (transaction.first == 0) transaction.first = transaction.group = ++last_number_;
}

/// The changes that the chain has already, as earlier parts, have no effect to keep. But their
/// keys are entered too, so that later changes of these rows wait for the rest of the
/// transaction.
void holder::hold(context& transaction, std::span<const logged_change> changes) {
  begin(transaction);
  known_groups_.insert(transaction.group);
  order_.hold(transaction.group, {});
  for (const auto& change : changes) {
    // The source has joined several transactions into one. A delete and an insert count as a
    // REPLACE only within the same real one, so `first` begins anew. The group stays.
    if (change.begins_another) transaction.first = ++last_number_;
    const bool is_sent =
        change.number < transaction.sent || change.treatment == treatment::skip;
    if (!is_sent && is_apart(transaction, change)) {
      holds_apart(transaction, change);
      continue;
    }
    const auto touched = footprint_of(change, /*is_held=*/true);
    order_.hold(transaction.group, touched);
    for (const auto& link : touched.provides)
      enter(row_key::from_text(link), transaction.group);
    for (const auto& key : touched.rows)
      enter(key, transaction.group);
    if (!is_sent) fold(transaction, change, transaction.group);
  }
  // The transaction can have joined other groups, and the lowest number names them all.
  transaction.group = order_.group_of(transaction.group);
}

void holder::end(const context& transaction, const streaming::transaction& whole,
                 const std::string& open_id) {
  for (const auto& id : whole.open_ids)
    keep_open(transaction.group, id);
  if (!open_id.empty()) keep_open(transaction.group, open_id);
  if (whole.is_repair()) release(whole.released_group);
}

bool holder::holds_apart(context& transaction, const logged_change& change) {
  // An earlier change of the same transaction can have left a row there.
  const auto is_taken = [&](const row_key& key) {
    const auto* row = find_row(key);
    return change.treatment != treatment::skip && row != nullptr
           && (row->is_erased() || (row->group != 0 && (row->has_left || row->version())));
  };
  if (!is_apart(transaction, change) && !is_taken(change.key) && !is_taken(change.old_key)) {
    transaction.deleted.reset();
    return false;
  }
  begin(transaction);
  const auto group = ++last_number_;
  footprint touched;
  for (const auto* key : {&change.key, &change.old_key})
    if (!key->empty()) touched.rows.insert(*key);
  order_.hold(group, touched);
  fold(transaction, change, group);
  return true;
}

void holder::keep_open(std::uint64_t group, const std::string& id) {
  order_.hold(group, {});
  enter({open_table, id}, group);
}

/// The row under this key, which joins `group` unless it has one. A discarded row holds up
/// nothing, so it begins anew. If it is erased, it keeps what it knows of that.
held_row& holder::enter(const row_key& key, std::uint64_t group) {
  auto& row = rows_[key];
  if (row.group != 0 && row.status != entry_status::discarded) return row;
  if (!row.is_erased()) row = {.number = ++last_number_, .last_change = last_number_};
  row.group = group;
  changed_.insert(key);
  return row;
}

/// Removes the row that the change concerns from its key, and returns it. If no held change has
/// put a row there, it is the chain's own row, and gets this key as its origin.
///
/// With a deferred key, the transaction can have brought a second row there (R6.5). Then the
/// old values say which of the two is meant.
row_version holder::take_row(const context& transaction, const logged_change& change,
                             held_row& row) {
  auto& versions = row.versions;
  const auto is_older = [&](const row_version& version) {
    return version.number < transaction.first;
  };
  auto found = std::ranges::find(versions, change.old_image, &row_version::image);
  const bool may_be_doubled = !change.old_image.empty() && !row.is_erased();
  // The chain's row can still be under the key beside the held versions. The change is of that
  // row if its old values fit no version, the row has not left, and all versions have come in
  // this transaction.
  const bool is_original = transaction.is_repair || versions.empty()
                           || (may_be_doubled && found == versions.end() && !row.has_left
                               && std::ranges::none_of(versions, is_older));
  if (is_original) {
    if (change.is_erased()) return {};
    // The chain's row can leave a key only once. After that, the change is of a row that the
    // chain lacks.
    const bool had_left = std::exchange(row.has_left, true);
    return {.origin = had_left ? row_key() : change.former_key()};
  }
  if (!may_be_doubled || found == versions.end()) found = std::prev(versions.end());
  auto taken = std::move(*found);
  versions.erase(found);
  if (!may_be_doubled) versions.clear();
  return taken;
}

/// Adds one change to the net effect on its keys. It finds the row that the change concerns,
/// takes it from its old key, and puts it under the new one unless it is deleted. The row
/// carries its origin and its erasure along. So after the key changes from 1 to 2 and then to
/// 3, key 3 has a row with the origin 1, and the repair sends one rekey (R6.3).
void holder::fold(context& transaction, const logged_change& change, std::uint64_t group) {
  const auto touch = [&](const row_key& key) -> held_row& {
    auto& row = enter(key, group);
    // Two rows share a key only within a transaction (R6.5). Of an earlier transaction, only
    // the last version is left.
    if (row.last_change < transaction.first && row.versions.size() > 1)
      row.versions.erase(row.versions.begin(), std::prev(row.versions.end()));
    row.last_change = ++last_number_;
    row.deleted.reset();
    changed_.insert(key);
    return row;
  };
  const auto deleted = std::exchange(transaction.deleted, std::nullopt);
  std::optional<row_version> replaced;
  if (const auto* found = replaced_by(change, find_row(change.key), transaction))
    replaced = *found;
  auto& row = touch(change.key);
  // These keys name no single row, so there is no row to follow. The version of a TRUNCATE only
  // marks its place among the changes.
  if (is_provided(change.key) || change.key.hex.empty()) {
    if (change.request.action == entry_action::truncate) row.versions = {{last_number_}};
    if (change.problem || change.treatment == treatment::give_up)
      judge_row(row, change, transaction);
    return;
  }

  auto& former = change.old_key.empty() ? row : touch(change.old_key);
  // A discard has two stages: a person's decision, and the status that the repair then sets.
  // When an erased row is changed again, `judge_row` refuses it anew, which would undo either.
  // So we note them here, and restore them at the end.
  const bool was_discarded = former.is_erased() && former.status == entry_status::discarded;
  const bool is_to_discard = former.is_erased() && former.decision == decision::discard;
  // An insert without a condition may take the key of an erased row. One that is read again has
  // the condition "not_erased" (L7). For all other changes, `version` is replaced below.
  row_version version{.is_inserted = change.request.expect.is_null()};
  // The log shows a row that moves to another partition as a delete and an insert.
  const bool changes_partition =
      change.is_insert && change.is_attached && deleted && !transaction.is_repair;
  if (changes_partition && (!replaced || deleted->is_erased())) {
    version = *deleted;
    rows_[transaction.deleted_key].deleted.reset();
  } else if (replaced) {
    version = std::move(*replaced);
  } else if (!change.is_insert) {
    version = take_row(transaction, change, former);
  }
  if (!version.is_erased()) version.erased = change.erased;
  // Only the first move sets this, because `origin` is the key from before that move.
  if (!version.moved_since && !change.is_delete() && !version.origin.empty()
      && version.origin != change.key)
    version.moved_since = change.moved_since;
  // The row has left its old key, so a refusal or a pause there is no longer a cause.
  if (&former != &row && former.versions.empty()) set_status(former, entry_status::waiting);
  if (change.is_delete()) judge_row(row, change, transaction);
  // A row leaves a key that it has only got in held changes, so the chain should have nothing
  // under that key. But it can: a repair may have sent the row before a later part was refused,
  // and a producer can repeat an insert. So the next repair deletes the key, as a confirmed
  // delete that the delete limiter does not count. We leave that out if the key is deferred and
  // the row has come in this transaction, because an equal row may have stayed there (R6.5).
  const bool may_be_on_chain =
      version.number != 0 && (!version.is_erased() || version.erased.can_be_any())
      && (version.number < transaction.first || change.old_image.empty());
  if ((change.is_delete() || &former != &row) && may_be_on_chain && !former.has_left) {
    former.has_left = true;
    former.decision = decision::confirm;
  }

  if (change.is_delete()) {
    // With a deferred key, another row can have come there first.
    if (row.versions.empty())
      row.deleted = {.origin = version.origin,
                     .is_inserted = version.is_inserted,
                     .erased = version.erased,
                     .moved_since = version.moved_since};
    transaction.deleted = std::move(version);
    transaction.deleted_key = change.key;
    return;
  }
  // K7: an event can lack a large value that has not changed. An earlier held event may have
  // it.
  auto columns = version.is_erased() ? value_map() : change.columns;
  for (auto& [name, content] : columns)
    if (const auto* earlier = find(version.columns, name);
        earlier && content == unavailable_value)
      content = *earlier;
  version.columns = std::move(columns);
  version.number = last_number_;
  if (version.is_erased()) version.origin = {};
  if (transaction.is_repair && change.old_key.empty() && change.request.expect.is_null())
    version.is_inserted = true;
  if (const auto* values = change.request.arguments.as<value_map>();
      values && !version.is_erased())
    version.image = image_digest(*values);
  row.versions.push_back(std::move(version));
  judge_row(row, change, transaction);
  if (was_discarded && row.is_erased()) set_status(row, entry_status::discarded);
  if (is_to_discard && row.is_erased()) { // only its repair reports that the table differs then
    set_status(row, entry_status::waiting);
    row.decision = decision::discard;
  }
}

held_update holder::update() const {
  held_update out{.released = released_, .last_number = last_number_};
  for (const auto& key : changed_) {
    auto& row = out.rows[key] = rows_.at(key);
    row.group = row.status == entry_status::discarded ? 0 : order_.group_of(row.group);
  }
  for (const auto group : known_groups_)
    if (order_.group_of(group) != group) out.merged[group] = order_.group_of(group);
  return out;
}

} // namespace tallymesh::tally::sync::streaming
