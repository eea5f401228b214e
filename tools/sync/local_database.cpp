#include "tools/sync/local_database.hpp"

#include <charconv>
#include <sstream>

namespace tallymesh::tally::sync {

std::string is_unsent() { return status_in(entry_status::pending, entry_status::loading); }
std::string is_failed() { return status_in(entry_status::refused, entry_status::conflict); }
std::string is_unfinished() {
  using enum entry_status;
  return status_in(pending, loading, paused, waiting, refused, conflict);
}

/// With a range, no planner prefers the primary key and reads all other entries.
std::string oldest_with(entry_status status, std::size_t count) {
  return "status between " + constant(status) + " and " + constant(status)
         + " order by status, number limit " + std::to_string(count);
}

database::cell text_or_null(std::string text) {
  return {text.empty() ? database::cell_type::null : database::cell_type::text,
          std::move(text)};
}

database::cell number_cell(std::uint64_t number) {
  return {database::cell_type::number, std::to_string(number)};
}

std::uint64_t number_in(std::string_view text) {
  std::uint64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

std::string sync_state::text(const std::string& name) const {
  return contains(name) ? at(name) : "";
}

std::uint64_t sync_state::number(const std::string& name) const {
  return number_in(text(name));
}

delete_meter sync_state::meter(const std::string& name) const {
  delete_meter deletes;
  std::istringstream(text(name)) >> deletes.interval >> deletes.current >> deletes.previous;
  return deletes;
}

std::map<std::string, std::string> sync_state::below(const std::string& prefix) const {
  std::map<std::string, std::string> found;
  for (auto each = lower_bound(prefix); each != end() && each->first.starts_with(prefix);
       ++each)
    found[each->first.substr(prefix.size())] = each->second;
  return found;
}

result<local_database> local_database::open(const settings& file) {
  if (file.files)
    return make_error(errc::bad_config,
                      file.path
                          + " names no database; for files, use check, run, status or remove");
  TALLYMESH_TRY(const auto password, database::password_in(file.password_file));
  local_database opened;
  TALLYMESH_TRY(opened.session_, database::open_session(file.connection, password));
  TALLYMESH_TRY(opened.dialect_, dialect::open(*opened.session_));
  return opened;
}

result<void> local_database::run_all(const statements& all) {
  for (const auto& each : all) {
    TALLYMESH_CHECK(run(each));
  }
  return {};
}

result<std::vector<text_row>> local_database::rows(const std::string& query) {
  TALLYMESH_TRY(auto found, rows_of(*session_, query));
  for (auto& row : found)
    for (auto& text : row)
      text = sql().restored(text);
  return found;
}

result<std::uint64_t> local_database::number(const std::string& query) {
  TALLYMESH_TRY(const auto found, rows(query));
  return found.empty() ? 0 : number_in(found[0][0]);
}

result<bool> local_database::has(const std::string& source) {
  TALLYMESH_TRY(const auto found, number("select 1 from " + source + " limit 1"));
  return found == 1;
}

result<void> local_database::upsert(const std::string& sql_name,
                                    std::span<const std::string> columns,
                                    std::size_t key_columns, std::span<const cell_row> all) {
  return sql().insert(
      *session_, sql_name + " (" + join(columns, identifier) + ")", all,
      sql().on_duplicate(columns.first(key_columns), columns.subspan(key_columns)));
}

result<void> local_database::transaction(const std::function<result<void>()>& work,
                                         const statements& begin) {
  auto done = run_all(begin.empty() ? statements{sql().words.begin} : begin);
  if (done) done = work();
  if (done) done = run_all({"commit"});
  if (!done) std::ignore = run("rollback");
  return done;
}

result<std::optional<std::string>>
local_database::attempt(const std::function<result<void>()>& work) {
  TALLYMESH_CHECK(run("savepoint tally"));
  const auto done = work();
  // An index, a check or a trigger can answer one row with any error.
  if (!done && (done.error().code == errc::overloaded || !run("rollback to savepoint tally")))
    return done.error();
  TALLYMESH_CHECK(run("release savepoint tally"));
  return done ? std::nullopt : std::optional(done.error().context);
}

result<sync_state> local_database::state() {
  sync_state found;
  if (!has_state_) {
    TALLYMESH_TRY(const auto table, describe_ours("tally_state"));
    if (table.columns.empty()) return found;
    if (table.is_foreign) // R5.1: its owner could make us run anything
      return make_error(errc::bad_config,
                        table.sql_name
                            + " belongs to another user; connect as that user, or give "
                              "this one a schema of its own");
    has_state_ = true;
  }
  TALLYMESH_TRY(const auto all, rows("select name, value from " + sql().state));
  for (const auto& row : all)
    found[row[0]] = row[1];
  return found;
}

std::string local_database::state_statement(const std::string& name,
                                            const std::string& content) const {
  static const std::string columns[] = {"name", "value"};
  if (content.empty())
    return "delete from " + sql().state + " where name = " + sql().text(name);
  return "insert into " + sql().state + " values (" + sql().text(name) + ", "
         + sql().text(content) + ")" + sql().on_duplicate({columns, 1}, {columns + 1, 1});
}

result<void> local_database::set_state(const std::string& name, const std::string& content) {
  return run_all({state_statement(name, content)});
}

result<void> local_database::set_meter(const std::string& name, const delete_meter& deletes) {
  return set_state(name, std::to_string(deletes.interval) + " "
                             + std::to_string(deletes.current) + " "
                             + std::to_string(deletes.previous));
}

result<void> local_database::note_kept_rows(const std::string& table) {
  TALLYMESH_TRY(const auto now, state());
  if (now.contains(state_key::missed + table)) {
    TALLYMESH_CHECK(set_state(state_key::missed + table, now.text(state_key::local_height)));
  }
  return suspect(table, "it has rows or values that the chain has removed");
}

result<void> local_database::append_to_inbox(std::span<const row_change> changes) {
  std::vector<cell_row> all;
  for (const auto& change : changes) {
    TALLYMESH_INVARIANT(change.action != change_action::upsert);
    all.push_back({text_or_null(change.key.table), text_or_null(change.key.to_text()),
                   text_or_null(name_of(change.action)),
                   text_or_null(join(change.fields, std::identity(), " ")),
                   number_cell(change.was_erased ? 1 : 0), text_or_null(change.transaction),
                   text_or_null(name_of(change.status)),
                   text_or_null(name_of(change.confirmed)),
                   text_or_null(valid_utf8(change.problem))});
  }
  return sql().insert(*session_,
                      sql().inbox
                          + " (chain_table, row_key, action, fields, was_erased, "
                            "transaction_id, status, confirmed, problem)",
                      all);
}

} // namespace tallymesh::tally::sync
