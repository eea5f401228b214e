// Lets only one process work on a database (R5.5). It lasts as long as this object and the
// session. Errors are those of the database. One thread.
//
// A lock with a well-known name would not do, because PostgreSQL and MariaDB let each user take
// any such lock, and so stop the synchronisation. Instead, each process takes a lock with a
// random name, and then looks for others that could be a process too. Of two that do this at
// once, at least one sees the other, and steps back. session.sql says whose locks count.
#pragma once

#include "messages/base/file_descriptor.hpp"
#include "tools/sync/local_database.hpp"

namespace tallymesh::tally::sync {

class process_lock {
public:
  /// Errors: also conflict, if another process has it.
  static result<process_lock> take(const settings& file, local_database& local);
  /// After our tables have been created, because MariaDB and MySQL keep the lock there. Errors:
  /// as above.
  static result<void> extend_to_tables(const settings& file, local_database& local);
  /// For a command that does not have it. Changes nothing.
  static result<bool> is_taken(const settings& file, local_database& local);

private:
  file_descriptor file_; ///< SQLite has no such locks
};

} // namespace tallymesh::tally::sync
