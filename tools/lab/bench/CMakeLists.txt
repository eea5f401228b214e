add_library(tallymesh_bench STATIC command.cpp generator.cpp host.cpp lmdb.cpp records.cpp tallymesh.cpp workloads.cpp
  large/large.cpp large/steady_writes.cpp large/subscribers.cpp debezium.cpp etcd.cpp mariadb.cpp postgres.cpp sync.cpp large/postgres_tasks.cpp
  history/aging_mesh.cpp history/join.cpp history/years.cpp)
tallymesh_target(tallymesh_bench)
target_link_libraries(tallymesh_bench PRIVATE tallymesh_chart tallymesh_faults_real tallymesh_network_cases tallymesh_common tallymesh_database
  lmdb::lmdb PkgConfig::libpq PkgConfig::nghttp2)

# The workload `orders` runs the contract of the library.
set(orders ${PROJECT_SOURCE_DIR}/contracts/library/orders.lua)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${orders})
file(READ ${orders} source)
file(CONFIGURE OUTPUT orders.lua.inc CONTENT "R\"lua(@source@)lua\"\n" @ONLY)
target_include_directories(tallymesh_bench PRIVATE ${CMAKE_CURRENT_BINARY_DIR})

# Without sanitizers, because PostgreSQL loads it too.
add_library(tallymesh_sync_counter MODULE sync_counter.cpp)
set_target_properties(tallymesh_sync_counter PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
add_dependencies(tallymesh_bench tallymesh_sync_counter)
