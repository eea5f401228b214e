// Repairs the differences that a comparison has found. The repairs go through inbox and outbox,
// so the running process carries them out, by its usual rules. Errors are those of the database
// and the gateway. One thread.
#pragma once

#include "tools/sync/verification/verification.hpp"

namespace tallymesh::tally::sync {

enum class side { chain, local };
constexpr auto names_of(side) { return std::array{"chain", "local"}; }

struct repair {
  std::vector<row_change> inbox{};
  std::vector<cell_row> outbox{};
  std::set<row_key> logged{}; ///< instead, if the log is read
  std::uint64_t deletes = 0;  ///< of rows on the other side

  std::uint64_t rows() const { return inbox.size() + outbox.size() + logged.size(); }
};

/// Changes nothing. `source`: the side that is right. `selected`: unless it is empty, only
/// these rows; one without `hex` stands for its table.
result<repair> plan_repair(const comparison& compared, side source,
                           const std::set<row_key>& selected, const plan& planned,
                           local_database& local, chain_view& chain);
result<void> start_repair(const table_binding& binding, const repair& repairs,
                          const plan& planned, local_database& local);

} // namespace tallymesh::tally::sync
