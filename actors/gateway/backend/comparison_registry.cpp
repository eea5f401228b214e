#include "actors/gateway/backend/comparison_registry.hpp"

#include "configs/document.hpp"
#include "contracts/access/principal.hpp"
#include "messages/api/json.hpp"
#include "messages/base/clock.hpp"

namespace tallymesh::gateway {

comparison_registry::comparison_registry(std::filesystem::path file) : file_(std::move(file)) {
  constexpr std::size_t max_file_bytes =
      2 * (max_of_node + max_with_hosted) * api::comparison::max_bytes;
  if (const auto text = configs::read_bounded(file_, max_file_bytes))
    if (auto stored = api::parse<std::vector<api::comparison>>(*text))
      all_ = std::move(*stored);
}

result<void> comparison_registry::record(api::comparison finished, bool is_hosted) {
  return change([&](list& next) -> result<void> {
    std::erase_if(next, [&](const api::comparison& earlier) {
      return earlier.account == finished.account && earlier.name == finished.name;
    });
    const auto of_party = std::ranges::count_if(next, [&](const api::comparison& other) {
      return contracts::party_of(other.account) == contracts::party_of(finished.account);
    });
    if ((is_hosted ? of_party >= max_per_account || next.size() >= max_with_hosted
                   : of_party >= max_of_node)
        || std::ranges::count(next, finished.account, &api::comparison::account)
               >= max_per_account)
      return make_error(errc::too_large, "an account or a hosted party can record 32 "
                                         "comparisons, and a node keeps 256 of its own; remove "
                                         "one with DELETE /v1/comparisons/NAME");
    next.push_back(std::move(finished));
    return {};
  });
}

result<void> comparison_registry::remove(const std::string& name, const std::string& owner) {
  return change([&](list& next) {
    std::erase_if(next, [&](const api::comparison& last) {
      return last.name == name
             && (owner.starts_with('@') ? last.account.ends_with(owner)
                                        : last.account == owner);
    });
    return result<void>();
  });
}

result<void> comparison_registry::change(const std::function<result<void>(list&)>& edit) {
  const std::unique_lock writer(writing_,
                                std::try_to_lock); // only one worker waits for the disk
  if (!writer)
    return make_error(errc::overloaded, "another comparison is being recorded; try again");
  auto next = all();
  TALLYMESH_CHECK(edit(next));
  auto stored = next;
  for (auto& last : stored)
    last.failure.clear(); // it can quote values, and no erasure reaches this file
  if (!file_.empty()) TALLYMESH_CHECK(configs::replace_file(file_, api::to_json(stored)));
  const std::lock_guard guard(lock_);
  all_ = std::move(next);
  return {};
}

std::vector<api::comparison> comparison_registry::all() const {
  const auto oldest_ms = wall_clock_ms() - std::chrono::milliseconds(lifetime).count();
  std::vector<api::comparison> recent;
  const std::lock_guard guard(lock_);
  std::ranges::copy_if(all_, std::back_inserter(recent), [&](const api::comparison& last) {
    return last.started_ms > oldest_ms;
  });
  return recent;
}

} // namespace tallymesh::gateway
