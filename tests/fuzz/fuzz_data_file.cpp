// What `tally sync` reads back from its target of files: names, manifests and data files. An
// erasure keeps the number of lines, and a second one changes nothing.
#include "tools/sync/targets/files/table_writer.hpp"

using namespace tallymesh;
namespace files = tally::sync::files;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto text = as_text({data, size});
  std::ignore = files::parse_data_file_name(text);
  std::ignore = api::parse<files::manifest>(text);
  std::ignore = files::gunzip({data, size}, 100'000);
  TALLYMESH_INVARIANT(files::gunzip(files::gzip(text), size).value() == text);
  const files::erasures erased{{R"({"id":1)", {{{5, 2}, {}}}},
                               {R"({"id":2)", {{{7, 0}, {"3-0", true}}}}};
  const auto kept = files::without_erased(text, erased);
  if (!kept) return 0;
  TALLYMESH_INVARIANT(std::ranges::count(*kept, '\n') == std::ranges::count(text, '\n'));
  TALLYMESH_INVARIANT(files::without_erased(*kept, erased).value() == *kept);
  return 0;
}
