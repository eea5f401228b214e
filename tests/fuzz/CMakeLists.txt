# Fuzz targets for everything that a node reads from outside. Only the preset asan builds them, because
# libFuzzer needs clang. CTest runs each for some seconds with the label fuzz. To run one for longer:
#   build/asan/bin/fuzz_wire -max_total_time=600 build/asan/tests/fuzz/corpus/fuzz_wire
if(NOT TALLYMESH_FUZZ)
  return()
endif()
test_size(fuzz_seconds 3 3 60)

add_executable(make_corpus make_corpus.cpp)
tallymesh_target(make_corpus)
target_link_libraries(make_corpus PRIVATE tallymesh_messages)
add_test(NAME fuzz_corpus COMMAND make_corpus ${CMAKE_CURRENT_BINARY_DIR}/corpus)
set_tests_properties(fuzz_corpus PROPERTIES LABELS fuzz FIXTURES_SETUP fuzz_corpus)

# Coverage counters would slow down the tests of these, and only fuzz_dump reaches one of them. All users of the precompiled header of
# tallymesh_runtime must be among them.
foreach(layer storage machines simulator fault_scripts runtime peer_link gateway_actors node shell command_line
        verification)
  target_compile_options(tallymesh_${layer} PRIVATE -fno-sanitize=fuzzer-no-link)
endforeach()
target_compile_options(tallyd PRIVATE -fno-sanitize=fuzzer-no-link)

# tallymesh_fuzz(NAME LIBRARY MAX_INPUT_BYTES): builds NAME.cpp. The first inputs are in corpus/NAME; new
# ones are saved in the build directory.
function(tallymesh_fuzz name library max_bytes)
  if(NOT EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${name}.cpp OR NOT TARGET ${library})
    message(STATUS "Fuzz target ${name}: its source or ${library} is missing")
    return()
  endif()
  add_executable(${name} ${name}.cpp)
  tallymesh_target(${name})
  target_link_libraries(${name} PRIVATE ${library})
  target_link_options(${name} PRIVATE -fsanitize=fuzzer)
  set(found ${CMAKE_CURRENT_BINARY_DIR}/corpus/${name})
  set(given ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
  file(MAKE_DIRECTORY ${found})
  if(NOT EXISTS ${given})
    set(given "")
  endif()
  add_test(NAME ${name} COMMAND ${name} -max_total_time=${fuzz_seconds}
    -rss_limit_mb=512 -timeout=5 -max_len=${max_bytes} -print_final_stats=1
    -artifact_prefix=${CMAKE_CURRENT_BINARY_DIR}/${name}- ${found} ${given})
  math(EXPR timeout_s "${fuzz_seconds} + 60")
  set_tests_properties(${name} PROPERTIES LABELS fuzz TIMEOUT ${timeout_s}
    FIXTURES_REQUIRED fuzz_corpus
    # Freed memory that ASan keeps counts towards the memory limit, so keep less of it.
    ENVIRONMENT ASAN_OPTIONS=quarantine_size_mb=64)
endfunction()

tallymesh_fuzz(fuzz_wire tallymesh_messages 16384)
tallymesh_fuzz(fuzz_link tallymesh_messages 2048)
# The library of peer links has no coverage counters.
target_sources(fuzz_link PRIVATE ${PROJECT_SOURCE_DIR}/actors/peer_link/framing.cpp)
tallymesh_fuzz(fuzz_introspection tallymesh_messages 16384)
tallymesh_fuzz(fuzz_batch tallymesh_messages 8192)
tallymesh_fuzz(fuzz_block tallymesh_messages 8192)
tallymesh_fuzz(fuzz_statement tallymesh_machines 8192)
tallymesh_fuzz(fuzz_history tallymesh_machines 8192)
tallymesh_fuzz(fuzz_values tallymesh_messages 4096)
tallymesh_fuzz(fuzz_stored tallymesh_messages 8192)
tallymesh_fuzz(fuzz_xml tallymesh_text 8192)
tallymesh_fuzz(fuzz_canonical tallymesh_contracts 2048)
target_link_libraries(fuzz_canonical PRIVATE Boost::json)
tallymesh_fuzz(fuzz_ciphertext tallymesh_contracts 512)
tallymesh_fuzz(fuzz_comparison tallymesh_contracts 4096)
tallymesh_fuzz(fuzz_contract tallymesh_contracts 8192)
tallymesh_fuzz(fuzz_contract_run tallymesh_contracts 8192)
tallymesh_fuzz(fuzz_config tallymesh_configs 8192)
tallymesh_fuzz(fuzz_gateway_json tallymesh_gateway 8192)
tallymesh_fuzz(fuzz_gateway_http tallymesh_gateway 4096)
tallymesh_fuzz(fuzz_gateway_soap tallymesh_gateway 8192)
tallymesh_fuzz(fuzz_gateway_xml tallymesh_xml 8192)
tallymesh_fuzz(fuzz_id_token tallymesh_http_server 4096)
tallymesh_fuzz(fuzz_audit tallymesh_audit_files 2048)
tallymesh_fuzz(fuzz_client tallymesh_client 4096)
tallymesh_fuzz(fuzz_rows tallymesh_tables 4096)
tallymesh_fuzz(fuzz_mapping tallymesh_tables 4096)
tallymesh_fuzz(fuzz_xlsx tallymesh_tables 4096)
tallymesh_fuzz(fuzz_certificate tallymesh_tally 4096)
tallymesh_fuzz(fuzz_backup tallymesh_backup_encryption 512)
tallymesh_fuzz(fuzz_dump tallymesh_storage 512)
tallymesh_fuzz(fuzz_sync tallymesh_sync 4096)
tallymesh_fuzz(fuzz_debezium tallymesh_sync_debezium 8192)
tallymesh_fuzz(fuzz_data_file tallymesh_sync_files 1024)
tallymesh_fuzz(fuzz_sql tallymesh_sql 4096)
tallymesh_fuzz(fuzz_fault_script tallymesh_faults_language 8192)
target_link_libraries(fuzz_xlsx PRIVATE PkgConfig::libzip)
