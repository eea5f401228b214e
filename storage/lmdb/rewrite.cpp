#include "storage/lmdb/rewrite.hpp"

#include "storage/lmdb/file_copy.hpp"

#include <algorithm>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tallymesh::storage {

namespace {

/// Must stay free on the disk during a rewrite, because the stores still grow.
constexpr std::size_t left_for_others_bytes = std::size_t{64} << 20;
constexpr std::size_t max_backlog_bytes = std::size_t{32} << 20;
/// Freeing a part of a file is faster than copying it, so a step frees this many times as much.
constexpr std::size_t freed_per_copied = 8;

} // namespace

void file_copy::check_room(std::size_t needed_bytes) const {
  const auto needed = needed_bytes + left_for_others_bytes;
  const auto free = std::filesystem::space(store_.directory_).available;
  if (free < needed)
    fail(errc::too_large, store_.where() + ": rewriting the file needs "
                              + std::to_string((needed >> 20) + 1) + " MiB on the disk, and "
                              + std::to_string(free >> 20) + " are free");
}

/// Turns the error of a full disk into too_large. The error storage would stop the node, which
/// is not necessary as long as only the copy is affected.
error file_copy::explain(error cause) const {
  if (cause.tag != error_tag::disk_full) return cause;
  return {errc::too_large, store_.where()
                               + ": the disk became full while the file was rewritten, so the "
                                 "old file stays"};
}

/// Sets whether the writers of the store report their keys to this copy. The store's `writing_`
/// must be locked.
void file_copy::follow_writes(bool follows) {
  const std::lock_guard lock(store_.replacing_);
  store_.copy_ = follows ? shared_from_this() : nullptr;
}

void file_copy::begin(std::optional<mesh_version> version) {
  TALLYMESH_INVARIANT(store_.current_copy() == nullptr);
  // A store never returns to an earlier format, and without a version it keeps its own.
  const auto format = std::max(store_.format(), store_.formats().of(version.value_or(0)));
  converts_ = format != store_.format();
  if (converts_ && resume(format)) return;
  discard();
  std::size_t needed_bytes = 0;
  {
    const read_transaction tx(store_);
    for (database each = 0; each < store_.about_.databases.size(); ++each)
      needed_bytes += tx.page_bytes(each);
  }
  check_room(needed_bytes);
  target_.reset(new environment(directory_, store_.about_));
  target_->file_->format = format;
  const auto created = environment::guarded([&] {
    // The second argument gives the new directory the permissions of the store's.
    std::filesystem::create_directory(directory_, store_.directory_);
    // After a crash, the copy of a plain rewrite is thrown away, so LMDB need not sync it. That
    // of a conversion is used again, and stays intact only with LMDB's own syncs.
    target_->open_for_writing(directory_, converts_ ? 0 : MDB_NOSYNC);
    target_->open_databases(/*fresh=*/true);
    if (converts_) {
      sync_directory(directory_);
      sync_directory(store_.directory_);
    }
  });
  if (!created) {
    failed_ = explain(created.error());
    throw failure{*failed_};
  }
  const std::lock_guard one_at_a_time(store_.writing_);
  if (converts_) store_.begin_saving();
  follow_writes(true);
}

void file_copy::discard() {
  std::filesystem::remove_all(directory_);
  const std::lock_guard one_at_a_time(store_.writing_);
  store_.end_saving();
}

/// Ends a rewrite that has not replaced the file. A conversion that has not failed keeps its
/// copy and its saved backlog, so that it can resume.
void file_copy::abandon() {
  const std::lock_guard lock(mutex_);
  if (!target_) return;
  {
    const std::lock_guard one_at_a_time(store_.writing_);
    follow_writes(false);
  }
  target_.reset();
  if (converts_ && !failed_) return;
  std::ignore = environment::guarded([&] { discard(); }); // the next start does it, too
}

// --- copying

void file_copy::note(changed_keys changed) {
  const std::lock_guard lock(backlog_mutex_);
  std::ranges::move(changed.keys, std::back_inserter(backlog_.keys));
  backlog_.cost_bytes += changed.cost_bytes;
  // A transaction that changed nothing does not use up its id. If we reported that id as
  // copied, the store could remove the saved keys of the next write too early.
  if (!changed.keys.empty()) backlog_.last_id = changed.last_id;
}

