// A limited resource that accounts share, such as memory. An account may hold as much as is
// still free: one alone gets half of it, the next half of the rest. Enough accounts can use it
// up, so a small amount can be guaranteed to each. Any thread; must outlive its shares.
//
// With a plain limit, one account that uploads slowly could hold all memory for request bodies,
// and every other account would be refused. A fixed limit for each account would have to be
// small, because the number of accounts is unknown. This rule needs no such number.
#pragma once

#include <algorithm>
#include <mutex>
#include <string>
#include <unordered_map>
#include <utility>

namespace tallymesh::gateway {

class fair_quota {
public:
  /// An amount that is returned when the share is destroyed.
  class share {
  public:
    share() = default;
    share(share&& other) noexcept { *this = std::move(other); }
    share& operator=(share&& other) noexcept {
      std::swap(quota_, other.quota_);
      std::swap(account_, other.account_);
      std::swap(amount_, other.amount_);
      return *this;
    }
    ~share() {
      if (quota_) quota_->give_back(account_, amount_);
    }
    std::size_t amount() const { return amount_; }

  private:
    friend fair_quota;
    fair_quota* quota_ = nullptr;
    std::string account_;
    std::size_t amount_ = 0;
  };

  /// Each account can always hold `guaranteed`, even if the total then exceeds `limit`.
  explicit fair_quota(std::size_t limit, std::size_t guaranteed = 0)
      : limit_(limit), guaranteed_(guaranteed) {}

  /// Adds `amount` to `into`, which must belong to `account` or be new. False if there is not
  /// enough.
  bool take(share& into, const std::string& account, std::size_t amount) {
    if (amount == 0) return true;
    {
      const std::lock_guard lock(mutex_);
      const auto found = used_by_account_.find(account);
      const auto used_by_this = found == used_by_account_.end() ? 0 : found->second;
      // We subtract at most `limit_`, because the guaranteed amounts can raise `used_` above
      // it.
      if (used_by_this + amount > std::max(guaranteed_, limit_ - std::min(used_, limit_)))
        return false;
      used_by_account_[account] += amount;
      used_ += amount;
    }
    into.quota_ = this;
    into.account_ = account;
    into.amount_ += amount;
    return true;
  }
  /// True if the guaranteed amounts have raised the total above the limit.
  bool is_exceeded() const {
    const std::lock_guard lock(mutex_);
    return used_ > limit_;
  }

private:
  void give_back(const std::string& account, std::size_t amount) {
    const std::lock_guard lock(mutex_);
    const auto found = used_by_account_.find(account);
    used_ -= amount;
    found->second -= amount;
    if (found->second == 0) used_by_account_.erase(found);
  }

  const std::size_t limit_, guaranteed_;
  mutable std::mutex mutex_; // guards the two below
  std::size_t used_ = 0;
  std::unordered_map<std::string, std::size_t> used_by_account_;
};

} // namespace tallymesh::gateway
