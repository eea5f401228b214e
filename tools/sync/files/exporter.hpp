// A synchronisation whose target is files: it reads the events of its tables, and decides when
// their writers commit. All of its state is in the manifests. Errors are those of the store and
// the node. One thread.
#pragma once

#include "tools/sync/files/table_writer.hpp"

namespace tallymesh::tally::sync::files {

struct export_options {
  bool is_once = false; ///< ends when the files have the blocks that were final at the start
  std::function<bool()> is_stopping, has_file_changed;
  std::function<void()> on_started;
  std::function<void(const std::string&)> log;
  std::function<result<api::sync_requests>(client::connection&, api::sync_report)> report;
};

/// Runs a target, and reports to the gateway how it has ended.
result<void> run_and_report(auto&& target, const export_options& options) {
  auto done = target.run();
  if (done || options.is_stopping())
    target.send_report("stopped", "");
  else if (done.error().code != errc::expired)
    target.send_report("failing", done.error().context);
  return done;
}

/// Also reports to the gateway. Errors: also bad_config; conflict, if another process writes;
/// expired, if it must be called again at once.
result<void> export_changes(const settings& file, const export_options& options);

/// The tables that have a manifest among these objects.
std::vector<std::string> tables_among(const std::vector<std::string>& names);

/// Whether the account can continue the files in the store. `names`: all its objects. Errors:
/// also bad_config.
result<void> check_target(const settings& file, chain_view& chain, objects::object_store& store,
                          const std::vector<std::string>& names);

/// For a table without `table_schema::declared`.
std::string unreadable_problem(const std::string& table, const client::session& session);

} // namespace tallymesh::tally::sync::files
