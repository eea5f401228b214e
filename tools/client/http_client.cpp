#include "tools/client/http_client.hpp"

#include "messages/api/json.hpp"
#include "messages/api/operations.hpp"
#include "messages/http/client_connection.hpp"
#include "messages/text/json_fields.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/url/encode.hpp>
#include <boost/url/parse.hpp>
#include <boost/url/rfc/unreserved_chars.hpp>
#include <charconv>
#include <openssl/pem.h>

namespace tallymesh::client {

namespace asio = boost::asio;
using boost::system::error_code;

constexpr std::size_t max_answer_bytes = 64 * 1024 * 1024;

std::string http_target::url() const {
  const auto name = host.find(':') == std::string::npos ? host : "[" + host + "]";
  return (tls ? "https://" : "http://") + name + ":" + std::to_string(port);
}

result<http_target> http_target::from_url(std::string_view url) {
  const auto refused = make_error(
      errc::bad_config, "the URL " + std::string(url.substr(0, 100))
                            + " is invalid, expected http://HOST:PORT or https://HOST:PORT");
  const auto parts = boost::urls::parse_absolute_uri(url);
  if (!parts || (parts->scheme() != "http" && parts->scheme() != "https")
      || parts->has_userinfo() || parts->has_query() || parts->encoded_path().size() > 1)
    return refused;
  http_target out{parts->scheme() == "https", std::string(parts->encoded_host_address())};
  out.port = parts->has_port() ? parts->port_number() : out.tls ? 443 : 80;
  if (out.host.empty() || out.port == 0) return refused;
  // Boost 1.81 reads some numbers above 65535 as other ports.
  if (parts->has_port() && parts->port() != std::to_string(out.port)) return refused;
  return out;
}

std::string url_encoded(std::string_view text) {
  return boost::urls::encode(text, boost::urls::unreserved_chars);
}

std::string with_query(std::string path, const parameters& query) {
  char separator = path.find('?') == path.npos ? '?' : '&';
  for (const auto& [name, content] : query)
    if (content)
      path += std::exchange(separator, '&') + url_encoded(name) + '=' + url_encoded(*content);
  return path;
}

static errc meaning_of(unsigned status) {
  switch (status) {
  case 401:
    return errc::unauthenticated;
  case 403:
    return errc::forbidden;
  case 404:
    return errc::not_found;
  case 409:
    return errc::conflict;
  case 413:
    return errc::too_large;
  case 429:
  case 503:
    return errc::overloaded;
  case 502: // a proxy that cannot reach the node
  case 504:
    return errc::unavailable;
  default:
    return errc::malformed;
  }
}

error error_in(const http_response& response, const http_target& gateway) {
  std::string message, code;
  if (const auto problem = api::parse<api::problem>(response.body)) {
    code = problem->code;
    message = (problem->detail.empty() ? problem->title : problem->detail) + " (" + code + ")";
  }
  if (message.empty()) message = "answered with status " + std::to_string(response.status);
  // A path that the node does not know says nothing about the row that it names.
  return {code == "no_such_route" ? errc::unsupported : meaning_of(response.status),
          gateway.url() + ": " + message, code};
}

static int is_pinned(X509_STORE_CTX* check, void* pinned) {
  if (X509_cmp(X509_STORE_CTX_get0_cert(check), static_cast<X509*>(pinned)) == 0) return 1;
  X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_UNTRUSTED);
  return 0;
}

static result<void> pin_certificate(SSL_CTX& tls, const std::string& file) {
  std::error_code ignored;
  const std::unique_ptr<BIO, void (*)(BIO*)> pem(std::filesystem::is_regular_file(file, ignored)
                                                     ? BIO_new_file(file.c_str(), "r")
                                                     : nullptr,
                                                 BIO_free_all);
  if (!pem) return make_error(errc::bad_config, file + ": cannot open the certificate");
  const std::unique_ptr<X509, void (*)(X509*)> pinned(
      PEM_read_bio_X509(pem.get(), nullptr, nullptr, nullptr), X509_free);
  const std::unique_ptr<X509_STORE, void (*)(X509_STORE*)> store(X509_STORE_new(),
                                                                 X509_STORE_free);
  if (!pinned || !store || X509_STORE_add_cert(store.get(), pinned.get()) != 1)
    return make_error(errc::bad_config, file + ": expected a certificate in PEM format");
  SSL_CTX_set1_cert_store(&tls, store.get()); // keeps `pinned` alive
  SSL_CTX_set_cert_verify_callback(&tls, is_pinned, pinned.get());
  return {};
}

static std::optional<std::chrono::seconds> seconds_in(std::string_view header) {
  unsigned seconds = 0;
  if (std::from_chars(header.data(), header.data() + header.size(), seconds).ec != std::errc{})
    return std::nullopt;
  return std::chrono::seconds(seconds);
}

