#include "tools/sync/sources/repairs.hpp"

#include "contracts/execution/floors.hpp"
#include "tools/sync/machines/repair.hpp"
#include "tools/sync/model/table_diff.hpp"
#include "tools/sync/sources/changes.hpp"
#include "tools/sync/sources/number_set.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"

#include <thread>
#include <unordered_set>

namespace tallymesh::tally::sync {

namespace {

using repairing::occupant, repairing::remedy;
using streaming::held_row, streaming::held_rows, streaming::logged_change, streaming::treatment;
using presence = chain_row::presence;
using shape = repairing::move_order::shape;

/// What all tables of a repair use. It sends while further rows are read.
class repair_job {
public:
  const plan& planned;
  local_database& local;
  chain_view& chain;
  held_store& held;
  change_source& log;
  stream_sender& sender;
  const load_progress& progress;
  std::uint64_t time_ms = 0, height = 0;
  int delays = 0;
  std::map<std::string, std::map<std::string, std::uint64_t>> erasures{}; ///< by table

  result<void> report(const table_binding& binding, std::uint64_t rows) {
    if (progress.report(binding.settings.local, rows, 0)) return log.check_repair();
    return make_error(errc::expired, "the load was stopped");
  }

  /// Ends a transaction. While the sender is full, it waits for the round in flight and begins
  /// the next one, so that sending overlaps with reading.
  result<void> commit(streaming::transaction end) {
    TALLYMESH_CHECK(sender.commit(std::move(end)));
    while (sender.is_full()) {
      TALLYMESH_CHECK(end_round());
      TALLYMESH_CHECK(sender.begin_round());
    }
    return {};
  }

  result<void> drain() {
    for (;;) {
      TALLYMESH_CHECK(end_round());
      if (sender.is_drained()) return {};
      TALLYMESH_CHECK(sender.begin_round());
    }
  }

  /// By row_key::hex, the height of its last erasure.
  result<const std::map<std::string, std::uint64_t>*> erasures_of(const std::string& table) {
    if (!erasures.contains(table)) {
      TALLYMESH_TRY(auto heights, erasure_heights(chain.node, table));
      erasures[table] = std::move(heights);
    }
    return &erasures.at(table);
  }

private:
  /// A repair keeps a snapshot open, and that holds up the vacuum of the database. So if the
  /// mesh takes nothing, we give up after a few tries, and repair later.
  result<void> end_round() {
    constexpr int max_delays = 6;
    if (!sender.is_sending()) return {};
    TALLYMESH_TRY(const auto delay, sender.end_round());
    delays = delay.empty() ? 0 : delays + 1;
    if (delays > max_delays) return make_error(errc::unavailable, delay);
    if (!delay.empty())
      std::this_thread::sleep_for(std::chrono::milliseconds(100 << delays)); // back-off
    return log.check_repair();
  }
};

/// Yields the changes of one table, for one group. The order matters to the chain's
/// constraints: first the deletes, then the rows with a new key, then those that keep theirs.
/// If any row can differ, as in a load or after a gap, the whole table is then compared with
/// the chain.
///
/// Each held row yields at least one change, even if nothing is to be sent for it. If the
/// repair must wait again, its changes replace the group, and a row without one would drop out
/// of it.
class table_repairer {
public:
  /// `group`: 0 for an initial load.
  table_repairer(repair_job& job, const table_binding& binding, std::uint64_t group)
      : job_(job), binding_(binding), declared_(*binding.declared), table_(declared_.full_name),
        group_(group), is_whole_(group == 0), counts_(binding) {}

  /// Two held keys name no single row: `all_rows_of` stands for the whole table, as after a
  /// TRUNCATE, and the empty key for the rows without a key. If the group has either, the whole
  /// table is compared.
  result<void> open() {
    const auto all_rows = streaming::all_rows_of(table_);
    TALLYMESH_TRY(const auto special_rows, job_.held.look_up({all_rows, {table_, ""}}));
    for (const auto& [key, row] : special_rows) {
      is_whole_ = is_whole_ || row.group == group_;
      if (key != all_rows)
        unkeyed_ = row;
      else if (row.group == group_ && row.version() != nullptr)
        truncated_at_ = row.version()->number;
    }
    TALLYMESH_CHECK(correct_origins());
    TALLYMESH_TRY(const auto lost, job_.held.look_up({streaming::lost_rows_of(table_)}));
    return !lost.empty() && lost.begin()->second.group == group_ ? mark_rows_in_doubt()
                                                                 : result<void>();
  }

