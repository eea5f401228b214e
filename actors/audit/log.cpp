#include "actors/audit/log.hpp"

#include "messages/api/json.hpp"
#include "messages/base/clock.hpp"

#include <cstring>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

namespace tallymesh::audit {

namespace {

constexpr std::uint64_t max_file_bytes = 64 << 20;
/// The log leaves this much of the disk to the ledger: without space, the node stops voting.
constexpr std::uint64_t min_free_bytes = 128 << 20;
/// How many distinct sums an account, and all strangers, can begin in a minute, and how many
/// there can be in total. Further sums lose their details.
constexpr std::size_t max_sums_of_account = 256, max_sums_of_strangers = 8, max_sums = 20'000;
constexpr std::size_t usual_line_bytes = 256;

error file_error(std::string_view action, const std::filesystem::path& path) {
  return make_error(errc::storage, "cannot " + std::string(action) + " " + path.string() + ": "
                                       + std::strerror(errno));
}

std::int64_t monotonic_us() {
  using namespace std::chrono;
  return floor<microseconds>(steady_clock::now().time_since_epoch()).count();
}

std::string lines_of(std::span<const api::audit_entry> entries) {
  std::string lines;
  text::json_out out(lines);
  for (const auto& entry : entries) {
    api::write(out, entry);
    out.end_line();
  }
  return lines;
}

/// Equal for entries that differ only in their time and their counts. The result of a
/// comparison is an exception: its numbers of rows and differences describe one comparison, and
/// must not be added up. So they are part of the key, and only equal results share a sum.
std::string sum_key(const api::audit_entry& entry) {
  std::string key;
  key.reserve(128);
  for (const auto part : std::initializer_list<std::string_view>{
           entry.kind, entry.account, entry.address, entry.interface, entry.action, entry.table,
           entry.outcome, entry.selection})
    key.append(part) += '\0';
  if (entry.differences)
    key += std::to_string(*entry.differences) + '\0' + std::to_string(entry.rows) + '\0'
           + entry.name.value_or("");
  return key;
}

} // namespace

log::log(std::filesystem::path log_directory, configs::audit_config configuration,
         const std::string& node)
    : directory(std::move(log_directory)), settings(std::move(configuration)),
      own_suffix_("@" + node) {}

result<void> log::write(std::span<const api::audit_entry> entries) {
  const auto text = lines_of(entries);
  const auto& account = entries.front().account;
  const auto now_us = monotonic_us();
  const std::lock_guard lock(file_mutex_);
  auto& quota = quota_of(account);
  if (quota.wait_us(now_us) > 0)
    return error{errc::forbidden,
                 account
                     + " has used its share of the audit log; try again later, or ask the "
                       "node's operator to raise audit.account_bytes_per_day",
                 "audit_quota"};
  if (std::string_view lines = text; !append(lines))
    return error{errc::unavailable,
                 "the node cannot write its audit log, so it refuses encrypted fields, exports "
                 "and long lists; `why` shows the cause to its operator",
                 "audit_unavailable"};
  quota.charge(std::ssize(text), now_us);
  return {};
}

/// The accounts of another party have one share together, because that party can add accounts.
std::string log::share_of(const std::string& account) const {
  const auto at = account.find('@');
  return at == account.npos || account.ends_with(own_suffix_) ? account : account.substr(at);
}

token_bucket& log::quota_of(const std::string& account) {
  const auto per_day = settings.account_bytes_per_day;
  // The bucket holds the bytes of a day. The last argument is its refill in a second.
  return quotas_.try_emplace(share_of(account), per_day, per_day * 1000 / day_ms).first->second;
}

/// Counts a new sum against the limit of its account. A long selection counts as several.
bool log::has_room_for(const api::audit_entry& sum) {
  if (const auto minute = wall_clock_ms() / 60'000; minute != minute_) {
    minute_ = minute;
    sums_by_account_.clear();
  }
  // Anyone can fail to log in under the name of an account, so logins must not use its limit.
  const bool is_stranger = sum.account.empty() || sum.kind == "login";
  auto& count = sums_by_account_[is_stranger ? std::string(sum.kind) + " by strangers"
                                             : share_of(sum.account)];
  count += 1 + sum.selection.size() / usual_line_bytes;
  return count <= (is_stranger ? max_sums_of_strangers : max_sums_of_account)
         && sums_.size() < max_sums;
}

void log::add(api::audit_entry entry) { add_to_sum(std::move(entry), /*is_limited=*/true); }

void log::add_to_sum(api::audit_entry entry, bool is_limited) {
  entry.decrypted.reset();
  auto key = sum_key(entry);
  const std::lock_guard lock(sums_mutex_);
  auto sum = sums_.find(key);
  if (sum == sums_.end()) {
    // Beyond the limit, the entry is still counted. It loses the details that a client can
    // vary, so that further entries fall into the same few sums.
    if (is_limited && !has_room_for(entry)) {
      entry.address = "*";
      // No flood may hide whose token an administrator has made. There are few such entries.
      if (entry.kind != "administration" && entry.kind != "shell")
        entry.interface = entry.action = entry.selection = "*";
      entry.differences.reset();
      entry.name.reset();
      key = sum_key(entry);
    }
    bool is_new = false;
    std::tie(sum, is_new) = sums_.try_emplace(std::move(key), entry);
    if (is_new) return;
  }
  sum->second.time_ms = std::min(sum->second.time_ms, entry.time_ms);
  sum->second.requests += entry.requests;
  // The rows of a comparison are not added up; see `sum_key`.
  if (!entry.differences) sum->second.rows += entry.rows;
}

void log::write_or_add(api::audit_entry entry) {
  if (!write({&entry, 1})) add(std::move(entry));
}

void log::flush() {
  const std::lock_guard lock(file_mutex_);
  std::vector<api::audit_entry> entries;
  {
    const std::lock_guard sums_lock(sums_mutex_);
    for (auto& sum : sums_)
      entries.push_back(std::move(sum.second));
    sums_.clear();
  }
  if (entries.empty()) return;
  std::ranges::sort(entries, {}, &api::audit_entry::time_ms);
  const auto text = lines_of(entries);
  std::string_view unwritten = text;
  if (append(unwritten)) return;
  // Each entry is one line. Those that are not in the file go back into the sums.
  for (auto& entry : std::span(entries).last(std::ranges::count(unwritten, '\n')))
    add_to_sum(std::move(entry), /*is_limited=*/false);
}

/// Each flush writes sums as lines that could otherwise have grown further. An auditor who
/// searches again and again could fill the log in this way, so each flush costs its account the
/// bytes of a line.
void log::flush_for(const std::string& account) {
  if (const std::lock_guard lock(file_mutex_);
      !quota_of(account).take(usual_line_bytes, monotonic_us()))
    return;
  flush();
}

result<void> log::append(std::string_view& lines) {
  auto outcome = prepare_file(lines.size());
  std::size_t done = 0;
  while (outcome && done < lines.size()) {
    const auto count = ::write(file_->get(), lines.data() + done, lines.size() - done);
    if (count <= 0) outcome = file_error("write", path_);
    done += static_cast<std::size_t>(std::max<ssize_t>(count, 0));
  }
  is_dirty_ |= done > 0;
  // Only whole lines are counted. If half a line was written, the file is longer than
  // `size_bytes_`. `prepare_file` notices that, and the next entry begins a new file. If not
  // even one line is whole, `rfind` returns `npos`, and `npos + 1` is 0.
  const auto whole_bytes = lines.substr(0, done).rfind('\n') + 1;
  size_bytes_ += whole_bytes;
  lines.remove_prefix(whole_bytes);
  set_problem(outcome ? "" : outcome.error().context);
  return outcome;
}

/// Begins a new file if the day has changed, or if the present one is full or not as we left
/// it. Checks the free space of the disk about once for each MiB that is written.
result<void> log::prepare_file(std::size_t more_bytes) {
  const auto now_ms = wall_clock_ms();
  struct stat info {};
  const bool is_new_day = now_ms / day_ms != opened_ms_ / day_ms;
  const auto is_as_we_left_it = [&] {
    return ::stat(path_.c_str(), &info) == 0 && std::cmp_equal(info.st_size, size_bytes_);
  };
  if (!file_ || is_new_day || size_bytes_ >= max_file_bytes || !is_as_we_left_it())
    TALLYMESH_CHECK(open_file(now_ms));
  if (room_bytes_ < more_bytes) {
    struct statvfs disk {};
    if (::fstatvfs(file_->get(), &disk) != 0) return file_error("examine", path_);
    if (disk.f_bavail * disk.f_frsize < min_free_bytes + more_bytes)
      return make_error(errc::storage, "less than 128 MiB are free at " + directory.string());
    room_bytes_ = more_bytes + (1 << 20);
  }
  room_bytes_ -= more_bytes;
  return {};
}

/// Always creates a new file. After a restore from a backup, the chain can have anchors beyond
/// the end of an existing one, and new lines there would not match them.
result<void> log::open_file(std::int64_t now_ms) {
  if (const auto last = std::exchange(file_, nullptr)) ::fdatasync(last->get());
  if (::mkdir(directory.c_str(), 0700) != 0 && errno != EEXIST)
    return file_error("create", directory);
  file_descriptor created;
  // A name is a time in milliseconds, and we count up until one is free. That of our last file
  // is skipped even if the file is gone.
  for (auto name_ms = now_ms + (now_ms == opened_ms_ ? 1 : 0); !created; ++name_ms) {
    path_ = directory / file_name_at(name_ms);
    created = file_descriptor(
        ::open(path_.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!created && errno != EEXIST) return file_error("create a file in", directory);
  }
  // The new file survives a power loss only if its directory is synced. That directory may be
  // new as well, so its parent is synced, too.
  for (const auto& parent : {directory, directory.parent_path()})
    ::fsync(file_descriptor(::open(parent.c_str(), O_RDONLY | O_CLOEXEC)).get());
  file_ = std::make_shared<file_descriptor>(std::move(created));
  opened_ms_ = now_ms;
  size_bytes_ = 0;
  return {};
}

void log::sync() {
  std::unique_lock lock(file_mutex_);
  const auto file = file_;
  const bool was_dirty = std::exchange(is_dirty_, false);
  if (!was_dirty || !file) return;
  lock.unlock(); // so that `write`, and with it a request, need not wait for the sync
  if (::fdatasync(file->get()) == 0) return;
  set_problem(file_error("sync a file in", directory).context);
  // After a failed sync, it is unknown what the disk has of this file. So we begin a new one.
  lock.lock();
  if (file_ == file) file_.reset();
}

void log::remove_expired(std::int64_t now_ms) const {
  const auto files = list_files(directory);
  if (!files) return;
  // Names sort by the time of creation, but a file gets entries until the end of that day. The
  // margin of `max_anchor_delay_ms`, two days, is more than that, so no entry goes early.
  const auto oldest = file_name_at(now_ms - settings.keep_days * day_ms - max_anchor_delay_ms);
  for (const auto& file : *files)
    if (file.name < oldest) ::unlink((directory / file.name).c_str());
}

void log::set_problem(std::string problem) {
  const std::lock_guard lock(sums_mutex_);
  problem_ = std::move(problem);
}

std::string log::problem() const {
  const std::lock_guard lock(sums_mutex_);
  return problem_;
}

} // namespace tallymesh::audit