void file_copy::limit_backlog() {
  if (const std::lock_guard lock(backlog_mutex_); backlog_.cost_bytes < max_backlog_bytes)
    return;
  const std::lock_guard lock(mutex_);
  if (target_) copy(/*max_bytes=*/0); // only the backlog
}

/// Brings the keys of the backlog up to date in the copy. Keys beyond the position are skipped,
/// because the copy will reach them later.
void file_copy::copy_changed(const transaction& from, write_transaction& to,
                             const changed_keys& changed) const {
  // `meta` is not copied as a whole, but only through the backlog. So the copy gets the record
  // `erased` only if something was erased after the rewrite began. That data can be in the free
  // pages of the copy, too, and needs another rewrite.
  const database meta = store_.about_.databases.size();
  for (const auto& [in, stored_key] : changed.keys) {
    if (in != meta && std::tie(in, stored_key) > std::tie(database_, last_key_)) continue;
    const auto key = from.key_from_file(in, stored_key);
    if (const auto value = from.get(in, key))
      to.put(in, key, *value);
    else
      to.erase(in, key);
  }
}

/// One step: copies the backlog and about `max_bytes` of further records. Each step syncs what
/// it wrote, because one large sync at the end would hold up all stores on the disk.
/// Writers of the store call this, too, and must not fail because of the copy. So an error only
/// sets `failed_`.
void file_copy::copy(std::size_t max_bytes) {
  changed_keys changed;
  {
    // We take the backlog before the snapshot begins, so the snapshot has all its changes.
    const std::lock_guard lock(backlog_mutex_);
    std::swap(changed, backlog_);
  }
  // A conversion that has resumed also has keys from before the restart. There can be very
  // many, so each step takes only about `max_bytes` of them.
  const auto max_cost_bytes = changed.cost_bytes + max_bytes;
  while (changed.cost_bytes < max_cost_bytes && !saved_keys_.empty()) {
    changed.add(saved_keys_.back().first, saved_keys_.back().second, /*value_bytes=*/0);
    saved_keys_.pop_back();
  }
  const auto databases = store_.about_.databases.size();
  if (failed_ || (changed.keys.empty() && database_ == databases)) return;
  std::ranges::sort(changed.keys);
  changed.keys.erase(std::unique(changed.keys.begin(), changed.keys.end()), changed.keys.end());

  auto in = database_;
  auto last_key = last_key_;
  const auto fill = [&](write_transaction& to) { // runs again if the map was full
    const read_transaction from(store_);
    copy_changed(from, to, changed);
    in = database_;
    last_key = last_key_;
    for (std::size_t copied = 0; in < databases; ++in, last_key.clear()) {
      cursor source(from, in), destination(to, in);
      const auto position = from.key_from_file(in, last_key);
      // The position is the last key that we have copied. The store may have deleted it since,
      // and then the cursor is already at the next one.
      bool more = source.seek(position);
      if (more && std::ranges::equal(source.key(), position)) more = source.next();
      for (; more; more = source.next()) {
        if (copied >= max_bytes) return;
        read_ahead(source.value());
        // `append` needs ascending keys, and a new format can order them differently.
        if (converts_)
          destination.put(source.key(), source.value());
        else
          destination.append(source.key(), source.value());
        const auto stored_key = from.key_for_file(in, source.key());
        last_key.assign(stored_key.begin(), stored_key.end());
        copied += source.key().size() + source.value().size();
      }
    }
  };
  auto done = environment::guarded([&] { check_room(changed.cost_bytes + max_bytes); });
  if (done)
    done = target_->write([&](write_transaction& to) {
      fill(to);
      if (converts_) save_position(to, in, last_key);
    });
  if (done && !converts_) done = target_->sync();
  if (!done) failed_ = explain(done.error());
  // The store may now remove its saved lists up to this transaction, unless some keys from
  // before the restart are still to be copied.
  if (done && saved_keys_.empty() && changed.last_id > 0) store_.copied_id_ = changed.last_id;
  database_ = in;
  last_key_ = std::move(last_key);
}

