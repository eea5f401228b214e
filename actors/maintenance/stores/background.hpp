// The task that carries out what background::machine decides: it erases rows, rewrites and
// converts the stores, and passes the other effects on to the archiver and the actor `history`.
// It confirms erasures when no file has them any more.
//
// machines/background/machine.hpp explains the stages and their order. The driver does the work
// on the maintenance actor's thread, which all tasks share. A rewrite copies a whole store, and
// in one go it would keep the node from submitting anything for that long. So a round and a
// rewrite each get a short turn, and the driver then rests as long as it has worked.
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

task background_work(node::context& context);

} // namespace tallymesh::maintenance
