// The routes that run jobs for the console, and what a job may do at the gateway. Any thread.
#pragma once

#include "actors/gateway/routing/route.hpp"
#include "messages/api/node.hpp"

namespace tallymesh::gateway::console {

sync_handler<api::job_service> get_jobs;
/// Takes its body in parts. The job is cancelled when the client closes the connection.
async_handler<> run_job;

/// Whether a job may use this route: what its account may read, and for some kinds operations.
bool is_open_to_job(const route& requested, job_writes writes);
/// Errors: forbidden.
result<void> check_job_operation(job_writes writes, const operation& sent);

} // namespace tallymesh::gateway::console
