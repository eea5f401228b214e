// A migration can drop the shared column `phone`, give that name to the local `phone_full`, and
// add a new `phone_full`. Or it swaps the two names, and is reverted before we notice. The list
// of columns is as before in both cases, and without ids of columns, the catalog only shows
// that something was altered. To ask a person after each new index would be too much.
//
// So the values decide. While a column stays the same, each value in it was either captured
// when it was written, or has come from the chain. We therefore look for values that were never
// written: in the old and the present rows of all unsent changes, and in a sample of the other
// rows. One such value is enough to ask a person, and so is a table that we cannot examine.
#include "tools/sync/verification/column_identity.hpp"

#include "tools/sync/outbox/entries.hpp"
#include "tools/sync/targets/tables/comparison.hpp"

namespace tallymesh::tally::sync {

namespace {

constexpr std::size_t scanned_rows = 20'000, values_per_column = 20, rows_per_value = 5,
                      max_unsent_rows = 20'000, max_past_changes = 200;

struct doubt {
  std::string cause;
  /// Whether the unsent changes can have been captured under other names than the present ones.
  enum class scope { table, captured_changes } concerns = scope::table;
};
using examination = result<std::optional<doubt>>;

/// A field with a digest of its value, so that memory does not depend on the size of rows.
using field_value = std::pair<std::string_view, digest>;

struct row_evidence {
  std::set<field_value> seen{}, written{};
  bool is_changed = false;        ///< by an unsent entry
  bool is_ahead_on_chain = false; ///< it has a change that is not applied yet
};

class column_examiner {
public:
  column_examiner(const table_binding& binding, const sync_state& state, local_database& local,
                  chain_view& chain, const std::function<bool(std::uint64_t)>& report)
      : binding_(binding), state_(state), local_(local), chain_(chain), report_(report) {}

  examination run(const plan& planned) {
    if (!binding_.rules.may_read) return cannot_tell("this account may not read the chain");
    if (binding_.rules.is_keyless) return compare_rows(planned);
    const auto read = [&]() -> result<void> {
      if (!binding_.sends_by_log) TALLYMESH_CHECK(read_changes());
      TALLYMESH_CHECK(read_sample());
      return binding_.sends_by_log ? result<void>() : read_loaded_rows();
    };
    TALLYMESH_CHECK(local_.transaction(read, "begin_snapshot"));
    // This makes the following requests see all blocks that are final now. A node that lags
    // could lack the change that has written a value.
    TALLYMESH_CHECK(head_height(chain_.node, /*is_latest=*/true));
    // The first doubt ends the search. Rows with unsent changes go first, because only a doubt
    // about them also concerns the captured changes.
    for (const bool is_changed : {true, false})
      for (auto& [key, row] : rows_) {
        if (row.is_changed != is_changed) continue;
        TALLYMESH_TRY(auto found, examine(key, row));
        if (found) return found;
      }
    if (!rows_.empty() && known_rows_ == 0) return cannot_tell("the chain lacks its keys");
    return why_undecidable_.empty() ? std::optional<doubt>() : cannot_tell(why_undecidable_);
  }

private:
  static std::optional<doubt> cannot_tell(const std::string& why) {
    return doubt{"it was altered, and nothing shows that its columns are the same, because "
                 + why};
  }

  /// Rows without a key cannot be looked up.
  examination compare_rows(const plan& planned) {
    if (binding_.sends_by_log) return cannot_tell("it has no key");
    TALLYMESH_TRY(const auto compared,
                  compare(binding_, planned, local_, chain_, {.report = report_}));
    if (compared.only_local->empty()) return std::optional<doubt>();
    return std::optional(doubt{"it was altered, and has rows that were never written to it",
                               doubt::scope::captured_changes});
  }

  std::vector<field_value> digests_of(const value_map& row) const {
    std::vector<field_value> all;
    for (const auto& [name, content] : comparable(binding_, row))
      if (const auto* shared = binding_.column_of(name))
        all.emplace_back(shared->field->name, digest_of(content));
    return all;
  }
  static digest digest_of(const value& content) {
    return hash(digest_kind::record, encode(content));
  }
  void add(std::set<field_value>& digests, const value_map& row) const {
    for (const auto& found : digests_of(row))
      digests.insert(found);
  }

