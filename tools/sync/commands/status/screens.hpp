// What the commands of `tally sync` print, for people or as JSON. Main thread.
#pragma once

#include "tools/sync/commands/status/status.hpp"
#include "tools/sync/targets/tables/undo.hpp"
#include "tools/sync/verification/repair.hpp"

namespace tallymesh::tally::sync {

struct verified_table {
  comparison compared;
  repair repaired{};
};
enum class verify_mode { compare, repair, accept };

/// "1 row", "1,200 rows"
std::string counted(std::uint64_t count, const std::string& one, const std::string& many);

/// Nothing without lines.
void print_lines(std::string_view title, const std::vector<std::string>& lines);
json::array json_list(const std::vector<std::string>& texts);
std::vector<std::string> texts_of(const statements& all);
void print_statements(const statements& remedies);

/// The first lines of the status of a target that is no database.
void print_process(const settings& file, const health_evidence& evidence);
/// The members of a status in JSON that every kind of target has.
json::object health_json(const settings& file, const health_evidence& evidence);
exit_code exit_code_of(const health_evidence& evidence);
void print_plan(const settings& file, const plan& planned, const invocation& args);
void print_status(const settings& file, const status& now, const health_evidence& evidence,
                  const invocation& args);
void print_comparisons(const settings& file, const std::vector<verified_table>& tables,
                       verify_mode mode, const invocation& args);
/// `total`: of all copies.
void print_copies(const settings& file, const std::vector<stored_copy>& copies,
                  std::uint64_t total, const invocation& args);
void print_restored(const settings& file, const restored_copies& result,
                    const invocation& args);

} // namespace tallymesh::tally::sync
