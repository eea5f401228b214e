#include "actors/gateway/api/submissions.hpp"

#include "messages/encoding/encoding.hpp"
#include "storage/ledger/ledger.hpp"

#include <algorithm>

namespace tallymesh::gateway {

error id_taken(const operation_id& id) {
  return make_error(errc::conflict,
                    "this account has already used the id " + id.hex()
                        + " for another operation; send this one with a new id");
}

error unreadable_receipt(error cause) {
  cause.context = "an operation with this id was executed, but " + cause.context;
  return cause;
}

namespace {

error refusal_of(admission verdict, const operation_id& id) {
  switch (verdict) {
  case admission::conflict:
    return id_taken(id);
  case admission::too_large:
  // `erased` cannot occur here, because the operation of a request always has its arguments.
  case admission::erased:
    return make_error(errc::too_large, "the operation is larger than a batch may be");
  case admission::forked:
    return make_error(errc::unavailable, "this node was restored from an older copy, so the "
                                         "mesh accepts no operations from it; use "
                                         "another node");
  case admission::retired:
    return make_error(errc::unavailable, "this node has left the mesh; use another node");
  case admission::deferred:
    return make_error(errc::overloaded,
                      "earlier operations of this account still wait for their "
                      "share of execution; try again later");
  case admission::over_budget:
    return make_error(errc::overloaded, "the node has used the bytes that it may add in a day; "
                                        "try again later, or see `tally node usage`");
  case admission::over_share:
    return make_error(errc::overloaded,
                      "this account has used its share of the bytes that its node may add in a "
                      "day; try again later, or see `tally node usage`");
  case admission::over_limit:
    return make_error(errc::overloaded,
                      "this account has reached a limit that its administrators "
                      "have set; try again later, or see `tally account limit`");
  default:
    return make_error(errc::overloaded, "the node is busy; try again later");
  }
}

void refuse(operation_status& status, error refusal) {
  status.state = operation_state::refused;
  status.refusal = std::move(refusal);
}

} // namespace

bool waiting_client::is_open(std::size_t index) const {
  const auto state = result.operations[index].state;
  return state == operation_state::pending
         || (state == operation_state::accepted && until == wait_for::finalized);
}

void waiting_client::keep(std::size_t index, const receipt& executed,
                          std::size_t max_event_bytes) {
  auto& status = result.operations[index];
  if (status.receipt) return; // it was read from the ledger before its block arrived
  if (const auto& sent = requests[index]; sent && sent->attempt != executed.request)
    result.repeated.emplace_back(index, sent->identity);
  status.state = operation_state::finalized;
  status.receipt = executed;
  // Once the events for this client have passed the limit, we drop those of further receipts,
  // and report only their number.
  if (result.event_bytes > max_event_bytes)
    status.events_left_out = std::exchange(status.receipt->events, {}).size();
  for (const auto& each : status.receipt->events)
    result.event_bytes += each.name.size() + encode(each.fields).size();
}

result<void>
waiting_client::find_executed(const storage::ledger& ledger, bool all,
                              const std::function<void(std::size_t, const receipt&)>& found) {
  std::vector<std::size_t> indexes;
  std::vector<operation_id> ids;
  for (std::size_t i = 0; i < requests.size(); ++i) {
    if (!is_open(i) || !(all || is_lookup || requests[i])) continue;
    indexes.push_back(i);
    ids.push_back(*result.operations[i].id);
  }
  if (ids.empty()) return {};
  // If this read fails, we treat the operations as new. That is safe, because the executor
  // checks their ids again.
  const auto was_executed = ledger.receipts.executed(author, ids);
  if (!was_executed) return {};
  // Receipts in the archive can be slow to read, and a request can repeat thousands of them.
  // This deadline keeps it from occupying the worker for long.
  const auto read_deadline = std::chrono::steady_clock::now() + std::chrono::seconds(10);
  for (std::size_t i = 0; i < ids.size(); ++i) {
    if (!(*was_executed)[i]) continue;
    const auto executed = ledger.receipts.find(ids[i], author);
    if (!executed) {
      const auto& failure = executed.error();
      // node_api::read repeats the search on a worker that may wait for the archive.
      if (storage::would_wait(failure)) return failure;
      const bool has_archive_failed = storage::is_archived(failure);
      if (is_lookup && !has_archive_failed) return failure;
      // `submissions` counts the open operations of a waiting client, and a refusal here would
      // make that count wrong. So such an operation stays open, as it does after other errors.
      if (has_archive_failed && !is_waiting)
        refuse(result.operations[indexes[i]], unreadable_receipt(failure));
      continue;
    }
    if (std::chrono::steady_clock::now() > read_deadline
        && executed->height <= ledger.catalogue.archived_through().value())
      return make_error(
          errc::too_large,
          "this request repeats too many archived operations; send fewer at once");
    found(indexes[i], *executed);
  }
  return {};
}

void submissions::recent_operations::add(const waiting_client& client, std::size_t index) {
  constexpr std::size_t max_young = 100'000;
  if (young_.size() >= max_young) {
    old_.swap(young_);
    young_.clear();
  }
  young_.try_emplace({*client.result.operations[index].id, client.author},
                     client.identity(index));
}

const std::optional<digest>* submissions::recent_operations::find(const waiting_client& client,
                                                                  std::size_t index) const {
  const std::pair key{*client.result.operations[index].id, client.author};
  for (const auto* each : {&old_, &young_})
    if (const auto known = each->find(key); known != each->end()) return &known->second;
  return nullptr;
}

submissions::submissions(const storage::ledger& ledger, submission_limits limits,
                         forward_function forward)
    : ledger_(ledger), limits_(limits), forward_(std::move(forward)),
      quota_(limits.waiting_operations, limits.waiting_operations / 10'000) {
  const auto head = ledger.head();
  height_ = head ? head->height : 0;
}

/// No receipt is missed: the worker has checked the ledger up to `checked_height`, this
/// function checks it up to `height_`, and `executed` gets the blocks after that.
void submissions::enter(const waiting_client_ptr& client) {
  refuse_reused_ids(*client);
  // We ignore an error of this search. The operations then stay open, and at worst the client
  // waits until its deadline.
  if (height_ > client->checked_height)
    client->find_executed(ledger_, /*all=*/false,
                          [&](std::size_t index, const receipt& executed) {
                            client->keep(index, executed, limits_.event_bytes);
                          });
  for (std::size_t i = 0; i < client->requests.size(); ++i)
    client->open += client->is_open(i) ? 1 : 0;
  // A lookup is not passed to the mempool, so no verdict would end its wait for `accepted`. It
  // gets the present state at once.
  if (client->open == 0 || (client->is_lookup && client->until == wait_for::accepted))
    return finish(client);
  if (!quota_.take(client->quota_share, client->account, client->open))
    return client->done(make_error(errc::overloaded, "too many operations are waiting"));
  waiting_operations_ += client->open;
  client->listed = client->open;
  client->is_waiting = true;
  for (std::size_t i = 0; i < client->requests.size(); ++i)
    if (client->is_open(i))
      by_id_.emplace(*client->result.operations[i].id, std::pair(client, i));
  by_deadline_.emplace(client->deadline, client);
  if (!client->is_lookup) forward(client);
}

void submissions::refuse_reused_ids(waiting_client& client) const {
  for (std::size_t i = 0; i < client.requests.size(); ++i) {
    if (!client.requests[i] || !client.is_open(i)) continue;
    auto& status = client.result.operations[i];
    // An earlier operation has no identity if the node has generated its id. Then we cannot
    // compare the two.
    if (const auto* earlier = recent_.find(client, i);
        earlier && *earlier && *earlier != client.identity(i))
      refuse(status, id_taken(*status.id));
  }
}

/// Passes on only the open operations. They are moved to the front of the list, and `forwarded`
/// notes their indexes, so that `admitted` can match the verdicts.
void submissions::forward(const waiting_client_ptr& client) {
  auto operations = std::move(client->operations);
  auto& forwarded = client->forwarded;
  for (std::size_t i = 0; i < operations.size(); ++i) {
    if (!client->is_open(i)) continue;
    if (forwarded.size() != i) operations[forwarded.size()] = std::move(operations[i]);
    forwarded.push_back(i);
  }
  operations.resize(forwarded.size());
  forward_(client, std::move(operations));
}

void submissions::admitted(const waiting_client_ptr& client,
                           std::span<const admission> verdicts) {
  if (!client->is_waiting) return;
  for (std::size_t i = 0; i < client->forwarded.size(); ++i) {
    const auto index = client->forwarded[i];
    auto& status = client->result.operations[index];
    if (status.state != operation_state::pending) continue; // its receipt has arrived first
    const auto verdict = verdicts[i];
    // The mempool compares ciphertexts, which differ in each attempt, so this may be no
    // conflict. The operation stays pending. The receipt of the first attempt will lead
    // node_api::check_repeated to its clear values.
    if (const auto& sent = client->requests[index];
        verdict == admission::conflict && sent && sent->identity.is_encrypted)
      continue;
    if (verdict == admission::accepted || verdict == admission::known) {
      status.state = operation_state::accepted;
      recent_.add(*client, index);
    } else {
      refuse(status, refusal_of(verdict, *status.id));
    }
    if (client->is_open(index)) continue;
    --client->open;
    --waiting_operations_;
  }
  if (client->open == 0) finish(client);
}

void submissions::settle(waiting_client& client, std::size_t index, const receipt& executed) {
  if (client.is_open(index)) {
    --client.open;
    --waiting_operations_;
    if (!client.is_lookup && client.until == wait_for::finalized)
      latencies_.add(std::chrono::steady_clock::now() - client.created);
  }
  client.keep(index, executed, limits_.event_bytes);
}

void submissions::executed(const execution& block) {
  const bool has_skipped_blocks = height_ + 1 < block.height;
  height_ = std::max(height_, block.height);
  if (has_skipped_blocks) read_skipped_blocks();
  std::vector<std::pair<waiting_client_ptr, std::size_t>> waiting;
  for (const auto& executed : block.receipts) {
    if (by_id_.empty()) break;
    // Removed first, because a client that is finished removes its own entries.
    waiting.clear();
    const auto [first, last] = by_id_.equal_range(executed.id);
    for (auto entry = first; entry != last;) {
      if (executed.author != entry->second.first->author) {
        ++entry;
        continue;
      }
      --entry->second.first->listed;
      waiting.push_back(std::move(entry->second));
      entry = by_id_.erase(entry);
    }
    for (const auto& [client, index] : waiting) {
      if (!client->is_waiting) continue;
      settle(*client, index, executed);
      if (client->open == 0) finish(client);
    }
  }
}

void submissions::read_skipped_blocks() {
  std::vector<waiting_client_ptr> complete;
  for (const auto& entry : by_deadline_) {
    const auto& client = entry.second;
    client->find_executed(
        ledger_, /*all=*/true,
        [&](std::size_t index, const receipt& executed) { settle(*client, index, executed); });
    if (client->open == 0) complete.push_back(client);
  }
  // `finish` changes `by_deadline_`, so it cannot be called in the loop above.
  for (const auto& client : complete)
    finish(client);
}

void submissions::expire(time_point now, bool is_stopping) {
  while (!by_deadline_.empty() && by_deadline_.begin()->first <= now)
    finish(by_deadline_.begin()->second, is_stopping);
}

std::optional<submissions::time_point> submissions::next_deadline() const {
  if (by_deadline_.empty()) return std::nullopt;
  return by_deadline_.begin()->first;
}

void submissions::leave(const waiting_client_ptr& client) {
  client->is_waiting = false;
  client->quota_share = {};
  waiting_operations_ -= client->open;
  // `executed` removes the entry of each operation that gets its receipt. If none is left, we
  // skip the search.
  for (const auto& status : client->result.operations) {
    if (client->listed == 0) break;
    if (!status.id) continue;
    const auto [first, last] = by_id_.equal_range(*status.id);
    for (auto entry = first; entry != last;)
      entry = entry->second.first == client ? by_id_.erase(entry) : std::next(entry);
  }
  auto entry = by_deadline_.lower_bound(client->deadline);
  while (entry->second != client)
    ++entry;
  by_deadline_.erase(entry);
  TALLYMESH_INVARIANT(!by_deadline_.empty() || (by_id_.empty() && waiting_operations_ == 0));
}

/// Answers the client. Its open operations are reported as pending. A lookup of an id that this
/// node has not seen recently gets not_found instead, unless the gateway is stopping. `client`
/// is a copy, because `leave` removes the pointers that the maps hold.
void submissions::finish(waiting_client_ptr client, bool is_stopping) {
  if (client->is_waiting) leave(client);
  auto& statuses = client->result.operations;
  for (std::size_t i = 0; i < statuses.size(); ++i) {
    if (!client->is_open(i)) continue;
    statuses[i].state = operation_state::pending;
    if (!client->is_lookup)
      recent_.add(*client, i); // the client may ask for it before the mempool has stored it
    else if (!is_stopping && !recent_.find(*client, i))
      return client->done(make_error(errc::not_found, "no such operation"));
  }
  client->result.is_stopping = is_stopping;
  client->done(std::move(client->result));
}

} // namespace tallymesh::gateway
