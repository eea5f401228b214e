// Knows which statements the sessions of this process are waiting for. Requests to the node,
// to Kafka and to a bucket have timeouts, and then fail with their name. A statement has none:
// a load can take hours, and a commit that waits for a standby must not be cancelled, because
// it would become visible without being safe. So it is named while it lasts. Any thread.
#pragma once

#include "tools/tables/database/session.hpp"

#include <chrono>

namespace tallymesh::tally::sync {

std::unique_ptr<database::session> watched(std::unique_ptr<database::session> session);

struct awaited_statement {
  std::string beginning; ///< without values
  std::chrono::milliseconds waited;
};
/// Of all watched sessions, the one whose database has been silent for the longest time.
std::optional<awaited_statement> longest_awaited_statement();

} // namespace tallymesh::tally::sync
