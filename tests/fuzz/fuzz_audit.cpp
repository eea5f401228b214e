// The file of an audit log, as another organisation could hand it over, and its anchors.
#include "messages/api/json.hpp"
#include "messages/audit/files.hpp"

#include <fstream>
#include <unistd.h>

using namespace tallymesh;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const auto directory =
      std::filesystem::temp_directory_path() / ("fuzz_audit." + std::to_string(::getpid()));
  create_directory(directory);
  std::ofstream(directory / audit::file_name_at(0)) << input;

  std::uint64_t requests = 0; // a damaged line counts as one
  api::audit_verification report;
  for (auto rest = input; const auto line = audit::take_line(rest);) {
    const auto entry = audit::parse_entry(*line);
    if (!entry || (entry->time_ms >= 0 && entry->time_ms < INT64_MAX))
      requests += entry ? entry->requests : 1;
    if (const auto row = text::parse_json(*line))
      audit::verify(directory, audit::anchor::from_row(*row), 0, report).value();
  }
  api::audit_page page;
  do {
    page = audit::search(directory, {}, page.next, 2).value();
    requests -= page.damaged_lines;
    for (const auto& entry : page.entries)
      requests -= entry.requests;
  } while (page.next);
  TALLYMESH_INVARIANT(requests == 0);
  std::ignore = audit::search(directory, {}, std::string(input), 1);
  remove_all(directory);
  return 0;
}
