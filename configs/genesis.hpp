// Genesis: the settings that all nodes of a mesh share, read from genesis.toml. `chain` is the
// digest of the values, not of the text. configs/README.md describes each key. Loaded once at
// start, then read by any thread.
#pragma once

#include "configs/document.hpp"
#include "messages/protocol/epoch.hpp"

#include <functional>

namespace tallymesh::configs {

enum class tier : std::uint8_t { level1, level2, level3, service };
constexpr bool known(tier x) { return x <= tier::service; }
std::string_view to_string(tier party_tier);
std::optional<tier> tier_from_text(std::string_view text);

struct genesis_limits {
  std::uint32_t batch_bytes = 512 * 1024;
  std::uint32_t block_batches = 256;
  std::uint32_t block_payload_bytes = 16 * 1024 * 1024;

  template <class Archive>
  void serialize(Archive& a) {
    a(batch_bytes, block_batches, block_payload_bytes);
  }
};

struct genesis_node {
  std::string name;
  configs::tier tier{};
  /// Where other nodes connect to it. Not part of `chain`, so that a node can move.
  endpoint address;
  public_key link_key, vote_key;

  template <class Archive>
  void serialize(Archive& a) {
    a(name, closed(tier), link_key, vote_key);
  }
};

/// A party without a node. It starts with the account `admin`.
struct genesis_party {
  std::string name;
  configs::tier tier{};
  std::string host;              ///< the name of a node
  std::optional<public_key> key; ///< of `admin`; then the host cannot act in its name

  template <class Archive>
  void serialize(Archive& a) {
    a(name, closed(tier), host, key);
  }
};

enum class account_role : std::uint8_t { user, admin };
constexpr bool known(account_role x) { return x <= account_role::admin; }

/// An account with which the mesh starts. The current accounts are rows of the contract `mesh`.
struct genesis_account {
  std::string name;
  std::string node;
  account_role role{};
  std::optional<public_key> key; ///< for signatures of the account itself

  std::string full_name() const { return name + "@" + node; }
  template <class Archive>
  void serialize(Archive& a) {
    a(name, node, closed(role), key);
  }
};

struct genesis_contract {
  std::string name;
  std::filesystem::path file; ///< absolute or relative to the working directory
  std::string source;         ///< content of the file
  digest source_digest;

  template <class Archive>
  void serialize(Archive& a) {
    a(name, source_digest);
  }
};

/// Ed25519, BLAKE2b, X25519 and ChaCha20-Poly1305; README.md has all uses. The only one so far.
inline constexpr std::string_view default_crypto_suite = "ed25519-blake2b";

struct genesis {
  std::string mesh;
  std::uint32_t epoch = 1;
  std::string created;
  std::string crypto_suite{default_crypto_suite};
  genesis_limits limits;
  vm_id vm;
  std::vector<genesis_node> nodes;         ///< by node_index
  std::vector<genesis_party> parties;      ///< numbered after the nodes
  std::vector<genesis_account> accounts;   ///< ascending by node, then name
  std::vector<genesis_contract> contracts; ///< ascending by name
  digest chain;
  // Added by `tally node recover accept` (S30.4), so not part of `chain`.
  std::vector<recovery_plan> recoveries = {}; ///< on the chain, oldest first
  std::vector<digest> accepted_plans = {};    ///< their blocks, and those of replaced plans

  template <class Archive>
  void serialize(Archive& a) {
    a(mesh, epoch, created, crypto_suite, limits, vm, nodes, parties, accounts, contracts);
  }

  std::optional<node_index> index_of(std::string_view node) const;
  const genesis_account* find_account(std::string_view name, std::string_view node) const;
  signing_domain domain() const { return {chain, epoch}; }
  voter_set first_voter_set() const;
  bool has_accepted(const recovery_plan& plan) const;
};

/// Errors: not_found, too_large, bad_config.
result<genesis> load_genesis(const std::filesystem::path& file);
/// `file` appears in errors, and relative paths start from its folder.
result<genesis> parse_genesis(std::string_view text, const std::filesystem::path& file,
                              const file_source& read = read_file);

/// Appends the plan to a genesis file, unless it is there. Errors: those of load_genesis;
/// storage.
result<void> add_recovery(const std::filesystem::path& file, const recovery_plan& plan);

/// Digest of the canonical encoding.
digest chain_digest(const genesis& mesh);

} // namespace tallymesh::configs
