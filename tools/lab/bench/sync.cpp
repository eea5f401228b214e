// `tally bench sync`: from a table in one PostgreSQL server to a table in another one, through
// the mesh and through logical replication. Both have the same rows, key and index.
#include "tools/lab/bench/debezium.hpp"
#include "tools/lab/bench/mariadb.hpp"
#include "tools/lab/bench/postgres.hpp"
#include "tools/lab/bench/workloads.hpp"

#include <algorithm>
#include <array>
#include <csignal>
#include <fstream>
#include <iostream>
#include <thread>
#include <unistd.h>

namespace tallymesh::tally::bench {

namespace {

std::string first_value(PGconn* server, const std::string& sql) {
  const auto found = checked(PQexec(server, sql.c_str()));
  return PQntuples(found.get()) == 0 ? "" : PQgetvalue(found.get(), 0, 0);
}

void create_calls(PGconn* server, const std::string& table) {
  first_value(
      server,
      "create table " + table
          + " (id text collate \"C\" primary key, province text collate \"C\", caller text, "
            "callee text, seconds bigint, place text); create index on "
          + table + " (province)");
}

/// The application logs each change by a trigger, which also fires for those of the chain.
void create_calls(mariadb_server& server) {
  server.first_value("create table through_mesh (id varchar(64) primary key, province "
                     "varchar(64), caller text, callee text, seconds bigint, place text, "
                     "index (province)) collate utf8mb4_nopad_bin");
  server.first_value("create table call_log (number serial, id varchar(64), action text)");
  for (const std::string action : {"insert", "update", "delete"})
    server.first_value("create trigger log_" + action + " after " + action
                       + " on through_mesh for each row insert into call_log (id, action) "
                       + (action == "delete" ? "values (old.id, '" : "values (new.id, '")
                       + action + "')");
}

/// Runs a statement, and returns its first value.
using server_query = std::function<std::string(const std::string& sql)>;
server_query query_of(PGconn* server) {
  return [server](const std::string& sql) { return first_value(server, sql); };
}

/// The values of the row with the number `i`.
const std::string other_call_values =
    "(11 + i % 31)::text, (13000000000 + i * 7919 % 999999999)::text, "
    "(15000000000 + i * 104729 % 999999999)::text, 1 + i % 3600, md5(i::text)";
const std::string call_values = "lpad(i::text, 18, '0'), " + other_call_values;

/// One table, and the way of its rows to the other server. Rows arrive in their order.
class route {
public:
  route(PGconn* source, server_query target, std::string table)
      : source_(source), target_(std::move(target)), table_(std::move(table)) {}

  void insert(std::uint64_t rows) {
    first_value(source_, "insert into " + table_ + " select " + call_values
                             + " from generate_series(" + std::to_string(written_ + 1)
                             + "::bigint, " + std::to_string(written_ + rows) + ") i");
    written_ += rows;
  }

  /// Many transactions of one row. They do not wait for the disk, as if many clients wrote
  /// them.
  void insert_singly(std::uint64_t rows) {
    first_value(source_,
                "do $$ declare i bigint; begin for k in " + std::to_string(written_ + 1) + ".."
                    + std::to_string(written_ + rows)
                    + " loop i := k; set local synchronous_commit = off; insert into " + table_
                    + " values (" + call_values + "); commit; end loop; end $$");
    written_ += rows;
  }

  /// The number of the last row that the target has. Keys are padded with zeros, so the highest
  /// key is the highest number.
  std::uint64_t arrived() const {
    check_interrupt();
    return std::strtoull(target_("select max(id) from " + table_).c_str(), nullptr, 10);
  }

  void wait_for_all() const {
    wait_until(
        "the rows of " + table_, [&] { return arrived() == written_; }, long_wait_s);
  }

