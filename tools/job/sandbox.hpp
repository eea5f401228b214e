// Takes away the rights of this process, before it reads what a browser has sent. The kernel
// enforces it: Landlock or else namespaces for files, seccomp for system calls and the network,
// and resource limits. Call it before any thread starts; it cannot be undone.
//
// A job parses uploaded workbooks, archives and SQL, and runs as the user of the node. Without
// the sandbox, a file that exploits a parser could read the node's keys and stores, and send
// them to any host. So we assume that the input takes over the process, and leave it only what
// the job needs. See also actors/gateway/jobs/README.md.
#pragma once

#include "messages/base/result.hpp"

#include <cstdint>
#include <string>

namespace tallymesh::tally::job {

struct sandbox_limits {
  std::string host; ///< of the gateway; an IPv4 address
  std::uint16_t port;
  std::size_t memory_bytes; ///< in addition to what it has now
};

/// Afterwards the process can use the working directory, read time zones and encodings, and
/// reach the gateway with an HTTP client. It cannot start, signal or inspect processes, and
/// ends with its parent. Errors: bad_config, unsupported ("no_sandbox"); the process must end
/// then.
result<void> enter_sandbox(const sandbox_limits& limits);

} // namespace tallymesh::tally::job
