#include "tools/sync/targets/tables/row_writer.hpp"

#include "tools/sync/model/placeholder.hpp"
#include "tools/sync/targets/tables/keyless.hpp"
#include "tools/sync/targets/tables/row_sets.hpp"

#include <algorithm>
#include <cstdlib>
#include <deque>

namespace tallymesh::tally::sync {

namespace {

using applying::local_row, applying::row_write, applying::violation;

/// How often rows are written again if triggers answer each correction with another change.
constexpr int max_corrections = 4;
constexpr int max_cascade_depth = 16;
/// Fewer rows are written faster by statements that share one round trip.
constexpr std::size_t min_array_rows = 10;

error rejected(std::string why) { return make_error(errc::refused, std::move(why)); }

/// The columns of these fields.
exact_row cells_for(const table_binding& binding, const value_map& values) {
  exact_row cells;
  for (const auto& [name, content] : values)
    if (const auto* shared = binding.column_of(name))
      cells[shared->column.name] = cell_for(*shared, values);
  return cells;
}

/// Candidates for a placeholder, in the order in which to try them. They reveal nothing, and
/// probably collide with no other row in a unique column. The column can refuse all of them.
std::vector<database::cell> placeholders(const local_column& column, std::size_t serial) {
  using database::cell_type;
  std::vector<database::cell> all;
  if (column.is_nullable) all.emplace_back();
  const auto digits = std::to_string(serial);
  if (column.kind == column_kind::bytes)
    all.push_back({cell_type::bytes, to_hex(as_bytes("~" + digits))});
  // The years begin with 1971 and end before 2038, to fit a `timestamp` of MariaDB and MySQL.
  if (column.kind == column_kind::date || column.kind == column_kind::local_datetime
      || column.kind == column_kind::datetime)
    all.push_back({cell_type::untyped, std::to_string(1971 + serial % 60) + "-01-"
                                           + std::to_string(10 + serial / 60 % 20)});
  if (!column.is_unique)
    all.insert(all.end(), {{cell_type::untyped, ""}, {cell_type::untyped, "0"}});
  // For a signed number or a text, an unsigned number of 32 bits, one of 8 bits, and a UUID.
  for (const auto& text : {"-" + digits, std::to_string(2'000'000'000 - serial),
                           std::to_string(127 - serial % 100),
                           hash(digest_kind::record, as_bytes(digits)).hex().substr(0, 32)})
    all.push_back({cell_type::untyped, text});
  return all;
}

class row_writer {
public:
  row_writer(replica& transaction, const plan& planned, std::uint64_t height,
             const table_binding* table = nullptr)
      : replica_(transaction), local_(transaction.local), plan_(planned), height_(height),
        table_(table),
        fires_triggers_(std::ranges::any_of(planned.tables, &table_binding::fires_triggers)) {}

  result<applying::rows_written> run(std::span<const row_write> writes) {
    std::set<const table_binding*> deleting;
    for (const auto& write : writes) {
      TALLYMESH_CHECK(add_goal(write));
      const bool only_stores =
          write.action == row_write::kind::insert || write.action == row_write::kind::update;
      // A write that deletes or moves a row needs the present columns and foreign keys.
      if (!only_stores || !write.origin.empty()) deleting.insert(goals_.back().binding);
    }
    TALLYMESH_CHECK(replica_.read_catalog(deleting));
    for (const auto stage :
         {&row_writer::prepare_all, &row_writer::write_all, &row_writer::correct_all,
          &row_writer::check_all, &row_writer::check_appended, &row_writer::advance_sequences})
      if (violations_.empty()) {
        TALLYMESH_CHECK((this->*stage)());
      }
    return applying::rows_written{std::move(violations_), std::move(not_cleared_)};
  }

  /// Only follows the foreign keys, and returns the number of rows that this has changed.
  result<std::uint64_t> cascade_only(std::span<const row_write> writes) {
    std::uint64_t total = 0;
    for (const auto& write : writes) {
      TALLYMESH_CHECK(add_goal(write));
      cascaded_ = 0;
      TALLYMESH_TRY(const auto reason,
                    replica_.attempt([&] { return prepare(goals_.back()); }));
      total += reason ? 0 : cascaded_;
    }
    return total;
  }

private:
  /// Rows of a table that is not shared, which follow their parent to its new key.
  struct follower {
    const local_table* table = nullptr;
    sql_fragment condition;
    exact_row values;
  };

  /// What the followers of one table have in common.
  struct followed_table {
    std::set<const foreign_key*> foreign_keys;
    bool needs_keys = false, changes_keys = false;
    /// After one foreign key has changed the key of a row, the next would not find it.
    bool can_lose_rows() const { return foreign_keys.size() > 1 && needs_keys && changes_keys; }
  };

  /// What a row must be at the end. `try_in_sets` copies all goals, so they own little.
  struct goal {
    const table_binding* binding = nullptr;
    row_key key;
    const value_map* values = nullptr; ///< null: it must not exist. See `changed_values`
    bool exists = false;               ///< now
    const row_write* write = nullptr;  ///< null if only a trigger has changed the row
    row_key cause{};                   ///< the write that is blamed for it
    exact_row old_row{};               ///< only read if something needs it
    std::vector<std::pair<foreign_key, replica::referrers>> referrers{}; ///< of the old row
    std::optional<field_names> deviating{}; ///< none until it is read back; see `outdated`
    bool is_taken_out = false;              ///< we have deleted it, to insert it again
    exact_row carried{};                    ///< the unshared columns of its origin
    std::vector<follower> followers{};
    bool is_checked = false;
    bool meets_constraints = false; ///< known without a query of its own
  };

  const local_table& table_of(const goal& row) const { return replica_.table_of(*row.binding); }
  static bool is(const goal& row, row_write::kind action) {
    return row.write != nullptr && row.write->action == action;
  }
  sql_fragment condition_of(const goal& row) const {
    return row.binding->key_condition(local_.sql(),
                                      key_values(*row.binding->declared, row.key).value());
  }
  /// The fields that an update writes.
  static field_names outdated(const goal& row) {
    if (row.deviating || row.write == nullptr) return row.deviating.value_or(field_names());
    field_names all;
    for (const auto& [name, content] : row.write->values)
      all.insert(name);
    return all;
  }
  /// Points the goal at a new copy of its values, and returns that copy. The old values must
  /// stay as they are: they belong to the write, or to a goal that `try_in_sets` has saved.
  value_map& changed_values(goal& row) {
    auto& copy = changed_values_.emplace_back(row.values ? *row.values : value_map());
    row.values = &copy;
    return copy;
  }
  /// The goal of this row, or null. Few batches need this, so the index is filled on demand.
  goal* find_goal(const captured_table* table, const row_key& key) {
    for (; indexed_goals_ < goals_.size(); ++indexed_goals_) {
      auto& row = goals_[indexed_goals_];
      goals_by_key_[{&row.binding->rules, row.key}] = &row;
    }
    const auto found = goals_by_key_.find({table, key});
    return found == goals_by_key_.end() ? nullptr : found->second;
  }
  /// Whether another row takes the key of the present one.
  static bool is_displaced(const goal& row) {
    return is(row, row_write::kind::displace) || is(row, row_write::kind::reinsert);
  }
  std::vector<std::string> local_columns(const goal& row) const {
    return row.binding->local_columns(table_of(row));
  }
  /// R6.9: a key that is used again normally gets a delete and an insert. But the new row can
  /// have shared children before the old one goes, and where foreign keys cannot be switched
  /// off, these forbid the delete. So the row is updated instead, and its local columns get
  /// their defaults.
  bool is_reset_in_place(const goal& row) const {
    return is(row, row_write::kind::reinsert) && !replica_.skips_foreign_keys()
           && !local_.sql().traits.can_skip_foreign_keys
           && std::ranges::any_of(replica_.foreign_keys(), [&](const foreign_key& key) {
                return key.parent_table == row.binding->table.sql_name && is_shared(key);
              });
  }
  /// Whether an UPDATE can make the present row the one that it must be.
  bool is_update(const goal& row) const {
    return is(row, row_write::kind::update) || is_reset_in_place(row)
           || (is_displaced(row) && local_columns(row).empty());
  }
  static bool has_table(const std::vector<table_binding>& tables,
                        const sql_fragment& sql_name) {
    return std::ranges::any_of(tables, [&](const table_binding& binding) {
      return binding.table.sql_name == sql_name;
    });
  }
  bool is_shared(const sql_fragment& sql_name) const {
    return has_table(plan_.tables, sql_name) || has_table(plan_.blocked, sql_name);
  }
  /// Whether the chain says what becomes of the children.
  bool is_shared(const foreign_key& key) const {
    return std::ranges::any_of(plan_.tables, [&](const table_binding& binding) {
      const auto is_shared_column = [&](const auto& part) {
        return std::ranges::any_of(binding.fields, [&](const auto& shared) {
          return shared.column.name == part.child;
        });
      };
      return binding.table.sql_name == key.child_table
             && std::ranges::all_of(key.parts, is_shared_column);
    });
  }
  bool fires_triggers(const local_table& table) const {
    return std::ranges::any_of(table.application_triggers, [&](const auto& trigger) {
      return trigger.fires_on_replica || !plan_.acts_as_replica;
    });
  }
  void blame(const goal& row, std::string problem) {
    blame(row, violation{violation::kind::rejected, std::move(problem)});
  }
  /// Keeps the first problem of each write. `referenced` becomes `rejected` unless the write
  /// deletes its row.
  void blame(const goal& row, violation failure) {
    if (failure.is_referenced() && !deleted_.contains(row.cause))
      failure.cause = violation::kind::rejected;
    violations_.try_emplace(row.cause, std::move(failure));
  }

  result<goal*> new_goal(const table_binding& binding, const row_key& key) {
    TALLYMESH_CHECK(key_values(*binding.declared, key));
    return &goals_.emplace_back(goal{&binding, key});
  }

  result<void> add_goal(const row_write& write) {
    using enum row_write::kind;
    TALLYMESH_TRY(auto* row,
                  new_goal(table_ ? *table_ : *plan_.receiver_of(write.key.table), write.key));
    row->write = &write;
    row->cause = write.key;
    row->exists = write.action != insert;
    if (write.action == remove || write.action == erase || write.action == reinsert)
      deleted_.insert(write.key);
    if (write.action != remove && write.action != erase) row->values = &write.values;
    // R4.7: an anonymised field has no value, but its column may need one.
    if (row->values && !write.anonymised.empty()) {
      for (auto& [name, content] : changed_values(*row))
        if (const auto* shared = row->binding->column_of(name);
            content.is_null() && write.anonymised.contains(name) && shared != nullptr
            && shared->needs_placeholder())
          content = placeholder_of(*shared->field, shared->column.is_unique);
    }
    // R7.4: only where the database continues after the greatest key can one huge key use up
    // the others, and that matters only if the application inserts rows too.
    if (!local_.sql().traits.passes_keys || !row->binding->rules.may_store) return {};
    for (const auto& [shared, key] : serial_keys(*row)) {
      TALLYMESH_TRY(const bool is_harmful, would_use_up_keys(*row, *shared, key));
      if (is_harmful)
        blame(*row, "its key " + std::to_string(key) + " would use up the keys that "
                        + row->binding->settings.local
                        + " generates; delete it on the chain, or widen the column");
    }
    return {};
  }

  // --- Serial keys (R7.4)

  static std::vector<std::pair<const field_binding*, std::int64_t>>
  serial_keys(const goal& row) {
    std::vector<std::pair<const field_binding*, std::int64_t>> keys;
    for (const auto& shared : row.binding->fields)
      if (const auto* content = shared.column.is_serial && row.write
                                    ? find(row.write->values, shared.field->name)
                                    : nullptr;
          content != nullptr && !content->is_null())
        keys.emplace_back(&shared, key_in(*content));
    return keys;
  }

  /// The contract can give the field another type, which the database converts.
  static std::int64_t key_in(const value& content) {
    if (const auto* key = content.as<std::int64_t>()) return *key;
    const auto number = std::strtold(content.to_text().c_str(), nullptr);
    if (number >= 0x1p63L) return INT64_MAX;
    return number > 0 ? static_cast<std::int64_t>(number) : 0;
  }

  std::int64_t max_key(const local_column& column) const {
    const auto type = field_for(local_.session().kind(), column);
    return type.kind == contracts::field_kind::int64 ? type.max : INT64_MAX;
  }

  /// This database generates keys above the greatest one in the table. So a partner could use
  /// them all up by inserting one huge key. A fixed limit would not do: after a key just below
  /// it, the next keys of all writers would be refused.
  ///
  /// So a key in the last sixteenth of the column's range passes only if it is close to the
  /// greatest key so far. If the column has 32 bits or more, no new greatest key passes in the
  /// upper half of that sixteenth. A narrower column has no such reserve, because ordinary use
  /// can fill it.
  result<bool> would_use_up_keys(const goal& row, const field_binding& shared,
                                 std::int64_t key) {
    const auto max = max_key(shared.column);
    if (key <= max - max / 16) return false;
    if (!greatest_keys_.contains(&shared)) {
      TALLYMESH_TRY(
          greatest_keys_[&shared],
          local_.number("greatest_key",
                        row.binding->arguments(local_.sql(),
                                               {{"column", identifier(shared.column.name)}})));
    }
    auto& greatest = greatest_keys_.at(&shared);
    // How far the key is above the greatest one, or 0. It counts as close within a 65,536th of
    // the column's range, or within ten keys of this writer if that is more.
    const auto ahead = static_cast<std::uint64_t>(key) - std::min<std::uint64_t>(greatest, key);
    const auto max_gap =
        std::max(max >> 16, 10 * row.binding->range.value_or(serial_range()).step);
    if (ahead > static_cast<std::uint64_t>(max_gap)
        || (ahead > 0 && max >= INT32_MAX && key > max - max / 32))
      return true;
    greatest += ahead;
    return false;
  }

  /// A sequence stays out of the last eighth. So the keys that it generates afterwards are not
  /// among those that other databases refuse.
  bool may_advance_past(const local_column& column, std::int64_t key) const {
    const auto max = max_key(column);
    return key <= max - max / 8;
  }

  /// A row can arrive with a key that our own sequence has not generated yet, as after a
  /// restore. The application's next inserts would collide with it. So the sequence moves past
  /// the keys of its range.
  result<void> advance_sequences() {
    std::map<const field_binding*, std::int64_t> greatest;
    for (const auto& row : goals_)
      for (const auto& [shared, key] : serial_keys(row))
        if (row.binding->range && row.binding->range->contains(key) && key > greatest[shared]
            && may_advance_past(shared->column, key))
          greatest[shared] = key;
    for (const auto& [shared, key] : greatest)
      if (key > 0) {
        TALLYMESH_CHECK(local_.execute(
            "pass_key",
            {{"sequence", shared->column.sequence},
             {"sequence_literal", local_.sql().quoted(shared->column.sequence.text())},
             {"key", sql_number(key)}}));
      }
    return {};
  }

  /// Runs `work` for all goals under one savepoint. If that is refused, it runs again for each
  /// goal alone, to find the rows to blame. So it must be idempotent.
  result<void> for_each_goal(const std::function<result<void>(goal&)>& work) {
    const auto attempt_on = [&](std::size_t first, std::size_t end) {
      return replica_.attempt([&]() -> result<void> {
        copies_.clear();
        for (auto i = first; i < end; ++i) {
          TALLYMESH_CHECK(work(goals_[i]));
        }
        return replica_.keep(std::exchange(copies_, {}));
      });
    };
    TALLYMESH_TRY(const auto failure, attempt_on(0, goals_.size()));
    for (std::size_t i = 0; failure && i < goals_.size(); ++i) {
      TALLYMESH_TRY(auto reason, attempt_on(i, i + 1));
      if (!reason) continue;
      // `prepare` refuses a delete whose cascade it cannot follow, and that row must wait as
      // `referenced`. For a write that is no delete, `blame` restores `rejected`.
      if (reason->cause == violation::kind::rejected)
        reason->cause = violation::kind::referenced;
      blame(goals_[i], std::move(*reason));
    }
    return {};
  }

  /// The foreign keys whose rows could lose their parent by this write.
  std::vector<const foreign_key*> keys_into(const goal& row) const {
    std::vector<const foreign_key*> keys;
    if (row.write == nullptr || is(row, row_write::kind::insert)) return keys;
    // An update can orphan rows only through the columns that it changes, and never changes the
    // key.
    auto written = cells_for(*row.binding, row.write->values);
    for (const auto* shared : row.binding->columns())
      if (shared->column.is_key) written.erase(shared->column.name);
    for (const auto& key : replica_.foreign_keys())
      if (key.parent_table == row.binding->table.sql_name
          && (!is_update(row) || std::ranges::any_of(key.parts, [&](const auto& part) {
               return written.contains(part.parent);
             })))
        keys.push_back(&key);
    return keys;
  }

  // --- Before the writes: copies for undo, and cascades that a person has confirmed

  result<void> prepare_all() {
    std::map<const table_binding*, std::vector<goal*>> removed;
    for (auto& row : goals_)
      if (is(row, row_write::kind::remove) && can_select_sets(local_, *row.binding))
        removed[row.binding].push_back(&row);
    for (const auto& [binding, rows] : removed)
      if (rows.size() > 1) { // after a failure, `prepare` reads each by itself
        const auto read_part = [&](const auto& part) {
          return read_old_rows({part.begin(), part.end()});
        };
        TALLYMESH_CHECK(replica_.attempt(
            [&, &all = rows] { return in_parts(all, read_part, keys_at_once); }));
      }
    return for_each_goal(std::bind_front(&row_writer::prepare, this));
  }

  /// Fills `old_row` of these goals, which are of one table, with one query. Leaves out a key
  /// that the database spells differently, or has twice; `prepare` then reads its row.
  result<void> read_old_rows(std::span<goal* const> rows) {
    const auto& binding = *rows.front()->binding;
    const auto& table = replica_.table_of(binding);
    const auto keys = keys_of(rows);
    auto key_fields = binding.columns();
    std::erase_if(key_fields, [](const auto* shared) { return !shared->column.is_key; });
    TALLYMESH_TRY(auto found, replica_.read(table, has_any_key(local_.sql(), binding, keys)));
    std::multimap<std::vector<std::string>, exact_row*> by_key; // as it is stored
    for (auto& old : found) {
      std::vector<std::string> key;
      for (const auto* shared : key_fields)
        if (const auto& part = old[shared->column.name];
            part.type != database::cell_type::bytes)
          key.push_back(part.text);
      by_key.emplace(std::move(key), &old);
    }
    for (std::size_t i = 0; i < rows.size(); ++i) {
      std::vector<std::string> key;
      for (const auto* shared : key_fields)
        key.push_back(local_.sql().storable(cell_for(*shared, keys[i]).text));
      if (by_key.count(key) == 1) rows[i]->old_row = std::move(*by_key.find(key)->second);
    }
    return {};
  }

  static std::vector<value_map> keys_of(std::span<goal* const> rows) {
    std::vector<value_map> keys;
    for (const auto* row : rows)
      keys.push_back(key_values(*row->binding->declared, row->key).value());
    return keys;
  }

  /// Collects copies for undo. They are written when the attempt of `for_each_goal` ends, at
  /// the latest.
  result<void> keep(undo_copy copy) {
    copies_.push_back(std::move(copy));
    return copies_.size() < keys_at_once ? result<void>()
                                         : replica_.keep(std::exchange(copies_, {}));
  }

  /// Does all that needs the old row: its copy for undo (R4.1), a confirmed cascade, and the
  /// list of rows that refer to it. After the write, that list shows whether any has become an
  /// orphan (R2.5).
  result<void> prepare(goal& row) {
    if (!row.write->origin.empty()) TALLYMESH_CHECK(prepare_move(row));
    const bool is_lost =
        (is(row, row_write::kind::remove) || is_displaced(row)) && !row.write->has_moved;
    const bool is_copied = is_lost || !row.write->copied.empty();
    if (is(row, row_write::kind::clear) || (!is_copied && keys_into(row).empty())) return {};
    // If an attempt of `for_each_goal` is rolled back, it can lose the lock that its read has
    // taken. So the next attempt reads the row again. A row that is deleted needs no second
    // read, because `lock_local_rows` has locked it for that.
    if (row.old_row.empty() || !is(row, row_write::kind::remove)) {
      TALLYMESH_TRY(auto found, replica_.read(table_of(row), condition_of(row)));
      if (found.size() != 1) return rejected("the row cannot be read");
      row.old_row = std::move(found.front());
    }
    if (row.write->cascades && !row.write->has_moved) {
      TALLYMESH_CHECK(cascade(row, table_of(row), row.binding->table.sql_name, row.old_row, 0));
    }
    if (is_lost && row.values) TALLYMESH_CHECK(check_unreferenced(row));
    row.referrers.clear();
    for (const auto* key : keys_into(row)) {
      TALLYMESH_TRY(auto children, replica_.referrers_of(*key, table_of(row), row.old_row));
      if (children.count > 0) row.referrers.emplace_back(*key, std::move(children));
    }
    if (!is_copied) return {};
    std::vector<std::string> id, copied;
    for (const auto* shared : row.binding->columns()) {
      if (shared->column.is_key) id.push_back(shared->column.name);
      if (row.write->copied.contains(shared->field->name))
        copied.push_back(shared->column.name);
    }
    const auto update_action =
        row.write->copies_in_doubt ? undo_copy::kind::anonymise : undo_copy::kind::update;
    return keep({row.binding->settings.local, is_lost ? undo_copy::kind::remove : update_action,
                 part_of(row.old_row, id), is_lost ? row.old_row : part_of(row.old_row, copied),
                 row.key, row.write->has_left ? 0 : height_, row.write->identity});
  }

  /// R6.3, R6.9: another row takes the key of a deleted one. The unshared children of the old
  /// row would then have a parent again, but the wrong one, and no check for orphans would
  /// notice. So they must be gone before the write.
  result<void> check_unreferenced(const goal& row) {
    for (const auto& key : replica_.foreign_keys()) {
      if (key.parent_table != row.binding->table.sql_name || is_shared(key)) continue;
      TALLYMESH_TRY(const auto children,
                    replica_.referrers_of(key, table_of(row), row.old_row));
      if (children.count == 0) continue;
      auto found = referenced_by(key, children.count, is(row, row_write::kind::reinsert));
      found.problem.insert(0, "another row gets the key of a deleted one, and ");
      blame(row, std::move(found));
    }
    return {};
  }

  /// R6.3: reads what the row takes along from its old key.
  result<void> prepare_move(goal& row) {
    TALLYMESH_TRY(const auto old_key, key_values(*row.binding->declared, row.write->origin));
    TALLYMESH_TRY(const auto found, replica_.read(table_of(row), row.binding->key_condition(
                                                                     local_.sql(), old_key)));
    if (found.size() != 1) return rejected("the row cannot be read under its old key");
    row.carried = part_of(found.front(), local_columns(row));
    row.followers.clear();
    for (const auto& key : replica_.foreign_keys())
      if (key.parent_table == row.binding->table.sql_name && !is_shared(key)) {
        TALLYMESH_CHECK(add_followers(row, key, found.front()));
      }
    return {};
  }

  /// Follows ON UPDATE CASCADE, which no database does for a replica.
  ///
  /// It only notes the children, and `write` updates them. It refuses where we cannot do
  /// exactly what the database would: if triggers or further foreign keys would act on the
  /// children, if their table is shared, or if we cannot select exactly these rows.
  result<void> add_followers(goal& row, const foreign_key& key, const exact_row& old_row) {
    exact_row values;
    for (const auto* shared : row.binding->columns())
      for (const auto& part : key.parts)
        if (shared->column.is_key && part.parent == shared->column.name)
          values[part.child] = cell_for(*shared, *row.values);
    if (values.empty()) return {};
    TALLYMESH_TRY(const auto children, replica_.referrers_of(key, table_of(row), old_row));
    if (children.count == 0) return {};
    const auto refusal = [&](const std::string& remedy) {
      return rejected("it has a new key, and " + referenced_by(key, children.count).problem
                      + "; " + remedy);
    };
    if (key.on_update != foreign_key::action::cascade)
      return refusal("give the foreign key " + key.name
                     + " ON UPDATE CASCADE, or let them refer to another row");
    TALLYMESH_TRY(const auto* child, replica_.describe(key.child_name));
    const auto refers_to_values = [&](const foreign_key& next) {
      return next.parent_table == key.child_table
             && std::ranges::any_of(
                 next.parts, [&](const auto& part) { return values.contains(part.parent); });
    };
    // If another row takes the old key, its children then have the same values in the foreign
    // key as these. So these are selected by their own keys instead.
    const auto* successor = find_goal(&row.binding->rules, row.write->origin);
    const bool needs_keys = successor != nullptr && successor->values != nullptr;
    TALLYMESH_TRY(const auto rows, child->sql_name == key.child
                                       ? replica_.read(*child, children.condition)
                                       : std::vector<exact_row>());
    auto& followed = followed_[key.child_table];
    followed.foreign_keys.insert(&key);
    followed.needs_keys |= needs_keys;
    followed.changes_keys |= !part_of(values, child->key).empty();
    if (rows.size() != children.count || fires_triggers(*child) || is_shared(key.child_table)
        || (needs_keys && child->key.empty()) || followed.can_lose_rows()
        || std::ranges::any_of(replica_.foreign_keys(), refers_to_values))
      return refusal("only you can change them (foreign key " + key.name + ")");
    if (!needs_keys) {
      row.followers.push_back({child, children.condition, values});
      return {};
    }
    for (const auto& child_row : rows)
      row.followers.push_back(
          {child, matching(local_.sql(), *child, part_of(child_row, child->key)), values});
    return {};
  }

  /// Follows ON DELETE CASCADE and SET NULL ourselves, so that undo gets a copy of each row
  /// that they change. It does not follow them into shared tables, because only the chain may
  /// change those.
  result<void> cascade(const goal& root, const local_table& parent,
                       const sql_fragment& whole_table, const exact_row& row, int depth) {
    for (const auto& key : replica_.foreign_keys()) {
      if (key.parent_table != whole_table) continue;
      TALLYMESH_TRY(const auto children, replica_.referrers_of(key, parent, row));
      if (children.count == 0 || (has_table(plan_.tables, key.child_table) && depth == 0))
        continue; // the chain may delete them too
      TALLYMESH_TRY(const auto* described, replica_.describe(key.child_name));
      const auto& child = *described;

      const bool deletes = key.on_delete == foreign_key::action::cascade;
      const bool can_set_null =
          key.on_delete == foreign_key::action::set_null && !child.key.empty();
      if (is_shared(key.child_table) || depth == max_cascade_depth
          || child.sql_name != key.child || fires_triggers(child) || !(deletes || can_set_null))
        return rejected("rows of " + key.child.text()
                        + " depend on it, and only you can change them (foreign key " + key.name
                        + ")");
      TALLYMESH_CHECK(follow(root, key, child, children, depth));
    }
    return {};
  }

  result<void> follow(const goal& root, const foreign_key& key, const local_table& child,
                      const replica::referrers& children, int depth) {
    const auto& condition = children.condition;
    const bool deletes = key.on_delete == foreign_key::action::cascade;
    std::vector<std::string> columns;
    exact_row nulls;
    for (const auto& part : key.parts)
      if (part.is_cleared) {
        columns.push_back(part.child);
        nulls.try_emplace(part.child);
      }
    TALLYMESH_TRY(const auto rows, replica_.read(child, condition));
    if (rows.size() != children.count)
      return rejected("the rows of " + key.child.text()
                      + " that depend on it cannot be told from others");
    cascaded_ += rows.size();
    for (const auto& row : rows) {
      if (deletes) {
        TALLYMESH_CHECK(cascade(root, child, key.child_table, row, depth + 1));
      }
      if (is(root, row_write::kind::erase) && deletes)
        continue; // R4.2: an erasure keeps no copy
      TALLYMESH_CHECK(
          keep({child.name, deletes ? undo_copy::kind::remove : undo_copy::kind::update,
                part_of(row, child.key), deletes ? row : part_of(row, columns), root.key,
                height_, root.write->identity}));
    }
    return deletes ? replica_.remove(child, condition)
                   : replica_.update(child, nulls, condition);
  }

  // --- The writes

  /// We write only the net effect on each row. So it can happen that every order of the writes
  /// violates a constraint, although the writer's own statements did not. Two rows can swap a
  /// unique value, or refer to each other. Rows that fail are first repeated as long as others
  /// succeed. Those that are left get three remedies in turn: a placeholder for their unique
  /// values, NULL for their references, and a delete with a new insert.
  result<void> write_all() {
    std::vector<std::size_t> left;
    for (std::size_t i = 0; i < goals_.size(); ++i) {
      if (is(goals_[i], row_write::kind::replace) || is(goals_[i], row_write::kind::clear)) {
        TALLYMESH_CHECK(remove_erased_values(goals_[i]));
      }
      if (is_displaced(goals_[i]) && !is_update(goals_[i])) {
        TALLYMESH_CHECK(remove_displaced(goals_[i]));
      }
      if (is_reset_in_place(goals_[i])) TALLYMESH_CHECK(reset_local_columns(goals_[i]));
      if (!is(goals_[i], row_write::kind::clear)) left.push_back(i);
    }
    if (!violations_.empty()) return {};
    // A trigger may insert a row that arrives too, and would fail if that were there first.
    std::stable_partition(left.begin(), left.end(), [&](auto i) {
      return goals_[i].binding->fires_triggers && !goals_[i].exists;
    });
    std::vector<std::size_t> renumbered; // no UPDATE can set such a column
    std::ranges::copy_if(left, std::back_inserter(renumbered), [&](auto i) {
      return writes_column(goals_[i], &local_column::is_always_numbered);
    });
    TALLYMESH_CHECK(take_out(renumbered));
    TALLYMESH_TRY(const bool is_written, try_in_sets(left));
    if (is_written) return {};
    const auto write_one = [&](std::size_t i) { return write(goals_[i]); };
    TALLYMESH_TRY(auto reasons, in_passes(replica_, left, write_one));
    // Each remedy is tried only on the rows that are still left.
    for (const auto remedy : {&row_writer::vacate_unique_values, &row_writer::cut_references,
                              &row_writer::take_out}) {
      // The remedies untie rows that are in each other's way, so they cannot help a single one.
      if (left.size() < 2) break;
      TALLYMESH_CHECK((this->*remedy)(left));
      TALLYMESH_TRY(reasons, in_passes(replica_, left, write_one));
    }
    // If some rows have met a lock, the others may have failed only because of that. So they
    // are not blamed, and the next attempt shows whether they pass.
    for (std::size_t i = 0; i < left.size(); ++i)
      if (reasons[i].is_locked()) blame(goals_[left[i]], reasons[i]);
    if (std::ranges::any_of(reasons, &violation::is_locked)) return {};
    for (std::size_t i = 0; i < left.size(); ++i) {
      TALLYMESH_TRY(const auto dependents,
                    dependents_of(goals_[left[i]], /*only_acting=*/false));
      blame(goals_[left[i]], dependents.value_or(reasons[i]));
    }
    return {};
  }

  /// Whether one statement writes it, and nothing has to be looked up before or after.
  static bool is_plain(const goal& row) {
    return row.values && row.referrers.empty() && row.followers.empty();
  }

  /// In most batches no row is refused, and no trigger touches a shared row. So they are first
  /// written with few statements, and read back. Such a statement cannot say which row has
  /// caused what. So after any surprise, all is taken back, and this returns false.
  result<bool> try_in_sets(const std::vector<std::size_t>& rows) {
    const auto is_plain_goal = [&](std::size_t i) { return is_plain(goals_[i]); };
    if (fires_triggers_ && (rows.size() < 2 || !std::ranges::all_of(rows, is_plain_goal)))
      return false;
    auto before = std::tuple(goals_, appended_);
    TALLYMESH_TRY(const auto reason, replica_.attempt([&]() -> result<void> {
      TALLYMESH_CHECK(write_sets(rows));
      return check_sets();
    }));
    if (!reason) return true;
    // The database has taken the writes back, so forget all that they have told us. The index
    // points into the old goals.
    std::tie(goals_, appended_) = std::move(before);
    goals_by_key_.clear();
    indexed_goals_ = 0;
    violations_.clear();
    written_rows_.clear();
    return false;
  }

  /// Whether a write to this table can neither need nor change any other row, except by a
  /// unique value. Then its rows can go in any order that frees such values before it takes
  /// them.
  bool is_independent(const table_binding& binding) const {
    const auto& name = binding.table.sql_name;
    const auto concerns_table = [&](const foreign_key& key) {
      return key.parent_table == name || key.child_table == name;
    };
    return !fires_triggers_ && can_select_sets(local_, binding)
           && (replica_.skips_foreign_keys()
               || std::ranges::none_of(replica_.foreign_keys(), concerns_table));
  }

  /// The deletes of independent tables go first, and their inserts last.
  result<void> write_sets(const std::vector<std::size_t>& rows) {
    std::map<const table_binding*, bool> independent;
    std::map<const table_binding*, std::vector<goal*>> deletes, inserts;
    std::vector<goal*> in_order;
    for (const auto i : rows) {
      auto& row = goals_[i];
      if (!independent.contains(row.binding))
        independent[row.binding] = is_independent(*row.binding);
      if (independent.at(row.binding) && row.exists && !row.values && !row.write->cascades)
        deletes[row.binding].push_back(&row);
      else if (independent.at(row.binding) && !row.exists && is_plain(row))
        inserts[row.binding].push_back(&row);
      else
        in_order.push_back(&row);
    }
    const auto delete_part = [&](const auto& part) {
      return delete_set({part.begin(), part.end()});
    };
    for (const auto& [binding, set] : deletes) {
      TALLYMESH_CHECK(in_parts(set, delete_part, keys_at_once));
    }
    TALLYMESH_CHECK(write_in_order(in_order));
    for (const auto& [binding, set] : inserts) {
      TALLYMESH_CHECK(insert_set(set));
    }
    return replica_.collect_writes(/*is_on=*/false);
  }

  /// Updates are put off, so that those of the same columns can share a statement. But none is
  /// overtaken by a delete, or by an insert that may need its old unique value. Triggers can
  /// read other rows, so with them only neighbours are joined. Leaves writes collected.
  result<void> write_in_order(std::span<goal* const> rows) {
    std::map<std::pair<const table_binding*, field_names>, std::vector<goal*>> updates;
    const auto frees_unique_value = [&](const auto& set) {
      return writes_column(*set.second.front(), &local_column::is_unique);
    };
    const auto write_updates = [&]() -> result<void> {
      for (const auto& [columns, same] : std::exchange(updates, {})) {
        TALLYMESH_CHECK(update_set(same));
      }
      return {};
    };
    for (auto* next : rows) {
      auto& row = *next;
      if (!is_plain(row)) {
        TALLYMESH_CHECK(write_updates());
        TALLYMESH_CHECK(replica_.collect_writes(/*is_on=*/false));
        TALLYMESH_CHECK(write(row));
        continue;
      }
      const bool existed = std::exchange(row.exists, true);
      const bool joins_set = existed && can_select_sets(local_, *row.binding);
      const std::pair columns(row.binding, joins_set ? outdated(row) : field_names());
      bool must_write_updates = false;
      if (fires_triggers_)
        must_write_updates = !updates.empty() && !(joins_set && updates.contains(columns));
      else if (!joins_set)
        must_write_updates = std::ranges::any_of(updates, frees_unique_value);
      if (must_write_updates) TALLYMESH_CHECK(write_updates());
      if (joins_set) {
        updates[columns].push_back(&row);
        continue;
      }
      TALLYMESH_CHECK(replica_.collect_writes(/*is_on=*/true));
      TALLYMESH_CHECK(
          existed ? replica_.update(table_of(row), outdated_cells(row), condition_of(row))
                  : replica_.insert(table_of(row), whole_row(row)));
    }
    return write_updates();
  }

  // Each of these sets has rows of one table.

  result<void> delete_set(std::span<goal* const> rows) {
    const auto& first = *rows.front();
    const auto condition = has_any_key(local_.sql(), *first.binding, keys_of(rows));
    for (auto* row : rows)
      row->exists = false;
    TALLYMESH_CHECK(replica_.probe_removal(table_of(first), condition));
    return replica_.remove_alone(table_of(first), condition);
  }

  result<void> insert_set(std::span<goal* const> rows) {
    for (auto* row : rows)
      row->exists = true;
    // An array has only the shared columns.
    const auto is_new = [](const goal* row) {
      return is(*row, row_write::kind::insert) && row->carried.empty();
    };
    TALLYMESH_TRY(const bool is_written, std::ranges::all_of(rows, is_new)
                                             ? write_arrays(rows, array_writer::action::insert)
                                             : false);
    if (is_written) return {};
    TALLYMESH_CHECK(replica_.collect_writes(/*is_on=*/true));
    for (const auto* row : rows) {
      TALLYMESH_CHECK(replica_.insert(table_of(*row), whole_row(*row)));
    }
    return {};
  }

  /// All rows must have the same outdated fields.
  result<void> update_set(std::span<goal* const> rows) {
    constexpr std::size_t rows_at_once = 50; // each is compared with the keys of all others
    TALLYMESH_TRY(const bool is_written, write_arrays(rows, array_writer::action::update));
    if (is_written) return {};
    const auto& first = *rows.front();
    TALLYMESH_CHECK(replica_.collect_writes(/*is_on=*/true));
    if (rows.size() == 1)
      return replica_.update(table_of(first), outdated_cells(first), condition_of(first));
    const auto update_part = [&](const auto& part) {
      std::vector<replica::row_update> updates;
      for (const auto* row : part)
        updates.push_back({condition_of(*row), outdated_cells(*row)});
      const auto keys = keys_of({part.begin(), part.end()});
      return replica_.update_each(table_of(first), updates,
                                  has_any_key(local_.sql(), *first.binding, keys));
    };
    return in_parts(rows, update_part, rows_at_once);
  }

  /// False, without any effect, if arrays cannot write them or are not worth it.
  result<bool> write_arrays(std::span<goal* const> rows, array_writer::action kind) {
    const auto& first = *rows.front();
    auto writer = rows.size() < min_array_rows
                      ? std::nullopt
                      : array_writer::make(local_, *first.binding, kind, outdated(first));
    if (!writer) return false;
    TALLYMESH_CHECK(replica_.collect_writes(/*is_on=*/false));
    for (const auto* row : rows) {
      TALLYMESH_CHECK(writer->add(row->key, *row->values));
    }
    TALLYMESH_TRY(auto stored, writer->finish());
    // The returned rows usually spare us a second read. We cannot rely on them if a trigger or
    // a foreign key can still change the rows. Nor can we with a declared key, because no index
    // keeps a second row from taking it (R7.10).
    if (is_independent(*first.binding) && !first.binding->rules.has_declared_key)
      written_rows_.merge(stored);
    return true;
  }

  /// Errors: also refused, if a row needs a correction or a violation must be blamed on one.
  result<void> check_sets() {
    const auto written = goals_.size();
    if (written == 0) return {};
    TALLYMESH_CHECK(note_side_effects(goals_.front().cause));
    if (goals_.size() > written || !violations_.empty()) return rejected("it has side effects");
    std::vector<row_key> keys;
    for (const auto& row : goals_)
      // `read_together` looks in the tables that receive, so it cannot be used with `table_`.
      // `deviation` reads each row that is left out here.
      if (table_ == nullptr && !written_rows_.contains(row.key)) keys.push_back(row.key);
    std::ranges::sort(keys);
    TALLYMESH_TRY(auto read_back, read_together(local_, plan_, keys, ""));
    written_rows_.merge(read_back);
    for (auto& row : goals_) {
      TALLYMESH_TRY(auto problem, deviation(row));
      if (!problem.empty()) return rejected(std::move(problem));
      row.is_checked = true;
    }
    return {};
  }

  exact_row outdated_cells(const goal& row) const {
    const auto fields = outdated(row);
    exact_row cells;
    for (const auto* shared : row.binding->columns())
      if (!shared->column.is_key && fields.contains(shared->field->name))
        cells[shared->column.name] = cell_for(*shared, *row.values);
    return cells;
  }

  /// Deletes the row whose key another one takes (R6.3). An update would leave the new row with
  /// the unshared columns of the old one. The insert that follows gives it its own.
  result<void> remove_displaced(goal& row) {
    // Its children have no parent until that insert, and `check` looks for orphans afterwards.
    if (!row.referrers.empty()) TALLYMESH_CHECK(replica_.skip_foreign_keys());
    // `write` deletes a row whose goal has no values.
    auto old = row;
    old.values = nullptr;
    old.followers.clear();
    row.is_taken_out = true;
    row.exists = false;
    TALLYMESH_TRY(auto reason, replica_.attempt([&] { return write(old); }));
    if (reason)
      blame(row, violation{reason->cause, "another row takes its key, but " + reason->problem});
    return {};
  }

  result<void> reset_local_columns(const goal& row) {
    TALLYMESH_TRY(auto reason, replica_.attempt([&] {
      return replica_.set_defaults(table_of(row), local_columns(row), condition_of(row));
    }));
    if (reason)
      blame(row, violation{reason->cause, "another row takes its key, but " + reason->problem});
    return {};
  }

  /// Brings one row to its goal. A trigger that fires for a delete can delete rows of unshared
  /// tables, of which undo has no copy. No capture shows these, so we compare the database's
  /// count of deleted rows with the deletes that we know (R2.5).
  ///
  /// If a statement that writes the row fails, the goal stays as it was, for another attempt.
  result<void> write(goal& row) {
    auto exists = row.exists;
    if (fires_triggers_) { // a trigger may have inserted or deleted this row meanwhile
      TALLYMESH_TRY(exists,
                    local_.exists("has_matching_rows", {{"table", row.binding->table.sql_name},
                                                        {"condition", condition_of(row)}}));
    }
    // With foreign keys on, the database would cascade into rows of which undo has no copy
    // (R2.5).
    if (exists && !replica_.skips_foreign_keys()) {
      TALLYMESH_TRY(const auto dependents, dependents_of(row, /*only_acting=*/true));
      if (dependents) return rejected(dependents->problem);
    }
    const bool is_unconfirmed_delete =
        exists && !row.values && !(row.write && row.write->cascades);
    // Foreign keys stay on for a delete that fires triggers, because their writes need them.
    const bool counts_deletes = is_unconfirmed_delete && row.binding->fires_triggers,
               deletes_alone = is_unconfirmed_delete && !counts_deletes;
    if (deletes_alone) {
      TALLYMESH_CHECK(replica_.probe_removal(table_of(row), condition_of(row)));
    }
    TALLYMESH_TRY(const auto deleted_before, counts_deletes ? deleted_rows() : 0);
    if (row.values && exists) {
      TALLYMESH_CHECK(replica_.update(table_of(row), outdated_cells(row), condition_of(row)));
    } else if (row.values) {
      TALLYMESH_CHECK(replica_.insert(table_of(row), whole_row(row)));
    } else if (exists) {
      TALLYMESH_CHECK(deletes_alone ? replica_.remove_alone(table_of(row), condition_of(row))
                                    : replica_.remove(table_of(row), condition_of(row)));
    }
    for (const auto& [table, condition, values] : row.followers) {
      TALLYMESH_CHECK(replica_.update(*table, values, condition));
    }
    TALLYMESH_TRY(const auto deleted_after, counts_deletes ? deleted_rows() : 0);
    row.exists = row.values != nullptr;
    row.followers.clear();
    if (!fires_triggers_) return {};
    TALLYMESH_TRY(auto known_deletes, note_side_effects(row.cause));
    if (!row.binding->settings.sends()) ++known_deletes; // nothing has captured this one
    if (deleted_after - deleted_before > known_deletes)
      blame(row, violation{violation::kind::referenced,
                           "a trigger would delete "
                               + grouped(deleted_after - deleted_before - known_deletes)
                               + " other rows, which undo cannot restore"});
    return {};
  }

  /// For an insert. A row that was taken out gets its other columns back.
  exact_row whole_row(const goal& row) const {
    auto cells = cells_for(*row.binding, *row.values);
    // `insert` replaces nothing, so the new values win. A shared column that is left gets NULL,
    // and not its default.
    cells.insert(row.carried.begin(), row.carried.end());
    if (is_update(row)) cells.insert(row.old_row.begin(), row.old_row.end());
    for (const auto* shared : row.binding->columns())
      cells.try_emplace(shared->column.name);
    return cells;
  }

  result<std::uint64_t> deleted_rows() {
    TALLYMESH_TRY(const auto counter, local_.select("count_deleted_rows"));
    return counter.at(0).number("Value");
  }

  /// A violation if other rows still refer to the old row. `only_acting`: count only the
  /// foreign keys by which the database would change those rows.
  result<std::optional<violation>> dependents_of(const goal& row, bool only_acting) {
    for (const auto& [key, children] : row.referrers) {
      const bool acts = row.values ? key.on_update != foreign_key::action::none
                                   : key.on_delete != foreign_key::action::none;
      if ((only_acting && !acts) || is(row, row_write::kind::replace)) continue;
      // A row that refers to itself does not stand in its own way.
      const auto others =
          key.child_table == key.parent_table ? " and not (" + condition_of(row) + ")" : "";
      TALLYMESH_TRY(const auto count,
                    replica_.count_children(key, children.condition + others));
      if (count > 0) return std::optional(referenced_by(key, count, !row.values));
    }
    return std::optional<violation>();
  }

  violation referenced_by(const foreign_key& key, std::uint64_t count,
                          bool is_delete = false) const {
    const bool follows = key.on_delete == foreign_key::action::cascade
                         || key.on_delete == foreign_key::action::set_null;
    const auto rows = grouped(count) + (count == 1 ? " row of " : " rows of ")
                      + key.child.text() + (count == 1 ? " refers" : " refer") + " to it";
    if (is_shared(key.child_table))
      return {violation::kind::beyond_retry,
              rows
                  + ". That table is shared, so no retry helps; their writer must delete or "
                    "change them"};
    if (is_delete && !follows)
      return {violation::kind::beyond_retry,
              rows
                  + ". The foreign key does not cascade, so no retry helps; the row goes when "
                    "nothing refers to it"};
    return {violation::kind::referenced, rows};
  }

  /// Tries the placeholders in turn. Returns whether the column has taken one.
  result<bool> set_placeholder(const goal& row, const local_column& column) {
    for (const auto& content : placeholders(column, ++placeholder_serial_)) {
      TALLYMESH_TRY(const auto reason, replica_.attempt([&] {
        return replica_.update(table_of(row), {{column.name, content}}, condition_of(row));
      }));
      if (!reason) return true;
    }
    return false;
  }

  /// Whether a foreign key refers to the column. Changing it could then make the database
  /// change or refuse other rows.
  bool is_referenced(const goal& row, const std::string& column) const {
    return std::ranges::any_of(keys_into(row), [&](const foreign_key* key) {
      return std::ranges::count(key->parts, column, &foreign_key::part::parent) > 0;
    });
  }

  /// R4.2, in two cases. `replace`: the erased row is deleted, so that the new row under its
  /// key inherits none of its local columns. `clear`: other rows refer to it, so it stays, and
  /// each shared column gets NULL or a placeholder. Columns that take neither are reported in
  /// `not_cleared_`.
  result<void> remove_erased_values(goal& row) {
    if (is(row, row_write::kind::replace)) { // if it cannot go, it is overwritten
      const auto keys = keys_into(row);
      const auto acts = [](const foreign_key* key) {
        return key->on_delete != foreign_key::action::none;
      };
      if (row.binding->fires_triggers
          || (!replica_.skips_foreign_keys() && std::ranges::any_of(keys, acts)))
        return {};
      TALLYMESH_TRY(const auto reason, replica_.attempt([&] {
        return replica_.remove_alone(table_of(row), condition_of(row));
      }));
      if (reason && reason->is_locked()) blame(row, *reason); // it can go later
      row.is_taken_out = !reason;
      row.exists = !row.is_taken_out;
      return {};
    }
    // The placeholders differ from the chain on purpose. So the goal has no values to compare,
    // and `note_side_effects` does not take the changes back.
    changed_values(row).clear();
    cleared_.insert(row.key);
    std::vector<std::string> uncleared;
    for (const auto* shared : row.binding->columns()) {
      if (shared->column.is_key || shared->column.is_generated) continue;
      TALLYMESH_TRY(const bool is_cleared, is_referenced(row, shared->column.name)
                                               ? false
                                               : set_placeholder(row, shared->column));
      if (!is_cleared) uncleared.push_back(shared->column.name);
    }
    if (!uncleared.empty()) not_cleared_[row.key] = joined(uncleared);
    return {};
  }

  /// Gives the unique columns that are to change a placeholder, so that other rows can take
  /// their values.
  result<void> vacate_unique_values(const std::vector<std::size_t>& left) {
    for (const auto i : left) {
      const auto& row = goals_[i];
      if (!row.exists || !row.values) continue;
      for (const auto& name : outdated(row)) {
        const auto* shared = row.binding->column_of(name);
        if (shared == nullptr || !shared->column.is_unique || shared->column.is_key
            || (!replica_.skips_foreign_keys() && is_referenced(row, shared->column.name)))
          continue;
        TALLYMESH_CHECK(set_placeholder(row, shared->column));
      }
    }
    return {};
  }

  /// For rows that refer to each other in a circle. Switches foreign keys off, if the database
  /// can. Otherwise a new row is inserted with NULL for its references, and gets them in the
  /// next pass. A row that is to be deleted loses them first.
  result<void> cut_references(const std::vector<std::size_t>& left) {
    TALLYMESH_CHECK(replica_.skip_foreign_keys());
    if (replica_.skips_foreign_keys()) return {};
    for (const auto i : left) {
      auto& row = goals_[i];
      // Only rows that are still to be inserted or deleted.
      if (row.exists == (row.values != nullptr)) continue;
      auto cells = row.values ? whole_row(row) : exact_row();
      for (const auto& key : replica_.foreign_keys())
        for (const auto& part : key.parts)
          if (const auto* column = table_of(row).find(part.child);
              key.child_table == row.binding->table.sql_name && column != nullptr
              && column->is_nullable && (!row.values || cells.contains(part.child)))
            cells[part.child] = {};
      TALLYMESH_TRY(const auto reason, replica_.attempt([&] {
        return row.values ? replica_.insert(table_of(row), cells)
                          : replica_.update(table_of(row), cells, condition_of(row));
      }));
      row.exists = row.exists || !reason;
    }
    return {};
  }

  /// Whether it is an update of a column with this property.
  bool writes_column(const goal& row, bool local_column::*property) const {
    return is_update(row) && std::ranges::any_of(outdated(row), [&](const auto& name) {
             const auto* shared = row.binding->column_of(name);
             return shared != nullptr && !shared->column.is_key && shared->column.*property;
           });
  }

  /// Deletes rows, to insert them again with their new values, where nothing else can notice
  /// it.
  result<void> take_out(const std::vector<std::size_t>& left) {
    for (const auto i : left) {
      auto& row = goals_[i];
      const bool is_parent =
          std::ranges::count(replica_.foreign_keys(), row.binding->table.sql_name,
                             &foreign_key::parent_table)
          > 0;
      const bool helps = writes_column(row, &local_column::is_unique)
                         || writes_column(row, &local_column::is_always_numbered);
      if (!helps || row.is_taken_out || row.binding->fires_triggers
          || (is_parent && !replica_.skips_foreign_keys()))
        continue;
      TALLYMESH_CHECK(replica_.read_catalog({row.binding}));
      const auto read_and_remove = [&]() -> result<void> {
        TALLYMESH_TRY(auto found, replica_.read(table_of(row), condition_of(row)));
        if (found.size() != 1) return rejected("the row cannot be read");
        row.old_row.merge(found.front());
        return replica_.remove_alone(table_of(row), condition_of(row));
      };
      TALLYMESH_TRY(const auto reason, replica_.attempt(read_and_remove));
      row.is_taken_out = !reason;
      row.exists = !row.is_taken_out;
    }
    return {};
  }

  // --- After the writes

  /// Takes what the capture has recorded out of the outbox (R2.2), and learns from it which
  /// shared rows have changed. Triggers of the application may have changed more rows and
  /// columns than we have written. Those must get their old values back (R2.3), so these become
  /// goals too, and problems with them are blamed on `cause`. Returns the number of deletes
  /// among the captured changes.
  result<std::uint64_t> note_side_effects(const row_key& cause) {
    TALLYMESH_TRY(const auto captured, replica_.take_captured());
    std::uint64_t deletes = 0;
    for (const auto& change : captured) {
      deletes += change.is_delete() ? 1 : 0;
      // An update or a delete is noted as an empty row, for `check_appended` to find as a
      // surplus.
      if (change.table->is_keyless)
        appended_[change.table].push_back(change.after && !change.before ? change.after->values
                                                                         : value_map());
      // A row of a table without a key has no `row_id` here, so it gets no goal.
      if (change.key.empty() || cleared_.contains(change.key)) continue;
      auto* row = find_goal(change.table, change.key);
      if (row == nullptr) {
        const auto binding =
            std::ranges::find(plan_.tables, change.table,
                              [](const table_binding& table) { return &table.rules; });
        TALLYMESH_TRY(row, new_goal(*binding, change.key));
        row->cause = cause;
        // A row that existed must stay, so its goal gets values, which are filled below.
        // Without values, the goal removes a row that a trigger has inserted.
        if (change.before) changed_values(*row);
      }
      row->is_checked = false;
      // A trigger must neither change the key of a shared row nor delete it. If we have taken
      // the row out, one captured delete is our own.
      bool removes_row = !change.old_key.empty();
      if (!removes_row && change.is_delete() && row->values) {
        removes_row = !row->is_taken_out;
        row->is_taken_out = false;
      }
      if (removes_row)
        violations_.try_emplace(
            cause, violation{deleted_.contains(cause) ? violation::kind::referenced
                                                      : violation::kind::rejected,
                             "a trigger would remove a row of " + row->binding->settings.local
                                 + " that the chain has"});
      if (!row->values || !change.before || change.is_delete()) continue;
      // A field that the goal lacks must keep the value that it had before its first change.
      const auto is_unknown = [&](const auto& old) {
        return find(*row->values, old.first) == nullptr;
      };
      if (std::ranges::none_of(change.before->values, is_unknown)) continue;
      auto& values = changed_values(*row);
      for (const auto& old : change.before->values)
        if (is_unknown(old)) put(values, old.first, old.second);
    }
    return deletes;
  }

  /// Empty if the row is as it must be. Sets `deviating`.
  result<std::string> deviation(goal& row) {
    if (row.binding->rules.is_keyless) return std::string(); // see check_appended
    const auto& table = row.binding->settings.local;
    auto written_row = written_rows_.extract(row.key);
    TALLYMESH_TRY(const auto now, written_row
                                      ? std::move(written_row.mapped())
                                      : read_local_row(local_, *row.binding, row.key, ""));
    const bool exists = now.state == local_row::presence::present;
    if (!row.values) return exists ? "the database keeps a row of " + table : std::string();
    if (!exists) return std::string("the database changes the key of the row");
    auto& deviating = row.deviating.emplace();
    for (const auto& [name, content] : *row.values)
      if (const auto* written = find(now.values, name);
          written == nullptr || *written != content)
        deviating.insert(name);
    if (deviating.empty()) return std::string();
    const auto& column = row.binding->column_of(*deviating.begin())->column;
    return "the column " + column.name + " (" + column.type.text() + ") of " + table
           + " would have another value than the chain"
           + (fires_triggers_ ? "; if a trigger sets it, move it to local_columns"
                              : "; give it the type and the precision that the writer has");
  }

  /// R2.3: reads back each row that is not known to be right. If triggers fire, a row that
  /// differs is written again, which can fire them again. Without triggers, the column itself
  /// has changed the value, and a second write would not help.
  result<void> correct_all() {
    for (int correction = 0; violations_.empty(); ++correction) {
      TALLYMESH_CHECK(note_side_effects(goals_.empty() ? row_key() : goals_.front().cause));
      bool has_corrected = false;
      for (std::size_t i = 0; i < goals_.size(); ++i) {
        if (goals_[i].is_checked) continue;
        goals_[i].is_checked = true;
        TALLYMESH_TRY(auto problem, deviation(goals_[i]));
        if (problem.empty()) continue;
        std::optional<violation> reason =
            violation{violation::kind::rejected, std::move(problem)};
        if (fires_triggers_ && correction < max_corrections) {
          TALLYMESH_TRY(reason, replica_.attempt([&] { return write(goals_[i]); }));
          goals_[i].is_checked = false;
          has_corrected = true;
        }
        if (reason) blame(goals_[i], std::move(*reason));
      }
      if (!has_corrected) break;
    }
    return {};
  }

  /// After all writes: the row must meet the constraints that the database has not checked
  /// (R2.4), and the rows that referred to its old values must still have a parent (R2.5).
  result<void> check(goal& row) {
    if (row.write == nullptr || is(row, row_write::kind::clear)) return {};
    if (row.binding->rules.is_keyless) {
      TALLYMESH_TRY(auto problem, replica_.missing_parent(table_of(row), whole_row(row)));
      if (!problem.empty()) blame(row, std::move(problem));
    } else if (row.values && !row.meets_constraints
               && replica_.has_unchecked_constraints(table_of(row))) {
      const auto changed = cells_for(*row.binding, row.write->values);
      TALLYMESH_TRY(auto problem, replica_.violated_constraint(
                                      table_of(row), condition_of(row),
                                      is(row, row_write::kind::update) ? &changed : nullptr));
      if (!problem.empty()) blame(row, std::move(problem));
    }
    for (const auto& [key, children] : row.referrers) {
      TALLYMESH_TRY(const auto orphans, replica_.count_orphans(key, children));
      if (orphans > 0) blame(row, referenced_by(key, orphans, !row.values));
    }
    return {};
  }

  /// New rows are checked together. Only a group with a fault is checked row by row.
  result<void> check_inserts(const table_binding& binding) {
    constexpr std::size_t rows_at_once = 100;
    if (!replica_.has_unchecked_constraints(replica_.table_of(binding))) return {};
    std::vector<goal*> inserted;
    for (auto& row : goals_)
      if (row.binding == &binding && is(row, row_write::kind::insert)
          && !binding.rules.is_keyless)
        inserted.push_back(&row);
    const auto check_part = [&](const auto& part) -> result<void> {
      const auto any = "("
                       + join(
                           part, [&](const goal* row) { return condition_of(*row); }, " or ")
                       + ")";
      TALLYMESH_TRY(const auto failure, replica_.attempt([&]() -> result<void> {
        TALLYMESH_TRY(const auto problem,
                      replica_.violated_constraint(replica_.table_of(binding), any, nullptr));
        return problem.empty() ? result<void>() : rejected(problem);
      }));
      for (auto* row : part)
        row->meets_constraints = !failure;
      return {};
    };
    return inserted.size() < 2 ? result<void>() : in_parts(inserted, check_part, rows_at_once);
  }

  result<void> check_all() {
    if (goals_.empty()) return {};
    // The plan can be some seconds old. Our writes now keep other sessions from adding a
    // foreign key or a trigger to these tables, so what we read of them here holds until the
    // commit.
    std::set<const table_binding*> written;
    for (const auto& row : goals_)
      if (row.write != nullptr && written.insert(row.binding).second) {
        TALLYMESH_CHECK(replica_.check_triggers(*row.binding));
      }
    TALLYMESH_CHECK(replica_.refresh_foreign_keys(/*is_needed=*/false));
    for (const auto* binding : written) {
      TALLYMESH_CHECK(check_inserts(*binding));
    }
    TALLYMESH_CHECK(for_each_goal(std::bind_front(&row_writer::check, this)));
    if (!violations_.empty()) return {};
    // What can still fail now is a deferred constraint trigger, and its error names no row. So
    // we blame all rows of the tables that fire triggers, or all rows if there is no such
    // table. These triggers can also change shared rows, so `correct_all` runs once more.
    TALLYMESH_TRY(const auto reason,
                  replica_.attempt([&] { return local_.execute("check_constraints"); }));
    for (const auto& row : goals_)
      if (reason && (row.binding->fires_triggers || !fires_triggers_)) blame(row, *reason);
    if (reason && violations_.empty()) return rejected(reason->problem);
    return fires_triggers_ && violations_.empty() ? correct_all() : result<void>();
  }

  /// R2.3, R7.5: a row without a key cannot be read back. So the rows that the capture has
  /// recorded must be exactly those that we have inserted. Nothing is checked if it has
  /// recorded none; in SQLite its triggers can be off.
  result<void> check_appended() {
    for (const auto& binding : plan_.tables) {
      if (!appended_.contains(&binding.rules)) continue;
      const auto& table = binding.settings.local;
      row_counts captured(binding);
      for (const auto& values : appended_.at(&binding.rules))
        captured.add(values);
      for (const auto& row : goals_)
        if (row.binding == &binding && !captured.take(*row.values))
          blame(row, "a column of " + table + " would have another value than the chain");
      if (!violations_.empty() || captured.size() == 0) continue;
      const violation found{violation::kind::rejected,
                            "a trigger would change " + table
                                + ", which has no key, so that cannot be taken back"};
      for (const auto& row : goals_)
        if (row.binding->fires_triggers) violations_.try_emplace(row.cause, found);
      if (violations_.empty())
        violations_.try_emplace(goals_.empty() ? row_key() : goals_.front().cause, found);
    }
    return {};
  }

  replica& replica_;
  local_database& local_;
  const plan& plan_;
  const std::uint64_t height_;
  const table_binding* const table_; ///< of all writes; null: those that receive
  const bool fires_triggers_;
  std::deque<goal> goals_;
  std::map<std::pair<const captured_table*, row_key>, goal*> goals_by_key_; ///< see `find_goal`
  std::size_t indexed_goals_ = 0;
  std::deque<value_map> changed_values_;
  std::set<row_key> deleted_, cleared_;
  local_rows written_rows_;
  std::vector<undo_copy> copies_;                               ///< see `keep`
  std::map<sql_fragment, followed_table> followed_;             ///< by name
  std::map<const field_binding*, std::uint64_t> greatest_keys_; ///< of serial columns
  std::size_t placeholder_serial_ = 0, cascaded_ = 0;
  std::map<row_key, std::string> not_cleared_;
  /// The captured rows of tables without a key.
  std::map<const captured_table*, std::vector<value_map>> appended_;
  std::map<row_key, violation> violations_;
};

} // namespace

/// Tries all rows under one savepoint, in sets where possible. A single locked row fails that,
/// and then each row gets a savepoint of its own.
result<std::map<row_key, local_row>> lock_local_rows(local_database& local, const plan& planned,
                                                     const applying::lock_rows& request) {
  const auto for_update = local.sql().fill("lock_for_update"),
             for_delete = local.sql().fill("lock_for_delete");
  std::map<row_key, local_row> rows;
  std::optional<error> fatal;
  // A lock fails a statement as overloaded, and `attempt` then gives up the whole transaction.
  // But a busy row must only wait, so that error becomes a refusal.
  const auto not_locked = [](const error& cause) {
    return cause.code == errc::overloaded ? rejected(cause.context) : cause;
  };
  const auto lock = [&](const row_key& key) -> result<void> {
    auto row = read_local_row(local, *planned.receiver_of(key.table), key,
                              request.deleted.contains(key) ? for_delete : for_update);
    const bool is_locked = !row && row.error().code == errc::overloaded;
    // A key that does not fit its column is an error in some databases, and then has no row.
    rows[key] =
        row ? std::move(*row)
            : local_row{is_locked ? local_row::presence::locked : local_row::presence::absent};
    if (row) return {};
    if (!is_locked && row.error().code != errc::refused) fatal = row.error();
    return fatal.value_or(not_locked(row.error()));
  };
  TALLYMESH_TRY(const auto failure, local.attempt([&]() -> result<void> {
    std::vector<row_key> updated;
    std::ranges::set_difference(request.keys, request.deleted, std::back_inserter(updated));
    auto found = read_together(local, planned, updated, for_update);
    if (!found) return not_locked(found.error());
    rows = std::move(*found);
    found = read_together(local, planned, {request.deleted.begin(), request.deleted.end()},
                          for_delete);
    if (!found) return not_locked(found.error());
    rows.merge(*found);
    for (const auto& key : request.keys)
      if (!rows.contains(key)) {
        TALLYMESH_CHECK(lock(key));
      }
    return {};
  }));
  for (const auto& key : request.keys)
    if (failure && !fatal) {
      TALLYMESH_CHECK(local.attempt([&] { return lock(key); }));
    }
  if (fatal) return *fatal;
  return rows;
}

result<void> wait_for_row(replica& transaction, const plan& planned, const row_key& key) {
  auto& local = transaction.local;
  const auto lock = [&]() -> result<void> {
    TALLYMESH_CHECK(read_local_row(local, *planned.receiver_of(key.table), key,
                                   local.sql().fill("wait_for_row")));
    return {};
  };
  return transaction.with_limited_waits([&]() -> result<void> {
    // If the wait runs out, that is no error here. `lock_local_rows` then reports the row as
    // locked.
    TALLYMESH_CHECK(transaction.attempt(lock));
    return {};
  });
}

result<applying::rows_written> write_local_rows(replica& transaction, const plan& planned,
                                                std::span<const row_write> writes,
                                                std::uint64_t height,
                                                const table_binding* table) {
  applying::rows_written written;
  const auto write = [&]() -> result<void> {
    TALLYMESH_TRY(written, row_writer(transaction, planned, height, table).run(writes));
    return {};
  };
  TALLYMESH_CHECK(writes.empty() ? write() : transaction.with_limited_waits(write));
  return written;
}

result<std::uint64_t> count_dependents(local_database& local, const plan& planned) {
  TALLYMESH_TRY(
      const auto rows,
      local.select("inbox_keys_with_status", {{"status", constant(inbox_status::referenced)}}));
  // As erasures, the cascades make no copies of the rows that they delete. All is rolled back.
  std::vector<row_write> writes;
  for (const auto& row : rows)
    if (const auto key = row_key::from_text(row["row_key"]);
        planned.receiver_of(key.table) != nullptr)
      writes.push_back({.key = key, .action = row_write::kind::erase, .cascades = true});
  replica transaction(local, planned);
  const auto begun = transaction.begin();
  const auto count =
      begun ? row_writer(transaction, planned, 0).cascade_only(writes) : begun.error();
  TALLYMESH_CHECK(local.run("rollback"));
  return count;
}

} // namespace tallymesh::tally::sync
