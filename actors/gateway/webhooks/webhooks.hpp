// The webhooks of this node. Each gets the events that its account may read, in order, and the
// next one only after it has accepted the last: README.md describes it. Owned by `service`; any
// thread. One thread of its own reads events and sends them; it never waits for a target.
#pragma once

#include "actors/gateway/events/event_source.hpp"
#include "actors/gateway/webhooks/sender.hpp"

#include <atomic>
#include <thread>

namespace tallymesh::gateway {

struct webhook_settings {
  std::filesystem::path file; ///< where they are kept
  std::string mesh;           ///< its name
  configs::webhook_targets allowed{};
};

class webhooks {
public:
  /// `node` and `source` must outlive this object.
  webhooks(const backend& node, const event_source& source, webhook_settings settings);
  ~webhooks(); ///< stops
  webhooks(const webhooks&) = delete;
  webhooks& operator=(const webhooks&) = delete;

  /// Reads the file and begins to send. Errors: those of load_webhooks.
  result<void> start();
  /// Call it when `source` has a new block. Fast.
  void wake();
  /// Does not wait for targets.
  void stop();

  /// Answers the requests for /v1/webhooks and below (requests.cpp).
  void handle(const reading_call& from, const answer_function& answer);

  struct counts {
    std::string id;
    std::uint64_t delivered = 0, failed = 0; ///< since the start
    std::int64_t oldest_ms = 0; ///< time of the first undelivered event; 0: there is none
  };
  std::vector<counts> look() const;

private:
  using clock = std::chrono::steady_clock;
  struct entry {
    webhook kept;
    std::optional<webhook_sender> sender{};
    std::vector<chain_event> ready{}; ///< read, but not delivered: from `next` on
    std::size_t next = 0;
    event_place read_to{};               ///< where `ready` ends
    contracts::contract_set_ptr rules{}; ///< with which it was read
    block_height erased_through = 0;     ///< of the ledger, when it was read
    bool is_busy = false;                ///< it reads or sends
    std::uint64_t turn = 0;              ///< changes when what it does must not count
    clock::time_point pause_until{};
    std::string problem{};    ///< of the last attempt; empty: it succeeded
    bool is_reported = false; ///< the log says that it fails for long
    std::uint64_t delivered = 0, failed = 0;
  };
  using entry_ptr = std::shared_ptr<entry>;

  // On the own thread. Those that take a lock need it locked.
  void advance(const entry_ptr& on);
  void advance_soon(const entry_ptr& on);
  void read(const entry_ptr& on);
  void send(const entry_ptr& on);
  bool has_erased_since(block_height erased_through) const;
  void pause(const entry_ptr& on, clock::duration time);
  void answered(const entry_ptr& on, const webhook_answer& answer);
  void delivered(entry& on);
  void failed(const entry_ptr& on, std::string why, const webhook_answer& answer);
  void disable(entry& on, const std::string& why);
  std::string why_revoked(const webhook& hook) const;
  void disable_if_revoked(entry& on);
  void save_soon();

  // requests.cpp. All but `perform` need `mutex_` locked.
  std::optional<response> perform(const reading_call& from, const answer_function& later);
  response list(const reading_call& from) const;
  response add(const reading_call& from);
  response remove(const reading_call& from, const entry_ptr& which);
  response replay(const reading_call& from, const entry_ptr& which);
  response rotate(const reading_call& from, const entry_ptr& which);
  void test(const entry& which, const answer_function& answer) const;
  entry_ptr find(std::string_view id) const;

  result<void> save();
  std::string source_uri() const;

  const backend& node_;
  const event_source& source_;
  const webhook_settings settings_;
  const sender_tools tools_;
  std::thread thread_;
  std::atomic<bool> is_woken_{false};

  mutable std::mutex mutex_; // guards all below
  std::vector<entry_ptr> all_;
  bool is_save_due_ = false, has_save_failed_ = false;
};

} // namespace tallymesh::gateway
