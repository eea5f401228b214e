# The fault scripts, and tests of tools/lab/faults, which runs them.
tallymesh_test(faults_real LABEL faults SOURCES real_test.cpp LINK tallymesh_faults_real)
tallymesh_test(faults_language LABEL faults SANITIZE SOURCES language_test.cpp
  LINK tallymesh_faults_language)
tallymesh_test(faults_history LABEL faults SANITIZE SOURCES history_test.cpp LINK tallymesh_faults)
tallymesh_test(faults_meaning LABEL faults SANITIZE SOURCES meaning_test.cpp LINK tallymesh_faults)
# Linked with patched machines from which a rule can be removed.
tallymesh_test(faults_bite LABEL faults SOURCES bite_test.cpp $<TARGET_OBJECTS:tallymesh_fault_scripts>
  LINK tallymesh_faults_language tallymesh_mutant_simulation)
target_compile_definitions(faults_bite PRIVATE
  SCRIPTS="${CMAKE_CURRENT_SOURCE_DIR}")
extended(faults_bite)

add_library(tallymesh_faults_power_loss STATIC
  power_loss.cpp
  power_loss_checks.cpp
  power_loss_recording.cpp
)
tallymesh_target(tallymesh_faults_power_loss)
target_link_libraries(tallymesh_faults_power_loss PUBLIC tallymesh_faults tallymesh_faults_real
  tallymesh_machines tallymesh_storage tallymesh_configs)
# On an idle machine it takes 15 s.
tallymesh_test(faults_power_loss LABEL faults SOURCES power_loss_test.cpp
  LINK tallymesh_faults_power_loss)
add_dependencies(faults_power_loss tally tallyd)
set_tests_properties(faults_power_loss PROPERTIES RESOURCE_LOCK real_mesh)
extended_cases(faults_power_loss checker *_is_detected)

# Runs each script in the simulator with several seeds.
test_size(fault_seeds 1 3 24)
math(EXPR turns "24 / ${fault_seeds}")
turn_among(turn ${turns})
math(EXPR first_seed "1 + ${fault_seeds} * ${turn}")
function(fault_scripts)
  foreach(path ${ARGN})
    cmake_path(GET path FILENAME name)
    add_test(NAME faults_${name} COMMAND tally faults run
      ${CMAKE_CURRENT_SOURCE_DIR}/${path}.fault --seeds ${fault_seeds} --from ${first_seed} --jobs 1
      --keep ${CMAKE_CURRENT_BINARY_DIR}/failures)
    set_tests_properties(faults_${name} PROPERTIES LABELS faults TIMEOUT ${timeout_s})
  endforeach()
endfunction()

# Runs scripts on real processes, one mesh at a time; tools/soak does this with all scripts. On an idle
# machine each takes 20 s.
function(real_fault_scripts)
  foreach(name ${ARGN})
    add_test(NAME faults_real_${name} COMMAND tally faults run
      ${CMAKE_CURRENT_SOURCE_DIR}/${name}.fault --real --verbose
      --keep ${CMAKE_CURRENT_BINARY_DIR}/failures)
    set_tests_properties(faults_real_${name} PROPERTIES LABELS "faults;faults_real" TIMEOUT ${timeout_s}
      RESOURCE_LOCK real_mesh)
    extended(faults_real_${name})
  endforeach()
endfunction()

fault_scripts(
  actors_killed
  actors_paused
  alone
  babbling_member
  clock_goes_back
  clock_of_the_leader_jumps
  clocks_apart
  crash_after_every_persist
  crash_before_every_persist
  crash_between_sends
  dead_leader_is_skipped
  deaf_node
  disk_fails_under_the_leader
  disk_full_while_catching_up
  disks_fill_on_two_of_seven
  equivocating_voter
  everything_at_once
  far_apart
  flapping_line
  flood_of_garbage
  flood_of_operations
  forked_lane
  hoarded_certificates
  idle_then_burst
  killed_all_the_time
  leader_killed_again_and_again
  leader_killed_minority_cut_off
  leader_stands_still
  leader_takes_its_block_along
  liar_answers_catch_up
  long_absence
  lossy_network
  lost_vote_log
  lost_vote_log_when_idle
  majority_stands_still
  members_change
  minority_cut_off
  narrow_line
  no_quorum_anywhere
  observers_turn
  one_after_another
  power_loss_in_mid_commit
  power_loss_twice
  power_loss_while_members_change
  quorum_dies_and_returns
  replayed_past
  restarted_every_second
  restored_from_last_night
  restored_with_old_votes
  rogue_leader
  rolling_restart
  shared_account_at_a_twin
  shared_account_is_forged
  shared_account_nodes_killed_in_turn
  silent_member
  simulator_only/dies_again_at_once
  simulator_only/five_minutes_apart
  simulator_only/idle_over_slow_lines
  simulator_only/last_witness
  simulator_only/lines_come_and_go
  simulator_only/most_is_lost
  simulator_only/old_work
  simulator_only/restored_in_mid_view
  simulator_only/signer_never_returns
  simulator_only/slow_and_narrow
  simulator_only/slower_than_patience
  simulator_only/two_lost_and_recovered
  simulator_only/work_while_its_lane_comes_back
  slow_disks
  slow_voter_comes_and_goes
  strangers_and_slow_readers
  three_islands
  three_byzantine_of_ten
  torn_write
  twin_during_catch_up
  twin_from_the_start
  two_clocks_are_ahead
  two_links_are_cut
  two_of_seven_restored
  two_byzantine_of_seven
  unheard_node
  wiped_node_is_lied_to
  wiped_node_joins
  withheld_batches
)
real_fault_scripts(
  actors_killed
  actors_paused
  business_a
  clock_of_the_leader_jumps
  crash_between_sends
  dead_leader_is_skipped
  deaf_node
  equivocating_voter
  flood_of_garbage
  killed_all_the_time
  leader_stands_still
  lost_vote_log_when_idle
  members_change
  power_loss_in_mid_commit
  restored_from_last_night
  restored_with_old_votes
  torn_write
  twin_during_catch_up
  wiped_node_is_lied_to
  wiped_node_joins
)
