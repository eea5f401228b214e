# Reads files and query results, and compares them with the chain. It links no driver of a database.
add_library(tallymesh_tables STATIC
  contract_draft.cpp
  reconcile/causes.cpp
  reconcile/cell_encoder.cpp
  reconcile/corrections.cpp
  reconcile/erased_rows.cpp
  reconcile/lost_zeros.cpp
  reconcile/local_rows.cpp
  reconcile/questions.cpp
  reconcile/reconciliation.cpp
  reconcile/report.cpp
  reconcile/table_difference.cpp
  reconcile/table_snapshot.cpp
  reconcile/tolerance.cpp
  reconcile/workbook.cpp
  workbook_writer.cpp
  source/archive.cpp
  source/cells.cpp
  source/column_form.cpp
  source/exports.cpp
  source/footers.cpp
  source/json_rows.cpp
  source/lines.cpp
  source/mapping_guess.cpp
  source/notation.cpp
  source/query.cpp
  source/record_filter.cpp
  source/rows.cpp
  source/xlsx/book.cpp
  source/xlsx/number_format.cpp
  source/xlsx/package.cpp
  source/xlsx/reader.cpp
  source/xlsx/sheet.cpp
  source/xlsx/values.cpp
  storing/edited_rows.cpp
  storing/row_groups.cpp
)
tallymesh_target(tallymesh_tables)
target_link_libraries(tallymesh_tables
  PUBLIC tallymesh_common
  PRIVATE PkgConfig::libzip PkgConfig::sodium PkgConfig::utf8proc xlsxwriter::xlsxwriter Threads::Threads ZLIB::ZLIB)

# The organisations' own databases.
add_library(tallymesh_database STATIC
  database/connection.cpp
  database/mariadb.cpp
  database/odbc.cpp
  database/postgresql.cpp
  database/sql_fragment.cpp
  database/sqlite.cpp
)
tallymesh_target(tallymesh_database)
target_link_libraries(tallymesh_database
  PUBLIC tallymesh_configs PRIVATE Boost::url PkgConfig::libpq PkgConfig::mariadb PkgConfig::odbc PkgConfig::sqlite3)

# FILE, --db and the other options of commands that read rows.
add_library(tallymesh_source_options STATIC source/options.cpp)
tallymesh_target(tallymesh_source_options)
target_link_libraries(tallymesh_source_options PUBLIC tallymesh_tables PRIVATE tallymesh_database)
