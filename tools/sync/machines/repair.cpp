#include "tools/sync/machines/repair.hpp"

namespace tallymesh::tally::sync::repairing {

using presence = chain_row::presence;

inbox_state inbox_state_of(bool is_rejected, bool changes_key) {
  return is_rejected && !changes_key ? inbox_state::rejected : inbox_state::waits;
}

remedy remedy_from_chain(const differing_row& row, bool is_mirror) {
  if (row.on_chain == presence::present) return remedy::write;
  const bool is_deleted = row.on_chain == presence::deleted || row.on_chain == presence::erased;
  return is_deleted || is_mirror ? remedy::remove : remedy::none;
}

remedy remedy_from_local(const differing_row& row) {
  const bool overrules = row.is_named && row.inbox == inbox_state::rejected;
  if (row.inbox != inbox_state::empty && !overrules) return remedy::none;
  if (!row.is_local) return row.is_ours || overrules ? remedy::remove : remedy::none;
  if (row.on_chain == presence::retired) return remedy::none; // R1.6: it is no difference
  if (row.on_chain == presence::erased) return remedy::withhold;
  return row.on_chain == presence::present ? remedy::write : remedy::insert;
}

remedy remedy_in_place(const streaming::held_row& row, bool is_local, occupant theirs,
                       bool is_compared) {
  if (row.decision == decision::discard) return remedy::give_up;
  // Without `has_left`, no held change has touched the row that the chain may have under this
  // key. So only a comparison of the whole table may delete it.
  const bool has_old_row = theirs == occupant::present && (row.has_left || is_compared);
  if (!is_local) return has_old_row ? remedy::remove : remedy::none;
  if (row.is_erased()) return remedy::withhold;
  const auto* version = row.version();
  const bool is_new = version != nullptr && (version->is_inserted || version->origin.empty());
  return is_new && !has_old_row ? remedy::insert : remedy::write;
}

/// A snapshot from Kafka can have put the row under its new key before the event of the move
/// has come. Then the chain has the key and lacks the origin, and the row needs only its values
/// (`has_arrived`).
move_order::move move_order::next(chain_state chain, bool is_last) {
  // In a circle, the first row finds its new key taken by the last one, which has yet to move.
  // The chain lets it wait for that key, so its occupant must not be removed.
  const bool may_wait = is_first_ && shape_ != shape::path;
  is_first_ = false;
  const bool has_key = chain.at_key == presence::present;
  const bool has_origin = chain.at_origin == presence::present;
  // At the end of a circle that was cut open, the origin already has the first row.
  const bool moves = has_origin && (!is_last || first_waits_);
  const bool is_erased = // L7: a new key must not bring an erased row back
      chain.at_origin == presence::erased || (!has_origin && chain.at_key == presence::erased);
  const bool has_arrived = has_key && !has_origin && !is_erased;
  auto action = remedy::insert;
  if (is_erased)
    action = remedy::withhold;
  else if (moves)
    action = remedy::rekey;
  else if (has_arrived)
    action = remedy::write;
  const move step{.removes_occupant = has_key && !has_arrived && !(moves && may_wait),
                  .action = action,
                  .is_attached = first_waits_ && shape_ == shape::circle};
  // The next row wants the key that this one comes from. That is free unless the chain keeps a
  // row there which we have not moved.
  occupant_ = has_origin && !moves ? occupant::present : occupant::gone;
  first_waits_ = first_waits_ || (may_wait && occupant_ == occupant::gone);
  return step;
}

void move_order::skip(remedy action) {
  is_first_ = false;
  occupant_ = action == remedy::give_up ? occupant::stays : occupant::present;
}

move_order::shape shape_of_circle(const streaming::held_row& first, bool fits_one_operation,
                                  bool is_on_chain) {
  using enum move_order::shape;
  if (!is_on_chain) return path;
  if (fits_one_operation) return circle;
  const bool is_agreed =
      first.decision == decision::discard
      || (first.decision == decision::overwrite && first.reason == long_circle_reason);
  return is_agreed ? path : refused_circle;
}

} // namespace tallymesh::tally::sync::repairing
