// Which voters a verifier trusts: those of a trust file, or those of genesis and a file
// `epochs`. A trust file has the voters of all epochs so far. Its fingerprint is the same
// whichever node has made it. Any thread.
#pragma once

#include "tools/tally/certificates/parts.hpp"

namespace tallymesh::tally {

/// The options of commands that check signatures of nodes.
struct trust_options {
  std::string trust_file = {}, genesis = {}, epochs = {};
  /// A command that makes a proof sets this before `declare`, and then has no option
  /// --allow-few-voters.
  bool allows_few_voters = false;

  void declare(command& to);
  bool is_given() const;
  /// `mesh`: a mesh directory or a genesis file, if no option names another source. Errors:
  /// not_found, bad_config, and those of read_trust_file.
  result<trust_anchor> load(const std::string& mesh) const;
};

/// `handovers`: lines as in the file `epochs`.
std::string write_trust_file(const configs::genesis& mesh, std::string_view handovers);

/// Of genesis, the result has only the chain, the first voters and the recoveries. `name`: for
/// messages. Errors: malformed.
result<trust_anchor> read_trust_file(std::string_view text, const std::string& name);

} // namespace tallymesh::tally
