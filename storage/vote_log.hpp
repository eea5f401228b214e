// Stores what consensus must not forget (S15, S16): own votes and proposals, and the blocks and
// certificates that they depend on. Owned by the consensus actor. Threads: any, one write at a
// time.
//
// Suppose that a node votes for block A, crashes, and forgets it. After the restart it could
// vote for block B in the same view. It would then act as a faulty node, and with f others it
// could help to finalize two different blocks. So a vote is sent only after `append` has
// returned, and the log refuses a different vote for the same view and kind, whatever consensus
// asks for.
//
// A log that is missing, or that was restored from an older copy, has forgotten votes, too.
// `open` detects the first case, and `begin` a copy from before the previous start (S16.2). The
// node then stops voting with this key. If the copy is newer, or the file next to the key was
// restored with it, only peers can notice (S16.4).
#pragma once

#include "messages/base/keys.hpp"
#include "messages/protocol/vote_record.hpp"
#include "storage/format.hpp"
#include "storage/lmdb/rewrite.hpp"

#include <atomic>
#include <filesystem>
#include <memory>
#include <mutex>

namespace tallymesh::storage {

class environment;
class journaled;

view_number view_of(const vote_record& record);

class vote_log {
public:
  /// `expect_existing`: the ledger has blocks, so this node may have voted before. Then a
  /// missing log is the error not_found, because its keys must not vote again. A new log gets
  /// the format of `version`. Other errors: damaged, unsupported, conflict, storage.
  static result<std::unique_ptr<vote_log>> open(const std::filesystem::path& directory,
                                                const signing_domain& domain,
                                                bool expect_existing,
                                                mesh_version version = any_version);
  ~vote_log();

  /// S16.2: called once after each start, before the first vote. `used` is the number of starts
  /// in the file next to the vote key. Returns the new number, which must be written to this
  /// file. Errors: conflict (the log belongs to another node); not_found (the log is an old
  /// copy, so its keys must not vote again). Others: damaged, storage.
  result<std::uint64_t> begin(node_index owner, std::uint64_t used);

  /// Sets the epoch to which the functions below refer. At first it is that of `domain`. The
  /// next pruning also removes the records of all earlier epochs.
  void enter(std::uint32_t epoch);

  /// S30.4: removes the records of all later epochs; synced. A recovery has given these epochs
  /// up, and their numbers are used again.
  result<void> forget_later_epochs();

  /// Atomic and synced. A record can be stored again. A second, different vote for the
  /// same view and kind, or a second proposal for a view, is a conflict, and nothing is
  /// written.
  result<void> append(std::span<const vote_record> records);

  /// In order of views. Errors: damaged (the node must only observe), storage.
  result<std::vector<vote_record>> load() const;

  /// Forgets all views up to `through`. They leave the disk with a later append, so that
  /// pruning needs no sync of its own. After a restart, load() can return them again.
  void prune(view_number through);

  /// Converts the file; see rewrite.hpp.
  result<std::unique_ptr<rewrite>> begin_rewrite(mesh_version version);
  std::uint32_t format() const;

private:
  vote_log(std::unique_ptr<environment> env, const std::filesystem::path& directory,
           std::uint32_t epoch);

  std::unique_ptr<environment> env_;
  std::unique_ptr<journaled> records_;
  std::mutex writing_;
  std::atomic<std::uint32_t> epoch_;
  std::atomic<view_number> pruned_through_{0};
};

} // namespace tallymesh::storage
