tallymesh_test(simulation_sync_drivers LABEL simulation SOURCES mesh.cpp organisation.cpp seeds_test.cpp anonymising_test.cpp
  log_test.cpp outbox_test.cpp scripted_log.cpp
  LINK tallymesh_sync_sources tallymesh_node PkgConfig::sqlite3 Boost::json OpenSSL::SSL OpenSSL::Crypto)
# After a change of the drivers, this case may have to search hundreds of seeds.
# That takes too long without optimisation.
extended_cases(simulation_sync_drivers rare rare_situations_violate_no_rule)

# many_seeds(NAME CASE LAST): the seeds 1 to LAST of a case, in `tools/test --full seeds_drivers`. A seed takes about a
# second, so they are divided among tests that can run at the same time.
function(many_seeds name case last)
  foreach(first RANGE 1 ${last} 500)
    set(test simulation_sync_drivers_${name}_${first})
    add_test(NAME ${test} COMMAND simulation_sync_drivers --run_test=${case})
    set_tests_properties(${test} PROPERTIES LABELS seeds_drivers ENVIRONMENT TALLYMESH_SYNC_SEEDS=${first}+500 TIMEOUT ${timeout_s})
  endforeach()
endfunction()
if(DEFINED ENV{TALLYMESH_FULL_TESTS})
  many_seeds(outbox no_seed_violates_a_rule 6000)
  many_seeds(log a_log_keeps_its_transactions_whole 4000)
endif()
