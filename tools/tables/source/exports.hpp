// How exports write texts and headings so that they are read back exactly, and the reverse.
// DATA.md describes the marks. One thread.
#pragma once

#include "contracts/model/contract.hpp"
#include "tools/tables/source/footers.hpp"

namespace tallymesh::tally {

/// Begins a cell whose rest is exactly a text, in which %0A stands for a byte.
constexpr std::string_view text_mark = "#TEXT:";

/// The text that a cell with `text_mark`, or with an apostrophe before a formula, stands for.
/// Nothing for other cells.
std::optional<std::string> unmarked_text(std::string_view content);

/// Marks the cells of an export that a reader would take for something else.
class export_marker {
public:
  /// `table` must outlive it. `names`: of the columns. `is_for_people`: also marks the
  /// characters that are not printable.
  export_marker(const contracts::table& table, const std::vector<std::string>& names,
                bool is_for_people);

  /// `cells`: the next row; nothing stands for no value.
  void mark(std::vector<std::optional<std::string>>& cells, bool is_last);

private:
  bool is_misread(const contracts::field& field, const std::string& content) const;

  const contracts::table& table_;
  std::vector<const contracts::field*> fields_; ///< null unless the column has texts
  bool is_for_people_;
  footer_finder footers_;
  std::size_t footer_rows_left_ =
      0; ///< if the export ends within them, it seems to have a footer
};

/// A heading such as "Placed (Asia/Shanghai)".
struct zoned_heading {
  std::string title, zone; ///< the zone is empty if it names none
};
zoned_heading split_heading(const std::string& heading);

/// The name in lower case, without spaces, underscores, hyphens and dots. So "Order ID" and
/// order_id have the same plain name.
std::string plain_name(std::string_view name);

/// The names that labels stand for. A label that could mean two of them is left out.
configs::translation fields_by_label(const contracts::label_map& labels,
                                     const std::vector<contracts::field>& fields);
/// The same for choices. For a bool, these are the words of the console.
configs::translation values_by_label(const contracts::label_map& labels,
                                     const contracts::field& field);

} // namespace tallymesh::tally