  /// The deletes of all tables come before the writes, so that they free unique values. The
  /// caller takes children before their parents. A table that is compared as a whole is the
  /// exception: its deletes need `read_chain`, so they are left to `write_rows`.
  result<void> remove_rows() {
    return is_whole_ ? result<void>() : each_in_place("is_removed_in_place");
  }

  result<void> write_rows() {
    if (is_whole_) {
      TALLYMESH_CHECK(read_chain());
      TALLYMESH_CHECK(each_in_place("is_removed_in_place"));
    }
    TALLYMESH_CHECK(move_rows());
    TALLYMESH_CHECK(each_in_place("is_written_in_place"));
    if (is_whole_)
      TALLYMESH_CHECK(binding_.rules.is_keyless ? compare_without_key() : compare());
    // The table can now differ from the chain. Either a discarded row has stayed here, or the
    // table also receives, and its rows of other writers were not compared.
    if (has_given_up_ || binding_.receives) // L9
      return job_.held.suspect(binding_.settings.local, has_given_up_
                                                            ? "changes of it were discarded"
                                                            : "it was repaired");
    return {};
  }

  std::uint64_t rows_read() const { return rows_; }

private:
  result<void> emit(logged_change change) {
    if (change.is_insert)
      ++gained_rows_;
    else if (change.is_delete())
      --gained_rows_;
    TALLYMESH_CHECK(job_.sender.add(std::move(change)));
    // In an initial load, each row is a transaction of its own.
    return group_ == 0 ? job_.commit({}) : result<void>();
  }

  logged_change change_of_key(const row_key& key, treatment how) const {
    return {.table = &binding_.rules, .key = key, .treatment = how};
  }

  /// A key of an earlier version of the contract names no row.
  logged_change removal_of(const row_key& key, const held_row& row) const {
    const auto values = key_values(declared_, key);
    if (!values) return change_of_key(key, treatment::skip);
    auto change = delete_of(binding_, key, *values);
    change.is_confirmed = row.decision == decision::confirm;
    if (row.status == entry_status::paused) change.treatment = treatment::pause;
    return change;
  }

  /// The chain lacks the row, and it may take the key of an erased one.
  static logged_change as_new(logged_change store) {
    store.is_insert = true;
    if (store.request.expect == value("not_erased")) store.request.expect = {};
    return store;
  }

  // --- Held rows

  /// Visits the group's rows of this table, without the two special keys (see `open`).
  /// `condition`: the name of a section of sql/held.sql; empty for all rows.
  result<void> each_held_page(std::string_view condition,
                              const held_store::page_visitor& visit) {
    if (group_ == 0) return {};
    return job_.held.each_page(table_, group_, condition, [&](held_rows page) -> result<void> {
      page.erase(streaming::all_rows_of(table_));
      page.erase({table_, ""});
      TALLYMESH_CHECK(visit(std::move(page)));
      return job_.log.check_repair();
    });
  }

  /// Values that were held before a TRUNCATE are dropped, because it has removed their rows.
  result<std::map<row_key, logged_change>> read_local(held_rows& rows) {
    for (auto& [key, row] : rows)
      if (row.version() != nullptr && row.version()->number < truncated_at_)
        row.versions.clear();
    return job_.log.read_held(binding_, rows);
  }

  result<void> each_in_place(std::string_view condition) {
    return each_held_page(condition, [&](held_rows page) -> result<void> {
      TALLYMESH_TRY(auto local, read_local(page));
      for (const auto& [key, row] : page) {
        auto* now = local.contains(key) ? &local.at(key) : nullptr;
        TALLYMESH_CHECK(
            repair_in_place(key, row, now, remedy_for(key, row, now, occupant::present)));
      }
      return {};
    });
  }

  /// `now`: null if the database has no such row.
  remedy remedy_for(const row_key& key, const held_row& row, const logged_change* now,
                    occupant theirs) {
    // `take` also marks the chain's row as matched, so that `compare` does not delete it.
    if (is_whole_ && !on_chain_.take(key)) theirs = occupant::gone;
    return repairing::remedy_in_place(row, now != nullptr, theirs, is_whole_);
  }

