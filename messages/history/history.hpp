// What nodes send each other of checkpoints (S39) and of old blocks (S41). The rules are in
// actors/consensus/HISTORY.md. Value types; any thread.
#pragma once

#include "messages/protocol/epoch.hpp"
#include "messages/results/receipt.hpp"

namespace tallymesh {

/// What a node needs of the block of a checkpoint, to execute the next one.
struct checkpoint_header {
  block_ptr block;
  std::vector<lane_tip> full_cut;
  digest execution;
  /// The roots of the largest complete subtrees of the log, from left to right.
  std::vector<digest> log_edge;
  std::vector<node_usage> usage; ///< by node
  block_height id_horizon = 0;   ///< the checkpoint has the ids above this height

  template <class Archive>
  void serialize(Archive& a) {
    a(block, full_cut, execution, log_edge, usage, id_horizon);
  }
};

struct checkpoint_row {
  bytes key;
  change_place last, created;      ///< a deleted row has no `created`
  std::optional<shared_bytes> row; ///< none: deleted or erased
  std::optional<digest> erased;    ///< row_digest, if it was erased after the checkpoint

  template <class Archive>
  void serialize(Archive& a) {
    a(key, last, created, erasable<std::optional<shared_bytes>, digest>{row, erased});
  }
};
struct checkpoint_rows {
  std::string table;
  std::vector<checkpoint_row> rows; ///< ascending

  template <class Archive>
  void serialize(Archive& a) {
    a(table, rows);
  }
};

/// Records of the ledger's databases of these names (storage/README.md), ascending.
struct checkpoint_operations {
  std::vector<std::pair<bytes, change_place>> receipts;
  template <class Archive>
  void serialize(Archive& a) {
    a(receipts);
  }
};
struct checkpoint_authors {
  block_height first = 0;
  std::vector<bytes> blocks;
  template <class Archive>
  void serialize(Archive& a) {
    a(first, blocks);
  }
};

/// A checkpoint has its parts in this order. The batches are those with deferred operations.
using checkpoint_part = std::variant<handover, checkpoint_header, batch_ptr, checkpoint_rows,
                                     checkpoint_operations, checkpoint_authors>;

/// Covers neither signatures nor whether content is erased, since these differ between nodes.
digest part_digest(const checkpoint_part& part);
/// Of a chunk and all later ones. For the first chunk, it is the digest of the state.
digest chunks_digest(const digest& part, const digest& rest);

struct checkpoint_chunk {
  checkpoint_part part;
  digest rest; ///< chunks_digest of the next chunk; zero for the last one

  template <class Archive>
  void serialize(Archive& a) {
    a(part, rest);
  }
};

/// Consecutive final blocks. Executions and batches stay encoded, so that the receiver can
/// verify each before it decodes the next one.
struct proven_blocks {
  struct entry {
    block_ptr block;
    bytes execution;
    /// Body and signature; lane by lane as in the cut, and each lane's newest first.
    std::vector<std::pair<shared_bytes, signature>> batches;

    template <class Archive>
    void serialize(Archive& a) {
      a(block, execution, batches);
    }
  };
  std::vector<entry> blocks;
  std::optional<certificate> finalization; ///< of one of them
  std::vector<digest> log_path;            ///< of the last one
  std::vector<lane_tip> cut_before{};      ///< only for history_item::kind::start

  template <class Archive>
  void serialize(Archive& a) {
    a(blocks, finalization, log_path, cut_before);
  }
};
constexpr std::size_t max_proven_blocks = 256;

// In messages/protocol/wire.cpp, which encodes blocks and batches.
extern template bytes encode(const proven_blocks&);
extern template result<proven_blocks> decode<proven_blocks>(bytes_view);
extern template bytes encode(const checkpoint_chunk&);
extern template result<checkpoint_chunk> decode<checkpoint_chunk>(bytes_view);
extern template bytes encode(const checkpoint_header&);
extern template result<checkpoint_header> decode<checkpoint_header>(bytes_view);

} // namespace tallymesh
