// The task `postgres` of `tally bench large`.
#include "tools/cli/output.hpp"
#include "tools/lab/bench/large/large.hpp"
#include "tools/lab/bench/large/steady_writes.hpp"
#include "tools/lab/bench/large/subscribers.hpp"
#include "tools/lab/bench/postgres.hpp"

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
  checked(PQexec(server, "VACUUM ANALYZE")); // not during the measurement
  checked(PQexec(server, "CHECKPOINT"));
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

} // namespace

figures measure_concurrent_index(const large_settings& parameters) {
  workspace space(SIGQUIT, true); // PostgreSQL refuses to run as root
  create_cluster(space, "data", "");
  const auto address = start_server(space, "data");
  const auto server = connect_postgres(address);
  copy_subscribers(server.get(), parameters.rows);
  std::vector<pg_connection> writers;
  while (writers.size() < steady_writes::clients)
    writers.push_back(connect_postgres(address));
  steady_writes writes([&](std::size_t client, std::uint64_t number) {
    write_to_postgres(writers[client].get(), {number, parameters.rows});
  });
  const auto start_s = now_s();
  checked(PQexec(
      server.get(),
      ("CREATE INDEX CONCURRENTLY ON subscribers (" + parameters.indexed_field + ")").c_str()));
  const auto seconds = now_s() - start_s;
  auto out = writes.take();
  out["seconds"] = seconds;
  return out;
}

} // namespace tallymesh::tally::bench