  result<void> repair_in_place(const row_key& key, const held_row& row, logged_change* now,
                               remedy action) {
    const auto erased = row.is_erased() ? row.version()->erased : streaming::erased_origin();
    if (action == remedy::give_up) return give_up(key, now != nullptr, erased);
    // An erased row can move to the key of a row that the application has deleted. The erased
    // row is not sent, but the chain must still lose the deleted one. A row that is only in
    // doubt may be the chain's row itself, so that one stays until a person decides.
    if (action == remedy::withhold && row.has_left && !erased.can_be_any()) {
      TALLYMESH_TRY(const auto last, last_change_of(job_.chain.node, declared_, key));
      if (is_present(last)) TALLYMESH_CHECK(emit(removal_of(key, row)));
    }
    logged_change change;
    if (action == remedy::none)
      change = change_of_key(key, treatment::skip);
    else if (action == remedy::remove)
      change = removal_of(key, row);
    else
      change = std::move(*now);
    if (action == remedy::withhold) change.erased = erased;
    if (change.is_erased() && row.version()->is_inserted) // it stays in doubt (R4.9)
      change = as_new(std::move(change));
    if (action == remedy::write || action == remedy::insert) {
      // Whether the row may take an erased key, and whether the delete limiter counts it as
      // added, are two questions. An insert that was read again (L6) may not, but it counts.
      if (row.version() != nullptr && row.version()->is_inserted)
        change = as_new(std::move(change));
      change.is_insert = action == remedy::insert;
    }
    // L9: the row is another writer's, so our change of it was refused. If the application has
    // taken that change back, the row equals the chain's, and nothing is left to send.
    if (change.problem && !binding_.is_logged(key)) {
      TALLYMESH_TRY(const auto last, last_change_of(job_.chain.node, declared_, key));
      if (now != nullptr ? is_equal(last, change) : !is_present(last))
        change = change_of_key(key, treatment::skip);
    }
    return emit(std::move(change));
  }

  /// A person has discarded the row, so it is not sent. If it is another writer's row, the
  /// applier restores it from the chain (R1.4).
  result<void> give_up(const row_key& key, bool has_row = false,
                       const streaming::erased_origin& erased = {}) {
    has_given_up_ = true;
    if (!key.hex.empty() && !binding_.is_logged(key)) // R1.4
      TALLYMESH_CHECK(job_.local.ours().append_to_inbox(
          std::array{row_change{key, change_action::repair, binding_.shared_fields()}}));
    auto change = change_of_key(key, treatment::give_up);
    if (!has_row) change.request.action = entry_action::remove;
    if (has_row) change.erased = erased;
    return emit(std::move(change));
  }

  static bool is_present(const last_change& last) { return last.state == presence::present; }

  /// False also if the account cannot see all values.
  bool is_equal(const last_change& last, const logged_change& store) const {
    const auto* ours = store.request.arguments.as<value_map>();
    if (!is_present(last) || ours == nullptr) return false;
    const auto theirs = typed_row(declared_, last.row);
    return theirs && comparable(binding_, binding_.project(*theirs)) == *ours;
  }

  /// R4.9: nothing knows any more where the erased rows are, and Kafka cannot be asked for the
  /// whole table. So the rows of the group are judged like the differences after a gap.
  result<void> mark_rows_in_doubt() {
    TALLYMESH_CHECK(read_open_erasures());
    // An order that came after these changes were held has followed its row through them.
    for (auto& order : std::exchange(open_erasures_, {})) {
      TALLYMESH_TRY(const bool is_lost, job_.held.has_lost_track_of(order));
      if (is_lost) open_erasures_.push_back(std::move(order));
    }
    if (open_erasures_.empty()) return {};
    return each_held_page({}, [&](held_rows page) -> result<void> {
      TALLYMESH_TRY(const auto local, read_local(page));
      for (const auto& [key, store] : local) {
        const auto* version = page.at(key).version();
        const auto* values = store.request.arguments.as<value_map>();
        if (version == nullptr || version->is_erased() || values == nullptr
            || page.at(key).decision != decision::none)
          continue;
        const auto& chain_key = version->origin.empty() ? key : version->origin;
        TALLYMESH_TRY(const bool is_in_doubt,
                      may_be_erased_row({chain_key, *values}, /*may_be_on_chain=*/true));
        if (is_in_doubt) TALLYMESH_CHECK(job_.held.mark_in_doubt(key, job_.height));
      }
      return {};
    });
  }

  result<void> read_open_erasures() {
    erased_rows erasures(job_.planned, job_.local, job_.chain);
    TALLYMESH_CHECK(erasures.read_new_orders());
    TALLYMESH_TRY(open_erasures_, erasures.open_in(binding_));
    std::erase_if(open_erasures_, [](const erased_row& row) { return row.key.hex.empty(); });
    return {};
  }

