// Workbooks: what spreadsheets and libraries write, and hostile ones.
#include "tools/tables/source/xlsx/reader.hpp"
#include "tools/tables/source/xlsx/values.hpp"

#include <boost/test/unit_test.hpp>
#include <cstdio>
#include <filesystem>
#include <map>
#include <random>
#include <unistd.h>
#include <zip.h>

namespace cli_xlsx_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

using parts = std::map<std::string, std::string>;

std::string relationship(const std::string& id, const std::string& type,
                         const std::string& target) {
  return "<Relationship Id='" + id + "' Type='http://x/" + type + "' Target='" + target + "'/>";
}

std::string workbook(const std::string& content) {
  return "<workbook xmlns='main' xmlns:r='r' xmlns:x15='x15'>" + content + "</workbook>";
}

const std::string one_sheet = "<sheets><sheet name='一月' r:id='1'/></sheets>";

/// Style 1 is a date.
parts book_with(const std::string& rows, const std::string& after_rows = "") {
  return {
      {"xl/workbook.xml", workbook(one_sheet)},
      {"xl/_rels/workbook.xml.rels",
       "<Relationships>" + relationship("1", "worksheet", "sheet1.xml")
           + relationship("2", "worksheet", "sheet2.xml")
           + relationship("3", "chartsheet", "chart.xml") + "</Relationships>"},
      {"xl/styles.xml", "<styleSheet><cellXfs><xf/><xf numFmtId='14'/></cellXfs></styleSheet>"},
      {"xl/sheet1.xml",
       "<worksheet><sheetData>" + rows + "</sheetData>" + after_rows + "</worksheet>"}};
}

/// Cells without their place: numbers, texts, and blank ones.
std::string row(const std::vector<std::string>& cells) {
  std::string out;
  for (const auto& each : cells)
    out += each.empty()     ? "<c/>"
           : each[0] == '<' ? each
           : xlsx::parse_number<double>(each)
               ? "<c><v>" + each + "</v></c>"
               : "<c t='inlineStr'><is><t>" + each + "</t></is></c>";
  return "<row>" + out + "</row>";
}

std::string typed(text::cell_type type, std::string_view cell) {
  constexpr const char* prefixes[] = {"",      "?",      "?",    "number ", "boolean ", "bytes",
                                      "date ", "local ", "utc ", "! ",      "! "};
  return prefixes[static_cast<std::size_t>(type)] + std::string(cell);
}

/// The names and then each row in a line, or what is wrong.
std::string read(const parts& held, const xlsx::sheet_choice& wanted = {}) {
  const std::string path =
      std::filesystem::temp_directory_path() / ("book" + std::to_string(::getpid()));
  auto* const archive = ::zip_open(path.c_str(), ZIP_CREATE | ZIP_TRUNCATE, nullptr);
  for (const auto& [name, text] : held)
    ::zip_file_add(archive, name.c_str(),
                   ::zip_source_buffer(archive, text.data(), text.size(), 0), 0);
  BOOST_TEST_REQUIRE(::zip_close(archive) == 0);
  auto rows = xlsx::table_reader::open("f", path, wanted);
  std::filesystem::remove(path);
  if (!rows) return rows.error().context;
  auto out = std::to_string(rows->sheet().header_row) + ":";
  for (const auto& each : rows->columns())
    out += each + "|";
  for (text::text_row cells;;) {
    const auto more = rows->next(cells);
    if (!more) return more.error().context;
    if (!*more) return out;
    out += "\n" + std::to_string(cells.line) + ":" + cells.problem;
    for (std::size_t i = 0; i < cells.cells.size() && cells.problem.empty(); ++i)
      out += typed(cells.type(i), cells.cells[i]) + "|";
  }
}

/// One cell in B2. `changed`: other parts than the usual ones.
std::string cell(const std::string& xml, parts changed = {}) {
  changed.merge(book_with(row({"a", "b"}) + row({"x", xml})));
  const auto all = read(changed);
  const std::string start = "1:a|b|\n2:x|";
  return all.starts_with(start) ? all.substr(start.size(), all.size() - start.size() - 1) : all;
}

