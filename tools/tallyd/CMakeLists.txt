# The linker keeps the first copy of an inline function, so the fully optimised layers come first.
add_executable(tallyd main.cpp $<TARGET_OBJECTS:tallymesh_messages> $<TARGET_OBJECTS:tallymesh_contracts>
  $<TARGET_OBJECTS:tallymesh_storage> $<TARGET_OBJECTS:tallymesh_machines>)
tallymesh_cold_target(tallyd)
target_precompile_headers(tallyd REUSE_FROM tallymesh_runtime)
tallymesh_allocator(tallyd)
target_link_libraries(tallyd PRIVATE tallymesh_node CLI11::CLI11 spdlog::spdlog PkgConfig::systemd)
