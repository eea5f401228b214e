// What the files of `tally contract` share. contract.cpp declares the group.
#pragma once

#include "tools/common/mesh.hpp"
#include "tools/tables/source/rows.hpp"

namespace tallymesh::tally {

struct contract_options {
  gateway_options where;
  std::string name, file, other, proposal, reason, version, invalid_rows_party;
  std::string propose = "admins", approve = "admins";
  std::uint64_t approvals = 0, verdicts = 0, timeout_s = 30;
  bool all = false, wait = false;
  row_source source; ///< rows that a new contract is for
};
using contract_options_ptr = std::shared_ptr<contract_options>;
using contract_runner = exit_code (*)(const contract_options&, const invocation&);

/// Adds a command to the group. `connects`: it talks to a mesh.
command& add_contract_command(command& group, std::string name, std::string help,
                              std::vector<std::string> examples,
                              const contract_options_ptr& options, contract_runner run,
                              bool connects = true);
/// Prints text without control characters, line by line.
void print_lines(std::ostream& out, std::string_view text);
/// Reports an error in a contract file.
exit_code report_file(const error& why);

void add_contract_files(command& group);     ///< new, check, test
void add_contract_proposals(command& group); ///< propose, approve, freeze, rules ...
void add_contract_queries(command& group);   ///< status, show, history, diff, verify

} // namespace tallymesh::tally
