// From the result of an operation to what an answer in XML says.
#include "configs/xml/exchange.hpp"

#include "messages/results/action_result.hpp"
#include "messages/text/json_out.hpp"

namespace tallymesh::configs::xml {

static answer_code code_of(const error& refusal) {
  if (refusal.reason == to_string(outcome::unknown_contract)
      || refusal.reason == to_string(outcome::unknown_action))
    return answer_code::unknown;
  switch (refusal.code) {
  case errc::conflict:
    return answer_code::reused_id;
  case errc::not_found:
    return answer_code::unknown;
  case errc::forbidden:
    return answer_code::refused;
  case errc::overloaded:
  case errc::unavailable:
  case errc::storage:
  case errc::damaged:
  case errc::internal:
    return answer_code::busy;
  default:
    return answer_code::bad_body;
  }
}

verdict verdict_of(const error& refusal) {
  return {code_of(refusal), std::string(refusal.name()), valid_utf8(refusal.context)};
}

verdict verdict_of(const receipt& executed) {
  const auto detail = valid_utf8(executed.detail);
  // If the contract itself refuses, the detail is the name of its reason, for which the mapping
  // can have a code.
  const bool has_own_code = executed.result == outcome::refused_by_contract;
  verdict out;
  out.code = executed.ok() ? answer_code::done : answer_code::refused;
  if (executed.ok())
    out.outcome = "done";
  else if (has_own_code)
    out.outcome = detail;
  else
    out.outcome = std::string(to_string(executed.result));
  out.reason = out.outcome;
  if (!executed.ok() && !has_own_code && !detail.empty()) out.reason += " (" + detail + ")";
  out.height = executed.height;
  out.position = executed.position;
  const auto text_for = [](const value& x) { return x.is_null() ? "null" : text::text_of(x); };
  for (const auto& event : emitted_events(executed.events))
    for (const auto& [name, each] : event.fields)
      out.events.emplace(event.name + "." + name, text_for(each));
  const auto* returned = result_among(executed.events);
  if (returned == nullptr) return out;
  out.returned.emplace("$returned", text_for(*returned));
  if (const auto* members = returned->as<value_map>())
    for (const auto& [name, each] : *members)
      out.returned.emplace("$returned." + name, text_for(each));
  return out;
}

} // namespace tallymesh::configs::xml
