#include "contracts/lua/loading/constructors.hpp"

#include "contracts/lua/library.hpp"
#include "contracts/lua/sandbox.hpp"
#include "contracts/lua/vm_gas.hpp"
#include "contracts/rows/dates.hpp"
#include "messages/encoding/value.hpp"

#include <algorithm>
#include <limits>
#include <lua.hpp>

namespace tallymesh::contracts {

static constexpr char type_metatable[] = "field type"; // appears in Lua's error messages
static constexpr std::int64_t int64_min = std::numeric_limits<std::int64_t>::min();
static constexpr std::int64_t int64_max = std::numeric_limits<std::int64_t>::max();
static constexpr std::int64_t max_length = limits::max_operation_bytes;
static constexpr std::size_t max_types = 2 * max_fields_in_all;

// --- text for messages

std::string join(const std::vector<std::string>& parts) {
  std::string text;
  for (const auto& part : parts)
    text += (text.empty() ? "" : ", ") + part;
  return text;
}

// Lua's messages can quote input that is not UTF-8. Shortening a valid text can also split its
// last character, so the loop removes up to three bytes of that.
std::string printable(std::string text, std::size_t max_bytes) {
  if (text.size() > max_bytes) {
    text.resize(max_bytes);
    for (int i = 0; i < 3 && !is_utf8(text); ++i)
      text.pop_back();
  }
  const bool broken = !is_utf8(text);
  for (auto& c : text) {
    const auto raw = static_cast<unsigned char>(c);
    if (raw == '\n' || raw == '\t')
      c = ' ';
    else if (raw < 0x20 || raw == 0x7F || (broken && raw >= 0x80))
      c = '?';
  }
  return text;
}

std::string in_quotes(std::string_view raw) {
  const bool cut = raw.size() > limits::max_name_bytes;
  // The first cut only avoids copying a long text. It keeps a whole character more than is
  // shown, so that `printable` makes the last cut, and does not split one.
  return '"'
         + printable(std::string(raw.substr(0, limits::max_name_bytes + 4)),
                     limits::max_name_bytes)
         + (cut ? "…\"" : "\"");
}

bool is_identifier(std::string_view raw, bool field_name) {
  const auto lower = [](char c) { return c >= 'a' && c <= 'z'; };
  const auto upper = [&](char c) { return field_name && c >= 'A' && c <= 'Z'; };
  if (raw.empty() || raw.size() > limits::max_name_bytes) return false;
  if (!lower(raw[0]) && !upper(raw[0])) return false;
  return std::all_of(raw.begin(), raw.end(), [&](char c) {
    return lower(c) || upper(c) || (c >= '0' && c <= '9') || c == '_';
  });
}

[[noreturn]] static void fail_at_line(lua_State* lua, const std::string& message) {
  luaL_error(lua, "%s", message.c_str());
  std::abort(); // luaL_error does not return
}

// --- constructors of types

static made_types& types_of(lua_State* lua) {
  return *static_cast<made_types*>(lua_touserdata(lua, lua_upvalueindex(1)));
}

std::string_view text_at(lua_State* lua, int at) {
  std::size_t size = 0;
  const char* raw = lua_tolstring(lua, at, &size);
  return {raw, size};
}

/// Types can only be created while the file is loaded. They are kept outside the sandbox's
/// memory, and gas does not pay for them.
static void check_reading(lua_State* lua) {
  if (!sandbox::of(lua).reading())
    fail_at_line(lua, "types are made when the file is read; make this one before return");
}

std::size_t count_parts(const field& type) {
  auto count = type.choices.size();
  for (const auto& member : type.members)
    count += 1 + count_parts(member);
  return count;
}

static void check_parts(lua_State* lua, std::size_t count) {
  if (count > max_choices_in_all)
    fail_at_line(lua, "the file's one_of types have too many values in all, or its records too "
                      "many members; keep such values in a table");
}

static int make_type(lua_State* lua, field field) {
  auto& types = types_of(lua);
  // Types are outside the sandbox's memory, so they have their own limits.
  if (types.all.size() == max_types)
    fail_at_line(lua, "the file makes too many types; make one and use it for several fields");
  types.choices += count_parts(field);
  check_parts(lua, types.choices);
  // Lua gets only the position of the type in `types.all`, which `type_at` looks up.
  const auto number = static_cast<std::uint32_t>(types.all.size());
  types.all.push_back(std::move(field));
  *static_cast<std::uint32_t*>(lua_newuserdatauv(lua, sizeof number, 0)) = number;
  luaL_setmetatable(lua, type_metatable);
  return 1;
}

/// Checks that the argument is one table with names from `allowed`.
static void check_options(lua_State* lua, const char* constructor,
                          const std::vector<std::string>& allowed, const char* example,
                          bool list_too = false) {
  check_reading(lua);
  if (lua_gettop(lua) != 1 || !lua_istable(lua, 1))
    fail_at_line(lua,
                 std::string(constructor) + " takes its options in braces: write " + example);
  lua_pushnil(lua);
  while (lua_next(lua, 1) != 0) {
    lua_pop(lua, 1);
    spend_bytes(lua, 8);
    if (lua_type(lua, -1) == LUA_TSTRING) {
      const auto name = text_at(lua, -1);
      if (std::find(allowed.begin(), allowed.end(), name) == allowed.end())
        fail_at_line(lua, std::string(constructor) + " has no option " + in_quotes(name)
                              + "; it takes " + join(allowed));
    } else if (!list_too) {
      fail_at_line(lua,
                   std::string(constructor) + " takes named options only: write " + example);
    }
  }
}

static std::optional<std::int64_t> whole_number_option(lua_State* lua, const char* name) {
  lua_getfield(lua, 1, name);
  if (lua_isnil(lua, -1)) {
    lua_pop(lua, 1);
    return std::nullopt;
  }
  if (!lua_isinteger(lua, -1))
    fail_at_line(lua, std::string(name) + " must be a whole number, such as " + name + "=10");
  const auto number = lua_tointeger(lua, -1);
  lua_pop(lua, 1);
  return number;
}

static bool optional_option(lua_State* lua) {
  lua_getfield(lua, 1, "optional");
  if (!lua_isnil(lua, -1) && !lua_isboolean(lua, -1))
    fail_at_line(lua, "optional must be true or false");
  const bool enabled = lua_toboolean(lua, -1);
  lua_pop(lua, 1);
  return enabled;
}

/// Reads the limits of text{max=…} and bytes{max=…}.
static int make_sized(lua_State* lua, field_kind kind, const char* constructor,
                      const char* example) {
  check_options(lua, constructor, {"max", "min", "optional"}, example);
  field field{.kind = kind, .optional = optional_option(lua)};
  const auto max = whole_number_option(lua, "max");
  if (!max)
    fail_at_line(lua, std::string(constructor) + " needs a greatest length: write " + example);
  field.max = *max;
  field.min = whole_number_option(lua, "min").value_or(0);
  if (field.min < 0 || field.max < 1 || field.max > max_length || field.min > field.max)
    fail_at_line(lua, std::string(constructor) + " needs 0 <= min <= max and 1 <= max <= "
                          + std::to_string(max_length));
  return make_type(lua, std::move(field));
}

static int make_text(lua_State* lua) {
  return make_sized(lua, field_kind::text, "text", "text{max=64}");
}
static int make_bytes(lua_State* lua) {
  return make_sized(lua, field_kind::bytes, "bytes", "bytes{max=64}");
}

static int make_json(lua_State* lua) {
  return make_sized(lua, field_kind::json, "json", "json{max=1000}");
}

/// Reads an option whose value is a name. Returns an empty text if the option is left out.
static std::string name_option(lua_State* lua, const char* option, const char* example) {
  std::string name;
  if (lua_getfield(lua, 1, option) != LUA_TNIL) {
    if (lua_type(lua, -1) != LUA_TSTRING
        || !is_identifier(text_at(lua, -1), /*field_name=*/true))
      fail_at_line(lua, std::string(option) + " takes a name of letters, digits and _: write "
                            + example);
    name = text_at(lua, -1);
  }
  lua_pop(lua, 1);
  return name;
}

static void read_currency(lua_State* lua, field& amount) {
  amount.currency = name_option(lua, "currency", "currency=\"CNY\"");
  amount.currency_in = name_option(lua, "currency_in", "currency_in=\"currency\"");
  if (!amount.currency.empty() && !amount.currency_in.empty())
    fail_at_line(lua, "an amount has either currency or currency_in; take one out");
}

static int make_int64(lua_State* lua) {
  check_options(lua, "int64", {"min", "max", "optional", "currency", "currency_in"},
                "int64{min=0}");
  field field{.kind = field_kind::int64, .optional = optional_option(lua)};
  read_currency(lua, field);
  field.min = whole_number_option(lua, "min").value_or(int64_min);
  field.max = whole_number_option(lua, "max").value_or(int64_max);
  if (field.min > field.max) fail_at_line(lua, "int64 needs min <= max");
  return make_type(lua, std::move(field));
}

/// Makes a type that has no options of its own.
static int make_plain(lua_State* lua, field_kind kind, const char* constructor,
                      const char* example) {
  check_options(lua, constructor, {"optional"}, example);
  return make_type(lua, {.kind = kind, .optional = optional_option(lua)});
}

static int make_bool(lua_State* lua) {
  return make_plain(lua, field_kind::boolean, "bool", "bool{}");
}
static int make_date(lua_State* lua) {
  return make_plain(lua, field_kind::date, "date", "date{}");
}

static int make_local_datetime(lua_State* lua) {
  return make_plain(lua, field_kind::local_datetime, "local_datetime", "local_datetime{}");
}

static int make_float32(lua_State* lua) {
  return make_plain(lua, field_kind::float32, "float32", "float32{}");
}

static int make_float64(lua_State* lua) {
  return make_plain(lua, field_kind::float64, "float64", "float64{}");
}

static int make_uuid(lua_State* lua) {
  return make_plain(lua, field_kind::uuid, "uuid", "uuid{}");
}

/// The function datetime(ctx.time), which returns a text.
static int make_datetime_value(lua_State* lua) {
  spend_call(lua);
  const auto ms = whole_argument(lua, 1);
  if (ms < min_datetime_ms || ms > max_datetime_ms)
    raise(lua, "datetime takes milliseconds since 1970, and only times of the years 1 to 9999");
  sandbox::of(lua).spend(lua, 2 * vm_prices.formatted);
  const auto text = microseconds_text(ms * 1000);
  lua_pushlstring(lua, text.data(), text.size());
  return 1;
}
static int make_datetime(lua_State* lua) {
  // datetime{} is a type, datetime(ctx.time) a value.
  if (lua_gettop(lua) > 0 && !lua_istable(lua, 1)) return make_datetime_value(lua);
  check_options(lua, "datetime", {"optional"}, "datetime{}");
  return make_type(lua, {.kind = field_kind::datetime, .optional = optional_option(lua)});
}

/// Reads a limit of a decimal: a whole number, or a text such as "0.05". The Lua number 0.05 is
/// refused, since it is only approximate.
static std::optional<std::int64_t> decimal_option(lua_State* lua, const char* name,
                                                  const field& type) {
  const auto scale = type.scale;
  lua_getfield(lua, 1, name);
  std::optional<decimal> limit;
  if (lua_isnil(lua, -1)) {
    lua_pop(lua, 1);
    return std::nullopt;
  }
  if (type.kind == field_kind::long_decimal)
    fail_at_line(lua, "a decimal of more than 18 digits has no min and max");
  if (lua_isinteger(lua, -1))
    limit = decimal::from_text(std::to_string(lua_tointeger(lua, -1)), scale);
  else if (lua_type(lua, -1) == LUA_TSTRING)
    limit = decimal::from_text(text_at(lua, -1), scale);
  else
    fail_at_line(lua, std::string(name) + " of a decimal is a whole number or a text: write "
                          + name + "=10 or " + name + "=\"0.05\"");
  if (!limit)
    fail_at_line(lua, std::string(name) + " is not a number with at most "
                          + std::to_string(scale) + " decimals that fits into 64 bits");
  lua_pop(lua, 1);
  return limit->units;
}

static int make_decimal(lua_State* lua) {
  // decimal{scale=2} is a type, decimal("12.50", 2) a value.
  if (lua_gettop(lua) > 0 && !lua_istable(lua, 1)) return make_decimal_value(lua);
  check_options(lua, "decimal",
                {"scale", "precision", "min", "max", "optional", "currency", "currency_in"},
                "decimal{scale=2, min=0}");
  const auto scale = whole_number_option(lua, "scale"),
             precision = whole_number_option(lua, "precision");
  if (precision && (*precision < 1 || *precision > max_long_digits))
    fail_at_line(lua, "the precision of decimal is the number of all its digits, from 1 to 38");
  if (const auto max_scale = precision.value_or(decimal::max_scale);
      !scale || *scale < 0 || *scale > max_scale)
    fail_at_line(lua, "decimal needs a scale from 0 to " + std::to_string(max_scale)
                          + ", the number of decimals: write decimal{scale=2}");
  auto field = precision ? decimal_field(static_cast<int>(*precision), static_cast<int>(*scale))
                         : contracts::field{.kind = field_kind::decimal,
                                            .scale = static_cast<std::uint8_t>(*scale),
                                            .min = int64_min,
                                            .max = int64_max};
  field.optional = optional_option(lua);
  read_currency(lua, field);
  const auto min = decimal_option(lua, "min", field), max = decimal_option(lua, "max", field);
  field.min = std::max(field.min, min.value_or(field.min));
  field.max = std::min(field.max, max.value_or(field.max));
  if (field.min > field.max) fail_at_line(lua, "decimal needs min <= max");
  return make_type(lua, std::move(field));
}

static int make_one_of(lua_State* lua) {
  static constexpr char example[] = "one_of{\"new\", \"done\"}";
  check_options(lua, "one_of", {"optional"}, example, /*list_too=*/true);
  field field{.kind = field_kind::one_of, .optional = optional_option(lua)};
  const auto count = lua_rawlen(lua, 1);
  if (count == 0 || count > max_choices)
    fail_at_line(lua, std::string("one_of takes 1 to 256 texts: write ") + example);
  for (std::size_t i = 1; i <= count; ++i) {
    lua_rawgeti(lua, 1, static_cast<lua_Integer>(i));
    if (lua_type(lua, -1) != LUA_TSTRING)
      fail_at_line(lua, std::string("one_of takes texts only: write ") + example);
    const auto choice = text_at(lua, -1);
    if (choice.empty() || choice.size() > limits::max_name_bytes || !is_utf8(choice))
      fail_at_line(lua, "a text of one_of has 1 to 64 bytes of UTF-8");
    spend_bytes(lua, 8 * field.choices.size());
    if (std::find(field.choices.begin(), field.choices.end(), choice) != field.choices.end())
      fail_at_line(lua, "one_of names " + in_quotes(choice) + " twice; take one out");
    field.choices.emplace_back(choice);
    lua_pop(lua, 1);
  }
  return make_type(lua, std::move(field));
}

std::optional<field> type_at(lua_State* lua, int at, const made_types& types) {
  if (const void* boxed = luaL_testudata(lua, at, type_metatable))
    return types.all[*static_cast<const std::uint32_t*>(boxed)];
  // These types need no options, so a file may write `bool` for `bool{}`. The value is then the
  // constructor itself.
  const auto function = lua_tocfunction(lua, at);
  if (function == &make_bool) return field{.kind = field_kind::boolean};
  if (function == &make_date) return field{.kind = field_kind::date};
  if (function == &make_datetime) return field{.kind = field_kind::datetime};
  if (function == &make_local_datetime) return field{.kind = field_kind::local_datetime};
  if (function == &make_float32) return field{.kind = field_kind::float32};
  if (function == &make_float64) return field{.kind = field_kind::float64};
  if (function == &make_uuid) return field{.kind = field_kind::uuid};
  if (function == &make_int64)
    return field{.kind = field_kind::int64, .min = int64_min, .max = int64_max};
  return std::nullopt;
}

/// Returns a table with the two arguments under these names.
static int make_entry(lua_State* lua, const char* first, const char* second) {
  lua_settop(lua, 2);
  lua_createtable(lua, 0, 2);
  lua_insert(lua, 1);
  lua_setfield(lua, 1, second);
  lua_setfield(lua, 1, first);
  return 1;
}

static int make_encrypted(lua_State* lua) {
  check_reading(lua);
  // We only need to know whether this is a type. `type_at` would copy one that a constructor
  // has made, which can be large, so it is asked only about bare words such as `bool`.
  const bool is_type =
      luaL_testudata(lua, 1, type_metatable) != nullptr || type_at(lua, 1, types_of(lua));
  if (lua_gettop(lua) != 2 || !is_type || !lua_istable(lua, 2))
    fail_at_line(lua, "encrypted takes a type, and the parties that can read it: write "
                      "encrypted(text{max=20}, { \"hq\" })");
  return make_entry(lua, "encrypted", "readers");
}

static int make_encrypted_for(lua_State* lua) {
  check_reading(lua);
  if (lua_gettop(lua) != 2 || lua_type(lua, 1) != LUA_TSTRING
      || lua_type(lua, 2) != LUA_TSTRING)
    fail_at_line(lua, "encrypted_for takes a table and its field: write "
                      "encrypted_for(\"customers\", \"phone\")");
  return make_entry(lua, "encrypted_for", "field");
}

static bool is_encrypted_at(lua_State* lua, int at) {
  if (!lua_istable(lua, at)) return false;
  const bool is_field = lua_getfield(lua, at, "encrypted") != LUA_TNIL,
             is_param = lua_getfield(lua, at, "encrypted_for") != LUA_TNIL;
  lua_pop(lua, 2);
  return is_field || is_param;
}

static int make_optional(lua_State* lua) {
  check_reading(lua);
  // encrypted(…) is a plain table and no type yet, so it is wrapped as { optional = … } for the
  // parser. There is no second argument, so the empty name gets no entry.
  if (lua_gettop(lua) == 1 && is_encrypted_at(lua, 1)) return make_entry(lua, "optional", "");
  auto field = lua_gettop(lua) == 1 ? type_at(lua, 1, types_of(lua)) : std::nullopt;
  if (!field) fail_at_line(lua, "optional takes one type: write optional(text{max=64})");
  field->optional = true;
  return make_type(lua, std::move(*field));
}

static std::size_t depth_of(const field& type) {
  std::size_t depth = 0;
  for (const auto& member : type.members)
    depth = std::max(depth, 1 + depth_of(member));
  return depth;
}

static int make_nested(lua_State* lua, field type) {
  if (depth_of(type) > max_type_depth)
    fail_at_line(lua, "lists and records can be nested at most 4 deep");
  return make_type(lua, std::move(type));
}

static int make_list(lua_State* lua) {
  static constexpr char example[] = "list{ text{max=32}, max=100 }";
  check_options(lua, "list", {"max", "min", "optional"}, example, /*list_too=*/true);
  field list{.kind = field_kind::list, .optional = optional_option(lua)};
  lua_rawgeti(lua, 1, 1);
  auto element = type_at(lua, -1, types_of(lua));
  if (!element || lua_rawlen(lua, 1) != 1)
    fail_at_line(lua, std::string("list takes one type, of its elements: write ") + example);
  if (element->optional || element->kind == field_kind::list)
    fail_at_line(lua, "the elements of a list cannot be optional or lists; use a record");
  list.max = whole_number_option(lua, "max").value_or(0);
  list.min = whole_number_option(lua, "min").value_or(0);
  if (list.min < 0 || list.max < std::max<std::int64_t>(1, list.min)
      || std::cmp_greater(list.max, max_list_elements))
    fail_at_line(lua, std::string("list needs 0 <= min <= max and 1 <= max <= 10000: write ")
                          + example);
  list.members.push_back(std::move(*element));
  return make_nested(lua, std::move(list));
}

static int make_record(lua_State* lua) {
  static constexpr char advice[] = "record takes 1 to 256 fields with their types: write "
                                   "record{ product = text{max=32}, quantity = int64 }";
  check_reading(lua);
  if (lua_gettop(lua) != 1 || !lua_istable(lua, 1)) fail_at_line(lua, advice);
  field record{.kind = field_kind::record};
  std::size_t parts = 0;
  for (lua_pushnil(lua); lua_next(lua, 1) != 0; lua_pop(lua, 1)) {
    auto member = type_at(lua, -1, types_of(lua));
    if (!member || lua_type(lua, -2) != LUA_TSTRING
        || !is_identifier(text_at(lua, -2), /*field_name=*/true)
        || record.members.size() == max_fields)
      fail_at_line(lua, advice);
    parts += 1 + count_parts(*member);
    check_parts(lua, parts); // before more is copied
    member->name = text_at(lua, -2);
    record.members.push_back(std::move(*member));
  }
  if (record.members.empty()) fail_at_line(lua, advice);
  std::ranges::sort(record.members, {}, &field::name);
  return make_nested(lua, std::move(record));
}

// --- entries of rights

static int make_party_in(lua_State* lua) {
  check_reading(lua);
  const int count = lua_gettop(lua);
  if (lua_type(lua, 1) != LUA_TSTRING || count > 2 || (count == 2 && !lua_istable(lua, 2)))
    fail_at_line(lua,
                 "party_in takes the name of a field, and perhaps the party for each value: "
                 "write party_in(\"province\", { [\"37\"] = \"sd\" })");
  return make_entry(lua, "party_in", "parties");
}

static int make_role(lua_State* lua) {
  check_reading(lua);
  if (lua_gettop(lua) != 2 || lua_type(lua, 1) != LUA_TSTRING || lua_isnil(lua, 2))
    fail_at_line(lua, "role takes the name of the role, and whose accounts are meant: write "
                      "role(\"clerk\", \"level2\")");
  return make_entry(lua, "role", "of");
}

// --- the names that a file sees

static std::string advice_for(std::string_view name) {
  static constexpr std::pair<std::string_view, std::string_view> words[] = {
      {"str", "text{max=64}"},
      {"varchar", "text{max=64}"},
      {"char", "text{max=64}"},
      {"integer", "int64{}"},
      {"int", "int64{}"},
      {"int32", "int64{}"},
      {"number", "int64{} or decimal{scale=2}"},
      {"float", "decimal{scale=2}, or float64 for measurements"},
      {"double", "decimal{scale=2}, or float64 for measurements"},
      {"numeric", "decimal{scale=2}"},
      {"boolean", "bool{}"},
      {"blob", "bytes{max=64}"},
      {"binary", "bytes{max=64}"},
      {"enum", "one_of{\"a\", \"b\"}"},
      {"choice", "one_of{\"a\", \"b\"}"},
      {"timestamp", "datetime{}"},
      {"array", "list{ text{max=32}, max=100 }"},
      {"print", "error(text) where a person must see it: an action prints nothing"},
      {"os", "ctx.time, the block's time in milliseconds"},
      {"io", "ctx.get: a contract sees tables only"},
      {"setmetatable", "plain tables and functions"},
      {"require", "the functions into this file"},
      {"rawget", "table[key]"},
      {"rawset", "table[key] = value"},
      {"rawequal", "a == b"},
      {"rawlen", "#table"}};
  for (const auto& [wrong, right] : words)
    if (wrong == name) return "write " + std::string(right);
  return "a contract has text, int64, decimal, bool, bytes, one_of, date, datetime and "
         "optional, and the other types and the library that CONTRACTS.md lists";
}

static std::string no_such_name(std::string_view name) {
  return "there is no " + in_quotes(name) + "; " + advice_for(name.substr(0, name.find('.')));
}

/// With more than 32 globals, each instruction would cost more gas (`free_entries`). So these
/// are behind __index.
static constexpr luaL_Reg further_constructors[] = {{"local_datetime", &make_local_datetime},
                                                    {"float32", &make_float32},
                                                    {"float64", &make_float64},
                                                    {"uuid", &make_uuid},
                                                    {"json", &make_json},
                                                    {nullptr, nullptr}};

static int further_name(lua_State* lua) {
  lua_pushvalue(lua, 2);
  if (lua_gettable(lua, lua_upvalueindex(1)) != LUA_TNIL) return 1;
  const auto name = lua_type(lua, 2) == LUA_TSTRING ? text_at(lua, 2) : "?";
  fail_at_line(lua, no_such_name(name));
}

/// Pushes the field with this name of the table at the top, which may be frozen. It leaves one
/// more value below the field, so the caller must restore the stack.
static void enter(lua_State* lua, std::string_view name) {
  push_content(lua, -1);
  lua_pushlstring(lua, name.data(), name.size());
  lua_rawget(lua, -2);
}

std::optional<std::string> unknown_name_of(lua_State* lua, std::string_view name) {
  luaL_checkstack(lua, 8, nullptr);
  const int before = lua_gettop(lua);
  const auto dot = name.find('.');
  lua_pushglobaltable(lua);
  enter(lua, name.substr(0, dot));
  if (dot != name.npos && lua_istable(lua, -1)) enter(lua, name.substr(dot + 1));
  const bool is_defined = !lua_isnil(lua, -1);
  lua_settop(lua, before);
  const auto is_named = [&](const luaL_Reg& each) {
    return each.name && each.name == name.substr(0, dot);
  };
  if (is_defined || std::ranges::any_of(further_constructors, is_named)) return std::nullopt;
  return no_such_name(name.substr(0, 128));
}

static int refuse_global(lua_State* lua) {
  const std::string name(lua_type(lua, 2) == LUA_TSTRING ? text_at(lua, 2).substr(0, 64)
                                                         : "name");
  fail_at_line(lua, in_quotes(name) + " would be a global; write local before it");
}

void open_constructors(lua_State* lua, made_types& types) {
  static constexpr luaL_Reg constructors[] = {{"text", &make_text},
                                              {"int64", &make_int64},
                                              {"decimal", &make_decimal},
                                              {"bool", &make_bool},
                                              {"bytes", &make_bytes},
                                              {"one_of", &make_one_of},
                                              {"date", &make_date},
                                              {"datetime", &make_datetime},
                                              {"optional", &make_optional},
                                              {"list", &make_list},
                                              {"record", &make_record},
                                              {"party_in", &make_party_in},
                                              {"role", &make_role},
                                              {"encrypted", &make_encrypted},
                                              {"encrypted_for", &make_encrypted_for},
                                              {nullptr, nullptr}};
  luaL_newmetatable(lua, type_metatable);
  lua_pop(lua, 1);
  lua_pushglobaltable(lua);
  lua_pushlightuserdata(lua, &types);
  luaL_setfuncs(lua, constructors, 1);
  open_library(lua);
  // Names that the globals lack go to `further_name`, with a table of the further constructors.
  lua_createtable(lua, 0, 1);
  lua_newtable(lua);
  lua_pushlightuserdata(lua, &types);
  luaL_setfuncs(lua, further_constructors, 1);
  lua_pushcclosure(lua, &further_name, 1);
  lua_setfield(lua, -2, "__index");
  lua_setmetatable(lua, -2);
  freeze(lua, -1);
  // `freeze` has given the globals a new metatable. An assignment to a global is usually a
  // forgotten `local`, so it gets a message of its own.
  lua_getmetatable(lua, -1);
  lua_pushcfunction(lua, &refuse_global);
  lua_setfield(lua, -2, "__newindex");
  lua_pop(lua, 2);
}

} // namespace tallymesh::contracts
