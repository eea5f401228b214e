// What the processes of `tally sync` have last reported to this node, and what its
// administrators ask them to do. The gateway writes and reads it, and the maintenance actor
// removes values from it after an erasure. It is only in memory. Any thread.
//
// The node cannot call such a process. So a decision waits here, and the process gets it in the
// answer to its next report. A later report has the outcome. A decision names the version of
// the entry that the administrator has seen, so that it cannot apply to one that has changed
// since.
#pragma once

#include "messages/base/result.hpp"
#include "messages/encoding/value.hpp"

#include <algorithm>
#include <chrono>
#include <map>
#include <mutex>

namespace tallymesh::node {

/// What an administrator has decided about one version of an entry of the outbox.
struct sync_decision {
  static constexpr std::chrono::minutes timeout{2}, shown_for{15};

  std::int64_t number = 0;
  std::string version;
  std::string action;            ///< retry, overwrite or discard
  std::string state = "pending"; ///< then done, changed, failed or expired
  std::string author{};
  std::chrono::steady_clock::time_point requested = std::chrono::steady_clock::now();

  bool is_pending() const { return state == "pending"; }
  bool has_same_entry(const sync_decision& other) const {
    return number == other.number && version == other.version;
  }
};

struct sync_state {
  /// An entry of the outbox that waits for a person.
  struct stuck_entry {
    std::int64_t number = 0;
    std::string status, reason, table;
    value_map row;
    std::string version; ///< changes with each decision; empty if the process takes none
    value_map before{};
    std::string action{};
    std::int64_t time_ms = 0;
    std::uint64_t rows = 0; ///< if it stands for the paused deletes of its table
  };
  static constexpr std::size_t max_entries = 20;

  std::string name, account;
  std::string state;   ///< loading, running, paused, failing or stopped
  std::string problem; ///< can quote values, so it is only for `account`
  std::uint64_t lag_blocks = 0, pending = 0, oldest_pending_ms = 0;
  std::uint64_t refused = 0, conflicts = 0, rejected = 0;
  std::uint64_t unverified = 0; ///< tables that may differ from the chain
  std::optional<std::uint64_t> retained_log_bytes;
  /// Which database sends, so that a copy of it can notice the original. Empty if the process
  /// cannot reach it.
  std::string instance, location;
  std::vector<stuck_entry> entries;
  std::vector<sync_decision> decisions; ///< at most max_entries, the oldest first
  std::chrono::steady_clock::time_point reported = std::chrono::steady_clock::now();
  std::string hosted_party{};                    ///< of `account`, if this node hosts it
  std::optional<std::uint64_t> applied_height{}; ///< none if no table is known to receive

  std::chrono::milliseconds age() const {
    return std::chrono::floor<std::chrono::milliseconds>(std::chrono::steady_clock::now()
                                                         - reported);
  }
  /// A process reports every few seconds.
  bool is_silent() const { return age() > std::chrono::seconds(60); }
};

class sync_registry {
public:
  static constexpr std::ptrdiff_t max_per_account = 8;
  /// A hosted party counts as one account. Hosted parties have their own total.
  static constexpr std::ptrdiff_t max_syncs = 256, max_hosted_syncs = 1024;

