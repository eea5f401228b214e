#include "tools/sync/model/state.hpp"

namespace tallymesh::tally::sync {

namespace {

/// By column.
using stored_cells = std::map<std::string, database::cell>;

/// Calls `visit` with the name and the member of each column of tally_tables.
void each_table_member(auto& state, const auto& visit) {
  visit("role", state.role);
  visit("chain_table", state.chain);
  visit("sql_name", state.sql_name);
  visit("is_created", state.is_created);
  visit("shared_ms", state.shared_ms);
  visit("sending", state.sending);
  visit("receiving", state.receiving);
  visit("load_version", state.load_version);
  visit("receives_from", state.receives_from);
  visit("first_load", state.first_load);
  visit("missed_since", state.missed_since);
  visit("suspicion", state.verified.suspicion);
  visit("comparing", state.verified.comparing);
  visit("skipped", state.verified.skipped);
  visit("accepted", state.verified.accepted);
  visit("differences", state.verified.differences);
  visit("compared_ms", state.verified.compared_ms);
  visit("comparisons", state.verified.comparisons);
  visit("first_valid", state.verified.first_valid);
  visit("fingerprint", state.verified.fingerprint);
  visit("restore_seen", state.verified.restore_seen);
  visit("witness", state.verified.witness.key);
  visit("witness_entry", state.verified.witness.entry);
  visit("doubted_columns", state.doubted_columns);
  visit("definition", state.definition);
}

/// The same for tally_columns.
void each_column_member(auto& column, const auto& visit) {
  visit("field", column.field);
  visit("column_id", column.recorded.identity);
  visit("place", column.recorded.place);
  visit("type_digest", column.recorded.type);
  visit("backfill", column.backfill);
  visit("last_backfilled", column.last_backfilled);
  visit("awaits_values", column.awaits_values);
}

/// NULL is the initial value of each member.
struct member_reader {
  const text_row& row;

  template <class Member>
  void operator()(const char* name, Member& member) const {
    if constexpr (std::is_enum_v<Member>)
      member = enum_named<Member>(row[name]).value_or(Member());
    else if constexpr (std::is_same_v<Member, std::string>)
      member = row[name];
    else if constexpr (std::is_integral_v<Member>)
      member = static_cast<Member>(row.number(name));
    else
      member = row.optional_number(name);
  }
};

struct member_writer {
  stored_cells& cells;

  template <class Member>
  void operator()(const char* name, const Member& member) const {
    if constexpr (std::is_enum_v<Member>)
      cells[name] = text_or_null(name_of(member));
    else if constexpr (std::is_same_v<Member, std::string>)
      cells[name] = text_or_null(member);
    else if constexpr (std::is_integral_v<Member>)
      cells[name] = member ? number_cell(member) : database::cell();
    else
      cells[name] = member ? number_cell(*member) : database::cell();
  }
};

stored_cells cells_of(const table_state& state) {
  stored_cells cells;
  each_table_member(state, member_writer{cells});
  return cells;
}

stored_cells cells_of(const column_state& column) {
  stored_cells cells;
  each_column_member(column, member_writer{cells});
  return cells;
}

/// Writes the key, and those cells of `after` that differ from `before`. No statement if there
/// are none.
statements upsert_changed(const dialect& sql, const std::string& table, const stored_cells& key,
                          const stored_cells& before, const stored_cells& after) {
  std::vector<std::string> names;
  cell_row values;
  for (const auto* cells : {&key, &after})
    for (const auto& [name, content] : *cells)
      if (cells == &key || content.text != before.at(name).text) {
        names.push_back(name);
        values.push_back(content);
      }
  if (names.size() == key.size()) return {};
  return sql.upsert(sql.table(table), names, key.size(), {&values, 1});
}

} // namespace

const table_state& sync_state::table(const std::string& name) const {
  static const table_state initial;
  const auto found = tables.find(name);
  return found == tables.end() ? initial : found->second;
}

std::vector<std::string> sync_state::tables_with(table_role role) const {
  std::vector<std::string> names;
  for (const auto& [name, state] : tables)
    if (state.role == role) names.push_back(name);
  return names;
}

sync_state state_in(const std::vector<text_row>& rows) {
  using enum state_key;
  state_values values;
  for (const auto& row : rows)
    if (const auto key = enum_named<state_key>(row["name"])) values[*key] = row["value"];
  sync_state state{.chain = values[chain],
                   .instance = values[instance],
                   .format = number_in(values[format]),
                   .is_copy = values.contains(is_copy),
                   .was_registered = values.contains(was_registered),
                   .has_read_log = values.contains(has_read_log),
                   .topic_schemas = values[topic_schemas],
                   .applier_mark = values[applier_mark],
                   .diverged_at = values[diverged_at],
                   .promoted_at = values[promoted_at],
                   .recoveries = number_in(values[recoveries]),
                   .keeps_lost_rows = values.contains(keeps_lost_rows),
                   .has_found_lost_rows = values[keeps_lost_rows] == "found",
                   .erased_through = number_in(values[erased_through]),
                   .sender_deletes = delete_limiter::from_text(values[sender_deletes]),
                   .loaded_for = values[loaded_for],
                   .history_for = values[history_for],
                   .position = values[position],
                   .height = number_in(values[height]),
                   .deletes_applied = delete_limiter::from_text(values[deletes_applied])};
  if (values.contains(identity_location))
    state.identity = {values[identity_name], values[identity_lineage],
                      values[identity_location]};
  if (values.contains(local_height)) state.local_height = number_in(values[local_height]);
  return state;
}

std::map<std::string, table_state> table_states_in(const std::vector<text_row>& tables,
                                                   const std::vector<text_row>& columns) {
  std::map<std::string, table_state> states;
  for (const auto& row : tables)
    each_table_member(states[row["local_table"]], member_reader{row});
  for (const auto& row : columns)
    each_column_member(states[row["local_table"]].columns[row["column_name"]],
                       member_reader{row});
  return states;
}

statements store_state(const dialect& sql, const state_values& values) {
  static const std::string columns[] = {"name", "value"};
  statements all;
  std::vector<cell_row> rows;
  for (const auto& [key, content] : values)
    if (content.empty())
      all.push_back(sql.fill("clear_state", {{"name", constant(key)}}));
    else
      rows.push_back({text_or_null(name_of(key)), text_or_null(content)});
  append(all, sql.upsert(sql.table("tally_state"), columns, 1, rows));
  return all;
}

/// The table's own row comes last. So after a crash in between, the event is repeated.
statements store_table_state(const dialect& sql, const std::string& table,
                             const table_state& before, const table_state& after) {
  statements all;
  if (before == after) return all;
  const stored_cells key{{"local_table", text_or_null(table)}};
  for (const auto& [name, column] : before.columns)
    if (!after.columns.contains(name))
      all.push_back(sql.fill(
          "forget_column", {{"table_name", sql.text(table)}, {"column_name", sql.text(name)}}));
  for (const auto& [name, column] : after.columns) {
    auto column_key = key;
    column_key["column_name"] = {database::cell_type::text, name};
    const auto old = before.columns.contains(name) ? before.columns.at(name) : column_state();
    append(all,
           upsert_changed(sql, "tally_columns", column_key, cells_of(old), cells_of(column)));
  }
  // A table whose members all have their initial values needs no row. Its columns have their
  // own.
  if (after == table_state{.columns = after.columns})
    all.push_back(sql.fill("forget_table", {{"table_name", sql.text(table)}}));
  else
    append(all, upsert_changed(sql, "tally_tables", key, cells_of(before), cells_of(after)));
  return all;
}

} // namespace tallymesh::tally::sync
