// tally-sync: `tally sync`.
#include "tools/common/program.hpp"
#include "tools/sync/commands/commands.hpp"

/// Options of jemalloc. Pages of events come in buffers of several MiB, whose sizes differ, so
/// freed ones are seldom used again. Kept for the usual ten seconds, they double the peak.
extern "C" const char* const malloc_conf = "oversize_threshold:1048576";

int main(int argc, char** argv) {
  using namespace tallymesh::tally;
  return run_program(argc, argv, add_sync);
}