  /// `report.decisions` has the outcomes of earlier ones. Returns those that are still pending;
  /// nothing if there are too many synchronisations.
  std::optional<std::vector<sync_decision>> set(sync_state report) {
    const std::lock_guard guard(lock_);
    const std::pair key{report.account, report.name};
    if (!all_.contains(key) && !has_room_for(report)) return std::nullopt;
    auto& stored = all_[key];
    // The new report replaces the stored one, but the list of decisions is ours and stays. What
    // the report has in that member are the outcomes that the process tells us.
    const auto outcomes = std::exchange(report.decisions, std::move(stored.decisions));
    if (!report.applied_height) report.applied_height = stored.applied_height;
    stored = std::move(report);
    expire(stored);
    std::vector<sync_decision> pending;
    for (auto& each : stored.decisions) {
      for (const auto& outcome : outcomes)
        if (each.has_same_entry(outcome) && each.action == outcome.action
            && each.state != "done")
          each.state = outcome.state;
      if (each.is_pending()) pending.push_back(each);
    }
    return pending;
  }
  /// Can be repeated. Errors: not_found, conflict, overloaded.
  result<void> decide(const std::string& account, const std::string& name,
                      sync_decision decision) {
    const std::lock_guard guard(lock_);
    const auto found = all_.find({account, name});
    if (found == all_.end())
      return make_error(errc::not_found, "no such synchronisation; see GET /v1/syncs");
    auto& sync = found->second;
    expire(sync);
    auto& list = sync.decisions;
    const auto is_same = [&](const auto& each) { return each.has_same_entry(decision); };
    for (const auto& each : list) {
      if (!is_same(each) || !(each.is_pending() || each.state == "done")) continue;
      if (each.action == decision.action) return {};
      return make_error(errc::conflict, each.author + " has already decided on this entry");
    }
    const auto entry =
        std::ranges::find(sync.entries, decision.number, &sync_state::stuck_entry::number);
    if (entry == sync.entries.end() || entry->version != decision.version)
      return make_error(errc::conflict, "the entry has changed; look at it again");
    if (decision.action == "overwrite" && entry->status != "conflict")
      return make_error(errc::conflict, "only a conflict can be overwritten; use retry");
    std::erase_if(list, is_same);
    if (list.size() >= sync_state::max_entries) {
      const auto oldest = std::ranges::find(list, false, &sync_decision::is_pending);
      if (oldest == list.end())
        return make_error(errc::overloaded, "too many decisions are pending; try again later");
      list.erase(oldest);
    }
    list.push_back(std::move(decision));
    return {};
  }
  void remove(const std::string& account, const std::string& name) {
    const std::lock_guard guard(lock_);
    all_.erase({account, name});
  }
  /// Called after an erasure in this table. Removes the table's rows from all entries, and all
  /// problems, because these can quote values. A process that runs reports again what is still
  /// true.
  void forget_values(const std::string& table) {
    const std::lock_guard guard(lock_);
    for (auto& [key, sync] : all_) {
      sync.problem.clear();
      for (auto& entry : sync.entries)
        if (entry.table == table) entry.row = entry.before = {};
    }
  }

  std::vector<sync_state> all() const {
    const std::lock_guard guard(lock_);
    std::vector<sync_state> reports;
    for (auto& [key, each] : all_) {
      expire(each);
      reports.push_back(each);
    }
    return reports;
  }

private:
  bool has_room_for(const sync_state& added) const {
    const bool is_hosted = !added.hosted_party.empty();
    std::ptrdiff_t of_kind = 0, of_owner = 0;
    for (const auto& [key, sync] : all_) {
      if (sync.hosted_party.empty() == added.hosted_party.empty()) ++of_kind;
      const bool has_same_owner =
          is_hosted ? sync.hosted_party == added.hosted_party : sync.account == added.account;
      if (has_same_owner) ++of_owner;
    }
    return of_kind < (is_hosted ? max_hosted_syncs : max_syncs) && of_owner < max_per_account;
  }

  /// The entries of a silent process are dropped, because their rows may have been erased.
  static void expire(sync_state& sync) {
    if (sync.is_silent()) sync.entries.clear();
    const auto now = std::chrono::steady_clock::now();
    std::erase_if(sync.decisions, [&](const auto& each) {
      return now - each.requested > sync_decision::shown_for;
    });
    for (auto& each : sync.decisions)
      if (each.is_pending() && now - each.requested > sync_decision::timeout)
        each.state = "expired";
  }

  mutable std::mutex lock_;
  mutable std::map<std::pair<std::string, std::string>, sync_state> all_;
};

} // namespace tallymesh::node
