#include "tools/lab/faults/real/byzantine_nodes.hpp"

#include "actors/peer_link/framing.hpp"
#include "actors/peer_link/tls_session.hpp"
#include "messages/base/clock.hpp"
#include "tools/lab/faults/meaning.hpp"
#include "tools/lab/faults/real/false_history.hpp"
#include "tools/lab/faults/real/sockets.hpp"
#include "tools/lab/simulator/adversary/adversary.hpp"

#include <algorithm>
#include <atomic>
#include <list>
#include <mutex>
#include <poll.h>
#include <queue>
#include <set>
#include <thread>

namespace tallymesh::faults {

namespace {

using clock = std::chrono::steady_clock;
using namespace peer_link;

constexpr std::size_t read_bytes = 64 * 1024;
/// Limit for unsent data. Above it, the connection is closed.
constexpr std::size_t unsent_bytes = 32 * 1024 * 1024;

/// One end of a connection: socket and TLS session with a real node.
struct end {
  int number = -1;
  std::unique_ptr<tls_session> tls;
  frame_reader reader;
  bool greeted = false;
  std::vector<bytes> held; ///< frames that wait for the handshake
  std::vector<char> out;
  std::size_t sent = 0;
};

/// `near` is the node that connected, `far` the other one.
struct connection {
  std::uint16_t from = 0, to = 0;
  end near, far;
  bool connecting = true, broken = false;
};

struct listener {
  int number = -1;
  std::uint16_t from = 0, to = 0, target = 0;
};

bytes whole_frame(frame_kind kind, bytes_view body) {
  const auto head = frame_header(kind, body.size());
  bytes frame(head.size() + body.size());
  std::copy(body.begin(), body.end(), std::copy(head.begin(), head.end(), frame.begin()));
  return frame;
}
bytes data_frame(bytes_view body) { return whole_frame(frame_kind::data, body); }

} // namespace

struct byzantine_nodes::state {
  struct timer {
    clock::time_point when;
    std::uint64_t order;
    std::function<void()> callback;
    /// Reversed, because a priority queue has the greatest element on top, and we want the
    /// earliest.
    bool operator<(const timer& other) const {
      return when != other.when ? when > other.when : order > other.order;
    }
  };

  signing_domain domain;
  std::vector<member> mesh;
  std::vector<tls_context> identities;
  std::vector<public_key> vote_keys;
  std::optional<simulation::adversary> enemy;
  std::vector<listener> listeners; ///< constant after start()

  std::list<connection> connections; ///< this and `timers`, `order`: used only by the thread
  std::priority_queue<timer> timers;
  std::uint64_t order = 0;
  std::set<std::uint16_t> liars;
  std::optional<history_falsifier> falsifier;
  std::vector<std::uint32_t> epochs; ///< of the last frame of each Byzantine node

  std::mutex guard; ///< protects new_habits
  std::vector<std::pair<std::uint16_t, std::uint32_t>> new_habits;
  std::atomic<std::uint64_t> misdeeds{0};
  std::atomic<bool> stopping{false};
  waker wake;
  std::thread worker;

