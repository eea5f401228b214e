// A compiled contract. Its Lua state is restored after every run, so operations cannot
// influence each other through it. The same file, arguments and host give the same result,
// effects and gas on every node. Owned by the engine; one thread.
//
// A program has one sandbox for actions, the migration and tests. If a table has a `check` or a
// `migrate`, the file is loaded into a second one for these. A check runs in the middle of an
// action, at its `ctx.store`. In the same sandbox, the end of the check would restore the
// memory that the action still uses.
#pragma once

#include "contracts/lua/host.hpp"
#include "contracts/model/contract.hpp"

#include <memory>

namespace tallymesh::contracts {

/// All nodes must use the same limits, so vm_digest covers them.
struct vm_limits {
  parse_limits file;                       ///< while the file is loaded
  std::size_t run_bytes = 8 * 1024 * 1024; ///< of one run, without garbage collection
  std::size_t piece_bytes = 1024 * 1024;   ///< of one string or table
  std::size_t stack_bytes = 96 * 1024;     ///< of Lua's stack, which has the local variables
  std::uint64_t test_gas = 200'000'000;    ///< of one of the contract's own tests
};

struct run_outcome {
  outcome why = outcome::done;
  std::string detail; ///< for the receipt: a code, a field, or "line 12"
  value returned;     ///< the action's result, or null
  std::string text;   ///< the error message; only for people, not for the chain

  bool ok() const { return why == outcome::done; }
};

class program {
public:
  /// Errors: those of `parse` and check_lua.
  static result<std::unique_ptr<program>> make(std::string_view source,
                                               std::string_view file_name,
                                               const vm_limits& limits = {},
                                               const parse_options& options = {});
  virtual ~program() = default;

  virtual const contract& declared() const = 0;

  /// `params` come from convert_params. The caller checks rights. A contract cannot be called
  /// while it is running (too_deep), so its tables do not change unexpectedly.
  virtual run_outcome run(std::string_view action_name, const value_map& params,
                          host& backend) = 0;
  virtual run_outcome run_migrate(host& backend) = 0;
  /// Runs the table's own check, also during `run`. The outcome check_failed has the code that
  /// the check returned, or the table's name.
  virtual run_outcome run_check(std::string_view table_name, const value_map& row,
                                gas_meter& gas) = 0;
  /// Runs the `migrate` of a table that has one, also during `run`. It returns a map.
  virtual run_outcome run_migrate_row(std::string_view table_name, const value_map& row,
                                      gas_meter& gas) = 0;
  /// Runs one of the contract's own tests. Its gas is taken from `gas_budget`. The outcome's
  /// text names the failed expectation.
  virtual run_outcome run_test(std::string_view test_name, test_host& backend,
                               std::uint64_t& gas_budget) = 0;
  run_outcome run_test(std::string_view test_name, test_host& backend) {
    auto unlimited = UINT64_MAX;
    return run_test(test_name, backend, unlimited);
  }
};

/// Converts arguments to the declared types. Refusals: missing_field, unknown_field,
/// wrong_type, out_of_range, malformed_arguments (unsorted).
result<value_map, refusal> convert_params(const action& action, const value_map& arguments);

/// For example "mesh version 1, Lua 5.4.4". Genesis contains it together with vm_digest,
/// since contracts can have different results on another VM.
std::string vm_version();
/// Covers version, gas prices and limits.
digest vm_digest(const vm_limits& limits = {});
/// Compares this VM with the one in genesis. Errors: unsupported.
result<void> check_vm(std::string_view pinned_version, const digest& pinned);
/// Checks the properties of the linked Lua on which this VM depends. Errors: unsupported.
result<void> check_lua();

} // namespace tallymesh::contracts
