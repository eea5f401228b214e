// The typed interface of a node: operations, queries and subscriptions. REST, SOAP, XML and the
// console translate to it, and it knows none of them. Shared by the gateway's actors. Its
// functions read the ledger, so workers call them; callbacks run on any thread of the gateway.
//
// No function waits for a block, because a few waiting clients would occupy all workers of a
// workload. A function reads what the ledger has. If that is not enough, it hands the client to
// the actor `submissions` or `subscriptions`, and returns. The callback then continues on a
// worker if there is more to read.
//
// During such a wait, an account can lose rights, or a row can be erased. So streams and polls
// check the account again for each batch, and receipts are checked for erasures just before
// they leave.
//
// An operation passes through `submit`, `encrypt` (if it has encrypted values),
// `submit_encrypted`, `hand_over` and `await_receipts`; submissions.hpp has the rest of its
// way.
#pragma once

#include "actors/gateway/api/freshness.hpp"
#include "actors/gateway/api/job_requests.hpp"
#include "actors/gateway/api/submissions.hpp"
#include "actors/gateway/api/subscriptions.hpp"
#include "actors/gateway/api/webhook_requests.hpp"
#include "actors/gateway/encryption/encryptor.hpp"
#include "actors/gateway/events/event_source.hpp"
#include "actors/gateway/queries/tables/hashed_tables.hpp"
#include "actors/gateway/scheduling/workload.hpp"

