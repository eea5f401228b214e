#include "tools/sync/machines/sending/schedule.hpp"

#include <algorithm>
#include <unordered_map>

namespace tallymesh::tally::sync {

void transaction_namer::name(entry& change) {
  if (!change.is_captured) return;
  if (!change.change_counter) return end_group();
  if (group_.empty() || *change.change_counter <= counter_)
    group_ = "#" + std::to_string(change.number);
  counter_ = *change.change_counter;
  change.transaction = group_;
}

std::vector<unit> transactions_of(std::span<entry> entries, std::uint64_t boundary) {
  transaction_namer namer;
  std::vector<unit> units;
  std::unordered_map<std::string, std::size_t> sent, captured, written;
  for (auto& change : entries) {
    if (change.number > boundary) {
      namer.end_group();
      boundary = UINT64_MAX;
    }
    namer.name(change);
    auto index = units.size(); // a new unit, unless its operation or transaction has one
    if (!change.operation.empty()) {
      index = sent.try_emplace(change.operation, index).first->second;
    } else if (!change.transaction.empty() && !change.is_split) {
      auto& by_transaction = change.is_captured ? captured : written;
      index = by_transaction.try_emplace(change.transaction, index).first->second;
    }
    if (index == units.size()) units.emplace_back();
    units[index].push_back(&change);
  }
  return units;
}

/// The outbox does not record commits, and the entries of concurrent transactions are
/// interleaved. But a transaction can change a row only after the previous writer of that row
/// has committed, and so after that one's last entry. So we sort by the last entry. The first
/// would not do: if A writes entry 1, B writes entry 2 and commits, and A then changes B's row
/// in entry 3, A must follow B.
///
/// An entry that an application has written comes after the captured changes around it, which
/// can be of its own transaction.
void sort_by_commit(std::vector<unit>& units) {
  std::ranges::sort(units, {}, [](const unit& entries) { return entries.front()->number; });
  std::vector<std::pair<std::tuple<std::uint64_t, bool, std::uint64_t>, unit>> ranked;
  std::uint64_t last_captured = 0;
  for (auto& entries : units) {
    const auto last = entries.back()->number;
    const bool is_written = !entries.front()->is_captured;
    if (!is_written) last_captured = std::max(last_captured, last);
    ranked.emplace_back(
        std::tuple(is_written ? std::max(last, last_captured) : last, is_written, last),
        std::move(entries));
  }
  std::ranges::sort(ranked, {}, [](const auto& pair) { return pair.first; });
  for (std::size_t i = 0; i < units.size(); ++i)
    units[i] = std::move(ranked[i].second);
}

namespace {

constexpr std::size_t max_merged_entries = 500, max_merged_bytes = 96 * 1024;

/// Which units must have their outcome before which others are sent. Connected units form a
/// component, in a disjoint-set forest. A component is *hot* if its longest sequence of
/// dependent units would take `min_merged_rounds` or more.
class dependencies {
public:
  explicit dependencies(const std::vector<unit>& units) : units_(units), nodes_(units.size()) {
    for (std::size_t i = 0; i < units.size(); ++i)
      add(i);
  }

  const std::vector<std::size_t>& predecessors(std::size_t index) const {
    return nodes_[index].predecessors;
  }

  /// The same for all units that are connected.
  std::size_t component(std::size_t index) {
    while (nodes_[index].parent != index) {
      auto& parent = nodes_[index].parent;
      parent = nodes_[parent].parent; // path halving
      index = parent;
    }
    return index;
  }

  bool is_hot(std::size_t index) {
    return nodes_[component(index)].max_rounds >= min_merged_rounds;
  }

private:
  struct node {
    std::vector<std::size_t> predecessors;
    std::size_t rounds = 1;                 ///< until it has its outcome
    std::size_t parent = 0, max_rounds = 1; ///< of its component
  };

