// Splits SQL into tokens, and steps through them for the translator. Any thread.
#pragma once

#include "messages/base/result.hpp"

#include <initializer_list>
#include <vector>

namespace tallymesh::tally::sql {

struct token {
  enum class kind { word, quoted_name, text, bytes, number, symbol, unterminated, end };

  kind type = kind::end;
  std::string_view source; ///< as it is written

  /// Without its quotes.
  std::string content() const;
  /// Whether it is this keyword, in any case, or this symbol.
  bool is(std::string_view expected) const;
  bool is_any(std::initializer_list<std::string_view> choices) const;
  /// A quoted name, or a word that is not reserved.
  bool is_name() const;
};

/// Without whitespace and comments. The last one has kind::end.
std::vector<token> tokenize(std::string_view text);

/// For the audit log: with ? for each literal and each unusual name, and without comments.
std::string without_values(std::string_view text);

struct statement_list {
  std::vector<std::string> complete; ///< each ended with a semicolon
  std::string rest;                  ///< empty if there are only whitespace and comments
};
statement_list split_statements(std::string_view text);

/// Thrown by token_cursor and the translator, and caught inside `translate`.
struct syntax_error {
  std::string message;
};

class token_cursor {
public:
  /// `text` must outlive it.
  explicit token_cursor(std::string_view text) : tokens_(tokenize(text)) {}

  const token& peek(std::size_t ahead = 0) const;
  const token& take();
  /// Takes the next token if it is `expected`.
  bool accept(std::string_view expected);
  /// Takes the next token if it is one of these. Returns it after a space, or an empty text.
  std::string accept_any(std::initializer_list<std::string_view> choices);
  void expect(std::string_view expected);
  std::string expect_name();
  /// Like `expect_name`, but also takes a reserved word. It is for places where only a name can
  /// stand, such as beside a dot or after AS.
  std::string expect_word();

  /// The text from this token to the last one that was taken.
  std::string_view text_since(const token& first) const;
  [[noreturn]] void fail_expecting(std::string_view expected) const;

private:
  std::vector<token> tokens_;
  std::size_t next_ = 0;
};

/// In backticks. SQLite would read an unknown name in double quotes as a text.
std::string quoted_name(std::string_view name);

} // namespace tallymesh::tally::sql
