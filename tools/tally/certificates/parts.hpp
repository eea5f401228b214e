// What certificates have in common: JSON files that name nodes with their
// signatures, and can be verified without a node. Any thread.
#pragma once

#include "configs/genesis.hpp"
#include "tools/tally/mesh.hpp"

#include <map>
#include <set>

namespace tallymesh::tally {

error malformed_certificate(const std::string& what);

/// Checks the members `kind` and `chain`. Errors: malformed, conflict (of another mesh).
result<void> check_heading(const json::value& file, std::string_view kind,
                           const configs::genesis& mesh);

/// Bytes of this size in hexadecimal. Errors: malformed.
result<bytes> raw_at(const json::value& x, std::string_view field, std::size_t size);
result<digest> digest_at(const json::value& x, std::string_view field);

/// The nodes that were asked to sign: the voters and observers at the time of the order. Each
/// signature also covers this list (contracts/membership.md).
struct signer_list {
  struct entry {
    node_index number = 0;
    std::string name;
    public_key key;
    bool votes = false;
    /// Link keys that a roster proves: `key`, and those that have replaced it.
    std::set<public_key> proven = {};
  };
  struct signer {
    std::size_t place = 0; ///< in `nodes`
    signature signed_by;
    bool is_proven = false; ///< by a roster
  };
  /// Verifies the signature of a node with these keys.
  using verifier = std::function<bool(node_index, const signature&, const credentials&)>;

  std::uint32_t epoch = 0;
  std::vector<entry> nodes; ///< ascending by number
  std::size_t voters = 0;
  signing_domain domain;

  std::size_t faulty() const { return (voters - 1) / 3; }
  /// The members `node` and `signature`. Errors: malformed, conflict (not in the list).
  result<signer> signer_at(const json::value& x) const;
  /// Sets `is_proven`. Errors: bad_signature.
  result<void> check(signer& x, const verifier& matches) const;
  /// The places of those that count. A key that is only in the list counts if more than f
  /// voters have signed with proven keys.
  std::set<std::size_t> counted(const std::vector<signer>& checked) const;
};

/// By the digest in hexadecimal.
using signer_lists = std::map<std::string, signer_list>;

/// `members`: {"handovers": text, "signers": [{"epoch", "nodes"}]}, as in each certificate.
/// Errors: malformed, too_large, bad_signature, forbidden (S30.4).
result<signer_lists> read_signers(const json::value& members, const configs::genesis& mesh);
/// Fetches `members` for these rows of orders. Errors: those of get_json.
result<json::value> fetch_signers(http_client& client, const std::vector<json::value>& orders,
                                  const configs::genesis& mesh);

/// `where`: a genesis file or a mesh directory.
result<configs::genesis> genesis_at(const std::filesystem::path& where);

/// Errors: not_found, too_large (more than 64 MiB).
result<std::string> read_certificate(const std::string& file);
result<void> write_certificate(const std::string& file, const std::string& text);

} // namespace tallymesh::tally
