# The files in web/ are compiled in. They are a library of their own, so changing one only links again.
file(GLOB_RECURSE files CONFIGURE_DEPENDS web/*.html web/*.css web/*.js web/*.svg)
add_custom_command(OUTPUT embedded.cpp
  COMMAND ${CMAKE_COMMAND} -D "FILES=${files}" -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
  DEPENDS embed.cmake ${files} VERBATIM)
add_library(tallymesh_console_files STATIC ${CMAKE_CURRENT_BINARY_DIR}/embedded.cpp)
tallymesh_target(tallymesh_console_files)
