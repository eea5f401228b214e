// The nodes and accounts of the mesh, as contracts know them. Value types; any thread.
#pragma once

#include "contracts/model/contract.hpp"
#include "messages/protocol/epoch.hpp"

#include <map>
#include <memory>
#include <optional>
#include <set>

namespace tallymesh::contracts {

/// The account that a node's own software uses. It has no token.
constexpr std::string_view node_account = "node";

/// The budget of a node until a quorum sets another one (S34).
constexpr std::uint64_t default_bytes_per_day = std::uint64_t{16} << 30;

/// Set by the administrators of the account's node, and enforced by that node.
struct account_limits {
  std::optional<std::uint64_t> bytes_per_day, gas_per_second;
  bool operator==(const account_limits&) const = default;
};

/// A person or a program. Accounts are never removed, so that a name is never used again: a
/// successor would inherit its rights and rows.
struct account {
  std::optional<public_key> key = {};               ///< for signatures of the account itself
  bool is_admin = false;                            ///< may add and change accounts of its node
  bool is_active = true;                            ///< false: it has no rights
  std::set<std::string, std::less<>> admitted = {}; ///< other nodes that accept its operations
  account_limits limits = {};
  role_set roles = {}; ///< given by the administrators of its node
  scope_set granted = {{permission::read}};
  std::uint32_t times_disabled = 0; ///< sessions and invitations end when it grows

  /// An administrator has all, because it could grant them to itself.
  const scope_set& scopes() const { return is_admin ? scope_set::all() : granted; }
  bool operator==(const account&) const = default;
};
using account_map = std::map<std::string, account, std::less<>>;

/// S19. Candidates and invited nodes can connect and read the chain, but nothing waits for
/// them.
enum class node_role : std::uint8_t {
  voter,
  leaving,   ///< a voter that will not be in the next voter set
  candidate, ///< will be in the next voter set after it has offered a vote key
  invited,   ///< becomes an observer when it reports that it has started
  observer,
  retired,
};
std::string_view to_string(node_role x);

struct mesh_facts {
  struct node {
    std::string name;
    tier at{};
    /// Without `node_account`. Shared, because every change of an account copies the facts.
    std::shared_ptr<const account_map> accounts = std::make_shared<const account_map>();
    node_role role = node_role::voter;
    /// "host:port". Empty: the one in the genesis file, on which no result may depend.
    std::string address = {};
    public_key link_key = {};
    std::optional<public_key> offered = {}; ///< its vote key for the next voter set (S21)
    std::uint32_t last_epoch = 0;    ///< in which a retired node voted; 0 if it never did
    std::uint32_t rekeyed_epoch = 0; ///< the last one in which a thief may have had its lane
    std::uint64_t bytes_per_day = default_bytes_per_day;

    bool votes() const { return role == node_role::voter || role == node_role::leaving; }
    /// Refers to this node and to both arguments.
    actor acting(std::string_view account_name, const account& known) const {
      return {account_name, name, at, {}, &known.roles, known.is_admin, &known.scopes()};
    }
    /// Its accounts can act, and it confirms deliveries and erasures.
    bool is_present() const { return votes() || role == node_role::observer; }
    bool is_staying() const { return is_present() && role != node_role::leaving; }
  };
  std::vector<node> nodes; ///< by node_index; none is ever removed
  /// The voter set of genesis, or the last one that was sealed. Roles change when it is sealed,
  /// consensus follows a few blocks later (S22).
  voter_set newest = {};
  std::optional<vm_id> next_vm = {}; ///< decided, and in no voter set yet

  std::size_t voters() const;
  std::size_t faulty() const { return nodes.empty() ? 0 : (voters() - 1) / 3; }
  std::size_t quorum() const { return voters() - faulty(); }

  /// S21: true if all voters that stay should offer a new vote key.
  bool needs_epoch() const;
  /// S21: if enough nodes have offered keys, replaces `newest` and updates the nodes. Call it
  /// only while `newest` is in force.
  bool seal_if_ready();
  /// S30.6: replaces `newest`. Voters that are not in `next` become candidates.
  void recover(const voter_set& next);

  /// The default for a node that is not known yet.
  std::uint64_t bytes_per_day(node_index number) const {
    return number < nodes.size() ? nodes[number].bytes_per_day : default_bytes_per_day;
  }
  std::optional<node_index> index_of(std::string_view node_name) const;
  /// Null if there is none, also for an unknown node.
  const account* find_account(node_index home, std::string_view name) const;
  /// Takes a full name such as "clerk@hq".
  const account* find_account(std::string_view account_at_node) const;
  /// Adds an account, or replaces it.
  void put_account(node_index home, std::string name, account x);
};

} // namespace tallymesh::contracts
