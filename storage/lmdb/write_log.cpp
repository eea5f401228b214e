#include "storage/lmdb/write_log.hpp"

#include "storage/lmdb/environment.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

namespace tallymesh::storage {

namespace {

constexpr record_kind log_entry_kind{"writes", "entry", hex_name};
constexpr std::size_t log_length_bytes = 8;

file_descriptor open_write_log(const std::filesystem::path& directory) {
  const auto path = directory / "writes";
  file_descriptor file(::open(path.c_str(), O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
  if (!file) fail_io("cannot open " + path.string(), errno);
  return file;
}

/// A key can contain data that is erased later, so the file is emptied when no backup needs it.
bool clear_write_log(const file_descriptor& file) {
  return ::lseek(file.get(), 0, SEEK_END) == 0 || ::ftruncate(file.get(), 0) == 0;
}

/// Reads `size` bytes at `offset`. None if the file ends earlier, for example because the node
/// is still writing this entry.
std::optional<bytes> read_log_part(const file_descriptor& file, std::uint64_t offset,
                                   std::uint64_t size) {
  const auto end = ::lseek(file.get(), 0, SEEK_END);
  if (end < 0 || std::cmp_greater(size, end - static_cast<off_t>(offset))) return std::nullopt;
  bytes part(size);
  if (::pread(file.get(), part.data(), size, static_cast<off_t>(offset)) != std::ssize(part))
    return std::nullopt;
  return part;
}

} // namespace

/// The writer never waits. Its shared lock keeps a backup from starting during a transaction
/// that is not logged.
write_log::scope::scope(write_log& log, const std::filesystem::path& directory) : log_(log) {
  if (!log.file_) log.file_ = open_write_log(directory);
  log.is_followed_ = ::flock(log.file_.get(), LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
  if (log.is_followed_)
    log.may_have_entries_ = true;
  else if (log.may_have_entries_)
    log.may_have_entries_ = !clear_write_log(log.file_);
}

write_log::scope::~scope() {
  const bool holds_lock = !log_.is_followed_; // otherwise a backup holds it
  log_.is_followed_ = false;
  if (holds_lock) ::flock(log_.file_.get(), LOCK_UN);
}

void write_log::append(std::uint64_t transaction_id, const std::vector<std::string>& databases,
                       const changed_keys& written) {
  if (!is_followed_) return;
  bytes content, entry;
  put_varint(content, transaction_id);
  put_varint(content, databases.size());
  for (const auto& name : databases) {
    put_varint(content, name.size());
    put_bytes(content, as_bytes(name));
  }
  for (const auto& [in, key] : written.keys) {
    put_varint(content, in);
    put_varint(content, key.size());
    put_bytes(content, key);
  }
  put_integer(entry, std::uint64_t{checksum_bytes + content.size()});
  put_checksummed(entry, log_entry_kind, {}, content);
  // A full disk must not fail the node's write here. We remove the partial entry with all
  // others; the backup then misses this transaction, and fails.
  if (::write(file_.get(), entry.data(), entry.size()) != std::ssize(entry))
    clear_write_log(file_);
}

void write_log::clear() {
  if (file_ && !clear_write_log(file_)) fail_io("cannot empty the file `writes`", errno);
}

write_log_reader::write_log_reader(const std::filesystem::path& directory)
    : file_(open_write_log(directory)) {
  if (::flock(file_.get(), LOCK_EX) != 0)
    fail_io("cannot lock " + directory.string() + "/writes", errno);
}

std::optional<std::uint64_t> write_log_reader::read(std::uint64_t newest_id, key_set& into) {
  const auto length = read_log_part(file_, offset_, log_length_bytes);
  if (!length) return std::nullopt;
  const auto entry = read_log_part(file_, offset_ + log_length_bytes,
                                   field_reader{*length}.integer<std::uint64_t>());
  if (!entry) return std::nullopt;
  field_reader in{open_record(log_entry_kind, {}, *entry)};
  const auto id = in.varint();
  // The node logs a transaction before it commits. The caller's snapshot does not have this one
  // yet, so we leave the entry for a later call.
  if (id > newest_id) return std::nullopt;
  std::vector<std::string> names;
  for (auto count = in.varint(); count > 0 && in.ok; --count)
    names.emplace_back(as_text(in.take(in.varint())));
  names.emplace_back(mark_database);
  while (in.ok && !in.rest.empty()) {
    const auto number = in.varint();
    const auto key = in.take(in.varint());
    in.ok = in.ok && number < names.size();
    if (in.ok) into.emplace(names[number], to_bytes(key));
  }
  if (!in.ok) fail_damaged(log_entry_kind, {}, "it is too short");
  offset_ += log_length_bytes + entry->size();
  return id;
}

} // namespace tallymesh::storage
