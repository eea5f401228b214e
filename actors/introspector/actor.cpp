#include "actors/introspector/actor.hpp"

#include "actors/introspector/sessions.hpp"

#include "actors/runtime/log.hpp"

namespace tallymesh::introspector {

namespace {

using namespace introspection;

/// From the actor to itself: there is processor time again.
using work_atom = caf::atom_constant<caf::atom("work")>;

/// A key can be personal data, so the role read does not see it.
void show_rows(const requester& requester, const rows_arguments& arguments) {
  auto& session = requester.self->state.sessions.at(requester.session);
  const bool hides = session.identity.role != introspection::role::control || arguments.hide;
  const auto& context = *requester.self->state.context;
  const auto page = rows(context, arguments, hides ? &session.hidden : nullptr);
  auto entry = audit_entry_of(session, "rows");
  // The name comes from the operator, and gets into the audit log only if it is that of a
  // table.
  if (context.in_force.current()->find_table(arguments.table)) entry.table = arguments.table;
  if (page) entry.rows = page->rows.size();
  if (!page) entry.outcome = page.error().name();
  context.audit->add(std::move(entry));
  requester.answer(page);
}

void show(const requester& requester, const question& question) {
  const auto& context = *requester.self->state.context;
  switch (question.about) {
  case topic::hello:
    return requester.answer(hello(context, requester.current_session().identity));
  case topic::tree:
    return requester.answer(tree(context));
  case topic::actor:
    return requester.answer(
        one_actor(context, from_map<actor_arguments>(question.arguments).actor));
  case topic::mailbox:
    return ask_mailbox(requester, from_map<actor_arguments>(question.arguments).actor);
  case topic::state:
    return ask_state(requester, from_map<actor_arguments>(question.arguments).actor);
  case topic::links:
    return ask_links(requester);
  case topic::consensus:
    return ask_state(requester, "consensus");
  case topic::mempool:
    return ask_state(requester, "mempool");
  case topic::ledger:
    return requester.answer(ledger(context));
  case topic::rows:
    return show_rows(requester, from_map<rows_arguments>(question.arguments));
  case topic::contracts:
    return requester.answer(contracts(context));
  case topic::evidence:
    return requester.answer(
        evidence(context, from_map<evidence_arguments>(question.arguments).limit));
  case topic::config:
    return requester.answer(config(context));
  case topic::operation:
    return ask_operation(requester, from_map<operation_arguments>(question.arguments));
  case topic::logs:
    return show_logs(requester, from_map<logs_arguments>(question.arguments));
  case topic::trace:
    return begin_trace(requester, from_map<trace_arguments>(question.arguments));
  case topic::stop:
    return stop_stream(requester, from_map<stop_arguments>(question.arguments));
  default:
    return act(requester, question);
  }
}

void answer_question(const requester& requester, const question& question) {
  const auto& session = requester.current_session();
  if (needs_control(question.about) && session.identity.role != introspection::role::control) {
    auto entry = audit_entry_of(session, to_string(question.about));
    entry.outcome = to_string(errc::forbidden);
    requester.self->state.context->audit->add(std::move(entry));
    log_limited(
        requester.self, session, "refused",
        fmt::format("refused `{}`, which needs the role control", to_string(question.about)));
    return requester.refuse("operator " + session.identity.name + " may only read; `"
                            + std::string(to_string(question.about))
                            + "` needs role = \"control\" in this node's config");
  }
  show(requester, question);
}

/// Estimated processor time that other actors need for the answer.
std::int64_t cost_elsewhere_us(topic about) {
  constexpr std::int64_t asking_another_us = 1000;
  switch (about) {
  case topic::state:
  case topic::mailbox:
  case topic::consensus:
  case topic::mempool:
  case topic::links:
  case topic::operation:
    return asking_another_us;
  default:
    return 0;
  }
}

/// The next session with waiting questions after the one that was served last.
std::map<std::uint64_t, session>::iterator next_in_turn(actor_state& state) {
  const auto asks = [](const auto& each) { return !each.second.waiting.empty(); };
  const auto after = state.sessions.upper_bound(state.last_served);
  const auto at = std::find_if(after, state.sessions.end(), asks);
  if (at != state.sessions.end()) return at;
  const auto again = std::find_if(state.sessions.begin(), after, asks);
  return again == after ? state.sessions.end() : again;
}

/// Answers the waiting questions, session by session in turn, while there is processor time
/// left.
void work(self_ptr self) {
  auto& state = self->state;
  for (auto at = next_in_turn(state); at != state.sessions.end(); at = next_in_turn(state)) {
    if (const auto wait_us = state.processor.wait_us(steady_ns() / 1000); wait_us > 0) {
      if (state.is_resting) return;
      state.is_resting = true;
      self->delayed_send(self, std::chrono::microseconds(wait_us), work_atom::value);
      return;
    }
    const auto next = std::move(at->second.waiting.front());
    at->second.waiting.pop_front();
    state.last_served = at->first;
    const charged cost(self, cost_elsewhere_us(next.about));
    answer_question({self, at->first, next.number}, next);
  }
}

void receive(self_ptr self, std::uint64_t serial, const shared_frame& frame) {
  constexpr std::size_t max_waiting = 64;
  const auto at = self->state.sessions.find(serial);
  if (at == self->state.sessions.end()) return;
  auto& session = at->second;
  auto asked = introspection::open_question(*frame);
  if (!asked) {
    log_limited(self, session, "invalid",
                "disconnected after an invalid question: " + asked.error().context);
    self->send(self->state.wired->links, cut_atom::value, serial);
    return;
  }
  const requester requester{self, serial, asked->number};
  const auto now_us = steady_ns() / 1000;
  if (!session.questions.take(1, now_us)) {
    log_limited(self, session, "rate", "refused more than 200 questions a second");
    return requester.refuse("more than 200 questions a second; try again in a second");
  }
  if (asked->about == topic::stop || needs_control(asked->about)) {
    // Not queued, so that operators can act while the node is busy with other questions.
    const charged cost(self);
    if (needs_control(asked->about) && !session.actions.take(1, now_us))
      return requester.refuse("more than 20 actions a second; try again in a second");
    return answer_question(requester, *asked);
  }
  if (session.waiting.size() >= max_waiting)
    return requester.refuse("64 earlier questions are not answered yet; try again");
  session.waiting.push_back(std::move(*asked));
  work(self);
}

caf::behavior behaviour(self_ptr self, node::context_ptr context) {
  self->state.context = std::move(context);
  node::prepare_for_wiring(self);
  storage::allow_archive_reads();
  return {
      [=](node::wired_atom, const node::wiring_ptr& wired) { self->state.wired = wired; },
      [=](operator_up_atom, std::uint64_t serial, const public_key& key,
          const std::string& address, const caf::actor& handle) {
        auto operators = *self->state.context->admitted.all();
        std::ranges::move(node::member_operators(*self->state.context),
                          std::back_inserter(operators));
        const auto known_operator =
            std::ranges::find(operators, key, &configs::node_operator::key);
        if (known_operator == operators.end())
          return; // no longer listed: peer links will end the connection
        auto& session = self->state.sessions[serial];
        const bool is_new = session.handle != handle;
        if (is_new) session.since_ms = node::now().wall_ms;
        session.identity =
            *known_operator; // for a known session, too: its role may have changed
        session.address = address;
        session.handle = handle;
        if (is_new) self->state.context->audit->add(audit_entry_of(session, "connect"));
      },
      [=](operator_down_atom, std::uint64_t serial) {
        end_streams_of(self, serial);
        self->state.sessions.erase(serial);
      },
      [=](frame_atom, std::uint64_t serial, const shared_frame& frame) {
        receive(self, serial, frame);
      },
      [=](node::report_atom) { report_to_gateway(self); },
      [=](tick_atom) { serve_streams(self); },
      [=](work_atom) {
        self->state.is_resting = false;
        work(self);
      },
  };
}

} // namespace

caf::actor spawn_introspector(caf::actor_system& system, node::context_ptr context) {
  return system.spawn<caf::detached>(behaviour, std::move(context));
}

} // namespace tallymesh::introspector
