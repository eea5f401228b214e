// Subscribers of server-sent events. Each reads the chain from its own place, so a slow one
// needs no more memory than a fast one. Owned by `service`; any thread.
#pragma once

#include "actors/gateway/events/event_source.hpp"

#include <chrono>
#include <list>

namespace tallymesh::gateway {

struct event_settings {
  std::chrono::milliseconds heartbeat{15'000};
  std::size_t part_bytes = 64 * 1024; ///< a part of a stream ends when it is this long
};

struct event_hooks {
  /// As service_hooks.
  std::function<bool(const std::string& account, std::function<void()>)> run;
  std::function<void(std::chrono::steady_clock::time_point)> wake_at;
};

class event_streams : public std::enable_shared_from_this<event_streams> {
public:
  using time_point = std::chrono::steady_clock::time_point;

  /// `node` and `source` must outlive this object.
  event_streams(const backend& node, const event_source& source, event_settings settings,
                event_hooks hooks)
      : node_(node), source_(source), settings_(settings), hooks_(std::move(hooks)) {}

  /// Begins after the event `last_seen`, or after the query's `after`, or with the next block.
  response open(const reading_call& from, const std::string& token,
                const std::string& last_seen);

  /// Call it when `source` has a new block. Fast.
  void wake() { serve_waiting(); }
  /// Sends heartbeats.
  void expire(time_point now);
  /// Ends all streams.
  void stop();

private:
  using take_function = std::function<void(std::optional<std::string>)>;
  struct subscriber {
    std::string account, token;
    event_filter filter;
    event_place at;
    take_function take = nullptr; ///< for the next part; null while one is written
    time_point sent{};            ///< the last part
    bool has_ended = false;
  };
  using subscriber_ptr = std::shared_ptr<subscriber>;

  void advance(const subscriber_ptr& who);
  result<std::string> read(subscriber& who);
  void wait(const subscriber_ptr& who);
  std::list<subscriber_ptr> take_affected();
  void serve_waiting();

  const backend& node_;
  const event_source& source_;
  const event_settings settings_;
  const event_hooks hooks_;
  std::mutex mutex_; // guards all below
  std::list<subscriber_ptr> waiting_;
  block_height served_ = 0; ///< the last block that `take_affected` saw
  bool is_serving_ = false, is_stopped_ = false;
};

} // namespace tallymesh::gateway
