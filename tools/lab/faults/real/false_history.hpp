// What a `liar` answers to nodes that join or fetch history. Owned by the thread of
// byzantine_nodes.
#pragma once

#include "messages/protocol/wire.hpp"
#include "tools/lab/simulator/random.hpp"

namespace tallymesh::faults {

class history_falsifier {
public:
  explicit history_falsifier(std::uint64_t seed) : chance_(seed) {}

  static bool concerns(const wire_message& message);
  /// None: the node stays silent.
  std::optional<wire_message> falsify(wire_message answer);

private:
  void falsify_offer(std::vector<checkpoint_id>& served);

  simulation::random_source chance_;
};

} // namespace tallymesh::faults
