#include "tools/lab/bench/mariadb.hpp"

namespace tallymesh::tally::bench {

mariadb_server::mariadb_server(workspace& space) {
  constexpr auto server = "/usr/sbin/mariadbd";
  const auto data = "--datadir=" + (space / "mariadb").string();
  const auto socket = (space / "mariadb.socket").string();
  space.require(server, "mariadb-server-core");
  space.run({"mariadb-install-db", "--no-defaults", data, "--skip-name-resolve",
             "--auth-root-authentication-method=normal"});
  // As much memory as PostgreSQL gets.
  space.start({server, "--no-defaults", data, "--socket=" + socket, "--skip-networking",
               "--innodb-buffer-pool-size=512M"});
  address_ = "mysql://unix_socket=" + socket + " db=test user=root";
  wait_until("MariaDB", [&] {
    auto opened = tally::database::open_session(address_, "");
    if (opened) session_ = std::move(*opened);
    return opened.has_value();
  });
}

std::string mariadb_server::first_value(const std::string& sql) {
  std::optional<std::string> first;
  value_of(session_->execute(tally::database::trusted_sql(sql),
                             [&](tally::database::session::row found) {
                               if (!first) first = found.values.front().value_or("");
                             }));
  return first.value_or("");
}

} // namespace tallymesh::tally::bench