  /// From the commit until a query sees the row, with one row in each transaction.
  void measure_latency(double per_s, std::uint64_t count, figures& out) {
    const auto first = written_;
    std::vector<double> committed, latencies;
    for (const auto start = now_s(); latencies.size() < count;) {
      if (now_s() > start + count / per_s + 60)
        fail("the rows of " + table_ + " do not arrive");
      if (committed.size() < count && now_s() >= start + committed.size() / per_s) {
        insert(1);
        committed.push_back(now_s());
      } else {
        std::this_thread::sleep_for(std::chrono::microseconds(500)); // polling interval
      }
      for (const auto visible = arrived() - first; latencies.size() < visible;)
        latencies.push_back(now_s() - committed[latencies.size()]);
      if (latencies.size() == count) out["paced_per_s"] = count / (committed.back() - start);
    }
    std::ranges::sort(latencies);
    out["p50_ms"] = 1000 * latencies[count / 2];
    out["p99_ms"] = 1000 * latencies[count * 99 / 100];
  }

  /// The clock stops when all rows have arrived.
  double changes_per_s(double seconds, const std::function<void()>& write) {
    constexpr std::uint64_t max_backlog = 10'000;
    const auto first = written_;
    const auto start = now_s();
    // To find the highest key, `arrived` must step over all rows that the target has not
    // committed yet. That would slow the measurement, so we ask only when the backlog may be
    // full.
    for (auto seen = first; now_s() < start + seconds;) {
      if (written_ - seen >= max_backlog)
        wait_until("the rows of " + table_, [&] {
          seen = arrived();
          return written_ - seen < max_backlog;
        });
      write();
    }
    wait_for_all();
    return (written_ - first) / (now_s() - start);
  }

  void measure(const settings& parameters, figures& out) {
    constexpr double paced_per_s = 500;
    std::cerr << "measuring " << table_ << '\n';
    measure_latency(paced_per_s,
                    parameters.operations > 0 ? parameters.operations
                                              : parameters.seconds * paced_per_s,
                    out);
    out["single_per_s"] = changes_per_s(parameters.seconds, [&] { insert_singly(500); });
    out["grouped_per_s"] = changes_per_s(parameters.seconds, [&] { insert(100); });
    if (target_("select count(*) from " + table_) != std::to_string(written_))
      fail(table_ + " lacks rows");
  }

  /// Gets a function that writes changes. It must let the target apply them only afterwards.
  using backlog_maker = std::function<void(std::function<void()>)>;

