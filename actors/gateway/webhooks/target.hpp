// Where a webhook sends events, and which addresses it may reach, so that nobody can use the
// node to reach the organisation's own network. Value types and functions; any thread.
#pragma once

#include "configs/node_config.hpp"

namespace tallymesh::gateway {

struct webhook_target {
  bool tls = false;
  configs::endpoint address;
  std::string host_header;
  std::string path; ///< with query

  /// Reads http://HOST[:PORT][/PATH] or https://...; without user and fragment.
  static std::optional<webhook_target> from_url(std::string_view url);
};

/// Why the node must not connect to this address of the target's host. Empty if it may.
/// Refuses addresses that are not public and those of this machine, and HTTP without TLS,
/// unless `allowed` has the host or the address.
std::string why_refused(const webhook_target& target, const configs::ip_address& address,
                        const configs::webhook_targets& allowed);

} // namespace tallymesh::gateway
