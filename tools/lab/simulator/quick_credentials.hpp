// Signatures for the simulator: a keyed hash, which is faster than Ed25519. Not secure, because
// attackers in the simulator never try to guess keys. Value.
#pragma once

#include "messages/protocol/epoch.hpp"

namespace tallymesh::simulation {

/// Signs and verifies with the keys of genesis, of the voters 0 to `nodes` - 1.
credentials quick_credentials(node_index self, std::uint16_t nodes,
                              const signing_domain& domain);

/// Verifies with the keys of `voters`, and signs with `own_key`.
credentials quick_credentials(node_index self, const public_key& own_key,
                              const voter_set& voters, const digest& chain);
/// Number 0 is the key of genesis.
public_key quick_vote_key(node_index node, std::uint32_t number);
signature quick_link_signature(node_index node, bytes_view message);

/// The signature of the author, an account of the node `home`.
signature quick_author_signature(node_index home, const operation& operation);

} // namespace tallymesh::simulation
