// A workbook: the first byte says which of its parts the input is, or that it is the archive,
// which may also be a packed file.
#include "messages/base/bytes.hpp"
#include "tools/tables/source/archive.hpp"
#include "tools/tables/source/xlsx/reader.hpp"

#include <array>
#include <fstream>
#include <unistd.h>
#include <zip.h>

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

constexpr std::array<std::pair<const char*, std::string_view>, 5> parts = {{
    {"xl/workbook.xml",
     R"(<workbook xmlns:r="r"><sheets><sheet name="a" r:id="1"/></sheets></workbook>)"},
    {"xl/_rels/workbook.xml.rels",
     R"(<a><Relationship Id="1" Type="worksheet" Target="sheet.xml"/></a>)"},
    {"xl/sharedStrings.xml", "<sst><si><t>a</t></si><si><t>b</t></si></sst>"},
    {"xl/styles.xml", R"(<a><cellXfs><xf numFmtId="14"/></cellXfs></a>)"},
    {"xl/sheet.xml",
     R"(<a><row r="1"><c t="s"><v>0</v></c></row><row r="2"><c s="0"><v>46331</v></c></row></a>)"},
}};

void write(const std::string& path, std::size_t which, std::string_view input) {
  if (which >= parts.size()) {
    std::ofstream(path, std::ios::binary)
        .write(input.data(), static_cast<std::streamsize>(input.size()));
    return;
  }
  int why = 0;
  auto* const archive = ::zip_open(path.c_str(), ZIP_CREATE | ZIP_TRUNCATE, &why);
  for (std::size_t i = 0; i < parts.size(); ++i) {
    const auto text = i == which ? input : parts[i].second;
    const auto at = ::zip_file_add(
        archive, parts[i].first, ::zip_source_buffer(archive, text.data(), text.size(), 0), 0);
    ::zip_set_file_compression(archive, static_cast<zip_uint64_t>(at), ZIP_CM_STORE, 0);
  }
  ::zip_close(archive);
}

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  static const std::string path = "/dev/shm/fuzz_xlsx." + std::to_string(::getpid());
  write(path, data[0] % 6, {reinterpret_cast<const char*>(data + 1), size - 1});
  static_cast<void>(unpack(path, [](std::string_view) { return result<void>(); }));
  auto rows = xlsx::table_reader::open("f", path, {});
  ::unlink(path.c_str());
  if (!rows) return 0;
  for (text::text_row row;;) {
    const auto more = rows->next(row);
    if (!more || !*more) return 0;
    TALLYMESH_INVARIANT(row.cells.size() == rows->columns().size());
    TALLYMESH_INVARIANT(row.types.size() == row.cells.size());
    for (const auto each : row.cells)
      TALLYMESH_INVARIANT(is_utf8(each));
  }
}
