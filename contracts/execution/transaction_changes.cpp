// The part of a transaction that concerns tables which change in steps (change_steps.hpp).
//
// Such a table has the indexes of two versions, and operations write to it between the steps.
// Say a step has indexed the rows up to key 500, and then an operation changes row 7. No step
// visits that row again, so the write itself must check it against the new version, and move
// its entries in the new indexes. After the switch, it is the other way round: a read must
// convert a row that no step has rewritten yet.
#include "contracts/execution/conversion.hpp"

#include <algorithm>

namespace tallymesh::contracts {

result<shared_bytes, refusal> transaction::converted(const contract_entry& version,
                                                     const table& to, bool migrates,
                                                     bytes_view key, bytes_view row,
                                                     std::uint64_t max_gas) {
  TALLYMESH_CHECK(charge_validation(to.fields));
  // `convert_row` decodes the row, and encodes it again.
  TALLYMESH_CHECK(charge(2 * (prices.value * row_view(row).size() + prices.byte * row.size())));
  const auto granted = std::min(max_gas, gas_limit_ - gas_used_);
  auto left = granted;
  auto next = convert_row(runner_, version, to, migrates, key, row, left);
  gas_used_ += granted - left;
  return next;
}

result<void, refusal> transaction::make_present(const table& table, bytes_view key,
                                                held_row& stored) {
  // An operation reads the present state, which the highest height stands for. So a conversion
  // applies only until its last step has run.
  if (!table.conversion || !stored.row
      || !table.conversion->applies_to(stored.last_change, UINT64_MAX))
    return {};
  TALLYMESH_TRY(stored.row,
                converted(rules().owner_of(table), table, table.conversion->migrates, key,
                          *stored.row, max_converted_row_gas));
  return {};
}

result<std::vector<transaction::keyed_row>, refusal>
transaction::stored_rows(const table& table, bytes from, std::size_t limit) {
  std::vector<keyed_row> found;
  std::uint64_t gas = prices.walk;
  over_.rows(table.full_name, {std::move(from), {}}, below_,
             [&](bytes_view key, const held_row& stored) {
               gas += prices.visited + prices.byte * (stored.row ? stored.row->size() : 0);
               add_to_secret(stored);
               found.push_back({to_bytes(key), stored});
               return found.size() < limit;
             });
  TALLYMESH_CHECK(charge(gas));
  return found;
}

result<void, refusal> transaction::add_new_entries(const table_change& change, const bytes& key,
                                                   shared_bytes row,
                                                   std::vector<index_change>& to) {
  const auto& plan = change.plan;
  if (plan.after == nullptr) return refuse(outcome::unknown_table, plan.before->name);
  if (plan.checks_values) {
    TALLYMESH_TRY(row, converted(*change.after, *plan.after, plan.migrates, key, row,
                                 max_migrated_row_gas));
  }
  const auto first = to.size();
  append_entries(*plan.after, plan.added, key, row, /*add=*/true, to);
  // `append_entries` has added one entry for each index of `plan.added`, in that order.
  for (std::size_t i = 0; i < plan.added.size(); ++i)
    if (to[first + i].index_key.size() > limits::max_ordered_index_key_bytes)
      return refuse(outcome::key_too_long,
                    plan.after->fields[plan.after->indexes[plan.added[i]].front()].name);
  return plan.checks_constraints ? check_constraints(*plan.after, key, row)
                                 : result<void, refusal>();
}

result<void, refusal> transaction::check_next_version(const table_change& change,
                                                      const bytes& key,
                                                      const shared_bytes& row) {
  const separate_gas budget(*this, default_operation_gas);
  std::vector<index_change> unused;
  return add_new_entries(change, key, row, unused);
}

result<void, refusal> transaction::append_new_entries(const table_change& change,
                                                      const bytes& key, const shared_bytes& row,
                                                      bool add, std::vector<index_change>& to) {
  const auto& plan = change.plan;
  if (plan.added.empty()) return {};
  const auto next = plan.checks_values ? converted(*change.after, *plan.after, plan.migrates,
                                                   key, row, max_converted_row_gas)
                                       : row;
  if (next) append_entries(*plan.after, plan.added, key, *next, add, to);
  // A row that cannot be converted has no such entries, so that is no error. But if the
  // conversion has failed for lack of gas, the row may have some, and the caller must fail.
  if (next || gas_used_ < gas_limit_) return {};
  return charge(UINT64_MAX);
}

result<void, refusal> transaction::remove_other_entries(const table_change& change,
                                                        const bytes& key,
                                                        const held_row& stored,
                                                        std::vector<index_change>& to) {
  const auto& plan = change.plan;
  if (!stored.row || !change.has_other_entries(key, stored.last_change)) return {};
  if (change.phase == change_phase::finishing) {
    append_entries(*plan.before, plan.dropped, key, *stored.row, /*add=*/false, to);
    return {};
  }
  return append_new_entries(change, key, *stored.row, /*add=*/false, to);
}

result<std::vector<index_change>, refusal>
transaction::other_entries_moved(const table_change& change, const bytes& key,
                                 const held_row& before,
                                 const std::optional<shared_bytes>& after) {
  std::vector<index_change> moved;
  TALLYMESH_CHECK(remove_other_entries(change, key, before, moved));
  if (after && change.phase == change_phase::building) {
    if (const auto fits = add_new_entries(change, key, *after, moved); !fits) {
      // A check that has used up the gas has not shown that the row is at fault.
      if (gas_used_ == gas_limit_) return refuse(outcome::out_of_gas, "");
      return refuse(outcome::breaks_next_version,
                    std::string(to_string(fits.error().why)) + " " + fits.error().detail);
    }
  }
  TALLYMESH_CHECK(charge(prices.index * moved.size()));
  return moved;
}

result<void, refusal> transaction::follow_change(const table& table, const bytes& key,
                                                 const held_row& stored) {
  const auto& change = *table.change;
  std::vector<index_change> moved;
  result<void, refusal> fits;
  if (change.phase == change_phase::building) {
    const separate_gas budget(*this, default_operation_gas); // a check can use up all of it
    fits = add_new_entries(change, key, *stored.row, moved);
  } else {
    TALLYMESH_CHECK(remove_other_entries(change, key, stored, moved));
  }
  // A row that does not fit gets its entries, too. Otherwise a later duplicate of it would go
  // unnoticed. If only a key length or a constraint has failed, they are in `moved` already.
  if (!fits && moved.empty())
    TALLYMESH_CHECK(append_new_entries(change, key, *stored.row, /*add=*/true, moved));
  const bool is_run = change.phase == change_phase::building && change.plan.builds_in_runs();
  TALLYMESH_CHECK(charge((is_run ? run_entry_gas : step_entry_gas) * moved.size()));
  auto present = stored;
  TALLYMESH_CHECK(make_present(table, key, present));
  // While finishing, a row whose new form differs is rewritten. `write` finds the entries to
  // remove by itself, so `moved` is not needed then.
  if (!has_same_fields(*stored.row, *present.row))
    return write(table, key, stored, std::move(present.row), {});
  over_.change_entries(moved);
  return fits;
}

} // namespace tallymesh::contracts
