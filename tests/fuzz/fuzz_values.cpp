// Decoding arguments, rows and texts. The first byte selects one.
#include "messages/encoding/encoded_map.hpp"
#include "messages/results/receipt.hpp"
#include "messages/results/table_page.hpp"
#include "tests/fuzz/fuzz_input.hpp"

using namespace tallymesh;

static void read_decimal(std::string_view text, std::uint8_t scale) {
  if (const auto read = decimal::from_text(text, scale))
    TALLYMESH_INVARIANT(decimal::from_text(read->to_text(), scale) == read);
}

static void compare_decoders(bytes_view input) {
  const auto decoded = decode<value_map>(input);
  const auto kept = decode<encoded_map>(input);
  if (const auto row = decode_row(input))
    fuzzing::require_same(encode(*row), without_salt(input));
  TALLYMESH_INVARIANT(decoded.has_value() == kept.has_value());
  if (!kept) return;
  for (const auto& [name, each] : *decoded)
    TALLYMESH_INVARIANT(map_view(*kept).value_of(name) == each);
}

static void read_hex(std::string_view text) {
  if (const auto raw = from_hex(text)) TALLYMESH_INVARIANT(from_hex(to_hex(*raw)) == raw);
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const bytes_view input(data + 1, size - 1);
  switch (data[0] % 32) {
  case 0:
    fuzzing::require_canonical<value>(input);
    break;
  case 1:
    fuzzing::require_canonical<value_map>(input);
    compare_decoders(input);
    break;
  case 2:
    fuzzing::require_canonical<operation>(input);
    break;
  case 3:
    read_hex(as_text(input));
    break;
  case 31:
    fuzzing::require_canonical<table_page>(input);
    break;
  default:
    read_decimal(as_text(input), static_cast<std::uint8_t>(data[0] % 32 - 4));
    break;
  }
  return 0;
}
