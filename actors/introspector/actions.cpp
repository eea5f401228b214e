// What operators with the role control can do to a node.
#include "actors/introspector/sessions.hpp"
#include "actors/runtime/inspection/log_tap.hpp"

#include "actors/runtime/log.hpp"

namespace tallymesh::introspector {

using namespace introspection;

static constexpr std::int64_t max_pause_ms = 60'000, max_fault_ms = 600'000;
static constexpr std::chrono::milliseconds time_for_answer{50};

static void log_action(const requester& requester, const std::string& message) {
  const auto& session = requester.current_session();
  spdlog::warn("operator {} from {}: {}", session.identity.name, session.address, message);
  requester.self->state.context->audit->write_or_add(audit_entry_of(session, message));
}

static void end_actor(const requester& requester, const std::string& name, bool at_once) {
  const auto self = requester.self;
  const auto child = find_child(*self->state.context, name);
  if (!child) return requester.refuse(child.error().context);
  if (name == "node")
    return requester.refuse("the supervisor ends only with the process: use `tally down`");
  const auto& children = self->state.context->children;
  // A restart of an actor that is switched off asks the supervisor to switch it on again.
  const bool switches_on = child->is_switched_off && !at_once;
  if (switches_on && child->alive)
    return requester.refuse(name + " hangs and cannot be ended; restart tallyd");
  if (!switches_on && !child->alive)
    return requester.refuse(name + " is already down: " + child->last_exit);
  // We leave one restart of the family's budget for a real failure.
  if (!switches_on && child->recent_failures + 1 >= node::max_restarts)
    return requester.refuse(
        fmt::format("{} restarted {} times in the last {} s; try again later", child->family,
                    child->recent_failures, node::restart_window.count()));
  log_action(requester, (at_once ? "kill " : "restart ") + name);
  requester.answer(action_report{.actor = name, .family = child->family});
  if (switches_on) return self->send(children.find("node"), node::switch_on_atom::value, name);
  const auto handle = caf::actor_cast<caf::actor>(child->address);
  if (!handle) return;
  const auto why = at_once ? caf::exit_reason::kill : caf::exit_reason::user_shutdown;
  if (child->family == "peer links") // later, because the links have to send the answer
    self->delayed_send(handle, time_for_answer, caf::exit_msg{self->address(), why});
  else
    self->send_exit(handle, why);
}

static void pause_actor(const requester& requester, const actor_arguments& arguments,
                        bool pause) {
  const auto self = requester.self;
  const auto& name = arguments.actor;
  const auto child = find_child(*self->state.context, name);
  if (!child) return requester.refuse(child.error().context);
  if (name == "node") return requester.refuse("the supervisor pauses only with the process");
  const auto handle = caf::actor_cast<caf::actor>(child->address);
  if (!handle) return requester.refuse(name + " is down: " + child->last_exit);
  const auto for_ms = std::clamp<std::int64_t>(arguments.for_ms, 100, max_pause_ms);
  action_report report{.actor = name, .family = child->family};
  if (pause) {
    log_action(requester, fmt::format("pause {} for {} ms", name, for_ms));
    report.for_ms = for_ms;
    if (name == links_name) // later, because the links have to send the answer
      self->delayed_send(handle, time_for_answer, pause_atom::value, for_ms);
    else
      self->send<caf::message_priority::high>(handle, pause_atom::value, for_ms);
  } else {
    log_action(requester, "resume " + name);
    // Peer links need no message: they have passed this request on, so their pause is over.
    if (name != links_name) {
      self->send<caf::message_priority::high>(handle, resume_atom::value);
      // CAF retries skipped messages only after it has handled another one of their priority.
      // So we send one that does nothing: no pause has the number 0.
      self->send(handle, resume_atom::value, std::uint64_t{0});
    }
  }
  requester.answer(report);
}

static void change_log_level(const requester& requester, const log_level_arguments& arguments) {
  const auto& text = arguments.level;
  const auto& name = arguments.actor;
  const auto level = log_level_named(text);
  if (!level)
    return requester.refuse("is " + configs::in_quotes(text)
                            + ", expected trace, debug, info, warning, error or critical");
  if (name.empty()) {
    log_action(requester, "log " + text);
    set_log_level(*level);
    return requester.answer();
  }
  const auto child = find_child(*requester.self->state.context, name);
  if (!child) return requester.refuse(child.error().context);
  if (!child->meter) return requester.refuse(name + " has no log level of its own");
  log_action(requester, "log " + text + " " + name);
  set_log_level(*child->meter, *level);
  requester.answer();
}

/// `fault cut`: keeps the link to a peer down for a while.
static void make_fault(const requester& requester, const fault_arguments& arguments) {
  const auto& state = requester.self->state;
  const auto& action = arguments.action;
  const auto& peer = arguments.peer;
  const auto for_ms = std::clamp<std::int64_t>(arguments.for_ms, 100, max_fault_ms);
  if (action != "cut" && action != "heal")
    return requester.refuse("is " + configs::in_quotes(action)
                            + ", expected: cut PEER [for 10s], or heal PEER");
  const auto index = state.context->in_force.current()->mesh().index_of(peer);
  if (!index || *index == state.context->self())
    return requester.refuse("there is no peer " + configs::in_quotes(peer));
  const bool cuts = action == "cut";
  log_action(requester,
             cuts ? fmt::format("fault cut {} for {} ms", peer, for_ms) : "fault heal " + peer);
  requester.self->send(state.wired->links, fault_atom::value, *index, cuts ? for_ms : 0);
  requester.answer(fault_report{.peer = peer, .for_ms = for_ms});
}

void act(const requester& requester, const question& question) {
  const auto target = from_map<actor_arguments>(question.arguments);
  switch (question.about) {
  case topic::kill:
    return end_actor(requester, target.actor, /*at_once=*/true);
  case topic::restart:
    return end_actor(requester, target.actor, /*at_once=*/false);
  case topic::pause:
    return pause_actor(requester, target, /*pause=*/true);
  case topic::resume:
    return pause_actor(requester, target, /*pause=*/false);
  case topic::log_level:
    return change_log_level(requester, from_map<log_level_arguments>(question.arguments));
  default:
    return make_fault(requester, from_map<fault_arguments>(question.arguments));
  }
}

} // namespace tallymesh::introspector
