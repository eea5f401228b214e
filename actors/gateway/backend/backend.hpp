// The node as the gateway sees it. Its functions are called from any thread of the gateway.
//
// Only the gateway's folder actors/ knows the node's context and its actors. The others get
// what they need through this struct, which actors/child_specs.cpp fills in, and which a test
// can fill with its own ledger and functions. What changes while the node runs is a function,
// so two calls can give different results. A query therefore calls `rules` once, and keeps the
// pointer.
#pragma once

#include "actors/gateway/backend/audit_trail.hpp"
#include "actors/gateway/backend/comparison_registry.hpp"
#include "actors/gateway/backend/cursor.hpp"
#include "actors/gateway/backend/parsed_versions.hpp"
#include "actors/gateway/backend/sync_memory.hpp"
#include "actors/gateway/backend/unwrapped_keys.hpp"
#include "actors/gateway/scheduling/callback.hpp"
#include "actors/runtime/status/expiries.hpp"
#include "actors/runtime/status/link_registry.hpp"
#include "actors/runtime/status/observed_copies.hpp"
#include "actors/runtime/status/status.hpp"
#include "actors/runtime/status/syncs.hpp"
#include "actors/runtime/status/usage_registry.hpp"
#include "configs/tokens.hpp"
#include "contracts/access/principal.hpp"
#include "contracts/model/contract_set.hpp"
#include "messages/proofs/signed_head.hpp"
#include "messages/protocol/epoch.hpp"

#include <functional>

namespace tallymesh::introspection {
struct node_report;
}
namespace tallymesh::storage {
class batch_store;
class ledger;
} // namespace tallymesh::storage

namespace tallymesh::gateway {

using contracts::party_of;
using contracts::principal;
using contracts::qualified;

using report_ptr = std::shared_ptr<const introspection::node_report>;

struct backend {
  const storage::ledger& ledger;
  /// To find the action of an executed operation. Optional.
  const storage::batch_store* batches = nullptr;

  digest chain;
  std::string name;    ///< of this node
  node_index lane = 0; ///< index of this node
  /// The addresses in the genesis file, by index.
  std::vector<std::string> first_addresses = {};
  /// Those of the genesis file. Heights after the base of each were used again (S30).
  std::vector<recovery_plan> recoveries = {};
  voter_set first_voter_set = {};
  contracts::contract_set_ptr first_rules = {}; ///< of genesis; optional
  std::shared_ptr<parsed_versions> versions = std::make_shared<parsed_versions>();
  /// If it is the same after a restart, clients can continue to use their cursors.
  cursor_key cursors = random_cursor_key();
  std::shared_ptr<unwrapped_keys> keys =
      std::make_shared<unwrapped_keys>(contracts::encryption::keyring());

  std::shared_ptr<tallymesh::audit::log> audit = {};

  /// The contracts in force, with nodes and accounts. A new node is not among these nodes until
  /// it has caught up.
  std::function<contracts::contract_set_ptr()> rules;

  /// Returns the account of a token. Its running time must not depend on how much of a wrong
  /// token is right.
  std::function<std::optional<principal>(std::string_view token)> authenticate;
  /// The account of a client's TLS certificate, by its SHA-256 in hexadecimal.
  std::function<std::optional<principal>(std::string_view)> owner_of_certificate = [](auto) {
    return std::nullopt;
  };
  /// False if the token of principal::token_hash was replaced or has expired.
  std::function<bool(const configs::token_hash&)> is_token_valid = [](const auto&) {
    return true;
  };
  /// Gives an account a new token for this gateway; its former ones end. Errors: those of
  /// configs::renew_token.
  std::function<result<std::string>(const std::string& account,
                                    std::optional<configs::token_day> last_day,
                                    configs::renewed_by)>
      renew_token;
  /// Deletes the tokens and passwords that are older than their party's last move. They are
  /// refused even before that, so this call can come late. It writes files.
  std::function<result<void>()> forget_moved_parties = [] { return result<void>(); };
  node::token_use_source token_uses = [] { return std::vector<node::token_use>(); };
  /// Whether the chain has all tokens that the tokens file lists as void for this account.
  std::function<bool(const std::string& account)> has_recorded_void_tokens = [](const auto&) {
    return true;
  };

  /// Must be fast: called for each /v1/status, /readyz and /metrics.
  std::function<node::node_status()> status;
  /// Asks the node's actors for their state. Must not block.
  std::function<void(callback<report_ptr>)> inspect;
  std::shared_ptr<comparison_registry> comparisons = std::make_shared<comparison_registry>();
  std::function<std::vector<node::expiry>()> expiries = [] {
    return std::vector<node::expiry>();
  };
  std::function<std::vector<node::usage_report>()> usage = [] {
    return std::vector<node::usage_report>();
  };
  std::shared_ptr<node::sync_registry> syncs = std::make_shared<node::sync_registry>();
  std::shared_ptr<sync_memory> saved_syncs = std::make_shared<sync_memory>();
  std::shared_ptr<node::observed_syncs> observed_syncs =
      std::make_shared<node::observed_syncs>();
  /// The error says why the console cannot run jobs.
  std::function<result<void>()> check_jobs = [] { return result<void>(); };
  std::shared_ptr<peer_link::link_registry> links =
      std::make_shared<peer_link::link_registry>();

  /// Of the last block whose rows and contracts queries see. Must be fast.
  std::function<block_height()> height;
  /// For how long the tables may have been out of date; none if they are not stale (S36.2).
  /// Must be fast.
  std::function<std::optional<std::chrono::milliseconds>()> stale_for;

  /// The newest head of the log; null if there was none since the start.
  std::function<proofs::head_ptr()> signed_head = [] { return proofs::head_ptr(); };

  /// True if the node has no lane and is far behind, so it cannot confirm operations (S31.4).
  std::function<bool()> is_replaying = [] { return false; };
  /// True while the tables may lack what clients were told, because the node is new or has lost
  /// data (S16.7).
  std::function<bool()> is_bootstrapping = [] { return false; };

  /// Whether this node is the host of another party with this name.
  bool hosts(std::string_view party) const {
    const auto in_force = rules();
    const auto number = in_force->mesh().index_of(party);
    return number && in_force->mesh().parties[*number].host == lane;
  }
  /// Whether the caller may, as an administrator, replace the tokens of this account@party. The
  /// host gives a party its first token, and replaces a lost one.
  bool lets_issue_tokens(const principal& caller, const std::string& account) const {
    const auto party = party_of(account);
    return caller.manages(party)
           || (caller.manages(name) && (!hosts(party) || account.starts_with("admin@")));
  }
  /// The principal::moved_height of an account.
  block_height moved_height_of(const std::string& account) const {
    return principal_named(rules()->mesh(), name, account).moved_height;
  }
};

} // namespace tallymesh::gateway