  // --- Rows with a new key (R6.3); see repairing::move_order

  /// The chain can have some of the moves already: from a repair that was interrupted or
  /// refused, or because the state was lost (L6). To repeat one would move another row, which
  /// has taken the old key since. So each row is first looked for in the history.
  result<void> correct_origins() {
    return each_held_page("has_had_new_key", [&](const held_rows& page) -> result<void> {
      for (const auto& [key, row] : page) {
        const auto& version = *row.version();
        TALLYMESH_TRY(const auto origin,
                      present_key_of(job_.chain.node, binding_, version.origin,
                                     *version.moved_since, job_.height));
        if (origin != version.origin)
          TALLYMESH_CHECK(job_.held.correct_origin(key, version.origin, origin, job_.height));
      }
      rows_ += page.size();
      return job_.report(binding_, rows_);
    });
  }

  /// Sends each path of moves from its end, where the key is free. The moved rows that no path
  /// has reached are in circles.
  result<void> move_rows() {
    for (const bool is_circle : {false, true}) {
      const auto follow_all = [&](const held_rows& page) -> result<void> {
        for (const auto& [key, row] : page)
          if (!moved_.contains(row.number))
            TALLYMESH_CHECK(is_circle ? follow_circle(key, row)
                                      : follow_moves(key, row, shape::path));
        return {};
      };
      TALLYMESH_CHECK(each_held_page(is_circle ? "is_moved" : "is_end_of_moves", follow_all));
    }
    return {};
  }

  static row_key origin_of(const row_key& key, const held_row& row) {
    return row.version() == nullptr || row.version()->origin == key ? row_key()
                                                                    : row.version()->origin;
  }

  /// For the origin of a move. If nothing is held under that key, its row has simply left it.
  result<held_row> held_row_at(const row_key& key) {
    TALLYMESH_TRY(const auto found, job_.held.look_up({key}));
    return found.empty() ? held_row{.has_left = true} : found.begin()->second;
  }

  /// Whether the circle of moves through this row fits into one operation. It may have only
  /// half the changes that an operation can have.
  result<bool> is_short_circle(const row_key& first, const held_row& first_row) {
    const auto& limits = job_.sender.limits();
    held_rows current{{first, first_row}};
    for (std::size_t moves = 1, size_bytes = 0; moves <= limits.max_changes / 2; ++moves) {
      const auto origin = origin_of(current.begin()->first, current.begin()->second);
      TALLYMESH_TRY(const auto local, read_local(current));
      if (origin.empty() || local.empty()) break;
      size_bytes += as_rekey(binding_, local.begin()->second, origin).size_bytes;
      if (size_bytes > limits.max_bytes) break;
      if (origin == first) return true;
      TALLYMESH_TRY(auto next, held_row_at(origin));
      current = {{origin, std::move(next)}};
    }
    return false;
  }

  /// If the circle is cut open, `first` is the row that is inserted again, so it goes last.
  result<void> follow_circle(const row_key& first, const held_row& row) {
    TALLYMESH_TRY(const bool is_short, is_short_circle(first, row));
    const auto& origin = row.version()->origin;
    TALLYMESH_TRY(const auto last, last_change_of(job_.chain.node, declared_, origin));
    const auto kind = repairing::shape_of_circle(row, is_short, is_present(last));
    if (kind != shape::path) return follow_moves(first, row, kind);
    TALLYMESH_TRY(const auto next, held_row_at(origin));
    return follow_moves(origin, next, shape::path);
  }

  /// Sends one path or circle: `first`, then the row that has taken the key that `first` has
  /// left, and so on. Each move frees the key for the next one.
  result<void> follow_moves(const row_key& first, const held_row& first_row, shape kind) {
    repairing::move_order order(kind);
    held_rows current{{first, first_row}};
    for (auto key = first; !key.empty();) {
      const auto& row = current.at(key);
      moved_.insert(row.number);
      const auto origin = origin_of(key, row);
      TALLYMESH_TRY(auto origin_row, origin.empty() ? held_row() : held_row_at(origin));
      const bool is_last = origin.empty() || moved_.contains(origin_row.number);
      TALLYMESH_TRY(auto local, read_local(current));
      auto* now = local.contains(key) ? &local.at(key) : nullptr;
      if (origin.empty() || now == nullptr || row.version() == nullptr
          || row.decision == decision::discard) {
        const auto action = remedy_for(key, row, now, order.next_occupant());
        order.skip(action);
        TALLYMESH_CHECK(repair_in_place(key, row, now, action));
      } else {
        if (kind == shape::refused_circle && key == first && !now->problem)
          now->problem = long_circle();
        TALLYMESH_TRY(const auto chain, chain_state_of(key, row, order.next_occupant()));
        TALLYMESH_CHECK(move_row(key, row, std::move(*now), order.next(chain, is_last)));
      }
      key = is_last ? row_key() : origin;
      current = {{key, std::move(origin_row)}};
      ++rows_;
      TALLYMESH_CHECK(job_.report(binding_, rows_));
    }
    if (!order.must_remove_first()) return {};
    auto removal = removal_of(first, first_row);
    removal.is_attached = true;
    return emit(std::move(removal));
  }

