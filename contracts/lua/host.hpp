// The calls that a running contract can make (`ctx` in CONTRACTS.md). Implemented over a
// transaction by transaction_host, and in memory by tests. A refusal ends the whole operation
// with that outcome; the contract cannot catch it, and the caller rolls back. The exception is
// limit_exceeded from a settlement with `if_covered`. One host for each run; one thread.
#pragma once

#include "contracts/rows/row.hpp"
#include "messages/protocol/block.hpp"

#include <cstdint>
#include <string_view>
#include <vector>

namespace tallymesh::contracts {

/// The texts live as long as the host.
struct run_facts {
  actor author;            ///< the operation's author
  std::string_view caller; ///< the calling contract; empty: the author called directly
  operation_id operation;
  block_height height = 0;
  std::int64_t time_ms = 0; ///< of the block
};

struct page {
  std::size_t limit = 0;
  bool descending = false;
};

class gas_meter {
public:
  virtual ~gas_meter() = default;
  virtual std::uint64_t left() const = 0;
  /// Refusal: out_of_gas.
  virtual result<void, refusal> charge(std::uint64_t gas) = 0;
};

class host : public gas_meter {
public:
  virtual run_facts facts() const = 0;

  // --- reads. A name without a dot is a table of the running contract. For "other.table" the
  // host checks rights.
  /// The encoded row, for row_view.
  virtual result<std::optional<shared_bytes>, refusal> get(std::string_view table,
                                                           const value_list& key) = 0;
  /// The rows with these values, in the order of the index or key that `index_for` chooses.
  virtual result<std::vector<value_map>, refusal> find(std::string_view table,
                                                       const value_map& where, page wanted) = 0;
  /// In key order, from the first key with prefix `from` to the last with prefix `to`. An empty
  /// prefix means no limit.
  virtual result<std::vector<value_map>, refusal>
  range(std::string_view table, const value_list& from, const value_list& to, page wanted) = 0;

  // --- effects on tables of the running contract
  virtual result<void, refusal> store(std::string_view table, const value_map& row) = 0;
  virtual result<void, refusal> remove(std::string_view table, const value_list& key) = 0;
  virtual result<void, refusal> erase(std::string_view table, const value_list& key,
                                      std::string_view reason) = 0;
  /// For `fields` see settlement::transfer_from.
  virtual result<void, refusal> settle(const value_map& fields) = 0;
  /// For `to` see distribution::request_from.
  virtual result<void, refusal> distribute(std::string_view table, const value_list& key,
                                           const value_map& to) = 0;
  virtual result<void, refusal> emit(std::string_view name, value_map fields) = 0;

  /// Runs an action of another contract, with this one as its caller, and returns its result.
  /// The host checks rights and depth.
  virtual result<value, refusal> call(std::string_view contract, std::string_view action,
                                      const value_map& params) = 0;
};

/// The first field of the index that is hidden from `actor`, or null. With a hidden field the
/// index must not be used, since the order of the rows would reveal how its values compare.
const field* hidden_field_of(const table& table, const field_numbers& index, const actor& actor,
                             const value_map& row = {});

/// The index or key whose first fields are the given ones, in any order.
struct index_choice {
  std::optional<std::uint8_t> index; ///< none: the key
  value_list prefix; ///< the given values, converted and in the order of its fields
};
/// Prefers the key, then the first index without fields that are hidden from `reader` (null:
/// any). Refusals: unknown_field, wrong_type, forbidden (all matching indexes have a hidden
/// field), malformed_arguments (no match).
result<index_choice, refusal> index_for(const table& table, const value_map& where,
                                        const actor* reader = nullptr);

/// The result of an operation in a contract's test.
struct operation_result {
  outcome why = outcome::done;
  std::string detail;
  value returned;
  std::uint16_t step = 0; ///< of a transaction that was refused, from 1
};

/// The calls that a contract's test can make (`t` in CONTRACTS.md). It must run actions with
/// another `program` than the one that runs the test.
class test_host {
public:
  virtual ~test_host() = default;
  /// Called before each call: the gas that it can use.
  virtual void allow(std::uint64_t gas) = 0;
  /// Called after each call: the gas used, which is charged to the test.
  virtual std::uint64_t take_used() = 0;
  /// Sets the author of the following operations, such as "clerk@hq". The first `level` given
  /// for a node is its tier. The account keeps its roles until others are given.
  virtual result<void, refusal> act_as(std::string_view account, std::optional<tier> level,
                                       const std::optional<role_set>& roles) = 0;
  virtual result<void, refusal> set_time(std::int64_t time_ms) = 0;
  virtual std::int64_t time_ms() const = 0;
  /// Performs an operation. `contract` is empty for a transaction.
  virtual operation_result perform(std::string_view contract, std::string_view action,
                                   const value_map& params) = 0;

  virtual result<std::optional<shared_bytes>, refusal> get(std::string_view table,
                                                           const value_list& key) = 0;
  /// What the author may read of a row of the tested contract. "author" grants nothing here.
  virtual result<std::optional<value_map>, refusal> visible(std::string_view table,
                                                            const value_list& key) = 0;
  virtual result<std::vector<value_map>, refusal> find(std::string_view table,
                                                       const value_map& where, page wanted) = 0;
  virtual result<std::vector<value_map>, refusal>
  range(std::string_view table, const value_list& from, const value_list& to, page wanted) = 0;
};

} // namespace tallymesh::contracts
