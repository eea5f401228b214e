// PostgreSQL servers and connections, for the workloads that need them. Failures are thrown.
// Main thread.
#pragma once

#include "tools/lab/bench/host.hpp"

#include <libpq-fe.h>
#include <memory>

namespace tallymesh::tally::bench {

using pg_connection = std::unique_ptr<PGconn, decltype(&PQfinish)>;
using pg_result = std::unique_ptr<PGresult, decltype(&PQclear)>;

/// The newest version that Debian has installed. Otherwise empty, so that PATH is searched.
fs::path postgres_programs();
/// Creates the data directory `name`. `more`: lines for its postgresql.conf.
void create_cluster(workspace& space, const std::string& name, const std::string& more);
/// Returns its address, when it accepts connections.
std::string start_server(workspace& space, const std::string& name);
pg_connection connect_postgres(const std::string& address);
pg_result checked(PGresult* raw);

} // namespace tallymesh::tally::bench
