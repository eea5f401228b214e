// XML messages of other systems, at the paths that [[xml]] in node.toml names. configs/xml
// applies the mapping. `take_message` runs on a worker; `refuse` on any thread.
#pragma once

#include "actors/gateway/routing/route.hpp"
#include "configs/xml/exchange.hpp"

namespace tallymesh::gateway::xml {

using mapping_ptr = configs::xml::exchange::mapping_ptr;

result<void> take_message(const mapping_ptr& mapping, const call_ptr& handled,
                          const responder& respond);

/// Known senders get errors in their own envelope.
response refuse(const mapping_ptr& mapping, const error& failure, const url_parameters&,
                const request&, const principal* sender);

} // namespace tallymesh::gateway::xml
