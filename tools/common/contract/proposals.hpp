// Proposals to change contracts, read from the tables of the contract `mesh`. A proposal is its
// row, with the members `node_verdicts` and `node_votes` if it was read with them. Main thread.
#pragma once

#include "tools/common/operations.hpp"

namespace tallymesh::tally {

/// Whether it still needs verdicts or votes.
bool is_open(const json::value& proposal);
/// Whether it is decided, and all its steps have run.
bool proposal_has_ended(const json::value& proposal);
/// Such as "install orders version 2".
std::string proposal_line(const json::value& proposal);
/// Adds the verdicts and votes of all nodes.
result<json::value> with_votes(client::connection& client, const json::value& proposal);
/// Reads a proposal with its verdicts, votes and steps (steps.hpp). Errors: not_found.
result<json::value> read_proposal(client::connection& client, const std::string& id);
/// Such as "2 of 3 votes"; empty if the proposal is decided.
std::string progress_text(const json::value& proposal);
/// Explains the result of a proposal.
std::string outcome_text(const json::value& proposal);
/// One line, such as "has 2 of 3 votes" or "is accepted: in force".
std::string state_text(const json::value& proposal);
/// Prints what the user can do now, if anything.
void print_next_steps(const json::value& proposal);
void print_proposal(const json::value& proposal);

/// The digest of the row of mesh.versions that has this number, or else whose digest starts so.
/// Errors: not_found, also if several rows match.
result<std::string> select_version(const std::vector<json::value>& versions,
                                   const std::string& contract, const std::string& version);
/// The same among all versions of the contract that were in force.
result<std::string> digest_of_version(client::connection& client, const std::string& contract,
                                      const std::string& version);

} // namespace tallymesh::tally