std::string number(const std::string& stored, const std::string& format = "General",
                   xlsx::date_system dates = xlsx::date_system::since_1900) {
  const auto value = xlsx::number_value(stored, xlsx::number_format(format), dates);
  return typed(value.type, value.text);
}

boost::test_tools::assertion_result has(const std::string& text, const std::string& part) {
  boost::test_tools::assertion_result out(text.find(part) != text.npos);
  out.message() << text;
  return out;
}

} // namespace

BOOST_AUTO_TEST_SUITE(workbooks)

BOOST_AUTO_TEST_CASE(a_number_is_the_shortest_text_with_its_value) {
  BOOST_TEST(number("12.50") == "number 12.5");
  BOOST_TEST(number("-0") == "number 0");
  BOOST_TEST(number("-1E-3") == "number -0.001");
  BOOST_TEST(number("1.5e+3") == "number 1500");
  BOOST_TEST(number("1234567.8899999999") == "number 1234567.89");
  BOOST_TEST(number("12345678901234.561") == "number 12345678901234.56");
  BOOST_TEST(number("99999999999999.99") == "number 99999999999999.99");
  BOOST_TEST(number("1000000000.000001") == "number 1000000000.000001");
  BOOST_TEST(number("0.33333333333333331") == "number 0.3333333333333333");
  BOOST_TEST(number("0.30000000000000004") == "number 0.3");
  for (const auto* stored : {"1,5", "12abc", "NaN", "INF", "1e999", "0x10"})
    BOOST_TEST(has(number(stored), "! the cell has the type of a number"));
}

BOOST_AUTO_TEST_CASE(numbers_that_may_have_lost_digits_are_refused) {
  for (const auto* stored :
       {"110101199003070000", "1.1010119900307E+17", "6222021234567890", "-9007199254740993"})
    BOOST_TEST(has(number(stored, "0"), "may have been rounded"));
  BOOST_TEST(number("999999999999990") == "number 999999999999990");
  BOOST_TEST(number("6222021234567891") == "number 6222021234567891");
}

