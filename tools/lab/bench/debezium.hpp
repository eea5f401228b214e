// What a user would build instead of `tally sync`: one broker of Kafka, and a worker of Kafka
// Connect with Debezium's connector for PostgreSQL and its JDBC sink. Failures are thrown. Main
// thread.
#pragma once

#include "tools/lab/bench/host.hpp"

namespace tallymesh::tally::bench {

class debezium_pipeline {
public:
  /// Starts the broker. `home`: see tests/end_to_end/kafka/install.
  explicit debezium_pipeline(const fs::path& home);

  /// Starts the worker, which copies the table. Both servers have it, with the key id.
  /// `source`, `target`: from start_server.
  void connect(const std::string& source, const std::string& target, const std::string& table);

  workspace broker, worker;

private:
  std::vector<std::string> java(const std::vector<std::string>& arguments) const;

  fs::path home_;
  std::uint16_t port_;
  std::string address_;
};

} // namespace tallymesh::tally::bench
