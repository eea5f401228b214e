// Files as clerks and billing systems write them: footers, archives, widths and marks.
#include "tools/tables/source/archive.hpp"
#include "tools/tables/source/exports.hpp"
#include "tools/tables/source/rows.hpp"

#include <boost/test/unit_test.hpp>
#include <filesystem>
#include <fstream>
#include <unistd.h>
#include <zlib.h>

namespace cli_files_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

struct scratch_files {
  scratch_files() { std::filesystem::create_directory(folder); }
  ~scratch_files() { std::filesystem::remove_all(folder); }

  std::string write(const std::string& name, const std::string& content) const {
    std::ofstream(folder / name, std::ios::binary) << content;
    return folder / name;
  }

  std::string gzip(const std::string& name, const std::string& content, int times = 1) const {
    auto* const file = ::gzopen((folder / name).c_str(), "ab");
    for (int i = 0; i < times; ++i)
      ::gzwrite(file, content.data(), static_cast<unsigned>(content.size()));
    ::gzclose(file);
    return folder / name;
  }

  /// Each record with | after its cells, ! for a refused row, and the lines that were left out.
  static std::string records_of(const row_source& source) {
    auto reader = row_reader::open(source);
    if (!reader) return reader.error().context;
    std::string out;
    while (reader->next_cells().value()) {
      const auto& row = reader->cells();
      for (std::size_t i = 0; row.problem.empty() && i < row.cells.size(); ++i)
        out += std::string(row.cells[i]) + "|";
      out += row.problem.empty() ? " " : "! ";
    }
    for (const auto& each : reader->footers().first)
      out += "-" + std::to_string(each.line);
    return out;
  }

  std::string records(const std::string& content, const std::string& map = "") const {
    return records_of(
        {.file = write("a.txt", content), .map = map.empty() ? "" : write("m.toml", map)});
  }

