// The keys of a table for which party_in gives an account a right. With them a scan skips the
// rows of others instead of reading them. Value type; any thread.
//
// Say the key is (buyer, seller, number), and a party may read the rows in which it is one of
// the two. As buyer it has one range of keys. As seller it has one range within each buyer, and
// the buyers are not known beforehand. So the scan asks for the next range with each key that
// it finds, and jumps there.
#pragma once

#include "contracts/model/contract.hpp"
#include "contracts/rows/table_source.hpp"

namespace tallymesh::contracts {

/// Each value for which a party_in entry of `list` covers `actor`, as a row with only this
/// field.
std::vector<value_map> own_rows_of(const table& declared, const std::vector<grantee>& list,
                                   const actor& actor);

class key_ranges {
public:
  /// `declared` must outlive it.
  key_ranges(const table& declared, const std::vector<grantee>& list, const actor& actor);

  /// The first range that does not end before `key`, a stored key. The range can be empty; then
  /// the search goes on at its end. Nothing if no later key can be in a range.
  std::optional<key_range> range_from(bytes_view key) const;
  /// The same backwards: the last range that does not begin after `key`. If it is empty, the
  /// search goes on before it.
  std::optional<key_range> range_until(bytes_view key) const;

private:
  const table& table_;
  std::set<bytes, bytes_less> first_, second_; ///< encoded values of the first two fields
};

} // namespace tallymesh::contracts
