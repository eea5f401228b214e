// Proofs of receipts (S38): fetches them, verifies them against what the user trusts, and shows
// what they prove. Any thread.
#pragma once

#include "messages/proofs/proof_file.hpp"
#include "tools/tally/certificates/parts.hpp"

namespace tallymesh::tally {

struct proven_block {
  proofs::block_proof content;
  proof_basis basis;
};

/// Errors: those of proofs::verify_proof, confirm_handovers and check_voter_count; conflict
/// (the signers' epoch had ended, or a recovery has given up the block).
result<proven_block> check_proof(std::string_view text, const trust_anchor& anchor);

/// Repeats `ask` for up to `limit`, until a quorum has signed the block. Returns the text of
/// the proof, which is not verified yet.
result<std::string> fetch_proof(std::chrono::seconds limit,
                                const std::function<result<api::proof_text>()>& ask);

/// "li-na@hq"
std::string author_name(const proofs::operation_facts& facts);
/// As in a receipt of the REST interface. Errors of both: malformed.
result<json::array> events_as_json(const proofs::shown_details& details);
result<json::value> as_json(const proven_block& proven);

} // namespace tallymesh::tally
