#include "actors/gateway/http/connection.hpp"

#include "actors/gateway/http/request_parser.hpp"

#include <array>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/status.hpp>
#include <charconv>

namespace tallymesh::gateway {

namespace net = boost::asio;
namespace beast = boost::beast;
using boost::system::error_code;

namespace {

constexpr std::chrono::seconds handshake_timeout{10};
/// The rest of a refused body is read and dropped up to these limits. Otherwise the client
/// would see a reset connection instead of the response.
constexpr std::chrono::seconds linger_timeout{2};
constexpr std::size_t linger_bytes = 32 * 1024 * 1024; ///< more than socket buffers hold
constexpr std::size_t read_bytes = 64 * 1024;
/// Shorter responses do not count towards `unread_bytes`.
constexpr std::size_t short_answer = 64 * 1024;

std::string_view reason(unsigned status) {
  return beast::http::obsolete_reason(beast::http::int_to_status(status));
}

response busy(std::string_view detail) { return problem(503, "overloaded", detail); }

/// A client with one IPv6 address usually has its whole /64, so they count as one.
std::string client_of(const net::ip::address& address) {
  if (!address.is_v6() || address.to_v6().is_v4_mapped()) return address.to_string();
  auto raw = address.to_v6().to_bytes();
  std::fill(raw.begin() + 8, raw.end(), std::uint8_t{0});
  return net::ip::address_v6(raw).to_string();
}

enum class framing : std::uint8_t { length, chunks, until_closed };

std::string head_of(const response& answer, framing framing, bool close) {
  std::string out = "HTTP/1.1 ";
  out.append(std::to_string(answer.status)).append(" ").append(reason(answer.status));
  out.append("\r\nContent-Type: ").append(answer.content_type);
  if (framing == framing::length && answer.status != 304)
    out.append("\r\nContent-Length: ").append(std::to_string(answer.body.size()));
  if (framing == framing::chunks) out.append("\r\nTransfer-Encoding: chunked");
  out.append("\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff");
  for (const auto& [name, text] : answer.headers)
    out.append("\r\n").append(name).append(": ").append(text);
  out.append(close ? "\r\nConnection: close\r\n\r\n" : "\r\nConnection: keep-alive\r\n\r\n");
  return out;
}

/// A chunk as in RFC 9112 section 7.1. An empty chunk ends the response.
std::string chunk_of(std::string_view content) {
  std::array<char, 16> size;
  const auto end =
      std::to_chars(size.data(), size.data() + size.size(), content.size(), 16).ptr;
  std::string out(size.data(), end);
  return out.append("\r\n").append(content).append("\r\n");
}

} // namespace

api::problem problem_of(unsigned status, std::string_view code, std::string_view detail) {
  return {.type = "about:blank",
          .title = std::string(reason(status)),
          .status = status,
          .detail = valid_utf8(detail), // it can be shortened
          .code = std::string(code)};
}

response with_status_headers(response refusal) {
  if (refusal.status == 401)
    refusal.headers.emplace_back("WWW-Authenticate", "Bearer realm=\"tallymesh\"");
  if (refusal.status == 429 || refusal.status == 503)
    refusal.headers.emplace_back("Retry-After", "1");
  return refusal;
}

response problem(unsigned status, std::string_view code, std::string_view detail) {
  return with_status_headers(
      {status, problem_type, api::to_json(problem_of(status, code, detail))});
}

class connection : public std::enable_shared_from_this<connection> {
public:
  connection(std::shared_ptr<shared_parts> parts, std::unique_ptr<http::transport> bytes)
      : parts_(std::move(parts)), bytes_(std::move(bytes)),
        timer_(bytes_->socket().get_executor()) {
    error_code failure;
    const auto remote = bytes_->socket().remote_endpoint(failure);
    if (failure) return;
    address_ = client_of(remote.address());
    whole_address_ = remote.address().to_string();
    is_trusted_proxy_ = parts_->settings.is_trusted_proxy(whole_address_);
  }
  ~connection() { parts_->open.remove(this); }

  void start() {
    parts_->open.add(shared_from_this(), address_);
    greet();
  }
  void drain() {
    if (phase_ == phase::head) drop();
  }
  void drop() {
    error_code ignored;
    timer_.cancel();
    bytes_->socket().close(ignored);
  }
  /// Closes the connection, and no longer keeps it alive until a worker has answered.
  void abandon() {
    drop();
    while_waiting_.reset();
  }

private:
  using clock = std::chrono::steady_clock;
  static constexpr auto no_deadline = clock::time_point::max();
  enum class phase : std::uint8_t { greeting, head, body, handled, writing, lingering };

