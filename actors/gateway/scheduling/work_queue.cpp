#include "actors/gateway/scheduling/work_queue.hpp"

#include "actors/gateway/scheduling/callback.hpp"

#include <algorithm>
#include <utility>

namespace tallymesh::gateway {

bool work_queue::add(const std::string& account, std::function<void()> task) {
  const std::lock_guard lock(mutex_);
  if (is_closed_ || waiting_ >= max_waiting_) return false;
  auto account_line = std::ranges::find(lines_, account, &line::account);
  if (account_line == lines_.end())
    account_line = lines_.insert(account_line, {account, {}, 0});
  account_line->waiting.push_back(std::move(task));
  ++waiting_;
  return true;
}

void work_queue::wake() {
  std::unique_lock lock(mutex_);
  wake_if_needed(lock);
}

/// Unlocks first, because the woken worker needs the lock.
void work_queue::wake_if_needed(std::unique_lock<std::mutex>& lock) {
  if (idle_.empty() || next_line() == lines_.end()) return lock.unlock();
  const auto worker = idle_.back();
  idle_.pop_back();
  lock.unlock();
  wake_worker_(worker);
}

/// The first line that may start a task. An account may start one only while it runs fewer
/// tasks than there are free workers. Of three workers it gets two, and the third is left for
/// others.
std::list<work_queue::line>::iterator work_queue::next_line() {
  return std::ranges::find_if(lines_, [&](const line& each) {
    return !each.waiting.empty() && each.running < not_running_;
  });
}

bool work_queue::run_next(unsigned worker) {
  std::unique_lock lock(mutex_);
  std::erase(idle_, worker);
  const auto served = next_line();
  if (served == lines_.end()) {
    idle_.push_back(worker);
    return false;
  }
  auto task = std::move(served->waiting.front());
  served->waiting.pop_front();
  lines_.splice(lines_.end(), lines_, served);
  ++served->running;
  --waiting_;
  --not_running_;
  wake_if_needed(lock); // for the next task, since this one may take long
  try {
    // This also destroys the task, before we lock again. Its destructor can release a callback,
    // whose receiver may add a task to this queue.
    std::exchange(task, nullptr)();
  } catch (...) {
    report_exception();
  }
  lock.lock();
  ++not_running_;
  --served->running;
  if (served->running == 0 && served->waiting.empty()) lines_.erase(served);
  return true;
}

void work_queue::remove_worker(unsigned worker) {
  std::unique_lock lock(mutex_);
  std::erase(idle_, worker);
  wake_if_needed(lock); // it may have been woken for a task
}

void work_queue::close() {
  // `dropped` is declared before the lock, so it is destroyed after the unlock. A dropped task
  // reports an error to its callback, whose receiver may call this queue.
  std::vector<std::deque<std::function<void()>>> dropped;
  const std::lock_guard lock(mutex_);
  is_closed_ = true;
  waiting_ = 0;
  for (auto& each : lines_)
    dropped.push_back(std::exchange(each.waiting, {}));
}

} // namespace tallymesh::gateway
