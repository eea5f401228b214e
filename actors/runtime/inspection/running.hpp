// The meter of the actor that runs on this thread, from which the log takes its level.
#pragma once

#include "actors/runtime/inspection/meter.hpp"

#include <utility>

namespace tallymesh::introspector {

inline thread_local const meter* running_meter = nullptr;

/// Sets `running_meter` for a scope.
class runs_now {
public:
  explicit runs_now(const meter* current) : before_(std::exchange(running_meter, current)) {}
  ~runs_now() { running_meter = before_; }
  runs_now(const runs_now&) = delete;
  runs_now& operator=(const runs_now&) = delete;

private:
  const meter* before_;
};

} // namespace tallymesh::introspector
