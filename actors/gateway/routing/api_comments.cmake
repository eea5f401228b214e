# Copies the comments with three slashes from the structs of messages/api into api_comments.cpp. It does so while CMake
# configures, because the linters do not build.
file(GLOB headers CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/messages/api/*.hpp)
list(FILTER headers EXCLUDE REGEX "/(json|members)[.]hpp$")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${headers})
set(entries "")
foreach(header IN LISTS headers)
  file(READ ${header} content)
  string(REPLACE ";" "<semicolon>" content "${content}") # CMake separates lists by it
  string(REPLACE "\n" ";" lines "${content}")
  set(structs "")
  set(comment "")
  foreach(line IN LISTS lines)
    if(line MATCHES "^ */// (.*)")
      string(APPEND comment " ${CMAKE_MATCH_1}")
      continue()
    endif()
    if(line MATCHES "///< (.*)")
      set(comment "${CMAKE_MATCH_1}")
    endif()
    set(member "")
    if(line MATCHES "^ *struct ([a-z0-9_]+)")
      list(APPEND structs ${CMAKE_MATCH_1})
    elseif(line MATCHES "^[^/]* ([a-z_][a-z0-9_]*) = [a-z0-9]+<semicolon>")
      set(member ${CMAKE_MATCH_1})
    elseif(line MATCHES "^[^/]* ([a-z0-9_]+)<semicolon>")
      set(member ${CMAKE_MATCH_1})
    endif()
    if(NOT comment STREQUAL "")
      list(JOIN structs "::" type)
      string(STRIP "${comment}" comment)
      string(APPEND entries "      {\"${type}\", \"${member}\", R\"text(${comment})text\"},\n")
      set(comment "")
    endif()
    if(line MATCHES "^ *(struct .*)?}<semicolon>")
      list(POP_BACK structs)
    endif()
  endforeach()
endforeach()
string(REPLACE "<semicolon>" ";" entries "${entries}")
file(CONFIGURE OUTPUT api_comments.cpp @ONLY CONTENT "// Made by api_comments.cmake.
#include \"actors/gateway/routing/schemas.hpp\"

std::span<const tallymesh::gateway::api_comment> tallymesh::gateway::api_comments() {
  static constexpr api_comment comments[] = {
@entries@  };
  return comments;
}
")
