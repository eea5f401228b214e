// Extends deadlines on a loaded machine, so that a slow run does not look like an error.
// Measures the load average and how late this thread wakes up. Main thread.
#pragma once

#include <algorithm>
#include <chrono>
#include <fstream>
#include <thread>

namespace tallymesh::faults {

class pace {
public:
  using clock = std::chrono::steady_clock;

  /// Sleeps, and measures how late the thread wakes up.
  void sleep_until(clock::time_point when) {
    std::this_thread::sleep_until(when);
    const auto late = std::chrono::duration<double>(clock::now() - when).count();
    // A moving average, in which the newest delay counts for a sixteenth.
    lateness_ += (std::max(late, 0.0) - lateness_) / 16;
  }

  /// 1 on an idle machine. Otherwise the number of processes per core, or the average delay in
  /// units of 20 ms, whichever is larger.
  double slowness() {
    const auto now = clock::now();
    if (now - checked_at_ > std::chrono::seconds(1)) {
      checked_at_ = now;
      std::ifstream in("/proc/loadavg");
      double load = 0;
      if (in >> load) load_ = load / std::max(1u, std::thread::hardware_concurrency());
    }
    return std::max({1.0, load_, lateness_ / 0.020});
  }

  /// Extends a deadline that is meant for an idle machine: by `margin` even there, and by
  /// `max_slowness` at most.
  template <class Duration>
  Duration stretched(Duration quiet_machine) {
    const auto factor = std::min(max_slowness, slowness() * margin);
    return Duration(static_cast<typename Duration::rep>(
        static_cast<double>(quiet_machine.count()) * std::max(1.0, factor)));
  }

private:
  static constexpr double margin = 2, max_slowness = 20;
  double load_ = 1, lateness_ = 0;
  clock::time_point checked_at_{};
};

} // namespace tallymesh::faults
