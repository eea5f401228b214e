// Decides on each request from its head: finds the route, identifies the sender and applies the
// access rule. Then it passes the request to a worker. Runs on the thread of the HTTP server,
// so it reads the ledger only to check that a token has not been replaced.
//
// The order of the checks matters. We refuse an invalid token before an unknown path, so that a
// stranger does not learn which paths exist. We check the token before the body is read, so
// that a stranger cannot make the node buffer it. The exceptions are logins, and protocols that
// can have the token in the body: there we read a limited amount, and then screen the request
// again.
//
// Each request gets its audit trail here, and each response of a handler commits that trail
// before it leaves, so no handler can forget the audit log.
#pragma once

#include "actors/gateway/http/failure_limiter.hpp"
#include "actors/gateway/routes.hpp"
#include "actors/gateway/routing/router.hpp"

namespace tallymesh::gateway {

/// The token in the header Authorization; empty if there is none.
std::string bearer_token(std::string_view authorization);

class dispatcher {
public:
  /// `api` must outlive this object, and its backend must come from console::with_sessions.
  /// `hosts`: names and addresses that browsers may use for this node, besides loopback ones.
  dispatcher(node_api& api, std::shared_ptr<console::sessions> sessions,
             std::vector<std::string> hosts, const std::vector<configs::xml_config>& messages);

  /// `head` is the request without its body.
  screened screen(const request& head);
  /// The same for a request of a job, on the thread of the actor `jobs`. `job`: null if the
  /// token is unknown.
  screened screen_job(request head, const job_ticket* job);

private:
  /// Gives the request its audit trail, and logs a refusal.
  template <class Decide>
  screened screen_with(const request& head, Decide decide);
  screened decide(const request& head, route_match& match, const audit_trail_ptr& trail);
  screened decide_for_job(const job_ticket* job, route_match& match,
                          const audit_trail_ptr& trail);
  std::optional<principal> certified(const request& head, const route* found) const;
  result<void> check_sender(const principal& sender, const route* found,
                            const contracts::mesh_facts& mesh, bool is_bootstrapping) const;
  result<void> count_administration(const principal& sender, const route* found);
  screened refuse_unknown(const route_match& match, const request& head);
  screened accept(const route& found, call accepted);

  node_api& api_;
  const std::shared_ptr<console::sessions> sessions_;
  const std::vector<std::string> hosts_;
  const std::vector<route> routes_;
  failure_limiter failures_;
  std::map<node_index, token_bucket> administrations_; ///< by hosted party
};

} // namespace tallymesh::gateway
