// /v1/mesh, /v1/nodes and /v1/why: what this node knows of itself and its links. The actors are
// asked at most twice a second, however many clients there are. Any thread.
//
// The first request after a result has expired asks the introspector. Requests that arrive
// meanwhile wait in `waiting_` for the same answer.
#pragma once

#include "actors/gateway/routing/route.hpp"

#include <mutex>

namespace tallymesh::gateway::console {

struct health_responses {
  response mesh, nodes, why;
};

class health_reports : public std::enable_shared_from_this<health_reports> {
public:
  using part = response health_responses::*;

  /// Answers with the last result if it is recent, and otherwise gets a new one.
  result<void> get(part selected_part, const call_ptr& handled, const responder& respond);

private:
  void finish(const result<health_responses>& examined);

  std::mutex mutex_;                                // guards all below
  std::vector<std::pair<part, responder>> waiting_; ///< at most the requests in flight
  result<health_responses> last_;
  std::chrono::steady_clock::time_point valid_until_;
};

} // namespace tallymesh::gateway::console
