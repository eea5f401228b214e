#include "tools/lab/faults/real/lines.hpp"

#include "tools/lab/faults/real/sockets.hpp"
#include "tools/lab/faults/tcp_stream.hpp"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <deque>
#include <list>
#include <mutex>
#include <poll.h>
#include <thread>
#include <utility>

namespace tallymesh::faults {

namespace {

using way = std::pair<std::uint16_t, std::uint16_t>;

constexpr std::size_t chunk_bytes = 16 * 1024;
constexpr int max_chunks_at_once = 8;
/// Limit for waiting data in one direction. Above it, the proxy stops reading. It is the
/// largest send buffer of Linux, and allows 200 MB/s with a delay of 20 ms.
constexpr std::size_t held_bytes = 4 * 1024 * 1024;
/// The same with a limited bandwidth. It is smaller, because data that waits keeps its late
/// time of arrival after the line is restored.
constexpr std::size_t narrow_held_bytes = 1024 * 1024;

duration line_time() {
  return std::chrono::duration_cast<duration>(
      std::chrono::steady_clock::now().time_since_epoch());
}

struct way_state {
  line_quality quality{duration(0), duration(0), 0, 0, 0};
  int cuts = 0;
};

struct chunk {
  std::string content;
  std::size_t sent = 0;
};

/// One direction of a connection.
struct flow {
  way which;
  int from = -1, to = -1;
  std::deque<chunk> held;
  tcp_stream timing; ///< has a write for each chunk
  std::size_t bytes = 0, limit_bytes = held_bytes;
  /// With a limited bandwidth: when the chunks so far have passed the line.
  duration free_at{};
  bool ended = false; ///< the sender closed
};

struct relay {
  int near = -1, far = -1; ///< sockets to the node that connected, and to the other one
  std::uint16_t port = 0, target = 0;
  bool connecting = true;
  flow out, back;
};

struct line_port {
  int number = -1;
  way which;
  std::uint16_t port = 0;
};

} // namespace

struct lines::state {
  std::mutex guard; ///< protects ways and targets
  std::map<way, way_state> ways;
  std::map<std::uint16_t, std::uint16_t> targets; ///< by port; 0: refuse

  std::vector<line_port> listeners; ///< constant after start()
  std::list<relay> connections;     ///< used only by the thread
  simulation::random_source chance{7};
  waker wake;
  std::atomic<bool> stopping{false};
  std::thread worker;

  way_state state_of_way(const way& which) {
    const std::scoped_lock lock(guard);
    return ways[which];
  }
  bool cut_off(const way& which) {
    const std::scoped_lock lock(guard);
    return ways[which].cuts > 0 && ways[{which.second, which.first}].cuts > 0;
  }
  std::uint16_t target_of(std::uint16_t port) {
    const std::scoped_lock lock(guard);
    return targets[port];
  }

