// Finds the lines of a table that are no records: totals, and notes such as "Reviewed by". A
// total is left out only if the rows above it add up to it. DATA.md has the rules. One thread.
#pragma once

#include "configs/mapping/mapping.hpp"
#include "messages/text/csv.hpp"

#include <boost/json/value.hpp>
#include <optional>
#include <set>

namespace tallymesh::tally {

/// The problem code of a row that is either a wrong total or a record.
constexpr std::string_view unclear_footer = "unclear_footer";

struct footer_list {
  struct entry {
    std::size_t line = 0;
    std::string text; ///< the beginning of its label
    bool is_total = false;
  };
  std::vector<entry> first; ///< at most 20
  std::size_t count = 0;

  /// A printable sentence; empty if nothing was left out.
  std::string summary() const;
  boost::json::value to_json() const;
};

class footer_finder {
public:
  /// `rules`: how the numbers of the columns are written, and which columns are used.
  /// `key_columns`: empty if they are not known.
  footer_finder(const std::vector<std::string>& names,
                const std::vector<configs::bound_rule>& rules,
                std::vector<std::size_t> key_columns = {});

  /// Takes the next row. True if it is a footer. If that is not clear, the row gets a problem.
  bool leaves_out(text::text_row& row);
  /// Whether the row would be a record if it came next.
  bool is_record(const text::text_row& row) const { return judge(row).is == role::record; }
  /// The cell by which a row that is not blank is judged.
  static std::size_t label_cell(const text::text_row& row);
  const footer_list& found() const { return found_; }

private:
  __extension__ using billionths = __int128;
  enum class role { record, total, note, unclear };
  struct judgement {
    role is = role::record;
    std::string problem{};
    bool ends_table = false; ///< a total that is no subtotal
  };
  struct partial_sum {
    billionths sum = 0;
    std::size_t numbers = 0;
  };
  struct column_sum {
    std::string name;
    bool decimal_comma = false, is_used = false;
    billionths sum = 0, least = 0, most = 0;
    std::size_t numbers = 0, others = 0;    ///< cells
    std::set<billionths> starts{0};         ///< `sum` at each earlier total
    std::set<billionths> table_starts{0};   ///< the same without subtotals
    partial_sum before_group, before_table; ///< at the last total; the same without subtotals
  };
  struct total_check {
    std::size_t numbers = 0, agreeing = 0, texts = 0; ///< cells
    std::string problem;
  };

  judgement judge(const text::text_row& row) const;
  total_check check_total(const text::text_row& row, std::size_t first_cell,
                          bool is_subtotal) const;
  std::optional<billionths> number_at(const text::text_row& row, std::size_t at) const;
  bool is_average(const text::text_row& row, std::size_t at, billionths stated) const;
  bool lacks_key(const text::text_row& row) const;
  bool has_number(const text::text_row& row) const;
  void add(const text::text_row& row);
  static std::string sum_text(billionths sum);

  std::vector<column_sum> sums_;
  std::vector<std::size_t> key_columns_;
  std::size_t records_ = 0;
  std::set<billionths> record_starts_{0}; ///< `records_` at each earlier total
  bool is_below_total_ = false, is_below_table_ = false;
  footer_list found_;
};

} // namespace tallymesh::tally
