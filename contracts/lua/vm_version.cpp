// The version and digest of the VM, and checks that the linked Lua has the internals on which
// sandbox.cpp and code_check.cpp depend.
#include "contracts/lua/vm_version.hpp"

#include "contracts/lua/gas.hpp"
#include "contracts/lua/loading/code_check.hpp"
#include "contracts/lua/program.hpp"
#include "contracts/lua/sandbox.hpp"
#include "contracts/lua/vm_gas.hpp"

#include <algorithm>
#include <cstring>
#include <lua.hpp>

namespace tallymesh::contracts {

// The sizes of Lua's objects count towards gas and memory limits. They are equal on these two.
#if !defined(__x86_64__) && !defined(__aarch64__)
#error "Contracts could have other results on this processor."
#endif

static std::string version_with(mesh_version number) {
  return std::string(vm_id::prefix) + std::to_string(number) + ", " LUA_RELEASE;
}

static std::string numbers_of(std::initializer_list<std::uint64_t> numbers) {
  std::string text;
  for (const auto each : numbers)
    text += std::to_string(each) + " ";
  return text;
}

static digest digest_with(mesh_version number, const vm_limits& limits) {
  const auto version = version_with(number);
  const auto lua_numbers =
      numbers_of({number,
                  vm_prices.instruction,
                  vm_prices.library,
                  vm_prices.byte,
                  vm_prices.match_step,
                  vm_prices.entry,
                  vm_prices.caught_error,
                  vm_prices.unwound_call,
                  vm_prices.allocation,
                  vm_prices.exported_value,
                  vm_prices.formatted,
                  vm_prices.host,
                  vm_prices.free_text_bytes,
                  vm_prices.text_bytes_a_gas,
                  vm_prices.free_entries,
                  vm_prices.entries_a_gas,
                  vm_prices.free_collisions,
                  vm_prices.collision,
                  vm_prices.free_stack_bytes,
                  vm_prices.stack_bytes_a_gas,
                  vm_prices.moved_bytes_a_gas,
                  vm_prices.zero_bytes_a_gas,
                  vm_prices.free_naming_steps,
                  vm_prices.naming_step,
                  vm_prices.kept_bytes_a_gas,
                  vm_prices.load,
                  vm_prices.source_byte,
                  vm_prices.load_allocation,
                  vm_prices.declaration,
                  static_cast<std::uint64_t>(instructions_between_counts)});
  const auto host = numbers_of({prices.operation,
                                prices.look_up,
                                prices.walk,
                                prices.visited,
                                prices.write,
                                prices.index,
                                prices.byte,
                                prices.event,
                                prices.call,
                                prices.value,
                                prices.comparison,
                                prices.signature,
                                default_operation_gas,
                                activation_gas,
                                migration_gas,
                                at_once_gas,
                                step_gas,
                                step_entry_gas,
                                max_migrated_row_gas,
                                authorship_gas,
                                run_entry_gas,
                                max_converted_row_gas,
                                min_gas_for_long_work});
  const auto bounds = numbers_of(
      {limits.file.source_bytes, limits.file.memory_bytes, limits.file.churn_bytes,
       limits.file.piece_bytes, limits.file.jump_words, limits.file.steps, limits.run_bytes,
       limits.piece_bytes, limits.stack_bytes, limits.test_gas, max_tables, max_fields_in_all});
  return hash(digest_kind::contract, {as_bytes("vm"), as_bytes(version), as_bytes(lua_numbers),
                                      as_bytes(host), as_bytes(bounds)});
}

std::string vm_version() { return version_with(this_release().newest); }
digest vm_digest(const vm_limits& limits) { return digest_with(this_release().newest, limits); }

const std::vector<vm_id>& carried_vms() {
  static const auto all = [] {
    std::vector<vm_id> versions;
    for (mesh_version number = 1; number <= this_release().newest; ++number)
      versions.push_back({version_with(number), digest_with(number, {})});
    return versions;
  }();
  return all;
}

bool carries(const vm_id& vm) { return std::ranges::count(carried_vms(), vm) > 0; }

result<void> check_vm(std::string_view pinned_version, const digest& pinned) {
  const vm_id needed{std::string(pinned_version), pinned};
  if (carries(needed)) return {};
  const auto& running = this_release();
  if (needed.number() > running.newest)
    return make_error(errc::unsupported,
                      "release " + running.name
                          + " is too old: it supports mesh versions up to "
                          + std::to_string(running.newest) + ", and the mesh has version "
                          + std::to_string(needed.number())
                          + "; install a newer release, and the node continues with its data");
  const auto text_of = [](const vm_id& vm) {
    return "\"" + vm.version + "\" (" + vm.prices.short_hex() + ")";
  };
  return make_error(errc::unsupported,
                    "vm: this mesh runs contracts with " + text_of(needed) + ", but release "
                        + running.name + " has " + text_of(carried_vms().back())
                        + "; run the program that the other nodes run, or create a new mesh "
                          "if this one is older than release 0.9.0");
}

// --- the linked Lua

/// The iteration order of a table with 100 strings. It depends on the hash seed and on how Lua
/// grows tables.
static std::string order_of_texts() {
  sandbox box({});
  std::string order;
  box.run([&](lua_State* lua) {
    lua_newtable(lua);
    for (int i = 0; i < 100; ++i) {
      lua_pushinteger(lua, i);
      lua_setfield(lua, -2, ("name " + std::to_string(i)).c_str());
    }
    lua_pushnil(lua);
    while (lua_next(lua, -2) != 0) {
      order += std::to_string(lua_tointeger(lua, -1)) + " ";
      lua_pop(lua, 1);
    }
  });
  return hash(digest_kind::contract, as_bytes(order)).short_hex();
}

/// Whether code_check understands the bytecode.
static bool faults_are_found() {
  // Each source comes with the line of its fault, or with 0 if it has none. The assignment to
  // `x` is no fault here, because `x` belongs to the chunk that is checked.
  static constexpr std::pair<const char*, int> samples[] = {
      {"return 1 + 2 // 3 % 4", 0},
      {"local a = ...\nreturn a / 2", 2},
      {"local a = ...\nreturn 2 / a", 2},
      {"local a, b = ...\nreturn a / b", 2},
      {"local a = ...\nreturn a ^ 2", 2},
      {"local a, b = ...\nreturn a ^ b", 2},
      {"return 1.0", 1},
      {"return 1.5", 1},
      {"local a = ...\nreturn a + 1.5", 2},
      {"local a = ...\nreturn a == 1.5", 2},
      {"local a = ...\nreturn a < 1.0", 2},
      {"local t = ...\nt.x = 1.5", 2},
      {"local x = 1\nreturn function()\nx = 2 end", 0},
      {"return 7,\nfunction(a)\nreturn a + 2.5 end", 3}};
  sandbox box({});
  bool all_found = true;
  const auto failed = box.run([&](lua_State* lua) {
    for (const auto& [source, line] : samples) {
      if (sandbox::compile(lua, source, "@?") != LUA_OK) lua_error(lua);
      const auto fault = find_code_fault(dump_function(lua), /*outside_variables=*/true);
      all_found = all_found && (fault ? fault->line : 0) == line;
      lua_pop(lua, 1);
    }
    // If the inner function is checked alone, the same assignment is to a variable outside it.
    static constexpr char outward[] = "local x = 1\nreturn function()\nx = 2 end";
    sandbox::compile(lua, outward, "@?");
    lua_call(lua, 0, 1);
    const auto fault = find_code_fault(dump_function(lua), /*outside_variables=*/true);
    all_found = all_found && fault && fault->line == 3;
  });
  return all_found && !failed;
}

/// Whether Lua does not convert strings to numbers, see sandbox.cpp.
static bool texts_stay_texts() {
  for (const auto* source : {"for i = '1', 2 do end", "for i = 1, '2' do end",
                             "for i = 1, 2, '1' do end", "for i = '0.5', 2 do end"}) {
    sandbox box({});
    const auto failed = box.run([&](lua_State* lua) {
      if (sandbox::compile(lua, source, "@?") == LUA_OK) lua_call(lua, 0, 0);
    });
    if (!failed || failed->find("number expected, got string") == std::string::npos)
      return false;
  }
  return true;
}

static result<void> examine_lua() {
  // `lua_ident` comes from the linked library, and LUA_RELEASE from its header. The space keeps
  // "5.4.4" from matching the start of a longer number.
  const std::string_view linked = lua_ident;
  if (linked.find(LUA_RELEASE " ") == std::string_view::npos
      || std::string_view(LUA_RELEASE) != "Lua 5.4.4")
    return make_error(errc::unsupported, "the linked Lua is not version 5.4.4; contracts could "
                                         "have different results than on other "
                                         "nodes");
  static constexpr std::string_view expected_order = "807e845b3cdb";
  if (const auto order = order_of_texts(); order != expected_order)
    return make_error(errc::unsupported,
                      "the linked Lua orders tables differently (" + order
                          + "); contracts could have different results than on other nodes");
  if (!texts_stay_texts())
    return make_error(
        errc::unsupported,
        "this program was linked without --wrap for luaO_str2num, so contracts could create "
        "floats; see tools/cmake/Dependencies.cmake");
  if (!faults_are_found())
    return make_error(errc::unsupported,
                      "the linked Lua produces bytecode that this program cannot check");
  return {};
}

result<void> check_lua() {
  static const result<void> examined = examine_lua();
  return examined;
}

} // namespace tallymesh::contracts
