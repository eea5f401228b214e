// Compares a table of the database with that of the chain, for `verify` and for repairs. The
// rows of one side are added, as digests of their shared values. Then each row of the other
// side takes its counterpart out, and what is left exists only at the first side. Pure; one
// thread.
#pragma once

#include "tools/sync/model/binding.hpp"

#include <unordered_map>

namespace tallymesh::tally::sync {

/// Without the values that the account cannot read on the chain.
value_map comparable(const table_binding& binding, value_map row);
/// Equal for a local row and the row of the chain that has the same values. A local row that
/// cannot be read equals none.
digest content_of(const table_binding& binding, const row_image& local);
digest content_of(const table_binding& binding, const value_map& on_chain);
/// R4.7: in a row that is anonymised, and only there, a blank personal value equals null.
bool is_same_content(digest local, const digest& on_chain);
/// A member of such a row of the chain. No field has this name.
inline constexpr char anonymised_mark[] = "_anonymised";

/// For a table with a key.
class table_diff {
public:
  /// False if this side has the key twice.
  bool add(const row_key& key, const digest& content) {
    return rest_.emplace(key.hex, content).second;
  }
  /// The content of the first side's row, if it has one.
  std::optional<digest> take(const row_key& key);
  /// By row_key::hex.
  const std::unordered_map<std::string, digest>& rest() const { return rest_; }

private:
  std::unordered_map<std::string, digest> rest_;
};

/// For a table without a key: how often each row occurs (R7.5).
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
