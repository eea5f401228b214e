#include "contracts/rows/canonical.hpp"

#include "contracts/rows/dates.hpp"
#include "messages/base/ascii.hpp"

#include <algorithm>
#include <bit>
#include <charconv>
#include <cmath>

namespace tallymesh::contracts {

namespace {

__extension__ using uint128 = unsigned __int128;

constexpr std::string_view decimal_digits = "0123456789", hex_digits = "0123456789abcdefABCDEF";

bool has_only(std::string_view text, std::string_view allowed) {
  return !text.empty() && text.find_first_not_of(allowed) == text.npos;
}

bool has_digits(int128 units, std::int64_t max_digits) {
  int128 limit = 1;
  for (; max_digits > 0; --max_digits)
    limit *= 10;
  return units < limit && units > -limit;
}

// --- Floats

template <class Float>
std::optional<Float> float_from_text(std::string_view text) {
  constexpr std::size_t max_bytes = 1100; // all digits of the smallest double
  // from_chars takes no plus sign, so we remove it, unless that would make "+-1" valid.
  if (text.starts_with('+') && !text.starts_with("+-")) text.remove_prefix(1);
  if (text.size() > max_bytes || text.ends_with(')')) return std::nullopt; // nan(payload)
  Float number = 0;
  const auto [end, failure] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (failure != std::errc() || end != text.data() + text.size()) return std::nullopt;
  // "nan" and "-nan" have different bits. They are one value here, and must get the same key.
  return std::isnan(number) ? std::numeric_limits<Float>::quiet_NaN() : number;
}

std::optional<double> float_from_text(const field& type, std::string_view text) {
  if (type.kind == field_kind::float64) return float_from_text<double>(text);
  return float_from_text<float>(text);
}

/// The shortest text that identifies the number. The C++ standard determines these digits, so
/// all nodes write the same.
std::string float_text(const field& type, double number) {
  if (std::isnan(number)) return "NaN";
  if (std::isinf(number)) return number < 0 ? "-Infinity" : "Infinity";
  char text[32];
  const auto shortest_text = [&](auto exact) -> std::string {
    using float_type = decltype(exact);
    const auto magnitude = std::abs(exact);
    const bool is_fixed = magnitude == 0
                          || (magnitude >= static_cast<float_type>(1e-4)
                              && magnitude < static_cast<float_type>(1e15));
    const auto format = is_fixed ? std::chars_format::fixed : std::chars_format::scientific;
    return {text, std::to_chars(text, std::end(text), exact, format).ptr};
  };
  return type.kind == field_kind::float64 ? shortest_text(number)
                                          : shortest_text(static_cast<float>(number));
}

std::optional<std::string> uuid_text(std::string_view text) {
  constexpr std::string_view form = "00000000-0000-0000-0000-000000000000";
  const auto fits = [](char actual, char expected) {
    return expected == '-' ? actual == '-' : hex_digits.find(actual) != hex_digits.npos;
  };
  return std::ranges::equal(text, form, fits) ? std::optional(to_lower(text)) : std::nullopt;
}

// --- Keys

constexpr std::uint64_t float_sign = std::uint64_t{1} << 63;
constexpr uint128 decimal_sign = uint128{1} << 127;

std::size_t ordered_bytes(const field& type) { return type.is_float() ? 8 : 16; }

// --- JSON

/// Checks the grammar of JSON and builds nothing. Gas pays for only a few nanoseconds a byte,
/// so it compares single characters. It does not recurse, so any depth is safe.
class json_scanner {
public:
  explicit json_scanner(std::string_view text) : rest_(text) {}

  bool is_valid() {
    std::string closers; // of the open arrays and objects
    // Each round reads the start of one value. If that opens an array or an object with
    // content, the next round reads its first value. Otherwise the value is complete, and the
    // round goes on with the closing brackets and the comma after it.
    for (;;) {
      if (const bool is_object = take_token('{'); is_object || take('[')) {
        closers += is_object ? '}' : ']';
        if (!take_token(closers.back())) {
          if (is_object && !take_name()) return false;
          continue;
        }
        closers.pop_back();
      } else if (!take_scalar()) {
        return false;
      }
      auto open = closers.size();
      while (open > 0 && take_token(closers[open - 1]))
        --open;
      if (open < closers.size()) closers.resize(open);
      skip_whitespace();
      if (open == 0) return rest_.empty();
      if (!take(',') || (closers.back() == '}' && !take_name())) return false;
    }
  }

private:
  bool take(char expected) {
    if (rest_.empty() || rest_.front() != expected) return false;
    rest_.remove_prefix(1);
    return true;
  }

  bool take_word(std::string_view word) {
    if (!rest_.starts_with(word)) return false;
    rest_.remove_prefix(word.size());
    return true;
  }

  bool take_digits() {
    const auto size = rest_.size();
    while (!rest_.empty() && rest_.front() >= '0' && rest_.front() <= '9')
      rest_.remove_prefix(1);
    return rest_.size() < size;
  }

  void skip_whitespace() {
    while (!rest_.empty() && rest_.front() <= ' '
           && (take(' ') || take('\t') || take('\r') || take('\n'))) {
    }
  }

  bool take_token(char token) {
    skip_whitespace();
    return take(token);
  }

  bool take_name() { return take_token('"') && take_rest_of_string() && take_token(':'); }

