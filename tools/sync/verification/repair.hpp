// Repairs the differences that a comparison has found. The repairs go through inbox and outbox,
// so the running process carries them out, by its usual rules. Errors are those of the database
// and the gateway. One thread.
//
// To write the rows directly would be unsafe, because both sides have gone on since the
// comparison. A request in the inbox is fetched when it is applied, and waits for unsent
// changes. An entry in the outbox has the compared values of the chain as its condition, and so
// overwrites no newer change.
#pragma once

#include "tools/sync/machines/repair.hpp"
#include "tools/sync/verification/verification.hpp"

namespace tallymesh::tally::sync {

struct repair {
  std::vector<row_change> inbox{};
  std::vector<cell_row> outbox{};
  std::vector<std::uint64_t> discarded_inserts{}; ///< entries of a table without a key
  std::set<row_key> logged{};                     ///< instead, if the log is read
  std::uint64_t deletes = 0;                      ///< of rows on the other side

  std::uint64_t rows() const {
    return inbox.size() + outbox.size() + discarded_inserts.size() + logged.size();
  }
};

/// `row`: of tally_inbox.
repairing::inbox_state inbox_state_in(const text_row& row);

/// Changes nothing. `source`: the side that is right. `selected`: unless it is empty, only
/// these rows; one without `hex` stands for its table. A row that the database rejects is
/// repaired from there only if it is named.
result<repair> plan_repair(const comparison& compared, side source,
                           const std::set<row_key>& selected, const plan& planned,
                           local_database& local, chain_view& chain);
/// Puts the repairs into the inbox, the outbox or tally_held, and marks their tables as
/// unverified. The repairs are one transaction, so that no reader sees a part of them. Rows
/// without a key follow in a second one.
result<void> start_repairs(std::map<const table_binding*, repair> repairs, const plan& planned,
                           local_database& local);

} // namespace tallymesh::tally::sync
