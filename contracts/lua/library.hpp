// The standard library for contracts: deterministic replacements for Lua's functions. They
// charge gas (vm_gas.hpp), refuse floats, iterate over tables in key order, and never reveal an
// address. Inside a sandbox; one thread.
#pragma once

#include "contracts/lua/loading/code_check.hpp"
#include "messages/encoding/value.hpp"

#include <string>
#include <string_view>

struct lua_State;
struct luaL_Reg;

namespace tallymesh::contracts {

/// Adds the library to the table on top of the stack.
void open_library(lua_State* lua);
// Called by open_library
void open_string_library(lua_State* lua);
void open_table_library(lua_State* lua);
void open_decimals(lua_State* lua);

/// Adds functions to the table on top of the stack. The list ends with a null name.
void add_functions(lua_State* lua, const luaL_Reg* functions);

/// Raises a Lua error with the line of the calling code. Contracts can read messages through
/// pcall, so changing the text of a message can change results: it needs a new mesh version
/// (vm_gas.hpp).
[[noreturn]] void raise(lua_State* lua, const std::string& message);
/// Raises an error about an argument of the running function.
[[noreturn]] void raise_argument(lua_State* lua, int number, const char* expected);

/// Limit on a string that a library function creates.
constexpr std::size_t max_text_bytes = 1024 * 1024;

void spend_call(lua_State* lua);
/// Charges one unit for eight bytes, which is the price of copying them. Work that looks at
/// each byte passes `8 * size`, and so pays one unit for each.
void spend_bytes(lua_State* lua, std::size_t count);
void spend_entries(lua_State* lua, std::size_t count);

/// Also takes an integer, which it replaces by its text on the stack.
std::string_view text_argument(lua_State* lua, int number);
std::int64_t whole_argument(lua_State* lua, int number);
std::int64_t whole_argument_or(lua_State* lua, int number, std::int64_t otherwise);
void table_argument(lua_State* lua, int number);

/// The name of a value's type: "nil", "number", "decimal", "table".
const char* type_word(lua_State* lua, int at);
/// The result of `tostring`: without addresses. Raises an error for floats.
std::string text_of(lua_State* lua, int at);

/// Pushes the table with the content: for a frozen table the hidden one, else the table itself.
/// Raises an error if the value is no table.
void push_content(lua_State* lua, int at);
bool is_frozen(lua_State* lua, int at);
/// Makes the table read-only, but not the tables inside it.
void freeze(lua_State* lua, int at);
/// Freezes the value and everything that it and its functions refer to. Raises an error if a
/// function does not pass `find_code_fault`.
void freeze_deep(lua_State* lua, int at, const field_name_set& decimal_fields);

/// Pushes a sorted list of the table's keys: integers, then strings, then booleans.
void push_ordered_keys(lua_State* lua, int at);

void push_decimal(lua_State* lua, decimal number);
const decimal* decimal_at(lua_State* lua, int at);
/// The function decimal("12.50", 2).
int make_decimal_value(lua_State* lua);

/// Pushes `none`, which removes a field.
void push_none(lua_State* lua);

} // namespace tallymesh::contracts
