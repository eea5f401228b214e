// Reads and writes little-endian integers. Pure functions; any thread.
#pragma once

#include <bit>
#include <concepts>
#include <cstdint>
#include <cstring>

namespace tallymesh {

/// Reads sizeof(T) bytes.
template <std::unsigned_integral T>
T read_little_endian(const std::uint8_t* source) {
  T number = 0;
  if constexpr (std::endian::native == std::endian::little)
    std::memcpy(&number, source, sizeof number);
  else
    for (std::size_t i = 0; i < sizeof(T); ++i)
      number = static_cast<T>(number | T{source[i]} << 8 * i);
  return number;
}

template <std::unsigned_integral T>
void write_little_endian(std::uint8_t* to, T number) {
  if constexpr (std::endian::native == std::endian::little)
    std::memcpy(to, &number, sizeof number);
  else
    for (std::size_t i = 0; i < sizeof(T); ++i)
      to[i] = static_cast<std::uint8_t>(number >> 8 * i);
}

} // namespace tallymesh
