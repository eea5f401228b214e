# Tests that run tools/lab/simulator.
tallymesh_test(simulation_seeds LABEL simulation TIMEOUT_S ${long_timeout_s} SOURCES seeds_test.cpp
  LINK tallymesh_simulation)
tallymesh_test(simulation_judges LABEL simulation SOURCES judges_test.cpp LINK tallymesh_simulation)
add_subdirectory(mutants)
add_subdirectory(sync)
