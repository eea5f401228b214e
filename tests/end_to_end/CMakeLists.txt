# Tests of complete nodes and of the command-line client.

# --- In C++

function(program_test name)
  tallymesh_test(end_to_end_${name} LABEL end_to_end SOURCES ${name}_test.cpp LINK ${ARGN})
  target_compile_definitions(end_to_end_${name} PRIVATE TALLY_PROGRAM="$<TARGET_FILE:tally>"
    CONTRACT_FILE="${CMAKE_SOURCE_DIR}/contracts/library/divisions.lua" RECORDINGS="${CMAKE_CURRENT_SOURCE_DIR}/recordings")
  add_dependencies(end_to_end_${name} tally tallyd)
endfunction()

program_test(one_process tallymesh_node tallymesh_tally spdlog::spdlog)
program_test(remote_actors tallymesh_peer_link spdlog::spdlog)
program_test(upgrade tallymesh_tally)
program_test(service_manager tallymesh_tally)
program_test(fail_over tallymesh_tally)
program_test(shell tallymesh_shell tallymesh_tally tallymesh_storage lmdb::lmdb)
program_test(link_attack tallymesh_peer_link tallymesh_tally OpenSSL::SSL OpenSSL::Crypto spdlog::spdlog)
program_test(mesh_attack tallymesh_peer_link tallymesh_tally)
extended(end_to_end_link_attack end_to_end_mesh_attack)
extended_cases(end_to_end_shell load */the_most_requests_allowed*)
run_alone(end_to_end_shell_load)

# --- Helpers of the scripts

add_library(count_syncs MODULE count_syncs.cpp)
tallymesh_target(count_syncs)
target_link_libraries(count_syncs PRIVATE ${CMAKE_DL_LIBS})

add_executable(make_workbook make_workbook.cpp)
tallymesh_target(make_workbook)
target_link_libraries(make_workbook PRIVATE tallymesh_text xlsxwriter::xlsxwriter)

add_executable(cut_power cut_power.cpp)
tallymesh_target(cut_power)
target_link_libraries(cut_power PRIVATE tallymesh_faults_power_loss)

add_executable(list_codes list_codes.cpp)
tallymesh_target(list_codes)
target_link_libraries(list_codes PRIVATE tallymesh_health tallymesh_tables)
add_dependencies(extended_tests list_codes)

add_executable(mock_kafka kafka/mock_kafka.cpp)
tallymesh_target(mock_kafka)
target_link_libraries(mock_kafka PRIVATE PkgConfig::rdkafka)
if(TALLYMESH_SANITIZE) # the id of a mock cluster is its address on the heap, which a sanitizer does not randomise
  target_compile_options(mock_kafka PRIVATE -fno-sanitize=all)
  target_link_options(mock_kafka PRIVATE -fno-sanitize=all)
endif()

# Tools from the npm registry.
set(clients ${CMAKE_SOURCE_DIR}/tests/clients)
set(modules ${CMAKE_CURRENT_BINARY_DIR}/clients)
add_custom_command(OUTPUT ${modules}/node_modules/.package-lock.json
  COMMAND ${CMAKE_COMMAND} -E make_directory ${modules}
  COMMAND ${CMAKE_COMMAND} -E copy ${clients}/package.json ${clients}/package-lock.json ${modules}
  COMMAND npm ci --prefix ${modules} --ignore-scripts --no-audit --no-fund --engine-strict --loglevel error
  DEPENDS ${clients}/package.json ${clients}/package-lock.json)
add_custom_target(client_modules DEPENDS ${modules}/node_modules/.package-lock.json)
extended(cut_power client_modules)
add_dependencies(extended_tests count_syncs make_workbook mock_kafka unit_objects end_to_end_fail_over)

# --- Scripts

# script_test(NAME COMMAND...): the test end_to_end_NAME. A script that cannot run on this machine exits with 77.
function(script_test name)
  add_test(NAME end_to_end_${name} COMMAND ${ARGN})
  set_tests_properties(end_to_end_${name} PROPERTIES LABELS end_to_end TIMEOUT ${timeout_s} SKIP_RETURN_CODE 77)
endfunction()

