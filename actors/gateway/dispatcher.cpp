#include "actors/gateway/dispatcher.hpp"

#include "actors/gateway/console/administration.hpp"
#include "actors/gateway/console/browsers.hpp"
#include "actors/gateway/console/jobs.hpp"
#include "actors/gateway/http/content.hpp"
#include "actors/gateway/routing/auditing.hpp"
#include "contracts/builtin/audit.hpp"
#include "messages/base/ascii.hpp"
#include "messages/results/receipt.hpp"

namespace tallymesh::gateway {

namespace {

using audience = access_rule::audience;

/// `tally sync` empties its mirrors if its account is barred, but not if a recovery has lost
/// the account. So a lost account has an error code of its own. `mesh` must not be newer than
/// `sender`, or an account that has just been added again would count as barred.
error barred_error(const principal& sender, const contracts::mesh_facts& mesh) {
  const auto home = mesh.index_of(sender.party);
  const bool exists = home && mesh.find_account(*home, sender.name) != nullptr;
  return {errc::forbidden, sender.barred,
          exists ? "" : std::string(to_string(outcome::unknown_account))};
}

response refusal_at(const route* found, const error& failure, const url_parameters& parameters,
                    const request& refused, const principal* sender) {
  if (found == nullptr || !found->protocol.refuse) return problem(failure);
  return found->protocol.refuse(failure, parameters, refused, sender);
}

screened refuse(const route_match& match, const request& head, const error& failure,
                const principal* sender = nullptr) {
  static const url_parameters none;
  return {
      refusal_at(match.found, failure, match.found ? *match.parameters : none, head, sender)};
}

screened refuse_url(const route_match& match) {
  const auto& failure = match.parameters.error();
  if (match.allowed_methods.empty()) return {problem(failure)};
  auto refusal = problem(405, failure.name(), failure.context);
  refusal.headers.emplace_back("Allow", match.allowed_methods);
  return {std::move(refusal)};
}

result<void> check_audience(const backend& node, const access_rule& access,
                            const principal& sender) {
  // The party whose administrator or auditor the sender must be. A hosted party administers
  // itself, except on routes that concern the whole node.
  const auto& party = sender.is_hosted() && !access.is_for_node() ? sender.party : node.name;
  const auto refused = [&](const std::string& rank, const std::string& advice) {
    return make_error(errc::forbidden,
                      sender.full_name() + " is no " + rank + " of " + party
                          + (sender.is_hosted() && access.is_for_node()
                                 ? "; this concerns the node, not the parties that it hosts"
                                 : advice));
  };
  if (access.is_for_admins() && !sender.manages(party)) return refused("administrator", "");
  if (access.is_for_auditors()
      && (sender.party != party || !sender.roles.contains(contracts::audit::auditor_role)))
    return refused("auditor",
                   "; an administrator adds one with `tally account add NAME --role auditor`");
  return {};
}

/// S36.2: adds the header Tallymesh-Stale if the tables may be out of date. Errors get it, too,
/// because a row that is not found may exist by now.
answer_function marked_if_stale(const call& handled, answer_function answer) {
  const auto age = handled.api.node.stale_for();
  if (!age || handled.find("consistency") == "latest") return answer;
  return [seconds = age->count() / 1000, answer = std::move(answer)](response marked) {
    marked.headers.emplace_back("Tallymesh-Stale", std::to_string(seconds));
    answer(std::move(marked));
  };
}

result<void> start(const route& found, workload kind, const call_ptr& handled,
                   const responder& respond) {
  if (!found.access.is_read) return found.handle(handled, respond);
  TALLYMESH_TRY(const auto required, handled->freshness());
  return when_fresh(required, kind, handled, respond, [&found, respond](const call_ptr& fresh) {
    return found.handle(fresh, respond);
  });
}

/// Returns the callback that takes the outcome of a handler. It commits the audit trail, turns
/// an error into the form of the route's protocol, and sends the response.
///
/// The callback runs on the thread that has the outcome. For quick and bulk requests, that can
/// be a quick worker or the actor `submissions`, for which other clients wait. So a bulk worker
/// compresses their long responses.
responder responder_for(const route& found, const call_ptr& handled, workload kind,
                        answer_function answer) {
  const bool offloads = (kind == workload::quick || kind == workload::bulk)
                        && accepts(handled->request.accept_encoding, "gzip");
  return [&found, handled, offloads,
          send = negotiated(handled->request, std::move(answer))](result<response> outcome) {
    outcome = audited(handled->caller.trail, std::move(outcome));
    if (!outcome)
      return send(
          refusal_at(&found, outcome.error(), *handled, handled->request, &handled->caller));
    if (!offloads || outcome->body.size() <= max_quick_bytes) return send(std::move(*outcome));
    handled->api.offload(handled->caller.share_name(),
                         [send, moved = std::make_shared<response>(std::move(*outcome))] {
                           send(std::move(*moved));
                         });
  };
}

} // namespace

std::string bearer_token(std::string_view authorization) {
  constexpr std::string_view scheme = "bearer ";
  if (!equals_ignoring_case(authorization.substr(0, scheme.size()), scheme)) return {};
  return std::string(trim(authorization.substr(scheme.size()), " "));
}

dispatcher::dispatcher(node_api& api, std::shared_ptr<console::sessions> sessions,
                       std::vector<std::string> hosts,
                       const std::vector<configs::xml_config>& messages)
    : api_(api), sessions_(std::move(sessions)), hosts_(std::move(hosts)),
      routes_(make_routes(sessions_, messages)) {}

template <class Decide>
screened dispatcher::screen_with(const request& head, Decide decide) try {
  auto match = match_route(routes_, head.method, head.target);
  const auto trail = begin_trail(api_.node, match, head);
  auto decided = decide(match, trail);
  if (!decided.account.empty()) trail->state_purpose(head.purpose);
  if (!decided.refused) return decided;
  note_status(*trail, decided.refused->status);
  std::ignore = trail->commit(); // nothing was read, so it only adds to a sum
  return decided;
} catch (...) {
  return {problem(report_exception())};
}

screened dispatcher::screen(const request& head) {
  return screen_with(head, std::bind_front(&dispatcher::decide, this, std::cref(head)));
}

screened dispatcher::screen_job(request head, const job_ticket* job) {
  if (job) head.client_address = job->client_address;
  return screen_with(head, std::bind_front(&dispatcher::decide_for_job, this, job));
}

screened dispatcher::decide(const request& head, route_match& match,
                            const audit_trail_ptr& trail) {
  const auto* found = match.found;
  auto token = bearer_token(head.authorization);
  if (auto decided = console::screen_browser(api_.node, *sessions_, hosts_, head,
                                             found ? &found->access : nullptr, token))
    return std::move(*decided);
  if (found && found->access.open_to == audience::anyone)
    return accept(*found, {std::move(*match.parameters), api_, {{}, trail}, {}});
  if (found && token.empty() && found->protocol.find_token) {
    // The protocol has its own place for the token, which can be in the body. If the head has
    // no other credentials, we ask for a limited body, and see the request again with it. An
    // address that has failed too often cannot make us read one.
    const auto max_body_bytes = found->protocol.max_body_without_token;
    if (max_body_bytes > 0 && !head.has_body && head.authorization.empty()
        && !certified(head, found)
        && !failures_.is_exhausted(head.address, std::chrono::steady_clock::now()))
      return {.unknown_body_bytes = max_body_bytes};
    token = found->protocol.find_token(head);
  }
  // We read these two before we look up the account. Otherwise the node could catch up in
  // between, and we would judge an outdated account by the new state; see barred_error.
  const bool is_bootstrapping = api_.node.is_bootstrapping();
  const auto rules = api_.node.rules();
  // The token is checked first, so that others do not even learn which paths exist.
  auto sender = token.empty() ? certified(head, found) : api_.node.authenticate(token);
  if (!sender) {
    trail->fail({errc::unauthenticated});
    return refuse_unknown(match, head);
  }
  const bool is_session = token.starts_with(sessions_->prefix);
  trail->identify(sender->full_name(), is_session ? "console" : "");
  auto allowed = check_sender(*sender, found, rules->mesh(), is_bootstrapping);
  if (allowed) allowed = count_administration(*sender, found);
  if (!allowed) {
    trail->fail(allowed.error());
    // With a sender, an XML route answers in the sender's envelope, mostly with the status 200.
    // We pass none for a sender that is forbidden, so that it gets a plain 403.
    return refuse(match, head, allowed.error(),
                  allowed.error().code == errc::forbidden ? nullptr : &*sender);
  }
  if (!found) return refuse_url(match);
  call accepted{std::move(*match.parameters),
                api_,
                {std::move(*sender), trail, is_session && !head.reveals},
                std::move(token)};
  // A cookie can be stolen, so a session may send only the operations that the console needs.
  if (is_session)
    accepted.restriction = [&api = api_, caller = accepted.caller,
                            is_recent =
                                sessions_->is_recent(accepted.token)](const operation& sent) {
      return sent.contract == "mesh" ? console::check_administration(api.query_as(caller), sent)
                                     : console::check_session_operation(sent, is_recent);
    };
  return accept(*found, std::move(accepted));
}

screened dispatcher::decide_for_job(const job_ticket* job, route_match& match,
                                    const audit_trail_ptr& trail) {
  const bool is_bootstrapping = api_.node.is_bootstrapping();
  const auto rules = api_.node.rules();
  // Its rights end with the session that has started it.
  auto sender = job ? api_.node.authenticate(job->token) : std::nullopt;
  if (!sender)
    return {problem(make_error(errc::unauthenticated, "the job's session has ended"))};
  trail->identify(sender->full_name(), "console");
  if (!match.found) return refuse_url(match);
  if (!console::is_open_to_job(*match.found, job->kind.writes))
    return {problem(make_error(errc::forbidden, "a job cannot do this"))};
  if (const auto allowed = check_sender(*sender, match.found, rules->mesh(), is_bootstrapping);
      !allowed)
    return {problem(allowed.error())};
  call accepted{std::move(*match.parameters),
                api_,
                {std::move(*sender), trail, job->gets_masked_values},
                job->token};
  accepted.restriction = std::bind_front(console::check_job_operation, job->kind.writes);
  return accept(*match.found, std::move(accepted));
}

std::optional<principal> dispatcher::certified(const request& head, const route* found) const {
  // Another site could make a browser send a form, and the browser would present its
  // certificate. A browser then adds the header Origin, so we accept a certificate only without
  // that header.
  if (!found || !found->access.takes_certificates || head.certificate.empty()
      || !head.origin.empty())
    return std::nullopt;
  return api_.node.owner_of_certificate(head.certificate);
}

result<void> dispatcher::check_sender(const principal& sender, const route* found,
                                      const contracts::mesh_facts& mesh,
                                      bool is_bootstrapping) const {
  const auto& node = api_.node;
  // A new node is not among the parties until it has caught up. A node that bootstraps serves
  // only diagnostic routes, and does not report that an account is barred: its tables may be
  // outdated, and `tally sync` would empty its mirrors for nothing.
  const bool is_new_node = node.lane >= mesh.parties.size();
  const bool works_while_bootstrapping =
      found && found->access.is_diagnostic && sender.barred.empty();
  if (is_new_node || (is_bootstrapping && !works_while_bootstrapping))
    return error{errc::unavailable,
                 "this node is new or has lost data, and is catching up (at height "
                     + std::to_string(node.status().height)
                     + "); try again later, or use another node",
                 catching_up};
  if (!sender.barred.empty()) return barred_error(sender, mesh);
  // The caller refuses an unknown path, now that the sender is known.
  if (!found) return {};
  TALLYMESH_CHECK(check_audience(node, found->access, sender));
  if (!found->access.needs) return {};
  return sender.require(*found->access.needs, found->access.is_for_auditors() ? "audit" : "");
}

/// Limits how often a hosted party changes tokens, logins and webhooks: 300 times at once, and
/// then once a minute. Most of these requests write a file of the node, and a replaced secret
/// costs it an operation.
result<void> dispatcher::count_administration(const principal& sender, const route* found) {
  using namespace std::chrono;
  constexpr std::int64_t burst = 300, cost_s = 60;
  if (!sender.is_hosted() || !found || found->audit.kind != "administration") return {};
  // The bucket counts seconds: it gains one each second, and a request costs 60.
  auto& bucket = administrations_.try_emplace(sender.home, burst * cost_s, 1).first->second;
  if (bucket.take(cost_s, floor<microseconds>(steady_clock::now().time_since_epoch()).count()))
    return {};
  return make_error(
      errc::overloaded,
      sender.party + " has changed many tokens, logins and webhooks; try again in a minute");
}

screened dispatcher::refuse_unknown(const route_match& match, const request& head) {
  if (failures_.allow(head.address, std::chrono::steady_clock::now()))
    return refuse(match, head,
                  {errc::unauthenticated,
                   "a valid token is required: Authorization: Bearer TOKEN", "forbidden"});
  auto verdict = refuse(
      match, head, make_error(errc::overloaded, "too many requests without a valid token"));
  verdict.refused->close = true;
  return verdict;
}

/// Returns the function that the connection calls when the body is there, or for each of its
/// parts. The task holds the reserved slot, so that this is free again only when the work is
/// done.
screened dispatcher::accept(const route& found, call accepted) {
  const bool is_open = found.access.open_to == audience::anyone;
  const auto account = is_open ? std::string() : accepted.caller.share_name();
  if (found.protocol.takes_parts) accepted.progress = std::make_shared<std::any>();
  // We reserve the slot for a page or a scan now, before the connection counts the request as
  // in flight. So a flood of requests that get no slot takes no room from quick ones.
  auto reserved = api_.reserve(found.runs_on(accepted), account);
  if (!reserved) return {problem(reserved.error())};
  auto handle = [&found, is_open, account, accepted = std::move(accepted),
                 slot = std::move(*reserved)](request received,
                                              answer_function answer) mutable {
    // The next part needs `accepted` again, so only the last part may move it.
    const auto handled = received.is_partial ? std::make_shared<call>(accepted)
                                             : std::make_shared<call>(std::move(accepted));
    handled->request = std::move(received);
    const auto kind = found.runs_on(*handled);
    if (!is_open && !found.access.is_diagnostic)
      answer = marked_if_stale(*handled, std::move(answer));
    const auto respond = responder_for(found, handled, kind, std::move(answer));
    if (handled->api.is_stopping)
      return respond(make_error(errc::unavailable, "the node is stopping"));
    auto step = [&found, kind, account, handled, respond, slot] {
      handled->api.read(account, respond, [=, &found, slot_in_use = slot] {
        return start(found, kind, handled, respond);
      });
    };
    // Routes that are open to anyone start on this thread. So probes are answered however busy
    // the workers are. Logins pass themselves to a worker, in console::for_strangers.
    if (is_open) return respond.guard(step);
    handled->api.run(kind, account, respond, std::move(step));
  };
  return {std::nullopt, account, 0, std::move(handle), found.protocol.takes_parts};
}

} // namespace tallymesh::gateway
