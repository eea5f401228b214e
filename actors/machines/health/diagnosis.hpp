// The diagnosis of `why`: finds out from the reports of all reachable nodes which node blocks
// the mesh, and why. Used by the shell and by the gateway. Pure; any thread.
//
// A stalled mesh looks the same from every node: each waits for the others. The cause shows
// only when the reports are put side by side, for example that one node is down and a second
// one has a stuck actor, which leaves no quorum. The diagnosis first collects findings about
// each node and link. Then it counts the voters that take part and can reach a quorum.
//
// Reports can be missing, and a faulty peer can tell lies about others. So a node that does not
// answer us counts as lost only if its process or the other nodes confirm that. And if a height
// has grown meanwhile, the mesh has a quorum, whatever the findings suggest.
#pragma once

#include "actors/machines/health/finding.hpp"
#include "messages/introspection/reports.hpp"

#include <optional>

namespace tallymesh::health {

/// A node that lacks more blocks is behind.
constexpr std::int64_t behind_blocks = 16;

/// State of a node's process, if its directory is on this machine.
enum class process_state { unknown, running, stopped, absent };

struct node_facts {
  std::string name;
  std::optional<std::int64_t> number; ///< default: its place in the list
  bool is_voter = true;
  bool reachable = false;
  std::string trouble;      ///< the error of the link, if the node is not reachable
  bool refuses_key = false; ///< of the operator; so it is running
  process_state process = process_state::unknown;
  std::string last_log_line;  ///< last error in its log, if the process has ended
  std::int64_t silent_ms = 0; ///< how long it was connected without taking part in consensus
  // Its answers; they have their defaults if there was none.
  introspection::tree_report tree;
  introspection::consensus_report consensus;
  introspection::mempool_report mempool;
  introspection::ledger_report ledger;
  introspection::links_report links;
};

/// The first row in which the nodes differ.
struct table_difference {
  std::string table, key;
  std::vector<std::pair<std::string, std::string>>
      holds;       ///< node and digest of the row, "-" if it has none
  std::string odd; ///< the node that differs; empty if there is no majority
};

struct diagnosis {
  /// "finalizes", "idle", "no_progress", "no_quorum", "links_cut", or "unknown" if too few
  /// nodes could be asked
  std::string_view code;
  std::size_t taking_part = 0, quorum = 0; ///< voters
  std::string verdict;           ///< whether the mesh finalizes blocks, and if not, why
  bool healthy = false;          ///< all nodes were asked, and all findings are only notes
  std::vector<finding> findings; ///< most serious first
};

/// `moved`: a height has increased while collecting the facts.
diagnosis diagnose(const std::vector<node_facts>& nodes, bool moved,
                   const std::vector<table_difference>& differences);

} // namespace tallymesh::health
