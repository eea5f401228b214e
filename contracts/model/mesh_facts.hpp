// The parties of the mesh with their nodes and accounts, as contracts know them
// (contracts/parties.md). Value types; any thread.
//
// The role of a node changes by decisions of the voters, and when a voter set is sealed:
//
//   candidate -> voter -> leaving -> retired
//   invited -> observer -> retired
//
// A leaving voter can be kept, and a node that does not vote retires at once when it is
// removed. A recovery makes the voters that it leaves out candidates again, unless it excludes
// them or they were leaving; these retire. A party keeps its number and name for ever, because
// rows, rights and operation ids name it. If a number were used again, a newcomer would inherit
// all these.
#pragma once

#include "contracts/model/by_name.hpp"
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

/// Set by the administrators of a node for one of its accounts or for a party that it hosts,
/// and enforced by that node.
struct account_limits {
  std::optional<std::uint64_t> bytes_per_day, gas_per_second;
  bool operator==(const account_limits&) const = default;
};

/// A person or a program. Accounts are never removed, so that a name is never used again: a
/// successor would inherit its rights and rows.
struct account {
  std::optional<public_key> key = {}; ///< for signatures of the account itself
  bool is_admin = false;              ///< may add and change accounts of its party
  bool is_active = true;              ///< false: it has no rights
  std::set<std::string, std::less<>> admitted = {}; ///< other nodes that accept its operations
  account_limits limits = {};
  role_set roles = {}; ///< given by the administrators of its party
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
  none, ///< the party has never had a node
};
std::string_view to_string(node_role role);

/// Whether a party can have this name. Words such as "level1" or "anyone" are excluded, because
/// they have another meaning in lists of rights.
bool is_party_name(std::string_view name);

/// The contracts in which a party with `must_sign` signs, although others need not.
constexpr bool is_signed_by_keyed_parties(std::string_view contract) {
  return contract == "mesh" || contract == "settlement";
}

struct mesh_facts {
  /// An organisation or a system. It runs a node, or the node of another party hosts it.
  struct party {
    std::string name;
    tier at{};
    /// Without `node_account`. Shared, because every change of an account copies the facts.
    std::shared_ptr<const account_map> accounts = std::make_shared<const account_map>();

    // Of its node.
    node_role role = node_role::voter;
    /// "host:port". Empty: the one in the genesis file, on which no result may depend.
    std::string address = {};
    public_key link_key = {};
    std::optional<public_key> offered = {}; ///< its vote key for the next voter set (S21)
    std::uint32_t last_epoch = 0;    ///< in which a retired node voted; 0 if it never did
    std::uint32_t rekeyed_epoch = 0; ///< the last one in which a thief may have had its lane
    std::uint64_t bytes_per_day = default_bytes_per_day;

    // Of a party that is or was hosted.
    /// The node that vouches and pays for its accounts: until it leaves, or its own node runs.
    std::optional<node_index> host = {};
    std::optional<public_key> key = {}; ///< of `admin`, if the voters have given it one
    block_height moved_height = 0;      ///< of the last change of `host`
    account_limits limits = {};         ///< for all its accounts together

    bool votes() const { return role == node_role::voter || role == node_role::leaving; }
    /// Refers to this party and to both arguments.
    actor acting(std::string_view account_name, const account& stored) const {
      return {account_name, name, at, {}, &stored.roles, stored.is_admin, &stored.scopes()};
    }
    /// Also true if the node has not started, or is retired.
    bool has_node() const { return role != node_role::none; }
    /// Other nodes accept links and forwarded batches from it.
    bool has_valid_keys() const { return has_node() && role != node_role::retired; }
    /// Its node vouches for accounts, and confirms deliveries and erasures.
    bool runs_node() const { return votes() || role == node_role::observer; }
    bool keeps_node() const { return runs_node() && role != node_role::leaving; }

    /// It can get deliveries.
    bool is_member() const { return host || runs_node(); }
    /// It can also get money and keys.
    bool stays_member() const { return host || keeps_node(); }
    bool has_left() const { return !host && !has_valid_keys(); }
    /// Its host must not be able to change its accounts, or to spend its money.
    bool must_sign() const { return host && key; }
  };
  /// None is ever removed or renamed. A party and its node have the same number.
  std::vector<party> parties;
  /// The voter set of genesis, or the last one that was sealed. Roles change when it is sealed,
  /// consensus follows a few blocks later (S22).
  voter_set newest = {};
  std::optional<vm_id> next_vm = {}; ///< decided, and in no voter set yet

  std::size_t voters() const;
  std::size_t faulty() const { return parties.empty() ? 0 : (voters() - 1) / 3; }
  std::size_t quorum() const { return voters() - faulty(); }

  /// S21: true if all voters that stay should offer a new vote key.
  bool needs_epoch() const;
  /// S21: if enough nodes have offered keys, replaces `newest` and updates the nodes. Call it
  /// only while `newest` is in force.
  bool seal_if_ready();
  /// S30.6: replaces `newest`. Voters that are not in `next` become candidates.
  void recover(const voter_set& next);

  /// The budget of a node. A node that is not known yet has the default.
  std::uint64_t bytes_per_day(node_index number) const {
    return number < parties.size() ? parties[number].bytes_per_day : default_bytes_per_day;
  }
  /// The node that serves the party: its host, or else its own. Any number is allowed.
  node_index host_of(node_index home) const {
    return home < parties.size() ? parties[home].host.value_or(home) : home;
  }
  /// False also while a party is suspended, because its host was removed.
  bool can_act(node_index home) const {
    return home < parties.size() && parties[host_of(home)].runs_node();
  }

  std::optional<node_index> index_of(std::string_view party_name) const;
  /// Makes `index_of` take constant time for the parties so far. Copies share the index.
  void index_names();
  /// Null if there is none, also for an unknown party. Only nodes have `node_account`.
  const account* find_account(node_index home, std::string_view name) const;
  /// Takes a full name such as "clerk@hq".
  const account* find_account(std::string_view account_at_party) const;
  /// Adds an account, or replaces it.
  void put_account(node_index home, std::string name, account content);

  struct name_index {
    by_name<node_index> numbers;
    std::size_t parties = 0; ///< it has the first so many
  };
  std::shared_ptr<const name_index> names = {}; ///< only for `index_of`
};

} // namespace tallymesh::contracts
