// Reads the state of a checkpoint in chunks, computes its digest, and removes what no
// checkpoint needs any more (README.md). The stores must outlive it. Threads: each has its own
// object, and has called allow_archive_reads; only one of them writes.
//
// A checkpoint is not a copy of the state. The ledger stores where each chunk begins, and reads
// the chunk as of the checkpoint's height whenever it is needed, while later blocks are
// appended. So the digest of a chunk must not depend on anything that happens later, or that
// differs between nodes. If chunks were cut by the size of their rows, for example, a node that
// has erased a row would cut them elsewhere, and its digest would differ from the certified
// one.
//
// `hash_next` goes through three phases: it completes the records of `authors`, hashes the
// chunks from the first to the last, and links their digests from the last to the first. The
// digest of the state is stored last, and `chunk` fails before that. The progress is
// only in memory, so a restart begins again.
#pragma once

#include "messages/history/history.hpp"
#include "messages/protocol/wire.hpp"
#include "storage/batch_store.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::storage {

/// Where a chunk begins.
struct chunk_start {
  std::uint8_t part = 0;    ///< index in checkpoint_part; its size at the end
  std::uint64_t number = 0; ///< of a handover or a batch; the height for authors
  std::string table = {};
  bytes key = {};

  template <class Archive>
  void serialize(Archive& a) {
    a(part, number, table, key);
  }
};

/// Errors of all functions: damaged, storage, and see is_archived.
class checkpoint_store {
public:
  checkpoint_store(ledger& chain, const batch_store& lanes) : ledger_(chain), batches_(lanes) {}

  /// The checkpoints whose state the ledger has, ascending. `chunks` is 0 for those whose
  /// digest is not computed yet.
  result<std::vector<checkpoint_id>> list() const;
  /// Also fails with not_found, if there is no such chunk or the digest is not computed yet.
  result<checkpoint_chunk> chunk(block_height height, std::uint64_t number) const;

  /// Computes the next part of the digest, in a few milliseconds. True if `list` has it now.
  /// Another height begins anew.
  result<bool> hash_next(block_height height);

  /// Removes a part of the checkpoints below `oldest`, and of the ids and retired keys that
  /// only they had. True if nothing is left.
  result<bool> prune_next(block_height oldest);

private:
  struct chunk_record {
    chunk_start start;
    digest part, rest;

    template <class Archive>
    void serialize(Archive& a) {
      a(start, part, rest);
    }
  };
  // These throw.
  checkpoint_header header_of(block_height height) const;
  /// Reads the chunk that begins at `next`, and moves `next` to the following one. None at the
  /// end.
  std::optional<checkpoint_part> read_part(block_height height, chunk_start& next) const;
  checkpoint_rows read_rows(block_height height, chunk_start& next) const;
  checkpoint_operations read_operations(const checkpoint_header& header,
                                        chunk_start& next) const;
  checkpoint_authors read_block_authors(block_height height, chunk_start& next) const;
  void add_authors(block_height height);
  void add_chunks(block_height height);
  void link_chunks(block_height height);
  bool prune_checkpoints(block_height oldest);
  bool prune_operations(block_height horizon);
  bool prune_retired(block_height through);

  ledger& ledger_;
  const batch_store& batches_;
  struct {
    block_height height = 0, next_authors = 0;
    chunk_start next;
    std::uint64_t chunks = 0, unlinked = 0;
    digest rest;
  } hashing_;
  struct {
    block_height oldest = 0;
    std::optional<bytes> next_operation, next_retired; ///< none: done
  } pruning_;
};

} // namespace tallymesh::storage
