// What a session may do with the contract `mesh`: vote, and manage accounts that are no
// administrators. README.md explains why. The contract checks the account's rights as usual.
// Any thread that may read the ledger.
#pragma once

#include "actors/gateway/queries/queries.hpp"

namespace tallymesh::gateway::console {

/// `sent` calls the contract `mesh`, as the reader of `context`. Errors: forbidden; conflict,
/// for a vote on a node that equals no open vote.
result<void> check_administration(const query_context& context, const operation& sent);

} // namespace tallymesh::gateway::console