BOOST_AUTO_TEST_CASE(random_amounts_and_times_survive_a_round_trip) {
  std::mt19937_64 random(1);
  const auto stored = [](double value) {
    char text[32];
    std::snprintf(text, sizeof text, "%.17g", value);
    return std::string(text);
  };
  for (int i = 0; i < 20'000; ++i) {
    auto amount = std::to_string((random() % 100'000'000'000'000 >> random() % 40) + 1'000'000);
    amount += std::to_string(1 + random() % 9);
    amount.insert(amount.size() - 1 - random() % 6, ".");
    BOOST_TEST_REQUIRE(number(stored(std::stod(amount))) == "number " + amount);

    const auto seconds = static_cast<std::time_t>(random() % 250'000'000'000);
    const auto ms = 100 + random() % 900;
    std::tm time{};
    char text[32];
    std::strftime(text, sizeof text, "%FT%T.", ::gmtime_r(&seconds, &time));
    const auto days = 25'569 + (double(seconds) + double(ms) / 1000) / 86'400;
    const auto expected = text + std::to_string(ms);
    BOOST_TEST_REQUIRE(number(stored(days), "yyyy-mm-dd") == "local " + expected);
    BOOST_TEST_REQUIRE(xlsx::iso_time_value(expected).text == expected);
  }
}

BOOST_AUTO_TEST_CASE(a_format_never_changes_a_number) {
  for (const auto* format : {"0",
                             "0%",
                             "#,##0,",
                             "0.00E+00",
                             "# ?/?",
                             "@",
                             "",
                             R"(0\ \m)",
                             R"(0.00\ \C\H\F)",
                             "#,##0.00_ _M",
                             R"(0" days")",
                             "0 days",
                             "[Red]0.0;[Magenta]-0.0",
                             "[$USD-409] 0.00",
                             "*d0",
                             R"("a;[h]"General)",
                             "[DBNum1][$-804]General",
                             "General m",
                             "G/通用格式",
                             "Standard",
                             "000000"})
    BOOST_TEST(number("120.456", format) == "number 120.456", format);
}

BOOST_AUTO_TEST_CASE(a_code_keeps_its_leading_zeros) {
  BOOST_TEST(number("42", "000000") == "000042");
  BOOST_TEST(number("1234567", "000000;@") == "1234567");
  BOOST_TEST(number("12345678", R"(000\-00\-0000)") == "012345678");
  BOOST_TEST(number("501", R"([<=99999]00000;00000\-0000)") == "00501");
  BOOST_TEST(number("5011234", R"([<=99999]00000;00000\-0000)") == "005011234");
  BOOST_TEST(number("-42", "0000") == "number -42");
  BOOST_TEST(number("42", "0,000") == "number 42");
  BOOST_TEST(number("42", "0.00") == "number 42");
}

BOOST_AUTO_TEST_CASE(dates_times_and_durations_are_numbers_with_a_format) {
  for (const auto* format : {"yyyy-mm-dd", "MMM", "[$-F800]dddd", R"(yyyy"年"m"月"d"日";@)",
                             "[$-411]ggge", "d/m/yy h:mm:ss.000", "h:mm AM/PM"}) {
    BOOST_TEST(number("46331", format) == "date 2026-11-05", format);
    BOOST_TEST(number("46331.354166666664", format) == "local 2026-11-05T08:30:00", format);
  }
  for (const auto* format :
       {"yyyy-mm-dd 00:00:00", "yyyy-mm-dd hh:mm+08:00", "d.m.yy h:mm:ss,000"})
    BOOST_TEST(number("46331", format) == "date 2026-11-05", format);
  BOOST_TEST(number("46330.99999999999", "d") == "date 2026-11-05");
  BOOST_TEST(number("0.3541666666666667", "h:mm") == "08:30:00");
  BOOST_TEST(number("0.00001736111", "mm:ss.0") == "00:00:01.500");
  BOOST_TEST(number("1.5", "h:mm") == "36:00:00");
  BOOST_TEST(number("500", "[h]:mm") == "12000:00:00");
  BOOST_TEST(number("-0.0625", "[mm]:ss") == "-01:30:00");
  const auto kind = [](std::uint32_t id) {
    return xlsx::number_format::built_in(id).section_for(1).kind;
  };
  for (const auto id : {14u, 22u, 27u, 31u, 36u, 57u, 58u, 71u, 81u})
    BOOST_TEST((kind(id) == xlsx::number_kind::date), id);
  for (const auto id : {0u, 9u, 13u, 37u, 44u, 48u, 49u, 59u, 164u})
    BOOST_TEST((kind(id) == xlsx::number_kind::plain), id);
}

BOOST_AUTO_TEST_CASE(days_that_do_not_exist_are_refused) {
  BOOST_TEST(number("1", "d") == "date 1900-01-01");
  BOOST_TEST(number("59", "d") == "date 1900-02-28");
  BOOST_TEST(number("61", "d") == "date 1900-03-01");
  BOOST_TEST(number("2958465", "d") == "date 9999-12-31");
  BOOST_TEST(number("0", "d", xlsx::date_system::since_1904) == "date 1904-01-01");
  for (const auto* stored : {"0", "60", "-1", "2958466", "20261105", "1e300"})
    BOOST_TEST(number(stored, "yyyy-mm-dd;@").starts_with("! "), stored);
}

BOOST_AUTO_TEST_CASE(each_type_of_cell_is_read_or_refused) {
  BOOST_TEST(cell("<c t='b'><v>true</v></c>") == "boolean true");
  BOOST_TEST(cell("<c t='b'><v>0</v></c>") == "boolean false");
  BOOST_TEST(cell("<c t='b'/>") == "");
  BOOST_TEST(cell("<c t='n'><v> 17\n</v></c>") == "number 17");
  BOOST_TEST(cell("<c t='str'><f>A1</f><v>x&amp;_x000A_</v></c>") == "x&\n");
  BOOST_TEST(cell("<c t='d'><v>2026-11-05T00:00:00</v></c>") == "date 2026-11-05");
  BOOST_TEST(cell("<c t='d'><v>2026-11-05T08:29:59.99999952</v></c>")
             == "local 2026-11-05T08:30:00");
  BOOST_TEST(cell("<c t='d'><v>2026-11-05T08:30:00Z</v></c>") == "utc 2026-11-05T08:30:00Z");
  BOOST_TEST(cell("<c t='d'><v>08:30:00</v></c>") == "08:30:00");
  BOOST_TEST(cell("<c t='e'><v>#N/A</v></c>")
             == "! sheet 一月, cell B2: the cell holds the error #N/A");
  for (const auto* xml :
       {"<c t='b'><v>2</v></c>", "<c t='x'><v>1</v></c>", "<c t='s'><v>7</v></c>",
        "<c t='d'><v>2026-02-30</v></c>", "<c t='d'><v>2026-11-05T08:30:00-05</v></c>",
        "<c s='9'><v>1</v></c>", "<c t='str'><v>_xD800_</v></c>"})
    BOOST_TEST(has(cell(xml), "! sheet 一月, cell B2: "));
}

BOOST_AUTO_TEST_CASE(texts_lose_formats_pronunciation_and_escapes) {
  const std::pair<std::string, std::string> examples[] = {
      {"<t>山川</t><rPh><t>ヤマ</t></rPh><rPh><r><t>カワ</t></r></rPh>", "山川"},
      {"\n <r><rPr><b/></rPr><t>北 </t></r>\n <r><t>京</t></r>", "北 京"},
      {"<t>first_x000D_\nsecond</t>", "first\r\nsecond"},
      {"<t>part_x005F_x0041_7</t>", "part_x0041_7"},
      {"<t>_xD83D__xde00__x5317_ _x12_ _x00G0_ __</t>", "😀北 _x12_ _x00G0_ __"}};
  for (const auto& [xml, expected] : examples) {
    BOOST_TEST(cell("<c t='inlineStr'><is>" + xml + "</is></c>") == expected);
    BOOST_TEST(cell("<c t='s'><v>1</v></c>",
                    {{"xl/sharedStrings.xml", "<sst><si/><si>" + xml + "</si></sst>"}})
               == expected);
  }
  BOOST_TEST(cell("<c t='inlineStr'><v>17</v><is><t>17</t></is></c>") == "17");
}

BOOST_AUTO_TEST_CASE(a_formula_without_a_result_is_refused) {
  const std::string refused = "cell B2: the formula was never calculated";
  for (const auto* xml : {"<c><f>1</f></c>", "<c><f>1</f><v></v></c>",
                          "<c t='str'><f>1</f></c>", "<c><f t='shared' si='0'/></c>"})
    BOOST_TEST(has(cell(xml), refused));
  BOOST_TEST(cell("<c t='str'><f>1</f><v></v></c>") == "");
  BOOST_TEST(cell("<c><f>1</f><v>0</v></c>") == "number 0");
  const parts asking = {
      {"xl/workbook.xml", workbook(one_sheet + "<calcPr fullCalcOnLoad='1'/>")}};
  BOOST_TEST(has(cell("<c><f>1</f><v>0</v></c>", asking), refused));
  BOOST_TEST(cell("<c><f>1</f><v>2</v></c>", asking) == "number 2");
  const auto array = book_with(row({"a", "b"}) + row({"x", "<c><f t='array' ref='B2:B3'/></c>"})
                               + row({"y"}) + row({"z"}));
  BOOST_TEST(has(read(array), "cell B3: the formula was never calculated"));
  BOOST_TEST(has(read(array), "4:z||"));
}

BOOST_AUTO_TEST_CASE(extensions_and_conditional_formats_change_nothing) {
  const std::string date = "<c s='1'><v>44869</v></c>";
  BOOST_TEST(cell(date, {{"xl/workbook.xml",
                          workbook("<workbookPr date1904='1'/>" + one_sheet
                                   + "<extLst><ext><x15:workbookPr/></ext></extLst>")}})
             == "date 2026-11-05");
  BOOST_TEST(cell(date, {{"xl/styles.xml", R"(<styleSheet xmlns:mc="mc">
    <numFmts><numFmt numFmtId="164" formatCode="d"/></numFmts>
    <cellStyleXfs><xf/></cellStyleXfs>
    <cellXfs><mc:AlternateContent><mc:Choice><xf/></mc:Choice><mc:Fallback><xf/></mc:Fallback>
      </mc:AlternateContent><xf numFmtId="164"/></cellXfs>
    <dxfs><dxf><numFmt numFmtId="164" formatCode="0"/></dxf></dxfs></styleSheet>)"}})
             == "date 2022-11-04");
  BOOST_TEST(cell("46331", {{"xl/styles.xml", "<s><cellXfs><xf numFmtId='14'/></cellXfs></s>"}})
             == "date 2026-11-05");
}

BOOST_AUTO_TEST_CASE(parts_are_found_by_their_relationships) {
  const parts held = {
      {"_rels/.rels", "<R>" + relationship("1", "officeDocument", "/book/main.xml") + "</R>"},
      {"book/main.xml",
       "<x:workbook xmlns:x='strict' xmlns:y='r'><x:sheet name='a' y:id='1'/></x:workbook>"},
      {"book/_rels/main.xml.rels", "<R>" + relationship("1", "worksheet", "../Data/./s.xml")
                                       + relationship("2", "sharedStrings", "/t.xml") + "</R>"},
      {"T.xml", "<sst><si><t>id</t></si></sst>"},
      {"data\\s.xml",
       "<x:w xmlns:x='strict'><x:row><x:c t='s'><x:v>0</x:v></x:c></x:row></x:w>"}};
  BOOST_TEST(read(held) == "1:id|");
}

BOOST_AUTO_TEST_CASE(the_first_visible_sheet_is_read_unless_another_is_named) {
  auto held = book_with(row({"old"}));
  held["xl/sheet2.xml"] = "<worksheet>" + row({"new"}) + "</worksheet>";
  held["xl/workbook.xml"] =
      workbook("<sheet name='a' state='hidden' r:id='1'/>"
               "<sheet name='chart' r:id='3'/><sheet name='b' r:id='2'/>");
  BOOST_TEST(read(held) == "1:new|");
  BOOST_TEST(read(held, {"a"}) == "1:old|");
  BOOST_TEST(read(held, {"c"})
             == "f: there is no sheet c with cells; choose one with --sheet: a (hidden), b");
  BOOST_TEST(has(read(book_with("")), "the sheet 一月 is empty"));
}

BOOST_AUTO_TEST_CASE(a_cover_and_a_sheet_without_the_headings_are_skipped) {
  const auto with_first = [](const std::string& rows) {
    auto held = book_with(rows);
    held["xl/sheet2.xml"] = "<worksheet>" + row({"id", "a", "b"}) + "</worksheet>";
    held["xl/workbook.xml"] = workbook("<sheet name='a' r:id='1'/><sheet name='b' r:id='2'/>");
    return held;
  };
  BOOST_TEST(read(with_first("")) == "1:id|a|b|");
  BOOST_TEST(read(with_first(row({"Report"}) + row({"Month", "May"}))) == "1:id|a|b|");
  BOOST_TEST(read(with_first(row({"x", "y", "z"}))) == "1:x|y|z|");
  BOOST_TEST(read(with_first(row({"x", "y", "z"})), {"", 0, {"id", "a"}}) == "1:id|a|b|");
  BOOST_TEST(read(with_first(row({"id", "a"})), {"", 0, {"id", "a", "b"}}) == "1:id|a|");
  const xlsx::sheet_choice with_key{"", 0, {"id", "a", "b"}, {"id"}};
  BOOST_TEST(read(with_first(row({"id", "a"})), with_key) == "1:id|a|");
  BOOST_TEST(read(with_first(row({"a", "b"})), with_key) == "1:id|a|b|");
}

BOOST_AUTO_TEST_CASE(a_sheet_with_only_the_headings_is_skipped_if_another_has_rows) {
  auto held = book_with(row({"id", "a"}));
  held["xl/sheet2.xml"] = "<worksheet>" + row({"id", "a"}) + row({"x", "y"}) + "</worksheet>";
  held["xl/workbook.xml"] = workbook("<sheet name='a' r:id='1'/><sheet name='b' r:id='2'/>");
  BOOST_TEST(read(held, {"", 0, {"id", "a"}, {"id"}}) == "1:id|a|\n2:x|y|");
}

BOOST_AUTO_TEST_CASE(the_header_is_found_below_titles_or_chosen) {
  const auto table = row({"", "id", "a", "", "b", "c"}) + row({"", "x", "y", "", "z", "w"});
  const auto titled = book_with(row({"Orders"}) + row({"Month", "11"}) + row({}) + table);
  BOOST_TEST(read(titled) == "4:id|a|b|c|\n5:x|y|z|w|");
  BOOST_TEST(read(titled, {"", 5}) == "5:x|y|z|w|");
  BOOST_TEST(has(read(titled, {"", 3}), "row 3: the row is empty"));
  BOOST_TEST(has(read(book_with(row({"id"}) + row({"x", "1"}))), "--header-row"));
}

BOOST_AUTO_TEST_CASE(no_cell_is_lost_for_lack_of_a_name) {
  BOOST_TEST(read(book_with(row({"", "a", "a"}) + row({"x", "y", "z"})))
             == "1:(A)|a (B)|a (C)|\n2:x|y|z|");
  BOOST_TEST(has(read(book_with(row({"a", "b"}) + row({"x", "y"}) + row({"x", "y", "note"}))),
                 "2:x|y|\n3:sheet 一月, cell C3: the column has no name in row 1"));
}

BOOST_AUTO_TEST_CASE(a_merged_cell_is_neither_blank_nor_repeated) {
  const auto held =
      book_with(row({"id", "amount"}) + row({"", "net", "tax"}) + row({"x", "5"}) + row({"y"})
                    + row({"z", "5"}) + row({"w"}),
                "<mergeCell ref='A1:A2'/><mergeCell ref='B1:C1'/><mergeCell ref='B3:B5'/>"
                "<mergeCell ref='C3:C4'/>");
  BOOST_TEST(
      read(held, {"", 2})
      == "2:id|net|tax|\n3:x|number 5||\n4:y|! sheet 一月, cell B4: the cell is merged "
         "with B3; unmerge them and give each cell its own value||\n5:z|number 5||\n6:w|||");
}

BOOST_AUTO_TEST_CASE(rows_and_cells_follow_each_other_unless_they_name_their_place) {
  const auto header = row({"a", "b", "c"});
  BOOST_TEST(
      read(book_with(header + "<row hidden='1'><c r='B7'><v>1</v></c><c><v>2</v></c></row>"
                     + row({"x"})))
      == "1:a|b|c|\n7:|number 1|number 2|\n8:x|||");
  BOOST_TEST(
      has(read(book_with(header + "<row><c r='A2'><v>1</v></c><c r='A2'><v>2</v></c></row>")),
          "2:sheet 一月: the cells of the row are not in order"));
  BOOST_TEST(has(read(book_with(header + "<row r='1'/>")), "row 1 follows row 1"));
}

BOOST_AUTO_TEST_CASE(other_archives_are_named) {
  BOOST_TEST(has(read({{"content.xml", "<a/>"}}), "(.ods); save it as .xlsx"));
  BOOST_TEST(
      has(read({{"_rels/.rels",
                 "<R>" + relationship("1", "officeDocument", "xl/workbook.bin") + "</R>"},
                {"xl/workbook.bin", "x"}}),
          "(.xlsb); save it as .xlsx"));
  BOOST_TEST(has(read({{"a.csv", "b"}}), "a ZIP archive, but not an XLSX workbook"));
}

BOOST_AUTO_TEST_CASE(hostile_workbooks_are_refused) {
  const auto repeated = [](const std::string& text, std::size_t count) {
    std::string out;
    while (count-- > 0)
      out += text;
    return out;
  };
  BOOST_TEST(
      has(read({{"xl/workbook.xml", "<!DOCTYPE x [<!ENTITY a 'aaaa'>]><x>&a;</x>"}}), "DTD"));
  BOOST_TEST(has(read(book_with("<row><c>")), "f: xl/sheet1.xml: mismatched tag"));
  BOOST_TEST(has(read(book_with(repeated("<a>", 100))), "nested too deeply"));
  BOOST_TEST(
      has(read(book_with(row(std::vector<std::string>(1025, "a")))), "more than 1024 fields"));
  BOOST_TEST(has(cell(std::string(300'000, 'x')), "the row is larger than 256 KiB"));
  BOOST_TEST(has(read(book_with("<row a='" + std::string(5 << 20, 'x') + "'/>")), "too large"));
  BOOST_TEST(
      has(read(book_with(std::string(100 << 20, ' '))), "too large when it is unpacked"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace cli_xlsx_tests
