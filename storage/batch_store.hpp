// Stores the batches of all lanes. Owned by the mempool actor; the contract executor reads from
// it. Threads: any, one write at a time.
//
// Blocks only name batches, so the operations themselves are here. A node announces a batch
// after `put` has returned, and peers count on it: once a quorum has announced it, a block can
// include it. If the nodes kept it only in memory and lost power, the chain could have a final
// block that no node can execute.
//
// A batch is in the journal at first, then in LMDB, and at last in the archive. In the first
// two it is *live*. It enters each of them before it leaves the previous one, and reads search
// the archive last. An erasure makes an archived batch live again, so the live one is the
// newer. If a faulty node has signed several batches for one seq, the store can have several,
// and lists their lane and seq in the database `forks`.
#pragma once

#include "messages/protocol/batch.hpp"
#include "storage/format.hpp"
#include "storage/lmdb/rewrite.hpp"

#include <deque>
#include <filesystem>
#include <functional>
#include <mutex>
#include <span>

namespace tallymesh::storage {

class environment;
class journaled;
class ledger;

/// A lane and a seq. It has several batches if the lane has forked.
using batch_place = std::pair<node_index, std::uint64_t>;

class batch_store {
public:
  /// Old batches are in the archive of `chain`, which must outlive the store; their reads can
  /// fail with is_archived. A new store gets the format of `version`. Errors: damaged,
  /// unsupported, conflict, storage.
  static result<std::unique_ptr<batch_store>> open(const std::filesystem::path& directory,
                                                   const signing_domain& domain,
                                                   const ledger* chain = nullptr,
                                                   mesh_version version = any_version);
  ~batch_store();

  /// Atomic and synced. Batches that are stored already are skipped.
  result<void> put(std::span<const batch_ptr> batches);

  /// S25: removes void batches and stores their successors; atomic and synced.
  result<void> replace(std::span<const lane_tip> removed, std::span<const batch_ptr> added);

  /// S40.5: for a node that has joined from a checkpoint. Removes all batches up to `cut`, and
  /// stores `added` instead; atomic and synced.
  result<void> replace_through(std::span<const lane_tip> cut, std::span<const batch_ptr> added);

  /// This reads no segment. So it is true for any digest if the catalogue covers the lane and
  /// seq, even if their block is in the gap or was given up.
  result<bool> contains(const lane_tip& tip) const;
  /// Errors: not_found, damaged, storage.
  result<batch_ptr> get(const lane_tip& tip) const;
  /// All batches at this place. Errors: damaged, storage.
  result<std::vector<batch_ptr>> all_at(const batch_place& place) const;

  enum class contents { decoded, sealed };

  /// `newest` and the batches before it, newest first, down to `after_seq` (excluded). Ends
  /// early at `max_bytes` or `max_count`, or if a batch is missing, but has at least `newest`.
  /// With `sealed`, batches are not decoded, and `content` has no operations: enough to send
  /// them to a peer. Errors: not_found (`newest` itself), damaged, storage.
  result<std::vector<batch_ptr>> descend(const lane_tip& newest, std::uint64_t after_seq,
                                         std::size_t max_bytes, std::size_t max_count,
                                         contents selection = contents::decoded) const;

  /// All stored batches above `cut`, by lane and seq. Lanes that are not in `cut` start at 0.
  /// They are synced, even if the process that wrote them was killed.
  result<std::vector<batch_header>> headers_after(std::span<const lane_tip> cut) const;

  /// Up to `limit` places after `after` that have had more than one batch.
  result<std::vector<batch_place>> forks_after(batch_place after, std::size_t limit) const;

  /// Whether the store has a batch whose block is in the gap and not fetched yet: a deferred
  /// batch from the checkpoint, or one that was fetched just before a crash. No index leads to
  /// such a batch, so an erasure would miss it, and the node must confirm none (S41.4).
  /// The store must have been opened with a ledger.
  result<bool> has_batch_without_block() const;

  /// Erases the arguments of the operations that `selects` accepts, in all batches at these
  /// places. Ends after the place that exceeds `max_bytes`, and returns how many are done. Can
  /// be repeated. `only_live`: it reads no segment. `before_writing`: called if there is
  /// something to erase. Errors: those of `before_writing`, damaged, storage.
  result<std::size_t>
  erase(std::span<const batch_place> places,
        const std::function<bool(const batch& batch, const operation& operation)>& selects,
        std::size_t max_bytes, bool only_live = false,
        const std::function<result<void>()>& before_writing = {});
  /// Removes erased data from the journal, and begins to remove it from the file; see
  /// rewrite.hpp.
  result<std::unique_ptr<rewrite>> begin_rewrite(std::optional<mesh_version> version = {});
  std::uint32_t format() const;
  bool holds_erased() const; ///< a rewrite is due
  std::size_t used_bytes() const;

private:
  // These throw, as all internal functions of this folder.
  friend class archiver;
  friend class segment_draft;
  struct copied_batch {
    lane_tip tip;
    std::uint64_t checksum = 0; ///< of its value
  };
  /// Visits the batches of a lane after `after_seq`, up to `last_seq`, until `visit` returns
  /// false. It does not see the journal; call `empty_journal` first if that matters.
  void walk_live(node_index lane, std::uint64_t after_seq, std::uint64_t last_seq,
                 const std::function<bool(const lane_tip&, bytes_view value)>& visit) const;
  /// Also verifies the checksums of the value.
  static digest parent_of(const lane_tip& tip, bytes_view value);
  /// Deletes the batches that the archiver has copied. One that an erasure has changed since
  /// then stays, because the segment has the older content. `is_erasure`: the deleted data must
  /// also leave the free pages of the file.
  void prune(std::span<const copied_batch> archived, bool is_erasure = false);
  /// Key and value of the archived batch; none if it is not archived. If its block is in the
  /// gap or was given up, this fails, but with `skip_lacking` it returns none.
  std::optional<std::pair<bytes, bytes>> archived_at(const batch_place& place,
                                                     bool skip_lacking = false) const;
  std::optional<bytes> copy_of(const lane_tip& tip) const;

  batch_store(std::unique_ptr<environment> env, const std::filesystem::path& directory,
              const ledger* chain);
  result<void> empty_journal() const;
  batch_ptr take_recent(const lane_tip& tip) const;

  const ledger* const chain_;
  std::unique_ptr<environment> env_;
  std::unique_ptr<journaled> records_;
  /// The newest batches, so that the executor need not decode them again. One leaves when
  /// `descend` returns it decoded, or when newer ones need the room.
  mutable std::deque<batch_ptr> recent_;
  mutable std::size_t recent_bytes_ = 0;
  mutable std::mutex recent_mutex_;
  mutable std::mutex writing_; ///< also so that no batch enters `recent_` after it was erased
  std::mutex erasing_;
};

} // namespace tallymesh::storage
