# Real nodes and other code with threads, in the presets asan and tsan. See README.md.
if(NOT TALLYMESH_SANITIZE)
  return()
endif()

# sanitized_test(NAME COMMAND...)
function(sanitized_test name)
  add_test(NAME sanitized_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/no_reports ${ARGN})
  set_tests_properties(sanitized_${name} PROPERTIES LABELS threads TIMEOUT ${timeout_s})
endfunction()

# sanitized_program(TARGET ARGUMENT...)
function(sanitized_program target)
  sanitized_test(${target} $<TARGET_FILE:${target}> ${ARGN})
endfunction()

# sanitized_mesh(SCRIPT CONTRACT ARGUMENT...): a script of ../end_to_end.
function(sanitized_mesh script contract)
  sanitized_test(${script} ${CMAKE_SOURCE_DIR}/tests/end_to_end/${script} $<TARGET_FILE_DIR:tallyd>
    ${CMAKE_SOURCE_DIR}/${contract}.lua ${ARGN})
endfunction()

sanitized_mesh(mixed tests/end_to_end/mixed 600) # operations

add_dependencies(tally list_codes mock_kafka) # the scenarios run them, and tools/test always builds tally
# sanitized_sync(NAME DATABASE [SCENARIO])
function(sanitized_sync name)
  set(folder ${CMAKE_SOURCE_DIR}/tests/end_to_end/sync)
  sanitized_test(${name} ${folder}/run $<TARGET_FILE_DIR:tallyd> ${folder}/trade.lua ${ARGN})
  # The factor by which a sanitizer slows down the programs. A scenario with many rows can scale its deadline by it.
  set_tests_properties(sanitized_${name} PROPERTIES ENVIRONMENT TALLYMESH_SLOWDOWN=5)
endfunction()
if(DEFINED ENV{TALLYMESH_FULL_TESTS})
  foreach(database postgresql mariadb sqlite)
    foreach(part RANGE 15)
      sanitized_sync(sync_${database}_${part} ${database} ${part}/16)
      set_tests_properties(sanitized_sync_${database}_${part} PROPERTIES LABELS sanitized_${database}) # a part of tools/test
    endforeach()
  endforeach()
else()
  sanitized_sync(sync postgresql a_running_process_works_in_both_directions)
  set(databases postgresql mariadb sqlite)
  turn_among(turn 3)
  list(GET databases ${turn} database)
  turn_among(turn 40)
  sanitized_sync(sync_in_turn ${database} ${turn}/40)
  if(TALLYMESH_SANITIZE MATCHES address)
    sanitized_sync(sync_kafka sqlite kafka)
  endif()
endif()

# Each of the long scenarios runs in one preset, the other one in the next turn, and with `tools/test --full` in both.
set(sanitizers thread address)
turn_among(turn 2)
list(GET sanitizers ${turn} sanitizer)
if(TALLYMESH_SANITIZE MATCHES ${sanitizer} OR DEFINED ENV{TALLYMESH_FULL_TESTS})
  sanitized_mesh(supervision contracts/library/divisions)
  sanitized_mesh(webhooks contracts/library/divisions 2) # kills
  sanitized_mesh(archive tests/end_to_end/archive directory)
  sanitized_mesh(nodes tests/end_to_end/nodes observer)
endif()
if(NOT TALLYMESH_SANITIZE MATCHES ${sanitizer} OR DEFINED ENV{TALLYMESH_FULL_TESTS})
  sanitized_mesh(contract_life contracts/library/divisions)
  sanitized_mesh(deliveries tests/end_to_end/deliveries)
  sanitized_mesh(xml_messages contracts/library/interconnect ${CMAKE_SOURCE_DIR}/configs/examples/messages)
  sanitized_program(end_to_end_shell --run_test=*/a_killed_actor*,a_lost_node*,removing_a_key*)
  sanitized_program(end_to_end_one_process)
endif()
foreach(target end_to_end_remote_actors unit_node unit_peer_link_link unit_peer_link_operator unit_supervision)
  sanitized_program(${target})
endforeach()
if(TALLYMESH_SANITIZE MATCHES thread AND NOT DEFINED ENV{TALLYMESH_FULL_TESTS})
  set(gateway_tests --run_test=!gateway_reads) # these are slow, and send one request at a time
endif()
sanitized_program(unit_gateway ${gateway_tests})
set_tests_properties(sanitized_unit_gateway PROPERTIES COST 600) # the longest test starts first

if(TALLYMESH_SANITIZE MATCHES thread)
  add_library(tallymesh_caf_annotations OBJECT caf_annotations.cpp)
  tallymesh_target(tallymesh_caf_annotations)
  # In a unity build, CMake 4 would link an object that it never compiles.
  set_target_properties(tallymesh_caf_annotations PROPERTIES UNITY_BUILD OFF)
  set_property(TARGET CAF::core APPEND PROPERTY INTERFACE_LINK_LIBRARIES
    tallymesh_caf_annotations $<TARGET_OBJECTS:tallymesh_caf_annotations>)

  add_executable(two_actors two_actors.cpp)
  tallymesh_target(two_actors)
  target_link_libraries(two_actors PRIVATE CAF::core)
  sanitized_program(two_actors hand_over)
  sanitized_test(planted_race $<TARGET_FILE:two_actors> race)
  set_tests_properties(sanitized_planted_race PROPERTIES
    PASS_REGULAR_EXPRESSION "data race [^\n]*two_actors.cpp.*a sanitizer has reported")
endif()
