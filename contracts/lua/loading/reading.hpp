// Loads a contract file, for `parse` and for `program`.
#pragma once

#include "contracts/lua/loading/constructors.hpp"
#include "contracts/lua/sandbox.hpp"

#include <functional>

namespace tallymesh::contracts {

/// Like `parse`, but in a sandbox that can be used afterwards. `keep` is called with the
/// contract's frozen table on top of the stack. `file` comes from `shown_file_name`.
result<contract> read_file(sandbox& box, made_types& types, std::string_view source,
                           std::string_view file, const parse_limits& limits,
                           const parse_options& options,
                           const std::function<void(lua_State*, const contract&)>& keep);

std::string shown_file_name(std::string_view file_name);
/// Adds the file name to a Lua error message, where the file is called "?".
void name_file(std::string& text, std::string_view file);

} // namespace tallymesh::contracts
