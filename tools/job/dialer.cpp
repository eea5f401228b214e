#include "tools/job/dialer.hpp"

#include <cerrno>
#include <cstring>
#include <sys/socket.h>
#include <tuple>
#include <unistd.h>

namespace tallymesh::tally::job {

namespace {

/// The errno of the dialer and, if that is 0, a descriptor.
struct dialer_reply {
  dialer_reply() = default;
  dialer_reply(const dialer_reply&) = delete;

  int failure = 0;
  iovec data{&failure, sizeof failure};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))]{};
  msghdr message{.msg_iov = &data,
                 .msg_iovlen = 1,
                 .msg_control = control,
                 .msg_controllen = sizeof control};
};

[[noreturn]] void serve_dials(int channel, const sockaddr_in& gateway) {
  // The dialer must keep neither the pipes nor the directory of the job. So the channel becomes
  // its standard input, and it closes all other descriptors.
  ::dup2(channel, 0);
  ::closefrom(1);
  std::ignore = ::chdir("/");
  for (char request = 0; ::read(0, &request, 1) == 1;) {
    const file_descriptor connection(::socket(AF_INET, SOCK_STREAM, 0));
    const int raw = connection.get();
    dialer_reply reply;
    if (connection
        && ::connect(raw, reinterpret_cast<const sockaddr*>(&gateway), sizeof gateway) == 0) {
      auto* const header = CMSG_FIRSTHDR(&reply.message);
      header->cmsg_level = SOL_SOCKET;
      header->cmsg_type = SCM_RIGHTS;
      header->cmsg_len = CMSG_LEN(sizeof raw);
      std::memcpy(CMSG_DATA(header), &raw, sizeof raw);
    } else {
      reply.failure = errno;
      reply.message.msg_controllen = 0;
    }
    if (::sendmsg(0, &reply.message, MSG_NOSIGNAL) < 0) break;
  }
  ::_exit(0);
}

} // namespace

file_descriptor start_dialer(const sockaddr_in& gateway) {
  // Unlike a datagram socket, this kind cannot send to another address.
  int ends[2] = {-1, -1};
  if (::socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends) != 0) return {};
  file_descriptor of_job(ends[0]);
  const file_descriptor of_dialer(ends[1]);
  const auto child = ::fork();
  if (child < 0) return {};
  if (child == 0) serve_dials(of_dialer.get(), gateway);
  return of_job;
}

file_descriptor dial(int channel) {
  // Threads may get each other's replies, which are all alike.
  dialer_reply reply;
  if (::send(channel, "d", 1, MSG_NOSIGNAL) < 0
      || TEMP_FAILURE_RETRY(::recvmsg(channel, &reply.message, 0)) < 0)
    return {};
  const auto* const header = CMSG_FIRSTHDR(&reply.message);
  if (header == nullptr) {
    // If the job has too many open files, the kernel delivers the reply without its descriptor.
    errno = reply.failure != 0 ? reply.failure : EMFILE;
    return {};
  }
  int raw = -1;
  std::memcpy(&raw, CMSG_DATA(header), sizeof raw);
  return file_descriptor(raw);
}

} // namespace tallymesh::tally::job
