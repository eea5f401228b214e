// How the client library reaches the gateway from a job. Other programs use libcurl, which
// would bring some thirty libraries within reach of a hostile upload. A job needs only plain
// HTTP over a socket of the dialer, so it has its own `client::open_channel`.
#pragma once

#include "messages/base/file_descriptor.hpp"

namespace tallymesh::tally::job {

/// From now on, each client of this process gets its sockets from this dialer, whatever address
/// it was given. Call it before any thread starts.
void connect_clients_through(file_descriptor dialer);

} // namespace tallymesh::tally::job
