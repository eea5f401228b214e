#include "tools/tables/reconcile/tolerance.hpp"

#include "configs/mapping/field_rule.hpp"

#include <algorithm>

namespace tallymesh::tally {

namespace {

__extension__ using int128 = __int128;

/// A number is between these, in units of the 18th decimal.
struct number_bounds {
  int128 low = 0, high = 0;
};

std::optional<number_bounds> bounds_of(std::string_view text) {
  constexpr std::size_t max_whole_digits = 19, decimals = 18;
  const bool is_negative = text.starts_with('-');
  if (is_negative || text.starts_with('+')) text.remove_prefix(1);
  const auto whole = text.substr(0, text.find('.'));
  const auto fraction = whole == text ? "0" : text.substr(whole.size() + 1);
  if (!configs::is_digits(whole) || !configs::is_digits(fraction)
      || whole.size() > max_whole_digits)
    return std::nullopt;
  int128 units = 0;
  for (const char digit : whole)
    units = units * 10 + (digit - '0');
  for (std::size_t i = 0; i < decimals; ++i)
    units = units * 10 + (i < fraction.size() ? fraction[i] - '0' : 0);
  // Further decimals are not dropped: they put the number between two neighbouring units.
  const int rest = fraction.find_first_not_of('0', decimals) == fraction.npos ? 0 : 1;
  return is_negative ? number_bounds{-units - rest, -units}
                     : number_bounds{units, units + rest};
}

} // namespace

bool is_decimal_text(std::string_view text) { return bounds_of(text).has_value(); }

bool is_within(std::string_view a, std::string_view b, std::string_view tolerance) {
  const auto x = bounds_of(a), y = bounds_of(b), allowed = bounds_of(tolerance);
  return x && y && allowed && std::max(x->high - y->low, y->high - x->low) <= allowed->low;
}

} // namespace tallymesh::tally
