// The two files that travel when a node joins or gets a new key: its invitation goes to the
// voters, and their welcome comes back. Neither has secrets, and both can be hostile. Main
// thread.
//
// A node joins in three steps, and no private key travels:
// 1. `prepare` creates the link key there, and signs the invitation with it. Anyone can sign an
//    invitation, so the voters compare its fingerprint with the operator by phone.
// 2. The voters decide, and one of them writes the welcome: the node's number, and the
//    handovers since genesis, from which it learns today's voters.
// 3. `join` verifies the handovers. Former voters could sign other ones with their old keys, so
//    a second organisation confirms the newest voter set (S29).
//
// Until `join`, the new link key is in a file of its own (`next_key`). So a node that gets a
// new key keeps working with its old one while the voters decide.
#pragma once

#include "tools/common/membership/directory.hpp"

namespace tallymesh::tally::membership {

constexpr std::size_t max_invitation_bytes = 4096;

struct invitation {
  std::string chain;   ///< empty for "founder"
  std::string purpose; ///< "voter", "observer", "rekey", or "founder" of a new mesh
  std::string node, tier;
  std::string address; ///< can be empty for "rekey"
  public_key link_key = {};
  public_key vote_key = {}; ///< only for "founder"

  /// Errors: malformed.
  result<void> check() const;
  /// 128 bits that cover all fields, for comparing by phone.
  std::string fingerprint() const;
};

std::string fingerprint_of(std::string_view text);

/// `file` appears in errors: malformed, bad_signature.
result<invitation> parse_invitation(std::string_view text, const fs::path& file);
/// Errors: also those of read_bounded.
result<invitation> read_invitation(const fs::path& file);
fs::path invitation_file(const fs::path& mesh, const std::string& node);

/// Creates the keys, the invitation file, and if necessary the directory of the node. Nothing
/// of this is used before `join`. A second call keeps the keys.
result<invitation> prepare(const fs::path& mesh, invitation request);
bool is_prepared(const fs::path& node_directory);
/// The operator has the same role at all nodes of a mesh directory.
bool operator_may_act(const fs::path& mesh, const public_key& key);
/// What `prepare` leaves in the directory of the node.
constexpr const char* next_key = "link.key.next";
constexpr const char* next_config = "node.toml.next";

/// `epochs`: as from write_handovers.
json::value welcome_for(const invitation& invited, std::int64_t number,
                        const std::string& epochs);
/// Completes what `prepare` has begun. `confirmed_voter_set`: the fingerprint that the epochs
/// must lead to. Errors: malformed, conflict, bad_signature, bad_config, storage.
result<void> join(const fs::path& mesh, const json::value& welcome,
                  const std::optional<std::string>& confirmed_voter_set = {});

} // namespace tallymesh::tally::membership
