// A system under test: its running nodes, and the client's side of its protocol. A *client* has
// at most one request in flight. Failures and refused operations are thrown. Main thread.
#pragma once

#include "tools/lab/bench/host.hpp"
#include "tools/lab/bench/records.hpp"
#include "tools/lab/faults/real/lines.hpp"

#include <memory>
#include <optional>

namespace tallymesh::tally::bench {

enum class request_kind {
  store,
  read,
  settle,
  signed_store,
  encrypted_store,
  observer_store,
  upload,
  order
};

struct traffic {
  request_kind kind = request_kind::store;
  std::uint64_t clients = 1, request_rows = 1;
  bool avoids_last_node = false; ///< because it will be killed or disturbed
  bool reads_latest = false;
  bool uses_sets = false; ///< a mesh gets one operation for a request, not for each row
  bool has_random_ids = false;
  /// If not 0, record i of a set changes the row i * cycle_step % cycle_rows.
  std::uint64_t cycle_rows = 0, cycle_step = 1;
};

class database {
public:
  virtual ~database() = default;

  /// Replaces all connections. Returns the sockets on which responses arrive.
  virtual std::vector<int> connect(const traffic& shape) = 0;
  virtual void send(std::size_t client, record_range records) = 0;
  /// Writes what `send` has buffered.
  virtual void flush() {}
  /// Reads from the socket with this index, and adds the clients whose request has succeeded.
  virtual void receive(std::size_t index, std::vector<std::size_t>& finished) = 0;
  /// Waits until all running nodes have applied everything that was confirmed.
  virtual void wait_for_replicas() {}
  /// The size of the table, at the node where it is smallest.
  virtual std::uint64_t count_rows() = 0;
  virtual std::size_t nodes() const = 0;
  virtual usage used() = 0;
};

/// What only the workloads of Tallymesh need.
class mesh_database : public database {
public:
  /// Signs in advance, because real clients have processors of their own.
  virtual void sign(record_range records) = 0;
  virtual fs::path directory() const = 0;
  /// The response to GET /metrics.
  virtual std::string metrics(std::size_t index) = 0;
  /// Waits until no node has entries of a new index in sorted runs.
  virtual void wait_for_indexes() = 0;
  /// Erases the row of this record, and waits until all running nodes have confirmed.
  virtual void erase(std::uint64_t record_number) = 0;
  /// Throws if a node has ended by itself.
  virtual void check_processes() = 0;
  /// Returns when they have started and have caught up.
  virtual void add_observers(std::size_t count) = 0;
  virtual bool last_node_leads() = 0;
  virtual void kill_last_node() = 0;
  virtual void restart_killed() = 0;
  /// Only for a mesh that was started with lines.
  virtual faults::lines& network() = 0;
  /// Streams `records` in one request to the first node, but no longer than `seconds`. Returns
  /// their number when all are final.
  virtual std::uint64_t import_rows(record_range records, double seconds) = 0;
};

/// `programs`: the directory of tally and tallyd. With `line`, all links go through a proxy.
/// The nodes host `parties` more parties, which send nothing.
std::unique_ptr<mesh_database> start_mesh(const fs::path& programs, std::size_t nodes,
                                          request_kind kind,
                                          const std::optional<faults::line_quality>& line = {},
                                          std::size_t parties = 0);

struct mesh_setup {
  std::string contract;      ///< empty: the usual one
  std::string node_settings; ///< appended to each node.toml
  environment_variables environment;
  std::size_t hosted_parties = 0;
};
std::unique_ptr<mesh_database> start_mesh(const fs::path& programs, std::size_t nodes,
                                          const mesh_setup& setup);

std::unique_ptr<database> start_postgres(std::size_t nodes);
std::unique_ptr<database> start_etcd(std::size_t nodes);
std::unique_ptr<database> start_lmdb(std::size_t nodes);

} // namespace tallymesh::tally::bench
