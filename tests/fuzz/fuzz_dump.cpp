// The dump of a store in a backup. The input is its records, after one that names a database.
#include "storage/snapshot.hpp"

#include <unistd.h>

using namespace tallymesh;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  namespace fs = std::filesystem;
  static const auto directory =
      (initialise_crypto(),
       fs::temp_directory_path() / ("tallymesh-fuzz-dump-" + std::to_string(::getpid())));
  const bytes name{1, 0, 0, 1, 0, 0, 0, 0, 'a'};
  const auto loaded =
      storage::load_dump(directory, "ledger.dump", {}, [&](const auto& add) -> result<void> {
        TALLYMESH_CHECK(add(name));
        return add({data, size});
      });
  TALLYMESH_INVARIANT(!loaded || fs::exists(directory / "ledger/data.mdb"));
  fs::remove_all(directory);
  return 0;
}
