// A script for `tally sql`. Its literals also go to the date functions and the arithmetic.
#include "tools/cli/output.hpp"
#include "tools/sql/language/tokens.hpp"
#include "tools/sql/language/translation.hpp"
#include "tools/sql/values/calendar.hpp"

using namespace tallymesh::tally;

/// The texts are a format, a time and its modifiers.
static void compute_with_texts(const std::vector<sql::datum_view>& texts) {
  if (texts.size() < 2) return;
  std::ignore = sql::format_time(texts);
  std::ignore = sql::datetime_of(std::span(texts).subspan(1));
  std::ignore = sql::instant_of(texts[1]);
}

static void compute_with_numbers(sql::number left, sql::number right) {
  if (right.units == 0) return;
  const auto quotient = sql::divide(left, right).value_or(left);
  std::ignore = sql::add(quotient, right);
  std::ignore = sql::remainder(sql::multiply(quotient, quotient).value_or(left), right);
}

static void check_statement(std::string_view statement) {
  const auto translated = sql::translate(statement);
  if (!translated) return;
  std::vector<sql::datum_view> texts;
  sql::number previous;
  for (const auto& each : translated->parameters) {
    if (sql::is_text(sql::kind_of(each))) texts.push_back(each);
    if (!sql::is_number(sql::kind_of(each))) continue;
    compute_with_numbers(previous, sql::number_of(each));
    previous = sql::number_of(each);
  }
  compute_with_texts(texts);
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  tallymesh::cli::set_zone("America/Havana"); // its clocks change at midnight
  const auto statements = sql::split_statements({reinterpret_cast<const char*>(data), size});
  for (const auto& each : statements.complete)
    check_statement(each);
  check_statement(statements.rest);
  return 0;
}
