#include "contracts/builtin/settlement/netting.hpp"

#include "messages/base/result.hpp"

#include <algorithm>
#include <bit>
#include <limits>
#include <tuple>
#include <utility>

namespace tallymesh::contracts {

namespace {

using positions = std::vector<net_position>;
using payments = std::vector<net_payment>;

__extension__ using wide = __int128; // no sum of positions can overflow it

void check(const positions& by_name) {
  wide sum = 0;
  for (const auto& each : by_name) {
    TALLYMESH_INVARIANT(each.units > std::numeric_limits<std::int64_t>::min());
    sum += each.units;
  }
  TALLYMESH_INVARIANT(sum == 0);
  const auto same = [](const auto& a, const auto& b) { return a.party == b.party; };
  TALLYMESH_INVARIANT(std::adjacent_find(by_name.begin(), by_name.end(), same)
                      == by_name.end());
}

/// Clears k positions that add up to zero with at most k - 1 payments: each payment brings at
/// least one position to zero, and the last one brings two.
void clear_group(positions group, payments& into) {
  const auto by_size = [](const net_position& a, const net_position& b) {
    return a.units != b.units ? a.units < b.units : a.party < b.party;
  };
  std::sort(group.begin(), group.end(), by_size);
  if (group.empty()) return;
  // The largest debtor is first and the largest creditor last, and we work inwards.
  for (std::size_t debtor_index = 0, creditor_index = group.size() - 1;
       debtor_index < creditor_index;) {
    auto& debtor = group[debtor_index];
    auto& creditor = group[creditor_index];
    const auto units = std::min(-debtor.units, creditor.units);
    into.push_back({debtor.party, creditor.party, units});
    debtor.units += units;
    creditor.units -= units;
    if (debtor.units == 0) ++debtor_index;
    if (creditor.units == 0) --creditor_index;
  }
}

/// Clears pairs of opposite positions with one payment each.
void clear_pairs(positions& open, payments& into) {
  for (std::size_t i = 0; i < open.size(); ++i) {
    if (open[i].units >= 0) continue;
    const auto match = std::find_if(open.begin(), open.end(), [&](const net_position& other) {
      return other.units == -open[i].units;
    });
    if (match == open.end()) continue;
    into.push_back({open[i].party, match->party, match->units});
    match->units = open[i].units = 0;
  }
  std::erase_if(open, [](const net_position& x) { return x.units == 0; });
}

/// A group of k positions that adds up to zero takes k - 1 payments, so the minimum is reached
/// with the most such groups. `max_groups[set]` is their number in the best partition of `set`,
/// computed from its subsets with one member less.
void clear_exactly(const positions& open, payments& into) {
  const auto count = open.size();
  const auto sets = std::size_t{1} << count;
  std::vector<wide> sum(sets, 0);
  std::vector<std::uint8_t> max_groups(sets, 0);
  // Bit i of `set` stands for `open[i]`. `set & (set - 1)` is the set without its lowest
  // member.
  for (std::size_t set = 1; set < sets; ++set) {
    const auto lowest = static_cast<std::size_t>(std::countr_zero(set));
    sum[set] = sum[set & (set - 1)] + open[lowest].units;
    for (std::size_t i = 0; i < count; ++i)
      if (set >> i & 1)
        max_groups[set] = std::max(max_groups[set], max_groups[set ^ (std::size_t{1} << i)]);
    if (sum[set] == 0) ++max_groups[set];
  }
  // Now we find the groups. We take members out of the full set one by one, each time so that
  // the rest still has the best partition. Whenever the rest adds up to zero, so do the members
  // that were taken since the last time, and they form a group.
  positions group;
  for (auto set = sets - 1; set != 0;) {
    const auto remaining_groups =
        static_cast<std::uint8_t>(max_groups[set] - (sum[set] == 0 ? 1 : 0));
    if (sum[set] == 0) clear_group(std::exchange(group, {}), into);
    for (std::size_t i = 0; i < count; ++i) {
      const auto rest = set ^ (std::size_t{1} << i);
      if ((set >> i & 1) == 0 || max_groups[rest] != remaining_groups) continue;
      group.push_back(open[i]);
      set = rest;
      break;
    }
  }
  clear_group(std::move(group), into);
}

} // namespace

std::vector<net_payment> fewest_payments(std::vector<net_position> open) {
  std::sort(open.begin(), open.end(),
            [](const auto& a, const auto& b) { return a.party < b.party; });
  check(open);
  std::erase_if(open, [](const net_position& x) { return x.units == 0; });
  payments cleared;
  // Clearing pairs can leave few enough parties for the exact search, so we test twice.
  if (open.size() > exact_netting_parties) clear_pairs(open, cleared);
  if (open.size() > exact_netting_parties)
    clear_group(std::move(open), cleared);
  else
    clear_exactly(open, cleared);
  std::sort(cleared.begin(), cleared.end(), [](const auto& a, const auto& b) {
    return std::tie(a.from, a.to) < std::tie(b.from, b.to);
  });
  return cleared;
}

} // namespace tallymesh::contracts
