#include "tools/sql/values/number.hpp"

#include "contracts/rows/canonical.hpp"

#include <algorithm>
#include <array>
#include <boost/multiprecision/cpp_int.hpp>
#include <charconv>

namespace tallymesh::tally::sql {

namespace {

constexpr int quotient_digits = 20;

constexpr auto powers_of_ten = [] {
  std::array<int128, number::max_digits + 1> powers{1};
  for (std::size_t i = 1; i < powers.size(); ++i)
    powers[i] = powers[i - 1] * 10;
  return powers;
}();
/// Units below this value have room for another digit.
constexpr int128 full_units = powers_of_ten[number::max_digits - 1];

int order_of(int128 left, int128 right) {
  if (left == right) return 0;
  return left < right ? -1 : 1;
}

int sign_of(int128 units) { return order_of(units, 0); }
int128 magnitude_of(int128 units) { return units < 0 ? -units : units; }

std::optional<number> checked(int128 units, int scale, bool is_rounded = false) {
  constexpr auto limit = powers_of_ten.back();
  if (units >= limit || units <= -limit || scale > number::max_scale) return std::nullopt;
  return number{units, scale, is_rounded};
}

/// `scale` is at least that of `exact`.
std::optional<number> widened(number exact, int scale) {
  const int digits = scale - exact.scale;
  if (digits == 0 || exact.units == 0) return checked(exact.units, scale);
  int128 units = 0;
  if (digits > number::max_digits
      || __builtin_mul_overflow(exact.units, powers_of_ten[digits], &units))
    return std::nullopt;
  return checked(units, scale);
}

/// Gives both the same scale. False if one does not fit then. The number that is widened loses
/// `is_rounded`, so callers read that flag first.
bool align(number& left, number& right) {
  if (left.scale == right.scale) return true;
  auto& shorter = left.scale < right.scale ? left : right;
  const auto longer = widened(shorter, std::max(left.scale, right.scale));
  if (longer) shorter = *longer;
  return longer.has_value();
}

/// Holds each sum and product of two numbers.
using wide_units = boost::multiprecision::int512_t;

wide_units units_at(number exact, int scale) {
  return exact.units * pow(wide_units(10), static_cast<unsigned>(scale - exact.scale));
}

/// Rounds a result that is too long for a `number`, and drops as few decimals as it must.
/// Nothing if digits before the point would be lost, or if fewer digits remain than a quotient
/// has.
std::optional<number> shortened(const wide_units& units, int scale) {
  const wide_units magnitude = abs(units);
  int dropped = std::max(scale - number::max_scale, 0);
  wide_units unit = pow(wide_units(10), static_cast<unsigned>(dropped));
  // Drop one more digit as long as the rounded result would have more than 38.
  for (; magnitude + unit / 2 >= unit * powers_of_ten.back(); ++dropped)
    unit *= 10;
  const auto rounded_units = static_cast<int128>((magnitude + unit / 2) / unit);
  const bool is_too_small =
      dropped > 0 && magnitude != 0 && rounded_units < powers_of_ten[quotient_digits - 1];
  if (dropped > scale || is_too_small) return std::nullopt;
  return number{rounded_units * units.sign(), scale - dropped, /*is_rounded=*/true};
}

/// One step of a long division.
int128 next_digit(int128& rest, int128 divisor) {
  if (rest < full_units) {
    const auto digit = rest * 10 / divisor;
    rest = rest * 10 - digit * divisor;
    return digit;
  }
  const wide_units tenfold = wide_units(rest) * 10;
  rest = static_cast<int128>(tenfold % divisor);
  return static_cast<int128>(tenfold / divisor);
}

std::optional<int> exponent_in(std::string_view text) {
  if (text.starts_with('+')) text.remove_prefix(1);
  int exponent = 0;
  const auto* end = text.data() + text.size();
  const auto read = std::from_chars(text.data(), end, exponent);
  if (read.ec != std::errc{} || read.ptr != end || exponent > number::max_scale
      || exponent < -number::max_scale)
    return std::nullopt;
  return exponent;
}

} // namespace

std::optional<number> number::from_text(std::string_view text) {
  const bool is_negative = text.starts_with('-');
  if (is_negative || text.starts_with('+')) text.remove_prefix(1);
  const auto digits = text.substr(0, text.find_first_of("eE"));
  const auto exponent = digits == text ? 0 : exponent_in(text.substr(digits.size() + 1));
  if (!exponent || digits.empty() || digits == ".") return std::nullopt;
  const auto point = digits.find('.');
  // Until the end, the scale can be negative: "1e6" is 1 with the scale -6.
  number read{0, -*exponent};
  for (std::size_t i = 0; i < digits.size(); ++i) {
    if (i == point) continue;
    if (digits[i] < '0' || digits[i] > '9' || read.units >= full_units) return std::nullopt;
    read.units = read.units * 10 + (digits[i] - '0');
    // Without a point, `point` is npos, and no digit is a decimal.
    if (i > point) ++read.scale;
  }
  if (is_negative) read.units = -read.units;
  return widened(read, std::max(read.scale, 0));
}

std::string number::to_text() const { return contracts::units_text(units, scale); }

int compare(number left, number right) {
  if (align(left, right)) return order_of(left.units, right.units);
  // One of them has overflowed when it was widened to the scale of the other. So it has the
  // larger magnitude, and its sign decides.
  return left.scale < right.scale ? sign_of(left.units) : -sign_of(right.units);
}

std::optional<number> add(number left, number right) {
  const bool is_rounded = left.is_rounded || right.is_rounded;
  const int scale = std::max(left.scale, right.scale);
  int128 units = 0;
  if (align(left, right) && !__builtin_add_overflow(left.units, right.units, &units))
    if (const auto sum = checked(units, scale, is_rounded)) return sum;
  if (!is_rounded) return std::nullopt;
  return shortened(units_at(left, scale) + units_at(right, scale), scale);
}

std::optional<number> subtract(number left, number right) {
  right.units = -right.units;
  return add(left, right);
}

std::optional<number> multiply(number left, number right) {
  const bool is_rounded = left.is_rounded || right.is_rounded;
  const int scale = left.scale + right.scale;
  int128 units = 0;
  if (!__builtin_mul_overflow(left.units, right.units, &units))
    if (const auto product = checked(units, scale, is_rounded)) return product;
  if (!is_rounded) return std::nullopt;
  return shortened(wide_units(left.units) * right.units, scale);
}

/// A long division. It appends digits until the quotient has at least the scale of `left`, and
/// either ends or has `quotient_digits` significant digits, as far as 38 digits allow. The last
/// one is rounded half away from zero.
std::optional<number> divide(number left, number right) {
  const auto dividend = magnitude_of(left.units), divisor = magnitude_of(right.units);
  auto units = dividend / divisor, rest = dividend % divisor;
  int scale = left.scale - right.scale;
  while (units < full_units
         && (scale < left.scale || (rest != 0 && units < powers_of_ten[quotient_digits - 1]))) {
    units = units * 10 + next_digit(rest, divisor);
    ++scale;
  }
  // A negative scale is left only if the quotient has more than 38 digits before the point.
  if (scale < 0) return std::nullopt;
  // This is 2 * rest >= divisor, which could overflow.
  if (rest >= divisor - rest) ++units;
  return checked(units * sign_of(left.units) * sign_of(right.units), scale,
                 rest != 0 || left.is_rounded || right.is_rounded);
}

number remainder(number left, number right) {
  const bool is_rounded = left.is_rounded || right.is_rounded;
  const int scale = std::max(left.scale, right.scale);
  if (align(left, right)) return {left.units % right.units, scale, is_rounded};
  return {static_cast<int128>(units_at(left, scale) % units_at(right, scale)), scale,
          is_rounded};
}

std::optional<number> rounded(number exact, int decimals, rounding mode) {
  if (decimals >= exact.scale) return widened(exact, decimals);
  const int dropped = exact.scale - decimals;
  // The powers of ten end at 10^38. If more digits are dropped, that power still makes all
  // units the rest, but they are always less than half of the true unit.
  const bool drops_all = dropped > number::max_digits;
  const auto unit = powers_of_ten[std::min(dropped, number::max_digits)];
  const auto rest = exact.units % unit;
  const bool is_half = !drops_all && magnitude_of(rest) >= unit / 2;
  const bool rounds_away_from_zero = (mode == rounding::half_away_from_zero && is_half)
                                     || (mode == rounding::down && rest < 0)
                                     || (mode == rounding::up && rest > 0);
  // A number cannot have a negative scale, so 12 hundreds become 1200.
  return widened({exact.units / unit + (rounds_away_from_zero ? sign_of(rest) : 0), decimals},
                 std::max(decimals, 0));
}

std::optional<number> with_scale(number exact, int scale) {
  const auto scaled = rounded(exact, scale, rounding::toward_zero);
  return scaled && compare(*scaled, exact) == 0 ? scaled : std::nullopt;
}

} // namespace tallymesh::tally::sql
