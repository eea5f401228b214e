add_executable(tallyd main.cpp)
tallymesh_cold_target(tallyd)
tallymesh_allocator(tallyd)
target_link_libraries(tallyd PRIVATE tallymesh_node CLI11::CLI11 spdlog::spdlog PkgConfig::systemd)