# mesh_test(SCRIPT [ARGUMENT...] [CONTRACT NAME] [SCENARIOS ...] [EXTENDED_SCENARIOS ...] [EXTENDED])
# Runs a shell script of this folder with tallyd and tally. Its mesh has the contract SCRIPT.lua, or one of the library: by
# default divisions. Each scenario is a test of its own, and comes before the other arguments.
function(mesh_test script)
  cmake_parse_arguments(PARSE_ARGV 1 arg EXTENDED CONTRACT "SCENARIOS;EXTENDED_SCENARIOS")
  set(contract ${CMAKE_CURRENT_SOURCE_DIR}/${script}.lua)
  if(arg_CONTRACT)
    find_file(found ${arg_CONTRACT}.lua PATHS ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/contracts/library
      NO_DEFAULT_PATH NO_CMAKE_FIND_ROOT_PATH NO_CACHE REQUIRED)
    set(contract ${found})
  elseif(NOT EXISTS ${contract})
    set(contract ${CMAKE_SOURCE_DIR}/contracts/library/divisions.lua)
  endif()
  set(command ${CMAKE_CURRENT_SOURCE_DIR}/${script} $<TARGET_FILE_DIR:tallyd> ${contract})
  string(REPLACE / _ name ${script})
  if(NOT arg_SCENARIOS AND NOT arg_EXTENDED_SCENARIOS)
    script_test(${name} ${command} ${arg_UNPARSED_ARGUMENTS})
  endif()
  foreach(scenario IN LISTS arg_SCENARIOS arg_EXTENDED_SCENARIOS)
    script_test(${name}_${scenario} ${command} ${scenario} ${arg_UNPARSED_ARGUMENTS})
    if(scenario IN_LIST arg_EXTENDED_SCENARIOS)
      extended(end_to_end_${name}_${scenario})
    endif()
  endforeach()
  if(arg_EXTENDED)
    extended(end_to_end_${name})
  endif()
endfunction()

# Commands and interfaces
mesh_test(commands)
mesh_test(actions)
mesh_test(dry_runs)
mesh_test(deliveries)
mesh_test(settlement CONTRACT interconnect)
mesh_test(orders CONTRACT orders)
test_size(level1_systems 1 2 10)
test_size(provinces 2 4 31)
mesh_test(carrier ${level1_systems} ${provinces} CONTRACT orders EXTENDED)
if(DEFINED ENV{TALLYMESH_FULL_TESTS})
  run_alone(end_to_end_carrier) # 42 nodes
endif()
mesh_test(transactions SCENARIOS files provinces people EXTENDED_SCENARIOS under_faults erasure reordered_key)
mesh_test(fresh_reads SCENARIOS cut_off unchanged EXTENDED_SCENARIOS linearizable new_version)
test_size(kills 2 6 6)
test_size(events 1000 3000 3000)
mesh_test(events ${kills} ${events}) # 100 100000 by hand
mesh_test(webhooks ${kills})
mesh_test(xml_messages ${CMAKE_SOURCE_DIR}/configs/examples/messages CONTRACT interconnect)
test_size(rows 5000 50000 50000)
mesh_test(long_bodies ${rows})
mesh_test(long_reads 60000 16 EXTENDED) # rows, accounts; 1000000 32 by hand
foreach(scenario recovery erasure soap_values lists webhooks proxies)
  script_test(answers_${scenario} ${CMAKE_CURRENT_SOURCE_DIR}/answers
    $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/answers.lua ${modules} ${scenario})
endforeach()
extended(end_to_end_answers_lists end_to_end_answers_webhooks end_to_end_answers_proxies)
foreach(name audit hosting members responses secrets sets)
  script_test(${name} ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py $<TARGET_FILE_DIR:tallyd>)
endforeach()

# Files, databases and reconciliation
mesh_test(own_files)
mesh_test(own_exports $<TARGET_FILE:make_workbook>)
mesh_test(hostile_text)
mesh_test(workbooks)
mesh_test(databases)
mesh_test(sql)
mesh_test(reconcile)
mesh_test(discrepancies)
heavy(end_to_end_databases end_to_end_reconcile)

# Contracts
mesh_test(contract_life)
mesh_test(migrations)
mesh_test(retention)
mesh_test(quotas)

# Evidence, encryption and erasure
mesh_test(proofs)
mesh_test(foreign_verifier EXTENDED)
mesh_test(certificates CONTRACT erasure SCENARIOS old_keys lying_node EXTENDED_SCENARIOS shared_operation_ids many_orders guessing public_salts)
test_size(rows 2000 2000 100000)
mesh_test(encryption ${rows} SCENARIOS interfaces operations EXTENDED_SCENARIOS contracts faulty_author)
mesh_test(encryption_keys SCENARIOS readers_join_and_leave EXTENDED_SCENARIOS a_reader_loses_its_files)
mesh_test(erasure)
mesh_test(many_erasures EXTENDED)

