#include "actors/machines/mempool/submissions.hpp"

namespace tallymesh::mempool {

submissions::submissions(node_index self, amount most, std::size_t most_bytes)
    : self_(self), most_(most), most_bytes_(most_bytes) {}

void submissions::submit(const operations_submitted& x, const amount& in_lane,
                         std::int64_t now_ms) {
  auto& request = unanswered_[x.ticket];
  request.answer.ticket = x.ticket;
  request.answer.verdicts.reserve(x.operations.size());
  for (const auto& each : x.operations)
    request.answer.verdicts.push_back(admit(each, request, in_lane, now_ms));
  unanswered_operations_ += x.operations.size();
  if (request.open == 0) answer(x.ticket);
}

admission submissions::admit(const operation& x, unanswered& request, const amount& in_lane,
                             std::int64_t now_ms) {
  if (x.erased) return admission::erased;
  const auto encoded = encode(x);
  const auto size = encoded.size();
  if (size > most_bytes_) return admission::too_large;
  std::pair id{x.id, author_of(x, self_)};
  const auto content = request_digest(x, summarize(x, encoded).arguments);
  if (const auto at = pending_.find(id); at != pending_.end()) {
    auto& before = at->second;
    if (before.content != content) return admission::conflict;
    if (before.in_batch) return admission::known;
    // While no batch can be created, repeated operations must not fill the memory.
    if (unanswered_operations_ >= 2 * most_.operations) return admission::overloaded;
    before.tickets.push_back(request.answer.ticket);
    ++request.open;
    return admission::known;
  }
  auto& author = accounts_[id.second];
  // Counting the author's share twice leaves room for others: one account gets at most half.
  const auto& used = author.pending;
  if (queued_.operations + in_lane.operations + used.operations >= most_.operations
      || queued_.bytes + in_lane.bytes + used.bytes + size > most_.bytes)
    return admission::overloaded;
  author.pending += {1, size};
  queued_ += {1, size};
  const auto entry =
      pending_.emplace(std::move(id), pending{content, size, false, {request.answer.ticket}});
  ++request.open;
  if (author.queue.empty()) turns_.push_back(&author);
  author.queue.push_back({x, entry.first, now_ms});
  return admission::accepted;
}

std::vector<operation> submissions::next_batch(std::uint64_t seq, std::size_t most_bytes) {
  std::vector<operation> out;
  auto& here = in_batches_[seq];
  std::size_t size = 0;
  while (!turns_.empty() && out.size() < limits::max_batch_operations) {
    auto& next = turns_.front()->queue.front();
    auto& entry = next.entry->second;
    if (size + entry.size_bytes > most_bytes) break;
    size += entry.size_bytes;
    entry.in_batch = true;
    here.push_back(next.entry);
    out.push_back(std::move(next.what));
    for (const auto ticket : std::exchange(entry.tickets, {}))
      if (--unanswered_.at(ticket).open == 0) answer(ticket);
    remove_next();
  }
  return out;
}

void submissions::remove_next() {
  auto& author = *turns_.front();
  queued_ -= {1, author.queue.front().entry->second.size_bytes};
  author.queue.pop_front();
  turns_.pop_front();
  if (!author.queue.empty()) turns_.push_back(&author);
}

void submissions::finalize(std::uint64_t seq) {
  while (!in_batches_.empty() && in_batches_.begin()->first <= seq) {
    for (const auto& each : in_batches_.begin()->second)
      forget(each);
    in_batches_.erase(in_batches_.begin());
  }
}

void submissions::refuse_queued() {
  while (!turns_.empty()) {
    const auto entry = turns_.front()->queue.front().entry;
    remove_next();
    forget(entry);
  }
  for (auto& [ticket, each] : unanswered_) {
    for (auto& verdict : each.answer.verdicts)
      if (verdict == admission::accepted || verdict == admission::known)
        verdict = admission::forked;
    answers_.push_back(std::move(each.answer));
  }
  unanswered_.clear();
  unanswered_operations_ = 0;
}

std::int64_t submissions::oldest_since_ms() const {
  auto oldest = next_since_ms();
  for (const auto* each : turns_)
    oldest = std::min(oldest, each->queue.front().since_ms);
  return oldest;
}

bool submissions::contains(const operation_id& id) const {
  const auto at = pending_.lower_bound({id, {}});
  return at != pending_.end() && at->first.first == id;
}

void submissions::answer(std::uint64_t ticket) {
  const auto at = unanswered_.find(ticket);
  unanswered_operations_ -= at->second.answer.verdicts.size();
  answers_.push_back(std::move(at->second.answer));
  unanswered_.erase(at);
}

void submissions::forget(pending_map::iterator at) {
  accounts_.at(at->first.second).pending -= {1, at->second.size_bytes};
  pending_.erase(at);
}

} // namespace tallymesh::mempool
