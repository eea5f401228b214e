#include "storage/ledger/index_runs.hpp"

#include <algorithm>
#include <deque>

namespace tallymesh::storage {

using namespace ledger_records;

namespace {

/// Runs with the same quotient of number and this are merged together.
constexpr std::uint32_t merge_width = 64;
/// Each search and each removal looks into all runs of its index.
constexpr std::size_t max_runs = 2 * merge_width;
constexpr std::size_t max_run_entry_bytes = max_key_bytes - sizeof(std::uint32_t);

/// A longer key is cut; no run has it.
void set_run_key(bytes& out, std::uint32_t run, bytes_view key) {
  out.assign(key.begin(), key.begin() + index_prefix_bytes);
  put_integer(out, run);
  put_bytes(out,
            key.first(std::min(key.size(), max_run_entry_bytes)).subspan(index_prefix_bytes));
}

/// Ascending.
std::vector<std::uint32_t> runs_of(const transaction& t, bytes_view prefix) {
  std::vector<std::uint32_t> numbers;
  if (t.entries(runs) == 0) return numbers;
  cursor at(t, runs);
  for (auto next = to_bytes(prefix); at.seek(next) && starts_with(at.key(), prefix);) {
    numbers.push_back(field_reader{at.key().subspan(prefix.size())}.integer<std::uint32_t>());
    set_run_key(next, numbers.back() + 1, prefix);
  }
  return numbers;
}

/// A k-way merge of parts of one index.
class index_merger {
public:
  struct source {
    source(const transaction& t, database in) : at(t, in) {}
    cursor at;
    bytes prefix;
    bytes_view rest;       ///< of the current key, after `prefix`
    std::size_t taken = 0; ///< entries before the current one
  };

  index_merger(const transaction& t, bool descending) : t_(t), descending_(descending) {}

  /// Begins at `start`, or before it if descending.
  void add(database in, bytes_view prefix, bytes_view start) {
    auto& added = sources.emplace_back(t_, in);
    added.prefix = to_bytes(prefix);
    enter(added, descending_ ? added.at.seek_before(start) : added.at.seek(start));
  }

  /// Null at the end.
  const source* current() const { return heap_.empty() ? nullptr : heap_.front(); }

  void advance() {
    std::ranges::pop_heap(heap_, is_later{descending_});
    auto& first = *heap_.back();
    heap_.pop_back();
    ++first.taken;
    enter(first, descending_ ? first.at.previous() : first.at.next());
  }

  std::deque<source> sources;

private:
  struct is_later {
    bool descending;
    bool operator()(const source* a, const source* b) const {
      return (descending ? order_of(b->rest, a->rest) : order_of(a->rest, b->rest)) > 0;
    }
  };

  void enter(source& next, bool has_entry) {
    if (!has_entry || !starts_with(next.at.key(), next.prefix)) return;
    next.rest = next.at.key().subspan(next.prefix.size());
    heap_.push_back(&next);
    std::ranges::push_heap(heap_, is_later{descending_});
  }

