#include "configs/network.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <charconv>
#include <string>

namespace tallymesh::configs {

constexpr unsigned ipv4_prefix_bits = 96;

std::optional<ip_address> ip_address_from_text(std::string_view address) {
  const std::string text(address);
  ip_address out{};
  if (::inet_pton(AF_INET6, text.c_str(), out.data()) == 1) return out;
  out = {};
  out[10] = out[11] = 0xff;
  if (::inet_pton(AF_INET, text.c_str(), out.data() + 12) == 1) return out;
  return std::nullopt;
}

std::optional<network> network::from_text(std::string_view text) {
  const auto slash = std::min(text.find('/'), text.size());
  const auto address = ip_address_from_text(text.substr(0, slash));
  if (!address) return std::nullopt;
  network out{*address, 128};
  if (slash == text.size()) return out;
  const auto digits = text.substr(slash + 1);
  const auto [end, failure] =
      std::from_chars(digits.data(), digits.data() + digits.size(), out.bits);
  // The bits of an IPv4 network count from the end of the prefix ::ffff:0:0/96.
  const unsigned prefix_bits =
      text.substr(0, slash).find(':') == std::string_view::npos ? ipv4_prefix_bits : 0;
  if (failure != std::errc{} || end != digits.data() + digits.size()
      || out.bits > 128 - prefix_bits)
    return std::nullopt;
  out.bits += prefix_bits;
  return out;
}

bool network::contains(const ip_address& address) const {
  const auto whole = bits / 8, rest = bits % 8;
  if (!std::equal(first.begin(), first.begin() + whole, address.begin())) return false;
  // Of the next byte, only the highest `rest` bits must be equal.
  return rest == 0 || (first[whole] ^ address[whole]) >> (8 - rest) == 0;
}

} // namespace tallymesh::configs
