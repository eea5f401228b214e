// A SQLite database in memory, with its application and the real planner and drivers of `tally
// sync`. Each method is one step. One thread.
#pragma once

#include "tests/simulation/sync_drivers/mesh.hpp"
#include "tools/sync/outbox/decisions.hpp"
#include "tools/sync/source.hpp"
#include "tools/sync/targets/tables/applier_driver.hpp"

struct sqlite3;

namespace tallymesh::sync_drivers {

using namespace tally::sync;

class organisation {
public:
  /// `between` is called before each request and each statement of the process. It can run
  /// steps of others, and says what goes wrong then.
  organisation(mesh& chain, std::string name, settings file, std::function<fault()> between);
  ~organisation();

  const std::string name; ///< also of its account

  /// In place of the outbox.
  std::function<std::unique_ptr<source>(plan&, local_database&, chain_view&)> open_source;

  // --- The application. Each call is a session of its own.

  /// False if the database has refused it. Then nothing has changed.
  bool commit(const std::string& statements);
  /// The values of each row, with spaces between them.
  std::vector<std::string> query(const std::string& sql);
  /// The process is in a transaction, so all others would have to wait.
  bool is_locked() const { return open_transactions_ > 0; }

  // --- The process. It starts when it is needed, and after an error.

  void send();
  void apply();
  void retry_inbox();
  void maintain();
  void crash();
  bool is_running() const { return steps_ > 0; }

  // --- The administrator

  void back_up();
  /// False without a backup.
  bool restore();
  /// A session without faults.
  local_database& administrator();
  /// Returns the number of changes; see sync::decide.
  result<std::uint64_t> decide(const selection& entries, decision choice);
  std::uint64_t discards_with_dependents = 0;
  /// Of all tables with the chain.
  std::size_t count_differences();

private:
  struct process;
  struct closer {
    void operator()(sqlite3* open) const;
  };
  using connection = std::unique_ptr<sqlite3, closer>;

  connection connect() const;
  result<local_database> open_session(bool has_faults);
  result<void> start();
  /// `is_busy`: the thread that does such work, which can be in the middle of a step.
  void step(bool& is_busy, const std::function<result<void>()>& work);

  mesh& chain_;
  const settings file_;
  const std::function<fault()> between_;
  const std::string address_;
  connection keeper_, backup_;
  std::unique_ptr<process> process_;
  std::optional<local_database> administrator_;
  std::optional<plan> administrator_plan_;
  int open_transactions_ = 0, steps_ = 0;
  bool is_sending_ = false, is_applying_ = false, is_starting_ = false, has_failed_ = false;
};

} // namespace tallymesh::sync_drivers
