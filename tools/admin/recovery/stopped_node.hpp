// The files of a node that does not run, as `tally node recover` reads and changes them
// (OPERATIONS.md). While this object lives, the node cannot start. Main thread.
//
// A mesh that has lost its quorum cannot vote on new voters, so its operators agree on them
// (S30 in actors/consensus/MEMBERSHIP.md). At each node, this takes two commands:
// - The first calls `prepare`. It destroys the vote keys, and writes a statement of what the
//   node has executed and stored. The operators exchange their statements.
// - The second computes the plan from the statements, and calls `check` and `install`. It then
//   adds the plan to genesis.toml, which commits it, and calls `finish`.
//
// The keys are destroyed before the statement is written. Otherwise the node could be started
// again and help to finalize a block that no statement has. The plan could drop that block,
// although a client has its receipt.
//
// Each step can be repeated after a crash. That is why the new vote key stays in the file
// `prepared` until `finish`: a repeated `install` needs it.
#pragma once

#include "actors/machines/recovery/plan.hpp"
#include "actors/runtime/vote_keys.hpp"
#include "storage/batch_store.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::tally {

class stopped_node {
public:
  /// Errors: conflict (it runs); those of keys and stores.
  static result<stopped_node> open(configs::node_config config);

  const configs::node_config& config() const { return config_; }

  /// Whether the node votes in the last epoch that its ledger has.
  bool is_voter() const { return members().find(config_.self) != nullptr; }
  /// The accepted plan whose vote key the node has and could not use yet. Null if there is
  /// none.
  const recovery_plan* awaited_plan() const;
  /// False if the node should vote in the epoch of this installed plan, and cannot.
  bool has_key_for(const recovery_plan& plan) const;

  /// S30.1: destroys the vote keys, then writes the statement. Can be repeated, with the same
  /// new key unless `renews_key`. `address`: a new one, or empty. Errors: too_large; those of
  /// the stores.
  result<statement> prepare(const std::string& address, bool renews_key);

  /// Changes nothing. `history`: the handovers of the plan, with its own. Errors: conflict
  /// (S30.7, or this node has not prepared the statement in the plan).
  result<void> check(const recovery::computed_plan& computed,
                     std::span<const handover> history) const;
  /// S30.4: everything that the node needs, except the entry in genesis. Can be repeated.
  result<void> install(const recovery::computed_plan& computed,
                       std::span<const handover> history);
  /// Removes the file `prepared`. Call it when genesis has the plan. The only copy of the new
  /// key is then among the vote keys, which the node destroys if it loses its votes (S16.2).
  result<void> finish() const;

private:
  stopped_node(configs::node_config config, signing_key link_key);
  voter_set members() const;
  std::uint32_t epoch() const { return members().epoch; }
  result<std::unique_ptr<storage::vote_log>> open_vote_log() const;
  result<bool> give_up_vote_keys() const;
  result<std::string> address_in_tables() const;
  result<void> add_ledger(statement& out) const;
  result<void> add_votes(statement& out, const storage::vote_log& votes) const;
  result<std::string> describe_loss(block_height first) const;
  bool has_executed(const recovery_plan& plan) const;
  std::optional<signing_key> prepared_key_in(const recovery_plan& plan) const;

  configs::node_config config_;
  signing_key link_key_;
  std::filesystem::path prepared_key_file_;
  std::unique_ptr<storage::ledger> ledger_;
  std::unique_ptr<storage::batch_store> batches_;
  storage::ledger_head head_;
  std::vector<handover> handovers_;
};

} // namespace tallymesh::tally
