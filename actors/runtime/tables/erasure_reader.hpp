// Reads how far erasures have come from the tables of the contract `erasure`. Errors are those
// of the ledger. One thread.
#pragma once

#include "contracts/builtin/copies.hpp"
#include "contracts/model/contract_set.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::node {

class erasure_reader {
public:
  using copy = contracts::erasure::copy;
  using place = contracts::erasure::place;

  erasure_reader(const storage::ledger& ledger, contracts::contract_set_ptr rules)
      : ledger_(ledger), rules_(std::move(rules)) {}

  /// The rows of a built-in table whose key begins with `prefix`.
  result<std::vector<value_map>> rows(std::string_view table, const value_list& prefix) const;
  result<std::optional<value_map>> row(std::string_view table, const value_list& key) const;

  /// Of one party, or with an empty name of all.
  result<std::vector<copy>> copies(const std::string& party = {}) const;
  /// Nothing if the order does not concern the copy.
  result<std::optional<place>> place_of(const copy& registered, const erasure& order) const;
  /// The rows of erasure.attestations for a row of erasure.erasures.
  result<std::vector<value_map>> attestations(const value_map& order) const;

  /// The nodes that a row of erasure.erasures has asked to sign.
  struct signer_list {
    struct signer {
      node_index number = 0;
      std::string name;
      public_key key;
    };
    std::int64_t epoch = 0;
    std::string text; ///< as in mesh.signers
    std::vector<signer> nodes{};
  };
  result<signer_list> signers(const value_map& order) const;

  /// Adds an order with these attestations, and the copies that it waits for.
  result<void> add_to(contracts::erasure::place_list& list, const erasure& order,
                      const signer_list& asked, std::span<const value_map> attestations);

  struct open_operation {
    operation_id id;
    std::int64_t ordered_ms = 0;
    contracts::erasure::place_list places{};
  };
  /// For `why` and the metrics, oldest first. It reads only the oldest orders of each account,
  /// and checks no signature.
  result<std::vector<open_operation>> open_operations();

private:
  result<std::vector<value_map>> oldest_open_orders() const;

  const storage::ledger& ledger_;
  const contracts::contract_set_ptr rules_;
  std::optional<std::vector<copy>> all_copies_;
};

} // namespace tallymesh::node
