// A task of the maintenance actor determines which operations the node itself must submit, from
// the content of some tables. To add one, write a function that returns it, and add that to
// `tasks_of`. All tasks share the maintenance actor's thread. So they may wait for the disk,
// but should do long work in parts.
#pragma once

#include "actors/machines/background/machine.hpp"
#include "actors/machines/maintenance/machine.hpp"
#include "actors/runtime/context.hpp"

namespace tallymesh::maintenance {

/// The account for the node's own operations. There is no token for it.
constexpr const char* node_account = "node";

struct task {
  std::string name;                ///< for the log
  std::vector<std::string> tables; ///< "contract.table"; `run` is called when one has changed
  /// Returns up to `limit` operations that are due, the most urgent first. Must return the same
  /// ones until they are on the chain. After an error of the archive, it is called again later.
  /// Any other error ends the process.
  std::function<result<std::vector<pending_operation>>(const node::context&, std::size_t limit)>
      run;
  /// For long work, of which each `run` does a part: true if `run` must be called again.
  /// Between the parts, the maintenance actor rests and runs other tasks.
  std::function<bool()> is_unfinished = [] { return false; };
  /// For a task that paces itself: when `run` must be called again, by the monotonic clock.
  std::function<std::optional<std::int64_t>()> resume_at_ms = [] { return std::nullopt; };
  /// Whether a node in this role submits the operations.
  bool (*is_for)(const contracts::mesh_facts::party&) =
      [](const contracts::mesh_facts::party& x) { return x.runs_node(); };
  /// If true, `run` is also called while the node submits nothing, with a limit of 0.
  bool has_local_work = false;
  /// For work that other nodes can cause at will. If true, `run` is not called again before it
  /// has rested as long as it has worked, however often its tables change.
  bool rests = false;
  /// If true, `run` is also called once a second, without waking the other tasks.
  bool is_polled = false;
  /// Called when one of `tables` may have changed. Long work can then be out of date.
  std::function<void()> on_change = [] {};
  /// True for a block that gives it work, even if none of `tables` has changed.
  std::function<bool(const execution&)> has_work_in = [](const execution&) { return false; };
  /// Gets the messages of other actors. `run` is called afterwards.
  std::function<void(const background::event&)> receive = {};
};

std::vector<task> tasks_of(node::context& context);

/// Signs for the certificate that this row orders. It uses the link key, which every node has.
credentials signer_for(const node::context& context, const value_map& order);

} // namespace tallymesh::maintenance
