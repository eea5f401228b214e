// A mapping, and after a NUL a CSV file for it. What it makes of a row must be a JSON object.
#include "messages/base/bytes.hpp"
#include "tools/common/mesh.hpp"
#include "tools/tables/source/rows.hpp"

using namespace tallymesh;
using namespace tallymesh::tally;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const auto end = std::min(text.find('\0'), text.size());
  const std::string csv(text.substr(std::min(end + 1, text.size())));
  // Files of translations have the same content.
  auto map = mapping::parse(text.substr(0, end), "m.toml",
                            [&](const auto&) { return result<std::string>(csv); });
  if (!map) return 0;
  auto stream = text::text_stream::open("f", text::bytes_of(csv), "UTF-8");
  auto table = open_table(std::move(*stream), row_format::csv);
  if (!table) return 0;
  auto rows = row_reader::open(std::move(*table), std::move(*map));
  if (!rows || !rows->filter_records({})) return 0;
  for (;;) {
    const auto row = rows->next();
    if (!row || !*row) return 0;
    if (!(*row)->problem.empty()) continue;
    const auto parsed = parse_json((*row)->object);
    TALLYMESH_INVARIANT(is_utf8((*row)->object) && parsed && parsed->is_object());
  }
}
