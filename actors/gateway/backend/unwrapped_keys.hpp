// The data keys that other nodes have wrapped for this one (contracts/encryption.md). They are
// unwrapped when a value needs them, and kept in memory. Any thread.
#pragma once

#include "contracts/encryption/cipher.hpp"
#include "contracts/model/contract_set.hpp"

#include <mutex>

namespace tallymesh::storage {
class ledger;
}

namespace tallymesh::gateway {

class unwrapped_keys {
public:
  explicit unwrapped_keys(contracts::encryption::keyring node_keys)
      : own(std::move(node_keys)) {}

  const contracts::encryption::keyring own;

  /// Nothing if no wrap for `node` holds the key with this id, or the ledger cannot be read.
  std::optional<contracts::encryption::data_key>
  find(const storage::ledger& ledger, const contracts::contract_set& rules, const digest& chain,
       std::string_view node, const contracts::encryption::key_id& id);

private:
  std::mutex mutex_; // guards the next
  std::map<contracts::encryption::key_id, contracts::encryption::data_key> known_;
};

} // namespace tallymesh::gateway
