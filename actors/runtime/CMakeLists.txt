# What all actors of a node share. Parsing CAF's headers takes seconds, so its users share one
# precompiled header.
add_library(tallymesh_runtime STATIC
  bootstrap.cpp
  children.cpp
  context.cpp
  epochs.cpp
  inspection/log_tap.cpp
  keyring.cpp
  messaging/remote_actor.cpp
  messaging/switchboard.cpp
  status/evidence_log.cpp
  status/limited_log.cpp
  status/mesh_clock.cpp
  status/usage_registry.cpp
  vote_keys.cpp
)
tallymesh_target(tallymesh_runtime)
target_precompile_headers(tallymesh_runtime PRIVATE <caf/all.hpp> log.hpp ${TALLYMESH_COMMON_HEADERS})
target_link_libraries(tallymesh_runtime
  PUBLIC tallymesh_audit tallymesh_ledger_tables tallymesh_configs CAF::core CAF::io
  PRIVATE spdlog::spdlog)
