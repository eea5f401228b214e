// Matches Lua patterns and charges for each step, since a short pattern with several `.-` can
// take very long. One thread.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tallymesh::contracts {

struct capture {
  std::size_t start = 0, size = 0;
  bool position = false; ///< "()" captures only the position
};

struct found_match {
  std::size_t start = 0, end = 0;
  std::vector<capture> captures;
};

/// Thrown for an invalid or too deeply nested pattern. The string library turns it into a Lua
/// error.
struct bad_pattern {
  const char* why;
};

class pattern {
public:
  /// `meter` is called with the number of steps since the last call. It may throw.
  pattern(std::string_view text, std::string_view rules, std::function<void(std::size_t)> meter)
      : text_(text), rules_(rules), meter_(std::move(meter)) {}

  /// Finds the first match that starts at `from` or later.
  std::optional<found_match> search(std::size_t from);

private:
  static constexpr std::size_t no_match = static_cast<std::size_t>(-1);
  /// The size of a capture whose ")" has not been matched yet.
  static constexpr std::size_t open = static_cast<std::size_t>(-1);
  static constexpr int max_depth = 200;
  static constexpr std::size_t max_captures = 32;

  // This backtracks like Lua's own matcher in lstrlib.c. `at` is a position in the text, `rule`
  // one in the pattern, and `after` the end of the class that begins at `rule`. The functions
  // that match or capture return the end of their match in the text, or `no_match`.
  std::size_t match(std::size_t at, std::size_t rule);
  std::size_t match_rules(std::size_t at, std::size_t rule);
  std::size_t match_most(std::size_t at, std::size_t rule, std::size_t after);
  std::size_t match_least(std::size_t at, std::size_t rule, std::size_t after);
  std::size_t begin_capture(std::size_t at, std::size_t rule, bool position);
  std::size_t end_capture(std::size_t at, std::size_t rule);
  std::size_t match_balanced(std::size_t at, std::size_t rule);
  std::size_t match_again(std::size_t at, char digit);
  bool at_frontier(std::size_t at, std::size_t rule, std::size_t after);
  bool one_fits(std::size_t at, std::size_t rule, std::size_t after);
  bool in_set(unsigned char c, std::size_t rule, std::size_t end);
  std::size_t end_of_class(std::size_t rule);
  void step();

  std::string_view text_, rules_;
  std::function<void(std::size_t)> meter_;
  std::size_t steps_ = 0;
  int depth_ = 0;
  std::optional<bad_pattern> fault_;
  std::vector<capture> captures_;
};

} // namespace tallymesh::contracts
