// What administrators ask of the webhooks.
#include "actors/gateway/webhooks/webhooks.hpp"
#include "messages/base/overload.hpp"

namespace tallymesh::gateway {

static webhook_status status_of_webhook(const webhook& hook, const std::string& problem,
                                        bool has_new_secret = false) {
  webhook_status status{hook.id,       hook.url, hook.account, hook.filter,
                        hook.disabled, problem,  hook.at,      hook.oldest_ms};
  // The first key is the current one. The former one is listed until its overlap ends.
  for (const auto& each : hook.keys)
    if (&each == &hook.keys.front() || wall_clock_ms() < hook.former_key_until_ms)
      status.public_keys.push_back(public_text(each));
  if (has_new_secret) status.secret = secret_text(hook.keys.front()); // once, like a token
  return status;
}

void webhooks::handle(const webhook_request& request) {
  // Rights are otherwise checked only when a webhook advances. We check them now, so that the
  // administrator sees the present state.
  drop_moved();
  for (const auto& each : all_)
    disable_if_revoked(*each);
  std::visit(overload{[&](const test_webhook& asked) { test(asked); },
                      [&](const auto& asked) { asked.done(perform(asked)); }},
             request);
}

result<webhooks::entry_ptr> webhooks::find(const std::string& party,
                                           const std::string& id) const {
  for (const auto& each : all_)
    if (each->stored.id == id && party_of(each->stored.account) == party) return each;
  return make_error(errc::not_found, "there is no webhook '" + id.substr(0, 64) + "'");
}

result<void> webhooks::replace(entry& hook, webhook changed) {
  std::swap(hook.stored, changed);
  auto saved = save();
  if (!saved) std::swap(hook.stored, changed);
  return saved;
}

result<std::vector<webhook_status>> webhooks::perform(const list_webhooks& request) const {
  std::vector<webhook_status> statuses;
  for (const auto& each : all_)
    if (party_of(each->stored.account) == request.party)
      statuses.push_back(status_of_webhook(each->stored, each->problem));
  return statuses;
}

result<void> webhooks::check_room(const principal& owner) const {
  std::size_t of_party = 0, of_hosted = 0;
  for (const auto& each : all_) {
    if (party_of(each->stored.account) == owner.party) ++of_party;
    if (party_of(each->stored.account) != node_.name) ++of_hosted;
  }
  if (of_party >= (owner.is_hosted() ? max_party_webhooks : max_webhooks))
    return make_error(errc::conflict, owner.party + " has " + std::to_string(of_party)
                                          + " webhooks; remove one first");
  if (owner.is_hosted() && of_hosted >= max_hosted_webhooks)
    return make_error(errc::conflict, "the parties at this node have "
                                          + std::to_string(of_hosted)
                                          + " webhooks; read /v1/events instead");
  return {};
}

result<webhook_status> webhooks::perform(const add_webhook& request) {
  const auto target = webhook_target::from_url(request.url);
  if (!target)
    return make_error(errc::malformed, "url must be such as https://example.com/events, "
                                       "without a user and without a fragment");
  // A name is looked up for each connection, an address can be checked now.
  const auto address = configs::ip_address_from_text(target->address.host);
  if (const auto reason =
          address ? why_refused(*target, *address, tools_for(request.owner.full_name()).allowed)
                  : "";
      !reason.empty())
    return make_error(errc::forbidden, reason);
  TALLYMESH_CHECK(check_room(request.owner));
  std::array<std::uint8_t, 6> id;
  random_bytes(id);
  auto& added = all_.emplace_back(std::make_shared<entry>())->stored;
  added.id = to_hex(id);
  added.url = request.url;
  added.account = request.owner.full_name();
  added.token_hash = request.owner.token_hash;
  added.moved_height = request.owner.moved_height;
  added.filter = request.filter;
  added.at = request.after;
  added.keys = {{signing_key::generate()}};
  if (const auto saved = save(); !saved) {
    all_.pop_back();
    return saved.error();
  }
  wake();
  return status_of_webhook(added, {}, /*has_new_secret=*/true);
}

result<webhook_status> webhooks::perform(const remove_webhook& request) {
  TALLYMESH_TRY(const auto hook, find(request.party, request.id));
  const auto before = all_;
  std::erase(all_, hook);
  if (const auto saved = save(); !saved) {
    all_ = before;
    return saved.error();
  }
  drop(hook);
  return status_of_webhook(hook->stored, {});
}

result<webhook_status> webhooks::perform(const replay_webhook& request) {
  TALLYMESH_TRY(const auto hook, find(request.caller.party, request.id));
  auto changed = hook->stored;
  // A webhook is disabled when its token is replaced. Its account can bind it to the new one.
  if (changed.account == request.caller.full_name())
    changed.token_hash = request.caller.token_hash;
  if (const auto reason = why_revoked(changed); !reason.empty())
    return make_error(errc::forbidden,
                      reason
                          + "; only this account can continue the webhook. Remove it, and add "
                            "your own after event "
                          + changed.at.to_text(node_.recoveries));
  // Heights and events count from 1, so "0-0" replays everything.
  if (const auto& first = request.first) // `at` is the position before it
    changed.at = {std::max<block_height>(first->height, 1), std::max(first->number, 1u) - 1};
  changed.retries = {};
  changed.disabled.clear();
  TALLYMESH_CHECK(replace(*hook, std::move(changed)));
  ++hook->generation;
  hook->ready.clear();
  hook->next = 0;
  hook->pause_until = {};
  hook->problem.clear();
  advance_soon(hook);
  return status_of_webhook(hook->stored, {});
}

result<webhook_status> webhooks::perform(const rotate_webhook_key& request) {
  constexpr std::chrono::milliseconds overlap = std::chrono::hours(24);
  TALLYMESH_TRY(const auto hook, find(request.party, request.id));
  auto changed = hook->stored;
  changed.keys = {{signing_key::generate()}, changed.keys.front()};
  changed.former_key_until_ms = wall_clock_ms() + overlap.count();
  TALLYMESH_CHECK(replace(*hook, std::move(changed)));
  return status_of_webhook(hook->stored, hook->problem, /*has_new_secret=*/true);
}

/// Over a connection of its own, so that it does not wait for an event that hangs.
void webhooks::test(const test_webhook& request) const {
  const auto hook = find(request.party, request.id);
  if (!hook) return request.done(hook.error());
  const auto& stored = (*hook)->stored;
  const auto now_ms = wall_clock_ms();
  webhook_sender(tools_for(stored.account), *webhook_target::from_url(stored.url))
      .send(make_message(stored, source_uri(), {{}, now_ms}, now_ms), request.done);
}

} // namespace tallymesh::gateway
