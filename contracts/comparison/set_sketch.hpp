// Finds out how two sets differ, without sending them: rateless set reconciliation (Yang et
// al., SIGCOMM 2024, arXiv 2402.02668). README.md explains it. Pure; one thread.
//
// Each member is added to a few symbols of an endless sequence, which its fingerprint chooses.
// Subtracting the symbols of two sets removes all common members. A symbol with one member left
// is that member's fingerprint, and taking it out of its other symbols frees further ones.
// Nobody needs to know beforehand how many members differ: if this gets stuck, more symbols
// help, and the earlier ones stay useful.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace tallymesh::comparison {

/// 128 bits of a keyed hash. Different rows have different ones.
struct fingerprint {
  std::uint64_t high = 0, low = 0;
  template <class Archive>
  void serialize(Archive& a) {
    a(high, low);
  }
  auto operator<=>(const fingerprint&) const = default;
};

/// The sum of some members of a set.
struct coded_symbol {
  fingerprint sum{};       ///< XOR
  std::uint32_t check = 0; ///< XOR of their checksums
  std::int16_t count = 0;  ///< modulo 2^16; only small differences matter

  /// The symbol of both parts of a set.
  void add(const coded_symbol& other);
  template <class Archive>
  void serialize(Archive& a) {
    a(sum, check, count);
  }
  bool operator==(const coded_symbol&) const = default;
};

/// A part of the endless sequence of coded symbols of a set.
class set_sketch {
public:
  set_sketch(std::uint32_t first, std::uint32_t count) : first_(first), symbols_(count) {}
  void add(const fingerprint& member);
  const std::vector<coded_symbol>& symbols();

private:
  void add_pending();

  std::uint32_t first_;
  std::vector<fingerprint> pending_;
  std::vector<coded_symbol> symbols_;
};

/// Recovers the members that only one of two sets has. Needs about 1.4 symbols for each.
class set_difference {
public:
  struct member {
    fingerprint print{};
    bool only_theirs = false; ///< otherwise only ours
  };

  /// The next symbols of both sets, equally many.
  void add(const std::vector<coded_symbol>& ours, const std::vector<coded_symbol>& theirs);
  /// False if more symbols are needed. The first symbol contains all members, so it is empty
  /// when all are found.
  bool is_complete() const { return !symbols_.empty() && symbols_[0] == coded_symbol(); }
  const std::vector<member>& found() const { return found_; }
  std::size_t symbols() const { return symbols_.size(); }
  /// How many members differ, from the first symbols; within some 20 % if there are 50.
  double estimate() const;

private:
  void take_if_single(std::size_t at);

  std::vector<coded_symbol> symbols_; ///< theirs minus ours, without those found
  std::vector<std::int16_t> counts_;  ///< of the first symbols, before anything was found
  std::vector<member> found_;
};

} // namespace tallymesh::comparison
