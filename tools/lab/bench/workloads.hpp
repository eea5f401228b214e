// The workloads, and one measurement: start a system, fill it, load it, count its rows.
// Main thread.
#pragma once

#include "tools/lab/bench/database.hpp"
#include "tools/lab/network_cases.hpp"

namespace tallymesh::tally::bench {

/// 0 selects the default of the workload.
struct settings {
  std::string programs;
  std::uint64_t nodes = 4, seconds = 5;
  std::uint64_t operations = 0, table_rows = 0, clients = 0, request_rows = 0;
  std::uint64_t observers = 24; ///< of the workload `upload`
  std::uint64_t parties = 0;    ///< hosted by the nodes of a mesh, and idle
  std::uint64_t delay_ms = 0;   ///< one way, between all nodes of a mesh
};

struct workload {
  std::string name;
  request_kind kind;
  bool is_bulk = false, is_mesh_only = false, uses_sets = false;
  std::uint64_t clients = 0, table_rows = 0, operations = 0; ///< defaults
};
extern const std::vector<workload> workloads;

/// By their names in the JSON output.
using figures = std::map<std::string, double>;

/// `system`: tallymesh, postgres, etcd, lmdb, or the directory of another build.
bool is_mesh(const std::string& system);
/// The system beside which the workload `encrypted` runs: the same mesh without encrypted
/// fields.
constexpr char unencrypted_mesh[] = "unencrypted";
/// The system beside which the workload `upload` runs.
constexpr char unobserved_mesh[] = "no observers";

/// None for 0, so that the nodes need no proxy.
inline std::optional<faults::line_quality> line_with_delay(std::uint64_t delay_ms) {
  return delay_ms > 0 ? std::optional(delayed_line(delay_ms)) : std::nullopt;
}

bool supports(const std::string& system, const workload& workload);
/// `rate`: operations a second; 0 for a closed loop.
figures measure(const std::string& system, const workload& workload, const settings& parameters,
                double rate);

/// `system`: tallymesh, or the directory of another build.
figures measure_network(const std::string& system, const network_case& tested,
                        const settings& parameters);

constexpr std::uint64_t sync_rows = 1'000'000; ///< by default
struct sync_options {
  bool skips_pgbench = false, uses_triggers = false, has_own_table = false;
  bool targets_mariadb = false; ///< a table of the application, which has triggers
  std::string kafka_home;       ///< has the folders kafka and plugins
};

/// `tally sync` from one PostgreSQL server to another. Returns its figures, and with
/// `has_baseline` those of PostgreSQL's own means: logical replication, COPY, and a table
/// without triggers.
std::pair<figures, figures> measure_sync(const settings& parameters,
                                         const sync_options& options, bool has_baseline);

/// The same way into a table of the application, and beside it through Debezium, Kafka and
/// Debezium's JDBC sink.
std::pair<figures, figures> measure_against_debezium(const settings& parameters,
                                                     const sync_options& options);

} // namespace tallymesh::tally::bench
