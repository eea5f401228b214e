#include "contracts/lua/program_values.hpp"

#include "contracts/lua/library.hpp"
#include "contracts/lua/loading/constructors.hpp"
#include "contracts/lua/sandbox.hpp"
#include "contracts/lua/vm_gas.hpp"
#include "messages/base/limits.hpp"

#include <algorithm>
#include <lua.hpp>

namespace tallymesh::contracts {

static constexpr std::size_t max_value_bytes = 1024 * 1024;
static constexpr std::size_t max_value_entries = 16 * 1024;

static bytes bytes_of(std::string_view text) {
  const auto raw = as_bytes(text);
  return {raw.begin(), raw.end()};
}

// --- into Lua

static void push_given_text(lua_State* lua, std::string_view text) {
  spend_bytes(lua, text.size());
  if (text.find('\0') != std::string_view::npos) sandbox::of(lua).note_zero_byte();
  lua_pushlstring(lua, text.data(), text.size());
}

static void push_list(lua_State* lua, const value_list& list) {
  lua_createtable(lua, static_cast<int>(list.size()), 0);
  spend_entries(lua, list.size());
  for (std::size_t i = 0; i < list.size(); ++i) {
    if (list[i].is_null())
      push_none(lua);
    else
      push_value(lua, list[i]);
    lua_rawseti(lua, -2, static_cast<lua_Integer>(i + 1));
  }
}

void push_row(lua_State* lua, const value_map& row) {
  luaL_checkstack(lua, 4, nullptr);
  lua_createtable(lua, 0, static_cast<int>(row.size()));
  spend_entries(lua, row.size());
  for (const auto& [name, each] : row) {
    lua_pushlstring(lua, name.data(), name.size());
    push_value(lua, each);
    lua_rawset(lua, -3);
  }
}

/// Like push_value, but from an encoded value.
static void push_encoded(lua_State* lua, bytes_view encoded) {
  luaL_checkstack(lua, 4, nullptr);
  switch (kind_of(encoded)) {
  case value_kind<std::monostate>:
    return lua_pushnil(lua);
  case value_kind<bool>:
    return lua_pushboolean(lua, flag_of(encoded));
  case value_kind<std::int64_t>:
    return lua_pushinteger(lua, integer_of(encoded));
  case value_kind<decimal>:
    return push_decimal(lua, decimal_of(encoded));
  default: // a text or bytes; rows have no lists or maps
    return push_given_text(lua, as_text(content_of(encoded)));
  }
}

void push_row(lua_State* lua, const row_view& row) {
  luaL_checkstack(lua, 4, nullptr);
  lua_createtable(lua, 0, static_cast<int>(row.size()));
  spend_entries(lua, row.size());
  for (row_view::cursor at(row); at.at() != nullptr; at.next()) {
    lua_pushlstring(lua, at.at()->name.data(), at.at()->name.size());
    push_encoded(lua, at.at()->encoded);
    lua_rawset(lua, -3);
  }
}

void push_value(lua_State* lua, const value& value) {
  luaL_checkstack(lua, 4, nullptr);
  if (const auto* truth = value.as<bool>())
    lua_pushboolean(lua, *truth);
  else if (const auto* number = value.as<std::int64_t>())
    lua_pushinteger(lua, *number);
  else if (const auto* exact = value.as<decimal>())
    push_decimal(lua, *exact);
  else if (const auto* text = value.as<std::string>())
    push_given_text(lua, *text);
  else if (const auto* raw = value.as<bytes>())
    push_given_text(lua, as_text(*raw));
  else if (const auto* list = value.as<value_list>())
    push_list(lua, *list);
  else if (const auto* map = value.as<value_map>())
    push_row(lua, *map);
  else
    lua_pushnil(lua);
}

void push_rows(lua_State* lua, const std::vector<value_map>& rows) {
  lua_createtable(lua, static_cast<int>(rows.size()), 0);
  spend_entries(lua, rows.size());
  for (std::size_t i = 0; i < rows.size(); ++i) {
    push_row(lua, rows[i]);
    lua_rawseti(lua, -2, static_cast<lua_Integer>(i + 1));
  }
}

// --- out of Lua

/// Where to insert the name to keep the map sorted.
static value_map::iterator insertion_point(value_map& map, std::string_view name) {
  auto at = map.end();
  while (at != map.begin() && std::prev(at)->first > name)
    --at;
  return at;
}

namespace {

/// Converts one value. Limits the total size, since one table can occur in many places.
class lua_value_reader {
public:
  explicit lua_value_reader(lua_State* lua) : lua_(lua) {}

