// Finds out from the cells of a column how its numbers or times are written, for the commands
// that propose a mapping. One thread.
#pragma once

#include "tools/tables/source/rows.hpp"

namespace tallymesh::tally {

struct named_cell {
  std::string column, text;
  text::cell_type type = text::cell_type::untyped;
};

struct sample_summary {
  std::size_t rows = 0;
  std::size_t invalid = 0; ///< rows that were left out, or have an unreadable cell
  bool has_columns = false;
  std::string sheet; ///< as row_reader names it
  footer_list footers{};
};

/// Shows the first rows to `visit`. Blank and unreadable cells have no text. Errors: those of
/// row_reader.
result<sample_summary>
sample_rows(const row_source& source, std::size_t max_rows,
            const std::function<void(const std::vector<named_cell>&)>& visit);

struct guessed_rule {
  configs::field_rule rule;
  /// Day and month could be swapped. The mapping is invalid until a person has decided that.
  bool is_order_open = false;
  std::string doubt; ///< what a person must check; empty if the cells leave no choice

  /// Its line in [fields], without the line end.
  std::string toml() const;
};

/// Starts with each notation that the field could have, and drops those that fail to read a
/// cell. Several can be left, as for 01/02/2026. That is a doubt only if they have read
/// different values, which a hash of all values shows.
class notation_guess {
public:
  notation_guess(contracts::field target, const std::string& column);

  /// `cell` is not blank.
  void add(const named_cell& cell);
  /// The simplest rule that reads all cells as values of the field. Nothing if there is none.
  std::optional<guessed_rule> best() const;

private:
  struct candidate {
    configs::field_rule rule;
    bool fits = true;
    std::size_t values_hash = 0;
  };
  contracts::field target_;
  std::vector<candidate> candidates_; ///< that have read all cells, the simplest first
  bool has_comma_ = false;
};

/// The cell as a value of the field; nothing if it is none.
std::optional<value> read_as_field(const configs::field_rule& rule,
                                   const contracts::field& target, const named_cell& cell);

} // namespace tallymesh::tally
