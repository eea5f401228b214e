# main() of every Boost.Test executable; it starts libsodium first.
add_library(tallymesh_test_main STATIC test_main.cpp)
tallymesh_test_code(tallymesh_test_main)
# All tests share these, which saves more than a second for each file.
target_precompile_headers(tallymesh_test_main PRIVATE <algorithm> <boost/system/result.hpp>
  <boost/test/unit_test.hpp> <chrono> <deque> <filesystem> <fstream> <functional> <future> <map> <random> <set>
  <span> <unordered_map> <variant> ${TALLYMESH_COMMON_HEADERS})
target_link_libraries(tallymesh_test_main PUBLIC Boost::unit_test_framework Boost::json tallymesh_messages)
target_compile_definitions(tallymesh_test_main PUBLIC BOOST_TEST_DYN_LINK
  BOOST_TEST_NO_MAIN BOOST_TEST_ALTERNATIVE_INIT_API)

# Sets NAME to the size of a long test: without optimisation, with it, and with `tools/test --full`.
function(test_size name small usual full)
  if(DEFINED ENV{TALLYMESH_FULL_TESTS})
    set(${name} ${full} PARENT_SCOPE)
  elseif(CMAKE_BUILD_TYPE STREQUAL Debug)
    set(${name} ${small} PARENT_SCOPE)
  else()
    set(${name} ${usual} PARENT_SCOPE)
  endif()
endfunction()

test_size(timeout_s 900 900 3600) # ends a test that hangs; its own deadlines are shorter

# extended(NAME...): only `tools/test extended` runs these tests, and builds these targets. For variations of other tests,
# for long ones, and for those that need the optimised build or the packages of the section [extended].
# `tools/test extended` builds only extended_tests, so that must also depend on whatever else these tests run.
add_custom_target(extended_tests)
add_dependencies(extended_tests tally tallyd tally_lab tallymesh_client)
function(extended)
  foreach(name IN LISTS ARGN)
    if(TARGET ${name})
      set_target_properties(${name} PROPERTIES EXCLUDE_FROM_ALL ON)
      add_dependencies(extended_tests ${name})
    endif()
    if(TEST ${name} OR NOT TARGET ${name}) # an unknown name is an error
      set_property(TEST ${name} APPEND PROPERTY LABELS extended)
    endif()
  endforeach()
endfunction()

# extended_cases(TEST NAME FILTER): moves the cases of Boost.Test that FILTER selects into the extended test TEST_NAME.
function(extended_cases test name filter)
  set_tests_properties(${test} PROPERTIES ENVIRONMENT BOOST_TEST_RUN_FILTERS=!${filter})
  add_dependencies(extended_tests ${test})
  get_test_property(${test} LABELS labels)
  add_test(NAME ${test}_${name} COMMAND ${test} --run_test=${filter})
  set_tests_properties(${test}_${name} PROPERTIES LABELS "${labels};extended" TIMEOUT ${timeout_s})
endfunction()

# Tests whose time limits do not hold while others use the processor. They come first, so that no core waits for them.
function(run_alone)
  set_tests_properties(${ARGN} PROPERTIES RUN_SERIAL ON COST 1000)
endfunction()

# Long tests that keep a core busy. They start first, so that none runs alone at the end. But if all of them started at
# once, each would get only a fraction of a core, and miss its deadlines on a slow machine. So each counts as two tests.
function(heavy)
  set_tests_properties(${ARGN} PROPERTIES COST 100 PROCESSORS 2)
endfunction()

# Sets NAME to the turn of `tools/test`, counted from 0 to COUNT - 1.
function(turn_among name count)
  set(turn 0)
  if(DEFINED ENV{TALLYMESH_TURN} AND NOT DEFINED ENV{TALLYMESH_FULL_TESTS})
    math(EXPR turn "$ENV{TALLYMESH_TURN} % ${count}")
  endif()
  set(${name} ${turn} PARENT_SCOPE)
endfunction()

foreach(folder unit simulation faults fuzz model end_to_end console upgrade compatibility documents bench sanitizers release)
  add_subdirectory(${folder})
endforeach()

add_test(NAME layers COMMAND ${CMAKE_COMMAND} -D SOURCE_DIR=${CMAKE_SOURCE_DIR}
  -P ${CMAKE_CURRENT_SOURCE_DIR}/layers.cmake)
add_test(NAME sync_sql COMMAND ${CMAKE_COMMAND} -D SOURCE_DIR=${CMAKE_SOURCE_DIR}
  -P ${CMAKE_CURRENT_SOURCE_DIR}/sync_sql.cmake)
add_test(NAME libraries COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/libraries $<TARGET_FILE_DIR:tally>)
