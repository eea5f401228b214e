// An entry of the route table, and a request that has reached one. All that an adapter needs to
// know of the server. Any thread.
#pragma once

#include "actors/gateway/api/node_api.hpp"
#include "actors/gateway/http/message.hpp"
#include "actors/gateway/routing/schemas.hpp"

#include <any>

namespace tallymesh::gateway {

/// The query keys that every read has.
inline constexpr std::array<std::string_view, 3> freshness_keys{"consistency", "min_height",
                                                                "timeout_ms"};

/// The variable parts of a URL, decoded.
struct url_parameters {
  std::vector<std::string> path; ///< the segments {NAME}, in their order
  std::vector<std::string> key;  ///< the values of the segment {key}
  std::vector<std::pair<std::string, std::string>> query; ///< without duplicate names

  std::optional<std::string> find(std::string_view name) const;
  /// Errors: malformed, if it is no number or outside the range.
  result<std::uint64_t> number(std::string_view name, std::uint64_t otherwise,
                               std::uint64_t min, std::uint64_t max) const;
  /// Whether the query has NAME=ONLY. Errors: malformed, if it has another value.
  result<bool> flag(std::string_view name, std::string_view only = "true") const;
  /// Reads `wait` and `timeout_ms`. Errors: malformed.
  result<wait_options> wait(wait_for otherwise) const;
  /// Reads the `freshness_keys`, and `at`. Errors: malformed.
  result<gateway::freshness> freshness() const;
};

/// A request whose sender may use its route.
struct call : url_parameters {
  node_api& api;
  requester caller;  ///< without a name if the route needs no account
  std::string token; ///< for node_api::reauthenticate
  gateway::request request{};
  /// If set, the caller may send only operations that pass.
  std::function<result<void>(const operation&)> restriction{};
  /// For a route that takes its body in parts: shared by their calls.
  std::shared_ptr<std::any> progress{};

  query_context context() const { return api.query_as(caller); }
};
using call_ptr = std::shared_ptr<const call>;

/// An error is sent in the form of the route.
using responder = callback<response>;

inline constexpr const char* ndjson_type = "application/x-ndjson";

/// `body`: a struct of messages/api.
template <class Body>
response json_response(const Body& body, unsigned status = 200) {
  return {.status = status, .body = api::to_json(body)};
}
/// Errors: too_large, malformed.
result<boost::json::value> json_in(const call& handled, std::size_t max_bytes);

// In these, `Body` is a struct of messages/api, or else a finished response.

/// Answers at once.
template <class Body = response>
using sync_handler = result<Body>(const call&);
/// The same for a request with a JSON body, which is a struct with `max_bytes`.
template <class Body, class Request>
using body_handler = result<Body>(const call&, Request);
/// Returns an error, or calls the callback now or later.
template <class Body = response>
using async_handler = result<void>(const call_ptr&, const callback<Body>&);

/// A handler, and the schemas that follow from its types. The constructors bring each kind of
/// handler above into the form of `async_handler<>`, and note its structs for /v1/openapi.json.
/// A handler that parses the request or makes the response itself names them with `taking` or
/// `returning`.
class route_handler : public std::function<async_handler<>> {
public:
  template <std::invocable<const call_ptr&, const responder&> Handler>
  route_handler(Handler handler) : function(std::move(handler)) {}

  template <std::invocable<const call&> Handler,
            class Body = typename std::invoke_result_t<Handler, const call&>::value_type>
  route_handler(Handler handler)
      : function([handler](const call_ptr& handled, const responder& respond) -> result<void> {
          TALLYMESH_TRY(auto body, handler(*handled));
          respond(response_of(std::move(body)));
          return {};
        }),
        response_schema(schema_of<Body>()) {}

  /// If the handler returns an error, we pass it to `typed`. Otherwise that callback would be
  /// destroyed unused, and the client would be told that a part of the node has stopped.
  template <class Body>
  requires(!std::same_as<Body, response>) route_handler(async_handler<Body>* handler)
      : function([handler](const call_ptr& handled, const responder& respond) {
          const auto typed = respond.after<Body>(response_of<Body>);
          typed.guard([&] {
            if (auto started = handler(handled, typed); !started)
              typed(std::move(started).error());
          });
          return result<void>();
        }),
        response_schema(schema_of<Body>()) {}

  template <class Body, class Request>
  route_handler(body_handler<Body, Request>* handler)
      : route_handler([handler](const call& handled) -> result<Body> {
          TALLYMESH_TRY(auto tree, json_in(handled, Request::max_bytes));
          TALLYMESH_TRY(auto request, api::from_json<Request>(std::move(tree)));
          return handler(handled, std::move(request));
        }) {
    request_schema = &schema_set::of<Request>;
  }

