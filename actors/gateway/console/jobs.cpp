#include "actors/gateway/console/jobs.hpp"

#include "contracts/execution/builtins.hpp"

#include <algorithm>

namespace tallymesh::gateway::console {

namespace {

using ticket_ptr = std::shared_ptr<const job_ticket>;
using output = std::optional<std::string>;
using step = job_request::step;

result<ticket_ptr> ticket_of(const call& handled) {
  const auto kind = std::ranges::find(job_kinds, handled.path[0], &job_kind::name);
  if (kind == job_kinds.end())
    return make_error(errc::not_found,
                      "the kinds of jobs are preview, compare, ask, store, sql and diff");
  const auto max_ms = static_cast<std::uint64_t>(kind->max_time.count()) * 1000;
  TALLYMESH_TRY(const auto timeout_ms, handled.number("timeout_ms", max_ms, 1, max_ms));
  handled.caller.trail->select(kind->name);
  return std::make_shared<const job_ticket>(
      job_ticket{*kind, handled.caller.share_name(), handled.token,
                 std::chrono::milliseconds(timeout_ms), handled.request.client_address,
                 handled.caller.gets_masked_values, handled.caller.is_hosted()});
}

response output_of(node_api& api, const ticket_ptr& ticket) {
  return {.content_type = ndjson_type, .more = [&api, ticket](auto take) {
            api.manage_job({step::read, ticket, {}, [take](result<output> part) {
                              take(part ? std::move(*part) : std::nullopt);
                            }});
          }};
}

void write_part(const call_ptr& handled, const ticket_ptr& ticket, const responder& respond) {
  handled->api.manage_job(
      {step::write, ticket, handled->request.body,
       respond.after<output>([handled, ticket](const output&) -> result<response> {
         if (handled->request.is_partial) return response{.status = 100};
         return output_of(handled->api, ticket);
       })});
}

} // namespace

result<api::job_service> get_jobs(const call& handled) {
  api::job_service service{.max_file_bytes = max_job_file_bytes};
  if (const auto possible = handled.api.node.check_jobs(); !possible)
    service.off = {std::string(possible.error().name()), possible.error().context};
  return service;
}

result<void> run_job(const call_ptr& handled, const responder& respond) {
  // We are called for each part of the body. The first call opens the job, and leaves its
  // ticket in `progress` for the others.
  if (const auto* ticket = std::any_cast<ticket_ptr>(handled->progress.get())) {
    write_part(handled, *ticket, respond);
    return {};
  }
  TALLYMESH_TRY(const auto ticket, ticket_of(*handled));
  *handled->progress = ticket;
  handled->api.manage_job({step::open, ticket, {}, [=](const result<output>& opened) {
                             opened ? write_part(handled, ticket, respond)
                                    : respond(opened.error());
                           }});
  return {};
}

bool is_open_to_job(const route& requested, job_writes writes) {
  if (requested.access.open_to != access_rule::audience::accounts) return false;
  if (requested.method == "GET")
    return requested.access.sessions == access_rule::session_use::allowed;
  return requested.operation_id == "compareTable"
         || requested.operation_id == "reportComparison"
         || (requested.operation_id == "submitOperation" && writes != job_writes::nothing);
}

result<void> check_job_operation(job_writes writes, const operation& sent) {
  const std::string_view action = sent.action;
  if (writes == job_writes::questions && sent.contract == "reconciliation"
      && (action == "open" || action == "attach"))
    return {};
  if (writes == job_writes::rows && action == "store" && !sent.contract.empty()
      && contracts::find_builtin(sent.contract) == nullptr)
    return {};
  return make_error(errc::forbidden,
                    "this job cannot call " + sent.contract + "." + std::string(action));
}

} // namespace tallymesh::gateway::console
