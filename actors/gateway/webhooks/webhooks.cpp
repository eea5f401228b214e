#include "actors/gateway/webhooks/webhooks.hpp"

#include "storage/ledger/ledger.hpp"

#include "actors/runtime/log.hpp"
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <sodium.h>

namespace tallymesh::gateway {

namespace net = boost::asio;

namespace {

constexpr std::size_t max_ready_bytes = 64 * 1024;
/// How long a change waits to be saved. After a crash, the events that were delivered in this
/// time are sent again.
constexpr std::chrono::seconds save_interval{1};
constexpr std::int64_t report_after_ms = 10 * 60 * 1000;

/// Calls `callback` on the thread that runs `io`.
template <class Callback>
void call_at(net::io_context& io, std::chrono::steady_clock::time_point when,
             Callback callback) {
  const auto timer = std::make_shared<net::steady_timer>(io, when);
  timer->async_wait([timer, pending = std::move(callback)](const auto&) { pending(); });
}

} // namespace

webhooks::webhooks(node_api& api, webhook_settings settings,
                   std::shared_ptr<net::io_context> io)
    : api_(api), node_(api.node), settings_(std::move(settings)),
      tools_(sender_tools::make(api, std::move(io), settings_.allowed)) {}

webhooks::~webhooks() {
  // If the file could not be read, `all_` is empty, and saving would overwrite the webhooks in
  // it.
  if (all_.empty()) return;
  if (const auto saved = save(); !saved) spdlog::error("webhooks: {}", saved.error().context);
}

result<void> webhooks::start() {
  TALLYMESH_TRY(auto stored, load_webhooks(settings_.file));
  for (auto& each : stored) {
    // A recovery uses the heights of lost blocks again, and their new events must not be
    // skipped.
    const auto common = each.at.kept_by(node_.recoveries, each.last_recovery);
    const auto former = std::exchange(each.at, common);
    if (former > common)
      spdlog::warn("webhooks: {} continues at height {}, where the mesh has recovered; later "
                   "events that it got are not on the chain",
                   each.id, common.height);
    all_.push_back(std::make_shared<entry>(entry{std::move(each)}));
  }
  wake();
  return {};
}

void webhooks::wake() {
  if (all_.empty() || is_woken_) return;
  is_woken_ = true;
  net::post(*tools_.io, [this] {
    is_woken_ = false;
    drop_moved();
    for (const auto& each : all_)
      advance(each);
  });
}

void webhooks::advance_soon(const entry_ptr& hook) {
  net::post(*tools_.io, [this, hook] { advance(hook); });
}

/// Reads events or sends the next one, unless the webhook is busy, disabled or paused.
void webhooks::advance(const entry_ptr& hook) {
  disable_if_revoked(*hook);
  if (hook->is_sending || !hook->stored.disabled.empty() || clock::now() < hook->pause_until)
    return;
  if (node_.is_bootstrapping()) return pause(hook, std::chrono::seconds(1));
  // Since the events were read, the account may have lost rights, or rows may have been erased.
  const bool is_ready = hook->next < hook->ready.size() && hook->rules == node_.rules()
                        && !has_erased_since(hook->erased_through);
  if (is_ready) return send(hook);
  read(hook);
}

/// Reads the events behind `hook.at` with the rights of its account, and logs this read. It
/// uses no member, so a worker can call it.
webhooks::reading webhooks::read_events(const node_api& api, const webhook& hook) {
  reading out{.to = hook.at, .rules = api.node.rules()};
  const auto erased_through = api.node.ledger.erasures.unreadable_through();
  const auto trail = std::make_shared<audit_trail>(
      *api.node.audit,
      api::audit_entry{.kind = "subscription",
                       .account = hook.account,
                       .address = webhook_target::from_url(hook.url)->address.host,
                       .interface = "webhook",
                       .action = hook.id},
      /*is_quiet=*/true);
  const requester owner(principal_named(out.rules->mesh(), api.node.name, hook.account), trail);
  out.events = erased_through ? api.events.read(owner, hook.filter, out.to, max_ready_bytes)
                              : erased_through.error();
  if (erased_through) out.erased_through = *erased_through;
  if (const auto logged = trail->commit(); !logged) out.events = logged.error();
  return out;
}

/// Reads on this thread, unless the blocks are in a remote archive. This thread serves all
/// webhooks and must not wait for that, so a worker then repeats the read.
void webhooks::read(const entry_ptr& hook) {
  auto found = read_events(api_, hook->stored);
  if (found.events || !storage::would_wait(found.events.error()))
    return take(hook, std::move(found));
  hook->is_sending = true; // the other webhooks go on meanwhile
  const callback<reading> done = [this, io = std::weak_ptr(tools_.io),
                                  generation = hook->generation,
                                  weak = std::weak_ptr(hook)](result<reading> waited) {
    const auto context = io.lock();
    if (!context) return;
    net::post(*context, [=, this] {
      const auto live_hook = weak.lock();
      if (!live_hook) return; // it was removed
      live_hook->is_sending = false;
      if (!waited) return pause(live_hook, std::chrono::seconds(1));
      if (generation != live_hook->generation) return advance_soon(live_hook);
      take(live_hook, *waited);
    });
  };
  const auto owner = principal_named(node_.rules()->mesh(), node_.name, hook->stored.account);
  api_.run(workload::archive, owner.share_name(), done,
           [&api = api_, stored = hook->stored, done] { done(read_events(api, stored)); });
}

/// Continues with the result of a read. If the archive has failed, that is no fault of the
/// target, and must not count towards disabling the webhook.
void webhooks::take(const entry_ptr& hook, reading outcome) {
  auto& [at, rules, erased_through, found] = outcome;
  if (!found && storage::is_archived(found.error())) { // no failure of the target
    hook->problem = found.error().context;
    return pause(hook, std::chrono::seconds(10));
  }
  if (!found) return failed(hook, found.error().context, {});
  hook->ready = std::move(*found);
  hook->next = 0;
  hook->read_to = at;
  hook->rules = std::move(rules);
  hook->erased_through = erased_through;
  if (!hook->ready.empty()) {
    hook->stored.oldest_ms = hook->ready.front().time_ms;
    return advance_soon(hook);
  }
  hook->stored.oldest_ms = 0;
  // A read covers a limited number of blocks, so we read on as long as the position moves. We
  // do not save it now: after a crash, blocks without wanted events are only read again.
  const auto former = std::exchange(hook->stored.at, at);
  if (former != at) advance_soon(hook);
}

/// If the ledger cannot be read, we assume that rows were erased.
bool webhooks::has_erased_since(block_height erased_through) const {
  const auto now = node_.ledger.erasures.unreadable_through();
  return !now || *now != erased_through;
}

void webhooks::send(const entry_ptr& hook) {
  hook->is_sending = true;
  if (!hook->sender)
    hook->sender.emplace(tools_for(hook->stored.account),
                         *webhook_target::from_url(hook->stored.url));
  hook->sender->send(
      make_message(hook->stored, source_uri(), hook->ready[hook->next], wall_clock_ms(),
                   node_.recoveries),
      [this, generation = hook->generation,
       weak = std::weak_ptr(hook)](const webhook_answer& answer) {
        const auto live_hook = weak.lock();
        if (!live_hook) return; // it was removed
        live_hook->is_sending = false;
        if (generation != live_hook->generation) return advance_soon(live_hook);
        answered(live_hook, answer);
      },
      [this, mark = hook->erased_through] { return has_erased_since(mark); });
}

void webhooks::answered(const entry_ptr& hook, const webhook_answer& answer) {
  if (!answer.is_ok())
    return failed(hook,
                  answer.status == 0 ? answer.failure
                                     : "the target answered " + std::to_string(answer.status),
                  answer);
  delivered(*hook);
  advance_soon(hook);
}

void webhooks::delivered(entry& hook) {
  ++hook.delivered;
  hook.stored.at = hook.ready[hook.next].at;
  ++hook.next;
  const bool is_last = hook.next == hook.ready.size();
  // The read has found nothing wanted between its last event and `read_to`, so we skip that.
  if (is_last) hook.stored.at = hook.read_to;
  hook.stored.oldest_ms = is_last ? 0 : hook.ready[hook.next].time_ms;
  if (hook.is_reported) spdlog::info("webhooks: {} accepts events again", hook.stored.id);
  hook.is_reported = false;
  hook.stored.retries = {};
  hook.problem.clear();
  save_soon();
}

void webhooks::failed(const entry_ptr& hook, std::string problem,
                      const webhook_answer& answer) {
  constexpr unsigned gone = 410;
  constexpr std::uint32_t jitter_steps = 1001;
  auto& stored = hook->stored;
  ++hook->failed;
  hook->problem = std::move(problem);
  hook->ready.clear(); // the next attempt reads them again, with current rights
  hook->next = 0;
  save_soon();
  if (answer.status == gone) return disable(*hook, hook->problem);
  if (stored.retries.waited_ms >= report_after_ms && !hook->is_reported) {
    hook->is_reported = true;
    spdlog::warn("webhooks: {} has not accepted an event for {} minutes: {}", stored.id,
                 stored.retries.waited_ms / 60'000, hook->problem);
  }
  const auto time = stored.retries.failed(
      randombytes_uniform(jitter_steps) / double(jitter_steps - 1), answer.retry_after);
  if (!time) return disable(*hook, "no success in 75 hours: " + hook->problem);
  pause(hook, *time);
}

void webhooks::pause(const entry_ptr& hook, clock::duration time) {
  hook->pause_until = clock::now() + time;
  call_at(*tools_.io, hook->pause_until, [this, weak = std::weak_ptr(hook)] {
    if (const auto live_hook = weak.lock()) advance(live_hook);
  });
}

void webhooks::disable(entry& hook, const std::string& reason) {
  hook.stored.disabled = reason;
  spdlog::error(
      "webhooks: {} gets no more events ({}); to continue: tally node webhook replay {}",
      hook.stored.id, reason, hook.stored.id);
}

/// Why the webhook has lost its right to events. Empty as long as its account is an enabled
/// administrator, its party has not moved, and its token is valid. Scopes do not count here:
/// each read leaves out what the account may not see.
std::string webhooks::why_revoked(const webhook& hook) const {
  const auto owner = principal_named(node_.rules()->mesh(), node_.name, hook.account);
  if (!owner.barred.empty()) return owner.barred;
  if (owner.moved_height > hook.moved_height) return owner.party + " has moved";
  if (!owner.manages(owner.party)) return hook.account + " is no longer an administrator";
  if (!node_.is_token_valid(hook.token_hash))
    return "the token of " + hook.account + " that added it was replaced or has expired";
  return {};
}

void webhooks::disable_if_revoked(entry& hook) {
  // A node that bootstraps does not know the present accounts.
  if (!hook.stored.disabled.empty() || node_.is_bootstrapping()) return;
  const auto reason = why_revoked(hook.stored);
  if (reason.empty()) return;
  disable(hook, reason);
  save_soon();
}

/// Ends what is under way for a webhook that is no longer in `all_`.
void webhooks::drop(const entry_ptr& hook) {
  ++hook->generation;
  hook->stored.disabled = "removed";
}

/// Webhooks do not move with their party, and must not resume when it returns.
void webhooks::drop_moved() {
  const auto in_force = node_.rules();
  if (in_force == checked_rules_) return;
  checked_rules_ = in_force;
  // We iterate over a copy, because the loop removes from `all_`.
  for (const auto& hook : std::vector(all_)) {
    if (node_.moved_height_of(hook->stored.account) <= hook->stored.moved_height) continue;
    spdlog::info("webhooks: removed {}, because the party of {} has moved or left",
                 hook->stored.id, hook->stored.account);
    std::erase(all_, hook);
    drop(hook);
    save_soon();
  }
}

/// A hosted party must not reach what the node's operator has opened for its own party.
sender_tools webhooks::tools_for(const std::string& account) const {
  auto tools = tools_;
  if (const std::string party(party_of(account)); party != node_.name) {
    tools.allowed = settings_.allowed_for_hosted;
    tools.share = "@" + party;
  }
  return tools;
}

void webhooks::save_soon() {
  if (is_save_due_) return;
  is_save_due_ = true;
  call_at(*tools_.io, clock::now() + save_interval, [this] {
    is_save_due_ = false;
    const auto saved = save();
    if (!saved && !has_save_failed_)
      spdlog::error("webhooks: {}; after a restart, events may come again",
                    saved.error().context);
    has_save_failed_ = !saved;
  });
}

result<void> webhooks::save() {
  std::vector<webhook> stored;
  for (const auto& each : all_)
    stored.emplace_back(each->stored).last_recovery =
        node_.recoveries.empty() ? digest() : node_.recoveries.back().block->id;
  return save_webhooks(settings_.file, stored);
}

std::string webhooks::source_uri() const {
  return "tallymesh://" + settings_.mesh + "/" + node_.name;
}

std::vector<webhook_counts> webhooks::counts() const {
  std::vector<webhook_counts> out;
  for (const auto& each : all_)
    out.push_back({each->stored.id, each->stored.account, each->delivered, each->failed,
                   each->stored.oldest_ms});
  return out;
}

} // namespace tallymesh::gateway
