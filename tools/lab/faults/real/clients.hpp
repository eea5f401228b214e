// Clients of a run on real processes: one for each party, and one more for each node of a
// shared load, each with its own thread. They submit the operations of the load, repeat them
// until a node answers that they are final, and record everything. The receipt of a call starts
// the next call of its round. Public functions: any thread.
//
// An operation is planned, then unanswered, and then acknowledged or refused. It keeps its id
// in all repetitions, as with a real client that has lost its connection. That is what lets the
// run check that it is executed exactly once. Answers of Byzantine nodes are not believed.
#pragma once

#include "tools/client/connection.hpp"
#include "tools/lab/faults/history.hpp"
#include "tools/lab/faults/real/accounts.hpp"
#include "tools/lab/simulator/random.hpp"

#include <chrono>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <span>
#include <thread>

namespace tallymesh::faults {

class clients {
public:
  using clock = std::chrono::steady_clock;

  /// `script` must outlive the clients. `gateways`: one for each party. `began`: time 0 of the
  /// script. `accounts`: one for each shared load.
  clients(const script& script, std::uint64_t seed, std::vector<client::http_target> gateways,
          clock::time_point began, const std::vector<account_gateways>& accounts = {});
  /// Abandons operations that are still open.
  ~clients();
  clients(const clients&) = delete;
  clients& operator=(const clients&) = delete;

  client_history history() const;
  /// Number of operations that are not acknowledged or not yet submitted.
  std::size_t open() const;
  /// Number of transfers that the receipts of calls have reported.
  std::uint64_t settled() const;
  /// The IDs of the calls that this party has submitted.
  std::vector<operation_name> calls_of(std::size_t party) const;

private:
  struct planned {
    duration when{0};
    std::string id;
    std::string line; ///< as it is submitted
    /// What is left of its round, beginning with its own call. Empty if it stores a row.
    std::span<const call> calls{};
    std::uint64_t round = 0;
  };
  struct submitter {
    std::uint16_t node = 0;
    client::http_target target;
    bool believes = true; ///< false if the node is Byzantine
    std::deque<planned> to_come;
    std::vector<planned> unanswered;
    std::vector<operation_name> calls; ///< all that it has submitted
    std::thread worker;
  };

  std::vector<std::size_t> add_clients(const account_gateways& account);
  void plan(const load& load, const std::vector<std::size_t>& sharing);
  planned plan_call(std::span<const call> calls, std::uint64_t round, duration when);
  void begin(submitter& self, planned operation);
  void work(submitter& self);
  bool hand_in(client::connection& connection, submitter& self);
  void take_answers(const submitter& self, const std::string& body);
  void take_receipt(const submitter& self, const api::receipt& receipt);
  duration now() const;

  const script& script_;
  const clock::time_point began_;
  mutable std::mutex guard_;        ///< protects everything below
  std::condition_variable changed_; ///< notified when we stop, or a round has a new call
  bool stopping_ = false;
  simulation::random_source chance_;
  std::uint64_t rounds_ = 0, settled_ = 0;
  std::vector<submitter> clients_; ///< first those of the parties
  client_history history_;
};

/// Larger sizes are cut to this, so that they fit the field `filler`, which takes 4,096
/// characters (see the contract in real_mesh.cpp).
constexpr std::uint64_t max_filler_bytes = 4000;
/// A line of NDJSON that stores one row.
std::string operation_line(const std::string& id, std::uint64_t size_bytes);
std::string random_id(simulation::random_source& chance);

} // namespace tallymesh::faults
