// The actor `disk_monitor`: measures the data directory every two seconds, for metrics and
// `why`. It keeps the hourly sizes of a week in the file `disk_trend`. It has a thread of its
// own.
//
// A node stops when its disk is full, and an erasure needs room for a copy of a store long
// before that. From the growth, `why` can warn weeks ahead. The file lets it do so right after
// a restart.
#pragma once

#include "actors/runtime/wiring.hpp"

namespace tallymesh::disk_monitor {

caf::actor spawn_disk_monitor(caf::actor_system& system, node::context_ptr context);

} // namespace tallymesh::disk_monitor
