// Writes JSON directly into a string, without building a tree. The caller is responsible for
// correct nesting; the writer adds commas. Any thread.
#pragma once

#include "messages/encoding/value.hpp"

#include <charconv>
#include <concepts>

namespace tallymesh::text {

class json_out {
public:
  explicit json_out(std::string& out) : out_(out) {}

  json_out& begin_object() { return open('{'); }
  json_out& end_object() { return close('}'); }
  json_out& begin_array() { return open('['); }
  json_out& end_array() { return close(']'); }
  json_out& key(std::string_view name);

  json_out& text(std::string_view content);
  json_out& boolean(bool flag) { return literal(flag ? "true" : "false"); }
  json_out& null() { return literal("null"); }
  template <std::integral T>
  json_out& number(T integer) {
    char digits[24];
    return literal({digits, std::to_chars(digits, std::end(digits), integer).ptr});
  }
  /// Writes a text that is JSON already.
  json_out& literal(std::string_view json) {
    separate();
    out_ += json;
    comma_ = true;
    return *this;
  }
  /// Writes all but bool as strings: JavaScript and others would round numbers.
  json_out& typed(const value& source);
  json_out& typed(const value_map& map);

  json_out& field(std::string_view name, std::string_view content) {
    return key(name).text(content);
  }
  json_out& field(std::string_view name, const char* content) {
    return key(name).text(content);
  }
  template <std::integral T>
  json_out& field(std::string_view name, T content) {
    if constexpr (std::same_as<T, bool>)
      return key(name).boolean(content);
    else
      return key(name).number(content);
  }
  /// Ends a document of NDJSON.
  void end_line() {
    out_ += '\n';
    comma_ = false;
  }

private:
  json_out& open(char bracket) {
    separate();
    out_ += bracket;
    comma_ = false;
    return *this;
  }
  json_out& close(char bracket) {
    out_ += bracket;
    comma_ = true;
    return *this;
  }
  void separate() {
    if (comma_) out_ += ',';
  }

  std::string& out_;
  bool comma_ = false;
};

/// For XML: like value::to_text, but lists and maps as JSON.
std::string text_of(const value& source);

/// About as many bytes as `typed` writes. Escapes can make a text six times as long.
std::size_t json_size(const value& value);
std::size_t json_size(const value_map& map);

} // namespace tallymesh::text
