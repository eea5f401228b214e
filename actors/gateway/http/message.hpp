// HTTP requests and responses as plain values, independent of sockets and of Beast. Value
// types; any thread.
#pragma once

#include "messages/api/json.hpp"
#include "messages/api/operations.hpp"

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tallymesh::gateway {

struct request {
  std::string method;        ///< "GET", upper case
  std::string target;        ///< path and query, percent-encoded
  std::string authorization; ///< value of the header
  std::string content_type;
  std::string last_event_id, accept, accept_encoding, if_none_match, origin;
  std::string cookie, fetch_site, proof; ///< Cookie, Sec-Fetch-Site, Tallymesh-Proof
  std::string certificate; ///< SHA-256 of the client's TLS certificate, in hexadecimal
  std::string address;     ///< of the client, without the port
  std::string host;        ///< as the client names this node
  /// For the audit log: the whole address, or the one that a trusted proxy names.
  std::string client_address;
  std::string purpose;     ///< Tallymesh-Purpose
  bool reveals = false;    ///< Tallymesh-Reveal: a session asks for clear values
  bool is_secure = false;  ///< the client uses TLS, with this node or with a trusted proxy
  bool has_body = false;   ///< false while only the head is there
  bool is_partial = false; ///< more of the body follows, see `screened`
  std::string body;
};

/// Continues a response whose length is not known yet. Called again when a part is written, so
/// a slow client holds only one part in memory. It must call the function that it gets exactly
/// once, from any thread, with the next part; without one, the response ends.
using next_part = std::function<void(std::function<void(std::optional<std::string>)>)>;

struct response {
  unsigned status = 200;
  std::string content_type = "application/json";
  std::string body;
  std::string etag; ///< optional; by default it is computed from `body`
  next_part more;   ///< what follows `body`; optional
  std::vector<std::pair<std::string, std::string>> headers;
  bool close = false; ///< close the connection after this response
};

/// Called exactly once, from any thread.
using answer_function = std::function<void(response)>;

/// The decision on a request, made from its head: refused, or handled once its body is there.
struct screened {
  std::optional<response> refused;
  std::string account; ///< the sender's principal::share_name; empty if the path needs no token
  /// Not 0: the token may be in the body. Up to this many bytes of it are read, then the
  /// request is screened again.
  std::size_t unknown_body_bytes = 0;
  std::function<void(request, answer_function)> handle; ///< must not block
  /// The body can have any length. `handle` gets it in parts, and answers with status 100 to
  /// get the next one.
  bool takes_parts = false;
};

inline constexpr const char* problem_type = "application/problem+json";

/// A problem document (RFC 9457).
response problem(unsigned status, std::string_view code, std::string_view detail);
/// Its members, for a document that has further ones.
api::problem problem_of(unsigned status, std::string_view code, std::string_view detail);
/// Adds the headers that belong to the statuses 401, 429 and 503.
response with_status_headers(response refusal);

} // namespace tallymesh::gateway