  static error long_circle() {
    return {
        errc::refused,
        "it is one of many rows that have passed their keys round in a circle, and these do "
        "not fit into one operation. `retry --overwrite` sends them, but deletes this row and "
        "inserts it again. Partners then have their own columns of it only in `undo`",
        repairing::long_circle_reason};
  }

  /// An erasure does not count if a person has asked to send the erased row again.
  result<repairing::move_order::chain_state>
  chain_state_of(const row_key& key, const held_row& row, occupant theirs) {
    TALLYMESH_TRY(const auto* erased, job_.erasures_of(table_));
    const bool sends_again =
        row.decision == decision::overwrite && row.reason != repairing::long_circle_reason;
    const auto state_of = [&](const row_key& at, bool is_gone) -> result<presence> {
      TALLYMESH_TRY(const auto last,
                    is_gone ? last_change() : last_change_of(job_.chain.node, declared_, at));
      if (is_present(last)) return presence::present;
      return erased->contains(at.hex) && !sends_again ? presence::erased : presence::unknown;
    };
    TALLYMESH_TRY(const auto at_key, state_of(key, theirs == occupant::gone));
    TALLYMESH_TRY(const auto at_origin, state_of(row.version()->origin, /*is_gone=*/false));
    return repairing::move_order::chain_state{at_key, at_origin};
  }

  result<void> move_row(const row_key& key, const held_row& row, logged_change store,
                        repairing::move_order::move step) {
    // The key is dealt with here, so `compare` must not find it among the chain's rows.
    on_chain_.take(key);
    if (step.removes_occupant) TALLYMESH_CHECK(emit(removal_of(key, row)));
    store.is_attached = step.is_attached;
    if (step.action == remedy::withhold) store.erased = {row.version()->origin};
    store.moved_since = job_.height;
    if (step.action == remedy::rekey)
      return emit(as_rekey(binding_, std::move(store), row.version()->origin));
    return emit(step.action == remedy::write ? std::move(store) : as_new(std::move(store)));
  }

  // --- The whole table

  /// Whether a row of the chain that the table lacks is ours to delete. Others may write the
  /// table too if it has an owner in its key, or `on_conflict = "local"`. Then only the rows
  /// that this account has changed last are ours.
  bool is_ours(const std::string& author) const {
    return author == job_.chain.self.account
           || (binding_.settings.on_conflict != conflict_rule::local
               && binding_.own_values.empty());
  }

  /// Reads what the comparison needs: a digest of each row of the chain, the keys that are held
  /// or discarded, and the keys that are erased or retired.
  result<void> read_chain() {
    auto& node = job_.chain.node;
    TALLYMESH_CHECK(job_.held.each_page(table_, std::nullopt, {}, [&](const held_rows& page) {
      for (const auto& [key, row] : page)
        if (row.group != 0 || row.is_erased())
          held_keys_.insert(key.hex);
        else if (row.version() != nullptr || key.hex.empty())
          discarded_rows_.insert(key.hex);
        else
          discarded_deletes_.insert(key.hex);
      return result<void>();
    }));
    std::uint64_t rows = 0;
    const auto report = [&](std::size_t more) {
      rows += more;
      return job_.report(binding_, rows);
    };
    const auto note = [&](const row_key& key, const value_map& row) -> result<void> {
      if (!held_keys_.contains(key.hex) && !binding_.is_logged(key)) return {}; // L9
      if (binding_.rules.is_keyless) {
        counts_.add(row);
        return {};
      }
      on_chain_.add(key, content_of(binding_, row));
      if (!is_ours(find(row, changed_by_field)->to_text())) of_others_.insert(key.hex);
      return {};
    };
    TALLYMESH_CHECK(each_chain_row(node, binding_, job_.height, report, note));
    TALLYMESH_TRY(floor_, may_retire(declared_) ? floor_at(node, declared_, job_.height)
                                                : std::string());
    // L7: the local table can still have an erased row, which must not look like a missing one.
    TALLYMESH_TRY(const auto* orders, job_.erasures_of(table_));
    TALLYMESH_CHECK(read_open_erasures());
    for (const auto& [hex, height] : *orders) {
      if (hex.empty() || on_chain_.rest().contains(hex)) continue;
      TALLYMESH_TRY(const auto last, last_change_of(node, declared_, {table_, hex}));
      // A change after the order is of a new row under that key, which is not erased.
      if (!is_present(last) && last.height <= height) erased_.insert(hex);
    }
    return {};
  }

