#include "messages/base/unicode.hpp"

#include "messages/base/bytes.hpp"

#include <algorithm>

namespace tallymesh {

code_point first_code_point(std::string_view text) {
  const auto lead = static_cast<unsigned char>(text[0]);
  if (lead < 0x80) return {lead, 1};
  std::size_t size = 2;
  if (lead >= 0xE0) size = 3;
  if (lead >= 0xF0) size = 4;
  if (size > text.size() || !is_utf8(text.substr(0, size))) return {};
  std::uint32_t code = lead & (0x7F >> size);
  for (std::size_t i = 1; i < size; ++i)
    code = code << 6 | (static_cast<unsigned char>(text[i]) & 0x3F);
  return {code, size};
}

bool is_unsafe(std::uint32_t code) {
  // In this order: DEL and the C1 controls; the Arabic letter mark; characters without width
  // and marks of direction; line and paragraph separators, embeddings and overrides; invisible
  // operators and isolates; the byte order mark; interlinear annotations.
  static constexpr std::pair<std::uint32_t, std::uint32_t> ranges[] = {
      {0x7F, 0x9F},     {0x61C, 0x61C},   {0x200B, 0x200F}, {0x2028, 0x202E},
      {0x2060, 0x206F}, {0xFEFF, 0xFEFF}, {0xFFF9, 0xFFFB}};
  if (code < 0x7F) return code < 0x20;
  return std::ranges::any_of(
      ranges, [&](const auto& range) { return code >= range.first && code <= range.second; });
}

std::size_t find_unsafe(std::string_view text) {
  for (std::size_t at = text.starts_with("\uFEFF") ? 3 : 0; at < text.size();) {
    const auto [code, size] = first_code_point(text.substr(at));
    const bool is_whitespace = code == '\t' || code == '\n' || text.substr(at, 2) == "\r\n";
    if (size == 0 || (is_unsafe(code) && !is_whitespace)) return at;
    at += size;
  }
  return text.npos;
}

} // namespace tallymesh
