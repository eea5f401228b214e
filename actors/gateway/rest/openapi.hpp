// The OpenAPI description of the gateway. Paths, parameters and summaries come from the route
// table, and schemas from the types of its handlers; openapi.json adds longer texts and the
// bodies that are no JSON. Immutable after `describe`; any thread.
#pragma once

#include "actors/gateway/routing/route.hpp"

namespace tallymesh::gateway::rest {

/// openapi.json, compiled in.
std::string_view openapi_details();

class openapi_description {
public:
  void describe(const std::vector<route>& routes);
  /// With the query key `contract`, it has a schema for each table and action of this contract,
  /// from which generators make typed clients.
  result<response> get(const call& handled) const;

private:
  std::string general_;
};

} // namespace tallymesh::gateway::rest
