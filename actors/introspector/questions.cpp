// Answers for which other actors are asked.
#include "actors/introspector/sessions.hpp"

namespace tallymesh::introspector {

using namespace introspection;

static const caf::duration answer_timeout{std::chrono::seconds{1}};

/// The answer for an actor that does not respond: its counters show what it is busy with.
static mailbox_report without_response(const node::context& context, const std::string& name) {
  const auto child = find_child(context, name);
  mailbox_report report{child ? describe_child(*child) : actor_report{}};
  report.answers = false;
  return report;
}

static link_report describe_link(const link_info& link) {
  link_report out;
  out.peer = link.name;
  out.address = link.address;
  out.up = link.up;
  out.since_ms = link.since_ms;
  out.round_trip_us = link.round_trip_us;
  out.bytes_in = link.bytes_in;
  out.bytes_out = link.bytes_out;
  out.frames_in = link.frames_in;
  out.frames_out = link.frames_out;
  out.queue_bytes = link.queue_bytes;
  out.dropped_frames = link.dropped_frames;
  out.handshake_failures = link.handshake_failures;
  out.times_up = link.times_up;
  out.old_copy = link.has_old_copy;
  out.unknown_plan = link.unknown_plan;
  return out;
}

/// The nodes that run twice, and who has seen it.
static std::vector<twin_report> describe_twins(const node::context& context,
                                               const std::vector<link_info>& links) {
  std::vector<twin_report> out;
  for (const auto& each : links) {
    if (each.peer_runs_twice)
      out.push_back({.node = each.name, .witness = context.config.node});
    if (each.we_run_twice) out.push_back({.node = context.config.node, .witness = each.name});
  }
  return out;
}

void ask_links(const requester& requester) {
  const auto self = requester.self;
  self->request<caf::message_priority::high>(self->state.wired->links, answer_timeout,
                                             introspect_atom::value)
      .then(
          [=](const std::vector<link_info>& all) {
            const auto linked = node::linked_nodes(*self->state.context);
            links_report report;
            for (const auto& each : all) {
              const auto peer =
                  std::ranges::find(linked, each.peer, &node::linked_node::number);
              if (peer == linked.end()
                  || (peer->role == contracts::node_role::retired && !each.up))
                continue;
              report.peers.push_back(describe_link(each));
              report.peers.back().key = peer->link_key.hex();
            }
            report.now_ms = node::now().wall_ms;
            report.twins = describe_twins(*self->state.context, all);
            report.operators = describe_sessions(self->state).sessions;
            requester.answer(report);
          },
          [=](const caf::error&) { requester.refuse("peer links do not respond"); });
}

void ask_state(const requester& requester, const std::string& name) {
  const auto self = requester.self;
  const auto child = find_child(*self->state.context, name);
  if (!child) return requester.refuse(child.error().context);
  if (name == actor_state::name) return requester.answer(describe_sessions(self->state));
  if (name == links_name) return ask_links(requester);
  const auto handle = caf::actor_cast<caf::actor>(child->address);
  if (!handle) return requester.refuse(name + " is down: " + child->last_exit);
  self->request<caf::message_priority::high>(handle, answer_timeout, inspect_atom::value)
      .then(
          [=](const described& state) {
            std::visit([&](const auto& report) { requester.answer(report); }, *state);
          },
          [=](const caf::error&) {
            requester.answer(without_response(*self->state.context, name));
          });
}

void ask_mailbox(const requester& requester, const std::string& name) {
  const auto self = requester.self;
  const auto child = find_child(*self->state.context, name);
  if (!child) return requester.refuse(child.error().context);
  const auto counters = describe_child(*child);
  const auto handle = caf::actor_cast<caf::actor>(child->address);
  // Peer links do not understand mailbox_atom.
  if (!handle || name == actor_state::name || name == links_name)
    return requester.answer(mailbox_report{counters});
  self->request<caf::message_priority::high>(handle, answer_timeout, mailbox_atom::value)
      .then(
          [=](const waiting_kinds& kinds) {
            requester.answer(mailbox_report{counters, /*answers=*/true, kinds});
          },
          [=](const caf::error&) {
            requester.answer(without_response(*self->state.context, name));
          });
}

void ask_operation(const requester& requester, const operation_arguments& arguments) {
  const auto self = requester.self;
  const auto& text = arguments.id;
  const auto id = operation_id::from_hex(text);
  if (!id)
    return requester.refuse("is " + configs::in_quotes(text)
                            + ", expected the id of an operation: 32 hexadecimal characters");
  auto& session = self->state.sessions.at(requester.session);
  if (session.is_searching_operation)
    return requester.refuse("another search for an operation is running; try again");
  session.is_searching_operation = true;
  const auto search_stores = [=](std::optional<bool> waits) {
    const charged cost(self);
    if (const auto at = self->state.sessions.find(requester.session);
        at != self->state.sessions.end())
      at->second.is_searching_operation = false;
    auto found = find_operation(*self->state.context, *id);
    if (!found) return requester.refuse(found.error().context);
    if (found->where.empty()) {
      found->where = waits.value_or(false) ? "queue" : "unknown";
      if (!waits) found->unsure = "its mempool does not respond";
    }
    requester.answer(*found);
  };
  // The mempool is asked before the stores are searched. An operation moves from its queue to
  // the stores, so in the other order we could miss it in both.
  self->request<caf::message_priority::high>(self->state.wired->core.mempool, answer_timeout,
                                             locate_atom::value, *id)
      .then([=](bool waits) { search_stores(waits); },
            [=](const caf::error&) { search_stores(std::nullopt); });
}

/// Adds the state of an actor to `report` if it answers in time, and then calls `next`.
static void add_state(self_ptr self, const std::shared_ptr<node_report>& report,
                      const std::string& name, const std::function<void()>& next) {
  constexpr std::int64_t stuck_ns = 1'000'000'000;
  const auto child = find_child(*self->state.context, name);
  const auto handle = child ? caf::actor_cast<caf::actor>(child->address) : caf::actor{};
  // Repeated questions would fill the mailbox of a stuck actor.
  if (!handle
      || (child->meter && std::cmp_greater(child->meter->read().in_handler_ns, stuck_ns)))
    return next();
  self->request<caf::message_priority::high>(handle, answer_timeout, inspect_atom::value)
      .then(
          [=](const described& state) {
            if (const auto* consensus = std::get_if<consensus_report>(&*state))
              report->consensus = *consensus;
            if (const auto* mempool = std::get_if<mempool_report>(&*state))
              report->mempool = *mempool;
            next();
          },
          [=](const caf::error&) { next(); });
}

/// The same for the nodes that run twice.
static void add_twins(self_ptr self, const std::shared_ptr<node_report>& report,
                      const std::function<void()>& next) {
  self->request<caf::message_priority::high>(self->state.wired->links, answer_timeout,
                                             introspect_atom::value)
      .then(
          [=](const std::vector<link_info>& all) {
            report->twins = describe_twins(*self->state.context, all);
            next();
          },
          [=](const caf::error&) { next(); });
}

void report_to_gateway(self_ptr self) {
  const auto report = std::make_shared<node_report>();
  const std::function<void()> finish = [=, promise = self->make_response_promise()]() mutable {
    report->tree = tree(*self->state.context);
    if (auto stored = ledger(*self->state.context)) report->ledger = std::move(*stored);
    promise.deliver(node_report_ptr(report));
  };
  add_twins(self, report, [=] {
    add_state(self, report, "mempool", [=] { add_state(self, report, "consensus", finish); });
  });
}

} // namespace tallymesh::introspector
