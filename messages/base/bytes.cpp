#include "messages/base/bytes.hpp"

#include "messages/base/limits.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <sodium.h>

namespace tallymesh {

std::string to_hex(bytes_view raw) {
  static constexpr char digits[] = "0123456789abcdef";
  std::string text(raw.size() * 2, 0);
  auto* at = text.data();
  for (const auto byte : raw) {
    *at++ = digits[byte >> 4];
    *at++ = digits[byte & 15];
  }
  return text;
}

/// A table, because random digits would make the processor mispredict comparisons.
static int nibble(char c) {
  static constexpr auto values = [] {
    std::array<std::int8_t, 256> out{};
    out.fill(-1);
    for (std::int8_t i = 0; i < 16; ++i)
      out["0123456789abcdef"[i]] = out["0123456789ABCDEF"[i]] = i;
    return out;
  }();
  return values[static_cast<unsigned char>(c)];
}

std::optional<bytes> from_hex(std::string_view text) {
  if (text.size() % 2 != 0) return std::nullopt;
  bytes raw;
  raw.reserve(text.size() / 2);
  for (std::size_t i = 0; i < text.size(); i += 2) {
    const int high = nibble(text[i]), low = nibble(text[i + 1]);
    if (high < 0 || low < 0) return std::nullopt;
    raw.push_back(static_cast<std::uint8_t>(high << 4 | low));
  }
  return raw;
}

/// Tests a word at a time. `text` must be at least one word long, because the last word is read
/// from its end, and can overlap the one before.
template <class Word>
static bool is_ascii(std::string_view text) {
  Word all, next;
  std::memcpy(&all, text.data() + text.size() - sizeof all, sizeof all);
  for (; text.size() > sizeof all; text.remove_prefix(sizeof all)) {
    std::memcpy(&next, text.data(), sizeof next);
    all |= next;
  }
  return (all & 0x8080'8080'8080'8080) == 0;
}

bool is_utf8(std::string_view text) {
  if (text.size() >= 8 && is_ascii<std::uint64_t>(text)) return true;
  if (text.size() >= 4 && text.size() < 8 && is_ascii<std::uint32_t>(text)) return true;
  const auto* at = reinterpret_cast<const unsigned char*>(text.data());
  const auto* const end = at + text.size();
  while (at != end) {
    std::uint64_t word = 0;
    if (end - at >= 8) { // most text is ASCII
      std::memcpy(&word, at, sizeof word);
      if ((word & 0x8080'8080'8080'8080) == 0) {
        at += sizeof word;
        continue;
      }
    }
    if (*at < 0x80) {
      ++at;
      continue;
    }
    int following = 0;
    std::uint32_t code = 0, min_code = 0;
    if ((*at & 0xE0) == 0xC0)
      following = 1, code = *at & 0x1F, min_code = 0x80;
    else if ((*at & 0xF0) == 0xE0)
      following = 2, code = *at & 0x0F, min_code = 0x800;
    else if ((*at & 0xF8) == 0xF0)
      following = 3, code = *at & 0x07, min_code = 0x10000;
    else
      return false;
    if (end - at <= following) return false;
    for (int i = 1; i <= following; ++i) {
      if ((at[i] & 0xC0) != 0x80) return false;
      code = code << 6 | (at[i] & 0x3F);
    }
    if (code < min_code || code > 0x10FFFF || (code >= 0xD800 && code <= 0xDFFF)) return false;
    at += following + 1;
  }
  return true;
}

std::string valid_utf8(std::string_view text) {
  if (is_utf8(text)) return std::string(text);
  std::string out;
  while (!text.empty()) {
    // The next character is the shortest valid prefix, which has at most four bytes.
    std::size_t size = 1;
    while (size < 4 && size < text.size() && !is_utf8(text.substr(0, size)))
      ++size;
    const bool is_valid = is_utf8(text.substr(0, size));
    out.append(is_valid ? text.substr(0, size) : "?");
    text.remove_prefix(is_valid ? size : 1);
  }
  return out;
}

bool is_name(std::string_view text, bool underscores) {
  if (text.empty() || text.size() > limits::max_name_bytes) return false;
  if (text[0] < 'a' || text[0] > 'z') return false;
  return std::all_of(text.begin(), text.end(), [&](char c) {
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-'
           || (underscores && c == '_');
  });
}

std::string to_base64(bytes_view raw) {
  constexpr int variant = sodium_base64_VARIANT_ORIGINAL;
  std::string out(sodium_base64_encoded_len(raw.size(), variant), '\0');
  sodium_bin2base64(out.data(), out.size(), raw.data(), raw.size(), variant);
  out.pop_back(); // the terminating zero
  return out;
}

std::optional<bytes> from_base64(std::string_view text) {
  if (text.empty()) return bytes();
  bytes out(text.size() / 4 * 3 + 3);
  std::size_t size = 0;
  if (sodium_base642bin(out.data(), out.size(), text.data(), text.size(), nullptr, &size,
                        nullptr, sodium_base64_VARIANT_ORIGINAL)
      != 0)
    return std::nullopt;
  out.resize(size);
  if (to_base64(out) != text) return std::nullopt; // libsodium accepts some bytes above 127
  return out;
}

} // namespace tallymesh
