// Reads the rows of a file one by one as JSON objects: the one reader for the data that people
// have (source/). An invalid row is returned with its problem; an unreadable file is an error.
// One thread.
//
// A row passes three stages. A `table_reader` splits the source into cells. The `record_filter`
// leaves out totals and comments. Then `read` applies the rule of each field, from a mapping or
// by the names of the columns. JSON has objects already, and skips the last two.
#pragma once

#include "configs/mapping/mapping.hpp"
#include "contracts/rows/row.hpp"
#include "messages/text/csv.hpp"
#include "tools/client/loader.hpp"
#include "tools/common/cli.hpp"
#include "tools/tables/source/cells.hpp"
#include "tools/tables/source/json_rows.hpp"
#include "tools/tables/source/lines.hpp"
#include "tools/tables/source/query.hpp"
#include "tools/tables/source/record_filter.hpp"
#include "tools/tables/source/xlsx/reader.hpp"

#include <optional>
#include <variant>

namespace tallymesh::tally {

using client::input_row, client::refused_row;
using configs::bound_rule, configs::mapping;
using text::json_quoted;

enum class row_format { csv, ndjson, json };

/// Which rows to read, and how. Commands that read rows share its options.
struct row_source {
  std::string file;     ///< "-" is standard input
  std::string format;   ///< csv, ndjson, json or xlsx; empty: by the file's content and name
  std::string encoding; ///< empty: recognised over the whole file
  std::string sheet;    ///< of a workbook; empty: the visible one that has the table
  std::string map;      ///< mapping file; empty: columns are named as the fields
  database_query query; ///< instead of a file
  std::uint64_t header_row = 0; ///< with the names of the columns; 0: it is searched
  /// What the rows are for, if it is known. A 1 of a database is `true` for a bool, for
  /// example.
  std::vector<contracts::field> fields;
  /// In place of `map`, at most one for each field. Other columns are ignored.
  std::vector<configs::field_rule> rules;
  contracts::label_map labels{}; ///< without a mapping, they can stand for fields and choices
  bool keeps_footers = false;    ///< totals and notes are records too
  std::uint64_t footer_rows = 0; ///< 0: as the mapping says
  std::vector<contracts::field> key{}; ///< those of `fields` that identify a row

  /// Sets `fields`, `labels` and `key`.
  void set_target(const contracts::table& table);

  /// Declares FILE and the options.
  void declare(command& to);
  void declare_options(command& to);
  /// For messages.
  std::string name() const { return query.sql.empty() ? file : "query"; }
};

/// What can read a source. All but json_reader have columns.
using table_reader =
    std::variant<text::csv_reader, xlsx::table_reader, query_reader, line_reader, json_reader>;

class row_reader {
public:
  /// Standard input is copied to a temporary file first, unless `encoding` is given. Errors:
  /// not_found, bad_config, malformed (invalid header or encoding).
  static result<row_reader> open(const row_source& source);
  static result<row_reader> open(table_reader rows, std::optional<mapping> map = std::nullopt);
  /// From now on, leaves out the lines that are no records. The `open` that takes a
  /// `row_source` calls it. Errors: bad_config.
  result<void> filter_records(const row_source& source);

  /// Returns the next row, or nothing at the end of the file. After an error (too_large,
  /// malformed, storage) reading cannot continue.
  result<std::optional<input_row>> next();

  std::string encoding() const;
  /// What is read of a workbook, such as "sheet May from row 3"; empty for other sources.
  std::string sheet() const;
  /// Only its name, such as "May".
  std::string sheet_name() const;
  /// Whether all rows have the same fields.
  bool has_columns() const { return !std::holds_alternative<json_reader>(rows_); }
  /// The totals, notes, comments and repeated headers that were left out so far.
  footer_list footers() const { return filter_ ? filter_->left_out() : footer_list(); }
  /// Whether the field decides if an empty cell is a missing value or an empty text. Otherwise
  /// the mapping decides, or the source tells the two apart itself.
  bool has_blank_cells() const { return has_columns() && !is_mapped_ && !is_query(); }
  bool is_query() const { return std::holds_alternative<query_reader>(rows_); }

  // For sources with columns:
  /// Like `next`, but only reads the cells. False at the end of the file.
  result<bool> next_cells();
  /// The cells of the last row, until the next is read.
  const text::text_row& cells() const { return cells_; }
  /// Reads a row with other cells.
  input_row read(const text::text_row& cells) const;
  const std::vector<std::string>& columns() const { return columns_; }
  /// Which fields the columns are.
  const std::vector<bound_rule>& rules() const { return rules_; }
  /// The columns that no rule reads.
  std::vector<std::string> unused_columns() const;
  /// How a CSV file with these columns is written.
  text::csv_form form() const;

private:
  explicit row_reader(table_reader rows) : rows_(std::move(rows)) {}
  result<void> bind(const std::vector<configs::field_rule>& rules);
  void bind_labels(const row_source& source);
  void bind_fields(const row_source& source);
  void check_currencies();

  /// What is known about the field of a rule.
  struct rule_target {
    std::optional<contracts::field_kind> kind;
    bool is_optional = false;
    configs::translation values_by_label;
    std::string_view currency; ///< the declared symbol, or else the first in its column
    std::optional<bound_rule> currency_rule; ///< of the field that holds its currency
  };
  table_reader rows_;
  std::vector<std::string> columns_;
  bool is_mapped_ = false;
  std::vector<bound_rule> rules_;
  std::vector<rule_target> targets_; ///< of `rules_`
  configs::table_layout layout_;
  std::optional<record_filter> filter_;
  text::text_row cells_;
};

/// Errors: those of row_reader::open.
result<table_reader> open_table(text::text_stream text, row_format format,
                                std::size_t header_line = 1);

/// The rows that the file is about, as FIELD and VALUE, if its mapping knows that from its
/// name. Errors: those of row_reader::open.
result<std::vector<std::pair<std::string, std::string>>>
conditions_of(const row_source& source);

using contracts::append_key_part, contracts::key_parts;

struct row_count {
  std::uint64_t rows = 0; ///< including invalid ones
  std::string encoding;
};
/// Reads the whole file and shows each row that has no problem to `visit_row`. Errors: those of
/// row_reader.
result<row_count>
count_rows(const row_source& source,
           const std::function<void(const row_reader&, const input_row&)>& visit_row = {});

/// Copies the refused rows of a file, with the additional columns #line and #why, so that they
/// can be corrected and stored. Errors: storage, and those of row_reader.
result<void> write_refused(const row_source& source, const std::vector<refused_row>& refused,
                           const std::string& to);

} // namespace tallymesh::tally
