// A server of MariaDB, as a target of `tally bench sync`. Failures are thrown. Main thread.
#pragma once

#include "tools/lab/bench/host.hpp"
#include "tools/tables/database/session.hpp"

namespace tallymesh::tally::bench {

class mariadb_server {
public:
  /// Returns when it accepts connections to an empty database. It ends with `space`.
  explicit mariadb_server(workspace& space);

  /// For `tally sync init --db`.
  const std::string& address() const { return address_; }
  /// Empty if the statement returns no row.
  std::string first_value(const std::string& sql);

private:
  std::string address_;
  std::unique_ptr<tally::database::session> session_;
};

} // namespace tallymesh::tally::bench
