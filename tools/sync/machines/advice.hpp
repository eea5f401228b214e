// The codes of all that `tally sync` advises: failed preconditions, the commands that its
// screens offer, and errors that say what to do. Scripts and tests rely on their names, so a
// text can be reworded, but other advice needs a new code. tests/documents/advice_test.py fails
// for a code that no test follows. Value types; any thread.
#pragma once

#include "tools/sync/machines/rows.hpp"

#include <string_view>
#include <vector>

namespace tallymesh::tally::sync {

// One list for the enum and its names, which are too many to keep in the same order by hand.
// clang-format off
#define TALLYMESH_SYNC_ADVICE(X)                                                               \
  /* Rights */                                                                                 \
  X(missing_scope) X(may_not_read) X(may_not_store) X(unchecked_conflicts) X(unreadable_gaps)  \
  X(unacknowledged_deliveries) X(hidden_key) X(hidden_field) X(undecryptable_field)            \
  X(missing_grants) X(lost_grant) X(set_up_refused) X(row_security) X(invisible_foreign_keys)  \
  X(hidden_constraints) X(unlisted_functions)                                                  \
  /* Tables */                                                                                 \
  X(no_chain_table) X(no_local_table) X(view_or_parent) X(view_or_virtual_table) X(not_innodb) \
  X(name_changed_meaning) X(mirror_name_taken) X(mirror_is_referenced) X(mirror_in_view)       \
  X(uncaptured_cascade) X(unlisted_triggers) X(trigger_without_rollback)                       \
  X(trigger_sets_column) X(no_key_range) X(unaccepted_key_range) X(sequence_increment)         \
  X(auto_increment) X(no_key_generator)                                                        \
  /* Columns */                                                                                \
  X(no_shared_column) X(doubted_columns) X(column_without_field) X(no_such_column)             \
  X(no_such_field) X(invalid_mapping) X(irreversible_mapping) X(encrypted_constant)            \
  X(personal_constant) X(mapped_row_id) X(long_column_name) X(unsuitable_type)                 \
  X(missing_time_zone) X(unerasable_column) X(unmapped_key) X(key_not_unique) X(inexact_key)   \
  X(money_decimals)                                                                            \
  /* The log */                                                                                \
  X(no_log) X(log_encoding) X(standby_server) X(wal_level) X(synchronous_standbys)             \
  X(no_room_for_slot) X(unlimited_log) X(no_logical_messages) X(publication_refuses_writes)    \
  X(needless_conflict_rule) X(several_writers) X(overwrites_other_writers) X(capture_triggers) \
  X(replica_triggers) X(triggers_need_grant) X(unenforced_key) X(unlogged_table)               \
  X(generated_column) X(virtual_identity) X(partitions_without_key) X(identity_lacks_key)      \
  /* Kafka */                                                                                  \
  X(record_encoding) X(no_change_events) X(events_without_position) X(unreadable_record)       \
  X(events_from_chain) X(keyless_partitions) X(unknown_placeholder) X(bytes_as_text)           \
  X(rounded_decimals) X(inexact_intervals) X(rounded_times) X(unshareable_column)              \
  /* The database and its state */                                                             \
  X(no_database) X(not_set_up) X(other_mesh) X(later_release) X(unusable_state_file)           \
  X(state_of_other_user) X(service_name_taken) X(unsafe_script) X(database_is_copy)            \
  X(other_log) X(other_cluster) X(foreign_position) X(foreign_topic_position)                  \
  X(mirrors_with_lost_rows) X(topics_with_lost_rows) X(lost_files)                             \
  /* Single changes */                                                                         \
  X(duplicate_key) X(unreadable_change) X(erasure_without_event)                               \
  /* See `advised_commands` */                                                                 \
  X(retry_entry) X(retry_corrected) X(retry_keeping_local) X(retry_overwriting)                \
  X(discard_entry) X(confirm_local_deletes) X(discard_local_deletes) X(confirm_chain_deletes)  \
  X(discard_chain_deletes) X(discard_erased_deletes) X(overrule_chain) X(list_lost_rows)       \
  X(discard_lost_rows) X(finish_load) X(list_differences) X(end_suspicion) X(draft_contract)   \
  X(accept_schema) X(accept_except) X(accept_creating) X(repair_database) X(repair_chain)      \
  X(accept_differences) X(undo_copies) X(undo_since) X(send_restored)
// clang-format on

#define TALLYMESH_ENUMERATOR(code) code,
#define TALLYMESH_QUOTED(code) #code,
enum class advice { TALLYMESH_SYNC_ADVICE(TALLYMESH_ENUMERATOR) };
inline auto names_of(advice) { return std::vector{TALLYMESH_SYNC_ADVICE(TALLYMESH_QUOTED)}; }
#undef TALLYMESH_QUOTED
#undef TALLYMESH_ENUMERATOR
#undef TALLYMESH_SYNC_ADVICE

/// What is wrong, with the remedy if there is one.
struct advised_text {
  advice code;
  std::string text;