  result<void> each_local_row(const std::function<result<void>(row_image)>& visit) {
    rows_ = 0;
    const auto visit_page = [&](std::vector<row_image> page) -> result<void> {
      for (auto& row : page) {
        TALLYMESH_CHECK(visit(std::move(row)));
      }
      rows_ += page.size();
      return job_.report(binding_, rows_);
    };
    return job_.log.read_table(binding_, truncated_at_ != 0, visit_page);
  }

  /// A row that a person has given up is left out as long as it cannot be sent.
  /// `erased_key`: for `withhold`, see erased_origin.
  result<void> store_row(row_image row, remedy action, const row_key& erased_key = {}) {
    // Only a row that the chain has can be erased meanwhile, so the others need no condition.
    auto change = store_of(binding_, std::move(row), action != remedy::write);
    const auto& hex = change.key.hex;
    if (change.problem
        && (discarded_rows_.contains(hex)
            || (hex.empty() && unkeyed_.decision == decision::discard)))
      return {};
    if (action == remedy::withhold) change.erased = {erased_key};
    return emit(std::move(change));
  }

  /// For a key that has no row on the chain.
  presence absence_of(const row_key& key) const {
    if (key.empty()) return presence::unknown;
    if (!floor_.empty() && is_below_floor(declared_, *from_hex(key.hex), floor_))
      return presence::retired;
    return erased_.contains(key.hex) ? presence::erased : presence::unknown;
  }

  result<void> compare_row(row_image row) {
    if (!row.key.empty() && (held_keys_.contains(row.key.hex) || !binding_.is_logged(row.key)))
      return {};
    const auto theirs = on_chain_.take(row.key);
    // A row with values that the account cannot read on the chain is always sent, because we
    // cannot tell whether they are equal.
    if (theirs && row.opaque.empty() && is_same_content(content_of(binding_, row), *theirs))
      return {};
    const auto action = repairing::remedy_from_local(
        {.is_local = true, .on_chain = theirs ? presence::present : absence_of(row.key)});
    if (action == remedy::none) return {};
    TALLYMESH_TRY(const bool is_in_doubt, may_be_erased_row(row, theirs.has_value()));
    const auto erased_key = is_in_doubt ? streaming::all_rows_of(table_) : row.key;
    return store_row(std::move(row), is_in_doubt ? remedy::withhold : action, erased_key);
  }

  result<bool> may_be_erased_row(const row_image& row, bool may_be_on_chain) {
    if (open_erasures_.empty() || row.key.empty()) return false;
    TALLYMESH_TRY(const auto last, may_be_on_chain
                                       ? last_change_of(job_.chain.node, declared_, row.key)
                                       : last_change());
    return may_be_erased(row.values, last, open_erasures_, binding_);
  }

  /// Sends the local rows that differ from the chain, and then deletes the chain's rows that no
  /// local one has matched.
  result<void> compare() {
    TALLYMESH_CHECK(each_local_row(std::bind_front(&table_repairer::compare_row, this)));
    std::set<std::string> gone;
    for (const auto& [hex, content] : on_chain_.rest())
      if (!held_keys_.contains(hex) && !discarded_deletes_.contains(hex)
          && repairing::remedy_from_local(
                 {.on_chain = presence::present, .is_ours = !of_others_.contains(hex)})
                 == remedy::remove)
        gone.insert(hex);
    // R4.3: after a TRUNCATE, the deletes pause however few they are, unless the table has
    // gained as many rows.
    const bool is_lost_by_truncate =
        truncated_at_ != 0 && !binding_.rules.is_cleaned && std::ssize(gone) > gained_rows_;
    const held_row lost{.status =
                            is_lost_by_truncate ? entry_status::paused : entry_status::waiting};
    for (const auto& hex : gone) {
      TALLYMESH_CHECK(job_.sender.add(removal_of({table_, hex}, lost)));
    }
    // Also those of a load are one transaction, so that the delete limiter judges them
    // together.
    if (group_ == 0 && !gone.empty()) TALLYMESH_CHECK(job_.commit({.time_ms = job_.time_ms}));
    return unkeyed_.decision == decision::discard ? give_up({table_, ""}) : result<void>();
  }