  bool take_scalar() {
    if (take('"')) return take_rest_of_string();
    // Letters come after '9', and all characters that can begin a number do not.
    if (!rest_.empty() && rest_.front() > '9')
      return take_word("true") || take_word("false") || take_word("null");
    take('-');
    if (!take('0') && !take_digits()) return false;
    if (take('.') && !take_digits()) return false;
    if (!take('e') && !take('E')) return true;
    if (!take('+')) take('-');
    return take_digits();
  }

  bool take_rest_of_string() {
    while (!rest_.empty()) {
      const auto next = static_cast<unsigned char>(rest_.front());
      rest_.remove_prefix(1);
      if (next == '"' || next < ' ') return next == '"';
      if (next != '\\' || take('"') || take('\\') || take('/') || take('b') || take('f')
          || take('n') || take('r') || take('t'))
        continue;
      // The four digits are only checked here. The loop then takes them as ordinary characters.
      if (!take('u') || rest_.size() < 4 || !has_only(rest_.substr(0, 4), hex_digits))
        return false;
    }
    return false;
  }

  std::string_view rest_;
};

} // namespace

std::optional<int128> units_from_text(std::string_view text, int scale) {
  const bool is_negative = text.starts_with('-');
  if (is_negative || text.starts_with('+')) text.remove_prefix(1);
  const auto point = std::min(text.find('.'), text.size());
  auto whole = text.substr(0, point);
  const auto fraction = point < text.size() ? text.substr(point + 1) : "0";
  const auto decimals = static_cast<std::size_t>(scale);
  if (!has_only(whole, decimal_digits) || !has_only(fraction, decimal_digits)
      || fraction.find_first_not_of('0', decimals) != fraction.npos)
    return std::nullopt;
  whole.remove_prefix(std::min(whole.find_first_not_of('0'), whole.size()));
  if (std::ssize(whole) + scale > max_long_digits) return std::nullopt;
  int128 units = 0;
  for (const char digit : whole)
    units = units * 10 + (digit - '0');
  for (std::size_t i = 0; i < decimals; ++i)
    units = units * 10 + (i < fraction.size() ? fraction[i] - '0' : 0);
  return is_negative ? -units : units;
}

std::string units_text(int128 units, int scale) {
  std::string reversed;
  auto rest = units < 0 ? -static_cast<uint128>(units) : static_cast<uint128>(units);
  // Writes the digits from the last one, and at least one before the point, as in "0.05".
  for (int position = 0; rest > 0 || position <= scale; ++position, rest /= 10) {
    if (position == scale && scale > 0) reversed += '.';
    reversed += static_cast<char>('0' + rest % 10);
  }
  if (units < 0) reversed += '-';
  return {reversed.rbegin(), reversed.rend()};
}

std::optional<std::string> canonical_text(const field& type, std::string_view text) {
  if (type.kind == field_kind::uuid) return uuid_text(text);
  if (type.kind == field_kind::local_datetime) return local_datetime_text(text);
  if (type.is_float()) {
    const auto number = float_from_text(type, text);
    return number ? std::optional(float_text(type, *number)) : std::nullopt;
  }
  if (type.kind == field_kind::long_decimal) {
    const auto units = units_from_text(text, type.scale);
    return units && has_digits(*units, type.max) ? std::optional(units_text(*units, type.scale))
                                                 : std::nullopt;
  }
  const auto us = microseconds_from_text(text);
  return us ? std::optional(microseconds_text(*us)) : std::nullopt;
}

std::optional<bytes> ordered_number(const field& type, std::string_view text) {
  uint128 ordered = 0;
  if (type.is_float()) {
    const auto number = float_from_text(type, text);
    if (!number) return std::nullopt;
    const auto bits = std::bit_cast<std::uint64_t>(*number);
    // The bits of a negative float grow with its magnitude, so all of them are inverted. The
    // other floats get the highest bit, and so sort after the negative ones.
    ordered = (bits & float_sign) != 0 ? ~bits : bits | float_sign;
  } else {
    const auto units = type.kind == field_kind::long_decimal ? units_from_text(text, type.scale)
                                                             : std::nullopt;
    if (!units) return std::nullopt;
    ordered = static_cast<uint128>(*units) ^ decimal_sign;
  }
  bytes raw(ordered_bytes(type));
  for (auto byte = raw.rbegin(); byte != raw.rend(); ++byte, ordered >>= 8)
    *byte = static_cast<std::uint8_t>(ordered);
  return raw;
}

std::optional<std::string> take_ordered_number(const field& type, bytes_view& raw) {
  if (raw.size() < ordered_bytes(type)) return std::nullopt;
  const auto taken = raw.first(ordered_bytes(type));
  raw = raw.subspan(taken.size());
  uint128 ordered = 0;
  for (const auto byte : taken)
    ordered = ordered << 8 | byte;
  const auto bits = static_cast<std::uint64_t>(ordered);
  // The key of a float32 also holds a double. It is written as a float64 at first, and the
  // check below refuses it unless a float32 has exactly this value.
  const auto float_bits = (bits & float_sign) != 0 ? bits ^ float_sign : ~bits;
  const auto text =
      type.is_float()
          ? float_text({.kind = field_kind::float64}, std::bit_cast<double>(float_bits))
          : units_text(static_cast<int128>(ordered ^ decimal_sign), type.scale);
  // Some byte sequences are the encoding of no value, such as a NaN with a payload. They are
  // found by encoding the result again.
  const auto again = ordered_number(type, text);
  if (!again || !std::ranges::equal(*again, taken)) return std::nullopt;
  return type.is_float() ? canonical_text(type, text) : text;
}

bool is_json(std::string_view text) { return json_scanner(text).is_valid(); }

} // namespace tallymesh::contracts
