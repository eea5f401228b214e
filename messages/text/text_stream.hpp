// The text of a file as UTF-8, read in blocks. One thread.
#pragma once

#include "messages/text/encoding.hpp"

#include <optional>

namespace tallymesh::text {

/// Errors: not_found.
result<byte_source> open_bytes(const std::string& file);
/// Can be read only once.
byte_source standard_input();
/// A path by which the file can be read at any offset, and again. A pipe, or standard input for
/// "-", is copied to a temporary file when it is first named. Main thread. Errors: not_found,
/// storage.
result<std::string> seekable_path(const std::string& file);
byte_source bytes_of(std::string text);

class text_stream {
public:
  /// Recognises the encoding if it is empty. `name` is for messages. Errors: those of
  /// recognise_encoding and named_encoding.
  static result<text_stream> open(std::string name, byte_source file,
                                  const std::string& encoding);

  /// What has been read but not skipped. Invalid after the next call of `more`.
  std::string_view ahead() const { return std::string_view(text_).substr(at_); }
  void skip(std::size_t count) { at_ += count; }
  /// Reads another block. False at the end of the file. Errors: storage.
  result<bool> more();

  /// "NAME:LINE: WHAT"
  error failure(errc code, std::size_t line, std::string_view message,
                std::string reason = {}) const;
  const std::string& encoding() const { return encoding_.name; }
  /// Whether the file begins with a byte order mark.
  bool is_marked() const { return encoding_.mark_bytes > 0; }
  /// True if the whole file was validated when its encoding was recognised. Otherwise the text
  /// can contain invalid UTF-8, and the reader must check it.
  bool is_checked() const { return is_checked_; }

private:
  text_stream() = default;
  result<void> start(const std::string& encoding);

  std::string name_;
  byte_source file_;
  recognised_encoding encoding_;
  std::optional<converter> to_utf8_; ///< unless the file is UTF-8
  bool is_checked_ = false;
  std::uint64_t offset_ = 0;
  std::string raw_; ///< block to convert
  std::string text_;
  std::size_t at_ = 0;
};

} // namespace tallymesh::text
