#include "tools/lab/bench/generator.hpp"

#include "tools/common/cli.hpp"

#include <algorithm>
#include <deque>
#include <numeric>
#include <poll.h>
#include <sys/epoll.h>
#include <unistd.h>

namespace tallymesh::tally::bench {

generator::generator(database& target, const traffic& shape)
    : target_(target), shape_(shape), epoll_(::epoll_create1(EPOLL_CLOEXEC)) {
  const auto sockets = target.connect(shape);
  for (std::size_t i = 0; i < sockets.size(); ++i) {
    epoll_event watched{EPOLLIN, {.u64 = i}};
    if (::epoll_ctl(epoll_, EPOLL_CTL_ADD, sockets[i], &watched) != 0)
      fail("cannot watch a socket");
  }
}

generator::~generator() { ::close(epoll_); }

void generator::receive(double limit_s, std::vector<std::size_t>& finished) {
  epoll_event ready[256];
  // The wait is short, so that the caller can still notice its own timeouts.
  const timespec limit{0, static_cast<long>(std::clamp(limit_s, 0.0, 0.1) * 1e9)};
  int count = ::epoll_pwait2(epoll_, ready, std::size(ready), &limit, nullptr);
  // The fallback uses `ppoll` for the wait, because `epoll_wait` takes only whole milliseconds,
  // which is too coarse for an open loop.
  if (count < 0 && errno != EINTR) { // before Linux 5.11
    pollfd any{epoll_, POLLIN, 0};
    ::ppoll(&any, 1, &limit, nullptr);
    count = ::epoll_wait(epoll_, ready, std::size(ready), 0);
  }
  if (count < 0 && errno != EINTR) fail("cannot wait for the sockets");
  check_interrupt();
  for (int i = 0; i < count; ++i)
    target_.receive(ready[i].data.u64, finished);
}

load_result generator::run(const std::string& title, record_range records, double seconds,
                           double rate) {
  load_result out;
  progress bar(title, std::isinf(seconds) ? records.count : 0);
  std::deque<std::size_t> idle(shape_.clients);
  std::iota(idle.begin(), idle.end(), 0);
  std::vector<double> began_s(shape_.clients);
  std::vector<std::size_t> finished;
  const auto start_s = now_s();
  auto last_response_s = start_s;
  auto last_idle_s = start_s; // when no request was in flight, so no response was due
  // In an open loop, latency begins when a request is due, even if no client is free then.
  const auto due_s = [&] { return rate > 0 ? start_s + out.operations / rate : now_s(); };
  const auto has_more = [&] {
    return out.operations < records.count && due_s() < start_s + seconds;
  };
  while (has_more() || idle.size() < shape_.clients) {
    if (idle.size() == shape_.clients) last_idle_s = now_s();
    for (; !idle.empty() && has_more() && (rate == 0 || due_s() <= now_s()); idle.pop_front()) {
      record_range next{records.first + out.operations,
                        std::min(shape_.request_rows, records.count - out.operations),
                        records.among};
      // A read asks for one existing row. The number of the request only selects it.
      if (shape_.kind == request_kind::read) next = {scramble(next.first) % records.among, 1};
      began_s[idle.front()] = due_s();
      target_.send(idle.front(), next);
      out.operations += next.count;
    }
    target_.flush();
    if (has_more()) while_loaded();
    finished.clear();
    // If a client is free, we must wake up when the next request is due. Otherwise only a
    // response lets us go on.
    receive(!idle.empty() && has_more() ? due_s() - now_s() : INFINITY, finished);
    const auto time_s = now_s();
    if (time_s - std::max(last_response_s, last_idle_s) > 60)
      fail(title + ": no response for 60 s");
    for (const auto client : finished) {
      out.latencies_s.push_back(time_s - began_s[client]);
      out.max_gap_s = std::max(out.max_gap_s, time_s - last_response_s);
      last_response_s = time_s;
      idle.push_back(client);
    }
    bar.update(out.operations);
  }
  // The first request of an open loop is due at once, so n requests span only n - 1 intervals.
  // Without the last interval, the caller would measure a higher rate than was offered.
  while (rate > 0 && now_s() < due_s())
    receive(due_s() - now_s(), finished);
  return out;
}

} // namespace tallymesh::tally::bench
