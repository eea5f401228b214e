// Counts an actor's messages and measures how long they wait and take. Senders call `arrived`,
// the actor's thread everything else. Any thread can read it without a lock, so reading never
// delays the actor. A restarted actor has a new meter.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace tallymesh::introspector {

inline std::int64_t steady_ns() {
  return std::chrono::steady_clock::now().time_since_epoch().count();
}

/// Histograms by powers of two: bucket b counts durations below 2^b µs, the last one all longer
/// ones.
constexpr std::size_t latency_buckets = 24;
constexpr std::size_t latency_bucket(std::int64_t ns) {
  auto us = static_cast<std::uint64_t>(ns > 0 ? ns : 0) / 1000;
  std::size_t b = 0;
  for (; us > 0 && b + 1 < latency_buckets; us >>= 1)
    ++b;
  return b;
}

struct kind_reading {
  std::string name;
  std::uint64_t count = 0;
  std::int64_t busy_ns = 0;
  std::array<std::uint64_t, latency_buckets> buckets{};
};

struct meter_reading {
  std::uint64_t arrived = 0, handled = 0;
  std::uint64_t steps = 0; ///< see meter::step
  std::int64_t busy_ns = 0;
  std::int64_t oldest_ns = 0;     ///< age of the oldest waiting message; 0: none waits
  bool oldest_at_least = false;   ///< the real age may be higher
  std::int64_t in_handler_ns = 0; ///< how long the current handler has been running; 0: idle
  std::string handler;            ///< kind of the message that it handles
  bool paused = false;
  std::int64_t born_ns = 0;
  std::vector<kind_reading> kinds; ///< most time first
  std::uint64_t waiting() const { return arrived > handled ? arrived - handled : 0; }
};

/// How a message reaches its actor. Urgent ones overtake normal ones; direct ones never wait.
enum class passage : std::uint8_t { normal, urgent, direct };

/// Tells how long the oldest message of a queue has waited, without reading the queue. Messages
/// are handled in the order in which they arrive, so the oldest waiting one has the number
/// `handled_`. Each sender writes the time into a ring, at the number of its message.
class arrivals {
public:
  void arrived() {
    const auto number = arrived_.fetch_add(1, std::memory_order_relaxed);
    stamps_[number % stamps_.size()].store(stamp_of(number, steady_ns()),
                                           std::memory_order_relaxed);
  }
  /// The actor's thread.
  void handled() {
    handled_.store(handled_.load(std::memory_order_relaxed) + 1, std::memory_order_relaxed);
  }
  void read_into(meter_reading& reading, std::int64_t now_ns) const {
    const auto handled = handled_.load(std::memory_order_acquire);
    const auto arrived = arrived_.load(std::memory_order_acquire);
    reading.handled += handled;
    reading.arrived += arrived;
    if (arrived <= handled) return;
    // In a long queue, the oldest stamps are overwritten.
    const bool too_long = arrived - handled > stamps_.size();
    const auto first = too_long ? arrived - stamps_.size() : handled;
    const auto stamp = stamps_[first % stamps_.size()].load(std::memory_order_relaxed);
    // The stamp belongs to another message: this one is just arriving, or was just handled.
    if (stamp >> time_bits != (first & number_mask)) return;
    const auto at_ns = static_cast<std::int64_t>((stamp & time_mask) << time_shift);
    reading.oldest_at_least = reading.oldest_at_least || too_long;
    // The age is at least 1, because 0 means that no message waits.
    reading.oldest_ns = std::max({reading.oldest_ns, now_ns - at_ns, std::int64_t{1}});
  }

private:
  // A stamp is one word: the last 16 bits of the message's number, then the time.
  static constexpr int time_bits = 48, time_shift = 14; // 16 us; enough for 146 years
  static constexpr std::uint64_t time_mask = (std::uint64_t{1} << time_bits) - 1,
                                 number_mask = 0xFFFF;
  static std::uint64_t stamp_of(std::uint64_t number, std::int64_t ns) {
    return (number & number_mask) << time_bits
           | (static_cast<std::uint64_t>(ns) >> time_shift & time_mask);
  }

  std::atomic<std::uint64_t> arrived_ = 0, handled_ = 0;
  std::array<std::atomic<std::uint64_t>, 1024> stamps_{}; ///< of the last messages
};

class meter {
public:
  using kind_key = std::uint64_t; ///< see message_kind

