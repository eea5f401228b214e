// The hashes of a user's own rows: 32 bytes for each. Pure; one thread.
//
// Neither keys nor values are kept. Each row has its fingerprint for the comparison, its line,
// by which the caller can read it again, and a hash of its key, which finds repeated keys.
#pragma once

#include "contracts/comparison/comparison.hpp"
#include "contracts/rows/row.hpp"

#include <set>

namespace tallymesh::tally {

class local_rows {
public:
  /// Both must outlive this object.
  local_rows(const contracts::table& table, const comparison::terms& terms);

  /// `row` has typed values. Those of other fields than `terms.fields` are ignored. Refusals:
  /// those of contracts::key_of.
  result<void, contracts::refusal> add(std::size_t line, const value_map& row);
  /// The same for an encoded key and row.
  void add(std::size_t line, bytes_view key, bytes_view row);
  /// Call it after the last row. Of rows with the same key, the first stays.
  void finish();

  std::size_t size() const { return rows_.size(); }
  /// Lines whose key an earlier line has; sorted.
  const std::vector<std::size_t>& repeated() const { return repeated_; }

  /// Includes the repeated rows.
  comparison::total all() const { return all_; }
  std::vector<comparison::coded_symbol> symbols(std::uint32_t first, std::uint32_t count) const;
  std::vector<comparison::fingerprint> fingerprints() const; ///< sorted
  /// The lines of rows with these fingerprints, which are sorted.
  std::vector<std::size_t> lines_of(const std::vector<comparison::fingerprint>& some) const;

  std::optional<comparison::fingerprint> hash(const value_map& row);
  /// Of a row of the table, in the same encoding.
  std::optional<comparison::fingerprint> hash(bytes_view row) { return hash_(row); }

private:
  struct local_row {
    std::uint64_t key = 0; ///< hash
    comparison::fingerprint row;
    std::uint32_t line = 0;
  };
  const contracts::table& table_;
  comparison::row_hasher hash_;
  std::array<std::uint8_t, 16> secret_{};
  std::vector<local_row> rows_;
  std::vector<std::size_t> repeated_;
  comparison::total all_;
};

} // namespace tallymesh::tally
