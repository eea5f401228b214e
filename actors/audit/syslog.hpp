// Copies new lines of the audit log to the local syslog daemon. It follows the files, so a slow
// daemon delays no request and needs no queue. Owned by the actor `audit`.
#pragma once

#include "actors/audit/log.hpp"

namespace tallymesh::audit {

class syslog_forwarder {
public:
  /// Begins after the lines that `source` has now. `source` must outlive it.
  explicit syslog_forwarder(const log& source);

  /// Sends for up to half a second. After an error, the next call continues with the same line.
  /// Errors: unavailable, storage.
  result<void> forward();

private:
  result<void> send(std::string_view line);

  const log& source_;
  std::map<std::string, std::uint64_t> sent_bytes_; ///< by file
  file_descriptor socket_;
};

} // namespace tallymesh::audit
