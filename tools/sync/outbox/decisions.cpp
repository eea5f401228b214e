#include "tools/sync/outbox/decisions.hpp"

#include "messages/base/digest.hpp"
#include "tools/sync/outbox/corrections.hpp"

namespace tallymesh::tally::sync {

namespace {

/// Conditions for entries of the outbox. Each has whole transactions.
struct selected_entries {
  sql_fragment failed = "false", paused = "false";

  sql_fragment either() const { return "(" + failed + " or " + paused + ")"; }
};

result<selected_entries> entries_in(local_database& local, const selection& entries) {
  const auto& sql = local.sql();
  for (const auto number : entries.numbers) {
    TALLYMESH_TRY(const bool is_failed, local.exists("is_failed_entry", {{"number", number}}));
    if (!is_failed)
      return make_error(errc::not_found,
                        "entry " + std::to_string(number)
                            + " is neither refused nor in conflict; see `tally sync status`");
  }
  selected_entries selected;
  if (!entries.numbers.empty())
    selected.failed = sql.fill(
        "is_failed_with",
        {{"chosen", sql.fill("has_numbers", {{"numbers", number_list(entries.numbers)}})}});
  if (!entries.rows.empty()) {
    // A list in SQL cannot be empty, so it begins with a name that nothing has.
    std::set<std::string> tables{""};
    for (const auto& row : entries.rows)
      if (row.hex.empty()) tables.insert(row.table);
    const sql_arguments arguments{
        {"chosen", sql.fill("is_of_rows", {{"targets", sql.text_list(tables)},
                                           {"keys", sql.key_list(entries.rows)}})}};
    selected = {sql.fill("is_failed_with", arguments), sql.fill("is_paused_with", arguments)};
  }
  if (entries.all) selected.failed = sql.fill("is_failed");
  if (entries.local_deletes) selected.paused = sql.fill("is_paused");
  return selected;
}

/// The condition for the rows of the inbox whose deletes are decided. A named row stands for
/// its group. Nothing if no delete of the chain is selected.
result<std::optional<sql_arguments>> chain_deletes_in(local_database& local,
                                                      const selection& entries) {
  const auto& sql = local.sql();
  if (entries.chain_deletes) return std::optional(sql_arguments{{"chosen", "true"}});
  if (entries.rows.empty()) return std::optional<sql_arguments>();
  // The empty names keep the lists from being empty, which SQL does not allow.
  std::set<std::string> tables{""}, groups{""};
  for (const auto& row : entries.rows)
    if (row.hex.empty()) tables.insert(row.table);
  const auto named = sql.fill("is_among_inbox_rows", {{"targets", sql.text_list(tables)},
                                                      {"keys", sql.key_list(entries.rows)}});
  TALLYMESH_TRY(const auto found, local.select("groups_of_inbox_rows", {{"named", named}}));
  for (const auto& row : found)
    groups.insert(row["transaction_id"]);
  return std::optional(sql_arguments{
      {"chosen",
       sql.fill("is_with_inbox_rows", {{"named", named}, {"groups", sql.text_list(groups)}})}});
}

/// What a decision concerns.
struct decision_scope {
  selected_entries selected;
  std::optional<unfinished_transactions> outbox{}; ///< only for a discard, and with triggers
  unfinished_transactions::ids discarded{};
  removals removed{};
};

/// Finds what the decision concerns, and counts the rows that it would remove (R4.4). A retry
/// lets waiting deletes go ahead. A discard gives these up, but removes the local rows that its
/// transactions have added (R1.4).
result<decision_scope> scope_of(local_database& local, const entry_decoder* decoder,
                                const selection& entries, decision choice) {
  decision_scope scope;
  TALLYMESH_TRY(scope.selected, entries_in(local, entries));
  const sql_arguments arguments{{"decided", scope.selected.either()}};
  auto& rows = scope.removed;
  if (choice != decision::discard) {
    TALLYMESH_TRY(rows.on_chain, local.number("count_selected_deletes", arguments));
    TALLYMESH_TRY(const auto chosen, chain_deletes_in(local, entries));
    if (!chosen) return scope;
    TALLYMESH_TRY(const auto counts, local.select("count_waiting_deletes", *chosen));
    rows.local = counts.at(0).number("deletes");
    rows.referenced = counts.at(0).number("referenced");
    return scope;
  }
  TALLYMESH_TRY(rows.local, local.number("count_deletes_behind_entries", arguments));
  TALLYMESH_TRY(const auto kept, chain_deletes_in(local, entries));
  TALLYMESH_TRY(rows.released, kept ? local.number("count_changes_with_deletes", *kept) : 0);
  if (decoder == nullptr || decoder->planned.reads_log()) return scope;
  TALLYMESH_TRY(scope.outbox,
                unfinished_transactions::read(local, *decoder, scope.selected.either()));
  scope.discarded = scope.outbox->with_dependents(scope.outbox->selected());
  const auto totals = scope.outbox->totals_of(scope.discarded);
  rows.dependents = scope.discarded.size() - scope.outbox->selected().size();
  rows.added_rows = totals.added_rows;
  rows.sent_parts = totals.sent_parts;
  rows.omitted = totals.omitted;
  return scope;
}

result<std::uint64_t> mark_entries(local_database& local, const sql_fragment& condition,
                                   decision choice) {
  TALLYMESH_TRY(
      const auto count,
      local.run(local.sql().fill("decide_entries",
                                 {{"condition", condition}, {"decision", constant(choice)}})));
  // The waiting entries become pending too. Otherwise they would still count as held, and a
  // retried entry could wait for one that itself waits for the retried one (R7.2).
  TALLYMESH_CHECK(count > 0 ? local.execute("release_waiting") : result<void>());
  return count;
}

/// Marks the entries of the outbox, and returns their number. Of paused transactions that go
/// on, only the deletes count.
result<std::uint64_t> decide_entries(local_database& local, const decision_scope& concerned,
                                     decision choice) {
  if (concerned.outbox) {
    TALLYMESH_CHECK(concerned.outbox->discard(local, concerned.discarded, choice));
    return concerned.outbox->totals_of(concerned.discarded).entries;
  }
  if (choice == decision::discard) return 0; // with a log, the outbox is empty
  const auto& [failed, paused] = concerned.selected;
  TALLYMESH_TRY(const auto count, mark_entries(local, failed, choice));
  TALLYMESH_TRY(const auto deletes,
                local.number("count_selected_deletes", {{"decided", paused}}));
  TALLYMESH_CHECK(local.execute("confirm_paused", {{"condition", paused}}));
  if (deletes > 0) TALLYMESH_CHECK(local.execute("release_waiting"));
  return count + deletes;
}

/// A person keeps rows that the chain has deleted, so their tables now differ from it. This
/// records that in the state of each such table.
result<void> note_kept_rows(local_database& local, const sql_arguments& chosen) {
  TALLYMESH_TRY(const auto targets, local.select("tables_with_waiting_deletes", chosen));
  TALLYMESH_TRY(const auto state, local.state());
  for (const auto& name : state.tables_with(table_role::application))
    for (const auto& target : targets)
      if (target["chain_table"] == state.table(name).chain) {
        TALLYMESH_CHECK(
            local.change_table(name, table_events::rows_kept{state.local_height.value_or(0)}));
      }
  return {};
}

result<std::uint64_t> decide_chain_deletes(local_database& local, const selection& entries,
                                           decision choice) {
  TALLYMESH_TRY(const auto chosen, chain_deletes_in(local, entries));
  if (!chosen) return 0;
  const auto& sql = local.sql();
  if (choice != decision::discard)
    return local.run(sql.fill("confirm_waiting_deletes", *chosen));
  TALLYMESH_CHECK(note_kept_rows(local, *chosen));
  TALLYMESH_TRY(const auto updated, local.run(sql.fill("keep_reinserted_rows", *chosen)));
  TALLYMESH_TRY(const auto kept, local.run(sql.fill("discard_waiting_deletes", *chosen)));
  if (updated + kept > 0) TALLYMESH_CHECK(local.execute("release_chosen_rows", *chosen));
  return updated + kept;
}

} // namespace

result<waiting_deletes> read_waiting_deletes(local_database& local, bool are_local) {
  constexpr std::size_t version_digits = 32;
  TALLYMESH_TRY(const auto rows, are_local ? local.select("local_deletes_by_table")
                                           : local.select("chain_deletes_by_table"));
  waiting_deletes waiting;
  std::string summary = are_local ? "local" : "chain";
  for (const auto& row : rows) {
    waiting.tables.push_back({row["chain_table"], row.number("deletes"), row.number("newest")});
    waiting.has_referenced = waiting.has_referenced || row.number("referenced") > 0;
    summary += " " + row["chain_table"] + " " + row["deletes"] + " " + row["referenced"] + " "
               + row["checksum"];
  }
  waiting.version =
      "d" + hash(digest_kind::record, as_bytes(summary)).hex().substr(0, version_digits);
  return waiting;
}

result<removals> removals_by(local_database& local, const entry_decoder* decoder,
                             const selection& entries, decision choice) {
  TALLYMESH_TRY(const auto concerned, scope_of(local, decoder, entries, choice));
  return concerned.removed;
}

result<void> note_decision(local_database& local) {
  return local.set_state({{state_key::last_decision, client::new_operation_id()}});
}

result<decided> decide(local_database& local, const entry_decoder* decoder,
                       const selection& entries, decision choice,
                       const std::optional<removals>& confirmed) {
  decided done;
  const auto add = [&](const result<std::uint64_t>& more) -> result<void> {
    if (!more) return more.error();
    done.changes += *more;
    return {};
  };
  const auto mark_all = [&]() -> result<void> {
    TALLYMESH_CHECK(note_decision(local));
    TALLYMESH_TRY(const auto concerned, scope_of(local, decoder, entries, choice));
    done.removed = concerned.removed;
    TALLYMESH_TRY(const auto waiting, entries.deletes_version.empty()
                                          ? waiting_deletes()
                                          : read_waiting_deletes(local, entries.local_deletes));
    if ((confirmed && done.removed != *confirmed) || waiting.version != entries.deletes_version
        || done.removed.dependents > entries.max_dependents)
      return make_error(errc::conflict,
                        "other rows wait now than a moment ago; run the command again");
    TALLYMESH_CHECK(add(decide_entries(local, concerned, choice)));
    if (entries.all && choice != decision::discard) {
      TALLYMESH_CHECK(
          local.execute("release_inbox_rows", {{"status", constant(inbox_status::rejected)}}));
    }
    return add(decide_chain_deletes(local, entries, choice));
  };
  // The applier can add deletes to the inbox at any time, and does not wait for us. So if all
  // of these are selected, we work in a snapshot. In PostgreSQL, we then decide exactly the
  // deletes that we have counted.
  TALLYMESH_CHECK(local.transaction(mark_all, entries.chain_deletes ? "begin_load" : "begin"));
  return done;
}

result<decided> retry_corrected(local_database& local, const entry_decoder& decoder,
                                const selection& entries) {
  decided done;
  const auto retry = [&]() -> result<void> {
    TALLYMESH_CHECK(note_decision(local));
    TALLYMESH_TRY(const auto selected, entries_in(local, entries));
    // The condition finds a transaction through its failed entries, and a correction can drop
    // some of these. So we note the numbers first.
    TALLYMESH_TRY(const auto rows,
                  local.select("numbers_of_entries", {{"condition", selected.failed}}));
    std::vector<std::uint64_t> numbers;
    for (const auto& row : rows)
      numbers.push_back(row.number("number"));
    TALLYMESH_TRY(done.removed.dependents, take_corrections(local, decoder, selected.failed));
    done.changes = numbers.size();
    TALLYMESH_CHECK(in_parts(numbers, [&](const auto& part) {
      return local.execute("decide_entries",
                           {{"condition", local.sql().fill("is_failed_with_numbers",
                                                           {{"numbers", number_list(part)}})},
                            {"decision", constant(decision::retry)}});
    }));
    return local.execute("release_waiting");
  };
  TALLYMESH_CHECK(local.transaction(retry));
  return done;
}

std::string entry_version(const std::string& attempts, const std::string& operation_id) {
  return "v" + attempts + "-" + operation_id;
}

/// The id of the entry's operation, or nothing if the entry no longer has this version. Only
/// the sender lets an entry fail again, so no other version can appear after the check.
static result<std::optional<std::string>>
operation_of_version(local_database& local, std::uint64_t number, const std::string& version) {
  TALLYMESH_TRY(const auto found, local.select("entry_version", {{"number", number}}));
  if (found.empty()
      || entry_version(found.front()["attempts"], found.front()["operation_id"]) != version)
    return std::optional<std::string>();
  return std::optional<std::string>(found.front()["operation_id"]);
}

/// Like `decide`, but returns false instead of an error if the decision is out of date.
static result<bool> decide_if_failed(local_database& local, const entry_decoder* decoder,
                                     const selection& entries, decision choice) {
  const auto done = decide(local, decoder, entries, choice, std::nullopt);
  if (!done && done.error().code != errc::not_found && done.error().code != errc::conflict)
    return done.error();
  return done && done->changes > 0;
}

result<bool> decide_version(local_database& local, const entry_decoder* decoder,
                            std::uint64_t number, const std::string& version, decision choice,
                            std::uint64_t max_dependents) {
  TALLYMESH_TRY(const auto operation, operation_of_version(local, number, version));
  if (!operation) return false;
  const selection entries{.numbers = {number}, .max_dependents = max_dependents};
  if (const auto removed = removals_by(local, decoder, entries, choice);
      removed && removed->omitted > 0)
    return make_error(errc::refused, "the chain has parts of this transaction that cannot be "
                                     "taken back; use `tally sync discard`");
  return decide_if_failed(local, decoder, entries, choice);
}

/// This takes several transactions. If it is interrupted between them, the entries are only
/// retried with their old conditions. If they fail again, a person decides again.
result<bool> replace_version(local_database& local, std::uint64_t number,
                             const std::string& version, const std::string& seen_json) {
  const auto& sql = local.sql();
  TALLYMESH_TRY(const auto operation, operation_of_version(local, number, version));
  if (!operation) return false;
  // A transaction can have several conflicts, which a person decides one after the other. The
  // retry below clears the earlier decisions with the rows that were seen, so we save them
  // first.
  TALLYMESH_TRY(const auto earlier,
                local.select("earlier_replacements", {{"operation", sql.text(*operation)}}));
  std::map<std::uint64_t, std::string> seen_rows{{number, seen_json}};
  for (const auto& row : earlier)
    seen_rows.emplace(row.number("number"), row["chain_row"]);
  TALLYMESH_TRY(const bool was_failed,
                decide_if_failed(local, nullptr, {.numbers = {number}}, decision::retry));
  if (!was_failed) return false;
  for (const auto& [replacing, text] : seen_rows) {
    TALLYMESH_CHECK(local.execute(
        "replace_seen_row", {{"number", replacing}, {"seen", sql.text(sql.portable(text))}}));
  }
  return true;
}

} // namespace tallymesh::tally::sync
