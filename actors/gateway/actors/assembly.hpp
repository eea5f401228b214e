// Puts the gateway together: the typed interface, the dispatcher, and the actors that run them.
// It holds what must survive the restart of an actor, and each actor keeps it alive. Any
// thread.
//
// These actors hold no handles of each other, because a restart would make such a handle
// useless. Each sends to an `actor_slot`, which the new actor takes over. A message for an
// empty slot is dropped, and the callback in it then answers the client with an error.
#pragma once

#include "actors/gateway/dispatcher.hpp"
#include "actors/gateway/http/http_front.hpp"
#include "actors/gateway/jobs/job_runner.hpp"
#include "actors/gateway/scheduling/work_queue.hpp"
#include "actors/gateway/webhooks/webhooks.hpp"
#include "actors/runtime/child_spec.hpp"

#include <caf/actor_addr.hpp>

namespace tallymesh::gateway {

struct gateway_settings {
  front_settings front{};
  unsigned workers_per_workload = 3; ///< one account can use two of three, see work_queue
  std::chrono::milliseconds drain_timeout{2'000};
  api_limits limits{};
  webhook_settings webhooks{};
  job_settings jobs{};
  std::vector<std::string> hosts{};
  std::vector<configs::xml_config> messages{};
  configs::login_config logins{};
  login::password_settings passwords{};

  // Called by the actor `gateway`.
  std::function<result<void>()> before_listening = [] { return result<void>(); };
  /// When it has begun to listen, after the certificate was reloaded, and once a day.
  std::function<void(const http_front&)> while_listening = [](const http_front&) {};
  /// Optional. A worker calls it once an hour, and the actor when it stops.
  std::function<void()> save_state{};
};

/// The present actor of a role, such as `submissions`; null while there is none.
class actor_slot {
public:
  void set(caf::actor_addr address);
  caf::actor get() const;

private:
  mutable std::mutex mutex_;
  caf::actor_addr address_;
};

struct assembly {
  assembly(gateway_settings chosen, backend node);
  ~assembly();

  struct worker_pool {
    worker_pool(unsigned size, std::size_t max_waiting);
    std::vector<actor_slot> workers;
    work_queue queue;
  };

  const gateway_settings settings;
  actor_slot submissions, subscriptions, webhooks, jobs;
  std::deque<worker_pool> pools; ///< by workload
  const std::shared_ptr<console::sessions> sessions =
      std::make_shared<console::sessions>(settings.logins, settings.passwords);
  node_api api;
  gateway::dispatcher dispatcher;
};
using assembly_ptr = std::shared_ptr<assembly>;

/// All actors, in the order in which they start and stop. Each is optional, and restarts alone.
std::vector<node::child_spec> child_specs(const assembly_ptr& parts);

} // namespace tallymesh::gateway