  /// R7.5. Without a key, we can only count equal rows on both sides, and send those that the
  /// chain lacks. But such a row can also be one that was updated here, or erased there. To
  /// send it would then double it, or bring it back. So if the chain also has rows that the
  /// table lacks, or has erased any, a person must decide.
  result<void> compare_without_key() {
    const auto is_missing = [&](const row_image& row) {
      return !row.problem.empty() || !counts_.take(row.values);
    };
    const bool is_discarded = unkeyed_.decision == decision::discard;
    std::uint64_t missing = 1; // unless they are counted below, assume that some are
    if (unkeyed_.decision != decision::overwrite && (counts_.size() > 0 || !erased_.empty())) {
      // The counting below uses up `counts_`, and the rows that are sent later need it again.
      auto all = counts_;
      missing = 0;
      TALLYMESH_CHECK(each_local_row([&](const row_image& row) {
        missing += is_missing(row) ? 1 : 0;
        return result<void>();
      }));
      const bool has_others = counts_.size() > 0;
      counts_ = std::move(all);
      if (missing > 0 && (has_others || !erased_.empty())) {
        if (is_discarded) return give_up({table_, ""});
        auto refusal = change_of_key({table_, ""}, treatment::send);
        refusal.problem =
            error{errc::refused,
                  "the chain lacks " + grouped(missing)
                      + " rows of this table, which has no key. They can be rows "
                        "that were updated here or erased there; if they are new, "
                        "send them with `retry --overwrite`",
                  "no_key"};
        return emit(std::move(refusal));
      }
    }
    if (missing > 0)
      TALLYMESH_CHECK(each_local_row([&](row_image row) {
        return is_missing(row) ? store_row(std::move(row), remedy::insert) : result<void>();
      }));
    return is_discarded ? give_up({table_, ""}) : result<void>();
  }

  repair_job& job_;
  const table_binding& binding_;
  const contracts::table& declared_;
  const std::string& table_;
  const std::uint64_t group_;
  bool is_whole_, has_given_up_ = false;
  std::uint64_t truncated_at_ = 0, rows_ = 0;
  std::int64_t gained_rows_ = 0; ///< by the changes so far
  held_row unkeyed_;             ///< it stands for the rows without a key
  number_set moved_;

