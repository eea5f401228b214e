// A mesh whose wall clocks jump from day to day, and whose last node can lose its data. The
// preloaded library of the fault runner shifts the clocks. Main thread.
#pragma once

#include "tools/common/mesh.hpp"
#include "tools/lab/bench/workloads.hpp"
#include "tools/lab/faults/preload/control.hpp"

namespace tallymesh::tally::bench {

double seconds_of(const std::function<void()>& work);

class aging_mesh {
public:
  aging_mesh(const settings& parameters, mesh_setup setup);

  mesh_database& database() { return *mesh_; }
  /// Of the first node's administrator.
  client::connection& client() { return clients_.front(); }
  /// Of the first node.
  fs::path data_directory() const { return gateways_.front().directory / "data"; }

  /// Day 0 is tomorrow.
  std::string date_of(std::int64_t day) const;
  /// Sets all clocks to noon, so that no day ends during a measurement.
  void jump_to(std::int64_t day);

  /// Throws if the operation is refused.
  client::receipt submit(const client::operation& request, std::size_t node = 0);
  void run_tally(std::vector<std::string> arguments);
  /// Like `wait_until`, but it asks less often and waits up to an hour while all nodes run.
  void wait_for(const std::string& description, const std::function<bool()>& done);
  /// Waits until each node has this value or more.
  void wait_for_metric(const std::string& name, double min_value);

  /// Starts the last node without data. Returns the seconds until it has the height of the
  /// others and serves clients. A voter gets only one new vote key in an hour (S21.4).
  double replace_last_node();
  /// After the last node has joined from a checkpoint.
  void wait_for_history();
  void wait_until_last_node_votes();

private:
  struct unmapper {
    void operator()(faults::preload_control* control) const;
  };

  const fs::path programs_;
  const std::int64_t first_day_; ///< since 1970
  workspace space_;              ///< for commands and the control file
  std::unique_ptr<faults::preload_control, unmapper> control_;
  std::unique_ptr<mesh_database> mesh_;
  std::vector<gateway> gateways_;
  std::vector<client::connection> clients_;
};

} // namespace tallymesh::tally::bench
