// Values that are stored as texts. The input is one text, or two with a `|` between them. A
// canonical text stays the same, its key gives it back, and keys have the order of the numbers.
#include "contracts/rows/canonical.hpp"
#include "contracts/rows/row.hpp"

#include <boost/json/parse.hpp>

using namespace tallymesh;
using namespace tallymesh::contracts;

static void check_text(const field& type, std::string_view text) {
  const auto canonical = canonical_text(type, text);
  if (!canonical) return;
  TALLYMESH_INVARIANT(canonical_text(type, *canonical) == canonical);
  TALLYMESH_INVARIANT(canonical->size() <= max_content_bytes(type));
  const auto key = ordered_number(type, text);
  TALLYMESH_INVARIANT(key == ordered_number(type, *canonical));
  if (!key) return;
  bytes_view rest(*key);
  TALLYMESH_INVARIANT(take_ordered_number(type, rest) == canonical && rest.empty());
}

static void check_order(const field& type, std::string_view left, std::string_view right) {
  const auto first = ordered_number(type, left), second = ordered_number(type, right);
  if (!first || !second) return;
  const auto number = [&](std::string_view text) {
    return std::strtod(canonical_text(type, text).value_or("NaN").c_str(), nullptr);
  };
  if (number(left) < number(right)) TALLYMESH_INVARIANT(*first < *second);
}

/// Boost.JSON has limits of its own, so it refuses more.
static void check_json(std::string_view text) {
  boost::json::error_code failure;
  boost::json::parse(text, failure);
  const bool is_valid = is_json(text);
  TALLYMESH_INVARIANT(is_valid || failure);
  if (is_valid) TALLYMESH_INVARIANT(is_json("{\"a\":[" + std::string(text) + "]}"));
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static const field types[] = {{.kind = field_kind::datetime},

                                {.kind = field_kind::local_datetime},
                                {.kind = field_kind::float32},
                                {.kind = field_kind::float64},
                                {.kind = field_kind::uuid},
                                decimal_field(19, 2),
                                decimal_field(38, 0),
                                decimal_field(38, 38)};
  const auto text = as_text(bytes_view(data, size));
  check_json(text);
  for (const auto& type : types) {
    check_text(type, text);
    if (const auto bar = text.find('|'); bar != text.npos)
      check_order(type, text.substr(0, bar), text.substr(bar + 1));
    bytes_view key(data, size);
    if (type.is_float() || type.is_exact_number()) take_ordered_number(type, key);
  }
  return 0;
}
