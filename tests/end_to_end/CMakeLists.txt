# Tests of complete nodes and of the command-line client.

tallymesh_test(end_to_end_link_attack LABEL end_to_end TIMEOUT_S 300 SOURCES link_attack_test.cpp
  LINK tallymesh_peer_link tallymesh_tally OpenSSL::SSL OpenSSL::Crypto spdlog::spdlog)

tallymesh_test(end_to_end_one_process LABEL end_to_end TIMEOUT_S 240 SOURCES one_process_test.cpp
  LINK tallymesh_node tallymesh_tally spdlog::spdlog)
tallymesh_test(end_to_end_remote_actors LABEL end_to_end SOURCES remote_actors_test.cpp LINK tallymesh_peer_link spdlog::spdlog)
tallymesh_test(end_to_end_mesh_attack LABEL end_to_end TIMEOUT_S 240 SOURCES mesh_attack_test.cpp
  LINK tallymesh_peer_link tallymesh_tally)
tallymesh_test(end_to_end_upgrade LABEL end_to_end TIMEOUT_S 300 SOURCES upgrade_test.cpp
  LINK tallymesh_tally)
tallymesh_test(end_to_end_service_manager LABEL end_to_end SOURCES service_manager_test.cpp
  LINK tallymesh_tally)
tallymesh_test(end_to_end_fail_over LABEL end_to_end TIMEOUT_S 240 SOURCES fail_over_test.cpp
  LINK tallymesh_tally)
foreach(test end_to_end_one_process end_to_end_mesh_attack end_to_end_upgrade end_to_end_fail_over
        end_to_end_service_manager end_to_end_remote_actors)
  target_compile_definitions(${test} PRIVATE TALLY_PROGRAM="$<TARGET_FILE:tally>"
    CONTRACT_FILE="${CMAKE_SOURCE_DIR}/contracts/library/divisions.lua")
  add_dependencies(${test} tally tallyd)
endforeach()

tallymesh_test(end_to_end_shell LABEL end_to_end TIMEOUT_S 400 SOURCES shell_test.cpp
  LINK tallymesh_shell tallymesh_tally tallymesh_storage lmdb::lmdb)
target_compile_definitions(end_to_end_shell PRIVATE TALLY_PROGRAM="$<TARGET_FILE:tally>"
  CONTRACT_FILE="${CMAKE_SOURCE_DIR}/contracts/library/divisions.lua"
  RECORDINGS="${CMAKE_CURRENT_SOURCE_DIR}/recordings")
add_dependencies(end_to_end_shell tally tallyd)

# Runs the shell script NAME of this folder with tallyd and tally. Its mesh has the contract NAME.lua of this folder,
# or one of the library: CONTRACT, by default divisions.
function(mesh_test name timeout_s)
  cmake_parse_arguments(PARSE_ARGV 2 given "" CONTRACT "")
  if(NOT given_CONTRACT)
    set(given_CONTRACT divisions)
  endif()
  set(contract ${CMAKE_SOURCE_DIR}/contracts/library/${given_CONTRACT}.lua)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${name}.lua)
    set(contract ${CMAKE_CURRENT_SOURCE_DIR}/${name}.lua)
  endif()
  add_test(NAME end_to_end_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}
    $<TARGET_FILE_DIR:tallyd> ${contract} ${given_UNPARSED_ARGUMENTS})
  set_tests_properties(end_to_end_${name} PROPERTIES LABELS end_to_end TIMEOUT ${timeout_s})
endfunction()

add_library(count_syncs MODULE count_syncs.cpp)
tallymesh_target(count_syncs)
target_link_libraries(count_syncs PRIVATE ${CMAKE_DL_LIBS})

add_dependencies(tests_end_to_end tally tallyd count_syncs)
mesh_test(kill_restart 300 5) # rounds
mesh_test(events 240 6 3000) # kills, events; 100 100000 by hand
mesh_test(webhooks 240 6) # kills
mesh_test(idle 120 $<TARGET_FILE:count_syncs>)
mesh_test(commands 240)
if(TALLYMESH_SANITIZE)
  set(sanitizer_flag -fsanitize=${TALLYMESH_SANITIZE})
