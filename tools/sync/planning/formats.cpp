#include "tools/sync/planning/formats.hpp"

namespace tallymesh::tally::sync {

std::vector<service_format_change> service_format_changes() {
  // Never remove one: a database can be restored from an old backup.
  return {};
}

} // namespace tallymesh::tally::sync
