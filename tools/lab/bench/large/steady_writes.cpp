#include "tools/lab/bench/large/steady_writes.hpp"

#include "tools/cli/output.hpp"

#include <algorithm>
#include <iostream>

namespace tallymesh::tally::bench {

steady_writes::steady_writes(writer write) : write_(std::move(write)) {
  for (std::size_t client = 0; client < clients; ++client)
    threads_.emplace_back([this, client] { run_client(client); });
}

void steady_writes::stop() {
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  changed_.notify_all();
  for (auto& each : threads_)
    each.join();
  threads_.clear();
}

void steady_writes::run_client(std::size_t client) {
  std::unique_lock lock(mutex_);
  for (;;) {
    // Each free client reserves the next number, and sleeps until that write is due. `take`
    // removes only writes that have ended, so the entry stays while we have no lock.
    const auto number = taken_ + writes_.size();
    writes_.emplace_back();
    const auto planned_s = start_s_ + number / per_s;
    if (changed_.wait_for(lock, std::chrono::duration<double>(planned_s - now_s()),
                          [&] { return is_stopping_; }))
      return;
    lock.unlock();
    measured_write done;
    done.has_ended = true;
    try {
      write_(client, number);
    } catch (const std::exception& failure) {
      done.refusal = failure.what();
    }
    done.wait_s = now_s() - planned_s;
    lock.lock();
    writes_[number - taken_] = std::move(done);
  }
}

figures steady_writes::take() {
  // One past the last write that was due by now, and at least one more than was taken.
  const auto end =
      std::max(taken_, static_cast<std::uint64_t>((now_s() - start_s_) * per_s)) + 1;
  std::vector<double> waits_s;
  std::uint64_t refused = 0;
  const auto take_ended = [&] {
    const std::lock_guard lock(mutex_);
    for (; taken_ < end && !writes_.empty() && writes_.front().has_ended; ++taken_) {
      const auto& next = writes_.front();
      waits_s.push_back(next.wait_s);
      if (!next.refusal.empty()) {
        if (refused == 0)
          std::cerr << "a write was refused: " << cli::printable(next.refusal) << '\n';
        ++refused;
      }
      writes_.pop_front();
    }
    return taken_ == end;
  };
  wait_until("the steady writes", take_ended, 3600);
  std::ranges::sort(waits_s);
  return {{"writes", waits_s.size()},
          {"refused", refused},
          {"p99_ms", 1000 * waits_s[(waits_s.size() * 99 + 99) / 100 - 1]}, // nearest rank
          {"max_ms", 1000 * waits_s.back()}};
}

} // namespace tallymesh::tally::bench
