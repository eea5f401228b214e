#include "storage/lmdb/environment.hpp"

#include "storage/lmdb/file_copy.hpp"

#include <array>
#include <cerrno>
#include <chrono>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tallymesh::storage {

namespace {

constexpr unsigned max_readers = 256;
constexpr mode_t directory_mode = 0700, file_mode = 0600;

/// The map has no page left. `write_locked` catches it, grows the map and tries again.
struct map_is_full {};

constexpr record_kind mark_kind{"tallymesh", "mark", hex_name};

MDB_val to_lmdb(bytes_view raw) { return {raw.size(), const_cast<std::uint8_t*>(raw.data())}; }

/// True if all of [data, data + size) is mapped. LMDB does not check the sizes in its pages,
/// and reading beyond the map would kill the process.
bool is_mapped(const void* data, std::size_t size) {
  static const auto page = static_cast<std::uintptr_t>(::sysconf(_SC_PAGESIZE));
  const auto begin = reinterpret_cast<std::uintptr_t>(data) & ~(page - 1);
  const auto end = reinterpret_cast<std::uintptr_t>(data) + size;
  return ::msync(reinterpret_cast<void*>(begin), end - begin, MS_ASYNC) == 0;
}

/// `is_mapped` costs a system call, so only values above this size are checked. A smaller one
/// can reach no further than into the next page.
constexpr std::size_t surely_small_bytes = 4096;

errc code_for(int code) {
  switch (code) {
  case MDB_CORRUPTED:
  case MDB_INVALID:
  case MDB_PAGE_NOTFOUND:
  case MDB_INCOMPATIBLE:
    return errc::damaged;
  case MDB_VERSION_MISMATCH:
    return errc::unsupported;
  default:
    return errc::storage;
  }
}

bool means_full(int code) { return code == ENOSPC || code == EDQUOT || code == EFBIG; }

error io_error(errc kind, const std::string& context, int code) {
  return {kind,
          context + ": " + text_for(code),
          {},
          means_full(code) ? error_tag::disk_full : error_tag::none};
}

/// LMDB reports a short write as an input/output error, also if the disk is full. To tell the
/// two apart, this tries to append a page to the file.
bool disk_is_full(const std::filesystem::path& file) {
  const int fd = ::open(file.c_str(), O_WRONLY | O_APPEND | O_CLOEXEC);
  if (fd < 0) return means_full(errno);
  const std::array<char, 4096> page{};
  const auto done = ::write(fd, page.data(), page.size());
  const bool full = done < 0 ? means_full(errno) : done < std::ssize(page);
  ::close(fd);
  return full;
}

/// LMDB writes its table of readers through a memory map. If the disk were full, that would
/// kill the process without a message. So this allocates the blocks of the file beforehand.
void make_room_for_readers(const std::filesystem::path& directory) {
  constexpr off_t bytes_per_reader = 64, head_bytes = 1024;
  const auto file = directory / "lock.mdb";
  const int fd = ::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, file_mode);
  const int cause =
      fd < 0 ? errno : ::posix_fallocate(fd, 0, head_bytes + max_readers * bytes_per_reader);
  if (fd >= 0) ::close(fd);
  if (cause != 0) fail_io("cannot create " + file.string(), cause);
}

} // namespace

std::string text_for(int code) {
  if (means_full(code))
    return "the disk is full (" + std::string(std::strerror(code))
           + "); free some space, then start the node again";
  if (code == MDB_INVALID) return "the file is damaged or not a store";
  return mdb_strerror(code);
}

void fail_io(const std::string& context, int code) {
  throw failure{io_error(errc::storage, context, code)};
}

void sync_directory(const std::filesystem::path& path) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const bool done = fd >= 0 && ::fsync(fd) == 0;
  const int cause = errno;
  if (fd >= 0) ::close(fd);
  if (!done) fail_io("cannot sync the directory " + path.string(), cause);
}

