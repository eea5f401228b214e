// Implements `t`, the object that a contract's own tests use. A failed expectation ends the
// test with a message and its line.
#include "contracts/lua/library.hpp"
#include "contracts/lua/loading/constructors.hpp"
#include "contracts/lua/program_run.hpp"
#include "contracts/lua/program_values.hpp"

#include <lua.hpp>

namespace tallymesh::contracts {

// --- formatting values

static constexpr std::size_t max_shown_bytes = 200;

static void show(const value& value, std::string& into) {
  if (into.size() > max_shown_bytes) return;
  if (const auto* truth = value.as<bool>())
    into += *truth ? "true" : "false";
  else if (const auto* number = value.as<std::int64_t>())
    into += std::to_string(*number);
  else if (const auto* exact = value.as<decimal>())
    into += exact->to_text();
  else if (const auto* text = value.as<std::string>())
    into += in_quotes(*text);
  else if (const auto* raw = value.as<bytes>())
    into += "bytes " + to_hex(*raw).substr(0, max_shown_bytes);
  else if (const auto* list = value.as<value_list>()) {
    into += "{";
    for (const auto& each : *list) {
      if (&each != list->data()) into += ", ";
      show(each, into);
    }
    into += "}";
  } else if (const auto* map = value.as<value_map>()) {
    into += "{";
    for (const auto& [name, each] : *map) {
      into += into.back() == '{' ? " " : ", ";
      into += name + " = ";
      show(each, into);
    }
    into += " }";
  } else {
    into += "nil";
  }
}
static std::string shown(const value& content) {
  std::string text;
  show(content, text);
  return printable(std::move(text), max_shown_bytes);
}

static std::string shown(const operation_result& actual) {
  std::string text(to_string(actual.why));
  if (!actual.detail.empty()) text += " (" + actual.detail + ")";
  return actual.step == 0 ? text : text + " in step " + std::to_string(actual.step);
}

// --- author and time

static std::string string_argument(lua_State* lua, int number) {
  return std::string(text_argument(lua, number));
}

static int test_as(lua_State* lua) {
  spend_call(lua);
  const auto account = string_argument(lua, 1);
  std::optional<tier> level;
  if (!lua_isnoneornil(lua, 2)) {
    level = tier_named(text_argument(lua, 2));
    if (!level) raise_argument(lua, 2, "level1, level2, level3 or service");
  }
  std::optional<role_set> roles;
  if (!lua_isnoneornil(lua, 3)) {
    roles.emplace();
    // `key_argument` reads any list, and takes a single value for a list of one.
    for (const auto& each : key_argument(lua, 3)) {
      if (!is_name(each.to_text())) raise_argument(lua, 3, "a list of roles");
      roles->insert(each.to_text());
    }
  }
  ask_host(lua, [&](auto& run) { return run.test_backend->act_as(account, level, roles); });
  return 0;
}

static int test_at(lua_State* lua) {
  spend_call(lua);
  const auto time_ms = whole_argument(lua, 1);
  ask_host(lua, [&](auto& run) { return run.test_backend->set_time(time_ms); });
  return 0;
}

static int test_time(lua_State* lua) {
  spend_call(lua);
  lua_pushinteger(lua, run_of(lua).test_backend->time_ms());
  return 1;
}

// --- operations

static const std::string& tested(lua_State* lua) { return run_of(lua).declared->name; }

/// The arguments of a transaction, from steps as clients write them. The contract of a step is
/// optional.
static value_map steps_argument(lua_State* lua, int number) {
  static const value none;
  table_argument(lua, number);
  value_list steps;
  for (const auto& each : key_argument(lua, number)) {
    const auto part = [&](std::string_view name) -> const value& {
      const auto* found = each.as<value_map>() ? find(*each.as<value_map>(), name) : nullptr;
      return found == nullptr ? none : *found;
    };
    const auto* arguments = part("arguments").as<value_map>();
    if (arguments == nullptr || part("action").is_null())
      raise_argument(lua, number, "a list of { action = \"store\", arguments = { … } }");
    steps.push_back(
        make_step(part("contract").is_null() ? tested(lua) : part("contract").to_text(),
                  part("action").to_text(), *arguments));
  }
  return {{"steps", std::move(steps)}};
}

/// Passes gas as `ask_host` does. But a refused operation must not stop the test, which may
/// expect it.
static operation_result perform(lua_State* lua, const std::string& contract,
                                const std::string& action, const value_map& params) {
  auto& box = sandbox::of(lua);
  box.spend(lua, vm_prices.host);
  auto& mesh = *run_of(lua).test_backend;
  mesh.allow(box.left());
  auto actual = mesh.perform(contract, action, params);
  box.spend(lua, mesh.take_used());
  return actual;
}

static int expect_done(lua_State* lua, const std::string& contract, const std::string& action,
                       const value_map& params) {
  const auto actual = perform(lua, contract, action, params);
  if (actual.why != outcome::done && actual.why != outcome::no_change)
    raise(lua, "expected " + action + " to succeed, got " + shown(actual));
  push_value(lua, actual.returned);
  return 1;
}

static int test_run(lua_State* lua) {
  spend_call(lua);
  const auto action = string_argument(lua, 1);
  return expect_done(lua, tested(lua), action, map_argument(lua, 2));
}

static int test_call(lua_State* lua) {
  spend_call(lua);
  const auto contract = string_argument(lua, 1), action = string_argument(lua, 2);
  return expect_done(lua, contract, action, map_argument(lua, 3));
}

static int test_transaction(lua_State* lua) {
  spend_call(lua);
  return expect_done(lua, "", std::string(transaction_action), steps_argument(lua, 1));
}

/// t.refused("not_new", "accept", {…}) expects an outcome or the code in its detail. With a
/// list of steps instead of the action, it returns the number of the step that was refused.
static int test_refused(lua_State* lua) {
  spend_call(lua);
  const bool has_steps = lua_istable(lua, 2);
  const auto code = string_argument(lua, 1);
  const auto action = has_steps ? std::string(transaction_action) : string_argument(lua, 2);
  const auto actual = has_steps ? perform(lua, "", action, steps_argument(lua, 2))
                                : perform(lua, tested(lua), action, map_argument(lua, 3));
  const bool refused = actual.why != outcome::done && actual.why != outcome::no_change;
  if (!refused || (to_string(actual.why) != code && actual.detail != code))
    raise(lua, "expected " + action + " to be refused as " + code + ", got " + shown(actual));
  lua_pushinteger(lua, actual.step);
  return has_steps ? 1 : 0;
}

/// Adds the condition of `t.store` or `t.delete`, which is their optional third argument. A Lua
/// table has values of fields, so it is converted like a row of the table in argument 1.
static value_map with_expect(lua_State* lua, value_map arguments) {
  if (lua_isnoneornil(lua, 3)) return arguments;
  const auto* table = own_table(lua, string_argument(lua, 1));
  put(arguments, "expect",
      lua_istable(lua, 3) ? value(as_declared(table, map_argument(lua, 3))) : value_at(lua, 3));
  return arguments;
}

/// The arguments `table` and `key` of a native operation.
static value_map about_row(lua_State* lua, int key_position) {
  const auto table = string_argument(lua, 1);
  value_map arguments;
  put(arguments, "table", table);
  put(arguments, "key", as_declared(own_table(lua, table), key_argument(lua, key_position)));
  return arguments;
}

static int test_store(lua_State* lua) {
  spend_call(lua);
  const auto table = string_argument(lua, 1);
  table_argument(lua, 2);
  value_map arguments;
  put(arguments, "table", table);
  put(arguments, "row", as_declared(own_table(lua, table), map_argument(lua, 2)));
  return expect_done(lua, tested(lua), "store", with_expect(lua, std::move(arguments)));
}
static int test_delete(lua_State* lua) {
  spend_call(lua);
  return expect_done(lua, tested(lua), "delete", with_expect(lua, about_row(lua, 2)));
}
static int test_erase(lua_State* lua) {
  spend_call(lua);
  auto arguments = about_row(lua, 2);
  put(arguments, "reason", string_argument(lua, 3));
  return expect_done(lua, tested(lua), "erase", arguments);
}
static int test_distribute(lua_State* lua) {
  spend_call(lua);
  auto arguments = about_row(lua, 2);
  put(arguments, "to", map_argument(lua, 3));
  return expect_done(lua, tested(lua), "distribute", arguments);
}

// --- reads

static int test_get(lua_State* lua) {
  const auto table = string_argument(lua, 1);
  const auto key = as_declared(own_table(lua, table), key_arguments(lua, 2));
  const auto row = ask_host(lua, [&](auto& run) { return run.test_backend->get(table, key); });
  if (*row)
    push_row(lua, row_view(**row));
  else
    lua_pushnil(lua);
  return 1;
}

static int test_visible(lua_State* lua) {
  const auto table = string_argument(lua, 1);
  const auto key = as_declared(own_table(lua, table), key_arguments(lua, 2));
  const auto row =
      ask_host(lua, [&](auto& run) { return run.test_backend->visible(table, key); });
  push_value(lua, *row ? value(**row) : value());
  return 1;
}

static int test_find(lua_State* lua) {
  const auto table = string_argument(lua, 1);
  const auto where = as_declared(own_table(lua, table), map_argument(lua, 2));
  const auto asked = listing_argument(lua, 3);
  const auto rows = ask_host(
      lua, [&](auto& run) { return run.test_backend->find(table, where, asked.wanted); });
  check_all(lua, asked, rows->size());
  push_rows(lua, *rows);
  return 1;
}

static int test_range(lua_State* lua) {
  const auto table = string_argument(lua, 1);
  const auto* declared = own_table(lua, table);
  const auto from = as_declared(declared, key_argument(lua, 2));
  const auto to = as_declared(declared, key_argument(lua, 3));
  const auto asked = listing_argument(lua, 4);
  const auto rows = ask_host(
      lua, [&](auto& run) { return run.test_backend->range(table, from, to, asked.wanted); });
  check_all(lua, asked, rows->size());
  push_rows(lua, *rows);
  return 1;
}

// --- expectations

static std::string prefix_from(lua_State* lua, int number) {
  return lua_isnoneornil(lua, number) ? "" : string_argument(lua, number) + ": ";
}

static int test_equal(lua_State* lua) {
  spend_call(lua);
  if (lua_gettop(lua) < 2) raise_argument(lua, 2, "what is expected");
  // Lua compares first, because it takes decimals of different scales, such as 1.5 and 1.50,
  // for equal. Tables are then compared by their content.
  if (lua_compare(lua, 1, 2, LUA_OPEQ)) return 0;
  const auto actual = value_at(lua, 1), expected = value_at(lua, 2);
  if (actual == expected) return 0;
  raise(lua, prefix_from(lua, 3) + "expected " + shown(expected) + ", got " + shown(actual));
}

static int test_check(lua_State* lua) {
  spend_call(lua);
  if (lua_toboolean(lua, 1)) return 0;
  raise(lua, prefix_from(lua, 2) + "expected a true condition");
}

static int unknown_in_tests(lua_State* lua) {
  const auto name = lua_type(lua, 2) == LUA_TSTRING ? text_at(lua, 2) : std::string_view("?");
  raise(lua, "t has no " + in_quotes(name)
                 + "; it has as, at, time, run, call, refused, store, delete, erase, "
                   "distribute, transaction, get, visible, find, range, equal and check");
}

void push_test_tool(lua_State* lua) {
  static constexpr luaL_Reg functions[] = {{"as", &test_as},
                                           {"at", &test_at},
                                           {"time", &test_time},
                                           {"run", &test_run},
                                           {"call", &test_call},
                                           {"refused", &test_refused},
                                           {"store", &test_store},
                                           {"delete", &test_delete},
                                           {"erase", &test_erase},
                                           {"distribute", &test_distribute},
                                           {"get", &test_get},
                                           {"find", &test_find},
                                           {"range", &test_range},
                                           {"equal", &test_equal},
                                           {"check", &test_check},
                                           {"visible", &test_visible},
                                           {"transaction", &test_transaction},
                                           {nullptr, nullptr}};
  lua_newtable(lua);
  add_functions(lua, functions);
  lua_createtable(lua, 0, 1);
  lua_pushcfunction(lua, &unknown_in_tests);
  lua_setfield(lua, -2, "__index");
  lua_setmetatable(lua, -2);
  freeze(lua, -1);
}

} // namespace tallymesh::contracts
