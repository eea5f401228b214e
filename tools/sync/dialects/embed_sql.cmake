# Writes sql_files.cpp with the text of FILES, which are below FOLDER.
foreach(file IN LISTS FILES)
  file(READ ${FOLDER}/${file} text)
  string(APPEND entries "{\"${file}\", R\"embedded(${text})embedded\"},\n")
endforeach()
file(WRITE sql_files.cpp "#include \"tools/sync/dialects/sql_library.hpp\"
namespace tallymesh::tally::sync {
static constexpr sql_file all[] = {\n${entries}};
std::span<const sql_file> sql_files() { return all; }
}\n")
