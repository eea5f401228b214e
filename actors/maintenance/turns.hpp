// Fair turns between the nodes whose requests cause long work, so that one node cannot keep the
// others waiting. Owned by a maintenance task; one thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>

namespace tallymesh::maintenance {

class turns {
public:
  /// Chooses the first request of the node whose last turn is longest ago. `requests` is not
  /// empty. `node_name` returns the node of a request.
  auto& next(auto& requests, auto node_name) {
    auto& chosen = *std::ranges::min_element(
        requests, {}, [&](const auto& each) { return last_turn_[node_name(each)]; });
    last_turn_[node_name(chosen)] = ++count_;
    return chosen;
  }

private:
  std::map<std::string, std::uint64_t> last_turn_; ///< by node
  std::uint64_t count_ = 0;
};

} // namespace tallymesh::maintenance
