add_library(tallymesh_peer_link STATIC
  framing.cpp
  hub.cpp
  link_reports.cpp
  listener.cpp
  local_link.cpp
  operators.cpp
  peer_handle.cpp
  queues.cpp
  resolver.cpp
  session.cpp
  tls_session.cpp
  twins.cpp
)
tallymesh_target(tallymesh_peer_link)
tallymesh_replaceable(link_reports.cpp)
tallymesh_reuse_headers(tallymesh_peer_link tallymesh_runtime)
target_link_libraries(tallymesh_peer_link PUBLIC tallymesh_runtime
  PRIVATE OpenSSL::SSL OpenSSL::Crypto spdlog::spdlog)
