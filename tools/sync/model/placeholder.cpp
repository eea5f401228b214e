#include "tools/sync/model/placeholder.hpp"

#include "contracts/rows/row.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

/// `pattern` is cut at its beginning, or filled up there.
static std::string fitted_to(const contracts::field& declared, const std::string& pattern) {
  const auto size = std::clamp<std::size_t>(pattern.size(), declared.min, declared.max);
  return size <= pattern.size() ? pattern.substr(pattern.size() - size)
                                : std::string(size - pattern.size(), '*') + pattern;
}

/// A distinct one is in the highest or lowest sixteenth of the range, which real data avoids.
static std::int64_t placeholder_units(const contracts::field& declared,
                                      const std::optional<digest>& distinct) {
  if (!distinct) return std::clamp<std::int64_t>(0, declared.min, declared.max);
  std::uint64_t number = 0;
  for (const auto byte : std::span(distinct->raw).first(8))
    number = number << 8 | byte;
  const auto range =
      static_cast<std::uint64_t>(declared.max) - static_cast<std::uint64_t>(declared.min);
  const auto offset = static_cast<std::int64_t>(number % (range / 16 + 1));
  return declared.min < 0 ? declared.min + offset : declared.max - offset;
}

value placeholder_of(const contracts::field& declared, const std::optional<digest>& distinct) {
  if (!distinct && !declared.default_value.is_null()) return declared.default_value;
  const auto digits = distinct.value_or(digest()).hex();
  const auto stars = distinct ? "***" + digits.substr(0, 16) : "***";
  const auto parsed = [&](const std::string& text) {
    const auto found = value_from_text(declared, text);
    return found ? *found : value();
  };
  using contracts::field_kind;
  switch (declared.kind) {
  case field_kind::text:
    return fitted_to(declared, stars);
  case field_kind::bytes:
    return to_bytes(as_bytes(fitted_to(declared, stars)));
  case field_kind::int64:
    return placeholder_units(declared, distinct);
  case field_kind::decimal:
    return decimal{placeholder_units(declared, distinct), declared.scale};
  case field_kind::boolean:
    return false;
  case field_kind::one_of:
    return declared.choices.front();
  case field_kind::date:
    return parsed("1970-01-01");
  case field_kind::datetime: // the day before is out of MySQL's range in some zones
    return parsed("1970-01-02T00:00:00Z");
  case field_kind::local_datetime:
    return parsed("1970-01-02T00:00:00");
  case field_kind::uuid:
    return parsed(digits.substr(0, 8) + '-' + digits.substr(8, 4) + '-' + digits.substr(12, 4)
                  + '-' + digits.substr(16, 4) + '-' + digits.substr(20, 12));
  case field_kind::json:
    return parsed("{}");
  default:
    return parsed("0");
  }
}

} // namespace tallymesh::tally::sync
