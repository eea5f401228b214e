add_library(tallymesh_job STATIC
  compare/ask.cpp
  compare/compare.cpp
  compare/faults.cpp
  compare/preview.cpp
  compare/request.cpp
  compare/store.cpp
  compare/totals.cpp
  compare/wording.cpp
  dialed_channel.cpp
  dialer.cpp
  diff.cpp
  job.cpp
  sandbox.cpp
  sql.cpp
  sql_workbook.cpp
)
tallymesh_target(tallymesh_job)
target_link_libraries(tallymesh_job
  PUBLIC tallymesh_tables PRIVATE tallymesh_http tallymesh_sql PkgConfig::seccomp)

tallymesh_subprogram(job SOURCES main.cpp LINK tallymesh_job)
set_target_properties(tally_job PROPERTIES TALLYMESH_OWN_CHANNEL ON)
