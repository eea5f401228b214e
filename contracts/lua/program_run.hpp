// Shared by program*.cpp: the run in progress, and the objects `ctx` and `t` that contract code
// uses. Inside a sandbox; one thread.
#pragma once

#include "contracts/lua/host.hpp"
#include "contracts/lua/sandbox.hpp"
#include "contracts/lua/vm_gas.hpp"
#include "contracts/model/contract.hpp"

struct lua_State;

namespace tallymesh::contracts {

/// sandbox::user refers to it during a run.
struct run_in_progress {
  const contract* declared = nullptr;
  gas_meter* meter = nullptr;        ///< null in a test, which has its own gas
  host* backend = nullptr;           ///< for actions and migrations
  test_host* test_backend = nullptr; ///< for tests
};

run_in_progress& run_of(lua_State* lua);

/// Whether the text can be stored in a receipt: a short code, not a sentence.
bool is_code(std::string_view raw);

// Push `ctx` and `t`, which all runs share. Called while the file is loaded.
void push_context(lua_State* lua);
void push_test_tool(lua_State* lua);

/// The contract's table with this short or full name, or null.
const table* own_table(lua_State* lua, std::string_view name);
/// The last argument of a listing: { limit = 10, descending = true }.
struct listing {
  page wanted;
  bool all = false; ///< no limit was given
};
listing listing_argument(lua_State* lua, int number);
/// Raises an error if all rows were requested but there are more.
void check_all(lua_State* lua, const listing& asked, std::size_t found);

/// Calls the host and returns its answer, or stops the run if it refuses.
///
/// Lua code and the host use the same budget, but each counts for itself. So before the call,
/// the host is charged what Lua has spent, and afterwards Lua gets what the host has left. In a
/// test the sandbox holds the budget, so it is the other way round.
template <class F>
auto ask_host(lua_State* lua, F&& call) {
  auto& box = sandbox::of(lua);
  auto& work = run_of(lua);
  box.spend(lua, vm_prices.host);
  if (work.meter != nullptr) {
    if (auto paid = work.meter->charge(box.spent()); !paid) box.stop(lua, paid.error());
  }
  if (work.test_backend != nullptr) work.test_backend->allow(box.left());
  auto answer = call(work);
  if (work.meter != nullptr) box.give_gas(work.meter->left());
  if (work.test_backend != nullptr) box.spend(lua, work.test_backend->take_used());
  if (!answer) box.stop(lua, answer.error());
  return answer;
}

} // namespace tallymesh::contracts
