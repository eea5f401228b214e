#include "actors/gateway/scheduling/callback.hpp"

#include "actors/runtime/log.hpp"

namespace tallymesh::gateway {

error report_exception() {
  try {
    throw;
  } catch (const request_failure& failure) {
    return failure.cause;
  } catch (const std::exception& failure) {
    spdlog::error("gateway: a request failed: {}", failure.what());
  } catch (...) {
    spdlog::error("gateway: a request failed with an unknown exception");
  }
  return make_error(errc::internal,
                    "the request failed inside the node; its log has the cause");
}

} // namespace tallymesh::gateway