  /// Returns a function that another thread must call once; then `next` runs on this thread.
  /// Until then the connection keeps itself alive, and with it its shares, even if it is
  /// closed. The function owns nothing of the server, which may be gone by then.
  template <class Value>
  std::function<void(Value)> resume_with(void (connection::*next)(Value)) {
    while_waiting_ = shared_from_this();
    return [io = parts_->io, weak = weak_from_this(), next](Value outcome) {
      const auto loop = io.lock();
      if (!loop) return;
      net::post(*loop, [weak, next, outcome = std::move(outcome)]() mutable {
        const auto self = weak.lock();
        if (!self) return;
        self->while_waiting_.reset();
        (self.get()->*next)(std::move(outcome));
      });
    };
  }
  http::transport::done_function then(void (connection::*next)(error_code, std::size_t)) {
    return [self = shared_from_this(), next](error_code failure, std::size_t count) {
      (self.get()->*next)(failure, count);
    };
  }
  /// Closes the connection if this is not called again within this time.
  void must_end_within(std::chrono::milliseconds time) {
    deadline_ = clock::now() + time;
    if (!timer_runs_ || deadline_ < timer_.expiry()) start_timer();
  }
  /// Each request moves the deadline several times, and restarting the timer each time would
  /// cost too much. So the timer may expire early, and then starts again for the present
  /// deadline.
  void start_timer() {
    timer_runs_ = true;
    timer_.expires_at(deadline_);
    timer_.async_wait([weak = weak_from_this()](error_code stopped) {
      const auto self = weak.lock();
      if (stopped || !self) return;
      self->timer_runs_ = false;
      if (self->deadline_ <= clock::now()) return self->drop();
      if (self->deadline_ != no_deadline) self->start_timer();
    });
  }

  void greet() {
    must_end_within(handshake_timeout);
    bytes_->handshake(then(&connection::on_greeted));
  }
  void on_greeted(error_code failure, std::size_t) {
    if (failure) return drop();
    read_request();
  }

  // --- reading

  void read_request() {
    if (parts_->draining) return finish();
    parser_ = std::make_shared<request_parser>(
        request_parser::limits{parts_->settings.header_bytes, parts_->settings.request_bytes});
    account_.clear();
    head_only_ = false;
    phase_ = phase::head;
    // One deadline for the whole header, so sending it byte by byte does not help an attacker.
    must_end_within(parts_->settings.idle_timeout);
    parse();
  }

  void read_more() {
    bytes_->read_some(buffer_.prepare(read_bytes), then(&connection::on_bytes));
  }
  void on_bytes(error_code failure, std::size_t count) {
    if (failure) return drop();
    buffer_.commit(count);
    parse();
  }

  /// A few bytes of gzip can become megabytes, so a worker parses them. Meanwhile, this thread
  /// does not use the parser.
  void parse() {
    const std::string_view input(static_cast<const char*>(buffer_.data().data()),
                                 buffer_.size());
    if (!parser_->has_gzip_body() || input.empty()) return on_parsed(parser_->take(input));
    // Clients whose token is in the body take turns as one account.
    parts_->hooks.parse_on_worker(
        account_.empty() ? "(unknown)" : account_, resume_with(&connection::on_parsed),
        [parser = parser_, copy = std::string(input)] { return parser->take(copy); });
  }
  void on_parsed(result<std::size_t> used_bytes) {
    // This error means that no worker has parsed the input. Errors in the request are in
    // `failed()`.
    if (!used_bytes) return refuse(busy(used_bytes.error().context));
    buffer_.consume(*used_bytes);
    if (const auto& why = parser_->failed())
      return refuse(
          problem(why->status, why->status == 400 ? "malformed" : "too_large", why->detail));
    if (phase_ == phase::head && parser_->has_head()) return on_head();
    // The account is charged for the body as it arrives, not for the length that it announces.
    const auto body_bytes = parser_->result().body.size();
    if (!parts_->buffered.take(body_share_, account_, body_bytes - body_share_.amount()))
      return refuse(busy("too much memory is used by request bodies; try again"));
    if (parser_->is_done()) return handle();
    if (parser_->has_part()) return handle_part();
    read_more();
  }