namespace tallymesh::gateway {

struct api_limits {
  std::size_t request_operations = 10'000;
  std::size_t page_bytes = std::size_t{4} << 20;
  std::size_t stream_part_bytes = 64 * 1024, poll_bytes = 1024 * 1024;
  std::chrono::milliseconds heartbeat{15'000};     ///< of a stream without events
  std::size_t requests_in_flight = 512;            ///< the limit of the HTTP server
  std::chrono::milliseconds max_staleness{60'000}; ///< S36.3
  submission_limits submissions{};
  subscription_limits subscriptions{};
  std::size_t import_slice_operations = 2000; ///< what an import submits at once
};

/// How the interface reaches the gateway's actors. A message for one that is down is dropped,
/// which its callback reports.
struct api_ports {
  /// Runs a task on a worker. False if too many are waiting.
  std::function<bool(workload, const std::string& account, std::function<void()>)> run;
  std::function<void(waiting_client_ptr)> submissions;
  std::function<void(waiting_subscriber)> subscriptions;
  std::function<void(waiting_read)> reads;
  std::function<void(webhook_request)> webhooks;
  std::function<void(job_request)> jobs{};
};

/// What the gateway's actors publish for the metrics, which must not wait for them.
class api_counters {
public:
  std::atomic<std::size_t> waiting_operations = 0;
  std::array<std::atomic<std::uint64_t>, 600> responses{}; ///< by HTTP status

  void set_webhooks(std::vector<webhook_counts> counts);
  std::vector<webhook_counts> webhooks() const;

private:
  mutable std::mutex mutex_;
  std::vector<webhook_counts> webhooks_;
};

/// A client's position in the stream of events.
struct event_subscription {
  requester subscriber;
  std::string token; ///< the stream ends with it
  event_filter filter;
  event_place at;
  consistency level = consistency::bounded; ///< unless it is local, it ends at a stale node
  /// If set, the client polls: it gets one larger batch, after this time at the latest.
  std::optional<std::chrono::milliseconds> poll_for{};
};

struct event_batch {
  std::vector<chain_event> events{}; ///< can be empty; then only the position has moved
  block_height blocks_behind = 0;    ///< 0 unless the subscriber is far behind
  bool is_last = false;              ///< the node is stopping
};

struct encrypted_operations {
  std::vector<contracts::checked_operation> operations;
  /// Empty, or for those with encrypted values and an id of the client: clear_request_digest.
  std::vector<std::optional<digest>> clear_requests{};
  std::vector<std::vector<prepared_value>>
      values{}; ///< of each operation, if it is to be signed
};

/// 503, although the reason is "overloaded": the client has not exceeded a share of its own.
error too_busy();

class node_api {
public:
  node_api(backend backing, api_limits chosen, api_ports ports);

  const backend node;
  const api_limits limits;
  event_source events{node};
  hashed_tables hashed;
  api_counters counters;
  load_history load;
  std::atomic<bool> is_stopping = false; ///< new requests are refused, and none may wait

  // --- operations

  /// Checks operations of `author`, which must outlive it.
  contracts::operation_reader make_reader(const principal& author, bool blank_is_missing,
                                          bool is_before_signing = false) const;
  /// Encrypts the values for encrypted fields. If they need new keys, it waits until these are
  /// on the chain. Errors: unavailable, overloaded.
  void encrypt(const requester& author, std::vector<contracts::checked_operation> operations,
               std::chrono::milliseconds timeout, bool is_for_signing,
               const callback<encrypted_operations>& done);
  /// Encrypts first. Operations that hold an error are reported as refused. Errors:
  /// unavailable, overloaded.
  void submit(const requester& author, std::vector<contracts::checked_operation> operations,
              wait_options wait, callback<submission_result> done);
  /// The status is never `refused`: that is an error here.
  void submit_one(const requester& author, contracts::checked_operation operation,
                  wait_options wait, const callback<operation_status>& done);
  /// If `sent` is refused although an operation with its id has been executed, this adds a
  /// warning to the refusal. That happens if the contract changes between two attempts. Without
  /// the warning, the client would correct the operation, and have it executed again under a
  /// new id.
  void warn_if_executed(const principal& author, contracts::checked_operation& sent) const;
  /// `wait_for::accepted` does not wait. Errors: not_found, overloaded, unavailable.
  void find_operation(const requester& reader, const account_id& author, const operation_id& id,
                      wait_options wait, const callback<operation_status>& done);

  // --- queries

  /// Whether a query can run now. If not, use `await_tables`. Errors: unavailable ("stale").
  result<bool> is_fresh(const freshness& required) const;
  /// Waits until the tables are as fresh as required. The caller must check the reader's
  /// account again afterwards (S35.7). Errors: unavailable ("no_quorum", "behind").
  void await_tables(const freshness& required, const callback<void>& done);
  /// For the functions of queries/queries.hpp.
  query_context query_as(const requester& reader) const {
    return {node, reader, limits.page_bytes};
  }
  /// Returns the account as it is now, because a stream or a waiting read can last longer than
  /// its token. Without a token, `certificate` counts. Errors: unauthenticated.
  result<principal> reauthenticate(const std::string& token,
                                   const std::string& certificate = {}) const;

  // --- subscriptions

  /// Waits for the next events, or for the time of a heartbeat, and moves `subscription->at`.
  /// Any thread.
  void next_events(std::shared_ptr<event_subscription> subscription,
                   callback<event_batch> done);
  /// Reads a page of deliveries. Unless inbox_page::is_news is set, it waits for further ones,
  /// but at most until `deadline`. It fails if `token` ends during this wait.
  void poll_inbox(const requester& subscriber, const std::string& token,
                  const inbox_query& query, std::chrono::steady_clock::time_point deadline,
                  callback<inbox_page> done);
  /// For administrators only. Any thread.
  void manage_webhooks(webhook_request request) { ports_.webhooks(std::move(request)); }
  /// Any thread.
  void manage_job(job_request request) { ports_.jobs(std::move(request)); }

  // --- workers; any thread. `account` is a principal::share_name.

  /// A slot for a page or a scan. Their number is limited, so that slow requests leave room for
  /// quick ones. Null if the workload needs none. Errors: too_busy.
  result<std::shared_ptr<fair_quota::share>> reserve(workload kind, const std::string& account);
  /// Runs `task` on a worker. `done` gets an error if there is no room, or if the task throws.
  template <class T, class Task>
  void run(workload kind, const std::string& account, const callback<T>& done, Task task) {
    if (!ports_.run(kind, account,
                    [done, task = std::move(task)]() mutable { done.guard(task); }))
      done(too_busy());
  }
  /// Runs `step` on this worker. If it needs a remote archive, it runs again on a worker that
  /// may wait for one, so it must change nothing before that read. `done` gets its errors.
  template <class T>
  void read(const std::string& account, const callback<T>& done,
            const std::function<result<void>()>& step) {
    const auto outcome = attempt(step);
    if (outcome) return;
    if (!needs_archive_worker(outcome.error())) return done(outcome.error());
    run(workload::archive, account, done, [done, step] {
      if (const auto repeated = step(); !repeated) done(repeated.error());
    });
  }
  /// For work that must not be lost: without room, it runs on the caller's thread.
  void offload(const std::string& account, const std::function<void()>& task,
               workload kind = workload::bulk) {
    if (!ports_.run(kind, account, task)) task();
  }

private:
  using time_point = std::chrono::steady_clock::time_point;
  /// Runs `step`. If it throws a request_failure, returns that as an error.
  static result<void> attempt(const std::function<result<void>()>& step);
  static bool needs_archive_worker(const error& failure);
  struct encryption_job;
  void continue_encrypting(const std::shared_ptr<encryption_job>& job,
                           const callback<encrypted_operations>& done);
  void share_keys(const requester& author, std::vector<operation> sharings, time_point deadline,
                  const callback<void>& done);
  void submit_encrypted(const requester& author, encrypted_operations encrypted,
                        wait_options wait, callback<submission_result> done);
  void hand_over(const requester& caller, const waiting_client_ptr& client, wait_options wait,
                 callback<submission_result> done);
  void await_receipts(const requester& caller, const waiting_client_ptr& client,
                      const callback<submission_result>& done);
  /// Refuses those of `result.repeated` that differ from their first attempt.
  void check_repeated(const requester& author, submission_result& result) const;
  void complete_receipts(const account_id& author, submission_result& result) const;
  result<void> check_staleness(consistency level) const;
  void await_height(block_height height, time_point deadline, const callback<void>& done);
  void read_events(const std::shared_ptr<event_subscription>& subscription,
                   time_point heartbeat, const callback<event_batch>& done);

  const api_ports ports_;
  struct slow_request_quotas {
    explicit slow_request_quotas(std::size_t requests)
        : pages(std::max<std::size_t>(requests / 2, 1)),
          scans(std::max<std::size_t>(requests / 3, 1)) {}
    fair_quota pages, scans;
  };
  /// Hosted parties have their own slots, because a few of them could otherwise take all.
  slow_request_quotas of_node_, of_hosted_;
  author_keys author_keys_;
};

} // namespace tallymesh::gateway
