#include "actors/maintenance/stores/retiring.hpp"

#include "contracts/builtin/mesh/checkpoints.hpp"
#include "contracts/builtin/mesh/retention.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/floors.hpp"

namespace tallymesh::maintenance {

namespace {

class retirer {
public:
  result<std::vector<pending_operation>> run(const node::context& context, std::size_t limit) {
    next_day_ms_.reset();
    resume_at_ms_.reset();
    std::vector<pending_operation> due;
    if (limit == 0) return due;
    const auto rules = context.in_force.current();
    const auto now = node::now();
    TALLYMESH_TRY(const bool has_old_deliveries, may_have_old_deliveries(context));
    const auto& floors = *rules->find_table(contracts::floors_table);
    for (const auto& [name, entry] : rules->contracts())
      for (const auto& table : entry.declared.tables) {
        const auto floor = contracts::retiring::due_floor(*rules, table, now.wall_ms);
        // The only table that has a floor without declaring `retire` is that of the deliveries.
        if (floor.empty() || (!table.retire && !has_old_deliveries)) continue;
        next_day_ms_ = (now.wall_ms / day_ms + 1) * day_ms;
        resume_at_ms_ = now.monotonic_ms + *next_day_ms_ - now.wall_ms + clock_margin_ms;
        TALLYMESH_TRY(const auto stored,
                      context.ledger->tables.row(
                          floors.full_name, *contracts::key_of(floors, {table.full_name})));
        const auto progress = stored.row ? contracts::stored_row(*stored.row) : value_map();
        if (due.size() == limit) continue;
        // A cursor means that a pass through the table has begun and not ended.
        const bool is_finished =
            !find(progress, "cursor") && floor <= contracts::text_in(progress, "floor");
        if (is_finished) continue;
        const auto step = contracts::number_in(progress, "step");
        due.push_back({"mesh", "retire",
                       contracts::make_row({{"table", table.full_name}, {"step", step}}),
                       table.full_name + " step " + std::to_string(step)});
      }
    return due;
  }
  std::optional<std::int64_t> resume_at_ms() const { return resume_at_ms_; }
  /// A block of the next day wakes the task before its timer, if the clock has been set
  /// forward.
  bool has_work_in(const execution& block) const {
    return next_day_ms_ && block.time_ms >= *next_day_ms_;
  }

private:
  static constexpr std::int64_t day_ms = contracts::checkpoints::day_ms;
  /// So that the new day has also begun for the leader.
  static constexpr std::int64_t clock_margin_ms = 30'000;

  /// Deliveries retire after the same 35 days as ids. A horizon of the ids above 0 shows that
  /// the mesh is at least that old.
  static result<bool> may_have_old_deliveries(const node::context& context) {
    TALLYMESH_TRY(const auto horizon, context.horizon("ids"));
    TALLYMESH_TRY(const auto rows,
                  context.ledger->tables.rows(contracts::retiring::deliveries_table, {}, 1));
    return horizon > 0 && !rows.empty();
  }

  std::optional<std::int64_t> next_day_ms_, resume_at_ms_;
};

} // namespace

task retiring() {
  const auto state = std::make_shared<retirer>();
  return {.name = "retention",
          .tables = {std::string(contracts::floors_table),
                     std::string(contracts::horizon_table), "mesh.contracts", "mesh.changes"},
          .run = std::bind_front(&retirer::run, state),
          .resume_at_ms = std::bind_front(&retirer::resume_at_ms, state),
          .is_for = [](const contracts::mesh_facts::party& x) { return x.votes(); },
          .has_local_work = true, // so that a former voter stops waking up
          .has_work_in = std::bind_front(&retirer::has_work_in, state)};
}

} // namespace tallymesh::maintenance