  void on_head() {
    phase_ = phase::body;
    auto& head = parser_->result();
    head.address = address_;
    head.client_address = whole_address_;
    head.is_secure = !parts_->settings.tls_certificate.empty();
    if (is_trusted_proxy_) {
      head.is_secure = parser_->is_forwarded_secure().value_or(head.is_secure);
      error_code invalid;
      const auto client = net::ip::make_address(parser_->forwarded_for(), invalid);
      if (!invalid) {
        head.address = client_of(client);
        head.client_address = client.to_string();
      }
    }
    head.certificate = bytes_->client_certificate();
    head_only_ = head.method == "HEAD";
    if (!screen()) return;
    if (parser_->is_done()) return handle();
    // Without `handle_`, the client is still unknown, and has to send its body before the
    // deadline of the header. Only an accepted request gets more time.
    if (handle_) must_end_within(parts_->settings.body_timeout);
    if (parser_->failed() || !parser_->expects_continue()) return parse();
    static constexpr std::string_view go_on = "HTTP/1.1 100 Continue\r\n\r\n";
    bytes_->write_all({net::const_buffer(go_on.data(), go_on.size()), {}},
                      then(&connection::on_continued));
  }
  /// Asks the dispatcher about the request, and takes a place among the requests in flight.
  /// False if the request is refused. If the token may be in the body, the dispatcher gives us
  /// no `handle_` yet, and `handle` calls this function again.
  bool screen() {
    auto verdict = parts_->hooks.screen(parser_->result());
    if (verdict.refused) {
      refuse(std::move(*verdict.refused));
      return false;
    }
    account_ = std::move(verdict.account);
    handle_ = std::move(verdict.handle);
    if (verdict.takes_parts)
      parser_->read_in_parts();
    else
      // `limit_body` can only lower the limit, so SIZE_MAX keeps that of the settings.
      parser_->limit_body(handle_ ? SIZE_MAX : verdict.unknown_body_bytes);
    // Requests without a token, such as /livez, are not limited.
    if (account_.empty()) return true;
    if (!parts_->in_flight.take(in_flight_share_, account_, 1)) {
      refuse(busy("too many requests at once; try again"));
      return false;
    }
    parts_->open.busy(this, account_);
    // If the limit is exceeded, the request was admitted only because each account is
    // guaranteed a few. Many accounts could occupy all connections in this way. So this
    // connection counts as idle, and can be closed for a new one.
    if (parts_->in_flight.is_exceeded()) parts_->open.idle(this);
    return true;
  }
  void on_continued(error_code failure, std::size_t) {
    if (failure) return drop();
    parse();
  }

  /// Answers a request whose body may still be arriving. Unless the whole request has been
  /// read, the connection is closed afterwards.
  void refuse(response response) {
    handle_ = nullptr; // it can hold the slot for a page or a scan
    if (parser_->failed() || !parser_->is_done()) response.close = unread_ = true;
    write(std::move(response));
  }

  // --- answering

  void handle() {
    parser_->result().has_body = true;
    if (!handle_ && !screen()) return; // now with the token in the body
    phase_ = phase::handled;
    deadline_ = no_deadline; // the client now waits for us
    std::exchange(handle_, nullptr)(std::move(parser_->result()),
                                    resume_with(&connection::write));
  }

  /// Nothing is read meanwhile, so TCP slows the client down.
  void handle_part() {
    deadline_ = no_deadline;
    auto body = std::exchange(parser_->result().body, {});
    auto part = parser_->result();
    part.has_body = part.is_partial = true;
    part.body = std::move(body);
    handle_(std::move(part), resume_with(&connection::on_part_handled));
  }
  void on_part_handled(response response) {
    // The handler asks for the next part with the status 100. Any other response ends the
    // request.
    if (response.status != 100) return refuse(std::move(response));
    body_share_ = {};
    must_end_within(parts_->settings.body_timeout);
    parse();
  }

