// What this node has heard about the copies of its parties. The gateway writes it, and the
// maintenance actor reports its changes on the chain. It is only in memory. Many workers of the
// gateway write it while they answer a request, and it must outlast a restart of either actor,
// so it is in the node's context and not in an actor. Any thread.
#pragma once

#include "contracts/builtin/copy_reports.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <mutex>

namespace tallymesh::node {

/// The last report of a process of `tally sync`.
struct observed_sync {
  enum class phase { working, loading, failing, stopped };

  std::string account; ///< without its party
  std::string file_name;
  phase process = phase::working;
  /// In the order of their names. Empty if the process has not got as far as its tables.
  std::vector<contracts::copy_reports::table_report> tables{};
  std::optional<block_height> applied_height{}; ///< none if no table receives
  std::int64_t max_lag_ms = 0;
  std::int64_t reported_wall_ms = 0;
  std::chrono::steady_clock::time_point reported = std::chrono::steady_clock::now();
};

class observed_syncs {
public:
  using copy_id = contracts::copy_reports::copy_id;
  /// A copy that does not fit is not observed, and so is shown as unknown.
  static constexpr std::size_t max_tables_of_party = 10'000;

  /// A process that fails or stops may not know its tables, for example if its database is
  /// down. Its report then keeps the tables of the earlier one, so that these show the failure.
  void set(const copy_id& id, observed_sync report) {
    const std::lock_guard guard(lock_);
    auto& of_party = by_party_[id.party];
    if (const auto earlier = of_party.extract(id.name);
        earlier && report.tables.empty() && report.process != observed_sync::phase::working) {
      report.tables = std::move(earlier.mapped().tables);
      report.applied_height = earlier.mapped().applied_height;
      report.max_lag_ms = earlier.mapped().max_lag_ms;
    }
    auto tables = report.tables.size();
    for (const auto& [name, other] : of_party)
      tables += other.tables.size();
    if (tables <= max_tables_of_party) of_party.emplace(id.name, std::move(report));
  }

  /// A process that fails before it has read its database does not know the name of its copy.
  /// This returns the one that the same file has had, or else the file's own name. Empty if
  /// several databases have such a file; the one that fails then falls silent.
  std::string copy_of(const std::string& party, const std::string& account,
                      const std::string& file_name) const {
    const std::lock_guard guard(lock_);
    std::vector<std::string> names;
    if (const auto of_party = by_party_.find(party); of_party != by_party_.end())
      for (const auto& [name, known] : of_party->second)
        if (known.account == account && known.file_name == file_name) names.push_back(name);
    if (names.empty()) return file_name;
    return names.size() == 1 ? names.front() : "";
  }

  /// By the name of the copy.
  std::map<std::string, observed_sync> of(const std::string& party) const {
    const std::lock_guard guard(lock_);
    const auto found = by_party_.find(party);
    return found == by_party_.end() ? std::map<std::string, observed_sync>() : found->second;
  }

  void remove(const copy_id& id) {
    const std::lock_guard guard(lock_);
    by_party_[id.party].erase(id.name);
  }

private:
  mutable std::mutex lock_;
  std::map<std::string, std::map<std::string, observed_sync>> by_party_;
};

/// The last comparisons at this node, as reports. Null until the gateway has read its file.
using comparison_source = std::function<std::vector<contracts::copy_reports::report>()>;

} // namespace tallymesh::node
