#include "tools/sync/machines/superseding.hpp"

namespace tallymesh::tally::sync {

namespace {

bool can_be_read(const entry& change) {
  const auto is_whole = [](const auto& image) { return !image || image->problem.empty(); };
  return change.table != nullptr && !change.problem && is_whole(change.before)
         && is_whole(change.after);
}

/// E1: what may have been sent stays as it is.
bool is_untouched(const entry& change) {
  return can_be_read(change) && change.operation.empty() && change.decision == decision::none;
}

bool is_update_in_place(const entry& change) {
  return can_be_read(change) && change.before && change.after && change.old_key.empty();
}

/// Whether the row ends the same without `earlier`. An addition never does.
bool overwrites_all_of(const entry& later, const entry& earlier) {
  return is_update_in_place(earlier) && is_update_in_place(later)
         && later.decision == decision::none && earlier.table == later.table
         && earlier.differences.empty() && later.differences.empty()
         && earlier.after->values == later.before->values
         && std::ranges::includes(changed_fields(later), changed_fields(earlier));
}

} // namespace

std::vector<superseding> replaced_rows(std::span<const entry> window) {
  std::vector<superseding> found;
  const auto has_counters = [](const entry& change) {
    return change.table != nullptr && !change.table->counters.empty();
  };
  if (std::ranges::none_of(window, has_counters)) return found;
  std::map<std::string_view, const entry*> last_of_transaction;
  for (const auto& change : window) {
    const auto* earlier = std::exchange(last_of_transaction[change.transaction], &change);
    if (earlier != nullptr && !change.transaction.empty() && has_counters(change)
        && earlier->action == entry_action::remove && change.action == entry_action::insert
        && earlier->table == change.table && earlier->key == change.key
        && is_untouched(*earlier) && is_untouched(change))
      found.push_back({earlier->number, change.number});
  }
  return found;
}

way_past pass_stuck_entries(std::span<const stuck_entry> stuck, std::span<entry> window) {
  struct row_entries {
    std::vector<const stuck_entry*> stuck;
    entry* next = nullptr; ///< its first in the window
    bool only_adds = true;
  };
  std::map<row_key, row_entries> rows;
  for (const auto& held : stuck)
    each_key(held.change, [&](const row_key& key) {
      rows[key].stuck.push_back(&held);
      rows[key].only_adds &= held.change.is_addition;
    });
  for (auto& change : window)
    each_key(change, [&](const row_key& key) {
      if (!rows.contains(key)) return;
      if (rows[key].next == nullptr) rows[key].next = &change;
      rows[key].only_adds &= change.is_addition;
    });
  way_past way;
  for (const auto& [key, row] : rows) {
    if (row.next == nullptr) continue;
    const auto& [earlier, is_cause] = *row.stuck.front();
    const bool supersedes = row.stuck.size() == 1 && !is_cause
                            && earlier.number < row.next->number
                            && overwrites_all_of(*row.next, earlier);
    if (row.only_adds || supersedes) way.free_rows.insert(key);
    if (!supersedes) continue;
    way.superseded.push_back({earlier.number, row.next->number});
    row.next->before = earlier.before;
    row.next->derive_keys();
  }
  return way;
}

} // namespace tallymesh::tally::sync
