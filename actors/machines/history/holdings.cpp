#include "actors/machines/history/holdings.hpp"

#include <algorithm>

namespace tallymesh::history {

std::vector<holdings::run> holdings::runs(const std::set<node_index>& voters,
                                          block_height given_up) const {
  // After each of these heights, some voters begin or cease to lack blocks.
  std::map<block_height, std::vector<node_index>> boundaries;
  for (const auto& [node, ranges] : lacking_)
    for (const auto& [first, last] : ranges)
      if (voters.contains(node) && last > given_up)
        for (const auto height : {std::max(first - 1, given_up), last})
          boundaries[height].push_back(node);
  std::vector<run> found;
  std::set<node_index> lacking;
  // Each range has two boundaries: at the first, its voter enters `lacking`, and at the second,
  // it leaves. So the set is empty at the last boundary, and `std::next` is safe.
  for (auto at = boundaries.begin(); at != boundaries.end(); ++at) {
    for (const auto node : at->second)
      if (lacking.erase(node) == 0) lacking.insert(node);
    if (!lacking.empty()) found.push_back({{at->first + 1, std::next(at)->first}, lacking});
  }
  return found;
}

block_copies holdings::scarcest(const std::set<node_index>& voters,
                                block_height given_up) const {
  block_copies fewest{{}, voters.size()};
  for (const auto& [heights, lacking] : runs(voters, given_up))
    // The runs are ascending, so with `<=` the newest of equally scarce ones wins.
    if (const auto copies = voters.size() - lacking.size(); copies <= fewest.copies)
      fewest = {heights, copies};
  return fewest;
}

std::map<node_index, height_range> holdings::last_copies(const std::set<node_index>& voters,
                                                         block_height given_up) const {
  std::map<node_index, height_range> found;
  for (const auto& [heights, lacking] : runs(voters, given_up)) {
    std::vector<node_index> holders, unknown;
    for (const auto voter : voters) {
      if (lacking.contains(voter)) continue;
      const bool has_reported = lacking_.contains(voter);
      if (has_reported)
        holders.push_back(voter);
      else
        unknown.push_back(voter);
    }
    if (holders.size() > 1) continue;
    // If no voter is known to hold these blocks, any of those that have not reported may have
    // the last copy.
    for (const auto voter : holders.empty() ? unknown : holders)
      found[voter] = heights;
  }
  return found;
}

} // namespace tallymesh::history
