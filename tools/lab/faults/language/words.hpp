// Splits a line of a script into words and converts them to numbers, durations, sizes and sets
// of nodes. Keeps the first error with its column, and ignores everything that is read after
// it. Part of the parser. Pure.
#pragma once

#include "tools/lab/faults/language/script.hpp"

#include <initializer_list>
#include <vector>

namespace tallymesh::faults {

class words {
public:
  /// `so_far`: the lines above this one, which declare the nodes and parties.
  words(std::string_view line, const script& so_far);

  bool failed() const { return !problem_.empty(); }
  bool at_end() const { return next_ == items_.size(); }
  /// The line without its comment and surrounding spaces.
  std::string_view text() const { return text_; }
  const std::string& problem() const { return problem_; }
  std::size_t column() const { return column_; }
  /// Columns of the first word and of the last one that was read.
  std::size_t first_column() const { return items_.empty() ? 1 : items_.front().column; }
  std::size_t last_column() const { return next_ == 0 ? 1 : items_[next_ - 1].column; }

  bool next_is(std::string_view word) const;
  /// If `word` is the next one, skips it and returns true.
  bool take(std::string_view word);
  void expect(std::string_view word, std::string_view instead);
  void expect_end(std::string_view what_may_follow);
  /// The index of the next word in `known`. The error suggests the most similar one, or all.
  std::size_t one_of(std::string_view description, const std::vector<std::string_view>& known);
  /// The same for the values of an enum, by their `to_string`. The first one after an error.
  template <class Enum>
  Enum one_value_of(std::string_view description, std::initializer_list<Enum> known) {
    std::vector<std::string_view> names;
    for (const auto each : known)
      names.push_back(to_string(each));
    return known.begin()[one_of(description, names)];
  }

  std::string quoted(std::string_view example);
  std::string word(std::string_view example);
  std::uint64_t number(std::string_view example, std::uint64_t min, std::uint64_t max);
  duration time(std::string_view example);
  duration signed_time(std::string_view example);
  /// "5ms..40ms", or a single time for both limits.
  void times(std::string_view example, duration& min, duration& max);
  std::uint64_t parts_per_million(std::string_view example);
  std::uint64_t rate(std::string_view example, std::uint64_t max);
  std::uint64_t size(std::string_view example, std::uint64_t max);
  std::uint64_t byte_rate(std::string_view example, std::uint64_t max);
  node_set set();
  /// One node, by number or by name.
  std::uint16_t node();
  /// A node or a hosted party. Returns its place in script::parties.
  std::size_t author();
  /// A name that nothing has yet.
  std::string new_name();
  /// Adds NAME=VALUE or NAME="A VALUE".
  void argument(call_arguments& into);
  /// n1..nN in the nodes statement.
  std::uint16_t mesh_size();

  /// An error at the last word that was read, or at the next one.
  void fail_here(std::string text);
  void fail_next(std::string text);

private:
  struct item {
    std::string_view text; ///< without quotes
    std::size_t column = 0;
    bool is_quoted = false;
  };
  void split();
  bool set_item(std::string_view text, node_set& into);
  std::optional<std::uint64_t> node_number(std::string_view text);
  std::optional<std::size_t> party_named(std::string_view name) const;
  void fail(std::size_t column, std::string text);
  std::string found() const; ///< describes the next word in an error

  std::string_view text_;
  std::uint16_t nodes_;
  const std::vector<party>& parties_;
  std::vector<item> items_;
  std::size_t next_ = 0;
  std::string problem_;
  std::size_t column_ = 1;
};

/// The most similar known word: "kill" for "kil". Empty if none is similar.
std::string nearest(std::string_view wrong, const std::vector<std::string_view>& known);

} // namespace tallymesh::faults