endif()
mesh_test(client_library 300 ${CMAKE_BINARY_DIR} -DCMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER}
  -DCMAKE_CXX_FLAGS=${sanitizer_flag})
mesh_test(supervision 240)
mesh_test(reconcile 240)
mesh_test(proofs 240)
mesh_test(contract_life 240)
mesh_test(deliveries 240)
mesh_test(settlement 240 CONTRACT interconnect)
long_test_size(order_nodes 4 32)
mesh_test(orders ${long_timeout_s} ${order_nodes} CONTRACT orders)
mesh_test(actions 240)
mesh_test(xml_messages 240 ${CMAKE_SOURCE_DIR}/configs/examples/messages CONTRACT interconnect)
mesh_test(long_bodies 240 50000) # rows
mesh_test(long_reads 240 60000 16) # rows, accounts; 1000000 32 by hand
mesh_test(own_files 120)
mesh_test(hostile_text 120)
mesh_test(workbooks 120)
add_executable(make_workbook make_workbook.cpp)
tallymesh_target(make_workbook)
target_link_libraries(make_workbook PRIVATE tallymesh_text PkgConfig::xlsxwriter)
add_dependencies(tests_end_to_end make_workbook)
mesh_test(own_exports 120 $<TARGET_FILE:make_workbook>)
mesh_test(dry_runs 120)
mesh_test(databases 300)
mesh_test(sql 120)
# sync_test(NAME SCRIPT ARGUMENT...): a script of the folder sync.
function(sync_test name script)
  add_test(NAME end_to_end_sync_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/sync/${script}
    $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/sync/trade.lua ${ARGN})
  set_tests_properties(end_to_end_sync_${name} PROPERTIES LABELS end_to_end TIMEOUT ${long_timeout_s})
endfunction()
# sync_groups(NAME PLACE GROUP...): each test starts a database server, so it runs several groups. In a turn of
# `tools/test`, it runs with one database, and tests with different places have different ones.
function(sync_groups name place)
  set(databases postgresql mariadb sqlite)
  if(DEFINED ENV{TALLYMESH_TURN} AND NOT DEFINED ENV{TALLYMESH_FULL_TESTS})
    math(EXPR turn "($ENV{TALLYMESH_TURN} + ${place}) % 3")
    list(GET databases ${turn} databases)
  endif()
  foreach(database ${databases})
    sync_test(${database}_${name} run ${database} ${ARGN})
  endforeach()
endfunction()
sync_groups(basics 0 basics level)
sync_groups(applying 1 chain_changes side_effects shared_columns)
sync_groups(protection 2 removals privileges copies)
long_test_size(pgbench_s 15 300)
foreach(database postgresql mariadb sqlite)
  sync_test(${database}_applications applications ${database} ${pgbench_s})
endforeach()
long_test_size(kills 10 100)
sync_test(kills kills ${kills})
foreach(scenario directory bucket spark duckdb)
  add_test(NAME end_to_end_sync_files_${scenario} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/sync/files
    $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/sync/files.lua ${scenario} $<TARGET_FILE:count_syncs>)
  set_tests_properties(end_to_end_sync_files_${scenario} PROPERTIES LABELS end_to_end TIMEOUT ${long_timeout_s}
    SKIP_RETURN_CODE 77)
