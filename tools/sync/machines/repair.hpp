// Decides what a repair does to a row: for `verify`, for the held groups of a log, and for the
// advice of `status`. The drivers read both sides and carry the remedy out, through the inbox,
// the outbox or the streamer. Pure; one thread.
//
// To copy one side over the other would destroy data. A row that only the database has may be
// hidden from the account on the chain, or erased there. A row that only the chain has may be a
// partner's insert that is still on its way.
#pragma once

#include "tools/sync/machines/streaming/held_rows.hpp"

namespace tallymesh::tally::sync {

/// The side whose rows a repair treats as correct.
enum class side { chain, local };
constexpr auto names_of(side) { return std::array{"chain", "local"}; }

namespace repairing {

enum class remedy {
  none,
  write,    ///< the other side gets the values; it has the row, or may have lost it only now
  insert,   ///< it lacks the row
  rekey,    ///< it has the row under another key
  remove,   ///< it loses the row
  withhold, ///< L7: the chain has erased the row, so it stays here
  give_up,  ///< a person has discarded the row
};

// --- A row that a comparison has found to differ

/// What the inbox has for the row.
enum class inbox_state {
  empty,
  waits,    ///< the local row is only behind
  rejected, ///< it is behind, and will stay so
};
/// R6.3: a row that changes its key never counts as `rejected`. If a person could overrule it,
/// it would be lost under both keys.
inbox_state inbox_state_of(bool is_rejected, bool changes_key);

struct differing_row {
  bool is_local = false; ///< the database has a row with this key
  /// Also `erased` while the erasure is only ordered.
  chain_row::presence on_chain = chain_row::presence::unknown;
  bool is_ours = false; ///< no other writer can have put the chain's row there
  inbox_state inbox = inbox_state::empty;
  bool is_named = false; ///< a person has asked for this very row
};

/// For a repair that treats the chain as correct. Returns `none`, `write` or `remove`. A row
/// that only the database has stays, unless the chain has deleted or erased it (R1.2). A mirror
/// loses such a row in any case (R1.3).
remedy remedy_from_chain(const differing_row& row, bool is_mirror);
/// For a repair that treats the database as correct. It brings no erased row back, and deletes
/// none of another writer. It also leaves a row alone while the inbox has a change for it. But
/// two writers can each pass a constraint that the contract lacks, and then one must give way.
/// So a person can overrule a rejected row by name.
remedy remedy_from_local(const differing_row& row);

// --- The rows of a held group (L5)

/// What has become of the row that the chain had under a key.
enum class occupant {
  present,
  gone,  ///< there was none, or an earlier step has moved or removed it
  stays, ///< a person has given up its change
};

/// For a row that keeps its key. `is_local`: the database has it now. `is_compared`: the whole
/// table is repaired, so the database is right about the key even if no held change says so.
remedy remedy_in_place(const streaming::held_row& row, bool is_local, occupant theirs,
                       bool is_compared);

/// R6.3: sends rows with new keys so that each keeps its identity.
///
/// Such a row can take the key that another one has left, so the moves form paths and circles.
/// A path is sent from its end. Each row then finds its key free, wherever the transaction is
/// cut into parts. A circle has no end: its first row waits on the chain until the last move
/// frees its key, which the chain allows only within one operation.
///
/// A longer circle can be sent only if one row is deleted first and inserted last. Partners
/// then lose their own columns of that row. So the circle is refused until a person agrees.
///
/// The driver shows it the rows of one path or circle, each followed by the row at its origin.
class move_order {
public:
  enum class shape {
    path,           ///< also a circle that is cut open
    circle,         ///< it fits into one operation
    refused_circle, ///< its moves are only held again, so they need not stay together
  };
  /// The chain, under the key of a row and under its origin.
  struct chain_state {
    chain_row::presence at_key = chain_row::presence::unknown;
    chain_row::presence at_origin = chain_row::presence::unknown;
  };
  struct move {
    bool removes_occupant = false; ///< before the action
    remedy action = remedy::rekey; ///< or `write`, `insert` or `withhold`
    bool is_attached = false;      ///< it must be in the operation of the move before it
  };

  explicit move_order(shape kind) : shape_(kind) {}

  /// Under the key of the next row.
  occupant next_occupant() const { return occupant_; }
  /// `is_last`: no row follows, because its origin is free or was the first key.
  move next(chain_state chain, bool is_last);
  /// For a row that is repaired in place instead.
  void skip(remedy action);
  /// After the last row: a circle was interrupted, so the row under the first key is still
  /// there.
  bool must_remove_first() const { return first_waits_ && occupant_ != occupant::gone; }

private:
  const shape shape_;
  occupant occupant_ = occupant::present;
  bool is_first_ = true;
  bool first_waits_ = false; ///< on the chain, for its key
};

/// `first`: any row of the circle. Returns `path` if the circle is to be cut open at that row.
/// This happens if the chain has lost the row anyway, or if the circle does not fit into one
/// operation and a person has agreed.
move_order::shape shape_of_circle(const streaming::held_row& first, bool fits_one_operation,
                                  bool is_on_chain);

/// The reason of the refusal.
inline constexpr char long_circle_reason[] = "long_circle";

} // namespace repairing
} // namespace tallymesh::tally::sync
