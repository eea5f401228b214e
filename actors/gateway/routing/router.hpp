// Finds the route of a request, and decodes its URL. Pure functions; any thread.
#pragma once

#include "actors/gateway/routing/route.hpp"

namespace tallymesh::gateway {

struct route_match {
  /// Null exactly if `parameters` is an error, so also if only the query is wrong.
  const route* found = nullptr;
  result<url_parameters> parameters;
  std::string allowed_methods{}; ///< if only the method is wrong
};

/// Checks path, method and names of query keys. Errors: malformed, not_found, unsupported (the
/// method).
route_match match_route(const std::vector<route>& routes, std::string_view method,
                        std::string_view target);

} // namespace tallymesh::gateway
