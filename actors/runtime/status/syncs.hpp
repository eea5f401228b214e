// What the processes of `tally sync` have last reported to this node. The gateway writes it,
// and reads it like the introspector. It is only in memory. Any thread.
#pragma once

#include "messages/value.hpp"

#include <algorithm>
#include <chrono>
#include <map>
#include <mutex>

namespace tallymesh::node {

struct sync_state {
  /// An entry of the outbox that waits for a person.
  struct stuck_entry {
    std::int64_t number = 0;
    std::string status, reason, table;
    value_map row;
  };
  static constexpr std::size_t max_entries = 20;

  std::string name, account;
  std::string state;   ///< loading, running, paused, failing or stopped
  std::string problem; ///< can quote values, so it is only for `account`
  std::int64_t lag_blocks = 0, pending = 0, oldest_pending_ms = 0;
  std::int64_t refused = 0, conflicts = 0, rejected = 0;
  std::vector<stuck_entry> entries;
  std::chrono::steady_clock::time_point reported = std::chrono::steady_clock::now();

  std::chrono::milliseconds age() const {
    return std::chrono::floor<std::chrono::milliseconds>(std::chrono::steady_clock::now()
                                                         - reported);
  }
  /// A process reports every few seconds.
  bool is_silent() const { return age() > std::chrono::seconds(60); }
};

class sync_board {
public:
  static constexpr std::ptrdiff_t max_per_account = 8;
  static constexpr std::size_t max_syncs = 256;

  /// False if there are too many.
  bool set(sync_state report) {
    const std::lock_guard guard(lock_);
    const std::pair key{report.account, report.name};
    const auto is_own = [&](const auto& each) { return each.first.first == key.first; };
    if (!all_.contains(key)
        && (all_.size() >= max_syncs || std::ranges::count_if(all_, is_own) >= max_per_account))
      return false;
    all_.insert_or_assign(key, std::move(report));
    return true;
  }
  void remove(const std::string& account, const std::string& name) {
    const std::lock_guard guard(lock_);
    all_.erase({account, name});
  }
  /// The entries of a silent process are dropped, because their rows may have been erased.
  std::vector<sync_state> all() const {
    const std::lock_guard guard(lock_);
    std::vector<sync_state> reports;
    for (auto& [key, each] : all_) {
      if (each.is_silent()) each.entries.clear();
      reports.push_back(each);
    }
    return reports;
  }

private:
  mutable std::mutex lock_;
  mutable std::map<std::pair<std::string, std::string>, sync_state> all_;
};

} // namespace tallymesh::node
