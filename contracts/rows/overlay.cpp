#include "contracts/rows/overlay.hpp"

#include <algorithm>

namespace tallymesh::contracts {

// --- blocks

void overlay::begin_block(block_height height) {
  TALLYMESH_INVARIANT(journal_.empty() && changes_.changes.empty());
  height_ = height;
  change_bytes_ = 0;
  // A list that grows is copied again and again, which fragments the memory. So both lists
  // begin with the size that they had in the previous block.
  changes_.changes.reserve(usual_.changes);
  changes_.indexes.reserve(usual_.indexes);
}

block_changes overlay::end_block() {
  TALLYMESH_INVARIANT(journal_.size() == changes_.changes.size());
  ended_block ended{.height = height_, .entries = changes_.indexes};
  for (const auto& each : changes_.indexes)
    if (!each.add) ++ended.gone_entries;
  for (const auto& each : changes_.changes)
    if (each.is_retirement()) ++ended.gone_entries;
  gone_entries_ += ended.gone_entries;
  ended.rows.reserve(journal_.size());
  for (std::size_t i = 0; i < journal_.size(); ++i) {
    const auto& change = changes_.changes[i];
    ended.size_bytes +=
        change.table.size() + change.key.size() + (change.after ? change.after->size() : 0);
    if (journal_[i].first) ended.rows.push_back(journal_[i].at);
  }
  size_bytes_ += ended.size_bytes;
  ended.authors = std::exchange(authors_, {});
  blocks_.push_back(std::move(ended));
  journal_.clear();
  usual_ = {changes_.changes.size(), changes_.indexes.size()};
  return std::exchange(changes_, {});
}

void overlay::stored(block_height through) {
  for (; !blocks_.empty() && blocks_.front().height <= through; blocks_.pop_front()) {
    for (const auto& each : blocks_.front().rows) // unless a later block changed the row
      if (each.row->second.last_change.height == blocks_.front().height) drop(each);
    for (const auto& each : blocks_.front().entries)
      forget_state(each, /*is_oldest=*/true);
    size_bytes_ -= blocks_.front().size_bytes;
    gone_entries_ -= blocks_.front().gone_entries;
  }
}

void overlay::drop(const place& at) {
  at.owner->rows.erase(at.row);
  ++drops_;
}

// --- reads

const overlay::table_rows* overlay::find(std::string_view table) const {
  const auto found = tables_.find(table);
  return found == tables_.end() ? nullptr : &found->second;
}

overlay::table_rows& overlay::table_of(std::string_view name) {
  const auto found = tables_.find(name);
  return found != tables_.end() ? found->second : tables_[std::string(name)];
}

/// A retired key leaves the source for good, without the trace that a deleted row leaves. A
/// read must give the same answer before that block is stored.
static held_row unless_retired(const held_row& held) {
  return held.is_retired ? held_row() : held;
}

held_row overlay::row(std::string_view table, const bytes& key,
                      const table_source& below) const {
  if (const auto* changed = find(table))
    if (const auto at = changed->rows.find(key); at != changed->rows.end())
      return unless_retired(at->second);
  return below.row(table, key);
}

held_row overlay::locate_row(std::string_view table, const bytes& key,
                             const table_source& below, spot& at) {
  auto& changed = table_of(table);
  // Imports have ascending keys, so a row often belongs where the last one was added. The last
  // spot saves the search if it is still valid, is in this table, and the key lies between its
  // row and the row before it.
  auto& next = last_.next_.row;
  const bool is_same_spot =
      last_.drops_ == drops_ && last_.next_.owner == &changed
      && (next == changed.rows.end() || order_of(key, next->first) <= 0)
      && (next == changed.rows.begin() || order_of(std::prev(next)->first, key) < 0);
  if (!is_same_spot) last_.next_ = {&changed, changed.rows.lower_bound(key)};
  last_.drops_ = drops_;
  at = last_;
  const bool is_in_overlay = next != changed.rows.end() && order_of(next->first, key) == 0;
  return is_in_overlay ? unless_retired(next->second) : below.row(table, key);
}

namespace {

/// Iterates over entries of the overlay in either direction, for a merge with those of the
/// source.
template <class Iterator>
class merge_cursor {
public:
  merge_cursor(Iterator first, Iterator last, bool descending)
      : first_(first), last_(last), descending_(descending) {}

