// A session that can write, in PostgreSQL, MariaDB, MySQL or SQLite. Its time zone is UTC, it
// reads what is committed, and it follows standard SQL in quotes: "name" and 'text', without
// backslash escapes. In SQLite it fires no triggers and checks no foreign keys. One thread at a
// time.
//
// A statement is one string, which callers put together from pieces. So that its values need no
// second list, `bound_text` wraps each in a marker that begins with NUL, which SQL cannot have.
// `execute` replaces the markers by the placeholders of its database, and binds the values.
#pragma once

#include "messages/base/result.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

namespace tallymesh::tally::database {

enum class product { postgresql, mariadb, mysql, sqlite };

/// These stand for a value in a statement. The session takes them out and binds them as
/// parameters, so the database never reads them as SQL. A definition cannot have any.
std::string bound_text(std::string_view content);
std::string bound_bytes(std::string_view raw);

struct parameter {
  std::string_view content;
  bool is_bytes = false;
};
/// Replaces each bound value by what `placeholder` returns for it.
std::string with_placeholders(std::string_view statement,
                              const std::function<std::string(parameter)>& placeholder);

/// For MariaDB and MySQL: CREATE, ALTER, DROP and GRANT get backticks around their names. The
/// binary log has them as they were written, and Debezium stops at double quotes. So does a
/// client into which a person pastes them. The session does this itself.
std::string with_backticks(std::string_view sql);

/// Errors of statements: refused (a value or a constraint; other rows may still fit),
/// overloaded (a lock or a deadlock; roll back and try again), forbidden, unavailable.
class session {
public:
  /// It is valid during the call of the visitor, which must not use the session.
  struct row {
    std::span<const std::string> names;                      ///< of the columns
    std::span<const std::optional<std::string_view>> values; ///< as texts; nothing for NULL

    /// The result must have this column.
    std::optional<std::string_view> operator[](std::string_view name) const;
  };
  using row_visitor = std::function<void(row)>;

  virtual ~session() = default;
  virtual product kind() const = 0;

  /// Runs one statement, and streams its rows. Returns the number of rows that it has written.
  virtual result<std::uint64_t> execute(const std::string& sql,
                                        const row_visitor& visit = {}) = 0;
  /// Runs them up to the first error, in one round trip if the database can.
  virtual result<void> execute_all(std::span<const std::string> statements);
  /// Runs COPY … FROM STDIN. Errors: unsupported, except in PostgreSQL.
  virtual result<void> copy(const std::string& /*sql*/, std::string_view /*lines*/) {
    return make_error(errc::unsupported, "this database has no COPY");
  }
};

/// `target`: as for `connect`. Errors: bad_config (also behind a connection pooler),
/// unavailable.
result<std::unique_ptr<session>> open_session(std::string_view target,
                                              const std::string& password);

/// The content of the file, or with an empty name TALLY_DB_PASSWORD. Errors: not_found.
result<std::string> password_in(const std::string& file);

} // namespace tallymesh::tally::database
