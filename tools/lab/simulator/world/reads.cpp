// The part of `world` that reads with `consistency=latest` (S35).
#include "tools/lab/simulator/world/world.hpp"

namespace tallymesh::simulation {

void world::read_somewhere() {
  auto& reader = *work_.pick(processes_);
  if (reader.honest() && reader.running()) reader.read_latest(last_write_);
}

void world::plan_reads() {
  for (auto left = work_.between(0, 30); left > 0; --left)
    after(work_.between(0, heal_us_), [this] { read_somewhere(); });
}

/// Called when the first node has stored a block. If the block can have changed a table, all
/// later reads must see it (S35). Some start at once, because a read is most likely to be stale
/// while only one node has the block.
void world::read_after(const model_disk& at) {
  const auto& stored = at.ledger().back().block->content;
  const bool had_backlog = at.ledger()[stored.height - 1].resume_after_ms().has_value();
  // An empty block changes nothing, unless it closes the epoch or runs deferred operations.
  if (stored.cut.empty() && !stored.closes && !had_backlog) return;
  last_write_ = stored.height;
  if (!(options_.strategies & strategy::reads)) return;
  for (auto left = work_.between(0, 3); left > 0; --left)
    after(0, [this] { read_somewhere(); });
}

/// Called when the Byzantine nodes become silent. The mesh is not idle until these reads end.
void world::read_everywhere() {
  if (!(options_.strategies & strategy::reads)) return;
  for (const auto& each : processes_)
    if (each->honest() && each->running()) each->read_latest(last_write_);
}

} // namespace tallymesh::simulation
