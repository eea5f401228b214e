// Finds duplicate keys in JSON objects. JSON parsers silently keep the last value and drop the
// others. Pure; any thread.
#pragma once

#include <optional>
#include <string_view>

namespace tallymesh {

/// The first duplicate key, as written in `text`, which must be valid JSON. A key is compared
/// only with the first 256 keys of its object.
std::optional<std::string_view> repeated_key(std::string_view text);

} // namespace tallymesh
