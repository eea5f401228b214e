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

  json_out& text(std::string_view x);
  json_out& boolean(bool x) { return literal(x ? "true" : "false"); }
  json_out& null() { return literal("null"); }
  template <std::integral T>
  json_out& number(T x) {
    char digits[24];
    return literal({digits, std::to_chars(digits, std::end(digits), x).ptr});
  }
  /// Writes a text that is JSON already.
  json_out& literal(std::string_view x) {
    separate();
    out_ += x;
    comma_ = true;
    return *this;
  }
  /// Writes all but bool as strings: JavaScript and others would round numbers.
  json_out& typed(const value& x);
  json_out& typed(const value_map& x);

  json_out& field(std::string_view name, std::string_view x) { return key(name).text(x); }
  json_out& field(std::string_view name, const char* x) { return key(name).text(x); }
  template <std::integral T>
  json_out& field(std::string_view name, T x) {
    if constexpr (std::same_as<T, bool>)
      return key(name).boolean(x);
    else
      return key(name).number(x);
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
std::string text_of(const value& x);

/// About as many bytes as `typed` writes. Escapes can make a text six times as long.
std::size_t json_size(const value& value);
std::size_t json_size(const value_map& x);

} // namespace tallymesh::text