  value take(int at, int depth = 0) {
    switch (lua_type(lua_, at)) {
    case LUA_TNIL:
    case LUA_TNONE:
    case LUA_TLIGHTUSERDATA: // `none`
      return {};
    case LUA_TBOOLEAN:
      return lua_toboolean(lua_, at) != 0;
    case LUA_TNUMBER:
      if (!lua_isinteger(lua_, at))
        raise(lua_, "a number with a fraction is kept inexactly; write decimal(\"12.50\", 2)");
      return std::int64_t{lua_tointeger(lua_, at)};
    case LUA_TSTRING:
      return take_text(text_at(lua_, at));
    case LUA_TTABLE:
      return take_table(at, depth + 1);
    default:
      if (const auto* exact = decimal_at(lua_, at)) return *exact;
      raise(lua_, std::string("a ") + type_word(lua_, at)
                      + " cannot leave the contract; give texts, numbers and tables of them");
    }
  }

  value_map take_map(int at, int depth) {
    // A map must be sorted by name. Inserting each name at its place is fast only for small
    // maps, so further names are appended, and the map is sorted at the end.
    constexpr std::size_t max_small_map = 16;
    value_map map;
    if (depth <= 1) map.reserve(8); // enough for most rows and arguments
    walk(at, depth, [&] {
      if (lua_type(lua_, -2) != LUA_TSTRING)
        raise(lua_, std::string("this table needs names, and has a ") + type_word(lua_, -2)
                        + " as one");
      std::string name(text_at(lua_, -2));
      if (!is_utf8(name)) raise(lua_, "a name in this table is not UTF-8 text");
      count(name.size());
      auto each = take(lua_gettop(lua_), depth);
      map.emplace(map.size() < max_small_map ? insertion_point(map, name) : map.end(),
                  std::move(name), std::move(each));
    });
    if (map.size() > max_small_map)
      std::sort(map.begin(), map.end(),
                [](const auto& a, const auto& b) { return a.first < b.first; });
    return map;
  }

  value_list take_list(int at, int depth) {
    check_depth(depth);
    push_content(lua_, at);
    const int content = lua_gettop(lua_);
    value_list list;
    const auto size = lua_rawlen(lua_, content);
    for (std::size_t i = 1; i <= size; ++i) {
      lua_rawgeti(lua_, content, static_cast<lua_Integer>(i));
      count(0);
      list.push_back(take(lua_gettop(lua_), depth));
      lua_pop(lua_, 1);
    }
    lua_pop(lua_, 1);
    return list;
  }

  /// Refuses names, which `take_list` would leave out. A bound such as {year = 2026} would then
  /// be empty, and so no bound at all.
  value_list take_key(int at) {
    walk(at, 1, [&] {
      if (!lua_isinteger(lua_, -2))
        raise(lua_, "this must be a list without names; write its values in their order");
      const auto position = static_cast<lua_Unsigned>(lua_tointeger(lua_, -2));
      // `walk` has the table below the key and the value.
      if (position == 0 || position > lua_rawlen(lua_, -3))
        raise(lua_, "this list has holes; write its values in their order");
    });
    return take_list(at, 1);
  }

  bool is_list(int at) const {
    push_content(lua_, at);
    const bool list = lua_rawgeti(lua_, -1, 1) != LUA_TNIL;
    lua_pop(lua_, 2);
    return list;
  }

private:
  void check_depth(int depth) const {
    luaL_checkstack(lua_, 8, nullptr);
    if (depth >= max_value_depth) raise(lua_, "tables nest too deeply, or hold themselves");
  }
  /// Charges for one value or name with a text of this size, and enforces the limits.
  void count(std::size_t size) {
    spend_entries(lua_, 1);
    sandbox::of(lua_).spend(lua_, vm_prices.exported_value);
    spend_bytes(lua_, 8 * size); // checking UTF-8 is slower than copying
    bytes_ += size;
    if (++entries_ > max_value_entries || bytes_ > max_value_bytes)
      raise(lua_, "this is too much at once; at most 16384 values and 1 MiB of text");
  }
  value take_text(std::string_view text) {
    count(text.size());
    if (is_utf8(text)) return std::string(text);
    return bytes_of(text);
  }
  template <class F>
  void walk(int at, int depth, F&& visit) {
    check_depth(depth);
    push_content(lua_, at);
    const int content = lua_gettop(lua_);
    sandbox::of(lua_).spend_walk(lua_);
    lua_pushnil(lua_);
    while (lua_next(lua_, content) != 0) {
      visit();
      lua_pop(lua_, 1);
    }
    lua_pop(lua_, 1);
  }
  value take_table(int at, int depth) {
    if (!is_list(at)) return take_map(at, depth);
    // `take_list` reads only up to the length that Lua reports. Counting all keys first shows
    // whether that would leave out any entries.
    std::size_t entries = 0;
    walk(at, depth, [&] {
      ++entries;
      if (!lua_isinteger(lua_, -2)) raise(lua_, "this table has both places and names");
    });
    auto list = take_list(at, depth);
    if (list.size() != entries) raise(lua_, "this list has holes; write none for nothing");
    return list;
  }