# Operating nodes
mesh_test(founding)
mesh_test(idle $<TARGET_FILE:count_syncs>)
mesh_test(supervision)
mesh_test(backup)
mesh_test(twins)
mesh_test(expiries)
mesh_test(wrong_clock)
mesh_test(advice CONTRACT checkpoints EXTENDED_SCENARIOS one_node four_nodes long_waits)
mesh_test(unusable_files)
mesh_test(nodes SCENARIOS refusals organisations observer EXTENDED_SCENARIOS under_load no_founders lost_data single large)
run_alone(end_to_end_nodes_large) # 32 nodes
mesh_test(parties)
mesh_test(recover SCENARIOS all_restored two_lost EXTENDED_SCENARIOS single excluded under_load)
test_size(operations 600 6000 6000)
mesh_test(mixed ${operations}) # 200000 by hand
mesh_test(kill_restart 5 EXTENDED) # rounds
mesh_test(put_back EXTENDED)
mesh_test(separate_hosts EXTENDED)
mesh_test(procedures CONTRACT checkpoints EXTENDED)
if(TALLYMESH_MOLD AND NOT TALLYMESH_SANITIZE) # as in tests/upgrade
  set_property(TEST end_to_end_procedures APPEND PROPERTY ENVIRONMENT NEXT_RELEASE=${CMAKE_BINARY_DIR}/tests/upgrade/next)
endif()
mesh_test(install ${CMAKE_SOURCE_DIR} EXTENDED)
mesh_test(bench EXTENDED)
if(CMAKE_BUILD_TYPE STREQUAL Debug)
  add_test(NAME end_to_end_bench_refuses COMMAND tally bench one --operations 1)
  set_tests_properties(end_to_end_bench_refuses PROPERTIES LABELS end_to_end PASS_REGULAR_EXPRESSION "not optimised; run tools/build")
endif()

# History and large tables
test_size(faults 4 4 60)
mesh_test(archive $<TARGET_FILE:cut_power> ${faults} SCENARIOS directory EXTENDED_SCENARIOS bucket power_losses)
mesh_test(buckets $<TARGET_FILE:unit_objects> EXTENDED)
test_size(blocks 100 100 1000)
mesh_test(checkpoints ${blocks} SCENARIOS joining)
mesh_test(checkpoints EXTENDED_SCENARIOS growth repairs)
test_size(faults 8 8 200)
mesh_test(checkpoints $<TARGET_FILE:cut_power> ${faults} EXTENDED_SCENARIOS power_losses)
test_size(rows 24000 24000 200000)
test_size(faults 1 1 10) # in each task
mesh_test(large_tables $<TARGET_FILE:cut_power> ${rows} ${faults} EXTENDED)

# --- tally sync

# sync_test(NAME SCRIPT ARGUMENT...): a script of the folder sync.
function(sync_test name script)
  script_test(sync_${name} ${CMAKE_CURRENT_SOURCE_DIR}/sync/${script}
    $<TARGET_FILE_DIR:tallyd> ${CMAKE_CURRENT_SOURCE_DIR}/sync/trade.lua ${ARGN})
endfunction()

# sync_groups(NAME PLACE GROUP...): the groups share a database server. In a turn of `tools/test`, they run
# with one database, and tests with different places have different ones.
function(sync_groups name place)
  set(databases postgresql mariadb sqlite)
  if(DEFINED ENV{TALLYMESH_TURN} AND NOT DEFINED ENV{TALLYMESH_FULL_TESTS})
    math(EXPR turn "($ENV{TALLYMESH_TURN} + ${place}) % 3")
    list(GET databases ${turn} databases)
  endif()
  foreach(database ${databases})
    sync_test(${database}_${name} run ${database} ${ARGN})
    heavy(end_to_end_sync_${database}_${name})
  endforeach()
endfunction()
sync_groups(basics 0 basics process)
sync_groups(in_sync 1 in_sync overview)
foreach(part 0 1 2) # together, they would exceed the time limit on a slow machine without optimisation
  sync_groups(partners_${part} 1 partners transparency ${part}/3)
endforeach()
sync_groups(applying 2 chain_changes shared_columns copies values)
sync_groups(side_effects 0 side_effects)
foreach(part 0 1)
  sync_groups(removals_${part} 1 removals register ${part}/2)
