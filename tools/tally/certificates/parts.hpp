// What certificates have in common: JSON files that name nodes with their
// signatures, and can be verified without a node. Any thread.
//
// A certificate brings its own evidence of who may sign: the handovers since genesis, and the
// list of nodes that were asked. The verifier trusts only its `trust_anchor`. It follows the
// handovers to the voters of the signers' epoch, and takes their link keys from there
// (contracts/membership.md, "Certificates").
//
// Valid signatures are not enough, because keys outlive their epoch. Suppose that a quorum of
// the voters of epoch 1 has left the mesh, and kept its keys. These nodes can sign a handover
// to invented voters, or a statement about a block of today. So we compare the handovers with
// the verifier's own (`confirm_handovers`), and refuse a height or time after the end of the
// signers' epoch (`signer_list::basis`). What the anchor cannot rule out is shown to the user,
// in `proof_basis::trusted`.
#pragma once

#include "configs/genesis.hpp"
#include "tools/common/mesh.hpp"

#include <map>
#include <set>

namespace tallymesh::tally {

error malformed_certificate(const std::string& problem);

/// For a genuine certificate that is not the one that was asked for.
error wrong_answer(const std::string& difference);

/// Checks the members `kind` and `chain`. Errors: malformed, conflict (of another mesh).
result<void> check_heading(const json::value& file, std::string_view kind,
                           const configs::genesis& mesh);

/// Bytes of this size in hexadecimal. Errors: malformed.
result<bytes> raw_at(const json::value& object, std::string_view field, std::size_t size);
result<digest> digest_at(const json::value& object, std::string_view field);

/// What the verifier has from a source that it trusts, and never from the certificate.
struct trust_anchor {
  configs::genesis mesh;
  std::vector<handover> handovers = {};
  std::string epochs_file = {}; ///< where they are from
  /// Of the trust file that all of this is from; then no later voters count. Otherwise empty.
  std::string fingerprint = {};
  bool allows_few_voters = false;
};

/// With fewer than four voters, a mesh tolerates no faulty one. Adds what this means to
/// `trusted`. `noun`: what errors call the file. Errors: forbidden (`anchor` does not allow
/// it).
result<void> check_voter_count(const voter_set& signers, const trust_anchor& anchor,
                               const std::string& noun, std::vector<std::string>& trusted);

/// Compares the handovers of a file with the verifier's own, because old vote keys can sign
/// others. Returns what remains to be trusted. `noun`: what errors call the file. Errors:
/// conflict, forbidden (the verifier has no reason to trust the new voters).
result<std::vector<std::string>> confirm_handovers(const std::vector<handover>& claimed,
                                                   const trust_anchor& anchor,
                                                   const std::string& noun);

/// Whose signatures a verification has proven, and what it had to trust.
struct proof_basis {
  std::uint32_t epoch = 0;
  std::size_t voters = 0, quorum = 0;
  std::vector<std::string> proven;  ///< voters that have signed with a key from a voter set
  std::vector<std::string> vouched; ///< other signers; a quorum of `proven` confirms their keys
  std::vector<std::string> trusted; ///< phrases for the user

  bool is_proven(const std::string& node) const;
  /// Whether the signature of this node may be used: it is proven or vouched.
  bool counts(const std::string& node) const;
  void add_to(json::object& output) const;
  void add_to(std::vector<std::vector<cell>>& lines) const;
};

/// The nodes that were asked to sign: the voters and observers at the time of the order. Each
/// signature also covers this list (contracts/membership.md).
struct signer_list {
  struct entry {
    node_index number = 0;
    std::string name;
    public_key key;
    /// Link keys that a voter set proves: `key`, and those that have replaced it.
    std::set<public_key> proven = {};
  };
  struct signer {
    std::size_t index = 0; ///< in `nodes`
    signature signed_by;
    bool is_proven = false; ///< by a voter set
  };
  /// Verifies the signature of a node with these keys.
  using verifier = std::function<bool(node_index, const signature&, const credentials&)>;

  std::uint32_t epoch = 0;
  std::vector<entry> nodes; ///< ascending by number
  std::size_t voters = 0;
  signing_domain domain;
  block_ptr last_block;             ///< of the epoch; null if its end is not known
  std::vector<std::string> trusted; ///< what the verifier must trust to know the voters

  /// The members `node` and `signature`. Errors: malformed, conflict (not in the list).
  result<signer> signer_at(const json::value& object) const;
  /// Verifies the signature with the node's proven keys, and then with the key that the list
  /// names. Sets `is_proven` if one of the former matches. Errors: bad_signature.
  result<void> check(signer& signatory, const verifier& matches) const;
  /// For a statement about the block with this height and time. Errors: conflict (the epoch
  /// had ended before), not_found (no voter has signed, so nothing is proven).
  result<proof_basis> basis(const std::vector<signer>& checked, block_height height,
                            std::int64_t time_ms) const;
};

/// The key is the digest of the list, in hexadecimal.
using signer_lists = std::map<std::string, signer_list>;

/// `members`: {"handovers": text, "signers": [{"epoch", "nodes"}]}, as in each certificate.
/// Errors: malformed, too_large, bad_signature, forbidden (S30.4, or voters that
/// are not trusted), conflict (with the handovers of `anchor`).
result<signer_lists> read_signers(const json::value& members, const trust_anchor& anchor);
/// Appends the lines of the handovers after `epoch`, and advances it. Errors: too_large, and
/// those of client::connection.
result<void> append_handovers(client::connection& client, std::int64_t& epoch,
                              std::string& lines);
/// Fetches `members` for these rows of orders. Errors: malformed (the node lacks a list of
/// signers), and those of append_handovers.
result<json::value> fetch_signers(client::connection& client,
                                  const std::vector<json::value>& orders,
                                  const configs::genesis& mesh);

/// Errors: not_found, too_large (more than 64 MiB).
result<std::string> read_certificate(const std::string& file);
result<void> write_certificate(const std::string& file, const std::string& text);

} // namespace tallymesh::tally
