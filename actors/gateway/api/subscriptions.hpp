// Keeps subscribers of events and deliveries waiting until a block concerns them. It also keeps
// queries waiting until the tables are fresh enough. Subscribers read the ledger themselves, so
// a slow one needs no more memory than a fast one. The state of the actor `subscriptions`; one
// thread.
//
// A subscriber enters with the height of the first block that it has not read. That block can
// be stored between its read and its arrival here. On an idle mesh nothing would then wake it
// before its deadline, so `enter` wakes it at once. A block that does not concern a subscriber
// only advances its height. So each waiting subscriber is above `height_`.
//
// A read with consistency=latest must see every operation that was final when it began. In a
// round (S35), consensus asks a quorum how far the chain is. A read cannot use a round that is
// already open: a peer may have replied, then another client got a receipt, and only then the
// read began. So it waits for the next round. At most one round is open, and all reads that
// arrive meanwhile share the next one.
#pragma once

#include "actors/gateway/scheduling/callback.hpp"
#include "messages/results/receipt.hpp"

#include <chrono>
#include <map>
#include <set>

namespace tallymesh::gateway {

struct wakeup {
  enum class reason : std::uint8_t { block, deadline, stopping };
  reason cause;
  block_height height; ///< no block before it concerns the subscriber
};

struct waiting_subscriber {
  std::string account;
  bool is_poll = false;    ///< holds a request, not a stream; their number is limited here
  block_height height = 0; ///< of the first block that it has not read
  std::function<bool(const std::set<std::string>& changed_tables)> is_concerned;
  std::chrono::steady_clock::time_point deadline;
  callback<wakeup> wake;
};

/// Waits for a round of S35 that starts after it has entered.
struct waiting_read {
  std::chrono::steady_clock::time_point deadline;
  callback<wakeup> wake;
};

struct subscription_limits {
  std::size_t polls = 1000, polls_per_account = 50;
};

class subscriptions {
public:
  using time_point = std::chrono::steady_clock::time_point;

  /// `height`: of the ledger. `start_round` asks consensus, which calls `round_ended` later.
  subscriptions(subscription_limits limits, block_height height,
                std::function<void(std::uint64_t round)> start_round);
  ~subscriptions() { stop_waiting(); }

  void enter(waiting_subscriber subscriber);
  void enter(waiting_read read);
  void round_ended(std::uint64_t round);
  /// Call it when consensus has restarted.
  void repeat_round() const;
  /// Call it when a block is stored. If some were skipped, all subscribers are woken.
  void executed(const execution& block);
  void expire(time_point now, wakeup::reason cause = wakeup::reason::deadline);
  void stop_waiting() { expire(time_point::max(), wakeup::reason::stopping); }

  std::optional<time_point> next_deadline() const;
  std::size_t size() const { return waiting_.size() + reads_.size(); }

private:
  bool has_room_for_poll(const std::string& account) const;

  struct queued_read {
    std::uint64_t round;
    callback<wakeup> wake;
  };
  void start_next_round();

  const subscription_limits limits_;
  const std::function<void(std::uint64_t)> start_round_;
  block_height height_;
  std::multimap<time_point, waiting_subscriber> waiting_; ///< by deadline
  std::multimap<time_point, queued_read> reads_; ///< by deadline; requests in flight limit them
  std::uint64_t round_;                          ///< the last one that was started
  bool is_round_open_ = false;
};

} // namespace tallymesh::gateway
