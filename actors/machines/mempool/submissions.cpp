#include "actors/machines/mempool/submissions.hpp"

#include "actors/machines/mempool/lane.hpp"
#include "messages/protocol/row_set.hpp"

#include <algorithm>

namespace tallymesh::mempool {

/// The weight of an operation (S32.1), not counting an origin signature.
static std::size_t own_weight_of(const operation& op) {
  return weight_of(rows_in(op), op.author_signature ? 1 : 0);
}

void admitted::refuse(admission why) {
  for (auto& each : verdicts)
    if (each == admission::accepted || each == admission::known) each = why;
}

submissions::submissions(node_index self, amount limit, std::size_t max_bytes)
    : self_(self), max_(limit), max_bytes_(max_bytes) {}

void submissions::submit(operations_submitted submitted, const amount& in_lane,
                         quota_tracker& limits, std::int64_t now_ms) {
  auto& request = unanswered_[submitted.ticket];
  request.answer.ticket = submitted.ticket;
  request.answer.verdicts.reserve(submitted.operations.size());
  bool is_interrupted = false;
  for (auto& each : submitted.operations) {
    const auto verdict =
        is_interrupted ? admission::overloaded : admit(each, request, in_lane, limits, now_ms);
    is_interrupted = submitted.is_ordered && is_temporary(verdict);
    request.answer.verdicts.push_back(verdict);
  }
  unanswered_operations_ += submitted.operations.size();
  if (request.open == 0) answer(submitted.ticket);
}

bool submissions::carry(std::vector<operation> forwarded, const forwarded_batch_limits& limit,
                        const amount& in_lane, quota_tracker& limits, std::int64_t now_ms) {
  for (auto [at, end] = pending_.equal_range(forwarded.front().id); at != end; ++at)
    if (at->second.op->carried == forwarded.front().carried) return true; // sent again
  auto& origin = account_of({{{}, forwarded.front().carried->node}});
  // Room for two forwarded batches: the sender may learn before this node that the first one is
  // final.
  if (origin.pending.operations >= 2) return false;
  // The quotas let nothing of this node into the lane now. In the queue, its batch would only
  // take room from others. The node sends it again anyway.
  if (limits.max_in_lane(origin.id) == 0) return false;
  std::size_t size = 0, weight = 0;
  for (const auto& each : forwarded) {
    const auto own_size = encoded_size(each);
    size += own_size;
    weight += own_weight_of(each);
    if (each.erased || own_size > limits::max_operation_bytes || size > limit.bytes
        || (weight > limit.weight && forwarded.size() > 1)) // a set cannot be split
      return false;
  }
  // Three quarters of the queue are kept for this node's own clients. A small batch is still
  // accepted beyond that, so that a node without a vote key can always offer a new one.
  const bool is_crowded = queued_.operations + in_lane.operations > max_.operations / 4
                          || queued_.bytes + in_lane.bytes > max_.bytes / 4;
  constexpr std::size_t small_batch_bytes = 4096;
  if ((is_crowded && origin.pending.bytes + size > small_batch_bytes)
      || !has_room(origin, size, in_lane))
    return false;
  // Each operation will cost a receipt. `admit` adds only one, so we add the others.
  const auto charged = size + (forwarded.size() - 1) * quotas::receipt_bytes;
  if (limits.admit(origin.id, charged, {origin.pending.bytes, origin.queue.size()})
      != admission::accepted)
    return false;
  auto first = std::move(forwarded.front());
  forwarded.erase(forwarded.begin());
  enqueue(origin, {std::move(first), nullptr, now_ms, std::move(forwarded)}, size);
  return true;
}

submissions::account& submissions::account_of(const sender& id) {
  const auto [at, is_new] = accounts_.try_emplace(id);
  if (is_new) at->second.id = id;
  return at->second;
}

/// What the author has pending is in the totals already. Adding it once more means that an
/// account must leave as much free as it uses, so one alone gets at most half.
bool submissions::has_room(const account& author, std::size_t size_bytes,
                           const amount& in_lane) const {
  const auto& used = author.pending;
  return queued_.operations + in_lane.operations + used.operations < max_.operations
         && queued_.bytes + in_lane.bytes + used.bytes + size_bytes <= max_.bytes;
}

/// Decides on one operation, and moves it into the queue if it is accepted. If a copy of it is
/// still queued, `request` waits for that copy instead.
admission submissions::admit(operation& operation, unanswered& request, const amount& in_lane,
                             quota_tracker& limits, std::int64_t now_ms) {
  if (operation.erased) return admission::erased;
  const auto size = encoded_size(operation);
  if (size > max_bytes_) return admission::too_large;
  auto* author = &account_of({limits.quota_account(operation)});
  for (auto [at, end] = pending_.equal_range(operation.id); at != end; ++at) {
    auto& before = at->second;
    const auto& first = *before.op;
    // Each account has its own ids. An operation that we carry for another node is not
    // compared, because nobody has verified it yet.
    if (first.carried || author_of(first, self_) != author_of(operation, self_)) continue;
    if (first.contract != operation.contract || first.action != operation.action
        || first.arguments != operation.arguments)
      return admission::conflict;
    // No answer waits for the first copy, so it is in a batch already.
    if (before.tickets.empty()) return admission::known;
    // While no batch can be created, repeated operations must not fill the memory.
    if (unanswered_operations_ >= 2 * max_.operations) return admission::overloaded;
    before.tickets.push_back(request.answer.ticket);
    ++request.open;
    return admission::known;
  }
  const auto ask = [&] {
    if (!has_room(*author, size, in_lane)) return admission::overloaded;
    return limits.admit(author->id, size, {author->pending.bytes, author->queue.size()});
  };
  auto verdict = ask();
  // S34.4: a vote must get through even if its account is over its quota. It then goes into a
  // second queue of the account. Otherwise it stays in the first one, and so keeps its order.
  if (limits.is_reserved(operation)
      && (verdict != admission::accepted || limits.max_in_lane(author->id) == 0)) {
    author = &account_of({.account = author->id.account, .reserved = true});
    verdict = ask();
  }
  if (verdict == admission::accepted) verdict = limits.admit_payer(operation);
  if (verdict != admission::accepted) return verdict;
  auto& entry = enqueue(*author, {std::move(operation), nullptr, now_ms}, size);
  entry.tickets = {request.answer.ticket};
  ++request.open;
  return admission::accepted;
}

submissions::pending& submissions::enqueue(account& author, queued_operation&& added,
                                           std::size_t size_bytes) {
  author.pending += {1, size_bytes};
  queued_ += {added.operations(), size_bytes};
  if (author.queue.empty()) turns_.push_back(&author);
  auto& queued = author.queue.emplace_back(std::move(added));
  queued.entry =
      &pending_.emplace(queued.op.id, pending{&author, &queued.op, size_bytes, {}})->second;
  return *queued.entry;
}

void submissions::review(const quota_tracker& limits) {
  turns_.insert(turns_.end(), held_.begin(), held_.end());
  held_.clear();
  std::erase_if(turns_, [&](account* each) {
    each->max_in_lane = limits.max_in_lane(each->id);
    if (each->must_wait()) held_.push_back(each);
    return each->must_wait();
  });
}

batch_ptr submissions::next_batch(batch empty, std::size_t max_bytes, std::size_t max_weight,
                                  const credentials& signer) {
  auto& out = empty.operations;
  // This is an estimate: how many operations of the average size fit.
  out.reserve(std::min(queued_.operations, max_bytes * queued_.operations / queued_.bytes));
  std::vector<std::pair<pending*, std::size_t>> entries; // with their places in the batch
  std::size_t size = 0, weight = 0;
  while (!turns_.empty()) {
    auto& author = *turns_.front();
    if (author.turns_to_skip > 0) {
      --author.turns_to_skip;
      turns_.pop_front();
      turns_.push_back(&author);
      continue;
    }
    auto& next = author.queue.front();
    auto& entry = *next.entry;
    size += entry.size_bytes;
    weight += weight_of(rows_in(next.op), next.op.signatures());
    for (const auto& each : next.rest)
      weight += own_weight_of(each);
    const bool fits = size <= max_bytes && weight <= max_weight
                      && out.size() + next.operations() <= limits::max_batch_operations;
    if (!fits && !out.empty()) break;
    entries.emplace_back(&entry, out.size());
    out.push_back(std::move(next.op));
    std::ranges::move(next.rest, std::back_inserter(out));
    // A forwarded batch or a set of rows has used one turn for many operations or rows. Its
    // account makes up for that by skipping turns.
    author.turns_to_skip = next.rest.size() + rows_in(out[entries.back().second]) - 1;
    release(entry);
    remove_next();
  }
  auto sealed = seal(signer, std::move(empty));
  for (const auto& [entry, index] : entries)
    entry->op = &sealed->content.operations[index];
  batches_.emplace(sealed->content.seq, sealed);
  return sealed;
}

std::vector<operation> submissions::next_forwarded_batch(const forwarded_batch_limits& limit) {
  std::vector<operation> out;
  // Entries of `pending_` point into `out`, so it must never be reallocated. The room is
  // enough, because each operation weighs at least 1.
  out.reserve(std::min(queued_.operations, limit.weight + 1));
  std::size_t size = origin_signature_bytes, weight = 0;
  while (!turns_.empty()) {
    auto& next = turns_.front()->queue.front();
    auto& entry = *next.entry;
    size += entry.size_bytes + origin_mark_bytes;
    weight += own_weight_of(next.op);
    if (!out.empty() && (size > limit.bytes || weight > limit.weight)) break;
    entry.op = &out.emplace_back(std::move(next.op));
    release(entry);
    remove_next();
    if (!out.back().carried) continue;
    forget(out.back());
    out.pop_back(); // its own node sends it to another voter
  }
  // The operations are forgotten only after the loop. Until then they count as "in the lane",
  // so the limit of their account also holds within one forwarded batch.
  for (const auto& each : out)
    forget(each);
  return out;
}

/// The operation leaves the queue, so requests no longer wait for it.
void submissions::release(pending& entry) {
  for (const auto ticket : std::exchange(entry.tickets, {})) {
    auto& request = unanswered_.at(ticket);
    --request.open;
    if (request.open == 0) answer(ticket);
  }
}

void submissions::remove_next() {
  auto& author = *turns_.front();
  queued_ -= {author.queue.front().operations(), author.queue.front().entry->size_bytes};
  author.queue.pop_front();
  turns_.pop_front();
  if (author.queue.empty()) return;
  if (author.must_wait())
    held_.push_back(&author);
  else
    turns_.push_back(&author);
}

void submissions::finalize(std::uint64_t seq) {
  while (!batches_.empty() && batches_.begin()->first <= seq) {
    // Of a forwarded batch, only the first operation has an entry. It is the one with the
    // origin signature.
    for (const auto& each : batches_.begin()->second->content.operations)
      if (!each.carried || each.has_origin_signature()) forget(each);
    batches_.erase(batches_.begin());
  }
}

void submissions::refuse_queued(admission why) {
  held_.insert(held_.end(), turns_.begin(), turns_.end());
  turns_.clear();
  for (auto* author : std::exchange(held_, {})) {
    for (const auto& each : author->queue)
      forget(each.op);
    author->queue.clear();
  }
  queued_ = {};
  for (auto& [ticket, each] : unanswered_) {
    each.answer.refuse(why);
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

void submissions::answer(std::uint64_t ticket) {
  const auto at = unanswered_.find(ticket);
  unanswered_operations_ -= at->second.answer.verdicts.size();
  answers_.push_back(std::move(at->second.answer));
  unanswered_.erase(at);
}

/// `op` must be the very object to which its entry points, because ids alone are not unique.
void submissions::forget(const operation& op) {
  const auto [first, end] = pending_.equal_range(op.id);
  const auto at =
      std::find_if(first, end, [&](const auto& each) { return each.second.op == &op; });
  TALLYMESH_INVARIANT(at != end);
  at->second.author->pending -= {1, at->second.size_bytes};
  pending_.erase(at);
}

} // namespace tallymesh::mempool
