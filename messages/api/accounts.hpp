// Sessions, accounts, and the keys of encrypted fields. Value types; any thread. Comments with
// three slashes are published in /v1/openapi.json.
#pragma once

#include "messages/api/members.hpp"

namespace tallymesh::api {

struct recovery {
  std::uint64_t kept_height = 0; ///< Later heights were used again
  std::string fingerprint;       ///< Later ids of events end with its first eight digits
  bool lossless = false;         ///< No operation with a receipt was lost
};
BOOST_DESCRIBE_STRUCT(recovery, (), (kept_height, fingerprint, lossless))

/// The account that a token identifies.
struct session {
  std::string account; ///< name@home
  std::string name;
  std::string home; ///< The account's party
  std::uint16_t home_index = 0;
  std::string tier; ///< Of its party
  bool admin = false;
  std::vector<std::string> roles;
  std::vector<std::string> scopes; ///< Such as read or write:crm. They cap what contracts allow
  std::string node;                ///< This node
  std::string chain;               ///< Digest of genesis
  std::optional<std::string> node_tier; ///< Of this node, once it is a member
  std::vector<recovery> recoveries;     ///< Of the mesh, the oldest first
  std::uint16_t mesh_version = 0;       ///< In force at this node
  /// own: its party runs this node. hosted: this node hosts its party. A guest must sign all
  /// its operations here
  one_of<"own", "hosted", "guest"> standing;
  std::string host; ///< The node that serves its party: its own, or its host
  /// Its party was admitted with a key. So it must sign in the contracts mesh and settlement,
  /// and actions that settle
  bool must_sign = false;

  bool is_guest() const { return standing == "guest"; }
};
BOOST_DESCRIBE_STRUCT(session, (),
                      (account, name, home, home_index, tier, admin, roles, scopes, node, chain,
                       node_tier, recoveries, mesh_version, standing, host, must_sign))

struct login {
  std::string proof; ///< Operations of the session need it in the header Tallymesh-Proof
};
BOOST_DESCRIBE_STRUCT(login, (), (proof))

struct login_link {
  std::string account, path;
  std::int64_t valid_s = 0;
};
BOOST_DESCRIBE_STRUCT(login_link, (), (account, path, valid_s))

struct account_summary {
  std::string account; ///< name@party
  bool admin = false;  ///< May add and change accounts of its party
  bool active = false;
  nullable<std::string> key; ///< Public key of its own signatures
  std::vector<std::string> roles;
  std::vector<std::string> scopes;            ///< An administrator has all
  std::vector<std::string> admitted;          ///< Other nodes that accept its signed operations
  std::optional<std::int64_t> bytes_per_day;  ///< If its administrators have set a limit
  std::optional<std::int64_t> gas_per_second; ///< If its administrators have set a limit
  /// Chosen by its administrators, and not unique. Show it only beside `account`
  std::optional<std::string> display_name;
};
BOOST_DESCRIBE_STRUCT(account_summary, (),
                      (account, admin, active, key, roles, scopes, admitted, bytes_per_day,
                       gas_per_second, display_name))

using account_list = std::vector<account_summary>;

struct party_summary {
  std::string party;
  std::int64_t number = 0;
  std::string tier;
  /// joining: its node has not started yet. suspended: its host is no longer in the mesh
  one_of<"active", "joining", "suspended", "left"> state;
  std::optional<std::string> host; ///< The node that hosts it
  std::optional<std::string> role; ///< Of its own node, if it has one; as in /v1/nodes
  std::optional<std::string> key;  ///< With which a hosted party was admitted, hexadecimal
  std::optional<std::int64_t> bytes_per_day;  ///< If its host has set a limit
  std::optional<std::int64_t> gas_per_second; ///< If its host has set a limit
  /// Chosen by its administrators, and not unique. Show it only beside `party`
  std::optional<std::string> display_name;
};
BOOST_DESCRIBE_STRUCT(party_summary, (),
                      (party, number, tier, state, host, role, key, bytes_per_day,
                       gas_per_second, display_name))

/// A list of mesh.set_parties that has votes, and is not decided.
struct party_change {
  struct entry {
    std::string name;
    std::optional<std::string> tier, host;
    std::optional<std::string> key; ///< Hexadecimal
    std::optional<bool> leave, force;
  };

