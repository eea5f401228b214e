// The files of web/, compiled in by embed.cmake. Constant; any thread.
#pragma once

#include <span>

namespace tallymesh::gateway::console {

struct embedded_file {
  const char* name; ///< "screens/mesh.js"
  const char* text;
};
std::span<const embedded_file> embedded_files();

} // namespace tallymesh::gateway::console
