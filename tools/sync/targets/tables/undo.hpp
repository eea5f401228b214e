// Lists and restores the copies in tally_undo (R4.1). It writes like the applier, so nothing is
// sent. Errors are those of the database. One thread.
//
// Since the chain does not get the restored rows, the application's tables that have them
// become unverified. If a new row has the key of a deleted one, it keeps its shared columns,
// and gets only the local ones of the copy. The values that a restore overwrites, except
// NULL, are copied to tally_undo too.
#pragma once

#include "tools/sync/targets/tables/replica.hpp"

namespace tallymesh::tally::sync {

struct stored_copy {
  std::uint64_t number = 0, created_ms = 0;
  undo_copy copy;
};

struct copy_selection {
  std::vector<std::uint64_t> numbers{};
  std::string table{}; ///< without numbers: empty for all tables
  std::size_t max_copies = SIZE_MAX;
  bool with_undone = true; ///< also what earlier calls of `restore` have overwritten
};

/// The newest first. Errors: also not_found, for a number; malformed.
result<std::vector<stored_copy>> read_copies(local_database& local,
                                             const copy_selection& selected);

struct restored_copies {
  std::uint64_t restored = 0;
  std::map<std::uint64_t, std::string> skipped{}; ///< by number, the reason. These copies stay
};

/// In one transaction. Errors: also refused, if a constraint would not hold at its end.
result<restored_copies> restore(local_database& local, const plan& planned,
                                const std::vector<stored_copy>& copies);

} // namespace tallymesh::tally::sync
