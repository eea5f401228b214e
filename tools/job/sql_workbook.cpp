#include "tools/job/sql_workbook.hpp"

#include "contracts/rows/dates.hpp"
#include "tools/tables/source/exports.hpp"
#include "tools/tables/workbook_writer.hpp"

#include <fstream>

namespace tallymesh::tally::job {

namespace {

using sql::kind;

using sheet = workbook_writer::sheet;

constexpr double column_width = 22;

/// The texts of titles and cells, which are the same in both formats.
class result_texts {
public:
  result_texts(const json::value& layout, const contracts::table* table) {
    std::vector<std::string> names;
    for (const auto& each : list_at(layout, "columns")) {
      titles.push_back(text_at(each, "title"));
      names.push_back(text_at(each, "field"));
      auto& column_labels = labels_.emplace_back();
      if (const auto* requested = member(each, "labels"); requested && requested->is_object())
        for (const auto& pair : requested->get_object())
          column_labels.emplace(pair.key(), shown(pair.value()));
      if (const auto* field = table ? table->find_field(names.back()) : nullptr)
        keep_clear_labels(*table, *field);
    }
    if (table != nullptr) marker_.emplace(*table, names, /*is_for_people=*/true);
  }

  std::vector<std::optional<std::string>> cells_of(const std::vector<sql::datum>& row,
                                                   bool is_last) {
    std::vector<std::optional<std::string>> cells(row.size());
    for (std::size_t i = 0; i < row.size(); ++i) {
      if (sql::kind_of(row[i]) == kind::null) continue;
      cells[i] = sql::to_text(row[i]);
      if (const auto found = labels_[i].find(*cells[i]); found != labels_[i].end())
        cells[i] = found->second;
    }
    if (marker_) marker_->mark(cells, is_last);
    return cells;
  }

  std::vector<std::string> titles;

private:
  /// An export must be readable by `tally store`. A label is not, if it does not lead back to
  /// this field or choice, or if a CSV file would protect it with an apostrophe. In the column
  /// that was added last, we write the name instead of such a label.
  void keep_clear_labels(const contracts::table& table, const contracts::field& field) {
    const auto means = [](const configs::translation& meanings, const std::string& label,
                          const std::string& name) {
      const auto found = meanings.find(label);
      return found != meanings.end() && found->second == name
             && spreadsheet_cell(label) == csv_cell(label);
    };
    if (!means(fields_by_label(table.labels, table.fields), titles.back(), field.name))
      titles.back() = field.name;
    if (field.kind == contracts::field_kind::datetime) titles.back() += " (" + zone() + ")";
    const auto choices = values_by_label(table.labels, field);
    std::erase_if(labels_.back(),
                  [&](const auto& each) { return !means(choices, each.second, each.first); });
  }

  std::vector<configs::translation> labels_;
  std::optional<export_marker> marker_;
};

/// False in the hour that the clocks repeat, which only an offset tells apart.
bool is_clear_in_zone(const std::string& time) {
  auto local = configs::parse_time(time, configs::day_order::ymd);
  if (!local) return false;
  const auto exact = configs::to_utc(*local, "");
  local->offset_s.reset();
  const auto read = configs::to_utc(*local, zone());
  return exact && read && *exact == *read;
}

void write_datum(sheet& out, kind type, const std::string& written) {
  if (written.starts_with(text_mark)) return out.text(written);
  if (type == kind::integer || type == kind::decimal)
    return out.number(written, written.find('.') == written.npos ? "0" : "#,##0");
  if (type == kind::date && out.moment(written + "T00:00:00.000", "yyyy-mm-dd")) return;
  // `written` has three or six decimals, and then the zone unless it is a local time. So a
  // digit at the position of the Z in "2026-11-05T08:30:00.000Z" means six. A cell for times
  // holds neither microseconds nor an offset, so a time that needs either is written as a text.
  const bool has_microseconds =
      written.find_first_not_of("0123456789", contracts::datetime_bytes - 1)
          > contracts::datetime_bytes - 1
      && written.size() >= contracts::datetime_bytes;
  const bool is_unambiguous_time =
      type == kind::local_time || (type == kind::time && is_clear_in_zone(written));
  if (is_unambiguous_time && !has_microseconds
      && out.moment(written.substr(0, contracts::datetime_bytes - 1),
                    written.find(".000") == written.npos ? "yyyy-mm-dd hh:mm:ss.000"
                                                         : "yyyy-mm-dd hh:mm:ss"))
    return;
  out.text(written);
}

void write_rows(sheet& out, const sql::query_result& answer, const json::value& layout,
                result_texts texts) {
  for (const auto& each : list_at(layout, "warnings")) {
    out.title(shown(each));
    out.next_row();
  }
  for (const auto& each : texts.titles)
    out.title(each);
  out.next_row();
  out.begin_table(answer.rows.size());
  progress meter("rows written:", answer.rows.size());
  for (std::uint64_t done = 0; const auto& row : answer.rows) {
    const auto cells = texts.cells_of(row, &row == &answer.rows.back());
    for (std::size_t i = 0; i < row.size(); ++i)
      write_datum(out, sql::kind_of(row[i]), cells[i].value_or(""));
    out.next_row();
    meter.update(++done);
  }
}

void write_facts(sheet& out, const json::value& layout) {
  for (const auto& fact : list_at(layout, "facts")) {
    out.title(text_at(fact, "title"));
    out.text(text_at(fact, "text"));
    out.next_row();
  }
}

} // namespace

result<void> write_result_workbook(const sql::query_result& answer, const json::value& layout,
                                   const contracts::table* table, bool is_chinese,
                                   const char* file) {
  // The titles need one more row.
  if (list_at(layout, "warnings").size() + answer.rows.size() >= workbook_writer::max_rows)
    return beyond_excel();
  return workbook_writer::write(file, ".", [&](workbook_writer& book) {
    sheet rows(book, is_chinese ? "结果" : "Result",
               std::vector(answer.columns.size(), column_width));
    sheet facts(book, is_chinese ? "说明" : "About", {column_width, column_width});
    write_rows(rows, answer, layout, {layout, table});
    write_facts(facts, layout);
  });
}

result<void> write_result_csv(const sql::query_result& answer, const json::value& layout,
                              const contracts::table* table, const char* file) {
  result_texts texts(layout, table);
  std::ofstream out(file, std::ios::binary);
  const auto write_line = [&](const std::vector<std::optional<std::string>>& cells) {
    for (const auto& each : cells)
      out << (&each == cells.data() ? "" : ",") << spreadsheet_cell(each.value_or(""));
    out << "\r\n";
  };
  out << "\xEF\xBB\xBF"; // spreadsheets need it to recognise UTF-8
  write_line({texts.titles.begin(), texts.titles.end()});
  for (const auto& row : answer.rows)
    write_line(texts.cells_of(row, &row == &answer.rows.back()));
  if (!out.flush()) return make_error(errc::storage, std::string("cannot write ") + file);
  return {};
}

} // namespace tallymesh::tally::job
