#include "actors/gateway/webhooks/sender.hpp"

#include "messages/http/client_connection.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <charconv>
#include <ctime>

namespace tallymesh::gateway {

namespace net = boost::asio;
using boost::system::error_code;
using net::ip::tcp;

constexpr std::chrono::seconds time_limit{15}; ///< to connect, and again for the answer
/// Only the status counts. The body is read just to keep the connection.
constexpr std::chrono::milliseconds body_time_limit{100};
/// A connection that was idle for longer is not reused. Firewalls drop idle connections
/// silently, and we would notice that only at the time limit.
constexpr std::chrono::seconds max_idle{5};
constexpr std::size_t max_answer_bytes = 64 * 1024;

static configs::ip_address bytes_of(const net::ip::address& address) {
  return address.is_v6()
             ? address.to_v6().to_bytes()
             : net::ip::make_address_v6(net::ip::v4_mapped, address.to_v4()).to_bytes();
}

struct webhook_sender::state : std::enable_shared_from_this<state> {
  state(const sender_tools& tools, webhook_target target)
      : api(tools.api), io(tools.io), tls(tools.tls), allowed(tools.allowed),
        share(tools.share), to(std::move(target)), lookup_timer(*tools.io) {}

  void begin();
  void look_up();
  void connect(const result<std::vector<tcp::endpoint>>& found);
  void write();
  void answered(const error_code& failure);
  void fail(const error_code& failure);
  void finish(webhook_answer answer);