  /// Null if the body is no JSON.
  schema_maker request_schema = nullptr, response_schema = nullptr;
  unsigned success_status = 200;

private:
  template <class Body>
  static response response_of(Body body) {
    if constexpr (std::same_as<Body, response>)
      return body;
    else
      return json_response(body);
  }
  template <class Body>
  static schema_maker schema_of() {
    if constexpr (std::same_as<Body, response>)
      return nullptr;
    else
      return &schema_set::of<Body>;
  }
};

/// For a handler that makes the response itself, because it chooses the status or headers.
template <class Body>
route_handler returning(route_handler handler, unsigned status = 200) {
  handler.response_schema = &schema_set::of<Body>;
  handler.success_status = status;
  return handler;
}
/// For a handler that reads the request itself, because a contract declares its types.
template <class Request>
route_handler taking(route_handler handler) {
  handler.request_schema = &schema_set::of<Request>;
  return handler;
}

/// Who may use a route. The audience has no default, so each route must choose.
struct access_rule {
  enum class audience : std::uint8_t {
    anyone,
    accounts, ///< also guests
    // Of the node's own party, or of one that it hosts. The handler keeps to the caller's
    // party.
    party_admins,
    party_auditors,
    // Only of the party that runs the node.
    node_admins,
    node_auditors,
  };
  /// What a session of the console may do. Routes that create tokens, login links or webhooks
  /// refuse sessions, because these would outlast the session.
  enum class session_use : std::uint8_t { refused, allowed, needs_proof, starts };

  constexpr access_rule(audience allowed, session_use use = session_use::allowed)
      : open_to(allowed), sessions(use) {}

  bool is_for_admins() const {
    return open_to == audience::party_admins || open_to == audience::node_admins;
  }
  bool is_for_auditors() const {
    return open_to == audience::party_auditors || open_to == audience::node_auditors;
  }
  bool is_for_node() const {
    return open_to == audience::node_admins || open_to == audience::node_auditors;
  }

  audience open_to;
  session_use sessions;
  bool takes_certificates = false; ///< for systems that cannot send a bearer token
  bool is_diagnostic = false;      ///< also works while the node bootstraps
  bool is_read = false; ///< its handler runs when the tables are as fresh as the query asks
  /// The account needs this permission for at least one contract. Handlers check the tables and
  /// operations.
  std::optional<contracts::permission> needs = contracts::permission::read;
};

/// What the audit log says of a route. It has no default, so each route must choose.
struct audit_rule {
  /// `logged_as`: an api::audit_kind.
  constexpr explicit audit_rule(std::string_view logged_as, std::string_view reason = {})
      : kind(logged_as), exemption(reason) {}

  std::string_view kind;
  /// Why a request needs no entry. It still gets one if it is refused, or reads any row.
  std::string_view exemption;
};

/// How a protocol differs from REST.
struct protocol {
  /// Turns an error into a response. `sender`: null unless its token has been accepted.
  std::function<response(const error&, const url_parameters&, const request&,
                         const principal* sender)>
      refuse{};
  /// Finds a token that is not sent as a bearer token.
  std::function<std::string(const request&)> find_token{};
  /// Not 0: the token can be in the body, if that is no longer than this.
  std::size_t max_body_without_token = 0;
  /// The body can have any length. The handler gets it in parts, and answers with status 100 to
  /// get the next one.
  bool takes_parts = false;
  std::string_view name = "rest"; ///< for the audit log
};

/// A workload, or a function that chooses one. It is asked before and after the body is read.
class workload_rule : public std::function<workload(const call&)> {
public:
  workload_rule(workload kind) : function([kind](const call&) { return kind; }) {}
  template <std::invocable<const call&> Rule>
  workload_rule(Rule rule) : function(std::move(rule)) {}
};
/// Quick or bulk.
workload by_body_length(const call& handled);

struct route {
  std::string_view method; ///< GET includes HEAD
  std::string path;        ///< {NAME}: a variable segment; {key}: a row's key
  /// Names of its query keys. With "*", the handler checks them.
  std::vector<std::string_view> query;
  access_rule access;
  audit_rule audit;
  workload_rule runs_on;
  route_handler handle;
  std::string_view operation_id, summary; ///< for OpenAPI; without an id, it is not described
  gateway::protocol protocol{};
};

/// Continues a call on a worker of another workload, as node_api::read does.
void continue_on(workload kind, const call_ptr& handled, const responder& respond,
                 std::function<result<void>()> step);

using call_step = std::function<result<void>(const call_ptr&)>;
/// Runs `step` at once if the tables are fresh enough. Otherwise it waits, and runs it on a
/// worker of `kind`, with the rights that the caller has then.
result<void> when_fresh(const freshness& required, workload kind, const call_ptr& handled,
                        const responder& respond, call_step step);
/// The call with the rights that its caller has now. Errors: unauthenticated.
result<call_ptr> reauthenticated(const call& handled);

/// The reason of the error that a node gives while it bootstraps.
inline constexpr const char* catching_up = "catching_up";

unsigned status_of(const error& failure);
/// A problem document with the status of the error.
response problem(const error& failure);
/// The same as the last of some server-sent events.
std::string error_event(const error& failure);

} // namespace tallymesh::gateway
