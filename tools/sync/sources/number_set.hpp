// A set of numbers that has one bit for each, in blocks. Value type; any thread.
#pragma once

#include <bitset>
#include <cstdint>
#include <map>

namespace tallymesh::tally::sync {

class number_set {
public:
  bool contains(std::uint64_t number) const {
    const auto found = blocks_.find(number / block_size);
    return found != blocks_.end() && found->second[number % block_size];
  }
  void insert(std::uint64_t number) { blocks_[number / block_size].set(number % block_size); }

private:
  static constexpr std::size_t block_size = 1024;
  std::map<std::uint64_t, std::bitset<block_size>> blocks_;
};

} // namespace tallymesh::tally::sync
