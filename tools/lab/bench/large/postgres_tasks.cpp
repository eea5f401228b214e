// `tally bench large --against postgres`.
#include "tools/cli/output.hpp"
#include "tools/lab/bench/large/large.hpp"
#include "tools/lab/bench/large/steady_writes.hpp"
#include "tools/lab/bench/large/subscribers.hpp"
#include "tools/lab/bench/postgres.hpp"

#include <algorithm>

namespace tallymesh::tally::bench {

namespace {

void copy_subscribers(PGconn* server, std::uint64_t rows) {
  checked(PQexec(server, "CREATE TABLE subscribers (id text PRIMARY KEY, phone text, province "
                         "text, plan text, balance bigint)"));
  cli::progress bar("loading PostgreSQL", rows);
  PQclear(PQexec(server, "COPY subscribers FROM STDIN"));
  for (std::uint64_t number = 0; number < rows; ++number) {
    const subscriber row(number);
    const auto line = row.id + '\t' + row.phone + '\t' + row.province + '\t' + row.plan + '\t'
                      + row.balance + '\n';
    if (PQputCopyData(server, line.data(), static_cast<int>(line.size())) != 1)
      fail(PQerrorMessage(server));
    check_interrupt();
    bar.update(number);
  }
  PQputCopyEnd(server, nullptr);
  checked(PQgetResult(server));
}

void write_to_postgres(PGconn* server, const subscriber_write& write) {
  const auto& row = write.row;
  const char* values[] = {row.id.c_str(), row.balance.c_str(), row.phone.c_str(),
                          row.province.c_str(), row.plan.c_str()};
  checked(PQexecParams(server,
                       write.is_insert ? "INSERT INTO subscribers VALUES ($1, $3, $4, $5, $2)"
                                       : "UPDATE subscribers SET balance = $2 WHERE id = $1",
                       write.is_insert ? 5 : 2, nullptr, values, nullptr, nullptr, 0));
}

std::string array_of(const std::set<std::string>& keys) {
  std::string array;
  for (const auto& key : keys)
    array += (array.empty() ? '{' : ',') + key;
  return array + '}';
}

/// Returns the number of its rows.
std::size_t execute(PGconn* server, const char* sql, const std::vector<std::string>& values) {
  std::vector<const char*> texts;
  for (const auto& value : values)
    texts.push_back(value.c_str());
  const auto done = checked(PQexecParams(server, sql, static_cast<int>(texts.size()), nullptr,
                                         texts.data(), nullptr, nullptr, 0));
  return std::strtoull(PQcmdTuples(done.get()), nullptr, 10);
}

figures run_task(const std::string& task, const large_settings& parameters, workspace& space,
                 const std::string& address, const std::vector<pg_connection>& clients) {
  const auto update = [&](std::size_t client, std::uint64_t number) {
    return execute(clients[client].get(),
                   "UPDATE subscribers SET balance = $1 WHERE id = ANY ($2)",
                   {std::to_string(number),
                    array_of(keys_to_update(client, busy_clients, number, parameters.rows))});
  };
  const auto read = [&](std::size_t client, std::uint64_t number) {
    return execute(clients[client].get(), "SELECT * FROM subscribers WHERE id = $1",
                   {key_to_read(number, parameters.rows)});
  };
  if (task == "updates") return rows_per_second(parameters.seconds, update);
  if (task == "reads") return rows_per_second(parameters.seconds, read);
  auto* server = clients.front().get();
  if (task == "index") {
    const auto sql =
        "CREATE INDEX CONCURRENTLY ON subscribers (" + parameters.indexed_field + ")";
    execute(server, sql.c_str(), {});
  } else if (task == "erase") { // the log still has the rows afterwards
    execute(server, "DELETE FROM subscribers WHERE id = ANY ($1)",
            {array_of(keys_to_erase(parameters.rows))});
    execute(server, "VACUUM FULL subscribers", {});
  } else {
    const auto backup = space.start(
        {postgres_programs() / "pg_basebackup", "-d", address, "-D", "backup", "-c", "fast"});
    wait_until(
        "pg_basebackup", [&] { return space.has_succeeded(backup, "pg_basebackup"); }, 3600);
  }
  return {};
}

} // namespace

void measure_large_postgres(const large_settings& parameters,
                            const std::vector<std::string>& tasks, const task_report& report) {
  workspace space(SIGQUIT, /*unprivileged=*/true); // PostgreSQL refuses to run as root
  create_cluster(space, "data", "");
  const auto address = start_server(space, "data");
  std::vector<pg_connection> clients;
  while (clients.size() < busy_clients)
    clients.push_back(connect_postgres(address));
  auto* server = clients.front().get();
  auto start_s = now_s();
  copy_subscribers(server, parameters.rows);
  report("load", {{"seconds", now_s() - start_s}});
  // Otherwise the server would do this work by itself, during one of the tasks.
  checked(PQexec(server, "VACUUM ANALYZE"));
  checked(PQexec(server, "CHECKPOINT"));
  std::vector<pg_connection> writers;
  while (writers.size() < steady_writes::clients)
    writers.push_back(connect_postgres(address));
  steady_writes writes([&](std::size_t client, std::uint64_t number) {
    write_to_postgres(writers[client].get(), {number, parameters.rows});
  });
  for (const auto& task : split("index,updates,reads,erase,backup")) {
    if (std::ranges::count(tasks, task) == 0) continue;
    start_s = now_s();
    auto out = run_task(task, parameters, space, address, clients);
    out["seconds"] = now_s() - start_s;
    out.merge(writes.take());
    report(task, out);
  }
}

} // namespace tallymesh::tally::bench
