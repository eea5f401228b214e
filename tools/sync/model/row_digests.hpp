// Compares rows of the database with those of the chain, by digests of their shared values.
// Pure; any thread.
#pragma once

#include "tools/sync/model/binding.hpp"

#include <unordered_map>

namespace tallymesh::tally::sync {

/// Without the values that the account cannot read on the chain.
value_map comparable(const table_binding& binding, value_map row);
digest digest_of(const value_map& row);

/// How often each row of a table without a key occurs (R7.5).
class row_counts {
public:
  explicit row_counts(const table_binding& binding) : binding_(&binding) {}

  /// For rows of both sides.
  void add(const value_map& row) { ++counts_[name_of(row)]; }
  /// Returns whether there was one left.
  bool take(const value_map& row);
  std::uint64_t size() const;
  bool empty() const { return counts_.empty(); }

private:
  std::string name_of(const value_map& row) const;

  const table_binding* binding_;
  std::unordered_map<std::string, std::uint64_t> counts_;
};

} // namespace tallymesh::tally::sync
