#include "actors/machines/quotas/scheduler.hpp"

#include "contracts/lua/gas.hpp"
#include "messages/protocol/row_set.hpp"

#include <algorithm>

namespace tallymesh::quotas {

namespace {

/// Credit returns with block time. But a faulty leader can date a block 30 s ahead (S7.6), and
/// block time then stands still until the real time has caught up. No deferred operation would
/// run meanwhile. So each block adds `block_us` to the scheduler's clock. While block time
/// stands still, a node that waits for credit also gains `stalled_block_us` with each block.
constexpr std::int64_t block_us = 2'000, stalled_block_us = 23'000;
/// The credit that an idle node saves up.
constexpr std::int64_t burst_us = 100'000;
/// An account is alone if no other one has run an operation for this long.
constexpr std::int64_t recent_ms = 10'000;
/// The work for a deferred operation outside its transaction, and for each queue that is
/// compared to choose it.
constexpr std::uint64_t handling_gas = 8'000, queue_gas = 400;
/// A record keeps the use of so many accounts without a limit: the highest ones.
constexpr std::size_t max_metered_accounts = 16;

} // namespace

std::uint32_t ordered_operation::size_bytes() const {
  constexpr std::size_t other_bytes = 40 + sizeof(content_salt);
  const auto& op = get_operation();
  return static_cast<std::uint32_t>(batch.arguments.at(index).size_bytes + op.contract.size()
                                    + op.action.size() + op.author.size()
                                    + op.signatures() * sizeof(signature) + other_bytes);
}

scheduler::scheduler(std::vector<node_usage> stored,
                     const std::function<batch_ptr(const lane_tip&)>& read) {
  for (auto& usage : stored) {
    auto& node = nodes_[usage.node];
    batch_ptr batch;
    for (const auto& deferred : usage.backlog) {
      if (!batch || batch->tip() != deferred.tip) batch = read(deferred.tip);
      const public_key* origin_key = nullptr;
      for (std::uint32_t i = 0; i < batch->content.operations.size(); ++i) {
        const auto& operation = batch->content.operations[i];
        // Only the first operation of a forwarded batch has the key of its origin. That one
        // need not be deferred, so we look at all operations.
        if (operation.has_origin_signature()) origin_key = &operation.carried->origin->link_key;
        if (!deferred.contains(i)) continue;
        enqueue(node, quota_account(author_of(operation, deferred.tip.lane), usage.node),
                {*batch, i, origin_key}, deferred.is_reserved, deferred.height);
        has_erased_ = has_erased_ || operation.erased;
      }
    }
    // This must leave the same state as `close_record` has left after the block of this record.
    for (auto each : usage.accounts) {
      each.gas = each.bytes = 0;
      if (each.deferred > 0 || each.used_bytes > 0) node.accounts.emplace(each.name, each);
    }
    node.usage = std::move(usage);
  }
}

void scheduler::begin_block(block_height height, std::int64_t time_ms,
                            const contracts::mesh_facts& mesh) {
  mesh_ = &mesh;
  height_ = height;
  time_ms_ = time_ms;
  clock_us_ = time_ms * 1000 + static_cast<std::int64_t>(height) * block_us;
  block_gas_used_ = 0;
  busy_.clear();
  recent_.clear();
  blocked_.clear();
  asked_.clear();
  // The limit of prepaid bytes (S34.5). It is enough for what the node with the largest budget
  // can ask in a day, and for the operation with which that node exceeds its budget.
  max_prepaid_bytes_ = 0;
  for (const auto& node : mesh.parties)
    max_prepaid_bytes_ = std::max<std::uint64_t>(
        max_prepaid_bytes_, node.bytes_per_day + 4 * limits::max_block_change_bytes);
  for (const auto& [number, node] : nodes_) {
    if (node.usage.busy_until_us > clock_us_ - burst_us) busy_.insert(number);
    if (node.usage.active_ms > time_ms - recent_ms) recent_.insert(number);
  }
  for (const auto number : waiting_)
    // A record with the time of this block shows that block time has stood still since then.
    // See `stalled_block_us`.
    if (const auto& usage = nodes_.at(number).usage;
        usage.time_ms == time_ms && usage.busy_until_us > clock_us_)
      active(number).usage.busy_until_us -= stalled_block_us;
}

/// Returns the state of a node in order to change it. The first call in a block refills its
/// amounts up to the time of this block, and makes `end_block` put its record into the result.
scheduler::node_state& scheduler::active(node_index number) {
  auto& node = nodes_[number];
  if (!active_.insert(number).second) return node;
  auto& usage = node.usage;
  usage.node = number;
  const balance now(usage, *mesh_, time_ms_);
  for (auto& [name, account] : node.accounts)
    account.used_bytes = now.used_by(account);
  usage.time_ms = time_ms_;
  usage.bytes_per_day = now.budget;
  usage.budget_used_bytes = now.budget_used;
  usage.reserve_used_bytes = now.reserve_used;
  usage.prepaid_bytes = now.prepaid;
  return node;
}

account_usage& scheduler::account_of(node_state& node, const std::string& name) {
  const auto [at, is_new] = node.accounts.try_emplace(name);
  if (is_new) at->second.name = name;
  return at->second;
}

// --- operations that the block orders

/// S33.2: an operation gets all its gas if its node has credit and no backlog, and the block
/// has gas left. Otherwise it gets the base. It gets nothing if it lacks bytes, or if earlier
/// operations of its account are deferred, because it must not pass them.
grant scheduler::grant_for(const account_id& payer, const operation& operation) {
  auto& node = active(payer.home);
  const auto& account = account_of(node, payer.name);
  const balance bytes(node.usage, *mesh_, time_ms_);
  const bool has_bytes = bytes.allows(account);
  // S33.1: a reserved operation has a queue of its own, and so can pass other operations of its
  // account. That is allowed only if these wait for bytes. Otherwise it is an ordinary one.
  const bool reserved = !hosted_party_of(payer.name) && bytes.is_reserved(operation)
                        && (!has_bytes || !node.queues.contains(payer.name));
  const bool can_pay = reserved ? bytes.allows_reserved() : has_bytes;
  if (!can_pay) return {.gas = 0, .is_reserved = reserved};
  const auto rows = rows_in(operation);
  if (node.usage.backlog.empty() && node.usage.busy_until_us <= clock_us_
      && block_gas_used_ < block_gas)
    return {contracts::default_operation_gas, reserved, rows};
  return {account.deferred > 0 ? 0 : base_gas * rows, reserved, rows};
}

void scheduler::enqueue(node_state& node, const account_id& payer,
                        const ordered_operation& ordered, bool is_reserved,
                        block_height height) {
  const auto& operation = ordered.get_operation();
  const auto author = author_of(operation, ordered.batch.content.lane);
  auto& target = is_reserved ? node.reserved : node.queues[payer.name];
  ++arrivals_;
  target.push_back({.encoded = encode(operation),
                    .id = operation.id,
                    .author = author,
                    .payer = payer,
                    .batch = ordered.batch.tip(),
                    .epoch = ordered.batch.content.epoch,
                    .index = ordered.index,
                    .size_bytes = ordered.size_bytes(),
                    .signatures = static_cast<std::uint32_t>(operation.signatures()),
                    .request = ordered.batch.request_of(ordered.index),
                    .valid_until_ms = operation.valid_until_ms,
                    .arrival = arrivals_,
                    .is_reserved = is_reserved,
                    .origin_key = operation.carried ? *ordered.origin_key : public_key(),
                    .height = height});
  ids_.emplace(operation.id, author);
  waiting_.insert(payer.home);
}

void scheduler::defer(const account_id& payer, const ordered_operation& ordered,
                      bool is_reserved) {
  auto& node = active(payer.home);
  enqueue(node, payer, ordered, is_reserved, height_);
  auto& account = account_of(node, payer.name);
  ++account.deferred;
  account.deferred_bytes += ordered.size_bytes();

  auto& backlog = node.usage.backlog;
  // Operations are deferred in the order of the block, and a batch has at most two entries: one
  // for reserved operations, and one for the others. So only the last two can match.
  const auto tip = ordered.batch.tip();
  auto batch =
      std::find_if(backlog.end() - std::min<std::size_t>(backlog.size(), 2), backlog.end(),
                   [&](const auto& x) { return x.tip == tip && x.is_reserved == is_reserved; });
  if (batch == backlog.end())
    batch = backlog.insert(batch, {.tip = tip, .is_reserved = is_reserved, .height = height_});
  // The indexes of a batch come in ascending order, so this never shrinks the bitmap, and the
  // new bit is in its last byte.
  batch->bitmap.resize(ordered.index / 8 + 1);
  batch->bitmap.back() |= 1 << ordered.index % 8;
  ++batch->operations;
  batch->size_bytes += ordered.size_bytes();
}

// --- deferred operations

/// How long the first operation of a queue must wait for bytes; 0 if it can run. One that will
/// only be refused, because it has expired or its account is disabled, needs no bytes. So no
/// operation waits beyond its expiry.
std::int64_t scheduler::bytes_wait_ms(const node_state& node, const balance& bytes,
                                      const deferred_operation& first) const {
  const auto& [name, home] = first.author;
  const auto* author = mesh_->find_account(home, name); // null if this block has added it
  const bool is_disabled =
      author
      && (!author->is_active
          || mesh_->parties[first.payer.home].role == contracts::node_role::retired);
  if (is_disabled || first.valid_until_ms < time_ms_
      || first.valid_until_ms > time_ms_ + limits::max_validity_ms)
    return 0;
  return std::min(first.valid_until_ms + 1 - time_ms_,
                  first.is_reserved ? bytes.reserved_wait_ms()
                                    : bytes.wait_ms(node.accounts.at(first.payer.name)));
}

/// S33.4: the next operation of one node, if the node has credit. Reserved operations come
/// first, and while the first of them waits for bytes, the node runs no other. Then comes the
/// account with the lowest `turn_gas`, and among equal ones the oldest operation.
const deferred_operation* scheduler::next_of(const node_state& node) const {
  if (node.usage.busy_until_us > clock_us_) return nullptr;
  const balance bytes(node.usage, *mesh_, time_ms_);
  const auto can_run = [&](const queue& x) {
    return bytes_wait_ms(node, bytes, x.front()) == 0;
  };
  if (!node.reserved.empty()) return can_run(node.reserved) ? &node.reserved.front() : nullptr;
  const deferred_operation* best = nullptr;
  std::pair<std::uint64_t, std::uint64_t> lowest{UINT64_MAX, UINT64_MAX};
  for (const auto& [name, each] : node.queues) {
    const std::pair turn(node.accounts.at(name).turn_gas, each.front().arrival);
    if (turn >= lowest || !can_run(each)) continue;
    lowest = turn;
    best = &each.front();
  }
  return best;
}

/// S33.4: the node that has had credit longest is first. A node that can run nothing is put
/// into `blocked_`, and the search goes on with the others.
const deferred_operation* scheduler::next() {
  while (block_gas_used_ < block_gas && waiting_.size() > blocked_.size()) {
    const auto number = std::ranges::min(waiting_, {}, [&](node_index each) {
      return blocked_.contains(each) ? INT64_MAX : nodes_.at(each).usage.busy_until_us;
    });
    if (const auto* found = next_of(nodes_.at(number))) return found;
    blocked_.insert(number);
  }
  return nullptr;
}

std::size_t scheduler::max_resumed() const {
  // Each one uses at least `handling_gas`, and the last one can begin just below `block_gas`.
  return waiting_.empty() ? 0 : block_gas / handling_gas + 1;
}

void scheduler::remove(const deferred_operation& done, std::uint64_t gas) {
  // `name` and `home` are copies, because `done` is destroyed below when it leaves its queue.
  const auto [name, home] = done.payer;
  auto& node = active(home);
  // `charge_gas` takes credit only for gas beyond the base. A deferred operation also pays for
  // the base and for its handling. Otherwise cheap ones would never use up the credit of their
  // node, which would stay first and use the gas of each block.
  use_credit(node, std::min(gas, base_gas) + handling_gas + queue_gas * node.queues.size()
                       + contracts::prices.signature * done.signatures);
  ids_.erase({done.id, done.author});
  auto& account = node.accounts.at(name);
  --account.deferred;
  account.deferred_bytes -= done.size_bytes;

  auto& backlog = node.usage.backlog;
  const auto batch = std::ranges::find_if(backlog, [&](const deferred_batch& x) {
    return x.tip == done.batch && x.is_reserved == done.is_reserved;
  });
  batch->bitmap[done.index / 8] &= ~(1 << done.index % 8);
  batch->size_bytes -= done.size_bytes;
  --batch->operations;
  if (batch->operations == 0) backlog.erase(batch);
  if (backlog.empty()) waiting_.erase(home);
  if (done.is_reserved) return node.reserved.pop_front();

  // The accounts of a node take turns by start-time fair queueing. `turn_gas` is the virtual
  // start time of an account's next operation. We count it from the start of the operation that
  // has just run, so a new queue, which begins at 0, is next.
  for (const auto start = account.turn_gas; auto& [other, each] : node.accounts)
    each.turn_gas -= std::min(each.turn_gas, start);
  auto& account_queue = node.queues.at(name);
  account_queue.pop_front();
  account.turn_gas = account_queue.empty() ? 0 : gas + handling_gas;
  if (account_queue.empty()) node.queues.erase(name);
}

/// S33.6: drops the deferred operations of parties that have moved to another host. Such a
/// party sends them again through the new host, where they would be skipped as known while they
/// wait here. The old host no longer vouches for them anyway.
///
/// A party's queue can also be at a node where its accounts are guests. So a queue is dropped
/// only if its first operation was ordered no later than the move.
void scheduler::drop_moved() {
  std::vector<account_id> moved;
  for (const auto number : waiting_)
    for (const auto& [name, each] : nodes_.at(number).queues)
      if (const auto party = hosted_party_of(name);
          party && mesh_->host_of(*party) != number
          && mesh_->parties[*party].moved_height >= each.front().height)
        moved.push_back({name, number});
  for (const auto& [name, number] : moved)
    for (const auto& queues = nodes_.at(number).queues; queues.contains(name);)
      remove(queues.at(name).front(), /*gas=*/0);
}

// --- charges

/// S33.3: moves the time at which the node has credit again. The busy nodes share the rate
/// equally. The rate is higher if only one account of the whole mesh has been active lately.
void scheduler::use_credit(node_state& node, std::uint64_t gas) {
  auto& usage = node.usage;
  block_gas_used_ += gas;
  busy_.insert(usage.node);
  const bool are_other_nodes_idle = recent_.size() == recent_.count(usage.node);
  const bool is_alone = are_other_nodes_idle && usage.author_changed_ms <= time_ms_ - recent_ms;
  const auto rate = (is_alone ? sole_gas_per_second : shared_gas_per_second) / busy_.size();
  usage.busy_until_us = std::max(usage.busy_until_us, clock_us_ - burst_us)
                        + static_cast<std::int64_t>(gas * 1'000'000 / rate);
}

void scheduler::charge_gas(const account_id& payer, std::uint64_t gas, const grant& granted) {
  auto& node = active(payer.home);
  account_of(node, payer.name).gas += gas;
  // Notes who is active, for `is_alone` in `use_credit`. When the account changes,
  // `author_changed_ms` gets the time of the previous account's last operation.
  if (!granted.is_reserved) {
    auto& usage = node.usage;
    if (usage.last_author != payer.name) {
      usage.last_author = payer.name;
      usage.author_changed_ms = usage.active_ms;
    }
    usage.active_ms = time_ms_;
    recent_.insert(payer.home);
  }
  if (const auto base = base_gas * granted.rows; gas > base) use_credit(node, gas - base);
}

std::uint64_t scheduler::prepay(node_index answering, std::uint64_t count,
                                std::uint64_t size_bytes) {
  constexpr std::uint64_t operation_bytes = 256;
  auto price = size_bytes + count * (operation_bytes + receipt_bytes);
  auto& node = active(answering);
  // Once in a block, the price also has the overhead that the answers cause. They share a
  // batch, and the node gets a usage record both in this block and in the one with the answers.
  if (asked_.insert(answering).second) price += 2 * (batch_overhead_bytes + record_bytes(node));
  auto& prepaid = node.usage.prepaid_bytes;
  // The amount grows only up to the limit. One that is above it already, because the limit has
  // fallen, is not cut here.
  prepaid = std::min(prepaid + price, std::max(prepaid, max_prepaid_bytes_));
  return price;
}

void scheduler::charge_bytes(const account_id& payer, std::uint64_t bytes,
                             bool is_answer) { // S34.2
  auto& node = active(payer.home);
  auto& usage = node.usage;
  auto& account = account_of(node, payer.name);
  if (is_answer) {
    const auto paid = std::min(bytes, usage.prepaid_bytes);
    usage.prepaid_bytes -= paid;
    bytes -= paid;
  }
  account.bytes += bytes;
  // The empty name stands for the node itself. With `used_bytes`, it would count as one of the
  // accounts that share the refill.
  if (!payer.name.empty()) account.used_bytes += bytes;
  // A charge is never split: while any budget is left, the budget pays all of it.
  const bool has_budget = usage.budget_used_bytes < usage.bytes_per_day;
  if (has_budget)
    usage.budget_used_bytes += bytes;
  else
    usage.reserve_used_bytes += bytes;
}

// --- the end of the block

/// About how much the usage record of a node adds to the chain.
std::uint64_t scheduler::record_bytes(const node_state& node) {
  constexpr std::uint64_t entry_bytes = 64;
  auto size = entry_bytes * node.accounts.size();
  if (!node.usage.backlog.empty()) size += batch_overhead_bytes; // it causes another block
  for (const auto& each : node.usage.backlog)
    size += entry_bytes + each.bitmap.size();
  return size;
}

/// Charges a node for its usage record, and completes the record. It must stay small however
/// many accounts the node has. So of the accounts without a limit or deferred operations, it
/// keeps the use of only the largest ones.
void scheduler::close_record(node_state& node) {
  auto& usage = node.usage;
  // Other nodes can cause records, so these never take from the reserve.
  const auto size = record_bytes(node);
  const auto paid = std::min(size, usage.prepaid_bytes);
  usage.prepaid_bytes -= paid;
  usage.budget_used_bytes += size - paid;
  account_of(node, {}).bytes += size - paid;

  std::vector<account_usage*> metered;
  for (auto& [name, account] : node.accounts)
    if (account.used_bytes > 0 && account.deferred == 0
        && !limits_of({name, usage.node}, *mesh_).bytes_per_day)
      metered.push_back(&account);
  std::ranges::stable_sort(metered, std::greater(), &account_usage::used_bytes);
  for (std::size_t i = max_metered_accounts; i < metered.size(); ++i)
    metered[i]->used_bytes = 0;

  usage.accounts.clear();
  usage.metered_accounts = 0;
  for (auto& [name, account] : node.accounts) {
    usage.accounts.push_back(account);
    if (account.used_bytes > 0) ++usage.metered_accounts;
    account.gas = account.bytes = 0;
  }
  std::erase_if(node.accounts, [](const auto& each) {
    return each.second.deferred == 0 && each.second.used_bytes == 0;
  });
}

void scheduler::end_block(execution& result, const contracts::mesh_facts& mesh) {
  mesh_ = &mesh;
  drop_moved();
  for (const auto number : active_) {
    auto& node = nodes_.at(number);
    close_record(node);
    result.usage.push_back(node.usage);
  }
  active_.clear();
  // An idle mesh makes no blocks, so deferred operations would never run. The result therefore
  // tells consensus when the first of them will have both credit and bytes.
  for (const auto number : waiting_) { // S33.5
    const auto& node = nodes_.at(number);
    const balance bytes(node.usage, mesh, time_ms_);
    auto wait_ms = INT64_MAX;
    if (!node.reserved.empty())
      wait_ms = bytes_wait_ms(node, bytes, node.reserved.front());
    else
      for (const auto& [name, each] : node.queues)
        wait_ms = std::min(wait_ms, bytes_wait_ms(node, bytes, each.front()));
    wait_ms = std::max(wait_ms, (node.usage.busy_until_us - clock_us_) / 1000);
    result.resume_after_ms = std::min(wait_ms, result.resume_after_ms.value_or(wait_ms));
  }
  mesh_ = nullptr;
}

} // namespace tallymesh::quotas
