// Passes operations to the mempool, and keeps their clients waiting until they are accepted or
// final. The number of waiting operations is limited and shared by accounts. The state of the
// actor `submissions`; one thread.
//
// An operation is `pending`, then `accepted` or `refused` by the mempool, and `finalized` when
// a stored block has its receipt. The receipt can overtake the mempool's answer. The operation
// is *open* until it is refused or has reached the state that its client waits for. A client is
// answered when none of its operations is open, or at its deadline.
//
// The hard part is to miss no receipt. A client sends an operation again, and a worker finds no
// receipt at height 7. While the client is in our mailbox, we handle block 8, which has the
// receipt of the first attempt. No later block will have one, so the client would wait until
// its deadline. So `enter` reads the ledger again if we are ahead of the worker, and `executed`
// does so if blocks were skipped for us.
//
// Invariants:
// - A client is in `by_deadline_` exactly while its `is_waiting` is set.
// - `by_id_` has `listed` entries for each waiting client, and none for others.
// - `waiting_operations_` is the sum of `open` over the waiting clients.
#pragma once

#include "actors/gateway/api/load_history.hpp"
#include "actors/gateway/api/operations.hpp"
#include "actors/gateway/scheduling/callback.hpp"
#include "actors/gateway/scheduling/fair_quota.hpp"
#include "actors/machines/mempool/admission.hpp"

#include <boost/unordered/unordered_flat_map.hpp>
#include <map>
#include <unordered_map>

namespace tallymesh::storage {
class ledger;
}

namespace tallymesh::gateway {

using mempool::admission;

/// A client that waits for operations. A worker creates it, and hands it over.
struct waiting_client {
  std::string account;
  account_id author; ///< of the operations
  wait_for until = wait_for::accepted;
  std::chrono::steady_clock::time_point created = std::chrono::steady_clock::now();
  std::chrono::steady_clock::time_point deadline;
  bool is_ordered = false;
  bool is_lookup = false; ///< asks for one operation, and does not submit it

  submission_result result;
  struct request {
    digest attempt; ///< request_digest
    request_identity identity;
  };
  /// For each operation whose id the client chose, because it may have used the id before.
  std::vector<std::optional<request>> requests;
  std::vector<operation> operations; ///< one for each status; empty after they are passed on
  block_height checked_height = 0; ///< the ledger had no receipts of open operations up to here
  callback<submission_result> done;

  // Only `submissions` uses the members below.
  std::vector<std::size_t> forwarded; ///< indexes of the operations that the mempool has got
  std::size_t open = 0;               ///< operations that have not reached `until`
  std::size_t listed = 0;             ///< its entries in submissions::by_id_
  bool is_waiting = false;
  fair_quota::share quota_share; ///< one for each open operation

  bool is_open(std::size_t index) const;
  std::optional<digest> identity(std::size_t index) const {
    return requests[index] ? std::optional(requests[index]->identity.content) : std::nullopt;
  }
  /// Takes the receipt. If it is not that of this attempt, adds `index` to `result.repeated`.
  void keep(std::size_t index, const receipt& executed, std::size_t max_event_bytes);
  /// Calls `found` for each open operation whose receipt the ledger has. An id that this node
  /// has generated cannot have one before it is submitted, so those are looked up only with
  /// `all`. If an operation was executed but the archive fails to give its receipt, it is
  /// refused, unless the client is waiting already. Errors: too_large, and see
  /// storage::would_wait; for a lookup also those of the ledger.
  tallymesh::result<void>
  find_executed(const storage::ledger& ledger, bool all,
                const std::function<void(std::size_t, const receipt&)>& found);
};
using waiting_client_ptr = std::shared_ptr<waiting_client>;

struct submission_limits {
  /// A ten-thousandth is guaranteed to each account.
  std::size_t waiting_operations = 200'000;
  /// In the receipts for one client. Each operation can have 16 KiB of events.
  std::size_t event_bytes = std::size_t{4} << 20;
};

class submissions {
public:
  using time_point = std::chrono::steady_clock::time_point;
  /// Must lead to a call of `admitted`, unless the mempool restarts.
  using forward_function =
      std::function<void(const waiting_client_ptr&, std::vector<operation>)>;

  submissions(const storage::ledger& ledger, submission_limits limits,
              forward_function forward);
  ~submissions() { stop_waiting(); }

  void enter(const waiting_client_ptr& client);
  /// One verdict for each operation that was forwarded.
  void admitted(const waiting_client_ptr& client, std::span<const admission> verdicts);
  /// Call it when a block is stored. If some were skipped, it reads the ledger.
  void executed(const execution& block);
  /// Answers the clients whose deadline has passed.
  void expire(time_point now, bool is_stopping = false);
  void stop_waiting() { expire(time_point::max(), /*is_stopping=*/true); }

  std::optional<time_point> next_deadline() const;
  std::size_t waiting_operations() const { return waiting_operations_; }
  /// From submission to receipt, for the operations since the last call whose clients waited.
  latency_histogram take_latencies() { return std::exchange(latencies_, {}); }

private:
  /// Recently accepted operations, up to a limit. With them a client gets "pending" instead of
  /// "not found", and another operation with the same id is refused before the ledger knows the
  /// first.
  class recent_operations {
  public:
    void add(const waiting_client& client, std::size_t index);
    /// Null if it is unknown; otherwise its waiting_client::identity.
    const std::optional<digest>* find(const waiting_client& client, std::size_t index) const;

  private:
    using id_map = boost::unordered_flat_map<std::pair<operation_id, account_id>,
                                             std::optional<digest>, id_hash>;
    id_map young_, old_; // when young_ is full, it replaces old_
  };

  void refuse_reused_ids(waiting_client& client) const;
  void forward(const waiting_client_ptr& client);
  void settle(waiting_client& client, std::size_t index, const receipt& executed);
  void leave(const waiting_client_ptr& client);
  void finish(waiting_client_ptr client, bool is_stopping = false);
  void read_skipped_blocks();

  const storage::ledger& ledger_;
  const submission_limits limits_;
  const forward_function forward_;
  fair_quota quota_;
  recent_operations recent_;
  latency_histogram latencies_;
  block_height height_; ///< of the last block that was handled
  std::size_t waiting_operations_ = 0;
  std::unordered_multimap<operation_id, std::pair<waiting_client_ptr, std::size_t>, id_hash>
      by_id_;
  std::multimap<time_point, waiting_client_ptr> by_deadline_;
};

} // namespace tallymesh::gateway
