#include "actors/machines/shares/scheduler.hpp"

#include "contracts/lua/gas.hpp"

#include <algorithm>

namespace tallymesh::shares {

namespace {

/// A faulty leader can stop block time for 30 s (S7.6), so each block counts as some time, too.
constexpr std::int64_t block_us = 2'000;
/// The credit that an idle node saves up.
constexpr std::int64_t burst_us = 100'000;
/// An account is alone if no other one has run an operation for this long.
constexpr std::int64_t recent_ms = 10'000;
/// The work for an operation outside its transaction: decoding, receipt, digests.
constexpr std::uint64_t handling_gas = 8'000;

template <class Map>
auto& entry_named(Map& map, std::string_view name) {
  const auto at = map.find(name);
  return at != map.end() ? at->second : map[std::string(name)];
}

} // namespace

std::uint32_t ordered_operation::size_bytes() const {
  return batch.arguments.at(index).size_bytes + operation_overhead_bytes;
}

scheduler::scheduler(std::vector<node_usage> stored,
                     const std::function<batch_ptr(const lane_tip&)>& read) {
  for (auto& usage : stored) {
    auto& node = nodes_[usage.node];
    for (const auto& each : usage.backlog) {
      const auto batch = read(each.tip);
      for (std::uint32_t i = 0; i < batch->content.operations.size(); ++i)
        if (each.contains(i))
          enqueue(node, author_of(batch->content.operations[i], each.tip.lane), {*batch, i});
    }
    for (const auto& each : usage.accounts)
      if (const auto at = node.queues.find(each.name); at != node.queues.end())
        at->second.turn_gas = each.turn_gas;
    node.usage = std::move(usage);
  }
}

void scheduler::begin_block(block_height height, std::int64_t time_ms,
                            const contracts::mesh_facts& mesh) {
  mesh_ = &mesh;
  time_ms_ = time_ms;
  clock_us_ = time_ms * 1000 + static_cast<std::int64_t>(height) * block_us;
  block_gas_used_ = 0;
  busy_.clear();
  recent_.clear();
  for (const auto& [number, node] : nodes_) {
    if (node.usage.busy_until_us > clock_us_ - burst_us) busy_.insert(number);
    if (node.usage.active_ms > time_ms - recent_ms) recent_.insert(number);
  }
}

balance scheduler::balance_of(const node_state& node, const contracts::mesh_facts& mesh) const {
  return {node.usage, mesh.bytes_per_day(node.usage.node), time_ms_};
}

scheduler::node_state& scheduler::active(node_index number) {
  auto& node = nodes_[number];
  if (!active_.insert(number).second) return node;
  node.usage.node = number;
  const auto now = balance_of(node, *mesh_);
  node.usage.time_ms = time_ms_;
  node.usage.budget_used_bytes = now.budget_used;
  node.usage.reserve_used_bytes = now.reserve_used;
  return node;
}

// --- operations that the block orders

grant scheduler::grant_for(const account_id& author, const operation& what) { // S33.2
  const auto& node = active(author.home);
  const bool reserved = is_reserved(what);
  if (!balance_of(node, *mesh_).allows(reserved)) return grant::none; // S34.3
  if (node.queues.empty() && node.usage.busy_until_us <= clock_us_
      && block_gas_used_ < block_gas)
    return grant::full;
  // The last vote for a contract activates it, which must not be tried twice.
  return reserved || node.queues.contains(author.name) ? grant::none : grant::base;
}

void scheduler::enqueue(node_state& node, const account_id& author,
                        const ordered_operation& ordered) {
  entry_named(node.queues, queue_name(author, ordered.what()))
      .operations.push_back({ordered.what(), author, ordered.batch.tip(), ordered.index,
                             ordered.size_bytes(), ordered.batch.request_of(ordered.index),
                             ++arrivals_});
  ++entry_named(node.accounts, author.name).deferred;
  erased_ += ordered.what().erased.has_value();
  waiting_.insert(author.home);
}

void scheduler::defer(const account_id& author, const ordered_operation& ordered) {
  auto& node = active(author.home);
  enqueue(node, author, ordered);
  auto& backlog = node.usage.backlog;
  if (backlog.empty() || backlog.back().tip != ordered.batch.tip())
    backlog.push_back({.tip = ordered.batch.tip(), .bitmap = {}});
  auto& batch = backlog.back();
  batch.bitmap.resize(ordered.index / 8 + 1);
  batch.bitmap.back() |= 1 << ordered.index % 8;
  ++batch.operations;
  batch.size_bytes += ordered.size_bytes();
}

// --- deferred operations

const scheduler::queue* scheduler::next_queue(const node_state& node) const { // S33.4
  if (node.usage.busy_until_us > clock_us_) return nullptr;
  const auto bytes = balance_of(node, *mesh_);
  if (const auto at = node.queues.find(reserved_queue); at != node.queues.end())
    return bytes.allows(true) ? &at->second : nullptr;
  if (!bytes.allows(false)) return nullptr;
  return &std::ranges::min_element(node.queues, {}, [](const auto& each) {
            return std::pair(each.second.turn_gas, each.second.operations.front().arrival);
          })->second;
}

const deferred_operation* scheduler::next() {
  if (block_gas_used_ >= block_gas) return nullptr;
  const queue* best = nullptr;
  auto earliest_us = INT64_MAX;
  for (const auto number : waiting_) {
    const auto& node = nodes_.at(number);
    if (node.usage.busy_until_us >= earliest_us) continue;
    if (const auto* found = next_queue(node)) {
      best = found;
      earliest_us = node.usage.busy_until_us;
    }
  }
  return best ? &best->operations.front() : nullptr;
}

std::size_t scheduler::max_resumed() const {
  return waiting_.empty() ? 0 : block_gas / handling_gas + 1;
}

void scheduler::remove(const deferred_operation& done, std::uint64_t gas) {
  const auto home = done.author.home;
  auto& node = active(home);
  block_gas_used_ += std::min(gas, base_gas) + handling_gas;
  erased_ -= done.what.erased.has_value();
  --node.accounts.at(done.author.name).deferred;
  auto& backlog = node.usage.backlog;
  const auto batch = std::ranges::find(backlog, done.batch, &deferred_batch::tip);
  batch->bitmap[done.index / 8] &= ~(1 << done.index % 8);
  batch->size_bytes -= done.size_bytes;
  if (--batch->operations == 0) backlog.erase(batch);

  // Start-time fair queueing, counted from the start of the last operation, so that a new
  // queue is next.
  const auto own = node.queues.find(queue_name(done.author, done.what));
  if (own->first != reserved_queue) {
    const auto start = own->second.turn_gas;
    for (auto& [name, each] : node.queues)
      each.turn_gas -= std::min(each.turn_gas, start);
    own->second.turn_gas = gas + handling_gas;
  }
  own->second.operations.pop_front();
  if (own->second.operations.empty()) node.queues.erase(own);
  if (node.queues.empty()) waiting_.erase(home);
}

bool scheduler::any_erased(const std::function<bool(const deferred_operation&)>& test) const {
  if (erased_ == 0) return false;
  for (const auto number : waiting_)
    for (const auto& [name, waiting] : nodes_.at(number).queues)
      for (const auto& each : waiting.operations)
        if (each.what.erased && test(each)) return true;
  return false;
}

// --- charges

void scheduler::charge_gas(const account_id& author, const operation& what, std::uint64_t gas) {
  auto& node = active(author.home);
  auto& usage = node.usage;
  entry_named(node.accounts, author.name).gas += gas;
  if (!is_reserved(what)) {
    if (usage.last_author != author.name) {
      usage.last_author = author.name;
      usage.author_changed_ms = usage.active_ms;
    }
    usage.active_ms = time_ms_;
    recent_.insert(author.home);
  }
  if (gas <= base_gas) return;
  // S33.3. A quorum has asked for an activation, so the last voter does not pay for it.
  const auto paced = std::min(gas, contracts::default_operation_gas) - base_gas;
  block_gas_used_ += paced;
  busy_.insert(author.home);
  const bool is_alone = recent_.size() == recent_.count(author.home)
                        && usage.author_changed_ms <= time_ms_ - recent_ms;
  const auto rate = (is_alone ? sole_gas_per_second : shared_gas_per_second) / busy_.size();
  usage.busy_until_us = std::max(usage.busy_until_us, clock_us_ - burst_us)
                        + static_cast<std::int64_t>(paced * 1'000'000 / rate);
}

void scheduler::charge_bytes(const account_id& author, std::uint64_t bytes) { // S34.2
  auto& node = active(author.home);
  entry_named(node.accounts, author.name).bytes += bytes;
  auto& usage = node.usage;
  const bool has_budget = usage.budget_used_bytes < mesh_->bytes_per_day(author.home);
  (has_budget ? usage.budget_used_bytes : usage.reserve_used_bytes) += bytes;
}

// --- the end of the block

void scheduler::close_record(node_state& node) {
  constexpr std::uint64_t entry_bytes = 64;
  auto& usage = node.usage;
  if (!usage.backlog.empty()) { // it fills this record, and causes another block
    auto size = batch_overhead_bytes + entry_bytes * node.accounts.size();
    for (const auto& each : usage.backlog)
      size += entry_bytes + each.bitmap.size();
    charge_bytes({{}, usage.node}, size);
  }
  usage.accounts.clear();
  for (auto& [name, account] : node.accounts) {
    const auto own = node.queues.find(name);
    usage.accounts.push_back({name, std::exchange(account.gas, 0),
                              std::exchange(account.bytes, 0), account.deferred,
                              own == node.queues.end() ? 0 : own->second.turn_gas});
  }
  std::erase_if(node.accounts, [](const auto& each) { return each.second.deferred == 0; });
}

void scheduler::end_block(execution& result, const contracts::mesh_facts& mesh) {
  for (const auto number : active_) {
    auto& node = nodes_.at(number);
    close_record(node);
    result.usage.push_back(node.usage);
  }
  active_.clear();
  for (const auto number : waiting_) { // S33.5
    const auto& node = nodes_.at(number);
    const auto wait_ms =
        std::max((node.usage.busy_until_us - clock_us_) / 1000,
                 balance_of(node, mesh).wait_ms(node.queues.contains(reserved_queue)));
    result.resume_after_ms = std::min(wait_ms, result.resume_after_ms.value_or(wait_ms));
  }
  mesh_ = nullptr;
}

} // namespace tallymesh::shares
