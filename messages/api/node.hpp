// The state of a node, and of the mesh as this node sees it. Value types; any thread. Comments
// with three slashes are published in /v1/openapi.json.
#pragma once

#include "messages/api/members.hpp"

namespace tallymesh::api {

using node_role = one_of<"voter", "leaving", "candidate", "invited", "observer", "retired">;

struct status {
  struct peer {
    std::string node;
    bool up = false;
    std::int64_t since_ms = 0; ///< The last change of up
  };

  std::string node, tier, release, chain;
  std::string state; ///< running, catching_up, observing or halted
  std::uint64_t height = 0, view = 0, finalized_view = 0;
  std::string leader;
  std::vector<peer> peers;
  std::uint64_t peers_up = 0, peers_total = 0;
  node_role role;
  std::uint64_t epoch = 0, voters = 0, pending_operations = 0;
  nullable<std::int64_t> last_block_ms, last_block_age_ms;
  std::uint64_t executed_height = 0, attested_height = 0;
  std::uint64_t certified_bytes = 0;   ///< Grows while the node reads tables for certificates
  std::uint64_t mesh_version = 0;      ///< In force at this node
  std::uint64_t unconverted_files = 0; ///< Stores that lack the format of that version
  std::uint64_t converted_percent = 0; ///< Of the one that is being converted
  std::uint64_t evidence = 0;          ///< Contradictions that nodes have signed
  std::int64_t uptime_ms = 0;
};
BOOST_DESCRIBE_STRUCT(status::peer, (), (node, up, since_ms))
BOOST_DESCRIBE_STRUCT(status, (),
                      (node, tier, release, chain, state, height, view, finalized_view, leader,
                       peers, peers_up, peers_total, role, epoch, voters, pending_operations,
                       last_block_ms, last_block_age_ms, executed_height, attested_height,
                       certified_bytes, mesh_version, unconverted_files, converted_percent,
                       evidence, uptime_ms))

struct rates {
  std::uint64_t gas_per_second = 0;   ///< Average of about a minute
  std::uint64_t bytes_per_second = 0; ///< Average of about a minute
  std::uint64_t deferred = 0;         ///< Ordered operations that wait for their quota
};
BOOST_DESCRIBE_STRUCT(rates, (), (gas_per_second, bytes_per_second, deferred))

struct usage {
  struct of_account : rates {
    std::string account; ///< name@node, or @party for all accounts of a hosted party
  };
  struct of_node : rates {
    std::string node;
    std::uint64_t bytes_per_day = 0; ///< Its budget
    std::uint64_t budget_left_bytes = 0;
    std::uint64_t reserve_left_bytes = 0; ///< For votes, verdicts and attestations
    std::vector<of_account> accounts;     ///< The ten that use most, highest first
  };

  std::vector<of_node> nodes;
};
BOOST_DESCRIBE_STRUCT(usage::of_account, (rates), (account))
BOOST_DESCRIBE_STRUCT(usage::of_node, (rates),
                      (node, bytes_per_day, budget_left_bytes, reserve_left_bytes, accounts))
BOOST_DESCRIBE_STRUCT(usage, (), (nodes))

/// The change to the next mesh version.
struct upgrade {
  std::int64_t version = 0;
  bool decided = false;               ///< A quorum has voted for it
  std::vector<std::string> waits_for; ///< Nodes whose release lacks it, or is unknown
};
BOOST_DESCRIBE_STRUCT(upgrade, (), (version, decided, waits_for))

struct health {
  std::string node; ///< This node
  std::int64_t now_ms = 0;
  std::string verdict; ///< finalizes, idle, no_progress, no_quorum or links_cut
  bool healthy = false;
  std::int64_t taking_part = 0; ///< Nodes
  std::int64_t quorum = 0;
};
BOOST_DESCRIBE_STRUCT(health, (), (node, now_ms, verdict, healthy, taking_part, quorum))

struct mesh_health : health {
  /// Unknown values are left out.
  struct peer {
    std::string node;
    /// ok, disconnected, silent, behind, catching_up, differs, contradicts, runs_twice, halted,
    /// observing or impaired
    std::string state;
    bool up = false, voter = false;
    std::optional<std::int64_t> since_ms; ///< The last change of up
    std::optional<std::int64_t> height;   ///< As the node last reported it
    /// Blocks; 0 if all that a peer lacks are newer than 3 seconds
    std::optional<std::int64_t> lag;
    /// The first compared height at which its result differed
    std::optional<std::int64_t> differs_at;
    /// Chosen by its administrators, and not unique. Show it only beside `node`
    std::optional<std::string> display_name;
    std::optional<std::string> release; ///< As the node last reported it
  };

