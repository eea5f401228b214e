// Gets the operations of a node without a lane onto the chain (S31). One forwarded batch is
// under way at a time, so operations keep their order. It has no effects of its own: the
// mempool machine sends what `run` returns.
//
// An observer, or a voter without its vote key, cannot sign batches. It signs a group of
// operations with its link key instead, and asks a voter to put this forwarded batch into its
// lane. The courier is idle, or busy with one such batch. It sends the batch to one voter after
// the other until it finds it unchanged in a final batch, or until the machine gives up.
//
// Clients get no answer before that, because the voter may be faulty. If we trusted its word,
// it could drop the operations after their clients had been told that they are accepted.
// Sending them to several voters does no harm: each id is executed only once.
#pragma once

#include "actors/machines/mempool/fetcher.hpp"
#include "actors/machines/mempool/submissions.hpp"

namespace tallymesh::mempool {

class courier {
public:
  /// The highest weight (S32.1) of the operations in a forwarded batch. It is limited because a
  /// faulty node can send one to each voter at once. A voter has its own lane unless it has
  /// lost its key, so it needs only small forwarded batches.
  static std::size_t max_weight(const validator_set& nodes, node_index sender) {
    return nodes.votes(sender) ? 256 : 2048;
  }
  static constexpr std::int64_t first_retry_ms = 1000, patience_ms = 30'000;

  /// `self` selects the first voter, so that different nodes use different voters.
  explicit courier(node_index self) : turn_(self) {}

  /// `signed_digest`: what the origin signature of `forwarded` signs. `answers` wait until the
  /// forwarded batch is final.
  void begin(std::vector<operation> forwarded, const digest& signed_digest,
             std::vector<admitted> answers, std::int64_t now_ms);
  bool is_busy() const { return !forwarded_.empty(); }
  std::size_t size() const { return forwarded_.size(); }

  /// Called for each batch that this node stores. Notes it if it has the forwarded batch.
  void stored(const sealed_batch& batch, const digest& chain);
  /// Ends the delivery if `to` makes a noted batch final. Call it before `lane` moves its final
  /// tip to `to`, because the lane then forgets which batches led there.
  void finalized(const lane& lane, const lane_tip& to);
  /// Batches that are not final are void now.
  void epoch_began();

  /// What to send to which voter now, if anything.
  std::optional<std::pair<node_index, carry_request>>
  run(std::int64_t now_ms, const validator_set& nodes, const std::vector<bool>& up);
  /// When `run` must be called next.
  std::int64_t next_ms() const { return is_busy() ? due_ms_ : never; }
  bool is_overdue(std::int64_t now_ms) const {
    return is_busy() && now_ms >= begun_ms_ + patience_ms;
  }
  /// Clients are told to try again. The forwarded batch may still be executed.
  void give_up();
  /// The answers for the clients; none while the forwarded batch is under way.
  std::vector<admitted> take_answers();

private:
  std::vector<operation> forwarded_;
  digest signed_digest_;
  std::map<node_index, lane_tip> found_in_; ///< batches with the forwarded batch, by lane
  std::vector<admitted> answers_;
  std::size_t turn_; ///< selects the voter
  std::int64_t begun_ms_ = 0, due_ms_ = 0;
  std::int64_t attempts_ = 0;
};

} // namespace tallymesh::mempool
