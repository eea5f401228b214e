// Entries whose effect a later entry of the same row takes over, before the sender gets them.
// Pure; any thread.
#pragma once

#include "tools/sync/machines/entry.hpp"

#include <span>

namespace tallymesh::tally::sync {

/// `later` becomes an update from the old row of `earlier`, which ends without an effect.
struct superseding {
  std::uint64_t earlier = 0, later = 0; ///< numbers
};

/// R7.9: in tables with counters, the deletes whose transaction next inserts the same
/// key, as REPLACE does. `window` ascends.
std::vector<superseding> replaced_rows(std::span<const entry> window);

/// An entry that is refused, in conflict or waiting.
struct stuck_entry {
  entry change;
  bool is_cause = true; ///< false: it is held up only by its transaction, or by another entry
};

/// R7.10: how the window gets past stuck entries.
struct way_past {
  std::set<row_key> free_rows{};         ///< their stuck entries hold nothing up
  std::vector<superseding> superseded{}; ///< `earlier` ends only when `later` is done
};
/// Gives the entries that supersede another its old row. `stuck` has all stuck entries of each
/// of its keys.
way_past pass_stuck_entries(std::span<const stuck_entry> stuck, std::span<entry> window);

} // namespace tallymesh::tally::sync
