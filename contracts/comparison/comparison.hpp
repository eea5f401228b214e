// What a client and a node exchange to compare rows by their hashes. README.md describes the
// steps. Value types; any thread.
#pragma once

#include "contracts/comparison/set_sketch.hpp"
#include "messages/encoding/value.hpp"
#include "messages/results/table_page.hpp"

#include <array>
#include <optional>

namespace tallymesh::comparison {

/// Which rows and fields are compared.
struct terms {
  /// Random, for one comparison: nobody can prepare rows that have equal hashes.
  std::array<std::uint8_t, 32> secret{};
  std::vector<std::string> fields; ///< sorted
  value_map where;                 ///< only rows with these values

  template <class Archive>
  void serialize(Archive& a) {
    a(secret, fields, where);
  }
};

/// How many rows there are, and the sum of 256 bits of each. Changes in several rows cannot
/// cancel, because nobody knows the secret before the rows are fixed.
struct total {
  std::uint64_t rows = 0;
  fingerprint sum, more;

  void add(const total& other);
  template <class Archive>
  void serialize(Archive& a) {
    a(rows, sum, more);
  }
  bool operator==(const total&) const = default;
};

struct question {
  terms subject;
  block_height height = 0;            ///< 0: the newest
  std::uint32_t first = 0, count = 0; ///< the coded symbols that are needed
  /// Return the rows whose fingerprints begin with these. Sorted.
  std::vector<std::uint64_t> wanted;
  std::string after;               ///< `next` of the previous answer
  bool wants_fingerprints = false; ///< of all rows

  template <class Archive>
  void serialize(Archive& a) {
    a(subject, height, first, count, wanted, after, wants_fingerprints);
  }
};
constexpr std::size_t max_symbols = 50'000;
constexpr std::size_t max_wanted = 50'000;

struct answer {
  block_height height = 0;
  total all;
  std::vector<coded_symbol> symbols;
  std::vector<keyed_row> rows; ///< those wanted
  /// If this is not empty, the answer is about a part of the table, and the next part is
  /// missing.
  std::string next;
  std::vector<fingerprint> fingerprints{}; ///< if they are wanted

  template <class Archive>
  void serialize(Archive& a) {
    a(height, all, symbols, rows, next, fingerprints);
  }
};

/// Computes the fingerprints of encoded rows.
class row_hasher {
public:
  explicit row_hasher(const terms& terms);
  /// Nothing if the row does not have the values of `where`. `row`: as contracts::merge makes
  /// it.
  std::optional<fingerprint> operator()(bytes_view row);
  /// The total of the row that was hashed last, which has this fingerprint.
  total total_of_last(const fingerprint& row) const;

private:
  std::array<std::uint8_t, 32> secret_;
  std::vector<std::string> fields_;
  std::vector<std::pair<std::string, bytes>> where_;
  bytes buffer_;
};

/// Answers a question while the rows of a table pass by.
class responder {
public:
  explicit responder(const question& asked);
  /// Returns the fingerprint, if the row is compared.
  std::optional<fingerprint> add(bytes_view key, bytes_view row);
  const total& all() const { return out_.all; }
  /// Bytes of the rows and fingerprints that were wanted.
  std::size_t held() const { return held_; }
  answer finish(block_height height, std::string next);

private:
  const question& asked_;
  row_hasher hash_;
  set_sketch sketch_;
  answer out_;
  std::size_t held_ = 0;
};

} // namespace tallymesh::comparison
