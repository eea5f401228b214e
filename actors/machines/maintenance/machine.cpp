#include "actors/machines/maintenance/machine.hpp"

#include <algorithm>

namespace tallymesh::maintenance {

operation_id id_of(const digest& chain, node_index self, const pending_operation& pending,
                   std::uint32_t attempt) {
  const std::uint8_t numbers[] = {
      static_cast<std::uint8_t>(self),          static_cast<std::uint8_t>(self >> 8),
      static_cast<std::uint8_t>(attempt),       static_cast<std::uint8_t>(attempt >> 8),
      static_cast<std::uint8_t>(attempt >> 16), static_cast<std::uint8_t>(attempt >> 24)};
  const auto sum =
      hash(digest_kind::record, {as_bytes("maintenance"), chain.raw, as_bytes(pending.contract),
                                 as_bytes(pending.action), as_bytes(pending.purpose), numbers});
  operation_id id;
  std::copy_n(sum.raw.begin(), id.raw.size(), id.raw.begin());
  return id;
}

/// True if the reason for a refusal is temporary, so that another attempt can succeed.
static bool is_temporary_refusal(outcome why) {
  return why == outcome::expired || why == outcome::block_full || why == outcome::wrong_state;
}

std::int64_t machine::rest_after(std::uint32_t attempt) const {
  constexpr std::uint32_t max_doublings = 16;
  return std::min(settings_.retry_ms << std::min(attempt, max_doublings),
                  settings_.max_rest_ms);
}

/// Goes through the attempts from the first one on, until it finds one without a receipt. A
/// later attempt first enters `under_way_` without being submitted, which makes it pause. It is
/// returned when this time has passed.
std::optional<operation_id> machine::next_id(const pending_operation& pending,
                                             const fate& find_receipt, std::int64_t now_ms) {
  for (std::uint32_t attempt = 0;; ++attempt) {
    const auto id = id_of(settings_.chain, settings_.self, pending, attempt);
    const auto at = under_way_.find(id);
    if (at != under_way_.end() && at->second > now_ms) return std::nullopt;
    if (refused_for_good_.contains(id)) return std::nullopt;
    const auto stored_receipt = find_receipt(id);
    // The first attempt needs no pause. A later one has had its pause if it is in `under_way_`,
    // because we have returned above if its time there is not over.
    if (!stored_receipt && (attempt == 0 || at != under_way_.end())) return id;
    if (!stored_receipt) { // the previous attempt was refused: pause before this one
      if (under_way_.size() < settings_.at_once)
        under_way_[id] = now_ms + rest_after(attempt - 1);
      return std::nullopt;
    }
    if (stored_receipt->ok()) return std::nullopt; // stored after the task has read the tables
    if (is_temporary_refusal(stored_receipt->result)) continue;
    refused_for_good_.insert(id);
    given_up_.emplace_back(pending.contract + "." + pending.action + " for " + pending.purpose,
                           *stored_receipt);
    return std::nullopt;
  }
}

std::vector<operation> machine::take(const std::vector<pending_operation>& all,
                                     const fate& find_receipt, std::int64_t now_ms) {
  std::vector<operation> out;
  for (const auto& pending : all) {
    if (pending.not_before_ms > now_ms) {
      // We keep the earliest time that is still ahead. An empty `postponed_ms_` compares as
      // less than `now_ms`, so it is replaced like one that has passed.
      postponed_ms_ =
          std::min(postponed_ms_ > now_ms ? *postponed_ms_ : INT64_MAX, pending.not_before_ms);
      continue;
    }
    const auto id = next_id(pending, find_receipt, now_ms);
    if (!id) continue;
    if (!under_way_.contains(*id) && under_way_.size() >= settings_.at_once) break;
    under_way_[*id] = now_ms + settings_.patience_ms;
    out.push_back({.id = *id,
                   .contract = pending.contract,
                   .action = pending.action,
                   .arguments = pending.arguments,
                   .author = settings_.account,
                   .valid_until_ms = now_ms + settings_.valid_ms});
  }
  return out;
}

/// An operation that the mempool has refused is submitted again after `retry_ms` instead of
/// `patience_ms`. It keeps its id, because only a receipt uses up an id.
void machine::answered(const std::vector<operation_id>& ids,
                       const std::vector<mempool::admission>& verdicts, std::int64_t now_ms) {
  const auto waits = [](mempool::admission x) {
    // `conflict`: an earlier submission with the same id is waiting.
    return x == mempool::admission::accepted || x == mempool::admission::known
           || x == mempool::admission::conflict;
  };
  for (std::size_t i = 0; i < ids.size() && i < verdicts.size(); ++i)
    if (const auto at = under_way_.find(ids[i]); at != under_way_.end() && !waits(verdicts[i]))
      at->second = now_ms + settings_.retry_ms;
}

bool machine::executed(const execution& block) {
  const account_id node_author{settings_.account, settings_.self};
  bool refused = false;
  for (const auto& each : block.receipts) {
    if (each.author != node_author) continue;
    const bool was_under_way = under_way_.erase(each.id) > 0;
    if (was_under_way && !each.ok()) refused = true;
  }
  return refused;
}

void machine::missed_blocks(const fate& find_receipt) {
  std::erase_if(under_way_,
                [&](const auto& each) { return find_receipt(each.first).has_value(); });
}

void machine::forget_stale(std::int64_t now_ms) {
  if (postponed_ms_ <= now_ms) postponed_ms_.reset();
  std::erase_if(under_way_, [&](const auto& each) { return each.second <= now_ms; });
}

std::optional<std::int64_t> machine::next_run_ms() const {
  auto first = postponed_ms_;
  for (const auto& [id, until] : under_way_)
    first = std::min(first.value_or(until), until);
  return first;
}

std::vector<std::pair<std::string, receipt>> machine::take_given_up() {
  return std::exchange(given_up_, {});
}

} // namespace tallymesh::maintenance