  // Of the whole table, by row_key::hex:
  table_diff on_chain_;
  std::unordered_set<std::string> of_others_;
  row_counts counts_;
  std::set<std::string> held_keys_, discarded_rows_, discarded_deletes_;
  std::vector<erased_row> open_erasures_;
  std::set<std::string> erased_; ///< absent rows whose last change is an erasure
  std::string floor_;
};

/// Up to `count` groups from `first` to `last` that can be repaired now.
result<std::vector<std::uint64_t>> due_groups(const plan& planned, local_database& local,
                                              std::uint64_t first, std::uint64_t last,
                                              std::uint64_t count) {
  // R2.9: a group with a row of a blocked table is not due. The empty name is there because an
  // IN list of SQL must not be empty.
  std::vector<std::string> blocked{""};
  for (const auto& binding : planned.blocked)
    blocked.push_back(binding.settings.chain);
  TALLYMESH_TRY(const auto rows,
                local.ours().select(
                    "due_groups", {{"first", first},
                                   {"last", last},
                                   {"count", count},
                                   {"blocked_tables", local.ours().sql().text_list(blocked)}}));
  std::vector<std::uint64_t> groups;
  for (const auto& row : rows)
    groups.push_back(row.number("group_id"));
  return groups;
}

/// The comparison of a whole table cannot tell to which group a difference belongs. So a due
/// group that needs one is merged with all groups that have rows of that table. These can need
/// the comparison of another table, so it repeats until nothing is merged.
result<void> merge_groups_of_whole_tables(repair_job& job) {
  auto& ours = job.local.ours();
  for (bool has_merged = true; has_merged;) {
    has_merged = false;
    for (const auto& binding : job.planned.tables) {
      const auto& table = binding.settings.chain;
      TALLYMESH_TRY(const auto special_rows,
                    job.held.look_up({streaming::all_rows_of(table), {table, ""}}));
      for (const auto& [key, row] : special_rows) {
        TALLYMESH_TRY(const auto due,
                      due_groups(job.planned, job.local, row.group, row.group, 1));
        if (due.empty()) continue;
        TALLYMESH_TRY(const auto others,
                      ours.select("groups_of_table", key_range_of(ours.sql(), table)));
        for (const auto& other : others)
          if (other.number("group_id") != row.group) {
            has_merged = true;
            TALLYMESH_CHECK(
                ours.execute("merge_groups",
                             {{"group", row.group},
                              {"groups", number_list(std::array{other.number("group_id")})}}));
          }
        break;
      }
    }
  }
  return {};
}

/// Sends a group as one transaction. Its rows of tables that are no longer shared are not sent,
/// and are removed with the group.
result<void> repair_group(repair_job& job, std::uint64_t group) {
  TALLYMESH_TRY(const auto names,
                job.local.ours().select("tables_of_group", {{"group", group}}));
  std::vector<const table_binding*> bindings;
  for (const auto& name : names)
    if (const auto* binding = job.planned.sender_of(name["chain_table"]))
      bindings.push_back(binding);
  std::deque<table_repairer> tables;
  for (const auto* binding : parents_first(bindings)) {
    TALLYMESH_CHECK(tables.emplace_back(job, *binding, group).open());
  }
  for (auto table = tables.rbegin(); table != tables.rend(); ++table) {
    TALLYMESH_CHECK(table->remove_rows());
  }
  // Each table is dropped when it is done, which frees the digests of its rows.
  for (; !tables.empty(); tables.pop_front()) {
    TALLYMESH_CHECK(tables.front().write_rows());
  }
  streaming::transaction end{.time_ms = job.time_ms, .released_group = group};
  TALLYMESH_CHECK(
      job.held.each_page(streaming::open_table, group, {}, [&](const held_rows& page) {
        for (const auto& [key, row] : page)
          end.open_ids.insert(key.hex);
        return result<void>();
      }));
  return job.commit(std::move(end));
}

} // namespace

result<bool> has_due_groups(const plan& planned, local_database& local) {
  TALLYMESH_TRY(const auto groups, due_groups(planned, local, 1, INT64_MAX, 1));
  return !groups.empty();
}

result<void> repair_rows(const plan& planned, local_database& local, chain_view& chain,
                         held_store& held, change_source& log, stream_sender& sender,
                         const change_source::repair_point& point,
                         const load_progress& progress) {
  repair_job job{planned, local, chain, held, log, sender, progress, point.time_ms};
  TALLYMESH_CHECK(sender.refresh_held_rows());
  TALLYMESH_TRY(job.height, head_height(chain.node, /*is_latest=*/true));
  TALLYMESH_CHECK(merge_groups_of_whole_tables(job));
  TALLYMESH_TRY(const auto before, held.read_header());
  // The position moves to the point of the repair before any of its rows is sent.
  if (!point.reached.empty()) TALLYMESH_CHECK(job.commit({.reached = point.reached}));
  constexpr std::uint64_t groups_at_once = 1000;
  std::uint64_t last_group = 0;
  for (;;) {
    // A group that this repair holds again gets a number above `before.last_number`. So it
    // waits for the next repair, and the loop ends.
    TALLYMESH_TRY(const auto groups, due_groups(planned, local, last_group + 1,
                                                before.last_number, groups_at_once));
    if (groups.empty()) break;
    for (const auto group : groups) {
      last_group = group;
      TALLYMESH_CHECK(repair_group(job, group));
    }
  }
  TALLYMESH_CHECK(job.drain());
  TALLYMESH_TRY(const auto after, held.read_header());
  // Groups were sent, and none was held again. The chain may now have the rows that other
  // groups were refused for, so these get another try.
  if (last_group > 0 && after.last_number == before.last_number)
    TALLYMESH_CHECK(local.ours().execute("retry_rows_that_need_others"));

  for (const auto* binding : parents_first(point.tables_to_load)) {
    table_repairer load(job, *binding, /*group=*/0);
    TALLYMESH_CHECK(load.write_rows());
    TALLYMESH_CHECK(job.drain());
    TALLYMESH_CHECK(local.change_table(binding->settings.local, table_events::load_finished{}));
    progress.on_loaded(binding->settings.local, load.rows_read());
  }
  return {};
}

} // namespace tallymesh::tally::sync
