#include "actors/machines/maintenance/confirmations.hpp"

#include "contracts/builtin/distribution.hpp"
#include "contracts/execution/builtin_rows.hpp"

#include <algorithm>

namespace tallymesh::maintenance {

static owed confirmation(std::int64_t first, std::int64_t last) {
  return {"distribution", "confirm",
          contracts::make_row({{"first", first}, {"last", last}, {"state", "applied"}}),
          "deliveries " + std::to_string(first) + " to " + std::to_string(last)};
}

std::vector<owed> confirmations::owed_for(const std::vector<std::int64_t>& numbers,
                                          std::size_t limit) {
  std::vector<interval> missing;
  auto before = confirmed_.begin();
  bool growing = false; // the last range in `missing` is new and can be extended
  for (const auto number : numbers) {
    before = std::find_if(before, confirmed_.end(),
                          [&](const interval& x) { return number <= x.last; });
    if (!missing.empty() && number <= missing.back().last) continue;
    const bool is_confirmed = before != confirmed_.end() && before->first <= number;
    if (is_confirmed) {
      missing.push_back(*before);
    } else if (growing
               && number - missing.back().first < contracts::distribution::max_at_once) {
      missing.back().last = number;
    } else {
      if (missing.size() == limit) break;
      missing.push_back({number, number});
    }
    growing = !is_confirmed;
  }
  confirmed_ = std::move(missing);
  std::vector<owed> all;
  for (const auto& each : confirmed_)
    if (all.size() < limit) all.push_back(confirmation(each.first, each.last));
  return all;
}

} // namespace tallymesh::maintenance
