#include "storage/lmdb/key_filter.hpp"

#include <sodium.h>
#include <xxhash.h>

namespace tallymesh::storage {

std::uint64_t key_filter::hash(bytes_view key) {
  static const auto seed = [] {
    std::uint64_t random = 0;
    randombytes_buf(&random, sizeof random);
    return random;
  }();
  return XXH3_64bits_withSeed(key.data(), key.size(), seed);
}

} // namespace tallymesh::storage
