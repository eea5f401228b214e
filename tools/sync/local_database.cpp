#include "tools/sync/local_database.hpp"

#include "tools/common/mesh.hpp"
#include "tools/sync/planning/formats.hpp"
#include "tools/sync/statement_watch.hpp"

#include <sys/stat.h>
#include <unistd.h>

namespace tallymesh::tally::sync {

static result<void> check_format(std::uint64_t format) {
  if (format < first_service_format)
    return make_error(errc::bad_config,
                      "the tables tally_* of this database have the unknown format "
                          + std::to_string(format));
  if (format <= first_service_format + service_format_changes().size()) return {};
  return advised_error(errc::bad_config, advice::later_release,
                       "a later release than " + this_release().name
                           + " has converted the tables tally_* of this "
                             "database; install that release again");
}

result<local_database> local_database::open(const settings& file) {
  if (file.files || file.writes_kafka())
    return advised_error(
        errc::bad_config, advice::no_database,
        file.path
            + " names no database; for files and topics, use check, run, status or remove");
  TALLYMESH_TRY(const auto password, database::password_in(file.password_file));
  TALLYMESH_TRY(
      auto session,
      database::open_session(file.kafka ? "sqlite3://:memory:" : file.connection, password));
  TALLYMESH_TRY(auto opened, open(std::move(session)));
  if (file.has_state_file()) TALLYMESH_CHECK(opened.keep_state_apart(file, /*creates=*/false));
  if (!file.kafka) return opened;
  TALLYMESH_TRY(auto topics, kafka::topic_catalog::open(file));
  TALLYMESH_TRY(const auto state, opened.state());
  opened.topics_ = std::make_unique<kafka::topic_catalog>(std::move(topics));
  opened.topics_->start_survey(state.topic_schemas);
  return opened;
}

/// An administrator may try `run` as root before the service starts. The service could not
/// write a state file that belongs to root.
static void give_to_owner_of_folder(const std::filesystem::path& file) {
  struct stat folder {};
  // With "." in front, a bare file name has a parent too.
  if (::geteuid() == 0 && ::stat(("." / file).parent_path().c_str(), &folder) == 0)
    std::ignore = ::lchown(file.c_str(), folder.st_uid, folder.st_gid);
}

result<void> local_database::keep_state_apart(const settings& file, bool creates) {
  const auto path = file.state_path().string();
  std::error_code unknown;
  const bool is_missing = !std::filesystem::exists(path, unknown) && !unknown;
  auto session =
      database::open_session("sqlite3://" + (is_missing && !creates ? ":memory:" : path), "");
  if (!session)
    return advised_error(errc::bad_config, advice::unusable_state_file,
                         session.error().context
                             + "; `state_file` in [database] can name another place");
  if (is_missing && creates) give_to_owner_of_folder(path);
  TALLYMESH_TRY(auto opened, open(std::move(*session)));
  state_file_ = std::make_unique<local_database>(std::move(opened));
  return {};
}

result<local_database> local_database::open(std::unique_ptr<database::session> session) {
  local_database opened;
  opened.session_ = watched(std::move(session));
  TALLYMESH_TRY(opened.dialect_, dialect::open(*opened.session_));
  return opened;
}

result<void> local_database::run_all(const statements& all) {
  for (const auto& statement : all) {
    TALLYMESH_CHECK(run(statement));
  }
  return {};
}

result<void> local_database::execute(std::string_view section, const sql_arguments& arguments) {
  return run_all(sql().script(section, arguments));
}

result<void> local_database::write_rows(std::string_view section,
                                        const sql_arguments& arguments) {
  return session_->execute_all(sql().for_application({sql().fill(section, arguments)}));
}

result<std::vector<text_row>> local_database::select(std::string_view section,
                                                     const sql_arguments& arguments) {
  TALLYMESH_TRY(auto rows, rows_of(*session_, sql().fill(section, arguments)));
  for (auto& row : rows)
    for (auto& text : row.texts)
      text = sql().restored(text);
  return rows;
}

result<void> local_database::each_row(std::string_view section, const sql_arguments& arguments,
                                      const database::session::row_visitor& visit) {
  TALLYMESH_CHECK(session_->execute(sql().fill(section, arguments), visit));
  return {};
}

result<std::uint64_t> local_database::number(std::string_view section,
                                             const sql_arguments& arguments) {
  TALLYMESH_TRY(const auto texts, first_column_of(*session_, sql().fill(section, arguments)));
  return texts.empty() ? 0 : number_in(texts.front());
}

result<bool> local_database::exists(std::string_view section, const sql_arguments& arguments) {
  TALLYMESH_TRY(const auto texts, first_column_of(*session_, sql().fill(section, arguments)));
  return !texts.empty();
}

result<void> local_database::check_shape(const local_table& table) {
  const auto query =
      sql().fill("shape_of_table", {{"table_name", sql().quoted(table.name)},
                                    {"table_literal", sql().quoted(table.sql_name.text())},
                                    {"mark", sql().quoted(derived_name(table.name))}});
  TALLYMESH_TRY(auto present, first_column_of(*session_, query));
  // In PostgreSQL, the query returns a row for the table, each partition and each column, with
  // their ids. The other databases have no such ids, so `expected` is empty. They return one
  // text, with which the `definition` of an unchanged table begins.
  auto expected = table.parts;
  for (const auto& column : table.columns)
    if (!column.identity.empty()) expected.push_back(column.identity + " " + column.name);
  if (expected.empty() && present.size() == 1 && table.definition.starts_with(present.front()))
    return {};
  std::ranges::sort(present);
  std::ranges::sort(expected);
  if (!expected.empty() && present == expected) return {};
  return make_error(errc::expired, "the definition of " + table.name + " has changed");
}

/// MariaDB and MySQL tell only the second in which a table was last altered. A second change
/// within that second would leave the `definition` as it is. So this polls until that second
/// has passed.
result<void> local_database::settle_definition(const local_table& table) {
  using namespace std::chrono_literals;
  const auto query = sql().fill("was_just_altered", {{"table_name", sql().quoted(table.name)}});
  if (query.empty()) return {};
  poll_until(2s, 50ms, [&] {
    const auto rows = first_column_of(*session_, query);
    return !rows || rows->empty();
  });
  return check_shape(table);
}

/// Runs the statements of a section, and ignores errors, because old servers do not know all
/// settings.
void local_database::try_all(std::string_view section) {
  for (const auto& statement : sql().script(section))
    std::ignore = run(statement);
}

result<void> local_database::while_idle(const std::function<result<void>()>& work) {
  try_all("allow_idleness");
  const auto done = work();
  limit_idleness();
  return done;
}

result<void> local_database::transaction(const std::function<result<void>()>& work,
                                         std::string_view begin) {
  auto done = execute(begin);
  if (done) done = work();
  if (done) done = run_all({"commit"});
  if (!done) std::ignore = run("rollback");
  return done;
}

result<std::optional<std::string>>
local_database::attempt(const std::function<result<void>()>& work) {
  TALLYMESH_CHECK(run("savepoint tally"));
  const auto done = work();
  // An index, a check or a trigger can refuse one row with any kind of error. So each error
  // counts as a reason, except `overloaded`, which the caller may retry.
  if (!done) {
    if (done.error().code == errc::overloaded) return done.error();
    if (const auto undone = run("rollback to savepoint tally"); !undone)
      return make_error(done.error().code,
                        done.error().context
                            + ", and then the transaction was lost: " + undone.error().context);
  }
  TALLYMESH_CHECK(run("release savepoint tally"));
  return done ? std::nullopt : std::optional(done.error().context);
}

result<bool> local_database::can_evaluate(const sql_fragment& table,
                                          const sql_fragment& condition) {
  result<bool> queried = false;
  // In PostgreSQL, a statement that fails would spoil the caller's transaction. So it runs
  // within a savepoint, and `queried` keeps the kind of its error.
  TALLYMESH_CHECK(attempt([&]() -> result<void> {
    queried = exists("has_matching_rows", {{"table", table}, {"condition", condition}});
    return queried ? result<void>() : queried.error();
  }));
  if (!queried && queried.error().code != errc::refused) return queried.error();
  return queried.has_value();
}

result<sync_state> local_database::state() {
  if (state_file_) return state_file_->state();
  if (!has_state_) {
    TALLYMESH_TRY(const auto table, describe_ours("tally_state"));
    if (table.columns.empty()) return sync_state();
    if (table.is_foreign) // R5.1: its owner could make us run anything
      return advised_error(errc::bad_config, advice::state_of_other_user,
                           table.sql_name.text()
                               + " belongs to another user; connect as that user, or give "
                                 "this one a schema of its own");
    has_state_ = true;
  }
  TALLYMESH_TRY(const auto values, select("read_state"));
  auto stored = state_in(values);
  if (!stored.is_set_up()) return stored;
  TALLYMESH_CHECK(check_format(stored.format));
  TALLYMESH_TRY(const auto tables, select("read_table_states"));
  TALLYMESH_TRY(const auto columns, select("read_column_states"));
  stored.tables = table_states_in(tables, columns);
  return stored;
}

result<void> local_database::change_table(const std::string& table, const table_event& event) {
  if (state_file_) return state_file_->change_table(table, event);
  const sql_arguments arguments{{"table_name", sql().text(table)}};
  TALLYMESH_TRY(const auto rows, select("lock_table_state", arguments));
  TALLYMESH_TRY(const auto columns, select("read_columns_of_table", arguments));
  const auto before = table_states_in(rows, columns)[table];
  return run_all(store_table_state(sql(), table, before, transition(before, event)));
}

result<void> local_database::append_to_inbox(std::span<const row_change> changes) {
  std::vector<cell_row> all;
  for (const auto& change : changes) {
    // An upsert needs its values, and the inbox stores none (R2.6).
    TALLYMESH_INVARIANT(change.action != change_action::upsert);
    all.push_back({text_or_null(change.key.table),
                   text_or_null(change.key.to_text()),
                   text_or_null(name_of(change.action)),
                   text_or_null(join(change.fields, std::identity(), " ")),
                   number_cell(change.was_erased ? 1 : 0),
                   text_or_null(change.transaction),
                   text_or_null(name_of(change.status)),
                   text_or_null(name_of(change.confirmed)),
                   text_or_null(sql().portable(change.problem)),
                   number_cell(change.replaced),
                   number_cell(change.weight),
                   number_cell(change.time_ms),
                   text_or_null(change.identities.empty() ? "" : *change.identities.begin()),
                   text_or_null(change.origin.to_text()),
                   number_cell(change.has_left ? 1 : 0),
                   number_cell(change.was_deleted ? 1 : 0),
                   text_or_null(change.deleted_by),
                   number_cell(change.is_emptied ? 1 : 0),
                   number_cell(change.is_beyond_retry ? 1 : 0),
                   text_or_null(change.identity)});
  }
  return sql().load(
      *session_,
      sql().table("tally_inbox")
          + " (chain_table, row_key, action, fields, was_erased, "
            "transaction_id, status, confirmed, problem, replaced, weight, "
            "changed_ms, link, origin_key, "
            "has_left, was_deleted, deleted_by, is_emptied, is_beyond_retry, row_identity)",
      all);
}

} // namespace tallymesh::tally::sync
