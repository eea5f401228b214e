// HTTP requests of unknown clients. The result must not depend on how the request is split into
// pieces, and all limits must hold.
#include "actors/gateway/console/headers.hpp"
#include "actors/gateway/http/request_parser.hpp"
#include "messages/base/result.hpp"

using namespace tallymesh::gateway;

namespace {

constexpr request_parser::limits limits{512, 1024};

struct outcome {
  bool is_done = false, keep_alive = false;
  std::size_t taken = 0;
  std::string method, target, authorization, content_type, body;
  bool operator==(const outcome&) const = default;
};

void check_browser_headers(const request& http_request) {
  const std::string secret(console::cookie_value(http_request.cookie, "session"));
  TALLYMESH_INVARIANT(secret.find(';') == secret.npos);
  TALLYMESH_INVARIANT(secret.empty()
                      || http_request.cookie.find("session=" + secret)
                             != http_request.cookie.npos);
  if (console::is_known_host(http_request.host, {"hq.example", "fd00::1"}))
    TALLYMESH_INVARIANT(http_request.host.find_first_of("/@ ,") == http_request.host.npos);
  if (console::sender_of(http_request) == console::sender::this_origin)
    TALLYMESH_INVARIANT(http_request.fetch_site == "same-origin"
                        || http_request.origin.ends_with("://" + http_request.host));
}

outcome read(std::string_view text, std::size_t piece) {
  request_parser parser(limits);
  outcome out;
  std::size_t arrived = 0;
  while (!parser.is_done() && !parser.failed()) {
    const bool had_head = parser.has_head();
    out.taken += parser.take(text.substr(out.taken, arrived - out.taken));
    if (had_head != parser.has_head()) continue;
    TALLYMESH_INVARIANT(parser.is_done() || parser.failed()
                        || arrived - out.taken <= limits.head_bytes + 20);
    if (arrived == text.size()) break;
    arrived = std::min(arrived + piece, text.size());
  }
  auto& request = parser.result();
  TALLYMESH_INVARIANT(request.body.size() <= limits.body_bytes);
  // An invalid request can be refused early or late, depending on the pieces.
  if (parser.failed() || !parser.is_done()) return {};
  TALLYMESH_INVARIANT(request.target.size() + request.authorization.size()
                      <= limits.head_bytes);
  check_browser_headers(request);
  out.is_done = true;
  out.keep_alive = parser.keep_alive();
  out.method = request.method;
  out.target = request.target;
  out.authorization = request.authorization;
  out.content_type = request.content_type;
  out.body = request.body;
  return out;
}

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const auto whole = read(text, text.size() + 1);
  TALLYMESH_INVARIANT(read(text, 1) == whole);
  TALLYMESH_INVARIANT(read(text, 7) == whole);
  return 0;
}
