# Fault scripts on real processes.
add_library(tallymesh_faults_real STATIC
  accounts.cpp
  actor_killer.cpp
  calls.cpp
  clients.cpp
  false_history.cpp
  ledgers.cpp
  lines.cpp
  real.cpp
  real_mesh.cpp
  sockets.cpp
  byzantine_nodes.cpp
  malicious_clients.cpp
)
tallymesh_target(tallymesh_faults_real)
target_link_libraries(tallymesh_faults_real PUBLIC tallymesh_faults tallymesh_common
  PRIVATE tallymesh_configs tallymesh_peer_link tallymesh_shell)
