// What the gateway's actors send each other, and how each is started. Internal to this folder.
#pragma once

#include "actors/gateway/actors/assembly.hpp"
#include "actors/runtime/wiring.hpp"

CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::gateway::waiting_client_ptr)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(std::vector<tallymesh::gateway::waiting_client_ptr>)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::gateway::waiting_subscriber)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::gateway::waiting_read)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::gateway::webhook_request)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::gateway::job_request)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(std::vector<tallymesh::mempool::admission>)

namespace tallymesh::gateway {

/// To a worker: its queue may have a task.
using work_atom = caf::atom_constant<caf::atom("work")>;
/// To `submissions` and `subscriptions`: the node is stopping, so answer all who wait.
using release_atom = caf::atom_constant<caf::atom("release")>;

/// True on the thread of the actor `gateway`, which wakes workers once for many tasks.
inline thread_local bool defers_waking = false;

caf::actor spawn_server(caf::actor_system& system, assembly_ptr parts);
caf::actor spawn_submissions(caf::actor_system& system, assembly_ptr parts);
caf::actor spawn_subscriptions(caf::actor_system& system, assembly_ptr parts);
caf::actor spawn_webhooks(caf::actor_system& system, assembly_ptr parts);
caf::actor spawn_jobs(caf::actor_system& system, assembly_ptr parts);
caf::actor spawn_audit(caf::actor_system& system, assembly_ptr parts);
caf::actor spawn_worker(caf::actor_system& system, assembly_ptr parts, workload kind,
                        unsigned number);

front_hooks front_hooks_of(assembly& parts);

/// The reason with which an actor ends after this error.
inline caf::error exit_reason_of(const error& failure) {
  return caf::make_error(caf::sec::runtime_error, failure.context);
}

} // namespace tallymesh::gateway
