// Rows of a database, here SQLite.
#include "tools/tally/source/rows.hpp"

#include <boost/test/unit_test.hpp>
#include <cstdlib>
#include <filesystem>
#include <soci/soci.h>
#include <unistd.h>

namespace cli_query_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

struct database {
  database() {
    std::filesystem::remove(path);
    soci::session made("sqlite3://" + path);
    made << "create table orders (id integer, amount decimal, name text, code text)";
    made << "insert into orders values (9007199254740993, '0.1', '北京', '007')";
    made << "insert into orders values (2, 12.5, null, '')";
  }
  ~database() { std::filesystem::remove(path); }
  row_source select(const std::string& sql) const {
    row_source out;
    out.query = {"sqlite3://" + path, sql, ""};
    return out;
  }
  const std::string path =
      std::filesystem::temp_directory_path() / ("orders" + std::to_string(::getpid()) + ".db");
};

std::string failure(const row_source& from) {
  const auto rows = row_reader::open(from);
  return rows ? "" : rows.error().context;
}

} // namespace

BOOST_AUTO_TEST_SUITE(databases)

BOOST_AUTO_TEST_CASE(columns_are_read_as_text) {
  const database held;
  auto rows = row_reader::open(held.select("select * from orders order by id desc"));
  BOOST_TEST_REQUIRE(rows.has_value(), rows.error().context);
  BOOST_TEST((**rows->next()).object
             == R"({"id":"9007199254740993","amount":"0.1","name":"北京","code":"007"})");
  BOOST_TEST((**rows->next()).object == R"({"id":"2","amount":"12.5","name":"","code":""})");
  BOOST_TEST(!rows->next()->has_value());
  BOOST_TEST(rows->has_blank_cells());
}

BOOST_AUTO_TEST_CASE(mistakes_are_reported) {
  const database held;
  BOOST_TEST(failure(held.select("select * from absent")).find("no such table")
             != std::string::npos);
  BOOST_TEST(failure(held.select("select id, id from orders"))
             == "--query: the field id appears twice");
  auto both = held.select("select 1 as x");
  both.file = "a.csv";
  BOOST_TEST(failure(both) == "expected either FILE, or --db with --query");
}

BOOST_AUTO_TEST_CASE(a_password_on_the_command_line_is_refused) {
  row_source from;
  from.query = {"postgresql://dbname=erp password=secret", "select 1", ""};
  BOOST_TEST(failure(from).find("do not write the password into --db") == 0u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace cli_query_tests
