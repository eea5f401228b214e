// Exact numbers of up to 38 digits. A result that does not fit is returned as nothing, unless
// an operand stems from a rounded quotient: then it loses its last decimals. Value type and
// pure functions; any thread.
//
// Quotients are an exception because 1/3 has 20 digits, so (1/3) * (1/3) would already need 40.
// An error would be of no use there, since the value is not exact anyway. A sum or product of
// exact numbers is never rounded.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace tallymesh::tally::sql {

__extension__ using int128 = __int128;

/// `units / 10^scale`.
struct number {
  int128 units = 0;
  int scale = 0;           ///< from 0 to max_scale
  bool is_rounded = false; ///< it stems from a quotient that does not end
  static constexpr int max_digits = 38, max_scale = 76;

  /// Reads "12", "-12.50", ".5" or "1e6".
  static std::optional<number> from_text(std::string_view text);
  std::string to_text() const;
};

/// Less than, equal to or greater than 0. 1.5 equals 1.50.
int compare(number left, number right);

std::optional<number> add(number left, number right);
std::optional<number> subtract(number left, number right);
std::optional<number> multiply(number left, number right);
/// A quotient that does not end is rounded to at least 20 significant digits. `right` is not 0.
std::optional<number> divide(number left, number right);
/// Has the sign of `left`. `right` is not 0.
number remainder(number left, number right);

enum class rounding { half_away_from_zero, toward_zero, down, up };
/// With this many decimals; -2 rounds to hundreds. The result counts as exact.
std::optional<number> rounded(number exact, int decimals, rounding mode);
/// With this many decimals. Nothing if that would change the value.
std::optional<number> with_scale(number exact, int scale);

} // namespace tallymesh::tally::sql
