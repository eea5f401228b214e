# Tests of what tools/release makes. Only `tools/test --full archives` runs them.
add_executable(contract_gas EXCLUDE_FROM_ALL contract_gas.cpp)
tallymesh_target(contract_gas)
target_link_libraries(contract_gas PRIVATE tallymesh_contracts)

if(DEFINED ENV{TALLYMESH_FULL_TESTS} AND CMAKE_BINARY_DIR STREQUAL "${CMAKE_SOURCE_DIR}/build/release")
  add_custom_target(archive_tests)
  add_dependencies(archive_tests release_programs contract_gas contract_differential_run)
  foreach(name empty_root two_organisations two_processors)
    add_test(NAME release_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name})
    # They write into the build directory, and the last one compiles everything for ARM.
    set_tests_properties(release_${name} PROPERTIES LABELS archives RUN_SERIAL ON TIMEOUT 7200 SKIP_RETURN_CODE 77)
  endforeach()
endif()
