// Converts values between Lua and the host. Floats, functions and recursive tables raise an
// error with the contract's line. Inside a sandbox; one thread.
#pragma once

#include "contracts/model/contract.hpp"
#include "contracts/rows/row_view.hpp"
#include "messages/encoding/value.hpp"

struct lua_State;

namespace tallymesh::contracts {

/// Null becomes nil, or `none` inside a list. Lists and maps become tables.
void push_value(lua_State* lua, const value& value);
void push_row(lua_State* lua, const value_map& row);
void push_row(lua_State* lua, const row_view& row);
void push_rows(lua_State* lua, const std::vector<value_map>& rows);

/// nil and `none` become null. A table with keys 1 to n becomes a list, one with string keys or
/// none a map. A string that is not UTF-8 becomes bytes.
value value_at(lua_State* lua, int at);
/// Argument `number` as a map; empty if it is missing.
value_map map_argument(lua_State* lua, int number);
/// Argument `number` as a key: one value or a list; empty if it is missing.
value_list key_argument(lua_State* lua, int number);
/// All arguments from `number` on as the values of a key.
value_list key_arguments(lua_State* lua, int number);

/// Converts strings to bytes where the table declares bytes. Does nothing if `table` is null.
value_map as_declared(const table* table, value_map row);
value_list as_declared(const table* table, value_list key);
/// The same for the members `row`, `expect` and `key` of arguments that name a row of `table`.
value_map row_arguments_as_declared(const table* table, value_map arguments);
/// The same for the arguments of a declared or native action. `called` can be null.
value_map arguments_as_declared(const contract* called, std::string_view action_name,
                                value_map arguments);

} // namespace tallymesh::contracts