  /// `section`: a query for entry_columns.
  result<void> each_entry(std::string_view section, const auto& visit) {
    const auto& sql = local_.sql();
    return local_.each_row(section, binding_.arguments(sql), [&](database::session::row row) {
      visit(decode_entry(outbox_row::from(sql, row), &binding_, nullptr));
    });
  }

  /// Collects the values that the rows with unsent changes have had (`seen`), and those that
  /// these changes have put there (`written`).
  result<void> read_changes() {
    std::set<row_key> inserted;
    TALLYMESH_CHECK(each_entry("unsent_changes", [&](const entry& change) {
      if (rows_.size() >= max_unsent_rows) {
        why_undecidable_ = "too many of its rows wait to be sent";
        return;
      }
      for (const auto* image : {&change.before, &change.after}) {
        if (!*image || (*image)->key.empty()) continue;
        auto& row = rows_[(*image)->key];
        row.is_changed = true;
        // The new row also has the values that it had before, and these need an earlier origin.
        for (const auto& found : digests_of((*image)->values))
          if (image == &change.before)
            row.seen.insert(found);
          else if (!row.seen.contains(found))
            row.written.insert(found);
      }
      if (!change.before && change.after) inserted.insert(change.after->key);
      // If triggers capture by name, they can have captured an insert and its delete while the
      // names were swapped. Both then have the same private value, and no present row is left
      // to show that it was never written to this column.
      if (change.is_delete() && change.before && inserted.contains(change.before->key)
          && local_.sql().traits.captures_by_name)
        why_undecidable_ = "a row has come and gone meanwhile";
    }));
    for (auto& [key, row] : rows_) {
      TALLYMESH_TRY(const auto present, read_local_row(local_, binding_, key, ""));
      add(row.seen, present.values);
    }
    return {};
  }

  /// Two columns that were swapped can have the same NULL or default in most rows, which would
  /// show nothing. So the sample takes a few rows for each of several different values of each
  /// column.
  result<void> read_sample() {
    if (rows_.size() >= max_unsent_rows) return {};
    std::map<std::string_view, std::map<digest, std::size_t>> taken;
    const auto visit = [&](database::session::row values) {
      const auto image = binding_.read(local_.sql().restored(values["row_json"].value_or("")));
      if (image.key.empty()) return;
      for (const auto& [field, content] : digests_of(image.values)) {
        auto& counts = taken[field];
        if (!counts.contains(content) && counts.size() >= values_per_column) continue;
        ++counts[content];
        if (counts[content] <= rows_per_value) rows_[image.key].seen.emplace(field, content);
      }
    };
    return local_.each_row("read_first_rows",
                           binding_.arguments(local_.sql(), {{"count", scanned_rows}}), visit);
  }

  result<void> read_loaded_rows() {
    return each_entry("unsent_loads", [&](const entry& change) {
      if (const auto row = change.after ? rows_.find(change.after->key) : rows_.end();
          row != rows_.end())
        add(row->second.written, change.after->values);
    });
  }

  /// Looks for a value of the row that neither an unsent change nor the chain's history
  /// explains. It reads the history only as far as needed. If that has erased changes, a
  /// missing value proves nothing.
  examination examine(const row_key& key, row_evidence& row) {
    ++examined_rows_;
    if (!report_(examined_rows_)) return make_error(errc::expired, "stopped by a signal");
    const auto find_unwritten = [&] {
      return std::ranges::find_if(row.seen, [&](const field_value& found) {
        return !row.written.contains(found) && must_be_written(found.first, row);
      });
    };
    bool is_on_chain = false, has_whole_history = true;
    std::size_t changes = 0;
    const auto visit = [&](const api::row_change& change) {
      is_on_chain = true;
      if (change.height > state_.local_height.value_or(0)) row.is_ahead_on_chain = true;
      if (change.erased.value_or(false)) has_whole_history = false;
      for (const auto* image : {&change.before.json, &change.after.json})
        if (const auto past = typed_row(*binding_.declared, *image); past && image->is_object())
          add(row.written, binding_.project(*past));
      if (find_unwritten() == row.seen.end()) return false;
      ++changes;
      return changes < max_past_changes;
    };
    // Even if no value needs an explanation, we read the history of a row to which no unsent
    // change has written. Only that shows whether the row counts among `known_rows_`.
    if (row.written.empty() || find_unwritten() != row.seen.end()) {
      const auto done = each_change(chain_.node, *binding_.declared, key, UINT64_MAX, visit);
      if (!done && !needs_archive(done.error())) return done.error();
    }
    // A row that was never sent says nothing about a column.
    if (!is_on_chain && row.written.empty() && !row.is_changed) return std::optional<doubt>();
    ++known_rows_;
    const auto unwritten = find_unwritten();
    if (unwritten == row.seen.end() || !has_whole_history) return std::optional<doubt>();
    return std::optional(
        doubt{"it was altered, and in the row " + key_text(*binding_.declared, key)
                  + ", the column " + binding_.column_of(unwritten->first)->column.name
                  + " has a value that was never written to it",
              row.is_changed ? doubt::scope::captured_changes : doubt::scope::table});
  }