  void add(std::size_t index) {
    nodes_[index].parent = index;
    for (const auto* change : units_[index]) {
      each_key(*change, [&](const row_key& key) {
        auto& last_writer = last_writers_.try_emplace(key, index).first->second;
        follow(index, last_writer);
        last_writer = index;
      });
      for (const auto& link : change->needs)
        for (const auto provider : providers_[link])
          if (!is_same_load(*units_[provider].front(), *change)) follow(index, provider);
      for (const auto& link : change->provides)
        providers_[link].push_back(index);
      // Two units can depend on each other without sharing a row, as when one frees a unique
      // value that the other takes. We cannot see that, so all units for which it is possible
      // share a component. If that is hot, they are merged in their order.
      if (change->is_ordered) {
        connect(index, last_ordered_.value_or(index));
        last_ordered_ = index;
      }
    }
  }

  /// The rows of one load do not wait for each other. Otherwise a table whose rows each refer
  /// to the one before would need a round for each row.
  static bool is_same_load(const entry& left, const entry& right) {
    return left.action == entry_action::load && right.action == entry_action::load
           && left.table == right.table;
  }

  void follow(std::size_t index, std::size_t earlier) {
    if (earlier == index) return;
    TALLYMESH_INVARIANT(earlier < index);
    auto& later = nodes_[index];
    later.predecessors.push_back(earlier);
    later.rounds = std::max(later.rounds, nodes_[earlier].rounds + 1);
    connect(index, earlier);
  }

  void connect(std::size_t index, std::size_t earlier) {
    const auto root = component(earlier), other = component(index);
    nodes_[other].parent = root;
    nodes_[root].max_rounds =
        std::max({nodes_[root].max_rounds, nodes_[other].max_rounds, nodes_[index].rounds});
  }

  const std::vector<unit>& units_;
  std::vector<node> nodes_;
  std::map<row_key, std::size_t> last_writers_;
  std::unordered_map<link_id, std::vector<std::size_t>> providers_;
  std::optional<std::size_t> last_ordered_;
};

/// Gives each unit its turn, in one pass in the order of the commits. Each hot component has at
/// most one merged operation in a round.
class scheduler {
public:
  scheduler(const std::vector<unit>& units, obstacles earlier)
      : units_(units), earlier_(std::move(earlier)), graph_(units) {
    // Descending, because `is_blocked` takes the lowest numbers from the back.
    std::ranges::sort(earlier_.held, std::greater(), &held_change::number);
  }

  std::vector<scheduled_unit> run() {
    for (std::size_t i = 0; i < units_.size(); ++i)
      decide(i);
    TALLYMESH_INVARIANT(out_indexes_.size() == units_.size());
    // Transactions were merged in the order of their commits, but the entries of a unit ascend.
    for (auto& [entries, when] : out_)
      if (when == turn::merged) std::ranges::sort(entries, {}, &entry::number);
    return std::move(out_);
  }

private:
  /// The merged operation of a component. It is closed when an ordered unit goes alone after
  /// it, because later units that joined it would overtake that one.
  struct group {
    std::optional<std::size_t> out_index; ///< of its operation in `out_`
    std::size_t size_bytes = 0;
    bool is_closed = false;
  };

  void decide(std::size_t index) {
    const auto& entries = units_[index];
    if (is_blocked(entries)) {
      for (const auto* change : entries)
        held_.hold(entries.front()->number, footprint_of(*change));
      return put(entries, turn::blocked);
    }
    const bool is_frozen = std::ranges::any_of(entries, &entry::is_frozen),
               is_ordered = std::ranges::any_of(entries, &entry::is_ordered);
    // `has_deferred_`: an earlier unit that may free a unique value, or a reference, has to
    // wait for a later round. An ordered unit may need that, so it must not go first.
    const bool must_wait = is_frozen || (is_ordered && has_deferred_);
    auto& hot = groups_[graph_.component(index)];
    if (!must_wait && graph_.is_hot(index) && may_merge(entries, hot)
        && follows_only(index, hot.out_index))
      return merge(entries, hot);
    if (!must_wait && follows_only(index, std::nullopt)) {
      hot.is_closed = hot.is_closed || (is_ordered && hot.out_index);
      return put(entries, turn::now);
    }
    // An insert frees no unique value and ends no reference, so it defers no ordered unit.
    const auto frees_nothing = [](const entry* change) { return change->is_new_row(); };
    has_deferred_ =
        has_deferred_ || (!is_frozen && !std::ranges::all_of(entries, frees_nothing));
    put(entries, turn::later);
  }

