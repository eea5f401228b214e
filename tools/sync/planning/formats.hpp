// The formats of tally_outbox and the other tables tally_*. A database gets a new one only when
// the mesh has the version for it, so that `tally sync` can go back until then. Any thread.
#pragma once

#include "messages/protocol/release.hpp"
#include "tools/sync/dialects/dialect.hpp"

namespace tallymesh::tally::sync {

constexpr std::uint64_t first_service_format = 4; ///< of release 0.9.0

struct service_format_change {
  mesh_version since = 0;
  /// They run in one transaction. MySQL commits each of them, so they must be safe to repeat.
  statements (*make)(const dialect& sql);
};

/// Each leads to the next format. New tables get the first one, and then these changes.
std::vector<service_format_change> service_format_changes();

} // namespace tallymesh::tally::sync