  const transaction& t_;
  const bool descending_;
  std::vector<source*> heap_;
};

/// The prefix of an index whose oldest runs get no more neighbours. Empty if there is none.
bytes index_to_merge(const transaction& t, std::span<const index_name> building) {
  cursor at(t, runs);
  for (bytes next; at.seek(next);) {
    auto prefix = to_bytes(at.key().first(index_prefix_bytes));
    const auto numbers = runs_of(t, prefix);
    const auto is_this = [&](const index_name& each) {
      const auto table = find_table(t, each.table);
      return table && index_start(table->number, each.slot, {}) == prefix;
    };
    if (numbers.front() / merge_width < numbers.back() / merge_width
        || std::ranges::none_of(building, is_this))
      return prefix;
    set_run_key(next, numbers.back() + 1, prefix);
  }
  return {};
}

/// Moves the lowest entries, so that each call changes a narrow range of the index.
void merge_oldest_runs(write_transaction& t, const bytes& prefix, std::size_t max_entries) {
  const auto numbers = runs_of(t, prefix);
  index_merger oldest(t, false);
  bytes key;
  for (const auto run : numbers) {
    set_run_key(key, run, prefix);
    if (run / merge_width == numbers.front() / merge_width) oldest.add(runs, key, key);
  }
  cursor merged(t, indexes);
  for (; oldest.current() && max_entries > 0; oldest.advance(), --max_entries) {
    key = prefix;
    put_bytes(key, oldest.current()->rest);
    merged.put(key, oldest.current()->at.value());
  }
  // LMDB adjusts all open cursors for each deletion, so these are closed first.
  std::vector<std::pair<bytes, std::size_t>> taken;
  for (; !oldest.sources.empty(); oldest.sources.pop_back())
    taken.emplace_back(oldest.sources.back().prefix, oldest.sources.back().taken);
  cursor at(t, runs);
  for (auto& [run_prefix, count] : taken)
    for (at.seek(run_prefix); count > 0; --count) {
      at.erase();
      at.next();
    }
}

} // namespace

void ledger_records::walk_index(const transaction& t, bytes_view from, bytes_view to,
                                bool descending, const record_visitor& visit) {
  const auto prefix = from.first(index_prefix_bytes);
  const auto numbers = runs_of(t, prefix);
  if (numbers.empty()) return walk(t, indexes, from, to, descending, visit);
  index_merger all(t, descending);
  all.add(indexes, prefix, descending ? to : from);
  bytes run_prefix, key;
  for (const auto run : numbers) {
    set_run_key(run_prefix, run, prefix);
    if (descending && !starts_with(to, prefix))
      set_run_key(key, run + 1, prefix);
    else
      set_run_key(key, run, descending ? to : from);
    all.add(runs, run_prefix, key);
  }
  for (key = to_bytes(prefix); const auto* next = all.current(); all.advance()) {
    if (order_of(bytes_view(key).subspan(prefix.size()), next->rest) == 0) continue; // a copy
    key.resize(prefix.size());
    put_bytes(key, next->rest);
    if (order_of(key, from) < 0 || order_of(key, to) >= 0 || !visit(key, next->at.value()))
      return;
  }
}

index_writer::index_writer(write_transaction& t, bytes_view prefix, bool begins_run)
    : merged_(t, indexes), unmerged_(t, runs), prefix_(to_bytes(prefix)),
      runs_(runs_of(t, prefix)) {
  if (begins_run && runs_.size() < max_runs) new_run_ = runs_.empty() ? 0 : runs_.back() + 1;
}

void index_writer::add(bytes_view key, bytes_view index_key) {
  const auto stored = std::min(index_key.size(), max_stored_index_key_bytes);
  value_.clear();
  put_integer(value_, static_cast<std::uint16_t>(stored));
  put_bytes(value_, index_key.subspan(stored));
  // All copies of an entry must be equal, so runs have none whose key continues in the value.
  if (!new_run_ || stored < index_key.size() || key.size() >= max_run_entry_bytes)
    return merged_.put(key, value_);
  set_run_key(key_, *new_run_, key);
  unmerged_.put(key_, value_);
}

void index_writer::remove(bytes_view key) {
  if (merged_.find(key)) merged_.erase();
  for (const auto run : runs_) {
    set_run_key(key_, run, key);
    if (unmerged_.find(key_)) unmerged_.erase();
  }
}

result<bool> ledger::merge_runs(std::span<const index_name> building, std::size_t max_entries) {
  TALLYMESH_TRY(const auto prefix, env_->read([&](const read_transaction& t) {
    return index_to_merge(t, building);
  }));
  if (prefix.empty()) return false;
  TALLYMESH_CHECK(
      env_->write([&](write_transaction& t) { merge_oldest_runs(t, prefix, max_entries); }));
  return true;
}

result<std::uint64_t> ledger::unmerged_entries() const {
  return env_->read([](const read_transaction& t) { return t.entries(runs); });
}

} // namespace tallymesh::storage
