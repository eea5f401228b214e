#include "tools/sync/targets/tables/undo.hpp"

#include <algorithm>
#include <numeric>
#include <set>

namespace tallymesh::tally::sync {

namespace {

class restorer {
public:
  restorer(local_database& local, const plan& planned)
      : local_(local), plan_(planned), replica_(local, planned) {}

  result<restored_copies> run(const std::vector<stored_copy>& copies) {
    for (const auto& stored : copies)
      if (!tables_.contains(stored.copy.table)) {
        TALLYMESH_TRY(tables_[stored.copy.table], local_.describe(stored.copy.table));
      }
    TALLYMESH_CHECK(replica_.begin());
    for (const auto& stored : copies) {
      TALLYMESH_TRY(const bool is_taken, is_key_taken(stored));
      if (is_taken) with_taken_key_.insert(stored.number);
    }
    std::vector<std::size_t> left(copies.size());
    std::iota(left.begin(), left.end(), 0);
    TALLYMESH_TRY(const auto reasons, in_passes(replica_, left, [&](std::size_t i) {
                    return restore_one(copies[i]);
                  }));
    restored_copies out{copies.size() - left.size()};
    for (std::size_t i = 0; i < left.size(); ++i)
      out.skipped[copies[left[i]].number] = reasons[i].problem;
    for (const auto& stored : copies)
      if (!out.skipped.contains(stored.number)) {
        TALLYMESH_CHECK(check_constraints(stored));
      }
    TALLYMESH_CHECK(local_.execute("check_constraints"));
    // R2.2: the restored rows must not be sent, so their entries are dropped from the outbox.
    TALLYMESH_CHECK(replica_.take_captured());
    TALLYMESH_TRY(const auto state, local_.state());
    // The restored tables now differ from the chain. If triggers fire, any other shared table
    // can have changed too.
    for (const auto& binding : plan_.tables)
      if (out.restored > 0 && !binding.settings.is_mirror()
          && (tables_.contains(binding.settings.local)
              || std::ranges::any_of(plan_.tables, &table_binding::fires_triggers))) {
        TALLYMESH_CHECK(local_.change_table(
            binding.settings.local, table_events::rows_kept{state.local_height.value_or(0)}));
      }
    TALLYMESH_CHECK(local_.run("commit"));
    return out;
  }

private:
  static error refusal(std::string why) { return make_error(errc::refused, std::move(why)); }

  /// Whether the row whose values were overwritten has been deleted since, and another one has
  /// its key. We must ask before we restore anything, which removes the copy of that delete.
  result<bool> is_key_taken(const stored_copy& stored) {
    const auto& copy = stored.copy;
    const auto& table = tables_.at(copy.table);
    if (copy.action == undo_copy::kind::remove || copy.id.empty() || table.columns.empty())
      return false;
    TALLYMESH_TRY(const auto deletes,
                  local_.select("later_delete_of_copy", {{"number", stored.number}}));
    if (deletes.empty()) return false;
    TALLYMESH_TRY(const auto present,
                  replica_.read(table, matching(local_.sql(), table, copy.id)));
    return !present.empty();
  }

  result<void> restore_one(const stored_copy& stored) {
    const auto& copy = stored.copy;
    const auto& table = tables_.at(copy.table);
    if (table.columns.empty()) return refusal("there is no table " + copy.table);
    if (with_taken_key_.contains(stored.number)) return refusal("another row has its key");
    // An erasure may have removed the copy since it was read.
    TALLYMESH_TRY(const auto removed,
                  local_.run(local_.sql().fill("delete_copy", {{"number", stored.number}})));
    if (removed == 0) return refusal("the copy is gone");
    const auto condition = matching(local_.sql(), table, copy.id);
    TALLYMESH_TRY(const auto present,
                  copy.id.empty() ? std::vector<exact_row>() : replica_.read(table, condition));
    if (present.empty())
      return copy.action == undo_copy::kind::remove ? replica_.insert(table, copy.values)
                                                    : refusal("the row is gone");
    // If the copy is of a deleted row, a new row has taken its key. That row keeps its shared
    // columns and its key, and gets only the other columns of the copy.
    auto values = copy.values;
    if (copy.action == undo_copy::kind::remove) {
      const auto* binding = plan_.of_local(copy.table);
      if (binding == nullptr) return refusal("another row has its key");
      for (const auto* shared : binding->columns())
        values.erase(shared->column.name);
      for (const auto& column : table.key) // others may refer to the new one
        values.erase(column);
    }
    return overwrite(copy, present.front(), std::move(values), condition);
  }