/// A lock belongs to the open file, not to its name. If a rewrite replaces data.mdb between the
/// opening and `flock`, we hold a lock on the old file, which keeps nobody out. So we try again
/// until the locked file still has the name.
data_file_lock::data_file_lock(const std::filesystem::path& directory, int operation) {
  const auto path = directory / "data.mdb";
  const auto check = [&](bool succeeded) {
    if (!succeeded) fail_io("cannot lock " + path.string(), errno);
  };
  while (!file_) {
    auto* raw = std::fopen(path.c_str(), "r+e");
    check(raw != nullptr);
    const std::shared_ptr<std::FILE> opened(raw, [](std::FILE* x) { std::fclose(x); });
    const bool locked = ::flock(::fileno(raw), operation) == 0;
    if (!locked && errno == EWOULDBLOCK) return;
    struct stat locked_file {};
    struct stat named_file {};
    check(locked && ::fstat(::fileno(raw), &locked_file) == 0
          && ::stat(path.c_str(), &named_file) == 0);
    const bool is_replaced = locked_file.st_ino != named_file.st_ino;
    if (!is_replaced) file_ = opened;
  }
}

// --- reader_gate

void reader_gate::enter() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return !closed_; });
  ++inside_;
}

void reader_gate::leave() {
  const std::lock_guard lock(mutex_);
  if (--inside_ == 0 && closed_) changed_.notify_all();
}

void reader_gate::close() {
  std::unique_lock lock(mutex_);
  closed_ = true;
  changed_.wait(lock, [this] { return inside_ == 0; });
}

bool reader_gate::try_close() {
  const std::lock_guard lock(mutex_);
  closed_ = inside_ == 0;
  return closed_;
}

void reader_gate::open() {
  const std::lock_guard lock(mutex_);
  closed_ = false;
  changed_.notify_all();
}

// --- transactions

data_file::~data_file() {
  if (env) mdb_env_close(env);
}

void changed_keys::add(database in, bytes_view key, std::size_t value_bytes) {
  constexpr std::size_t dirty_bytes = 4096; // a random key changes a page of its own
  keys.emplace_back(in, to_bytes(key));
  cost_bytes += dirty_bytes + value_bytes;
}

transaction::transaction(const environment& environment)
    : env_(environment), file_(environment.current_file()),
      is_outdated_(file_->format != environment.formats().newest()) {}

bytes_view transaction::convert(database in, bytes_view key, bytes_view value,
                                bool to_newest) const {
  const auto newest = env_.formats().newest();
  auto changed = env_.convert(in, key, value, to_newest ? file_->format : newest,
                              to_newest ? newest : file_->format);
  return changed ? converted_.emplace_front(std::move(*changed)) : value;
}

bytes_view transaction::convert_key(database in, bytes_view key, bool to_newest) const {
  const auto newest = env_.formats().newest();
  auto changed = env_.convert_key(in, key, to_newest ? file_->format : newest,
                                  to_newest ? newest : file_->format);
  return changed ? converted_.emplace_front(std::move(*changed)) : key;
}

transaction::~transaction() {
  if (raw_) mdb_txn_abort(raw_);
}

std::optional<bytes_view> transaction::get(database in, bytes_view key) const {
  auto name = to_lmdb(key_for_file(in, key));
  MDB_val value{};
  const int code = mdb_get(raw_, file_->databases[in], &name, &value);
  if (code == MDB_NOTFOUND) return std::nullopt;
  if (code != 0) env_.fail_lmdb(code, "reading");
  if (value.mv_size > surely_small_bytes && !is_mapped(value.mv_data, value.mv_size))
    env_.fail_lmdb(MDB_CORRUPTED, "reading");
  return from_file(in, key, {static_cast<const std::uint8_t*>(value.mv_data), value.mv_size});
}

run_filters& transaction::filters() const { return env_.filters_; }

MDB_stat transaction::statistics(database in) const {
  MDB_stat stat{};
  if (const int code = mdb_stat(raw_, file_->databases[in], &stat))
    env_.fail_lmdb(code, "reading");
  return stat;
}

std::uint64_t transaction::entries(database in) const { return statistics(in).ms_entries; }

std::size_t transaction::page_bytes(database in) const {
  const auto stat = statistics(in);
  return (stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages) * stat.ms_psize;
}

read_transaction::read_transaction(const environment& environment) : transaction(environment) {
  file_->gate.enter();
  if (const int code = mdb_txn_begin(file_->env, nullptr, MDB_RDONLY, &raw_)) {
    raw_ = nullptr;
    file_->gate.leave();
    environment.fail_lmdb(code, "beginning to read");
  }
}

read_transaction::~read_transaction() {
  mdb_txn_abort(raw_);
  raw_ = nullptr;
  file_->gate.leave();
}

