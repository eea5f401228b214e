// Types that are stored as texts, although they are no texts: times, long decimals, floats,
// UUIDs and JSON. Lua cannot compute with them, so no rounding can differ between nodes. Except
// in JSON, each value has one text, so that equal values have equal digests. Pure functions;
// any thread.
#pragma once

#include "contracts/model/contract.hpp"

namespace tallymesh::contracts {

__extension__ using int128 = __int128;

/// The stored text for another notation of a value. Nothing if it is no value of this type,
/// which must have `has_canonical_text`. Only a float is rounded: to the nearest one.
std::optional<std::string> canonical_text(const field& type, std::string_view text);

/// Reads "-12.5" as units of 10^-scale. Nothing if that needs rounding, or more than 38 digits.
std::optional<int128> units_from_text(std::string_view text, int scale);
std::string units_text(int128 units, int scale);

/// A long decimal or a float as bytes that sort like the numbers. NaN is the greatest. Nothing
/// for other types, and for a text that is no such number.
std::optional<bytes> ordered_number(const field& type, std::string_view text);

/// Takes such bytes from the start of `raw`, and returns their canonical text.
std::optional<std::string> take_ordered_number(const field& type, bytes_view& raw);

/// Whether this is one value by the grammar of RFC 8259, at any depth. It does not check UTF-8.
/// We use no library for this, because libraries differ in their limits for numbers and
/// escapes, and all nodes must agree.
bool is_json(std::string_view text);

} // namespace tallymesh::contracts
