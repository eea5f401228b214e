// The duty that carries out what background::machine decides: it erases rows, rewrites and
// converts the stores, and passes the other effects on to the archiver and the actor `history`.
// It confirms erasures when no file has them any more.
#pragma once

#include "actors/maintenance/duty.hpp"

namespace tallymesh::maintenance {

duty background_work(node::context& context);

} // namespace tallymesh::maintenance
