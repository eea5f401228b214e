// A session that can write, in PostgreSQL, MariaDB, MySQL or SQLite. Its time zone is UTC, it
// reads what is committed, and it follows standard SQL in quotes: "name" and 'text', without
// backslash escapes. In SQLite it fires no triggers and checks no foreign keys. One thread at a
// time.
#pragma once

#include "messages/base/result.hpp"
#include "tools/tables/database/sql_fragment.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

namespace tallymesh::tally::database {

enum class product { postgresql, mariadb, mysql, sqlite };

/// For MariaDB and MySQL: CREATE, ALTER, DROP and GRANT get backticks around their names. The
/// binary log has them as they were written, and Debezium stops at double quotes. So does a
/// client into which a person pastes them. The session does this itself.
sql_fragment with_backticks(const sql_fragment& statement);

/// Errors of statements: refused (a value or a constraint; other rows may still fit),
/// overloaded (a lock or a deadlock; roll back and try again), forbidden, unavailable.
class session {
public:
  /// A row is valid during the call of the visitor, which must not use the session.
  struct row {
    std::span<const std::string> names;                      ///< of the columns
    std::span<const std::optional<std::string_view>> values; ///< as texts; nothing for NULL

    /// The result must have this column.
    std::optional<std::string_view> operator[](std::string_view name) const;
  };
  using row_visitor = std::function<void(row)>;

  virtual ~session() = default;
  virtual product kind() const = 0;

  /// Runs one statement, and streams its rows. For INSERT, UPDATE and DELETE, it returns the
  /// number of rows that were written; MariaDB and MySQL do not count those that an UPDATE
  /// leaves as they were. For other statements, the number differs between the databases.
  virtual result<std::uint64_t> execute(const sql_fragment& sql,
                                        const row_visitor& visit = {}) = 0;
  /// Runs the statements up to the first error, in one round trip if the database can.
  virtual result<void> execute_all(std::span<const sql_fragment> statements);
  /// Runs COPY … FROM STDIN. Errors: unsupported, except in PostgreSQL.
  virtual result<void> copy(const sql_fragment& /*sql*/, std::string_view /*lines*/) {
    return make_error(errc::unsupported, "this database has no COPY");
  }
};

/// `target`: as for `connect`. Errors: bad_config (also behind a connection pooler),
/// unavailable.
result<std::unique_ptr<session>> open_session(std::string_view target,
                                              const std::string& password);

/// The content of the file, or with an empty name TALLY_DB_PASSWORD. Errors: not_found,
/// bad_config, too_large.
result<std::string> password_in(const std::string& file);

} // namespace tallymesh::tally::database
