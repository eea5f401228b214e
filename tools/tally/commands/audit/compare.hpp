// What `tally compare` shares with other commands that need an answer of every member, although
// an organisation has a token only for its own node. Main thread.
#pragma once

#include "tools/common/membership/overview.hpp"
#include "tools/tally/comparison.hpp"

namespace tallymesh::tally {

/// The gateways of all members. The result is empty if the mesh directory lacks the account's
/// token for one of them, or if --url, --token or --node chooses one node.
std::vector<gateway> gateways_of_all(const gateway_options& where,
                                     const membership::overview& now);

/// Orders through the chain that all members report their digests of a table at one height.
/// Returns an entry for each member.
result<std::vector<node_digest>> digests_through_chain(const gateway& own,
                                                       const membership::overview& now,
                                                       const std::string& table,
                                                       std::chrono::seconds timeout);

} // namespace tallymesh::tally
