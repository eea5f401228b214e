// Reading CSV and JSON: files of people and spreadsheets, and hostile ones.
#include "tools/common/cli.hpp"
#include "tools/tables/source/rows.hpp"

#include <algorithm>
#include <boost/test/unit_test.hpp>
#include <cstdio>
#include <iconv.h>
#include <unistd.h>

namespace cli_rows_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

struct read_rows {
  std::vector<std::string> objects;  ///< good rows
  std::vector<std::string> problems; ///< "LINE: problem"
  std::string failure;               ///< what ended reading
  std::string encoding;
};

/// Recognises the encoding if it is empty.
read_rows read(const std::string& text, row_format format = row_format::csv,
               const std::string& encoding = "UTF-8") {
  read_rows out;
  auto stream = text::text_stream::open("f", text::bytes_of(text), encoding);
  auto table =
      stream ? open_table(std::move(*stream), format) : result<table_reader>(stream.error());
  auto reader = table ? row_reader::open(std::move(*table)) : result<row_reader>(table.error());
  if (!reader) {
    out.failure = reader.error().context;
    return out;
  }
  out.encoding = reader->encoding();
  for (;;) {
    auto row = reader->next();
    if (!row) {
      out.failure = row.error().context;
      return out;
    }
    if (!*row) return out;
    if ((*row)->problem.empty())
      out.objects.push_back((*row)->object);
    else
      out.problems.push_back(std::to_string((*row)->line) + ": " + (*row)->problem);
  }
}

using texts = std::vector<std::string>;

void check_objects(const std::string& text, const texts& expected) {
  const auto got = read(text);
  BOOST_TEST(got.failure == "");
  BOOST_TEST(got.problems == texts(), boost::test_tools::per_element());
  BOOST_TEST(got.objects == expected, boost::test_tools::per_element());
}

} // namespace

BOOST_AUTO_TEST_SUITE(csv)

BOOST_AUTO_TEST_CASE(a_row_becomes_an_object_of_texts) {
  check_objects("a,b\n1,2\n3,4\n", {R"({"a":"1","b":"2"})", R"({"a":"3","b":"4"})"});
}

BOOST_AUTO_TEST_CASE(
    windows_line_ends_a_byte_order_mark_and_a_missing_last_line_end_are_accepted) {
  check_objects("\xEF\xBB\xBF"
                "a,b\r\n1,2\r\n3,4",
                {R"({"a":"1","b":"2"})", R"({"a":"3","b":"4"})"});
}

BOOST_AUTO_TEST_CASE(quoted_fields_can_contain_commas_line_ends_and_quotes) {
  check_objects("a,b\n\"1,5\",\"say \"\"hi\"\"\"\n\"two\r\nlines\",\"\"\n",
                {R"({"a":"1,5","b":"say \"hi\""})", R"({"a":"two\r\nlines","b":""})"});
}

BOOST_AUTO_TEST_CASE(empty_fields_are_kept_and_blank_lines_are_skipped) {
  check_objects(",\na,b\n\n,\n\r\n1,\n\n", {R"({"a":"1","b":""})"});
  check_objects("a\n\"\"\n", {R"({"a":""})"});
}

BOOST_AUTO_TEST_CASE(chinese_text_is_kept) {
  check_objects("code,name\n11,\"北京市\"\n", {R"({"code":"11","name":"北京市"})"});
}

BOOST_AUTO_TEST_CASE(semicolons_and_tabs_separate_too) {
  check_objects("a;b\n1,5;2\n", {R"({"a":"1,5","b":"2"})"});
  check_objects("a\tb\n1,5\t\"2\t3\"\n", {R"({"a":"1,5","b":"2\t3"})"});
  check_objects("\"a,b,c\";d\n1;2\n", {R"({"a,b,c":"1","d":"2"})"});
  check_objects("sep=|\r\na|b\r\n1;5|2,5\r\n", {R"({"a":"1;5","b":"2,5"})"});
}

BOOST_AUTO_TEST_CASE(blank_lines_before_the_header_do_not_hide_the_separator) {
  check_objects("\r\n\na;b\n1,5;2\n", {R"({"a":"1,5","b":"2"})"});
  BOOST_TEST(read("\r\n\na;b\n1\n").problems.at(0).starts_with("4: "));
}