  void put(const unit& entries, turn when) {
    out_indexes_.push_back(out_.size());
    out_.push_back({entries, when});
  }

  /// Whether the unit must wait behind a held transaction. Only those count that have committed
  /// before it. One that shares a row with it has done so exactly if its entry of that row
  /// comes before the last entry of this unit; see sort_by_commit. The units come in that
  /// order, so the held entries are entered as the numbers rise.
  bool is_blocked(const unit& entries) {
    if (!entries.front()->operation.empty()) return false; // it needs its receipt
    for (auto& rest = earlier_.held;
         !rest.empty() && rest.back().number < entries.back()->number; rest.pop_back())
      held_.hold(rest.back().number, rest.back().changes);
    return !held_.empty() && std::ranges::any_of(entries, [&](const entry* change) {
      return !held_.blockers_of(footprint_of(*change)).empty();
    });
  }

  /// Whether each unit that it depends on is in this operation, or will not be sent.
  bool follows_only(std::size_t index, std::optional<std::size_t> operation) const {
    return std::ranges::all_of(graph_.predecessors(index), [&](std::size_t earlier) {
      return out_indexes_[earlier] == operation
             || out_[out_indexes_[earlier]].when == turn::blocked;
    });
  }

  /// Only plain captured changes are merged, up to the limits of an operation.
  ///
  /// The id of a merged operation depends on all its entries. A restored database would merge
  /// other ones, so the id no longer keeps a transaction from taking effect twice. There the
  /// history of its rows does that (E6), and otherwise its conditions. So entries in doubt go
  /// alone, and so do overwrites, which have no conditions, unless they only add to counters.
  bool may_merge(const unit& entries, const group& hot) const {
    const auto is_plain = [&](const entry* change) {
      const auto is_readable = [](const auto& image) {
        return !image || image->problem.empty();
      };
      return change->is_captured && change->operation.empty() && !change->is_in_doubt
             && change->decision == decision::none && change->action != entry_action::load
             && change->action != entry_action::backfill
             && (change->old_key.empty() || change->is_split)
             && (!change->overwrites() || change->is_addition) && !change->problem
             && is_readable(change->before) && is_readable(change->after)
             && !earlier_.unmerged.contains(change->number);
    };
    return !hot.is_closed && std::ranges::all_of(entries, is_plain)
           && doubled_keys(entries).empty()
           && (hot.out_index ? out_[*hot.out_index].entries.size() : 0) + entries.size()
                  <= max_merged_entries
           && hot.size_bytes + bytes_of(entries) <= max_merged_bytes;
  }

  void merge(const unit& entries, group& hot) {
    hot.size_bytes += bytes_of(entries);
    if (!hot.out_index) {
      hot.out_index = out_.size();
      return put(entries, turn::now);
    }
    out_indexes_.push_back(*hot.out_index);
    auto& operation = out_[*hot.out_index];
    TALLYMESH_INVARIANT(operation.when == turn::now || operation.when == turn::merged);
    operation.when = turn::merged;
    operation.entries.insert(operation.entries.end(), entries.begin(), entries.end());
  }

  const std::vector<unit>& units_;
  obstacles earlier_;
  holds held_;
  dependencies graph_;
  std::vector<scheduled_unit> out_;
  std::vector<std::size_t> out_indexes_;          ///< of each unit in `out_`
  std::unordered_map<std::size_t, group> groups_; ///< by component
  bool has_deferred_ = false;
};

} // namespace

std::size_t bytes_of(const unit& entries) {
  std::size_t size = 0;
  for (const auto* change : entries)
    size += change->size_bytes;
  return size;
}

std::vector<scheduled_unit> schedule(const std::vector<unit>& units, obstacles earlier) {
  return scheduler(units, std::move(earlier)).run();
}

} // namespace tallymesh::tally::sync
