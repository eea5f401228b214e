// A job may not create or connect sockets. The dialer is a small process outside the sandbox
// that connects to one fixed address, and hands the socket to the job. It reads nothing but a
// byte that asks for this, and ends with the job.
#pragma once

#include "messages/base/file_descriptor.hpp"

#include <netinet/in.h>

namespace tallymesh::tally::job {

/// Call it before any thread starts. Returns the channel to the dialer, or none and sets errno.
file_descriptor start_dialer(const sockaddr_in& gateway);

/// Any thread. Returns a connected socket, or none and sets errno.
file_descriptor dial(int channel);

} // namespace tallymesh::tally::job
