// Fetches the blocks that the archive lacks, when the archiver asks for them (S41). Owned by
// the actor `history`. Errors of the disk end the process.
#pragma once

#include "actors/machines/history/verifiers.hpp"
#include "actors/runtime/context.hpp"

namespace tallymesh::history {

class restorer {
public:
  restorer(const node::context& context, download& blocks)
      : context_(context), download_(blocks) {}
  /// Stores what has arrived, and begins with the next blocks. `voters`: those that are up.
  void work(const std::set<node_index>& voters, std::int64_t now_ms);

private:
  void begin_next();
  void store(std::vector<verified_block> blocks);
  void erase_ordered(execution& result, const contracts::contract_set& rules) const;

  const node::context& context_;
  download& download_;
  std::optional<block_verifier> verifier_;
  history_item item_;
  /// What the archiver has asked for last, and how far this has come since.
  block_height wanted_ = 0, next_ = 0;
  bool has_versions_ = false; ///< of contracts, see archiving::kept_table
};

} // namespace tallymesh::history
