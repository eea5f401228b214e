// The last result of each comparison at this node. One that an account has recorded has a name.
// An ad hoc one is named after its table, and a party has only one for each table. They are
// kept in a file, so that a restart does not end an alarm. Any thread; changes wait for the
// disk.
//
// A change edits a copy of the list, writes the file, and only then replaces the list. So a
// client whose result was accepted finds it after a restart, and a failed write changes
// nothing.
#pragma once

#include "contracts/builtin/copy_reports.hpp"
#include "messages/api/local_data.hpp"
#include "messages/base/result.hpp"

#include <chrono>
#include <filesystem>
#include <functional>
#include <mutex>

namespace tallymesh::gateway {

class comparison_registry {
public:
  static constexpr std::ptrdiff_t max_per_account = 32;
  static constexpr std::ptrdiff_t max_of_node = 256;
  /// A hosted party counts as one account, and gets no room beyond this total.
  static constexpr std::size_t max_with_hosted = 1024;
  /// Beyond this, an old ad hoc comparison is forgotten.
  static constexpr std::ptrdiff_t max_ad_hoc_of_party = 64, max_ad_hoc = 4096;
  /// Both are longer than a month, so that a monthly comparison stays. After `valid_for`, an ad
  /// hoc one is forgotten. A recorded one is then reported as too old, until `lifetime` ends.
  static constexpr std::chrono::days valid_for{35}, lifetime{40};

  /// Without a file, they are only in memory. A file that cannot be read is logged as an
  /// error and counts as empty, because the node must be able to vote without it.
  explicit comparison_registry(std::filesystem::path file = {});

  /// Replaces the one with the same account and name. Errors: too_large, storage, overloaded.
  result<void> record(api::comparison finished, bool is_hosted);
  /// Errors: storage, overloaded.
  result<void> note_ad_hoc(const std::string& account, const std::string& table,
                           std::uint64_t differences);
  /// `owner`: account@party, or "@party" for all its accounts. Errors: storage, overloaded.
  result<void> remove(const std::string& name, const std::string& owner);
  /// The recorded ones.
  std::vector<api::comparison> all() const;
  /// Both kinds, as they should be on the chain.
  std::vector<contracts::copy_reports::report> reports() const;

private:
  using list = std::vector<api::comparison>;
  list recent() const;
  result<void> change(const std::function<result<void>(list&)>& edit);

  const std::filesystem::path file_;
  std::timed_mutex writing_; ///< readers do not wait for the disk
  mutable std::mutex lock_;  ///< guards `all_`
  std::vector<api::comparison> all_;
};

} // namespace tallymesh::gateway