  bool ended() const { return first_ == last_; }
  Iterator at() const { return descending_ ? std::prev(last_) : first_; }
  void next() {
    if (descending_)
      --last_;
    else
      ++first_;
  }
  /// `order`: the current entry compared with the one of the source.
  bool is_before(std::strong_ordering order) const {
    return descending_ ? order > 0 : order < 0;
  }

private:
  Iterator first_, last_;
  bool descending_;
};

} // namespace

/// Merges two sorted sequences. The source drives the loop, and before each of its keys we
/// visit those of the overlay that come first. If both have a key, the overlay wins.
void overlay::rows(std::string_view table, const key_range& range, const table_source& below,
                   const table_source::row_visitor& visit) const {
  if (!range.to.empty() && order_of(range.to, range.from) <= 0) return;
  const auto* changed = find(table);
  if (changed == nullptr || changed->rows.empty()) return below.rows(table, range, visit);
  const auto end = range.to.empty() ? changed->rows.end() : changed->rows.lower_bound(range.to);
  merge_cursor here(changed->rows.lower_bound(range.from), end, range.descending);
  const auto visit_here = [&] {
    // A retired key is not visited, but still hides the same key of the source.
    return here.at()->second.is_retired || visit(here.at()->first, here.at()->second);
  };
  bool more = true;
  below.rows(table, range, [&](bytes_view key, const held_row& stored) {
    while (more && !here.ended()) {
      const auto order = order_of(here.at()->first, key);
      if (order != 0 && !here.is_before(order)) break;
      more = visit_here();
      here.next();
      if (order == 0) return more; // the overlay's row is newer
    }
    more = more && visit(key, stored);
    return more;
  });
  for (; more && !here.ended(); here.next())
    more = visit_here();
}

/// The same merge as in `rows`.
void overlay::entries(std::string_view table, std::uint8_t slot, const key_range& range,
                      const table_source& below, const table_source::entry_visitor& visit,
                      const skip_visitor& skipped) {
  if (!range.to.empty() && order_of(range.to, range.from) <= 0) return;
  const auto& entries = index_of(table, slot);
  const auto in_range = [&](bytes_view index_key) {
    return order_of(range.from, index_key) <= 0
           && (range.to.empty() || order_of(index_key, range.to) < 0);
  };
  const auto first = entries.lower_bound({to_bytes(ordered_part(range.from)), {}});
  // Entries with the same ordered part as `to` can be inside or outside the range.
  auto last = entries.end();
  if (!range.to.empty()) {
    last = entries.lower_bound({to_bytes(ordered_part(range.to)), {}});
    while (last != entries.end() && order_of(last->first.ordered, ordered_part(range.to)) == 0)
      ++last;
  }
  merge_cursor here(first, last, range.descending);
  bool more = true;
  const auto visit_here = [&] {
    const auto& [position, states] = *here.at();
    const auto& newest = states.back();
    if (in_range(newest.index_key)) {
      const bool is_from_earlier_block = newest.height != height_;
      if (newest.is_live)
        more = visit(newest.index_key, position.row_key);
      else
        more = is_from_earlier_block || skipped(1);
    }
    here.next();
  };
  below.entries(table, slot, range, [&](bytes_view index_key, bytes_view row_key) {
    while (more && !here.ended()) {
      const auto& [ordered, key] = here.at()->first;
      auto order = order_of(ordered, ordered_part(index_key));
      if (order == 0) order = order_of(key, row_key);
      if (order != 0 && !here.is_before(order)) break;
      visit_here();
      if (order == 0) return more; // the overlay's state is newer
    }
    more = more && visit(index_key, row_key);
    return more;
  });
  while (more && !here.ended())
    visit_here();
}

// --- writes

static entry_place place_of(const index_change& changed) {
  return {to_bytes(ordered_part(changed.index_key)), to_bytes(changed.row_key)};
}

/// The first read of an index builds it from the changes of all blocks in the overlay. From
/// then on `change_entries` and `forget_state` keep it up to date.
overlay::index_entries& overlay::index_of(std::string_view table, std::uint8_t slot) {
  const auto [at, fresh] = table_of(table).indexes.try_emplace(slot);
  auto& entries = at->second;
  if (!fresh) return entries;
  const auto replay = [&](block_height height, const std::vector<index_change>& changes) {
    for (const auto& each : changes)
      if (each.index == slot && each.table == table)
        entries[place_of(each)].push_back({height, each.add, each.index_key});
  };
  for (const auto& block : blocks_)
    replay(block.height, block.entries);
  replay(height_, changes_.indexes);
  return entries;
}

overlay::index_entries* overlay::built_index_of(const index_change& changed) {
  const auto table = tables_.find(changed.table);
  if (table == tables_.end()) return nullptr;
  const auto index = table->second.indexes.find(changed.index);
  return index == table->second.indexes.end() ? nullptr : &index->second;
}

void overlay::change_entries(std::span<index_change> changes) {
  for (auto& each : changes) {
    if (auto* entries = built_index_of(each))
      (*entries)[place_of(each)].push_back({height_, each.add, each.index_key});
    changes_.indexes.push_back(std::move(each));
  }
}

std::size_t overlay::added_entry_bytes(std::size_t first, std::size_t overhead_bytes) const {
  std::size_t size = 0;
  for (const auto& each : std::span(changes_.indexes).subspan(first))
    if (each.add) size += overhead_bytes + each.index_key.size() + each.row_key.size();
  return size;
}

void overlay::forget_state(const index_change& changed, bool is_oldest) {
  auto* entries = built_index_of(changed);
  if (entries == nullptr) return;
  const auto at = entries->find(place_of(changed));
  TALLYMESH_INVARIANT(at != entries->end());
  auto& states = at->second;
  states.erase(is_oldest ? states.begin() : std::prev(states.end()));
  if (states.empty()) entries->erase(at);
}

void overlay::write(const table& table, bytes key, held_row before,
                    std::optional<shared_bytes> after, std::uint32_t position,
                    const spot& near) {
  const change_place here{height_, changes()};
  const bool is_spot_valid = near.drops_ == drops_;
  auto& rows = is_spot_valid ? *near.next_.owner : table_of(table.full_name);
  // `emplace_hint` does not say whether the key was there already, so we compare the sizes.
  const auto rows_before = rows.rows.size();
  const auto at = rows.rows.emplace_hint(
      is_spot_valid ? near.next_.row : rows.rows.lower_bound(key), std::piecewise_construct,
      std::tuple(key.data(), key.data() + key.size()), std::tuple());
  const bool fresh = rows.rows.size() > rows_before;
  journal_.push_back(
      {.at = {&rows, at}, .fresh = fresh, .first = before.last_change.height != height_});
  change_bytes_ +=
      key.size() + (before.row ? before.row->size() : 0) + (after ? after->size() : 0);
  const auto created = before.row ? before.created : here;
  at->second = {after, here, created};
  changes_.changes.push_back({table.full_name, std::move(key), std::move(before.row),
                              std::move(after), position, before.last_change, created});
}

void overlay::attribute_write(std::string_view account, node_index home) {
  // A run with `values` belongs to the one change of a migration, so it is never continued.
  const auto* run = authors_.empty() ? nullptr : &authors_.back();
  if (run == nullptr || run->values || run->author.home != home || run->author.name != account)
    authors_.push_back({changes() - 1, {std::string(account), home}, std::nullopt});
}

void overlay::attribute_write(migration_facts facts) {
  authors_.push_back({changes() - 1, facts.values.author, facts.values.place});
  changes_.changes.back().migration = std::make_shared<const migration_facts>(std::move(facts));
}

void overlay::retire_write(retirement kind) {
  changes_.changes.back().retires = kind;
  journal_.back().at.row->second.is_retired = true;
}

void overlay::link_write(std::uint32_t departure) {
  auto &left = changes_.changes.at(departure), &arrived = changes_.changes.back();
  left.rekey = std::make_shared<const counterpart>(counterpart{arrived.key, changes() - 1});
  arrived.rekey = std::make_shared<const counterpart>(counterpart{left.key, departure});
  continue_row(left.created);
}

void overlay::continue_row(change_place created) {
  changes_.changes.back().created = created;
  journal_.back().at.row->second.created = created;
}

authorship overlay::authorship_of(change_place changed, const table_source& below) const {
  const auto block = std::ranges::find(blocks_, changed.height, &ended_block::height);
  if (changed.height != height_ && block == blocks_.end()) return below.authorship_of(changed);
  // The change is in an ended block, or else in the current one. Its run is the last one that
  // begins at or before it.
  const auto& runs = block == blocks_.end() ? authors_ : block->authors;
  const auto next = std::ranges::upper_bound(runs, changed.index, {}, &author_run::first);
  if (next == runs.begin()) return {{}, changed};
  const auto& run = *std::prev(next);
  return {run.author, run.values.value_or(changed)};
}

void overlay::rewind(mark_t to) {
  while (journal_.size() > to.writes) {
    auto& last = journal_.back();
    auto& change = changes_.changes.back();
    // We restore the earlier state from the change, which lacks two details that do no harm. A
    // deleted row loses its `created`, which is read only for rows that exist. And `is_retired`
    // cannot have been set, because a retired key is never written again (S42.2).
    if (last.fresh)
      drop(last.at);
    else
      last.at.row->second = {std::move(change.before), change.previous, change.created};
    changes_.changes.pop_back();
    journal_.pop_back();
  }
  while (!authors_.empty() && authors_.back().first >= to.writes)
    authors_.pop_back();
  for (; changes_.indexes.size() > to.entries; changes_.indexes.pop_back())
    forget_state(changes_.indexes.back(), /*is_oldest=*/false);
  change_bytes_ = to.bytes;
}

} // namespace tallymesh::contracts
