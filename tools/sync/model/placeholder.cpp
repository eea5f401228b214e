#include "tools/sync/model/placeholder.hpp"

#include "contracts/rows/row.hpp"
#include "messages/base/keys.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

using contracts::field_kind;

constexpr std::string_view stars = "***", uuid_prefix = "00000000-0000-0000-";
constexpr std::size_t random_digits = 16, min_random_digits = 8;

/// Cuts the text, or pads it with stars, to a length that the field takes.
std::string fitted_to(const contracts::field& declared, std::string text) {
  text.resize(std::clamp<std::size_t>(text.size(), declared.min, declared.max), '*');
  return text;
}

/// The placeholder with this random part. `digits` is hexadecimal, or empty for the placeholder
/// that all rows share.
value with_digits(const contracts::field& declared, const std::string& digits) {
  const auto parsed = [&](const std::string& text) {
    const auto found = contracts::value_from_text(declared, text);
    return found ? *found : value();
  };
  switch (declared.kind) {
  case field_kind::text:
    return fitted_to(declared, std::string(stars) + digits);
  case field_kind::bytes:
    return to_bytes(as_bytes(fitted_to(declared, std::string(stars) + digits)));
  case field_kind::int64:
    return std::clamp<std::int64_t>(0, declared.min, declared.max);
  case field_kind::decimal:
    return decimal{std::clamp<std::int64_t>(0, declared.min, declared.max), declared.scale};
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
    return parsed(
        std::string(uuid_prefix)
        + (digits.empty() ? "0000-000000000000" : std::string(digits).insert(4, "-")));
  case field_kind::json:
    return parsed("{}");
  default:
    return parsed("0");
  }
}

} // namespace

bool has_distinct_placeholders(const contracts::field& declared) {
  return declared.kind == field_kind::uuid
         || ((declared.kind == field_kind::text || declared.kind == field_kind::bytes)
             && std::cmp_greater_equal(declared.max, stars.size() + min_random_digits));
}

value placeholder_of(const contracts::field& declared, bool is_distinct) {
  bytes random(is_distinct && has_distinct_placeholders(declared) ? random_digits / 2 : 0);
  if (!random.empty()) random_bytes(random);
  return with_digits(declared, to_hex(random));
}

bool is_placeholder(const contracts::field& declared, const value& content) {
  if (content == with_digits(declared, "")) return true;
  if (declared.kind == field_kind::uuid) return content.to_text().starts_with(uuid_prefix);
  const auto* raw = content.as<bytes>();
  const auto text = raw != nullptr ? std::string(as_text(*raw)) : content.to_text();
  if (!has_distinct_placeholders(declared) || text.size() < stars.size() + min_random_digits)
    return false;
  // We take the random part out of the value, and see whether it yields that very value again.
  const auto digits = text.substr(stars.size(), random_digits);
  return digits.find_first_not_of("0123456789abcdef") == digits.npos
         && content == with_digits(declared, digits);
}

} // namespace tallymesh::tally::sync
