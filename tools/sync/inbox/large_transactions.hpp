// R2.7: the parts of a large transaction wait in the inbox until its end mark arrives. This
// says which events are parts and marks, and remembers the rows, which the inbox does not have.
// Errors are those of the database. One thread.
#pragma once

#include "tools/sync/survey.hpp"
#include "tools/sync/target.hpp"

namespace tallymesh::tally::sync {

inline const std::string transaction_ends_table = "distribution.transaction_ends";

/// For row_change::awaited. Empty unless the event is of a part.
std::set<std::string> awaited_by(const chain_event& event);

struct ended_transactions {
  std::set<std::string> names;
  std::set<row_key> keys; ///< the rows of the inbox that have waited for them

  /// Takes the names out of what these rows of mirrors wait for. Rows that have waited together
  /// go on waiting for all that one of them waits for. Returns those that are free now.
  std::vector<row_key> release(std::map<row_key, std::set<std::string>>& waiting) const;
};
result<ended_transactions> ended_by(local_database& local, std::span<const chain_event> events);

/// Nothing if the key is of an earlier version, and does not fit any more.
std::optional<row_key> key_of(const table_binding& binding, const json::value& key);

/// The newest values of rows that wait. They save a request for each row, as long as the
/// process runs and they fit into memory.
class waiting_rows {
public:
  /// Call it with all events, in their order. `height`: of the last block.
  void follow(const plan& planned, std::span<const chain_event> events, std::uint64_t height);
  /// As it was after this block. Nothing if it is not known.
  std::optional<json::value> find(const row_key& key, std::uint64_t height) const;

private:
  std::map<row_key, std::string> rows_;
  std::size_t size_bytes_ = 0; ///< of all that was added
  std::uint64_t height_ = 0;
};

} // namespace tallymesh::tally::sync