BOOST_AUTO_TEST_CASE(lines_can_end_with_a_carriage_return) {
  check_objects("code,name\r11,x\r\r12,\"y\rz\"\r",
                {R"({"code":"11","name":"x"})", R"({"code":"12","name":"y\rz"})"});
  check_objects("sep=;\ra;b\r1;2", {R"({"a":"1","b":"2"})"});
  check_objects("a,b\r\r\n1,2\r\r\n", {R"({"a":"1","b":"2"})"});
  const auto mixed = read("a,b\n1,x\ry\n3,4\n");
  BOOST_TEST(mixed.objects.size() == 1u);
  const texts expected = {"2: a line end inside an unquoted field"};
  BOOST_TEST(mixed.problems == expected, boost::test_tools::per_element());
  BOOST_TEST(read("a,b\r1,x\ny\r3,4\r").problems == expected, boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(empty_columns_at_the_end_are_ignored_unless_they_hold_something) {
  const auto got = read("a,b,,\n1,2,,\n3,4\n5,6,,x\n");
  BOOST_TEST(got.objects.size() == 2u);
  const texts expected = {"4: 4 fields, expected 2 as in the first line"};
  BOOST_TEST(got.problems == expected, boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(rows_are_the_same_wherever_a_block_ends) {
  // Blocks have 256 KiB, so that each kind of byte is the last of one here.
  const std::string row = "\"a \"\"b\"\"\",\xE5\x8C\x97,c\r\n";
  std::string text = "x,y,z\r\n";
  while (text.size() < 9 * 1024 * 1024)
    text += row;
  const auto got = read(text, row_format::csv, "");
  BOOST_TEST(got.failure == "");
  BOOST_TEST(got.problems.size() == 0u);
  BOOST_TEST(got.objects.size() == (text.size() - 7) / row.size());
  BOOST_TEST(std::count(got.objects.begin(), got.objects.end(),
                        "{\"x\":\"a \\\"b\\\"\",\"y\":\"\xE5\x8C\x97\",\"z\":\"c\"}")
             == static_cast<std::ptrdiff_t>(got.objects.size()));
}

BOOST_AUTO_TEST_CASE(an_invalid_row_is_reported_with_its_line_and_the_others_are_read) {
  const auto got = read("a,b\n1\n1,2,3\n\"x\"y,2\nx\"y,2\n\"two\nlines\",2\n\xff,2\n7,8\n");
  BOOST_TEST(got.failure == "");
  BOOST_TEST(got.objects.size() == 2u);
  const texts expected = {"2: 1 fields, expected 2 as in the first line",
                          "3: 3 fields, expected 2 as in the first line",
                          "4: text after a closing quote",
                          "5: a quote inside an unquoted field", "8: invalid UTF-8"};
  BOOST_TEST(got.problems == expected, boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(an_unclosed_quote_is_reported_for_its_row) {
  const auto got = read("a,b\n1,2\n\"open,3\n4,5\n");
  BOOST_TEST(got.objects.size() == 1u);
  BOOST_REQUIRE(got.problems.size() == 1u);
  BOOST_TEST(got.problems[0] == "3: missing closing quote");
}

BOOST_AUTO_TEST_CASE(an_endless_row_stops_reading_before_it_fills_the_memory) {
  const auto got =
      read("a,b\n1,2\n3," + std::string(text::row_limits::max_row_bytes + 10, 'x') + "\n4,5\n");
  BOOST_TEST(got.objects.size() == 1u);
  BOOST_TEST(got.failure == "f:3: the row is larger than 256 KiB; is a closing quote missing?");
}

BOOST_AUTO_TEST_CASE(a_row_of_too_many_fields_is_refused) {
  const auto got = read("a,b\n" + std::string(100'000, ',') + "\n1,2\n");
  BOOST_TEST(got.objects.size() == 1u);
  BOOST_REQUIRE(got.problems.size() == 1u);
  BOOST_TEST(got.problems[0] == "2: more than 1024 fields");
}

BOOST_AUTO_TEST_CASE(standard_input_is_read_from_its_position) {
  std::FILE* const file = std::tmpfile();
  BOOST_REQUIRE(file != nullptr);
  BOOST_REQUIRE(::write(::fileno(file), "title\na\n1\n", 10) == 10);
  BOOST_REQUIRE(::lseek(::fileno(file), 6, SEEK_SET) == 6);
  const int original = ::dup(STDIN_FILENO);
  ::dup2(::fileno(file), STDIN_FILENO);
  const auto input = text::standard_input();
  ::dup2(original, STDIN_FILENO);
  ::close(original);
  std::fclose(file);

  std::string content(16, '\0');
  content.resize(input(0, content).value());
  BOOST_TEST(content == "a\n1\n");
}

BOOST_AUTO_TEST_CASE(a_first_line_that_names_no_fields_is_refused) {
  BOOST_TEST(read("").failure
             == "f:1: the file is empty, expected a first line with field names");
  BOOST_TEST(read("a,a\n1,2\n").failure == "f:1: the field a appears twice");
  BOOST_TEST(read("a,,b\n1,2,3\n").failure.find("f:1: invalid field name") == 0u);
  BOOST_TEST(read("a,\"b\n").failure == "f:1: missing closing quote");
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(encodings)

/// What a file with these bytes is read as: "ENCODING: FIRST ROW", or why it is refused.
std::string recognised(const std::string& bytes) {
  const auto got = read(bytes, row_format::csv, "");
  if (!got.failure.empty()) return got.failure;
  return got.encoding + ": " + (got.objects.empty() ? got.problems.at(0) : got.objects[0]);
}

/// `text` (UTF-8) in another encoding.
std::string encoded(std::string text, const char* encoding) {
  auto* const descriptor = ::iconv_open(encoding, "UTF-8");
  std::string out(4 * text.size() + 4, '\0');
  char *from = text.data(), *to = out.data();
  std::size_t left = text.size(), room = out.size();
  BOOST_REQUIRE(::iconv(descriptor, &from, &left, &to, &room) == 0u);
  ::iconv_close(descriptor);
  out.resize(out.size() - room);
  return out;
}

BOOST_AUTO_TEST_CASE(an_encoding_is_recognised) {
  const std::string simplified = "a,b\n河北省,石家庄市\n山西省,太原市\n";
  const std::string traditional = "a,b\n臺北市,中山區\n高雄市,前鎮區\n";
  const std::string row = R"({"a":"河北省","b":"石家庄市"})";
  BOOST_TEST(recognised(simplified) == "UTF-8: " + row);
  BOOST_TEST(recognised(encoded(simplified, "GB18030")) == "GB18030: " + row);
  BOOST_TEST(recognised(encoded(simplified, "GB2312")) == "GB18030: " + row);
  BOOST_TEST(recognised(encoded(simplified, "UTF-16LE")) == "UTF-16LE: " + row);
  BOOST_TEST(recognised(encoded(simplified, "UTF-16BE")) == "UTF-16BE: " + row);
  BOOST_TEST(recognised("\xFF\xFE" + encoded(simplified, "UTF-16LE")) == "UTF-16LE: " + row);
  BOOST_TEST(recognised(encoded(traditional, "BIG5"))
             == R"(BIG5: {"a":"臺北市","b":"中山區"})");
  BOOST_TEST(recognised("a\nCaf\xC3\xA9\n") == "UTF-8: {\"a\":\"Caf\xC3\xA9\"}");
  BOOST_TEST(recognised("a\nПривет\n") == R"(UTF-8: {"a":"Привет"})");
}

BOOST_AUTO_TEST_CASE(a_nul_refuses_its_line_and_does_not_make_the_file_utf16) {
  using namespace std::string_literals;
  for (const auto& line : {"k2,two\0\n"s, "k2,tw\0\n"s, "k2,\0x\n"s, "k2,\0\0\0\0\0\0\0\0\n"s})
    for (const auto* last : {"k3,x\n", "k3,xy\n"}) {
      const auto got = read("id,body\nk1,one\n" + line + last, row_format::csv, "");
      BOOST_TEST(got.objects.size() == 2u);
      BOOST_TEST(got.problems == texts{"3: the line contains a NUL character"},
                 boost::test_tools::per_element());
    }
  BOOST_TEST(read("{}\n\0{}"s, row_format::json).failure
             == "f:2: the line contains a NUL character");
}

BOOST_AUTO_TEST_CASE(western_letters_are_not_taken_for_big5) {
  BOOST_TEST(recognised(encoded("a\n20 °C\n", "WINDOWS-1252"))
                 .starts_with("f: the encoding is unclear"));
}

BOOST_AUTO_TEST_CASE(utf8_with_a_line_in_latin1_is_not_taken_for_chinese) {
  const std::string names = "a\nRené\nZürich\nJosé\nMálaga\nZoé\nKöln\nÖzil\n";
  BOOST_TEST(recognised(names + encoded("Müller\n", "ISO-8859-1"))
                 .starts_with("f: the text is neither UTF-8 nor "));
  // Here the first two rows are valid UTF-8 by chance, but stand beside no letter.
  BOOST_TEST(recognised(encoded("a\n小学\n医药\n中学\n银行\n", "GB18030"))
             == R"(GB18030: {"a":"小学"})");
}

BOOST_AUTO_TEST_CASE(a_mark_at_the_beginning_does_not_make_the_rest_valid) {
  auto text = "\xFF\xFE" + encoded("a\n1\n2\n", "UTF-16LE");
  text.insert(text.size() - 2, "\x00\xD8", 2); // half of a character
  const auto got = read(text, row_format::csv, "");
  BOOST_TEST(got.objects == texts{R"({"a":"1"})"}, boost::test_tools::per_element());
  BOOST_TEST(got.problems.size() == 1u);
}

BOOST_AUTO_TEST_CASE(half_a_character_costs_only_its_row) {
  const std::pair<const char*, std::string> halves[] = {
      {"UTF-16LE", std::string("\x00\xD8", 2)},
      {"UTF-16BE", std::string("\xD8\x00", 2)},
      {"UTF-32LE", std::string("\x00\xD8\x00\x00", 4)}};
  const texts expected = {R"({"a":"1"})", R"({"a":"3"})"};
  for (const auto& [name, half] : halves) {
    const auto got =
        read(encoded("a\n1\n2", name) + half + encoded("\n3\n", name), row_format::csv, name);
    BOOST_TEST(got.objects == expected, boost::test_tools::per_element());
    BOOST_TEST(got.problems.size() == 1u);
  }
}

BOOST_AUTO_TEST_CASE(a_file_is_never_read_in_two_encodings) {
  // The first row and the third are valid UTF-8 by chance.
  const auto got = read(encoded("id,body\n1,小学\n2,中学\n3,医药\n4,银行\n", "GB18030"),
                        row_format::csv, "");
  const texts expected = {R"({"id":"1","body":"小学"})", R"({"id":"2","body":"中学"})",
                          R"({"id":"3","body":"医药"})", R"({"id":"4","body":"银行"})"};
  BOOST_TEST(got.objects == expected, boost::test_tools::per_element());
  // Without the others, nothing tells.
  const auto alone = encoded("id,body\n1,小学\n", "GB18030");
  BOOST_TEST(recognised(alone)
             == "f: the encoding is unclear: UTF-8 (Сѧ) or GB18030 (小学)? Choose one with "
                "--encoding");
  BOOST_TEST(read(alone, row_format::csv, "gbk").objects.at(0) == expected[0]);
}

BOOST_AUTO_TEST_CASE(a_damaged_file_is_refused_unless_its_encoding_is_named) {
  const std::string damaged = "a,b\n河北省,石家庄市\n山西省,太\xE5\n内蒙古,x\n";
  BOOST_TEST(recognised(damaged).find("f: the text is neither UTF-8 nor ") == 0u);
  const auto got = read(damaged, row_format::csv, "utf-8");
  BOOST_TEST(got.objects.size() == 2u);
  BOOST_TEST(got.problems.at(0) == "3: invalid UTF-8");
  const auto forced = read("a\n\xB1\xB1\n\xB1\n", row_format::csv, "GB18030");
  BOOST_TEST(forced.objects.at(0) == R"({"a":"北"})");
  BOOST_TEST(forced.problems.at(0) == "3: invalid GB18030");
  BOOST_TEST(read("a\n", row_format::csv, "klingon").failure.find("f: unknown encoding KLINGON")
             == 0u);
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(json_arrays)

BOOST_AUTO_TEST_CASE(the_objects_of_an_array_are_rows) {
  const auto got = read("[\n {\"a\": \"]},\\\"\"},\n {\"b\":[{}]} , 3\n]\n", row_format::json);
  const texts expected = {R"({"a": "]},\""})", R"({"b":[{}]})"};
  BOOST_TEST(got.objects == expected, boost::test_tools::per_element());
  BOOST_TEST(got.problems.at(0) == "3: expected a JSON object");
  BOOST_TEST(got.failure == "");
  BOOST_TEST(read("[]", row_format::json).failure == "");
  BOOST_TEST(read("{\n\"a\":1}\n{}", row_format::json).objects.size() == 2u);
}

BOOST_AUTO_TEST_CASE(a_broken_array_stops_reading) {
  const auto failure = [](const std::string& text) {
    return read(text, row_format::json).failure;
  };
  BOOST_TEST(failure("[{}\n,{}") == "f:2: the array has no end");
  BOOST_TEST(failure("[{} {}]") == "f:1: expected a comma between two objects");
  BOOST_TEST(failure("[{},]") == "f:1: expected a JSON object");
  BOOST_TEST(failure("[{}] {}") == "f:1: text after the end of the array");
  BOOST_TEST(failure("[{\"a\":\"" + std::string(text::row_limits::max_row_bytes, 'x'))
                 .find("f:1: the object")
             == 0u);
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(ndjson)

BOOST_AUTO_TEST_CASE(a_line_is_forwarded_unchanged) {
  const auto got = read("{\"amount\": 12.50}\r\n\n{\"b\":[1]}", row_format::ndjson);
  const texts expected = {R"({"amount": 12.50})", R"({"b":[1]})"};
  BOOST_TEST(got.objects == expected, boost::test_tools::per_element());
  BOOST_TEST(got.failure == "");
}

BOOST_AUTO_TEST_CASE(removing_remarks_changes_no_other_member) {
  const auto got =
      read(R"({"#line":2, "a\"" : 12345678901234567.89,"#why":{"y":["}"]},"b":"\"#","b":1 })",
           row_format::ndjson);
  BOOST_TEST(got.objects.at(0) == R"({"a\"" : 12345678901234567.89,"b":"\"#","b":1})");
}

BOOST_AUTO_TEST_CASE(a_line_that_is_not_an_object_is_reported) {
  const auto got = read("[1]\n{\"a\":\n{\"a\":1} {}\n\xff\n{}\n" + std::string(100, '[') + "\n",
                        row_format::ndjson);
  BOOST_TEST(got.objects.size() == 1u);
  BOOST_REQUIRE(got.problems.size() == 5u);
  BOOST_TEST(got.problems[0] == "1: expected a JSON object");
  BOOST_TEST(got.problems[1].find("2: is not JSON") == 0u);
  BOOST_TEST(got.problems[2].find("3: is not JSON") == 0u);
  BOOST_TEST(got.problems[3] == "4: invalid UTF-8");
  BOOST_TEST(got.problems[4].find("6: is not JSON") == 0u);
}

BOOST_AUTO_TEST_CASE(a_huge_line_stops_reading) {
  const auto got = read("{}\n" + std::string(text::row_limits::max_row_bytes + 1, ' ') + "\n",
                        row_format::ndjson);
  BOOST_TEST(got.failure == "f:2: the line is larger than 256 KiB");
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_CASE(a_key_is_split_at_commas_that_are_not_escaped) {
  const auto parts = [](std::string_view text) { return key_parts(text); };
  BOOST_TEST(parts("A-17") == texts{"A-17"}, boost::test_tools::per_element());
  const texts two = {"A", ""}, escaped = {"a,b", "c\\"};
  BOOST_TEST(parts("A,") == two, boost::test_tools::per_element());
  BOOST_TEST(parts("a\\,b,c\\\\") == escaped, boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(tables_for_spreadsheets_keep_text_and_hold_no_formulas) {
  BOOST_TEST(csv_text({{"名称"}, {"n"}}, {{"a,\"b\"", "-12.50"}, {"=1+1", cell::missing()}})
             == "\xEF\xBB\xBF名称,n\r\n\"a,\"\"b\"\"\",-12.50\r\n'=1+1,\r\n");
  for (const auto* text : {"+86 138", "-1+1", "@SUM(A1)", "\t=1", " =1", "\n=1", "＝1"})
    BOOST_TEST(csv_text({{"a"}}, {{text}}).find(std::string("'") + text) != std::string::npos);
}

} // namespace cli_rows_tests
