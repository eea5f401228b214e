// The events of the chain as a stream of server-sent events, and the webhooks that send them to
// other programs.
#include "actors/gateway/rest/forms.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::gateway::rest {

namespace {

/// An id without data: the client continues there after an interruption.
std::string position_marker(const backend& node, event_place place) {
  return "id: " + place.to_text(node.recoveries) + "\n\n";
}

std::string batch_text(const backend& node, event_batch batch, event_place place) {
  std::string text;
  if (batch.blocks_behind > 0)
    text =
        "event: behind\ndata: " + api::to_json(api::behind_event{batch.blocks_behind}) + "\n\n";
  for (auto& event : batch.events) {
    text.append("id: ").append(event.at.to_text(node.recoveries));
    text.append("\nevent: ").append(event.kind()).append("\ndata: ");
    text::json_out data(text);
    api::write(data, published(std::move(event)));
    text += "\n\n";
  }
  return text.empty() ? position_marker(node, place) : text;
}

struct event_stream : event_subscription {
  bool has_failed = false;
};

result<std::shared_ptr<event_stream>> subscription_in(const call& handled) {
  const auto stream =
      std::make_shared<event_stream>(event_stream{{handled.caller, handled.token}});
  TALLYMESH_TRY(const auto required, handled.freshness());
  stream->level = required.level;
  // A browser reconnects with the same URL, and says in the header Last-Event-ID how far it has
  // come. So the header overrides `after`.
  const auto& last_seen = handled.request.last_event_id;
  TALLYMESH_TRY(stream->filter, event_filter_in(handled));
  TALLYMESH_TRY(stream->at,
                handled.api.events.begin(last_seen.empty() ? handled.find("after").value_or("")
                                                           : last_seen));
  return stream;
}

result<api::event_page> event_page(const backend& node, event_batch batch, event_place place) {
  TALLYMESH_TRY(const auto head, node.ledger.head());
  // `place` can lie inside its block, so only the blocks before that one are complete.
  api::event_page page{.next = place.to_text(node.recoveries),
                       .height = std::min(place.height - 1, head.height)};
  for (auto& event : batch.events)
    page.events.push_back({event.at.to_text(node.recoveries),
                           std::string(event.kind()),
                           {published(std::move(event))}});
  return page;
}

api::webhook published_webhook(const backend& node, const webhook_status& hook) {
  const auto& filter = hook.filter;
  const char* const enabled_state = hook.problem.empty() ? "active" : "failing";
  api::webhook out{.id = hook.id,
                   .url = hook.url,
                   .account = hook.account,
                   .contract = if_set(filter.contract),
                   .tables = filter.tables,
                   .kinds = filter.kinds,
                   .state = hook.disabled.empty() ? enabled_state : "disabled",
                   .problem = hook.disabled.empty() ? hook.problem : hook.disabled,
                   .after = hook.delivered_to.to_text(node.recoveries),
                   .oldest_undelivered_ms = hook.oldest_undelivered_ms,
                   .public_keys = hook.public_keys,
                   .secret = if_set(hook.secret)};
  const auto rules = node.rules();
  if (const auto* table = filter.record ? rules->find_table(filter.tables.front()) : nullptr)
    if (const auto key = decoded_key(*table, *filter.record))
      out.record = api::key_values{*key};
  return out;
}

callback<webhook_status> sending_webhook(const call& handled,
                                         const callback<api::webhook>& respond) {
  return respond.after<webhook_status>(
      std::bind_front(published_webhook, std::cref(handled.api.node)));
}

} // namespace

result<response> stream_events(const call& handled) {
  auto& api = handled.api;
  TALLYMESH_TRY(const auto head, api.node.ledger.head());
  TALLYMESH_TRY(const auto stream, subscription_in(handled));
  response opened{200, "text/event-stream",
                  "retry: 1000\n: " + api.node.name + " is at height "
                      + std::to_string(head.height) + "\n"
                      + position_marker(api.node, stream->at)};
  opened.headers.emplace_back("X-Accel-Buffering", "no"); // nginx would hold events back
  opened.more = [&api, stream](auto take) {
    if (stream->has_failed) return take(std::nullopt);
    api.next_events(stream, [&api, stream, take](result<event_batch> batch) {
      stream->has_failed = !batch;
      if (!batch) return take(error_event(batch.error()));
      if (batch->is_last) return take(std::nullopt);
      take(batch_text(api.node, std::move(*batch), stream->at));
    });
  };
  return opened;
}

result<void> poll_events(const call_ptr& handled, const callback<api::event_page>& respond) {
  TALLYMESH_TRY(const auto poll, subscription_in(*handled));
  TALLYMESH_TRY(const auto wait_ms, handled->number("wait_ms", 0, 0, 60'000));
  poll->poll_for = std::chrono::milliseconds(wait_ms);
  handled->api.next_events(
      poll, respond.after<event_batch>([&node = handled->api.node, poll](event_batch batch) {
        return event_page(node, std::move(batch), poll->at);
      }));
  return {};
}

result<void> get_webhooks(const call_ptr& handled, const callback<api::webhook_list>& respond) {
  handled->api.manage_webhooks(
      list_webhooks{handled->caller.party,
                    respond.after<std::vector<webhook_status>>(
                        [&node = handled->api.node](const std::vector<webhook_status>& hooks) {
                          api::webhook_list list;
                          for (const auto& hook : hooks)
                            list.push_back(published_webhook(node, hook));
                          return list;
                        })});
  return {};
}

result<void> post_webhook(const call_ptr& handled, const responder& respond) {
  TALLYMESH_TRY(auto filter, event_filter_in(*handled));
  // A webhook that selects rows and names no kinds does not get all kinds: the event for the
  // end of each block would often double the number of requests.
  if (filter.selects_rows() && filter.kinds.empty())
    filter.kinds = {"change", "erase", "delivery", "contract"};
  TALLYMESH_TRY(const auto after,
                handled->api.events.begin(handled->find("after").value_or("")));
  const auto created = respond.after<api::webhook>(
      [](const api::webhook& hook) { return json_response(hook, 201); });
  handled->api.manage_webhooks(add_webhook{handled->caller, handled->find("url").value_or(""),
                                           std::move(filter), after,
                                           sending_webhook(*handled, created)});
  return {};
}

result<void> delete_webhook(const call_ptr& handled, const callback<api::webhook>& respond) {
  handled->api.manage_webhooks(remove_webhook{handled->caller.party, handled->path[0],
                                              sending_webhook(*handled, respond)});
  return {};
}

result<void> replay(const call_ptr& handled, const callback<api::webhook>& respond) {
  std::optional<event_place> first;
  if (const auto id = handled->find("from")) {
    TALLYMESH_TRY(first, event_place::from_text(*id, handled->api.node.recoveries));
  }
  handled->api.manage_webhooks(replay_webhook{handled->path[0], handled->caller, first,
                                              sending_webhook(*handled, respond)});
  return {};
}

result<void> rotate_key(const call_ptr& handled, const callback<api::webhook>& respond) {
  handled->api.manage_webhooks(rotate_webhook_key{handled->caller.party, handled->path[0],
                                                  sending_webhook(*handled, respond)});
  return {};
}

result<void> send_test(const call_ptr& handled, const callback<api::webhook_test>& respond) {
  handled->api.manage_webhooks(
      test_webhook{handled->caller.party, handled->path[0],
                   respond.after<webhook_answer>([](const webhook_answer& answer) {
                     return api::webhook_test{answer.is_ok(), answer.status, answer.failure};
                   })});
  return {};
}

} // namespace tallymesh::gateway::rest