  /// Writes those of `values` that differ from the present row, and keeps a copy of what they
  /// replace. It refuses to change a column to which other rows refer, because that would
  /// orphan them or cascade into them.
  result<void> overwrite(const undo_copy& copy, const exact_row& present, exact_row values,
                         const sql_fragment& condition) {
    const auto& table = tables_.at(copy.table);
    std::erase_if(values, [&](const auto& column) {
      const auto now = present.find(column.first);
      return now == present.end() || table.find(column.first)->is_generated
             || (now->second.type == column.second.type
                 && now->second.text == column.second.text);
    });
    for (const auto& key : plan_.foreign_keys) {
      const auto is_changed = [&](const auto& part) { return values.contains(part.parent); };
      if (key.parent_table != table.sql_name || std::ranges::none_of(key.parts, is_changed))
        continue;
      TALLYMESH_TRY(const auto children, replica_.referrers_of(key, table, present));
      if (children.count > 0)
        return refusal("rows of " + key.child.text()
                       + " refer to the values that it would replace");
    }
    // The present row need not be that of `copy`. Without an identity, each erasure of the key
    // covers the new copy (R4.2).
    undo_copy overwritten{copy.table, undo_copy::kind::undo, copy.id,      {},
                          copy.cause, copy.height,           std::string()};
    for (const auto& [name, content] : values)
      if (present.at(name).type != database::cell_type::null)
        overwritten.values[name] = present.at(name);
    if (!overwritten.values.empty()) {
      TALLYMESH_CHECK(replica_.keep({&overwritten, 1}));
    }
    return replica_.update(table, values, condition);
  }

  result<void> check_constraints(const stored_copy& stored) {
    const auto& copy = stored.copy;
    const auto& table = tables_.at(copy.table);
    const auto condition = copy.id.empty() ? "true" : matching(local_.sql(), table, copy.id);
    TALLYMESH_TRY(const auto problem,
                  replica_.violated_constraint(table, condition, &copy.values));
    if (problem.empty()) return {};
    return refusal("nothing was restored, because of copy " + std::to_string(stored.number)
                   + ": " + problem + "; restore that row too");
  }

  local_database& local_;
  const plan& plan_;
  replica replica_;
  std::map<std::string, local_table> tables_;
  std::set<std::uint64_t> with_taken_key_; ///< numbers of copies
};

} // namespace

result<std::vector<stored_copy>> read_copies(local_database& local,
                                             const copy_selection& selected) {
  const auto& sql = local.sql();
  const auto condition =
      selected.numbers.empty()
          ? "true"
          : sql.fill("has_numbers", {{"numbers", number_list(selected.numbers)}});
  TALLYMESH_TRY(
      const auto rows,
      local.select("read_copies",
                   {{"condition", condition},
                    {"table_name", sql.text(selected.table)},
                    {"with_undone", sql_boolean(selected.with_undone)},
                    {"count", std::min<std::uint64_t>(selected.max_copies, INT64_MAX)}}));
  std::vector<stored_copy> copies;
  for (const auto& row : rows) {
    TALLYMESH_TRY(auto id, exact_row_in(row["row_id"]));
    TALLYMESH_TRY(auto values, exact_row_in(row["old_row"]));
    copies.push_back(
        {row.number("number"),
         row.number("created_ms"),
         {row["local_table"],
          enum_named<undo_copy::kind>(row["action"]).value_or(undo_copy::kind::update),
          std::move(id), std::move(values), row_key::from_text(row["row_key"]),
          row.number("height"), row["row_identity"]}});
  }
  for (const auto number : selected.numbers)
    if (std::ranges::count(copies, number, &stored_copy::number) == 0)
      return make_error(errc::not_found, "there is no copy " + std::to_string(number)
                                             + "; `tally sync undo FILE` lists them");
  return copies;
}

result<restored_copies> restore(local_database& local, const plan& planned,
                                const std::vector<stored_copy>& copies) {
  auto done = restorer(local, planned).run(copies);
  if (!done) std::ignore = local.run("rollback");
  return done;
}

} // namespace tallymesh::tally::sync
