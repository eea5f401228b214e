// What waits for a person, as the node shows it to its administrators, and what they decide
// there. `tally sync run` owns it. One thread.
//
// A decision arrives seconds or minutes after the report that it answers. Meanwhile the row can
// have changed on the chain, or more transactions can wait behind the entry. The person would
// then overwrite or discard what they have never seen (R4.6). So each entry has a version that
// covers what was shown. The decision returns it, and takes effect only if it still holds.
#pragma once

#include "tools/sync/commands/status/status.hpp"

namespace tallymesh::tally::sync {

class console_entries {
public:
  /// For a report. `head`: the height of the chain.
  std::vector<api::sync_entry> describe(const status& now, local_database& local,
                                        const entry_decoder& decoder, std::uint64_t head);

private:
  result<void> count_dependents(const status& now, local_database& local,
                                const entry_decoder& decoder);

  /// By the number of a failed entry, or 0 for the paused deletes: the transactions that a
  /// discard would take too.
  std::map<std::uint64_t, std::uint64_t> dependents_;
  std::chrono::steady_clock::time_point next_count_;
  /// By number and version. A row is read only once for a height, because reads are audited.
  std::map<std::pair<std::uint64_t, std::string>, api::sync_entry> described_;
  std::uint64_t height_ = 0;
};

/// Returns false if its subject is no longer as it was reported. Errors: those of the database
/// and of the node; refused.
result<bool> take_decision(const api::sync_choice& request, const status& now,
                           local_database& local, const entry_decoder& decoder);
/// For the log, such as "entry 17".
std::string subject_of(const api::sync_choice& request);

} // namespace tallymesh::tally::sync
