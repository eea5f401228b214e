// Loads a checkpoint for a node with an empty ledger (S40). Owned by the actor `history`.
// Errors of the disk end the process.
//
// Without it, a new node would have to execute all blocks since genesis. It works in three
// phases:
// - Choosing: it waits until f + 1 voters offer the same checkpoint, or gives up. A single
//   offer is not enough, because a faulty voter could make up a state with a matching digest.
// - Loading: it verifies the chunks, and stores them in a new ledger beside the empty one. It
//   goes on after a restart, and begins again if the voters now serve only newer checkpoints.
// - Indexing: a checkpoint has no indexes, so it builds them from the rows.
//
// The other actors have the empty ledger open. So the new one is put in place only at the next
// start, by `open_context`.
#pragma once

#include "actors/machines/history/verifiers.hpp"
#include "actors/runtime/context.hpp"
#include "storage/checkpoints/checkpoint_loader.hpp"

namespace tallymesh::history {

/// The keys of all epochs that are known from genesis and from the handovers in this ledger.
epoch_keys keys_of(const node::context& context, const storage::ledger& ledger);
/// f+1 of the newest voters that the node knows.
std::size_t witnesses_of(const node::context& context);

class joiner {
public:
  enum class stage {
    waits,       ///< for answers
    has_more,    ///< call `work` again soon
    finished,    ///< the node must start anew
    unavailable, ///< the node must execute all blocks
  };

  joiner(node::context& context, download& chunks);
  void set_offer(node_index voter, std::vector<checkpoint_id> served);
  void forget(node_index voter) { offers_.forget(voter); }
  /// `has_peer`: a link is up.
  stage work(bool has_peer, std::int64_t now_ms);

private:
  bool gives_up(bool has_peer, std::int64_t now_ms);
  void begin(const checkpoint_id& checkpoint);
  void store_chunks(std::int64_t now_ms);
  bool add_entries(); ///< true when all indexes are complete

  node::context& context_;
  download& download_;
  offers offers_;
  std::optional<std::int64_t> asking_since_ms_;
  std::optional<checkpoint_id> checkpoint_;
  std::unique_ptr<storage::checkpoint_loader> loader_;
  std::optional<chunk_verifier> verifier_;
  std::vector<checkpoint_chunk> unstored_;
  std::size_t unstored_bytes_ = 0;
  std::int64_t stored_ms_ = 0;
  // While it builds the indexes.
  contracts::contract_set_ptr rules_;
  std::vector<const contracts::table*> unindexed_;
  bytes next_key_; ///< of the last table in `unindexed_`
};

} // namespace tallymesh::history