  /// Inserts, updates and deletes at random places among the first `rows` rows.
  void measure_scattered(std::uint64_t rows, const backlog_maker& backlog, figures& out) {
    constexpr std::uint64_t per_transaction = 100;
    const auto count =
        std::min<std::uint64_t>(rows / 2, 50'000) / per_transaction * per_transaction;
    // `statement` finds the numbers of its rows in the table `numbers`. Multiplying by a large
    // prime scatters them, and gives no number twice. One more row at the end of the table
    // marks the end of the backlog, because `arrived` sees only such rows.
    const auto rows_per_s = [&](const std::string& statement, std::uint64_t changes,
                                std::uint64_t extra_rows_afterwards) {
      backlog([&] {
        for (std::uint64_t first = 0; first < changes; first += per_transaction)
          first_value(source_,
                      "with numbers as (select 1 + k * 2654435761 % " + std::to_string(rows)
                          + " as i from generate_series(" + std::to_string(first) + "::bigint, "
                          + std::to_string(first + per_transaction - 1) + ") k) " + statement);
        insert(1);
        extra_rows_ = extra_rows_afterwards;
      });
      const auto start = now_s();
      wait_until(
          "the backlog of " + table_, [&] { return arrived() == written_; }, long_wait_s);
      return changes / (now_s() - start);
    };
    // A new key is that of row i, with a character from "!" to "*" instead of the last digit.
    // These sort before the digits, so the key lies between existing ones and is never the
    // highest.
    const std::string of_new_rows = "lpad((i / 10)::text, 17, '0') || chr(33 + (i % 10)::int)";
    // Inserts and deletes get only half as many rows as updates, because earlier releases, with
    // which this benchmark can be compared, delete slowly.
    const auto new_rows = count / 2 / per_transaction * per_transaction;
    out["scattered_inserts_per_s"] =
        rows_per_s("insert into " + table_ + " select " + of_new_rows + ", " + other_call_values
                       + " from numbers",
                   new_rows, new_rows);
    out["scattered_updates_per_s"] =
        rows_per_s("update " + table_
                       + " set seconds = seconds + 1 where id = any (array(select "
                         "lpad(i::text, 18, '0') from numbers))",
                   count, new_rows);
    out["scattered_deletes_per_s"] =
        rows_per_s("delete from " + table_ + " where id = any (array(select " + of_new_rows
                       + " from numbers))",
                   new_rows, 0);
  }

  /// One statement changes a fifth of the first `rows` rows.
  void measure_large_update(std::uint64_t rows, figures& out) {
    const auto start = now_s();
    first_value(source_, "update " + table_ + " set seconds = seconds + 1 where id <= lpad('"
                             + std::to_string(rows / 5) + "', 18, '0')");
    const auto last = "select seconds from " + table_ + " where id = lpad('"
                      + std::to_string(rows / 5) + "', 18, '0')";
    const auto expected = first_value(source_, last);
    wait_until(
        "the update of " + table_,
        [&] {
          std::this_thread::sleep_for(std::chrono::milliseconds(10)); // polling interval
          return target_(last) == expected;
        },
        1800);
    out["large_update_s"] = now_s() - start;
    const auto total = "select sum(seconds) from " + table_;
    const auto at_source = first_value(source_, total);
    if (const auto at_target = target_(total); at_target != at_source)
      fail(table_ + " lacks updates: `" + total + "` gives " + at_target + " for " + at_source);
  }

  std::uint64_t source_rows() const { return written_ + extra_rows_; }

  /// Measures what an insert costs the application. Call it while nothing reads the changes.
  void measure_insert(figures& out) {
    constexpr std::uint64_t rows = 5000;
    const auto start = now_s();
    insert_singly(rows);
    out["insert_us"] = 1e6 * (now_s() - start) / rows;
  }

private:
  PGconn* source_;
  server_query target_;
  std::string table_;
  std::uint64_t written_ = 0, extra_rows_ = 0; ///< with ascending keys, and between these
};

/// As a mirror is loaded: from a client, with the key, and the index afterwards.
double seconds_of_copy(PGconn* source, PGconn* target) {
  std::string lines;
  PQclear(PQexec(source, "copy through_mesh to stdout"));
  for (char* line = nullptr; PQgetCopyData(source, &line, 0) > 0; PQfreemem(line))
    lines += line;
  checked(PQgetResult(source));
  create_calls(target, "copied");
  first_value(target, "drop index copied_province_idx");
  const auto start = now_s();
  PQclear(PQexec(target, "copy copied from stdin"));
  constexpr std::size_t part_bytes = 1 << 20;
  for (std::size_t at = 0; at < lines.size(); at += part_bytes)
    PQputCopyData(target, lines.data() + at,
                  static_cast<int>(std::min(part_bytes, lines.size() - at)));
  PQputCopyEnd(target, nullptr);
  checked(PQgetResult(target));
  first_value(target, "create index on copied (province)");
  return now_s() - start;
}

/// The processor time of all processes of the server, also of those that have ended.
double server_cpu_s(PGconn* server) {
  constexpr int first_time_field = 14; // of /proc/PID/stat: utime, stime, cutime and cstime
  const auto parent =
      first_value(server, "select split_part(pg_read_file('postmaster.pid'), E'\\n', 1)");
  std::ifstream children("/proc/" + parent + "/task/" + parent + "/children");
  double ticks = 0;
  // First the postmaster, whose cutime and cstime cover the children that have ended, and then
  // its running children.
  for (std::string pid = parent; !pid.empty(); pid.clear(), children >> pid) {
    std::ifstream fields("/proc/" + pid + "/stat");
    std::string field;
    for (int i = 1; i < first_time_field + 4 && fields >> field; ++i)
      ticks += i < first_time_field ? 0 : std::stod(field);
  }
  return ticks / static_cast<double>(::sysconf(_SC_CLK_TCK));
}

/// Two databases with the tables of pgbench. The first has the rows.
class bank {
public:
  bank(workspace& space, const std::array<std::string, 2>& servers, const std::string& name,
       std::uint64_t accounts)
      : space_(space) {
    for (const auto& server : servers) {
      first_value(connect_postgres(server).get(), "create database " + name);
      const auto& address = addresses.emplace_back(server + " dbname=" + name);
      // Both sides get tables and primary keys (d, t, p). Only the first gets rows and a vacuum
      // (g, v).
      space.run({program(), "-i", "-I", sessions_.empty() ? "dtgvp" : "dtp", address});
      first_value(sessions_.emplace_back(connect_postgres(address)).get(),
                  "delete from pgbench_accounts where aid > " + std::to_string(accounts));
    }
  }

