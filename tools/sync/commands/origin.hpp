// Finds out whether a database is the one that may send, or a copy of it (R5.4). Errors are
// those of the database and the gateway. One thread.
#pragma once

#include "tools/sync/local_database.hpp"

namespace tallymesh::tally::sync {

class origin_check {
public:
  /// The references must outlive it.
  static result<origin_check> open(const settings& file, local_database& local,
                                   client::connection& node);

  /// Changes nothing, and does not wait. Errors: also bad_config, for a copy.
  result<void> look() const;
  /// At the start: waits until it is clear whether the original still runs, and then tells the
  /// node that this database sends. Errors: also bad_config, for a copy.
  result<void> claim(const std::function<bool()>& is_stopping);
  /// While it runs. Errors: also bad_config, if another database sends too.
  result<void> watch();
  /// For a person who says that this is the original. Errors: also conflict, while another one
  /// runs.
  result<void> promote();

  /// For each report to the node.
  void add_identity(api::sync_report& report) const;

private:
  origin_check(const settings& file, local_database& local, client::connection& node)
      : file_(&file), local_(&local), node_(&node) {}

  struct last_report {
    std::optional<last_sender> sender;
    std::int64_t age_ms = 0;
  };
  result<last_report> ask_node() const;
  result<void> record();
  error copy_error() const;
  result<void> mark_as_copy();

  const settings* file_;
  local_database* local_;
  client::connection* node_;
  std::string instance_; ///< empty before the set-up
  std::optional<database_identity> recorded_;
  database_identity here_;
  bool is_known_copy_ = false;
};

} // namespace tallymesh::tally::sync
