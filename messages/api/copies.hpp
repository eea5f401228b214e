// Whether the organisations' own data equals the chain: GET /v1/copies. Value types; any
// thread. Comments with three slashes are published in /v1/openapi.json.
#pragma once

#include "messages/api/members.hpp"

namespace tallymesh::api {

/// Of a table. A contract and a copy have the worst one of their tables.
struct copy_condition {
  one_of<"differing", "waiting", "unknown", "behind", "in_sync"> state;
  std::string cause; ///< Such as rows_differ, conflict or silent; none if it is in sync
  bool needs_person = false;
  bool sends = false, receives = false;
  /// Since when the cause holds. If it is behind, the time of the oldest change that is missing
  std::optional<std::int64_t> since_ms;
  /// Rows that differ, or changes that wait. Left out if the account may not read all rows
  std::optional<std::int64_t> count;
  /// The oldest of the tables' last comparisons. Left out if one has never been compared
  std::optional<std::int64_t> compared_ms;
};
BOOST_DESCRIBE_STRUCT(copy_condition, (),
                      (state, cause, needs_person, sends, receives, since_ms, count,
                       compared_ms))

struct copied_table : copy_condition {
  std::string table;
};
BOOST_DESCRIBE_STRUCT(copied_table, (copy_condition), (table))

struct copied_contract : copy_condition {
  std::string contract;
  /// Empty beyond 4,000 tables of a party, and if the copy has never reported
  std::vector<copied_table> tables;
};
BOOST_DESCRIBE_STRUCT(copied_contract, (copy_condition), (contract, tables))

/// A file of `tally sync`, or the last comparison of a party's data with a table.
struct copy_status : copy_condition {
  std::string party;
  std::string node; ///< Of the party, or its host
  std::string name; ///< A comparison without a name has that of its table
  std::string account;
  one_of<"database", "files", "topics", "comparison"> kind;
  std::vector<copied_contract> contracts;
};
BOOST_DESCRIBE_STRUCT(copy_status, (copy_condition),
                      (party, node, name, account, kind, contracts))

struct copy_list {
  std::string node;
  std::uint64_t height = 0;
  std::int64_t now_ms = 0;
  std::int64_t total = 0;
  std::int64_t in_sync = 0;        ///< And without a difference in their last comparison
  std::int64_t not_compared = 0;   ///< Of those in sync: a table has had no comparison yet
  std::vector<copy_status> copies; ///< The worst first
};
BOOST_DESCRIBE_STRUCT(copy_list, (),
                      (node, height, now_ms, total, in_sync, not_compared, copies))

} // namespace tallymesh::api
