// `tally bench large`: how long tasks on a large table take, and how long they hold up other
// writes. Wrong results are thrown. Main thread.
#pragma once

#include "tools/lab/bench/workloads.hpp"

namespace tallymesh::tally::bench {

constexpr char all_large_tasks[] =
    "idle,field,index,migrate,updates,reads,erase,compare,backup";

struct large_settings {
  std::string programs, indexed_field;
  std::uint64_t nodes = 0, rows = 0;
  std::uint64_t seconds = 0;  ///< of the tasks idle, updates and reads
  std::uint64_t delay_ms = 0; ///< one way, between all nodes
};

using task_report = std::function<void(const std::string& task, const figures&)>;

/// Runs these tasks in the order of `all_large_tasks`, and calls `report` after each one.
void measure_large(const large_settings& parameters, const std::vector<std::string>& tasks,
                   const task_report& report);
/// The same in one PostgreSQL server, with the same rows and writes. It leaves out the tasks
/// that only a mesh has.
void measure_large_postgres(const large_settings& parameters,
                            const std::vector<std::string>& tasks, const task_report& report);

/// Of the tasks `updates` and `reads`.
constexpr std::size_t busy_clients = 16;
/// Sends the request with this number for this client, and returns the number of its rows.
using busy_request = std::function<std::size_t(std::size_t client, std::uint64_t number)>;
/// A closed loop, with a thread for each client.
figures rows_per_second(double seconds, const busy_request& send);

} // namespace tallymesh::tally::bench