endforeach()
sync_groups(privileges 2 privileges deliveries)
sync_groups(switch_over 0 switch_over)
foreach(database postgresql mariadb sqlite) # each scenario has one of them
  sync_test(${database}_advice run ${database} advice)
  extended(end_to_end_sync_${database}_advice)
endforeach()
foreach(database postgresql mariadb)
  sync_test(${database}_long_runs run ${database} long_runs)
  extended(end_to_end_sync_${database}_long_runs)
endforeach()
sync_test(log run postgresql log)
foreach(database postgresql mariadb sqlite)
  sync_test(${database}_definitions run ${database} definitions)
endforeach()
sync_test(kafka run sqlite kafka)
heavy(end_to_end_sync_log end_to_end_sync_kafka end_to_end_sync_postgresql_definitions)
foreach(database postgresql mariadb)
  sync_test(${database}_kafka run ${database} kafka)
endforeach()
sync_test(type_pairs type_pairs)
extended(end_to_end_sync_type_pairs)
test_size(pgbench_s 15 15 300)
sync_test(adoption applications postgresql ${pgbench_s} columns cascades declared_keys derived_table owners_with_the_log open_types
  narrow_columns secret_values keys_with_owners personal_columns)
foreach(database postgresql mariadb sqlite)
  sync_test(${database}_applications applications ${database} ${pgbench_s})
  extended(end_to_end_sync_${database}_applications)
endforeach()
set(databases postgresql mariadb sqlite)
if(DEFINED ENV{TALLYMESH_FULL_TESTS})
  foreach(database ${databases})
    sync_test(${database}_generated generated ${database} 1 40)
  endforeach()
  sync_test(log_generated generated postgresql 1 40 log)
  sync_test(postgresql18 run postgresql18 log definitions)
  extended(end_to_end_sync_postgresql18)
  foreach(part RANGE 3)
    sync_test(mysql_${part} run mysql ${part}/4)
    extended(end_to_end_sync_mysql_${part})
  endforeach()
  sync_test(debezium_postgresql applications postgresql 180 debezium_columns debezium_large_values debezium_threads_and_partitions
    debezium_logins debezium_sink debezium_repairs debezium_pgbench)
  sync_test(debezium_mysql applications mariadb 180 debezium_columns debezium_compression debezium_sysbench)
  extended(end_to_end_sync_debezium_postgresql end_to_end_sync_debezium_mysql)
  # Beside other tests, Kafka Connect needs a minute to start, and then writes only a few hundred events a second.
  run_alone(end_to_end_sync_debezium_postgresql end_to_end_sync_debezium_mysql)
  sync_test(mediawiki applications postgresql 0 mediawiki)
  sync_test(fail_over applications postgresql 600 mediawiki_fails_over)
  sync_test(roundcube applications mariadb 0 roundcube)
  foreach(application powerdns freeradius wagtail)
    sync_test(${application} applications postgresql 0 ${application})
    extended(end_to_end_sync_${application})
  endforeach()
  sync_test(trac applications sqlite 0 trac)
  extended(end_to_end_sync_trac)
  extended(end_to_end_sync_mediawiki end_to_end_sync_fail_over end_to_end_sync_roundcube)
else()
  turn_among(turn 4)
  test_size(seeds 3 5 5)
  if(turn EQUAL 3)
    sync_test(log_generated generated postgresql 20 ${seeds} log)
  else()
    list(GET databases ${turn} database)
    sync_test(${database}_generated generated ${database} 20 ${seeds})
  endif()
endif()
# promises_test(SOURCE OPTION...): one seed of the checker.
function(promises_test source)
  script_test(sync_promises_${source} ${CMAKE_CURRENT_SOURCE_DIR}/sync/checker/run $<TARGET_FILE_DIR:tallyd> --source ${source} ${ARGN})
