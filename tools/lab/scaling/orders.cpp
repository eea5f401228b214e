#include "tools/lab/scaling/orders.hpp"

#include "contracts/lua/gas.hpp"

#include <algorithm>

namespace tallymesh::tally::scaling {

static constexpr std::size_t step_argument_bytes = 80;
static constexpr std::uint64_t confirmation_gas = 8'000;

order_flow::order_flow(const mesh_size& size, const costs& prices)
    : size_(size), costs_(prices) {
  mesh_.parties.resize(size.voters + size.observers);
}

std::pair<node_index, operation> order_flow::next_step() {
  const auto one_of = [this](std::size_t first, std::size_t end) {
    return static_cast<node_index>(first + chance_.below(end - first));
  };
  // At least two voters must remain for the other levels.
  const auto level1 = std::min<std::size_t>(size_.voters - 2, 10);
  const bool has_observers = size_.observers > 0;
  // The three parties of an order: a node of level 1, a platform and a province.
  const node_index parties[] = {one_of(0, level1),
                                has_observers ? one_of(size_.voters, mesh_.parties.size())
                                              : one_of(level1, level1 + 1),
                                one_of(has_observers ? level1 : level1 + 1, size_.voters)};
  // The steps are start, process, receive, answer and file. The model keeps no state of orders,
  // and draws new parties for each step.
  constexpr std::size_t acting_party[steps_per_order] = {0, 1, 2, 2, 0};
  const auto step = steps_++ % steps_per_order;
  // The first step is not delivered to the province.
  recipients_.insert(parties, parties + (step == 0 ? 2 : 3));
  operation next{.contract = "orders", .action = "process", .author = "erp"};
  put(next.arguments, "order", bytes(step_argument_bytes));
  return {parties[acting_party[step]], std::move(next)};
}

std::vector<std::pair<node_index, operation>> order_flow::take_confirmations() {
  std::vector<std::pair<node_index, operation>> all;
  for (const auto node : std::exchange(recipients_, {}))
    all.emplace_back(
        node, operation{.contract = "distribution", .action = "confirm", .author = "node"});
  return all;
}

/// Charges an attempt to run an operation that needs `gas`. Its time follows from the gas that
/// it uses. If the grant is smaller, the attempt costs time, but the operation is not executed.
void order_flow::run(const account_id& author, const operation_id& id, std::uint64_t gas,
                     const quotas::grant& granted, block_result& result) {
  const auto used = std::min(gas, granted.gas);
  scheduler_.charge_gas(author, used, granted);
  result.executor_us += static_cast<double>(costs_.step_us) * used / costs_.step_gas;
  if (used == gas) result.executed.push_back(id);
}

block_result order_flow::execute(const block& final_block,
                                 const std::vector<batch_ptr>& batches) {
  static const public_key origin_key;
  block_result result;
  scheduler_.begin_block(final_block.height, final_block.time_ms, mesh_);
  for (const auto& batch : batches)
    for (std::uint32_t i = 0; i < batch->content.operations.size(); ++i) {
      const auto& ordered = batch->content.operations[i];
      const auto gas = ordered.contract == "orders" ? costs_.step_gas : confirmation_gas;
      if (!ordered_gas_.emplace(ordered.id, gas).second) continue;
      const auto author = author_of(ordered, batch->content.lane);
      const auto granted = scheduler_.grant_for(author, ordered);
      if (granted.gas > 0) run(author, ordered.id, gas, granted, result);
      if (granted.gas < gas)
        scheduler_.defer(author, {*batch, i, &origin_key}, granted.is_reserved);
    }
  while (const auto* next = scheduler_.next()) {
    const auto gas = ordered_gas_.at(next->id);
    run(next->author, next->id, gas, {contracts::default_operation_gas}, result);
    scheduler_.remove(*next, gas);
  }
  execution usage;
  scheduler_.end_block(usage, mesh_);
  result.usage = std::move(usage.usage);
  result.resume_after_ms = usage.resume_after_ms;
  return result;
}

} // namespace tallymesh::tally::scaling
