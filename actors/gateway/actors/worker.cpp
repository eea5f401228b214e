// The workers `quick_1` to `login_3`: each runs tasks from the queue of its workload.
#include "actors/gateway/actors/messages.hpp"

#include <unistd.h>

namespace tallymesh::gateway {

namespace {

struct worker_state {
  const char* name = "worker";
  assembly_ptr parts;
  work_queue* queue = nullptr;
  unsigned number = 0;

  /// A paused worker must not count as idle, or the queue would wake it for a task that another
  /// worker could run. The message waits in its mailbox, so that it asks for work when it is
  /// resumed.
  void on_pause(caf::event_based_actor* self) const {
    queue->remove_worker(number);
    self->send(self, work_atom::value);
  }
  ~worker_state() {
    if (queue) queue->remove_worker(number);
  }
};

caf::behavior worker_behavior(introspector::inspected_actor<worker_state>* self,
                              assembly_ptr parts, std::size_t kind, unsigned number) {
  auto& state = self->state;
  auto& pool = parts->pools[kind];
  state.name = workloads[kind].name.data();
  state.parts = parts;
  state.queue = &pool.queue;
  state.number = number;
  node::prepare(self);
  storage::allow_archive_reads(workloads[kind].kind == workload::archive
                                   ? storage::archive_access::all
                                   : storage::archive_access::local);
  std::ignore = ::nice(workloads[kind].niceness); // on Linux, only for this thread
  pool.workers[number].set(self->address());
  self->send(self, work_atom::value);
  // Few tasks for each message, so that the worker can be paused and stopped between them.
  const int max_tasks = workloads[kind].kind == workload::quick ? 16 : 1;
  return {[self, &state, max_tasks](work_atom) {
    for (int i = 0; i < max_tasks; ++i)
      if (!state.queue->run_next(state.number)) return;
    self->send(self, work_atom::value);
  }};
}

} // namespace

caf::actor spawn_worker(caf::actor_system& system, assembly_ptr parts, workload kind,
                        unsigned number) {
  return system.spawn<caf::detached>(worker_behavior, std::move(parts),
                                     static_cast<std::size_t>(kind), number);
}

} // namespace tallymesh::gateway
