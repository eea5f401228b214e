// The settings of one node, read from node.toml and the genesis file that it names.
// configs/README.md describes each key. Loaded at start and partly on HUP; read by any thread.
#pragma once

#include "configs/audit_config.hpp"
#include "configs/document.hpp"
#include "configs/genesis.hpp"
#include "configs/login_config.hpp"
#include "configs/network.hpp"
#include "configs/xml_config.hpp"
#include "messages/introspection/introspection.hpp"
#include "messages/objects/object_store.hpp"

#include <chrono>

namespace tallymesh::configs {

using std::chrono::milliseconds;

struct link_config {
  endpoint listen;                 ///< default: the node's address in genesis
  milliseconds peer_timeout{2500}; ///< a peer that sends nothing for this long is down
  /// For each peer. What does not fit is dropped, and fetched later.
  std::size_t queue_bytes = 16 * 1024 * 1024;
  bool admit_members = true; ///< admits the operators of members, with the role `read`
};

/// What webhooks may reach besides public addresses over HTTPS.
struct webhook_targets {
  std::vector<std::string> hosts; ///< in lower case
  std::vector<network> networks;
  std::string text;                        ///< all of them, for display
  std::string setting = "webhook_targets"; ///< the key of node.toml that lists them
};

struct gateway_config {
  endpoint listen{"127.0.0.1", 8700};
  std::filesystem::path tls_certificate, tls_key; ///< both or none
  bool client_certificates = false;
  std::filesystem::path tokens_file;
  std::size_t max_connections = 256;
  std::size_t max_request_bytes = 8 * 1024 * 1024;
  milliseconds max_staleness{60'000}; ///< S36.3
  configs::webhook_targets webhook_targets;
  configs::webhook_targets hosted_webhook_targets{.setting = "hosted_webhook_targets"};
  std::vector<std::string> hosts; ///< more names that browsers use for this node, without ports
  std::vector<network> trusted_proxies; ///< whose headers X-Forwarded-* count
  std::string trusted_proxies_text;     ///< for display

  bool uses_tls() const { return !tls_certificate.empty(); }
};

struct mempool_config {
  std::size_t queue_bytes = 64 * 1024 * 1024;
  std::size_t queue_operations = 100'000;
};

struct consensus_config {
  milliseconds delta{500};
};

enum class log_level { trace, debug, info, warning, error, critical };
enum class log_format { text, json };

struct log_config {
  log_level level = log_level::info;
  log_format format = log_format::text;
  std::filesystem::path file; ///< empty: standard error
};

struct erasure_config {
  milliseconds deadline{3'600'000}; ///< for an erasure that waits to share a rewrite
};

struct archive_config {
  objects::location place; ///< without a URL: `archive` in the data directory
  std::int64_t live_days = 30;
  std::size_t segment_bytes = 64 * 1024 * 1024;
};

/// Someone who can inspect this node with `tally shell`.
struct node_operator {
  std::string name;
  public_key key;
  introspection::role role{};
};

struct node_config {
  std::filesystem::path file;
  std::string node;
  node_index self = 0;          ///< its number: `number`, or its place in genesis
  bool has_genesis_keys = true; ///< false with `number`: it has joined or was rekeyed later
  std::filesystem::path genesis_file;
  genesis mesh;
  std::filesystem::path data_directory;
  std::filesystem::path link_key_file, vote_key_file;
  link_config link;
  gateway_config gateway;
  login_config login;
  mempool_config mempool;
  consensus_config consensus;
  log_config log;
  erasure_config erasure;
  archive_config archive;
  audit_config audit;
  std::vector<node_operator> operators;
  std::vector<xml_config> xml;
  /// The source of each value that is not a default ("node.toml:12", "command line"), by full
  /// key.
  std::map<std::string, std::string> origins;

  // Next to the keys, so that they survive a loss of the data directory.
  /// Counts the starts of the node (S16.2).
  std::filesystem::path starts_file() const { return vote_key_file.string() + ".used"; }
  /// The handovers of all epochs (S29).
  std::filesystem::path epochs_file() const { return link_key_file.parent_path() / "epochs"; }
  /// Password hashes and TOTP keys of the console.
  std::filesystem::path passwords_file() const {
    return link_key_file.parent_path() / "passwords";
  }
  /// The webhooks with their keys, and how far each has got.
  std::filesystem::path webhooks_file() const {
    return link_key_file.parent_path() / "webhooks";
  }
  /// Opens the encrypted fields of which the node is a reader.
  std::filesystem::path encryption_key_file() const {
    return link_key_file.parent_path() / "encryption.key";
  }
};

/// All current values with their sources, for display. Contains no private keys or tokens.
struct config_value {
  std::string key, value, origin;
};
std::vector<config_value> values_of(const node_config& config);

/// Reads the file and its genesis file, but not keys, tokens or data.
/// Errors: not_found, too_large, bad_config.
result<node_config> load_node(const std::filesystem::path& file);
result<node_config> parse_node(std::string_view text, const std::filesystem::path& file,
                               const file_source& read = read_file);

// Command-line overrides, with the same checks as in the file.
result<void> set_data_directory(node_config& out, std::string_view text);
result<void> set_link_listen(node_config& out, std::string_view text);
result<void> set_gateway_listen(node_config& out, std::string_view text);
result<void> set_log_level(node_config& out, std::string_view text);
result<void> set_log_format(node_config& out, std::string_view text);

/// Checks that the host names on which this node listens resolve. The gateway's name is added
/// to `gateway.hosts`, and replaced by an address: one of this machine if possible, and IPv4
/// before IPv6. Errors: bad_config.
result<void> resolve_listening(node_config& config);

struct node_keys {
  signing_key link;
  std::optional<signing_key> vote; ///< that of genesis, until a later epoch has replaced it
};
/// Loads the keys, and checks those that genesis names.
/// Errors: those of signing_key::load; bad_config.
result<node_keys> load_keys(const node_config& node);

/// The verified content of a file of handovers; empty if there is no file. Errors: bad_config,
/// and those of read_bounded.
result<std::vector<handover>> load_epochs(const std::filesystem::path& file,
                                          const genesis& mesh);

} // namespace tallymesh::configs
