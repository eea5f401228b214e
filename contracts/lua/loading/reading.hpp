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

/// Checks the size and characters of a source, in linear time. Errors: those of `parse`.
result<void> check_source(std::string_view source, const std::string& file_name,
                          const parse_limits& limits = {});

/// Like `parse`. Sets `gas` to the price of loading the file once, also after an error.
result<contract> parse_metered(std::string_view source, std::uint64_t& gas);

/// The size of a contract, for the price of loading it. It counts tables, actions, fields,
/// choices, labels, grantees and the like. Defaults and renamed fields count more than once.
std::size_t count_declarations(const contract& declared);

std::string shown_file_name(std::string_view file_name);
/// Adds the file name to a Lua error message, where the file is called "?".
void name_file(std::string& text, std::string_view file);

} // namespace tallymesh::contracts
