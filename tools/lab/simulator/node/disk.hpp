// Model of vote log, batch store and ledger. Only committed data survives a crash. Owned by its
// process.
//
// It has no write cache: what `commit` gets is durable. The process delays or drops that call
// to model a slow disk or a crash. It is a value, so a backup is a copy of it.
//
// It also stands in for the executor. An operation has no effect, except that its id is used
// up; those of the contract `mesh` change the members. The execution digest covers the ids in
// their order, so nodes that run other operations, or in another order, get different digests.
#pragma once

#include "actors/machines/consensus/machine.hpp"
#include "actors/machines/mempool/machine.hpp"
#include "messages/protocol/statement.hpp"
#include "tools/lab/simulator/node/members.hpp"

#include <set>
#include <unordered_map>

namespace tallymesh::simulation {

using full_cut = std::vector<lane_tip>; ///< one tip for each lane

/// `below` with the tips of `changes`.
full_cut extend(full_cut below, const std::vector<lane_tip>& changes);
full_cut empty_cut(std::uint16_t lanes);

struct ledger_entry {
  block_ptr block;
  full_cut cut;
  std::optional<certificate> finalization;
  digest execution;
  std::vector<operation_id> ran;
  std::optional<fetched_range> proof = {}; ///< of a closing block
  std::vector<node_usage> usage = {};      ///< of all lanes, with strategy::quotas

  /// Set if a lane has deferred operations (S33.5). The delay is invented: 0 to 255 ms, taken
  /// from the execution digest, so that it is the same at all nodes.
  std::optional<std::int64_t> resume_after_ms() const;
};

/// Budgets that are refilled within seconds.
std::shared_ptr<const contracts::mesh_facts> model_budgets();

class model_disk {
public:
  bool has_quotas = false; ///< strategy::quotas

  explicit model_disk(const signing_domain& domain, std::uint16_t nodes,
                      std::uint16_t observers = 0);

  void commit(const std::vector<consensus::record>& records);
  void commit(const std::vector<batch_ptr>& batches);
  /// Executes the new operations of the block and appends it. The error names a missing batch.
  result<digest> execute(const consensus::deliver& delivery);
  void remove(const std::vector<lane_tip>& batches);
  void forget_votes_through(view_number view);
  /// Together with all vote keys.
  void lose_vote_log();

  const model_members& members() const { return members_; }
  /// Of the epoch that the ledger is in.
  const voter_set& voters() const { return voters_; }
  std::optional<digest> sealed() const;
  void add_key(std::uint32_t epoch, const public_key& key) { keys_[epoch] = key; }
  bool has_key(node_index self) const { return has_key(self, voters_); }
  bool has_key(node_index self, const voter_set& in) const;
  /// S27.2.
  void destroy_old_keys(node_index self);
  /// From now on, the vote log is that of the ledger's epoch.
  void enter_epoch();

  void destroy_all_keys() { keys_.clear(); }
  /// S30.1, without handovers and the new key.
  statement statement_of(node_index self) const;

  consensus::recovered recover_agreement(node_index self) const;
  mempool::recovered recover_lanes(mempool::lane_trust own_lane) const;

  /// Nothing if there is no such height, or no finalization at or above it.
  std::optional<fetched_range> read_range(block_height from, std::size_t max_blocks) const;
  fetched_batches read_batches(const fetch_batches& request, std::size_t max_batches) const;

  const batch_ptr* find(const digest& batch) const;
  std::vector<batch_ptr> batches_of(node_index lane) const;
  /// The batches with this number in the lane. There are several if the lane is forked.
  std::vector<batch_ptr> at_place(node_index lane, std::uint64_t seq) const;
  /// True if `tip` and all its ancestors with numbers above `after_seq` are stored.
  bool holds_chain(const lane_tip& tip, std::uint64_t after_seq) const;
  const std::vector<ledger_entry>& ledger() const { return ledger_; }
  bool executed(const operation_id& id) const {
    const auto first = executed_.lower_bound({id, {}});
    return first != executed_.end() && first->first == id;
  }
  std::size_t executed_operations() const { return executed_.size(); }
  std::size_t records() const { return records_.size(); }
  std::size_t batches() const { return batches_.size(); }

private:
  std::vector<consensus::record> records_;
  std::vector<batch_ptr> batches_; ///< as they came
  std::unordered_map<digest, batch_ptr, digest_hash> by_digest_;
  std::vector<ledger_entry> ledger_; ///< by height; genesis first
  std::set<std::pair<operation_id, account_id>> executed_;
  digest chain_;
  model_members members_;
  voter_set voters_;
  std::map<std::uint32_t, public_key> keys_; ///< by the first epoch that may use them
  std::uint32_t epoch_of_records_ = 0;
};

} // namespace tallymesh::simulation
