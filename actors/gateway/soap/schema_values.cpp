#include "actors/gateway/soap/schema_values.hpp"

#include "contracts/rows/dates.hpp"
#include "messages/base/ascii.hpp"

#include <sodium.h>

namespace tallymesh::gateway::soap {

namespace {

constexpr auto* whitespace = " \t\r\n";
constexpr auto* decimal_digits = "0123456789";
constexpr std::size_t date_bytes = 10, seconds_end = 19; // of 2026-11-05T08:30:00

std::string integer_text(std::string text) {
  if (text.starts_with('+') && text.find_first_of(decimal_digits) == 1) text.erase(0, 1);
  return text;
}

/// XML Schema allows "5." and ".5". A contract needs a digit on both sides of the point.
std::string decimal_text(std::string text) {
  const auto point = text.find('.');
  if (point == text.npos || text.find_first_of(decimal_digits) == text.npos) return text;
  if (point + 1 == text.size()) return text + '0';
  if (point == text.find_first_not_of("+-")) text.insert(point, 1, '0');
  return text;
}

/// XML Schema allows a time zone after a date: 2026-11-05+08:00. We drop it, because the client
/// means this day in any case. To check that the rest is a time zone, we parse it behind an
/// arbitrary time. A fraction of a second would pass that check too, so we exclude it first.
std::string date_text(std::string text) {
  if (text.size() <= date_bytes || text[date_bytes] == '.') return text;
  if (contracts::datetime_from_text("2000-01-01T00:00:00" + text.substr(date_bytes)))
    text.resize(date_bytes);
  return text;
}

std::string datetime_text(std::string text) {
  constexpr auto fraction_end = seconds_end + 7; // after the point and six decimals
  constexpr std::int64_t day_ms = 24 * 60 * 60 * 1000;
  if (text.size() <= seconds_end) return text;
  const auto zone = std::min(text.find_first_of("Z+-", seconds_end), text.size());
  // 24:00:00 is the midnight that ends the day, so we parse 00:00:00 and add a day. Only zeros
  // may follow as its fraction, and then a time zone must. Without a zone, it is not converted.
  if (text.compare(date_bytes, 9, "T24:00:00") == 0
      && text.find_first_not_of(".0", seconds_end) == zone) {
    const auto start =
        contracts::datetime_from_text(std::string(text).replace(date_bytes, 3, "T00"));
    const bool is_valid = start && *start + day_ms <= contracts::max_datetime_ms;
    return is_valid ? contracts::datetime_text(*start + day_ms) : text;
  }
  // .NET writes seven decimals, and a contract takes at most six. We cut off the others.
  if (text[seconds_end] == '.' && zone > fraction_end
      && std::min(text.find_first_not_of(decimal_digits, seconds_end + 1), text.size()) == zone)
    text.erase(fraction_end, zone - fraction_end);
  return text;
}

/// Treats it as a time in UTC. One that has an offset then has two, and stays invalid.
std::string schema_local_datetime_text(const std::string& text) {
  auto as_utc = datetime_text(text + 'Z');
  as_utc.pop_back();
  return as_utc;
}

/// Encoded messages name the type of a value, and send bytes as Base64.
bool is_base64(const text::xml_element& element) {
  const auto* type = element.attribute("type");
  if (type == nullptr) return false;
  const auto name = trim(std::string_view(*type).substr(type->find(':') + 1)); // npos + 1 is 0
  return name == "base64Binary" || name == "base64";
}

std::string base64_as_hex(std::string_view text) {
  bytes raw(text.size() + 1);
  std::size_t size = 0;
  if (sodium_base642bin(raw.data(), raw.size(), text.data(), text.size(), whitespace, &size,
                        nullptr, sodium_base64_VARIANT_ORIGINAL)
      != 0)
    return "invalid Base64"; // the text itself could be valid hexadecimal
  raw.resize(size);
  return to_hex(raw);
}

} // namespace

bool has_flag(const text::xml_element& element, std::string_view attribute) {
  const auto* flag = element.attribute(attribute);
  return flag != nullptr && (trim(*flag) == "true" || trim(*flag) == "1");
}

std::string plain_text(const contracts::field& type, const text::xml_element& element) {
  using contracts::field_kind;
  const std::string text(trim(element.text));
  switch (type.kind) {
  case field_kind::int64:
    return integer_text(text);
  case field_kind::decimal:
  case field_kind::long_decimal:
    return decimal_text(text);
  case field_kind::boolean:
    if (text == "1") return "true";
    if (text == "0") return "false";
    return text;
  case field_kind::bytes:
    return is_base64(element) ? base64_as_hex(text) : text;
  case field_kind::date:
    return date_text(text);
  case field_kind::datetime:
    return datetime_text(text);
  case field_kind::local_datetime:
    return schema_local_datetime_text(text);
  case field_kind::float32:
  case field_kind::float64:
  case field_kind::uuid:
    return text;
  case field_kind::json:
  case field_kind::text:
  case field_kind::one_of:
  case field_kind::list:
  case field_kind::record:
    break;
  }
  return element.text;
}

std::string schema_text(const contracts::field& type, const value& content) {
  const auto text = content.to_text();
  if (!type.is_float() || !text.ends_with("Infinity")) return text;
  return text.starts_with('-') ? "-INF" : "INF";
}

} // namespace tallymesh::gateway::soap
