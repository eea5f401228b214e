#include "messages/text/encoding.hpp"

#include "messages/base/bytes.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <iconv.h>
#include <optional>

namespace tallymesh::text {

namespace {

constexpr std::size_t scan_bytes = 1024 * 1024;

/// Calls `visit` for each block of the file until it returns false.
template <class Visit>
result<void> each_block(const byte_source& file, Visit&& visit) {
  std::string block(scan_bytes, '\0');
  for (std::uint64_t offset = 0;;) {
    TALLYMESH_TRY(const auto size, file(offset, block));
    if (size == 0 || !visit(std::string_view(block).substr(0, size))) return {};
    offset += size;
  }
}

bool is_high(char c) { return static_cast<unsigned char>(c) >= 0x80; }
bool is_letter(char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); }

/// Length of the incomplete character of UTF-8 at the end of a text.
std::size_t incomplete_tail(std::string_view text) {
  for (std::size_t length = 1; length <= std::min<std::size_t>(3, text.size()); ++length) {
    const auto c = static_cast<unsigned char>(text[text.size() - length]);
    if ((c & 0xC0) == 0x80) continue;
    std::size_t whole = 1; // the length that this lead byte announces
    if (c >= 0xC0) whole = 2;
    if (c >= 0xE0) whole = 3;
    if (c >= 0xF0) whole = 4;
    return whole > length ? length : 0;
  }
  return 0;
}

/// Counts the characters of an encoding with two bytes per Chinese character, and those among
/// them that are in everyday use: the standards list these first. Text that is read in the
/// wrong one of these encodings consists mostly of rare characters.
class usage_count {
public:
  usage_count(unsigned char first, unsigned char last, bool four_byte_forms)
      : first_(first), last_(last), four_byte_forms_(four_byte_forms) {}

  void add(std::string_view text) {
    for (const char each : text) {
      const auto c = static_cast<unsigned char>(each);
      if (skip_ > 0)
        --skip_;
      else if (lead_ == 0)
        lead_ = c >= 0x81 ? c : 0;
      else {
        ++all_;
        // In GB18030, the characters of GB2312 are those whose second byte is at least A1.
        const bool is_in_basic_set = !four_byte_forms_ || c >= 0xA1;
        const bool is_everyday = lead_ >= first_ && lead_ <= last_;
        const bool is_symbol = lead_ >= 0xA1 && lead_ <= 0xA3; // mostly punctuation
        if (is_in_basic_set && (is_everyday || is_symbol)) ++common_;
        // A digit as the second byte begins a character of four bytes.
        if (four_byte_forms_ && c >= '0' && c <= '9') skip_ = 2;
        lead_ = 0;
      }
    }
  }
  double share() const {
    return all_ == 0 ? 0 : static_cast<double>(common_) / static_cast<double>(all_);
  }

private:
  unsigned char first_, last_; ///< lead bytes of the characters in everyday use
  bool four_byte_forms_;
  unsigned char lead_ = 0;
  int skip_ = 0;
  std::uint64_t all_ = 0, common_ = 0;
};

usage_count gb18030_usage() { return {0xB0, 0xD7, /*four_byte_forms=*/true}; }
usage_count big5_usage() { return {0xA4, 0xC6, /*four_byte_forms=*/false}; }

/// What one pass over the file finds out.
struct survey {
  bool is_utf8 = true;
  /// Has a character that only UTF-8 writes like this: three bytes, or an accented letter
  /// beside a plain one.
  bool is_surely_utf8 = false;
  bool has_zero = false;
  bool has_high_pair = false; ///< two bytes outside ASCII in a row
  std::string sample;         ///< the first characters outside ASCII
  usage_count gb18030 = gb18030_usage(), big5 = big5_usage();
};

void detect_utf8_letters(survey& findings, std::string_view text) {
  for (std::size_t i = 0; i < text.size() && !findings.is_surely_utf8; ++i) {
    if (!is_high(text[i])) continue;
    const auto start = i;
    while (i < text.size() && is_high(text[i])) {
      findings.is_surely_utf8 |= static_cast<unsigned char>(text[i]) >= 0xE0;
      ++i;
    }
    findings.is_surely_utf8 |=
        (start > 0 && is_letter(text[start - 1])) || (i < text.size() && is_letter(text[i]));
  }
}

void take_sample(std::string& sample, std::string_view text) {
  constexpr std::size_t max_sample_bytes = 24;
  if (!sample.empty()) return;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (!is_high(text[i])) continue;
    // In GB18030 and Big5, the second byte of a character can be ASCII from "@" on. So the
    // sample ends only at a byte below that.
    auto end = i;
    while (end < text.size() && end - i < max_sample_bytes
           && (is_high(text[end]) || text[end] >= '@'))
      ++end;
    sample = text.substr(i, end - i);
    return;
  }
}

