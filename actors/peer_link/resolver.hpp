// Resolves host names on a thread of its own, because this can take seconds.
#pragma once

#include <caf/actor.hpp>
#include <caf/actor_system.hpp>
#include <caf/atom.hpp>
#include <string>

struct sockaddr_storage;

namespace tallymesh::peer_link {

/// To the resolver: (resolve_atom, std::uint16_t tag, std::string host). The answer:
/// (resolved_atom, tag, std::vector<std::string>), with the numeric addresses that were found.
using resolve_atom = caf::atom_constant<caf::atom("resolve")>;
using resolved_atom = caf::atom_constant<caf::atom("resolved")>;

caf::actor spawn_resolver(caf::actor_system& system);

/// Fills `out` from a numeric IPv4 or IPv6 address. Returns its size, or 0 if `address` is not
/// numeric.
unsigned numeric_address(const std::string& address, std::uint16_t port, sockaddr_storage& out);

} // namespace tallymesh::peer_link
