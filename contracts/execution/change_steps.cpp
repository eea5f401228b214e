#include "contracts/execution/change_steps.hpp"

#include "contracts/execution/builtin_rows.hpp"

namespace tallymesh::contracts {

/// The smallest key after `key`.
static bytes key_after(bytes key) {
  key.push_back(0);
  return key;
}

result<std::vector<activation_refusal>, refusal>
invalid_rows_of(transaction& tx, const table& table, const bytes& key, const shared_bytes& row,
                const refusal& cause) {
  const auto& change = *table.change;
  const auto& plan = change.plan;
  TALLYMESH_CHECK(tx.charge(prices.value * row_view(row).size()));
  std::vector all{invalid_row_refusal(plan, key, row, cause)};
  if (cause.why != outcome::not_unique) return all;
  // Correcting either of two duplicates resolves the problem, so the other row is listed, too.
  // Its index entry has the form of the new version, so we search with the converted row.
  TALLYMESH_TRY(const auto next, plan.checks_values
                                     ? tx.converted(*change.after, *plan.after, plan.migrates,
                                                    key, row, max_migrated_row_gas)
                                     : row);
  TALLYMESH_TRY(const auto other, tx.find_duplicate(*plan.after, key, row_view(next)));
  if (!other) return all;
  TALLYMESH_TRY(const auto stored, tx.held(table, other->key));
  if (stored.row) all.push_back(invalid_row_refusal(plan, other->key, *stored.row, cause));
  return all;
}

result<step_result, refusal> run_step(transaction& tx, const table& table,
                                      const std::optional<bytes>& cursor) {
  constexpr std::size_t page_rows = 32;
  // The step ends with the row that passes `step_gas`. That row must still be finished, and may
  // need several conversions, so the budget is larger.
  const transaction::separate_gas budget(tx, step_gas + 2 * default_operation_gas);
  const auto end_gas = tx.gas_used() + step_gas;
  step_result step{cursor};
  for (;;) {
    TALLYMESH_TRY(
        const auto page,
        tx.stored_rows(table, step.cursor ? key_after(*step.cursor) : bytes(), page_rows));
    for (const auto& [key, stored] : page) {
      const auto done =
          stored.row ? tx.follow_change(table, key, stored) : result<void, refusal>();
      if (!done) {
        // A full block refuses the whole step. Any other refusal means that this row does not
        // fit the new version, so it is listed and the step goes on.
        if (done.error().why == outcome::block_full) return done.error();
        TALLYMESH_INVARIANT(table.change->phase == change_phase::building);
        TALLYMESH_TRY(const auto invalid,
                      invalid_rows_of(tx, table, key, *stored.row, done.error()));
        step.invalid_rows.insert(step.invalid_rows.end(), invalid.begin(), invalid.end());
      }
      step.cursor = key;
      if (stored.row) ++step.rows;
      if (tx.gas_used() >= end_gas || step.invalid_rows.size() >= max_step_invalid_rows)
        return step;
    }
    step.is_last = page.size() < page_rows;
    if (step.is_last) return step;
  }
}

const table* next_table_to_visit(const contract& changing, std::string_view previous) {
  // The tables of a contract ascend by name.
  for (const auto& each : changing.tables)
    if (each.change && each.full_name > previous) return &each;
  return nullptr;
}

std::optional<visited_range> recorded_step(const change& progress) {
  if (!progress.before || !progress.after) return std::nullopt;
  const auto before = stored_row(*progress.before), after = stored_row(*progress.after);
  const auto *first = find(before, "cursor"), *last = find(after, "cursor");
  // The row also changes for other reasons. Going on to the next table or phase removes the
  // cursor, and a voter that becomes ready leaves it as it is.
  if (last == nullptr || (first != nullptr && *first == *last)) return std::nullopt;
  return visited_range{
      text_in(after, "table"),
      {first ? key_after(*first->as<bytes>()) : bytes(), key_after(*last->as<bytes>())},
      text_in(after, "phase") == to_string(change_phase::building)};
}

} // namespace tallymesh::contracts
