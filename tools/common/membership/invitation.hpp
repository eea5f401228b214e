// The two files that travel when a node joins or gets a new key: its invitation goes to the
// voters, and their welcome comes back. Neither has secrets, and both can be hostile. Main
// thread.
#pragma once

#include "tools/common/membership/directory.hpp"

namespace tallymesh::tally::membership {

struct invitation {
  std::string chain;
  std::string purpose; ///< "voter", "observer" or "rekey"
  std::string node, tier;
  std::string address; ///< can be empty for "rekey"
  public_key link_key = {};

  /// Errors: malformed.
  result<void> check() const;
  /// 128 bits that cover all fields, for comparing by phone.
  std::string fingerprint() const;
};

std::string fingerprint_of(std::string_view text);

/// Errors: those of read_bounded; malformed, bad_signature.
result<invitation> read_invitation(const fs::path& file);
fs::path invitation_file(const fs::path& mesh, const std::string& node);

/// Creates the key, the invitation file, and if necessary the directory of the node. Nothing of
/// this is used before `join`. A second call keeps the key.
result<invitation> prepare(const fs::path& mesh, invitation request);
bool is_prepared(const fs::path& node_directory);

/// `epochs`: as from write_handovers.
json::value welcome_for(const invitation& x, std::int64_t number, const std::string& epochs);
/// Completes what `prepare` has begun. `confirmed_voter_set`: the fingerprint that the epochs
/// must lead to. Errors: malformed, conflict, bad_signature, bad_config, storage.
result<void> join(const fs::path& mesh, const json::value& welcome,
                  const std::optional<std::string>& confirmed_voter_set = {});

} // namespace tallymesh::tally::membership