endforeach()
mesh_test(buckets ${long_timeout_s} $<TARGET_FILE:unit_objects>)
set_tests_properties(end_to_end_buckets PROPERTIES SKIP_RETURN_CODE 77)
add_dependencies(tests_end_to_end unit_objects tallymesh_faults_preload)
mesh_test(discrepancies 300)
mesh_test(mixed 300 6000) # operations; 200000 by hand
mesh_test(erasure 240)
mesh_test(many_erasures 240)
if(NOT TALLYMESH_SANITIZE) # too slow with so many rows
  add_executable(cut_power cut_power.cpp)
  tallymesh_target(cut_power)
  target_link_libraries(cut_power PRIVATE tallymesh_faults_power_loss)
  add_dependencies(tests_end_to_end cut_power tallymesh_faults_preload)
  long_test_size(large_rows 24000 200000)
  long_test_size(large_faults 1 10) # in each task
  long_test_size(large_timeout_s 400 3600)
  mesh_test(large_tables ${large_timeout_s} $<TARGET_FILE:cut_power> ${large_rows} ${large_faults})
  long_test_size(archive_faults 4 60)
  foreach(scenario directory bucket power_losses)
    add_test(NAME end_to_end_archive_${scenario} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/archive
      $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/archive.lua ${scenario} $<TARGET_FILE:cut_power> ${archive_faults})
    set_tests_properties(end_to_end_archive_${scenario} PROPERTIES LABELS end_to_end TIMEOUT ${large_timeout_s} SKIP_RETURN_CODE 77)
  endforeach()
  function(checkpoints_test scenario)
    add_test(NAME end_to_end_checkpoints_${scenario} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/checkpoints
      $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/checkpoints.lua ${scenario} ${ARGN})
    set_tests_properties(end_to_end_checkpoints_${scenario} PROPERTIES LABELS end_to_end TIMEOUT ${large_timeout_s})
  endfunction()
  long_test_size(checkpoint_blocks 100 1000)
  long_test_size(checkpoint_faults 8 200)
  checkpoints_test(joining ${checkpoint_blocks})
  checkpoints_test(repairs)
  checkpoints_test(power_losses $<TARGET_FILE:cut_power> ${checkpoint_faults})
endif()
foreach(scenario old_keys lying_node shared_operation_ids guessing public_salts)
  add_test(NAME end_to_end_certificates_${scenario} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/certificates
    $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/erasure.lua ${scenario})
  set_tests_properties(end_to_end_certificates_${scenario} PROPERTIES LABELS end_to_end TIMEOUT 240)
endforeach()
mesh_test(put_back 240)
mesh_test(migrations 120)
mesh_test(retention 240)
mesh_test(backup 240)
foreach(scenario under_load refusals organisations observer no_founders lost_data single large)
  add_test(NAME end_to_end_nodes_${scenario} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/nodes
    $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/nodes.lua ${scenario})
  set_tests_properties(end_to_end_nodes_${scenario} PROPERTIES LABELS end_to_end TIMEOUT 300)
endforeach()
foreach(scenario all_restored two_lost single excluded under_load)
  add_test(NAME end_to_end_recover_${scenario} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/recover
    $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/recover.lua ${scenario})
  set_tests_properties(end_to_end_recover_${scenario} PROPERTIES LABELS end_to_end TIMEOUT 300)
endforeach()
foreach(scenario linearizable cut_off unchanged new_version)
  add_test(NAME end_to_end_fresh_reads_${scenario} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/fresh_reads
    $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/fresh_reads.lua ${scenario})
  set_tests_properties(end_to_end_fresh_reads_${scenario} PROPERTIES LABELS end_to_end TIMEOUT 300)
endforeach()
foreach(scenario under_faults files erasure provinces reordered_key people)
  add_test(NAME end_to_end_transactions_${scenario} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/transactions
    $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/transactions.lua ${scenario})
  set_tests_properties(end_to_end_transactions_${scenario} PROPERTIES LABELS end_to_end TIMEOUT 300)
endforeach()
long_test_size(rows 2000 100000)
foreach(scenario interfaces operations contracts faulty_author)
  add_test(NAME end_to_end_encryption_${scenario} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/encryption
    $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/encryption.lua ${scenario} ${rows})
  set_tests_properties(end_to_end_encryption_${scenario} PROPERTIES LABELS end_to_end TIMEOUT ${long_timeout_s})
