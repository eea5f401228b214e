// The groups of commands of `tally-admin`. Main thread.
#pragma once

#include "tools/common/cli.hpp"

namespace tallymesh::tally {

void add_backup(command& program);
void add_checkpoint(command& program);
void add_init(command& program);
void add_node(command& program);
void add_party(command& program);
void add_processes(command& program);
void add_recover(command& program);
void add_shell(command& program);
void add_upgrade(command& program);
void add_usage(command& program);
void add_webhook(command& program);

} // namespace tallymesh::tally
