// Writes the rows and changes of one table of the chain as Debezium's change events, in JSON
// with schemas. It is pure, except that each event has the time of its encoding. Any thread.
#pragma once

#include "tools/sync/debezium/decoder.hpp"

namespace tallymesh::tally::sync::debezium {

/// What `source` says about an event.
struct event_origin {
  std::uint64_t height = 0, number = 0; ///< its place in the block; 0 in a snapshot
  std::int64_t time_ms = 0;
  std::string author{}, operation{}; ///< empty in a snapshot
  bool is_erasure = false;
};

class encoder {
public:
  /// `fields`: the key first. They and `declared` must outlive it.
  encoder(std::string chain, const std::string& topic, const contracts::table& declared,
          std::vector<const contracts::field*> fields);

  std::string key_of(const value_map& row) const;
  /// `operation`: r, c, u or d. A row can be null. A value that is encrypted, NaN or infinite
  /// becomes null, and `source.omitted` names its field. So does a value of an earlier type
  /// that does not fit the present encoding; a string takes the text of any value.
  std::string event_of(char operation, const value_map* before, const value_map* after,
                       const event_origin& origin) const;

private:
  std::string chain_;
  const contracts::table& declared_;
  std::vector<const contracts::field*> fields_;
  std::string key_start_, value_start_; ///< up to the payload
};

} // namespace tallymesh::tally::sync::debezium
