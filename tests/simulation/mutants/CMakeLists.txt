# The two machines with a switch at each guard, made from their sources by a patch each; the simulator
# with these in place of a node's machines; and what hunts them. README.md tells more.
find_program(TALLYMESH_PATCH patch REQUIRED)

function(mutate patch source)
  set(source ${CMAKE_SOURCE_DIR}/actors/machines/${source})
  set(patch ${CMAKE_CURRENT_SOURCE_DIR}/${patch}.patch)
  cmake_path(GET patch STEM name)
  set(mutated ${CMAKE_CURRENT_BINARY_DIR}/${name}_mutated.cpp)
  add_custom_command(OUTPUT ${mutated}
    COMMAND ${CMAKE_COMMAND} -D PATCH_PROGRAM=${TALLYMESH_PATCH} -D SOURCE=${source} -D PATCH=${patch}
      -D MUTATED=${mutated} -P ${CMAKE_CURRENT_SOURCE_DIR}/mutate.cmake
    DEPENDS ${source} ${patch} mutate.cmake
    COMMENT "Applying ${name}.patch" VERBATIM)
  # Only the extended tests compile this file. Each build writes it, so that a stale patch is noticed at once.
  add_custom_target(${name}_mutated ALL DEPENDS ${mutated})
endfunction()
mutate(consensus consensus/machine.cpp)
mutate(consensus_leaders consensus/leaders.cpp)
mutate(consensus_reads consensus/reads.cpp)
mutate(history_download history/download.cpp)
mutate(history_verifiers history/verifiers.cpp)
mutate(mempool mempool/machine.cpp)
mutate(mempool_courier mempool/courier.cpp)
mutate(mempool_fetcher mempool/fetcher.cpp)
mutate(mempool_lane mempool/lane.cpp)
mutate(mempool_submissions mempool/submissions.cpp)
mutate(recovery recovery/plan.cpp)

add_library(tallymesh_mutant_machines STATIC
  ${CMAKE_CURRENT_BINARY_DIR}/consensus_mutated.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/consensus_leaders_mutated.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/consensus_reads_mutated.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/history_download_mutated.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/history_verifiers_mutated.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/mempool_mutated.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/mempool_courier_mutated.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/mempool_fetcher_mutated.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/mempool_lane_mutated.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/mempool_submissions_mutated.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/recovery_mutated.cpp
  ${CMAKE_SOURCE_DIR}/actors/machines/consensus/describe.cpp
  ${CMAKE_SOURCE_DIR}/actors/machines/consensus/observers.cpp
  ${CMAKE_SOURCE_DIR}/actors/machines/consensus/pace.cpp
  ${CMAKE_SOURCE_DIR}/actors/machines/history/holdings.cpp
  ${CMAKE_SOURCE_DIR}/actors/machines/mempool/quota_tracker.cpp
  ${CMAKE_SOURCE_DIR}/actors/machines/quotas/budget.cpp
  rules.cpp
)
tallymesh_target(tallymesh_mutant_machines)
target_link_libraries(tallymesh_mutant_machines PUBLIC tallymesh_contracts)

add_library(tallymesh_mutant_simulation STATIC $<TARGET_OBJECTS:tallymesh_simulator>)
tallymesh_target(tallymesh_mutant_simulation)
target_link_libraries(tallymesh_mutant_simulation PUBLIC tallymesh_mutant_machines Threads::Threads)

add_library(tallymesh_mutants STATIC mutants.cpp $<TARGET_OBJECTS:tallymesh_fault_scripts>)
tallymesh_target(tallymesh_mutants)
target_link_libraries(tallymesh_mutants PUBLIC tallymesh_mutant_simulation tallymesh_faults_language)
target_compile_definitions(tallymesh_mutants PRIVATE FAULT_SCRIPTS="${CMAKE_SOURCE_DIR}/tests/faults")

add_executable(hunt_mutants hunt.cpp)
tallymesh_target(hunt_mutants)
target_link_libraries(hunt_mutants PRIVATE tallymesh_mutants)

# The unit tests of the machines with mutants, for checks that no seed shows.
add_executable(unit_mutants unit_mutants.cpp)
tallymesh_test_code(unit_mutants)
target_link_libraries(unit_mutants PRIVATE tallymesh_machine_tests tallymesh_mutants tallymesh_test_main)

tallymesh_test(simulation_mutants LABEL simulation SOURCES mutants_test.cpp
  LINK tallymesh_mutants)
target_compile_definitions(simulation_mutants PRIVATE MUTANTS="${CMAKE_CURRENT_SOURCE_DIR}/mutants.txt"
  UNIT_MUTANTS="$<TARGET_FILE:unit_mutants>")
add_dependencies(simulation_mutants unit_mutants)

extended(tallymesh_mutant_machines tallymesh_mutant_simulation tallymesh_mutants hunt_mutants unit_mutants simulation_mutants)