result<survey> survey_of(const byte_source& file) {
  survey findings;
  std::string rest; // an incomplete character at the end of a block
  TALLYMESH_CHECK(each_block(file, [&](std::string_view block) {
    findings.has_zero |= block.find('\0') != block.npos;
    take_sample(findings.sample, block);
    if (findings.is_utf8) {
      rest += block;
      const auto whole = std::string_view(rest).substr(0, rest.size() - incomplete_tail(rest));
      findings.is_utf8 = is_utf8(whole);
      if (!findings.is_surely_utf8) detect_utf8_letters(findings, whole);
      rest.erase(0, whole.size());
    }
    // These counts are needed only while the file may have another encoding than UTF-8.
    if (!findings.is_surely_utf8 || !findings.is_utf8) {
      findings.gb18030.add(block);
      findings.big5.add(block);
      const auto both_high = [](char a, char b) { return is_high(a) && is_high(b); };
      findings.has_high_pair =
          findings.has_high_pair || std::ranges::adjacent_find(block, both_high) != block.end();
    }
    return true;
  }));
  findings.is_utf8 = findings.is_utf8 && rest.empty();
  return findings;
}

result<bool> is_valid(const byte_source& file, const std::string& encoding) {
  TALLYMESH_TRY(auto to_utf8, converter::from(encoding));
  std::string rest, out;
  TALLYMESH_CHECK(each_block(file, [&](std::string_view block) {
    rest += block;
    out.clear();
    rest.erase(0, to_utf8.convert(rest, /*at_end=*/false, out));
    return to_utf8.invalid_bytes() == 0;
  }));
  return rest.empty() && to_utf8.invalid_bytes() == 0;
}

/// For a file that is not UTF-8 as a whole. The accented letters of UTF-8 are also everyday
/// characters of GB18030 and Big5, so one line in Latin-1 can make a Western text look Chinese.
/// We compare the runs of bytes outside ASCII: those that are valid UTF-8 and stand beside a
/// plain letter, and those that are invalid. Runs cut by a block are too few to matter.
result<bool> is_mostly_utf8(const byte_source& file) {
  std::uint64_t in_words = 0, invalid = 0;
  TALLYMESH_CHECK(each_block(file, [&](std::string_view block) {
    for (std::size_t i = 0; i < block.size(); ++i) {
      if (!is_high(block[i])) continue;
      const auto start = i;
      while (i < block.size() && is_high(block[i]))
        ++i;
      if (!is_utf8(block.substr(start, i - start)))
        ++invalid;
      else if ((start > 0 && is_letter(block[start - 1]))
               || (i < block.size() && is_letter(block[i])))
        ++in_words;
    }
    return true;
  }));
  return in_words > invalid;
}

/// For a file with zero bytes: the byte order, if it is UTF-16. There, each separator, quote
/// and line end is paired with a zero byte, whose side shows the order. None if at least half
/// of them lack it, as in a file of another encoding that just contains a NUL.
result<std::optional<std::string>> utf16_variant(const byte_source& file) {
  const auto is_delimiter = [](char c) {
    return std::string_view(",;\t\r\n\"").find(c) != std::string_view::npos;
  };
  std::uint64_t offset = 0, delimiters = 0, little = 0, big = 0;
  char last = 0;
  TALLYMESH_CHECK(each_block(file, [&](std::string_view block) {
    for (const char c : block) {
      if (is_delimiter(c)) ++delimiters;
      if (offset % 2 == 1) {
        if (c == 0 && is_delimiter(last)) ++little;
        if (last == 0 && is_delimiter(c)) ++big;
      }
      last = c;
      ++offset;
    }
    return true;
  }));
  if (2 * std::max(little, big) <= delimiters) return std::optional<std::string>();
  return std::optional<std::string>(little > big ? "UTF-16LE" : "UTF-16BE");
}

std::string read_as(const std::string& encoding, std::string_view sample) {
  auto to_utf8 = converter::from(encoding);
  std::string out;
  if (to_utf8) to_utf8->convert(sample, /*at_end=*/false, out);
  return encoding + " (" + out + ")";
}

error unclear(std::string_view sample, const std::string& one, const std::string& other) {
  return error{errc::malformed,
               "the encoding is unclear: " + read_as(one, sample) + " or "
                   + read_as(other, sample) + "? Choose one with --encoding",
               "unclear_encoding"};
}

std::optional<recognised_encoding> marked_encoding(std::string_view text) {
  if (text.starts_with("\xEF\xBB\xBF")) return recognised_encoding{std::string(utf8), 3};
  if (text.starts_with("\xFF\xFE")) return recognised_encoding{"UTF-16LE", 2};
  if (text.starts_with("\xFE\xFF")) return recognised_encoding{"UTF-16BE", 2};
  if (text.starts_with("\x84\x31\x95\x33")) return recognised_encoding{"GB18030", 4};
  return std::nullopt;
}

} // namespace

