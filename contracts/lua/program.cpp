// Runs actions, migrations, checks and tests.
#include "contracts/lua/program.hpp"

#include "contracts/lua/library.hpp"
#include "contracts/lua/loading/reading.hpp"
#include "contracts/lua/program_run.hpp"
#include "contracts/lua/program_values.hpp"

#include <algorithm>
#include <functional>
#include <lua.hpp>
#include <map>

namespace tallymesh::contracts {

namespace {

using references = std::map<std::string, int, std::less<>>; ///< indexes of Lua's registry

/// A Lua state with the contract file. Functions of rows have their own, since they run during
/// actions.
struct loaded_file {
  explicit loaded_file(const parse_limits& limits) : box(limits) {}

  made_types types; // the Lua state refers to it
  references actions, checks, row_migrations, tests;
  int migrate = LUA_NOREF, context = LUA_NOREF, test_tool = LUA_NOREF;
  bool busy = false;
  sandbox box;
};

class compiled_program final : public program {
public:
  explicit compiled_program(const vm_limits& limits) : limits_(limits), main_(limits.file) {}

  result<void> load(std::string_view source, std::string_view file_name,
                    const parse_options& options);

  const contract& declared() const override { return declared_; }
  run_outcome run(std::string_view action_name, const value_map& params,
                  host& backend) override;
  run_outcome run_migrate(host& backend) override;
  run_outcome run_check(std::string_view table_name, const value_map& row,
                        gas_meter& gas) override;
  run_outcome run_migrate_row(std::string_view table_name, const value_map& row,
                              gas_meter& gas) override;
  run_outcome run_test(std::string_view test_name, test_host& backend,
                       std::uint64_t& gas_budget) override;

private:
  result<contract> load_into(loaded_file& file, std::string_view source,
                             const parse_options& options);
  run_outcome run_on_host(int function, const value_map* params, host& backend);
  /// `take_results` finds the first two results on the stack.
  run_outcome run_on_row(int function, const value_map& row, gas_meter& gas,
                         const std::function<void(lua_State*)>& take_results);
  run_outcome outcome_of(sandbox::run_end end, const result<void, refusal>& paid) const;

