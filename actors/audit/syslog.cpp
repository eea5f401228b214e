#include "actors/audit/syslog.hpp"

#include <cstring>
#include <sys/socket.h>
#include <sys/un.h>

namespace tallymesh::audit {

syslog_forwarder::syslog_forwarder(const log& source) : source_(source) {
  if (const auto files = list_files(source.directory))
    for (const auto& file : *files)
      sent_bytes_[file.name] = file.size_bytes;
}

result<void> syslog_forwarder::forward() {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(500);
  TALLYMESH_TRY(const auto files, list_files(source_.directory));
  // The files are in the order of their names. We forget those that have expired.
  if (!files.empty())
    sent_bytes_.erase(sent_bytes_.begin(), sent_bytes_.lower_bound(files.front().name));
  for (const auto& file : files) {
    auto& sent = sent_bytes_[file.name];
    if (sent >= file.size_bytes) continue;
    TALLYMESH_TRY(const auto text, read_span(source_.directory, file.name, sent));
    for (std::string_view rest = text; const auto line = take_line(rest);) {
      TALLYMESH_CHECK(send(*line));
      sent += line->size() + 1;
      if (std::chrono::steady_clock::now() > deadline) return {};
    }
  }
  return {};
}

result<void> syslog_forwarder::send(std::string_view line) {
  if (!socket_) {
    socket_ = file_descriptor(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    const timeval timeout{.tv_sec = 0, .tv_usec = 200'000};
    ::setsockopt(socket_.get(), SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
  }
  const auto& path = source_.settings.syslog.native();
  sockaddr_un address{AF_UNIX, {}};
  path.copy(address.sun_path, sizeof address.sun_path - 1);
  const auto message = "<86>tallyd-audit: " + std::string(line); // authpriv.info (RFC 3164)
  if (::sendto(socket_.get(), message.data(), message.size(), MSG_NOSIGNAL,
               reinterpret_cast<const sockaddr*>(&address), sizeof address)
      >= 0)
    return {};
  return make_error(errc::unavailable, "cannot send to " + path + ": " + std::strerror(errno));
}

} // namespace tallymesh::audit
