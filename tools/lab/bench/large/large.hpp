// `tally bench large`: how long tasks on a large table take, and how long they hold up other
// writes. Wrong results are thrown. Main thread.
#pragma once

#include "tools/lab/bench/workloads.hpp"

namespace tallymesh::tally::bench {

constexpr char all_large_tasks[] = "postgres,idle,field,index,migrate,erase,compare,backup";

struct large_settings {
  std::string programs, indexed_field;
  std::uint64_t nodes = 0, rows = 0, idle_s = 0;
};

/// Runs these tasks in the order of `all_large_tasks`, and calls `report` after each one.
void measure_large(const large_settings& parameters, const std::vector<std::string>& tasks,
                   const std::function<void(const std::string& task, const figures&)>& report);

/// CREATE INDEX CONCURRENTLY in one PostgreSQL server, with the same rows and writes.
figures measure_concurrent_index(const large_settings& parameters);

} // namespace tallymesh::tally::bench