  /// False for the fields that can have a value which nobody has written to them.
  bool must_be_written(std::string_view field, const row_evidence& row) const {
    const std::string name(field);
    // E3: with the additions of partners, a counter can have a sum that nobody has written.
    if (binding_.receives && binding_.rules.counters.contains(name)
        && (row.is_changed || row.is_ahead_on_chain))
      return false;
    if (!binding_.backfills.contains(name)) return true;
    // R3.3: a column had its values before it was shared, and partners send no defaults. So its
    // values count only if the backfill is queued, the values of the chain have arrived, and
    // something other than NULL was written to this field of the row.
    const auto& columns = state_.table(binding_.settings.local).columns;
    const auto column = columns.find(binding_.column_of(name)->column.name);
    return column != columns.end() && column->second.backfill == backfill_phase::queued
           && !column->second.awaits_values
           && std::ranges::any_of(row.written, [&](const field_value& written) {
                return written.first == field && written.second != digest_of({});
              });
  }

  const table_binding& binding_;
  const sync_state& state_;
  local_database& local_;
  chain_view& chain_;
  const std::function<bool(std::uint64_t)>& report_;
  std::map<row_key, row_evidence> rows_;
  std::string why_undecidable_;
  std::uint64_t examined_rows_ = 0, known_rows_ = 0;
};

} // namespace

result<void> check_shapes(const plan& planned, local_database& local) {
  for (const auto& binding : planned.tables)
    if (binding.can_expose_columns() && !binding.table.definition.empty())
      TALLYMESH_CHECK(local.check_shape(binding.table));
  return {};
}

result<void> confirm_definitions(const plan& planned, local_database& local, chain_view& chain,
                                 const std::function<bool(std::uint64_t)>& report) {
  TALLYMESH_TRY(const auto state, local.state());
  for (const auto& binding : planned.tables) {
    const auto& name = binding.settings.local;
    const auto& recorded = state.table(name);
    const auto& present = binding.table.definition;
    if (!binding.can_expose_columns() || recorded.definition == present) continue;
    TALLYMESH_CHECK(local.settle_definition(binding.table));
    // If no definition is recorded, the table has only now got its first local column. A
    // definition that has only lost its end is no change; see local_table::definition.
    const bool is_altered =
        !recorded.definition.empty() && !recorded.definition.starts_with(present);
    std::optional<doubt> column_doubt;
    if (!recorded.is_loaded_into(binding.settings.chain)) {
      if (!is_altered || recorded.sending != sending_phase::capturing || recorded.is_created)
        continue; // the plan records it
      column_doubt = doubt{"it was altered before its initial load"};
    } else if (is_altered) {
      TALLYMESH_TRY(column_doubt,
                    column_examiner(binding, state, local, chain, report).run(planned));
    }
    // R3.1: `accept` sends only what was captured under a definition that is recorded. So we do
    // not record this one if triggers capture by name, and the doubt concerns the captured
    // changes.
    if (column_doubt)
      TALLYMESH_CHECK(
          local.change_table(name, table_events::columns_doubted{column_doubt->cause}));
    if (!column_doubt || column_doubt->concerns == doubt::scope::table
        || !local.sql().traits.captures_by_name)
      TALLYMESH_CHECK(local.change_table(name, table_events::definition_recorded{present}));
    if (column_doubt) return make_error(errc::expired, name + ": " + column_doubt->cause);
  }
  return {};
}

} // namespace tallymesh::tally::sync
