#include "contracts/lua/library.hpp"

#include "contracts/lua/loading/code_check.hpp"
#include "contracts/lua/loading/constructors.hpp"
#include "contracts/lua/sandbox.hpp"
#include "contracts/lua/vm_gas.hpp"

#include "messages/base/result.hpp"

#include <algorithm>
#include <bit>
#include <cstring>
#include <lua.hpp>
#include <set>
#include <vector>

namespace tallymesh::contracts {

// --- for every function of the library

void raise(lua_State* lua, const std::string& message) {
  luaL_where(lua, 1);
  lua_pushlstring(lua, message.data(), message.size());
  lua_concat(lua, 2);
  lua_error(lua);
  std::abort(); // lua_error does not return
}

void raise_argument(lua_State* lua, int number, const char* expected) {
  lua_Debug here{};
  std::string function = "this function";
  if (lua_getstack(lua, 0, &here) != 0 && lua_getinfo(lua, "n", &here) != 0
      && here.name != nullptr)
    function = here.name;
  raise(lua, function + " takes " + expected + " as argument " + std::to_string(number)
                 + ", and got " + type_word(lua, number));
}

void spend_call(lua_State* lua) {
  sandbox::of(lua).spend(lua, vm_prices.library);
  spend_entries(lua, 1); // the call looks up names and metatables
}
void spend_bytes(lua_State* lua, std::size_t count) {
  constexpr std::size_t bytes_per_unit = 8; // vm_prices.byte pays for so many
  sandbox::of(lua).spend(lua, count / bytes_per_unit * vm_prices.byte);
}
void spend_entries(lua_State* lua, std::size_t count) {
  // No run can pay for more, and with more the product could wrap around to a small price.
  constexpr std::size_t max_count = std::size_t{1} << 32;
  auto& box = sandbox::of(lua);
  box.spend(lua, std::min(count, max_count) * (vm_prices.entry + box.look_up_price()));
}

std::string_view text_argument(lua_State* lua, int number) {
  if (lua_type(lua, number) == LUA_TNUMBER && lua_isinteger(lua, number)) {
    // Replaces the number on the stack, so that the string stays valid.
    const auto text = std::to_string(lua_tointeger(lua, number));
    lua_pushlstring(lua, text.data(), text.size());
    lua_replace(lua, number);
  }
  if (lua_type(lua, number) != LUA_TSTRING) raise_argument(lua, number, "a text");
  std::size_t size = 0;
  const char* raw = lua_tolstring(lua, number, &size);
  return {raw, size};
}

std::int64_t whole_argument(lua_State* lua, int number) {
  if (lua_type(lua, number) != LUA_TNUMBER || !lua_isinteger(lua, number))
    raise_argument(lua, number, "a whole number");
  return lua_tointeger(lua, number);
}
std::int64_t whole_argument_or(lua_State* lua, int number, std::int64_t otherwise) {
  return lua_isnoneornil(lua, number) ? otherwise : whole_argument(lua, number);
}
void table_argument(lua_State* lua, int number) {
  if (lua_type(lua, number) != LUA_TTABLE) raise_argument(lua, number, "a table");
}

const char* type_word(lua_State* lua, int at) {
  switch (lua_type(lua, at)) {
  case LUA_TNONE:
    return "nothing";
  case LUA_TNUMBER:
    return lua_isinteger(lua, at) ? "number" : "float";
  case LUA_TLIGHTUSERDATA:
    return "none";
  case LUA_TUSERDATA:
    return decimal_at(lua, at) != nullptr ? "decimal" : "field type";
  default:
    return lua_typename(lua, lua_type(lua, at));
  }
}

std::string text_of(lua_State* lua, int at) {
  switch (lua_type(lua, at)) {
  case LUA_TBOOLEAN:
    return lua_toboolean(lua, at) ? "true" : "false";
  case LUA_TNUMBER:
    if (!lua_isinteger(lua, at))
      raise(lua, "this number has a fraction, which nodes may round apart; use a decimal");
    return std::to_string(lua_tointeger(lua, at));
  case LUA_TSTRING: {
    std::size_t size = 0;
    const char* raw = lua_tolstring(lua, at, &size);
    return {raw, size};
  }
  default:
    if (const auto* number = decimal_at(lua, at)) return number->to_text();
    return type_word(lua, at);
  }
}

void push_none(lua_State* lua) { lua_pushlightuserdata(lua, nullptr); }

// --- frozen tables

static int refuse_change(lua_State* lua) {
  raise(lua, "this table was made when the file was read and cannot change; copy it first");
}

static int frozen_length(lua_State* lua) {
  push_content(lua, 1);
  lua_pushinteger(lua, static_cast<lua_Integer>(lua_rawlen(lua, -1)));
  return 1;
}

// Lua calls __newindex only for keys that a table lacks. So a frozen table is empty, and its
// metatable has the content at index 1. Other tables have no metatable, since contracts cannot
// call setmetatable.
static constexpr int content_index = 1;

bool is_frozen(lua_State* lua, int at) {
  if (lua_type(lua, at) != LUA_TTABLE || lua_getmetatable(lua, at) == 0) return false;
  const bool frozen = lua_rawgeti(lua, -1, content_index) == LUA_TTABLE;
  lua_pop(lua, 2);
  return frozen;
}

void push_content(lua_State* lua, int at) {
  // Our callers go on with Lua's raw functions, which take any value for the address of a
  // table.
  if (lua_type(lua, at) != LUA_TTABLE)
    raise(lua, std::string("expected a table, and got ") + type_word(lua, at));
  luaL_checkstack(lua, 4, nullptr);
  at = lua_absindex(lua, at);
  if (lua_getmetatable(lua, at) != 0) {
    const bool frozen = lua_rawgeti(lua, -1, content_index) == LUA_TTABLE;
    lua_remove(lua, -2);
    if (frozen) return;
    lua_pop(lua, 1);
  }
  lua_pushvalue(lua, at);
}

void freeze(lua_State* lua, int at) {
  if (is_frozen(lua, at)) return;
  luaL_checkstack(lua, 8, nullptr);
  at = lua_absindex(lua, at);
  lua_newtable(lua);
  const int content = lua_gettop(lua);
  // Other values may refer to this table, so it cannot be replaced by a new one. We copy its
  // entries into `content`, and the second loop removes them from the table itself.
  lua_pushnil(lua);
  while (lua_next(lua, at) != 0) {
    lua_pushvalue(lua, -2);
    lua_insert(lua, -2);
    lua_rawset(lua, content);
  }
  lua_pushnil(lua);
  while (lua_next(lua, content) != 0) {
    lua_pop(lua, 1);
    lua_pushvalue(lua, -1);
    lua_pushnil(lua);
    lua_rawset(lua, at);
  }
  // `ctx`, `t` and the globals have a metatable that handles missing names. It moves to the
  // content, where the lookup of a missing name ends up.
  if (lua_getmetatable(lua, at) != 0) lua_setmetatable(lua, content);
  lua_createtable(lua, 1, 3);
  lua_pushvalue(lua, content);
  lua_rawseti(lua, -2, content_index);
  lua_pushvalue(lua, content);
  lua_setfield(lua, -2, "__index");
  lua_pushcfunction(lua, &refuse_change);
  lua_setfield(lua, -2, "__newindex");
  lua_pushcfunction(lua, &frozen_length);
  lua_setfield(lua, -2, "__len");
  lua_setmetatable(lua, at);
  lua_settop(lua, content - 1);
}

// --- freezing what remains after loading

/// "?" is the name under which the file is loaded, and `name_file` replaces it.
[[noreturn]] static void raise_at_line(lua_State* lua, int line, const std::string& message) {
  lua_pushfstring(lua, "?:%d: %s", line, message.c_str());
  lua_error(lua);
  std::abort(); // lua_error does not return
}

static int first_line(lua_State* lua, int at) {
  lua_Debug about{};
  lua_pushvalue(lua, at);
  lua_getinfo(lua, ">S", &about);
  return about.linedefined;
}

/// The upvalues of the function at `at` that hold an integer, or a text such as "12.50". No
/// function that remains after loading may assign to them, so they are constants.
static upvalue_set number_upvalues_of(lua_State* lua, int at) {
  constexpr std::size_t max_number_bytes = 40; // no gas is charged for reading the text
  upvalue_set numbers;
  for (int i = 1; lua_getupvalue(lua, at, i) != nullptr; ++i) {
    const bool is_short_text =
        lua_type(lua, -1) == LUA_TSTRING && lua_rawlen(lua, -1) <= max_number_bytes;
    numbers[static_cast<std::size_t>(i - 1)] =
        lua_isinteger(lua, -1) != 0 || (is_short_text && is_number_text(lua_tostring(lua, -1)));
    lua_pop(lua, 1);
  }
  return numbers;
}

namespace {

/// Visits everything that a value refers to, freezes the tables and checks the functions. A
/// file can nest its tables as deeply as it likes, so this uses a work list instead of
/// recursion.
class freezer {
public:
  freezer(lua_State* lua, const field_name_set& decimal_fields)
      : lua_(lua), decimal_fields_(decimal_fields) {}

