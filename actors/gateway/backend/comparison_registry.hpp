// The last result of each comparison that an account has recorded at this node. They are kept
// in a file, so that a restart does not end an alarm. Any thread; changes wait for the disk.
#pragma once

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
  /// Longer than a month, so that a monthly comparison stays.
  static constexpr std::chrono::days lifetime{40};

  /// Without a file, they are only in memory. A file that cannot be read counts as empty.
  explicit comparison_registry(std::filesystem::path file = {});

  /// Replaces the one with the same account and name. Errors: too_large, storage, overloaded.
  result<void> record(api::comparison finished, bool is_hosted);
  /// `owner`: account@party, or "@party" for all its accounts. Errors: storage, overloaded.
  result<void> remove(const std::string& name, const std::string& owner);
  std::vector<api::comparison> all() const;

private:
  using list = std::vector<api::comparison>;
  result<void> change(const std::function<result<void>(list&)>& edit);

  const std::filesystem::path file_;
  std::mutex writing_;      ///< readers do not wait for the disk
  mutable std::mutex lock_; ///< guards `all_`
  std::vector<api::comparison> all_;
};

} // namespace tallymesh::gateway
