tallymesh_test(simulation_sync_drivers LABEL simulation SOURCES mesh.cpp organisation.cpp seeds_test.cpp anonymising_test.cpp
  log_test.cpp outbox_test.cpp scripted_log.cpp
  LINK tallymesh_sync_sources tallymesh_node PkgConfig::sqlite3 Boost::json OpenSSL::SSL OpenSSL::Crypto)
# After a change of the drivers, this case may have to search hundreds of seeds.
# That takes too long without optimisation.
extended_cases(simulation_sync_drivers rare rare_situations_violate_no_rule)
