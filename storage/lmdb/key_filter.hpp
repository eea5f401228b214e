// Bloom filters for the sorted runs of a store (runs/keyspace.hpp). They exist only in memory.
// Bits are only ever set, and before the commit that adds their key. So a filter is right for
// every snapshot. Internal to storage/; any thread.
#pragma once

#include "messages/base/bytes.hpp"

#include <atomic>
#include <memory>
#include <mutex>
#include <unordered_map>

namespace tallymesh::storage {

/// A blocked Bloom filter: the four bits of a key are in one word, so a test costs one cache
/// miss. With 16 bits for each key, about one test in 200 is a false positive.
class key_filter {
public:
  /// With a secret seed, so that no writer can choose keys that fill a filter.
  static std::uint64_t hash(bytes_view key);

  explicit key_filter(std::size_t max_keys) : words_(max_keys / 4 + 1) {}
  /// Only one thread at a time.
  void add(std::uint64_t hash) {
    auto& word = words_[index_of(hash)];
    word.store(word.load(std::memory_order_relaxed) | bits_of(hash), std::memory_order_relaxed);
  }
  bool may_have(std::uint64_t hash) const {
    return (~words_[index_of(hash)].load(std::memory_order_relaxed) & bits_of(hash)) == 0;
  }
  void prefetch(std::uint64_t hash) const { __builtin_prefetch(&words_[index_of(hash)]); }

private:
  static std::uint64_t bits_of(std::uint64_t hash) {
    const auto bit = [&](int shift) { return std::uint64_t{1} << (hash >> shift & 63); };
    return bit(0) | bit(6) | bit(12) | bit(18);
  }
  /// Scales the upper 32 bits of the hash to the number of words, which needs no division.
  /// `bits_of` uses the lower bits, so the two are independent.
  std::size_t index_of(std::uint64_t hash) const { return (hash >> 32) * words_.size() >> 32; }

  std::vector<std::atomic<std::uint64_t>> words_;
};

struct run_filters {
  std::mutex mutex;
  std::unordered_map<std::uint64_t, std::shared_ptr<key_filter>> by_run;
};

} // namespace tallymesh::storage
