#include "tools/sync/sources/topics/deferred_keys.hpp"

#include "tools/sync/model/table_diff.hpp"

namespace tallymesh::tally::sync {

namespace {

/// It has 24 bits, so that a `number_set` of all of them needs 3 MB at most. A collision costs
/// a request, and rarely a comparison.
std::uint64_t short_hash_of(const row_key& key) {
  return std::hash<std::string>()(key.to_text()) % (1 << 24);
}

/// Empty if the event leaves its row where it is, or has no old row.
row_key key_left_by(const table_binding& binding, const debezium::event& event) {
  if (event.before.empty()
      || (event.type != debezium::event::kind::remove && event.old_key.empty()))
    return {};
  return kafka::image_of(binding, event.old_key.empty() ? event.key : event.old_key).key;
}

bool is_same_row(const table_binding& binding, const json::value& on_chain,
                 const row_image& row) {
  const auto values = typed_row(*binding.declared, on_chain);
  return on_chain.is_object() && values
         && content_of(binding, *values) == content_of(binding, row);
}

} // namespace

bool deferred_keys::needs_chain(const table_binding& binding,
                                const debezium::event& event) const {
  // With a whole old row and the boundaries of the transaction, the streamer needs no help.
  if (event.is_before_whole && !event.transaction.empty()) return false;
  const auto key = key_left_by(binding, event);
  // Only a key that a row has taken at the same commit time can have had two rows.
  return !key.empty() && event.position.time_ms == commit_ms_
         && taken_.contains(short_hash_of(key));
}

result<bool> deferred_keys::follow(const table_binding& binding, const debezium::event& event,
                                   streaming::logged_change& change, bool is_replayed) {
  const bool has_boundaries = !event.transaction.empty();
  // After a restart, `taken_` lacks the keys of the transaction that was interrupted. So each
  // key that is left at its commit time is looked up.
  const bool asks_chain = needs_chain(binding, event)
                          || (!has_boundaries && event.position.time_ms == resumed_ms_
                              && !key_left_by(binding, event).empty());
  if (commit_ms_ != event.position.time_ms) {
    commit_ms_ = event.position.time_ms;
    taken_ = rewritten_ = {};
  }
  const auto old_row = asks_chain || event.is_before_whole
                           ? kafka::image_of(binding, event.before)
                           : row_image();
  result<occupant> former = occupant::other_row;
  if (asks_chain) {
    if (is_replayed || !binding.rules.may_read)
      former = occupant::unknown;
    else if (has_boundaries)
      former = occupant_before_commit(binding, change.former_key(), old_row);
    else
      former = occupant_in_history(binding, change.former_key(), old_row);
  }
  if (!former) return former.error();
  if (event.is_before_whole || *former == occupant::old_row)
    change.old_image = streaming::image_digest(old_row.values);

  // Notes the keys that get a second version of a row at this commit time. An update counts
  // only if it has an old row, which it never has in a database that cannot defer keys.
  const auto key = short_hash_of(change.key);
  const bool takes_key = change.is_insert || !change.old_key.empty();
  const bool is_rewritten =
      takes_key ? taken_.contains(key) : !change.is_delete() && !event.before.empty();
  // The key of a TRUNCATE is `all_rows_of` its table, which `occupant_before_commit` looks for.
  if (event.type == debezium::event::kind::truncate || is_rewritten) rewritten_.insert(key);
  if (takes_key) taken_.insert(key);
  // With boundaries, the streamer sends the net effect, so it is enough to know which row is
  // meant. Without them, the event is right only if the chain has not replaced its row.
  return has_boundaries ? *former != occupant::unknown : *former == occupant::other_row;
}

/// Whether the key had `old_row` before the present transaction. The held rows show that if
/// they have changed the key, and otherwise the chain does.
result<deferred_keys::occupant>
deferred_keys::occupant_before_commit(const table_binding& binding, const row_key& key,
                                      const row_image& old_row) {
  const auto all_rows = streaming::all_rows_of(key.table);
  TALLYMESH_TRY(const auto held, held_.look_up({key, all_rows}));
  bool has_old_row = false;
  // A held row of group 0 was discarded. Any other one hides the chain's row if that row has
  // left the key, or if a newer version is held.
  if (const auto row = held.find(key); row != held.end() && row->second.group != 0
                                       && (row->second.has_left || row->second.version())) {
    has_old_row = row->second.version()
                  && row->second.version()->image == streaming::image_digest(old_row.values);
  } else {
    // The height is not needed. The call makes the next request see the latest block.
    TALLYMESH_CHECK(head_height(chain_.node, /*is_latest=*/true));
    TALLYMESH_TRY(const auto last, last_change_of(chain_.node, *binding.declared, key));
    has_old_row = is_same_row(binding, last.row, old_row);
  }
  // If the key has had a further version at this commit time, the event can mean that one,
  // which we cannot see. And a row that we have found may since have gone with a TRUNCATE.
  if (!has_old_row)
    return rewritten_.contains(short_hash_of(key)) ? occupant::unknown : occupant::other_row;
  const bool is_truncated =
      held.contains(all_rows) || rewritten_.contains(short_hash_of(all_rows));
  return is_truncated ? occupant::unknown : occupant::old_row;
}

/// Without transaction metadata, each earlier event has gone to the chain by itself, unless it
/// is held. If the old row is in the key's history but is not its last row, the chain has
/// already replaced it, and this event would remove the wrong one.
result<deferred_keys::occupant> deferred_keys::occupant_in_history(const table_binding& binding,
                                                                   const row_key& key,
                                                                   const row_image& old_row) {
  TALLYMESH_TRY(const auto held, held_.look_up({key}));
  if (!held.empty()) return occupant::unknown;
  // As above, this only makes the next request see the latest block.
  TALLYMESH_CHECK(head_height(chain_.node, /*is_latest=*/true));
  TALLYMESH_TRY(const auto last, last_change_of(chain_.node, *binding.declared, key,
                                                /*through=*/UINT64_MAX, /*since=*/0));
  const auto is_old_row = [&](const json::value& row) {
    return is_same_row(binding, row, old_row);
  };
  return !is_old_row(last.row) && std::ranges::any_of(last.past, is_old_row)
             ? occupant::old_row
             : occupant::other_row;
}

} // namespace tallymesh::tally::sync
