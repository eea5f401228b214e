// The groups of commands that `tally` runs itself. README.md shows
// how to add a command. Main thread.
#pragma once

#include "tools/common/cli.hpp"

namespace tallymesh::tally {

void add_account(command& program);
void add_logins(command& accounts); ///< commands of `tally account`
void add_audit(command& program);
void add_call(command& program);
void add_certificate(command& program);
void add_changes(command& program);
void add_compare(command& program);
void add_console(command& program);
void add_contract(command& program);
void add_copy(command& program);
void add_deliveries(command& program);
void add_discrepancies(command& program);
void add_encryption(command& program);
void add_erase(command& program);
void add_explain_access(command& program);
void add_export(command& program);
void add_history(command& program);
void add_map(command& program);
void add_proof(command& program);
void add_query(command& program);
void add_reconcile(command& program);
void add_settle(command& program);
void add_sql(command& program);
void add_status(command& program);
void add_store(command& program);
void add_take(command& program);
void add_xml(command& program);

} // namespace tallymesh::tally
