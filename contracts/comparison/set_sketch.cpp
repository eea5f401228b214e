#include "contracts/comparison/set_sketch.hpp"

#include <algorithm>
#include <cmath>

namespace tallymesh::comparison {

namespace {

std::uint64_t mixed(std::uint64_t bits) {
  bits = (bits ^ (bits >> 32)) * 0xd6e8feb86659fd93;
  bits = (bits ^ (bits >> 32)) * 0xd6e8feb86659fd93;
  return bits ^ (bits >> 32);
}

std::uint32_t checksum(const fingerprint& member) {
  return static_cast<std::uint32_t>(mixed(member.high + mixed(member.low)));
}

/// The numbers of the symbols that contain a member: symbol i with probability 1 / (1 + i / 2),
/// so the first symbol contains all members.
class symbol_indexes {
public:
  explicit symbol_indexes(const fingerprint& fingerprint) : state_(fingerprint.high) {}
  std::uint32_t now() const { return at_; }
  /// Jumps to the next symbol with one random number, instead of drawing one for each symbol.
  /// From symbol i, the probability that the next one is after j is ((i + 1.5) / (j + 1.5))^2.
  /// No operation here can be fused with another, so all machines compute the same.
  void next() {
    state_ = mixed(state_ + 0x9e3779b97f4a7c15);
    const double drawn = (static_cast<double>(state_ >> 11) + 1) * 0x1p-53; // above 0, up to 1
    const double step = std::ceil((at_ + 1.5) * (1 / std::sqrt(drawn) - 1));
    at_ = step < end - at_ ? at_ + std::max(1u, static_cast<std::uint32_t>(step)) : end;
  }
  static constexpr std::uint32_t end = 1u << 31;

private:
  std::uint64_t state_;
  std::uint32_t at_ = 0;
};

/// XOR subtracts as it adds.
coded_symbol negated(coded_symbol symbol) {
  symbol.count = static_cast<std::int16_t>(-symbol.count);
  return symbol;
}

} // namespace

void coded_symbol::add(const coded_symbol& other) {
  sum.high ^= other.sum.high, sum.low ^= other.sum.low;
  check ^= other.check;
  count = static_cast<std::int16_t>(count + other.count);
}

void set_sketch::add(const fingerprint& member) {
  constexpr std::size_t max_pending = 256;
  if (symbols_.empty()) return;
  pending_.push_back(member);
  if (pending_.size() == max_pending) add_pending();
}

const std::vector<coded_symbol>& set_sketch::symbols() {
  add_pending();
  return symbols_;
}

/// Takes one step for each member in turn. These steps do not depend on each other, so the
/// processor overlaps them.
void set_sketch::add_pending() {
  std::vector<std::pair<symbol_indexes, coded_symbol>> active;
  active.reserve(pending_.size());
  for (const auto& each : pending_)
    active.push_back({symbol_indexes(each), {each, checksum(each), 1}});
  pending_.clear();
  const auto end = first_ + symbols_.size();
  while (!active.empty()) {
    for (const auto& [at, alone] : active)
      if (at.now() >= first_) symbols_[at.now() - first_].add(alone);
    for (auto& each : active)
      each.first.next();
    auto write_position = active.begin();
    for (const auto& each : active) { // erase_if without a branch
      *write_position = each;
      write_position += each.first.now() < end;
    }
    active.erase(write_position, active.end());
  }
}

void set_difference::add(const std::vector<coded_symbol>& ours,
                         const std::vector<coded_symbol>& theirs) {
  constexpr std::size_t max_counts = 1000;
  const auto first = symbols_.size();
  for (std::size_t i = 0; i < std::min(ours.size(), theirs.size()); ++i) {
    symbols_.push_back(theirs[i]);
    symbols_.back().add(negated(ours[i]));
    if (counts_.size() < max_counts) counts_.push_back(symbols_.back().count);
  }
  // The new symbols still contain the members that were found earlier.
  for (const auto& [fingerprint, theirs_only] : found_)
    for (symbol_indexes at(fingerprint); at.now() < symbols_.size(); at.next())
      if (at.now() >= first)
        symbols_[at.now()].add(
            {fingerprint, checksum(fingerprint), std::int16_t(theirs_only ? -1 : 1)});
  for (auto i = first; i < symbols_.size(); ++i)
    take_if_single(i);
}

/// Removes a member that is alone in a symbol from all symbols, and then those which that
/// leaves alone.
void set_difference::take_if_single(std::size_t start) {
  std::vector<std::size_t> candidates{start};
  // Each member leaves a symbol empty, so more are found only if a peer sends nonsense.
  while (!candidates.empty() && found_.size() < symbols_.size()) {
    const auto symbol = symbols_[candidates.back()];
    candidates.pop_back();
    if (std::abs(symbol.count) != 1 || checksum(symbol.sum) != symbol.check) continue;
    found_.push_back({symbol.sum, symbol.count > 0});
    for (symbol_indexes at(symbol.sum); at.now() < symbols_.size(); at.next()) {
      symbols_[at.now()].add(negated(symbol));
      candidates.push_back(at.now());
    }
  }
}

double set_difference::estimate() const {
  if (counts_.size() < 2) return 0;
  // The count of a symbol is a sum of +1 and -1 for those members that it contains; the first
  // one has its mean. So the variance is proportional to the number of members.
  double squares = 0, expected = 0;
  for (std::size_t i = 1; i < counts_.size(); ++i) {
    const double share = 1 / (1 + static_cast<double>(i) / 2);
    const double off = counts_[i] - share * counts_[0];
    squares += off * off;
    expected += share * (1 - share);
  }
  // `counts_[0]` is the difference of the sizes of the sets, and at least so many members
  // differ.
  return std::max(squares / expected, std::abs(static_cast<double>(counts_[0])));
}

} // namespace tallymesh::comparison
