// A token bucket, which limits how often something happens or how much it costs. Pure: the
// caller passes the time. Not synchronised.
#pragma once

#include <algorithm>
#include <cstdint>

namespace tallymesh {

class token_bucket {
public:
  /// Starts full and is refilled with `per_second` tokens a second.
  constexpr token_bucket(std::int64_t capacity, std::int64_t per_second)
      : capacity_(capacity), per_second_(per_second), level_(capacity * scale) {}

  /// Takes `amount` tokens. If there are fewer, takes none and returns false.
  bool take(std::int64_t amount, std::int64_t now_us) {
    refill(now_us);
    if (level_ < amount * scale) return false;
    level_ -= amount * scale;
    return true;
  }
  /// Takes tokens for a cost that is known only after the work. The bucket may then go into
  /// debt, by up to `capacity`.
  void charge(std::int64_t amount, std::int64_t now_us) {
    refill(now_us);
    // Twice the capacity takes a full bucket to the deepest debt. A larger amount would change
    // nothing, but could overflow.
    const auto cost = std::clamp<std::int64_t>(amount, 0, 2 * capacity_) * scale;
    level_ = std::max(level_ - cost, -capacity_ * scale);
  }
  /// Time until there is a token; 0 if there is one.
  std::int64_t wait_us(std::int64_t now_us) {
    refill(now_us);
    // In each microsecond, `level_` grows by `per_second_`. The division rounds up.
    return level_ >= scale ? 0 : (scale - level_ + per_second_ - 1) / per_second_;
  }
  bool is_full(std::int64_t now_us) {
    refill(now_us);
    return level_ == capacity_ * scale;
  }

private:
  static constexpr std::int64_t scale = 1'000'000; ///< `level_` counts millionths of a token

  void refill(std::int64_t now_us) {
    if (now_us <= at_us_) return;
    // Not more than until the bucket is full, so that the product cannot overflow.
    const auto passed_us =
        std::min(now_us - at_us_, (capacity_ * scale - level_) / per_second_ + 1);
    level_ = std::min(level_ + passed_us * per_second_, capacity_ * scale);
    at_us_ = now_us;
  }

  std::int64_t capacity_, per_second_, level_;
  std::int64_t at_us_ = 0;
};

} // namespace tallymesh
