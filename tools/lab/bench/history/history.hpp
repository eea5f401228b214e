// `tally bench years` and `tally bench join`: what a long history costs, with checkpoints,
// archives and retention. Wrong results are thrown. Main thread.
#pragma once

#include "tools/lab/bench/workloads.hpp"

namespace tallymesh::tally::bench {

/// Gets a year or a step as soon as it has ended.
using line_reporter = std::function<void(const std::string& name, const figures&)>;

/// Stores a file of `parameters.table_rows` rows for each day.
void measure_years(const settings& parameters, std::uint64_t years,
                   const line_reporter& report);

/// Makes `parameters.operations` changes to `parameters.table_rows` rows.
void measure_join(const settings& parameters, bool awaits_history, const line_reporter& report);

} // namespace tallymesh::tally::bench
