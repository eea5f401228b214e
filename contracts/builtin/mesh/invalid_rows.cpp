#include "contracts/builtin/mesh/invalid_rows.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/change_steps.hpp"
#include "contracts/execution/members.hpp"

namespace tallymesh::contracts::lifecycle {

namespace {

constexpr std::string_view invalid_rows_table_name = "mesh.invalid_rows";

/// What `invalid_rows_of` says about the recorded row now; empty if it is resolved.
result<std::vector<activation_refusal>, refusal>
present_invalid_rows(transaction& tx, const value_map& recorded) {
  const auto* subject = tx.rules().find_table(text_in(recorded, "table"));
  if (subject == nullptr || !subject->change
      || subject->change->phase != change_phase::building)
    return refuse(outcome::wrong_state, "invalid_rows");
  const auto& key = *find(recorded, "row_key")->as<bytes>();
  TALLYMESH_TRY(const auto stored, tx.held(*subject, key));
  const auto fits = stored.row ? tx.check_next_version(*subject->change, key, *stored.row)
                               : result<void, refusal>();
  if (fits) return std::vector<activation_refusal>();
  return invalid_rows_of(tx, *subject, key, *stored.row, fits.error());
}

/// Deletes the row with those that refer to it, as far as `creator` has created them and the
/// step has gas. Returns whether it has deleted any.
result<bool, refusal> delete_invalid_row(transaction& tx, const value_map& recorded,
                                         node_index creator, std::uint64_t end_gas) {
  bool has_deleted = false;
  // Each round deletes one row, the deepest referrer first, and the invalid row itself last.
  // That row is checked in each round, because it must stay if it fits by now.
  while (tx.gas_used() < end_gas) {
    TALLYMESH_TRY(const auto present, present_invalid_rows(tx, recorded));
    if (present.empty()) break;
    const auto removed =
        tx.remove_last_referrer(*tx.rules().find_table(text_in(recorded, "table")),
                                *find(recorded, "row_key")->as<bytes>(), creator);
    // A row on the way must not be deleted. That is no error, and the record stays.
    if (!removed && removed.error().why == outcome::forbidden) break;
    TALLYMESH_CHECK(removed);
    has_deleted = true;
  }
  return has_deleted;
}

/// Null if the row does not exist.
result<value, refusal> creator_name(transaction& tx, const activation_refusal& invalid) {
  const auto* subject = tx.rules().find_table(invalid.table);
  if (subject == nullptr) return value();
  TALLYMESH_TRY(const auto stored, tx.held(*subject, *invalid.row_key));
  if (!stored.row) return value();
  TALLYMESH_TRY(const auto creator, tx.creator_of(stored));
  return value(tx.rules().mesh().parties.at(creator).name);
}

/// Removes the record if its row is resolved. Otherwise records the row that it duplicates now,
/// if any. Returns by how much the number of records has changed.
result<std::int64_t, refusal> recheck_invalid_row(transaction& tx, const value_map& recorded) {
  const auto& proposal = text_in(recorded, "proposal");
  TALLYMESH_TRY(const auto present, present_invalid_rows(tx, recorded));
  if (!present.empty()) return record_invalid_rows(tx, proposal, present);
  TALLYMESH_CHECK(tx.remove(invalid_rows_table_name,
                            {proposal, text_in(recorded, "table"), *find(recorded, "id")}));
  return -1;
}

} // namespace

result<std::int64_t, refusal> record_invalid_rows(transaction& tx, const std::string& proposal,
                                                  const std::vector<activation_refusal>& rows) {
  constexpr std::size_t max_detail_bytes = 64, max_row_text_bytes = 600; // as in lifecycle.lua
  std::int64_t added = 0;
  for (const auto& each : rows) {
    const auto id = raw_value(hash(digest_kind::row, *each.row_key));
    TALLYMESH_TRY(const auto existing,
                  tx.get(invalid_rows_table_name, {proposal, each.table, id}));
    if (existing) continue;
    ++added;
    TALLYMESH_TRY(const auto creator, creator_name(tx, each));
    TALLYMESH_CHECK(tx.put(
        invalid_rows_table_name,
        make_row({{"cause", each.cause.empty() ? std::string(to_string(each.why)) : each.cause},
                  {"creator", creator},
                  {"detail", clipped(each.detail, max_detail_bytes)},
                  {"id", id},
                  {"proposal", proposal},
                  {"row", clipped(each.row, max_row_text_bytes)},
                  {"row_key", *each.row_key},
                  {"table", each.table}})));
  }
  return added;
}

result<remaining_invalid_rows, refusal> recheck_invalid_rows(transaction& tx,
                                                             const value_map& progress) {
  const transaction::separate_gas budget(tx, step_gas + default_operation_gas);
  const auto end_gas = tx.gas_used() + step_gas;
  const auto& invalid_rows = *tx.rules().find_table(invalid_rows_table_name);
  TALLYMESH_TRY(const auto prefix, transaction::encode_prefix(invalid_rows, invalid_rows.key,
                                                              {text_in(progress, "proposal")}));
  const auto* first = find(progress, "first_invalid_row");
  const auto& from = first == nullptr ? prefix : *first->as<bytes>();
  remaining_invalid_rows remaining{number_in(progress, "invalid_rows"), from};
  TALLYMESH_TRY(const auto page, tx.stored_rows(invalid_rows, from, 4 * max_step_invalid_rows));
  const auto creator = tx.rules().mesh().index_of(text_in(progress, "deletes_invalid_rows"));
  // Removed records leave their keys behind, and a scan pays for these. So `first` moves past
  // the resolved ones, and stops at the first that remains.
  bool is_resolved_so_far = true;
  for (const auto& [key, stored] : page) {
    if (!as_text(key).starts_with(as_text(prefix))) break;
    if (is_resolved_so_far) remaining.first = key;
    if (!stored.row) continue;
    TALLYMESH_TRY(const auto recorded, tx.decoded(*stored.row));
    if (creator) {
      TALLYMESH_TRY(const bool has_deleted,
                    delete_invalid_row(tx, recorded, *creator, end_gas));
      remaining.has_changed = remaining.has_changed || has_deleted;
    }
    TALLYMESH_TRY(const auto added, recheck_invalid_row(tx, recorded));
    remaining.count += added;
    remaining.has_changed = remaining.has_changed || added != 0;
    // `added` is negative exactly if this record was removed.
    is_resolved_so_far = is_resolved_so_far && added < 0;
    if (added > 0) remaining.first = prefix; // the other row of a duplicate can be anywhere
    if (tx.gas_used() >= end_gas) break;
  }
  remaining.has_changed = remaining.has_changed || remaining.first != from;
  return remaining;
}

} // namespace tallymesh::contracts::lifecycle
