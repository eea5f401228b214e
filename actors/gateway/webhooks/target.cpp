#include "actors/gateway/webhooks/target.hpp"

#include "messages/base/ascii.hpp"

#include <algorithm>
#include <boost/url/parse.hpp>
#include <cstring>
#include <ifaddrs.h>
#include <memory>
#include <netinet/in.h>

namespace tallymesh::gateway {

namespace {

using configs::ip_address;
using configs::network;

/// IPv4 networks that are not public, and IPv6 networks of 2000::/3 that are not public or
/// contain IPv4 addresses (IANA's registries of special-purpose addresses).
constexpr std::string_view special[] = {
    "0.0.0.0/8",     "10.0.0.0/8",      "100.64.0.0/10",  "127.0.0.0/8",    "169.254.0.0/16",
    "172.16.0.0/12", "192.0.0.0/24",    "192.0.2.0/24",   "192.88.99.0/24", "192.168.0.0/16",
    "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/3",    "2001::/23",
    "2001:db8::/32", "2002::/16",       "3fff::/20"};

bool is_public(const ip_address& address) {
  static const auto ipv4 = *network::from_text("0.0.0.0/0"),
                    ipv6 = *network::from_text("2000::/3");
  // Public IPv6 addresses are all in 2000::/3.
  if (!ipv4.contains(address) && !ipv6.contains(address)) return false;
  return std::ranges::none_of(
      special, [&](auto each) { return network::from_text(each)->contains(address); });
}

std::optional<ip_address> address_in(const sockaddr* address) {
  if (address == nullptr) return std::nullopt;
  ip_address out{};
  if (address->sa_family == AF_INET6) {
    sockaddr_in6 ipv6;
    std::memcpy(&ipv6, address, sizeof ipv6);
    std::memcpy(out.data(), &ipv6.sin6_addr, 16);
    return out;
  }
  if (address->sa_family != AF_INET) return std::nullopt;
  sockaddr_in ipv4;
  std::memcpy(&ipv4, address, sizeof ipv4);
  out[10] = out[11] = 0xff; // the IPv4-mapped form, ::ffff:a.b.c.d
  std::memcpy(out.data() + 12, &ipv4.sin_addr, 4);
  return out;
}

/// If the interfaces cannot be listed, this returns true, so that the address is refused.
bool is_of_this_machine(const ip_address& address) {
  ifaddrs* found = nullptr;
  if (::getifaddrs(&found) != 0) return true;
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> all{found, &::freeifaddrs};
  for (const auto* each = found; each != nullptr; each = each->ifa_next)
    if (address_in(each->ifa_addr) == address) return true;
  return false;
}

} // namespace

std::optional<webhook_target> webhook_target::from_url(std::string_view text) {
  constexpr std::size_t max_bytes = 2048;
  const auto is_plain = [](char c) { return c > ' ' && c < 127 && c != '#' && c != '\\'; };
  if (text.size() > max_bytes || !std::ranges::all_of(text, is_plain)) return std::nullopt;
  // Path and query are sent as they are: servers take "?tags[]=a", which RFC 3986 forbids.
  const auto origin = text.substr(0, text.find_first_of("/?", text.find("//") + 2));
  const auto url = boost::urls::parse_uri(origin);
  if (!url || url->has_userinfo()) return std::nullopt;
  webhook_target target;
  target.tls = url->scheme() == "https";
  if (!target.tls && url->scheme() != "http") return std::nullopt;
  target.host_header = std::string_view(url->encoded_host_and_port());
  target.path = text.substr(origin.size());
  if (!target.path.starts_with('/')) target.path.insert(0, "/");
  const auto* scheme_port = target.tls ? ":443" : ":80";
  const auto* default_port = url->has_port() ? "" : scheme_port;
  const auto address =
      configs::endpoint::from_text(to_lower(target.host_header) + default_port);
  if (!address) return std::nullopt;
  target.address = *address;
  return target;
}

std::string why_refused(const webhook_target& target, const ip_address& address,
                        const configs::webhook_targets& allowed) {
  const auto allows = [&](const network& each) { return each.contains(address); };
  if (std::ranges::find(allowed.hosts, target.address.host) != allowed.hosts.end()
      || std::ranges::any_of(allowed.networks, allows))
    return {};
  const auto advice = "; to allow it, add it to gateway." + allowed.setting + " in node.toml";
  if (!target.tls) return target.address.host + " would get events in plain text" + advice;
  if (!is_public(address) || is_of_this_machine(address))
    return target.address.host + " is an address of this machine or of a private network"
           + advice;
  return {};
}

} // namespace tallymesh::gateway