  std::string list;               ///< Its digest, hexadecimal
  std::vector<entry> parties;     ///< To vote for it, send this as the argument `parties`
  std::vector<std::string> votes; ///< The nodes whose votes count
  std::int64_t time_ms = 0;       ///< Of the newest vote
};
BOOST_DESCRIBE_STRUCT(party_change::entry, (), (name, tier, host, key, leave, force))
BOOST_DESCRIBE_STRUCT(party_change, (), (list, parties, votes, time_ms))

struct party_list {
  std::vector<party_summary> parties; ///< By number
  std::int64_t quorum = 0;            ///< So many votes decide a list
  std::vector<party_change> changes;  ///< Up to 20, the newest first
  bool complete = false;              ///< False: there are more changes; select one with `list`
};
BOOST_DESCRIBE_STRUCT(party_list, (), (parties, quorum, changes, complete))

struct new_token {
  std::string account;
  std::string token; ///< Shown only here
  /// True if the chain has not recorded yet that the former token is void. Until it has, a
  /// restored backup of this node would accept that token again
  std::optional<bool> unrecorded;
};
BOOST_DESCRIBE_STRUCT(new_token, (), (account, token, unrecorded))

struct key_survey {
  struct holder {
    std::string node;
    std::int64_t held = 0;    ///< Data keys that it has
    std::int64_t alone = 0;   ///< Those that no other node has
    std::int64_t missing = 0; ///< Those that it may have, but lacks
  };
  struct encrypted_field {
    std::string field;     ///< contract.table.field
    std::int64_t keys = 0; ///< Data keys
    std::int64_t lost = 0; ///< Those that no node has
    std::vector<holder> nodes;
  };
  struct node_key {
    std::string node;
    nullable<std::string> key; ///< Public, hexadecimal; null if it has published none
  };

  std::vector<encrypted_field> fields;
  std::vector<node_key> nodes;
};
BOOST_DESCRIBE_STRUCT(key_survey::holder, (), (node, held, alone, missing))
BOOST_DESCRIBE_STRUCT(key_survey::encrypted_field, (), (field, keys, lost, nodes))
BOOST_DESCRIBE_STRUCT(key_survey::node_key, (), (node, key))
BOOST_DESCRIBE_STRUCT(key_survey, (), (fields, nodes))

struct share_page {
  struct data_key {
    std::string field;      ///< contract.table.field
    row_fields scope;       ///< The fields that party_in names; empty for all rows
    bool can_share = false; ///< False: this node lacks the key, too
  };

  std::string reader_key; ///< The reader's public key, hexadecimal
  std::vector<data_key> keys;
  nullable<std::string> next; ///< For `after`; null on the last page
};
BOOST_DESCRIBE_STRUCT(share_page::data_key, (), (field, scope, can_share))
BOOST_DESCRIBE_STRUCT(share_page, (), (reader_key, keys, next))

/// Names one encrypted value, and opens it.
struct disclosure_claim {
  static constexpr std::size_t max_bytes = 2 * 1024 * 1024;

  std::string chain; ///< Digest of genesis
  std::string table;
  std::vector<std::string> key;
  std::string field;
  std::uint64_t height = 0; ///< The row had the value after this block
  hex<32> value_key;        ///< Opens only this value
};
BOOST_DESCRIBE_STRUCT(disclosure_claim, (), (chain, table, key, field, height, value_key))

struct disclosure : disclosure_claim {
  any_value value;          ///< The clear value
  std::int64_t time_ms = 0; ///< Of the block
};
BOOST_DESCRIBE_STRUCT(disclosure, (disclosure_claim), (value, time_ms))

} // namespace tallymesh::api