write_transaction::write_transaction(environment& environment) : transaction(environment) {
  if (const int code = mdb_txn_begin(file_->env, nullptr, 0, &raw_)) {
    raw_ = nullptr;
    environment.fail_lmdb(code, "beginning to write");
  }
}

static void check_write(const environment& env, int code) {
  if (code == MDB_MAP_FULL) throw map_is_full{};
  if (code != 0) env.fail_lmdb(code, "writing");
}

void write_transaction::put(database in, bytes_view key, bytes_view value) {
  const auto stored_key = key_for_file(in, key);
  auto name = to_lmdb(stored_key), raw_value = to_lmdb(for_file(in, key, value));
  if (changed_) changed_->add(in, stored_key, value.size());
  check_write(env_, mdb_put(raw_, file_->databases[in], &name, &raw_value, 0));
}

void write_transaction::erase(database in, bytes_view key) {
  key = key_for_file(in, key);
  auto name = to_lmdb(key);
  if (changed_) changed_->add(in, key, 0);
  const int code = mdb_del(raw_, file_->databases[in], &name, nullptr);
  if (code != MDB_NOTFOUND) check_write(env_, code);
}

void write_transaction::note_erased() {
  put(file_->databases.size() - 1, as_bytes(erased_key), {});
}

void write_transaction::commit() {
  check_write(env_, mdb_txn_commit(std::exchange(raw_, nullptr)));
}

// --- cursor

cursor::cursor(const transaction& transaction, database in)
    : transaction_(transaction), env_(transaction.env_), in_(in),
      changed_(transaction.changed_) {
  if (const int code =
          mdb_cursor_open(transaction.raw_, transaction.file_->databases[in], &raw_))
    env_.fail_lmdb(code, "reading");
}

cursor::~cursor() { mdb_cursor_close(raw_); }

bool cursor::move(MDB_cursor_op operation) {
  auto key = to_lmdb(key_);
  MDB_val value{};
  const int code = mdb_cursor_get(raw_, &key, &value, operation);
  at_ = code == 0;
  if (code == MDB_NOTFOUND) return false;
  if (code != 0) env_.fail_lmdb(code, "reading");
  if (value.mv_size > surely_small_bytes && !is_mapped(value.mv_data, value.mv_size))
    env_.fail_lmdb(MDB_CORRUPTED, "reading");
  key_ = transaction_.key_from_file(
      in_, {static_cast<const std::uint8_t*>(key.mv_data), key.mv_size});
  value_ = {static_cast<const std::uint8_t*>(value.mv_data), value.mv_size};
  return true;
}

bool cursor::seek(bytes_view key) {
  key_ = transaction_.key_for_file(in_, key);
  steps_ = 0;
  // LMDB refuses to search for an empty key.
  return move(key.empty() ? MDB_FIRST : MDB_SET_RANGE);
}

/// Without read-ahead, a scan would wait for the disk at each page, although the next pages are
/// mostly its neighbours in the file. To ask for them costs a system call, which would slow
/// down a scan in memory. So a long scan asks only after a step that has evidently waited.
bool cursor::step(MDB_cursor_op operation) {
  constexpr std::size_t min_scan_steps = 256, window_bytes = 128 << 10;
  constexpr std::chrono::microseconds min_disk_wait(20);
  ++steps_;
  if (steps_ < min_scan_steps || !env_.about_.has_random_reads) return move(operation);
  const auto began = std::chrono::steady_clock::now();
  if (!move(operation)) return false;
  if (std::chrono::steady_clock::now() - began > min_disk_wait)
    read_ahead(value_.data(), 1, window_bytes);
  return true;
}

bool cursor::next() { return step(MDB_NEXT); }
bool cursor::previous() { return step(MDB_PREV); }
bool cursor::last() { return move(MDB_LAST); }

bool cursor::seek_before(bytes_view key) { return seek(key) ? previous() : last(); }

void cursor::write(bytes_view key, bytes_view value, unsigned flags) {
  const auto stored_key = transaction_.key_for_file(in_, key);
  auto name = to_lmdb(stored_key), raw_value = to_lmdb(transaction_.for_file(in_, key, value));
  if (changed_) changed_->add(in_, stored_key, value.size());
  check_write(env_, mdb_cursor_put(raw_, &name, &raw_value, flags));
}

void cursor::put(bytes_view key, bytes_view value) { write(key, value, 0); }
void cursor::append(bytes_view key, bytes_view value) { write(key, value, MDB_APPEND); }

