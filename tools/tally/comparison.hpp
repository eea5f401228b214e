// Compares the tables of all nodes at one height and names the nodes that differ. Pure; any
// thread.
#pragma once

#include "tools/common/mesh.hpp"

#include <map>

namespace tallymesh::tally {

struct table_state {
  std::uint64_t records = 0;
  std::string digest;
  auto operator<=>(const table_state&) const = default;
};

/// The answer of one node to GET /v1/digest or to an order for all tables, or the error.
struct node_digest {
  std::string node;
  std::optional<error> failure;
  std::uint64_t height = 0;
  std::string execution;
  std::map<std::string, table_state> tables;
  std::string salt_digest; ///< identifies the salt of the tables' digests

  static node_digest from(std::string node, const result<api::table_digests>& answer);
};

struct node_comparison {
  bool identical = false;
  /// All nodes are identical, or a difference was found. Otherwise some could not be compared:
  /// they did not answer, or their heights or salts differ.
  bool complete = false;
  std::vector<std::string> differences; ///< one line for each
};

/// Reports the nodes that differ from the majority, and those that could not be compared.
node_comparison compare(std::vector<node_digest> nodes);

/// The sum of all balances in one currency, such as "0.0000". Nothing if a balance is not a
/// number or the sum overflows.
std::optional<std::string> sum_of_balances(const std::vector<json::value>& accounts);

} // namespace tallymesh::tally
