// What waits for a person, as the node shows it to its administrators, and what they decide
// there. `tally sync run` owns it. One thread.
#pragma once

#include "tools/sync/commands/status.hpp"

namespace tallymesh::tally::sync {

class console_entries {
public:
  /// For a report. `head`: the height of the chain.
  std::vector<api::sync_entry> describe(const status& now, chain_view& chain,
                                        std::uint64_t head);

private:
  /// By number and version. A row is read only once for a height, because reads are audited.
  std::map<std::pair<std::uint64_t, std::string>, api::sync_entry> described_;
  std::uint64_t height_ = 0;
};

/// Returns false if its subject is no longer as it was reported. Errors: those of the database
/// and of the node; refused.
result<bool> take_decision(const api::sync_choice& request, const status& now,
                           local_database& local, chain_view& chain);
/// For the log, such as "entry 17".
std::string subject_of(const api::sync_choice& request);

} // namespace tallymesh::tally::sync
