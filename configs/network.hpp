// Networks of IP addresses, written as 10.20.0.0/16 or fd00::/8. Value types; any thread.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>

namespace tallymesh::configs {

/// IPv6; IPv4 addresses have the form ::ffff:10.20.0.1.
using ip_address = std::array<std::uint8_t, 16>;
std::optional<ip_address> ip_address_from_text(std::string_view text);

/// All addresses with the same first bits.
struct network {
  ip_address first{};
  unsigned bits = 128;

  /// Without a number of bits, it is one address.
  static std::optional<network> from_text(std::string_view text);
  bool contains(const ip_address& address) const;
};

} // namespace tallymesh::configs
