# Options, help and output of all programs.
add_library(tallymesh_command_line STATIC command.cpp output.cpp)
tallymesh_target(tallymesh_command_line)
target_compile_definitions(tallymesh_command_line PRIVATE $<$<CONFIG:Debug>:TALLYMESH_UNOPTIMISED>)
target_link_libraries(tallymesh_command_line PUBLIC tallymesh_configs PRIVATE CLI11::CLI11)

add_library(tallymesh_editor STATIC editor.cpp)
tallymesh_target(tallymesh_editor)
target_link_libraries(tallymesh_editor PRIVATE PkgConfig::libedit)
