// Receipts and events as both the REST interface and webhooks send them. Pure functions; any
// thread.
#pragma once

#include "actors/gateway/events/event_reader.hpp"
#include "messages/api/events.hpp"

namespace tallymesh::gateway {

/// For members that are left out if they are empty, 0 or false.
template <class T>
std::optional<T> if_set(T content) {
  return content == T() ? std::nullopt : std::optional<T>(std::move(content));
}

/// For a list that is absent if it is empty.
template <class T>
std::optional<std::vector<T>> if_any(std::vector<T> list) {
  return list.empty() ? std::nullopt : std::optional(std::move(list));
}

/// `key`: a list or null.
api::key_or_null published_key(value key);
/// `lane`: name of the lane's node. `events_left_out`: events that were removed from it.
api::receipt published(const receipt& executed, std::string_view lane,
                       std::size_t events_left_out = 0);
/// Not for a test event, which has no data.
api::event_data published(chain_event event);

} // namespace tallymesh::gateway