  void write(response response) {
    if (!bytes_->socket().is_open()) return;
    phase_ = phase::writing;
    const auto size = head_only_ ? 0 : response.body.size();
    if (size > short_answer && !parts_->unread.take(answer_share_, account_, size))
      response =
          busy("too many long responses wait to be read by clients; operations in this request "
               "may have been executed");
    parts_->hooks.answered(response.status);
    more_ = head_only_ ? nullptr : std::move(response.more);
    if (more_ && !become_stream())
      return write(
          busy("too many streams are open; close some, or raise gateway.max_connections"));
    // HTTP/1.0 has no chunks, so there we can mark the end of a stream only by closing.
    const auto stream_framing =
        parser_->takes_chunks() ? framing::chunks : framing::until_closed;
    const auto framing = more_ ? stream_framing : framing::length;
    close_after_ = response.close || !parser_->keep_alive() || parts_->draining
                   || framing == framing::until_closed;
    head_ = head_of(response, framing, close_after_);
    if (head_only_)
      body_ = std::string();
    else
      body_ = more_ ? framed(response.body) : std::move(response.body);
    body_share_ = {};
    must_end_within(parts_->settings.write_timeout);
    bytes_->write_all({net::buffer(head_), net::buffer(body_)}, then(&connection::on_written));
  }
  /// A stream can be idle for days, so it does not count as a request. But it must not be
  /// closed for a new connection.
  bool become_stream() {
    if (!parts_->streams.take(stream_share_, account_, 1)) return false;
    parts_->open.busy(this, account_);
    in_flight_share_ = {};
    // A stream reads nothing, so we free the memory of the buffer.
    if (buffer_.size() == 0) buffer_ = beast::flat_buffer();
    return true;
  }
  /// An empty part gets no framing, because an empty chunk would end the response.
  std::string framed(const std::string& part) const {
    return part.empty() || !parser_->takes_chunks() ? part : chunk_of(part);
  }
  void continue_stream() {
    deadline_ = no_deadline;
    more_(resume_with(&connection::on_next_part));
  }
  void on_next_part(std::optional<std::string> part) {
    if (part) return write_part(framed(*part));
    more_ = nullptr;
    write_part(parser_->takes_chunks() ? chunk_of({}) : "");
  }
  void write_part(std::string part) {
    if (!bytes_->socket().is_open()) return;
    body_ = std::move(part);
    must_end_within(parts_->settings.write_timeout);
    bytes_->write_all({net::buffer(body_), {}}, then(&connection::on_written));
  }

  void on_written(error_code failure, std::size_t) {
    if (!failure && more_) return continue_stream();
    more_ = nullptr;
    stream_share_ = {};
    body_ = {};
    answer_share_ = {};
    in_flight_share_ = {};
    parts_->open.idle(this);
    if (failure) return drop();
    if (close_after_) return finish();
    read_request();
  }

  // --- ending

  void finish() {
    phase_ = phase::lingering;
    must_end_within(linger_timeout);
    bytes_->end_writing(then(&connection::on_ended));
  }
  void on_ended(error_code failure, std::size_t) {
    if (failure || !unread_) return drop();
    skip({}, 0);
  }
  void skip(error_code failure, std::size_t count) {
    skipped_ += count;
    if (failure || skipped_ > linger_bytes) return drop();
    buffer_.clear();
    bytes_->socket().async_read_some(buffer_.prepare(read_bytes), then(&connection::skip));
  }

  std::shared_ptr<shared_parts> parts_;
  fair_quota::share body_share_, answer_share_, in_flight_share_, stream_share_;
  std::unique_ptr<http::transport> bytes_;
  net::steady_timer timer_; ///< never expires after the deadline
  clock::time_point deadline_ = no_deadline;
  bool timer_runs_ = false;
  phase phase_ = phase::greeting;
  beast::flat_buffer buffer_;
  std::string address_, whole_address_;
  bool is_trusted_proxy_ = false;
  std::shared_ptr<request_parser> parser_;
  std::shared_ptr<connection> while_waiting_; ///< see `resume_with`
  std::string account_; ///< of the current request; empty if it has no token
  std::function<void(request, answer_function)> handle_; ///< see `screened`
  std::string head_, body_;                              ///< being written
  next_part more_;                                       ///< of the current response
  bool head_only_ = false, close_after_ = false;
  bool unread_ = false; ///< the request was not read completely
  std::size_t skipped_ = 0;
};

void serve(std::shared_ptr<shared_parts> parts, std::unique_ptr<http::transport> bytes) {
  std::make_shared<connection>(std::move(parts), std::move(bytes))->start();
}
void begin_drain(const std::shared_ptr<connection>& client) { client->drain(); }
void close_now(const std::shared_ptr<connection>& client) { client->drop(); }
void abandon(const std::shared_ptr<connection>& client) { client->abandon(); }

} // namespace tallymesh::gateway