  void everything_in(int at) {
    at = lua_absindex(lua_, at);
    lua_newtable(lua_);
    waiting_ = lua_gettop(lua_);
    lua_pushvalue(lua_, at);
    note();
    while (count_ > 0) {
      lua_rawgeti(lua_, waiting_, count_);
      lua_pushnil(lua_);
      lua_rawseti(lua_, waiting_, count_--);
      if (lua_type(lua_, -1) == LUA_TTABLE)
        enter_table();
      else
        enter_function();
      lua_settop(lua_, waiting_);
    }
    lua_pop(lua_, 1);
  }

private:
  /// Pops the value on top and adds it to the work list.
  void note() {
    const int kind = lua_type(lua_, -1);
    if (kind == LUA_TNUMBER && !lua_isinteger(lua_, -1))
      raise_at_line(lua_, line_,
                    "a number with a fraction is kept inexactly; write decimal(\"12.50\", 2)");
    if ((kind == LUA_TTABLE || kind == LUA_TFUNCTION)
        && seen_.insert(lua_topointer(lua_, -1)).second)
      lua_rawseti(lua_, waiting_, ++count_);
    else
      lua_pop(lua_, 1);
  }

  void enter_table() {
    const int table = lua_gettop(lua_);
    freeze(lua_, table);
    push_content(lua_, table);
    lua_pushnil(lua_);
    // Notes the value and the key of each entry. `lua_next` needs the key again, so `note` gets
    // a copy of it.
    while (lua_next(lua_, table + 1) != 0) {
      note();
      lua_pushvalue(lua_, -1);
      note();
    }
  }