  PGconn* session(std::size_t side) const { return sessions_[side].get(); }

  void wait_until_equal() const {
    constexpr auto totals =
        "select (count(*), sum(abalance), (select count(*) from pgbench_history), (select "
        "sum(tbalance) from pgbench_tellers), (select sum(bbalance) from pgbench_branches)) "
        "from pgbench_accounts";
    wait_until(
        "the tables of pgbench",
        [&] {
          std::this_thread::sleep_for(std::chrono::milliseconds(100)); // polling interval
          return first_value(session(0), totals) == first_value(session(1), totals);
        },
        long_wait_s);
  }

  /// The clock stops when both databases are equal.
  double transactions_per_s(double seconds, std::size_t writers) {
    constexpr std::uint64_t clients = 2, per_client = 250, max_backlog = 3000;
    wait_until_equal();
    std::uint64_t written = 0;
    const auto is_near = [&](const pg_connection& side) {
      return written < max_backlog
                           + std::stoull(
                               first_value(side.get(), "select count(*) from pgbench_history"));
    };
    const auto start = now_s();
    while (now_s() < start + seconds) {
      wait_until(
          "the transactions of pgbench",
          [&] { return std::ranges::all_of(sessions_, is_near); }, long_wait_s);
      std::vector<pid_t> running;
      for (const auto& address : std::span(addresses).first(writers))
        running.push_back(space_.start({program(), "-n", "-c", std::to_string(clients), "-t",
                                        std::to_string(per_client), address}));
      for (const auto child : running)
        wait_until("pgbench", [&] { return space_.has_succeeded(child, "pgbench"); });
      written += writers * clients * per_client;
    }
    wait_until_equal();
    return written / (now_s() - start);
  }

  /// What the first server spends on a transaction, until the second one has it.
  double server_us_per_transaction() {
    constexpr std::uint64_t clients = 2, per_client = 5000;
    const auto arrived = [&] {
      return std::stoull(first_value(session(1), "select count(*) from pgbench_history"));
    };
    wait_until_equal();
    const auto expected = arrived() + clients * per_client;
    const auto before = server_cpu_s(session(0));
    const auto child = space_.start({program(), "-n", "-c", std::to_string(clients), "-t",
                                     std::to_string(per_client), addresses[0]});
    wait_until(
        "pgbench", [&] { return space_.has_succeeded(child, "pgbench"); }, long_wait_s);
    wait_until("the transactions of pgbench", [&] {
      std::this_thread::sleep_for(std::chrono::milliseconds(100)); // polling interval
      return arrived() == expected;
    });
    return 1e6 * (server_cpu_s(session(0)) - before) / (clients * per_client);
  }

  std::vector<std::string> addresses;

private:
  static std::string program() { return postgres_programs() / "pgbench"; }

