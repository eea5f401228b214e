#include "tools/sql/language/tokens.hpp"

#include "messages/base/ascii.hpp"
#include "messages/base/bytes.hpp"

namespace tallymesh::tally::sql {

namespace {

bool is_digit(char c) { return c >= '0' && c <= '9'; }

bool is_word_character(char c) {
  return is_digit(c) || (to_lower(c) >= 'a' && to_lower(c) <= 'z') || c == '_'
         || (c & 0x80) != 0;
}

bool is_reserved(const token& word) {
  return word.is_any(
      {"all",   "and",     "as",        "between", "case",   "collate", "cross",  "distinct",
       "else",  "end",     "except",    "from",    "full",   "glob",    "group",  "having",
       "in",    "inner",   "intersect", "is",      "isnull", "join",    "left",   "like",
       "limit", "natural", "not",       "notnull", "null",   "on",      "or",     "order",
       "outer", "right",   "select",    "then",    "union",  "using",   "values", "when",
       "where", "window",  "with"});
}

/// Stops before a comment that has no end.
std::string_view skip_whitespace(std::string_view text) {
  for (;;) {
    text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n\f"), text.size()));
    if (text.starts_with("--"))
      text.remove_prefix(std::min(text.find('\n'), text.size()));
    else if (text.starts_with("/*") && text.find("*/", 2) != text.npos)
      text.remove_prefix(text.find("*/", 2) + 2);
    else
      return text;
  }
}

/// A doubled quote stands for itself.
token quoted_token(token::kind type, std::string_view text, std::size_t opening) {
  for (auto at = opening; (at = text.find(text[opening], at + 1)) != text.npos; ++at)
    if (at + 1 == text.size() || text[at + 1] != text[opening])
      return {type, text.substr(0, at + 1)};
  return {token::kind::unterminated, text};
}

/// Includes letters that follow, so that 0x10 is refused and not read as 0 AS x10.
token number_token(std::string_view text) {
  std::size_t size = 1;
  while (size < text.size()
         && (is_word_character(text[size]) || text[size] == '.'
             || ((text[size] == '+' || text[size] == '-') && to_lower(text[size - 1]) == 'e')))
    ++size;
  return {token::kind::number, text.substr(0, size)};
}

token first_token(std::string_view text) {
  if (text.empty()) return {token::kind::end, text};
  const char first = text[0], second = text.size() > 1 ? text[1] : ' ';
  if (text.starts_with("/*")) return {token::kind::unterminated, text};
  if (first == '\'') return quoted_token(token::kind::text, text, 0);
  if (first == '"' || first == '`') return quoted_token(token::kind::quoted_name, text, 0);
  if (to_lower(first) == 'x' && second == '\'')
    return quoted_token(token::kind::bytes, text, 1);
  if (is_digit(first) || (first == '.' && is_digit(second))) return number_token(text);
  if (is_word_character(first))
    return {token::kind::word,
            {text.begin(), std::ranges::find_if_not(text, is_word_character)}};
  const token pair{token::kind::symbol, text.substr(0, 2)};
  return pair.is_any({"<=", ">=", "<>", "!=", "==", "||"})
             ? pair
             : token{token::kind::symbol, text.substr(0, 1)};
}

} // namespace

std::string token::content() const {
  if (type != kind::quoted_name && type != kind::text && type != kind::bytes)
    return std::string(source);
  std::string unquoted;
  for (std::size_t i = type == kind::bytes ? 2 : 1; i + 1 < source.size(); ++i) {
    unquoted += source[i];
    // The last character is the quote, which is doubled inside the token.
    if (source[i] == source.back()) ++i;
  }
  return unquoted;
}

bool token::is(std::string_view expected) const {
  return (type == kind::word || type == kind::symbol) && equals_ignoring_case(source, expected);
}

bool token::is_any(std::initializer_list<std::string_view> choices) const {
  return std::ranges::any_of(choices, [&](std::string_view each) { return is(each); });
}

bool token::is_name() const {
  return type == kind::quoted_name || (type == kind::word && !is_reserved(*this));
}

std::vector<token> tokenize(std::string_view text) {
  std::vector<token> tokens;
  do {
    text = skip_whitespace(text);
    tokens.push_back(first_token(text));
    text.remove_prefix(tokens.back().source.size());
  } while (tokens.back().type != token::kind::end);
  return tokens;
}

std::string without_values(std::string_view text) {
  const auto is_plain = [](const std::string& name) {
    return !name.empty() && (name[0] < '0' || name[0] > '9')
           && std::ranges::all_of(name, [](unsigned char letter) {
                return letter < 128 && (std::isalnum(letter) != 0 || letter == '_');
              });
  };
  std::string redacted;
  const char* last_end = nullptr;
  for (const auto& next : tokenize(text)) {
    if (next.type == token::kind::end) break;
    // Whitespace and comments between two tokens become one space.
    if (last_end != nullptr && last_end != next.source.data()) redacted += ' ';
    last_end = next.source.data() + next.source.size();
    const bool is_word =
        next.type == token::kind::word || next.type == token::kind::quoted_name;
    if (next.type == token::kind::symbol)
      redacted += next.source;
    else if (is_word && !next.is_any({"true", "false"}) && is_plain(next.content()))
      redacted += next.content();
    else
      redacted += "?";
  }
  return redacted;
}

statement_list split_statements(std::string_view text) {
  statement_list statements;
  const char* start = nullptr;
  for (const auto& each : tokenize(text)) {
    const bool is_last = each.type == token::kind::end;
    if (!is_last && !each.is(";")) {
      if (start == nullptr) start = each.source.data();
    } else if (start != nullptr) {
      if (is_last)
        statements.rest.assign(start, each.source.data());
      else
        statements.complete.emplace_back(start, each.source.data());
      start = nullptr;
    }
  }
  return statements;
}

const token& token_cursor::peek(std::size_t ahead) const {
  return tokens_[std::min(next_ + ahead, tokens_.size() - 1)];
}

const token& token_cursor::take() {
  if (peek().type == token::kind::end) fail_expecting("more");
  return tokens_[next_++];
}

bool token_cursor::accept(std::string_view expected) { return !accept_any({expected}).empty(); }

std::string token_cursor::accept_any(std::initializer_list<std::string_view> choices) {
  return peek().is_any(choices) ? " " + take().content() : "";
}

void token_cursor::expect(std::string_view expected) {
  if (!accept(expected)) fail_expecting("'" + std::string(expected) + "'");
}

std::string token_cursor::expect_name() {
  if (!peek().is_name()) fail_expecting("a name");
  return take().content();
}

std::string token_cursor::expect_word() {
  return peek().type == token::kind::word ? take().content() : expect_name();
}

std::string_view token_cursor::text_since(const token& first) const {
  return {first.source.begin(), tokens_[next_ - 1].source.end()};
}

void token_cursor::fail_expecting(std::string_view expected) const {
  constexpr std::size_t max_shown_bytes = 40;
  const auto& next_token = peek();
  const std::string_view rest(next_token.source.begin(), tokens_.back().source.end());
  const auto shown = valid_utf8(trim(rest.substr(0, max_shown_bytes)));
  if (next_token.type == token::kind::unterminated)
    throw syntax_error{"a quote or comment has no end: " + shown};
  auto message = "expected " + std::string(expected)
                 + (rest.empty() ? " at the end of the query" : " at: " + shown);
  if (is_reserved(next_token))
    message += "; if it is a name, write \"" + next_token.content() + "\"";
  throw syntax_error{std::move(message)};
}

std::string quoted_name(std::string_view name) {
  std::string quoted = "`";
  for (const char c : name)
    quoted.append(c == '`' ? 2 : 1, c);
  return quoted += '`';
}

} // namespace tallymesh::tally::sql
