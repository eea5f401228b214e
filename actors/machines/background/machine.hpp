// Decides when a node erases, rewrites and converts its files, writes segments anew, and
// fetches or gives up old blocks (actors/maintenance/README.md, "Background work"). It keeps
// nothing across a restart: all follows from the stores. Pure; owned by the maintenance actor.
//
// A node signs that erased data is gone, so it must know when no file has it any more. Deleting
// a row is not enough: archived segments and the free pages of the stores still have its bytes.
// An erasure therefore passes three stages, and a height tells how far each has come:
// - `erased_through`: a round has deleted the data from the stores.
// - `archived_through_`: the archiver has written the affected segments anew.
// - `cleared_through_`: a pass has rewritten the files of the stores, without their free pages.
//
// Each height follows the one before, and the node confirms only up to the last. The order
// matters. The ledger has the keys of the segments. If it were rewritten before a segment is
// replaced, the old key would be deleted afterwards, and would stay in a free page of the new
// file.
//
// At most one round, one update of the archive and one rewrite run at a time. All three heights
// go back only after old blocks were fetched, which can bring erased data again (S41.4).
#pragma once

#include "messages/protocol/wire.hpp"

#include <set>

namespace tallymesh::background {

enum class store : std::uint8_t { votes, ledger, batches };

// --- Events

/// What the stores say now. Only this event starts a round or a rewrite, so the owner must send
/// it after each event of another kind.
struct stores_read {
  std::int64_t now_ms = 0;         ///< monotonic
  block_height erased_through = 0; ///< see erasure_store
  bool has_orders = false;         ///< something is to be erased above that height
  bool is_awaited = false;         ///< a confirmation needs more than `cleared_through`
  bool is_archive_current = false; ///< see archiver::is_current
  bool has_fetched_blocks = false; ///< see erasure_store
  std::set<store> with_erased{};   ///< read after `is_archive_current`
  std::set<store> unconverted{};
  block_height given_up = 0; ///< by the voters (S41.6)
};
struct round_ended {
  bool needs_archive = false; ///< the round could not go on, because the archive has failed
};
struct rewrite_ended {
  bool lacked_space = false;
};
/// From the archiver, whenever it changes.
struct archive_changed {
  height_range wanted{}; ///< see archive_status
  bool is_whole = false; ///< nothing is missing, except what was given up
  std::uint64_t updated = 0;
  bool operator==(const archive_changed&) const = default;
};
/// The archiver or the actor `history` may have forgotten what it was told.
struct actors_restarted {};
using event =
    std::variant<stores_read, round_ended, rewrite_ended, archive_changed, actors_restarted>;

// --- Effects

/// Begins a round of erasures, or continues the one that has needed the archive.
struct erase_round {};
/// Lowers `erased_through`, and ends a round that has needed the archive.
struct repeat_erasures {};
struct rewrite_store {
  store file{};
  bool converts = false;
};
/// For the archiver, which names the ticket in `archive_changed` when it is done.
struct update_archive {
  std::uint64_t ticket = 0;
};
/// For the actor `history`: fetch up to one segment. 0: stop.
struct fetch_blocks {
  block_height from = 0;
};
/// For the archiver. If the next block is missing too, `history` must first fetch what it
/// needs.
struct give_up_blocks {
  height_range heights{};
  bool are_more_missing = false;
};
using effect = std::variant<erase_round, repeat_erasures, rewrite_store, update_archive,
                            fetch_blocks, give_up_blocks>;

class machine {
public:
  /// `deadline_ms`: how long an erasure may take, if it waits to share a rewrite with others.
  /// `first_ticket`: above all those of earlier machines, which the archiver can still name.
  machine(std::int64_t deadline_ms, std::uint64_t first_ticket)
      : deadline_ms_(deadline_ms), next_ticket_(first_ticket) {}

  std::vector<effect> handle(const event& happened);
  /// When it needs the next `stores_read` at the latest; none if it waits for other events.
  std::optional<std::int64_t> wake_at_ms() const { return wake_at_ms_; }

  /// No file of this node has what was ordered to be erased up to this height.
  block_height cleared_through() const { return cleared_through_; }
  /// Nothing more can be cleared until segments are written anew.
  bool awaits_archive() const { return awaits_archive_; }

private:
  /// The rewrites that remove what was erased up to `covers`.
  struct pass {
    block_height covers = 0;
    std::int64_t began_ms = 0;
    std::set<store> left;
  };
  struct update {
    std::uint64_t ticket = 0;
    block_height covers = 0;
  };

  void on(const stores_read& stores);
  void on(const round_ended& ended);
  void on(const rewrite_ended& ended);
  void on(const archive_changed& archive);
  void on(const actors_restarted&);

  void order_history();
  bool repeat(const stores_read& stores);
  void follow_archive(const stores_read& stores);
  void rewrite(const stores_read& stores);
  bool may_begin_pass(const stores_read& stores);
  void end_pass();
  /// Whether `at_ms` has been reached. If not, the machine asks to be woken then.
  bool is_due(std::int64_t at_ms);

  const std::int64_t deadline_ms_;
  std::vector<effect> out_;
  std::int64_t now_ms_ = 0;
  std::optional<std::int64_t> wake_at_ms_;

  // An erasure leaves the stores, then the archive, and then the free pages of the files.
  bool is_erasing_ = false, is_round_stuck_ = false;
  int rounds_ = 0; ///< since `cleared_through_` has changed
  std::uint64_t next_ticket_;
  std::optional<update> update_;
  block_height archived_through_ = 0, cleared_through_ = 0;
  bool awaits_archive_ = false;
  std::optional<pass> pass_;
  std::optional<rewrite_store> rewriting_;
  std::int64_t round_at_ms_ = 0, rewrite_at_ms_ = 0, convert_at_ms_ = 0;
  // See end_pass. When the pauses for all passes so far are over; when the next pass may begin
  // if a confirmation waits for it; and when it may begin otherwise.
  std::int64_t paid_at_ms_ = 0, awaited_pass_at_ms_ = 0, idle_pass_at_ms_ = 0;

  std::optional<archive_changed> archive_; ///< none until the archiver has reported
  block_height given_up_ = 0;
};

} // namespace tallymesh::background