  vm_limits limits_;
  std::string file_name_;
  contract declared_;
  loaded_file main_;
  std::unique_ptr<loaded_file> checking_; ///< null: no table has a function
};

/// Marks the state as busy.
class busy_scope {
public:
  busy_scope(loaded_file& file, run_in_progress& run) : file_(file) {
    file_.busy = true;
    file_.box.user = &run;
  }
  ~busy_scope() {
    file_.box.user = nullptr;
    file_.busy = false;
  }
  busy_scope(const busy_scope&) = delete;
  busy_scope& operator=(const busy_scope&) = delete;

private:
  loaded_file& file_;
};

/// Registers field `name` of the table on top; LUA_REFNIL if there is none.
int reference_to(lua_State* lua, const char* name) {
  lua_getfield(lua, -1, name);
  return luaL_ref(lua, LUA_REGISTRYINDEX);
}

/// Registers the functions in the contract's table, which is on top.
void refer_to_functions(lua_State* lua, const contract& contract, loaded_file& file) {
  luaL_checkstack(lua, 8, nullptr);
  lua_getfield(lua, -1, "actions");
  for (const auto& each : contract.actions) {
    lua_getfield(lua, -1, each.name.c_str());
    file.actions[each.name] = reference_to(lua, "run");
    lua_pop(lua, 1);
  }
  lua_pop(lua, 1);
  lua_getfield(lua, -1, "tables");
  for (const auto& each : contract.tables) {
    lua_getfield(lua, -1, each.name.c_str());
    if (each.has_check) file.checks[each.name] = reference_to(lua, "check");
    if (each.migrates_from > 0) {
      lua_getfield(lua, -1, "migrate");
      file.row_migrations[each.name] = reference_to(lua, "row");
      lua_pop(lua, 1);
    }
    lua_pop(lua, 1);
  }
  lua_pop(lua, 1);
  lua_getfield(lua, -1, "tests");
  for (const auto& each : contract.tests)
    file.tests[each] = reference_to(lua, each.c_str());
  lua_pop(lua, 1);
  file.migrate = reference_to(lua, "migrate");
}

std::string at_line(int line) { return line > 0 ? "line " + std::to_string(line) : ""; }

} // namespace

// --- loading

result<contract> compiled_program::load_into(loaded_file& file, std::string_view source,
                                             const parse_options& options) {
  auto declared = read_file(file.box, file.types, source, file_name_, limits_.file, options,
                            [&](lua_State* lua, const contract& parsed) {
                              refer_to_functions(lua, parsed, file);
                              push_context(lua);
                              file.context = luaL_ref(lua, LUA_REGISTRYINDEX);
                              push_test_tool(lua);
                              file.test_tool = luaL_ref(lua, LUA_REGISTRYINDEX);
                            });
  if (declared)
    file.box.seal({.bytes = limits_.run_bytes,
                   .piece_bytes = limits_.piece_bytes,
                   .stack_bytes = limits_.stack_bytes});
  return declared;
}

result<void> compiled_program::load(std::string_view source, std::string_view file_name,
                                    const parse_options& options) {
  TALLYMESH_CHECK(check_lua());
  file_name_ = shown_file_name(file_name);
  TALLYMESH_TRY(auto declared, load_into(main_, source, options));
  declared_ = std::move(declared);
  if (main_.checks.empty() && main_.row_migrations.empty()) return {};
  checking_ = std::make_unique<loaded_file>(limits_.file);
  TALLYMESH_CHECK(load_into(*checking_, source, options));
  return {};
}

result<std::unique_ptr<program>> program::make(std::string_view source,
                                               std::string_view file_name,
                                               const vm_limits& limits,
                                               const parse_options& options) {
  auto compiled = std::make_unique<compiled_program>(limits);
  TALLYMESH_CHECK(compiled->load(source, file_name, options));
  return std::unique_ptr<program>(std::move(compiled));
}

// --- outcomes

run_outcome compiled_program::outcome_of(sandbox::run_end end,
                                         const result<void, refusal>& paid) const {
  run_outcome outcome;
  if (!end.text.empty()) name_file(end.text, file_name_);
  outcome.text = printable(std::move(end.text), 500);
  // The end of a run is charged only afterwards, so even a run that has returned can be out of
  // gas. That takes precedence over how the run has ended.
  if (!paid) {
    outcome.why = paid.error().why;
    outcome.detail = paid.error().detail;
  } else if (end.stopped == stop_reason::refusal) {
    outcome.why = end.why.why;
    outcome.detail = std::move(end.why.detail);
  } else if (end.stopped == stop_reason::gas) {
    outcome.why = outcome::out_of_gas;
  } else if (end.stopped == stop_reason::memory) {
    outcome.why = outcome::out_of_memory;
  } else if (end.stopped == stop_reason::depth) {
    outcome.why = outcome::too_deep;
  } else if (!end.done) {
    outcome.why = outcome::contract_error;
    outcome.detail = at_line(end.line);
  }
  return outcome;
}

static run_outcome refused(outcome why, std::string_view about) {
  auto refusal = refuse(why, about);
  return {.why = refusal.why, .detail = std::move(refusal.detail), .returned = {}, .text = {}};
}

// --- runs

run_outcome compiled_program::run_on_host(int function, const value_map* params,
                                          host& backend) {
  if (main_.busy) return refused(outcome::too_deep, declared_.name);
  run_in_progress work{
      .declared = &declared_, .meter = &backend, .backend = &backend, .test_backend = nullptr};
  const busy_scope scope(main_, work);
  value returned;
  auto end = main_.box.run_sealed(backend.left(), [&](lua_State* lua) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, function);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, main_.context);
    if (params != nullptr) push_row(lua, *params);
    lua_call(lua, params != nullptr ? 2 : 1, 1);
    returned = value_at(lua, -1);
  });
  const auto paid = backend.charge(end.spent);
  auto outcome = outcome_of(std::move(end), paid);
  if (outcome.ok()) outcome.returned = std::move(returned);
  return outcome;
}

run_outcome compiled_program::run(std::string_view action_name, const value_map& params,
                                  host& backend) {
  const auto found = main_.actions.find(action_name);
  if (found == main_.actions.end()) return refused(outcome::unknown_action, action_name);
  return run_on_host(found->second, &params, backend);
}

run_outcome compiled_program::run_migrate(host& backend) {
  if (!declared_.has_migrate) return {};
  return run_on_host(main_.migrate, nullptr, backend);
}

run_outcome compiled_program::run_on_row(int function, const value_map& row, gas_meter& gas,
                                         const std::function<void(lua_State*)>& take_results) {
  TALLYMESH_INVARIANT(!checking_->busy); // these functions cannot call the host
  run_in_progress work{
      .declared = &declared_, .meter = &gas, .backend = nullptr, .test_backend = nullptr};
  const busy_scope scope(*checking_, work);
  auto end = checking_->box.run_sealed(gas.left(), [&](lua_State* lua) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, function);
    push_row(lua, row);
    lua_call(lua, 1, 2);
    take_results(lua);
  });
  const auto paid = gas.charge(end.spent);
  return outcome_of(std::move(end), paid);
}

