// The status of a node, which the gateway serves as JSON and as metrics. Value types; any
// thread.
#pragma once

#include "messages/base/digest.hpp"
#include "messages/protocol/signed_item.hpp"
#include "messages/results/receipt.hpp"

#include <optional>

namespace tallymesh::node {

struct peer_status {
  std::string node;
  bool up = false;
  std::int64_t since_ms = 0; ///< of the last change of `up`, milliseconds since 1970
  bool is_voter = true;
};

/// An additional metric.
struct named_counter {
  std::string name; ///< without the prefix "tallymesh_"
  std::string help; ///< one line
  bool is_gauge = false;
  std::uint64_t amount = 0;
  std::string labels{}; ///< such as store="ledger". Those with one name must be neighbours
};

using outcome_counts = std::array<std::uint64_t, static_cast<std::size_t>(last_outcome) + 1>;

struct node_status {
  enum class phase : std::uint8_t { running, catching_up, observing, halted };

  std::string node, tier, version;
  digest chain;
  std::uint32_t epoch = 0;
  std::uint16_t mesh_version = 0; ///< of this epoch
  std::uint64_t unconverted_files = 0, converted_percent = 0;
  std::string role; ///< see contracts::node_role
  phase state = phase::running;
  bool ready = false;      ///< for /readyz: accepts operations, and its tables are up to date
  block_height height = 0; ///< of the last final block
  view_number view = 0, finalized_view = 0;
  std::string leader; ///< of `view`
  std::vector<peer_status> peers;
  std::uint64_t pending_operations = 0;
  std::int64_t last_block_ms = 0; ///< milliseconds since 1970; 0: no block yet
  block_height executed_height = 0;
  block_height attested_height = 0; ///< the highest that a quorum has attested
  std::uint64_t evidence = 0;
  std::uint64_t certified_bytes = 0; ///< read for certificates since the start, roughly
  std::string clock;                 ///< what is wrong with this node's clock; empty if nothing
  std::int64_t uptime_ms = 0;
  outcome_counts operations_by_outcome{}; ///< since the start
  std::vector<named_counter> counters;
};

constexpr std::string_view to_string(node_status::phase state) {
  switch (state) {
  case node_status::phase::running:
    return "running";
  case node_status::phase::catching_up:
    return "catching_up";
  case node_status::phase::observing:
    return "observing";
  case node_status::phase::halted:
    return "halted";
  }
  return "unknown";
}

} // namespace tallymesh::node
