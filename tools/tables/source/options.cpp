// The command-line options of a `row_source`. They are apart from rows.cpp, so that only
// programs that offer --db link the drivers of databases.
#include "tools/tables/database/session.hpp"
#include "tools/tables/source/rows.hpp"

namespace tallymesh::tally {

result<std::unique_ptr<database::connection>> connect_for(const database_query& query) {
  TALLYMESH_TRY(const auto password, database::password_in(query.password_file));
  return database::connect(query.connection, password);
}

void row_source::declare(command& to) {
  to.optional_argument(
      "FILE", file,
      "CSV file with field names in the first line, NDJSON, an array in JSON, or XLSX; "
      "also in .gz or .zip; - for standard input");
  declare_options(to);
}

void row_source::declare_options(command& to) {
  to.option("--format", format,
            "csv, ndjson, json or xlsx (default: by content and file name)");
  to.option("--sheet", sheet,
            "Sheet of a workbook (default: the visible one that has the table)");
  to.option("--header-row", header_row,
            "Row with the field names (default: the first; in a sheet, the first after titles)",
            1, UINT32_MAX);
  to.option(
      "--encoding", encoding,
      "Encoding such as UTF-8, GB18030 or Big5 (default: recognised over the whole file)");
  to.option("--footer-rows", footer_rows,
            "Number of last rows that are no records; their sums are checked", 1,
            configs::max_footer_rows);
  to.flag("--keep-footers", keeps_footers,
          "Read lines that look like totals, notes or a repeated header as records");
  query.connect = connect_for;
  to.option("--db", query.connection,
            "Read from this database instead, such as \"postgresql://host=db dbname=erp\" or "
            "sqlite3://erp.db");
  to.option("--query", query.sql, "SELECT for --db; its columns are those of the file");
  to.option("--db-password-file", query.password_file,
            "File with the password for --db (default: TALLY_DB_PASSWORD)");
  to.option("--map", map, "Mapping of columns to fields; `tally map guess` writes a first one");
}

} // namespace tallymesh::tally