bool cursor::insert(bytes_view key, bytes_view value) {
  const auto stored_key = transaction_.key_for_file(in_, key);
  auto name = to_lmdb(stored_key), raw_value = to_lmdb(transaction_.for_file(in_, key, value));
  if (changed_) changed_->add(in_, stored_key, value.size());
  const int code = mdb_cursor_put(raw_, &name, &raw_value, MDB_NOOVERWRITE);
  if (code == MDB_KEYEXIST) return false;
  check_write(env_, code);
  return true;
}

void cursor::erase() {
  // A rewrite or a backup must learn the key that we delete. We ask LMDB for it, because `key_`
  // is not valid after a write.
  if (changed_ && move(MDB_GET_CURRENT))
    changed_->add(in_, transaction_.key_for_file(in_, key_), 0);
  check_write(env_, mdb_cursor_del(raw_, 0));
  at_ = false;
}

// --- environment

environment::environment(std::filesystem::path directory, description about)
    : directory_(std::move(directory)), about_(std::move(about)) {
  file_->map_bytes = first_map_bytes;
  file_->format = about_.formats.of(about_.version);
}

environment::~environment() {
  file_.reset(); // before another process can open it
  if (lock_ >= 0) ::close(lock_);
}

std::shared_ptr<data_file> environment::current_file() const {
  const std::lock_guard lock(replacing_);
  return file_;
}

std::shared_ptr<file_copy> environment::current_copy() const {
  const std::lock_guard lock(replacing_);
  return copy_;
}

error environment::describe_lmdb(int code, std::string_view doing) const {
  // The environment may still be creating its file, which is in the subdirectory until then.
  if (code == EIO
      && (disk_is_full(directory_ / "data.mdb")
          || disk_is_full(directory_ / rebuilt_name / "data.mdb")))
    code = ENOSPC;
  return io_error(code_for(code), where() + ": " + std::string(doing) + " failed", code);
}

void environment::fail_lmdb(int code, std::string_view doing) const {
  throw failure{describe_lmdb(code, doing)};
}

void environment::give_up(error why) {
  failed_ = std::move(why);
  throw failure{*failed_};
}

/// The mark keeps the checksum of the first format (BLAKE2b, not XXH3 as other records), so
/// that every release can read it.
constexpr std::size_t mark_checksum_bytes = 16;
static bytes checksummed_mark(bytes_view content) {
  const auto sum =
      hash(digest_kind::record,
           {as_bytes(mark_kind.store), as_bytes(mark_kind.name), as_bytes(mark_key), content});
  bytes value(sum.raw.begin(), sum.raw.begin() + mark_checksum_bytes);
  put_bytes(value, content);
  return value;
}

bytes store_mark(std::string_view store, std::uint32_t format, const digest& chain) {
  bytes content;
  put_integer(content, format);
  put_bytes(content, chain.raw);
  put_bytes(content, as_bytes(store));
  return checksummed_mark(content);
}

std::uint32_t format_in(bytes_view mark) {
  field_reader in{mark};
  in.take(mark_checksum_bytes);
  return in.integer<std::uint32_t>();
}

void environment::check_format(std::uint32_t format) const {
  const auto has_format = where() + " has format " + std::to_string(format);
  if (format > formats().newest())
    fail(errc::unsupported, has_format + ", which a later release than " + this_release().name
                                + " has written; install that release again");
  if (format < store_formats::first)
    fail(errc::unsupported, has_format
                                + ", which is older than the first release; run the "
                                  "program that wrote it, and export the tables");
}

/// The database after the store's own is `meta`, which is never converted.
std::optional<bytes> environment::convert(database in, bytes_view key, bytes_view value,
                                          std::uint32_t from, std::uint32_t to) const {
  if (from == to || in == about_.databases.size()) return std::nullopt;
  if (from < store_formats::first || from > formats().newest()) check_format(from);
  return formats().convert({about_.store, about_.databases[in], key, value}, from, to);
}

std::optional<bytes> environment::convert_key(database in, bytes_view key, std::uint32_t from,
                                              std::uint32_t to) const {
  // No record has an empty key. It stands for the beginning of a database in every format.
  if (from == to || in == about_.databases.size() || key.empty()) return std::nullopt;
  if (from < store_formats::first || from > formats().newest()) check_format(from);
  return formats().convert_key({about_.store, about_.databases[in], key, {}}, from, to);
}

