// The order flow of contracts/library/orders.lua in the model: which node takes a step, who
// gets its deliveries, and in which block the real scheduler of quotas (S33) lets it run. All
// nodes compute the same, so the mesh shares one object. One thread.
#pragma once

#include "actors/machines/quotas/scheduler.hpp"
#include "tools/lab/scaling/model.hpp"
#include "tools/lab/simulator/random.hpp"

namespace tallymesh::tally::scaling {

/// What executing a block gives at each node.
struct block_result {
  std::vector<operation_id> executed;
  double executor_us = 0;
  std::vector<node_usage> usage = {};
  std::optional<std::int64_t> resume_after_ms = {};
};

class order_flow {
public:
  static constexpr std::size_t steps_per_order = 5;
  /// As in actors/maintenance/attestations/confirm_deliveries.cpp.
  static constexpr double confirmation_interval_us = 10e6;

  /// Up to ten voters are level 1. The observers are the platforms, or else the next voter. The
  /// other voters are provinces.
  order_flow(const mesh_size& size, const costs& prices);

  /// The next step of a random order, and the node that submits it. Its id is not set.
  std::pair<node_index, operation> next_step();
  /// One for each node that has got deliveries since the last call.
  std::vector<std::pair<node_index, operation>> take_confirmations();
  /// For each height once, in order.
  block_result execute(const block& final_block, const std::vector<batch_ptr>& batches);

private:
  void run(const account_id& author, const operation_id& id, std::uint64_t gas,
           const quotas::grant& granted, block_result& result);

  const mesh_size size_;
  const costs costs_;
  contracts::mesh_facts mesh_;
  quotas::scheduler scheduler_;
  simulation::random_source chance_{1};
  std::uint64_t steps_ = 0;
  std::set<node_index> recipients_;
  /// The gas of each ordered operation. An observer can send one to several voters.
  std::map<operation_id, std::uint64_t> ordered_gas_;
};

} // namespace tallymesh::tally::scaling