  node_api& api;
  // Weak, because `io` owns this object while an operation is under way.
  const std::weak_ptr<net::io_context> io;
  const std::shared_ptr<net::ssl::context> tls;
  const configs::webhook_targets allowed;
  const std::string share;
  const webhook_target to;
  net::steady_timer lookup_timer; ///< keeps this object alive while a worker asks
  std::optional<http::client_connection> stream;
  http::client_request request;
  done_function done;
  std::function<bool()> is_outdated;
  std::size_t failed_connects = 0;
  std::chrono::steady_clock::time_point last_used;
  bool is_reused = false;
};

/// Reuses the connection if it was used recently. If the target has closed it meanwhile, `fail`
/// makes a new one.
void webhook_sender::state::begin() {
  is_reused =
      stream && stream->is_open() && std::chrono::steady_clock::now() - last_used < max_idle;
  is_reused ? write() : look_up();
}

void webhook_sender::state::look_up() {
  using endpoints = std::vector<tcp::endpoint>;
  if (stream) stream->close();
  error_code is_name;
  if (const auto address = net::ip::make_address(to.address.host, is_name); !is_name)
    return net::post(*io.lock(), [self = shared_from_this(), address] {
      self->connect(endpoints{{address, self->to.address.port}});
    });
  // The worker's callback holds only weak pointers, because the actor can end before the name
  // server answers. This wait never expires; it lets `io` own us until then.
  lookup_timer.expires_at(net::steady_timer::time_point::max());
  lookup_timer.async_wait([self = shared_from_this()](error_code) {});
  const callback<endpoints> resolved = [loop = io,
                                        weak = weak_from_this()](result<endpoints> found) {
    const auto alive = loop.lock();
    if (!alive) return;
    net::post(*alive, [weak, found = std::move(found)] {
      const auto self = weak.lock();
      if (!self) return;
      self->lookup_timer.cancel();
      self->connect(found);
    });
  };
  // Hosts take turns like accounts, so one slow name cannot occupy all workers.
  api.run(workload::lookup, share.empty() ? to.address.host : share, resolved,
          [resolved, address = to.address] {
            error_code failure;
            auto found = http::addresses_of(address.host, address.port, failure);
            if (failure) return resolved(make_error(errc::unavailable, failure.message()));
            resolved(std::move(found));
          });
}

/// Connects to an address that was checked, so that a second lookup cannot lead elsewhere.
void webhook_sender::state::connect(const result<std::vector<tcp::endpoint>>& found) {
  if (!found)
    return finish({0, "cannot find " + to.address.host + ": " + found.error().context});
  std::vector<tcp::endpoint> addresses;
  std::string refused = to.address.host + " has no address";
  for (const auto& each : *found)
    if (auto why = why_refused(to, bytes_of(each.address()), allowed); why.empty())
      addresses.push_back(each);
    else
      refused = std::move(why);
  if (addresses.empty()) return finish({0, std::move(refused)});
  // An address that never answers uses up the time, so the next attempt begins with another
  // one.
  std::rotate(addresses.begin(), addresses.begin() + failed_connects % addresses.size(),
              addresses.end());
  stream.emplace(*io.lock(), to.tls ? tls : nullptr, to.address.host);
  stream->connect(addresses, time_limit, [self = shared_from_this()](error_code failed) {
    self->failed_connects += failed ? 1 : 0;
    if (failed) return self->fail(failed);
    if (self->is_outdated && self->is_outdated())
      return self->finish({0, "rows were erased meanwhile, so the event is read again"});
    self->write();
  });
}

void webhook_sender::state::write() {
  stream->exchange(request, max_answer_bytes, time_limit,
                   [self = shared_from_this()](error_code failed) { self->answered(failed); });
}

/// The status counts, even if the rest of the answer is too long or does not arrive.
void webhook_sender::state::answered(const error_code& failure) {
  webhook_answer out{stream->response().status};
  if (out.status == 0) return fail(failure);
  out.retry_after = retry_after_in(stream->response().retry_after, wall_clock_ms());
  if (!out.is_ok()) stream->close();
  last_used = std::chrono::steady_clock::now();
  finish(std::move(out));
}

void webhook_sender::state::fail(const error_code& failure) {
  const bool was_reused = std::exchange(is_reused, false);
  // The target may have closed the idle connection, so we try once more with a new one. A
  // timeout has used up the time of this attempt, and counts as a failure.
  if (was_reused && failure != net::error::timed_out) return look_up();
  finish({0, stream->describe(failure)});
}

void webhook_sender::state::finish(webhook_answer answer) {
  std::exchange(done, nullptr)(std::move(answer));
}

sender_tools sender_tools::make(node_api& api, std::shared_ptr<net::io_context> io,
                                configs::webhook_targets allowed) {
  return {api, std::move(io), *http::client_tls({}), std::move(allowed)};
}

webhook_sender::webhook_sender(const sender_tools& tools, webhook_target target)
    : state_(std::make_shared<state>(tools, std::move(target))) {}

void webhook_sender::send(webhook_message message, done_function done,
                          std::function<bool()> is_outdated) {
  state_->request = {"POST",
                     state_->to.path,
                     {{"Host", state_->to.host_header},
                      {"User-Agent", "tallymesh"},
                      {"Content-Type", "application/cloudevents+json"},
                      {"webhook-id", message.id},
                      {"webhook-timestamp", message.timestamp},
                      {"webhook-signature", message.signatures}},
                     std::move(message.body),
                     body_time_limit};
  state_->is_outdated = std::move(is_outdated);
  state_->done = std::move(done);
  state_->begin();
}

std::optional<std::chrono::seconds> retry_after_in(std::string_view text, std::int64_t now_ms) {
  std::uint32_t seconds = 0;
  const auto [end, failure] = std::from_chars(text.data(), text.data() + text.size(), seconds);
  if (failure == std::errc{} && end == text.data() + text.size())
    return std::chrono::seconds(seconds);
  std::tm parts{};
  const std::string date(text);
  const char* rest = ::strptime(date.c_str(), "%a, %d %b %Y %H:%M:%S GMT", &parts);
  if (rest == nullptr || *rest != '\0') return std::nullopt;
  return std::chrono::seconds(std::max<std::int64_t>(::timegm(&parts) - now_ms / 1000, 0));
}

} // namespace tallymesh::gateway
