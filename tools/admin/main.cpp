// tally-admin: the commands of `tally` that work with the files, processes and actors of nodes.
#include "tools/admin/groups.hpp"
#include "tools/common/program.hpp"

int main(int argc, char** argv) {
  using namespace tallymesh::tally;
  return run_program(argc, argv, [](command& program) {
    add_init(program);
    add_processes(program);
    add_node(program);
    add_upgrade(program);
    add_recover(program);
    add_usage(program);
    add_checkpoint(program);
    add_webhook(program);
    add_party(program);
    add_backup(program);
    add_shell(program);
  });
}
