#include "tools/sync/commands/process/process_lock.hpp"

#include "tools/sync/commands/process/supervision.hpp"

#include <fcntl.h>
#include <sys/file.h>

namespace tallymesh::tally::sync {

namespace {

/// Kafka has no database, so only its file of the state is locked.
local_database& locked_database(const settings& file, local_database& local) {
  return file.kafka ? local.ours() : local;
}

bool locks_file(local_database& local) {
  return local.session().kind() == database::product::sqlite;
}

/// Not the database file itself: closing a descriptor of it would end SQLite's own locks.
result<file_descriptor> open_lock_file(local_database& local, int flags) {
  TALLYMESH_TRY(const auto identity, local.sql().identity(local.session()));
  const auto path = identity.name + "-tally";
  file_descriptor opened(::open(path.c_str(), O_RDONLY | O_CLOEXEC | flags, 0644));
  // `is_taken` passes no flags. For it, a missing file only means that nobody has the lock.
  if (opened || (errno == ENOENT && flags == 0)) return opened;
  return make_error(errc::unavailable, "database: " + path + " cannot be opened");
}

/// The lock in a server.
class server_lock {
public:
  static result<server_lock> open(const settings& file, local_database& local) {
    const auto& sql = local.sql();
    TALLYMESH_TRY(const auto state, local.state());
    const auto scope =
        file.has_state_file() ? "log " + file.name : sql.table("tally_state").text();
    // The token is the last 16 digits of an operation id, which are random.
    return server_lock(local, state.is_set_up(),
                       {{"scope", sql.quoted("tally sync " + scope)},
                        {"state_table", sql.quoted(sql.table("tally_state").text())},
                        {"has_no_tables", sql_boolean(file.has_state_file())},
                        {"token", sql.quoted(client::new_operation_id().substr(16))}});
  }

  result<bool> has_other_holder() {
    TALLYMESH_TRY(const bool is_held, local_->exists("other_lock_holder", arguments_));
    if (is_held || !is_in_table()) return is_held;
    return local_->exists("other_holder_of_lock_row");
  }

  result<bool> try_take() {
    TALLYMESH_TRY(const bool was_held, has_other_holder());
    if (was_held) return false;
    TALLYMESH_TRY(const bool is_announced, local_->exists("announce_lock", arguments_));
    TALLYMESH_TRY(const bool has_row, try_take_row());
    // Another process can have announced its lock since our first look, so we look again.
    TALLYMESH_TRY(const bool is_contended, has_other_holder());
    if (is_announced && has_row && !is_contended) return true;
    TALLYMESH_CHECK(local_->execute("release_lock", arguments_));
    return false;
  }

  result<bool> try_take_row() {
    if (!is_in_table()) return true;
    TALLYMESH_CHECK(local_->execute("take_lock_row", arguments_));
    return local_->exists("has_lock_row");
  }

private:
  server_lock(local_database& local, bool is_set_up, sql_arguments arguments)
      : local_(&local), is_set_up_(is_set_up), arguments_(std::move(arguments)) {}

  /// In MariaDB and MySQL, no user can list the locks of others. So a row of tally_state names
  /// the one that counts, as soon as that table exists.
  bool is_in_table() const {
    return is_set_up_ && local_->session().kind() != database::product::postgresql;
  }

  local_database* local_;
  bool is_set_up_;
  sql_arguments arguments_;
};

/// The lock of a process that has just ended can last a little longer.
result<void> wait_for_lock(const std::function<result<bool>()>& try_take) {
  using namespace std::chrono_literals;
  result<bool> has_lock = false;
  poll_until(2s, 50ms, [&] {
    has_lock = try_take();
    return !has_lock || *has_lock || is_stopping();
  });
  if (!has_lock) return has_lock.error();
  if (*has_lock) return {};
  return make_error(errc::conflict, "another process of `tally sync run` uses this database, "
                                    "or the server has not ended its session yet");
}

} // namespace

result<process_lock> process_lock::take(const settings& file, local_database& local) {
  if (file.kafka) TALLYMESH_CHECK(local.keep_state_apart(file, /*creates=*/true));
  auto& locked = locked_database(file, local);
  process_lock lock;
  if (locks_file(locked)) {
    TALLYMESH_TRY(lock.file_, open_lock_file(locked, O_CREAT));
    TALLYMESH_CHECK(
        wait_for_lock([&] { return ::flock(lock.file_.get(), LOCK_EX | LOCK_NB) == 0; }));
  } else {
    TALLYMESH_TRY(auto in_server, server_lock::open(file, locked));
    TALLYMESH_CHECK(wait_for_lock([&] { return in_server.try_take(); }));
  }
  return lock;
}

result<void> process_lock::extend_to_tables(const settings& file, local_database& local) {
  if (locks_file(locked_database(file, local))) return {};
  TALLYMESH_TRY(auto in_server, server_lock::open(file, local));
  return wait_for_lock([&] { return in_server.try_take_row(); });
}

result<bool> process_lock::is_taken(const settings& file, local_database& local) {
  auto& locked = locked_database(file, local);
  if (locks_file(locked)) {
    TALLYMESH_TRY(const auto opened, open_lock_file(locked, 0));
    // A shared lock fails only if a process has the exclusive one. It ends with `opened`.
    return opened && ::flock(opened.get(), LOCK_SH | LOCK_NB) != 0;
  }
  TALLYMESH_TRY(auto in_server, server_lock::open(file, locked));
  return in_server.has_other_holder();
}

} // namespace tallymesh::tally::sync
