// The duty to offer vote keys (S21), to report the start of an observer, and to name the
// survivors of a lost quorum (S30). See contracts/membership.md.
#pragma once

#include "actors/steward/duty.hpp"

namespace tallymesh::steward {

/// Creates a vote key before it offers it.
duty taking_part(node::context& context);

} // namespace tallymesh::steward