result<recognised_encoding> recognise_encoding(const byte_source& file) {
  std::array<char, 4> start{};
  TALLYMESH_TRY(const auto size, file(0, start));
  if (auto marked = marked_encoding({start.data(), size})) return *marked;

  TALLYMESH_TRY(auto findings, survey_of(file));
  if (findings.has_zero) {
    TALLYMESH_TRY(const auto name, utf16_variant(file));
    TALLYMESH_TRY(const bool is_utf16, name ? is_valid(file, *name) : false);
    if (is_utf16) return recognised_encoding{*name, 0};
  }
  // Read as the wrong encoding, about half of the characters are rare.
  constexpr double likely = 0.7;
  const double gb18030 = findings.gb18030.share(), big5 = findings.big5.share();
  if (findings.is_utf8) {
    // Without a sample, the file is pure ASCII. Otherwise it can be GB18030 that is valid UTF-8
    // by chance, so we refuse to choose if it also reads as everyday Chinese.
    if (findings.sample.empty() || findings.is_surely_utf8 || gb18030 < likely)
      return recognised_encoding{std::string(utf8), 0};
    return unclear(findings.sample, std::string(utf8), "GB18030");
  }
  bool maybe_gb18030 = gb18030 >= likely, maybe_big5 = big5 >= likely;
  if (maybe_gb18030 || maybe_big5) {
    TALLYMESH_TRY(const bool is_damaged_utf8, is_mostly_utf8(file));
    if (is_damaged_utf8) maybe_gb18030 = maybe_big5 = false;
  }
  if (maybe_gb18030) {
    TALLYMESH_TRY(maybe_gb18030, is_valid(file, "GB18030"));
  }
  if (maybe_big5) {
    TALLYMESH_TRY(maybe_big5, is_valid(file, "BIG5"));
  }
  if (maybe_gb18030 && maybe_big5 && gb18030 == big5)
    return unclear(findings.sample, "GB18030", "BIG5");
  if (maybe_gb18030 && (!maybe_big5 || gb18030 > big5))
    return recognised_encoding{"GB18030", 0};
  // In Windows-1252, an accented letter before a plain one is also a valid character of Big5.
  // Without two high bytes in a row, the file can be either.
  if (maybe_big5 && !findings.has_high_pair)
    return unclear(findings.sample, "BIG5", "WINDOWS-1252");
  if (maybe_big5) return recognised_encoding{"BIG5", 0};
  if (findings.has_zero)
    return error{errc::malformed, "this is not a text file; if it is one, name its --encoding",
                 "not_a_table"};
  return error{errc::malformed,
               "the text is neither UTF-8 nor UTF-16, GB18030 or Big5 as a whole. Name its "
               "encoding with --encoding; then only the rows with invalid characters are "
               "refused",
               "unclear_encoding"};
}

result<recognised_encoding> named_encoding(std::string_view name,
                                           std::string_view first_bytes) {
  std::string upper(name);
  for (auto& each : upper)
    if (each >= 'a' && each <= 'z') each = static_cast<char>(each - 'a' + 'A');
  if (upper == "UTF8") upper = utf8;
  if (upper == "GBK" || upper == "GB2312") upper = "GB18030"; // which contains them
  const auto marked = marked_encoding(first_bytes);
  if (upper == "UTF-16") upper = marked ? marked->name : "UTF-16LE";
  TALLYMESH_CHECK(converter::from(upper));
  const bool same = marked && marked->name == upper;
  return recognised_encoding{std::move(upper), same ? marked->mark_bytes : 0};
}

result<std::string> encoded(std::string_view text, const std::string& encoding) {
  if (encoding == utf8) return std::string(text);
  auto* const descriptor = ::iconv_open(encoding.c_str(), "UTF-8");
  if (descriptor == reinterpret_cast<void*>(-1)) // NOLINT: iconv's own way to report an error
    return error{errc::bad_config, "unknown encoding " + encoding.substr(0, 40),
                 "unclear_encoding"};
  const std::unique_ptr<void, int (*)(void*)> closer(descriptor, ::iconv_close);
  std::string out(4 * text.size() + 16, '\0');
  char *from = const_cast<char*>(text.data()), *to = out.data();
  std::size_t left = text.size(), room = out.size();
  if (::iconv(descriptor, &from, &left, &to, &room) == static_cast<std::size_t>(-1)) {
    // iconv has stopped at the character that the encoding lacks. It ends before the next byte
    // that is no continuation byte of UTF-8.
    const auto rest = text.substr(text.size() - left);
    const auto end = std::find_if(rest.begin() + 1, rest.end(), [](char c) {
      return (static_cast<unsigned char>(c) & 0xC0) != 0x80;
    });
    return error{errc::malformed,
                 encoding + " has no character " + std::string(rest.begin(), end),
                 "no_corrections"};
  }
  out.resize(out.size() - room);
  return out;
}

} // namespace tallymesh::text
