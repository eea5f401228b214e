#include "messages/results/action_result.hpp"

#include "messages/encoding/encoding.hpp"

namespace tallymesh {

namespace {

/// A result is concealed in two steps, each of which replaces fields by their digest. `whole`
/// has {read, salt, value}. `without_sources` has {salt, value}, where the new salt is the
/// digest of the old `read` and `salt`. `concealed` has {digest}, of those two. `events_digest`
/// hashes only the last form, so neither step changes it. The number of fields tells the forms
/// apart.
enum class result_form : std::uint8_t { none, concealed, without_sources, whole };

result_form form_of_result(const std::vector<event>& events) {
  if (events.empty() || !events.back().name.empty()) return result_form::none;
  switch (events.back().fields.size()) {
  case 1:
    return result_form::concealed;
  case 2:
    return result_form::without_sources;
  case 3:
    return result_form::whole;
  default:
    return result_form::none;
  }
}

value digest_of_fields(const value_map& fields) {
  return to_bytes(hash(digest_kind::event, encode(fields)).raw);
}

} // namespace

bytes result_source(std::string_view table, bytes_view key) {
  auto source = to_bytes(as_bytes(table));
  source.push_back(0);
  source.insert(source.end(), key.begin(), key.end());
  return source;
}

void add_result(receipt& executed, value returned, const std::set<bytes>& sources,
                const digest& secret) {
  const auto position = std::to_string(executed.position);
  const auto salt = hash(digest_kind::event, {secret.raw, as_bytes(position)});
  // The fields are in the order of their names, as a value_map needs. The functions below rely
  // on "read" being the first and "value" the last.
  auto& fields = executed.events.emplace_back().fields;
  fields.emplace_back("read", value_list(sources.begin(), sources.end()));
  fields.emplace_back("salt", to_bytes(bytes_view(salt.raw).first(16)));
  fields.emplace_back("value", std::move(returned));
}

std::span<const event> emitted_events(const std::vector<event>& events) {
  if (form_of_result(events) == result_form::none) return events;
  return std::span(events).first(events.size() - 1);
}

const value* result_among(const std::vector<event>& events) {
  const auto form = form_of_result(events);
  const bool has_value = form == result_form::without_sources || form == result_form::whole;
  return has_value ? &events.back().fields.back().second : nullptr;
}

bool has_concealed_result(const std::vector<event>& events) {
  return form_of_result(events) == result_form::concealed;
}

bool has_partial_result(const std::vector<event>& events) {
  const auto form = form_of_result(events);
  return form != result_form::none && form != result_form::whole;
}

std::vector<bytes_view> sources_of_result(const std::vector<event>& events) {
  std::vector<bytes_view> sources;
  if (form_of_result(events) != result_form::whole) return sources;
  if (const auto* listed = events.back().fields.front().second.as<value_list>())
    for (const auto& each : *listed)
      if (const auto* source = each.as<bytes>()) sources.emplace_back(*source);
  return sources;
}

void conceal_sources(std::vector<event>& events) {
  if (form_of_result(events) != result_form::whole) return;
  auto& fields = events.back().fields;
  auto returned = std::move(fields.back());
  fields.pop_back();
  fields = {{"salt", digest_of_fields(fields)}};
  fields.push_back(std::move(returned));
}

bool conceal_result(std::vector<event>& events) {
  conceal_sources(events);
  if (form_of_result(events) != result_form::without_sources) return false;
  auto& fields = events.back().fields;
  fields = {{"digest", digest_of_fields(fields)}};
  return true;
}

void remove_result(receipt& executed) {
  executed.events.resize(emitted_events(executed.events).size());
}

} // namespace tallymesh
