// Files of rows: the first byte chooses the format and the encoding. Every row that is read
// must be a JSON object in UTF-8.
#include "messages/base/bytes.hpp"
#include "tools/common/mesh.hpp"
#include "tools/tables/source/exports.hpp"
#include "tools/tables/source/rows.hpp"

using namespace tallymesh;
using namespace tallymesh::tally;

/// Aligned columns, or records of fixed width; with footers and marks.
static void read_lines(text::text_stream stream, bool is_aligned) {
  configs::file_form form;
  form.record = configs::fixed_form::parse("D{a:3}{b:4}");
  form.columns = {"a", "b"};
  auto lines = is_aligned ? line_reader::open_aligned(std::move(stream), 1)
                          : result<line_reader>(line_reader(std::move(stream), form));
  if (!lines) return;
  record_filter records("f", {}, footer_finder(lines->columns(), {}));
  for (text::text_row row;;) {
    const auto more = records.next(row, [&](auto& read) { return lines->next(read); });
    if (!more || !*more) return;
    if (!row.problem.empty()) continue;
    TALLYMESH_INVARIANT(row.cells.size() == lines->columns().size());
    for (const auto each : row.cells)
      TALLYMESH_INVARIANT(is_utf8(unmarked_text(each).value_or(std::string(each))));
  }
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  constexpr const char* encodings[] = {"", "UTF-8", "UTF-16", "GB18030", "BIG5"};
  constexpr row_format formats[] = {row_format::csv, row_format::ndjson, row_format::json};
  const std::string text(reinterpret_cast<const char*>(data + 1), size - 1);
  auto stream = text::text_stream::open("f", text::bytes_of(text), encodings[data[0] % 5]);
  if (!stream) return 0;
  if (data[0] >= 240) {
    read_lines(std::move(*stream), line_reader::has_aligned_names(text, 1));
    return 0;
  }
  auto table = open_table(std::move(*stream), formats[data[0] / 5 % 3]);
  if (!table) return 0;
  auto rows = row_reader::open(std::move(*table));
  const auto footer_rows = rows->has_columns() ? data[0] / 15u % 3 : 0;
  if (!rows->filter_records({.footer_rows = footer_rows})) return 0;
  for (std::size_t line = 0;;) {
    const auto row = rows->next();
    if (!row || !*row) return 0;
    TALLYMESH_INVARIANT((*row)->line >= line);
    line = (*row)->line;
    if ((*row)->object.empty() && !(*row)->problem.empty()) continue;
    const auto parsed = parse_json((*row)->object);
    TALLYMESH_INVARIANT(is_utf8((*row)->object) && parsed && parsed->is_object());
  }
}
