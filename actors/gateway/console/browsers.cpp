#include "actors/gateway/console/browsers.hpp"

#include "actors/gateway/api/answers.hpp"
#include "actors/gateway/console/files.hpp"
#include "actors/gateway/console/headers.hpp"
#include "actors/gateway/http/content.hpp"

#include <algorithm>

namespace tallymesh::gateway::console {

namespace {

/// Browsers send the cookies of a host to all its ports, so each node has a name of its own.
std::string cookie_name(const backend& node, const request& from) {
  return (from.is_secure ? "__Host-tallymesh-" : "tallymesh-") + node.node + "-"
         + node.chain.short_hex();
}

std::string secret_in(const backend& node, const request& from) {
  return std::string(cookie_value(from.cookie, cookie_name(node, from)));
}

/// Other ports of the host get the cookie, but not this value, which the page stores.
std::string proof_of(const sessions& known, std::string_view secret) {
  return hash(digest_kind::request, {as_bytes(known.prefix), as_bytes(secret)}).hex();
}

/// An empty secret removes the cookie.
response with_cookie(const backend& node, const request& from, const std::string& secret) {
  auto text = cookie_name(node, from) + "=" + secret + "; Path=/; HttpOnly; SameSite=Strict";
  if (from.is_secure || from.origin.starts_with("https://")) text += "; Secure";
  if (secret.empty()) text += "; Max-Age=0";
  auto out = json_answer("{}");
  out.headers.emplace_back("Set-Cookie", std::move(text));
  return out;
}

screened turned_away(unsigned status, std::string_view detail) {
  return {problem(status, "forbidden", detail), {}, {}, {}};
}

/// Probes, and systems whose token is in the body or that have a certificate.
bool is_for_programs(resource x) {
  return is_open(x) || x == resource::soap || x == resource::wsdl || x == resource::xml;
}

/// Tokens, links and webhooks would outlast the session.
bool session_may_write(resource x) {
  return x == resource::operations || x == resource::log_out;
}

/// Lets the page choose its first screen without a request that fails.
response session_state(const backend& node, const sessions& known, const request& head) {
  const auto who = node.authenticate(known.prefix + secret_in(node, head));
  return json_answer(who && who->barred.empty() ? R"({"logged_in":true})"
                                                : R"({"logged_in":false})");
}

response too_many_sessions() {
  return problem(503, "overloaded", "this node has too many sessions; try again later");
}

} // namespace

backend with_sessions(backend node, std::shared_ptr<sessions> known) {
  node.authenticate = [known, by_token = std::move(node.authenticate)](std::string_view given) {
    if (!given.starts_with(known->prefix)) return by_token(given);
    const auto secret = given.substr(known->prefix.size());
    const auto token = known->cookies.use(secret);
    auto who = token ? by_token(*token) : std::nullopt;
    // It must not come back when the account is enabled again.
    if (!who || !who->barred.empty()) known->cookies.take(secret);
    return who;
  };
  return node;
}

std::optional<screened> screen_browser(const backend& node, sessions& known,
                                       const request& head, const call* what,
                                       std::string& token) {
  const auto path = std::string_view(head.target).substr(0, head.target.find('?'));
  const bool reads = head.method == "GET" || head.method == "HEAD";
  const bool wants_file = reads && (path == "/" || path.starts_with("/console/"));
  const bool logs_in = what && what->what == resource::log_in;
  if (!wants_file && !logs_in && (!token.empty() || (what && is_for_programs(what->what))))
    return std::nullopt;
  if (head.host.empty() && !logs_in) return std::nullopt; // every browser names the host
  if (!is_known_host(head.host, node.hosts))
    return turned_away(421, "programs must send a bearer token; for browsers, add this host "
                            "name to gateway.hosts in node.toml");
  if (wants_file) {
    auto file = path == "/console/state" ? session_state(node, known, head)
                                         : file_at(path, accepts(head.accept_encoding, "gzip"));
    return screened{
        {}, {}, 0, [made = std::move(file)](const request&, const answer_function& answer) {
          answer(made);
        }};
  }
  const auto secret = secret_in(node, head);
  const auto page = sender_of(head);
  const bool needs_origin = logs_in || (!reads && !secret.empty());
  if (page == sender::other_origin || (needs_origin && page == sender::unknown))
    return turned_away(403, "the request does not come from this node's console");
  if (logs_in) {
    token = known.links.take(token).value_or(token);
  } else if (!secret.empty()) {
    // The address of a webhook can contain a secret.
    if (reads ? what && what->what == resource::webhooks
              : !(what && session_may_write(what->what)))
      return turned_away(403, "a session cannot do this; send a bearer token");
    // Digests are compared, so the time reveals nothing.
    if (what && what->what == resource::operations
        && proof_of(known, head.proof) != proof_of(known, proof_of(known, secret)))
      return turned_away(
          401, "an operation of a session needs the header Tallymesh-Proof; log in again");
    token = known.prefix + secret;
  }
  return std::nullopt;
}

std::optional<refusal> check_session_operation(const backend& node, const account& who,
                                               const request& from) {
  static constexpr std::string_view allowed[] = {
      "distribution.hand_over", "reconciliation.answer", "reconciliation.close",
      "reconciliation.link",    "reconciliation.take",   "reconciliation.withdraw",
      "settlement.cancel",      "settlement.confirm",    "settlement.dispute",
      "settlement.withdraw"};
  if (from.content_type != "application/json")
    return refuse_as(errc::forbidden, "a session can send one operation, as application/json");
  const auto contracts = node.contracts();
  const auto now_ms =
      std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds(1);
  operation_reader reader({*contracts, who, node.lane, node.chain, now_ms});
  operation sent;
  bool has_id = false;
  if (auto refused = reader.read(from.body, sent, has_id)) return refused;
  const auto name = sent.contract + "." + sent.action;
  if (sent.action == "store" || std::ranges::count(allowed, std::string_view(name)) > 0)
    return std::nullopt;
  return refuse_as(errc::forbidden, "a session cannot call " + name + "; send a bearer token");
}

response log_in(const backend& node, sessions& known, const request& from, const account& who,
                const std::string& token) {
  known.cookies.take(secret_in(node, from)); // the new cookie replaces it
  const auto secret = known.cookies.add(who.full_name(), token);
  if (!secret) return too_many_sessions();
  auto made = with_cookie(node, from, *secret);
  made.body = R"({"proof":")" + proof_of(known, *secret) + R"("})";
  return made;
}

response log_in_link(sessions& known, const account& who, const std::string& token) {
  const auto secret = known.links.add(who.full_name(), token);
  if (!secret) return too_many_sessions();
  response made;
  json_out out(made.body);
  // Browsers do not send the fragment, so neither logs nor previews of the link get the secret.
  out.begin_object().field("account", who.full_name()).field("path", "/#/login/" + *secret);
  out.field("valid_s", sessions::link_lifetime.count()).end_object();
  return made;
}

response log_out(const backend& node, sessions& known, const request& from) {
  known.cookies.take(secret_in(node, from));
  return with_cookie(node, from, "");
}

} // namespace tallymesh::gateway::console
