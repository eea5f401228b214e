// A record of Kafka, as its reader hands it to the decoder. Value type; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace tallymesh::tally::sync::debezium {

/// The connector in the `source` of our own events, and a header of all our records.
inline const std::string own_connector = "tallymesh";

/// Its texts are valid until the next one is read.
struct record {
  std::int64_t offset = 0;
  std::uint64_t written_ms = 0; ///< by the producer's clock
  std::string_view key{};
  std::optional<std::string_view> value{};     ///< none: a tombstone
  std::optional<std::string_view> other_key{}; ///< the header with its old or its new key
  std::string_view owner{};                    ///< the header `own_connector`
};

} // namespace tallymesh::tally::sync::debezium