endforeach()
foreach(scenario readers_join_and_leave a_reader_loses_its_files)
  add_test(NAME end_to_end_encryption_keys_${scenario} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/encryption_keys
    $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/encryption_keys.lua ${scenario})
  set_tests_properties(end_to_end_encryption_keys_${scenario} PROPERTIES LABELS end_to_end TIMEOUT 300)
endforeach()
mesh_test(founding 120)
mesh_test(separate_hosts 300)
mesh_test(twins 240)
mesh_test(quotas 300)
mesh_test(unusable_files 120)
mesh_test(install 300 ${CMAKE_SOURCE_DIR})
set_tests_properties(end_to_end_install PROPERTIES SKIP_RETURN_CODE 77)
mesh_test(expiries 120)
mesh_test(wrong_clock 120)
mesh_test(bench 300)
add_dependencies(tests_end_to_end tally_lab)

foreach(name audit responses sets)
  add_test(NAME end_to_end_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py $<TARGET_FILE_DIR:tallyd>)
  set_tests_properties(end_to_end_${name} PROPERTIES LABELS end_to_end TIMEOUT 240)
endforeach()

# The libraries in Java and Python: ../clients/libraries.
set(libraries ${CMAKE_SOURCE_DIR}/tests/clients/libraries)
set(java_classes ${CMAKE_CURRENT_BINARY_DIR}/java)
set(jars /usr/share/java/bcprov.jar:/usr/share/java/gson.jar:/usr/share/java/httpclient.jar)
file(GLOB java_sources ${CMAKE_SOURCE_DIR}/tools/client/java/src/main/java/tallymesh/*.java ${libraries}/*.java)
add_test(NAME end_to_end_client_javac COMMAND javac --release 8 -Xlint:all,-options,-path -Werror -cp ${jars} -d ${java_classes} ${java_sources})
set_tests_properties(end_to_end_client_javac PROPERTIES LABELS end_to_end FIXTURES_SETUP java_classes)
add_test(NAME end_to_end_client_vectors COMMAND ${libraries}/libraries_test.py ${java_classes}:${jars})
long_test_size(client_kills 2 12) # the lists grow, so each kill takes a fifth longer than the one before
add_test(NAME end_to_end_client_kills COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/client_kills
  $<TARGET_FILE_DIR:tallyd> ${libraries}/shop.lua ${java_classes}:${jars} ${client_kills})
set_tests_properties(end_to_end_client_vectors end_to_end_client_kills PROPERTIES LABELS end_to_end TIMEOUT ${long_timeout_s}
  FIXTURES_REQUIRED java_classes)

# What others generate from the OpenAPI document: ../clients, with tools from the npm registry.
set(clients ${CMAKE_CURRENT_SOURCE_DIR}/../clients)
set(modules ${CMAKE_CURRENT_BINARY_DIR}/clients)
add_custom_command(OUTPUT ${modules}/node_modules/.package-lock.json
  COMMAND ${CMAKE_COMMAND} -E make_directory ${modules}
  COMMAND ${CMAKE_COMMAND} -E copy ${clients}/package.json ${clients}/package-lock.json ${modules}
  COMMAND npm ci --prefix ${modules} --ignore-scripts --no-audit --no-fund --silent
  DEPENDS ${clients}/package.json ${clients}/package-lock.json)
add_custom_target(client_modules ALL DEPENDS ${modules}/node_modules/.package-lock.json)
add_dependencies(tests_end_to_end client_modules)
mesh_test(clients 240 ${modules})
mesh_test(soap 120 ${modules})
foreach(scenario recovery erasure lists webhooks proxies soap_values)
  add_test(NAME end_to_end_answers_${scenario} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/answers
    $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/answers.lua ${modules} ${scenario})
  set_tests_properties(end_to_end_answers_${scenario} PROPERTIES LABELS end_to_end TIMEOUT 240)
endforeach()
