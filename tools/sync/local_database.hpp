// The organisation's database: a session with its dialect, and the state of the
// synchronisation. Errors are those of database::session. One thread.
//
// It stands for up to three things. Normally our tables `tally_*` are in the application's
// database, so that they commit together with its rows. With a log, they can be in a file of
// SQLite instead, and with Kafka the catalog comes from topics. So use `ours()` for statements
// on our tables. `state`, `set_state` and `change_table` do that by themselves.
#pragma once

#include "tools/sync/kafka/topic_catalog.hpp"
#include "tools/sync/machines/entry.hpp"
#include "tools/sync/machines/inbox.hpp"
#include "tools/sync/planning/plan.hpp"

namespace tallymesh::tally::sync {

class local_database {
public:
  /// Errors: bad_config, not_found, unavailable.
  static result<local_database> open(const settings& file);
  static result<local_database> open(std::unique_ptr<database::session> session);

  /// Puts our tables into the file of the state, as the log needs it. A missing file counts as
  /// an empty one, unless `creates`.
  result<void> keep_state_apart(const settings& file, bool creates);
  /// The database that has our tables.
  local_database& ours() { return state_file_ ? *state_file_ : *this; }

  const dialect& sql() const { return *dialect_; }
  database::session& session() { return *session_; }
  /// A table of the application.
  result<local_table> describe(const std::string& table) {
    if (topics_) return topics_->describe(table);
    return sql().describe(*session_, table, dialect::lookup::search_path);
  }
  result<std::vector<std::string>> table_names() {
    return topics_ ? topics_->tables() : sql().tables(*session_);
  }
  /// Only if the file reads Kafka. The session then has an empty database.
  kafka::topic_catalog& topics() { return *topics_; }
  bool has_topics() const { return topics_ != nullptr; }
  /// A table that we create.
  result<local_table> describe_ours(const std::string& table) {
    return sql().describe(*session_, table, dialect::lookup::own_schema);
  }

  /// Returns the number of rows that it has written.
  result<std::uint64_t> run(const sql_fragment& statement) {
    return session_->execute(statement);
  }
  result<void> run_all(const statements& all);
  /// R3.1: for a source that finds columns by their names. Errors: expired, if the table has
  /// another definition or other partitions now.
  result<void> check_shape(const local_table& table);
  /// Returns when each further change will give the table another `definition`. Errors: as
  /// above.
  result<void> settle_definition(const local_table& table);
  result<void> carry_out(const set_up_step& step) {
    return (step.is_for_our_tables() ? ours() : *this).run_all(step.sql);
  }

  // --- Each of these runs a section of the files in sql/.

  result<void> execute(std::string_view section, const sql_arguments& arguments = {});
  /// For a statement that writes to a table of the application; see dialect::for_application.
  result<void> write_rows(std::string_view section, const sql_arguments& arguments);
  result<std::vector<text_row>> select(std::string_view section,
                                       const sql_arguments& arguments = {});
  /// Without keeping the rows. Their texts still need dialect::restored.
  result<void> each_row(std::string_view section, const sql_arguments& arguments,
                        const database::session::row_visitor& visit);
  /// The first value of the first row; 0 if there is none.
  result<std::uint64_t> number(std::string_view section, const sql_arguments& arguments = {});
  result<bool> exists(std::string_view section, const sql_arguments& arguments = {});

  /// The server then ends the session of a frozen process, which releases its locks.
  void limit_idleness() { try_all("limit_idleness"); }
  /// Lifts that limit while `work` uses other sessions, and this one is idle.
  result<void> while_idle(const std::function<result<void>()>& work);

  // --- Transactions

  /// Commits if `work` succeeds, and rolls back otherwise. `begin`: a section.
  result<void> transaction(const std::function<result<void>()>& work,
                           std::string_view begin = "begin");
  /// Within a transaction: undoes only `work` if it fails, and returns the reason. Errors:
  /// overloaded, or the transaction is lost. It cannot be nested.
  result<std::optional<std::string>> attempt(const std::function<result<void>()>& work);
  /// Within a transaction. False if the condition has a value that its column cannot hold, such
  /// as a partner's key with a character that the encoding lacks. No row satisfies it then.
  result<bool> can_evaluate(const sql_fragment& table, const sql_fragment& condition);

  // --- Our tables

  /// Empty before the set-up. Errors: also bad_config, if our tables belong to another user, or
  /// have a format that this release does not know.
  result<sync_state> state();
  result<void> set_state(const state_values& values) {
    return ours().run_all(store_state(ours().sql(), values));
  }
  /// Within a transaction, the table's state stays locked until its end.
  result<void> change_table(const std::string& table, const table_event& event);
  /// R6.1: the table counts as unverified until it has been compared.
  result<void> suspect(const std::string& table, std::string cause) {
    return change_table(table, table_events::suspected{std::move(cause)});
  }

  result<void> append_to_inbox(std::span<const row_change> changes);

private:
  void try_all(std::string_view section);

  std::unique_ptr<database::session> session_;
  std::unique_ptr<dialect> dialect_;
  std::unique_ptr<local_database> state_file_;
  std::unique_ptr<kafka::topic_catalog> topics_;
  bool has_state_ = false;
};

/// Clang 14 cannot compile std::ranges::subrange.
template <class Iterator>
struct part_of_range {
  Iterator first, last;
  Iterator begin() const { return first; }
  Iterator end() const { return last; }
  std::size_t size() const { return static_cast<std::size_t>(std::distance(first, last)); }
};

/// Calls `work` with parts of `items` that are small enough for one statement.
template <class Items>
result<void> in_parts(const Items& items, const auto& work, std::size_t part_size = 2000) {
  for (auto begin = items.begin(); begin != items.end();) {
    const auto end =
        std::ranges::next(begin, static_cast<std::ptrdiff_t>(part_size), items.end());
    TALLYMESH_CHECK(work(part_of_range<decltype(begin)>{begin, end}));
    begin = end;
  }
  return {};
}

} // namespace tallymesh::tally::sync
