#include "actors/gateway/api/subscriptions.hpp"

#include <random>

namespace tallymesh::gateway {

/// S35.1: rounds begin at a random number, so that no reply from before a restart counts.
subscriptions::subscriptions(subscription_limits limits, block_height height,
                             std::function<void(std::uint64_t)> start_round)
    : limits_(limits), start_round_(std::move(start_round)), height_(height) {
  std::random_device source;
  round_ = std::uniform_int_distribution<std::uint64_t>()(source);
}

bool subscriptions::has_room_for_poll(const std::string& account) const {
  std::size_t all = 0, of_account = 0;
  for (const auto& [deadline, each] : waiting_) {
    all += each.is_poll ? 1 : 0;
    of_account += each.is_poll && each.account == account ? 1 : 0;
  }
  // Hosted parties (principal::share_name) leave the last quarter to the node's own accounts.
  const auto limit = account.starts_with('@') ? limits_.polls / 4 * 3 : limits_.polls;
  return all < limit && of_account < limits_.polls_per_account;
}

void subscriptions::enter(waiting_subscriber subscriber) {
  if (subscriber.height <= height_) // a block was stored since it read the ledger
    return subscriber.wake(wakeup{wakeup::reason::block, subscriber.height});
  if (subscriber.is_poll && !has_room_for_poll(subscriber.account))
    return subscriber.wake(make_error(errc::overloaded, "too many subscribers are waiting"));
  const auto deadline = subscriber.deadline;
  waiting_.emplace(deadline, std::move(subscriber));
}

/// S35.1: the replies to an open round can be older than this read, so it needs the next one.
void subscriptions::enter(waiting_read read) {
  reads_.emplace(read.deadline, queued_read{round_ + 1, std::move(read.wake)});
  if (!is_round_open_) start_next_round();
}

void subscriptions::start_next_round() {
  TALLYMESH_INVARIANT(!is_round_open_);
  is_round_open_ = true;
  ++round_;
  start_round_(round_);
}

void subscriptions::repeat_round() const {
  if (is_round_open_) start_round_(round_);
}

void subscriptions::round_ended(std::uint64_t round) {
  if (round != round_ || !is_round_open_) return;
  is_round_open_ = false;
  std::vector<callback<wakeup>> woken;
  std::erase_if(reads_, [&](const auto& each) {
    if (each.second.round == round) woken.push_back(each.second.wake);
    return each.second.round == round;
  });
  // The remaining reads arrived while this round was open.
  if (!reads_.empty()) start_next_round();
  for (const auto& wake : woken)
    wake(wakeup{wakeup::reason::block, height_});
}

void subscriptions::executed(const execution& block) {
  height_ = std::max(height_, block.height);
  if (waiting_.empty()) return;
  std::set<std::string> tables;
  for (const auto& changed : block.changes)
    tables.insert(changed.table);
  std::vector<waiting_subscriber> woken;
  for (auto entry = waiting_.begin(); entry != waiting_.end();) {
    auto& subscriber = entry->second;
    // A subscriber below this block has missed blocks that were skipped for us. We cannot tell
    // whether those concern it, so it is woken.
    if (subscriber.height == block.height && !subscriber.is_concerned(tables))
      ++subscriber.height;
    if (subscriber.height > block.height)
      ++entry;
    else
      woken.push_back(std::move(waiting_.extract(entry++).mapped()));
  }
  for (const auto& subscriber : woken)
    subscriber.wake(wakeup{wakeup::reason::block, subscriber.height});
}

void subscriptions::expire(time_point now, wakeup::reason cause) {
  std::vector<waiting_subscriber> woken;
  while (!waiting_.empty() && waiting_.begin()->first <= now)
    woken.push_back(std::move(waiting_.extract(waiting_.begin()).mapped()));
  for (const auto& each : woken)
    each.wake(wakeup{cause, each.height});
  while (!reads_.empty() && reads_.begin()->first <= now)
    reads_.extract(reads_.begin()).mapped().wake(wakeup{cause, height_});
}

std::optional<subscriptions::time_point> subscriptions::next_deadline() const {
  if (reads_.empty() && waiting_.empty()) return std::nullopt;
  return std::min(reads_.empty() ? time_point::max() : reads_.begin()->first,
                  waiting_.empty() ? time_point::max() : waiting_.begin()->first);
}

} // namespace tallymesh::gateway
