// Implements `host` (contracts/lua/host.hpp) over a transaction: the calls that a running
// contract can make. One object for each run; one thread.
#pragma once

#include "contracts/encryption/arguments.hpp"
#include "contracts/execution/engine.hpp"
#include "contracts/lua/host.hpp"

namespace tallymesh::contracts {

class transaction_host final : public host {
public:
  /// Whose rights apply when reading tables of other contracts: the running contract's or, in
  /// tests, the author's.
  enum class reader { contract, author };

  transaction_host(engine& engine, transaction& tx, const contract_entry& running,
                   reader reads_as = reader::contract)
      : engine_(engine), tx_(tx), running_(running), caller_(tx.facts().caller),
        reads_as_(reads_as) {}

  /// Lets the action store its encrypted parameters at their places. `params` must outlive the
  /// run. Refusal: wrong_type, if they come from another contract.
  result<void, refusal> take_ciphertexts(const action& called, value_map& params);

  std::uint64_t left() const override { return tx_.gas_limit() - tx_.gas_used(); }
  result<void, refusal> charge(std::uint64_t gas) override { return tx_.charge(gas); }
  run_facts facts() const override;

  result<std::optional<shared_bytes>, refusal> get(std::string_view table,
                                                   const value_list& given) override;
  result<std::vector<value_map>, refusal> find(std::string_view table, const value_map& where,
                                               page requested) override;
  result<std::vector<value_map>, refusal> range(std::string_view table, const value_list& from,
                                                const value_list& to, page range) override;

  result<void, refusal> store(std::string_view table, const value_map& row) override;
  result<void, refusal> remove(std::string_view table, const value_list& key) override;
  result<void, refusal> erase(std::string_view table, const value_list& key,
                              std::string_view reason) override;
  result<void, refusal> settle(const value_map& fields) override;
  result<void, refusal> distribute(std::string_view table, const value_list& key,
                                   const value_map& to) override;
  result<void, refusal> emit(std::string_view name, value_map fields) override;
  result<value, refusal> call(std::string_view contract, std::string_view action,
                              const value_map& params) override;

private:
  result<const table*, refusal> readable_table(std::string_view name) const;
  bool is_own(const table& table) const {
    return running_.declared.find_table(table.name) == &table;
  }
  actor reading_actor() const;
  result<std::vector<value_map>, refusal> visible(const table& table,
                                                  std::vector<value_map> rows) const;
  result<const table*, refusal> local_table(std::string_view name) const;
  result<value_map, refusal> with_ciphertexts(const table& to, value_map row);

  engine& engine_;
  transaction& tx_;
  const contract_entry& running_;
  std::string_view caller_;
  reader reads_as_;
  std::vector<encryption::argument> ciphertexts_;
};

} // namespace tallymesh::contracts
