#include "tools/sync/targets/tables/chain_changes.hpp"

namespace tallymesh::tally::sync {

/// Whether the local table gets the changes under this key.
static bool receives_key(const table_binding& binding, const json::value& texts) {
  const auto parts = typed_key(*binding.declared, list_of(texts));
  const auto key = parts ? row_key_of(*binding.declared, *parts) : parts.error();
  return key && binding.has_constants(*parts, /*only_key=*/true) && !binding.is_logged(*key);
}

/// R4.2: the applier removes an erased row under its last key. The eraser does all the rest.
static bool is_left_to_eraser(const chain_event& event) {
  return event.is_of_erasure || (event.kind == "erase" && !event.removes_row());
}

/// An event does not always have values that we can write. An erasure also removes them from
/// earlier events, and a row of an earlier version may not fit the present fields. The change
/// then keeps its default action `refresh`, so that the applier fetches the row. If the erasure
/// that follows does all that is needed, no change is returned.
std::optional<row_change> local_change_in(const table_binding& binding,
                                          const chain_event& event) {
  const auto& declared = *binding.declared;
  const auto &before = event.before.json, &after = event.after.json;
  // A key of an earlier version may not fit any more.
  const auto key_parts = typed_key(declared, list_of(event.key.json));
  const auto key = key_parts ? row_key_of(declared, *key_parts) : key_parts.error();
  if (!key || !binding.has_constants(*key_parts, /*only_key=*/true) || binding.is_logged(*key)
      || is_left_to_eraser(event))
    return std::nullopt;
  // R7.5: a table without a key takes only inserts.
  if (binding.rules.is_keyless && (!before.is_null() || after.is_null() || event.anonymises))
    return std::nullopt;
  row_change change{.key = *key,
                    .transaction = event.author + " " + event.operation,
                    .identities = ids_of(binding.identities, *key_parts)};
  const bool is_delete = event.action == "delete";
  if (!before.is_null() || is_delete || event.anonymises) change.identity = event.identity;
  if (event.new_key) change.new_key = key_of(binding, event.new_key->json).value_or(row_key());
  change.ends_rekey = event.old_key.has_value();
  // R6.3: a rekey is a delete and a store, and a later erasure can have removed the values of
  // both events. If the row was only anonymised, it still exists, so it must move all the same.
  const auto& other_key = is_delete ? event.new_key : event.old_key;
  if (event.erased && after.is_null() && other_key && receives_key(binding, other_key->json)) {
    if (is_delete) change.action = change_action::remove;
    change.fields = binding.shared_fields();
    change.is_new = !is_delete;
    return change;
  }
  // R1.2: a delete stays an ordinary one, even if a later erasure has removed its values.
  if (event.removes_row() || (is_delete && event.erased)) {
    change.action = is_delete && event.erased ? change_action::remove : change_action::erase;
    change.fields = binding.shared_fields();
    change.erases_live_row = event.removes_row() && !event.scope.identity.empty();
    return change;
  }
  if (!is_delete && after.is_null()) return std::nullopt; // it was erased later
  const auto old_row = typed_row(declared, before), new_row = typed_row(declared, after);
  // A mapping with constants shares only the rows that have these values. An update can move a
  // row into that set, or out of it.
  const bool was_shared =
      !before.is_null() && (!old_row || binding.has_constants(*old_row, /*only_key=*/false));
  const bool is_shared =
      !is_delete && (!new_row || binding.has_constants(*new_row, /*only_key=*/false));
  if (!was_shared && !is_shared) return std::nullopt;
  for (const auto& shared : binding.fields) { // R1.1: only changed fields may be written
    const auto *old = was_shared ? member(before, shared.field->name) : nullptr,
               *now = member(after, shared.field->name);
    // A value that cannot be decrypted comes as a marker. Equal markers can hide a change.
    const bool is_unreadable = now != nullptr && !unreadable_cause(*now).empty();
    if (is_unreadable || (old ? *old : json::value()) != (now ? *now : json::value()))
      change.fields.insert(shared.field->name);
  }
  change.is_new = before.is_null();
  if (was_shared && old_row) change.before = binding.project(*old_row);
  // R4.1: the history does not show the values of a field that a vote has removed. So these do
  // not count as values that the chain has, and undo gets a copy of them.
  if (event.migration)
    std::erase_if(change.before, [&](const auto& field) {
      const auto* now = member(after, field.first);
      return now == nullptr || now->is_null();
    });
  if (is_delete) change.action = change_action::remove;
  if (change.is_new) change.fields = binding.shared_fields(); // also those without a value
  // R4.7: a database that lags has got the row's earlier changes without values, so any other
  // field may have changed too. The row is not new.
  if (event.anonymises) {
    change.is_new = false;
    for (const auto& name : binding.rules.key)
      change.fields.erase(name);
  }
  if (event.anonymised)
    change.anonymised = {event.anonymised->begin(), event.anonymised->end()};
  if (!is_shared || !new_row) return change;
  change.parents = ids_of(binding.parents, *new_row);
  if (!binding.decryption_problem(*new_row).empty()) return change;
  change.action = change_action::upsert;
  change.values = binding.project(*new_row);
  for (const auto& name : change.fields) // a value that only its author sees can go, too
    if (member(before, name) && !member(after, name) && !find(change.values, name))
      put(change.values, name, value());
  return change;
}

/// The row of a mirror has all fields.
std::optional<row_change> mirrored_change_in(const table_binding& binding,
                                             const chain_event& event) {
  auto key = key_of(binding, event.key.json);
  if (!key || is_left_to_eraser(event) || (event.erased && event.action == "store"))
    return std::nullopt;
  row_change change{.key = std::move(*key),
                    .transaction = event.author + " " + event.operation,
                    .kind = row_kind::mirrored,
                    .is_new = event.before.json.is_null() && !event.anonymises};
  if (!change.is_new || event.after.json.is_null()) change.identity = event.identity;
  if (event.after.json.is_null()) {
    change.action = event.removes_row() ? change_action::erase : change_action::remove;
  } else if (auto values = typed_row(*binding.declared, event.after.json)) {
    change.action = change_action::upsert;
    change.values = std::move(*values);
    change.identities = ids_of(binding.identities, change.values);
    change.parents = ids_of(binding.parents, change.values);
  }
  return change;
}

void append_change(std::vector<row_change>& changes, row_change change,
                   const chain_event& event) {
  change.time_ms = static_cast<std::uint64_t>(event.time_ms);
  const bool is_part = event.part_of && !change.is_own && change.action != change_action::erase;
  if (event.part_of) change.part_of = event.author + " part of " + *event.part_of;
  if (event.transaction) change.transaction += " " + std::to_string(*event.transaction);
  // R2.6: each row of an independent set, such as a load, counts as a transaction.
  if (event.independent && !event.part_of) change.transaction += " " + event.id;
  // All changes of a part need only one tie, so it is added only before the first. An erasure
  // gets no tie, so the change after one may still lack it.
  if (is_part
      && (changes.empty() || changes.back().transaction != change.transaction
          || changes.back().action == change_action::erase))
    changes.push_back(open_transaction(event.author, *event.part_of, change.transaction,
                                       inbox_status::incomplete, change.time_ms));
  changes.push_back(std::move(change));
}

void take_back_erased_delete(std::vector<row_change>& changes, const table_binding& binding,
                             const chain_event& store) {
  if (!store.erased || store.action != "store" || store.old_key) return;
  const auto key = key_of(binding, store.key.json);
  const auto operation = store.author + " " + store.operation;
  // An identity begins with the height at which its row was created. A new row takes no delete
  // back.
  if (store.identity.empty() || number_in(store.identity) == store.height()) return;
  // Look for the last change of this key in the same operation. `append_change` can have added
  // a suffix to the name of its transaction.
  for (auto change = changes.rbegin();
       change != changes.rend() && change->transaction.starts_with(operation); ++change) {
    if (change->key != key) continue;
    if (change->action == change_action::remove && change->identity == store.identity)
      changes.erase(std::prev(change.base()));
    return;
  }
}

/// The owner of the transaction is read from the row. The author of the event would not do,
/// because a node ends a transaction that has missed its deadline.
std::optional<row_change> end_in(const chain_event& event) {
  if (event.table != transaction_ends_table || event.kind != "change") return std::nullopt;
  const auto& row = event.after.json;
  return open_transaction(text_at(row, "account") + "@" + text_at(row, "party"),
                          text_at(row, "id"), "end " + event.id, inbox_status::waiting,
                          static_cast<std::uint64_t>(event.time_ms));
}

bool leaves_transaction_open(std::span<const row_change> changes) {
  std::set<row_key> open;
  for (const auto& change : changes) {
    if (change.kind != row_kind::open_transaction) continue;
    open.erase(change.key);
    if (change.status == inbox_status::incomplete) open.insert(change.key);
  }
  return !open.empty();
}

} // namespace tallymesh::tally::sync
