// The organisation's database: a session with its dialect, and the table tally_state. Errors
// are those of database::session. One thread.
#pragma once

#include "tools/sync/dialects/dialect.hpp"
#include "tools/sync/machines/entry.hpp"
#include "tools/sync/machines/inbox.hpp"
#include "tools/sync/model/settings.hpp"

namespace tallymesh::tally::sync {

/// The rows of tally_state. A name that ends with a colon is followed by a local table.
namespace state_key {
inline const std::string chain = "chain", ///< the mesh
    format = "format",                    ///< of our tables
    instance = "instance",                ///< six digits in each operation id

    identity = "identity ",            ///< followed by a member of database_identity
    copy = "copy",                     ///< it has been seen beside its original
    recoveries = "recoveries",         ///< those of the mesh that were dealt with
    erased_through = "erased_through", ///< the height of the last erasure that was purged
    loaded_for = "loaded_for",         ///< plan::load_version
    history_for = "history_for",       ///< the same of the tables in tally_history
    loaded = "loaded:",                ///< table_binding::load_version
    first_load = "first_load:",        ///< its height; a mirror keeps what retires later (R1.6)
    catalog = "catalog:",     ///< see recorded_catalog. The triggers of PostgreSQL read it too
    backfill = "backfill:",   ///< followed by ":" and a field; "pending", or its last entry
    fill = "fill:",           ///< the same; the column is still to get the values of the chain
    unmatched = "unmatched:", ///< its initial load can have rows that the chain has (R7.5)
    unread = "unread:", ///< reserved_entries; it is still to be loaded from a snapshot (R7.8)
    position = "position",         ///< the id of the last event that is applied
    height = "height",             ///< of the mirrors
    local_height = "local_height", ///< of the other tables; it can be lower after a load
    deletes_sent = "deletes_sent", deletes_applied = "deletes_applied", ///< delete_meter
    mirror = "mirror:", created = "created:", ///< its table on the chain, if we have created it
    captured = "captured:",                   ///< the same, once its rows have entries
    table = "table:",                         ///< its SQL name
    column = "column:",           ///< followed by ":" and a column; has the column's field
    receives = "receives:",       ///< the height from which it gets changes
    snapshot = "snapshot:",       ///< it is to get the rows that it lacks
    missed = "missed:",           ///< the height after which it may have missed changes
    fingerprint = "fingerprint:", ///< table_binding::fingerprint at the last look
    restored = "restored:",       ///< the operation that has shown a restore
    suspected = "suspected:", comparing = "comparing:", ///< why it must be compared
    skipped = "skipped:",   ///< keys that no comparison has reached since then
    differs = "differs:",   ///< the number of rows
    accepted = "accepted:", ///< digests of differences
    compared_ms = "compared_ms:";
} // namespace state_key

struct sync_state : std::map<std::string, std::string> {
  bool is_set_up() const { return contains(state_key::chain); }
  std::string text(const std::string& name) const;
  std::uint64_t number(const std::string& name) const;
  delete_meter meter(const std::string& name) const;
  /// The names that begin with `prefix`, without it, and their values.
  std::map<std::string, std::string> below(const std::string& prefix) const;
};

class local_database {
public:
  /// Errors: bad_config, not_found, unavailable.
  static result<local_database> open(const settings& file);

  const dialect& sql() const { return *dialect_; }
  database::session& session() { return *session_; }
  /// A table of the application.
  result<local_table> describe(const std::string& table) {
    return sql().describe(*session_, table, dialect::lookup::search_path);
  }
  /// A table that we create.
  result<local_table> describe_ours(const std::string& table) {
    return sql().describe(*session_, table, dialect::lookup::own_schema);
  }

  result<std::uint64_t> run(const std::string& statement) {
    return session_->execute(statement);
  }
  result<void> run_all(const statements& all);
  result<std::vector<text_row>> rows(const std::string& query);
  /// The first value of the first row; 0 if there is none.
  result<std::uint64_t> number(const std::string& query);
  /// Whether there is such a row: "TABLE where …".
  result<bool> has(const std::string& source);
  /// Inserts rows, or replaces the given columns. The first `key_columns` are the primary key.
  result<void> upsert(const std::string& sql_name, std::span<const std::string> columns,
                      std::size_t key_columns, std::span<const cell_row> all);

  /// Commits if `work` succeeds, and rolls back otherwise.
  result<void> transaction(const std::function<result<void>()>& work,
                           const statements& begin = {});
  /// Within a transaction: undoes only `work` if it fails, and returns the reason. Errors:
  /// overloaded, or the transaction is lost. It cannot be nested.
  result<std::optional<std::string>> attempt(const std::function<result<void>()>& work);

  /// Empty before the set-up. Errors: also bad_config, if our tables belong to another user.
  result<sync_state> state();
  /// An empty content removes the row.
  std::string state_statement(const std::string& name, const std::string& content) const;
  result<void> set_state(const std::string& name, const std::string& content);
  result<void> set_meter(const std::string& name, const delete_meter& deletes);
  /// R6.1: the table counts as unverified until it has been compared.
  result<void> suspect(const std::string& table, const std::string& cause) {
    return set_state(state_key::suspected + table, cause);
  }

  /// A person keeps rows that the chain has deleted, so no catch-up may repeat these deletes.
  result<void> note_kept_rows(const std::string& table);

  result<void> append_to_inbox(std::span<const row_change> changes);

  /// "('a', 'b')"; there must be at least one.
  std::string text_list(const auto& texts) const {
    return "(" + join(texts, [&](const auto& item) { return sql().text(item); }) + ")";
  }
  /// The same for keys.
  std::string key_list(const auto& keys) const {
    return "(" + join(keys, [&](const row_key& key) { return sql().text(key.to_text()); })
           + ")";
  }

private:
  std::unique_ptr<database::session> session_;
  std::unique_ptr<dialect> dialect_;
  bool has_state_ = false;
};

/// "'pending'"
std::string constant(auto enumerator) { return "'" + name_of(enumerator) + "'"; }
/// "status in ('pending', 'loading')"
std::string is_in(const std::string& column, auto... enumerators) {
  return column + " in (" + join(std::array{constant(enumerators)...}, std::identity()) + ")";
}
std::string status_in(auto... statuses) { return is_in("status", statuses...); }
/// Conditions for entries of the outbox.
std::string is_unsent(), is_failed(), is_unfinished();
/// The end of a SELECT for the first entries of the outbox with this status.
std::string oldest_with(entry_status status, std::size_t count);
/// "(1, 2)"
std::string number_list(const auto& numbers) {
  return "(" + join(numbers, [](std::uint64_t number) { return std::to_string(number); }) + ")";
}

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

/// NULL for an empty text.
database::cell text_or_null(std::string text);
database::cell number_cell(std::uint64_t number);
/// 0 unless the text begins with digits.
std::uint64_t number_in(std::string_view text);

} // namespace tallymesh::tally::sync