int file_copy::copied_percent() const {
  const read_transaction from(store_), to(*target_);
  double copied = 0, all = 1; // not 0, because an empty store would cause a division by zero
  for (database each = 0; each < store_.about_.databases.size(); ++each) {
    const auto size = static_cast<double>(from.page_bytes(each));
    const auto entries = from.entries(each);
    all += size;
    if (entries > 0)
      copied += size * static_cast<double>(std::min(to.entries(each), entries))
                / static_cast<double>(entries);
  }
  return static_cast<int>(100 * copied / all);
}

// --- replacing

/// Copies the last backlog, and makes the copy the file of the store. False while a backup has
/// the old file open. Writes wait for two small syncs, and reads do not wait at all.
bool file_copy::replace_file() {
  const data_file_lock no_snapshot(store_.directory_, LOCK_EX | LOCK_NB);
  if (!no_snapshot.is_held()) return false;
  const std::lock_guard one_at_a_time(store_.writing_);
  if (store_.failed_) throw failure{*store_.failed_};
  copy(/*max_bytes=*/0); // only the backlog
  if (failed_) throw failure{*failed_};
  TALLYMESH_INVARIANT(database_ == store_.about_.databases.size() && saved_keys_.empty()
                      && backlog_.keys.empty());
  // The log for backups can still name erased keys, and its transaction ids are those of the
  // old file.
  store_.log_.clear();
  // The copy is about to become the store, so LMDB must sync its commits from now on.
  if (const int code = mdb_env_set_flags(target_->file_->env, MDB_NOSYNC, 0))
    store_.fail_lmdb(code, "rewriting");
  const auto renamed = environment::guarded([&] {
    // In this order, because others can open the store as soon as data.mdb is the new file.
    for (const auto* name : {"lock.mdb", "data.mdb"})
      std::filesystem::rename(directory_ / name, store_.directory_ / name);
    sync_directory(store_.directory_);
  });
  if (!renamed) store_.give_up(renamed.error());
  old_bytes_ = store_.used_bytes();
  follow_writes(false);
  store_.saves_backlog_ = false;
  store_.copied_id_ = 0; // the new file has its own ids
  const std::lock_guard lock(store_.replacing_);
  old_file_ = std::exchange(store_.file_, target_->file_);
  target_.reset();
  return true;
}

/// Frees the next part of the replaced file, and returns true when it is gone. Freeing
/// gigabytes at once would hold up all syncs on the disk.
bool file_copy::shrink_old_file(std::size_t max_bytes) {
  if (old_file_.use_count() > 1) return false; // it still has readers
  int file = -1;
  struct stat info {};
  old_bytes_ -= std::min(old_bytes_, max_bytes);
  // If the file still has a name, someone has made a hard link to it, and we must not truncate
  // their copy. In that case, or if a call fails, we just close it.
  if (old_bytes_ > 0 && mdb_env_get_fd(old_file_->env, &file) == 0 && ::fstat(file, &info) == 0
      && info.st_nlink == 0 && ::ftruncate(file, static_cast<off_t>(old_bytes_)) == 0)
    return false;
  old_file_.reset();
  return true;
}

rewrite_progress file_copy::advance(std::size_t max_bytes) {
  using stage = rewrite_progress::stage;
  const std::lock_guard lock(mutex_);
  TALLYMESH_INVARIANT(!target_ || !old_file_);
  if (old_file_ && !shrink_old_file(freed_per_copied * max_bytes)) return {stage::freeing, 100};
  if (!target_) return {stage::done, 100};
  copy(max_bytes);
  if (failed_) throw failure{*failed_};
  if (database_ < store_.about_.databases.size() || !saved_keys_.empty())
    return {stage::copying, copied_percent()};
  if (!replace_file()) return {stage::awaits_backup, 100};
  std::filesystem::remove_all(directory_);
  return {stage::freeing, 100};
}

// --- rewrite

result<std::unique_ptr<rewrite>> rewrite::begin(environment& store,
                                                std::optional<mesh_version> version) {
  return environment::guarded([&] {
    std::unique_ptr<rewrite> begun(new rewrite(std::make_shared<file_copy>(store)));
    begun->copy_->begin(version);
    return begun;
  });
}

rewrite::~rewrite() { copy_->abandon(); }

result<rewrite_progress> rewrite::advance(std::size_t max_bytes) {
  return environment::guarded([&] { return copy_->advance(max_bytes); });
}

} // namespace tallymesh::storage
