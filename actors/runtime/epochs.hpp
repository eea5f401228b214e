// The epoch that a node is in, and the nodes that it is linked with (S24, S28, S29). The ledger
// writer starts each epoch; any thread can read.
//
// Each epoch is an immutable `epoch_state`, so an actor can finish its work with the old one
// while the next is published. It has two voter sets. `members` is that of the ledger's head,
// and counts for signatures. `newest` can be later, if the node is behind and has a newer file
// of epochs. A node that replays the chain from genesis needs it to find any peer, because the
// first voters may all have left.
#pragma once

#include "configs/document.hpp"
#include "contracts/model/mesh_facts.hpp"
#include "messages/protocol/wire.hpp"

#include <mutex>

namespace tallymesh::node {

struct context;

struct epoch_state {
  voter_set members;
  validator_set nodes;
  credentials keys;     ///< can sign only with `has_key`
  bool has_key = false; ///< this node is a voter and may use the vote key that `members` names
  bool retired = false; ///< this node has left the mesh
  std::uint32_t first_own_epoch = 0; ///< see first_epoch_of
  /// The last height of each earlier epoch.
  std::map<std::uint32_t, block_height> ends;
  /// The newest voter set with a proof: `members`, or a later one from the file of epochs.
  voter_set newest;
  /// The file of epochs at the start; empty once the chain has passed it.
  std::vector<handover> trusted;
};
using epoch_ptr = std::shared_ptr<const epoch_state>;

class epoch_registry {
public:
  epoch_ptr current() const {
    const std::lock_guard guard(lock_);
    return now_;
  }
  void set(epoch_state state) {
    const std::lock_guard guard(lock_);
    now_ = std::make_shared<const epoch_state>(std::move(state));
  }
  /// Held while the epoch or the vote keys change.
  std::mutex changing;

private:
  mutable std::mutex lock_;
  epoch_ptr now_;
};

/// Starts the epoch of the ledger's head, and destroys the vote keys that are no longer needed.
/// Errors: those of ledger and keys; bad_config.
result<void> enter_epoch(context& node);
/// S29: compares a final block with the file of epochs and the accepted plans. Errors:
/// conflict.
result<void> check_trusted(const context& node, const epoch_state& epoch,
                           const sealed_block& block);
/// S16.4: this node never signs with its present vote keys again. Errors: storage.
result<void> give_up_vote(context& node, const std::string& why);

struct linked_node {
  node_index number = 0;
  std::string name;
  configs::endpoint address;
  public_key link_key;
  contracts::node_role role{};
  bool operator==(const linked_node&) const = default;
};
/// S28: the peers of this node, ascending.
std::vector<linked_node> linked_nodes(const context& node);
/// S28: false if the peer has left the mesh, and `message` is about a later epoch than its last
/// one.
bool may_receive(const contracts::mesh_facts::party& peer, const wire_message& message,
                 const epoch_state& now);

} // namespace tallymesh::node
