// The part of a rewrite that lets a conversion continue after a restart: the store keeps its
// backlog, and the copy its position (README.md, "Formats").
//
// A conversion copies a whole store, so a restart should not undo it. The backlog of a plain
// rewrite is only in memory. Suppose that key K is copied, then changed, and then the node
// restarts: a copy that just continued would keep the old value of K for ever. So during a
// conversion, each write also stores the list of its keys, in the same transaction. A list is
// removed only when the copy has these changes on disk.
#include "storage/lmdb/file_copy.hpp"

#include <algorithm>

namespace tallymesh::storage {

namespace {

/// The key of a saved list in `meta` of the store is this prefix and the id of its transaction.
constexpr std::string_view backlog_prefix = "converting ";
/// In `meta` of the copy.
constexpr std::string_view position_key = "position";
constexpr record_kind progress_kind{"conversion", "progress", hex_name};
/// With more saved keys, the conversion begins again. They pile up only while the store is
/// written and the conversion does not run.
constexpr std::size_t max_saved_keys = 1'000'000;

bytes backlog_key(std::uint64_t transaction_id) {
  auto key = to_bytes(as_bytes(backlog_prefix));
  put_integer(key, transaction_id);
  return key;
}

/// Removes the records from `first` to `last`.
void erase_range(write_transaction& tx, database meta, bytes_view first, bytes_view last) {
  cursor at(tx, meta);
  while (at.seek(first) && order_of(at.key(), last) <= 0)
    at.erase();
}

} // namespace

// --- the backlog

/// From now on each write saves its keys, also after a restart. `writing_` must be locked.
void environment::begin_saving() {
  write_locked([&](write_transaction& tx) {
    tx.put(about_.databases.size(), as_bytes(converting_key), {});
  });
  saves_backlog_ = true;
}

/// Adds the list of `changed` to the transaction, and removes the lists that the copy has.
void environment::save_backlog(write_transaction& tx, const changed_keys& changed) {
  if (changed.keys.empty()) return;
  tx.changed_ = nullptr; // neither the copy nor a backup needs these records
  const database meta = about_.databases.size();
  erase_range(tx, meta, backlog_key(0), backlog_key(copied_id_));
  bytes content;
  for (const auto& [in, key] : changed.keys) {
    put_varint(content, in);
    put_varint(content, key.size());
    put_bytes(content, key);
  }
  const auto key = backlog_key(changed.last_id);
  tx.put(meta, key, checksummed_record(progress_kind, key, content));
}

/// The keys of all saved lists. None if there are more than `max_saved_keys`.
std::optional<changed_keys> environment::saved_backlog() const {
  const read_transaction tx(*this);
  cursor at(tx, about_.databases.size());
  changed_keys all;
  for (bool more = at.seek(backlog_key(0));
       more && starts_with(at.key(), as_bytes(backlog_prefix)); more = at.next()) {
    for (field_reader in{open_record(progress_kind, at.key(), at.value())};
         in.ok && !in.rest.empty();) {
      const database number = in.varint();
      if (number > about_.databases.size()) fail_damaged(progress_kind, at.key(), "database");
      all.add(number, in.take(in.varint()), /*value_bytes=*/0);
    }
    if (all.keys.size() > max_saved_keys) return std::nullopt;
  }
  return all;
}

/// Removes all saved lists, so the conversion can no longer resume. `writing_` must be locked.
void environment::end_saving() {
  if (!saves_backlog_) return;
  saves_backlog_ = false;
  const auto erased = guarded([&] {
    write_locked([&](write_transaction& tx) {
      // `converting_key` is a prefix of the keys of all lists, so one range covers it and them.
      erase_range(tx, about_.databases.size(), as_bytes(converting_key),
                  backlog_key(UINT64_MAX));
    });
  });
  // If the lists are still there, a restart would take them for complete. So we must go on
  // adding to them.
  saves_backlog_ = !erased;
  if (!erased) throw failure{erased.error()};
}

// --- the position

void file_copy::save_position(write_transaction& to, database in, bytes_view last_key) const {
  bytes content;
  put_varint(content, in);
  put_bytes(content, last_key);
  const auto key = as_bytes(position_key);
  to.put(store_.about_.databases.size(), key, checksummed_record(progress_kind, key, content));
}

/// Continues with the copy of an interrupted conversion to `format`, from its saved position.
/// False if the copy or the saved backlog is missing or unusable.
bool file_copy::resume(std::uint32_t format) {
  const auto databases = store_.about_.databases.size();
  const auto open_copy = [&] {
    target_.reset(new environment(directory_, store_.about_));
    if (!target_->probe_file() || target_->format() != format) return false;
    target_->open_for_writing(directory_);
    target_->open_databases(/*fresh=*/false);
    const read_transaction tx(*target_);
    const auto position = tx.get(databases, as_bytes(position_key));
    if (!position) return false;
    field_reader in{open_record(progress_kind, as_bytes(position_key), *position)};
    database_ = std::min<database>(in.varint(), databases);
    last_key_ = to_bytes(in.rest);
    return true;
  };
  // A killed process may have left commits in either file that are not on disk yet. If we built
  // on them, a power loss could leave the copy ahead of the store, or behind the lists that the
  // store has removed. So both files are synced first.
  const auto resumed = environment::guarded([&] {
    if (!open_copy() || !store_.sync() || !target_->sync()) return false;
    const std::lock_guard one_at_a_time(store_.writing_);
    auto saved = store_.saves_backlog_ ? store_.saved_backlog() : std::nullopt;
    if (!saved) return false;
    saved_keys_ = std::move(saved->keys);
    follow_writes(true);
    return true;
  });
  if (resumed && *resumed) return true;
  target_.reset();
  database_ = 0;
  last_key_.clear();
  return false;
}

} // namespace tallymesh::storage
