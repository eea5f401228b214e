// The tasks that wait for the workers of one workload. Accounts take turns, and none can use
// all workers. Bounded. The queue outlives its workers, so a restart loses no task. Any thread.
//
// In a single queue, an account that sends thirty scans would delay the one scan of another
// account by all thirty. So each account has its own line, and the line that was served goes to
// the end. Turns alone are not enough, because a running task cannot be interrupted;
// `next_line` also keeps one account from taking all workers.
//
// Workers fetch their tasks, and a message only tells them to ask. A worker is running a task,
// or is in `idle_`, or has been woken and will call `run_next`. A worker that ends may just
// have been woken for a task, so `remove_worker` wakes another one. A line exists as long as
// one of its tasks runs, so `run_next` can keep its iterator without the lock.
#pragma once

#include <deque>
#include <functional>
#include <list>
#include <mutex>
#include <string>
#include <vector>

namespace tallymesh::gateway {

class work_queue {
public:
  /// `wake_worker` gets the number of an idle worker, which must then call `run_next`.
  work_queue(unsigned workers, std::size_t max_waiting,
             std::function<void(unsigned)> wake_worker)
      : max_waiting_(max_waiting), wake_worker_(std::move(wake_worker)), not_running_(workers) {
  }

  /// Queues `task` for this account. Returns false, and does not run it, if too many tasks are
  /// waiting or the queue is closed.
  bool add(const std::string& account, std::function<void()> task);
  /// Must follow `add`. One call for many tasks saves context switches.
  void wake();
  /// Runs a task on the calling worker. If there is none, returns false, and the worker is
  /// idle.
  bool run_next(unsigned worker);
  /// Call it when a worker ends or pauses.
  void remove_worker(unsigned worker);
  /// Drops the waiting tasks, and takes no more.
  void close();

private:
  struct line {
    std::string account;
    std::deque<std::function<void()>> waiting;
    std::size_t running = 0;
  };
  void wake_if_needed(std::unique_lock<std::mutex>& lock);
  std::list<line>::iterator next_line();

  const std::size_t max_waiting_;
  const std::function<void(unsigned)> wake_worker_;
  std::mutex mutex_;      // guards all below
  std::list<line> lines_; ///< accounts with tasks; the last one served is at the end
  std::vector<unsigned> idle_;
  std::size_t waiting_ = 0, not_running_;
  bool is_closed_ = false;
};

} // namespace tallymesh::gateway
