// Sorted runs in front of a B-tree, within the same transaction (README.md, "Sorted runs").
//
// LMDB copies each page that a transaction changes. If a commit has 3,000 rows at random places
// of a large table, it writes 3,000 pages of 4 KiB for 100 bytes each, and as many for each
// index. So such a commit packs its entries into a new run instead. Runs are merged with each
// other, and at last into the tree, when there are so many entries that each page gets several.
//
// A *keyspace* is the keys of one database that have one prefix: the rows of a table, or the
// entries of an index. It has its own runs. Invariants:
//
// - A key can have copies in the tree and in several runs. The newest run has its value, and
//   the tree is older than all runs.
// - To erase a key removes all of its copies. There are no tombstones, so a range never has to
//   skip any, and no erased key of an index waits for a merge.
// - A merge moves keys only from neighbouring runs to the place just before them. So after each
//   of its steps, all reads give the same results as before.
//
// Internal to storage/; for one transaction. Fails with damaged or storage.
#pragma once

#include "storage/runs/run.hpp"

namespace tallymesh::storage::runs {

struct keyspace {
  database tree = 0, pages = 0; ///< `pages` has the runs of all keyspaces
  bytes prefix;
};

/// Returns false to stop.
using record_visitor = std::function<bool(bytes_view key, bytes_view value)>;

/// Keys include the prefix.
class keyspace_reader {
public:
  keyspace_reader(const transaction& tx, keyspace space);

  bool covers(bytes_view key) const { return starts_with(key, space_.prefix); }
  /// Valid until the transaction writes. Fastest if keys are close to each other.
  std::optional<bytes_view> get(bytes_view key);
  /// From `from` up to `to` (excluded), which can be above the keyspace.
  void walk(bytes_view from, bytes_view to, bool descending, const record_visitor& visit) const;

protected:
  struct run {
    std::uint64_t id = 0, entries = 0;
    std::uint64_t level = 0; ///< how often its entries have been merged
    /// Where a merge is moving the entries: `the_tree`, or the id of a run. 0: no merge.
    std::uint64_t target = 0;
    /// Null if the run was begun before a restart, because filters are only in memory.
    std::shared_ptr<key_filter> keys{};

    bool may_have(std::uint64_t hash) const { return !keys || keys->may_have(hash); }
  };
  static constexpr std::uint64_t the_tree = 1;

  const transaction& tx_;
  const keyspace space_;
  cursor tree_;
  std::vector<run> runs_; ///< the oldest first

  friend std::uint64_t count_entries(const transaction& tx, database pages);
  friend std::optional<keyspace> first_without_filters(const transaction& tx, database pages);
};

/// Only one for each keyspace at a time. Its changes are complete after `finish` or `drain`.
class keyspace_writer : public keyspace_reader {
public:
  keyspace_writer(write_transaction& tx, keyspace space)
      : keyspace_reader(tx, std::move(space)), writing_(tx) {}

  /// In ascending order, and each key once. It takes effect in `finish`.
  void put(bytes_view key, bytes_view value);
  void erase(bytes_view key);
  /// Keeps only the newest copy, so that no earlier value outlasts an erasure.
  void drop_old_copies(bytes_view key);

  /// Writes what was put, and advances the merges in proportion to it. `size`: about how many
  /// keys the keyspace has. `may_add_run` is asked only if a run would save writes. Returns
  /// whether it has added one.
  bool finish(std::uint64_t size, const std::function<bool()>& may_add_run);
  /// Moves up to `max_entries` from the runs into the tree.
  void drain(std::size_t max_entries);

private:
  bool is_scattered();
  bool erase_from_runs(bytes_view key);
  run new_run(std::size_t max_entries, std::uint64_t level);
  void append(run& to, const entry_list& entries);
  void begin_merge_into_tree();
  void begin_merges_of_levels();
  void advance_merges(std::size_t max_entries);
  void advance_merge(std::uint64_t target, std::size_t max_entries);
  void store_runs();

  write_transaction& writing_;
  entry_list pending_; ///< without the prefix
  bool has_changed_runs_ = false;
};

/// The first keyspace that has runs; none if there is none.
std::optional<keyspace> first_with_runs(const transaction& tx, database pages);
/// The first that has runs from before a restart, all of which each read by key must search.
std::optional<keyspace> first_without_filters(const transaction& tx, database pages);
/// In the runs of all keyspaces.
std::uint64_t count_entries(const transaction& tx, database pages);

} // namespace tallymesh::storage::runs