  void enter_function() {
    // The iterators of `pairs` and `gmatch` keep their position in an upvalue, which cannot be
    // frozen. They are the only library functions with more than two.
    static constexpr int max_upvalues_without_state = 2;
    const int function = lua_gettop(lua_);
    if (lua_iscfunction(lua_, function)) {
      if (lua_getupvalue(lua_, function, max_upvalues_without_state + 1) != nullptr)
        raise_at_line(lua_, line_, "an iterator cannot be kept; call pairs where you loop");
      return;
    }
    line_ = first_line(lua_, function);
    const auto dumped = dump_function(lua_);
    spend_bytes(lua_, 8 * dumped.size()); // many closures can share a large function
    const auto names = [this](std::string_view name) { return unknown_name_of(lua_, name); };
    if (const auto fault = find_code_fault(dumped, /*outside_variables=*/true, names,
                                           decimal_fields_, number_upvalues_of(lua_, function)))
      raise_at_line(lua_, fault->line, fault->message);
    for (int i = 1; lua_getupvalue(lua_, function, i) != nullptr; ++i)
      note();
  }

  lua_State* lua_;
  const field_name_set& decimal_fields_;
  std::set<const void*> seen_;
  int waiting_ = 0, count_ = 0, line_ = 1;
};

} // namespace

void freeze_deep(lua_State* lua, int at, const field_name_set& decimal_fields) {
  luaL_checkstack(lua, 16, nullptr);
  freezer(lua, decimal_fields).everything_in(at);
}

// --- the order of keys

namespace {

enum class lua_key_kind { integer, string, boolean }; ///< in the order of iteration

struct ordered_key {
  lua_key_kind kind;
  std::int64_t number;
  std::string_view text;

