# Unit tests: one executable a layer, so that a change rebuilds and links little.
# SANITIZE on those of messages, contracts, storage and the machines.

tallymesh_test(unit_messages LABEL unit SANITIZE LINK tallymesh_messages
  SOURCES messages/messages_encoding.cpp messages/messages_hostile.cpp messages/messages_proofs.cpp
    messages/messages_vocabulary.cpp)
tallymesh_test(unit_text LABEL unit SANITIZE LINK tallymesh_text SOURCES messages/xml_test.cpp)
tallymesh_test(unit_objects LABEL unit SANITIZE LINK tallymesh_objects SOURCES messages/object_store_test.cpp)
tallymesh_test(unit_introspection LABEL unit SANITIZE LINK tallymesh_messages
  SOURCES messages/introspection_messages.cpp)
tallymesh_test(unit_node LABEL unit LINK tallymesh_node SOURCES actors/node_evidence_log.cpp actors/node_mesh_clock.cpp
  actors/node_vote_keys.cpp actors/node_peers.cpp actors/node_frame_pacer.cpp actors/child_process_test.cpp
  actors/erasure_index_test.cpp actors/digest_salt_test.cpp)
tallymesh_test(unit_supervision LABEL unit LINK tallymesh_node SOURCES actors/supervision_test.cpp)
tallymesh_test(unit_introspector LABEL unit LINK tallymesh_runtime spdlog::spdlog
  SOURCES actors/introspector_meter.cpp actors/token_bucket.cpp)
tallymesh_test(unit_shell LABEL unit SANITIZE LINK tallymesh_shell
  SOURCES tally/shell_hostile_node.cpp tally/shell_tables.cpp tally/shell_why.cpp)
run_alone(unit_shell)
tallymesh_test(unit_peer_link_operator LABEL unit SOURCES actors/peer_link_operator_test.cpp LINK tallymesh_peer_link)
tallymesh_test(unit_peer_link_link LABEL unit SOURCES actors/peer_link_link_test.cpp LINK tallymesh_peer_link)

tallymesh_test(unit_storage LABEL unit SANITIZE LINK tallymesh_storage lmdb::lmdb
  SOURCES storage/storage_vote_log.cpp storage/storage_batch_store.cpp storage/storage_ledger.cpp storage/storage_environment.cpp
  storage/storage_erase.cpp storage/storage_dump.cpp storage/storage_archive.cpp storage/storage_runs.cpp)

# Compiled once, for the machines of a node and for mutants of them (tests/simulation/mutants).
add_library(tallymesh_machine_tests OBJECT actors/consensus_rules.cpp actors/mempool_cuts.cpp
  actors/mempool_lanes.cpp actors/mempool_own_lane.cpp actors/mempool_quotas.cpp actors/recovery_plan.cpp
  actors/history_seeds.cpp)
tallymesh_test_code(tallymesh_machine_tests)
target_link_libraries(tallymesh_machine_tests PUBLIC tallymesh_messages PRIVATE tallymesh_test_main)
tallymesh_test(unit_machines LABEL unit SANITIZE SOURCES $<TARGET_OBJECTS:tallymesh_machine_tests>
  LINK tallymesh_machines)
tallymesh_test(unit_maintenance LABEL unit SANITIZE LINK tallymesh_machines
  SOURCES actors/copy_reporter.cpp actors/maintenance_machine.cpp)
tallymesh_test(unit_peer_link_tls LABEL unit SOURCES actors/peer_link_tls_test.cpp
  LINK tallymesh_peer_link OpenSSL::SSL OpenSSL::Crypto)

tallymesh_test(unit_contracts LABEL unit SANITIZE LINK tallymesh_machines tallymesh_json
  SOURCES contracts/contract_parser_test.cpp contracts/contract_row_test.cpp contracts/contract_machine_test.cpp
    contracts/contract_quotas_test.cpp contracts/contract_types_test.cpp
          contracts/contract_transaction_test.cpp contracts/contract_activation_test.cpp contracts/contract_engine_test.cpp contracts/contract_explain_test.cpp
          contracts/contract_rules_in_force_test.cpp contracts/encryption_test.cpp contracts/membership_test.cpp contracts/parties_test.cpp
          actors/execution_fetch_test.cpp)
target_compile_definitions(unit_contracts PRIVATE TALLYMESH_SOURCE_DIR="${CMAKE_SOURCE_DIR}")

tallymesh_test(unit_settlement LABEL unit SANITIZE LINK tallymesh_contracts
  SOURCES contracts/netting_test.cpp contracts/settlement_test.cpp contracts/settlement_history_test.cpp contracts/distribution_test.cpp
  contracts/zero_sum_test.cpp contracts/erasure_test.cpp contracts/copies_test.cpp contracts/certify_test.cpp)

tallymesh_test(unit_verification LABEL unit SANITIZE LINK tallymesh_verification
  SOURCES actors/verification_test.cpp actors/checkpoint_test.cpp)

tallymesh_test(unit_configs LABEL unit SOURCES configs/config_genesis.cpp configs/config_node.cpp LINK tallymesh_configs)
target_compile_definitions(unit_configs PRIVATE TALLYMESH_SOURCE_DIR="${CMAKE_SOURCE_DIR}")

