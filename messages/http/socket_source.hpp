// For a process that may not create sockets, such as a job in its sandbox. Set the source
// before any thread starts; it is then called from any thread.
#pragma once

#include "messages/base/file_descriptor.hpp"

#include <functional>

namespace tallymesh::http {

/// From now on, each `client_connection` of this process gets its socket from `source`,
/// whatever address it was given. `source` returns a connected TCP socket for IPv4, or none and
/// sets errno.
void set_socket_source(std::function<file_descriptor()> source);

} // namespace tallymesh::http
