#include "storage/runs/keyspace.hpp"

#include <algorithm>
#include <deque>
#include <set>
#include <sodium.h>

namespace tallymesh::storage::runs {

namespace {

constexpr record_kind list_kind{"ledger", "list of runs", hex_name};

/// Each run slows down every read of a range, so a commit with fewer entries adds none.
constexpr std::size_t min_run_entries = 64;
/// So many runs of one level are merged into one of the next.
constexpr std::size_t fan_in = 8;
/// Runs are merged into the tree when they have one entry for this many keys. Such a merge
/// changes about every page of the tree, so it writes this many keys for each new entry.
constexpr std::uint64_t keys_per_entry = 4;
/// For each entry that a commit adds, each merge moves so many. So a merge ends long before the
/// next one of its level is due, and no commit takes much longer than another.
constexpr std::size_t merge_speed = 4;

/// The key of the record that lists the runs of a keyspace. It begins with the id 0, which no
/// run has, so all lists sort before all pages.
bytes list_key(const keyspace& space) {
  bytes key(sizeof(std::uint64_t) + 1);
  key.back() = static_cast<std::uint8_t>(space.tree);
  put_bytes(key, space.prefix);
  return key;
}

std::optional<keyspace> keyspace_of_list(database pages, bytes_view key) {
  field_reader in{key};
  if (in.integer<std::uint64_t>() != 0) return std::nullopt;
  const database tree = in.integer<std::uint8_t>();
  return keyspace{tree, pages, to_bytes(in.rest)};
}

/// A k-way merge that yields each key once, without its prefix.
class merging_cursor {
public:
  merging_cursor(const transaction& tx, const keyspace& space, bool descending)
      : tx_(tx), space_(space), descending_(descending) {}

  /// Add the sources from the oldest to the newest, so the tree first. Each begins at `start`,
  /// or before it if descending. Here, `start` includes the prefix.
  void add_tree(bytes_view start) {
    tree_.emplace(tx_, space_.tree);
    enter_tree(descending_ ? tree_->seek_before(start) : tree_->seek(start));
  }
  /// Here, `start` has no prefix. None stands for the end of the keyspace.
  void add_run(std::uint64_t id, std::optional<bytes_view> start) {
    auto& added = runs_.emplace_back(tx_, space_.pages, id);
    if (descending_ ? added.seek_before(start) : added.seek(*start))
      push({added.current(), runs_.size()});
  }

  bool ended() const { return heap_.empty(); }
  entry current() const { return heap_.front().content; }

  /// Moves to the next key, and so skips the older copies of the current one.
  void advance() {
    const auto key = current().key;
    do {
      std::ranges::pop_heap(heap_, is_later{descending_});
      const auto source = heap_.back().source;
      heap_.pop_back();
      if (source == 0)
        enter_tree(descending_ ? tree_->previous() : tree_->next());
      else if (auto& run = runs_[source - 1]; descending_ ? run.previous() : run.next())
        push({run.current(), source});
    } while (!ended() && order_of(current().key, key) == 0);
  }

private:
  struct head {
    entry content;
    std::size_t source; ///< 0 is the tree; the newest run is the highest
  };
  // The order of the heap, whose front is the next key in our direction. Among copies of one
  // key, that of the newest source comes first.
  struct is_later {
    bool descending;
    bool operator()(const head& a, const head& b) const {
      const auto order = order_of(a.content.key, b.content.key);
      return order == 0 ? a.source < b.source : (order > 0) != descending;
    }
  };

  void enter_tree(bool exists) {
    if (exists && starts_with(tree_->key(), space_.prefix))
      push({{tree_->key().subspan(space_.prefix.size()), tree_->value()}, 0});
  }
  void push(head next) {
    heap_.push_back(next);
    std::ranges::push_heap(heap_, is_later{descending_});
  }

