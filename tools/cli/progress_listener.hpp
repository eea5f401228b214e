// Passes progress to another program instead of standard error.
#pragma once

#include <cstdint>
#include <string_view>

namespace tallymesh::cli {

/// Gets label and counts of each `progress`, at most every 100 ms. `total`: 0 if not known.
using progress_listener = void (*)(std::string_view label, std::uint64_t done,
                                   std::uint64_t total);
/// Before any thread starts.
void set_progress_listener(progress_listener listener);

} // namespace tallymesh::cli
