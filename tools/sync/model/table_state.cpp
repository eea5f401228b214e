#include "tools/sync/model/table_state.hpp"

#include "messages/base/digest.hpp"

#include <sstream>

namespace tallymesh::tally::sync {

namespace {

namespace events = table_events;

void handle(table_state& state, const events::registered& event) {
  state.role = event.role;
  state.sql_name = event.sql_name;
  if (event.role == table_role::mirror || !event.sends) state.chain = event.chain;
  if (state.shared_ms == 0) state.shared_ms = event.now_ms;
}

void handle(table_state& state, const events::created&) { state.is_created = true; }

/// Each column remembers its field, which it gets again if the table returns to the file
/// (R3.1). The table remembers whose rows it has, because no erasure reaches them now (R4.9).
void handle(table_state& state, const events::left_file&) {
  table_state remembered{.chain = state.chain, .is_created = state.is_created};
  for (const auto& [name, column] : state.columns)
    remembered.columns[name] = {column.field};
  state = std::move(remembered);
}

void handle(table_state& state, const events::invalidated&) {
  state.receiving = receiving_phase::none;
  state.load_version.clear();
}

void handle(table_state& state, const events::blocked& event) {
  handle(state, events::invalidated{});
  // R1.5: a table that receives misses the changes from here on. If it has missed earlier ones
  // too, the earlier height stays.
  if (state.receives_from && !state.missed_since) state.missed_since = event.height;
}

void handle(table_state& state, const events::column_shared& event) {
  auto& column = state.columns[event.column];
  column.field = event.field;
  if (!event.needs_backfill) return;
  column.backfill = backfill_phase::pending;
  column.awaits_values = state.receives_from.has_value();
}

void handle(table_state& state, const events::backfill_queued& event) {
  state.columns[event.column].backfill = backfill_phase::queued;
}

void handle(table_state& state, const events::catalog_recorded& event) {
  for (auto& [name, column] : state.columns)
    column.recorded = {};
  for (const auto& [name, recorded] : event.columns)
    state.columns[name].recorded = recorded;
}

void handle(table_state& state, const events::columns_doubted& event) {
  state.doubted_columns = event.cause;
}

void handle(table_state& state, const events::definition_recorded& event) {
  state.definition = event.definition;
}

void handle(table_state& state, const events::columns_accepted& event) {
  handle(state, events::catalog_recorded{event.columns});
  state.doubted_columns.clear();
}

void handle(table_state& state, const events::capture_began&) {
  state.sending = sending_phase::capturing;
}

void handle(table_state& state, const events::load_queued& event) {
  state.chain = event.chain;
  state.sending = event.next;
}

void handle(table_state& state, const events::sending_ended&) {
  state.sending = sending_phase::none;
  state.verified.fingerprint.clear();
}

void handle(table_state& state, const events::repair_needed&) {
  if (state.sending == sending_phase::live) state.sending = sending_phase::repairing;
}

void handle(table_state& state, const events::load_finished&) {
  // The differences were counted before the repair, so another comparison must count them
  // again.
  if (state.sending == sending_phase::repairing && state.verified.differences > 0)
    state.verified.suspicion = "it was repaired";
  state.sending = sending_phase::live;
}

void handle(table_state& state, const events::receiving_began& event) {
  handle(state, events::invalidated{});
  state.receives_from = event.height;
  if (event.was_loaded) state.missed_since = event.height;
}

void handle(table_state& state, const events::receiving_ended&) { state.receives_from.reset(); }

void handle(table_state& state, const events::reloaded& event) {
  const bool is_new = state.load_version != event.version;
  state.load_version = event.version;
  if (state.role == table_role::mirror) {
    state.receiving = receiving_phase::live;
    state.first_load = state.first_load.value_or(event.height);
  } else if (is_new) {
    state.receiving = receiving_phase::loading;
    // R1.5: if it has had changes before, that was under other rights or with other columns. An
    // empty `applied_height` compares as less than any height.
    if (!state.missed_since && event.applied_height >= state.receives_from.value_or(0))
      state.missed_since = event.applied_height;
  }
}

void handle(table_state& state, const events::missing_rows_inserted&) {
  if (state.receiving == receiving_phase::loading) state.receiving = receiving_phase::live;
  for (auto& [name, column] : state.columns)
    column.awaits_values = false;
}

void handle(table_state& state, const events::caught_up&) { state.missed_since.reset(); }

/// A catch-up follows the deletes above `missed_since`, and would remove the kept rows again.
/// So that height moves up.
void handle(table_state& state, const events::rows_kept& event) {
  if (state.missed_since) state.missed_since = event.height;
  state.verified.suspicion = "it has rows or values that the chain has removed";
}

void handle(table_state& state, const events::mesh_recovered& event) {
  if (state.role == table_role::application) handle(state, events::invalidated{});
  for (auto* height : {&state.receives_from, &state.first_load, &state.missed_since})
    if (*height > event.height) *height = event.height;
  if (state.role == table_role::application)
    state.verified.suspicion = "the mesh was recovered";
}

void handle(table_state& state, const events::suspected& event) {
  state.verified.suspicion = event.cause;
}

void handle(table_state& state, const events::catalog_seen& event) {
  state.verified.fingerprint = event.fingerprint;
}

void handle(table_state& state, const events::restore_noticed& event) {
  if (!event.receives)
    state.verified.suspicion = "the database was restored from an older copy";
  state.verified.restore_seen = event.operation;
}

void handle(table_state& state, const events::witness_chosen& event) {
  state.verified.witness = event.row;
}

/// A suspicion that arises during the comparison must stay, so the present one moves aside.
void handle(table_state& state, const events::comparison_began& event) {
  auto& verified = state.verified;
  verified.comparisons = std::max(verified.comparisons, event.number);
  if (verified.suspicion.empty()) return;
  verified.comparing = std::exchange(verified.suspicion, {});
  verified.first_valid = verified.comparisons;
  verified.skipped.clear();
}

/// `run` and `verify` can compare a table at the same time, and end in any order. A slow
/// comparison must neither replace the result of one that has read the rows later, nor end a
/// suspicion that a later one has taken over.
void handle(table_state& state, const events::comparison_ended& event) {
  auto& verified = state.verified;
  if (event.accepted) verified.accepted = *event.accepted;
  if (const auto number = event.number) {
    // A higher number is from before the table has left the file.
    if (*number < verified.first_valid || *number > verified.comparisons) return;
    verified.first_valid = *number;
  }
  verified.differences = event.differences;
  verified.skipped = event.skipped;
  verified.compared_ms = event.now_ms;
  if (!event.skipped.empty()) return;
  verified.comparing.clear();
  if (event.differences == 0) state.missed_since.reset();
}

/// The digest of all differences goes too, because it may cover this row.
void handle(table_state& state, const events::row_erased& event) {
  const auto prefix = prefix_of_values(event.key);
  std::istringstream words(std::exchange(state.verified.accepted, {}));
  for (std::string word; words >> word;)
    if (!word.starts_with(prefix) && !word.starts_with(prefix_of_all))
      state.verified.accepted += word + " ";
}

} // namespace

std::string prefix_of_values(const row_key& key) {
  return hash(digest_kind::record, as_bytes(key.hex)).short_hex() + ":";
}

recorded_catalog table_state::catalog() const {
  recorded_catalog all;
  for (const auto& [name, column] : columns)
    if (column.recorded != recorded_column()) all[name] = column.recorded;
  return all;
}

table_state transition(table_state state, const table_event& event) {
  std::visit([&](const auto& content) { handle(state, content); }, event);
  std::erase_if(state.columns,
                [](const auto& column) { return column.second == column_state(); });
  return state;
}

} // namespace tallymesh::tally::sync
