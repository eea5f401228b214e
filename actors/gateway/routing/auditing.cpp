#include "actors/gateway/routing/auditing.hpp"

namespace tallymesh::gateway {

namespace {

/// Describes for the audit log how the request selects rows, such as "key = ?; at = ?". Values
/// can be personal data and must stay out of the log. For the same reason, we list only query
/// keys that the route declares: a client could put a value into the name of any other key.
std::string selection_of(const route& found, const url_parameters& parameters) {
  constexpr std::string_view selecting[] = {"account", "at",     "author",   "dry_run", "field",
                                            "q",       "record", "since_ms", "key"};
  std::string selection = parameters.key.empty() ? "" : "key = ?";
  for (const auto& [name, text] : parameters.query)
    if (std::ranges::count(selecting, name) > 0 && std::ranges::count(found.query, name) > 0)
      selection += (selection.empty() ? "" : "; ") + name + " = ?";
  return selection;
}

/// Commits the trail before each part of a stream leaves. If that fails, the status has long
/// been sent. So the error takes the place of the part, and the stream ends at the next call.
next_part audited_parts(audit_trail_ptr trail, next_part more, bool has_events) {
  return [trail = std::move(trail), more = std::move(more), has_events,
          has_failed = std::make_shared<bool>()](auto take) {
    if (*has_failed) return take(std::nullopt);
    more([=](std::optional<std::string> part) {
      const auto logged = trail->commit();
      if (logged) return take(std::move(part));
      *has_failed = true;
      take(has_events ? error_event(logged.error()) : problem(logged.error()).body + '\n');
    });
  };
}

} // namespace

audit_trail_ptr begin_trail(const backend& node, const route_match& match,
                            const request& head) {
  const auto* found = match.found;
  api::audit_entry entry{.address = head.client_address, .interface = "rest"};
  if (found) {
    entry.kind = found->audit.kind;
    entry.interface = entry.kind == "login" ? "console" : found->protocol.name;
    entry.action = found->operation_id.empty() ? found->path : found->operation_id;
    entry.selection = selection_of(*found, *match.parameters);
  }
  return std::make_shared<audit_trail>(*node.audit, std::move(entry),
                                       !found || !found->audit.exemption.empty());
}

void note_status(audit_trail& trail, unsigned status) {
  if (status == 401)
    trail.fail({errc::unauthenticated});
  else if (status == 403 || status == 421)
    trail.fail({errc::forbidden});
  else if (status >= 400)
    trail.fail({errc::refused});
}

result<response> audited(const audit_trail_ptr& trail, result<response> outcome) {
  if (outcome && outcome->status == 100) return outcome; // it asks for more of the body
  outcome ? note_status(*trail, outcome->status) : trail->fail(outcome.error());
  TALLYMESH_CHECK(trail->commit());
  if (outcome && outcome->more)
    outcome->more = audited_parts(trail, std::move(outcome->more),
                                  outcome->content_type == "text/event-stream");
  return outcome;
}

} // namespace tallymesh::gateway