  workspace& space_;
  std::vector<pg_connection> sessions_;
};

/// Returns the addresses of the two servers.
std::pair<std::string, std::string> start_source_and_target(workspace& servers) {
  create_cluster(servers, "source", "wal_level = logical\nmax_slot_wal_keep_size = 100GB\n");
  create_cluster(servers, "target", "");
  return {start_server(servers, "source"), start_server(servers, "target")};
}

/// `words`: the options of `init` that name the table.
pid_t start_sync(const settings& parameters, mesh_database& mesh, workspace& space,
                 const std::string& database, std::uint64_t node,
                 std::vector<std::string> words) {
  const auto tally = fs::path(parameters.programs) / "tally";
  words.insert(words.begin(), {tally, "sync", "init", "sync.toml", "--db", database, "--mesh",
                               mesh.directory(), "--node", "n" + std::to_string(node)});
  space.run(words);
  auto file = read_text(space / "sync.toml");
  // The default limit for deletes would pause the sync at the scattered deletes.
  const auto setting = file.find("max_deletes = ");
  file.replace(setting, file.find('\n', setting) - setting, "max_deletes = 1000000");
  std::ofstream(space / "sync.toml") << file;
  return space.start({tally, "sync", "run", "sync.toml"});
}

/// The first node adopts, all vote, and the last one joins. `adoption`: further options.
std::vector<pid_t> share_bank(workspace& space, const bank& sides, const std::string& name,
                              const fs::path& tally, const fs::path& mesh, std::uint64_t nodes,
                              const std::vector<std::string>& adoption) {
  const auto first = name + "-first.toml", last = name + "-last.toml";
  std::vector<std::string> adopt{
      tally,    "sync", "adopt",  "--file", first, "--db", "postgresql://" + sides.addresses[0],
      "--mesh", mesh,   "--node", "n0"};
  adopt.insert(adopt.end(), adoption.begin(), adoption.end());
  space.run(adopt);
  constexpr auto vote = R"(export TALLYMESH_MESH=$1
    id=$("$0" contract propose $3.lua | grep -o '[0-9a-f]\{32\}' | head -n 1)
    for n in $(seq 0 $2); do "$0" contract approve $id --node n$n; done
    "$0" contract status $id --follow --node n$2)";
  space.run({"sh", "-c", vote, tally, mesh, std::to_string(nodes - 1), name});
  space.run({tally, "sync", "join", name, "--file", last, "--db",
             "postgresql://" + sides.addresses[1], "--mesh", mesh, "--node",
             "n" + std::to_string(nodes - 1)});
  return {space.start({tally, "sync", "run", first}),
          space.start({tally, "sync", "run", last})};
}

} // namespace

std::pair<figures, figures> measure_against_debezium(const settings& parameters,
                                                     const sync_options& options) {
  constexpr double mib = 1 << 20;
  const auto rows = parameters.table_rows > 0 ? parameters.table_rows : sync_rows / 10;
  workspace servers(SIGQUIT, /*unprivileged=*/true);
  std::string from, to;
  std::tie(from, to) = start_source_and_target(servers);
  const auto source = connect_postgres(from), target = connect_postgres(to);
  const auto measure_route = [&](const std::string& table,
                                 const std::function<void()>& start_route) {
    figures measured;
    for (auto* server : {source.get(), target.get()})
      create_calls(server, table);
    route way(source.get(), query_of(target.get()), table);
    way.insert(rows);
    const auto start = now_s();
    start_route();
    way.wait_for_all();
    measured["whole_load_s"] = now_s() - start;
    for (auto* server : {source.get(), target.get()})
      first_value(server, "vacuum analyze");
    way.measure(parameters, measured);
    return measured;
  };
  figures ours;
  {
    const auto mesh = start_mesh(parameters.programs, parameters.nodes, request_kind::store);
    workspace capturing, receiving;
    pid_t sender = 0;
    ours = measure_route("through_mesh", [&] {
      sender = start_sync(
          parameters, *mesh, capturing, "postgresql://" + from, 0,
          {"--capture", "through_mesh=bench.calls", "--log", "--on-conflict", "local"});
      start_sync(parameters, *mesh, receiving, "postgresql://" + to, parameters.nodes - 1,
                 {"--receive", "through_mesh=bench.calls"});
    });
    ours["sync_memory_mib"] =
        (capturing.used().peak_memory_bytes + receiving.used().peak_memory_bytes) / mib;
    ours["memory_sum_mib"] = ours["sync_memory_mib"] + mesh->used().peak_memory_sum_bytes / mib;
    capturing.stop(sender);
    capturing.run(
        {fs::path(parameters.programs) / "tally", "sync", "remove", "sync.toml", "--force"});
  }
  debezium_pipeline pipeline(options.kafka_home);
  auto theirs =
      measure_route("through_kafka", [&] { pipeline.connect(from, to, "through_kafka"); });
  theirs["sync_memory_mib"] = pipeline.worker.used().peak_memory_bytes / mib;
  theirs["memory_sum_mib"] =
      theirs["sync_memory_mib"] + pipeline.broker.used().peak_memory_bytes / mib;
  return {ours, theirs};
}

std::pair<figures, figures> measure_sync(const settings& parameters,
                                         const sync_options& options, bool has_baseline) {
  const auto rows = parameters.table_rows > 0 ? parameters.table_rows : sync_rows;
  const auto mesh = start_mesh(parameters.programs, parameters.nodes, request_kind::store);
  workspace servers(SIGQUIT, /*unprivileged=*/true), capturing, mirroring;
  std::string from, to;
  std::tie(from, to) = start_source_and_target(servers);
  const auto source = connect_postgres(from), target = connect_postgres(to);
  const auto tally = fs::path(parameters.programs) / "tally";
  figures ours, theirs;
  workspace other_servers(SIGKILL, /*unprivileged=*/true);
  std::optional<mariadb_server> mariadb;
  if (options.targets_mariadb) create_calls(mariadb.emplace(other_servers));
  const bool has_own_table = options.has_own_table || mariadb;
  route synced(source.get(),
               mariadb ? std::bind_front(&mariadb_server::first_value, &*mariadb)
                       : query_of(target.get()),
               "through_mesh"),
      replicated(source.get(), query_of(target.get()), "replicated");

  std::cerr << "loading " << rows << " rows\n";
  create_calls(source.get(), "through_mesh");
  synced.insert(rows);
  auto start = now_s();
  std::vector<std::string> capture{"--capture", "through_mesh=bench.calls"};
  if (!options.uses_triggers)
    capture.insert(capture.end(), {"--log", "--on-conflict", "local"});
  const auto sender =
      start_sync(parameters, *mesh, capturing, "postgresql://" + from, 0, capture);
  wait_until(
      "the first load",
      [&] {
        std::this_thread::sleep_for(std::chrono::milliseconds(50)); // polling interval
        return mesh->count_rows() == rows;
      },
      3600);
  ours["capture_load_s"] = now_s() - start;
  first_value(source.get(), "vacuum analyze"); // not during the next measurements
  first_value(source.get(), "checkpoint");
  if (has_baseline) theirs["load_s"] = seconds_of_copy(source.get(), target.get());
  if (has_own_table) create_calls(target.get(), "through_mesh");
  std::vector<std::string> receiving{"--mirror", "bench.calls=through_mesh"};
  if (has_own_table) receiving = {"--receive", "through_mesh=bench.calls"};
  for (const auto& action : split(mariadb ? "insert,update,delete" : ""))
    receiving.push_back("--allow-trigger=through_mesh=log_" + action);
  start = now_s();
  const auto mirror = start_sync(parameters, *mesh, mirroring,
                                 mariadb ? mariadb->address() : "postgresql://" + to,
                                 parameters.nodes - 1, receiving);
  wait_until(
      "the mirror",
      [&] {
        std::this_thread::sleep_for(std::chrono::milliseconds(10)); // polling interval
        if (has_own_table) return synced.arrived() == rows;
        // A mirror gets its index after its rows. So it is loaded when it has two indexes,
        // including that of the key.
        return first_value(
                   target.get(),
                   "select count(*) from pg_index where indrelid = to_regclass('through_mesh')")
               == "2";
      },
      long_wait_s);
  ours["load_s"] = now_s() - start;
  ours["load_memory_mib"] = mirroring.used().peak_memory_bytes / (1 << 20);
  first_value(target.get(), "vacuum analyze");
  // Builds a backlog: the receiver is frozen until all changes are on the chain.
  const auto without_receiver = [&](const std::function<void()>& write) {
    ::kill(mirror, SIGSTOP);
    write();
    wait_until(
        "the backlog",
        [&] {
          std::this_thread::sleep_for(std::chrono::milliseconds(50)); // polling interval
          if (read_text(capturing / "log").find("a decision is needed") != std::string::npos)
            fail("the sender of the backlog waits for a person");
          return mesh->count_rows() == synced.source_rows();
        },
        long_wait_s);
    ::kill(mirror, SIGCONT);
  };
  synced.measure_scattered(rows, without_receiver, ours);
  synced.measure_large_update(rows, ours);
  synced.measure(parameters, ours);
  // The inserts are measured while nothing reads them, but with the capture still installed.
  capturing.stop(sender);
  synced.measure_insert(ours);
  capturing.run({tally, "sync", "remove", "sync.toml", "--force"});
  if (!has_baseline) return {ours, theirs};

  for (auto* server : {source.get(), target.get()})
    create_calls(server, "replicated");
  first_value(source.get(), "create publication calls for table replicated");
  replicated.insert(rows);
  start = now_s();
  first_value(target.get(),
              "create subscription calls connection '" + from + "' publication calls");
  // We ask for the state of the subscription. A query of the table would step over all rows
  // that are not committed yet.
  const auto wait_for_state = [&](const std::string& states) {
    const auto query = "select 1 from pg_subscription_rel where srsubstate in " + states;
    wait_until(
        "the first copy", [&] { return !first_value(target.get(), query).empty(); },
        long_wait_s);
  };
  wait_for_state("('f', 's', 'r')"); // copied
  theirs["capture_load_s"] = now_s() - start;
  replicated.insert(1); // the subscription becomes ready with the next change
  wait_for_state("('r')");
  replicated.wait_for_all();
  for (auto* server : {source.get(), target.get()})
    first_value(server, "vacuum analyze replicated");
  // Builds a backlog by locking the table at the target. If we disabled the subscription
  // instead, the measured time would include the start of its worker.
  const auto behind_lock = [&](const std::function<void()>& write) {
    first_value(target.get(), "begin; lock table replicated");
    write();
    first_value(target.get(), "commit");
  };
  replicated.measure_scattered(rows, behind_lock, theirs);
  replicated.measure_large_update(rows, theirs);
  replicated.measure(parameters, theirs);
  first_value(target.get(), "drop subscription calls");
  replicated.measure_insert(theirs);
  if (options.skips_pgbench) return {ours, theirs};

  std::cerr << "measuring pgbench\n";
  mirroring.stop(mirror);
  bank published(servers, {from, to}, "published", rows);
  first_value(published.session(0), "create publication bank for all tables");
  first_value(published.session(1), "create subscription bank connection '"
                                        + published.addresses[0] + "' publication bank");
  theirs["pgbench_per_s"] = published.transactions_per_s(parameters.seconds, 1);
  theirs["pgbench_server_us"] = published.server_us_per_transaction();
  first_value(published.session(1), "drop subscription bank");
  bank single(servers, {from, to}, "single", rows);
  const auto running =
      share_bank(capturing, single, "single", tally, mesh->directory(), parameters.nodes,
                 {"--capture", options.uses_triggers ? "triggers" : "log"});
  ours["pgbench_per_s"] = single.transactions_per_s(parameters.seconds, 1);
  ours["pgbench_server_us"] = single.server_us_per_transaction();
  if (parameters.nodes == 1) return {ours, theirs};
  for (const auto process : running)
    capturing.stop(process);
  bank shared(servers, {from, to}, "bank", rows);
  share_bank(capturing, shared, "bank", tally, mesh->directory(), parameters.nodes,
             {"--writers", "n" + std::to_string(parameters.nodes - 1), "--counters",
              "pgbench_accounts.abalance,pgbench_tellers.tbalance,pgbench_branches.bbalance"});
  ours["pgbench_two_per_s"] = shared.transactions_per_s(parameters.seconds, 2);
  return {ours, theirs};
}

} // namespace tallymesh::tally::bench