endfunction()
promises_test(postgresql --targets sqlite --writers 2 --troubles counters,conflict,crash,anonymising --exports none)
promises_test(mariadb --targets postgresql --writers 1 --troubles rejected_row,node_outage,replaced_rows,erasure --eraser application --exports files)
promises_test(sqlite --targets mariadb-mirror --troubles refused_value,large_transaction)
promises_test(log --targets mariadb --troubles anonymising,emptied_table,locked_row,deferred_key --eraser sync --exports none)
promises_test(kafka --seed 4 --targets postgresql-mirror --troubles erasure,refused_value,repeated_events,old_state_file --exports none)
if(DEFINED ENV{TALLYMESH_FULL_TESTS})
  # A seed keeps a core busy for about 20 seconds, so all of them would take too long for one part of tools/test. Each
  # source has a part of its own, which selects its tests by their label.
  foreach(source postgresql,mariadb,sqlite log kafka)
    string(REGEX REPLACE ".*,.*" triggers name ${source})
    foreach(first RANGE 1 251 50)
      script_test(sync_seeds_${name}_${first} ${CMAKE_CURRENT_SOURCE_DIR}/sync/checker/run $<TARGET_FILE_DIR:tallyd>
        --erasing --source ${source} --seed ${first} --count 50)
      set_property(TEST end_to_end_sync_seeds_${name}_${first} APPEND PROPERTY LABELS seeds_${name})
    endforeach()
  endforeach()
  script_test(sync_erasure_spares_a_row_under_an_earlier_key ${CMAKE_CURRENT_SOURCE_DIR}/sync/checker/run $<TARGET_FILE_DIR:tallyd>
    --seed 477 --source log --targets mariadb --writers 1 --troubles erasure_in_a_gap,erasure_in_a_wait,locked_row --eraser sync --exports none)
  script_test(sync_repair_follows_an_erasure ${CMAKE_CURRENT_SOURCE_DIR}/sync/checker/run $<TARGET_FILE_DIR:tallyd>
    --seed 609 --source log --targets sqlite,sqlite-mirror --writers 1 --troubles erasure_in_a_gap,erasure_in_a_wait --eraser sync --exports topics)
endif()
script_test(sync_judge /usr/bin/python3 -BEs ${CMAKE_CURRENT_SOURCE_DIR}/sync/checker/judge_test.py)
test_size(kills 10 10 100)
sync_test(kills kills ${kills})
extended(end_to_end_sync_kills)
mesh_test(sync/files $<TARGET_FILE:count_syncs> SCENARIOS directory EXTENDED_SCENARIOS bucket spark duckdb)

# --- Clients in other languages: ../clients

if(TALLYMESH_SANITIZE)
  set(sanitizer_flag -fsanitize=${TALLYMESH_SANITIZE})
endif()
mesh_test(client_library ${CMAKE_BINARY_DIR} -DCMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER} -DCMAKE_CXX_FLAGS=${sanitizer_flag} EXTENDED)
script_test(client_python ${clients}/libraries/libraries_test.py --python)

set(java_classes ${CMAKE_CURRENT_BINARY_DIR}/java)
set(jars /usr/share/java/bcprov.jar:/usr/share/java/gson.jar:/usr/share/java/httpclient.jar)
file(GLOB java_sources ${CMAKE_SOURCE_DIR}/tools/client/java/src/main/java/tallymesh/*.java ${clients}/libraries/*.java)
script_test(client_javac javac --release 25 -Xlint:all,-path -Werror -cp ${jars} -d ${java_classes} ${java_sources})
script_test(client_vectors ${clients}/libraries/libraries_test.py ${java_classes}:${jars})
test_size(kills 2 2 12) # the lists grow, so each kill takes a fifth longer than the one before
script_test(client_kills ${CMAKE_CURRENT_SOURCE_DIR}/client_kills
  $<TARGET_FILE_DIR:tallyd> ${clients}/libraries/shop.lua ${java_classes}:${jars} ${kills})
set_tests_properties(end_to_end_client_javac PROPERTIES FIXTURES_SETUP java_classes)
set_tests_properties(end_to_end_client_vectors end_to_end_client_kills PROPERTIES FIXTURES_REQUIRED java_classes)
script_test(client_javadoc javadoc -quiet -Xdoclint:all -Werror -cp ${jars} -d ${CMAKE_CURRENT_BINARY_DIR}/javadoc
  -sourcepath ${CMAKE_SOURCE_DIR}/tools/client/java/src/main/java tallymesh)
extended(end_to_end_client_javac end_to_end_client_javadoc end_to_end_client_vectors end_to_end_client_kills)
if(DEFINED ENV{TALLYMESH_FULL_TESTS})
  script_test(client_packages ${CMAKE_CURRENT_SOURCE_DIR}/client_packages
    $<TARGET_FILE_DIR:tallyd> ${clients}/libraries/shop.lua ${CMAKE_CURRENT_BINARY_DIR}/maven)
  extended(end_to_end_client_packages)
endif()

# What others generate from the OpenAPI document and the WSDL.
mesh_test(clients ${modules} EXTENDED)
mesh_test(soap ${modules} EXTENDED)
