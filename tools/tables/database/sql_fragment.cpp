#include "tools/tables/database/sql_fragment.hpp"

#include "messages/base/result.hpp"

#include <algorithm>
#include <charconv>

namespace tallymesh::tally::database {

const std::string& sql_fragment::text() const {
  TALLYMESH_INVARIANT(!has_values());
  return encoded_;
}

sql_fragment sql_fragment::with_placeholders(
    const std::function<sql_fragment(parameter)>& placeholder) const {
  sql_fragment replaced;
  std::string_view rest = encoded_;
  for (auto at = rest.find('\0'); at != rest.npos; at = rest.find('\0')) {
    // At `at`, a value is written as NUL, 'b' or 't', its length, a colon and its content.
    const auto colon = rest.find(':', at);
    std::size_t length = 0;
    std::from_chars(&rest[at + 2], &rest[colon], length);
    replaced.encoded_ += rest.substr(0, at);
    replaced += placeholder({rest.substr(colon + 1, length), rest[at + 1] == 'b'});
    rest.remove_prefix(colon + 1 + length);
  }
  replaced.encoded_ += rest;
  return replaced;
}

sql_fragment trusted_sql(std::string_view text) {
  sql_fragment fragment;
  fragment.encoded_ = text;
  if (fragment.has_values()) std::erase(fragment.encoded_, '\0');
  return fragment;
}

sql_fragment bound_value(parameter value) {
  sql_fragment fragment;
  fragment.encoded_ = {'\0', value.is_bytes ? 'b' : 't'};
  fragment.encoded_.append(std::to_string(value.content.size()) + ":").append(value.content);
  return fragment;
}

static sql_fragment quoted_by_doubling(char quote, std::string_view content) {
  std::string out(1, quote);
  out.reserve(content.size() + 2);
  for (auto at = content.find(quote); at != content.npos; at = content.find(quote)) {
    out += content.substr(0, at + 1);
    out += quote;
    content.remove_prefix(at + 1);
  }
  out += content;
  out += quote;
  return trusted_sql(out);
}

sql_fragment identifier(std::string_view name) { return quoted_by_doubling('"', name); }
sql_fragment backtick_identifier(std::string_view name) {
  return quoted_by_doubling('`', name);
}
sql_fragment text_literal(std::string_view content) {
  return quoted_by_doubling('\'', content);
}

sql_fragment bare_identifier(std::string_view name) {
  // Of the characters that are allowed, only the digits are not above '9'. A name must not
  // begin with one.
  const bool is_plain =
      !name.empty() && name.front() > '9'
      && name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") == name.npos;
  return is_plain ? trusted_sql(name) : identifier(name);
}

sql_fragment sql_number(std::string_view digits) {
  double ignored = 0;
  const auto* const end = digits.data() + digits.size();
  const auto is_numeral = [](char c) {
    return (c >= '0' && c <= '9') || c == '-' || c == '+' || c == '.' || c == 'e' || c == 'E';
  };
  // The characters are checked first, because from_chars also accepts "inf" and "nan". Its
  // error code is ignored, because a number that is too large for a double is still valid.
  const bool is_number = !digits.empty() && std::ranges::all_of(digits, is_numeral)
                         && std::from_chars(digits.data(), end, ignored).ptr == end;
  return is_number ? trusted_sql(digits) : bound_text(digits);
}

} // namespace tallymesh::tally::database
