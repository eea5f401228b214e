#include "tools/tally/deliveries/inbox_file.hpp"

#include "tools/tables/source/rows.hpp"

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tallymesh::tally {

namespace {

constexpr std::size_t read_bytes = 256 * 1024;
/// The part of a line that is read: enough for number and inbox.
constexpr std::size_t head_bytes = 1024;
constexpr std::string_view number_mark = "{\"number\":";
constexpr std::string_view inbox_mark = ",\"inbox\":";

error failed(const std::string& path) {
  return make_error(errc::storage, path + ": " + std::strerror(errno));
}

error not_a_delivery(const std::string& path, std::size_t line) {
  return make_error(
      errc::damaged,
      path + ": line " + std::to_string(line)
          + " is not a delivery; was this file written by `tally delivery take`?");
}

/// Whether a writer of this inbox can have been killed after it had written `head`.
bool begins_delivery(std::string_view head, std::string_view inbox) {
  const auto rest = head.substr(std::min(number_mark.size(), head.size()));
  const auto number = rest.substr(0, rest.find_first_not_of("0123456789"));
  const auto expected =
      std::string(number_mark).append(number).append(inbox_mark) + json_quoted(inbox);
  return head.starts_with(expected) || expected.starts_with(head);
}

} // namespace

void number_set::add(std::int64_t number) {
  if (has(number)) return;
  // The number can join the range that begins right after it, the one that ends right before
  // it, or both.
  auto last = number;
  if (const auto next = runs_.find(number + 1); next != runs_.end()) {
    last = next->second;
    runs_.erase(next);
  }
  const auto above = runs_.lower_bound(number);
  if (above != runs_.begin() && std::prev(above)->second == number - 1)
    std::prev(above)->second = last;
  else
    runs_[number] = last;
}

bool number_set::has(std::int64_t number) const {
  const auto above = runs_.upper_bound(number);
  return above != runs_.begin() && std::prev(above)->second >= number;
}

result<inbox_file> inbox_file::open(const std::string& path, std::string_view inbox) {
  const int file = ::open(path.c_str(), O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (file < 0) return failed(path);
  inbox_file opened(path, std::string(inbox), file);
  if (struct stat info{}; ::fstat(file, &info) != 0 || !S_ISREG(info.st_mode))
    return make_error(errc::bad_config, path + ": is not a regular file");
  if (::flock(file, LOCK_EX | LOCK_NB) != 0)
    return make_error(errc::conflict, path + ": another process is writing to this file");
  TALLYMESH_CHECK(opened.read_all());
  // A killed writer may have left lines that are not synced yet, or a file whose directory
  // entry is not synced. We will acknowledge these deliveries without writing them again, so
  // they must be on disk first.
  if (::fsync(file) != 0) return failed(path);
  TALLYMESH_CHECK(opened.sync_directory());
  return opened;
}

result<void> inbox_file::sync_directory() const {
  const auto parent = std::filesystem::absolute(path_).parent_path();
  const file_descriptor directory(::open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory || ::fsync(directory.get()) != 0) return failed(parent);
  return {};
}

/// Reads number and inbox at the start of a line.
result<void> inbox_file::read_line(std::string_view head, std::size_t line) {
  if (!head.starts_with(number_mark)) return not_a_delivery(path_, line);
  head.remove_prefix(number_mark.size());
  std::int64_t number = 0;
  const auto end = std::from_chars(head.data(), head.data() + head.size(), number);
  if (end.ec != std::errc() || number <= 0) return not_a_delivery(path_, line);
  head.remove_prefix(static_cast<std::size_t>(end.ptr - head.data()));
  if (!head.starts_with(inbox_mark)) return not_a_delivery(path_, line);
  if (!head.substr(inbox_mark.size()).starts_with(json_quoted(inbox_)))
    return make_error(errc::conflict, path_ + ": line " + std::to_string(line)
                                          + " belongs to another inbox than " + inbox_
                                          + "; use another file");
  numbers_.add(number);
  return {};
}

/// Reads the numbers of all complete lines, and sets `size_`. A line can be long and span
/// several blocks, so only its first `head_bytes` are collected in `head`.
result<void> inbox_file::read_all() {
  std::string block(read_bytes, '\0'), head;
  std::int64_t at = 0;
  for (std::size_t line = 1;;) {
    const auto count = ::pread(file_.get(), block.data(), block.size(), at);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) return failed(path_);
    if (count == 0) break;
    at += count;
    std::string_view left(block.data(), static_cast<std::size_t>(count));
    while (!left.empty()) {
      const auto end = left.find('\n');
      head.append(
          left.substr(0, std::min(end, head_bytes - std::min(head.size(), head_bytes))));
      if (end == left.npos) break;
      TALLYMESH_CHECK(read_line(head, line));
      ++line;
      head.clear();
      left.remove_prefix(end + 1);
      size_ = at - static_cast<std::int64_t>(left.size());
    }
  }
  // An incomplete last line is removed. If it is the only line, nothing else shows that the
  // file is ours: it could be somebody's JSON without a line break.
  if (size_ == 0 && !begins_delivery(head, inbox_)) return not_a_delivery(path_, 1);
  if (size_ < at && ::ftruncate(file_.get(), size_) != 0) return failed(path_);
  return {};
}

std::string inbox_file::line_of(std::string_view inbox, const delivery& received) {
  return std::string(number_mark) + std::to_string(received.number) + std::string(inbox_mark)
         + json_quoted(inbox) + received.rest;
}

result<void> inbox_file::append(const std::vector<delivery>& all) {
  std::string text;
  for (const auto& each : all)
    if (!has(each.number)) text += line_of(inbox_, each) + '\n';
  if (text.empty()) return {};
  const auto give_up = [&] {
    const auto why = failed(path_);
    // Remove what may not be on disk. If this fails too, the next writer removes an incomplete
    // line or syncs the file.
    [[maybe_unused]] const int ignored = ::ftruncate(file_.get(), size_);
    return why;
  };
  for (std::size_t done = 0; done < text.size();) {
    const auto wrote = ::write(file_.get(), text.data() + done, text.size() - done);
    if (wrote < 0 && errno == EINTR) continue;
    if (wrote < 0) return give_up();
    done += static_cast<std::size_t>(wrote);
  }
  // Sync before acknowledging: the mesh then counts these as handed over.
  if (::fdatasync(file_.get()) != 0) return give_up();
  size_ += static_cast<std::int64_t>(text.size());
  for (const auto& each : all)
    numbers_.add(each.number);
  return {};
}

} // namespace tallymesh::tally