  auto operator<=>(const ordered_key&) const = default;
};

} // namespace

static ordered_key key_at(lua_State* lua, int at) {
  switch (lua_type(lua, at)) {
  case LUA_TNUMBER:
    if (lua_isinteger(lua, at)) return {lua_key_kind::integer, lua_tointeger(lua, at), {}};
    break;
  case LUA_TSTRING: {
    std::size_t size = 0;
    const char* raw = lua_tolstring(lua, at, &size);
    return {lua_key_kind::string, 0, {raw, size}};
  }
  case LUA_TBOOLEAN:
    return {lua_key_kind::boolean, lua_toboolean(lua, at), {}};
  }
  raise(lua, std::string("a table that is listed has whole numbers, texts and booleans as keys;"
                         " this one has a ")
                 + type_word(lua, at));
}

static void push_key(lua_State* lua, const ordered_key& key) {
  if (key.kind == lua_key_kind::integer)
    lua_pushinteger(lua, key.number);
  else if (key.kind == lua_key_kind::string)
    lua_pushlstring(lua, key.text.data(), key.text.size());
  else
    lua_pushboolean(lua, static_cast<int>(key.number));
}

static std::vector<ordered_key> ordered_keys(lua_State* lua, int content) {
  std::vector<ordered_key> keys;
  sandbox::of(lua).spend_walk(lua);
  lua_pushnil(lua);
  while (lua_next(lua, content) != 0) {
    lua_pop(lua, 1);
    spend_entries(lua, 1);
    keys.push_back(key_at(lua, -1));
  }
  // Pays for the sort, in which each key takes part in about log2(n) comparisons. Each of them
  // has a fixed price, and one for the length of a text.
  for (const auto& key : keys)
    spend_bytes(lua, std::bit_width(keys.size()) * (96 + key.text.size() / 4));
  std::sort(keys.begin(), keys.end());
  return keys;
}

void push_ordered_keys(lua_State* lua, int at) {
  luaL_checkstack(lua, 8, nullptr);
  push_content(lua, at);
  const int content = lua_gettop(lua);
  const auto keys = ordered_keys(lua, content);
  lua_createtable(lua, static_cast<int>(keys.size()), 0);
  for (std::size_t i = 0; i < keys.size(); ++i) {
    push_key(lua, keys[i]);
    lua_rawseti(lua, -2, static_cast<lua_Integer>(i + 1));
  }
  lua_remove(lua, content);
}

// Upvalues: the content, its sorted keys, and the number of keys returned. Skips entries that
// were removed during the iteration.
static int next_pair(lua_State* lua) {
  const int content = lua_upvalueindex(1), keys = lua_upvalueindex(2);
  auto at = lua_tointeger(lua, lua_upvalueindex(3));
  while (lua_rawgeti(lua, keys, ++at) != LUA_TNIL) {
    spend_entries(lua, 1);
    lua_pushvalue(lua, -1);
    if (lua_rawget(lua, content) != LUA_TNIL) {
      lua_pushinteger(lua, at);
      lua_replace(lua, lua_upvalueindex(3));
      return 2;
    }
    lua_pop(lua, 2);
  }
  return 1; // the nil after the last key, which ends the loop
}

static int library_pairs(lua_State* lua) {
  spend_call(lua);
  table_argument(lua, 1);
  push_content(lua, 1);
  push_ordered_keys(lua, 1);
  lua_pushinteger(lua, 0);
  lua_pushcclosure(lua, &next_pair, 3);
  return 1;
}

/// Unlike `pairs`, this has no list of sorted keys. So each call searches the whole table for
/// the smallest key after the given one.
static int library_next(lua_State* lua) {
  spend_call(lua);
  table_argument(lua, 1);
  lua_settop(lua, 2);
  push_content(lua, 1);
  const bool from_start = lua_isnil(lua, 2);
  const auto after = from_start ? ordered_key{} : key_at(lua, 2);
  std::optional<ordered_key> smallest;
  sandbox::of(lua).spend_walk(lua);
  lua_pushnil(lua);
  while (lua_next(lua, 3) != 0) {
    lua_pop(lua, 1);
    spend_entries(lua, 1);
    const auto key = key_at(lua, -1);
    spend_bytes(lua, key.text.size());
    if ((from_start || key > after) && (!smallest || key < *smallest)) smallest = key;
  }
  if (!smallest) {
    lua_pushnil(lua);
    return 1;
  }
  push_key(lua, *smallest);
  lua_pushvalue(lua, -1);
  lua_rawget(lua, 3);
  return 2;
}

/// The iterator of `ipairs`. A contract can also call it directly, with any arguments.
static int next_element(lua_State* lua) {
  table_argument(lua, 1);
  const auto previous = whole_argument(lua, 2);
  if (previous == LUA_MAXINTEGER) return 0;
  const auto at = previous + 1;
  spend_entries(lua, 1);
  push_content(lua, 1);
  lua_pushinteger(lua, at);
  return lua_rawgeti(lua, -2, at) == LUA_TNIL ? 1 : 2;
}

static int library_ipairs(lua_State* lua) {
  spend_call(lua);
  table_argument(lua, 1);
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_pushvalue(lua, 1);
  lua_pushinteger(lua, 0);
  return 3;
}

// --- other global functions

static int library_type(lua_State* lua) {
  spend_call(lua);
  if (lua_isnone(lua, 1)) raise_argument(lua, 1, "a value");
  lua_pushstring(lua, type_word(lua, 1));
  return 1;
}

static int library_tostring(lua_State* lua) {
  spend_call(lua);
  if (lua_isnone(lua, 1)) raise_argument(lua, 1, "a value");
  const auto text = text_of(lua, 1);
  spend_bytes(lua, text.size());
  lua_pushlstring(lua, text.data(), text.size());
  return 1;
}

/// Converts "12", "-3" and " 7 "; nothing for other strings.
static std::optional<std::int64_t> whole_number_in(std::string_view text) {
  const auto space = [](char c) { return c == ' ' || (c >= '\t' && c <= '\r'); };
  while (!text.empty() && space(text.front()))
    text.remove_prefix(1);
  while (!text.empty() && space(text.back()))
    text.remove_suffix(1);
  if (const auto number = decimal::from_text(text, 0);
      number && text.find('.') == std::string_view::npos)
    return number->units;
  return std::nullopt;
}

static int library_tonumber(lua_State* lua) {
  spend_call(lua);
  if (!lua_isnoneornil(lua, 2)) raise(lua, "tonumber reads base ten only");
  if (lua_type(lua, 1) == LUA_TNUMBER) {
    lua_pushinteger(lua, whole_argument(lua, 1));
  } else if (lua_type(lua, 1) == LUA_TSTRING) {
    const auto text = text_argument(lua, 1);
    spend_bytes(lua, text.size());
    if (const auto number = whole_number_in(text))
      lua_pushinteger(lua, *number);
    else
      lua_pushnil(lua);
  } else {
    lua_pushnil(lua);
  }
  return 1;
}

static int library_select(lua_State* lua) {
  spend_call(lua);
  const int count = lua_gettop(lua) - 1;
  if (lua_type(lua, 1) == LUA_TSTRING && text_argument(lua, 1) == "#") {
    lua_pushinteger(lua, count);
    return 1;
  }
  auto from = whole_argument(lua, 1);
  if (from < 0) from = count + from + 1;
  if (from < 1) raise_argument(lua, 1, "a place among the arguments");
  spend_entries(lua, static_cast<std::size_t>(count));
  return from > count ? 0 : count - static_cast<int>(from) + 1;
}

static int library_error(lua_State* lua) {
  spend_call(lua);
  lua_settop(lua, 1);
  if (lua_type(lua, 1) == LUA_TSTRING) {
    luaL_where(lua, 1);
    lua_insert(lua, 1);
    lua_concat(lua, 2);
  }
  return lua_error(lua);
}

static int library_assert(lua_State* lua) {
  spend_call(lua);
  if (lua_isnone(lua, 1)) raise_argument(lua, 1, "a value");
  if (lua_toboolean(lua, 1)) return lua_gettop(lua);
  if (lua_type(lua, 2) == LUA_TSTRING) raise(lua, text_of(lua, 2));
  raise(lua, "this should be true");
}

/// Catches errors, but not what stops the whole operation. A lack of memory, or an error while
/// another one is handled, is raised again, too.
static int library_pcall(lua_State* lua) {
  spend_call(lua);
  if (lua_isnone(lua, 1)) raise_argument(lua, 1, "a function");
  lua_pushcfunction(lua, &sandbox::charge_unwinding);
  lua_insert(lua, 1);
  const int status = lua_pcall(lua, lua_gettop(lua) - 2, LUA_MULTRET, 1);
  lua_remove(lua, 1);
  // A negative status means a C++ exception, after which the state is undefined.
  TALLYMESH_INVARIANT(status >= LUA_OK);
  auto& box = sandbox::of(lua);
  // In a sealed run, the noted reason lasts until the end of the run (sandbox.hpp). `reading()`
  // means that the file is still being loaded, and the error is then only raised again.
  if (status == LUA_ERRMEM && !box.reading()) box.note_memory_error();
  if (box.stopped() != stop_reason::none || status == LUA_ERRMEM || status == LUA_ERRERR) {
    if (lua_gettop(lua) == 0) lua_pushnil(lua); // an error needs a value
    return lua_error(lua);
  }
  if (status != LUA_OK) box.spend(lua, box.error_price());
  lua_pushboolean(lua, status == LUA_OK);
  lua_insert(lua, 1);
  return lua_gettop(lua);
}

// --- math

static int extreme(lua_State* lua, bool greatest) {
  spend_call(lua);
  const int count = lua_gettop(lua);
  spend_entries(lua, static_cast<std::size_t>(count));
  int best = 1;
  // Argument 1 is checked even if it is missing, so that a call without arguments fails.
  for (int i = 1; i <= count || i == 1; ++i) {
    if (decimal_at(lua, i) == nullptr) whole_argument(lua, i);
    if (greatest ? lua_compare(lua, best, i, LUA_OPLT) : lua_compare(lua, i, best, LUA_OPLT))
      best = i;
  }
  lua_pushvalue(lua, best);
  return 1;
}
static int math_max(lua_State* lua) { return extreme(lua, /*greatest=*/true); }
static int math_min(lua_State* lua) { return extreme(lua, /*greatest=*/false); }

static int math_abs(lua_State* lua) {
  spend_call(lua);
  if (const auto* exact = decimal_at(lua, 1)) {
    if (exact->units == LUA_MININTEGER) raise(lua, "this number is too large");
    push_decimal(lua, {exact->units < 0 ? -exact->units : exact->units, exact->scale});
    return 1;
  }
  const auto number = whole_argument(lua, 1);
  if (number == LUA_MININTEGER) raise(lua, "this number is too large");
  lua_pushinteger(lua, number < 0 ? -number : number);
  return 1;
}

static int math_tointeger(lua_State* lua) {
  spend_call(lua);
  if (lua_type(lua, 1) == LUA_TNUMBER && lua_isinteger(lua, 1)) {
    lua_settop(lua, 1);
    return 1;
  }
  if (const auto* exact = decimal_at(lua, 1)) {
    std::int64_t units = exact->units;
    int scale = exact->scale;
    for (; scale > 0 && units % 10 == 0; --scale)
      units /= 10;
    if (scale == 0) {
      lua_pushinteger(lua, units);
      return 1;
    }
  }
  lua_pushnil(lua);
  return 1;
}

void add_functions(lua_State* lua, const luaL_Reg* functions) {
  // With an upvalue, the function is an object in the arena, whose address is the same on all
  // nodes. A plain C function would be hashed by its address in the program.
  for (; functions->name != nullptr; ++functions) {
    lua_pushboolean(lua, 1);
    lua_pushcclosure(lua, functions->func, 1);
    lua_setfield(lua, -2, functions->name);
  }
}

void open_library(lua_State* lua) {
  static constexpr luaL_Reg base[] = {
      {"type", &library_type},         {"tostring", &library_tostring},
      {"tonumber", &library_tonumber}, {"select", &library_select},
      {"error", &library_error},       {"assert", &library_assert},
      {"pcall", &library_pcall},       {"pairs", &library_pairs},
      {"next", &library_next},         {nullptr, nullptr}};
  static constexpr luaL_Reg math[] = {{"max", &math_max},
                                      {"min", &math_min},
                                      {"abs", &math_abs},
                                      {"tointeger", &math_tointeger},
                                      {nullptr, nullptr}};
  add_functions(lua, base);
  // The iterator gets an unused upvalue for the reason given in `add_functions`, and is itself
  // the upvalue of `ipairs`.
  lua_pushboolean(lua, 1);
  lua_pushcclosure(lua, &next_element, 1);
  lua_pushcclosure(lua, &library_ipairs, 1);
  lua_setfield(lua, -2, "ipairs");
  push_none(lua);
  lua_setfield(lua, -2, "none");
  lua_newtable(lua);
  add_functions(lua, math);
  lua_pushinteger(lua, LUA_MAXINTEGER);
  lua_setfield(lua, -2, "maxinteger");
  lua_pushinteger(lua, LUA_MININTEGER);
  lua_setfield(lua, -2, "mininteger");
  freeze(lua, -1);
  lua_setfield(lua, -2, "math");
  open_decimals(lua);
  open_table_library(lua);
  open_string_library(lua);
}

} // namespace tallymesh::contracts
