// Recognises a function in another version of a contract file, so that rows need not be checked
// again if their `check` is the same. Inside a sandbox; one thread.
#pragma once

#include "messages/base/digest.hpp"

#include <optional>

struct lua_State;

namespace tallymesh::contracts {

/// The digest of the function on top of the stack: its code, and all values and functions that
/// it refers to, but no line numbers. It covers addresses of library functions, so it is valid
/// only in this process. Nothing if that needs more than `budget_bytes`, which is used up, or
/// if a value cannot be compared.
std::optional<digest> code_digest(lua_State* lua, std::size_t& budget_bytes);

} // namespace tallymesh::contracts
