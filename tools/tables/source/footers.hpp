// Finds the lines of a table that are no records: totals, repeated headers, and notes such as
// "Reviewed by". A total is left out only if the rows above it add up to it, and a word or the
// user says that it is one, or it has only numbers and no key. Any other last line with these
// sums is refused, unless that is likely to be chance. README.md has the rules. One thread.
//
// Both mistakes are costly. A total that is stored as a record doubles the sum of its column. A
// record that is taken for a total, such as the customer "Total Energies", is lost. So where
// the evidence is mixed, the row is `unclear`: it is refused, and a person decides.
//
// The finder sees each row once, and keeps no rows. For each column it has a running sum, and
// the values that this had at earlier totals. A stated number agrees if it is the difference
// between the present sum and one of those. Sums are integers, in billionths.
#pragma once

#include "configs/mapping/mapping.hpp"
#include "messages/text/csv.hpp"

#include <bitset>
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

  void add(const text::text_row& row, bool is_total);
  /// A printable sentence; empty if nothing was left out.
  std::string summary() const;
  boost::json::value to_json() const;
};

class footer_finder {
public:
  enum class role { record, total, note, header, unclear };
  enum class row_place {
    among_records,
    last_with_totals, ///< `has_totals`, and no row below it `resembles_records`
    declared_footer,
  };
  /// A footer that only its numbers show is searched among so many last rows.
  static constexpr std::size_t max_undeclared_rows = 4;

  /// `rules`: how the numbers of the columns are written, and which columns are used.
  /// `key_columns`: empty if they are not known.
  footer_finder(const std::vector<std::string>& names,
                const std::vector<configs::bound_rule>& rules,
                std::vector<std::size_t> key_columns = {});

  /// Takes the next row. An unclear one gets a problem.
  role take(text::text_row& row, row_place at = row_place::among_records);

  // These look at a row as if it came next.
  /// Whether it would be a record among others.
  bool is_record(const text::text_row& row) const;
  /// Whether it has the sums or the number of the rows above, and that is hardly by chance.
  bool has_totals(const text::text_row& row) const;
  /// Whether it is a record that also has the form of those above.
  bool resembles_records(const text::text_row& row) const;
  bool is_header(const text::text_row& row) const;
  bool is_reordered_header(const text::text_row& row) const;

  /// The cell by which a row that is not blank is judged.
  static std::size_t label_cell(const text::text_row& row);

private:
  __extension__ using billionths = __int128;
  struct judgement {
    role is = role::record;
    std::string problem{};
    bool ends_table = false; ///< a total that is no subtotal
  };
  struct partial_sum {
    billionths sum = 0;
    std::size_t numbers = 0, addends = 0; ///< cells; those that are not zero
  };
  struct column_sum {
    std::string name;
    bool decimal_comma = false, is_used = false;
    billionths sum = 0, least = 0, most = 0;
    std::size_t numbers = 0, addends = 0, others = 0; ///< cells
    std::bitset<16> forms;                            ///< that its cells had, by `cell_form`
    std::set<billionths> starts{0};                   ///< `sum` at each earlier total
    std::set<billionths> table_starts{0};             ///< the same without subtotals
    partial_sum before_group, before_table; ///< at the last total; the same without subtotals
  };
  struct total_check {
    std::size_t numbers = 0, agreeing = 0, texts = 0; ///< cells
    std::string problem;
  };

  judgement judge(const text::text_row& row) const;
  judgement judge_at(const text::text_row& row, row_place at) const;
  judgement judge_declared(const text::text_row& row) const;
  bool is_unusual(const text::text_row& row, std::size_t at) const;
  bool has_unusual_label(const text::text_row& row) const;
  bool has_usual_text(const text::text_row& row) const;
  bool is_row_count(billionths stated) const;
  /// How many numbers above add up to `stated`; 0 if it is not their sum.
  static std::size_t addends_of(const column_sum& above, billionths stated);
  bool is_any_sum(billionths stated) const;
  bool names_total(const text::text_row& row, std::size_t at) const;
  total_check check_total(const text::text_row& row, std::size_t first_cell,
                          bool is_subtotal) const;
  std::optional<billionths> number_at(const text::text_row& row, std::size_t at) const;
  bool is_average(const text::text_row& row, std::size_t at, billionths stated) const;
  bool lacks_key(const text::text_row& row) const;
  bool has_number(const text::text_row& row) const;
  void add(const text::text_row& row);
  static billionths margin_of(billionths stated);
  static std::string sum_text(billionths sum);

  std::vector<column_sum> sums_;
  std::vector<std::size_t> key_columns_;
  std::set<std::string, std::less<>> names_;
  std::optional<std::size_t> why_column_; ///< in a file of refused rows
  std::size_t records_ = 0;
  std::set<billionths> record_starts_{0}; ///< `records_` at each earlier total
  bool is_below_total_ = false, is_below_table_ = false;
};

} // namespace tallymesh::tally