  void run();
  void accept_from(const line_port& at);
  bool pump_in(flow& flow);
  void hold(flow& flow, std::string content);
  bool pump_out(flow& flow);
  bool carry(relay& relay, short near_events, short far_events);
  void close_connection(relay& relay);
};

lines::lines() : state_(std::make_unique<state>()) {}

lines::~lines() {
  state_->stopping = true;
  if (state_->worker.joinable()) {
    state_->wake.notify();
    state_->worker.join();
  }
  for (auto& each : state_->connections)
    state_->close_connection(each);
  for (const auto& each : state_->listeners)
    ::close(each.number);
}

result<std::uint16_t> lines::add(std::uint16_t from, std::uint16_t to, std::uint16_t target) {
  const auto listening = listen_on_loopback();
  if (!listening) return listening.error();
  state_->listeners.push_back({listening->number, {from, to}, listening->port});
  state_->targets[listening->port] = target;
  return listening->port;
}

void lines::lead_to(std::uint16_t port, std::uint16_t target) {
  {
    const std::scoped_lock lock(state_->guard);
    state_->targets[port] = target;
  }
  state_->wake.notify();
}

result<void> lines::start() {
  if (auto open = state_->wake.open(); !open) return open;
  state_->worker = std::thread([this] { state_->run(); });
  return {};
}

void lines::set(std::uint16_t from, std::uint16_t to, const line_quality& quality) {
  {
    const std::scoped_lock lock(state_->guard);
    state_->ways[{from, to}].quality = quality;
  }
  state_->wake.notify();
}

void lines::cut(std::uint16_t from, std::uint16_t to) {
  {
    const std::scoped_lock lock(state_->guard);
    ++state_->ways[{from, to}].cuts;
  }
  state_->wake.notify();
}

void lines::mend(std::uint16_t from, std::uint16_t to) {
  {
    const std::scoped_lock lock(state_->guard);
    auto& direction = state_->ways[{from, to}];
    if (direction.cuts > 0) --direction.cuts;
  }
  state_->wake.notify();
}

void lines::heal() {
  {
    const std::scoped_lock lock(state_->guard);
    state_->ways.clear();
  }
  state_->wake.notify();
}

// --- the thread

void lines::state::run() {
  while (!stopping) {
    std::vector<pollfd> all{{wake.descriptor(), POLLIN, 0}};
    for (const auto& each : listeners)
      all.push_back({each.number, POLLIN, 0});
    const auto now = line_time();
    duration wait = std::chrono::milliseconds(500);
    for (auto& pipe : connections) {
      short near = 0, far = pipe.connecting ? POLLOUT : 0;
      const auto watch = [&](flow& direction, short& in, short& out) {
        if (!direction.ended && direction.bytes < direction.limit_bytes) in |= POLLIN;
        if (direction.held.empty() || pipe.connecting || state_of_way(direction.which).cuts > 0)
          return;
        const auto left = direction.timing.next_arrival() - now;
        if (left <= left.zero())
          out |= POLLOUT;
        else
          wait = std::min(wait, left);
      };
      watch(pipe.out, near, far);
      watch(pipe.back, far, near);
      // `ppoll` reports a closed socket even if we ask for no event, and we would spin. So a
      // socket from which we want nothing now is left out, by a negative descriptor.
      all.push_back({near != 0 ? pipe.near : -1, near, 0});
      all.push_back({far != 0 ? pipe.far : -1, far, 0});
    }
    const timespec limit{0, std::chrono::nanoseconds(wait).count()};
    if (::ppoll(all.data(), all.size(), &limit, nullptr) < 0 && errno != EINTR) return;
    if (all[0].revents != 0) wake.drain();
    // `all` has the waker, the listeners, and then two entries for each connection. So new
    // connections are accepted only after this loop.
    const auto* polled = all.data() + 1 + listeners.size();
    for (auto each = connections.begin(); each != connections.end(); polled += 2) {
      const bool has_old_target = each->target != target_of(each->port);
      if (has_old_target || cut_off(each->out.which)
          || !carry(*each, polled[0].revents, polled[1].revents)) {
        close_connection(*each);
        each = connections.erase(each);
      } else {
        ++each;
      }
    }
    for (std::size_t i = 0; i < listeners.size(); ++i)
      if (all[1 + i].revents & POLLIN) accept_from(listeners[i]);
  }
}

void lines::state::accept_from(const line_port& at) {
  const int near = ::accept4(at.number, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
  if (near < 0) return;
  const auto target = target_of(at.port);
  const int far = cut_off(at.which) || target == 0 ? -1 : dial_loopback(target);
  if (far < 0) {
    ::close(near);
    return;
  }
  no_delay(near);
  no_delay(far);
  auto& added = connections.emplace_back();
  added.near = near;
  added.far = far;
  added.port = at.port;
  added.target = target;
  added.out.which = at.which;
  added.out.from = near;
  added.out.to = far;
  added.back.which = {at.which.second, at.which.first};
  added.back.from = far;
  added.back.to = near;
}

/// False if the connection must be closed.
bool lines::state::carry(relay& relay, short near_events, short far_events) {
  if (relay.connecting) {
    if (far_events & (POLLERR | POLLHUP)) return false;
    if (far_events & POLLOUT) relay.connecting = false;
  }
  constexpr short readable = POLLIN | POLLHUP | POLLERR;
  for (auto* each : {&relay.out, &relay.back}) {
    const auto events = each->from == relay.near ? near_events : far_events;
    if (!each->ended && (events & readable) && !pump_in(*each)) return false;
    if (!relay.connecting && !pump_out(*each)) return false;
    // The sender has closed it, and all waiting data is sent.
    if (each->ended && each->held.empty()) return false;
  }
  return true;
}

bool lines::state::pump_in(flow& flow) {
  char buffer[chunk_bytes];
  // Limited, so that a busy line does not delay the others.
  for (int i = 0; i < max_chunks_at_once && flow.bytes < flow.limit_bytes; ++i) {
    const auto count = ::read(flow.from, buffer, sizeof buffer);
    if (count < 0) return errno == EAGAIN || errno == EINTR;
    flow.ended = count == 0;
    if (count > 0) hold(flow, std::string(buffer, buffer + count));
    if (std::cmp_less(count, sizeof buffer)) break;
  }
  return true;
}

void lines::state::hold(flow& flow, std::string content) {
  const auto now = line_time();
  const auto quality = state_of_way(flow.which).quality;
  duration delay(chance.between(quality.min_delay.count(), quality.max_delay.count()));
  if (quality.bytes_per_s > 0) {
    flow.free_at = std::max(flow.free_at, now)
                   + duration(content.size() * 1'000'000 / quality.bytes_per_s);
    delay = std::max(delay, flow.free_at - now);
  }
  flow.timing.send(now, content.size(), delay, quality.lost_ppm, chance);
  flow.bytes += content.size();
  flow.limit_bytes = quality.bytes_per_s > 0 ? narrow_held_bytes : held_bytes;
  flow.held.push_back({std::move(content)});
}

bool lines::state::pump_out(flow& flow) {
  while (!flow.held.empty()) {
    auto& next = flow.held.front();
    if (flow.timing.next_arrival() > line_time() || state_of_way(flow.which).cuts > 0)
      return true;
    const auto count = ::send(flow.to, next.content.data() + next.sent,
                              next.content.size() - next.sent, MSG_NOSIGNAL);
    if (count < 0) return errno == EAGAIN || errno == EINTR;
    next.sent += static_cast<std::size_t>(count);
    flow.bytes -= static_cast<std::size_t>(count);
    if (next.sent < next.content.size()) return true;
    flow.held.pop_front();
    flow.timing.pop();
  }
  return true;
}

void lines::state::close_connection(relay& relay) {
  for (auto* each : {&relay.near, &relay.far})
    if (*each >= 0) ::close(std::exchange(*each, -1));
}

} // namespace tallymesh::faults
