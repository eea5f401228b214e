#include "messages/text/text_stream.hpp"

#include "messages/base/file_descriptor.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fcntl.h>
#include <map>
#include <sys/stat.h>
#include <unistd.h>

namespace tallymesh::text {

namespace {

constexpr std::size_t stream_block_bytes = 256 * 1024;

error not_read(const std::string& name, errc code) {
  return make_error(code, name + ": cannot be read: " + std::strerror(errno));
}

/// Reads at an offset, or the next bytes if the file is a pipe.
result<std::size_t> read_some(int file, std::uint64_t offset, std::span<char> out) {
  for (;;) {
    auto size = ::pread(file, out.data(), out.size(), static_cast<off_t>(offset));
    if (size < 0 && errno == ESPIPE) size = ::read(file, out.data(), out.size());
    if (size >= 0) return static_cast<std::size_t>(size);
    if (errno != EINTR)
      return make_error(errc::storage, std::string("cannot be read: ") + std::strerror(errno));
  }
}

byte_source source_of(std::shared_ptr<file_descriptor> file) {
  // Another program may have read the beginning of standard input. A pipe has no position.
  const auto position = ::lseek(file->get(), 0, SEEK_CUR);
  const auto start = static_cast<std::uint64_t>(std::max<off_t>(position, 0));
  return [file, start](std::uint64_t offset, std::span<char> out) {
    return read_some(file->get(), start + offset, out);
  };
}

/// Returns the descriptor of a file without a name, which lives as long as the process.
result<int> temporary_copy(const byte_source& input) {
  const auto failure = [] {
    return make_error(errc::storage, std::string("cannot be copied to a temporary file: ")
                                         + std::strerror(errno));
  };
  std::FILE* const copy = std::tmpfile();
  if (copy == nullptr) return failure();
  std::string block(stream_block_bytes, '\0');
  for (std::uint64_t offset = 0;;) {
    TALLYMESH_TRY(const auto size, input(offset, block));
    if (std::fwrite(block.data(), 1, size, copy) != size || std::fflush(copy) != 0)
      return failure();
    if (size == 0) return ::fileno(copy);
    offset += size;
  }
}

} // namespace

result<byte_source> open_bytes(const std::string& file) {
  const int number = ::open(file.c_str(), O_RDONLY | O_CLOEXEC);
  if (number < 0) return not_read(file, errc::not_found);
  auto opened = std::make_shared<file_descriptor>(number);
  // A directory can be opened, but not read.
  if (::read(number, nullptr, 0) < 0) return not_read(file, errc::not_found);
  return source_of(std::move(opened));
}

byte_source standard_input() {
  return source_of(std::make_shared<file_descriptor>(::dup(STDIN_FILENO)));
}

result<std::string> seekable_path(const std::string& file) {
  // A pipe can be read only once, so a later call must get the same copy.
  static std::map<std::string, std::string> copies;
  if (const auto found = copies.find(file); found != copies.end()) return found->second;
  const bool is_input = file == "-";
  struct stat status {};
  if (!is_input && ::stat(file.c_str(), &status) == 0 && S_ISREG(status.st_mode)) return file;
  TALLYMESH_TRY(const auto input, is_input ? standard_input() : open_bytes(file));
  const auto copy = temporary_copy(input);
  if (!copy)
    return make_error(errc::storage,
                      (is_input ? "standard input" : file) + ": " + copy.error().context);
  return copies[file] = "/proc/self/fd/" + std::to_string(*copy);
}

byte_source bytes_of(std::string text) {
  return [text = std::move(text)](std::uint64_t offset, std::span<char> out) {
    const auto rest = std::string_view(text).substr(std::min<std::size_t>(offset, text.size()));
    return result<std::size_t>(rest.copy(out.data(), out.size()));
  };
}

result<text_stream> text_stream::open(std::string name, byte_source file,
                                      const std::string& encoding) {
  text_stream out;
  out.name_ = std::move(name);
  out.file_ = std::move(file);
  if (auto started = out.start(encoding); !started)
    return error{started.error().code, out.name_ + ": " + started.error().context,
                 started.error().reason};
  return out;
}

result<void> text_stream::start(const std::string& encoding) {
  if (encoding.empty()) {
    TALLYMESH_TRY(encoding_, recognise_encoding(file_));
    // With a byte order mark, the rest of the file was not examined.
    is_checked_ = encoding_.mark_bytes == 0;
    offset_ = encoding_.mark_bytes;
  } else {
    // Keeps what it reads, because standard input can be read only once.
    std::array<char, 4> first{};
    while (offset_ < first.size()) {
      TALLYMESH_TRY(const auto size, file_(offset_, std::span(first).subspan(offset_)));
      if (size == 0) break;
      offset_ += size;
    }
    const std::string_view start(first.data(), offset_);
    TALLYMESH_TRY(encoding_, named_encoding(encoding, start));
    auto& buffer = encoding_.name == utf8 ? text_ : raw_;
    buffer = start.substr(encoding_.mark_bytes);
  }
  if (encoding_.name != utf8) {
    TALLYMESH_TRY(to_utf8_, converter::from(encoding_.name));
  }
  return {};
}

error text_stream::failure(errc code, std::size_t line, std::string_view message,
                           std::string reason) const {
  return error{code, name_ + ":" + std::to_string(line) + ": " + std::string(message),
               std::move(reason)};
}

result<bool> text_stream::more() {
  text_.erase(0, at_);
  at_ = 0;
  auto& buffer = to_utf8_ ? raw_ : text_;
  const auto before = buffer.size();
  buffer.resize(before + stream_block_bytes);
  auto read_bytes = file_(offset_, std::span(buffer.data() + before, stream_block_bytes));
  buffer.resize(before + (read_bytes ? *read_bytes : 0));
  if (!read_bytes)
    return error{read_bytes.error().code, name_ + ": " + read_bytes.error().context,
                 read_bytes.error().reason};
  offset_ += *read_bytes;
  if (!to_utf8_) return *read_bytes > 0;
  // At the end of the file, `raw_` can still have bytes, such as half a character. Converting
  // them adds text, so we return true once more.
  const bool had_rest = !raw_.empty();
  const bool at_end = *read_bytes == 0;
  raw_.erase(0, to_utf8_->convert(raw_, at_end, text_));
  return *read_bytes > 0 || had_rest;
}

} // namespace tallymesh::text
