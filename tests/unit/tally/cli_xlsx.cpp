// Workbooks: what spreadsheets write, and hostile ones.
#include "tools/tally/source/xlsx.hpp"

#include <boost/test/unit_test.hpp>
#include <filesystem>
#include <unistd.h>
#include <zip.h>

namespace cli_xlsx_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

using parts = std::vector<std::pair<std::string, std::string>>;

constexpr char workbook[] =
    R"(<workbook xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"
 xmlns:r="http://schemas.openxmlformats.org/officeDocument/2006/relationships"><sheets>
 <sheet name="一月" sheetId="1" r:id="rId1"/><sheet name="other" sheetId="2" r:id="rId2"/></sheets></workbook>)";
constexpr char relations[] =
    R"(<Relationships><Relationship Id="rId1" Target="worksheets/sheet1.xml"/>
 <Relationship Id="rId2" Target="/xl/worksheets/sheet2.xml"/></Relationships>)";
constexpr char styles[] =
    R"(<styleSheet><numFmts><numFmt numFmtId="164" formatCode="yyyy/m/d\ h:mm"/>
 <numFmt numFmtId="165" formatCode="[Red]0.00&quot;yds&quot;"/></numFmts>
 <cellStyleXfs><xf numFmtId="14"/></cellStyleXfs>
 <cellXfs><xf numFmtId="0"/><xf numFmtId="14"/><xf numFmtId="164"/><xf numFmtId="165"/></cellXfs></styleSheet>)";

std::string rows_of(const std::string& rows) {
  return "<worksheet><sheetData>" + rows + "</sheetData></worksheet>";
}

class file {
public:
  explicit file(const parts& held) {
    int why = 0;
    auto* const made = ::zip_open(path.c_str(), ZIP_CREATE | ZIP_TRUNCATE, &why);
    for (const auto& [name, text] : held)
      ::zip_file_add(made, name.c_str(), ::zip_source_buffer(made, text.data(), text.size(), 0),
                     0);
    BOOST_TEST_REQUIRE(::zip_close(made) == 0);
  }
  ~file() { std::filesystem::remove(path); }
  const std::string path =
      std::filesystem::temp_directory_path() / ("book" + std::to_string(::getpid()) + ".xlsx");
};

/// All rows as "LINE:cell|cell", or what is wrong.
std::vector<std::string> read(const parts& held, const std::string& sheet = "") {
  const file made(held);
  auto rows = xlsx_reader::open(made.path, sheet);
  if (!rows) return {rows.error().context.substr(made.path.size())};
  std::vector<std::string> out;
  for (text::text_row row;;) {
    const auto more = rows->next(row);
    if (!more) out.push_back(more.error().context.substr(made.path.size()));
    if (!more || !*more) return out;
    auto& text = out.emplace_back(std::to_string(row.line) + ":" + row.problem);
    for (const auto each : row.cells)
      (text += each) += '|';
  }
}

std::vector<std::string> read_rows(const std::string& rows, const std::string& shared = "") {
  return read({{"xl/workbook.xml", workbook},
               {"xl/_rels/workbook.xml.rels", relations},
               {"xl/styles.xml", styles},
               {"xl/sharedStrings.xml", "<sst>" + shared + "</sst>"},
               {"xl/worksheets/sheet1.xml", rows_of(rows)}});
}

const std::string header =
    R"(<row r="1"><c r="A1" t="inlineStr"><is><t>a</t></is></c><c r="B1" t="inlineStr"><is><t>b</t></is></c></row>)";

/// One cell under the header.
std::string cell(const std::string& attributes, const std::string& value) {
  return read_rows(header + R"(<row r="2"><c r="A2" )" + attributes + "><v>" + value
                   + "</v></c></row>")
      .at(0);
}

using texts = std::vector<std::string>;

} // namespace

BOOST_AUTO_TEST_SUITE(workbooks)

BOOST_AUTO_TEST_CASE(cells_are_read_as_the_spreadsheet_shows_them) {
  BOOST_TEST(cell("", "12.5") == "2:12.5||");
  BOOST_TEST(cell("", "0.30000000000000004") == "2:0.3||");
  BOOST_TEST(cell("", "1234567.8899999999") == "2:1234567.89||");
  BOOST_TEST(cell("", "1E-3") == "2:0.001||");
  BOOST_TEST(cell("", "110101199003070000") == "2:1.10101199003070E+17||"); // refused later
  BOOST_TEST(cell("t=\"b\"", "1") == "2:true||");
  BOOST_TEST(cell("t=\"str\"", "x&amp;y") == "2:x&y||");
  BOOST_TEST(cell("t=\"e\"", "#N/A") == "2:a cell holds the error #N/A#N/A||");
}

BOOST_AUTO_TEST_CASE(dates_are_numbers_with_a_format) {
  BOOST_TEST(cell("s=\"1\"", "46331") == "2:2026-11-05||");
  BOOST_TEST(cell("s=\"2\"", "46331.354166666664") == "2:2026-11-05 08:30:00.000||");
  BOOST_TEST(cell("s=\"3\"", "46331") == "2:46331||");
  BOOST_TEST(cell("s=\"0\"", "46331") == "2:46331||");
}

BOOST_AUTO_TEST_CASE(shared_texts_lose_formats_and_pronunciation) {
  const auto got = read_rows(
      header + R"(<row r="3"><c r="B3" t="s"><v>1</v></c></row><row r="4"/>)"
          + R"(<row r="5"><c r="A5" t="s"><v>7</v></c></row>)",
      "<si><t>x</t></si><si><r><t>北</t></r><r><t>京</t></r><rPh><t>bei</t></rPh></si>");
  const texts expected = {"3:|北京|", "5:a cell refers to a text that does not exist||"};
  BOOST_TEST(got == expected, boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(a_sheet_is_found_by_its_name) {
  const parts held = {{"xl/workbook.xml", workbook},
                      {"xl/_rels/workbook.xml.rels", relations},
                      {"xl/worksheets/sheet2.xml", rows_of(header)}};
  BOOST_TEST(read(held, "other").empty());
  BOOST_TEST(read(held, "二月").at(0)
             == ": there is no sheet 二月; the workbook has 一月, other");
  BOOST_TEST(read(held).at(0) == ": the sheet is missing in the workbook");
  BOOST_TEST(read({{"a", "b"}}).at(0) == ": this is not an XLSX workbook");
}

BOOST_AUTO_TEST_CASE(hostile_workbooks_are_refused) {
  const auto far = read_rows(header + R"(<row r="2"><c r="XFD2"><v>1</v></c></row>)");
  BOOST_TEST(far.at(0) == "2:more than 1024 fields||");
  const auto entities =
      read({{"xl/workbook.xml", R"(<!DOCTYPE x [<!ENTITY a "aaaa">]><x>&a;</x>)"}});
  BOOST_TEST(entities.at(0).find(": xl/workbook.xml: ") == 0u);
  BOOST_TEST(read_rows(header + "<row><c>").at(0).find(": xl/worksheets/sheet1.xml: ") == 0u);
  // 20 KB that unpack to more than the texts may take.
  std::string bomb;
  while (bomb.size() < xlsx_limits::max_shared_bytes + 1'000'000)
    bomb.append(1'000'000, 'x');
  BOOST_TEST(read_rows(header, "<si><t>" + bomb + "</t></si>").at(0)
             == ": the workbook has more than 256 MiB of texts");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace cli_xlsx_tests
