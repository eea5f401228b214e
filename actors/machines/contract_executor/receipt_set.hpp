// Finds out whether a list of receipts contains an operation. It only refers to the receipts,
// which must not move. Not thread-safe.
#pragma once

#include "messages/results/receipt.hpp"

#include <boost/unordered/unordered_flat_set.hpp>

namespace tallymesh::contract_executor {

class receipt_set {
public:
  void reserve(std::size_t count) { keys_.reserve(count); }
  void add(const receipt& executed) { keys_.insert({&executed.id, &executed.author}); }
  bool contains(const account_id& author, const operation_id& id) const {
    return keys_.contains({&id, &author});
  }

private:
  struct key {
    const operation_id* id;
    const account_id* author;
    bool operator==(const key& x) const { return *id == *x.id && *author == *x.author; }
    friend std::size_t hash_value(const key& x) { return id_hash()(*x.id, *x.author); }
  };
  boost::unordered_flat_set<key> keys_;
};

} // namespace tallymesh::contract_executor
