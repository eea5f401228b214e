#include "actors/node/supervisor.hpp"

#include "actors/archive/actors.hpp"
#include "actors/consensus/actor.hpp"
#include "actors/contract_executor/actor.hpp"
#include "actors/disk_monitor/actor.hpp"
#include "actors/gateway/actors/child_specs.hpp"
#include "actors/history/actor.hpp"
#include "actors/introspector/actor.hpp"
#include "actors/ledger_writer/actor.hpp"
#include "actors/maintenance/actor.hpp"
#include "actors/mempool/actor.hpp"
#include "actors/node/supervision.hpp"
#include "actors/peer_link/links.hpp"
#include "actors/peer_link/resolver.hpp"
#include "actors/runtime/messaging/switchboard.hpp"

namespace tallymesh::node {

namespace {

struct supervisor_state {
  static inline const char* name = "node";
  context_ptr context;
  std::optional<supervision> children;
  wiring wired;
};
using self_ptr = introspector::inspected_actor<supervisor_state>*;

std::vector<peer_link::operator_identity> operators_of(const context& context) {
  std::vector<peer_link::operator_identity> out;
  for (const auto listed = context.admitted.all(); const auto& each : *listed)
    out.push_back({each.name, each.key});
  for (const auto& each : member_operators(context))
    out.push_back({each.name, each.key, /*is_member=*/true});
  return out;
}

std::vector<peer_link::peer_identity> peers_of(const context& context) {
  std::vector<peer_link::peer_identity> out;
  for (const auto& each : linked_nodes(context)) {
    const bool is_retired = each.role == contracts::node_role::retired
                            && !context.epoch()->nodes.votes(each.number);
    out.push_back({each.number, each.name, each.address.host, each.address.port, each.link_key,
                   is_retired});
  }
  return out;
}

peer_link::link_settings settings_of_links(const context& context) {
  const auto& link_config = context.config.link;
  peer_link::link_settings link_settings{context.self(),
                                         context.link_key,
                                         context.genesis().chain,
                                         link_config.listen.host,
                                         link_config.listen.port,
                                         {},
                                         {},
                                         {}};
  link_settings.peers = peers_of(context);
  link_settings.plans = context.genesis().accepted_plans;
  link_settings.timing.silence = link_config.peer_timeout;
  link_settings.limits.queue.queue_bytes = link_config.queue_bytes;
  link_settings.operators = operators_of(context);
  link_settings.resolver = context.children.find("resolver");
  link_settings.registry = context.links;
  return link_settings;
}

void send_operators(self_ptr self) {
  self->send(self->state.wired.links, operators_atom::value,
             std::make_shared<const std::vector<peer_link::operator_identity>>(
                 operators_of(*self->state.context)));
}

/// All actors of a node, in the order of their start.
std::vector<child_spec> all_child_specs(self_ptr self,
                                        const std::vector<child_spec>& gateway_specs,
                                        const link_factory& links, const host& process) {
  const auto context = self->state.context;
  const auto with = [context](auto spawn, auto... more) {
    return [=](caf::actor_system& system) { return spawn(system, context, more...); };
  };
  const auto spawn_links = [=](caf::actor_system& system) {
    return links(system, *context, self->state.children->handle_of("switchboard"));
  };
  const std::string core = "core actors";
  std::vector<child_spec> specs{
      {.name = "ledger_writer",
       .family = core,
       .spawn = with(ledger_writer::spawn_ledger_writer)},
      {.name = "contract_executor",
       .family = core,
       .spawn = with(contract_executor::spawn_contract_executor)},
      {.name = "consensus", .family = core, .spawn = with(consensus::spawn_consensus)},
      {.name = "mempool",
       .family = core,
       .spawn = with(mempool::spawn_mempool, std::make_shared<mempool::lasting_state>())},
      {.name = "switchboard", .family = "switchboard", .spawn = with(spawn_switchboard)},
  };
  specs.insert(specs.end(), gateway_specs.begin(), gateway_specs.end());
  specs.insert(specs.end(),
               {{.name = "maintenance",
                 .family = "maintenance",
                 .is_optional = true,
                 .follows_blocks = true,
                 .spawn = with(maintenance::spawn_maintenance),
                 .patience = long_job_patience},
                {.name = "archiver",
                 .family = "archiver",
                 .is_optional = true,
                 .spawn = with(archiving::spawn_archiver),
                 .patience = long_job_patience},
                {.name = "archive_server",
                 .family = "archive_server",
                 .is_optional = true,
                 .spawn = with(archiving::spawn_archive_server),
                 .patience = long_job_patience},
                {.name = "history",
                 .family = "history",
                 .is_optional = true,
                 .spawn = with(history::spawn_history, process.joined),
                 .patience = long_job_patience},
                {.name = "disk_monitor",
                 .family = "disk_monitor",
                 .is_optional = true,
                 .spawn = with(disk_monitor::spawn_disk_monitor),
                 .patience = long_job_patience},
                // Peer links would wait for ever for the answer of a resolver that has ended.
                {.name = "resolver",
                 .family = "peer links",
                 .spawn = peer_link::spawn_resolver,
                 .patience = long_job_patience},
                {.name = "peer_links", .family = "peer links", .spawn = spawn_links},
                {.name = "introspector",
                 .family = "introspector",
                 .is_optional = true,
                 .spawn = with(introspector::spawn_introspector)}});
  return specs;
}

/// The other actors outlast the gateway, to finalize the operations that it waits for.
std::deque<std::string> stop_order(const std::vector<child_spec>& gateway_specs) {
  std::deque<std::string> names;
  for (const auto& each : gateway_specs)
    names.push_back(each.name);
  names.insert(names.end(),
               {"maintenance", "archiver", "archive_server", "history", "disk_monitor",
                "introspector", "peer_links", "resolver", "switchboard", "ledger_writer",
                "contract_executor", "consensus", "mempool"});
  return names;
}

/// Sends the current handles to all actors except peer links, which get only that of the
/// introspector. They go anonymously, so that an actor that does not need them has nobody to
/// report an unexpected message to.
void rewire(self_ptr self) {
  auto& children = *self->state.children;
  auto& wired = self->state.wired;
  wired.core = {children.handle_of("ledger_writer"), children.handle_of("contract_executor"),
                children.handle_of("consensus"), children.handle_of("mempool")};
  wired.switchboard = children.handle_of("switchboard");
  wired.links = children.handle_of("peer_links");
  wired.gateway = children.handle_of("gateway");
  wired.subscriptions = children.handle_of("subscriptions");
  wired.maintenance = children.handle_of("maintenance");
  wired.history = children.handle_of("history");
  wired.followers.clear();
  for (const auto& each : children.members())
    if (each.spec.follows_blocks && each.status.alive) wired.followers.push_back(each.handle);
  const auto now_wired = std::make_shared<const wiring>(wired);
  for (const auto& each : children.members())
    if (each.handle != wired.links) caf::anon_send(each.handle, wired_atom::value, now_wired);
  self->send(wired.links, operators_atom::value, children.handle_of("introspector"));
}

void reload(self_ptr self, const configs::node_config& config) {
  // First the introspector's list, then that of peer links. These report each operator to the
  // introspector, which ignores one that it does not know.
  self->state.context->admitted.set(config);
  send_operators(self);
  auto& children = *self->state.children;
  for (const auto& each : children.members()) {
    children.switch_on(each.spec.name);
    if (each.spec.family != "core actors" && each.handle != self->state.wired.links)
      caf::anon_send(each.handle, reload_atom::value);
  }
}

supervision::settings supervision_settings(self_ptr self, const host& process) {
  return {.restarted =
              [self](const std::string& family) {
                rewire(self);
                // After rewire, so that a new switchboard can pass this on to the core actors.
                const auto& wired = self->state.wired;
                if (family == "switchboard")
                  self->send(wired.links, sink_atom::value, wired.switchboard);
              },
          .responsive = process.responsive,
          .give_up =
              [](const std::string& reason) {
                end_process(make_error(errc::unavailable, reason), "supervisor");
              }};
}

void list_self(self_ptr self) {
  child root;
  root.name = root.family = supervisor_state::name;
  root.address = self->address();
  root.id = self->id();
  root.meter = self->counts();
  root.alive = true;
  root.since_ms = now().wall_ms;
  self->state.context->children.set(root);
}

caf::behavior behaviour(self_ptr self, context_ptr context, const link_factory& links,
                        const host& process) {
  auto& state = self->state;
  state.context = std::move(context);
  state.wired.supervisor = self->address();
  prepare(self);
  self->set_exception_handler([](std::exception_ptr& raised) -> caf::error {
    end_process(make_error(errc::unavailable, exception_text(raised)), "supervisor");
  });
  self->set_error_handler([](caf::error&) {}); // of a child that did not expect a message
  list_self(self);
  const auto gateway_specs = gateway::child_specs(state.context, process.job_program);
  self->set_exit_handler([self, names = stop_order(gateway_specs)](const caf::exit_msg&) {
    // The archive is closed first, so that requests to a bucket do not delay the shutdown.
    self->state.context->ledger->catalogue.close_archive();
    self->state.children->stop(names);
  });
  state.children.emplace(self, state.context->children,
                         all_child_specs(self, gateway_specs, links, process),
                         supervision_settings(self, process));
  // A gateway that has never listened is set up wrongly, which must end the start.
  state.children->set_optional("gateway", /*is_optional=*/false);
  const auto supervising = state.children->start();
  rewire(self);
  return supervising.or_else(
      [=](listening_atom) {
        self->state.children->set_optional("gateway", /*is_optional=*/true);
        process.listening();
      },
      [=](switch_on_atom, const std::string& name) { self->state.children->switch_on(name); },
      [=](members_atom) {
        self->send(self->state.wired.links,
                   std::make_shared<const std::vector<peer_link::peer_identity>>(
                       peers_of(*self->state.context)));
        send_operators(self);
      },
      [=](introspect_atom) { return std::make_shared<const wiring>(self->state.wired); },
      [=](reload_atom, const config_ptr& config) { reload(self, *config); });
}

} // namespace

caf::actor tcp_links(caf::actor_system& system, const context& context, caf::actor sink) {
  return peer_link::spawn_links(system, settings_of_links(context), std::move(sink));
}

caf::actor spawn_node(caf::actor_system& system, context_ptr context, link_factory links,
                      host process) {
  return system.spawn<caf::detached>(behaviour, std::move(context), std::move(links),
                                     std::move(process));
}

} // namespace tallymesh::node
