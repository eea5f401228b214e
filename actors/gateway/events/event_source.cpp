#include "actors/gateway/events/event_source.hpp"

#include "contracts/builtin/erasure.hpp"
#include "messages/results/action_result.hpp"
#include "storage/ledger/ledger.hpp"

#include <algorithm>

namespace tallymesh::gateway {

constexpr std::size_t max_cached_blocks = 12;
constexpr std::chrono::seconds keep_for{10};
constexpr std::chrono::milliseconds max_archive_wait{200};
constexpr std::size_t max_blocks_read = 200;

/// Applies the erasures that a block orders to the block itself, as the ledger does when it
/// is read. Otherwise the event that deletes an erased row would carry its values.
static std::shared_ptr<const execution> without_erased(std::shared_ptr<const execution> block) {
  std::multimap<std::pair<std::string, bytes>, erasure> orders;
  for (const auto& order : contracts::erasure::orders_in(*block))
    orders.insert({{order.table, order.key}, order});
  if (orders.empty()) return block;
  auto copy = std::make_shared<execution>(*block);
  for (std::uint32_t index = 0; index < copy->changes.size(); ++index) {
    auto& each = copy->changes[index];
    const auto [first, end] = orders.equal_range({each.table, each.key});
    if (std::none_of(first, end, [&](const auto& order) {
          return order.second.covers({block->height, index}, each.created);
        }))
      continue;
    erase_rows(each);
    erase_events(
        *std::ranges::lower_bound(copy->receipts, each.position, {}, &receipt::position));
  }
  // What an action has returned can quote an erased row, too. We conceal it if its sources name
  // that row or the whole table, unless the action came after the order.
  std::map<bytes, std::uint32_t> erased_sources; // with the position of the last order
  for (const auto& [row, order] : orders)
    for (const auto key : {bytes_view(row.second), bytes_view()}) {
      auto& last = erased_sources[result_source(row.first, key)];
      last = std::max(last, order.position);
    }
  for (auto& each : copy->receipts)
    if (std::ranges::any_of(sources_of_result(each.events), [&](bytes_view source) {
          const auto order = erased_sources.find(to_bytes(source));
          return order != erased_sources.end() && each.position <= order->second;
        }))
      conceal_result(each.events);
  return copy;
}

/// Large blocks take much memory, so they are kept only while somebody reads events.
void event_source::executed(std::shared_ptr<const execution> block) {
  {
    const std::lock_guard lock(mutex_);
    if (read_until_ < std::chrono::steady_clock::now()) return cache_.clear();
  }
  // This block was not read from the ledger, so no later erasure is applied to it. `keep`
  // applies those that the block itself orders.
  keep(std::move(block), 0);
}

/// `erased_through`: of the ledger, before the block was read from it.
std::shared_ptr<const execution> event_source::keep(std::shared_ptr<const execution> block,
                                                    block_height erased_through) const {
  block = without_erased(std::move(block));
  const std::lock_guard lock(mutex_);
  cache_.push_back({block, std::chrono::steady_clock::now() + keep_for,
                    std::max(erased_through, block->height)});
  if (cache_.size() > max_cached_blocks) cache_.pop_front();
  return block;
}

result<std::shared_ptr<const execution>> event_source::block(block_height height) const {
  TALLYMESH_TRY(const auto erased_through, node_.ledger.erasures.unreadable_through());
  {
    const std::lock_guard lock(mutex_);
    read_until_ = std::chrono::steady_clock::now() + keep_for;
    std::erase_if(cache_,
                  [&, now = std::chrono::steady_clock::now()](const cached_block& cached) {
                    return cached.until < now || cached.erased_through < erased_through;
                  });
    for (const auto& each : cache_)
      if (each.block->height == height) return each.block;
  }
  TALLYMESH_TRY(auto stored, node_.ledger.blocks.execution_of(height));
  // We cache it even for a single subscriber, because a large block is sent in many parts.
  return keep(std::make_shared<const execution>(std::move(stored)), erased_through);
}

result<event_place> event_source::begin(const std::string& after) const {
  if (after.empty()) {
    TALLYMESH_TRY(const auto head, node_.ledger.head());
    return event_place{head.height + 1, 0};
  }
  TALLYMESH_TRY(const auto place, event_place::from_text(after, node_.recoveries));
  // "0-0" means before all events, and the first block has the height 1.
  return event_place{std::max<block_height>(place.height, 1), place.number};
}

result<std::vector<chain_event>> event_source::read(const requester& subscriber,
                                                    const event_filter& filter, event_place& at,
                                                    std::size_t max_bytes) const try {
  // The ledger has a block a moment before its contracts are in force. With the former ones, we
  // would skip the rows of a new table for good. So we stop at the height that queries see, and
  // read it before the contracts.
  const auto height = node_.height();
  // A subscription lasts long, so we use the rights that its account has now.
  auto account = principal_named(node_.rules()->mesh(), node_.name, subscriber.full_name());
  if (!account.barred.empty()) return make_error(errc::forbidden, account.barred);
  const query_context context(node_, subscriber.with_rights(std::move(account)), max_bytes);
  const auto deadline = std::chrono::steady_clock::now() + max_archive_wait;
  TALLYMESH_TRY(const auto archived, node_.ledger.catalogue.archived_through());
  event_list out;
  event_reader reader(context, filter, out);
  for (std::size_t blocks = 0; at.height <= height && blocks < max_blocks_read; ++blocks) {
    const auto next = block(at.height);
    // If we have events, we return them first. The next call meets the error again.
    if (!next && out.events.empty()) return next.error();
    if (!next || !reader.read(**next, at)) break; // `at` is behind the events so far
    at = {(*next)->height + 1, 0};
    // Blocks in the archive are slow to read, so there we also stop after a time.
    if (at.height <= archived && std::chrono::steady_clock::now() > deadline) break;
  }
  if (reader.failure() && out.events.empty()) return *reader.failure();
  return std::move(out.events);
} catch (const request_failure& failure) {
  return failure.cause;
}

} // namespace tallymesh::gateway
