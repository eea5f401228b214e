// Which voters hold which blocks, as each has told (S41.7). Pure; owned by the actor `history`.
//
// A block can be fetched only while some voter has it, and a node that has joined from a
// checkpoint lacks the old ones at first. If the founders were replaced one after the other,
// the last copy of a block could leave with one of them unnoticed. So operators are shown which
// blocks are scarce, and who has their last copy.
#pragma once

#include "messages/protocol/wire.hpp"

#include <map>
#include <set>

namespace tallymesh::history {

struct block_copies {
  height_range heights{}; ///< empty if all voters hold all blocks
  std::size_t copies = 0;
};

class holdings {
public:
  void set(node_index node, std::vector<height_range> lacking) {
    lacking_[node] = std::move(lacking);
  }

  /// The newest of the blocks above `given_up` that the fewest voters hold. A voter that has
  /// not told counts as a holder.
  block_copies scarcest(const std::set<node_index>& voters, block_height given_up) const;
  /// By voter, the newest blocks above `given_up` that it may hold, and that no other voter is
  /// known to hold.
  std::map<node_index, height_range> last_copies(const std::set<node_index>& voters,
                                                 block_height given_up) const;

private:
  /// Consecutive blocks that the same voters lack.
  struct run {
    height_range heights;
    std::set<node_index> lacking;
  };
  /// Ascending, and only those that some voter lacks.
  std::vector<run> runs(const std::set<node_index>& voters, block_height given_up) const;

  std::map<node_index, std::vector<height_range>> lacking_; ///< each is ascending
};

} // namespace tallymesh::history
