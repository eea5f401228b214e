#include "actors/gateway/api/load_history.hpp"

#include <algorithm>
#include <cmath>

namespace tallymesh::gateway {

void latency_histogram::add(std::chrono::steady_clock::duration latency) {
  const auto us = std::max(std::chrono::duration<double, std::micro>(latency).count(), 1.0);
  const auto bucket = static_cast<std::size_t>(std::log2(us) * buckets_per_doubling);
  ++counts_[std::min(bucket, counts_.size() - 1)];
  ++total_;
}

std::optional<std::int64_t> latency_histogram::percentile_us(unsigned percent) const {
  std::uint64_t count = 0;
  for (std::size_t i = 0; i < counts_.size() && total_ > 0; ++i) {
    count += counts_[i];
    if (count * 100 >= total_ * percent) // the result is the middle of this bucket
      return std::llround(std::exp2((static_cast<double>(i) + 0.5) / buckets_per_doubling));
  }
  return std::nullopt;
}

void load_history::record(time_point now, std::optional<std::uint64_t> executed,
                          const latency_histogram& latencies) {
  const auto end = start_of_step(now);
  if (now - end > step / 10) executed.reset(); // the process has just started, or stood still
  load_sample sample{{}, latencies.percentile_us(50), latencies.percentile_us(99)};
  const std::lock_guard lock(mutex_);
  if (executed && last_executed_ && end == last_end_ + step)
    sample.operations = static_cast<std::int64_t>(*executed - *last_executed_);
  if (end != last_end_) ring_[ring_index_of(end)] = {end, sample};
  last_end_ = end;
  last_executed_ = executed;
}

load_history::window load_history::last_hour(time_point now) const {
  window hour{start_of_step(now), std::vector<load_sample>(length)};
  const std::lock_guard lock(mutex_);
  // A step that has just ended is no gap, although it is not recorded yet.
  if (last_end_ + step == hour.end) hour.end = last_end_;
  // The ring can hold steps that are older than an hour, and places that were never written.
  for (const auto& [end, sample] : ring_)
    if (const auto age = static_cast<std::size_t>((hour.end - end) / step);
        age < length && end != time_point())
      hour.samples[length - 1 - age] = sample;
  return hour;
}

} // namespace tallymesh::gateway
