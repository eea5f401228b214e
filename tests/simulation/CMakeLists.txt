# Tests that run tools/lab/simulator.
tallymesh_test(simulation_seeds LABEL simulation SOURCES seeds_test.cpp
  LINK tallymesh_simulation)
extended_cases(simulation_seeds faults every_kind_of_fault_happens) # checks the simulator itself
tallymesh_test(simulation_judges LABEL simulation SOURCES judges_test.cpp LINK tallymesh_simulation)
tallymesh_test(simulation_greedy_member LABEL simulation SOURCES greedy_member_test.cpp
  LINK tallymesh_machines)
tallymesh_test(simulation_background LABEL simulation SOURCES background_test.cpp
  LINK tallymesh_machines)
add_subdirectory(mutants)
add_subdirectory(sync)
add_subdirectory(sync_drivers)