  const transaction& tx_;
  const keyspace& space_;
  const bool descending_;
  std::optional<cursor> tree_;
  std::deque<run_cursor> runs_;
  std::vector<head> heap_;
};

/// Puts the prefix before a key in a reused buffer. The result is valid until the next call.
class prefixed_key {
public:
  explicit prefixed_key(const keyspace& space)
      : key_(space.prefix), prefix_bytes_(key_.size()) {}
  bytes_view operator()(bytes_view rest) {
    key_.resize(prefix_bytes_);
    put_bytes(key_, rest);
    return key_;
  }

private:
  bytes key_;
  const std::size_t prefix_bytes_;
};

} // namespace

// --- Reading

keyspace_reader::keyspace_reader(const transaction& tx, keyspace space)
    : tx_(tx), space_(std::move(space)), tree_(tx, space_.tree) {
  if (tx.entries(space_.pages) == 0) return;
  const auto key = list_key(space_);
  const auto value = tx.get(space_.pages, key);
  if (!value) return;
  field_reader in{open_record(list_kind, key, *value)};
  while (in.ok && !in.rest.empty())
    runs_.push_back({in.integer<std::uint64_t>(), in.varint(), in.varint(), in.varint()});
  if (!in.ok) fail_damaged(list_kind, key, "too short");
  auto& filters = tx.filters();
  const std::lock_guard lock(filters.mutex);
  for (auto& listed : runs_)
    if (const auto found = filters.by_run.find(listed.id); found != filters.by_run.end())
      listed.keys = found->second;
}

std::optional<bytes_view> keyspace_reader::get(bytes_view key) {
  const auto rest = key.subspan(space_.prefix.size());
  const auto hash = runs_.empty() ? 0 : key_filter::hash(rest);
  // Each filter costs a cache miss. If we ask for all of them first, these waits overlap.
  for (const auto& each : runs_)
    if (each.keys) each.keys->prefetch(hash);
  for (auto newest = runs_.rbegin(); newest != runs_.rend(); ++newest) {
    if (!newest->may_have(hash)) continue;
    run_cursor at(tx_, space_.pages, newest->id);
    if (at.seek(rest) && order_of(at.current().key, rest) == 0) return at.current().value;
  }
  return tree_.find(key) ? std::optional(tree_.value()) : std::nullopt;
}

void keyspace_reader::walk(bytes_view from, bytes_view to, bool descending,
                           const record_visitor& visit) const {
  if (runs_.empty()) return storage::walk(tx_, space_.tree, from, to, descending, visit);
  const auto start = descending ? to : from;
  merging_cursor all(tx_, space_, descending);
  all.add_tree(start);
  for (const auto& each : runs_)
    all.add_run(each.id, covers(start) ? std::optional(start.subspan(space_.prefix.size()))
                                       : std::nullopt);
  for (prefixed_key whole(space_); !all.ended(); all.advance()) {
    const auto key = whole(all.current().key);
    if (order_of(key, from) < 0 || order_of(key, to) >= 0 || !visit(key, all.current().value))
      return;
  }
}

std::optional<keyspace> first_with_runs(const transaction& tx, database pages) {
  cursor at(tx, pages);
  return at.seek({}) ? keyspace_of_list(pages, at.key()) : std::nullopt;
}

std::optional<keyspace> first_without_filters(const transaction& tx, database pages) {
  cursor at(tx, pages);
  for (bool more = at.seek({}); more; more = at.next()) {
    const auto space = keyspace_of_list(pages, at.key());
    if (!space) break;
    if (!keyspace_reader(tx, *space).runs_.front().keys) return space;
  }
  return std::nullopt;
}

std::uint64_t count_entries(const transaction& tx, database pages) {
  std::uint64_t total = 0;
  cursor at(tx, pages);
  for (bool more = at.seek({}); more; more = at.next()) {
    const auto space = keyspace_of_list(pages, at.key());
    if (!space) break;
    const keyspace_reader reader(tx, *space);
    for (const auto& each : reader.runs_)
      total += each.entries;
  }
  return total;
}

// --- Writing

void keyspace_writer::put(bytes_view key, bytes_view value) {
  pending_.add({key.subspan(space_.prefix.size()), value});
}

bool keyspace_writer::erase_from_runs(bytes_view key) {
  if (runs_.empty()) return false;
  const auto rest = key.subspan(space_.prefix.size());
  const auto hash = key_filter::hash(rest);
  bool has_erased = false;
  for (auto& each : runs_)
    if (each.may_have(hash)
        && erase_from_run(writing_, space_.pages, each.id, rest, rest) > 0) {
      --each.entries;
      has_erased = has_changed_runs_ = true;
    }
  return has_erased;
}

void keyspace_writer::erase(bytes_view key) {
  erase_from_runs(key);
  if (tree_.find(key)) tree_.erase();
}

void keyspace_writer::drop_old_copies(bytes_view key) {
  const auto found = get(key);
  if (!found) return;
  // The view ends with our first write, so we copy the value. If no run has the key, the tree
  // has its only copy, and nothing is to be done.
  const auto newest = to_bytes(*found);
  if (erase_from_runs(key)) tree_.put(key, newest);
}

/// Whether a run is cheaper for the pending entries than the tree. An entry costs about a third
/// of a page on its way through the runs. So the tree is cheaper if most neighbours in the
/// commit are close to each other there, as in a sorted load or in a small table. We measure
/// that distance for a few samples.
bool keyspace_writer::is_scattered() {
  constexpr std::size_t samples = 16, max_distance = 8;
  if (pending_.size() < min_run_entries) return false;
  std::size_t distant = 0;
  prefixed_key whole(space_);
  for (std::size_t sample = 0; sample < samples; ++sample) {
    const auto index = sample * (pending_.size() - 1) / samples;
    // Two neighbours are distant if the tree has more than `max_distance` keys between them.
    tree_.seek(whole(pending_[index].key));
    const auto neighbour = whole(pending_[index + 1].key);
    const auto is_between = [&] {
      return !tree_.ended() && order_of(tree_.key(), neighbour) < 0;
    };
    for (std::size_t steps = 0; steps < max_distance && is_between(); ++steps)
      tree_.next();
    if (is_between()) ++distant;
  }
  return distant > samples / 4;
}

bool keyspace_writer::finish(std::uint64_t size, const std::function<bool()>& may_add_run) {
  // A conversion of the format does not reach the entries inside the pages of runs. So a file
  // that is still to be converted gets no runs.
  const bool adds_run = !tx_.is_outdated() && is_scattered() && may_add_run();
  entry_list deferred;
  prefixed_key whole(space_);
  for (std::size_t i = 0; i < pending_.size(); ++i) {
    if (adds_run && fits_into_run(pending_[i])) {
      deferred.add(pending_[i]);
      continue;
    }
    const auto key = whole(pending_[i].key);
    erase_from_runs(key); // copies in runs would hide the new value
    tree_.put(key, pending_[i].value);
  }
  pending_ = {};
  if (deferred.size() > 0) {
    runs_.push_back(new_run(deferred.size(), /*level=*/0));
    append(runs_.back(), deferred);
    std::uint64_t entries = 0;
    for (const auto& each : runs_)
      entries += each.entries;
    // After a restart, each read has to search all earlier runs, so these should go soon.
    if (entries * keys_per_entry >= size || !runs_.front().keys) begin_merge_into_tree();
    begin_merges_of_levels();
    advance_merges(merge_speed * deferred.size());
  }
  store_runs();
  return deferred.size() > 0;
}

void keyspace_writer::drain(std::size_t max_entries) {
  begin_merge_into_tree();
  advance_merge(the_tree, max_entries);
  store_runs();
}

/// Filters are found by the id of their run, and are shared by all snapshots. If an id were
/// used again, a reader of an older snapshot would get the filter of another run, and miss
/// keys. So ids are random. They are above `the_tree`, and leave room for the bound id + 1.
auto keyspace_writer::new_run(std::size_t max_entries, std::uint64_t level) -> run {
  run created{.level = level, .keys = std::make_shared<key_filter>(max_entries)};
  randombytes_buf(&created.id, sizeof created.id);
  created.id = created.id / 2 + the_tree + 1;
  auto& filters = tx_.filters();
  const std::lock_guard lock(filters.mutex);
  filters.by_run.emplace(created.id, created.keys);
  return created;
}

void keyspace_writer::append(run& to, const entry_list& entries) {
  for (std::size_t i = 0; to.keys && i < entries.size(); ++i)
    to.keys->add(key_filter::hash(entries[i].key));
  append_to_run(writing_, space_.pages, to.id, entries);
  to.entries += entries.size();
  has_changed_runs_ = true;
}

/// Makes the tree the target of all present runs, unless such a merge is under way. A merge
/// among these runs stops where it is, which is safe after each of its steps.
void keyspace_writer::begin_merge_into_tree() {
  if (runs_.empty() || runs_.front().target == the_tree) return;
  for (auto& each : runs_)
    each.target = the_tree;
}

/// Begins a merge for each `fan_in` neighbouring runs of one level that take part in none. The
/// new run goes just before its sources in the list, so a key that moves stays newer or older
/// than its copies in the other runs.
void keyspace_writer::begin_merges_of_levels() {
  for (std::size_t first = 0; first + fan_in <= runs_.size(); ++first) {
    const auto level = runs_[first].level;
    // The last condition excludes a run that another merge is still filling.
    const auto can_join = [&](const run& candidate) {
      return candidate.level == level && candidate.target == 0
             && std::ranges::count(runs_, candidate.id, &run::target) == 0;
    };
    const auto sources = std::span(runs_).subspan(first, fan_in);
    if (!std::ranges::all_of(sources, can_join)) continue;
    std::size_t entries = 0;
    for (const auto& source : sources)
      entries += source.entries;
    auto target = new_run(entries, level + 1);
    for (auto& source : sources)
      source.target = target.id;
    runs_.insert(runs_.begin() + static_cast<std::ptrdiff_t>(first), std::move(target));
  }
}

void keyspace_writer::advance_merges(std::size_t max_entries) {
  std::set<std::uint64_t> targets;
  for (const auto& each : runs_)
    if (each.target != 0) targets.insert(each.target);
  for (const auto target : targets)
    advance_merge(target, max_entries);
}

/// Moves up to `max_entries` to `target`, and removes them from all its sources. It takes the
/// lowest keys, so that a step changes a narrow range of the tree, or appends to the target
/// run.
void keyspace_writer::advance_merge(std::uint64_t target, std::size_t max_entries) {
  entry_list moved;
  bool has_ended = false;
  {
    merging_cursor sources(tx_, space_, /*descending=*/false);
    for (const auto& each : runs_)
      if (each.target == target) sources.add_run(each.id, bytes_view());
    for (; !sources.ended() && moved.size() < max_entries; sources.advance())
      moved.add(sources.current());
    has_ended = sources.ended();
  }
  has_changed_runs_ = true;
  for (auto& each : runs_) {
    if (each.target != target) continue;
    if (moved.size() > 0)
      each.entries -=
          erase_from_run(writing_, space_.pages, each.id, {}, moved[moved.size() - 1].key);
    if (has_ended && each.entries != 0)
      fail_damaged(list_kind, list_key(space_), "a run has another number of entries");
  }
  if (target != the_tree) {
    const auto filled = std::ranges::find(runs_, target, &run::id);
    TALLYMESH_INVARIANT(filled != runs_.end());
    return append(*filled, moved);
  }
  prefixed_key whole(space_);
  // An earlier release can have written the run. Its entries then have the format of the file,
  // while `put` expects the newest one.
  for (std::size_t i = 0; i < moved.size(); ++i) {
    const auto key = tx_.key_from_file(space_.tree, whole(moved[i].key));
    tree_.put(key, tx_.from_file(space_.tree, key, moved[i].value));
  }
}

/// Writes the list of runs. Empty runs are left out, unless a merge is still filling them.
void keyspace_writer::store_runs() {
  if (!has_changed_runs_) return;
  has_changed_runs_ = false;
  std::set<std::uint64_t> targets;
  for (const auto& each : runs_)
    if (each.entries > 0) targets.insert(each.target);
  std::erase_if(runs_, [&](const run& each) {
    if (each.entries > 0 || targets.contains(each.id)) return false;
    const std::lock_guard lock(tx_.filters().mutex);
    tx_.filters().by_run.erase(each.id);
    return true;
  });
  const auto key = list_key(space_);
  if (runs_.empty()) return writing_.erase(space_.pages, key);
  bytes content;
  for (const auto& each : runs_) {
    put_integer(content, each.id);
    for (const auto number : {each.entries, each.level, each.target})
      put_varint(content, number);
  }
  writing_.put(space_.pages, key, checksummed_record(list_kind, key, content));
}

} // namespace tallymesh::storage::runs
