#include "tools/sync/outbox/decisions.hpp"

#include "messages/base/digest.hpp"

namespace tallymesh::tally::sync {

namespace {

/// Conditions for entries of the outbox.
struct selected_entries {
  std::string decided = "false";
  std::string retried = "false"; ///< the rest of their transactions
};

result<selected_entries> entries_in(local_database& local, const selection& entries) {
  const auto& sql = local.sql();
  if (entries.all) return selected_entries{sql.fill("is_failed")};
  if (entries.numbers.empty()) return selected_entries();
  std::vector<std::string> operations;
  for (const auto number : entries.numbers) {
    TALLYMESH_TRY(const auto found,
                  local.select("operation_of_failed_entry", {{"number", number}}));
    if (found.empty())
      return make_error(errc::not_found,
                        "entry " + std::to_string(number)
                            + " is neither refused nor in conflict; see `tally sync status`");
    operations.push_back(found.front()["operation_id"]);
  }
  const auto transactions =
      sql.fill("is_failed_in_operations", {{"operations", sql.text_list(operations)}});
  if (!entries.only) return selected_entries{transactions};
  return selected_entries{
      sql.fill("is_failed_with_numbers", {{"numbers", number_list(entries.numbers)}}),
      transactions};
}

result<std::uint64_t> mark_entries(local_database& local, const std::string& condition,
                                   decision choice) {
  TALLYMESH_TRY(
      const auto count,
      local.run(local.sql().fill("decide_entries",
                                 {{"condition", condition}, {"decision", constant(choice)}})));
  // These could otherwise wait for the entries that wait for them (R7.2).
  TALLYMESH_CHECK(count > 0 ? local.execute("release_waiting") : result<void>());
  return count;
}

result<void> note_kept_rows(local_database& local) {
  TALLYMESH_TRY(const auto targets, local.select("tables_with_waiting_deletes"));
  TALLYMESH_TRY(const auto state, local.state());
  for (const auto& name : state.tables_with(table_role::application))
    for (const auto& target : targets)
      if (target["chain_table"] == state.table(name).chain) {
        TALLYMESH_CHECK(
            local.change_table(name, table_events::rows_kept{state.local_height.value_or(0)}));
      }
  return {};
}

result<std::uint64_t> decide_chain_deletes(local_database& local, decision choice) {
  const auto& sql = local.sql();
  const bool discards = choice == decision::discard;
  TALLYMESH_CHECK(discards ? note_kept_rows(local) : result<void>());
  TALLYMESH_TRY(const auto count, local.run(discards ? sql.fill("discard_waiting_deletes")
                                                     : sql.fill("confirm_waiting_deletes")));
  TALLYMESH_CHECK(
      local.execute("release_inbox_rows", {{"status", constant(inbox_status::behind)}}));
  return count;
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

result<removals> removals_by(local_database& local, const selection& entries, decision choice) {
  const auto& sql = local.sql();
  TALLYMESH_TRY(const auto selected, entries_in(local, entries));
  const sql_arguments arguments{
      {"decided", selected.decided},
      {"retried", selected.retried},
      {"paused", entries.local_deletes ? sql.fill("is_paused_delete") : "false"}};
  removals rows;
  if (choice == decision::discard) {
    TALLYMESH_TRY(rows.on_chain, local.number("count_deletes_sent_by_discard", arguments));
    TALLYMESH_TRY(rows.local, local.number("count_deletes_behind_entries", arguments));
    return rows;
  }
  TALLYMESH_TRY(rows.on_chain, local.number("count_deletes_sent_by_retry", arguments));
  if (!entries.chain_deletes) return rows;
  TALLYMESH_TRY(const auto counts, local.select("count_waiting_deletes"));
  rows.local = counts.at(0).number("deletes");
  rows.referenced = counts.at(0).number("referenced");
  return rows;
}

result<std::uint64_t> decide(local_database& local, const selection& entries, decision choice,
                             const std::optional<removals>& confirmed) {
  std::uint64_t count = 0;
  const auto add = [&](const result<std::uint64_t>& more) -> result<void> {
    if (!more) return more.error();
    count += *more;
    return {};
  };
  // In a snapshot, so that PostgreSQL decides exactly the rows that it has counted.
  const auto mark_all = [&]() -> result<void> {
    TALLYMESH_TRY(const auto removed, removals_by(local, entries, choice));
    TALLYMESH_TRY(const auto waiting, entries.deletes_version.empty()
                                          ? waiting_deletes()
                                          : read_waiting_deletes(local, entries.local_deletes));
    if ((confirmed && removed != *confirmed) || waiting.version != entries.deletes_version)
      return make_error(errc::conflict,
                        "other rows wait now than a moment ago; run the command again");
    TALLYMESH_TRY(const auto selected, entries_in(local, entries));
    TALLYMESH_CHECK(add(mark_entries(local, selected.decided, choice)));
    TALLYMESH_CHECK(mark_entries(local, selected.retried, decision::retry));
    if (entries.local_deletes) {
      TALLYMESH_CHECK(
          add(mark_entries(local, local.sql().fill("is_paused_delete"),
                           choice == decision::retry ? decision::confirm : choice)));
      TALLYMESH_CHECK(local.execute("release_paused"));
    }
    if (entries.all && choice != decision::discard) {
      TALLYMESH_CHECK(
          local.execute("release_inbox_rows", {{"status", constant(inbox_status::rejected)}}));
    }
    if (entries.incomplete) {
      TALLYMESH_CHECK(add(local.run(local.sql().fill("release_incomplete_rows"))));
    }
    return entries.chain_deletes ? add(decide_chain_deletes(local, choice)) : result<void>();
  };
  TALLYMESH_CHECK(local.transaction(mark_all, "begin_load"));
  return count;
}

std::string entry_version(const std::string& attempts, const std::string& operation_id) {
  return "v" + attempts + "-" + operation_id;
}

/// Its operation, if the entry has this version. Only the sender lets an entry fail again, so
/// no other version can appear after the check.
static result<std::optional<std::string>>
operation_of_version(local_database& local, std::uint64_t number, const std::string& version) {
  TALLYMESH_TRY(const auto found, local.select("entry_version", {{"number", number}}));
  if (found.empty()
      || entry_version(found.front()["attempts"], found.front()["operation_id"]) != version)
    return std::optional<std::string>();
  return std::optional<std::string>(found.front()["operation_id"]);
}

static result<bool> decide_if_failed(local_database& local, const selection& entries,
                                     decision choice) {
  const auto count = decide(local, entries, choice, std::nullopt);
  if (!count && count.error().code != errc::not_found) return count.error();
  return count && *count > 0;
}

result<bool> decide_version(local_database& local, std::uint64_t number,
                            const std::string& version, decision choice) {
  TALLYMESH_TRY(const auto operation, operation_of_version(local, number, version));
  if (!operation) return false;
  return decide_if_failed(local, {.numbers = {number}}, choice);
}

/// If it ends halfway, the entries are only retried, and a person decides again.
result<bool> replace_version(local_database& local, std::uint64_t number,
                             const std::string& version, const std::string& seen_json) {
  const auto& sql = local.sql();
  TALLYMESH_TRY(const auto operation, operation_of_version(local, number, version));
  if (!operation) return false;
  TALLYMESH_TRY(const auto earlier,
                local.select("earlier_replacements", {{"operation", sql.text(*operation)}}));
  std::map<std::uint64_t, std::string> seen_rows{{number, seen_json}};
  for (const auto& row : earlier)
    seen_rows.emplace(row.number("number"), row["chain_row"]);
  TALLYMESH_TRY(const bool was_failed,
                decide_if_failed(local, {.numbers = {number}}, decision::retry));
  if (!was_failed) return false;
  for (const auto& [replacing, text] : seen_rows) {
    TALLYMESH_CHECK(
        local.execute("replace_seen_row", {{"number", replacing}, {"seen", sql.text(text)}}));
  }
  return true;
}

} // namespace tallymesh::tally::sync
