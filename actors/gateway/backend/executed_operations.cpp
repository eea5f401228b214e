#include "actors/gateway/backend/executed_operations.hpp"

#include "storage/batch_store.hpp"
#include "storage/ledger/ledger.hpp"

#include <algorithm>

namespace tallymesh::gateway {

static batch_ptr unreadable_batch(const error& cause) {
  if (storage::is_archived(cause)) throw request_failure{cause};
  return nullptr;
}

const operation* executed_operations::find(const receipt& executed) {
  auto& [batch, positions] = last_[executed.lane];
  if (!batch || batch->content.seq != executed.seq) {
    auto read = read_batch(executed, batch);
    if (!read) return nullptr;
    batch = std::move(read);
    positions.clear();
    for (const auto& each : batch->content.operations)
      positions.emplace(each.id, positions.size());
  }
  for (auto [each, end] = positions.equal_range(executed.id); each != end; ++each)
    if (batch->request_of(each->second) == executed.request)
      return &batch->content.operations[each->second];
  return nullptr;
}

batch_ptr executed_operations::read_batch(const receipt& executed, const batch_ptr& last) {
  if (node_.batches == nullptr || read_bytes_ >= max_bytes_) return nullptr;
  const auto stored = node_.ledger.blocks.at(executed.height);
  if (!stored) return unreadable_batch(stored.error());
  const auto tip = std::ranges::find(stored->full_cut, executed.lane, &lane_tip::lane);
  if (tip == stored->full_cut.end()) return nullptr;
  // A lane can fork, so only the path from the block's cut identifies the batch.
  auto start = *tip;
  if (last && last->content.seq > executed.seq && last->content.seq <= start.seq)
    start = {executed.lane, last->content.seq - 1, last->content.parent};
  const auto path = node_.batches->descend(start, executed.seq - 1, max_bytes_ - read_bytes_,
                                           SIZE_MAX, storage::batch_store::contents::sealed);
  if (!path) return unreadable_batch(path.error());
  for (const auto& each : *path)
    read_bytes_ += each->body.size();
  if (path->back()->content.seq != executed.seq) return nullptr;
  const auto opened = open_batch(path->back()->body, path->back()->signed_by);
  return opened ? *opened : nullptr;
}

} // namespace tallymesh::gateway