run_outcome compiled_program::run_check(std::string_view table_name, const value_map& row,
                                        gas_meter& gas) {
  if (checking_ == nullptr) return {};
  const auto found = checking_->checks.find(table_name);
  if (found == checking_->checks.end()) return {};
  bool accepted = false;
  std::string code(table_name);
  auto outcome = run_on_row(found->second, row, gas, [&](lua_State* lua) {
    // A check returns whether it accepts the row, and perhaps a code for its refusal.
    accepted = lua_toboolean(lua, -2);
    if (lua_type(lua, -1) == LUA_TSTRING && is_code(text_at(lua, -1)))
      code = std::string(text_at(lua, -1));
  });
  if (outcome.ok() && !accepted) return refused(outcome::check_failed, code);
  return outcome;
}

run_outcome compiled_program::run_migrate_row(std::string_view table_name, const value_map& row,
                                              gas_meter& gas) {
  value returned;
  auto outcome = run_on_row(checking_->row_migrations.find(table_name)->second, row, gas,
                            [&](lua_State* lua) { returned = value_at(lua, -2); });
  if (!outcome.ok()) return outcome;
  const auto* fields = returned.as<value_map>();
  if (fields == nullptr) return refused(outcome::contract_error, "migrate returns no row");
  outcome.returned = as_declared(declared_.find_table(table_name), *fields);
  return outcome;
}

run_outcome compiled_program::run_test(std::string_view test_name, test_host& backend,
                                       std::uint64_t& gas_budget) {
  const auto found = main_.tests.find(test_name);
  if (found == main_.tests.end()) return refused(outcome::not_found, test_name);
  if (main_.busy) return refused(outcome::too_deep, declared_.name);
  run_in_progress work{
      .declared = &declared_, .meter = nullptr, .backend = nullptr, .test_backend = &backend};
  const busy_scope scope(main_, work);
  auto end = main_.box.run_sealed(std::min(gas_budget, limits_.test_gas), [&](lua_State* lua) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, found->second);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, main_.test_tool);
    lua_call(lua, 1, 0);
  });
  gas_budget -= std::min(gas_budget, end.spent);
  return outcome_of(std::move(end), {});
}

// --- parameters

static result<value_map, refusal> convert_members(const std::vector<field>& members,
                                                  const value_map& arguments);

/// The detail of a refusal is the path below the parameter, such as "[3].quantity".
static result<value, refusal> convert_param(const field& type, const value& argument) {
  const auto* map = argument.as<value_map>();
  if (type.kind == field_kind::record && map != nullptr) {
    auto members = convert_members(type.members, *map);
    if (!members) return refuse(members.error().why, "." + members.error().detail);
    return value(std::move(*members));
  }
  if (type.kind != field_kind::list) {
    auto converted = convert_stored(type, argument);
    return converted ? converted : refuse(converted.error().why, "");
  }
  // Lua cannot tell an empty list from an empty map.
  static const value_list none;
  const auto* list = map != nullptr && map->empty() ? &none : argument.as<value_list>();
  if (list == nullptr) return refuse(outcome::wrong_type, "");
  if (std::ssize(*list) < type.min || std::ssize(*list) > type.max)
    return refuse(outcome::out_of_range, "");
  value_list elements;
  for (const auto& each : *list) {
    auto element = convert_param(type.members.front(), each);
    if (!element)
      return refuse(element.error().why,
                    "[" + std::to_string(elements.size() + 1) + "]" + element.error().detail);
    elements.push_back(std::move(*element));
  }
  return value(std::move(elements));
}

static result<value_map, refusal> convert_members(const std::vector<field>& members,
                                                  const value_map& arguments) {
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    const auto& name = arguments[i].first;
    if (i > 0 && arguments[i - 1].first >= name)
      return refuse(outcome::malformed_arguments, name);
    if (find_field(members, name) == nullptr) return refuse(outcome::unknown_field, name);
  }
  value_map params;
  for (const auto& member : members) {
    const auto* found = find(arguments, member.name);
    if (found == nullptr || found->is_null()) {
      if (!member.optional) return refuse(outcome::missing_field, member.name);
      continue;
    }
    auto converted = convert_param(member, *found);
    if (!converted)
      return refuse(converted.error().why, member.name + converted.error().detail);
    params.emplace_back(member.name, std::move(*converted));
  }
  return params;
}

result<value_map, refusal> convert_params(const action& action, const value_map& arguments) {
  return convert_members(action.params, arguments);
}

} // namespace tallymesh::contracts