struct http_client::state {
  explicit state(http_target gateway) : target(std::move(gateway)) {}

  http_target target;
  asio::io_context io{1};
  std::optional<tallymesh::http::client_connection> connection;

  /// Runs one step of the connection until it ends.
  template <class Start>
  error_code wait(Start&& start) {
    error_code outcome;
    start([&outcome](error_code code) { outcome = code; });
    io.restart();
    io.run();
    return outcome;
  }
  error failed(const error_code& code) const {
    const auto problem = connection->describe(code);
    auto failure = make_error(errc::unavailable, target.url() + ": " + problem);
    if (!problem.starts_with("cannot establish TLS")) return failure;
    if (target.pinned_certificate.empty())
      failure.reason = "tls_failed";
    else
      failure.context += " (expected " + target.pinned_certificate
                         + "; if that file is new, send HUP to tallyd)";
    return failure;
  }

  result<void> connect(std::chrono::milliseconds timeout) {
    error_code code;
    const auto found = tallymesh::http::addresses_of(target.host, target.port, code);
    if (code)
      return make_error(errc::unavailable,
                        target.url() + ": cannot find the host: " + code.message());
    if (!connection && target.tls) {
      TALLYMESH_TRY(auto tls, tallymesh::http::client_tls(target.ca_file));
      if (!target.pinned_certificate.empty())
        TALLYMESH_CHECK(pin_certificate(*tls->native_handle(), target.pinned_certificate));
      connection.emplace(io, std::move(tls), target.host);
    }
    if (!connection) connection.emplace(io, nullptr, target.host);
    // One at a time, so that an address that never answers does not use up the time of all.
    std::string failures, reason;
    for (const auto& address : found) {
      code = wait([&](auto done) { connection->connect({address}, timeout, done); });
      if (!code) return {};
      const auto failure = failed(code);
      if (found.size() == 1) return failure;
      failures += (failures.empty() ? "at " : "; at ") + address.address().to_string() + ", "
                  + failure.context;
      if (reason.empty()) reason = failure.reason;
    }
    return error{errc::unavailable, failures, reason};
  }

  std::string purpose{};

  tallymesh::http::client_request with_headers(const http_request& request) const {
    tallymesh::http::client_request out{
        request.method == http_method::get ? "GET" : "DELETE",
        request.path,
        {{"Host", target.url().substr(target.tls ? 8 : 7)}, {"User-Agent", "tally"}},
        {}};
    if (!target.token.empty())
      out.headers.emplace_back("Authorization", "Bearer " + target.token);
    if (!purpose.empty()) out.headers.emplace_back("Tallymesh-Purpose", purpose);
    if (request.method == http_method::post) {
      out.method = "POST";
      out.headers.emplace_back("Content-Type", request.content_type);
      out.body = request.body;
    }
    if (request.on_body) out.body_timeout = request.timeout;
    out.on_body = request.on_body;
    return out;
  }

  http_response take_response() {
    auto& in = connection->response();
    auto retry_after = seconds_in(in.retry_after);
    if (retry_after) retry_after = std::min(*retry_after, std::chrono::seconds(60));
    return {in.status, std::move(in.content_type), std::move(in.body), retry_after,
            seconds_in(in.stale)};
  }
};

http_client::http_client(http_target target)
    : state_(std::make_unique<state>(std::move(target))) {}
http_client::~http_client() = default;
http_client::http_client(http_client&&) noexcept = default;
http_client& http_client::operator=(http_client&&) noexcept = default;

const http_target& http_client::target() const { return state_->target; }

void http_client::set_purpose(std::string header) { state_->purpose = std::move(header); }

result<http_response> http_client::send(const http_request& request) {
  auto& my = *state_;
  if (my.target.transport) return my.target.transport(request);
  const auto outgoing = my.with_headers(request);
  for (;;) {
    const bool kept = my.connection && my.connection->is_open();
    if (!kept)
      if (auto connected =
              my.connect(std::min(request.timeout, std::chrono::milliseconds(5000)));
          !connected)
        return connected.error();
    const auto code = my.wait([&](auto done) {
      my.connection->exchange(outgoing, max_answer_bytes, request.timeout, done);
    });
    if (!code) return my.take_response();
    if (code == asio::error::message_size)
      return make_error(errc::too_large,
                        my.target.url() + ": the answer is larger than 64 MiB");
    // The gateway may have closed an idle connection: try again with a new one.
    const bool has_streamed = request.on_body && my.connection->response().status != 0;
    if (!kept || has_streamed || code == asio::error::timed_out) return my.failed(code);
  }
}

} // namespace tallymesh::client
