#include "actors/machines/consensus/pace.hpp"

#include "actors/machines/events.hpp"

#include <algorithm>

namespace tallymesh::consensus {

void lead_times::add(std::int64_t duration_ms) {
  constexpr std::size_t max_samples = 8;
  last_.push_back(
      static_cast<std::uint32_t>(std::clamp<std::int64_t>(duration_ms, 1, UINT32_MAX)));
  if (last_.size() > max_samples) last_.pop_front();
}

std::uint32_t lead_times::window_percent() const {
  constexpr std::uint64_t window_ms = 12; // the lead time for which one window is enough
  const auto windows = last_.empty() ? 0 : std::ranges::min(last_) / window_ms;
  return std::clamp<std::uint64_t>(100 * windows, 100, machines::max_window_percent);
}

void exponential_backoff::begin(std::int64_t now_ms, std::int64_t min_ms, std::int64_t max_ms) {
  length_ms_ = std::clamp(now_ms < end_ms_ + max_ms ? 2 * length_ms_ : 0, min_ms, max_ms);
  end_ms_ = now_ms + length_ms_;
}

constexpr std::int64_t load_memory_ms = 250;

void load_meter::advance(std::int64_t now_ms, bool was_busy) {
  // After so long a step, the old averages are as good as forgotten. So the limit costs
  // nothing, and it bounds the product in `approach`.
  constexpr std::int64_t max_step_ms = 1'000'000;
  const auto step_ms = std::clamp<std::int64_t>(now_ms - at_ms_, 0, max_step_ms);
  at_ms_ = now_ms;
  // Moves an average towards `value`. The longer the step is compared with `load_memory_ms`,
  // the more of the old average is forgotten.
  const auto approach = [&](std::int64_t& average, std::int64_t value) {
    average += (value - average) * step_ms / (step_ms + load_memory_ms);
  };
  approach(busy_ppm_, was_busy ? 1'000'000 : 0);
  approach(operations_per_ks_, 0);
}

void load_meter::add_operations(std::size_t count) {
  constexpr std::size_t max_count = 1000; // so that one large block is soon forgotten
  // The operations count as if they were spread over `load_memory_ms`. 1000 seconds have
  // 1,000,000 ms.
  operations_per_ks_ += std::min(count, max_count) * 1'000'000 / load_memory_ms;
}

/// The lower of the two measures counts. Each rises evenly from its `idle` to its `busy` value.
/// Those for the share of time are only 8 % and 24 %, because the executor does only about a
/// quarter of the work for a block.
std::uint32_t load_meter::percent() const {
  const auto tenths = [](std::int64_t value, std::int64_t idle, std::int64_t busy) {
    return std::clamp<std::int64_t>(10 * (value - idle) / (busy - idle), 0, 10);
  };
  return 10
         * std::min(tenths(busy_ppm_, /*idle=*/80'000, /*busy=*/240'000),
                    tenths(operations_per_ks_, /*idle=*/200'000, /*busy=*/1'000'000));
}

} // namespace tallymesh::consensus