void environment::check_mark(bytes_view value) {
  field_reader in{value};
  in.take(mark_checksum_bytes);
  if (!starts_with(value, checksummed_mark(in.rest)))
    fail(errc::damaged, where() + ": the record that names its format and chain is damaged");
  const auto written = in.integer<std::uint32_t>();
  digest chain;
  in.array(chain.raw);
  if (!in.ok)
    fail(errc::damaged, where() + ": the record that names its format and chain is too short");
  if (as_text(in.rest) != about_.store)
    fail(errc::conflict, directory_.string() + " holds a " + std::string(as_text(in.rest))
                             + ", not a " + about_.store);
  check_format(written);
  file_->format = written;
  if (chain != about_.chain)
    fail(errc::conflict, where() + " belongs to the chain " + chain.short_hex() + ", not to "
                             + about_.chain.short_hex()
                             + "; check the genesis file and the data directory");
}

void environment::lock_directory() {
  lock_ = ::open(directory_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (lock_ < 0) fail_io("cannot open the directory of " + where(), errno);
  if (::flock(lock_, LOCK_EX | LOCK_NB) == 0) return;
  if (errno == EWOULDBLOCK)
    fail(errc::conflict, where() + " is in use by another process; stop that one first");
  fail_io("cannot lock " + where(), errno);
}

namespace {
/// Opens a store without changing any file.
struct read_only_probe {
  MDB_env* env = nullptr;
  MDB_txn* txn = nullptr;
  ~read_only_probe() {
    if (txn) mdb_txn_abort(txn);
    if (env) mdb_env_close(env);
  }
};
} // namespace

/// Inspects the file read-only, so that a store which we must refuse stays as it is. Returns
/// false if there is no store yet, and fails if there is one that must not be opened. New
/// stores are complete when they get their name, so a file that is cut off is damaged. But a
/// file that has no bytes or no records counts as no store.
///
/// Also learns the format, the size of the map, and whether a conversion was interrupted.
bool environment::probe_file() {
  const auto file = directory_ / "data.mdb";
  struct stat info {};
  if (::stat(file.c_str(), &info) != 0) {
    if (errno == ENOENT) return false;
    fail(errc::storage, "cannot read " + file.string() + ": " + std::strerror(errno));
  }
  if (info.st_size == 0) return false; // created, then the process ended before it wrote
  read_only_probe probe;
  const auto check = [this](int code) {
    if (code != 0) fail_lmdb(code, "looking into it");
  };
  check(mdb_env_create(&probe.env));
  check(mdb_env_set_maxdbs(probe.env, 1));
  check(mdb_env_open(probe.env, directory_.c_str(), MDB_RDONLY | MDB_NOLOCK | MDB_NOTLS,
                     file_mode));
  MDB_envinfo map{};
  MDB_stat stat{};
  check(mdb_env_info(probe.env, &map));
  check(mdb_env_stat(probe.env, &stat));
  const auto used = (static_cast<std::uint64_t>(map.me_last_pgno) + 1) * stat.ms_psize;
  if (static_cast<std::uint64_t>(info.st_size) < used)
    fail(errc::damaged, where() + ": the file is cut off; it has "
                            + std::to_string(info.st_size) + " bytes and "
                            + std::to_string(used) + " are in use");
  while (file_->map_bytes < std::max<std::uint64_t>(map.me_mapsize, used))
    file_->map_bytes *= 2;
  check(mdb_txn_begin(probe.env, nullptr, MDB_RDONLY, &probe.txn));
  MDB_dbi meta = 0;
  const int code = mdb_dbi_open(probe.txn, mark_database, 0, &meta);
  if (code == MDB_NOTFOUND) {
    if (stat.ms_entries != 0)
      fail(errc::damaged, where()
                              + ": it is not a Tallymesh store, or the record that names its "
                                "format is missing");
    return false; // created, then the process ended before its first commit
  }
  check(code);
  auto name = to_lmdb(as_bytes(mark_key));
  MDB_val value{};
  const int found = mdb_get(probe.txn, meta, &name, &value);
  if (found == MDB_NOTFOUND) fail(errc::damaged, where() + ": its mark is gone");
  check(found);
  check_mark({static_cast<const std::uint8_t*>(value.mv_data), value.mv_size});
  name = to_lmdb(as_bytes(converting_key));
  saves_backlog_ = mdb_get(probe.txn, meta, &name, &value) == 0;
  return true;
}

/// The file gets its name after its first commit: after a power loss, an incomplete LMDB file
/// would look like a damaged one.
void environment::make_fresh() {
  const auto temporary_directory = directory_ / rebuilt_name;
  if (::mkdir(temporary_directory.c_str(), directory_mode) != 0)
    fail_io("cannot create " + temporary_directory.string(), errno);
  open_for_writing(temporary_directory);
  open_databases(/*fresh=*/true);
  if (const int code = mdb_env_sync(file_->env, 1)) fail_lmdb(code, "creating");
  mdb_env_close(std::exchange(file_->env, nullptr));
  std::filesystem::rename(temporary_directory / "data.mdb", directory_ / "data.mdb");
  sync_directory(directory_);
  std::filesystem::remove_all(temporary_directory);
}

void environment::open_for_writing(const std::filesystem::path& directory,
                                   unsigned more_flags) {
  const auto check = [this](int code) {
    if (code != 0) fail_lmdb(code, "opening");
  };
  check(mdb_env_create(&file_->env));
  check(mdb_env_set_maxdbs(file_->env, max_databases));
  check(mdb_env_set_maxreaders(file_->env, max_readers));
  check(mdb_env_set_mapsize(file_->env, file_->map_bytes));
  make_room_for_readers(directory);
  if (about_.has_random_reads) more_flags |= MDB_NORDAHEAD;
  // MDB_NOTLS: a thread can have several read transactions.
  check(mdb_env_open(file_->env, directory.c_str(), MDB_NOTLS | more_flags, file_mode));
  cover_map();
}

/// The same order as LMDB's own, but faster for short keys.
static int compare_keys(const MDB_val* a, const MDB_val* b) {
  const auto order = order_of({static_cast<const std::uint8_t*>(a->mv_data), a->mv_size},
                              {static_cast<const std::uint8_t*>(b->mv_data), b->mv_size});
  if (order < 0) return -1;
  return order > 0 ? 1 : 0;
}

void environment::open_databases(bool fresh) {
  write_locked([&](write_transaction& tx) {
    file_->databases.clear();
    const auto open_one = [&](const char* name) {
      MDB_dbi handle = 0;
      if (const int code = mdb_dbi_open(tx.raw_, name, MDB_CREATE, &handle))
        check_write(*this, code);
      check_write(*this, mdb_set_compare(tx.raw_, handle, compare_keys));
      file_->databases.push_back(handle);
    };
    for (const auto& name : about_.databases)
      open_one(name.c_str());
    open_one(mark_database);
    if (fresh)
      tx.put(file_->databases.size() - 1, as_bytes(mark_key),
             store_mark(about_.store, file_->format, about_.chain));
  });
}

/// Makes the file as long as the map (it is sparse). So a truncated file can be detected, and
/// reads never go beyond its end, which would kill the process.
void environment::cover_map() {
  int file = -1;
  struct stat info {};
  const auto check = [this](bool succeeded) {
    if (!succeeded) fail_io("cannot extend the file of " + where(), errno);
  };
  check(mdb_env_get_fd(file_->env, &file) == 0 && ::fstat(file, &info) == 0);
  if (static_cast<std::size_t>(info.st_size) >= file_->map_bytes) return;
  check(::ftruncate(file, static_cast<off_t>(file_->map_bytes)) == 0 && ::fsync(file) == 0);
}

/// Doubles the map. The caller has closed the gate, and this opens it again.
void environment::grow_closed() {
  file_->map_bytes *= 2;
  const int code = mdb_env_set_mapsize(file_->env, file_->map_bytes);
  file_->gate.open();
  if (code != 0)
    give_up(describe_lmdb(code, "growing the map to " + std::to_string(file_->map_bytes >> 20)
                                    + " MiB"));
  cover_map();
}

error describe(const std::filesystem::filesystem_error& thrown) {
  return io_error(errc::storage, thrown.path1().string(), thrown.code().value());
}

result<std::unique_ptr<environment>> environment::open(const std::filesystem::path& directory,
                                                       description about) {
  return guarded([&] {
    TALLYMESH_INVARIANT(about.databases.size() < max_databases);
    std::unique_ptr<environment> env(new environment(directory, std::move(about)));
    const auto refuse = [&] {
      fail(errc::not_found, env->where() + " is missing. " + env->about_.if_missing);
    };
    if (!std::filesystem::exists(directory)) {
      if (!env->about_.may_create) refuse();
      if (directory.has_parent_path())
        std::filesystem::create_directories(directory.parent_path());
      if (::mkdir(directory.c_str(), directory_mode) != 0 && errno != EEXIST)
        fail_io("cannot create " + env->where(), errno);
    }
    env->lock_directory();
    const bool fresh = !env->probe_file();
    const auto copy = directory / rebuilt_name;
    const bool resumes = env->saves_backlog_ && std::filesystem::exists(copy / "data.mdb");
    // An interrupted rewrite has left its directory. It may have renamed its file already, so
    // we make that durable first.
    if (!resumes && std::filesystem::exists(copy)) {
      sync_directory(directory);
      std::filesystem::remove_all(copy);
    }
    if (fresh && !env->about_.may_create) refuse();
    if (fresh) {
      env->make_fresh();
      sync_directory(std::filesystem::absolute(directory).parent_path());
    }
    env->open_for_writing(directory);
    env->open_databases(/*fresh=*/false);
    // If the copy of a conversion is gone, the conversion must begin again. The keys that were
    // saved for it are then useless.
    if (!resumes) env->end_saving();
    return env;
  });
}

void environment::commit(write_transaction& tx) {
  try {
    tx.commit();
  } catch (const failure& thrown) {
    // After a failed sync, the next one can succeed although data is lost.
    give_up(thrown.cause);
  }
}

/// Runs `body` in a transaction and commits it. The caller keeps other writers out.
///
/// The changed keys go to up to three places. The backlog of a conversion is part of the
/// transaction, so it survives a crash together with the changes. The log for a backup is
/// written before the commit, so the backup never sees a transaction whose keys are not listed.
/// A rewrite learns of them after the commit, so its next snapshot has their new values.
void environment::write_locked(const std::function<void(write_transaction&)>& body) {
  if (failed_) throw failure{*failed_};
  // A backup that was killed leaves its snapshot in the table of readers. That would keep all
  // freed pages from being reused, so we release it.
  mdb_reader_check(file_->env, nullptr);
  // A write that finds the map full must wait for all readers. To make that rare, we grow the
  // map early, whenever no reader is inside.
  if (used_bytes() > file_->map_bytes / 4 * 3 && file_->gate.try_close()) grow_closed();
  for (;;) {
    try {
      changed_keys changed;
      const write_log::scope logging(log_, directory_);
      write_transaction tx(*this);
      if (copy_ || saves_backlog_ || log_.is_followed()) tx.changed_ = &changed;
      body(tx);
      changed.last_id = mdb_txn_id(tx.raw_);
      if (saves_backlog_) save_backlog(tx, changed);
      log_.append(changed.last_id, about_.databases, changed);
      commit(tx);
      if (copy_) copy_->note(std::move(changed));
      return;
    } catch (const map_is_full&) {
      file_->gate.close();
      grow_closed();
    }
  }
}

result<void> environment::write(const std::function<void(write_transaction&)>& body) {
  return guarded([&] {
    // This comes before we lock `writing_`. It locks the mutex of the copy, and the rewrite
    // takes these two locks in that order, too.
    if (const auto copy = current_copy()) copy->limit_backlog();
    const std::lock_guard one_at_a_time(writing_);
    write_locked(body);
  });
}

std::size_t environment::used_bytes() const {
  const auto file = current_file();
  MDB_envinfo info{};
  MDB_stat stat{};
  file->gate.enter(); // these read from the map
  mdb_env_info(file->env, &info);
  mdb_env_stat(file->env, &stat);
  file->gate.leave();
  return (info.me_last_pgno + 1) * stat.ms_psize;
}

bool environment::holds_erased() const {
  const auto found = read([&](const read_transaction& tx) {
    return tx.get(about_.databases.size(), as_bytes(erased_key)).has_value();
  });
  // If the record cannot be read, we must not claim that erased data is gone.
  return !found || *found;
}

result<void> environment::sync() {
  return guarded([&] {
    const std::lock_guard one_at_a_time(writing_);
    // Linux reports a lost write only once, so a second sync could succeed without the data.
    if (failed_) throw failure{*failed_};
    if (const int code = mdb_env_sync(file_->env, 1)) give_up(describe_lmdb(code, "syncing"));
  });
}

} // namespace tallymesh::storage