  simulation::adversary_environment around();
  void run();
  void apply_new_habits();
  void accept_from(const listener& at);
  void prepare(connection& link);
  bool carry(connection& link, const std::map<int, short>& ready);
  bool pump_in(connection& connection, end& at);
  bool take(connection& connection, end& at, link_frame frame);
  bool say(end& to, bytes frame);
  static void greet(end& side, const digest& chain);
  static bool pump_out(end& side);
  void post(node_index from, node_index to, const simulation::packet_ptr& packet);
  void drop(connection& link);
};

byzantine_nodes::byzantine_nodes(const signing_domain& domain, std::vector<member> mesh,
                                 const std::vector<std::uint16_t>& members, std::uint64_t seed)
    : state_(std::make_unique<state>()) {
  auto& shared = *state_;
  shared.domain = domain;
  shared.falsifier.emplace(seed);
  shared.mesh = std::move(mesh);
  shared.epochs.assign(shared.mesh.size(), domain.epoch);
  for (const auto& each : shared.mesh)
    shared.vote_keys.push_back(each.vote.public_part());
  shared.enemy.emplace(shared.around(),
                       simulation::random_source(simulation::mix(seed ^ 0x747261697473)));
  // They begin without a strategy (0), and behave correctly until `add_habit`.
  for (const auto each : members)
    shared.enemy->enlist(
        each, 0, ed25519_credentials(each, domain, shared.mesh[each].vote, shared.vote_keys));
}

byzantine_nodes::~byzantine_nodes() {
  state_->stopping = true;
  if (state_->worker.joinable()) {
    state_->wake.notify();
    state_->worker.join();
  }
  for (auto& each : state_->connections)
    state_->drop(each);
  for (const auto& each : state_->listeners)
    ::close(each.number);
}

result<std::uint16_t> byzantine_nodes::intercept(std::uint16_t from, std::uint16_t to,
                                                 std::uint16_t target) {
  const auto listening = listen_on_loopback();
  if (!listening) return listening.error();
  state_->listeners.push_back({listening->number, from, to, target});
  return listening->port;
}

result<void> byzantine_nodes::start() {
  for (const auto& each : state_->mesh) {
    auto identity = tls_context::make(each.link);
    if (!identity) return identity.error();
    state_->identities.push_back(std::move(*identity));
  }
  if (auto open = state_->wake.open(); !open) return open;
  state_->worker = std::thread([this] {
    state_->enemy->start();
    state_->run();
  });
  return {};
}

void byzantine_nodes::add_habit(std::uint16_t node, byzantine_habit habit) {
  {
    const std::scoped_lock lock(state_->guard);
    state_->new_habits.emplace_back(node, strategy_of(habit));
  }
  state_->wake.notify();
}

std::uint64_t byzantine_nodes::misdeeds() const { return state_->misdeeds; }

// --- the thread

simulation::adversary_environment byzantine_nodes::state::around() {
  simulation::adversary_environment hooks;
  hooks.nodes =
      validator_set::make(domain.chain, domain.epoch, static_cast<std::uint16_t>(mesh.size()));
  hooks.all_nodes = hooks.nodes.size;
  hooks.base = genesis_block(domain);
  hooks.base_cut = simulation::empty_cut(hooks.nodes.lanes);
  hooks.after = [this](std::int64_t delay_us, std::function<void()> callback) {
    timers.push(
        {clock::now() + std::chrono::microseconds(delay_us), order++, std::move(callback)});
  };
  hooks.post = [this](node_index from, node_index to, const simulation::packet_ptr& packet,
                      bool) { post(from, to, packet); };
  hooks.count = [this](simulation::fault) { ++misdeeds; };
  hooks.wall_ms = wall_clock_ms;
  hooks.note = [](const std::function<std::string()>&) {};
  return hooks;
}

void byzantine_nodes::state::run() {
  while (!stopping) {
    std::vector<pollfd> all{{wake.descriptor(), POLLIN, 0}};
    for (const auto& each : listeners)
      all.push_back({each.number, POLLIN, 0});
    for (auto& each : connections)
      for (auto* side : {&each.near, &each.far}) {
        const bool waits = side == &each.far && each.connecting;
        const bool writes = waits || side->sent < side->out.size();
        all.push_back({side->number, static_cast<short>(POLLIN | (writes ? POLLOUT : 0)), 0});
      }
    auto wait = std::chrono::milliseconds(1000);
    if (!timers.empty())
      wait = std::clamp(
          std::chrono::ceil<std::chrono::milliseconds>(timers.top().when - clock::now()),
          std::chrono::milliseconds(0), wait);
    if (::poll(all.data(), all.size(), static_cast<int>(wait.count())) < 0 && errno != EINTR)
      return;
    std::map<int, short> ready;
    for (const auto& each : all)
      ready[each.fd] = each.revents;
    wake.drain();
    apply_new_habits();
    while (!timers.empty() && timers.top().when <= clock::now()) {
      const auto next = timers.top();
      timers.pop();
      next.callback();
    }
    for (auto& each : connections)
      if (!each.broken && ready.contains(each.near.number) && !carry(each, ready))
        each.broken = true;
    std::erase_if(connections, [this](connection& each) {
      if (each.broken) drop(each);
      return each.broken;
    });
    for (const auto& each : listeners)
      if (ready[each.number] & POLLIN) accept_from(each);
  }
}

void byzantine_nodes::state::apply_new_habits() {
  const std::scoped_lock lock(guard);
  for (const auto& [node, strategies] : std::exchange(new_habits, {})) {
    enemy->take_up(node, strategies);
    if (strategies == strategy_of(byzantine_habit::liar)) liars.insert(node);
  }
}

void byzantine_nodes::state::accept_from(const listener& at) {
  const int near = ::accept4(at.number, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
  if (near < 0) return;
  const int far = dial_loopback(at.target);
  if (far < 0) {
    ::close(near);
    return;
  }
  no_delay(near);
  no_delay(far);
  // A new connection replaces the old one, as it does in the nodes.
  for (auto& each : connections)
    if (each.from == at.from && each.to == at.to) each.broken = true;
  auto& added = connections.emplace_back();
  added.from = at.from;
  added.to = at.to;
  added.near.number = near;
  added.far.number = far;
  prepare(added);
}

/// Each node sees the key of the node that it wants to talk to.
void byzantine_nodes::state::prepare(connection& link) {
  const auto only = [](const public_key& expected) {
    return [expected](const public_key& shown) { return shown == expected; };
  };
  link.near.tls = std::make_unique<tls_session>(identities[link.to], tls_role::accepting,
                                                only(mesh[link.from].link.public_part()));
  link.far.tls = std::make_unique<tls_session>(identities[link.from], tls_role::dialing,
                                               only(mesh[link.to].link.public_part()));
  if (!link.far.tls->start()) link.broken = true;
  link.far.tls->drain(link.far.out);
}

/// False if the connection must be closed.
bool byzantine_nodes::state::carry(connection& link, const std::map<int, short>& ready) {
  const auto at = [&](int number) {
    const auto found = ready.find(number);
    return found == ready.end() ? short{0} : found->second;
  };
  if (link.connecting) {
    if (at(link.far.number) & (POLLERR | POLLHUP)) return false;
    if (at(link.far.number) & POLLOUT) link.connecting = false;
  }
  constexpr short readable = POLLIN | POLLHUP | POLLERR;
  for (auto* each : {&link.near, &link.far})
    if ((at(each->number) & readable) && !pump_in(link, *each)) return false;
  return pump_out(link.near) && (link.connecting || pump_out(link.far));
}

bool byzantine_nodes::state::pump_in(connection& connection, end& at) {
  bytes wire(read_bytes);
  const auto count = ::read(at.number, wire.data(), wire.size());
  if (count < 0) return errno == EAGAIN || errno == EINTR;
  if (count == 0) return false;
  wire.resize(static_cast<std::size_t>(count));
  bytes plain;
  const auto decrypted = at.tls->receive(wire, plain);
  if (at.tls->established() && !at.greeted) greet(at, domain.chain);
  at.tls->drain(at.out);
  for (bytes_view left = plain;;) {
    auto frame = at.reader.next(left);
    if (!frame) return false;
    if (!*frame) break;
    if (!take(connection, at, std::move(**frame))) return false;
  }
  return decrypted.has_value();
}

void byzantine_nodes::state::greet(end& side, const digest& chain) {
  side.greeted = true;
  static_cast<void>(side.tls->send(hello_frame({chain})).has_value());
  for (const auto& each : side.held)
    static_cast<void>(side.tls->send(each).has_value());
  side.held.clear();
}

/// Handles a frame that has arrived at the end `at`. A message of a Byzantine node goes to the
/// adversary, which decides what is sent (`post`), or to `falsifier` if it is the history of a
/// liar. One of an honest node is shown to the adversary, and passed on unchanged. False if the
/// connection must be closed.
bool byzantine_nodes::state::take(connection& connection, end& at, link_frame frame) {
  const bool is_near = &at == &connection.near;
  auto& other = is_near ? connection.far : connection.near;
  const auto speaker = is_near ? connection.from : connection.to,
             listener = is_near ? connection.to : connection.from;
  if (frame.kind == frame_kind::hello) return true; // both nodes got one from us
  if (frame.kind != frame_kind::data) return say(other, whole_frame(frame.kind, frame.body));
  auto opened = open_frame(frame.body);
  if (!opened) return say(other, data_frame(frame.body));
  if (liars.contains(speaker) && history_falsifier::concerns(*opened)) {
    ++misdeeds;
    const auto forged = falsifier->falsify(std::move(*opened));
    return !forged || say(other, data_frame(make_frame(*forged, epoch_of(frame.body))));
  }
  const auto packet = simulation::make_packet(std::move(*opened));
  if (enemy->has(speaker)) {
    epochs[speaker] = epoch_of(frame.body);
    enemy->outgoing(speaker, /*side_a=*/true, listener, packet);
    return true;
  }
  enemy->incoming(speaker, listener, packet);
  return say(other, data_frame(frame.body));
}

bool byzantine_nodes::state::say(end& to, bytes frame) {
  if (to.out.size() - to.sent > unsent_bytes || to.held.size() > 10'000) return false;
  if (!to.greeted) {
    to.held.push_back(std::move(frame));
    return true;
  }
  if (!to.tls->send(frame)) return false;
  to.tls->drain(to.out);
  return true;
}

void byzantine_nodes::state::post(node_index from, node_index to,
                                  const simulation::packet_ptr& packet) {
  for (auto& each : connections) {
    if (each.broken) continue;
    const bool is_forward = each.from == from && each.to == to;
    const bool is_backward = each.from == to && each.to == from;
    if (!is_forward && !is_backward) continue;
    auto* side = is_forward ? &each.far : &each.near;
    // A packet of the adversary names no epoch, so it gets the last one that its node has used.
    if (!say(*side, data_frame(make_frame(packet->content, epochs[from])))) each.broken = true;
    return;
  }
}

bool byzantine_nodes::state::pump_out(end& side) {
  while (side.sent < side.out.size()) {
    const auto count = ::send(side.number, side.out.data() + side.sent,
                              side.out.size() - side.sent, MSG_NOSIGNAL);
    if (count < 0) return errno == EAGAIN || errno == EINTR;
    side.sent += static_cast<std::size_t>(count);
  }
  side.out.clear();
  side.sent = 0;
  return true;
}

void byzantine_nodes::state::drop(connection& link) {
  for (auto* each : {&link.near, &link.far})
    if (each->number >= 0) ::close(std::exchange(each->number, -1));
}

} // namespace tallymesh::faults
