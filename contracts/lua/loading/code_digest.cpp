#include "contracts/lua/loading/code_digest.hpp"

#include "contracts/lua/library.hpp"
#include "contracts/lua/loading/code_check.hpp"
#include "contracts/lua/loading/constructors.hpp"

#include <lua.hpp>
#include <map>
#include <set>
#include <variant>

namespace tallymesh::contracts {

namespace {

/// Describes the value on top of the stack. Each function returns false to give up.
class value_describer {
public:
  value_describer(lua_State* lua, std::size_t& budget_bytes)
      : lua_(lua), budget_bytes_(budget_bytes) {}

  bool add_value(int depth) {
    constexpr int max_depth = 32;
    luaL_checkstack(lua_, 8, nullptr);
    if (const auto text = scalar_text()) return add(*text);
    const int type = lua_type(lua_, -1);
    if (depth == max_depth || (type != LUA_TTABLE && type != LUA_TFUNCTION)) return false;
    // A table or function that occurs again, as in a cycle, is described by the number of its
    // first visit. Its address would differ between two versions of the file.
    const auto [numbered, is_new] = seen_.try_emplace(lua_topointer(lua_, -1), seen_.size());
    if (!is_new) return add("seen " + std::to_string(numbered->second));
    return type == LUA_TTABLE ? add_table(depth) : add_function(depth);
  }

  const std::string& text() const { return text_; }

private:
  /// Each part costs at least this. An address has fewer digits, so the budget does not depend
  /// on how many it has in this process.
  static constexpr std::size_t min_part_bytes = 32;

  bool spend(std::size_t size_bytes) {
    const bool fits = size_bytes <= budget_bytes_;
    budget_bytes_ -= std::min(size_bytes, budget_bytes_);
    return fits;
  }

  bool add(std::string_view part) {
    text_.append(std::to_string(part.size())).append(":").append(part);
    return spend(std::max(part.size(), min_part_bytes));
  }

  std::optional<std::string> scalar_text() const {
    if (lua_isnil(lua_, -1)) return "nil";
    if (lua_isboolean(lua_, -1)) return lua_toboolean(lua_, -1) ? "true" : "false";
    if (lua_isinteger(lua_, -1)) return "integer " + std::to_string(lua_tointeger(lua_, -1));
    if (const auto* number = decimal_at(lua_, -1))
      return "decimal " + std::to_string(number->units) + " " + std::to_string(number->scale);
    if (lua_type(lua_, -1) != LUA_TSTRING) return std::nullopt;
    return "string " + std::string(text_at(lua_, -1));
  }

  bool add_table(int depth) {
    push_content(lua_, -1);
    const int content = lua_gettop(lua_);
    // We give up at a key that is neither a text nor an integer. How much of the budget is
    // spent by then depends on the order in which Lua lists the keys. What is left decides
    // whether later functions get a digest, and must be the same at all nodes. So we spend all
    // of it.
    std::set<std::variant<lua_Integer, std::string>> keys;
    for (lua_pushnil(lua_); lua_next(lua_, content) != 0;) {
      lua_pop(lua_, 1);
      const bool is_text = lua_type(lua_, -1) == LUA_TSTRING;
      if (!is_text && !lua_isinteger(lua_, -1)) return spend(SIZE_MAX);
      if (!spend(min_part_bytes + lua_rawlen(lua_, -1))) return false;
      if (is_text)
        keys.emplace(std::string(text_at(lua_, -1)));
      else
        keys.emplace(lua_tointeger(lua_, -1));
    }
    for (const auto& key : keys) {
      if (const auto* text = std::get_if<std::string>(&key))
        lua_pushlstring(lua_, text->data(), text->size());
      else
        lua_pushinteger(lua_, std::get<lua_Integer>(key));
      if (!add_value(depth + 1)) return false;
      lua_rawget(lua_, content);
      if (!add_value(depth + 1)) return false;
      lua_pop(lua_, 1);
    }
    lua_settop(lua_, content - 1);
    return add("end of table");
  }

  bool add_function(int depth) {
    const bool is_library = lua_iscfunction(lua_, -1);
    if (is_library) {
      const auto address = reinterpret_cast<std::uintptr_t>(lua_tocfunction(lua_, -1));
      if (!add("library " + std::to_string(address))) return false;
    } else {
      if (budget_bytes_ == 0) return false;
      const auto dumped = dump_function(lua_);
      if (!spend(dumped.size()) || !add(code_without_place(dumped))) return false;
    }
    for (int i = 1; const char* name = lua_getupvalue(lua_, -1, i); ++i) {
      // The globals are frozen before the file runs, so they are the same for all files.
      const bool is_globals =
          name == std::string_view("_ENV") && lua_istable(lua_, -1) && is_frozen(lua_, -1);
      const bool is_added = is_globals ? add("globals") : add_value(depth + 1);
      if (!is_added) return false;
      lua_pop(lua_, 1);
    }
    return add("end of function");
  }

  lua_State* lua_;
  std::size_t& budget_bytes_;
  std::map<const void*, std::size_t> seen_; ///< tables and functions, numbered
  std::string text_;
};

} // namespace

std::optional<digest> code_digest(lua_State* lua, std::size_t& budget_bytes) {
  const int top = lua_gettop(lua);
  value_describer describer(lua, budget_bytes);
  const bool is_complete = describer.add_value(0);
  lua_settop(lua, top);
  if (!is_complete) return std::nullopt;
  return hash(digest_kind::contract, as_bytes(describer.text()));
}

} // namespace tallymesh::contracts
