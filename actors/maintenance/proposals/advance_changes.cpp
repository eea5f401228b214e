#include "actors/maintenance/proposals/advance_changes.hpp"

#include "actors/runtime/tables/ledger_tables.hpp"
#include "contracts/builtin/mesh/invalid_rows.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/change_steps.hpp"
#include "contracts/execution/engine.hpp"

namespace tallymesh::maintenance {

/// A write to any table can resolve an invalid row, for example by adding the row that it
/// refers to. So no list of tables could wake this task, and it polls while a change waits.
static constexpr std::int64_t invalid_row_check_interval_ms = 1000;

/// Whether the next step would find an invalid row resolved. It tries the step in memory, so
/// that a change that waits adds nothing to the chain.
static result<bool> has_resolved_invalid_rows(const node::context& context,
                                              const contracts::contract_set& rules,
                                              const value_map& progress) {
  bool has_resolved = false;
  TALLYMESH_CHECK(context.ledger->with_view([&](const storage::ledger_view& seen) {
    const contract_executor::view_tables below(
        seen, [](const error& why) { node::end_process(why, "ledger"); });
    contracts::overlay over;
    over.begin_block(UINT64_MAX);
    contracts::engine code;
    contracts::transaction tx(rules, over, below, {});
    tx.set_code_runner(&code);
    const auto left = contracts::lifecycle::recheck_invalid_rows(tx, progress);
    has_resolved = left && left->has_changed;
  }));
  return has_resolved;
}

namespace {

/// S33.7. A request reaches the second block after the step that has caused it, because the
/// leader proposes the first one at once. So if a voter asked only after each step, every other
/// block would have none. It therefore asks once more after a block without a step. From then
/// on, two requests are on their way at a time, and each block gets one.
struct step_requests {
  std::optional<std::int64_t> resume_at_ms;
  bool awaits_block = false; ///< the last block that it has seen had a step

  result<std::vector<pending_operation>> run(const node::context& context, std::size_t limit) {
    resume_at_ms.reset();
    awaits_block = false;
    if (limit == 0) return std::vector<pending_operation>();
    const auto rules = context.in_force.current();
    const auto& progress = *rules->find_table(contracts::progress_table);
    std::vector<pending_operation> all;
    TALLYMESH_TRY(const auto head, context.ledger->head());
    TALLYMESH_TRY(const auto changes, context.ledger->tables.rows("mesh.changes", {}, limit));
    for (const auto& each : changes) {
      const std::string id(contracts::row_view(each.row).text("proposal"));
      TALLYMESH_TRY(
          const auto stored,
          context.ledger->tables.row(progress.full_name, *contracts::key_of(progress, {id})));
      const auto state = contracts::stored_row(*stored.row);
      if (contracts::text_in(state, "phase") == contracts::lifecycle::waiting_phase) {
        TALLYMESH_TRY(const bool is_due, has_resolved_invalid_rows(context, *rules, state));
        resume_at_ms = node::now().monotonic_ms + invalid_row_check_interval_ms;
        if (!is_due) continue;
      }
      const auto step = contracts::number_in(state, "step");
      // If the newest block has no step, this is the second request for the next one (see
      // above). It needs a purpose of its own, or it would have the id of the first.
      const bool is_second =
          static_cast<block_height>(contracts::number_in(state, "height")) < head.height;
      awaits_block = awaits_block || !is_second;
      // Another epoch can have another quorum, so the voters ask again.
      all.push_back({"mesh", "advance", contracts::make_row({{"proposal", id}, {"step", step}}),
                     id + " step " + std::to_string(step) + (is_second ? " again" : "")
                         + " epoch " + std::to_string(context.epoch()->members.epoch)});
    }
    return all;
  }
};

} // namespace

task advance_changes() {
  const auto requests = std::make_shared<step_requests>();
  return {.name = "changes of contracts",
          .tables = {std::string(contracts::progress_table)},
          .run = std::bind_front(&step_requests::run, requests),
          .resume_at_ms = [requests] { return requests->resume_at_ms; },
          .is_for = [](const contracts::mesh_facts::party& x) { return x.votes(); },
          .has_local_work = true, // so that a former voter stops checking
          .has_work_in = [requests](const execution&) { return requests->awaits_block; }};
}

} // namespace tallymesh::maintenance