  bool operator==(const advised_text&) const = default;
};

/// An error whose text says what to do. Its reason is the name of the code.
inline error advised_error(errc kind, advice code, std::string text) {
  return {kind, std::move(text), name_of(code)};
}
/// Nothing if its reason is no code of advice.
inline std::optional<advice> advice_of(const error& failure) {
  return enum_named<advice>(failure.reason);
}

/// A screen prints it as `tally sync NAME FILE OPTIONS   # EFFECT`.
struct advised_command {
  advice code;
  std::string_view name, options, effect;
};
inline constexpr advised_command advised_commands[] = {
    {advice::retry_entry, "retry", " NUMBER", "the cause is gone"},
    {advice::retry_corrected, "retry", " NUMBER --corrected",
     "the application has corrected the row"},
    {advice::retry_keeping_local, "retry", " NUMBER --keep-local",
     "in a conflict, the changed fields win"},
    {advice::retry_overwriting, "retry", " NUMBER --overwrite",
     "all fields of the local row win"},
    {advice::discard_entry, "discard", " NUMBER", "give the change up"},
    {advice::confirm_local_deletes, "retry", " --deletes --from local",
     "delete them for all organisations"},
    {advice::discard_local_deletes, "discard", " --deletes --from local",
     "keep them on the chain"},
    {advice::confirm_chain_deletes, "retry", " --deletes --from chain", "delete them here too"},
    {advice::discard_chain_deletes, "discard", " --deletes --from chain", "keep them here"},
    {advice::discard_erased_deletes, "discard", " --deletes --from chain",
     "keep them here; the erased ones stay empty"},
    {advice::overrule_chain, "verify", " --repair-from local --row ",
     "replace or delete that row on the chain"},
    {advice::list_lost_rows, "verify", "", "lists the rows that differ from the chain"},
    {advice::discard_lost_rows, "discard", " --lost", "loads the mirrors from the chain"},
    {advice::finish_load, "run", "", "does that"},
    {advice::list_differences, "verify", "", "lists the differences"},
    {advice::end_suspicion, "verify", " --accept", "stops this report"},
    {advice::draft_contract, "draft", "", "writes the next version of the contract"},
    {advice::accept_schema, "accept", "", "shares what the contract has"},
    {advice::accept_except, "accept", " --except NAME", "keeps a table or TABLE.COLUMN local"},
    {advice::accept_creating, "accept", " --create",
     "only if no migration will add what is missing"},
    {advice::repair_database, "verify", " --repair-from chain", "change the database"},
    {advice::repair_chain, "verify", " --repair-from local", "change the chain"},
    {advice::accept_differences, "verify", " --accept", "leave both as they are"},
    {advice::undo_copies, "undo", " COPY...", "these"},
    {advice::undo_since, "undo", " --since COPY", "this one and all newer ones"},
    {advice::send_restored, "verify", " --repair-from local", "sends the rows that differ"},
};

} // namespace tallymesh::tally::sync
