// A finding of `why`: a code with parameters, which the console translates, and the same in
// English. Value types; any thread.
#pragma once

#include "messages/encoding/value.hpp"

namespace tallymesh::health {

enum class weight { stops, harms, note };
std::string_view to_string(weight severity);

struct finding {
  using parameter_list = std::vector<std::pair<std::string_view, value>>;

  weight severity = weight::note;
  std::string node; ///< empty for the mesh
  std::string_view code;
  parameter_list parameters; ///< "reason" is the English text of an error
  std::string summary;       ///< one line
  std::string advice;        ///< can be empty
};

/// `code` must be listed in finding.cpp, and `with` must have the parameters of its texts.
finding make_finding(weight severity, std::string node, std::string_view code,
                     finding::parameter_list with);

} // namespace tallymesh::health
