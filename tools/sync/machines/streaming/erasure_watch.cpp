#include "tools/sync/machines/streaming/erasure_watch.hpp"

namespace tallymesh::tally::sync::streaming {

namespace {

/// `is_replace`: its transaction has deleted the row, so an insert leaves the same one.
void screen_change(logged_change& change, watched_row& row, bool is_replace) {
  const auto* values = change.request.arguments.as<value_map>();
  if (change.is_delete() || values == nullptr) {
    row.has_values = false;
    change.is_confirmed = change.is_confirmed || row.fields.empty(); // the chain loses no row
    return;
  }
  row.has_values = row.is_shown_by(*values);
  // Any other insert can be a new row or the erased one, and the log cannot tell which.
  const bool is_in_doubt = change.is_insert && !is_replace;
  if (change.treatment == treatment::skip) return;
  if (row.fields.empty() && is_replace) { // as an update, it is held as the erased row itself
    change.is_insert = false;
    change.request.expect = "not_erased";
  }
  // The change is set apart if the whole row is erased, or if a row in doubt has values in the
  // erased fields. A row that is surely the anonymised one goes on without these fields.
  if (row.fields.empty() || (is_in_doubt && row.has_values))
    change.erased = {row.erased_key};
  else if (!is_in_doubt)
    clear_fields(change, row.fields);
}

} // namespace

void erasure_watch::merge(erasure_watch other) {
  rows_.merge(other.rows_);
  news_.merge(other.news_);
}

void erasure_watch::keep_only(const std::set<std::uint64_t>& orders) {
  std::erase_if(rows_, [&](const auto& row) { return !orders.contains(row.second.order); });
}

const watched_row* erasure_watch::find(std::uint64_t order) const {
  for (const auto& [key, row] : rows_)
    if (row.order == order) return &row;
  return nullptr;
}

void erasure_watch::screen(std::span<logged_change> changes) {
  if (rows_.empty()) return;
  std::set<row_key> deleted;
  for (auto& change : changes) {
    // L6: this change is read again after the held rows were lost. It is older than the keys
    // that we know, so we cannot follow a row through it. Its repair looks for erased rows
    // instead.
    if (change.moved_since != 0) {
      rows_.erase(change.key);
      rows_.erase(change.old_key);
      continue;
    }
    if (change.begins_another) deleted.clear();
    const bool moves = !change.old_key.empty();
    // Another row takes this key, so the erased one is no longer there. A deferred key is the
    // exception, because the erased row can leave it after the other one has come.
    if (moves && !change.table->has_deferred_key) rows_.erase(change.key);
    const auto [first, end] = rows_.equal_range(moves ? change.old_key : change.key);
    const bool is_replace = change.is_insert && deleted.contains(change.key);
    for (auto watched = first; watched != end; ++watched) {
      auto& row = watched->second;
      const bool had_values = row.has_values;
      screen_change(change, row, is_replace);
      if (row.has_values || had_values) news_[row.order] = row.has_values;
    }
    if (first != end && change.is_delete()) deleted.insert(change.key);
    // The watch follows the row to its new key. Several orders can concern one row.
    while (moves && rows_.contains(change.old_key))
      rows_.emplace(change.key, std::move(rows_.extract(change.old_key).mapped()));
  }
}

value_map clear_fields(logged_change& change, const field_names& fields) {
  value_map cleared;
  if (auto* values = change.request.arguments.as<value_map>())
    for (auto& [name, content] : *values)
      if (fields.contains(name) && !content.is_null())
        cleared.emplace_back(name, std::exchange(content, value()));
  return cleared;
}

} // namespace tallymesh::tally::sync::streaming