  std::int64_t height = 0;
  std::int64_t last_block_ms = 0; ///< 0: there is none
  std::vector<peer> nodes;
  std::int64_t mesh_version = 0;       ///< In force at this node
  std::optional<api::upgrade> upgrade; ///< From the first node with a release for it on
};
BOOST_DESCRIBE_STRUCT(mesh_health::peer, (),
                      (node, state, up, voter, since_ms, height, lag, differs_at, display_name,
                       release))
BOOST_DESCRIBE_STRUCT(mesh_health, (health),
                      (height, last_block_ms, nodes, mesh_version, upgrade))

struct block_range {
  std::int64_t first = 0, last = 0;
};
BOOST_DESCRIBE_STRUCT(block_range, (), (first, last))

/// Unknown values are left out.
struct mesh_member {
  std::string node;
  std::int64_t number = 0;
  std::string tier;
  node_role role;
  std::string address, link_key;
  std::optional<std::int64_t> last_epoch; ///< In which a retired node voted
  std::optional<std::string> state;       ///< As in /v1/mesh
  bool up = false;
  bool voter = false;                 ///< It counts for the quorum
  bool votes = false;                 ///< It takes part in consensus now
  std::optional<std::int64_t> epoch;  ///< As the node last reported it
  std::optional<std::int64_t> height; ///< As the node last reported it
  std::optional<std::int64_t> lag;    ///< As in /v1/mesh
  /// As in /v1/mesh
  std::optional<std::string> display_name;
  std::optional<std::string> release;   ///< As in /v1/mesh
  std::optional<block_range> last_copy; ///< Old blocks that no other voter is known to hold
};
BOOST_DESCRIBE_STRUCT(mesh_member, (),
                      (node, number, tier, role, address, link_key, last_epoch, state, up,
                       voter, votes, epoch, height, lag, display_name, release, last_copy))

struct member_list : health {
  std::string chain;
  std::int64_t height = 0;
  std::int64_t epoch = 0; ///< In force at this node
  bool sealed = false;    ///< Roles and vm are those of the next epoch, which is about to begin
  std::string vm;
  std::optional<std::string> next_vm; ///< Decided, but not sealed
  std::vector<mesh_member> nodes;
  std::int64_t vote_lifetime_ms = 0;      ///< So long a vote on a node counts
  std::int64_t min_voters = 0;            ///< No removal may leave fewer
  std::int64_t quorum_after_removal = 0;  ///< If one more voter leaves
  std::int64_t mesh_version = 0;          ///< As in /v1/mesh
  std::optional<api::upgrade> upgrade;    ///< As in /v1/mesh
  std::optional<block_range> lost_blocks; ///< The newest ones that all voters lack
};
BOOST_DESCRIBE_STRUCT(member_list, (health),
                      (chain, height, epoch, sealed, vm, next_vm, nodes, vote_lifetime_ms,
                       min_voters, quorum_after_removal, mesh_version, upgrade, lost_blocks))

struct diagnosis : health {
  struct finding {
    one_of<"stops", "harms", "note"> weight;
    std::string node, code;
    named<std::string> parameters; ///< For texts in other languages
    std::string what, advice;
  };

  std::vector<finding> findings; ///< The most serious first
};
BOOST_DESCRIBE_STRUCT(diagnosis::finding, (), (weight, node, code, parameters, what, advice))
BOOST_DESCRIBE_STRUCT(diagnosis, (health), (findings))

struct link_matrix {
  struct line {
    std::string node;
    bool voter = false;
    /// To each of the nodes, as this one has reported. -1: down; 0: up, not measured yet; null:
    /// unknown
    std::vector<std::optional<std::int64_t>> round_trip_us;
  };

  std::string node; ///< This node
  std::vector<line> nodes;
};
BOOST_DESCRIBE_STRUCT(link_matrix::line, (), (node, voter, round_trip_us))
BOOST_DESCRIBE_STRUCT(link_matrix, (), (node, nodes))

/// Each list has 360 steps, the oldest first. Null means that nothing was measured.
struct load_history {
  std::int64_t step_ms = 0;
  std::int64_t end_ms = 0; ///< Of the last step
  /// Of the whole mesh, as this node has executed them
  std::vector<std::optional<std::int64_t>> operations;
  /// Median time from submission to receipt, for clients that waited at this node
  std::vector<std::optional<std::int64_t>> p50_us;
  std::vector<std::optional<std::int64_t>> p99_us; ///< The same for the 99th percentile
};
BOOST_DESCRIBE_STRUCT(load_history, (), (step_ms, end_ms, operations, p50_us, p99_us))

struct job_service {
  struct cause {
    std::string code, detail;
  };

  std::uint64_t max_file_bytes = 0;
  std::optional<cause> off; ///< Why this node runs no jobs
};
BOOST_DESCRIBE_STRUCT(job_service::cause, (), (code, detail))
BOOST_DESCRIBE_STRUCT(job_service, (), (max_file_bytes, off))

} // namespace tallymesh::api