  /// Any thread, before the message is in the mailbox.
  void arrived(passage passage) {
    if (passage != passage::direct) queue_of(passage).arrived();
  }
  /// The actor's thread. `name` is called only for a new kind.
  template <class Name>
  std::size_t begin(kind_key key, std::int64_t at_ns, Name name) {
    const auto slot = find(key, name);
    current_.store(static_cast<std::uint32_t>(slot), std::memory_order_relaxed);
    since_ns_.store(at_ns, std::memory_order_relaxed);
    return slot;
  }
  void end(std::size_t slot, passage passage, std::int64_t began_ns, std::int64_t ended_ns) {
    auto& counts = kinds_[slot];
    const auto took = ended_ns - began_ns;
    bump(counts.count, std::uint64_t{1});
    bump(counts.busy_ns, took);
    bump(counts.buckets[latency_bucket(took)], std::uint64_t{1});
    bump(busy_ns_, took);
    if (passage == passage::direct)
      bump(direct_, std::uint64_t{1});
    else
      queue_of(passage).handled();
    since_ns_.store(0, std::memory_order_relaxed);
  }
  /// The message went back into the mailbox.
  void skipped() { since_ns_.store(0, std::memory_order_relaxed); }
  /// A long handler has finished a part of its work, so the actor does not hang.
  void step() { bump(steps_, std::uint64_t{1}); }
  void set_paused(bool is_paused) { paused_.store(is_paused, std::memory_order_relaxed); }

  meter_reading read() const {
    meter_reading meter_reading;
    const auto now = steady_ns();
    meter_reading.handled = meter_reading.arrived = direct_.load(std::memory_order_relaxed);
    for (const auto& each : waiting_)
      each.read_into(meter_reading, now);
    meter_reading.steps = steps_.load(std::memory_order_relaxed);
    meter_reading.busy_ns = busy_ns_.load(std::memory_order_relaxed);
    meter_reading.paused = paused_.load(std::memory_order_relaxed);
    meter_reading.born_ns = born_ns_;
    if (const auto since = since_ns_.load(std::memory_order_relaxed); since != 0) {
      meter_reading.in_handler_ns = std::max<std::int64_t>(now - since, 1);
      const auto at = current_.load(std::memory_order_relaxed);
      if (at < kinds_.size() && kinds_[at].key.load(std::memory_order_acquire) != 0)
        meter_reading.handler = kinds_[at].name;
    }
    for (const auto& each : kinds_)
      if (each.key.load(std::memory_order_acquire) != 0)
        meter_reading.kinds.push_back(read(each));
    std::sort(meter_reading.kinds.begin(), meter_reading.kinds.end(),
              [](const auto& a, const auto& b) { return a.busy_ns > b.busy_ns; });
    return meter_reading;
  }

  /// Log level of this actor. Below 0: the general level.
  std::atomic<int> log_level = -1;

private:
  struct kind {
    std::atomic<kind_key> key = 0; ///< stored after the name, so that readers see both
    std::string name;
    std::atomic<std::uint64_t> count = 0;
    std::atomic<std::int64_t> busy_ns = 0;
    std::array<std::atomic<std::uint64_t>, latency_buckets> buckets{};
  };
  static constexpr std::size_t max_kinds = 48;

  arrivals& queue_of(passage way) { return waiting_[way == passage::urgent ? 1 : 0]; }

  /// Only one thread writes, so no atomic read-modify-write is needed.
  template <class T>
  static void bump(std::atomic<T>& counter, T amount) {
    counter.store(counter.load(std::memory_order_relaxed) + amount, std::memory_order_relaxed);
  }
  // The slot of a kind, which is taken on first use; a key of 0 marks a free one. The last slot
  // is shared by all kinds that find no room.
  template <class Name>
  std::size_t find(kind_key key, Name name) {
    for (std::size_t i = 0; i + 1 < kinds_.size(); ++i) {
      const auto at = kinds_[i].key.load(std::memory_order_relaxed);
      if (at == key) return i;
      if (at != 0) continue;
      kinds_[i].name = name();
      kinds_[i].key.store(key, std::memory_order_release);
      return i;
    }
    auto& others = kinds_.back();
    if (others.key.load(std::memory_order_relaxed) == 0) {
      others.name = "others";
      others.key.store(1, std::memory_order_release);
    }
    return kinds_.size() - 1;
  }
  static kind_reading read(const kind& counters) {
    kind_reading reading{counters.name,
                         counters.count.load(std::memory_order_relaxed),
                         counters.busy_ns.load(std::memory_order_relaxed),
                         {}};
    for (std::size_t i = 0; i < latency_buckets; ++i)
      reading.buckets[i] = counters.buckets[i].load(std::memory_order_relaxed);
    return reading;
  }

  std::array<arrivals, 2> waiting_; ///< normal, urgent
  std::atomic<std::uint64_t> direct_ = 0, steps_ = 0;
  std::atomic<std::int64_t> busy_ns_ = 0;
  std::atomic<std::int64_t> since_ns_ = 0; ///< start of the current handler; 0: idle
  std::atomic<std::uint32_t> current_ = 0;
  std::atomic<bool> paused_ = false;
  std::array<kind, max_kinds> kinds_;
  const std::int64_t born_ns_ = steady_ns();
};

} // namespace tallymesh::introspector
