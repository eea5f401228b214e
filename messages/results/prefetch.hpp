// Loads memory into the processor's cache before a loop needs it. The operations and results of
// a large block do not fit into the cache, and each actor goes through all of them. Any thread.
#pragma once

#include "messages/results/receipt.hpp"

namespace tallymesh {

/// Prefetches the first kilobyte of a contiguous container.
template <class Items>
void prefetch(const Items& items) {
  constexpr std::size_t line_bytes = 64, max_bytes = 1024;
  const auto raw = std::as_bytes(std::span(items.data(), items.size()));
  for (std::size_t at = 0; at < std::min(raw.size(), max_bytes); at += line_bytes) {
    __builtin_prefetch(&raw[at]);
    asm volatile(""); // or g++ removes the loop
  }
}

/// For a loop that is at `index`: prefetches the elements that it will reach soon.
void prefetch_after(std::span<const receipt> all, std::size_t index);
void prefetch_after(std::span<const change> all, std::size_t index);

} // namespace tallymesh