tallymesh_test(unit_gateway LABEL unit SOURCES gateway/gateway_audit.cpp gateway/gateway_console.cpp gateway/gateway_deliveries.cpp gateway/gateway_events.cpp gateway/gateway_freshness.cpp gateway/gateway_login.cpp gateway/gateway_operations.cpp gateway/gateway_reads.cpp gateway/gateway_rekey.cpp gateway/gateway_row_rights.cpp gateway/gateway_soap.cpp gateway/gateway_sockets.cpp gateway/gateway_webhooks.cpp
  LINK tallymesh_node tallymesh_gateway_actors Boost::json OpenSSL::SSL OpenSSL::Crypto)

tallymesh_test(unit_sync LABEL unit SANITIZE LINK tallymesh_sync_machines
  SOURCES sync/sync_schedule.cpp sync/sync_guards.cpp sync/sync_health.cpp sync/sync_log_position.cpp sync/sync_moves.cpp sync/sync_repair.cpp
          sync/sync_replacing.cpp)
tallymesh_test(unit_sync_debezium LABEL unit LINK tallymesh_sync_debezium
  SOURCES sync/sync_debezium_format.cpp sync/sync_debezium_merger.cpp)
tallymesh_test(unit_sync_planning LABEL unit LINK tallymesh_sync_planning
  SOURCES sync/sync_planner.cpp sync/sync_sql_fragment.cpp sync/sync_table_state.cpp)
tallymesh_test(unit_gateway_xml LABEL unit SANITIZE SOURCES gateway/gateway_xml.cpp LINK tallymesh_xml)
target_compile_definitions(unit_gateway_xml PRIVATE TALLYMESH_SOURCE_DIR="${CMAKE_SOURCE_DIR}")

tallymesh_test(unit_client LABEL unit SANITIZE LINK tallymesh_client tallymesh_json
  SOURCES client/connection_test.cpp client/loader_test.cpp client/vectors_test.cpp)
target_compile_definitions(unit_client PRIVATE CLIENTS_DIRECTORY="${CMAKE_SOURCE_DIR}/tests/clients")

tallymesh_test(unit_tally LABEL unit LINK tallymesh_tally tallymesh_source_options tallymesh_database PkgConfig::libzip PkgConfig::sqlite3 ZLIB::ZLIB
  SOURCES tally/cli_inbox.cpp tally/cli_certificate.cpp tally/cli_consistency.cpp tally/cli_rows.cpp tally/cli_files.cpp tally/cli_mapping.cpp tally/cli_xlsx.cpp tally/cli_query.cpp tally/cli_notations.cpp tally/cli_contract_draft.cpp tally/cli_client.cpp tally/cli_contract.cpp tally/reconcile_test.cpp contracts/contract_source_map_test.cpp)

tallymesh_test(unit_sql LABEL unit LINK tallymesh_sql SOURCES tally/sql_values.cpp)

tallymesh_test(unit_sandbox LABEL unit LINK tallymesh_job SOURCES tally/job_sandbox.cpp)
set_target_properties(unit_sandbox PROPERTIES TALLYMESH_OWN_CHANNEL ON)

tallymesh_test(unit_program LABEL unit SANITIZE LINK tallymesh_contracts
  SOURCES contracts/contract_program_test.cpp contracts/contract_attack_test.cpp)
tallymesh_test(unit_program_differential LABEL unit LINK Boost::unit_test_framework
  SOURCES contracts/contract_differential_test.cpp)
add_executable(contract_differential_run contracts/contract_differential_run.cpp)
tallymesh_target(contract_differential_run)
target_link_libraries(contract_differential_run PRIVATE tallymesh_contracts)
add_dependencies(unit_program_differential contract_differential_run)
target_compile_definitions(unit_program_differential PRIVATE
  TALLYMESH_DIFFERENTIAL_RUN="$<TARGET_FILE:contract_differential_run>")

tallymesh_test(unit_lifecycle LABEL unit SANITIZE LINK tallymesh_contracts SOURCES contracts/contract_lifecycle_test.cpp
  contracts/contract_steps_test.cpp)

# Not with sanitizers, because it measures time.
tallymesh_test(unit_prices LABEL unit LINK tallymesh_machines SOURCES contracts/prices_test.cpp)
extended(unit_prices)

# The tests that the contracts of the library hold themselves, as a person runs them.
foreach(name divisions orders interconnect subscribers)
  add_test(NAME unit_library_${name}
    COMMAND tally contract test ${CMAKE_SOURCE_DIR}/contracts/library/${name}.lua)
  set_tests_properties(unit_library_${name} PROPERTIES LABELS unit TIMEOUT 120
    FAIL_REGULAR_EXPRESSION "holds no tests")
endforeach()
add_test(NAME unit_conditions COMMAND tally contract test ${CMAKE_CURRENT_SOURCE_DIR}/contracts/conditions.lua)
set_tests_properties(unit_conditions PROPERTIES LABELS unit TIMEOUT 120 FAIL_REGULAR_EXPRESSION "holds no tests")
