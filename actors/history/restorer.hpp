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
  /// The block that no voter has sent for a minute; 0 if there is none.
  block_height stuck_at(std::int64_t now_ms) const;

private:
  void begin_next(std::int64_t now_ms);
  void store(std::vector<verified_block> blocks);
  /// For each change, whether the chain has ordered to erase its row.
  std::vector<bool> ordered_in(const execution& result) const;
  bool lacks_only_ordered_rows() const;
  void erase_ordered(execution& result) const;

  const node::context& context_;
  download& download_;
  std::optional<block_verifier> verifier_;
  history_item item_;
  /// What the archiver has asked for last, and how far this has come since.
  block_height wanted_ = 0, next_ = 0;
  std::int64_t begun_ms_ = 0; ///< with `item_`
  bool has_versions_ = false; ///< of contracts, see archiving::kept_table
};

} // namespace tallymesh::history
