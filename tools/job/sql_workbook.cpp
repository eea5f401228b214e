#include "tools/job/sql_workbook.hpp"

#include "contracts/rows/dates.hpp"
#include "tools/tables/workbook_writer.hpp"

namespace tallymesh::tally::job {

namespace {

using sql::kind;

using sheet = workbook_writer::sheet;

constexpr double column_width = 22;

/// `labels`: the texts to write in place of some values.
void write_datum(sheet& out, sql::datum_view datum, const json::value* labels) {
  const auto type = sql::kind_of(datum);
  const auto written = sql::to_text(datum);
  if (type == kind::integer || type == kind::decimal)
    return out.number(written, written.find('.') == written.npos ? "0" : "#,##0");
  if (type == kind::date && out.moment(written + "T00:00:00.000", "yyyy-mm-dd")) return;
  const bool has_microseconds =
      written.find_first_not_of("0123456789", contracts::datetime_bytes - 1)
          > contracts::datetime_bytes - 1
      && written.size() >= contracts::datetime_bytes;
  if ((type == kind::time || type == kind::local_time) && !has_microseconds
      && out.moment(written.substr(0, contracts::datetime_bytes - 1),
                    written.find(".000") == written.npos ? "yyyy-mm-dd hh:mm:ss.000"
                                                         : "yyyy-mm-dd hh:mm:ss"))
    return;
  out.text(labels == nullptr || type == kind::null ? written
                                                   : text_at(*labels, written, written));
}

void write_rows(sheet& out, const sql::query_result& answer, const json::value& layout) {
  for (const auto& each : list_at(layout, "warnings")) {
    out.title(shown(each));
    out.next_row();
  }
  const auto& columns = list_at(layout, "columns");
  for (const auto& each : columns)
    out.title(text_at(each, "title"));
  out.next_row();
  out.begin_table(answer.rows.size());
  progress meter("rows written:", answer.rows.size());
  for (std::uint64_t done = 0; const auto& row : answer.rows) {
    for (std::size_t i = 0; i < row.size(); ++i)
      write_datum(out, row[i], member(columns[i], "labels"));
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
                                   bool is_chinese, const char* file) {
  if (list_at(layout, "columns").size() != answer.columns.size())
    return make_error(errc::malformed, "the query has other columns than xlsx.columns");
  if (list_at(layout, "warnings").size() + answer.rows.size() >= workbook_writer::max_rows)
    return beyond_excel();
  return workbook_writer::write(file, ".", [&](workbook_writer& book) {
    sheet rows(book, is_chinese ? "结果" : "Result",
               std::vector(answer.columns.size(), column_width));
    sheet facts(book, is_chinese ? "说明" : "About", {column_width, column_width});
    write_rows(rows, answer, layout);
    write_facts(facts, layout);
  });
}

} // namespace tallymesh::tally::job
