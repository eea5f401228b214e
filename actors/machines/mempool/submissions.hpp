// The operations that were submitted at this node and are not final: first queued, then in a
// batch of its lane. Accounts take turns when a batch is filled, so that an account with a long
// queue does not delay the others. Not thread-safe; used by the mempool's machine.
//
// Without turns, an import of 50,000 rows would fill the next batches, and a colleague who
// stores one row would wait behind all of them. With turns, that row is in the next batch.
//
// An operation is queued, then in a batch, and is forgotten when this batch is final. Its
// client is answered when all accepted operations of the request have left the queue. Until it
// is forgotten, a repeated submission is recognised by its id and is not queued again. On a
// node without a lane, operations leave the queue for the courier, and are forgotten at once.
//
// Invariants:
// - An account with queued operations is in `turns_` or in `held_`, and no other account is.
// - `queued_` is the sum of all queues.
// - Each entry of `pending_` points to its operation, in a queue or in `batches_`. So whoever
//   moves an operation must update this pointer.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <unordered_map>

#include "actors/machines/mempool/quota_tracker.hpp"
#include "messages/protocol/batch.hpp"

namespace tallymesh::mempool {

struct operations_submitted {
  std::uint64_t ticket = 0; ///< returned in `admitted`
  std::vector<operation> operations;
  /// If one operation is refused for a temporary reason, all later operations of this request
  /// are refused as `overloaded`, so that none passes it.
  bool is_ordered = false;
};
/// The answer to `operations_submitted`. It follows when all accepted operations are in stored
/// batches.
struct admitted {
  std::uint64_t ticket = 0;
  std::vector<admission> verdicts; ///< one for each operation, in order
  /// Turns each `accepted` and `known` into `why`.
  void refuse(admission why);
};

struct amount {
  std::size_t operations = 0, bytes = 0; ///< bytes as encoded
  amount& operator+=(const amount& x) {
    operations += x.operations;
    bytes += x.bytes;
    return *this;
  }
  amount& operator-=(const amount& x) {
    operations -= x.operations;
    bytes -= x.bytes;
    return *this;
  }
};

/// How large one forwarded batch may be (S31.2).
struct forwarded_batch_limits {
  std::size_t weight = 0; ///< of the operations, without the origin signature; see `weight_of`
  std::size_t bytes = 0;  ///< as encoded
};

class submissions {
public:
  /// `limit`: operations that are not final. `max_bytes`: of one operation.
  submissions(node_index self, amount limit, std::size_t max_bytes);
  submissions(submissions&&) = default; // a copy's pointers would belong to the original
  submissions& operator=(submissions&&) = default;

  /// `in_lane`: operations in own batches that are not final, including those of an earlier
  /// process.
  void submit(operations_submitted submitted, const amount& in_lane, quota_tracker& limits,
              std::int64_t now_ms);
  /// S31.3: queues a forwarded batch of another node, whole or not at all. The forwarded
  /// batches of a node take turns as one account. False if it is refused.
  bool carry(std::vector<operation> forwarded, const forwarded_batch_limits& limit,
             const amount& in_lane, quota_tracker& limits, std::int64_t now_ms);
  /// Takes operations out of the queue, to be carried by a voter. Empty if only forwarded
  /// batches of other nodes were ready.
  std::vector<operation> next_forwarded_batch(const forwarded_batch_limits& limit);
  /// Fills `empty` with operations and seals it. `max_weight`: see `weight_of`. Something must
  /// be ready. A forwarded batch that exceeds the limits gets a batch of its own.
  batch_ptr next_batch(batch empty, std::size_t max_bytes, std::size_t max_weight,
                       const credentials& signer);
  /// Applies the present quotas: moves each account with queued operations to `turns_` or
  /// `held_`.
  void review(const quota_tracker& limits);
  bool has_ready() const { return !turns_.empty(); }
  bool has_held() const { return !held_.empty(); }
  /// Own batches up to this number are final.
  void finalize(std::uint64_t seq);
  /// No operation of the queue will ever be in a batch.
  void refuse_queued(admission why);
  /// What became answerable since the last call.
  std::vector<admitted> take_answers() { return std::exchange(answers_, {}); }

  const amount& queued() const { return queued_; }
  /// When the operation whose turn is next was submitted. Something must be ready.
  std::int64_t next_since_ms() const { return turns_.front()->queue.front().since_ms; }
  std::int64_t oldest_since_ms() const;
  /// How many operations the next turn has: 1, or those of a forwarded batch. Something must be
  /// ready.
  std::size_t next_operations() const { return turns_.front()->queue.front().operations(); }
  /// True if an operation with this id is queued or in a batch that is not final. Of a
  /// forwarded batch, only the first one is found.
  bool contains(const operation_id& id) const { return pending_.contains(id); }

private:
  struct account;
  /// An operation, or the first one of a forwarded batch with the size of all.
  struct pending {
    account* author = nullptr;
    const operation* op = nullptr; ///< in the author's queue, or in a batch
    std::size_t size_bytes = 0;
    std::vector<std::uint64_t> tickets; ///< of answers that wait; none once it is in a batch
  };
  struct queued_operation {
    operation op;
    pending* entry = nullptr;
    std::int64_t since_ms = 0;
    std::vector<operation> rest = {}; ///< of the forwarded batch that `op` begins
    std::size_t operations() const { return 1 + rest.size(); }
  };
  struct account {
    sender id;
    amount pending; ///< a forwarded batch counts as one operation
    std::deque<queued_operation> queue;
    std::size_t max_in_lane = SIZE_MAX;
    std::size_t turns_to_skip =
        0; ///< a forwarded batch uses one turn for each of its operations
    /// A forwarded batch also waits for the one before it, whose result can lower
    /// `max_in_lane`.
    bool must_wait() const {
      const auto in_lane = pending.operations - queue.size();
      return in_lane >= max_in_lane || (in_lane > 0 && queue.front().op.carried);
    }
  };
  struct unanswered {
    admitted answer;
    std::size_t open = 0; ///< operations that are in no batch yet
  };

  admission admit(operation& operation, unanswered& request, const amount& in_lane,
                  quota_tracker& limits, std::int64_t now_ms);
  bool has_room(const account& author, std::size_t size_bytes, const amount& in_lane) const;
  pending& enqueue(account& author, queued_operation&& added, std::size_t size_bytes);
  account& account_of(const sender& id);
  void release(pending& entry);
  void remove_next();
  void answer(std::uint64_t ticket);
  void forget(const operation& op);

  node_index self_;
  amount max_;
  std::size_t max_bytes_;
  std::unordered_multimap<operation_id, pending, id_hash> pending_;
  std::map<sender, account> accounts_; ///< few: all that ever submitted something
  std::deque<account*> turns_;         ///< those with queued operations; the next one first
  std::vector<account*> held_;         ///< those whose queued operations must wait
  amount queued_;
  std::multimap<std::uint64_t, batch_ptr> batches_; ///< by number
  std::map<std::uint64_t, unanswered> unanswered_;  ///< by ticket
  std::size_t unanswered_operations_ = 0;
  std::vector<admitted> answers_;
};

} // namespace tallymesh::mempool
