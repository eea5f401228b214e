#include "messages/base/json_keys.hpp"

#include <algorithm>
#include <charconv>
#include <list>
#include <string>
#include <vector>

namespace tallymesh {

/// Reads the four hexadecimal digits after "\u".
static std::uint32_t code_unit(std::string_view text, std::size_t at) {
  std::uint32_t out = 0;
  std::from_chars(text.data() + at, text.data() + at + 4, out, 16);
  return out;
}

static void append_utf8(std::string& out, std::uint32_t code_point) {
  const auto part = [&](std::uint32_t mark, int shift, std::uint32_t mask) {
    out += static_cast<char>(mark | (code_point >> shift & mask));
  };
  if (code_point < 0x80) return part(0, 0, 0x7f);
  if (code_point < 0x800) {
    part(0xc0, 6, 0x1f);
  } else {
    if (code_point < 0x10000) {
      part(0xe0, 12, 0x0f);
    } else {
      part(0xf0, 18, 0x07);
      part(0x80, 12, 0x3f);
    }
    part(0x80, 6, 0x3f);
  }
  part(0x80, 0, 0x3f);
}

/// Decodes the escapes of a valid JSON string.
static std::string without_escapes(std::string_view text) {
  constexpr std::string_view letters = "bfnrt", controls = "\b\f\n\r\t";
  std::string out;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '\\') {
      out += text[i];
      continue;
    }
    ++i;
    if (text[i] != 'u') {
      const auto which = letters.find(text[i]);
      out += which == letters.npos ? text[i] : controls[which];
    } else {
      auto code_point = code_unit(text, i + 1);
      i += 4;
      if (code_point >= 0xd800 && code_point < 0xdc00) { // the second half of the pair follows
        code_point =
            0x10000 + ((code_point - 0xd800) << 10) + (code_unit(text, i + 3) - 0xdc00);
        i += 6;
      }
      append_utf8(out, code_point);
    }
  }
  return out;
}

std::optional<std::string_view> repeated_key(std::string_view text) {
  // Each key is compared with the earlier ones of its object. Without a limit, a huge object
  // would take quadratic time.
  constexpr std::size_t max_keys = 256;
  std::vector<std::string_view> keys; // of all enclosing objects
  std::vector<std::size_t> objects;   // index in `keys` of the first key of each
  std::list<std::string> decoded;     // keys that are written with escapes
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '{') {
      objects.push_back(keys.size());
    } else if (text[i] == '}') {
      keys.resize(objects.back());
      objects.pop_back();
    } else if (text[i] == '"') {
      const auto start = ++i;
      while (text[i] != '"')
        i += text[i] == '\\' ? 2 : 1;
      const auto next = text.find_first_not_of(" \t\r\n", i + 1);
      // A string without a colon after it is a value.
      if (next == text.npos || text[next] != ':') continue;
      const auto spelled = text.substr(start, i - start);
      auto key = spelled;
      if (key.find('\\') != key.npos) key = decoded.emplace_back(without_escapes(key));
      const auto object_keys = keys.begin() + static_cast<std::ptrdiff_t>(objects.back());
      if (std::find(object_keys, keys.end(), key) != keys.end()) return spelled;
      if (keys.size() - objects.back() < max_keys) keys.push_back(key);
    }
  }
  return std::nullopt;
}

} // namespace tallymesh
