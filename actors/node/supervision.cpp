#include "actors/node/supervision.hpp"

#include "actors/runtime/inspection/inspected.hpp"
#include "messages/base/clock.hpp"
#include "messages/base/result.hpp"

#include "actors/runtime/log.hpp"
#include <algorithm>

namespace tallymesh::node {

namespace {

constexpr std::chrono::milliseconds first_backoff{10};

using check_atom = caf::atom_constant<caf::atom("check")>;
/// (restart_atom, family): its pause is over.
using restart_atom = caf::atom_constant<caf::atom("restart")>;
/// (overdue_atom, child): its time to stop is over.
using overdue_atom = caf::atom_constant<caf::atom("overdue")>;

std::string exit_text(const caf::actor_system& system, const caf::error& reason) {
  if (!reason) return "finished";
  if (reason == caf::exit_reason::kill) return "killed";
  if (reason == caf::exit_reason::user_shutdown) return "stopped";
  if (const auto& message = reason.context(); message.match_elements<std::string>())
    return message.get_as<std::string>(0);
  return system.render(reason);
}

} // namespace

bool supervision::family::is_optional() const {
  return std::ranges::all_of(members, [](auto* each) { return each->spec.is_optional; });
}

bool supervision::family::has_survivors() const {
  return std::ranges::any_of(members, [](auto* each) { return each->status.alive; });
}

supervision::supervision(caf::event_based_actor* self, child_registry& registry,
                         std::vector<child_spec> specs, settings configuration)
    : self_(self), registry_(registry), settings_(std::move(configuration)) {
  for (auto& spec : specs)
    members_.push_back({std::move(spec)});
  for (auto& each : members_) {
    auto& group = families_[each.spec.family];
    group.name = each.status.family = each.spec.family;
    each.status.name = each.spec.name;
    each.status.runs_long_jobs = each.spec.patience >= long_job_patience;
    group.members.push_back(&each);
  }
}

caf::message_handler supervision::start() {
  self_->set_down_handler([this](const caf::down_msg& down) { child_ended(down); });
  // Each family starts at the place of its first member, because `families_` is in the order of
  // names, and not in that of the specs.
  for (const auto& each : members_)
    if (auto& group = families_.at(each.spec.family); group.members.front() == &each)
      start_family(group);
  self_->delayed_send(self_, settings_.check_interval, check_atom::value);
  return {
      [this](check_atom) { check(); },
      [this](restart_atom, const std::string& name) {
        if (is_stopping_) return;
        start_family(families_.at(name));
        settings_.restarted(name);
      },
      [this](overdue_atom, const std::string& name) {
        if (to_stop_.empty() || to_stop_.front() != name) return;
        spdlog::error("{} has not stopped within {} ms", name, settings_.stop_deadline.count());
        to_stop_.pop_front();
        stop_next();
      },
  };
}

supervision::member& supervision::member_named(std::string_view name) {
  const auto found =
      std::ranges::find_if(members_, [&](const auto& each) { return each.spec.name == name; });
  TALLYMESH_INVARIANT(found != members_.end());
  return *found;
}

void supervision::set_optional(std::string_view name, bool is_optional) {
  member_named(name).spec.is_optional = is_optional;
}

void supervision::publish(const family& group) {
  for (auto* each : group.members) {
    each->status.is_switched_off = group.state == phase::switched_off;
    each->status.recent_failures = group.failures.size();
    registry_.set(each->status);
  }
}

void supervision::start_family(family& group) {
  group.state = phase::running;
  for (auto* child : group.members) {
    auto& status = child->status;
    try {
      child->handle = child->spec.spawn(self_->system());
    } catch (const std::exception& raised) {
      status.last_exit = raised.what();
      return fail(group, *child);
    }
    self_->monitor(child->handle);
    // The id is 0 before the first start.
    if (status.id != 0) ++status.restarts;
    status.address = child->handle.address();
    status.id = child->handle.id();
    status.meter = introspector::meter_of(child->handle);
    status.alive = true;
    status.since_ms = wall_clock_ms();
    child->stalled = {};
    publish(group);
  }
}

void supervision::child_ended(const caf::down_msg& down) {
  const auto ended = std::ranges::find_if(
      members_, [&](const auto& each) { return each.status.address == down.source; });
  if (ended == members_.end()) return;
  auto& group = families_.at(ended->spec.family);
  auto& status = ended->status;
  status.alive = status.is_hung = false;
  status.since_ms = wall_clock_ms();
  // The siblings that `fail` has killed keep the cause that it has given them.
  if (group.state == phase::running) status.last_exit = exit_text(self_->system(), down.reason);
  publish(group);
  if (is_stopping_) {
    if (!to_stop_.empty() && to_stop_.front() == status.name) stop_next();
  } else if (group.state == phase::running) {
    fail(group, *ended);
  } else if (group.state == phase::ending) {
    restart_when_ended(group);
  }
}

/// The state of the culprit's siblings no longer matches its own, so they end, too.
void supervision::fail(family& group, const member& culprit) {
  const auto cause = culprit.spec.name + ": " + culprit.status.last_exit;
  spdlog::error("{} ended: {}", culprit.spec.name, culprit.status.last_exit);
  const auto time = std::chrono::steady_clock::now();
  std::erase_if(group.failures, [&](auto& each) { return each.time + restart_window < time; });
  group.failures.push_back({time, cause});
  group.state = phase::ending;
  for (auto* each : group.members) {
    if (each == &culprit) continue;
    each->status.last_exit = cause;
    if (each->status.alive)
      self_->send<caf::message_priority::high>(
          each->handle, caf::exit_msg{self_->address(), caf::exit_reason::kill});
  }
  publish(group);
  restart_when_ended(group);
}

/// The pause doubles with each recent failure. Too many mean that restarting does not help.
void supervision::restart_when_ended(family& group) {
  if (group.has_survivors()) return;
  const auto& failures = group.failures;
  if (failures.size() > max_restarts) {
    const auto &first = failures.front().cause, &last = failures.back().cause;
    return switch_off(group, fmt::format("{} failed {} times in {} s; first cause: {}{}",
                                         group.name, failures.size(), restart_window.count(),
                                         first, last == first ? "" : "; last cause: " + last));
  }
  // The pause is `first_backoff` after one failure. After `switch_on`, which clears the
  // failures, it is half of that.
  const auto backoff = first_backoff * (1 << failures.size()) / 2;
  spdlog::warn("restarting {} in {} ms", group.name, backoff.count());
  group.state = phase::waiting;
  self_->delayed_send(self_, backoff, restart_atom::value, group.name);
}

void supervision::switch_off(family& group, const std::string& reason) {
  group.state = phase::switched_off;
  publish(group);
  if (!group.is_optional()) return settings_.give_up(reason);
  spdlog::error("{}; it is switched off, and the node goes on. Remove the cause, then send HUP "
                "to tallyd or run `restart {}` in `tally shell`",
                reason, group.members.front()->spec.name);
}

void supervision::switch_on(std::string_view name) {
  auto& group = families_.at(member_named(name).spec.family);
  if (is_stopping_ || group.state != phase::switched_off) return;
  if (group.has_survivors())
    return spdlog::error("{} stays switched off, because it still hangs; restart tallyd",
                         group.name);
  group.failures.clear();
  restart_when_ended(group);
}

void supervision::check() {
  if (is_stopping_) return;
  const auto time = std::chrono::steady_clock::now();
  bool is_responsive = true;
  for (auto& [name, group] : families_) {
    if (group.state == phase::running)
      std::erase_if(group.failures,
                    [&](auto& each) { return each.time + restart_window < time; });
    for (auto* each : group.members) {
      if (each->status.alive) check_member(group, *each);
      if (each->status.is_hung && !group.is_optional()) is_responsive = false;
    }
    publish(group);
  }
  if (is_responsive) settings_.responsive();
  self_->delayed_send(self_, settings_.check_interval, check_atom::value);
}

/// An actor hangs if it has work, but its meter has not moved for `patience` checks. While its
/// family is not running, it always has work: it must end. A hung actor is not killed, because
/// its thread would never read the exit message.
void supervision::check_member(family& group, member& watched) {
  auto& status = watched.status;
  const auto reading = status.meter ? status.meter->read() : introspector::meter_reading{};
  const auto progress = reading.handled + reading.steps;
  const bool has_progressed = watched.progress != progress;
  watched.progress = progress;
  const bool has_work =
      group.state != phase::running
      || (!reading.paused && (reading.in_handler_ns > 0 || reading.waiting() > 0));
  watched.stalled = has_work && !has_progressed ? watched.stalled + std::chrono::seconds(1)
                                                : std::chrono::seconds(0);
  const bool is_hung = watched.stalled >= watched.spec.patience;
  if (status.is_hung != is_hung) {
    status.is_hung = is_hung;
    if (is_hung)
      spdlog::error("{} hangs: it has finished no message for {} s{}", status.name,
                    watched.stalled.count(),
                    reading.handler.empty() ? ""
                                            : ", and is handling `" + reading.handler + "`");
    else
      spdlog::warn("{} responds again", status.name);
  }
  if (is_hung && group.state == phase::ending)
    switch_off(group, fmt::format("{} cannot restart, because {} does not end; first cause: {}",
                                  group.name, status.name, group.failures.back().cause));
}

void supervision::stop(std::deque<std::string> names) {
  if (is_stopping_) return;
  is_stopping_ = true;
  to_stop_ = std::move(names);
  stop_next();
}

void supervision::stop_next() {
  while (!to_stop_.empty() && !member_named(to_stop_.front()).status.alive)
    to_stop_.pop_front();
  if (!to_stop_.empty()) {
    self_->send_exit(handle_of(to_stop_.front()), caf::exit_reason::user_shutdown);
    self_->delayed_send(self_, settings_.stop_deadline, overdue_atom::value, to_stop_.front());
  } else if (std::ranges::any_of(members_, [](auto& each) { return each.status.alive; })) {
    // Some children have not stopped in time, and were left behind.
    self_->quit(caf::sec::request_timeout);
  } else {
    self_->quit(caf::exit_reason::user_shutdown);
  }
}

} // namespace tallymesh::node
