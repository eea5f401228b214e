#include "contracts/builtin/mesh/misfits.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/change_steps.hpp"
#include "contracts/execution/members.hpp"

namespace tallymesh::contracts::lifecycle {

namespace {

constexpr std::string_view misfits_table_name = "mesh.misfits";

/// What `misfits_of` says about the recorded row now; empty if it is resolved.
result<std::vector<activation_refusal>, refusal> present_misfits(transaction& tx,
                                                                 const value_map& recorded) {
  const auto* subject = tx.rules().find_table(text_in(recorded, "table"));
  if (subject == nullptr || !subject->change
      || subject->change->phase != change_phase::building)
    return refuse(outcome::wrong_state, "misfits");
  const auto& key = *find(recorded, "row_key")->as<bytes>();
  TALLYMESH_TRY(const auto stored, tx.held(*subject, key));
  const auto fits = stored.row ? tx.check_next_version(*subject->change, key, *stored.row)
                               : result<void, refusal>();
  if (fits) return std::vector<activation_refusal>();
  return misfits_of(tx, *subject, key, *stored.row, fits.error());
}

/// Deletes rows until this one is resolved, or the step has used its gas. Of two duplicates, it
/// takes the one that was written last. Returns whether it has deleted any.
result<bool, refusal> delete_misfit(transaction& tx, const value_map& recorded,
                                    std::uint64_t end_gas) {
  bool has_deleted = false;
  while (tx.gas_used() < end_gas) {
    TALLYMESH_TRY(const auto present, present_misfits(tx, recorded));
    if (present.empty()) break;
    const auto& subject = *tx.rules().find_table(text_in(recorded, "table"));
    std::pair<change_place, bytes> newest;
    for (const auto& each : present) {
      TALLYMESH_TRY(const auto stored, tx.held(subject, *each.row_key));
      newest = std::max(newest, {stored.last_change, *each.row_key});
    }
    const auto removed = tx.remove_last_referrer(subject, std::move(newest.second));
    if (!removed && removed.error().why == outcome::referenced) break;
    TALLYMESH_CHECK(removed);
    has_deleted = true;
  }
  return has_deleted;
}

/// Returns by how much the number of misfits has changed.
result<std::int64_t, refusal> recheck_misfit(transaction& tx, const value_map& recorded) {
  const auto& proposal = text_in(recorded, "proposal");
  TALLYMESH_TRY(const auto present, present_misfits(tx, recorded));
  if (!present.empty()) return record_misfits(tx, proposal, present);
  TALLYMESH_CHECK(tx.remove(misfits_table_name,
                            {proposal, text_in(recorded, "table"), *find(recorded, "id")}));
  return -1;
}

} // namespace

result<std::int64_t, refusal> record_misfits(transaction& tx, const std::string& proposal,
                                             const std::vector<activation_refusal>& rows) {
  std::int64_t added = 0;
  for (const auto& each : rows) {
    const auto id = raw_value(hash(digest_kind::row, *each.row_key));
    TALLYMESH_TRY(const auto known, tx.get(misfits_table_name, {proposal, each.table, id}));
    if (known) continue;
    ++added;
    TALLYMESH_CHECK(tx.put(
        misfits_table_name,
        make_row({{"cause", each.cause.empty() ? std::string(to_string(each.why)) : each.cause},
                  {"detail", clipped(each.detail, 64)},
                  {"id", id},
                  {"proposal", proposal},
                  {"row", clipped(each.row, 600)},
                  {"row_key", *each.row_key},
                  {"table", each.table}})));
  }
  return added;
}

result<remaining_misfits, refusal> recheck_misfits(transaction& tx, const value_map& progress) {
  const transaction::separate_gas budget(tx, step_gas + default_operation_gas);
  const auto end_gas = tx.gas_used() + step_gas;
  const auto& misfits = *tx.rules().find_table(misfits_table_name);
  TALLYMESH_TRY(const auto prefix, transaction::encode_prefix(misfits, misfits.key,
                                                              {text_in(progress, "proposal")}));
  const auto* first = find(progress, "first_misfit");
  const auto& from = first == nullptr ? prefix : *first->as<bytes>();
  remaining_misfits left{number_in(progress, "misfits"), from};
  TALLYMESH_TRY(const auto page, tx.stored_rows(misfits, from, 4 * max_step_misfits));
  bool is_resolved_so_far = true;
  for (const auto& [key, stored] : page) {
    if (!as_text(key).starts_with(as_text(prefix))) break;
    if (is_resolved_so_far) left.first = key;
    if (!stored.row) continue;
    TALLYMESH_TRY(const auto recorded, tx.decoded(*stored.row));
    if (find(progress, "deletes_misfits") != nullptr) {
      TALLYMESH_TRY(const bool has_deleted, delete_misfit(tx, recorded, end_gas));
      left.has_changed = left.has_changed || has_deleted;
    }
    TALLYMESH_TRY(const auto added, recheck_misfit(tx, recorded));
    left.count += added;
    left.has_changed = left.has_changed || added != 0;
    is_resolved_so_far = is_resolved_so_far && added < 0;
    if (added > 0) left.first = prefix; // the other row of a duplicate can be anywhere
    if (tx.gas_used() >= end_gas) break;
  }
  left.has_changed = left.has_changed || left.first != from;
  return left;
}

} // namespace tallymesh::contracts::lifecycle
