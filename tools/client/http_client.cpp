#include "tools/client/http_client.hpp"

#include "messages/api/json.hpp"
#include "messages/api/operations.hpp"
#include "messages/text/json_fields.hpp"
#include "tools/client/channel.hpp"

#include <boost/url/encode.hpp>
#include <boost/url/parse.hpp>
#include <boost/url/rfc/unreserved_chars.hpp>
#include <charconv>
#include <utility>

namespace tallymesh::client {

std::string http_target::url() const {
  const auto name = host.find(':') == std::string::npos ? host : "[" + host + "]";
  return (tls ? "https://" : "http://") + name + ":" + std::to_string(port);
}

result<http_target> http_target::from_url(std::string_view url) {
  const auto refused = make_error(
      errc::bad_config, "the URL " + std::string(url.substr(0, 100))
                            + " is invalid, expected http://HOST:PORT or https://HOST:PORT");
  const auto parts = boost::urls::parse_absolute_uri(url);
  // The only path that we accept is a single "/".
  if (!parts || (parts->scheme() != "http" && parts->scheme() != "https")
      || parts->has_userinfo() || parts->has_query() || parts->encoded_path().size() > 1)
    return refused;
  http_target out{parts->scheme() == "https", std::string(parts->encoded_host_address())};
  const std::uint16_t default_port = out.tls ? 443 : 80;
  out.port = parts->has_port() ? parts->port_number() : default_port;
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
  for (const auto& [name, content] : query) {
    if (!content) continue;
    path += separator + url_encoded(name) + '=' + url_encoded(*content);
    separator = '&';
  }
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

static std::optional<std::chrono::seconds> seconds_in(std::string_view header) {
  unsigned seconds = 0;
  if (std::from_chars(header.data(), header.data() + header.size(), seconds).ec != std::errc{})
    return std::nullopt;
  return std::chrono::seconds(seconds);
}

struct http_client::state {
  explicit state(http_target gateway) : target(std::move(gateway)) {}

  http_target target;
  std::string purpose;
  std::unique_ptr<channel> wire;

  http_headers headers_of(const http_request& request) const {
    const std::string_view scheme = target.tls ? "https://" : "http://";
    http_headers headers{{"Host", target.url().substr(scheme.size())}, {"User-Agent", "tally"}};
    if (!target.token.empty()) headers.emplace_back("Authorization", "Bearer " + target.token);
    if (!purpose.empty()) headers.emplace_back("Tallymesh-Purpose", purpose);
    if (request.method == http_method::post)
      headers.emplace_back("Content-Type", request.content_type);
    return headers;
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
  auto& self = *state_;
  if (self.target.transport) return self.target.transport(request);
  const auto headers = self.headers_of(request);
  // libcurl sends a header as it is, so a line break would begin another header or request.
  for (const auto& [name, text] : headers)
    if (text.find_first_of("\r\n") != std::string::npos)
      return make_error(errc::bad_config, self.target.url() + ": the value for the header "
                                              + name + " has a line break; remove it");
  if (!self.wire) {
    TALLYMESH_TRY(self.wire, open_channel(self.target));
  }
  auto answer = self.wire->exchange(request, headers);
  if (!answer) {
    auto failure = answer.error();
    failure.context.insert(0, self.target.url() + ": ");
    return failure;
  }
  auto retry_after = seconds_in(answer->retry_after);
  if (retry_after) retry_after = std::min(*retry_after, std::chrono::seconds(60));
  return http_response{answer->status, std::move(answer->content_type), std::move(answer->body),
                       retry_after, seconds_in(answer->stale)};
}

} // namespace tallymesh::client