  lua_State* lua_;
  std::size_t entries_ = 0, bytes_ = 0;
};

} // namespace

value value_at(lua_State* lua, int at) {
  return lua_value_reader(lua).take(lua_absindex(lua, at));
}

value_map map_argument(lua_State* lua, int number) {
  if (lua_isnoneornil(lua, number)) return {};
  table_argument(lua, number);
  return lua_value_reader(lua).take_map(number, 1);
}

value_list key_argument(lua_State* lua, int number) {
  if (lua_isnoneornil(lua, number)) return {};
  if (lua_type(lua, number) == LUA_TTABLE) return lua_value_reader(lua).take_key(number);
  return {value_at(lua, number)};
}

value_list key_arguments(lua_State* lua, int number) {
  const int last = lua_gettop(lua);
  if (last == number && lua_type(lua, number) == LUA_TTABLE) return key_argument(lua, number);
  if (last < number) raise_argument(lua, number, "the key's values");
  value_list key;
  for (int at = number; at <= last; ++at) {
    if (lua_type(lua, at) == LUA_TTABLE) raise_argument(lua, at, "a value of the key");
    key.push_back(value_at(lua, at));
  }
  return key;
}

// --- bytes

static void make_bytes_of(const field& type, value& given);

static void make_bytes_among(const std::vector<field>& types, value_map& members) {
  for (const auto& type : types) {
    if (type.kind != field_kind::bytes && !type.is_nested()) continue;
    const auto at =
        std::ranges::lower_bound(members, type.name, {}, &value_map::value_type::first);
    if (at != members.end() && at->first == type.name) make_bytes_of(type, at->second);
  }
}

static void make_bytes_of(const field& type, value& given) {
  if (const auto* text = given.as<std::string>(); text && type.kind == field_kind::bytes) {
    given = bytes_of(*text);
  } else if (auto* list = given.as<value_list>(); list && type.kind == field_kind::list) {
    for (auto& each : *list)
      make_bytes_of(type.members.front(), each);
  } else if (auto* record = given.as<value_map>(); record && type.kind == field_kind::record) {
    make_bytes_among(type.members, *record);
  }
}

value_map as_declared(const table* table, value_map row) {
  for (auto& [name, each] : row)
    if (const auto* declared = table == nullptr ? nullptr : table->find_field(name))
      make_bytes_of(*declared, each);
  return row;
}

value_list as_declared(const table* table, value_list key) {
  for (std::size_t i = 0; table != nullptr && i < std::min(key.size(), table->key.size()); ++i)
    make_bytes_of(table->fields[table->key[i]], key[i]);
  return key;
}

value_map row_arguments_as_declared(const table* table, value_map arguments) {
  if (table == nullptr) return arguments;
  for (auto& [name, each] : arguments) {
    if (auto* row = each.as<value_map>(); row && (name == "row" || name == "expect"))
      *row = as_declared(table, std::move(*row));
    if (name != "key") continue;
    if (auto* key = each.as<value_list>())
      *key = as_declared(table, std::move(*key));
    else
      make_bytes_of(table->fields[table->key.front()], each);
  }
  return arguments;
}

value_map arguments_as_declared(const contract* called, std::string_view action_name,
                                value_map arguments) {
  if (called == nullptr) return arguments;
  if (const auto* declared = called->find_action(action_name)) {
    make_bytes_among(declared->params, arguments);
    return arguments;
  }
  const auto* name = find(arguments, "table");
  const auto* text = name == nullptr ? nullptr : name->as<std::string>();
  const auto* table = text == nullptr ? nullptr : called->find_table(*text);
  return row_arguments_as_declared(table, std::move(arguments));
}

} // namespace tallymesh::contracts
