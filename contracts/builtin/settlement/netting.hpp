// Multilateral netting: reduces all debts between parties to few payments.
// Pure functions; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace tallymesh::contracts {

struct net_position {
  std::string party;
  std::int64_t units = 0; ///< positive: is owed money; negative: owes money

  bool operator==(const net_position&) const = default;
};
struct net_payment {
  std::string from, to;
  std::int64_t units = 0; ///< positive

  bool operator==(const net_payment&) const = default;
};

/// Up to this many parties the number of payments is minimal, which takes 2^n steps. With more
/// parties there are fewer payments than parties.
constexpr std::size_t exact_netting_parties = 14;

/// Payments after which every position is zero, sorted by (from, to). The order of the
/// positions does not matter. They must add up to zero and name each party once; otherwise the
/// process ends.
std::vector<net_payment> fewest_payments(std::vector<net_position> positions);

} // namespace tallymesh::contracts
