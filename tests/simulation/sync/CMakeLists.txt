# The model is compiled once. Each test links it with its own machines.
add_library(tallymesh_sync_model STATIC checks.cpp drivers.cpp model.cpp outbox.cpp parts.cpp simulation.cpp)
tallymesh_target(tallymesh_sync_model)
target_compile_options(tallymesh_sync_model PRIVATE -O1)
target_link_libraries(tallymesh_sync_model PUBLIC tallymesh_messages)

tallymesh_test(simulation_sync LABEL simulation SANITIZE SOURCES seeds_test.cpp
  LINK tallymesh_sync_model tallymesh_sync_machines)
if(TALLYMESH_SANITIZE AND DEFINED ENV{TALLYMESH_FULL_TESTS}) # all seeds take almost an hour, so they start first
  set_tests_properties(simulation_sync PROPERTIES COST 1000 TIMEOUT 7200)
endif()

set(machines ${CMAKE_SOURCE_DIR}/tools/sync/machines)
set(mutated ${CMAKE_CURRENT_BINARY_DIR}/machines_mutated.cpp)
file(GLOB_RECURSE sources ${machines}/*.cpp)
add_custom_command(OUTPUT ${mutated}
  COMMAND ${CMAKE_COMMAND} -D MACHINES=${machines} -D TABLE=${CMAKE_CURRENT_SOURCE_DIR}/mutants.txt
    -D OUTPUT=${mutated} -P ${CMAKE_CURRENT_SOURCE_DIR}/mutate.cmake
  DEPENDS ${sources} mutants.txt mutate.cmake
  COMMENT "Mutating the machines of tally sync" VERBATIM)
# Only the extended tests compile this file. Each build writes it, so that whoever changes a line
# that a mutant quotes learns of it at once.
add_custom_target(sync_mutants_source ALL DEPENDS ${mutated})
tallymesh_test(simulation_sync_mutants LABEL simulation SOURCES mutants_test.cpp ${mutated}
  LINK tallymesh_sync_model)
add_dependencies(simulation_sync_mutants sync_mutants_source)
extended(simulation_sync_mutants)
