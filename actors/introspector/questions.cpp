// Answers for which other actors are asked.
#include "actors/introspector/sessions.hpp"

namespace tallymesh::introspector {

using introspection::number;

static const caf::duration answer_timeout{std::chrono::seconds{1}};

/// The answer for an actor that does not respond: its counters show what it is busy with.
static value_map without_response(const node::context& context, const std::string& name) {
  auto out = one_actor(context, name);
  value_map body = out ? std::move(*out) : value_map{};
  std::erase_if(body, [](const auto& each) { return each.first == "kinds"; });
  put(body, "answers", false);
  return body;
}

static value_map describe_link(const link_info& x) {
  value_map out;
  put(out, "peer", x.name);
  put(out, "address", x.address);
  put(out, "up", x.up);
  put(out, "since_ms", number(x.since_ms));
  put(out, "round_trip_us", number(x.round_trip_us));
  put(out, "bytes_in", number(x.bytes_in));
  put(out, "bytes_out", number(x.bytes_out));
  put(out, "frames_in", number(x.frames_in));
  put(out, "frames_out", number(x.frames_out));
  put(out, "queue_bytes", number(x.queue_bytes));
  put(out, "dropped_frames", number(x.dropped_frames));
  put(out, "handshake_failures", number(x.handshake_failures));
  put(out, "times_up", number(x.times_up));
  if (x.has_old_copy) put(out, "old_copy", true);
  if (!x.unknown_plan.empty()) put(out, "unknown_plan", x.unknown_plan);
  return out;
}

/// The nodes that run twice, and who has seen it.
static value_list describe_twins(const node::context& context,
                                 const std::vector<link_info>& links) {
  value_list out;
  const auto add = [&](const std::string& twin, const std::string& witness) {
    value_map entry;
    put(entry, "node", twin);
    put(entry, "witness", witness);
    out.emplace_back(std::move(entry));
  };
  for (const auto& each : links) {
    if (each.peer_runs_twice) add(each.name, context.config.node);
    if (each.we_run_twice) add(context.config.node, each.name);
  }
  return out;
}

void ask_links(const requester& from) {
  const auto self = from.self;
  if (!self->state.wired) return from.refuse("the node is still starting");
  self->request<caf::message_priority::high>(self->state.wired->links, answer_timeout,
                                             introspect_atom::value)
      .then(
          [=](const std::vector<link_info>& all) {
            const auto known = node::linked_nodes(*self->state.context);
            value_list peers;
            for (const auto& each : all) {
              const auto peer = std::ranges::find(known, each.peer, &node::linked_node::number);
              if (peer == known.end()
                  || (peer->role == contracts::node_role::retired && !each.up))
                continue;
              auto one = describe_link(each);
              put(one, "key", peer->link_key.hex());
              peers.emplace_back(std::move(one));
            }
            value_map body;
            put(body, "now_ms", value(node::now().wall_ms));
            put(body, "peers", std::move(peers));
            put(body, "twins", describe_twins(*self->state.context, all));
            put(body, "operators", *find(describe(self->state), "sessions"));
            from.answer(std::move(body));
          },
          [=](const caf::error&) { from.refuse("peer links do not respond"); });
}

void ask_state(const requester& from, const std::string& name) {
  const auto self = from.self;
  const auto child = find_child(*self->state.context, name);
  if (!child) return from.refuse(child.error().context);
  if (name == actor_state::name) return from.answer(describe(self->state));
  if (name == links_name) return ask_links(from);
  const auto handle = caf::actor_cast<caf::actor>(child->address);
  if (!handle) return from.refuse(name + " is down: " + child->last_exit);
  self->request<caf::message_priority::high>(handle, answer_timeout, inspect_atom::value)
      .then(
          [=](const described& x) {
            auto body = *x;
            put(body, "answers", true);
            if (name == "consensus") {
              const auto board = self->state.context->board.look();
              put(body, "halted_why", board.halted);
              put(body, "evidence", number(board.consensus.evidence));
            }
            from.answer(std::move(body));
          },
          [=](const caf::error&) {
            from.answer(without_response(*self->state.context, name));
          });
}

void ask_mailbox(const requester& from, const std::string& name) {
  const auto self = from.self;
  auto counted = one_actor(*self->state.context, name);
  if (!counted) return from.refuse(counted.error().context);
  std::erase_if(*counted, [](const auto& each) { return each.first == "kinds"; });
  const auto child = find_child(*self->state.context, name);
  const auto handle = child ? caf::actor_cast<caf::actor>(child->address) : caf::actor{};
  // Peer links do not understand mailbox_atom.
  if (!handle || name == actor_state::name || name == links_name)
    return from.answer(std::move(*counted));
  const auto body = std::make_shared<value_map>(std::move(*counted));
  self->request<caf::message_priority::high>(handle, answer_timeout, mailbox_atom::value)
      .then(
          [=](const described& x) {
            for (const auto& [key, each] : *x)
              put(*body, key, each);
            from.answer(std::move(*body));
          },
          [=](const caf::error&) {
            put(*body, "answers", false);
            from.answer(std::move(*body));
          });
}

void ask_operation(const requester& from, const value_map& arguments) {
  const auto self = from.self;
  const auto text = introspection::text_at(arguments, "id");
  const auto id = operation_id::from_hex(text);
  if (!id)
    return from.refuse("is " + configs::in_quotes(text)
                       + ", expected the id of an operation: 32 hexadecimal characters");
  if (!self->state.wired) return from.refuse("the node is still starting");
  auto& of = self->state.sessions.at(from.session);
  if (std::exchange(of.looks_for_operation, true))
    return from.refuse("another search for an operation is running; try again");
  const auto then = [=](std::optional<bool> waits) {
    const charged cost(self);
    if (const auto at = self->state.sessions.find(from.session);
        at != self->state.sessions.end())
      at->second.looks_for_operation = false;
    auto found = find_operation(*self->state.context, *id);
    if (!found) return from.refuse(found.error().context);
    if (find(*found, "where") == nullptr) {
      put(*found, "where", waits.value_or(false) ? "queue" : "unknown");
      if (!waits) put(*found, "unsure", "its mempool does not respond");
    }
    from.answer(std::move(*found));
  };
  self->request<caf::message_priority::high>(self->state.wired->core.mempool, answer_timeout,
                                             locate_atom::value, *id)
      .then([=](bool waits) { then(waits); }, [=](const caf::error&) { then(std::nullopt); });
}

/// Adds the state of an actor to `report` if it answers in time, and then calls `next`.
static void add_state(self_ptr self, const std::shared_ptr<value_map>& report,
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
          [=](const described& x) {
            put(*report, name, *x);
            next();
          },
          [=](const caf::error&) { next(); });
}

/// The same for the nodes that run twice.
static void add_twins(self_ptr self, const std::shared_ptr<value_map>& report,
                      const std::function<void()>& next) {
  if (!self->state.wired) return next();
  self->request<caf::message_priority::high>(self->state.wired->links, answer_timeout,
                                             introspect_atom::value)
      .then(
          [=](const std::vector<link_info>& all) {
            put(*report, "twins", describe_twins(*self->state.context, all));
            next();
          },
          [=](const caf::error&) { next(); });
}

void report_to_gateway(self_ptr self) {
  const auto report = std::make_shared<value_map>();
  const std::function<void()> finish = [=, promise = self->make_response_promise()]() mutable {
    put(*report, "tree", tree(*self->state.context));
    if (auto stored = ledger(*self->state.context)) put(*report, "ledger", std::move(*stored));
    promise.deliver(described(report));
  };
  add_twins(self, report, [=] {
    add_state(self, report, "mempool", [=] { add_state(self, report, "consensus", finish); });
  });
}

} // namespace tallymesh::introspector
