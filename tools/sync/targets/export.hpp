// What the process gives to a target that has no database: files, or topics. One thread.
#pragma once

#include "tools/client/connection.hpp"

namespace tallymesh::tally::sync {

/// A report has only the beginning of a longer problem.
inline constexpr std::size_t max_exported_problem_bytes = 1000;

struct export_options {
  bool is_once = false; ///< ends when the target has the blocks that were final at the start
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

} // namespace tallymesh::tally::sync
