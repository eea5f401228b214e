#include "contracts/execution/change_steps.hpp"

#include "contracts/execution/builtin_rows.hpp"

namespace tallymesh::contracts {

/// The smallest key after `key`.
static bytes key_after(bytes key) {
  key.push_back(0);
  return key;
}

result<step_result, refusal> run_step(transaction& tx, const table& table,
                                      const std::optional<bytes>& cursor) {
  constexpr std::size_t page_rows = 32;
  // The last row may need as much as an operation, for its check.
  const transaction::separate_gas budget(tx, step_gas + 2 * default_operation_gas);
  const auto end_gas = tx.gas_used() + step_gas;
  step_result step{cursor};
  for (;;) {
    TALLYMESH_TRY(
        const auto page,
        tx.stored_rows(table, step.cursor ? key_after(*step.cursor) : bytes(), page_rows));
    for (const auto& [key, stored] : page) {
      if (const auto done =
              stored.row ? tx.follow_change(table, key, stored) : result<void, refusal>();
          !done) {
        if (done.error().why == outcome::block_full) return done.error();
        TALLYMESH_INVARIANT(table.change->phase == change_phase::building);
        step.misfit = misfit(table.change->plan, key, *stored.row, done.error());
        return step;
      }
      step.cursor = key;
      step.rows += stored.row.has_value();
      if (tx.gas_used() >= end_gas) return step;
    }
    step.is_last = page.size() < page_rows;
    if (step.is_last) return step;
  }
}

const table* next_table_to_visit(const contract& changing, std::string_view previous) {
  for (const auto& each : changing.tables)
    if (each.change && each.full_name > previous) return &each;
  return nullptr;
}

std::optional<visited_range> recorded_step(const change& progress) {
  if (!progress.before || !progress.after) return std::nullopt;
  const auto before = stored_row(*progress.before), after = stored_row(*progress.after);
  const auto *first = find(before, "cursor"), *last = find(after, "cursor");
  if (last == nullptr || (first != nullptr && *first == *last)) return std::nullopt;
  return visited_range{
      text_in(after, "table"),
      {first ? key_after(*first->as<bytes>()) : bytes(), key_after(*last->as<bytes>())},
      text_in(after, "phase") == to_string(change_phase::building)};
}

} // namespace tallymesh::contracts
