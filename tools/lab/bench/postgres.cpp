// PostgreSQL: a primary whose commits wait until all standbys have applied them. Clients use
// prepared statements.
#include "tools/lab/bench/postgres.hpp"

#include "tools/lab/bench/database.hpp"

#include <fstream>

namespace tallymesh::tally::bench {

fs::path postgres_programs() {
  fs::path newest;
  std::error_code missing;
  const auto version_of = [](const fs::path& programs) {
    return std::atoi(programs.parent_path().filename().c_str());
  };
  for (const auto& each : fs::directory_iterator("/usr/lib/postgresql", missing))
    if (const auto programs = each.path() / "bin";
        fs::exists(programs / "initdb") && version_of(programs) > version_of(newest))
      newest = programs;
  return newest;
}

pg_result checked(PGresult* raw) {
  pg_result out(raw, PQclear);
  if (PQresultStatus(raw) != PGRES_COMMAND_OK && PQresultStatus(raw) != PGRES_TUPLES_OK)
    fail(std::string("PostgreSQL: ") + PQresultErrorMessage(raw));
  return out;
}

void create_cluster(workspace& space, const std::string& name, const std::string& more) {
  space.require(postgres_programs() / "initdb", "postgresql");
  space.run({postgres_programs() / "initdb", "-D", name, "-U", "bench", "-A", "trust", "-E",
             "UTF8", "--locale=C", "--no-sync"});
  std::ofstream(space / name / "postgresql.conf", std::ios::app)
      << "listen_addresses = '127.0.0.1'\nunix_socket_directories = ''\n"
      << "max_connections = 600\nshared_buffers = 512MB\nmax_wal_size = 4GB\n"
      << more;
}

std::string start_server(workspace& space, const std::string& name) {
  const auto port = std::to_string(free_port());
  const auto address =
      "host=127.0.0.1 user=bench dbname=postgres sslmode=disable gssencmode=disable port="
      + port;
  space.start({postgres_programs() / "postgres", "-D", name, "-p", port});
  wait_until("PostgreSQL", [&] { return PQping(address.c_str()) == PQPING_OK; });
  return address;
}

pg_connection connect_postgres(const std::string& address) {
  pg_connection out(PQconnectdb(address.c_str()), PQfinish);
  if (PQstatus(out.get()) != CONNECTION_OK) fail(PQerrorMessage(out.get()));
  PQsetNoticeProcessor(
      out.get(), [](void*, const char*) {}, nullptr);
  return out;
}

namespace {

/// A row has six columns, so each sixth parameter begins a new one.
std::string insert_statement(std::uint64_t rows) {
  std::string text = "INSERT INTO calls VALUES ($1";
  for (std::uint64_t i = 1; i < 6 * rows; ++i)
    text += (i % 6 == 0 ? "),($" : ",$") + std::to_string(i + 1);
  return text + ")";
}

class postgres : public database {
public:
  explicit postgres(std::size_t count) {
    create_cluster(space_, "n0",
                   "synchronous_commit = remote_apply\nmax_wal_senders = "
                       + std::to_string(count + 2) + '\n'
                       + (count > 1 ? "synchronous_standby_names = '"
                                          + std::to_string(count - 1) + " (*)'\n"
                                    : ""));
    for (std::size_t i = 0; i < count; ++i) {
      const auto name = "n" + std::to_string(i);
      if (i > 0)
        space_.run({postgres_programs() / "pg_basebackup", "-d", addresses_[0], "-D", name,
                    "-R", "-c", "fast", "--no-sync"});
      addresses_.push_back(start_server(space_, name));
    }
    wait_until("the standbys", [&] {
      return count_of(0, "pg_stat_replication WHERE sync_state = 'sync'") == count - 1;
    });
    checked(
        PQexec(open(0).get(),
               "CREATE TABLE calls (id text PRIMARY KEY, province text, caller text, callee "
               "text, seconds bigint, place text); CREATE INDEX ON calls (province)"));
  }

  std::vector<int> connect(const traffic& shape) override {
    shape_ = shape;
    connections_.clear();
    expected_.assign(shape.clients, 0);
    const bool reads = shape.kind == request_kind::read;
    const auto statement =
        reads ? "SELECT * FROM calls WHERE id = $1" : insert_statement(shape.request_rows);
    std::vector<int> sockets;
    for (std::size_t i = 0; i < shape.clients; ++i) {
      auto* added = connections_.emplace_back(open(reads ? i % nodes() : 0)).get();
      checked(PQprepare(added, "request", statement.c_str(), 0, nullptr));
      sockets.push_back(PQsocket(added));
    }
    return sockets;
  }

  void send(std::size_t client, record_range records) override {
    records_.clear();
    values_.clear();
    for (auto i = records.first; i < records.end(); ++i)
      records_.emplace_back(i, records.among);
    for (const auto& record : records_)
      values_.insert(values_.end(), {record.id, record.province, record.caller, record.callee,
                                     record.seconds, record.place});
    // A read has only the key as a parameter, which is the first value.
    const int count = shape_.kind == request_kind::read ? 1 : static_cast<int>(values_.size());
    auto* to = connections_[client].get();
    expected_[client] = records.count;
    // Only the last request can be shorter than the prepared one.
    const int sent =
        records.count == shape_.request_rows
            ? PQsendQueryPrepared(to, "request", count, values_.data(), nullptr, nullptr, 0)
            : PQsendQueryParams(to, insert_statement(records.count).c_str(), count, nullptr,
                                values_.data(), nullptr, nullptr, 0);
    if (!sent) fail(PQerrorMessage(to));
  }

  void receive(std::size_t client, std::vector<std::size_t>& finished) override {
    auto* connection = connections_[client].get();
    if (!PQconsumeInput(connection)) fail(PQerrorMessage(connection));
    while (!PQisBusy(connection)) {
      // libpq ends the results of a statement with null. Only then can the client send again.
      auto* next = PQgetResult(connection);
      if (next == nullptr) return finished.push_back(client);
      if (std::stoull(PQcmdTuples(checked(next).get())) != expected_[client])
        fail("PostgreSQL: wrong number of rows");
    }
  }

  std::uint64_t count_rows() override {
    std::uint64_t lowest = UINT64_MAX;
    for (std::size_t i = 0; i < nodes(); ++i)
      lowest = std::min(lowest, count_of(i, "calls"));
    return lowest;
  }

  std::size_t nodes() const override { return addresses_.size(); }
  usage used() override { return space_.used(); }

private:
  pg_connection open(std::size_t node) const { return connect_postgres(addresses_[node]); }

  std::uint64_t count_of(std::size_t node, const std::string& rows) const {
    const auto found =
        checked(PQexec(open(node).get(), ("SELECT count(*) FROM " + rows).c_str()));
    return std::stoull(PQgetvalue(found.get(), 0, 0));
  }

  // SIGQUIT makes the server end its backends and stop at once, without a checkpoint.
  workspace space_{SIGQUIT, /*unprivileged=*/true}; // PostgreSQL refuses to run as root
  std::vector<std::string> addresses_;
  traffic shape_;
  std::vector<pg_connection> connections_;
  std::vector<std::uint64_t> expected_;
  std::vector<record> records_;
  std::vector<const char*> values_;
};

} // namespace

std::unique_ptr<database> start_postgres(std::size_t nodes) {
  return std::make_unique<postgres>(nodes);
}

} // namespace tallymesh::tally::bench
