// The functions that create field types in a contract file, such as text{…}, list{…} and
// optional(…). To Lua a type is an opaque value that refers to `made_types`. party_in(…),
// role(…), encrypted(…) and encrypted_for(…) return plain tables, which the parser checks. Only
// inside sandbox::run; one thread.
#pragma once

#include "contracts/model/contract.hpp"

#include <optional>

struct lua_State;

namespace tallymesh::contracts {

struct made_types {
  std::vector<field> all;  ///< without names
  std::size_t choices = 0; ///< count_parts of all types together
};

/// Defines the globals of a contract file. Other global names are errors. `types` must outlive
/// the state.
void open_constructors(lua_State* lua, made_types& types);

/// Why a contract cannot use this global name or library function ("string.dump"), with advice;
/// nothing if it can.
std::optional<std::string> unknown_name_of(lua_State* lua, std::string_view name);

/// The type at this stack index, if it is one.
std::optional<field> type_at(lua_State* lua, int at, const made_types& types);

/// The values of one_of and the members that a type has, at any depth.
std::size_t count_parts(const field& type);

/// A letter, then letters, digits and _. Only the names of fields can have capital letters.
bool is_identifier(std::string_view raw, bool field_name);

/// The string at this stack index. Valid while it is on the stack.
std::string_view text_at(lua_State* lua, int at);

/// Shortened, printable and quoted, for messages.
std::string in_quotes(std::string_view raw);
std::string join(const std::vector<std::string>& parts);
/// Valid UTF-8 without control characters, at most `max_bytes` bytes.
std::string printable(std::string text, std::size_t max_bytes);

} // namespace tallymesh::contracts
