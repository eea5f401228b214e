#include "actors/gateway/console/browsers.hpp"

#include "actors/gateway/console/files.hpp"
#include "actors/gateway/console/headers.hpp"
#include "actors/gateway/http/content.hpp"
#include "contracts/execution/builtins.hpp"

#include <algorithm>

namespace tallymesh::gateway::console {

struct console_state {
  bool logged_in = false, oidc = false, tokens = false;
  bool passwords = false; ///< with `oidc`: for the accounts of hosted parties
  std::int64_t idle_ms = 0;
};
BOOST_DESCRIBE_STRUCT(console_state, (), (logged_in, oidc, tokens, passwords, idle_ms))

namespace {

/// Browsers send the cookies of a host to all its ports, so each node has a name of its own.
std::string cookie_name(const backend& node, const request& request) {
  return (request.is_secure ? "__Host-tallymesh-" : "tallymesh-") + node.name + "-"
         + node.chain.short_hex();
}

std::string secret_in(const backend& node, const request& request) {
  return std::string(cookie_value(request.cookie, cookie_name(node, request)));
}

/// The proof of a session. A browser sends the cookie to all ports of the host, so another
/// server there learns it. It does not learn the proof, which only our page stores, and cannot
/// compute it without the secret `prefix`.
std::string proof_of(const sessions& store, std::string_view secret) {
  return hash(digest_kind::request, {as_bytes(store.prefix), as_bytes(secret)}).hex();
}

/// An empty secret removes the cookie.
response with_cookie(const backend& node, const request& request, const std::string& secret) {
  auto text = cookie_name(node, request) + "=" + secret + "; Path=/; HttpOnly; SameSite=Strict";
  if (request.is_secure || request.origin.starts_with("https://")) text += "; Secure";
  if (secret.empty()) text += "; Max-Age=0";
  response out{.body = "{}"};
  out.headers.emplace_back("Set-Cookie", std::move(text));
  return out;
}

screened turned_away(unsigned status, std::string_view detail) {
  return {problem(status, "forbidden", detail), {}, {}, {}};
}

/// Whether programs use this route without a bearer token: probes, and systems whose token is
/// in the body or that have a certificate.
bool is_for_programs(const access_rule& access) {
  return access.open_to == access_rule::audience::anyone || access.takes_certificates;
}

/// Lets the page choose its first screen without a request that fails.
response session_state(const backend& node, const sessions& store, const request& head) {
  const auto caller = node.authenticate(store.prefix + secret_in(node, head));
  const auto rules = node.rules();
  const auto is_hosted = [&](const auto& party) { return party.host == node.lane; };
  return json_response(
      console_state{.logged_in = caller && caller->barred.empty(),
                    .oidc = store.config.uses_oidc(),
                    .tokens = store.config.accepts_tokens,
                    .passwords = !store.config.uses_oidc()
                                 || std::ranges::any_of(rules->mesh().parties, is_hosted),
                    .idle_ms = store.config.idle.count()});
}

result<void> require_token_logins(const sessions& store) {
  if (store.config.accepts_tokens) return {};
  return error{errc::forbidden,
               "this node's console accepts no tokens (login.accept_tokens); open its address "
               "and log in there",
               "other_login_method"};
}

/// Whether this is a transaction that ends with a link to a discrepancy, and otherwise only
/// stores rows, answers and links.
bool is_linked_correction(const operation& sent) {
  const auto steps = steps_of(sent);
  const auto is_part = [](const operation_step& step) {
    return step.contract == "reconciliation" ? step.action == "answer" || step.action == "link"
                                             : step.action == "store";
  };
  return !steps.empty() && steps.back().action == "link" && std::ranges::all_of(steps, is_part);
}

error too_many_sessions() {
  return {errc::unavailable, "this node has too many sessions; try again later", "overloaded"};
}

} // namespace

backend with_sessions(backend node, sessions_ptr store) {
  node.authenticate = [store, rules = node.rules, here = node.name,
                       by_token = std::move(node.authenticate)](std::string_view token) {
    if (!token.starts_with(store->prefix)) return by_token(token);
    const auto secret = token.substr(store->prefix.size());
    std::optional<principal> caller;
    const auto session = store->cookies.find(secret);
    if (!session) return caller;
    caller = session->token.empty() ? principal_named(rules()->mesh(), here, session->account)
                                    : by_token(session->token);
    if (caller && session->basis.holds_for(*caller)) return caller;
    // The session has ended. A barred account is still returned, so that the user learns why.
    store->cookies.take(secret);
    if (caller && caller->barred.empty()) caller.reset();
    return caller;
  };
  node.renew_token = [store, renew = std::move(node.renew_token)](const std::string& account,
                                                                  auto... more) {
    auto token = renew(account, more...);
    // The former token may have been stolen, and the thief may have invited accounts with it.
    if (token) store->passwords.cancel_invitations_by(account);
    return token;
  };
  node.forget_moved_parties = [store, rules = node.rules, here = node.name,
                               forget_tokens = std::move(node.forget_moved_parties)] {
    const auto in_force = rules();
    const auto of_passwords = store->passwords.forget_moved([&](const std::string& account) {
      return principal_named(in_force->mesh(), here, qualified(account, here)).moved_height;
    });
    // The tokens are deleted even if the passwords could not be. We return either error.
    const auto of_tokens = forget_tokens();
    return of_tokens ? of_passwords : of_tokens;
  };
  return node;
}

std::optional<screened> screen_browser(const backend& node, sessions& store,
                                       const std::vector<std::string>& hosts,
                                       const request& head, const access_rule* access,
                                       std::string& token) {
  using session_use = access_rule::session_use;
  const auto path = std::string_view(head.target).substr(0, head.target.find('?'));
  const bool reads = head.method == "GET" || head.method == "HEAD";
  const bool wants_file = reads && (path == "/" || path.starts_with("/console/"));
  const auto use_without_route = reads ? session_use::allowed : session_use::refused;
  const auto use = access ? access->sessions : use_without_route;
  const bool logs_in = use == session_use::starts;
  // A request with a bearer token needs no defence against other sites, because a browser never
  // adds one by itself. Nor does a request to a route for programs, which ignores cookies.
  if (!wants_file && !logs_in && (!token.empty() || (access && is_for_programs(*access))))
    return std::nullopt;
  if (head.host.empty() && !logs_in) return std::nullopt; // every browser names the host
  if (!is_known_host(head.host, hosts))
    return turned_away(421, "programs must send a bearer token; for browsers, add this host "
                            "name to gateway.hosts in node.toml");
  if (wants_file) {
    auto file = path == "/console/state" ? session_state(node, store, head)
                                         : file_at(path, accepts(head.accept_encoding, "gzip"));
    return screened{
        {}, {}, 0, [response = std::move(file)](const request&, const answer_function& answer) {
          answer(response);
        }};
  }
  const auto secret = secret_in(node, head);
  const auto page = sender_of(head);
  // A request that names no origin may read, as when the user types an address. To log in, or
  // to write with a cookie, it must show that it comes from our page.
  const bool needs_origin = logs_in || (!reads && !secret.empty());
  if (page == sender::other_origin || (needs_origin && page == sender::unknown))
    return turned_away(403, "the request does not come from this node's console");
  if (logs_in && access && access->open_to == access_rule::audience::anyone) {
    // A login by password, invitation or provider has its credentials in the body.
    if (!head.has_body) return screened{.unknown_body_bytes = sessions::max_login_bytes};
  } else if (logs_in) {
    // The page sends the secret of a login link as a bearer token. A link works once, and
    // stands for the token that has created it.
    const auto link = store.links.take(token);
    const auto owner = link ? node.authenticate(link->token) : std::nullopt;
    if (owner && link->basis.holds_for(*owner)) token = link->token;
  } else if (!secret.empty()) {
    if (use == session_use::refused)
      return turned_away(403, "a session cannot do this; send a bearer token");
    // We compare digests of the two proofs, so that the time does not reveal how much is right.
    if ((use == session_use::needs_proof || head.reveals)
        && proof_of(store, head.proof) != proof_of(store, proof_of(store, secret)))
      return turned_away(
          401, "this request of a session needs the header Tallymesh-Proof; log in again");
    token = store.prefix + secret;
  }
  return std::nullopt;
}

result<void> check_session_operation(const operation& sent, bool has_recent_login) {
  static constexpr std::string_view allowed[] = {
      "distribution.hand_over", "reconciliation.answer", "reconciliation.close",
      "reconciliation.link",    "reconciliation.take",   "reconciliation.withdraw",
      "settlement.cancel",      "settlement.confirm",    "settlement.dispute",
      "settlement.withdraw"};

  if (is_linked_correction(sent)) return {};
  // A session may call the actions that a contract declares, unless the contract is built in.
  // A transaction has an empty `contract`. Unknown contracts and actions were refused before.
  if (!sent.contract.empty() && contracts::find_builtin(sent.contract) == nullptr
      && !is_native_action(sent.action))
    return {};
  // With `fields`, an erasure anonymises the row instead of removing it.
  if (sent.action == "erase" && map_view(sent.arguments).has("fields"))
    return has_recent_login ? result<void>() : login_too_old();
  const auto name = sent.contract + "." + sent.action;
  if (sent.action == "store" || std::ranges::count(allowed, std::string_view(name)) > 0)
    return {};
  return make_error(errc::forbidden, "a session cannot call " + name + "; send a bearer token");
}

result<response> start_session(sessions& store, const call& handled, const principal& account,
                               const std::string& token, login_basis::rank highest) {
  const auto& node = handled.api.node;
  store.cookies.take(secret_in(node, handled.request)); // the new cookie replaces it
  const auto secret =
      store.cookies.add(account.full_name(), token, login_basis::of(account, highest));
  if (!secret) return too_many_sessions();
  auto started = with_cookie(node, handled.request, *secret);
  started.body = api::to_json(api::login{proof_of(store, *secret)});
  return started;
}

result<response> log_in(const sessions_ptr& store, const call& handled) {
  TALLYMESH_CHECK(require_token_logins(*store));
  return start_session(*store, handled, handled.caller, handled.token,
                       login_basis::rank::administrator);
}

result<api::nothing> note_activity(const sessions_ptr& store, const call& handled) {
  if (handled.token.starts_with(store->prefix))
    store->cookies.use(handled.token.substr(store->prefix.size()));
  return api::nothing{};
}

result<api::login_link> log_in_link(const sessions_ptr& store, const call& handled) {
  TALLYMESH_CHECK(require_token_logins(*store));
  const auto account = handled.caller.full_name();
  const auto secret = store->links.add(account, handled.token, login_basis::of(handled.caller));
  if (!secret) return too_many_sessions();
  // Browsers do not send the fragment, so neither logs nor previews of the link get the secret.
  return api::login_link{account, "/#/login/" + *secret, sessions::link_lifetime.count()};
}

result<response> log_out(const sessions_ptr& store, const call& handled) {
  store->cookies.take(secret_in(handled.api.node, handled.request));
  return with_cookie(handled.api.node, handled.request, "");
}

} // namespace tallymesh::gateway::console
