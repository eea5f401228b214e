// The built-in contract `mesh`: how contracts are proposed, verified, voted on and activated.
// lifecycle.lua declares its tables, CONTRACTS.md explains the process. Pure; one thread.
//
// The states of a proposal, and what normally ends each:
// - verifying: enough voters have tried the source, and sent a good verdict. Only a new version
//   or a rollback begins here.
// - voting: enough voters have approved. Votes can come earlier, and count then.
// - activating: only for a change in steps. The new version comes into force, or the voters
//   cancel the change.
// - accepted, refused and withdrawn are final.
//
// Votes count only for the situation in which they were cast. Say the voters are approving
// version 2 when version 3 is accepted first. If the last vote still activated version 2, it
// would replace code that its voters have never seen. So a proposal records what it would
// replace, and is refused as outdated if that has changed.
//
// A contract has at most one change in steps. Another approved version waits in `voting`.
#pragma once

#include "contracts/execution/activation.hpp"

namespace tallymesh::contracts::lifecycle {

/// Its actions refuse with forbidden, not_found (no such proposal), and refused_by_contract
/// with one of these codes:
///
/// | code             | cause                                                              |
/// |------------------|--------------------------------------------------------------------|
/// | not_parsed       | the name is built in, or the source has a forbidden character      |
/// | old_version      | the version is not higher than the active one                      |
/// | same_source      | this source is already active                                      |
/// | unknown_contract | there is no such contract to roll back or freeze                   |
/// | never_active     | a rollback names a source that was never active                    |
/// | migrated_since   | a migration has run since that source was active                   |
/// | same_state       | the contract is already frozen, or already not frozen              |
/// | already_open     | the account has an open proposal of this kind for this contract    |
/// | unknown_party    | the rules or a vote name a party or an account that does not exist |
/// | too_many_open    | the account or its node has too many open proposals                |
/// | too_often        | the account has used its share of max_proposals_per_hour           |
/// | bad_threshold    | the rules require fewer than f+1 nodes, or more than may approve   |
/// | not_open         | the proposal is decided, withdrawn or expired                      |
/// | not_proposer     | only the proposer may withdraw a proposal                          |
/// | not_waiting      | a vote asks to delete invalid rows, but the change does not wait   |
/// | has_verdict      | the node has already submitted its verdict                         |
builtin contract();

/// Who decides about a contract. The defaults apply if mesh.rules has no row for the contract
/// or for "*"; then both numbers are a quorum.
struct approval_rules {
  std::string propose = "admins", approve = "admins"; ///< grantees, separated by commas
  std::size_t approvals = 0, verdicts = 0;            ///< required nodes, at least f+1
};
result<approval_rules, refusal> rules_for(transaction& tx, std::string_view contract);

/// S20.4: whether the nodes of `before` can meet a rule that those of `after` cannot.
result<bool, refusal> breaks_rules(transaction& tx, const mesh_facts& before,
                                   const mesh_facts& after);

/// Limits on open proposals, since every node has to verify each of them.
constexpr std::size_t max_open_of_account = 4, max_open_of_node = 12;
/// After so many proposals of a node, decided or not, it cannot propose a source or a rollback.
/// Its accounts share them (has_used_share).
constexpr std::size_t max_proposals_per_hour = 100;

constexpr std::int64_t proposal_days = 14;

/// A proposal that this node has not verified yet.
struct waiting_proposal {
  std::string id;
  std::string source;
  std::string proposer = {}; ///< "clerk@hq"
  proposed_version proposed = {};
};
/// Proposals without a verdict of `node`, at most `max_count`: open ones first, the oldest
/// first, then recently refused ones, since each node publishes its own verdict. The first one
/// of each quota (row_quota) comes before all others.
result<std::vector<waiting_proposal>, refusal>
unverified(transaction& tx, std::string_view node, std::int64_t now_ms, std::size_t max_count);

} // namespace tallymesh::contracts::lifecycle
