// Decimals as immutable Lua values. Overflow raises an error.
#include "contracts/lua/library.hpp"
#include "contracts/lua/sandbox.hpp"

#include <algorithm>
#include <lua.hpp>
#include <new>

namespace tallymesh::contracts {

static constexpr char decimal_metatable[] = "decimal";
__extension__ using wide = __int128;

void push_decimal(lua_State* lua, decimal number) {
  static_assert(std::is_trivially_destructible_v<decimal>);
  new (lua_newuserdatauv(lua, sizeof number, 0)) decimal(number);
  luaL_setmetatable(lua, decimal_metatable);
}

const decimal* decimal_at(lua_State* lua, int at) {
  if (lua_type(lua, at) != LUA_TUSERDATA) return nullptr;
  if (lua_getmetatable(lua, at) == 0) return nullptr;
  const bool is_decimal = lua_topointer(lua, -1) == sandbox::of(lua).decimal_metatable;
  lua_pop(lua, 1);
  return is_decimal ? static_cast<const decimal*>(lua_touserdata(lua, at)) : nullptr;
}

static wide power_of_ten(int exponent) {
  wide power = 1;
  for (; exponent > 0; --exponent)
    power *= 10;
  return power;
}

static decimal narrowed(lua_State* lua, wide units, int scale) {
  if (units > LUA_MAXINTEGER || units < LUA_MININTEGER)
    raise(lua, "the result has more digits than a decimal can hold");
  return {static_cast<std::int64_t>(units), static_cast<std::uint8_t>(scale)};
}

static decimal number_argument(lua_State* lua, int number) {
  if (const auto* exact = decimal_at(lua, number)) return *exact;
  if (lua_type(lua, number) == LUA_TNUMBER && lua_isinteger(lua, number))
    return {lua_tointeger(lua, number), 0};
  raise_argument(lua, number, "a decimal or a whole number");
}

/// Both at the same scale. Scales differ by at most 18, so 128 bits are enough.
struct aligned {
  wide left, right;
  int scale;
};
static aligned align(decimal left, decimal right) {
  const int scale = std::max(left.scale, right.scale);
  return {left.units * power_of_ten(scale - left.scale),
          right.units * power_of_ten(scale - right.scale), scale};
}
static aligned both_arguments(lua_State* lua) {
  spend_call(lua);
  return align(number_argument(lua, 1), number_argument(lua, 2));
}

static int decimal_add(lua_State* lua) {
  const auto operands = both_arguments(lua);
  push_decimal(lua, narrowed(lua, operands.left + operands.right, operands.scale));
  return 1;
}
static int decimal_subtract(lua_State* lua) {
  const auto operands = both_arguments(lua);
  push_decimal(lua, narrowed(lua, operands.left - operands.right, operands.scale));
  return 1;
}
static int decimal_negate(lua_State* lua) {
  spend_call(lua);
  const auto number = number_argument(lua, 1);
  push_decimal(lua, narrowed(lua, -static_cast<wide>(number.units), number.scale));
  return 1;
}
static int decimal_multiply(lua_State* lua) {
  spend_call(lua);
  const auto left = number_argument(lua, 1), right = number_argument(lua, 2);
  auto units = static_cast<wide>(left.units) * right.units;
  int scale = left.scale + right.scale;
  // The product can have too many decimals. Zeros at its end can be dropped without rounding.
  for (; scale > decimal::max_scale && units % 10 == 0; --scale)
    units /= 10;
  if (scale > decimal::max_scale)
    raise(lua, "the product has more than 18 decimals; round the factors first");
  push_decimal(lua, narrowed(lua, units, scale));
  return 1;
}
static int decimal_equal(lua_State* lua) {
  const auto operands = both_arguments(lua);
  lua_pushboolean(lua, operands.left == operands.right);
  return 1;
}
static int decimal_less(lua_State* lua) {
  const auto operands = both_arguments(lua);
  lua_pushboolean(lua, operands.left < operands.right);
  return 1;
}
static int decimal_less_or_equal(lua_State* lua) {
  const auto operands = both_arguments(lua);
  lua_pushboolean(lua, operands.left <= operands.right);
  return 1;
}

static int decimal_concat(lua_State* lua) {
  spend_call(lua);
  const auto text = text_of(lua, 1) + text_of(lua, 2);
  spend_bytes(lua, text.size());
  lua_pushlstring(lua, text.data(), text.size());
  return 1;
}

static int refuse_division(lua_State* lua) {
  raise(lua, "say how to round: write a:div(b, 2, \"half_up\")");
}

/// Checks the name even if nothing needs rounding, or a misspelt one would pass the tests of a
/// contract and fail later.
static std::string_view rounding_argument(lua_State* lua, int number) {
  static constexpr std::string_view names[] = {"down",    "up",      "floor",
                                               "ceiling", "half_up", "half_even"};
  const auto rounding = text_argument(lua, number);
  if (std::ranges::count(names, rounding) == 0)
    raise(lua, "rounding is one of down, up, floor, ceiling, half_up and half_even");
  return rounding;
}

/// Divides two integers. `rounding`: down (towards zero), up (away from zero), floor, ceiling,
/// half_up (halves away from zero), half_even.
static wide divide(wide dividend, wide divisor, std::string_view rounding) {
  if (divisor < 0) {
    dividend = -dividend;
    divisor = -divisor;
  }
  const auto quotient = dividend / divisor;
  const auto remainder = dividend % divisor;
  if (remainder == 0) return quotient;
  const int sign = dividend < 0 ? -1 : 1;
  const auto magnitude = remainder < 0 ? -remainder : remainder;
  // Compares the remainder with half the divisor, without halving or doubling either.
  const bool over_half = magnitude > divisor - magnitude,
             half = magnitude == divisor - magnitude;
  bool rounds_away = false;
  if (rounding == "up")
    rounds_away = true;
  else if (rounding == "floor")
    rounds_away = sign < 0;
  else if (rounding == "ceiling")
    rounds_away = sign > 0;
  else if (rounding == "half_up")
    rounds_away = over_half || half;
  else if (rounding == "half_even")
    rounds_away = over_half || (half && quotient % 2 != 0);
  return rounds_away ? quotient + sign : quotient;
}

static int scale_argument(lua_State* lua, int number) {
  const auto scale = whole_argument(lua, number);
  if (scale < 0 || scale > decimal::max_scale)
    raise_argument(lua, number, "a number of decimals from 0 to 18");
  return static_cast<int>(scale);
}

/// a:div(b, scale, rounding)
static int decimal_divide(lua_State* lua) {
  spend_call(lua);
  const auto left = number_argument(lua, 1), right = number_argument(lua, 2);
  const int scale = scale_argument(lua, 3);
  const auto rounding = rounding_argument(lua, 4);
  if (right.units == 0) raise(lua, "a division by zero");
  // With the scales l and r, the quotient is (left.units / 10^l) / (right.units / 10^r). In
  // units of 10^-scale, that is left.units / right.units * 10^shift. We multiply before we
  // divide, so that the result is rounded only once.
  const int shift = scale + right.scale - left.scale;
  auto dividend = static_cast<wide>(left.units), divisor = static_cast<wide>(right.units);
  if (shift >= 0 && __builtin_mul_overflow(dividend, power_of_ten(shift), &dividend))
    raise(lua, "the result has more digits than a decimal can hold");
  if (shift < 0 && __builtin_mul_overflow(divisor, power_of_ten(-shift), &divisor))
    raise(lua, "the result has more digits than a decimal can hold");
  push_decimal(lua, narrowed(lua, divide(dividend, divisor, rounding), scale));
  return 1;
}

/// a:round(scale, rounding)
static int decimal_round(lua_State* lua) {
  spend_call(lua);
  const auto number = number_argument(lua, 1);
  const int scale = scale_argument(lua, 2);
  const auto rounding = rounding_argument(lua, 3);
  const auto units = scale >= number.scale
                         ? number.units * power_of_ten(scale - number.scale)
                         : divide(number.units, power_of_ten(number.scale - scale), rounding);
  push_decimal(lua, narrowed(lua, units, scale));
  return 1;
}

static int decimal_scale(lua_State* lua) {
  spend_call(lua);
  lua_pushinteger(lua, number_argument(lua, 1).scale);
  return 1;
}
static int decimal_units(lua_State* lua) {
  spend_call(lua);
  lua_pushinteger(lua, number_argument(lua, 1).units);
  return 1;
}

int make_decimal_value(lua_State* lua) {
  spend_call(lua);
  // -1: no scale is given, so the result has as many decimals as the first argument.
  const int scale = lua_isnoneornil(lua, 2) ? -1 : scale_argument(lua, 2);
  std::optional<decimal> parsed;
  if (const auto* exact = decimal_at(lua, 1)) {
    parsed = decimal::from_text(exact->to_text(),
                                scale < 0 ? exact->scale : static_cast<std::uint8_t>(scale));
  } else {
    const auto text = text_argument(lua, 1);
    spend_bytes(lua, text.size());
    const auto point = text.find('.');
    const auto digits = point == std::string_view::npos ? 0 : text.size() - point - 1;
    if (scale >= 0 || digits <= decimal::max_scale)
      parsed = decimal::from_text(
          text, static_cast<std::uint8_t>(scale < 0 ? static_cast<int>(digits) : scale));
  }
  if (!parsed) raise(lua, "this is no number that fits; write decimal(\"12.50\", 2)");
  push_decimal(lua, *parsed);
  return 1;
}

void open_decimals(lua_State* lua) {
  static constexpr luaL_Reg operators[] = {{"__add", &decimal_add},
                                           {"__sub", &decimal_subtract},
                                           {"__mul", &decimal_multiply},
                                           {"__unm", &decimal_negate},
                                           {"__eq", &decimal_equal},
                                           {"__lt", &decimal_less},
                                           {"__le", &decimal_less_or_equal},
                                           {"__concat", &decimal_concat},
                                           {"__idiv", &refuse_division},
                                           {"__mod", &refuse_division},
                                           {nullptr, nullptr}};
  static constexpr luaL_Reg methods[] = {{"div", &decimal_divide},
                                         {"round", &decimal_round},
                                         {"scale", &decimal_scale},
                                         {"units", &decimal_units},
                                         {nullptr, nullptr}};
  luaL_newmetatable(lua, decimal_metatable);
  sandbox::of(lua).decimal_metatable = lua_topointer(lua, -1);
  // These can be plain C functions (see `add_functions`), because a contract cannot get at a
  // metatable, and so cannot use them as keys.
  luaL_setfuncs(lua, operators, 0);
  lua_newtable(lua);
  add_functions(lua, methods);
  freeze(lua, -1);
  lua_setfield(lua, -2, "__index");
  lua_pop(lua, 1);
}

} // namespace tallymesh::contracts
