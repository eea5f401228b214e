# main() of every Boost.Test executable; it starts libsodium first.
add_library(tallymesh_test_main STATIC test_main.cpp)
tallymesh_test_code(tallymesh_test_main)
# All tests share these, which saves more than a second for each file.
target_precompile_headers(tallymesh_test_main PRIVATE <algorithm> <boost/system/result.hpp>
  <boost/test/unit_test.hpp> <chrono> <deque> <filesystem> <fstream> <functional> <future> <map> <random> <set>
  <span> <unordered_map> <variant>)
target_link_libraries(tallymesh_test_main PUBLIC Boost::unit_test_framework tallymesh_messages)
target_compile_definitions(tallymesh_test_main PUBLIC BOOST_TEST_DYN_LINK
  BOOST_TEST_NO_MAIN BOOST_TEST_ALTERNATIVE_INIT_API)

# Sets NAME to the usual size of a long test, or to its size with `tools/test --full`.
function(long_test_size name usual full)
  if(DEFINED ENV{TALLYMESH_FULL_TESTS})
    set(usual ${full})
  endif()
  set(${name} ${usual} PARENT_SCOPE)
endfunction()

long_test_size(long_timeout_s 600 3600) # the time limit of a test that --full makes longer

# Sets NAME to the turn of `tools/test`, counted from 0 to COUNT - 1.
function(turn_among name count)
  set(turn 0)
  if(DEFINED ENV{TALLYMESH_TURN} AND NOT DEFINED ENV{TALLYMESH_FULL_TESTS})
    math(EXPR turn "$ENV{TALLYMESH_TURN} % ${count}")
  endif()
  set(${name} ${turn} PARENT_SCOPE)
endfunction()

foreach(folder unit simulation faults fuzz model end_to_end console upgrade compatibility documents bench sanitizers release)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()

add_test(NAME layers COMMAND ${CMAKE_COMMAND} -D SOURCE_DIR=${CMAKE_SOURCE_DIR}
  -P ${CMAKE_CURRENT_SOURCE_DIR}/layers.cmake)
add_test(NAME libraries COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/libraries $<TARGET_FILE_DIR:tally>)
