# Fails if the code of tally sync names a section that tools/sync/sql lacks, or if nothing uses a section. Run by CTest as
# `sync_sql`.
#   cmake -D SOURCE_DIR=. -P tests/sync_sql.cmake
cmake_policy(SET CMP0057 NEW)

function(read_all pattern result)
  file(GLOB_RECURSE files ${SOURCE_DIR}/tools/sync/${pattern})
  foreach(file IN LISTS files)
    file(READ ${file} text)
    string(APPEND all "${text}")
  endforeach()
  set(${result} "${all}" PARENT_SCOPE)
endfunction()
read_all(*.sql sql)
read_all(*.?pp code)

string(REGEX MATCHALL "-- name: [a-z_]+" sections "${sql}")
list(TRANSFORM sections REPLACE "-- name: " "")
list(REMOVE_DUPLICATES sections)
string(REGEX MATCHALL "(fill|script|execute|write_rows|select|each_row|local_?\\.number|exists)\\([ \n]*\"[a-z_]+\"" calls "${code}")
list(TRANSFORM calls REPLACE "^.*\"([a-z_]+)\"$" "\\1")
list(REMOVE_ITEM calls rollback create_) # a statement, and the start of a name
if(NOT sections OR NOT calls)
  message(FATAL_ERROR "found no sections or no calls in ${SOURCE_DIR}/tools/sync")
endif()

foreach(name IN LISTS calls)
  if(NOT name IN_LIST sections)
    message(SEND_ERROR "the code uses the section ${name}, which no file of tools/sync/sql has")
  endif()
endforeach()
foreach(name IN LISTS sections)
  string(REGEX REPLACE "^create_tally_" "tally_" word ${name}) # these are found by the name of their table
  string(FIND "${code}" "\"${word}\"" in_code)
  string(FIND "${sql}" "{${name}}" in_sql)
  if(in_code EQUAL -1 AND in_sql EQUAL -1)
    message(SEND_ERROR "nothing uses the section ${name} of tools/sync/sql")
  endif()
endforeach()
