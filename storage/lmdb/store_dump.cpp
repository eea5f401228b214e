#include "storage/lmdb/store_dump.hpp"

#include <algorithm>

namespace tallymesh::storage {

namespace {

/// What one transaction reads or writes. Each write needs a sync, so loading uses larger parts.
constexpr std::size_t dump_part_bytes = std::size_t{1} << 20, load_part_bytes = 16 << 20;
constexpr std::size_t max_repaired_keys = 4096;
/// If the repairs exceed the size of the copy by this much, they are unlikely to catch up with
/// the node, and the backup fails.
constexpr std::uint64_t max_excess_repair_bytes = std::uint64_t{4} << 30;

enum class dump_action : std::uint8_t { name = 1, append, put, erase, end };

struct dump_record {
  dump_action action;
  database number = 0;
  bytes_view key{}, value{};
};

void put_dump_record(bytes& out, const dump_record& record) {
  put_integer(out, static_cast<std::uint8_t>(record.action));
  put_integer(out, static_cast<std::uint8_t>(record.number));
  put_integer(out, static_cast<std::uint16_t>(record.key.size()));
  put_integer(out, static_cast<std::uint32_t>(record.value.size()));
  put_bytes(out, record.key);
  put_bytes(out, record.value);
}

/// Removes a record from the front of `rest`, if it is complete.
std::optional<dump_record> take_dump_record(bytes_view& rest) {
  field_reader in{rest};
  dump_record record{dump_action{in.integer<std::uint8_t>()}, in.integer<std::uint8_t>()};
  const auto key_bytes = in.integer<std::uint16_t>();
  const auto value_bytes = in.integer<std::uint32_t>();
  record.key = in.take(key_bytes);
  record.value = in.take(value_bytes);
  if (!in.ok) return std::nullopt;
  rest = in.rest;
  return record;
}

bytes_view bytes_in(const MDB_val& raw) {
  return {static_cast<const std::uint8_t*>(raw.mv_data), raw.mv_size};
}

MDB_val lmdb_key(const bytes& key) {
  return {key.size(), const_cast<std::uint8_t*>(key.data())};
}

void apply_dump_records(write_transaction& tx, std::span<const dump_record> writes) {
  std::optional<cursor> at;
  std::optional<database> appending;
  for (const auto& record : writes) {
    if (record.action == dump_action::append) {
      if (appending != record.number) {
        appending = record.number;
        at.emplace(tx, record.number);
      }
      at->append(record.key, record.value);
    } else if (record.action == dump_action::put) {
      tx.put(record.number, record.key, record.value);
    } else {
      tx.erase(record.number, record.key);
    }
  }
}

} // namespace

// --- store_dump

store_dump::store_dump(const std::filesystem::path& directory)
    : directory_(directory), log_(directory) {
  MDB_env* raw = nullptr;
  is_found(mdb_env_create(&raw));
  env_.reset(raw);
  is_found(mdb_env_set_maxdbs(raw, environment::max_databases));
  is_found(mdb_env_open(raw, directory.c_str(), MDB_RDONLY | MDB_NOTLS, 0600));
  auto tx = begin();
  // `log_` has its lock already, so the node logs each transaction after this snapshot.
  repaired_id_ = mdb_txn_id(tx.get());
  // The keys of LMDB's unnamed database are the names of the others.
  MDB_dbi main = 0;
  is_found(mdb_dbi_open(tx.get(), nullptr, 0, &main));
  {
    const auto names = open_cursor(tx.get(), main);
    for (MDB_val name{}, value{};
         is_found(mdb_cursor_get(names.get(), &name, &value, MDB_NEXT));)
      if (as_text(bytes_in(name)) != mark_database)
        sources_.push_back({std::string(as_text(bytes_in(name)))});
  }
  sources_.push_back({mark_database});
  for (auto& each : sources_)
    if (!is_found(mdb_dbi_open(tx.get(), each.name.c_str(), 0, &each.handle)))
      give_up("it is not a Tallymesh store");
  is_found(mdb_txn_commit(tx.release())); // keeps the handles
}

std::uint32_t store_dump::format_of(MDB_txn* tx) const {
  const auto mark_name = to_bytes(as_bytes(mark_key));
  MDB_val key = lmdb_key(mark_name), value{};
  is_found(mdb_get(tx, sources_.back().handle, &key, &value));
  const auto format = format_in(bytes_in(value));
  if (format < store_formats::first || format > released_formats().newest())
    give_up("it has format " + std::to_string(format)
            + "; use the tally of the node's release");
  return format;
}

void store_dump::walk(
    std::string_view store, const std::string& name,
    const std::function<void(bytes_view key, bytes_view value)>& visit) const {
  const auto tx = begin();
  const auto formats = released_formats();
  const auto format = format_of(tx.get());
  MDB_val key{}, value{};
  const auto at = open_cursor(tx.get(), sources_[number_of(name)].handle);
  while (is_found(mdb_cursor_get(at.get(), &key, &value, MDB_NEXT))) {
    const storage::stored_record record{store, name, bytes_in(key), bytes_in(value)};
    visit(formats.convert_key(record, format, formats.newest()).value_or(to_bytes(record.key)),
          formats.convert(record, format, formats.newest()).value_or(to_bytes(record.value)));
  }
}

void store_dump::give_up(const std::string& why) const {
  fail(errc::storage, "cannot copy " + directory_.string() + ": " + why);
}

bool store_dump::is_found(int code) const {
  if (code != 0 && code != MDB_NOTFOUND) give_up(text_for(code));
  return code == 0;
}

store_dump::transaction_ptr store_dump::begin() const {
  MDB_txn* raw = nullptr;
  int code = mdb_txn_begin(env_.get(), nullptr, MDB_RDONLY, &raw);
  while (code == MDB_MAP_RESIZED) {
    // The node has grown the map. The size 0 makes LMDB adopt the new size.
    is_found(mdb_env_set_mapsize(env_.get(), 0));
    code = mdb_txn_begin(env_.get(), nullptr, MDB_RDONLY, &raw);
  }
  is_found(code);
  return {raw, mdb_txn_abort};
}

store_dump::cursor_ptr store_dump::open_cursor(MDB_txn* tx, MDB_dbi handle) const {
  MDB_cursor* raw = nullptr;
  is_found(mdb_cursor_open(tx, handle, &raw));
  return {raw, mdb_cursor_close};
}

std::size_t store_dump::number_of(const std::string& name) const {
  const auto found = std::ranges::find(sources_, name, &source::name);
  if (found == sources_.end()) give_up("it has no database " + name + "; start again");
  return static_cast<std::size_t>(found - sources_.begin());
}

bytes store_dump::last_key(std::string_view store, const std::string& name) const {
  const auto& key = sources_[number_of(name)].last_key;
  if (key.empty()) return key;
  const auto formats = released_formats();
  return formats.convert_key({store, name, key, {}}, format_of(begin().get()), formats.newest())
      .value_or(key);
}

bytes store_dump::next() {
  bytes out;
  // The first part begins with the names of the databases. `meta`, the last one, is not named,
  // because every store has it.
  if (copied_bytes_ == 0)
    for (std::size_t i = 0; i + 1 < sources_.size(); ++i)
      put_dump_record(out, {dump_action::name, i, as_bytes(sources_[i].name)});
  const auto tx = begin();
  if (copying_ < sources_.size()) {
    copy(tx.get(), out);
    copied_bytes_ += out.size();
    return out;
  }
  const bool is_consistent = repair(tx.get(), out);
  repaired_bytes_ += out.size();
  if (is_consistent)
    finish(tx.get(), out);
  else if (repaired_bytes_ > copied_bytes_ + max_excess_repair_bytes)
    give_up("the node writes faster than the backup; use a faster disk, or a quieter time");
  return out;
}

void store_dump::copy(MDB_txn* tx, bytes& out) {
  auto& copied = sources_[copying_];
  const auto at = open_cursor(tx, copied.handle);
  MDB_val key = lmdb_key(copied.last_key), value{};
  const auto move = [&](MDB_cursor_op to) {
    return is_found(mdb_cursor_get(at.get(), &key, &value, to));
  };
  bool more = move(copied.last_key.empty() ? MDB_FIRST : MDB_SET_RANGE);
  if (more && std::ranges::equal(bytes_in(key), copied.last_key)) more = move(MDB_NEXT);
  // The store that loads the dump already has its mark in `meta`, so appending would fail
  // there.
  const auto action = copied.name == mark_database ? dump_action::put : dump_action::append;
  for (; more; more = move(MDB_NEXT)) {
    put_dump_record(out, {action, copying_, bytes_in(key), bytes_in(value)});
    if (out.size() < dump_part_bytes) continue;
    copied.last_key = to_bytes(bytes_in(key));
    return;
  }
  ++copying_;
}

/// Each changed key is read again in a snapshot that contains its change. So when the log is
/// read up to the current snapshot, the last record of each key has its value in this snapshot.
bool store_dump::repair(MDB_txn* tx, bytes& out) {
  const auto newest_id = mdb_txn_id(tx);
  std::size_t count = 0;
  // The limits keep the transaction short. They do not apply once we have reached its id,
  // because only the remaining entries with this id separate us from a complete dump.
  while (repaired_id_ == newest_id
         || (count < max_repaired_keys && out.size() < dump_part_bytes)) {
    write_log_reader::key_set keys;
    // LMDB uses an id again if its transaction changed nothing or was not committed. So the log
    // can have several entries with one id, and we must read all of them. A skipped id means
    // that the node could not write an entry.
    const auto id = log_.read(newest_id, keys);
    if (!id && repaired_id_ == newest_id) return true;
    if (!id || *id > repaired_id_ + 1)
      give_up("the node could not list its writes; check its disk, and start again");
    if (*id < repaired_id_) continue; // logged for an earlier backup
    repaired_id_ = *id;
    for (const auto& [name, written] : keys) {
      const auto number = number_of(name);
      MDB_val key = lmdb_key(written), value{};
      const bool exists = is_found(mdb_get(tx, sources_[number].handle, &key, &value));
      put_dump_record(out, {exists ? dump_action::put : dump_action::erase, number, written,
                            exists ? bytes_in(value) : bytes_view()});
    }
    // An entry without keys counts, too, so that the limit also ends a long series of them.
    count += keys.size() + 1;
  }
  return false;
}

void store_dump::finish(MDB_txn* tx, bytes& out) {
  for (auto& each : sources_) {
    MDB_val key{}, value{};
    const auto at = open_cursor(tx, each.handle);
    const bool has_records = is_found(mdb_cursor_get(at.get(), &key, &value, MDB_LAST));
    each.last_key = has_records ? to_bytes(bytes_in(key)) : bytes();
  }
  put_dump_record(out, {dump_action::end});
  is_done_ = true;
}

// --- store_loader

void store_loader::refuse(const std::string& why) const {
  fail(errc::damaged, "the copy of the " + about_.store + " " + why
                          + "; the backup is damaged, use another one");
}

void store_loader::add(bytes_view piece) {
  put_bytes(pending_, piece);
  if (pending_.size() >= load_part_bytes) write_complete_records();
}

void store_loader::finish() {
  write_complete_records();
  if (!has_ended_ || !pending_.empty()) refuse("is incomplete");
  env_.reset();
}

void store_loader::write_complete_records() {
  auto& names = about_.databases;
  std::vector<dump_record> writes;
  bytes_view rest = pending_;
  while (const auto record = take_dump_record(rest)) {
    if (has_ended_) refuse("continues after its end");
    // The number after those of the named databases is valid: it stands for `meta`.
    if (record->action < dump_action::name || record->action > dump_action::end
        || record->number > names.size())
      refuse("has an invalid record");
    if (record->action == dump_action::name) {
      const std::string name(as_text(record->key));
      if (env_ || names.size() + 1 == environment::max_databases
          || !is_name(name, /*underscores=*/true) || name == mark_database
          || std::ranges::count(names, name) > 0)
        refuse("names an invalid database");
      names.push_back(name);
      continue;
    }
    // The first other record shows that all databases are named. The new store has the newest
    // format, so it converts nothing that we write. The dump brings its own mark, which then
    // tells the true format of the records.
    if (!env_) {
      auto opened = environment::open(directory_, about_);
      if (!opened) throw failure{opened.error()};
      env_ = std::move(*opened);
    }
    has_ended_ = record->action == dump_action::end;
    if (!has_ended_) writes.push_back(*record);
  }
  if (!writes.empty()) {
    const auto done =
        env_->write([&](write_transaction& tx) { apply_dump_records(tx, writes); });
    if (!done) throw failure{done.error()};
  }
  pending_.erase(pending_.begin(), pending_.end() - std::ssize(rest));
}

} // namespace tallymesh::storage
