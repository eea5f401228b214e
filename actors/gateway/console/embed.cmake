# Writes embedded.cpp with the text of FILES, which are in web/.
set(entries "")
foreach(file IN LISTS FILES)
  file(READ ${file} text)
  file(RELATIVE_PATH name ${CMAKE_CURRENT_LIST_DIR}/web ${file})
  string(APPEND entries "{\"${name}\", R\"embedded(${text})embedded\"},\n")
endforeach()
file(WRITE embedded.cpp "#include \"actors/gateway/console/embedded.hpp\"
namespace tallymesh::gateway::console {
static constexpr embedded_file all[] = {\n${entries}};
std::span<const embedded_file> embedded_files() { return all; }
}
")
