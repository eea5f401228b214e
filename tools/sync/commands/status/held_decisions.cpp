#include "tools/sync/commands/status/held_decisions.hpp"

#include "tools/sync/sources/held_store.hpp"

namespace tallymesh::tally::sync {

namespace {

constexpr char held_version_mark = 'h';

result<waiting_deletes> read_paused_rows(local_database& ours) {
  TALLYMESH_TRY(const auto rows, ours.select("paused_rows_by_table"));
  waiting_deletes paused;
  std::string summary;
  for (const auto& row : rows) {
    paused.tables.push_back({row["chain_table"], row.number("deletes"), row.number("newest")});
    summary += row["chain_table"] + " " + row["deletes"] + " " + row["checksum"] + " ";
  }
  paused.version = "d" + hash(digest_kind::record, as_bytes(summary)).hex().substr(0, 32);
  return paused;
}

/// A condition for tally_held.
result<sql_fragment> selected_rows(local_database& ours, const selection& rows,
                                   decision choice) {
  const auto& sql = ours.sql();
  std::vector<sql_fragment> conditions{"false"};
  if (rows.all) conditions.push_back(sql.fill("is_refused_row", {{"condition", "true"}}));
  if (rows.local_deletes) conditions.push_back(sql.fill("is_paused_row"));
  for (const auto& key : rows.rows) {
    if (key.hex.empty())
      conditions.push_back(sql.fill("is_cause_in_table", key_range_of(sql, key.table)));
    // For a discard, a key names just that row. For a retry, it names all refused and paused
    // rows of its group, since the row goes on only with them (L5).
    else if (choice == decision::discard)
      conditions.push_back(sql.fill("is_held_row", {{"key", sql.text(key.to_text())}}));
    else
      conditions.push_back(sql.fill("is_cause_for_row", {{"key", sql.text(key.to_text())}}));
  }
  for (const auto number : rows.numbers) {
    const auto named = sql.fill("has_numbers", {{"numbers", number_list(std::array{number})}});
    conditions.push_back(sql.fill("is_refused_row", {{"condition", named}}));
    TALLYMESH_TRY(const auto count,
                  ours.number("count_held_causes", {{"condition", conditions.back()}}));
    if (count == 0)
      return make_error(errc::not_found, "entry " + std::to_string(number)
                                             + " is not refused; see `tally sync status`");
  }
  return "(" + join(conditions, std::identity(), " or ") + ")";
}

result<void> mark_rows(local_database& ours, const sql_fragment& condition, decision choice) {
  return ours.execute("decide_held_rows",
                      {{"condition", condition}, {"decision", constant(choice)}});
}

} // namespace

result<void> read_held_status(local_database& ours, status& now) {
  TALLYMESH_TRY(const auto counts, ours.select("count_held_rows"));
  for (const auto& row : counts) {
    auto state = enum_named<entry_status>(row["status"]).value_or(entry_status::waiting);
    // A row that is due waits only for its repair, so it counts like a change that is unsent.
    if (state == entry_status::waiting && row.is_true("is_due")) {
      state = entry_status::pending;
      now.oldest_pending_ms = std::max(now.oldest_pending_ms, row.number("age_ms"));
    }
    now.outbox[state] += row.number("row_count");
  }
  if (counts.empty()) return {};
  TALLYMESH_TRY(const auto refused, ours.select("first_refused_rows"));
  for (const auto& row : refused) {
    const auto request = parse_json(row["request"]);
    now.stuck.push_back({.number = row.number("number"),
                         .reason = row["reason"],
                         .detail = row["detail"],
                         .target = row["chain_table"],
                         .request = request ? *request : json::value(),
                         .on_chain = {},
                         .version = held_version_mark + row["last_change"],
                         .key = row_key::from_text(row["row_key"]),
                         .created_ms = row.number("created_ms")});
  }
  if (now.count(entry_status::paused) > 0) {
    TALLYMESH_TRY(now.local_deletes, read_paused_rows(ours));
  }
  return {};
}

result<bool> has_held_causes(local_database& ours) {
  TALLYMESH_TRY(const auto state, ours.state());
  return state.is_set_up() ? ours.exists("has_held_causes") : false;
}

result<std::uint64_t> held_deletes_sent_by(local_database& ours, const selection& rows,
                                           decision choice) {
  TALLYMESH_TRY(const auto condition, selected_rows(ours, rows, choice));
  return ours.number("count_deletes_in_groups",
                     {{"condition", condition},
                      {"discarded", choice == decision::discard ? condition : "false"}});
}

result<std::uint64_t> decide_held(local_database& ours, const selection& rows, decision choice,
                                  std::optional<std::uint64_t> confirmed) {
  std::uint64_t count = 0;
  const auto mark_all = [&]() -> result<void> {
    // Without `confirmed`, both numbers are 0, and without a version, both versions are empty.
    // So each of the two checks applies only if the caller has asked for it.
    TALLYMESH_TRY(const auto deletes, confirmed ? held_deletes_sent_by(ours, rows, choice) : 0);
    TALLYMESH_TRY(const auto paused,
                  rows.deletes_version.empty() ? waiting_deletes() : read_paused_rows(ours));
    if (deletes != confirmed.value_or(0) || paused.version != rows.deletes_version)
      return make_error(errc::conflict,
                        "other rows wait now than a moment ago; run the command again");
    TALLYMESH_TRY(const auto condition, selected_rows(ours, rows, choice));
    TALLYMESH_TRY(count, ours.number("count_held_causes", {{"condition", condition}}));
    return mark_rows(ours, condition, choice);
  };
  TALLYMESH_CHECK(ours.transaction(mark_all, "begin_load"));
  return count;
}

result<bool> decide_held_version(local_database& ours, std::uint64_t number,
                                 const std::string& version, decision choice) {
  if (!version.starts_with(held_version_mark)) return false;
  const auto& sql = ours.sql();
  const auto named =
      sql.fill("has_version", {{"number", number}, {"version", number_in(version.substr(1))}});
  const auto condition = sql.fill("is_refused_row", {{"condition", named}});
  TALLYMESH_TRY(const auto count, ours.number("count_held_causes", {{"condition", condition}}));
  TALLYMESH_CHECK(mark_rows(ours, condition, choice));
  return count > 0;
}

} // namespace tallymesh::tally::sync
