#include "actors/peer_link/hub.hpp"

#include "actors/peer_link/resolver.hpp"

#include "actors/runtime/log.hpp"
#include "messages/base/clock.hpp"
#include <caf/all.hpp>
#include <caf/io/middleman.hpp>

#include <cerrno>
#include <cstring>
#include <sys/socket.h>
#include <unistd.h>

namespace tallymesh::peer_link {

namespace io = caf::io;
using std::chrono::milliseconds;

namespace {

using tick_atom = caf::atom_constant<caf::atom("tick")>;
using dial_atom = caf::atom_constant<caf::atom("dial")>;
using read_on_atom = caf::atom_constant<caf::atom("readon")>;

constexpr std::size_t unauthenticated_read_bytes = 4 * 1024;
/// CAF fills the buffer with zeros before each read, even of a vote.
constexpr std::size_t link_read_bytes = 20 * 1024;
constexpr std::size_t small_output_bytes = 1024; ///< fits into the kernel's socket buffer
constexpr std::size_t record_bytes = 16 * 1024;  ///< longest TLS record
constexpr std::uint8_t tls_handshake_record = 22;
/// Busy links are pinged, too, to measure the round trip and the peer's clock.
constexpr std::chrono::seconds round_trip_every{5};
constexpr milliseconds retired_backoff = std::chrono::minutes(10);

/// Ends a connection without writing the rest of CAF's buffers, because a peer that does not
/// read could keep them forever. CAF closes the file descriptor.
void cut(io::connection_handle handle) { ::shutdown(static_cast<int>(handle.id()), SHUT_RDWR); }

/// Whether the failure of a connection needs no log line: it is a probe, the peer has retired,
/// or the peer's host has more addresses to try.
bool may_fail_silently(const connection& connection) {
  return connection.is_probe
         || (connection.dialed
             && (connection.dialed->identity.is_retired
                 || (!connection.has_received && !connection.dialed->untried.empty())));
}

} // namespace

hub::hub(caf::actor_config& config, link_settings settings, caf::actor sink)
    : counted_broker(config), settings_(std::move(settings)), sink_(std::move(sink)),
      operators_(std::make_shared<const std::vector<operator_identity>>(settings_.operators)),
      log_(settings_.timing.log_every, [](const std::string& line) { spdlog::warn(line); }),
      now_(steady_clock::now()), last_tick_(now_), jitter_(std::random_device{}()) {
  random_bytes({reinterpret_cast<std::uint8_t*>(&process_), sizeof process_});
}

caf::behavior hub::make_behavior() {
  set_default_handler(caf::drop);
  set_exception_handler([](std::exception_ptr& exception) -> caf::error {
    try {
      std::rethrow_exception(exception);
    } catch (const std::exception& raised) {
      spdlog::error("peer links: stopped by an error: {}", raised.what());
    } catch (...) {
      spdlog::error("peer links: stopped by an unknown error");
    }
    return caf::sec::runtime_error;
  });
  if (const auto ready = settings_.as_operator ? make_identity() : listen(); !ready) {
    spdlog::error("peer links: {}", ready.error().context);
    quit(caf::make_error(caf::sec::cannot_open_port, ready.error().context));
    return {[](tick_atom) {}};
  }
  replace_peers(settings_.peers);
  delayed_anon_send(this, settings_.timing.tick, tick_atom::value);
  // Each handler reads the clock once, at its start.
  const auto with_clock = [this](auto act) {
    now_ = steady_clock::now();
    act();
  };
  return {
      [=, this](io::new_data_msg& m) {
        with_clock([&] {
          if (auto* connection = by_handle(m.handle)) receive(*connection, m.buf);
        });
      },
      [=, this](const io::data_transferred_msg& m) {
        with_clock([&] {
          auto* connection = by_handle(m.handle);
          if (connection == nullptr) return;
          connection->unsent_bytes = m.remaining;
          if (connection->with) connection->with->totals.bytes_out += m.written;
          if (connection->at == connection::stage::up) pump(*connection);
        });
      },
      [=, this](wake_atom, std::uint64_t serial) {
        with_clock([&] {
          if (auto* connection = by_serial(serial)) pump(*connection);
        });
      },
      [=, this](const io::new_connection_msg& m) { with_clock([&] { accept(m.handle); }); },
      [=, this](const io::connection_closed_msg& m) {
        with_clock([&] {
          // CAF still holds the file descriptor, and would keep it for output that the other
          // side never reads.
          cut(m.handle);
          if (auto* connection = by_handle(m.handle)) closed_by_other_side(*connection);
        });
      },
      [=, this](const io::acceptor_closed_msg&) {
        spdlog::error("peer links: stopped, because the listening socket failed");
        quit(caf::sec::cannot_open_port);
      },
      [=, this](tick_atom) { with_clock([&] { tick(); }); },
      [=, this](dial_atom, node_index index) {
        with_clock([&] {
          if (auto i = peers_.find(index); i != peers_.end()) dial(*i->second);
        });
      },
      [=, this](resolved_atom, node_index index, const std::vector<std::string>& addresses) {
        with_clock([&] {
          auto i = peers_.find(index);
          if (i == peers_.end()) return;
          auto& peer = *i->second;
          // If the host was resolved before, `dial` has not waited for this answer.
          const bool first = peer.resolved.empty();
          if (!addresses.empty()) peer.resolved = addresses;
          if (!first) return;
          if (!addresses.empty()) return dial(peer);
          note_failed_dial(peer, "no such host",
                           fmt::format("{} cannot be reached: no address found for host {}",
                                       peer.name(), peer.identity.host));
          dial_later(peer);
        });
      },
      [=, this](read_on_atom, std::uint64_t serial) {
        with_clock([&] {
          if (auto* connection = by_serial(serial)) resume_reading(*connection);
        });
      },
      // A new sink knows nothing of the links, so it is told the state of each.
      [=, this](sink_atom, const caf::actor& sink) {
        sink_ = sink;
        for (const auto& [index, peer] : peers_)
          if (peer->link != nullptr)
            peer->report_up(*peer->link);
          else
            caf::anon_send(sink_, down_atom::value, index);
      },
      [=, this](operators_atom, const caf::actor& sink) {
        operators_sink_ = sink;
        for (const auto& [connection, session] : operator_links())
          if (connection->at == connection::stage::up) session->report_up(*connection);
      },
      [=, this](cut_atom, std::uint64_t serial) {
        with_clock([&] {
          if (auto* connection = by_serial(serial))
            block(*connection, "it sent an invalid question");
        });
      },
      [=, this](operators_atom, operator_list list) {
        with_clock([&] { replace_operators(std::move(list)); });
      },
      [=, this](const peer_list& all) { with_clock([&] { replace_peers(*all); }); },
      [=, this](fault_atom, node_index index, std::int64_t for_ms) {
        with_clock([&] {
          if (auto i = peers_.find(index); i != peers_.end())
            keep_down(*i->second, milliseconds(for_ms));
        });
      },
      [=, this](port_atom) { return port_; },
      [=, this](introspect_atom) { return report(); },
  };
}

void hub::on_exit() {
  stopping_ = true;
  while (!connections_.empty()) {
    auto& connection = *connections_.begin()->second;
    finish(connection, ending::at_once, "this node stops its links");
  }
  if (resolver_ && !settings_.resolver) send_exit(resolver_, caf::exit_reason::user_shutdown);
  resolver_ = nullptr;
  sink_ = nullptr;
  operators_sink_ = nullptr;
  listener_ = nullptr;
}

/// CAF's brokers do not close their mailbox when they end, so requests would never be answered.
bool hub::cleanup(caf::error&& reason, caf::execution_unit* host) {
  close_all();
  return scheduled_actor::cleanup(std::move(reason), host);
}

// --- opening

result<void> hub::make_identity() {
  std::optional<delegation> delegated;
  if (settings_.member_key)
    delegated = delegation::make(*settings_.member_key, settings_.link_key.public_part());
  TALLYMESH_TRY(auto identity, tls_context::make(settings_.link_key, delegated));
  identity_ = std::move(identity);
  return {};
}

result<void> hub::listen() {
  if (auto created = make_identity(); !created) return created;
  TALLYMESH_TRY(const auto listening, listen_on(settings_.listen_host, settings_.listen_port));
  auto& loop = dynamic_cast<io::network::default_multiplexer&>(backend());
  listener_ = caf::make_counted<listener>(loop, listening);
  add_doorman(listener_);
  port_ = listener_->port();
  spdlog::info("peer links: listening on {}:{}", listener_->addr(), port_);
  return {};
}

void hub::replace_peers(const std::vector<peer_identity>& all) {
  // A peer is gone unless the new list has its number with the same key. So a peer with a new
  // key loses its connections, and gets a new session below.
  auto gone = peers_;
  for (const auto& each : all)
    if (const auto at = gone.find(each.index);
        at != gone.end() && at->second->identity.link_key == each.link_key)
      gone.erase(at);
  for (const auto& each : gone)
    remove_peer(each.first);
  const session_limits bounds{settings_.limits.queue, limits::max_frame_bytes,
                              settings_.limits.receive_bytes, /*may_drop_frames=*/true};
  for (const auto& description : all) {
    auto& peer = peers_[description.index];
    if (!peer) {
      peer = std::make_shared<peer_session>(description, bounds, sink_);
      peer->backoff = settings_.timing.backoff_first;
      peer->totals.since_ms = wall_clock_ms();
      peer->next_probe = now_ + probe_interval();
      if (is_dialed_by_us(*peer)) send(this, dial_atom::value, description.index);
    } else if (peer->identity.host != description.host
               || peer->identity.port != description.port) {
      // A link that is up stays: the node may not have moved yet.
      peer->resolved.clear();
      peer->untried.clear();
      peer->backoff = settings_.timing.backoff_first;
      peer->totals.address = description.host + ":" + std::to_string(description.port);
    }
    peer->identity = description;
  }
}

void hub::remove_peer(node_index index) {
  const auto peer = std::move(peers_.extract(index).mapped());
  // `finish` erases from `connections_`, so the connections are collected first.
  std::vector<connection*> open;
  for (const auto& [id, connection] : connections_)
    if (connection->with == peer) open.push_back(connection.get());
  for (auto* connection : open) {
    connection->dialed = nullptr; // it is not dialed again
    finish(*connection, ending::at_once, "its key is no longer that of a peer");
  }
}

void hub::keep_down(peer_session& peer, milliseconds for_ms) {
  peer.kept_down_until = now_ + for_ms;
  if (for_ms.count() <= 0) return; // healed: the next attempt to dial succeeds
  if (peer.link != nullptr) finish(*peer.link, ending::at_once, "an operator cut it");
}

void hub::dial(peer_session& peer) {
  if (peer.dialing || peer.link != nullptr) return;
  if (now_ < peer.kept_down_until) return dial_later(peer);
  sockaddr_storage to{};
  const auto port = peer.identity.port;
  auto size = numeric_address(peer.identity.host, port, to);
  if (size == 0) {
    if (peer.untried.empty()) resolve(peer); // each time, because addresses may have changed
    if (peer.resolved.empty()) return;       // we dial when the resolver answers
    size = numeric_address(peer.next_address(), port, to);
  }
  const int fd = ::socket(to.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0
      || (::connect(fd, reinterpret_cast<sockaddr*>(&to), size) != 0 && errno != EINPROGRESS)) {
    // The log names only the failure of the host's last address, and none of a probe.
    if (!peer.identity.is_retired && peer.untried.empty() && is_dialed_by_us(peer))
      note_failed_dial(peer, "dial",
                       fmt::format("{} cannot be reached at {}: {}", peer.name(),
                                   peer.totals.address, std::strerror(errno)));
    if (fd >= 0) ::close(fd);
    return dial_later(peer);
  }
  // The socket may still be connecting. The event loop writes as soon as it is connected.
  const auto scribe = make_scribe(backend(), fd);
  add_scribe(scribe);
  auto& connection = add(scribe->hdl(), peer.totals.address);
  connection.dialed = &peer;
  connection.is_probe = !is_dialed_by_us(peer);
  connection.with = peers_.at(peer.identity.index);
  peer.dialing = true;
  connection.tls = std::make_unique<tls_session>(
      *identity_, tls_role::dialing,
      [this, &connection](const public_key& key) { return admit(connection, key); });
  if (auto started = connection.tls->start(); !started)
    return fail(connection, started.error());
  flush_output(connection);
}

/// After a failed attempt or a lost link. The host's other addresses are tried at once. After
/// the last one, the pause doubles; its jitter keeps the nodes from all dialing at the same
/// time.
void hub::dial_later(peer_session& peer) {
  if (!peer.untried.empty() && now_ >= peer.kept_down_until)
    return send(this, dial_atom::value, peer.identity.index);
  if (!is_dialed_by_us(peer)) return; // send_probes repeats it
  const auto jitter_percent = std::uniform_int_distribution{75, 125}(jitter_);
  const auto wait = peer.backoff * jitter_percent / 100;
  peer.backoff =
      std::min(peer.backoff * 2,
               peer.identity.is_retired ? retired_backoff : settings_.timing.backoff_cap);
  delayed_anon_send(this, wait, dial_atom::value, peer.identity.index);
}

void hub::resolve(peer_session& peer) {
  if (!resolver_)
    resolver_ = settings_.resolver ? settings_.resolver : spawn_resolver(system());
  send(resolver_, resolve_atom::value, peer.identity.index, peer.identity.host);
}

connection& hub::add(io::connection_handle handle, std::string address) {
  auto& added = connections_[handle.id()];
  TALLYMESH_INVARIANT(!added); // file descriptors are unique
  added = std::make_unique<connection>();
  added->handle = handle;
  added->serial = ++last_serial_;
  serials_[added->serial] = added.get();
  added->address = std::move(address);
  added->opened = added->received = added->sent = now_;
  configure_read(handle, io::receive_policy::at_most(unauthenticated_read_bytes));
  ack_writes(handle, true);
  return *added;
}

void hub::accept(io::connection_handle handle) {
  auto address = remote_addr(handle);
  limit_unauthenticated(address);
  add(handle, std::move(address));
}

/// If there are too many unauthenticated connections, closes the oldest one of the address that
/// has most of them. An attacker thus displaces its own connections, not those of peers.
void hub::limit_unauthenticated(const std::string& new_address) {
  std::map<std::string, std::size_t> by_address{{new_address, 1}};
  std::size_t count = 0;
  for (const auto& [id, link] : connections_)
    if (!link->dialed && link->at == connection::stage::handshake) {
      ++count;
      ++by_address[link->address];
    }
  // After a restart, all peers may dial at once.
  const auto max_count = std::max(settings_.limits.unauthenticated_connections, peers_.size());
  if (count < max_count) return;
  connection* victim = nullptr;
  const auto better = [&](const connection& candidate) {
    if (victim == nullptr) return true;
    const auto of_candidate = by_address[candidate.address],
               of_victim = by_address[victim->address];
    return of_candidate != of_victim ? of_candidate > of_victim
                                     : candidate.serial < victim->serial;
  };
  for (const auto& [id, link] : connections_)
    if (!link->dialed && link->at == connection::stage::handshake && better(*link))
      victim = link.get();
  refuse(*victim, "too many",
         fmt::format("more than {} unauthenticated connections", max_count));
}

/// Called during the TLS handshake with the other side's key. If that is the key of a peer or
/// an operator, the connection gets its session. The other side has only shown its certificate
/// so far, and proves that it has the private key later in the handshake. The lower index
/// dials, so a connection from a peer with a higher index is only a probe (twins.cpp).
bool hub::admit(connection& connection, const public_key& key) {
  if (connection.dialed) return connection.dialed->identity.link_key == key;
  for (const auto& [index, peer] : peers_)
    if (peer->identity.link_key == key) {
      connection.is_probe = is_dialed_by_us(*peer);
      connection.with = peer;
      return true;
    }
  const auto& delegated = connection.tls->peer_delegation();
  const auto matches = [&](const operator_identity& identity) {
    if (!identity.is_member) return identity.key == key;
    return delegated && delegated->member == identity.key && delegated->is_for(key);
  };
  for (const auto& each : *operators_) // members are last
    if (matches(each)) {
      connection.with =
          std::make_shared<operator_session>(each, settings_.limits, operators_sink_);
      return true;
    }
  return false;
}

// --- reading

void hub::receive(connection& connection, const std::vector<char>& wire) {
  connection.received = now_;
  const bytes_view raw{reinterpret_cast<const std::uint8_t*>(wire.data()), wire.size()};
  if (!connection.tls) {
    // Memory for a TLS session is allocated only when the first byte looks like TLS.
    if (raw.front() != tls_handshake_record)
      return refuse(connection, "not TLS", "it does not use TLS");
    connection.tls = std::make_unique<tls_session>(
        *identity_, tls_role::accepting,
        [this, &connection](const public_key& key) { return admit(connection, key); });
  }
  connection.has_received = true;
  if (connection.with && (connection.dialed || connection.tls->established()))
    connection.with->totals.bytes_in += raw.size();
  plain_.clear();
  const auto decrypted = connection.tls->receive(raw, plain_);
  // Bytes are counted here, and frames in `take`. Only operators have a limit on either.
  if (connection.with && !connection.with->within_rate(/*frames=*/0, raw.size(), now_))
    return block(connection, "it sends too much");
  if (connection.tls->established() && !connection.sent_hello && !send_hello(connection))
    return;
  flush_output(connection);
  // Frames that were complete before an error are still handled.
  if (!read_frames(connection, plain_)) return;
  if (!decrypted) return fail(connection, decrypted.error());
  if (connection.pong_due || connection.sending) pump(connection);
}

/// False if the connection has ended; then `connection` is destroyed.
bool hub::read_frames(connection& connection, bytes_view plain) {
  for (;;) {
    auto frame = connection.reader.next(plain);
    if (!frame) {
      fail(connection, frame.error());
      return false;
    }
    if (!*frame) return true;
    if (!take(connection, std::move(**frame))) return false;
  }
}

bool hub::take(connection& connection, link_frame frame) {
  // Frames come only after the TLS handshake, in which `admit` has set the session.
  auto& with = *connection.with;
  if (!with.within_rate(/*frames=*/1, /*bytes=*/0, now_)) {
    block(connection, "it sends too much");
    return false;
  }
  switch (frame.kind) {
  case frame_kind::hello:
    return take_hello(connection, frame.body);
  case frame_kind::links:
    return take_links(connection, frame.body);
  case frame_kind::vouch:
    take_vouch(connection);
    break;
  case frame_kind::twin:
    if (auto* peer = dynamic_cast<peer_session*>(&with)) {
      peer->own_twin_until = twin_expiry();
      const auto line = peer->name()
                        + " reports that this node runs twice; if a second process has its "
                          "key, stop one of them";
      if (log_.allow(now_, "own twin", "", line)) spdlog::error(line);
    }
    break;
  case frame_kind::data:
    if (connection.is_probe) {
      finish(connection, ending::at_once, "a probe carries no data");
      return false;
    }
    ++with.totals.frames_in;
    with.deliver(connection, connection.credit->lend(std::move(frame.body)));
    if (!connection.paused && connection.credit->must_pause()) {
      connection.paused = true;
      halt(connection.handle);
    }
    break;
  case frame_kind::ping:
    connection.pong_due = true; // one pong answers all pings until then
    break;
  case frame_kind::pong:
    if (!connection.ping_open) break;
    connection.ping_open = false;
    with.totals.round_trip_us =
        std::chrono::duration_cast<std::chrono::microseconds>(now_ - connection.pinged).count();
    // The peer read its clock half a round trip ago. The division by 2000 halves the round trip
    // and converts it to milliseconds.
    with.report_clock(clock_in(frame.body) + with.totals.round_trip_us / 2000
                      - wall_clock_ms());
    break;
  case frame_kind::refusal: {
    const auto why = "the other side refused us: " + refusal_text(frame.body);
    if (connection.at == connection::stage::up)
      finish(connection, ending::at_once, why);
    else
      refuse(connection, "refused", why);
    return false;
  }
  }
  return true;
}

/// S30.9: two nodes link only if they have accepted the same last recovery. Otherwise an old
/// copy of a node, which has the same link key, could displace the recovered one. Returns why
/// the peer is refused; empty if it is not. The shell of an operator has no plans.
std::string hub::check_fence(peer_session& peer, const digest& plan) {
  if (settings_.as_operator || plan == settings_.last_plan()) return {};
  if (plan.is_zero() || std::ranges::count(settings_.plans, plan) > 0) {
    peer.old_copy_until = twin_expiry();
    return "it has not accepted the recovery " + settings_.last_plan().fingerprint();
  }
  peer.unknown_plan = plan;
  peer.unknown_plan_until = twin_expiry();
  return "it has accepted the recovery " + plan.fingerprint()
         + ", and this node has not; see `tally node recover`";
}

/// False if the connection has ended; then `connection` is destroyed.
bool hub::take_hello(connection& connection, bytes_view body) {
  const auto theirs = hello_in(body);
  if (theirs.chain != settings_.chain) {
    refuse(connection, "hello",
           "its chain is " + theirs.chain.short_hex() + ", ours is "
               + settings_.chain.short_hex() + "; compare the genesis files");
    return false;
  }
  auto* peer = dynamic_cast<peer_session*>(connection.with.get());
  if (peer != nullptr && settings_.registry)
    settings_.registry->set_release(peer->identity.index, theirs.runs);
  const auto protocol = common_protocol(this_release(), theirs.runs);
  if (!protocol) {
    refuse(connection, "hello", protocol.error().context);
    return false;
  }
  connection.protocol = *protocol;
  connection.process = theirs.process;
  if (peer != nullptr) {
    if (const auto why = check_fence(*peer, theirs.plan); !why.empty()) {
      refuse(connection, "recovery", why);
      return false;
    }
    detect_twin(connection, *peer);
  }
  // A probe has done its work once its hello is checked. The side that accepted it ends it,
  // after the `twin` frame that `detect_twin` may have written.
  if (!connection.is_probe) return come_up(connection);
  if (connection.dialed) return true; // the other side may still report a twin
  finish(connection, ending::let_finish, "it was a probe");
  return false;
}

/// False if the connection was refused; then `connection` is destroyed.
bool hub::come_up(connection& connection) {
  auto& with = *connection.with;
  // Checked again, because other operators may have connected since our hello.
  if (const auto why = reason_to_refuse(connection); !why.empty()) {
    send_refusal(connection, why);
    return false;
  }
  if (with.link != nullptr)
    finish(*with.link, ending::at_once,
           with.link->process == connection.process
               ? "a newer connection replaces it"
               : "a connection from another process with its key replaces it");
  connection.at = connection::stage::up;
  connection.went_up = now_;
  connection.reader.set_limit(with.limits.frame_bytes);
  connection.queue = std::make_shared<send_queue>(with.limits.queue);
  connection.credit = std::make_shared<receive_credit>(
      with.limits.receive_bytes,
      [self = caf::actor_cast<caf::actor>(this), serial = connection.serial] {
        caf::anon_send(self, read_on_atom::value, serial);
      });
  caf::actor_config config;
  connection.handle_actor = caf::make_actor<peer_handle, caf::actor>(
      system().next_actor_id(), system().node(), &system(), config,
      caf::actor_cast<caf::actor>(this), with.name(), connection.serial, connection.queue,
      with.dropped);
  configure_read(connection.handle, io::receive_policy::at_most(link_read_bytes));
  with.link = &connection;
  if (connection.dialed) {
    connection.dialed->dialing = false;
    connection.dialed->untried.clear();
    connection.dialed->last_working = connection.dialed->last_dialed;
  }
  with.totals.up = true;
  with.totals.since_ms = wall_clock_ms();
  with.totals.address = connection.address;
  with.totals.round_trip_us = -1;
  ++with.totals.times_up;
  log_link(with, spdlog::level::info,
           fmt::format("link to {} up ({} {})", with.name(),
                       connection.dialed ? "dialed" : "accepted from", connection.address));
  with.report_up(connection);
  return true;
}

void hub::resume_reading(connection& connection) {
  if (!connection.paused || !connection.credit->is_low()) return;
  connection.paused = false;
  connection.received = now_; // nothing was received because we did not read
  trigger(connection.handle);
}

// --- writing

/// False if the connection was refused; then `connection` is destroyed.
bool hub::send_hello(connection& connection) {
  connection.sent_hello = true;
  if (const auto why = reason_to_refuse(connection); !why.empty()) {
    send_refusal(connection, why);
    return false;
  }
  write_plain(connection, hello_frame({settings_.chain, process_, settings_.last_plan()}));
  return true;
}

/// Tells the other side why its connection ends. Only for authenticated connections.
void hub::send_refusal(connection& connection, const std::string& why) {
  write_plain(connection, refusal_frame(why));
  flush(connection.handle);
  refuse(connection, "operators", why);
}

/// Moves frames from the queue to the write buffer until that is full.
void hub::pump(connection& connection) {
  if (connection.at != connection::stage::up) return;
  // Pings from a peer that does not read must not fill the buffer with pongs.
  const bool pong_was_due = std::exchange(connection.pong_due, false);
  if (pong_was_due && connection.unsent_bytes < settings_.limits.write_buffer_bytes)
    write_control(connection, pong_frame(wall_clock_ms()));
  bytes& plain = plain_;
  while (connection.unsent_bytes < settings_.limits.write_buffer_bytes) {
    plain.clear();
    if (stage_frames(connection, plain) == 0) break;
    write_plain(connection, plain);
  }
  // CAF's event loop needs three more system calls for a write, so we write to the socket
  // ourselves if two conditions hold. All unsent bytes must still be in `out`, or they would
  // overtake those that CAF is writing. And the buffer must not be full: more frames may wait
  // then, and only CAF's report of a write calls `pump` again. The event loop writes what is
  // left, and reports errors.
  if (auto& out = wr_buf(connection.handle);
      !out.empty() && out.size() == connection.unsent_bytes
      && out.size() < settings_.limits.write_buffer_bytes) {
    const auto sent = ::send(static_cast<int>(connection.handle.id()), out.data(), out.size(),
                             MSG_DONTWAIT | MSG_NOSIGNAL);
    out.erase(out.begin(), out.begin() + std::max<ssize_t>(sent, 0));
    connection.with->totals.bytes_out += connection.unsent_bytes - out.size();
    connection.unsent_bytes = out.size();
  }
  const auto left =
      connection.sending ? connection.sending->size() - connection.sending_offset : 0;
  connection.queue->set_write_buffer_bytes(connection.unsent_bytes + left);
  flush_output(connection);
}

/// Fills one TLS record with frames, or parts of them.
std::size_t hub::stage_frames(connection& connection, bytes& plain) {
  while (plain.size() + frame_header_bytes < record_bytes) {
    if (!connection.sending) {
      connection.sending = connection.queue->take();
      if (!connection.sending) break;
      connection.sending_offset = 0;
      const auto header = frame_header(frame_kind::data, connection.sending->size());
      plain.insert(plain.end(), header.begin(), header.end());
      ++connection.with->totals.frames_out;
    }
    const auto rest = bytes_view(*connection.sending).subspan(connection.sending_offset);
    const auto part = rest.first(std::min(rest.size(), record_bytes - plain.size()));
    plain.insert(plain.end(), part.begin(), part.end());
    connection.sending_offset += part.size();
    if (part.size() == rest.size()) connection.sending = nullptr;
  }
  return plain.size();
}

/// Writes a frame that bypasses the queue. It is dropped while a large frame is half written,
/// because frames cannot be interleaved. The parts of that one show the peer that we are alive.
void hub::write_control(connection& connection, bytes_view frame) {
  if (connection.sending) return;
  write_plain(connection, frame);
}

void hub::write_plain(connection& connection, bytes_view plain) {
  if (auto sent = connection.tls->send(plain); !sent) {
    spdlog::error("link to {}: cannot encrypt: {}", connection.with->name(),
                  sent.error().context);
    return cut(connection.handle); // the event loop then reports the connection as closed
  }
  auto& out = wr_buf(connection.handle);
  const auto before = out.size();
  connection.tls->drain(out);
  connection.unsent_bytes += out.size() - before;
  connection.sent = now_;
}

void hub::flush_output(connection& connection) {
  auto& out = wr_buf(connection.handle);
  const auto before = out.size();
  connection.tls->drain(out);
  connection.unsent_bytes += out.size() - before;
  flush(connection.handle);
}

// --- ending

void hub::refuse(connection& connection, const std::string& kind, const std::string& why,
                 link_failure::kind failure) {
  // Anybody can show a peer's public key. Only the end of the TLS handshake proves who it is.
  const bool is_known =
      connection.with
      && (connection.dialed || (connection.tls && connection.tls->established()));
  if (is_known && connection.at == connection::stage::handshake && !connection.is_probe)
    ++connection.with->totals.handshake_failures;
  if (!may_fail_silently(connection))
    log_.note(now_, kind, connection.address,
              fmt::format("{} {} refused: {}",
                          connection.dialed ? "link to" : "connection from",
                          is_known ? connection.with->name() + " (" + connection.address + ")"
                                   : connection.address,
                          why));
  if (connection.dialed && !may_fail_silently(connection))
    report_failure(*connection.dialed, {failure, why});
  finish(connection, ending::let_finish, why);
}

void hub::fail(connection& connection, const error& why) {
  // `unavailable` means that the other side has ended the TLS session, so we refuse nothing.
  if (why.code == errc::unavailable && connection.at == connection::stage::up)
    return finish(connection, ending::at_once, why.context);
  refuse(connection, std::string(to_string(why.code)), why.context,
         why.reason == tls_alert ? link_failure::kind::key_refused
                                 : link_failure::kind::not_connected);
}

void hub::closed_by_other_side(connection& connection) {
  if (connection.at == connection::stage::up)
    return finish(connection, ending::at_once, "the other side closed it");
  if (!connection.dialed || may_fail_silently(connection))
    return finish(connection, ending::at_once, "closed");
  const auto& name = connection.dialed->name();
  if (connection.has_received) ++connection.dialed->totals.handshake_failures;
  note_failed_dial(
      *connection.dialed, connection.has_received ? "closed" : "dial",
      connection.has_received
          ? fmt::format("{} at {} closed the connection during the handshake", name,
                        connection.address)
          : fmt::format("{} cannot be reached at {}: refused", name, connection.address));
  finish(connection, ending::at_once, "closed");
}

/// Destroys `connection`.
void hub::finish(connection& connection, ending manner, const std::string& why) {
  const bool was_up = connection.at == connection::stage::up;
  // With `let_finish`, CAF writes what is left, such as a refusal, before it closes the socket.
  // We cut the connection anyway if that could take forever: much output waits for a peer that
  // may not read, and a dialed socket that has received nothing may still be connecting.
  const bool has_much_output = was_up && connection.unsent_bytes > small_output_bytes;
  if (manner == ending::at_once || has_much_output
      || (connection.dialed && !connection.has_received)) {
    if (valid(connection.handle)) cut(connection.handle);
  }
  close(connection.handle);
  if (was_up) take_down(connection, why);
  auto* dialed = connection.dialed;
  serials_.erase(connection.serial);
  connections_.erase(connection.handle.id());
  if (dialed == nullptr || stopping_) return;
  dialed->dialing = false;
  if (dialed->link == nullptr) dial_later(*dialed);
}

void hub::take_down(connection& connection, const std::string& why) {
  auto& with = *connection.with;
  with.link = nullptr;
  with.totals.up = false;
  forget_links(with);
  with.totals.since_ms = wall_clock_ms();
  connection.queue->close();
  connection.credit->close();
  auto* handle = static_cast<caf::actor_proxy*>(
      caf::actor_cast<caf::abstract_actor*>(connection.handle_actor));
  handle->kill_proxy(context(), caf::exit_reason::remote_link_unreachable);
  const auto lived = std::chrono::duration_cast<milliseconds>(now_ - connection.went_up);
  // A lost link is dialed again quickly, but only once in `steady_after`. Otherwise a peer that
  // closes each link at once would be dialed every 100 ms.
  if (auto* peer = connection.dialed;
      peer && now_ - peer->backoff_reset >= settings_.timing.steady_after) {
    peer->backoff = settings_.timing.backoff_first;
    peer->backoff_reset = now_;
  }
  const bool is_expected = stopping_ || dynamic_cast<const operator_session*>(&with) != nullptr;
  log_link(with, is_expected ? spdlog::level::info : spdlog::level::warn,
           fmt::format("link to {} down after {:.1f} s: {}", with.name(),
                       static_cast<double>(lived.count()) / 1000, why));
  if (connection.dialed) report_failure(*connection.dialed, {link_failure::kind::lost, why});
  with.report_down(connection);
}

void hub::note_failed_dial(const peer_session& peer, const std::string& kind,
                           const std::string& why) {
  log_.note(now_, kind, peer.name(), why + "; trying again");
  report_failure(peer, {link_failure::kind::not_connected, why});
}

void hub::report_failure(const peer_session& peer, const link_failure& failure) const {
  if (settings_.on_failure) settings_.on_failure(peer.identity.index, failure);
}

void hub::log_link(const session& with, int level, const std::string& line) {
  constexpr std::size_t lines_at_once = 10;
  if (log_.allow(now_, "up or down", with.name(), line, lines_at_once))
    spdlog::log(static_cast<spdlog::level::level_enum>(level), line);
}

// --- timers

void hub::tick() {
  // If this process was stopped or the machine suspended, we have not read what peers have sent
  // in the meantime. That is not their silence, so its time starts again.
  const bool stood_still = now_ - last_tick_ > settings_.timing.silence / 2;
  last_tick_ = now_;
  std::vector<std::uint64_t> serials;
  for (auto& [id, link] : connections_) {
    serials.push_back(link->serial);
    if (stood_still) link->received = now_;
  }
  // `check_deadlines` can end a connection, which erases it from `connections_`.
  for (const auto serial : serials)
    if (auto* link = by_serial(serial)) check_deadlines(*link);
  if (listener_ && listener_->resume())
    log_.note(
        now_, "descriptors", "",
        "peer links: cannot accept connections, because no file descriptors or memory are "
        "left; raise LimitNOFILE");
  send_probes();
  report_links();
  log_.flush(now_);
  delayed_anon_send(this, settings_.timing.tick, tick_atom::value);
}

void hub::check_deadlines(connection& connection) {
  const auto& timing = settings_.timing;
  if (connection.at == connection::stage::handshake) {
    if (now_ - connection.opened > timing.handshake_deadline)
      refuse(connection, "deadline",
             fmt::format("no {} within {} s",
                         connection.dialed && !connection.has_received ? "answer" : "handshake",
                         static_cast<double>(timing.handshake_deadline.count()) / 1000));
    return;
  }
  if (!connection.with->limits.may_drop_frames && *connection.with->dropped > 0)
    return finish(connection, ending::at_once, "it does not read its answers");
  log_overflows(connection);
  resume_reading(connection); // in case CAF's event loop has ignored an earlier attempt
  if (!connection.paused && now_ - connection.received > timing.silence)
    return finish(connection, ending::at_once,
                  fmt::format("nothing received for {} s", timing.silence.count() / 1000.0));
  const bool is_silent = now_ - connection.sent > timing.ping_after;
  // We do not wait for the last pong, because a peer drops it while it writes a large frame.
  const bool wants_round_trip = now_ - connection.pinged > round_trip_every;
  if ((is_silent || wants_round_trip) && connection.unsent_bytes == 0 && !connection.sending) {
    connection.ping_open = true;
    connection.pinged = now_;
    write_control(connection, frame_header(frame_kind::ping, 0));
    flush_output(connection);
  }
}

/// Warns that a peer receives too slowly. The queue of a dead peer overflows, too, and the
/// warning would mislead then. So it waits until the peer has sent something after the
/// overflow.
void hub::log_overflows(connection& connection) {
  const auto overflows = connection.queue->overflows();
  if (connection.overflows_seen != overflows && !connection.overflowed)
    connection.overflowed = now_;
  connection.overflows_seen = overflows;
  if (!connection.overflowed || connection.received <= *connection.overflowed) return;
  connection.overflowed.reset();
  log_.note(now_, "dropped", connection.with->name(),
            fmt::format("{} receives too slowly: {} frames to it dropped so far; it fetches "
                        "what it needs later",
                        connection.with->name(), overflows));
}

std::vector<link_info> hub::report() const {
  std::vector<link_info> out;
  for (const auto& [index, peer] : peers_) {
    auto& info = out.emplace_back(peer->totals);
    info.dropped_frames = peer->dropped->load();
    info.peer_runs_twice = now_ < peer->peer_twin_until;
    info.we_run_twice = now_ < peer->own_twin_until;
    info.has_old_copy = now_ < peer->old_copy_until;
    if (now_ < peer->unknown_plan_until) info.unknown_plan = peer->unknown_plan.fingerprint();
    if (peer->link != nullptr) info.queue_bytes = peer->link->queue->bytes();
  }
  return out;
}

connection* hub::by_handle(io::connection_handle handle) {
  const auto i = connections_.find(handle.id());
  return i != connections_.end() ? i->second.get() : nullptr;
}

connection* hub::by_serial(std::uint64_t serial) {
  const auto i = serials_.find(serial);
  return i != serials_.end() ? i->second : nullptr;
}

caf::actor spawn_links(caf::actor_system& system, link_settings settings, caf::actor sink) {
  caf::actor_config config{&system.middleman().backend()};
  return system.spawn_class<hub, caf::no_spawn_options>(config, std::move(settings),
                                                        std::move(sink));
}

} // namespace tallymesh::peer_link
