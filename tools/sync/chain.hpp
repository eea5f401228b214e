// The mesh as a synchronisation sees it: one account, and the contracts in force. Errors are
// those of client::connection. One thread.
#pragma once

#include "tools/sync/planning/planner.hpp"

namespace tallymesh::tally::sync {

class chain_view {
public:
  explicit chain_view(client::connection link) : node(std::move(link)) {}

  client::connection node;
  client::session self;

  /// Asks for the account and for the versions of the contracts.
  result<void> refresh();
  /// Takes a draft for the version in force, to see what it would need.
  void assume(contract_ptr draft) { draft_ = std::move(draft); }
  /// The same for an account that does not exist yet, or has other scopes.
  void assume(client::session account) {
    self = std::move(account);
    is_self_assumed_ = true;
  }

  /// `target`: "contract.name". Null if there is none.
  result<contract_ptr> contract_of(const std::string& target);
  /// Null if there is none. It is valid until the next call.
  result<const contracts::table*> table(const std::string& full_name);
  /// A text that changes with the version of any contract, as of the last `refresh`.
  std::string contract_digests() const;
  bool is_frozen(const std::string& target) const;
  /// The contract counts as frozen until the next `refresh`.
  void note_frozen(const std::string& target);

private:
  std::map<std::string, std::string> digests_;
  std::map<std::string, contract_ptr> parsed_;
  std::set<std::string> frozen_;
  contract_ptr draft_;
  bool is_self_assumed_ = false;
};

/// One attempt with `count` operations, which are signed if the account has a key.
result<std::vector<api::result_line>> submit_lines(client::connection& node, std::string lines,
                                                   std::size_t count,
                                                   const client::parameters& query);

/// The name of this host. It is part of the location in reports, so that a process notices one
/// on another host.
std::string host_name();

/// The height of the node's last block. `is_latest`: a quorum confirms it. All later requests
/// on `node` see at least this height, and some callers need only that effect.
result<std::uint64_t> head_height(client::connection& node, bool is_latest);

/// Whether the node itself has said that something does not exist, or may not be read. The same
/// status from a proxy is an error like any other (R1.2).
bool is_absent_or_forbidden(const error& failure);
/// Whether the node cannot read the old blocks that a request needs, now or for good.
bool needs_archive(const error& failure);

/// The changes under a key up to a height, the newest first, until `visit` returns false. A
/// history that the account may not read counts as empty. One that reaches blocks which the
/// mesh has given up ends without an error.
result<void> each_change(client::connection& node, const std::string& table,
                         const client::row_key& key, std::uint64_t through,
                         const std::function<bool(const api::row_change&)>& visit);
result<void> each_change(client::connection& node, const contracts::table& declared,
                         const row_key& key, std::uint64_t through,
                         const std::function<bool(const api::row_change&)>& visit);

/// The rows whose erasure is ordered but not finished. Their history shows it only a little
/// later.
result<std::set<row_key>> ordered_erasures(client::connection& node);

/// By row_key::hex, the height of the last erasure of a whole row under each key.
result<std::map<std::string, std::uint64_t>> erasure_heights(client::connection& node,
                                                             const std::string& table);

/// R1.6: whether rows can leave the table without a delete.
bool may_retire(const contracts::table& declared);

/// The rows that have retired in the blocks after `since`, up to `through`. A snapshot lacks
/// them.
result<void> each_retired_row(
    client::connection& node, const contracts::table& declared, std::uint64_t since,
    std::uint64_t through,
    const std::function<result<void>(const std::vector<json::value>& page)>& visit);

/// The last change of a row.
struct last_change {
  chain_row::presence state = chain_row::presence::unknown;
  json::value row{}; ///< if it is present or retired
  std::uint64_t height = 0;
  std::string author{};
  std::vector<json::value> past{}; ///< what changes after the height `since` have replaced
  bool is_erased_later = false;    ///< it stored a row, whose erasure has come after `through`
  std::string identity{};
  field_names anonymised{};
};
result<last_change> last_change_of(client::connection& node, const contracts::table& declared,
                                   const row_key& key, std::uint64_t through = UINT64_MAX,
                                   std::uint64_t since = UINT64_MAX);

/// R6.3: follows the row that had `key` at the height `since` through its new keys, up to the
/// height `through`. Empty if it was deleted, or if the key had no row at `since`. An erased
/// row keeps its last key.
result<row_key> present_key_of(client::connection& node, const table_binding& binding,
                               row_key key, std::uint64_t since, std::uint64_t through);

/// The rows of a snapshot that have the constants of the binding, with all fields. Unless the
/// binding is a mirror, they also have their last author. `on_page` gets the number of rows
/// before they are visited.
result<void>
each_chain_row(client::connection& node, const table_binding& binding, std::uint64_t height,
               const std::function<result<void>(std::size_t)>& on_page,
               const std::function<result<void>(row_key, const value_map&)>& visit);

} // namespace tallymesh::tally::sync
