// The load generator, the same for all systems: one thread that waits on all connections.
// Main thread.
#pragma once

#include "tools/lab/bench/database.hpp"

#include <cmath>

namespace tallymesh::tally::bench {

struct load_result {
  std::uint64_t operations = 0;
  std::vector<double> latencies_s; ///< of requests
  double max_gap_s = 0;            ///< without any response
};

class generator {
public:
  /// Connects the clients.
  generator(database& target, const traffic& shape);
  ~generator();
  generator(const generator&) = delete;

  /// Sends `records`, or as many as are due within `seconds`, and waits for all responses.
  /// `rate`: operations a second; 0 for a closed loop. Reads choose from `records.among`.
  /// An open loop lasts at least until the next request would be due.
  load_result run(const std::string& title, record_range records, double seconds = INFINITY,
                  double rate = 0);

  /// Called whenever requests were sent and more will follow.
  std::function<void()> while_loaded = [] {};

private:
  void receive(double limit_s, std::vector<std::size_t>& finished);

  database& target_;
  traffic shape_;
  int epoll_;
};

} // namespace tallymesh::tally::bench
