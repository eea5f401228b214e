#include "actors/gateway/events/event_streams.hpp"

#include "actors/gateway/api/answers.hpp"
#include "storage/ledger.hpp"

namespace tallymesh::gateway {

namespace {

constexpr block_height far_behind = 100;
constexpr std::chrono::milliseconds try_again{100};

/// An id without data: the client continues there after an interruption.
std::string mark(event_place at, const backend& node) {
  return "id: " + at.to_text(node.recoveries) + "\n\n";
}

void append(std::string& out, const chain_event& x, const backend& node) {
  out.append("id: ").append(x.at.to_text(node.recoveries)).append("\nevent: ").append(x.kind);
  out.append("\ndata: ").append(x.data).append("\n\n");
}

std::string error_event(const error& why) {
  std::string out = "event: error\ndata: ";
  json_out json(out);
  json.begin_object().field("code", to_string(why.code)).field("detail", why.context);
  json.end_object();
  return out += "\n\n";
}

} // namespace

response event_streams::open(const reading_call& from, const std::string& token,
                             const std::string& last_seen) {
  auto filter = event_filter_in(from);
  if (auto* refused = std::get_if<response>(&filter)) return std::move(*refused);
  const auto head = node_.ledger.head();
  if (!head) return problem(head.error());
  const auto* after = from.what.find("after");
  const auto start = source_.begin(last_seen.empty() && after ? *after : last_seen);
  if (!start) return problem(start.error());
  const auto who = std::make_shared<subscriber>(subscriber{
      from.who.full_name(), token, std::get<event_filter>(std::move(filter)), *start});
  response out;
  out.content_type = "text/event-stream";
  out.headers.emplace_back("X-Accel-Buffering", "no"); // nginx would hold events back
  out.body = "retry: 1000\n: " + node_.node + " is at height " + std::to_string(head->height)
             + "\n" + mark(*start, node_);
  out.more = [self = shared_from_this(), who](take_function take) {
    who->take = std::move(take);
    who->sent = std::chrono::steady_clock::now();
    if (who->has_ended || !self->hooks_.run(who->account, [self, who] { self->advance(who); }))
      self->wait(who);
  };
  return out;
}

result<std::string> event_streams::read(subscriber& of) {
  if (!node_.authenticate(of.token))
    return make_error(errc::forbidden, "the token is no longer valid");
  TALLYMESH_TRY(const auto head, node_.ledger.head());
  std::string out;
  if (of.at.height <= head.height && head.height - of.at.height >= far_behind)
    out = "event: behind\ndata: {\"blocks\":" + std::to_string(head.height + 1 - of.at.height)
          + "}\n\n";
  TALLYMESH_TRY(const auto events,
                source_.read(of.account, of.filter, of.at, settings_.part_bytes));
  for (const auto& each : events)
    append(out, each, node_);
  if (out.empty() && of.at.height <= head.height) out = mark(of.at, node_);
  return out;
}

/// Sends the next part, or waits until there is one.
void event_streams::advance(const subscriber_ptr& who) {
  const auto text = read(*who);
  if (text && text->empty()) return wait(who);
  who->has_ended = !text;
  std::exchange(who->take, nullptr)(text ? *text : error_event(text.error()));
}

void event_streams::wait(const subscriber_ptr& who) {
  std::unique_lock lock(mutex_);
  if (is_stopped_ || who->has_ended) {
    lock.unlock();
    return std::exchange(who->take, nullptr)(std::nullopt);
  }
  waiting_.push_back(who);
  const auto next = who->at.height; // before another thread serves it
  const auto beat = who->sent + settings_.heartbeat;
  lock.unlock();
  hooks_.wake_at(beat);
  // A block can have been stored since the subscriber's last look.
  if (source_.newest() >= next) serve_waiting();
}

/// Removes the waiting subscribers for which new blocks may have events. The others skip these
/// blocks without reading them; their tokens are checked after each heartbeat.
std::list<event_streams::subscriber_ptr> event_streams::take_affected() {
  std::unique_lock lock(mutex_);
  is_serving_ = false; // before the ledger is read, so that a later block starts a new task
  const auto served = served_;
  lock.unlock();
  const auto changed = source_.changed_after(served);
  lock.lock();
  if (!changed) return std::exchange(waiting_, {});
  served_ = changed->last;
  std::list<subscriber_ptr> affected;
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    const auto here = at++;
    auto& who = **here;
    if (who.at.height > changed->last) continue;
    if (who.at.height < changed->first || who.filter.may_match(changed->names))
      affected.splice(affected.end(), waiting_, here);
    else
      who.at = {changed->last + 1, 0};
  }
  return affected;
}

/// One task serves all who wait, for all blocks that are stored until it begins. If there is no
/// room for the task, it is tried again later.
void event_streams::serve_waiting() {
  {
    const std::lock_guard lock(mutex_);
    if (is_serving_ || waiting_.empty()) return;
    is_serving_ = true;
  }
  const bool taken = hooks_.run("(events)", [self = shared_from_this()] {
    for (const auto& who : self->take_affected())
      self->advance(who);
  });
  if (taken) return;
  {
    const std::lock_guard lock(mutex_);
    is_serving_ = false;
  }
  hooks_.wake_at(std::chrono::steady_clock::now() + try_again);
}

void event_streams::expire(time_point now) {
  std::list<subscriber_ptr> due;
  std::optional<time_point> next;
  {
    const std::lock_guard lock(mutex_);
    for (auto at = waiting_.begin(); at != waiting_.end();) {
      const auto here = at++;
      const auto beat = (*here)->sent + settings_.heartbeat;
      if (beat <= now)
        due.splice(due.end(), waiting_, here);
      else if (!next || beat < *next)
        next = beat;
    }
  }
  for (const auto& who : due)
    std::exchange(who->take, nullptr)(mark(who->at, node_));
  if (next) hooks_.wake_at(*next);
  serve_waiting(); // if there was no room for the task
}

void event_streams::stop() {
  std::list<subscriber_ptr> all;
  {
    const std::lock_guard lock(mutex_);
    is_stopped_ = true;
    all.swap(waiting_);
  }
  for (const auto& who : all)
    std::exchange(who->take, nullptr)(std::nullopt);
}

} // namespace tallymesh::gateway
