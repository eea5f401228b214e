// All findings that `why` can have, with their English texts. A name in braces stands for a
// parameter. Constants; any thread.
#pragma once

#include <span>
#include <string_view>

namespace tallymesh::health {

struct wording {
  std::string_view code, summary, advice = {};
};

/// A node can find these by itself, so the console has texts for them.
std::span<const wording> node_wordings();
/// Only the shell finds these: it asks all nodes, and examines their processes.
std::span<const wording> shell_wordings();

} // namespace tallymesh::health
