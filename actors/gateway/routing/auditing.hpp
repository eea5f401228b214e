// The one place where requests enter the audit log. The dispatcher uses it for all routes. Any
// thread.
#pragma once

#include "actors/gateway/routing/router.hpp"

namespace tallymesh::gateway {

/// For a request whose sender is not known yet.
audit_trail_ptr begin_trail(const backend& node, const route_match& match, const request& head);
/// For a response that was made without an `error`.
void note_status(audit_trail& trail, unsigned status);
/// Commits the trail now, and before each further part of the response. If that fails, the
/// client gets the error instead.
result<response> audited(const audit_trail_ptr& trail, result<response> outcome);

} // namespace tallymesh::gateway
