// Removes all statements from a failing script that are not needed for the failure.
#pragma once

#include "tools/lab/faults/language/script.hpp"

#include <functional>

namespace tallymesh::faults {

/// Removes several statements at once, then single ones, as long as `fails` returns true. Never
/// removes the checks at the end, nor a load while a `live` check remains. `max_runs` limits
/// the calls of `fails`.
script reduce(script failing, const std::function<bool(const script&)>& fails,
              std::size_t max_runs = 300);

} // namespace tallymesh::faults
