#include "actors/gateway/routing/route.hpp"

#include "messages/api/events.hpp"

#include <charconv>

namespace tallymesh::gateway {

std::optional<std::string> url_parameters::find(std::string_view name) const {
  for (const auto& [key_name, text] : query)
    if (key_name == name) return text;
  return std::nullopt;
}

result<std::uint64_t> url_parameters::number(std::string_view name, std::uint64_t otherwise,
                                             std::uint64_t min, std::uint64_t max) const {
  const auto text = find(name);
  if (!text) return otherwise;
  std::uint64_t parsed = 0;
  const auto* end = text->data() + text->size();
  const auto read = std::from_chars(text->data(), end, parsed);
  if (read.ec == std::errc() && read.ptr == end && parsed >= min && parsed <= max)
    return parsed;
  return make_error(errc::malformed, std::string(name) + " must be a number from "
                                         + std::to_string(min) + " to " + std::to_string(max));
}

result<bool> url_parameters::flag(std::string_view name, std::string_view only) const {
  const auto text = find(name);
  if (!text || *text == only) return text.has_value();
  return make_error(errc::malformed, std::string(name) + " can only be " + std::string(only));
}

constexpr std::uint64_t max_timeout_ms = 300'000;

result<freshness> url_parameters::freshness() const {
  gateway::freshness required;
  if (query.empty()) return required;
  if (const auto level = find("consistency"); level == "local")
    required.level = consistency::local;
  else if (level == "latest")
    required.level = consistency::latest;
  else if (level && level != "bounded")
    return make_error(errc::malformed, "consistency must be local, bounded or latest");
  TALLYMESH_TRY(const auto min_height, number("min_height", 0, 0, INT64_MAX));
  // A read at a height needs that block, so it waits for it as for `min_height`.
  TALLYMESH_TRY(const auto at, number("at", 0, 0, INT64_MAX));
  required.min_height = std::max(min_height, at);
  TALLYMESH_TRY(const auto timeout_ms,
                number("timeout_ms", required.timeout.count(), 1, max_timeout_ms));
  required.timeout = std::chrono::milliseconds(timeout_ms);
  return required;
}

result<wait_options> url_parameters::wait(wait_for otherwise) const {
  wait_options options{otherwise};
  if (const auto text = find("wait")) {
    if (*text != "accepted" && *text != "finalized")
      return make_error(errc::malformed, "wait must be accepted or finalized");
    options.until = *text == "finalized" ? wait_for::finalized : wait_for::accepted;
  }
  TALLYMESH_TRY(const auto timeout_ms,
                number("timeout_ms", options.timeout.count(), 1, max_timeout_ms));
  options.timeout = std::chrono::milliseconds(timeout_ms);
  return options;
}

workload by_body_length(const call& handled) {
  return handled.request.body.size() > max_quick_bytes ? workload::bulk : workload::quick;
}

void continue_on(workload kind, const call_ptr& handled, const responder& respond,
                 std::function<result<void>()> step) {
  const auto account = handled->caller.share_name();
  auto slot = handled->api.reserve(kind, account);
  if (!slot) return respond(slot.error());
  // Both lambdas hold the slot, because `read` may repeat the inner one on an archive worker
  // after the outer one has ended.
  handled->api.run(kind, account, respond,
                   [&api = handled->api, account, respond, step = std::move(step),
                    slot_in_use = std::move(*slot)] {
                     api.read(account, respond, [step, slot_in_use] { return step(); });
                   });
}

result<call_ptr> reauthenticated(const call& handled) {
  auto renewed = std::make_shared<call>(handled);
  TALLYMESH_TRY(auto account,
                handled.api.reauthenticate(handled.token, handled.request.certificate));
  renewed->caller = handled.caller.with_rights(std::move(account));
  return call_ptr(std::move(renewed));
}

result<void> when_fresh(const freshness& required, workload kind, const call_ptr& handled,
                        const responder& respond, call_step step) {
  TALLYMESH_TRY(const bool is_fresh, handled->api.is_fresh(required));
  if (is_fresh) return step(handled);
  handled->api.await_tables(required, [=](result<void> waited) {
    if (!waited) return respond(waited.error());
    continue_on(kind, handled, respond, [=]() -> result<void> {
      TALLYMESH_TRY(const auto renewed, reauthenticated(*handled));
      return step(renewed);
    });
  });
  return {};
}

result<boost::json::value> json_in(const call& handled, std::size_t max_bytes) {
  if (handled.request.body.size() > max_bytes)
    return make_error(errc::too_large,
                      "the body has more than " + std::to_string(max_bytes) + " bytes");
  return text::parse_json(handled.request.body);
}

unsigned status_of(const error& failure) {
  switch (failure.code) {
  case errc::unauthenticated:
    return 401;
  case errc::forbidden:
    return 403;
  case errc::not_found:
    return 404;
  case errc::conflict:
    return 409;
  case errc::too_large:
    return 413;
  case errc::refused:
    return 422;
  case errc::overloaded:
    return 429;
  case errc::storage:
  case errc::damaged:
  case errc::internal:
    return 500;
  case errc::unavailable:
    return 503;
  default:
    return 400;
  }
}

response problem(const error& failure) {
  return problem(status_of(failure), failure.name(), failure.context);
}

std::string error_event(const error& failure) {
  const api::error_event event{std::string(failure.name()), valid_utf8(failure.context)};
  return "event: error\ndata: " + api::to_json(event) + "\n\n";
}

} // namespace tallymesh::gateway
