add_library(tallymesh_sql STATIC
  language/calls.cpp
  language/expression.cpp
  language/select.cpp
  language/tokens.cpp
  output.cpp
  query.cpp
  tables/schema.cpp
  tables/selection.cpp
  tables/table_reader.cpp
  tables/virtual_table.cpp
  values/calendar.cpp
  values/datum.cpp
  values/functions.cpp
  values/number.cpp
)
tallymesh_target(tallymesh_sql)
target_link_libraries(tallymesh_sql
  PUBLIC tallymesh_tables PRIVATE PkgConfig::sqlite3)
