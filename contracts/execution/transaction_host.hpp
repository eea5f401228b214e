// Implements `host` (contracts/lua/host.hpp) over a transaction: the calls that a running
// contract can make. One object for each run; one thread.
#pragma once

#include "contracts/execution/engine.hpp"
#include "contracts/lua/host.hpp"

namespace tallymesh::contracts {

class transaction_host final : public host {
public:
  /// Whose rights apply when reading tables of other contracts: the running contract's or, in
  /// tests, the author's.
  enum class reader { contract, author };

  transaction_host(engine& by, transaction& tx, const contract_entry& running,
                   reader reads_as = reader::contract)
      : by_(by), tx_(tx), running_(running), caller_(tx.facts().caller), reads_as_(reads_as) {}

  std::uint64_t left() const override { return tx_.gas_limit() - tx_.gas_used(); }
  checked<void> charge(std::uint64_t gas) override { return tx_.charge(gas); }
  run_facts facts() const override;

  checked<std::optional<shared_bytes>> get(std::string_view table,
                                           const value_list& key) override;
  checked<std::vector<value_map>> find(std::string_view table, const value_map& where,
                                       page wanted) override;
  checked<std::vector<value_map>> range(std::string_view table, const value_list& from,
                                        const value_list& to, page wanted) override;

  checked<void> store(std::string_view table, const value_map& row) override;
  checked<void> remove(std::string_view table, const value_list& key) override;
  checked<void> erase(std::string_view table, const value_list& key,
                      std::string_view reason) override;
  checked<void> settle(const value_map& what) override;
  checked<void> distribute(std::string_view table, const value_list& key,
                           const value_map& to) override;
  checked<void> emit(std::string_view name, value_map what) override;
  checked<value> call(std::string_view contract, std::string_view action,
                      const value_map& params) override;

private:
  checked<const table*> readable(std::string_view name) const;
  bool is_own(const table& x) const { return running_.declared.find_table(x.name) == &x; }
  actor reading() const;
  checked<std::vector<value_map>> visible(const table& of, std::vector<value_map> rows) const;
  checked<const table*> own(std::string_view name) const;

  engine& by_;
  transaction& tx_;
  const contract_entry& running_;
  std::string_view caller_;
  reader reads_as_;
};

} // namespace tallymesh::contracts
