// What administrators ask of the actor `webhooks`, and what it answers. Value types; any
// thread.
#pragma once

#include "actors/gateway/events/event_reader.hpp"

namespace tallymesh::gateway {

struct webhook_status {
  std::string id, url, account;
  event_filter filter;
  std::string disabled; ///< why it gets no more events; empty if it does
  std::string problem;  ///< of the last attempt; empty if it succeeded
  event_place delivered_to;
  std::int64_t oldest_undelivered_ms = 0; ///< 0: there is none
  std::vector<std::string> public_keys{};
  std::string secret{}; ///< only when it is new
};

struct webhook_answer {
  unsigned status = 0;   ///< of HTTP; 0: there is no answer
  std::string failure{}; ///< why there is none
  std::optional<std::chrono::seconds> retry_after{};

  bool is_ok() const { return status >= 200 && status < 300; }
};

// `party`: the caller's. A request finds only the webhooks of its accounts.

struct list_webhooks {
  std::string party;
  callback<std::vector<webhook_status>> done;
};
struct add_webhook {
  principal owner;
  std::string url;
  event_filter filter;
  event_place after;
  callback<webhook_status> done;
};
struct remove_webhook {
  std::string party, id;
  callback<webhook_status> done;
};
/// Enables it, and continues at `first`, or at the first event that was not delivered.
struct replay_webhook {
  std::string id;
  principal caller;
  std::optional<event_place> first;
  callback<webhook_status> done;
};
struct rotate_webhook_key {
  std::string party, id;
  callback<webhook_status> done;
};
struct test_webhook {
  std::string party, id;
  callback<webhook_answer> done;
};
using webhook_request = std::variant<list_webhooks, add_webhook, remove_webhook, replay_webhook,
                                     rotate_webhook_key, test_webhook>;

/// For the metrics.
struct webhook_counts {
  std::string id, account;
  std::uint64_t delivered = 0, failed = 0; ///< since the start
  std::int64_t oldest_undelivered_ms = 0;
};

} // namespace tallymesh::gateway
