// Verify what peers send of a checkpoint (S40) and of old blocks (S41), and merge copies that
// lack erased content. Pure; owned by the actor `history`.
//
// Each verifier starts from one digest that the node trusts, and follows the digests from
// there: forwards from chunk to chunk, or backwards from the root of the log. These digests are
// the same with and without erased content, so two valid copies can differ. A verifier keeps
// the most complete content of all copies until the caller takes it; download.hpp decides how
// many copies are needed.
//
// Digests do not cover signatures, so those are verified, too. Otherwise a faulty peer could
// send a true block with a false signature. This node would store it and serve it later, and
// its peers would take it for faulty.
#pragma once

#include "actors/machines/history/download.hpp"
#include "messages/history/history.hpp"

namespace tallymesh::history {

/// The voters of each epoch (S29).
class epoch_keys {
public:
  epoch_keys(const digest& chain, voter_set first, std::vector<recovery_plan> accepted,
             std::span<const handover> verified = {});
  /// False if it does not end the last epoch.
  bool add(const handover& ended);
  const voter_set& newest() const { return epochs_.back().members; }

  bool has_signed(const sealed_block& block) const;
  bool has_signed(const sealed_batch& batch) const;
  bool is_final(const sealed_block& block, const certificate& finalization) const;
  /// 0 for an unknown epoch.
  std::size_t lanes(std::uint32_t epoch) const;

private:
  struct epoch_state {
    voter_set members;
    validator_set nodes;
    credentials keys;
  };
  void enter(voter_set members);
  const epoch_state* find(std::uint32_t epoch) const;

  digest chain_;
  std::vector<recovery_plan> accepted_;
  std::vector<epoch_state> epochs_;
};

/// S40.2: the checkpoints that the voters serve.
class offers {
public:
  void set(node_index voter, std::vector<checkpoint_id> served) {
    served_[voter] = std::move(served);
  }
  void forget(node_index voter) { served_.erase(voter); }
  std::set<node_index> sources_of(const checkpoint_id& checkpoint) const;
  /// The newest one that `witnesses` voters serve; `begun` instead, if they serve that, too.
  std::optional<checkpoint_id> choose(std::size_t witnesses,
                                      const std::optional<checkpoint_id>& begun) const;
  /// How many voters have answered that they serve none, and that they serve some.
  std::size_t without_any() const;
  std::size_t with_any() const { return served_.size() - without_any(); }

private:
  std::map<node_index, std::vector<checkpoint_id>> served_;
};

/// Verifies the chunks of a checkpoint in their order. The digest of each covers that of the
/// next (S39.3).
class chunk_verifier {
public:
  /// `rest`: the digest of the chunks that are left. `keys`: with the handovers before them.
  chunk_verifier(const digest& rest, epoch_keys keys) : rest_(rest), keys_(std::move(keys)) {}
  copy_state verify(bytes_view encoded);
  /// The chunk of the valid copies so far. The next copies are of the chunk after it.
  checkpoint_chunk take();

private:
  bool has_valid_signatures(const checkpoint_part& part);

  digest rest_;
  epoch_keys keys_;
  std::optional<checkpoint_chunk> gathered_;
};

struct verified_block {
  block_ptr block;
  std::vector<lane_tip> full_cut;
  std::optional<certificate> finalization;
  execution result;
  digest result_digest;
  std::vector<batch_ptr> batches; ///< in the order of execution
};

/// Verifies old blocks without executing them (S41.1). A path leads from the root of the log to
/// the last execution. Each execution names the one before it and its block, and the block
/// names its batches.
class block_verifier {
public:
  /// `log_root`: at the height of `item`. `cut_before`: of the block before its first one.
  block_verifier(history_item item, const digest& log_root, std::vector<lane_tip> cut_before,
                 epoch_keys keys)
      : item_(item), log_root_(log_root), cut_before_(std::move(cut_before)),
        keys_(std::move(keys)) {}
  copy_state verify(bytes_view encoded);
  /// The blocks that are complete, or that all valid copies had.
  const std::vector<verified_block>& gathered() const { return gathered_; }
  std::vector<verified_block> take() { return std::exchange(gathered_, {}); }

private:
  bool read_results(proven_blocks& copy, std::vector<verified_block>& out) const;
  bool read_batches(proven_blocks::entry& copy, std::vector<lane_tip>& cut,
                    verified_block& out) const;
  void merge(std::vector<verified_block> other);

  history_item item_;
  digest log_root_;
  std::vector<lane_tip> cut_before_;
  epoch_keys keys_;
  std::vector<verified_block> gathered_;
};

/// The edge of the log before the first block of `item`, from its verified path.
std::vector<digest> left_subtrees(const history_item& item, std::span<const digest> path);

/// S41.6: what a node needs of the last block that is given up, to fetch the later ones.
class start_verifier {
public:
  /// `item`: of the kind start. `witnesses`: so many equal cuts are enough.
  start_verifier(history_item item, const digest& log_root, epoch_keys keys,
                 std::size_t witnesses)
      : item_(item), first_block_(item, log_root, {}, keys), keys_(std::move(keys)),
        witnesses_(witnesses) {}
  /// Nothing proves the cut, so a copy lacks content until enough peers agree.
  copy_state verify(bytes_view encoded);
  /// The one that most valid copies had; none if two are equally frequent.
  std::optional<std::vector<lane_tip>> cut() const;
  const std::vector<digest>& log_edge() const { return log_edge_; } ///< from left to right

private:
  history_item item_;
  block_verifier first_block_;
  epoch_keys keys_;
  std::size_t witnesses_;
  std::map<std::vector<lane_tip>, std::size_t> cuts_; ///< with their counts
  std::vector<digest> log_edge_;
};

} // namespace tallymesh::history