  std::filesystem::path folder =
      std::filesystem::temp_directory_path() / ("files" + std::to_string(::getpid()));
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(files, scratch_files)

BOOST_AUTO_TEST_CASE(totals_that_agree_and_notes_below_them_are_left_out) {
  const std::string rows = "id,amount\na,10.50\nb,20\n", kept = "a|10.50| b|20| ";
  for (const std::string label : {"合计", "合\u3000计：", "Total", "GRAND TOTAL", "浙江小计"})
    BOOST_TEST(records(rows + label + ",30.5\n") == kept + "-4");
  BOOST_TEST(records(rows + "合计,30.50\n审核人,李娜\nPrepared by: Li\n") == kept + "-4-5-6");
  BOOST_TEST(records(rows + "小计,30.50\nc,(1)\n小计,-1\n总计,¥29.50\n")
             == kept + "c|(1)| -4-6-7");
  BOOST_TEST(records("id,price,amount\na,2,4\nb,4,8\nTotal,3,12\n") == "a|2|4| b|4|8| -4");
  BOOST_TEST(records("id,name,amount\na,x,4\nb,y,8\nTotal,2,12\n") == "a|x|4| b|y|8| -4");
}

BOOST_AUTO_TEST_CASE(a_total_that_does_not_agree_is_refused) {
  const std::string rows = "id,amount\na,10.50\nb,20\n", kept = "a|10.50| b|20| ";
  for (const std::string line : {"合计,30.51", "Total,30", "Total,2", "Total,0", "合计,"})
    BOOST_TEST(records(rows + line) == kept + "! ");
  BOOST_TEST(records("id,count,amount\na,1,4\nb,2,8\n合计,3,13\n") == "a|1|4| b|2|8| ! ");
  BOOST_TEST(records(rows + "合计,30.50\n李娜,\n") == kept + "! -4");
}

BOOST_AUTO_TEST_CASE(a_sum_that_misses_a_row_does_not_pass_for_an_average) {
  const std::string rows = "id,count,price,amount\na,1,10,10\nb,2,20,40\n",
                    kept = "a|1|10|10| b|2|20|40| ";
  for (const std::string line : {"合计,3,,40", "合计,3,,10", "合计,3,16.68,50"})
    BOOST_TEST(records(rows + line) == kept + "! ");
  for (const std::string line : {"合计,3,15,50", "合计,3,16.67,50"})
    BOOST_TEST(records(rows + line) == kept + "-4");
  BOOST_TEST(records(rows + "小计,3,15,50\nc,4,12,48\n小计,4,12,\n合计,7,14,")
             == kept + "c|4|12|48| -4-6-7");
}

BOOST_AUTO_TEST_CASE(a_total_can_follow_a_running_number_or_the_name_of_its_group) {
  const std::string rows = "id,name,amount\n1,x,10\n2,y,20\n", kept = "1|x|10| 2|y|20| ";
  for (const std::string line : {"3,合计,30", "浙江,小计,30", "3,Total,30"})
    BOOST_TEST(records(rows + line) == kept + "-4");
  BOOST_TEST(records(rows + "3,合计,31") == kept + "! ");
  BOOST_TEST(records(rows + "3,Total,31") == kept + "3|Total|31| ");
  BOOST_TEST(records("id,word\n1,合计\n") == "1|合计| ");
}

BOOST_AUTO_TEST_CASE(records_that_resemble_footers_stay) {
  BOOST_TEST(records("id,n\na,5\nTotal Energies,5\n审核,6\n")
             == "a|5| Total Energies|5| 审核|6| ");
  BOOST_TEST(records("id,land,n\nTotal,France,5\n") == "Total|France|5| ");
  BOOST_TEST(records("id,n\na,5\n合计,5\n注射器,7\n") == "a|5| 注射器|7| -3");
  BOOST_TEST(records("id,body\na,b\nNote: x,y\n") == "a|b| ! ");
  BOOST_TEST(records_of({.file = write("a.csv", "id,n\na,5\nTotal,5\n"), .keeps_footers = true})
             == "a|5| Total|5| ");
}

BOOST_AUTO_TEST_CASE(an_unclear_line_is_neither_dropped_nor_stored) {
  const std::string rows = "id,n,note\na,100,x\nb,50,y\n", kept = "a|100|x| b|50|y| ";
  BOOST_TEST(records(rows + "Total Energies,150,oil\n") == kept + "! ");
  BOOST_TEST(records(rows + "Total,151,CNY\n") == kept + "! ");
  BOOST_TEST(records(rows + "Total 2026,150,\n") == kept + "-4");
  BOOST_TEST(records(rows + "Notebook: X1,,new\n") == kept + "Notebook: X1||new| ");
  BOOST_TEST(records(rows + "合计,150,\n注塑机: A,9,\n") == kept + "注塑机: A|9|| -4");
  BOOST_TEST(records(rows + "小计,150,\n审核人 李娜,,\n财务：王五,,\n") == kept + "! -4-5");
  BOOST_TEST(records(rows + "小计,150,\nc,5,\n合计,5,\n") == kept + "c|5|| ! -4");
  BOOST_TEST(records("id,n,m\na,100,1\nb,-30,2\n合计,75,3\n") == "a|100|1| b|-30|2| ! ");
  BOOST_TEST(records("id,n,note\na,100,CNY\nTotal,100,CNY\n") == "a|100|CNY| ! ");
  BOOST_TEST(records("id    n\na     1\n(1 row)\n") == "a|1| ");
}

BOOST_AUTO_TEST_CASE(a_last_row_with_the_sum_or_the_count_is_refused_whatever_its_words) {
  const std::string rows = "id,who,amount\nk1,north,10.00\nk2,south,20.50\nk3,east,7.25\n",
                    kept = "k1|north|10.00| k2|south|20.50| k3|east|7.25| ";
  for (const std::string line : {"TRAILER,3,37.75", "总金额,,37.75", "共3笔,,", "TRAILER,3,99",
                                 "k4,west,37.75", "SUM,37.75,"})
    BOOST_TEST(records(rows + line) == kept + "! ", line);
  BOOST_TEST(records(rows + "共3笔,,\n总金额,,37.75\nEND,,\n") == kept + "! ! ! ");
  BOOST_TEST(records(rows + "总金额,,37.75\n制表人：李娜\n") == kept + "! -6");
  BOOST_TEST(records("id,who,n\n甲,北京,10\n乙,上海,20\n总金额,,30\n")
             == "甲|北京|10| 乙|上海|20| ! ");
  BOOST_TEST(records("id,who,n\nk1,north,10\nTRAILER,1,10\n") == "k1|north|10| ! ");
  BOOST_TEST(records("id\na\nb\n2 rows\n") == "a| b| ! ");
}

BOOST_AUTO_TEST_CASE(records_that_have_a_sum_or_the_count_by_chance_stay) {
  for (const std::string rows :
       {"a,10,x\nb,20,y\nc,30,z\n", "a,5,x\nb,5,\n", "1,a,\n2,b,\n3,,\n", "a,7,\nb,9,\nc,2,\n",
        "a,1,8\nb,1,9\nc,1,7\nd,3,5\n", "a,x,\nb,y,\nK-2,,\n", "a,0,\nb,0,\nC,0,\n",
        "a,1.25,\nb,2.50,\nC,3.75,\nd,4,\n", "a,1.25,\nb,2.50,\n#TEXT:C,3.75,\n"})
    BOOST_TEST(records("id,m,n\n" + rows).find_first_of("!") == std::string::npos, rows);
  BOOST_TEST(records_of({.file = write("a.csv", "id,n\na,1.25\nb,2.50\nC,3.75\n"),
                         .keeps_footers = true})
             == "a|1.25| b|2.50| C|3.75| ");
}

BOOST_AUTO_TEST_CASE(a_repeated_header_is_no_record) {
  BOOST_TEST(records("id,who\na,x\n\xEF\xBB\xBFid,who\nb,y\n") == "a|x| b|y| -3");
  BOOST_TEST(records("id,n\na,1\nb,3\nT,4\nid,n\nc,5\nd,6\nT,11\n")
             == "a|1| b|3| ! c|5| d|6| ! -5");
  BOOST_TEST(records("word\na\nword\nb\n") == "a| ! b| ");
  const auto reordered = count_rows({write("a.csv", "id,who\na,x\nwho,id\ny,b\n")});
  BOOST_TEST(reordered.error().context.find("a.csv:3: this header") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(a_mapping_declares_comments_marks_and_a_footer) {
  const std::string
      map = "comment = '#'\nmark = '`'\nfooter_rows = 2\nfields = { id = 'id', who = 'who', n "
            "= 'n' }",
      rows = "# bill; May\r\n\r\nid,who,n\r\n`#1,`x,`12.50\r\n# a, b\r\n`#2,``y,3\r\n",
      kept = "#1|x|12.50| #2|`y|3| ";
  BOOST_TEST(records(rows + "rows,sum\r\n`2,`15.50\r\n# end\r\n", map) == kept + "-5-7-8-9");
  BOOST_TEST(records(rows + "rows,sum\r\n`2,`15.51\r\n", map) == kept + "! -5-7");
  BOOST_TEST(records(rows + "T,2,15.51\r\nEND,,\r\n", map) == kept + "! -5-8");
  BOOST_TEST(records(rows + "# a,\"b\r\n`#3,z,4\r\n# c\"\r\nT,,15.50\r\nEND\r\n", map)
             == kept + "! -5-10-11");
}

BOOST_AUTO_TEST_CASE(a_declared_footer_takes_no_records_from_a_file_that_was_cut_off) {
  for (const std::string rows : {"a,4\nb,7\nc,9\nd,2\n", "a,x\nb,y\nc,z\nd,w\n"})
    BOOST_TEST(records_of({.file = write("a.csv", "id,n\n" + rows), .footer_rows = 2})
                   .ends_with("| ! ! "),
               rows);
}

BOOST_AUTO_TEST_CASE(other_separators_count_only_without_a_usual_one) {
  BOOST_TEST(records("a|b\n1,5|2\n") == "1,5|2| ");
  BOOST_TEST(records("a\x01z\n1\x01x\n") == "1|x| ");
  BOOST_TEST(records("a|b|c,d\n1,2\n") == "1|2| ");
  BOOST_TEST(records("1|@|2|3\n", "[[file]]\nname = 'a.txt'\nseparator = '|@|'\n"
                                  "columns = ['a', '_']\nfields = { a = 'a' }")
             == "1|2|3| ");
}

BOOST_AUTO_TEST_CASE(aligned_values_belong_to_the_name_above_them) {
  BOOST_TEST(records("id    name      amount\n"
                     "--    ----      ------\n"
                     "a     李 娜       1.50\n"
                     "b                22.50\n"
                     "c            3\n"
                     "d     reaches the next\n")
             == "a|李 娜|1.50| b||22.50| ! ! ");
}

BOOST_AUTO_TEST_CASE(the_widths_of_a_record_are_bytes_of_its_encoding) {
  const std::string map = "[[file]]\nname = 'a.txt'\nrecord = 'D{name:6}{n:3}'\n"
                          "fields = { name = 'name', n = 'n' }";
  BOOST_TEST(records("D李娜  1\nDab    022\nDab    02\nDab    0223\nXab    022\n", map)
             == "李娜|1| ab|022| ! ! ! ");
  BOOST_TEST(records_of({.file = write("a.txt", "D\xC0\xEE\xC4\xC8    1\n"),
                         .encoding = "GB18030",
                         .map = write("m.toml", map)})
             == "李娜|1| ");
}

BOOST_AUTO_TEST_CASE(amounts_have_one_sign_and_a_column_has_one_currency) {
  const auto amount = [](std::string_view written) {
    const auto read = configs::read_value({.as = configs::reading_as::number}, written);
    return read ? *read : "refused";
  };
  for (const auto* each : {"(30.00)", "30.00-", "−30.00", "-¥30.00", "¥-30.00", "($30.00)"})
    BOOST_TEST(amount(each) == "-30.00");
  for (const auto* each : {"¥1,200.00", "1,200.00元", "€ 1200.00", "+1200.00"})
    BOOST_TEST(amount(each) == "1200.00");
  for (const auto* each : {"(-5)", "-5-", "(5", "¥", "$5€", "-¥-5", "()", "5万元", "- 5"})
    BOOST_TEST(amount(each) == "refused");
  BOOST_TEST(records("n\n¥1\n2\n3元\n$4\n", "fields.n = { from = 'n', as = 'number' }")
             == "¥1| 2| 3元| ! ");
}

BOOST_AUTO_TEST_CASE(a_gzip_file_is_read_whole_or_not_at_all) {
  gzip("two.csv.gz", "id\na\n");
  BOOST_TEST(records_of({gzip("two.csv.gz", "b\n")}) == "a| b| ");
  const auto cut = gzip("cut.gz", "id\na\n");
  std::filesystem::resize_file(cut, std::filesystem::file_size(cut) - 4);
  BOOST_TEST(row_reader::open({cut}).error().reason == "damaged_archive");
  const auto bomb = unpack(gzip("bomb.gz", std::string(1 << 20, 'a'), 100),
                           [](std::string_view) { return result<void>(); });
  BOOST_TEST(bomb.error().reason == "unpacks_too_large");
}

BOOST_AUTO_TEST_CASE(only_marks_change_a_text) {
  BOOST_TEST(unmarked_text("'=1+1").value() == "=1+1");
  BOOST_TEST(unmarked_text("#TEXT:a%0d%25 5%").value() == "a\r% 5%");
  for (const auto* each : {"'", "'tis", "''=1", "#TEXT", "#TEXT:%ff"})
    BOOST_TEST(!unmarked_text(each).has_value());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace cli_files_tests
