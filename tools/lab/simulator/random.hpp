// The only source of random numbers: xoshiro256**, seeded by splitmix64. A seed gives the same
// numbers on every machine, which the distributions of the standard library do not guarantee.
// Value; each part of a run has its own.
#pragma once

#include <array>
#include <cstdint>
#include <utility>
#include <vector>

namespace tallymesh::simulation {

/// Mixes the bits of a word. Bijective.
constexpr std::uint64_t mix(std::uint64_t word) {
  word += 0x9E3779B97F4A7C15u;
  word = (word ^ word >> 30) * 0xBF58476D1CE4E5B9u;
  word = (word ^ word >> 27) * 0x94D049BB133111EBu;
  return word ^ word >> 31;
}

class random_source {
public:
  explicit random_source(std::uint64_t seed) {
    for (auto& word : state_)
      word = seed = mix(seed);
  }

  std::uint64_t next() {
    const auto result = rotate(state_[1] * 5, 7) * 9;
    const auto shifted = state_[1] << 17;
    state_[2] ^= state_[0];
    state_[3] ^= state_[1];
    state_[1] ^= state_[2];
    state_[0] ^= state_[3];
    state_[2] ^= shifted;
    state_[3] = rotate(state_[3], 45);
    return result;
  }

  /// 0 to limit - 1, or 0 if limit is 0. Slightly biased.
  std::uint64_t below(std::uint64_t limit) { return limit == 0 ? 0 : next() % limit; }
  /// Includes both limits.
  std::int64_t between(std::int64_t low, std::int64_t high) {
    return low + static_cast<std::int64_t>(below(static_cast<std::uint64_t>(high - low) + 1));
  }
  bool chance(std::uint64_t per_mille) { return below(1000) < per_mille; }

  template <class T>
  const T& pick(const std::vector<T>& choices) {
    return choices[below(choices.size())];
  }
  template <class T>
  void shuffle(std::vector<T>& items) {
    for (std::size_t i = items.size(); i > 1; --i)
      std::swap(items[i - 1], items[below(i)]);
  }

private:
  static std::uint64_t rotate(std::uint64_t word, int bits) {
    return word << bits | word >> (64 - bits);
  }
  std::array<std::uint64_t, 4> state_{};
};

} // namespace tallymesh::simulation
